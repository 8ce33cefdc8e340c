//! What a subject can do, and which runs that allows.

use crate::choices::{Choices, PPM};
use crate::schedule::{self, Change, Deception, Fault, FaultKind, MESSAGE_KINDS, Shape, Target};
use crate::swarm::plan::Plan;
use crate::swarm::{Settings, Setup, Spec, Wishes, draw_spec};

/// The features that a [`Subject`](super::Subject) supports beyond elections, commands and queries. By default it has
/// none.
///
/// Whatever its capabilities, a process can be killed or paused, and its machine can lose power or be slow. Clocks
/// drift and jump ahead. Disks stall, fail or fill up. Links are cut, and they lose, delay and duplicate datagrams, and
/// deliver old ones again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capabilities {
    changes_members: bool,
    transfers: bool,
    snapshots: bool,
    fetches_snapshots: bool,
    checks_datagrams: bool,
    messages: Vec<&'static str>,
}

impl Capabilities {
    /// Declares that the process handles [`Request::Members`](super::Request::Members), and reports the facts `Role`
    /// and `Members`. Some runs then have spare nodes, which are not members at first.
    #[must_use]
    pub fn changes_members(self) -> Capabilities {
        Capabilities { changes_members: true, ..self }
    }

    /// Declares that the process handles [`Request::Transfer`](super::Request::Transfer), and reports the fact `Role`.
    #[must_use]
    pub fn transfers(self) -> Capabilities {
        Capabilities { transfers: true, ..self }
    }

    /// Declares that the process handles [`Request::Snapshot`](super::Request::Snapshot).
    #[must_use]
    pub fn snapshots(self) -> Capabilities {
        Capabilities { snapshots: true, ..self }
    }

    /// Declares that the process handles [`Request::FetchSnapshot`](super::Request::FetchSnapshot).
    #[must_use]
    pub fn fetches_snapshots(self) -> Capabilities {
        Capabilities { fetches_snapshots: true, ..self }
    }

    /// Declares that the process drops datagrams that have a flipped bit or are meant for another node. Some runs then
    /// deliver such datagrams.
    #[must_use]
    pub fn checks_datagrams(self) -> Capabilities {
        Capabilities { checks_datagrams: true, ..self }
    }

