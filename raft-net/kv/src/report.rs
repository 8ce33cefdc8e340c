//! The state of a node as JSON. The service writes it; the command line and the status page read it.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::config::NodeAddresses;

/// What to do about nodes that were meant to be one cluster, and are not.
pub(crate) const ONE_CLUSTER: &str = "if they are meant to be one, keep the node whose keys are right, start the others with empty data \
                                      directories, and add them; docs/how-to/runbook.md has the steps";

/// `GET /state`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StateReport {
    /// The node's number.
    pub(crate) id: u64,
    /// The incarnation of its data directory.
    pub(crate) incarnation: String,
    /// How often the node was started from this directory.
    pub(crate) boot: u64,
    /// The cluster.
    pub(crate) cluster: String,
    /// The epoch of the cluster, which changes with each `recover`.
    pub(crate) epoch: u32,
    /// Why it serves no clients, although it runs. Usually none.
    pub(crate) trouble: Option<TroubleReport>,
    /// Its settings that should be the same on all nodes.
    pub(crate) settings: BTreeMap<String, u64>,
    /// follower, pre-candidate, candidate or leader; stopped if it stopped itself.
    pub(crate) role: String,
    /// Its term.
    pub(crate) term: u64,
    /// The member that got its vote in this term.
    pub(crate) vote: Option<u64>,
    /// The members that voted for it in this term.
    pub(crate) votes_for: Vec<u64>,
    /// The members that refused to vote for it.
    pub(crate) votes_against: Vec<u64>,
    /// The leader of the term, if known.
    pub(crate) leader: Option<u64>,
    /// The last entry of its log.
    pub(crate) last: u64,
    /// The log is synced through this entry.
    pub(crate) durable: u64,
    /// The commit index of this node.
    pub(crate) commit: u64,
    /// The last applied entry.
    pub(crate) applied: u64,
    /// The first entry in its log.
    pub(crate) log_start: u64,
    /// The last entry that its snapshot covers; 0 without one.
    pub(crate) snapshot: u64,
    /// Its disk was damaged and is not repaired yet, so it does not campaign.
    pub(crate) abstaining: bool,
    /// The reason why it can't make progress now, or "nothing".
    pub(crate) waits_for: String,
    /// The age of its oldest write that is not durable, if there is one.
    pub(crate) oldest_write_ms: Option<u64>,
    /// At a leader: the progress of each peer.
    pub(crate) peers: Vec<PeerReport>,
    /// The latest changes of leader that this node saw since its start, newest first.
    pub(crate) elections: Vec<ElectionReport>,
    /// Figures of its disk since its start.
    pub(crate) disk: DiskReport,
    /// The changes that its clients made since its start.
    pub(crate) writes: TimingReport,
    /// The number of keys in the store.
    pub(crate) keys: u64,
    /// The size of the store, and its quota.
    pub(crate) store: crate::store::Usage,
    /// A digest of the store. Equal stores have equal digests.
    pub(crate) digest: String,
    /// Proofs that the cluster's safety is broken, since the node's start. Usually empty.
    pub(crate) safety_broken: Vec<SafetyReport>,
    /// A setting that does not fit the deployment. Usually none.
    pub(crate) advice: Option<AdviceReport>,
    /// Why it last stopped leading, if it has since it started.
    pub(crate) last_leadership: Option<LeadershipReport>,
    /// Why it stopped itself, if it did.
    pub(crate) stopped: Option<String>,
    /// The time since the process started.
    pub(crate) uptime_ms: u64,
    /// The id of the process.
    pub(crate) pid: u32,
    /// All nodes of the cluster.
    pub(crate) nodes: Vec<NodeAddresses>,
}

/// Why a node serves no clients.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TroubleReport {
    pub(crate) kind: TroubleKind,
    /// What is wrong.
    pub(crate) what: String,
    /// What to do.
    pub(crate) hint: String,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TroubleKind {
    Removed,
    Damaged,
    Joining,
    CatchingUp,
    Rival,
    /// A kind of a later version.
    #[serde(other)]
    Other,
}

/// `GET /state` of a node that belongs to no cluster yet.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Waiting {
    /// The node's number.
    pub(crate) id: u64,
    /// The incarnation of its data directory.
    pub(crate) incarnation: String,
    /// Its role.
    pub(crate) role: Alone,
    /// What to do.
    pub(crate) hint: String,
}

/// The role of a node that belongs to no cluster yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Alone {
    /// It waits to be introduced.
    Newcomer,
}

/// `GET /member`: how a node introduces itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Introduction {
    /// Its number, incarnation and public key: the line of a founding record.
    pub(crate) member: String,
    /// The cluster that it belongs to, if there is one.
    pub(crate) cluster: Option<String>,
    /// The epoch of that cluster, once its log has made this node a member.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) epoch: Option<u32>,
    /// How it is reached.
    pub(crate) addresses: NodeAddresses,
    /// Present if it is a voter with a leader.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) standing: Option<Standing>,
    /// The largest store that it can hold, in MiB.
    pub(crate) store_max_mib: Option<u64>,
    /// It belongs to no cluster, but its settings show that it did.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) had_cluster: bool,
}

