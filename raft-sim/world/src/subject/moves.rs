//! What each step does to a subject. The operator knows only what the processes report.

use super::Request;
use super::inputs::{Datagram, Input};
use super::process::Subjects;
use crate::dice::Dice;
use crate::rules::raft::Members;
use crate::steps::{Fault, Move};
use crate::world::{ELECTION_TIMEOUT, HEARTBEAT, Host, Order, Server, Verdict, Wish, machines_of};

/// The operator asks again for a change after this time.
const RETRY_AFTER: u64 = ELECTION_TIMEOUT / 4;
/// `Foreign` delivers this many bad datagrams.
const BAD_DATAGRAMS: usize = 8;

/// The members that the operator wants, as bits.
#[derive(Clone, Copy)]
pub(super) struct Change {
    voters: u8,
    learners: u8,
    next_at: u64,
    /// When its patience ends.
    until: u64,
}

impl Change {
    pub(super) fn request(voters: u8, learners: u8) -> Request {
        let ids = |nodes| machines_of(nodes).map(|node| node as u64 + 1).collect();
        Request::Members { voters: ids(voters), learners: ids(learners) }
    }
}

impl Subjects<'_, '_> {
    #[allow(clippy::wildcard_enum_match_arm, reason = "the engine makes the other moves, or nobody does")]
    pub(super) fn make_move(&mut self, what: Move, node: usize) -> Verdict {
        let (d, now) = (&mut self.world.dice.split(), self.world.log.now);
        match what {
            Move::Commands | Move::Query | Move::Call | Move::Read => {
                return self.operate(self.addressed(node), 1);
            }
            Move::Calm => return self.calm(node),
            Move::Checkup => return self.check_up(node),
            Move::Weather => {
                self.settings.crash_odds = d.pick(&[None, None, Some(1_024), Some(64)]);
                (0..self.machines.len()).for_each(|node| self.world.inputs.set_off(node, false));
                return self.make_common(what, node, d);
            }
            Move::Crash if d.one_in(8) => return self.make_common(Move::Blackout, node, d),
            Move::Crash if d.one_in(4) => {
                return self.begin_fault(node, Fault::Kill, now + HEARTBEAT * d.octaves(5));
            }
            Move::Pause if d.one_in(2) => {
                return self.begin_fault(node, Fault::Pause, now + HEARTBEAT * d.octaves(5));
            }
            Move::DiskLow => {
                let fault = d.pick(&[
                    Fault::DiskFull(0),
                    Fault::DiskFull(32 << 10),
                    Fault::DiskHung,
                    Fault::DiskSlow(30),
                ]);
                return self.begin_fault(node, fault, now + HEARTBEAT * d.octaves(4));
            }
            Move::FailWrite | Move::FailDisk => self.machines[node].fails_write = true,
            Move::ClockAhead => {
                let node = if d.one_in(2) { node } else { d.place(self.machines.len()) };
                self.machines[node].clock += d.below(4 * ELECTION_TIMEOUT);
                self.world.log.fault(node, "clock set ahead");
                return self.wake(None);
            }
            Move::Strand | Move::Swamp => {
                self.world.inputs.focus = node;
                self.world.inputs.isolate(node);
                self.operate(self.addressed(node), d.octaves(4))?;
                return self.make(d.pick(&[Move::Members, Move::Query]), node);
            }
            Move::Depose => return self.await_other_leader(Some(node)).map(drop),
            Move::FailNextLeader => return self.fail_next_leader(d),
            Move::OldAnswers => return self.repeat_old_datagrams(node),
            Move::Foreign if self.settings.capabilities.checks_datagrams => self.send_bad_datagrams(node, d),
            Move::Snapshot => self.order(node, Order::Snapshot),
            Move::DamageState => self.order(node, Order::FetchSnapshot),
            Move::Transfer => self.order(node, Order::Transfer(Some(d.place(self.machines.len())))),
            Move::Members | Move::Join if self.settings.capabilities.changes_members => {
                self.begin_change(what, d)
            }
            _ => return self.make_common(what, node, d),
        }
        Ok(())
    }

    /// The first node from this one on that has been a member. Clients know no other.
    pub(super) fn addressed(&self, first: usize) -> usize {
        machines_of(self.known).find(|node| *node >= first).unwrap_or(self.known.trailing_zeros() as usize)
    }

    /// The members that the leader goes by, as bits. Without a leader, all that were members once.
    pub(super) fn members(&self) -> u8 {
        let members = self.leader().and_then(|leader| self.view.nodes[leader].members);
        members
            .map(|members| members.all() & self.known)
            .filter(|members| *members != 0)
            .unwrap_or(self.known)
    }

