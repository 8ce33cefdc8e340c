//! The state machine of the test cluster.

use std::time::Duration;

use raft_core::Index;
use raft_core::replica::{Now, StateMachine, Time};
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use serde::{Deserialize, Serialize};

/// A sum with the history of its additions.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Counter {
    pub(crate) sum: u64,
    pub(crate) history: Vec<(Index, u64)>,
    /// None until a command turns the time on.
    pub(crate) clock: Option<Clock>,
    /// Each snapshot has this much padding.
    pub(crate) padding_kib: u64,
}

/// What a counter knows of the time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Clock {
    /// The arguments of all calls of `advance`.
    pub(crate) moments: Vec<Now>,
    pub(crate) alarm: Option<Time>,
    /// When alarms have rung.
    pub(crate) rung: Vec<Time>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Command {
    Add(u64),
    KeepTime,
    /// Sets the alarm to this many milliseconds from now.
    Alarm(u64),
    Panic,
    /// Takes space in the log, and changes nothing.
    Filler(String),
    /// An addition that takes space in the log.
    LongAdd(u64, String),
    /// Makes each snapshot longer by this many KiB.
    Pad(u64),
}

impl Counter {
    /// The numbers that were added, in the order of the log.
    pub(crate) fn additions(&self) -> Vec<u64> {
        self.history.iter().map(|(_, by)| *by).collect()
    }
}

impl StateMachine for Counter {
    type Command = Command;
    type Response = u64;
    type Query = ();
    type Answer = u64;
    type Image = Counter;

    fn apply(&mut self, index: Index, command: Command) -> u64 {
        match command {
            Command::Add(by) | Command::LongAdd(by, _) => {
                self.sum += by;
                self.history.push((index, by));
            }
            Command::KeepTime => _ = self.clock.get_or_insert_default(),
            Command::Alarm(ms) => {
                let alarm = self.time().map(|time| time + Duration::from_millis(ms));
                self.clock.iter_mut().for_each(|clock| clock.alarm = alarm);
            }
            Command::Filler(_) => {}
            Command::Pad(kib) => self.padding_kib += kib,
            Command::Panic => panic!("the counter was told to panic"),
        }
        self.sum
    }

    fn query(&self, (): ()) -> u64 {
        self.sum
    }

    fn freeze(&self) -> Counter {
        self.clone()
    }

    fn write(image: &Counter, out: &mut dyn Sink) {
        out.write(&image.padding_kib.to_le_bytes());
        (0..image.padding_kib).for_each(|_| out.write(&[1; 1_024]));
        write_value(image, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Counter, SourceError> {
        let mut padding_kib = [0; 8];
        input.read(&mut padding_kib)?;
        (0..u64::from_le_bytes(padding_kib)).try_for_each(|_| input.read(&mut [0; 1_024]).map(drop))?;
        read_value(input)
    }

    fn digest(&self) -> Option<u64> {
        Some(self.sum + self.padding_kib + self.time().map_or(0, Time::as_micros))
    }

    /// An estimate need not be the same in a replay.
    fn snapshot_bytes(&self) -> Option<u64> {
        Some(self.history.capacity() as u64)
    }

    fn time(&self) -> Option<Time> {
        self.clock.as_ref().map(|clock| clock.moments.last().copied().unwrap_or_default().time)
    }

    fn advance(&mut self, now: Now) {
        let clock = self.clock.as_mut().expect("only a state that keeps the time is told it");
        clock.moments.push(now);
        if clock.alarm.take_if(|alarm| *alarm <= now.time).is_some() {
            clock.rung.push(now.time);
        }
    }

    fn wake_at(&self) -> Option<Time> {
        self.clock.as_ref()?.alarm
    }
}

pub(crate) fn filler(bytes: usize) -> Command {
    Command::Filler("-".repeat(bytes))
}