/// What an active node tells others, so that rival clusters notice each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Standing {
    /// The incarnation of its leader.
    pub(crate) leader: String,
    pub(crate) activity: Activity,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Activity {
    /// It has not looked for rivals yet, and serves no clients until it has.
    Starting,
    /// It serves clients, or may do so at any moment.
    Serving,
    /// It has found a rival, and serves no clients while that one runs.
    Yielding,
}

/// `POST /join`: what a member of a cluster sends to a node that it brings in.
#[derive(Clone, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Invitation {
    /// The members, as a founding record.
    pub(crate) record: String,
    /// The secret that all members share. A member with a token [seals](crate::auth::seal) it.
    pub(crate) secret: String,
}

/// One line of `GET /members`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct MemberReport {
    /// Its number and addresses.
    #[serde(flatten)]
    pub(crate) addresses: NodeAddresses,
    /// voter, learner, or leaves: it votes until the change of the members ends.
    pub(crate) role: String,
    /// Whether it leads.
    pub(crate) leads: bool,
    /// The incarnation of its data directory.
    pub(crate) incarnation: String,
    /// How many entries it lacks. Only the leader knows.
    pub(crate) lag: Option<u64>,
}

/// `GET /feature-level` and `PUT /feature-level`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LevelReport {
    /// The node that answers.
    pub(crate) id: u64,
    /// The level that the cluster uses.
    pub(crate) level: u32,
    /// The highest level that the node's version knows.
    pub(crate) latest: u32,
    /// The level that a version must know to start from the node's data directory.
    pub(crate) needed: u32,
}

/// Proof that the cluster's safety is broken.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct SafetyReport {
    /// Its kind, as in `raft_violations_total`.
    pub(crate) kind: String,
    /// The first proof of this kind.
    pub(crate) what: String,
    /// The peer whose message proved it.
    pub(crate) from: u64,
    /// When the first proof arrived, in milliseconds of Unix time.
    pub(crate) since_unix_ms: u64,
    /// The number of proofs of this kind.
    pub(crate) count: u64,
    /// The cure.
    pub(crate) hint: String,
}

/// The end of a node's leadership.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LeadershipReport {
    /// The term that it has led.
    pub(crate) term: u64,
    /// The reason, in words for people.
    pub(crate) ended_because: String,
    /// The node that it has asked to take over, if any.
    pub(crate) successor: Option<u64>,
}

/// A setting that does not fit the deployment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct AdviceReport {
    /// long_round_trip, follower_overtaken, state_too_long or too_many_members. Later versions may have more.
    pub(crate) kind: String,
    /// What the node has met.
    pub(crate) what: String,
    /// The flag of `serve` to raise; none if no flag helps.
    pub(crate) flag: Option<String>,
    /// The cure.
    pub(crate) hint: String,
}

/// The progress of a peer, at its leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct PeerReport {
    /// The peer.
    pub(crate) id: u64,
    /// The next entry to send to it.
    pub(crate) next_index: u64,
    /// Its log equals the leader's through this entry.
    pub(crate) match_index: u64,
}

/// A change of leader.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ElectionReport {
    /// When this node noticed the change, in milliseconds of Unix time.
    pub(crate) at_unix_ms: u64,
    /// The term.
    pub(crate) term: u64,
    /// The leader of the term.
    pub(crate) leader: u64,
}

/// How many requests succeeded, and how long all of them took together.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TimingReport {
    /// The requests.
    pub(crate) count: u64,
    /// Microseconds.
    pub(crate) us: u64,
}

/// Figures of the disk.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct DiskReport {
    /// Syncs of the journal.
    pub(crate) syncs: u64,
    /// Bytes written.
    pub(crate) bytes: u64,
    /// Snapshots written.
    pub(crate) snapshots: u64,
    /// The time of the last sync, in microseconds.
    pub(crate) sync_us_last: u64,
    /// The time of the slowest sync, in microseconds.
    pub(crate) sync_us_max: u64,
    /// The disk is nearly full, and the node takes no new commands.
    pub(crate) is_low: bool,
}

/// One line of `GET /connections`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ConnectionReport {
    /// The peer.
    pub(crate) id: u64,
    /// The address that datagrams are sent to now.
    pub(crate) address: String,
    /// The state of the session with it.
    pub(crate) session: String,
    /// The age of the session, if there is one.
    pub(crate) session_age_ms: Option<u64>,
    /// Counters by name, such as the datagrams sent.
    pub(crate) counters: BTreeMap<String, u64>,
    /// It is not in the node's configuration: it has just left, or may be about to join.
    pub(crate) is_no_member: bool,
    pub(crate) link: LinkReport,
}

/// The [`LinkFigures`](raft_net::LinkFigures) of a peer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LinkReport {
    pub(crate) is_up: bool,
    pub(crate) round_trip_us: u64,
    pub(crate) window_bytes: u64,
    pub(crate) queue_bytes: u64,
    pub(crate) packets_sent: u64,
    pub(crate) packets_lost: u64,
}

/// One line of `GET /log`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LogEntryReport {
    /// Its index.
    pub(crate) index: u64,
    /// Its term.
    pub(crate) term: u64,
    /// command, session, noop, configuration, ...
    pub(crate) kind: String,
    /// The bytes of its command.
    pub(crate) bytes: u64,
    /// The command as text, if it is one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) command: Option<String>,
}
