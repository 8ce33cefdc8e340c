//! All that a run starts from. It is a file of JSON that people can edit.
//!
//! For example, with these faults a follower reaches only the leader from second 4 on, and the leader's syncs fail for two seconds:
//!
//! ```json
//! "faults": [
//!   {"at_ms": 4000, "for_ms": null, "target": {"follower": 3}, "what": {"cut": "followers"}},
//!   {"at_ms": 8000, "for_ms": 2000, "target": "leader", "what": "syncs-fail"}]
//! ```
//!
//! `has_mixed_settings` needs `"has_default_settings": false`.

use raft_sim_world::retired_keys::read_without;
use serde::{Deserialize, Serialize};

/// The most machines of a run, with those that the operator adds.
pub(crate) const MACHINES_MAX: usize = 15;

/// A run.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// Decides all that the plan leaves to chance.
    pub seed: u64,
    /// The founders.
    pub voters: u8,
    /// How long it lasts.
    pub seconds: u64,
    /// Otherwise the seed draws priorities, and the subject's settings.
    pub has_default_settings: bool,
    /// Each machine of the whole node has settings of its own, and gets new ones when the task `restart-all` restarts it.
    ///
    /// The seed draws an election timeout of 300 to 600 ms, a heartbeat interval of 25, 50 or 100 ms, a priority of 0 to 2, and whether
    /// quiescence and leases are on. `append_bytes_max` and `chunk_bytes_max` go down to a quarter of their defaults, `trailing_entries`
    /// down to an eighth, and `snapshot_after_bytes` up to twice its default. Scrubbing pauses for only five seconds.
    #[serde(default)]
    pub has_mixed_settings: bool,
    /// By machine: how much faster than true time its clock runs, in parts per million. The clocks of further machines are exact.
    #[serde(default)]
    pub clock_ppm: Vec<i32>,
    /// The subject has no clients of its own, and only its leader takes changes. So the world carries a refused request to the leader.
    #[serde(default)]
    pub is_bare: bool,
    /// So many bytes of the plan are one real byte, and the node's limits of bytes shrink alike. That makes large states cheap. Short
    /// messages weigh so many times too much.
    #[serde(default = "one")]
    pub byte_weight: u64,
    /// Whether the network tells that no process listens at a machine.
    #[serde(default)]
    pub signs: Signs,
    /// Further clients read within bounds, and follow the applied commands. They need the keys of the usual state machine.
    #[serde(default)]
    pub has_readers: bool,
    /// Every process of the whole node gets the plan's seed instead of a random one, as on a host without a source of entropy.
    #[serde(default)]
    pub has_shared_seed: bool,
    /// What is between the machines.
    pub network: Network,
    /// What each machine has.
    pub hardware: Hardware,
    /// What clients ask for.
    pub load: Load,
    /// What goes wrong.
    pub faults: Vec<Fault>,
    /// What the operator does, one after the other.
    pub tasks: Vec<Task>,
}

fn one() -> u64 {
    1
}

/// What a process learns of the ports of other machines.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Signs {
    /// Nothing, as behind a firewall.
    #[default]
    None,
    /// A machine without a process answers a probe, if it has power.
    True,
    /// Each probe gets that answer, and all machines get it unasked about their leader.
    Forged,
}

/// Each machine has one line for all that it sends.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Network {
    /// The rate of a line.
    pub bytes_per_second: u64,
    /// A datagram that would wait longer for the line is dropped.
    pub queue_ms: u64,
    /// One way.
    pub latency_us: u64,
    /// The share of the datagrams that is lost by chance.
    pub loss_ppm: u32,
    /// The share that arrives twice in short succession.
    #[serde(default)]
    pub duplicate_ppm: u32,
    /// The share that arrives again up to 30 seconds later, perhaps at a later process.
    #[serde(default)]
    pub old_ppm: u32,
    /// Each pair has a stream, which loses and doubles nothing, and keeps the order. Its sender buffers 4 MiB.
    pub is_stream: bool,
    /// The links of the first machine take this much longer each way, because it is at another site. That is not a fault.
    #[serde(default)]
    pub far_us: u64,
    /// The size of the send buffer that all datagrams of a machine share. Those for a machine without power stay in it for seconds.
    #[serde(default)]
    pub send_buffer_bytes: Option<u64>,
}

