//! A deployment: what a [`Plan`](super::plan::Plan) adds to its setup. `environment.rs` draws it.

use raft_core::ConfigError;
use raft_core::wire::LOSS_PERCENT_MAX;
use serde::{Deserialize, Serialize};

use super::Setup;
use super::setup::SPAN_MAX;

/// The longest state. Each node has it in memory several times.
pub(crate) const STATE_BYTES_MAX: u64 = 256 << 20;

/// The padding of a command that is not one of the rare long ones, at most.
pub(crate) const USUAL_PADDING: u64 = 256;

/// The additions to a setup. In the default, all of them are off. Times are in microseconds, and sets of nodes are bits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[doc(hidden)]
pub struct Deployment {
    /// Every datagram takes so much longer.
    pub(crate) distance: u64,
    /// The nodes that are far from the others.
    pub far: u16,
    /// A datagram between one of them and another node takes so much longer.
    pub(crate) far_distance: u64,
    /// Hosts add parity to long messages, for a loss of so many percent.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) loss_percent: u8,
    /// The nodes whose hosts have links.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) linked: u16,
    /// Only so many commands in a million have the whole padding of the setup. 0: all may have it.
    pub(crate) long_ppm: u32,
    /// Each snapshot has at least so many bytes.
    pub(crate) state_bytes: u64,
    /// The setting of that name, instead of its default.
    pub(crate) snapshot_bytes_max: Option<u64>,
    /// The address of each member has at least so many bytes.
    pub(crate) address_bytes: u64,
    /// The spares that are learners from the beginning.
    pub(crate) learners: u16,
    /// So many more learners are members from the beginning, and never run.
    pub(crate) absent_learners: u8,
    /// The nodes that have other settings than the setup, and new ones at each start.
    pub(crate) varied: u16,
    /// During the chaos, a command comes this often, whether or not the earlier ones were answered. 0: none does.
    pub(crate) steady: u64,
    /// So many more commands come with each of those.
    pub(crate) steady_more: u8,
    /// During the chaos, each node gets a query this often. 0: it does not.
    pub(crate) steady_reads: u64,
    /// During the chaos, a state machine takes so long for a command.
    pub(crate) apply_time: u64,
    /// State machines run beside their replicas.
    pub(crate) is_detached: bool,
    /// During the chaos, a work of such a state machine takes up to so long.
    pub(crate) work_time: u64,
    /// The state keeps the time, and some commands ask for a wake-up after so long; with 0, none does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) wakes_after: Option<u64>,
    /// Hosts scrub their files, with this pause between two rounds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) scrub_pause: Option<u64>,
    /// States are on disk, in the simulator's own store.
    pub(crate) is_on_disk: bool,
    /// During the chaos, operations of stores fail, and processes end in them.
    pub(crate) has_failing_stores: bool,
    /// The nodes that may lose their stores.
    pub(crate) loses_stores: u16,
    /// The size of each disk, until the operator enlarges it. None: there is no limit.
    pub(crate) disk_bytes: Option<u64>,
    /// Operations on a directory fail, sectors are written half, and identities decay.
    pub(crate) has_flaky_disks: bool,
    /// A node with a tail takes a snapshot while another one comes in, and its disk finishes the former just before the latter.
    pub(crate) has_racing_snapshots: bool,
    /// A host whose disk is too small for its own snapshot goes on without it. Otherwise its process ends.
    pub(crate) puts_off_snapshots: bool,
    /// A wrong state has wrong data, and not only a wrong digest.
    pub(crate) has_wrong_answers: bool,
    /// After the healing, a follower must catch up on a state of so many bytes under steady writes. 0: there is no such stage.
    pub(crate) catch_up_bytes: u64,
    /// That follower is back while the others still have the entries that it lacks.
    pub(crate) catches_up_by_log: bool,
    /// Faults strike that no Raft can survive: disks decay, are set back and are wiped even if the others can't repair them, or nobody can
    /// notice it.
    pub(crate) is_reckless: bool,
    /// Disks decay and are set back before their last damage is repaired.
    pub(crate) damages_again: bool,
    /// The operator asks leaders that may be replaced for the members, and adds a voter after the healing.
    pub(crate) is_managed: bool,
    /// In so many of a million cases, a kind of fact that occurs in a chaos of the usual length has a fault aimed at it.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) aimed_ppm: u32,
    /// No storm begins before then, so that the first faults of the schedule meet as they were drawn.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) aims_from: u64,
    /// At some facts like those, the run tries how it would end, or what a power loss would do.
    #[serde(alias = "tries_endings", skip_serializing_if = "is_zero")]
    pub(crate) makes_trials: bool,
    /// After a pause, a host handles all that has waited before it asks for actions.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) polls_late: bool,
    /// Clients share sessions, so that a session has several commands under way.
    #[serde(skip_serializing_if = "is_zero")]
    pub(crate) shares_sessions: bool,
    /// Further faults, in order of time.
    pub(crate) faults: Vec<FurtherFault>,
}

