//! The JSON of a plan. A [`Setup`] is read through it too, so that a program that knows only setups reads every plan.

use serde::{Deserialize, Deserializer, Serialize};
use serde_json::json;

use super::Plan;
use crate::choices::Decisions;
use crate::retired_keys::read_without;
use crate::schedule::Fault;
use crate::swarm::setup::one;
use crate::swarm::{CrashSetup, Deployment, DiskSetup, LoadSetup, Mode, NetworkSetup, Settings, Setup};

/// The version of a file with a deployment. A file without the key `version` has version 1.
pub(crate) const VERSION: u64 = 2;

/// A plan as it is written.
#[derive(Serialize)]
#[serde(untagged)]
pub(super) enum Written {
    /// All additions are off.
    Plain(Setup),
    Deployed {
        version: u64,
        deployment: Box<Deployment>,
        #[serde(flatten)]
        setup: Setup,
    },
}

impl From<Plan> for Written {
    fn from(Plan { setup, deployment }: Plan) -> Written {
        if deployment == Deployment::default() {
            return Written::Plain(setup);
        }
        Written::Deployed { version: VERSION, deployment: Box::new(deployment), setup }
    }
}

/// The lines that a deployment adds to the text of a setup. Additions that are off are left out.
#[inline]
pub(super) fn additions(deployment: &Deployment) -> Vec<String> {
    if *deployment == Deployment::default() {
        return Vec::new();
    }
    let (mut all, off) = (json!(deployment), json!(Deployment::default()));
    if let Some(fields) = all.as_object_mut() {
        fields.retain(|field, value| off[field] != *value);
    }
    vec![format!("\"version\": {VERSION}"), format!("\"deployment\": {all}")]
}

/// Files of 0.1.2 have keys that steered searches which the walks have replaced.
fn read_deployment<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Deployment, D::Error> {
    read_without(&["aimed_ppm", "aims_from", "makes_trials", "tries_endings", "recorded"], deserializer)
}

/// A plan as it is read. The fields of [`Setup`] are repeated, because with `flatten` an error would lose its line and column.
#[derive(Deserialize)]
#[serde(deny_unknown_fields, expecting = "a setup")]
pub(super) struct Read {
    #[serde(default = "one")]
    version: u64,
    #[serde(default, deserialize_with = "read_deployment")]
    deployment: Deployment,
    /// In the file of a `Check`: the command that repeats its run.
    #[serde(default, rename = "again")]
    _again: Option<String>,
    seed: u64,
    mode: Mode,
    #[serde(default = "one")]
    scale: u64,
    voters: u8,
    #[serde(default)]
    spares: u8,
    lives: u32,
    events: u64,
    horizon: u64,
    #[serde(default)]
    skips_healing: bool,
    outage: u64,
    laggard: bool,
    leftovers: bool,
    #[serde(default)]
    bad_link: bool,
    #[serde(default)]
    loses_leader: bool,
    #[serde(default)]
    loses_quorum: bool,
    #[serde(default)]
    old_version: bool,
    #[serde(default)]
    excuses_stale_reads: bool,
    #[serde(deserialize_with = "read_settings")]
    settings: Settings,
    network: NetworkSetup,
    disk: DiskSetup,
    crash: CrashSetup,
    load: LoadSetup,
    clock_ppm: Vec<i32>,
    #[serde(default)]
    priorities: Vec<u8>,
    faults: Vec<Fault>,
    #[serde(default)]
    decisions: Option<Decisions>,
}

/// Files of 0.1 have four settings of a mechanism that the core no longer has.
fn read_settings<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Settings, D::Error> {
    let retired = &["window_appends_max", "reorder_bytes_max", "chunks_in_flight_max", "joining_bytes_max"];
    read_without(retired, deserializer)
}

impl TryFrom<Read> for Plan {
    type Error = String;

    fn try_from(read: Read) -> Result<Plan, String> {
        if !(1..=VERSION).contains(&read.version) {
            return Err(format!(
                "it has version {}, and this program reads version 1 to {VERSION}",
                read.version
            ));
        }
        let setup = Setup {
            seed: read.seed,
            mode: read.mode,
            scale: read.scale,
            voters: read.voters,
            spares: read.spares,
            lives: read.lives,
            events: read.events,
            horizon: read.horizon,
            skips_healing: read.skips_healing,
            outage: read.outage,
            laggard: read.laggard,
            leftovers: read.leftovers,
            bad_link: read.bad_link,
            loses_leader: read.loses_leader,
            loses_quorum: read.loses_quorum,
            old_version: read.old_version,
            excuses_stale_reads: read.excuses_stale_reads,
            settings: read.settings,
            network: read.network,
            disk: read.disk,
            crash: read.crash,
            load: read.load,
            clock_ppm: read.clock_ppm,
            priorities: read.priorities,
            faults: read.faults,
            decisions: read.decisions,
        };
        Ok(Plan { setup, deployment: read.deployment })
    }
}