/// The disk and the state machine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Hardware {
    /// The rate of the disk. Operations that run side by side share it.
    pub disk_bytes_per_second: u64,
    /// The usual time of a sync.
    pub sync_us: u64,
    /// The time of a command or a query in the state machine.
    pub command_us: u64,
    /// The size of the state.
    pub state_bytes: u64,
    /// The rate at which the state machine takes a state in.
    pub install_bytes_per_second: u64,
    /// The state is in a store, and not in memory.
    pub is_on_disk: bool,
}

/// Requests come at all voters, whether or not earlier ones were answered.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Load {
    /// Short commands in the first seconds, after which all take a snapshot. So the cluster has a past that no log holds.
    pub past: u64,
    /// The steady load.
    pub steady: Requests,
    /// If present, the cluster is nearly idle: a steady request comes every so many milliseconds on average, whatever its rate says.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub idle_ms: Option<u64>,
    /// More load for a while.
    pub surges: Vec<Surge>,
    /// If present, clients send only these requests, counted from 0 in the order of their arrival. Shrinking writes this list.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub only: Option<Vec<u64>>,
}

/// A stream of requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Requests {
    /// On average.
    pub per_second: u64,
    /// The share of reads.
    pub reads_percent: u64,
    /// The length of a command.
    pub bytes: u64,
}

/// A burst, or a time of overload.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Surge {
    /// Its beginning.
    pub at_ms: u64,
    /// Its length.
    pub for_ms: u64,
    /// Its requests.
    pub requests: Requests,
    /// Who gets them; all voters without this.
    pub target: Option<Target>,
    /// Commands get one try, and no client.
    pub is_once: bool,
}

/// A machine, by what it is at that moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Target {
    /// The one that leads; without one, the first voter.
    Leader,
    /// The voter at this place among those that do not lead.
    Follower(u8),
    /// The last one that was set up.
    Newest,
    /// The one that has the operator's call, or had the last one.
    Caller,
}

/// Something that goes wrong.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Fault {
    /// Its beginning.
    pub at_ms: u64,
    /// Its length; for ever without this.
    pub for_ms: Option<u64>,
    /// Where.
    pub target: Target,
    /// What.
    pub what: Trouble,
}

/// The kinds of fault.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
pub enum Trouble {
    /// The process is killed, and stays down.
    Kill,
    /// The same, and the disk loses what was not synced.
    PowerLoss,
    /// The process is asked to end, and stays down. It is killed after a second.
    Stop,
    /// The process stands still.
    Pause,
    /// Other files take all of the disk but so many bytes.
    DiskFull(u64),
    /// The disk takes so many times as long.
    DiskSlow(u64),
    /// The disk moves only so many bytes a second, as a volume does that is throttled. Its syncs take their usual time.
    DiskNarrow(u64),
    /// No operation of the disk ends.
    DiskHung,
    /// Each sync of a file fails, and some of its sectors never reach the medium.
    SyncsFail,
    /// The state machine or its store takes so many times as long.
    StoreSlow(u64),
    /// No call of it returns.
    StoreHung,
    /// The process finds its state damaged, and asks for a snapshot to replace it. This happens once, whatever the length of the fault.
    StateDamaged,
    /// These links lose everything.
    Cut(Links),
    /// They work for so many milliseconds, then lose everything for so many, and so on.
    Flap(Links, u64, u64),
    /// They take so many milliseconds more.
    Delay(Links, u64),
}

impl Trouble {
    /// Its links, unless it is a fault of the machine.
    pub(crate) fn links(self) -> Option<Links> {
        if let Trouble::Cut(links) | Trouble::Flap(links, ..) | Trouble::Delay(links, _) = self {
            Some(links)
        } else {
            None
        }
    }
}

/// Some links, each in one direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Links {
    /// All to and from the target.
    All,
    /// All to it.
    In,
    /// All from it.
    Out,
    /// Those between it and the other voter at this place.
    With(u8),
    /// That from it to such a voter.
    To(u8),
    /// All to and from it, except those with the present leader.
    Followers,
    /// A quarter of all links in the cluster, drawn from this number.
    Graph(u32),
}

/// A piece of the operator's work. It begins at its time, or after the one before.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Task {
    /// Its earliest beginning.
    pub at_ms: u64,
    /// What.
    pub what: Work,
}