/// Without the field, an earlier release can read the plan.
fn is_zero<T: Copy + Into<u64>>(number: &T) -> bool {
    (*number).into() == 0
}

/// A fault that [`FaultKind`](crate::schedule::FaultKind) does not have.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct FurtherFault {
    pub(crate) at: u64,
    pub(crate) what: Further,
}

/// What a further fault does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Further {
    /// The routes change for good: this is `distance` from now on.
    Reroute(u64),
    /// All disks but that of this node are lost, and the operator founds the cluster anew from it.
    FoundAnew(u8),
    /// From now on nodes start with `recall_timeout` 0, as if the operator wanted to restore all directories.
    SkipRecall,
    /// The state of the leader becomes wrong, and half of the members ask for it in place of their own.
    SpreadWrongState,
    /// The operator tries the way back from a backup or a copy of this node, on other machines.
    Drill(u8),
    /// All processes end, and start with a release whose responses have dropped a field.
    NextRelease,
    /// The host of this node drops its links with all that they hold, and makes new ones.
    ResetLinks(u8),
}

impl Deployment {
    /// Checks that a run can start from this deployment and a valid setup.
    pub(crate) fn validate(&self, _setup: &Setup) -> Result<(), ConfigError> {
        let last = self.faults.iter().map(|fault| fault.at).max().unwrap_or(0);
        let (span, bytes) = ("must be at most 2^36 microseconds", "must be at most 2^28");
        let rules = [
            (self.longest_distance() <= SPAN_MAX, "deployment.distance", span),
            (self.steady <= SPAN_MAX, "deployment.steady", span),
            (self.steady_reads <= SPAN_MAX, "deployment.steady_reads", span),
            (self.apply_time <= SPAN_MAX, "deployment.apply_time", span),
            (self.work_time <= SPAN_MAX, "deployment.work_time", span),
            (self.wakes_after <= Some(SPAN_MAX), "deployment.wakes_after", span),
            (self.scrub_pause <= Some(SPAN_MAX), "deployment.scrub_pause", span),
            (self.scrub_pause != Some(0), "deployment.scrub_pause", "must be above zero"),
            (self.disk_bytes != Some(0), "deployment.disk_bytes", "must be above zero"),
            (last <= SPAN_MAX, "deployment.faults", span),
            (self.faults.len() <= 1_000, "deployment.faults", "must be at most 1,000"),
            (self.loss_percent <= LOSS_PERCENT_MAX, "deployment.loss_percent", "must be at most 25"),
            (self.long_ppm <= 1_000_000, "deployment.long_ppm", "must be at most 1,000,000"),
            (self.aimed_ppm <= 1_000_000, "deployment.aimed_ppm", "must be at most 1,000,000"),
            (self.state_bytes <= STATE_BYTES_MAX, "deployment.state_bytes", bytes),
            (self.catch_up_bytes <= STATE_BYTES_MAX, "deployment.catch_up_bytes", bytes),
            (self.snapshot_bytes_max != Some(0), "deployment.snapshot_bytes_max", "must be above zero"),
            (self.address_bytes <= 4_096, "deployment.address_bytes", "must be at most 4,096"),
        ];
        let broken = rules.into_iter().find(|(holds, ..)| !holds);
        broken.map_or(Ok(()), |(_, setting, rule)| Err(ConfigError { setting, rule }))
    }

    /// Each `distance` that a run has.
    fn distances(&self) -> impl Iterator<Item = u64> {
        let route = |fault: &FurtherFault| {
            if let Further::Reroute(distance) = fault.what { Some(distance) } else { None }
        };
        self.faults.iter().filter_map(route).chain([self.distance])
    }

    /// The most time that the deployment ever adds to a datagram.
    pub(crate) fn longest_distance(&self) -> u64 {
        let far = if self.far == 0 { 0 } else { self.far_distance };
        self.distances().fold(0, u64::max).saturating_add(far)
    }

    /// The least time that it ever adds.
    pub(crate) fn shortest_distance(&self) -> u64 {
        self.distances().fold(u64::MAX, u64::min)
    }

    /// Whether so many members, and the absent ones, may be too many for the 4 KiB in which a snapshot names them.
    pub(crate) fn may_overfill(&self, members: u64) -> bool {
        (members + u64::from(self.absent_learners)) * (self.address_bytes + 32) > 3_800
    }

