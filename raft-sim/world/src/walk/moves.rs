//! What each step does: time passes, links are cut, clients ask, and the operator gives orders.

#![allow(
    clippy::wildcard_enum_match_arm,
    reason = "each function makes some of the moves, and passes the others on"
)]

use std::time::Duration;

use raft_core::message::Message;
use raft_core::replica::erased::{AnyCommand, AnyQuery};
use raft_core::replica::{Plain, Scrubber, SessionRequest};
use raft_core::{Member, Target};

use super::audits::Audit;
use super::commands::{Command, Flaw};
use super::host::{Cluster, FreeSpace};
use super::inputs::Input;
use super::ledger::Ledger;
use super::rules::{Asked, Goal, Requests, Verdict};
use super::settings::{ELECTION_TIMEOUT, HEARTBEAT, SET_BACK, draw_level, filler};
use crate::dice::Dice;
use crate::machine::Written;
use crate::steps::Move;
use crate::world::Host;
use crate::world::Server;

impl Cluster<'_> {
    pub(super) fn make_move(&mut self, what: Move, node: usize) -> Verdict {
        let d = &mut self.world.dice.split();
        match what {
            _ if self.application.is_some() && !what.suits_applications() => {}
            Move::Commands | Move::Query | Move::Call if self.application.is_some() => {
                return self.operate(node, 1);
            }
            Move::Checkup if self.application.is_some() => {
                return self.come_to_rest(node).and_then(|()| self.close(node));
            }
            Move::Call | Move::Read | Move::Feed => return self.call_client(what, node),
            Move::DiskLow => {
                let is_ample = self.world.inputs.is_calm() || self.nodes[node].space != FreeSpace::Ample;
                let scarce = d.pick(&[FreeSpace::Low, FreeSpace::Low, FreeSpace::Full]);
                return self.set_free_space(node, if is_ample { FreeSpace::Ample } else { scarce });
            }
            Move::Scenario(scenario) => return self.perform_scenario(scenario, node),
            Move::OldAnswers => return self.send_old_answers(node),
            Move::FailNextLeader => return self.fail_next_leader(),
            Move::Foreign => return self.send_foreign_messages(node),
            Move::FailWrite => self.nodes[node].process.iter_mut().for_each(|it| it.fails_write = true),
            Move::FailRead => self.nodes[node].process.iter_mut().for_each(|it| it.fails_read = true),
            Move::CopyFiles => return self.copy_files(node),
            Move::Calm => return self.calm(node),
            Move::Outage => return self.endure_outage(node),
            Move::Checkup => return self.check_up(node),
            Move::ClockAhead => return self.set_clock_ahead(node),
            Move::ClockBack => return self.set_clock_back(node),
            Move::Decay => {
                self.rot(node);
                return self.crash(node);
            }
            Move::Strand | Move::Swamp => {
                self.world.inputs.focus = node;
                self.world.inputs.isolate(node);
                let octaves = if what == Move::Strand { 4 } else { 6 };
                (0..d.octaves(octaves)).try_for_each(|_| self.ask(Move::Commands, node))?;
                return self.make(d.pick(&[Move::Members, Move::Level, Move::Query]), node);
            }
            Move::Depose => return self.depose(node),
            Move::Commands => return (0..d.octaves(3).div_ceil(2)).try_for_each(|_| self.ask(what, node)),
            Move::Retry | Move::Query | Move::Open | Move::Close => return self.ask(what, node),
            Move::Scrub => return (0..d.octaves(4)).try_for_each(|_| self.instruct(what, node)),
            Move::Backup => return self.back_up(node),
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
            Move::Link | Move::Snapshot | Move::Shutdown | Move::Transfer | Move::Members | Move::Join => {
                return self.instruct(what, node);
            }
            Move::Level | Move::Cancel | Move::Limits | Move::Seal => return self.instruct(what, node),
            _ => return self.make_common(what, node, d),
        }
        Ok(())
    }

    /// Other programs fill the disk, or free it. The node measures its disk at its next tick.
    pub(super) fn set_free_space(&mut self, node: usize, space: FreeSpace) -> Verdict {
        if std::mem::replace(&mut self.nodes[node].space, space) == space {
            return Ok(());
        }
        self.space_changed_at = Some(self.world.log.now);
        match space {
            FreeSpace::Ample => self.world.log.note(node, &|| "has free disk space again".to_owned()),
            FreeSpace::Low => self.world.log.fault(node, "low disk space"),
            FreeSpace::Full => self.world.log.fault(node, "full disk"),
        }
        // The node looks at its disk at most every 20 ms, and needs a monotonic clock for that.
        if self.rules.has_bad_clock(node) {
            return self.crash(node);
        }
        self.pass(HEARTBEAT / 4)?;
        self.handle(node, Input::Tick)
    }

    /// The timers of the open calls would now wait for hours, so their callers give up.
    fn set_clock_back(&mut self, node: usize) -> Verdict {
        let now = self.reading(node);
        for call in self.rules.requests.calls_at(node) {
            self.nodes[node].process.iter_mut().for_each(|it| it.node.abandon_call(now, call));
        }
        self.poll(node)?;
        self.nodes[node].clock -= SET_BACK;
        self.rules.clock_went_back(node);
        self.world.log.fault(node, "clock set back");
        Ok(())
    }

    /// Only a leader's clock jumps. That shortens its own lease, whereas a jump at a follower would break a promise to the leader.
    fn set_clock_ahead(&mut self, node: usize) -> Verdict {
        if self.application.is_none() || self.leader() != Some(node) {
            return Ok(());
        }
        let jump = HEARTBEAT * self.world.dice.octaves(8);
        self.nodes[node].clock += jump;
        self.nodes[node].process.iter_mut().for_each(|it| it.age_operations(jump));
        self.rules.clock_jumped_ahead(node);
        self.world.log.fault(node, "clock set ahead");
        self.poll(node)
    }

    /// Drops all further messages from a node, and tells the leader that its link to that node was reset.
    pub(super) fn break_link(&mut self, node: usize) -> Verdict {
        self.world.inputs.cuts[node] = u8::MAX;
        let Some(leader) = self.leader().filter(|it| *it != node && !self.settings.has_wires) else {
            return Ok(());
        };
        let (now, peer) = (self.reading(leader), self.nodes[node].member);
        for room in [None, Some(1 << 20)] {
            self.replica_mut(leader).into_iter().for_each(|it| it.handle_link(now, peer, room));
        }
        self.poll_soon(leader)
    }

    fn fail_next_leader(&mut self) -> Verdict {
        let (elections, end) = (self.rules.elections(), self.world.log.now + 3 * ELECTION_TIMEOUT);
        self.aimed.loses = Some(|message| matches!(message, Message::Append(_)));
        while self.world.log.now < end && self.rules.elections() == elections {
            self.pass(HEARTBEAT / 4)?;
            self.flow(u64::MAX)?;
        }
        self.aimed.loses = None;
        let Some(leader) = self.leader() else { return Ok(()) };
        if self.world.dice.one_in(2) {
            return self.crash(leader);
        }
        self.world.inputs.isolate(leader);
        Ok(())
    }

    fn depose(&mut self, leader: usize) -> Verdict {
        for node in 0..self.nodes.len() {
            let (now, gone) = (self.reading(node), self.nodes[leader].member);
            self.replica_mut(node).into_iter().for_each(|it| it.handle_leader_gone(now, gone));
            self.rules.suspects_leader(node);
            self.poll_soon(node)?;
        }
        let end = self.world.log.now + 2 * ELECTION_TIMEOUT;
        while self.world.log.now < end && self.leader().is_none_or(|present| present == leader) {
            self.pass(HEARTBEAT / 4)?;
            self.flow(u64::MAX)?;
        }
        Ok(())
    }

    /// A client of the ledger sends a single request to the replica. The client may repeat it at any node, and may name any session.
    pub(super) fn ask(&mut self, what: Move, node: usize) -> Verdict {
        if self.application.is_some() {
            return self.operate(node, 1);
        }
        if !self.takes_requests(node) {
            return Ok(());
        }
        let (now, session) = (self.reading(node), self.rules.requests.any_session(&mut self.world.dice));
        let command = matches!(what, Move::Commands | Move::Retry).then(|| {
            let session = session.filter(|_| !self.world.inputs.is_calm() && !self.world.dice.one_in(3));
            self.draw_command(|requests, d| requests.attempt(session, what == Move::Retry, d))
        });
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let replica = process.node.replica_mut();
        let (ticket, asked) = match (what, session, command) {
            (.., Some((attempt, request, command))) => {
                let frees_room = command.content::<Command>().frees_room;
                let ticket = if self.world.dice.one_in(8) {
                    Ok(replica.propose_at_once(now, request, &command))
                } else {
                    process.node.propose(now, request, &command)
                };
                let Ok(ticket) = ticket else { return self.rules.refused_command(node, attempt) };
                (ticket, Asked::Command { attempt, frees_room })
            }
            (Move::Query, ..) => {
                let ticket = replica.query(now, AnyQuery::new::<Plain<Ledger>>(()));
                (ticket, Asked::Query(self.rules.committed(), self.rules.requests.commands()))
            }
            (Move::Close, Some(session), _) => (replica.close_session(now, session), Asked::Close(session)),
            _ => (replica.open_session(now), Asked::Open),
        };
        if what == Move::Query {
            self.oracles.tell(|oracles| oracles.read_asked(node, ticket));
        }
        self.rules.requests.asked(node, ticket, asked, self.elapsed(node));
        self.world.log.note(node, &|| format!("takes request {}: {asked:?}", ticket.0));
        self.poll_soon(node)
    }

    /// A command for the ledger. `number` gives it the number of its attempt, and its place in a session.
    pub(super) fn draw_command(
        &mut self,
        number: impl FnOnce(&mut Requests, &mut Dice) -> (usize, Option<SessionRequest>),
    ) -> (usize, Option<SessionRequest>, AnyCommand) {
        let (requests, d) = (&mut self.rules.requests, &mut self.world.dice);
        let frees_room = self.settings.store.is_some() && d.one_in(4);
        let (attempt, request) = number(requests, d);
        let alarm = d.one_in(8).then(|| d.below(2 * ELECTION_TIMEOUT));
        requests.note_alarm(attempt, alarm.is_some());
        let padding = filler(if d.one_in(4) { self.settings.padding + d.octaves(10) } else { 0 });
        let flaw = d.one_in(64).then(|| d.pick(&[Flaw::Unwritable, Flaw::Unreadable]));
        self.world.log.counts.sometimes("flawed commands in walks", flaw.is_some());
        let command = Command { attempt, frees_room, alarm, padding, flaw };
        (attempt, request, AnyCommand::new::<Plain<Ledger>>(command))
    }

    /// The operator or the host wants something.
    fn instruct(&mut self, what: Move, node: usize) -> Verdict {
        let (now, members) = (self.reading(node), self.nodes.iter().map(|it| it.member).collect::<Vec<_>>());
        let elapsed = self.elapsed(node);
        let Some(process) = &mut self.nodes[node].process else { return Ok(()) };
        let (replica, d) = (process.node.replica_mut(), &mut self.world.dice);
        let other = if d.one_in(2) { members[self.world.inputs.focus] } else { d.pick(&members) };
        let mut result = Ok(());
        match what {
            Move::Link if self.settings.has_wires => process.node.links_mut().retain_peers(&|_| false),
            Move::Link if other != members[node] => {
                replica.handle_link(now, other, d.pick(&[None, Some(1 << 20)]))
            }
            Move::Snapshot => replica.take_snapshot(),
            Move::Scrub => process.node.scrubber().set_pace(now, u64::MAX, Scrubber::PAUSE),
            Move::Shutdown if !process.is_shutting_down => {
                process.is_shutting_down = true;
                process.node.leave(now, true);
            }
            Move::Transfer if d.one_in(4) => {
                result =
                    replica.step_down(now).map(|()| self.rules.leaves(node, replica.raft().term(), elapsed))
            }
            Move::Transfer => {
                result = process.node.transfer_leadership(now, (other != members[node]).then_some(other.id))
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
                    self.rules.change_began(node, id, Goal::Members(target), term, elapsed)
                });
            }
            Move::Level => {
                let (level, present) = (draw_level(d), replica.raft().configuration().clone());
                let id = replica.change_feature_level(now, level);
                if id.is_ok() {
                    self.rules.check_raise(node, &present, level)?;
                }
                result = id.map(|id| {
                    self.rules.change_began(node, id, Goal::Level(level), replica.raft().term(), elapsed)
                });
            }
            Move::Cancel => {
                let answer = self.rules.change_of(node).map_or(Ok(()), |id| replica.cancel_change(now, id));
                result = answer.map(|()| self.rules.change_cancelled(node));
            }
            Move::Limits => {
                let config = process.settings.replica.raft.clone();
                process.config =
                    if self.world.inputs.is_calm() { config } else { self.settings.with_limits(config, d) };
                replica.reconfigure(now, process.config.clone()).expect("these settings are valid");
                self.note_reconfigured(node);
            }
            Move::Seal => {
                (process.wants_new_recording, process.audit) = (true, Audit::ToSeal);
                process.node.seal();
                if self.settings.recorded == Some(node) && process.recordings.is_none() {
                    process.recordings =
                        super::recordings::begin(process.node.replica_mut(), &process.applier);
                }
            }
            _ => {}
        }
        if let Err(refused) = result {
            self.world.log.note(node, &|| format!("refuses: {refused}"));
        }
        self.poll_soon(node)
    }

    /// What a host may do with its applier between two works.
    fn back_up(&mut self, node: usize) -> Verdict {
        let now = self.reading(node);
        let Some(process) = self.nodes[node].process.as_mut().filter(|it| !it.node.replica().is_damaged())
        else {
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
            Err(error) => process.node.replica_mut().handle_applier_failed(now, error),
        }
        self.poll_soon(node)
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