/// The kinds of task. A new machine takes the lowest number that no voter has, unless it takes that of the one that it replaces.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Work {
    /// Adds a voter.
    Add,
    /// Adds a learner, and makes it a voter in a second call.
    AddAndPromote,
    /// Calls to add a machine that never starts, and leaves after so many milliseconds. No later machine takes its number.
    AddInVain(u64),
    /// The same, to replace a voter by a machine with its number.
    ReplaceInVain(Target, u64),
    /// Removes one, unless it is the last.
    Remove(Target),
    /// Replaces one.
    Replace(Target),
    /// Replaces one by a machine with its number.
    ReplaceInPlace(Target),
    /// Asks the leader to hand over: to this voter, or to whom it likes.
    HandOver(Option<Target>),
    /// Stops each voter for so many milliseconds, and waits until it is healthy again.
    RestartAll(u64),
}

impl Work {
    /// Whether it sets up a new machine.
    pub(crate) fn has_newcomer(self) -> bool {
        !matches!(self, Work::Remove(_) | Work::HandOver(_) | Work::RestartAll(_))
    }
}

impl Plan {
    /// Reads a plan from its file.
    ///
    /// # Errors
    /// What is wrong, and where.
    pub fn from_json(text: &str) -> Result<Plan, String> {
        let mut json = serde_json::Deserializer::from_str(text);
        // In files of 0.1, this key names the machines that run a release without links.
        let plan = read_without(&["without_links"], &mut json).and_then(|plan| json.end().map(|()| plan));
        let plan: Plan = plan.map_err(|error| error.to_string())?;
        plan.check().map(|()| plan)
    }

    /// Its file: one line for each part, fault and task.
    #[must_use]
    pub fn to_json(&self) -> String {
        fn line(value: &impl Serialize) -> String {
            serde_json::to_string(value).expect("a plan has only numbers, names and lists")
        }
        fn list(items: &[impl Serialize]) -> String {
            items.iter().map(|item| format!("\n    {}", line(item))).collect::<Vec<_>>().join(",")
        }
        let Plan { seed, voters, seconds, has_default_settings, is_bare, byte_weight, .. } = self;
        let (network, hardware, load) = (line(&self.network), line(&self.hardware), line(&self.load));
        let (signs, has_readers) = (line(&self.signs), self.has_readers);
        let (mixed, clocks) = (self.has_mixed_settings, line(&self.clock_ppm));
        let shared_seed = if self.has_shared_seed { " \"has_shared_seed\": true," } else { "" };
        let (faults, tasks) = (list(&self.faults), list(&self.tasks));
        format!(
            "{{\n  \"seed\": {seed}, \"voters\": {voters}, \"seconds\": {seconds}, \"has_default_settings\": {has_default_settings},\n  \
             \"is_bare\": {is_bare}, \"byte_weight\": {byte_weight}, \"signs\": {signs}, \"has_readers\": {has_readers},\n  \
             \"has_mixed_settings\": {mixed}, \"clock_ppm\": {clocks},{shared_seed}\n  \
             \"network\": {network},\n  \"hardware\": {hardware},\n  \"load\": {load},\n  \
             \"faults\": [{faults}],\n  \"tasks\": [{tasks}]\n}}"
        )
    }

    /// By how many parts per million the fastest clock is faster than the slowest one.
    pub(crate) fn drift_ppm(&self) -> u32 {
        let rates = self.clock_ppm.iter().map(|ppm| 1_000_000_u64.saturating_add_signed((*ppm).into()));
        let (slowest, fastest) =
            rates.fold((1_000_000, 1_000_000), |(low, high), it| (it.min(low), it.max(high)));
        ((fastest - slowest) * 1_000_000).div_ceil(slowest) as u32
    }

    /// The same with real bytes.
    pub(crate) fn in_real_bytes(&self) -> Plan {
        let mut real = self.clone();
        let Plan { network, hardware, load, faults, .. } = &mut real;
        let shrink = |bytes: &mut u64| *bytes = bytes.div_ceil(self.byte_weight);
        shrink(&mut network.bytes_per_second);
        shrink(&mut hardware.disk_bytes_per_second);
        shrink(&mut hardware.install_bytes_per_second);
        shrink(&mut hardware.state_bytes);
        shrink(&mut load.steady.bytes);
        load.surges.iter_mut().for_each(|surge| shrink(&mut surge.requests.bytes));
        for fault in faults {
            if let Trouble::DiskFull(bytes) | Trouble::DiskNarrow(bytes) = &mut fault.what {
                shrink(bytes);
            }
        }
        real
    }