    /// The deployment of one life. `setup` is that of the whole run.
    pub(crate) fn of_life(&self, setup: &Setup, life: u32) -> Deployment {
        let horizon = setup.horizon / u64::from(setup.lives.max(1));
        let (begin, mut own) = (horizon * u64::from(life), self.clone());
        own.faults.retain(|fault| (begin..begin + horizon).contains(&fault.at));
        own.faults.iter_mut().for_each(|fault| fault.at -= begin);
        own.aims_from = own.aims_from.saturating_sub(begin);
        if life > 0 {
            // That stage takes longer than all lives together.
            (own.catch_up_bytes, own.catches_up_by_log) = (0, false);
        }
        own
    }

    /// Each addition that is on: its words, and the deployment without it.
    fn additions(&self) -> Vec<(String, Deployment)> {
        let mut all = Vec::new();
        let mut add = |words: &str, turn_off: &dyn Fn(&mut Deployment)| {
            let mut without = self.clone();
            turn_off(&mut without);
            if without != *self {
                all.push((words.to_owned(), without));
            }
        };
        add(&format!("links {} us longer", self.distance), &|it| it.distance = 0);
        add("far nodes", &|it| (it.far, it.far_distance) = (0, 0));
        add("links", &|it| it.linked = 0);
        add("parity", &|it| it.loss_percent = 0);
        add("rare long commands", &|it| it.long_ppm = 0);
        add(&format!("a state of {} bytes", self.state_bytes), &|it| it.state_bytes = 0);
        add("a limit for snapshots", &|it| it.snapshot_bytes_max = None);
        add("long addresses", &|it| it.address_bytes = 0);
        add("founding learners", &|it| it.learners = 0);
        add("absent learners", &|it| it.absent_learners = 0);
        add("members with other settings", &|it| it.varied = 0);
        add("steady load", &|it| (it.steady, it.steady_more) = (0, 0));
        add("catching up under load", &|it| (it.catch_up_bytes, it.catches_up_by_log) = (0, false));
        add("steady queries", &|it| it.steady_reads = 0);
        add("a slow state machine", &|it| it.apply_time = 0);
        add("detached state machines", &|it| it.is_detached = false);
        add("slow work", &|it| it.work_time = 0);
        add("replicated time", &|it| it.wakes_after = None);
        add("scrubbing", &|it| it.scrub_pause = None);
        add("states on disk", &|it| it.is_on_disk = false);
        add("failing stores", &|it| it.has_failing_stores = false);
        add("lost stores", &|it| it.loses_stores = 0);
        add("small disks", &|it| it.disk_bytes = None);
        add("flaky disks", &|it| it.has_flaky_disks = false);
        add("snapshots that are put off", &|it| it.puts_off_snapshots = false);
        add("racing snapshots", &|it| it.has_racing_snapshots = false);
        add("wrong answers", &|it| it.has_wrong_answers = false);
        add("damage beyond repair", &|it| it.is_reckless = false);
        add("damage before repair", &|it| it.damages_again = false);
        add("further changes of the members", &|it| it.is_managed = false);
        add("aimed faults", &|it| (it.aimed_ppm, it.aims_from, it.makes_trials) = (0, 0, false));
        add("trials", &|it| it.makes_trials = false);
        add("late polls", &|it| it.polls_late = false);
        add("shared sessions", &|it| it.shares_sessions = false);
        for (place, fault) in self.faults.iter().enumerate() {
            add(fault.what.words(), &|it| _ = it.faults.remove(place));
        }
        all
    }

    /// Candidates for the shrinker, the boldest first.
    pub fn simpler(&self) -> Vec<Deployment> {
        let none = (self.additions().len() > 1).then(Deployment::default);
        none.into_iter().chain(self.additions().into_iter().map(|(_, without)| without)).collect()
    }

    /// Each addition that is on, in words. The shrinker counts each one like a fault.
    pub fn parts(&self) -> Vec<String> {
        let mut parts: Vec<String> = self.additions().into_iter().map(|(words, _)| words).collect();
        parts.dedup();
        parts
    }
}

impl Further {
    pub(crate) fn words(self) -> &'static str {
        match self {
            Further::Reroute(_) => "other routes",
            Further::FoundAnew(_) => "founding anew",
            Further::SkipRecall => "starts without the rollback check",
            Further::SpreadWrongState => "a wrong state that spreads",
            Further::Drill(_) => "a restore drill",
            Further::NextRelease => "a release with other responses",
            Further::ResetLinks(_) => "a reset of links",
        }
    }
}
