//! Clients whose reads are in no linearizable history, with their rules.
//!
//! | rule | |
//! |---|---|
//! | `freshness` | a read within a bound sees the last write that the bound covers |
//! | `settled` | a write with an unknown outcome is not applied after a later linearizable read at its machine has missed it |
//! | `feed` | a page has exactly the commands that state machines were given between its indexes, and a feed ends at no voter that stays |
//!
//! The rule of progress judges these requests as it does all others. A page that [stalls](Readers::stalls) is no answer.

use std::collections::BTreeMap;

use raft_core::replica::erased::AnyQuery;
use raft_core::{Index, Span};
use raft_node::{Answer, Ask, Bound};
use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_oracles::settled::Settled;

use super::Lasting;
use super::availability::{Asked, BOUND, Kind};
use super::registers::Padded;
use crate::dice::Dice;
use crate::disk_ops::SNAPSHOTS;
use crate::kv::{Command, Key, Kv, Query, Response, Versioned};
use crate::world::{Answered, Failed, MACHINES_MAX, Order, SECOND, Server};

/// The bounds of reads. Without an age, a read must see the last write that was acknowledged.
const AGES: [Option<u64>; 4] = [None, Some(SECOND / 20), Some(SECOND / 2), Some(3 * SECOND)];

pub(super) struct Readers {
    dice: Dice,
    /// The key of each open write.
    writes: BTreeMap<u64, Key>,
    /// The time, the key and the version of each acknowledged write.
    acknowledged: Vec<(u64, Key, u64)>,
    /// The value that was written at each index.
    applied: BTreeMap<u64, i64>,
    /// By request, with the least version that a read must see, or the first index of a page.
    open: BTreeMap<u64, (Asked, u64)>,
    excuses: [Excuse; MACHINES_MAX],
    /// The next index of the feed.
    position: u64,
    settled: Settled,
}

/// Why a machine may lack commands.
#[derive(Default)]
struct Excuse {
    /// The number of its processes that have ended.
    processes: u32,
    /// That number, and the names of its snapshots.
    seen: (u32, String),
    /// The last command that was applied anywhere when these were first seen. They can't cover a later one.
    through: u64,
}

impl Readers {
    pub(super) fn new(dice: Dice) -> Readers {
        let (writes, acknowledged, applied, open, excuses, settled) = Default::default();
        Readers { dice, writes, acknowledged, applied, open, excuses, position: 1, settled }
    }

    pub(super) fn note_request(&mut self, id: u64, machine: usize, ask: &Ask) {
        if let Ask::Command(_, command) = ask
            && let (Command::Put { key, .. }, _) = command.content::<Padded>()
        {
            self.writes.insert(id, *key);
            self.settled.command(id, machine);
        } else {
            self.settled.read(id, machine);
        }
    }

    pub(super) fn note_end(&mut self, now: u64, id: u64, reply: &Result<Answered, Failed>) {
        match reply {
            Ok(_) => self.settled.answered(id),
            Err(Failed::Refused) => self.settled.refused(id),
            Err(Failed::Unknown) => self.settled.unknown(id),
        }
        if let (Some(key), Ok(Answered::Node(Answer::Response(response)))) = (self.writes.remove(&id), reply)
            && let Response::Changed(held) = response.clone().open()
        {
            self.acknowledged.push((now, key, held.version.0));
        }
    }

    /// The process of a machine has ended, so the next one may lack commands.
    pub(super) fn note_end_of_process(&mut self, machine: usize) {
        self.excuses[machine].processes += 1;
    }

    /// The writes that were acknowledged more than `age` ago.
    fn older_than(&self, now: u64, age: u64) -> &[(u64, Key, u64)] {
        &self.acknowledged[..self.acknowledged.partition_point(|(time, ..)| time + age < now)]
    }

    /// Whether a feed stays where it is, before a write that each healthy machine has had the time to apply.
    fn stalls(&self, now: u64, from: u64, next: u64) -> bool {
        next <= from && self.older_than(now, BOUND).iter().any(|(.., version)| from <= *version)
    }
}

