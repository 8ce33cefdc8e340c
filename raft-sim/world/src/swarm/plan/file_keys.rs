//! Maps the keys of a plan file to a run's [`Spec`]. The file has two halves: the keys of [`Setup`], and those under `deployment`.

use serde::{Deserialize, Serialize};

use crate::Plan;
use crate::steps::Walk;
use crate::swarm::{FurtherFault, Setup, Spec, is_zero};

/// Declares the later half, and converts. A field of [`Spec`] that is in neither list does not compile.
macro_rules! halves {
    (setup { $($old:ident),+ } deployment { $($(#[$serde:meta])* $visible:vis $new:ident: $type:ty,)+ }) => {
        /// The additions to a setup. In the default, all of them are off.
        #[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(default, deny_unknown_fields)]
        #[doc(hidden)]
        pub struct Deployment {
            $($(#[$serde])* $visible $new: $type,)+
        }

        impl From<Plan> for Spec {
            fn from(Plan { setup, deployment }: Plan) -> Spec {
                Spec { $($old: setup.$old,)+ $($new: deployment.$new,)+ }
            }
        }

        impl From<Spec> for Plan {
            fn from(spec: Spec) -> Plan {
                Plan { setup: Setup { $($old: spec.$old,)+ }, deployment: Deployment { $($new: spec.$new,)+ } }
            }
        }
    };
}

halves! {
    setup {
        seed, mode, scale, voters, spares, lives, events, horizon, skips_healing, outage, laggard, leftovers,
        bad_link, loses_leader, loses_quorum, old_version, excuses_stale_reads, settings, network, disk,
        crash, load, clock_ppm, priorities, faults, decisions
    }
    deployment {
        distance: u64,
        pub far: u16,
        far_distance: u64,
        #[serde(skip_serializing_if = "is_zero")]
        loss_percent: u8,
        #[serde(skip_serializing_if = "is_zero")]
        pub linked: u16,
        long_ppm: u32,
        state_bytes: u64,
        snapshot_bytes_max: Option<u64>,
        address_bytes: u64,
        learners: u16,
        absent_learners: u8,
        varied: u16,
        steady: u64,
        steady_more: u8,
        steady_reads: u64,
        apply_time: u64,
        is_detached: bool,
        work_time: u64,
        #[serde(skip_serializing_if = "Option::is_none")]
        wakes_after: Option<u64>,
        #[serde(skip_serializing_if = "Option::is_none")]
        scrub_pause: Option<u64>,
        is_on_disk: bool,
        has_failing_stores: bool,
        loses_stores: u16,
        disk_bytes: Option<u64>,
        has_flaky_disks: bool,
        has_racing_snapshots: bool,
        puts_off_snapshots: bool,
        has_wrong_answers: bool,
        catch_up_bytes: u64,
        catches_up_by_log: bool,
        is_reckless: bool,
        damages_again: bool,
        is_managed: bool,
        #[serde(skip_serializing_if = "is_zero")]
        polls_late: bool,
        #[serde(skip_serializing_if = "is_zero")]
        shares_sessions: bool,
        #[serde(skip_serializing_if = "is_zero")]
        pub has_walks: bool,
        #[serde(skip_serializing_if = "Option::is_none")]
        pub walk: Option<Walk>,
        #[serde(rename = "faults")]
        further: Vec<FurtherFault>,
    }
}

/// All additions are off.
impl From<Setup> for Spec {
    fn from(setup: Setup) -> Spec {
        Plan::from(setup).into()
    }
}

impl Deployment {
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
        add(&format!("{} us of extra network latency", self.distance), &|it| it.distance = 0);
        add("distant nodes", &|it| (it.far, it.far_distance) = (0, 0));
        add("reliable links between nodes", &|it| it.linked = 0);
        add("links tuned for packet loss", &|it| it.loss_percent = 0);
        add("occasional large commands", &|it| it.long_ppm = 0);
        add(&format!("a state of {} bytes", self.state_bytes), &|it| it.state_bytes = 0);
        add("a size limit for snapshots", &|it| it.snapshot_bytes_max = None);
        add("long addresses", &|it| it.address_bytes = 0);
        add("initial learners", &|it| it.learners = 0);
        add("learners that never start", &|it| it.absent_learners = 0);
        add("members with different settings", &|it| it.varied = 0);
        add("continuous writes", &|it| (it.steady, it.steady_more) = (0, 0));
        add("a follower that catches up under load", &|it| {
            (it.catch_up_bytes, it.catches_up_by_log) = (0, false)
        });
        add("continuous reads", &|it| it.steady_reads = 0);
        add("a slow state machine", &|it| it.apply_time = 0);
        add("state machines on their own threads", &|it| it.is_detached = false);
        add("slow batches on those threads", &|it| it.work_time = 0);
        add("replicated time", &|it| it.wakes_after = None);
        add("disk scrubbing", &|it| it.scrub_pause = None);
        add("on-disk state machines", &|it| it.is_on_disk = false);
        add("I/O errors in state stores", &|it| it.has_failing_stores = false);
        add("lost state stores", &|it| it.loses_stores = 0);
        add("small disks", &|it| it.disk_bytes = None);
        add("flaky disks", &|it| it.has_flaky_disks = false);
        add("snapshots postponed on a full disk", &|it| it.puts_off_snapshots = false);
        add("concurrent local and incoming snapshots", &|it| it.has_racing_snapshots = false);
        add("diverged states that answer clients", &|it| it.has_wrong_answers = false);
        add("disk damage beyond repair", &|it| it.is_reckless = false);
        add("repeated disk damage", &|it| it.damages_again = false);
        add("extra membership changes", &|it| it.is_managed = false);
        add("random-interleaving tests after the run", &|it| it.has_walks = false);
        add("only one random-interleaving test", &|it| it.walk = None);
        add("inputs handled in batches", &|it| it.polls_late = false);
        add("clients that share sessions", &|it| it.shares_sessions = false);
        for (place, fault) in self.further.iter().enumerate() {
            add(fault.what.words(), &|it| _ = it.further.remove(place));
        }
        all
    }

    /// Candidates for the shrinker, the boldest first.
    pub fn simpler(&self) -> Vec<Deployment> {
        let none = (self.additions().len() > 1).then(Deployment::default);
        none.into_iter().chain(self.additions().into_iter().map(|(_, without)| without)).collect()
    }

    /// The number of additions that are on. The shrinker counts each one like a fault.
    pub fn count(&self) -> usize {
        self.additions().len()
    }

    /// Each kind of addition that is on, in words.
    pub fn parts(&self) -> Vec<String> {
        let mut parts = Vec::new();
        for (words, _) in self.additions() {
            if !parts.contains(&words) {
                parts.push(words);
            }
        }
        parts
    }
}