    /// Declares the names of the kinds of message that the process passes to [`Io::send`](super::Io::send). Some faults
    /// then drop or delay only one kind of message.
    ///
    /// # Panics
    /// If there are more than 27 names.
    #[must_use]
    pub fn messages(self, names: &[&'static str]) -> Capabilities {
        assert!(
            names.len() <= MESSAGE_KINDS.into(),
            "at most {MESSAGE_KINDS} kinds of message, not {}",
            names.len()
        );
        Capabilities { messages: names.to_vec(), ..self }
    }

    /// Whether the operator may change the members, hand over, and ask for snapshots.
    #[doc(hidden)]
    #[must_use]
    pub fn of_operator(&self) -> [bool; 3] {
        [self.changes_members, self.transfers, self.snapshots]
    }

    /// Whether the operator must know the leader, and the members.
    pub(super) fn needs(&self) -> (bool, bool) {
        (self.transfers || self.changes_members, self.changes_members)
    }

    /// The number of a kind of message, for faults.
    pub(super) fn kind_of(&self, name: &str) -> u8 {
        self.messages.iter().position(|known| *known == name).unwrap_or(0) as u8
    }

    /// What a seed means for such a subject: the plan of a user's check, without what only our replica knows.
    #[doc(hidden)]
    #[inline]
    pub fn plan_of(&self, seed: u64, wishes: &Wishes) -> Plan {
        let drawn = draw_spec(seed, &mut Choices::seeded(seed), wishes);
        let (distance, far, far_distance) = (drawn.distance, drawn.far, drawn.far_distance);
        let Plan { setup, .. } = drawn.into();
        let (election_timeout, faults) = (setup.settings.election_timeout, &setup.faults);
        let mut faults: Vec<Fault> = faults.iter().flat_map(|fault| self.instead_of(fault)).collect();
        schedule::sort(&mut faults);
        let mut setup = Setup {
            settings: only_times(&setup.settings),
            faults,
            laggard: false,
            leftovers: false,
            bad_link: false,
            loses_leader: false,
            loses_quorum: false,
            old_version: false,
            excuses_stale_reads: false,
            ..setup
        };
        if !self.changes_members {
            setup.spares = 0;
            setup.clock_ppm.truncate(setup.voters.into());
            setup.priorities.truncate(setup.voters.into());
        }
        let Setup { network, disk, load, crash, .. } = &mut setup;
        if !self.checks_datagrams {
            (network.corrupt_ppm, network.misdirect_ppm) = (0, 0);
        }
        (load.sessionless_ppm, network.foreign_ppm, crash.transfer_ppm) = (PPM as u32, 0, 0);
        // Raft needs messages and syncs that take much less than an election timeout (§5.6). Our replica names the setting if they don't,
        // and limits what it has under way. No subject is asked for that.
        (network.bytes_per_second, network.queue_bytes, disk.bytes_per_second, disk.sync_steady) =
            (0, 0, 0, 0);
        network.latency = network.latency.min(election_timeout / 60);
        network.jitter = network.jitter.min(election_timeout / 30);
        disk.sync_latency = disk.sync_latency.min(election_timeout / 40);
        let distance = distance.min(election_timeout / 8);
        let far_distance = far_distance.min(election_timeout / 8 - distance);
        Spec { distance, far, far_distance, ..setup.into() }.into()
    }

    /// The faults that stand for one of our replica.
    fn instead_of(&self, fault: &Fault) -> Vec<Fault> {
        let of = |what| Fault { what, ..*fault };
        let cut_off = |after: u64| Fault {
            at: fault.at + after,
            ..of(FaultKind::Partition { shape: Shape::Leader, cut: Vec::new(), messages: u32::MAX })
        };
        let when = |is_able: bool, faults: Vec<Fault>| if is_able { faults } else { Vec::new() };
        match fault.what {
            FaultKind::Kill(_)
            | FaultKind::PowerLoss(_)
            | FaultKind::KillThenPowerLoss(_)
            | FaultKind::ClusterPowerLoss
            | FaultKind::Pause(_)
            | FaultKind::Slow(..)
            | FaultKind::ClockJump(..)
            | FaultKind::DiskStall(_)
            | FaultKind::SyncError(_)
            | FaultKind::WriteError(_)
            | FaultKind::DiskFull(_)
            | FaultKind::StaleLeader(Deception::LateAnswers | Deception::Pause)
            | FaultKind::OldAnswers
            | FaultKind::Losses(_)
            | FaultKind::Clog { .. } => vec![fault.clone()],
            FaultKind::Partition { shape, ref cut, messages } => {
                vec![of(FaultKind::Partition { shape, cut: cut.clone(), messages: self.own_kinds(messages) })]
            }
            FaultKind::Hold { from, messages } => {
                vec![of(FaultKind::Hold { from, messages: self.own_kinds(messages) })]
            }
            FaultKind::Snapshot(_) => when(self.snapshots, vec![fault.clone()]),
            FaultKind::StateDamage(_) => when(self.fetches_snapshots, vec![fault.clone()]),
            FaultKind::Overtake => {
                let all = FaultKind::Snapshot(Target::Nodes(u16::MAX));
                when(
                    self.snapshots,
                    vec![cut_off(0), Fault { at: fault.at + fault.duration * 3 / 4, duration: 1, what: all }],
                )
            }
            FaultKind::Transfer(_) => when(self.transfers, vec![fault.clone()]),
            FaultKind::StepDown => when(self.transfers, vec![of(FaultKind::Transfer(None))]),
            FaultKind::Change(_) => when(self.changes_members, vec![fault.clone()]),
            FaultKind::CutOffChange(change) => {
                when(self.changes_members, vec![of(FaultKind::Change(change)), cut_off(1)])
            }
            FaultKind::Retire(node) => {
                when(self.changes_members, vec![of(FaultKind::Change(Change::Remove(node)))])
            }
            // Raft as the paper has it survives no damaged disk, and the others need our replica's own interface.
            FaultKind::StaleLeader(Deception::SlowClock(_))
            | FaultKind::ClockBack(..)
            | FaultKind::DiskLow(_)
            | FaultKind::ReadErrors(..)
            | FaultKind::Rot(..)
            | FaultKind::RotUnnoticed(..)
            | FaultKind::Tails
            | FaultKind::Forgotten
            | FaultKind::CancelChange
            | FaultKind::Wipe(_)
            | FaultKind::LeaderGone
            | FaultKind::LowerBounds(..)
            | FaultKind::Diverge(..)
            | FaultKind::Upgrade
            | FaultKind::Downgrade
            | FaultKind::SetBack(_) => Vec::new(),
        }
    }

    /// Spreads kinds of our messages, as bits, over those of the subject.
    fn own_kinds(&self, ours: u32) -> u32 {
        let kinds = (0..MESSAGE_KINDS).filter(|kind| ours >> kind & 1 == 1);
        let own = kinds.fold(0, |own, kind| own | 1 << (usize::from(kind) % self.messages.len().max(1)));
        if ours == u32::MAX { ours } else { own }
    }
}

/// A subject reads only the election timeout. So the other settings are the standard ones, but for the times that must fit it.
fn only_times(drawn: &Settings) -> Settings {
    let mut others = drawn.changed();
    others.retain(|name| {
        !["timeout", "interval", "retransmit", "retry"].iter().any(|time| name.contains(time))
    });
    drawn.with_standard(&others)
}