impl<S: Server> Lasting<'_, S> {
    /// Takes in the writes that state machines have applied. Each has the number of its operation as its value.
    pub(super) fn follow_applied(&mut self) {
        let applied = self.server.parts().1.take_applied().unwrap_or_default();
        let Some(readers) = &mut self.readers else { return };
        readers.applied.extend(applied.iter().copied());
        if let Err(what) = applied.iter().try_for_each(|(_, value)| readers.settled.applied(*value as u64)) {
            self.fail(Breach::new(FailureKind::Invariant, "settled", format!("a machine {what}")));
        }
    }

    /// Reads a key and a page at any machine, also at one that is cut off or removed.
    pub(super) fn read(&mut self) {
        let Some(readers) = &mut self.readers else { return };
        let Some(&(.., newest)) = readers.acknowledged.last() else { return };
        let (at, age) = (readers.dice.place(self.machines.len()), readers.dice.pick(&AGES));
        let from = if readers.dice.one_in(4) { 1 + readers.dice.below(newest) } else { readers.position };
        if !self.machines[at].is_running {
            return;
        }
        if let Some(&(_, key, index)) = readers.older_than(self.now, age.unwrap_or(0)).last() {
            // The node measures the age with its own clock.
            let (kind, bound) = match age {
                Some(age) => (Kind::Within, Bound::Age(Span(self.server.span_at(at, age)))),
                None => (Kind::After, Bound::Index(Index(index))),
            };
            self.begin_reading(at, kind, index, Ask::Read(AnyQuery::new::<Kv>(Query::Get { key }), bound));
        }
        self.begin_reading(at, Kind::Page, from, Ask::Feed(Index(from)));
    }

    /// Readers count as no load, and so excuse nothing.
    fn begin_reading(&mut self, machine: usize, kind: Kind, index: u64, ask: Ask) {
        let (id, asked) = (self.clients.next_id(), Asked { at: self.now, machine, kind, is_once: false });
        self.readers.iter_mut().for_each(|readers| _ = readers.open.insert(id, (asked, index)));
        self.availability.note_request(id, asked, 0);
        self.server.order(machine, Order::Call { id, ask, bytes: 0, is_once: false });
    }

    pub(super) fn is_reading(&self, id: u64) -> bool {
        self.readers.as_ref().is_some_and(|readers| readers.open.contains_key(&id))
    }

    pub(super) fn end_reading(&mut self, id: u64, reply: Result<Answered, Failed>) {
        self.follow_applied();
        let Some(mut readers) = self.readers.take() else { return };
        let (Asked { machine: at, kind, .. }, index) =
            readers.open.remove(&id).expect("it is a reader's call");
        let (rule, is_answer) = match (kind, reply) {
            (Kind::Page, Ok(page)) => ("feed", self.judge_page(&mut readers, at, index, page)),
            (Kind::Page, Err(_)) => ("feed", Err(format!("can't read its log from index {index} on"))),
            (_, Ok(Answered::Node(Answer::Read(answer, _) | Answer::Answer(answer)))) => {
                ("freshness", self.judge_key(index, answer.open()).map(|()| true))
            }
            (_, Err(Failed::Refused)) => ("freshness", Ok(false)),
            _ => ("freshness", Err(format!("does not know version {index}"))),
        };
        self.readers = Some(readers);
        match is_answer {
            Ok(true) => self.judge_reply(id, kind, Ok(())),
            Ok(false) => {}
            Err(what) => {
                self.fail(Breach::new(FailureKind::Invariant, rule, format!("n{} {what}", at + 1)).at(at))
            }
        }
    }

    fn judge_key(&mut self, least: u64, Versioned { version, .. }: Versioned) -> Result<(), String> {
        self.count("reads within a bound: judged");
        if version.0 < least {
            return Err(format!(
                "answers with version {version}, and the bound of the read covers version {least}"
            ));
        }
        Ok(())
    }

    /// Returns whether the page is an answer.
    fn judge_page(
        &mut self,
        readers: &mut Readers,
        at: usize,
        from: u64,
        page: Answered,
    ) -> Result<bool, String> {
        let excuse = &mut readers.excuses[at];
        let snapshots = self.server.disk(at).names().filter(|name| name.starts_with(SNAPSHOTS));
        let seen = (excuse.processes, snapshots.collect());
        if excuse.seen != seen {
            (excuse.seen, excuse.through) =
                (seen, readers.applied.last_key_value().map_or(0, |(index, _)| *index));
        }
        let (has_all, kept) = (excuse.seen == Default::default(), from.max(excuse.through + 1));
        let next = match page {
            Answered::Node(Answer::Page(page)) => {
                self.count("pages of a feed: judged");
                let value = |command| {
                    let Ok(Command::Put { value, .. }) = postcard::from_bytes(command) else { return None };
                    Some(value)
                };
                let mut fed = page.commands.iter().map(|(index, command)| (index.0, value(command)));
                let between = readers.applied.range(from..page.next.0.max(from));
                let mut applied = between.map(|(index, value)| (*index, Some(*value)));
                let mut pairs = (0..=page.commands.len()).map(|_| (fed.next(), applied.next()));
                if let Some((fed, applied)) = pairs.find(|(fed, applied)| fed != applied) {
                    return Err(format!("feeds the index and value {fed:?}, where {applied:?} was applied"));
                }
                page.next.0
            }
            Answered::NoPage(None) => {
                self.count("pages of a feed: at a removed machine");
                let is_leaving = self.operator.change.is_some_and(|change| change.leaving == Some(at));
                if self.operator.voters >> at & 1 == 1 && !is_leaving {
                    return Err("ends a feed as if it were removed".to_owned());
                }
                from
            }
            Answered::NoPage(Some(Index(first))) => {
                self.count("pages of a feed: gone");
                if first <= from || has_all || readers.applied.range(kept..first.max(kept)).next().is_some() {
                    return Err(format!(
                        "is asked for the commands from index {from} on, and without a reason says that they begin at {first}"
                    ));
                }
                first
            }
            Answered::Node(_) | Answered::Subject(_) => return Err("replies with no page".to_owned()),
        };
        if from == readers.position {
            readers.position = next;
        }
        Ok(!readers.stalls(self.now, from, next))
    }
}
