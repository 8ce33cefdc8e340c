//! What each step does: time passes, links are cut, clients ask, and the operator gives orders.

#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "each function makes some of the moves, and passes the others on"
)]

use std::time::Duration;

use raft_core::journal::Directory;
use raft_core::replica::Plain;
use raft_core::replica::erased::{AnyCommand, AnyQuery};
use raft_core::{Config, Instant, Member, Span, Target};

use super::audits::Audit;
use super::commands::{Command, Flaw};
use super::host::{Cluster, Node};
use super::inputs::Input;
use super::ledger::Ledger;
use super::rules::{Asked, Goal, Verdict};
use super::settings::{ELECTION_TIMEOUT, HEARTBEAT, SET_BACK, draw_level, filler, with_limits};
use crate::dice::Dice;
use crate::machine::Written;
use crate::steps::{Move, Place, Step};

impl Cluster<'_> {
    pub(super) fn take(&mut self, step: &Step) -> Verdict {
        self.dice = step.dice;
        self.inputs.count_step();
        // Without a leader, most steps would do nothing.
        if self.leader().is_none() && self.dice.one_in(2) {
            self.wait(2)?;
        }
        let any = self.dice.place(self.nodes.len());
        let node = match step.at {
            Place::Focus => self.inputs.focus,
            Place::Leader => self.leader().unwrap_or(any),
            Place::Any => any,
        };
        self.log.step(node, step.what);
        self.make(step.what, node)?;
        self.note_partition();
        self.flow(step.inputs.unwrap_or(u64::MAX))
    }

    pub(super) fn note_partition(&mut self) {
        self.log.note_partition(&self.inputs.cuts[..self.nodes.len()]);
    }

    pub(super) fn make(&mut self, what: Move, node: usize) -> Verdict {
        let (d, machines) = (&mut self.dice.split(), self.nodes.len());
        match what {
            Move::Weather => {
                self.inputs.change_weather(node, d);
                self.reflexes.change(d);
            }
            Move::Calm => return self.calm(node),
            Move::Outage => return self.endure_outage(node),
            Move::Checkup => return self.check_up(node),
            Move::Beat => return self.pass(HEARTBEAT >> d.pick(&[0, 0, 0, 1, 4])),
            Move::Wait if d.one_in(4) => return self.pass(HEARTBEAT * d.octaves(5)),
            Move::Wait => return self.wait(1 + d.octaves(4)),
            Move::ClockBack => {
                self.nodes[node].clock -= SET_BACK;
                self.rules.clock_went_back(node);
                self.log.fault(node, "clock set back");
            }
            Move::Release => self.inputs.release(d),
            Move::Echo => self.inputs.echo(node, d),
            Move::Decay => {
                self.rot(node);
                return self.crash(node);
            }
            Move::Pause => self.inputs.pause(node, d),
            Move::Isolate => {
                self.inputs.focus = d.pick(&[node, self.inputs.focus]);
                self.inputs.cuts.fill(if d.one_in(8) { 0 } else { 1 << node });
                self.inputs.cuts[node] = if d.one_in(3) && self.leader() != Some(node) { 0 } else { u8::MAX };
            }
            Move::Strand | Move::Swamp => {
                self.inputs.focus = node;
                self.inputs.isolate(node);
                let octaves = if what == Move::Strand { 4 } else { 6 };
                (0..d.octaves(octaves)).try_for_each(|_| self.ask(Move::Commands, node))?;
                return self.make(d.pick(&[Move::Members, Move::Level, Move::Query]), node);
            }
            Move::CutLink => self.inputs.cuts[node] |= 1 << d.place(machines),
            Move::Mend => self.inputs.cuts.fill(0),
            Move::Depose => return self.depose(node),
            Move::Commands => return (0..d.octaves(3).div_ceil(2)).try_for_each(|_| self.ask(what, node)),
            Move::Retry | Move::Query | Move::Open | Move::Close => return self.ask(what, node),
            Move::Scrub => return (0..d.octaves(4)).try_for_each(|_| self.scrub(node)),
            Move::Backup => return self.back_up(node),
            Move::Crash => return self.crash(node),
            Move::FailDisk | Move::FailStore | Move::DamageState => return self.harm_process(what, node),
            Move::Rot => self.rot(node),
            Move::LoseStore => return self.lose_store(node),
            Move::Wipe => return self.wipe(node),
            Move::CopyDisk => self.copy_disk(node),
            Move::Rewind => {
                self.nodes[node].copy = None;
                self.copy_disk(node);
                self.wait(1)?;
                return self.roll_back(node);
            }
            Move::Refound => return self.refound(node),
            Move::Flood => return self.flood(node, d),
            Move::RollBack => return self.roll_back(node),
            _ => return self.order(what, node),
        }
        Ok(())
    }

    /// Drops all further messages from a node, and tells the leader that its link to that node was reset.
    pub(super) fn break_link(&mut self, node: usize) -> Verdict {
        self.inputs.cuts[node] = u8::MAX;
        let Some(leader) = self.leader().filter(|it| *it != node && !self.settings.has_wires) else {
            return Ok(());
        };
        let (now, peer) = (self.reading(leader), self.nodes[node].member);
        for room in [None, Some(1 << 20)] {
            self.nodes[leader].process.iter_mut().for_each(|it| it.replica.handle_link(now, peer, room));
        }
        self.poll_soon(leader)
    }

    fn depose(&mut self, leader: usize) -> Verdict {
        for node in 0..self.nodes.len() {
            let (now, gone) = (self.reading(node), self.nodes[leader].member);
            self.nodes[node].process.iter_mut().for_each(|it| it.replica.handle_leader_gone(now, gone));
            self.poll_soon(node)?;
        }
        let end = self.log.now + 2 * ELECTION_TIMEOUT;
        while self.log.now < end && self.leader().is_none_or(|present| present == leader) {
            self.pass(HEARTBEAT / 4)?;
            self.flow(u64::MAX)?;
        }
        Ok(())
    }

    /// A client sends a request.
    pub(super) fn ask(&mut self, what: Move, node: usize) -> Verdict {
        let now = self.reading(node);
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let (replica, requests, d) = (&mut process.replica, &mut self.rules.requests, &mut self.dice);
        let (ticket, asked) = match (what, requests.any_session(d)) {
            (Move::Query, _) => {
                let ticket = replica.query(now, AnyQuery::new::<Plain<Ledger>>(()));
                (ticket, Asked::Query(self.rules.committed(), self.rules.requests.commands()))
            }
            (Move::Close, Some(session)) => (replica.close_session(now, session), Asked::Close(session)),
            (Move::Open | Move::Close, _) => (replica.open_session(now), Asked::Open),
            (_, session) => {
                let session = session.filter(|_| !self.inputs.is_calm() && !d.one_in(3));
                let frees_room = self.settings.store.is_some() && d.one_in(4);
                let (attempt, request) = requests.attempt(session, what == Move::Retry, d);
                let alarm = d.one_in(8).then(|| d.below(2 * ELECTION_TIMEOUT));
                requests.note_alarm(attempt, alarm.is_some());
                let padding = filler(if d.one_in(4) { self.settings.padding + d.octaves(10) } else { 0 });
                let flaw = d.one_in(64).then(|| d.pick(&[Flaw::Unwritable, Flaw::Unreadable]));
                self.log.counts.sometimes("flawed commands in walks", flaw.is_some());
                let command =
                    AnyCommand::new::<Plain<Ledger>>(Command { attempt, frees_room, alarm, padding, flaw });
                let ticket = if d.one_in(8) {
                    replica.propose_at_once(now, request, &command)
                } else {
                    replica.propose_any(now, request, &command)
                };
                (ticket, Asked::Command { attempt, frees_room })
            }
        };
        self.rules.requests.asked(node, ticket, asked, self.log.now);
        self.log.note(node, &|| format!("takes request {}: {asked:?}", ticket.0));
        self.poll_soon(node)
    }

    /// The operator or the host wants something.
    fn order(&mut self, what: Move, node: usize) -> Verdict {
        let (now, members) = (self.reading(node), self.nodes.iter().map(|it| it.member).collect::<Vec<_>>());
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let (replica, d) = (&mut process.replica, &mut self.dice);
        let other = if d.one_in(2) { members[self.inputs.focus] } else { d.pick(&members) };
        let mut result = Ok(());
        match what {
            Move::Link if self.settings.has_wires => {
                process.links.iter_mut().for_each(|links| links.retain_peers(&|_| false))
            }
            Move::Link if other != members[node] => {
                replica.handle_link(now, other, d.pick(&[None, Some(1 << 20)]))
            }
            Move::Snapshot => {
                process.has_put_off = false;
                replica.take_snapshot();
            }
            Move::Transfer if d.one_in(4) => {
                result = replica
                    .step_down(now)
                    .map(|()| self.rules.leaves(node, replica.raft().term(), self.log.now))
            }
            Move::Transfer => {
                result = replica.transfer_leadership(now, (other != members[node]).then_some(other.id))
            }
            Move::Members | Move::Join => {
                let present = replica.raft().configuration();
                let mut target = Target { is_forced: d.one_in(4), ..Target::default() };
                (target.voters, target.learners) = (present.voters.clone(), present.learners.clone());
                change(&mut target, other, d);
                (1..d.octaves(2)).for_each(|_| change(&mut target, d.pick(&members), d));
                if what == Move::Join {
                    target = Target::of_voters(members);
                }
                result = replica.change_membership(now, target.clone()).map(|id| {
                    let term = replica.raft().term();
                    self.rules.change_began(node, id, Goal::Members(target), term, self.log.now)
                });
            }
            Move::Level => {
                let (level, present) = (draw_level(d), replica.raft().configuration().clone());
                let id = replica.change_feature_level(now, level);
                if id.is_ok() {
                    self.rules.check_raise(node, &present, level)?;
                }
                result = id.map(|id| {
                    self.rules.change_began(node, id, Goal::Level(level), replica.raft().term(), self.log.now)
                });
            }
            Move::Cancel => {
                let answer = self.rules.change_of(node).map_or(Ok(()), |id| replica.cancel_change(now, id));
                result = answer.map(|()| self.rules.change_cancelled(node));
            }
            Move::Limits => {
                let (priority, feature_level) =
                    (self.settings.priorities[node], process.config.feature_level);
                let config = Config { priority, feature_level, ..self.settings.replica.raft.clone() };
                process.config = if self.inputs.is_calm() { config } else { with_limits(config, d) };
                replica.reconfigure(now, process.config.clone()).expect("these settings are valid");
            }
            Move::Seal => {
                (process.wants_new_recording, process.audit) = (true, Audit::ToSeal);
                replica.seal();
                if self.settings.recorded == node && process.recordings.is_none() {
                    process.recordings = super::recordings::begin(replica, &process.applier);
                }
            }
            Move::DiskLow => {
                let is_low = !self.inputs.is_calm() && !self.rules.requests.is_low(node);
                replica.handle_disk_low(is_low);
                self.rules.requests.told_low(node, is_low);
            }
            _ => {}
        }
        if let Err(refused) = result {
            self.log.note(node, &|| format!("refuses: {refused}"));
        }
        self.poll_soon(node)
    }

    /// What a host may do with its applier between two works.
    fn back_up(&mut self, node: usize) -> Verdict {
        let now = self.reading(node);
        let Some(process) = self.nodes[node].process.as_mut().filter(|it| !it.replica.is_damaged()) else {
            return Ok(());
        };
        let applier = &mut process.applier;
        let taken = applier.inspected().backup().and_then(|backup| {
            backup.write(Duration::ZERO, &mut Written(Vec::new()))?;
            applier.sync()?;
            Ok((backup.last(), applier.query(AnyQuery::new::<Plain<Ledger>>(()))?.open()))
        });
        match taken {
            Ok((last, balance)) => self.rules.backed_up(node, last, balance)?,
            Err(error) => process.replica.handle_applier_failed(now, error),
        }
        self.poll_soon(node)
    }

    fn scrub(&mut self, node: usize) -> Verdict {
        let Node { process: Some(process), disk, .. } = &mut self.nodes[node] else { return Ok(()) };
        process.scrubber.set_pace(Instant(self.log.now), u64::MAX, Span(0));
        let Some(job) = process.scrubber.poll(Instant(self.log.now), &process.replica) else { return Ok(()) };
        let scrubbed = job.run(&mut |file, offset, bytes| Directory::read(disk, file, offset, bytes));
        self.report(node, Input::Scrubbed(Box::new(scrubbed)))
    }
}

/// A server gets another part in a target.
fn change(target: &mut Target, member: Member, d: &mut Dice) {
    let was_voter = target.voters.remove(member);
    let was_learner = target.learners.remove(member);
    if !was_voter && !d.one_in(5) {
        target.voters.insert(member);
    } else if !was_learner && d.one_in(2) {
        target.learners.insert(member);
    }
}
