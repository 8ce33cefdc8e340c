//! The time that the simulator keeps beside its own state machine, so that ordinary seeds have stamps and wake-ups.

use std::time::Duration;

use raft_core::replica::Time;

/// One command in so many asks for a wake-up.
const WAKING: u64 = 8;

/// A part of the state: it is in each snapshot, and in the simulator's store.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Timer {
    pub(super) time: Time,
    pub(super) wake_at: Option<Time>,
    /// A wake-up is due so many microseconds after its command. 0: there are none.
    wakes_after: u64,
}

impl Timer {
    pub(crate) fn new(wakes_after: u64) -> Timer {
        Timer { time: Time::default(), wake_at: None, wakes_after }
    }

    pub(super) fn advance(&mut self, time: Time) {
        (self.time, self.wake_at) = (time, self.wake_at.filter(|at| *at > time));
    }

    /// The command with this number is applied.
    pub(super) fn note_command(&mut self, attempt: u64) {
        if self.wakes_after > 0 && attempt.is_multiple_of(WAKING) {
            self.wake_at.get_or_insert(self.time + Duration::from_micros(self.wakes_after));
        }
    }

    /// No wake-up is due at time 0, so that stands for none.
    pub(super) fn to_bytes(self) -> [[u8; 8]; 3] {
        [self.time.as_micros(), self.wake_at.unwrap_or_default().as_micros(), self.wakes_after]
            .map(u64::to_le_bytes)
    }

    pub(super) fn from_bytes(bytes: [[u8; 8]; 3]) -> Timer {
        let [time, wake_at, wakes_after] = bytes.map(u64::from_le_bytes);
        let wake_at = (wake_at > 0).then_some(Time::from_micros(wake_at));
        Timer { time: Time::from_micros(time), wake_at, wakes_after }
    }
}