    /// Lets up to three election timeouts pass, until another node leads. Returns that node.
    fn await_other_leader(&mut self, old: Option<usize>) -> Result<Option<usize>, crate::world::End> {
        let end = self.world.log.now + 3 * ELECTION_TIMEOUT;
        while self.world.log.now < end && self.leader().is_none_or(|leader| Some(leader) == old) {
            self.pass(HEARTBEAT / 4)?;
            // Input by input, so that the new leader has had no time yet.
            for _ in 0..self.at_once_max() {
                let handled = self.world.log.inputs;
                self.flow_until(1, self.world.log.now)?;
                if handled == self.world.log.inputs || self.leader().is_some_and(|leader| Some(leader) != old)
                {
                    break;
                }
            }
        }
        Ok(self.leader().filter(|leader| Some(*leader) != old))
    }

    /// What the next leader has sent is lost, and then it crashes or is cut off.
    fn fail_next_leader(&mut self, d: &mut Dice) -> Verdict {
        let Some(leader) = self.await_other_leader(self.leader())? else { return Ok(()) };
        self.world.inputs.take(&mut |_, input| input.datagram().is_some_and(|it| it.from == leader));
        self.world.inputs.isolate(leader);
        if d.one_in(2) {
            self.flow(u64::MAX)?;
            self.end_process(leader, None)?;
            self.world.inputs.cuts.fill(0);
        }
        Ok(())
    }

    /// A leader is replaced without knowing it, and gets a query. Then its last datagrams arrive once more, in their order. The
    /// network also repeats datagrams by chance, but seldom two that belong together.
    fn repeat_old_datagrams(&mut self, node: usize) -> Verdict {
        self.world.inputs.isolate(node);
        let old = std::mem::take(&mut self.machines[node].received);
        let Some(leader) = self.await_other_leader(Some(node))? else { return Ok(()) };
        self.operate_once(leader, Wish::Write(0))?;
        self.wait(1)?;
        self.operate_once(node, Wish::Read)?;
        old.into_iter().try_for_each(|datagram| {
            self.flow(u64::MAX)?;
            self.world.add(node, Input::Datagram(Datagram { is_copy: true, ..datagram }));
            Ok(())
        })
    }

    /// Recent datagrams for a node arrive there with a flipped bit, or arrive at another node.
    fn send_bad_datagrams(&mut self, node: usize, d: &mut Dice) {
        let recent = self.machines[node].received.iter().rev().filter(|it| !it.bytes.is_empty());
        for mut datagram in Vec::<Datagram>::from_iter(recent.take(BAD_DATAGRAMS).cloned()) {
            let (to, place) = (d.place(self.machines.len()), d.place(datagram.bytes.len()));
            datagram.bytes[place] ^= u8::from(to == node) << d.below(8);
            self.world.log.counts.hit(if to == node {
                "datagrams with a flipped bit"
            } else {
                "misdirected datagrams"
            });
            self.world.add(to, Input::Datagram(datagram));
        }
    }

    /// Gives one or more nodes another part, or makes all of them voters.
    fn begin_change(&mut self, what: Move, d: &mut Dice) {
        let Some((leader, present)) = self.leader().and_then(|it| Some((it, self.view.nodes[it].members?)))
        else {
            return;
        };
        let (mut voters, mut learners) = (present.voters & self.all(), present.learners & self.all());
        for _ in 0..d.pick(&[1, 1, 1, 2, 4]) {
            let node = 1 << if d.one_in(4) { leader } else { d.place(self.machines.len()) };
            let (votes, learns) = (voters & node == 0 && !d.one_in(5), learners & node == 0 && d.one_in(3));
            voters = voters & !node | if votes { node } else { 0 };
            learners = learners & !node | if learns && !votes { node } else { 0 };
        }
        let (voters, learners) = if what == Move::Join { (self.all(), 0) } else { (voters, learners) };
        let (next_at, until) = (self.world.log.now, self.world.log.now + HEARTBEAT * d.octaves(6));
        // A cluster keeps a voter.
        self.change = (voters != 0).then_some(Change { voters, learners, next_at, until });
        self.pursue_change();
    }

    /// The operator asks the leader for the members that it wants, and again later, until it has them.
    pub(super) fn pursue_change(&mut self) {
        let now = self.world.log.now;
        self.change.take_if(|change| change.until < now);
        let Some((change, leader)) = self.change.filter(|change| change.next_at <= now).zip(self.leader())
        else {
            return;
        };
        let Change { voters, learners, .. } = change;
        if self.view.nodes[leader].members == Some(Members { voters, outgoing: 0, learners }) {
            self.change = None;
            return;
        }
        self.change = Some(Change { next_at: now + RETRY_AFTER, ..change });
        let request = Change::request(voters, learners);
        self.world.log.note(leader, &|| format!("is asked for {request:?}"));
        self.ask(leader, request);
    }
}