    fn check(&self) -> Result<(), String> {
        const DAY_MS: u64 = 86_400_000;
        let Plan { network, hardware, load, .. } = self;
        if self.has_mixed_settings && self.has_default_settings {
            return Err(
                "has_mixed_settings and has_default_settings are both true; set one to false".to_owned()
            );
        }
        let drift = self.clock_ppm.iter().map(|ppm| ppm.unsigned_abs()).max().unwrap_or(0);
        let mut ranges = vec![
            ("the largest magnitude in clock_ppm", drift.into(), 0, 100_000),
            ("idle_ms", load.idle_ms.unwrap_or(1), 1, DAY_MS),
            ("duplicate_ppm", network.duplicate_ppm.into(), 0, 250_000),
            ("old_ppm", network.old_ppm.into(), 0, 250_000),
            ("voters", self.voters.into(), 1, 7),
            ("seconds", self.seconds, 1, 3_600),
            ("the number of tasks", self.tasks.len() as u64, 0, MACHINES_MAX as u64 - 7),
            ("bytes_per_second", network.bytes_per_second, 1_000, 1 << 40),
            ("queue_ms", network.queue_ms, 0, DAY_MS),
            ("latency_us", network.latency_us, 0, 60_000_000),
            ("far_us", network.far_us, 0, 60_000_000),
            ("loss_ppm", network.loss_ppm.into(), 0, 1_000_000),
            ("disk_bytes_per_second", hardware.disk_bytes_per_second, 1_000, 1 << 40),
            ("install_bytes_per_second", hardware.install_bytes_per_second, 1_000, 1 << 40),
            ("sync_us", hardware.sync_us, 0, 60_000_000),
            ("command_us", hardware.command_us, 1, 60_000_000),
            ("byte_weight", self.byte_weight, 1, 16),
            ("state_bytes", hardware.state_bytes, 0, self.byte_weight.clamp(1, 16) << 32),
            ("past", load.past, 0, 100_000),
        ];
        for requests in load.surges.iter().map(|surge| &surge.requests).chain([&load.steady]) {
            ranges.push(("per_second", requests.per_second, 1, 1_000_000));
            ranges.push(("reads_percent", requests.reads_percent, 0, 100));
            ranges.push(("bytes", requests.bytes, 0, 1_000_000));
        }
        let mut times: Vec<u64> = load.surges.iter().flat_map(|surge| [surge.at_ms, surge.for_ms]).collect();
        for Fault { at_ms, for_ms, what, .. } in &self.faults {
            times.extend([*at_ms, for_ms.unwrap_or(0)]);
            match *what {
                Trouble::DiskSlow(factor) | Trouble::StoreSlow(factor) => {
                    ranges.push(("a factor", factor, 1, 100_000))
                }
                Trouble::Flap(_, up, down) => {
                    ranges.extend([up, down].map(|ms| ("each time of a flap", ms, 1, DAY_MS)))
                }
                Trouble::DiskNarrow(rate) => ranges.push(("the rate of a narrow disk", rate, 1_000, 1 << 40)),
                Trouble::Delay(_, ms) => times.push(ms),
                Trouble::Kill
                | Trouble::PowerLoss
                | Trouble::Stop
                | Trouble::Pause
                | Trouble::DiskFull(_)
                | Trouble::DiskHung
                | Trouble::SyncsFail
                | Trouble::StoreHung
                | Trouble::StateDamaged
                | Trouble::Cut(_) => {}
            }
        }
        for Task { at_ms, what } in &self.tasks {
            times.push(*at_ms);
            if let Work::RestartAll(ms) | Work::AddInVain(ms) | Work::ReplaceInVain(_, ms) = what {
                times.push(*ms);
            }
        }
        ranges.extend(times.into_iter().map(|ms| ("a time in milliseconds", ms, 0, DAY_MS)));
        match ranges.into_iter().find(|(_, value, low, high)| !(low..=high).contains(&value)) {
            Some((name, value, low, high)) => {
                Err(format!("{name} is {value}; give a number from {low} to {high}"))
            }
            None => Ok(()),
        }
    }
}
