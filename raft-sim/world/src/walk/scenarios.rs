//! Performs a [`Scenario`]: a fixed sequence of faults, after which the cluster must react in one way. All other invariants hold meanwhile.
//!
//! This file has the scenarios about members and leaders.

mod distance;
mod divergence;
mod embedded;
mod rollbacks;

use raft_core::{Config, Configuration, Incarnation, Member, Target};

pub(super) use self::embedded::Embedded;
use super::calm::BEATS_MAX;
use super::host::{Cluster, Machine};
use super::rules::{End, Goal, Verdict, broken};
use super::settings::{ELECTION_TIMEOUT, HEARTBEAT};
use crate::steps::{Move, Scenario};
use crate::world::Host;

/// An election timeout, in heartbeat intervals.
const TIMEOUT_BEATS: u64 = ELECTION_TIMEOUT / HEARTBEAT;
/// A preferred voter asks for the leadership every 8 election timeouts. It may need three requests for each step of priority, and one
/// failed transfer puts it on probation for 100 election timeouts.
const PRIORITY_BEATS: u64 = (2 * 3 * 8 + 100) * TIMEOUT_BEATS;

/// The voters of a cluster at rest.
struct Voters {
    leader: usize,
    /// The first one is the node that the scenario strikes.
    followers: Vec<usize>,
}

impl Cluster<'_> {
    pub(super) fn perform_scenario(&mut self, scenario: Scenario, node: usize) -> Verdict {
        let Some(voters) = self.prepare(scenario, node)? else { return Ok(()) };
        self.world.log.counts.hit("scenarios");
        match scenario {
            Scenario::WrongState => self.make_state_wrong(&voters),
            Scenario::WrongStateAmongLearners => self.make_state_wrong_among_learners(&voters),
            Scenario::EmbeddedReplica => self.embed_replica(&voters),
            Scenario::ClonedDisk => self.clone_disk(&voters),
            Scenario::LateMember => self.restart_beside_late_member(&voters),
            Scenario::LateWitness => self.roll_back_beside_late_witness(&voters),
            Scenario::TwoDamagedVoters => self.damage_two_voters(&voters),
            Scenario::ReplacedDisk => self.replace_disk_of_voter(&voters),
            Scenario::RemovedWhileIsolated => self.remove_isolated_voter(&voters),
            Scenario::DeafVoter => self.cut_link_to_voter(&voters),
            Scenario::Priority => self.await_preferred_leader(node),
            Scenario::Waking => self.wake_quiescent_follower(&voters),
            Scenario::FarVoter => self.move_voter_away(&voters),
            Scenario::FarMajority => self.move_majority_away(&voters),
        }
    }

    /// Heals all faults, and makes all machines voters. None if the settings or the size of the cluster do not suit the scenario.
    fn prepare(&mut self, scenario: Scenario, entry: usize) -> Result<Option<Voters>, End> {
        let (settings, machines) = (&self.settings, self.nodes.len());
        // Priorities move the leadership at times of their own.
        let is_steady = !settings.has_priorities();
        let is_exact = is_steady && !settings.has_wires && !self.world.is_timed();
        let suits = match scenario {
            Scenario::WrongState | Scenario::ReplacedDisk => machines >= 3,
            Scenario::WrongStateAmongLearners | Scenario::RemovedWhileIsolated | Scenario::DeafVoter => {
                machines >= 3 && is_steady
            }
            Scenario::EmbeddedReplica => machines >= 3 && is_steady && !settings.has_wires,
            Scenario::ClonedDisk | Scenario::LateMember | Scenario::LateWitness => machines >= 3 && is_exact,
            Scenario::TwoDamagedVoters => machines >= 4,
            Scenario::Priority => !is_steady,
            Scenario::Waking => is_steady && settings.replica.raft.quiescence,
            Scenario::FarVoter => machines >= 3 && is_steady && self.world.is_timed(),
            Scenario::FarMajority => machines == 4 && self.world.is_timed(),
        };
        // The bounds of the scenarios are those of one election timeout.
        if !suits || settings.is_mixed {
            return Ok(None);
        }
        for node in 0..machines {
            if self.rules.has_bad_clock(node) {
                self.crash(node)?;
            }
        }
        self.come_to_rest(entry)?;
        if !self.rules.is_whole() {
            return Ok(None);
        }
        self.join_all()?;
        // No earlier fault counts against a member any more.
        self.wait(2 * TIMEOUT_BEATS)?;
        self.come_to_rest(entry)?;
        let followers =
            |leader| (entry..entry + machines).map(|it| it % machines).filter(move |it| *it != leader);
        let leader = self.leader().filter(|_| self.rules.members().voters.len() == machines);
        Ok(leader.map(|leader| Voters { leader, followers: followers(leader).collect() }))
    }

    /// Lets up to this many heartbeat intervals pass. Returns whether the cluster has reached a goal by then.
    fn wait_for(&mut self, beats: u64, is_reached: &dyn Fn(&Self) -> bool) -> Result<bool, End> {
        for _ in 0..beats {
            if is_reached(self) {
                break;
            }
            self.wait(1)?;
        }
        Ok(is_reached(self))
    }

    /// The leader gets a command, and the cluster handles what follows from that.
    fn write(&mut self) -> Verdict {
        self.ask(Move::Commands, self.leader().unwrap_or_default())?;
        self.flow(u64::MAX)
    }

    /// All nodes get the default limits, which no scenario is about.
    fn widen_limits(&mut self) {
        for node in 0..self.nodes.len() {
            self.configure(node, |config| {
                let usual = Config::default();
                (config.append_bytes_max, config.window_bytes_max) =
                    (usual.append_bytes_max, usual.window_bytes_max);
                (config.reads_max, config.proposals_max) = (usual.reads_max, usual.proposals_max);
                (config.uncommitted_bytes_max, config.unsynced_bytes_max) =
                    (usual.uncommitted_bytes_max, usual.unsynced_bytes_max);
            });
        }
    }

    /// The operator repeats a membership change until it is committed.
    fn insist_on_members(&mut self, target: &Target) -> Verdict {
        let is_reached = |members: &Configuration| {
            (&members.voters, &members.learners) == (&target.voters, &target.learners) && !members.is_joint()
        };
        for _ in 0..BEATS_MAX {
            if let Some(leader) = self.leader() {
                let (now, elapsed) = (self.reading(leader), self.elapsed(leader));
                let replica = self.at(leader);
                if let (Ok(id), term) =
                    (replica.change_membership(now, target.clone()), replica.raft().term())
                {
                    self.rules.change_began(leader, id, Goal::Members(target.clone()), term, elapsed);
                }
                self.poll_soon(leader)?;
                self.flow(u64::MAX)?;
            }
            if is_reached(self.rules.members()) {
                return Ok(());
            }
            self.wait(1)?;
        }
        broken(
            "liveness",
            self.leader().unwrap_or_default(),
            "does not change the members, although it could",
        )
    }

    fn members_at(&self, nodes: impl IntoIterator<Item = usize>) -> Vec<Member> {
        nodes.into_iter().map(|node| self.nodes[node].member).collect()
    }

    /// Four or five voters survive two damaged logs, but elect no leader with two votes that have compared no logs.
    fn damage_two_voters(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        for &node in &followers[..2] {
            self.corrupt_file(node);
            self.crash(node)?;
        }
        self.world.inputs.isolate(*leader);
        self.wake_up(followers[2])?;
        self.wait(4 * TIMEOUT_BEATS)?;
        self.come_to_rest(*leader)
    }

    /// The new member has the number of a voter, and none of its promises. So it must not count until the operator has made it a voter.
    fn replace_disk_of_voter(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        let (node, Member { id, incarnation }) = (followers[0], self.nodes[followers[0]].member);
        self.crash(node)?;
        let member = Member { id, incarnation: Incarnation(incarnation.0 + 1) };
        self.nodes[node] = Machine::new(member, &Configuration::default(), &self.settings);
        self.note_wiped(node);
        self.write()?;
        self.wait(TIMEOUT_BEATS)?;
        if self.replica(node).is_some_and(|it| it.raft().status().last.index.0 > 0) {
            return broken("configuration", node, "takes entries that are meant for its earlier disk");
        }
        self.insist_on_members(&Target::of_voters(self.members_at(0..self.nodes.len())))?;
        self.come_to_rest(*leader)
    }

    /// The voter misses its removal and a change of the term. It campaigns until a member tells it of the removal, and then no more.
    fn remove_isolated_voter(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        let node = followers[0];
        self.world.inputs.isolate(node);
        self.wake_up(node)?;
        self.insist_on_members(&Target::of_voters(
            self.members_at((0..self.nodes.len()).filter(|it| *it != node)),
        ))?;
        self.crash(*leader)?;
        self.wake_up(followers[1])?;
        self.wait(4 * TIMEOUT_BEATS)?;
        self.world.inputs.cuts = Default::default();
        self.wait_for(4 * TIMEOUT_BEATS, &|it| it.rules.was_told_of_removal(node))?;
        let campaigns = self.rules.campaigns(node);
        self.wait(4 * TIMEOUT_BEATS)?;
        if self.rules.campaigns(node) > campaigns {
            return broken("outsider", node, "keeps campaigning among members that have removed it");
        }
        Ok(())
    }

    /// The voter campaigns in vain, and follows again without a higher term (pre-vote: thesis §9.6; stickiness: thesis §4.2.3).
    fn cut_link_to_voter(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        let (node, elections) = (followers[0], self.rules.elections());
        self.world.inputs.cuts[*leader] = 1 << node;
        self.world.inputs.cuts[node] = self.world.dice.pick(&[0, 1 << leader, u8::MAX]);
        self.wake_up(node)?;
        self.wait(6 * TIMEOUT_BEATS)?;
        self.come_to_rest(node)?;
        // A node hands over to a voter that reaches more members, which a bare replica cannot know.
        if self.rules.elections() > elections && !self.rules.has_handed_over(*leader) {
            return broken(
                "partial-partition",
                *leader,
                "loses its term, although only one voter has not heard it",
            );
        }
        Ok(())
    }

    /// The restart ends all probations that earlier faults have caused.
    fn await_preferred_leader(&mut self, entry: usize) -> Verdict {
        (0..self.nodes.len()).try_for_each(|node| self.crash(node))?;
        self.come_to_rest(entry)?;
        let priorities = self.settings.priorities;
        let is_preferred = |leader: usize| priorities.iter().all(|other| *other <= priorities[leader]);
        if self.wait_for(PRIORITY_BEATS, &|it| it.leader().is_some_and(is_preferred))? {
            return Ok(());
        }
        broken(
            "priority",
            self.leader().unwrap_or(entry),
            "leads, although a healthy voter has a higher priority",
        )
    }

    /// The time in which a cluster has slept is no silence of its leader, and the follower must wake that leader.
    fn wake_quiescent_follower(&mut self, Voters { leader, followers }: &Voters) -> Verdict {
        let nodes = 0..self.nodes.len();
        let sleeps =
            |it: &Self| nodes.clone().all(|node| it.replica(node).is_some_and(|it| it.raft().is_quiet()));
        if !self.wait_for(BEATS_MAX, &sleeps)? {
            return broken("quiet", *leader, "and its cluster have nothing to do, but do not fall quiet");
        }
        self.wait(4 * TIMEOUT_BEATS)?;
        let (node, campaigns) = (followers[0], self.rules.campaigns(followers[0]));
        let (now, elections) = (self.reading(node), self.rules.elections());
        self.at(node).wake(now);
        self.poll_soon(node)?;
        self.wait(3 * TIMEOUT_BEATS)?;
        if self.rules.campaigns(node) > campaigns || self.rules.elections() > elections {
            return broken("silent-waking", node, "wakes up, and campaigns beside a healthy leader");
        }
        Ok(())
    }
}
