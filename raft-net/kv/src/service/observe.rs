//! The state of a node for clients.

use raft_core::replica::command::{ReplicaCommand, split_stamp};
use raft_core::{Index, Member, RoleName};
use raft_net::secure::{Connection, ConnectionState};
use raft_net::{LogLine, SafetyProof};

use super::Service;
use super::elections::unix_ms;
use super::failures::stopped;
use crate::failure::Failure;
use crate::lock::lock;
use crate::report::{
    ConnectionReport, DiskReport, LeadershipReport, LogEntryReport, PeerReport, SafetyReport, StateReport,
};
use crate::store::{Answer, Command, Query};

impl Service {
    /// The number of the cluster.
    pub(crate) fn cluster(&self) -> String {
        format!("{:016x}", self.node.status().cluster.0)
    }

    /// `GET /state`.
    pub(crate) async fn state(&self) -> StateReport {
        let (keys, digest, node) = match self.node.inspect(Query::Summary).await {
            Ok((Answer::Summary { keys, digest, .. }, node)) => (keys, format!("{digest:016x}"), node),
            Ok((_, node)) => (0, String::from("unknown"), node),
            Err(_) => (0, String::from("unknown"), self.node.status()),
        };
        let store = self.usage().await;
        let advice = self.node.advice().await.ok().flatten();
        let last_leadership =
            self.node.last_leadership_end().await.ok().flatten().map(|end| LeadershipReport {
                term: end.term.0,
                ended_because: end.reason.to_string(),
                successor: end.successor.map(|member| member.id.0),
            });
        let (raft, trouble) = (&node.raft, self.trouble());
        let ids = |members: &[Member]| members.iter().map(|member| member.id.0).collect();
        let role = match (&node.stopped, raft.role) {
            (Some(_), _) => "stopped",
            (None, RoleName::Follower) => "follower",
            (None, RoleName::PreCandidate) => "pre-candidate",
            (None, RoleName::Candidate) => "candidate",
            (None, RoleName::Leader) => "leader",
        };
        let peers = node.progress.iter().map(|peer| PeerReport {
            id: peer.member.id.0,
            next_index: peer.next.0,
            match_index: peer.matched.0,
        });
        StateReport {
            id: self.settings.id,
            incarnation: format!("{:016x}", raft.member.incarnation.0),
            boot: node.boot.0,
            cluster: format!("{:016x}", node.cluster.0),
            role: String::from(role),
            term: raft.term.0,
            vote: raft.vote.map(|member| member.id.0),
            votes_for: ids(&node.votes_for),
            votes_against: ids(&node.votes_against),
            leader: raft.leader.map(|member| member.id.0),
            last: raft.last.index.0,
            durable: raft.durable.0,
            commit: raft.commit.0,
            applied: raft.applied.0,
            log_start: raft.log_start.0,
            snapshot: raft.snapshot.index.0,
            abstaining: raft.abstaining,
            waits_for: match trouble.as_ref().filter(|_| node.is_removed) {
                Some(removal) => format!("nothing: {}; {}", removal.what, removal.hint),
                None => node.waits_for.to_string(),
            },
            trouble,
            epoch: node.epoch.0,
            settings: self.settings.shared().map(|(name, value)| (String::from(name), value)).into(),
            oldest_write_ms: raft.oldest_write.map(|age| age.0 / 1_000),
            peers: peers.collect(),
            elections: self.elections.latest(),
            disk: DiskReport {
                syncs: node.disk.syncs,
                bytes: node.disk.bytes,
                snapshots: node.disk.snapshots,
                sync_us_last: node.disk.sync_us_last,
                sync_us_max: node.disk.sync_us_max,
                is_low: node.disk.is_low,
            },
            writes: *lock(&self.writes),
            keys,
            store,
            digest,
            safety_broken: node.safety_broken.iter().map(safety).collect(),
            advice: advice.map(super::advice::report),
            last_leadership,
            stopped: node.stopped.as_ref().map(ToString::to_string),
            uptime_ms: u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX),
            pid: std::process::id(),
            nodes: self.nodes(),
        }
    }

    /// `GET /connections`.
    pub(crate) async fn connections(&self) -> Vec<ConnectionReport> {
        let connections = self.node.connections().await;
        let links = self.node.links().await;
        let link = |peer: &Connection| {
            links.iter().find(|(member, _)| *member == peer.member).map(|(_, link)| *link)
        };
        let configuration = self.node.status().configuration;
        let is_member = |peer: &Connection| configuration.members().any(|member| member == peer.member);
        connections
            .iter()
            .map(|peer| connection(peer, is_member(peer), link(peer).unwrap_or_default()))
            .collect()
    }

    /// `GET /log`: lines from an index on, or else the newest ones.
    pub(crate) async fn log(&self, from: Option<u64>, limit: usize) -> Result<Vec<LogEntryReport>, Failure> {
        let newest = || (self.node.status().raft.last.index.0 + 1).saturating_sub(limit as u64).max(1);
        let lines = self.node.log(Index(from.unwrap_or_else(newest)), limit).await;
        Ok(lines.map_err(|_| stopped())?.iter().map(log_entry).collect())
    }

    /// Why the node stopped itself, if it did.
    pub(crate) fn why_stopped(&self) -> Option<String> {
        self.node.status().stopped.as_ref().map(ToString::to_string)
    }

    /// All metrics, in Prometheus' text format.
    pub(crate) async fn metrics(&self) -> String {
        if let Ok((Answer::Summary { keys, bytes, .. }, _)) = self.node.inspect(Query::Summary).await {
            self.metrics.note_store(keys, bytes);
        }
        self.metrics.note_usage(self.usage().await);
        self.metrics.render(&self.node.status().configuration)
    }
}

fn safety(proof: &SafetyProof) -> SafetyReport {
    SafetyReport {
        kind: String::from(proof.kind),
        what: proof.to_string(),
        from: proof.from.id.0,
        since_unix_ms: unix_ms(proof.since),
        count: proof.count,
        hint: String::from(SafetyProof::CURE),
    }
}

fn connection(peer: &Connection, is_member: bool, link: raft_net::LinkFigures) -> ConnectionReport {
    let (session, session_age_ms) = match peer.state {
        ConnectionState::Connected { boot, age } => (format!("with boot {}", boot.0), Some(age.0 / 1_000)),
        ConnectionState::Connecting => (format!("none: asked {} times", peer.attempts), None),
    };
    let traffic = &peer.traffic;
    let counters = [
        ("handshakes", traffic.handshakes),
        ("initiations_sent", traffic.initiations),
        ("datagrams_sealed", traffic.sealed),
        ("bytes_sealed", traffic.sealed_bytes),
        ("datagrams_opened", traffic.opened),
        ("bytes_opened", traffic.opened_bytes),
        ("dropped_unsent", traffic.unsent),
    ];
    ConnectionReport {
        id: peer.member.id.0,
        address: peer.address.to_string(),
        session,
        session_age_ms,
        counters: counters.into_iter().map(|(name, count)| (String::from(name), count)).collect(),
        is_no_member: !is_member,
        link: crate::report::LinkReport {
            is_up: link.is_up,
            round_trip_us: link.round_trip.0,
            window_bytes: link.window_bytes,
            queue_bytes: link.queue_bytes,
            packets_sent: link.packets_sent,
            packets_lost: link.packets_lost,
        },
    }
}

fn log_entry(line: &LogLine) -> LogEntryReport {
    let bytes = line.command.as_ref().map_or(0, |command| command.len() as u64);
    let decoded = line.command.as_ref().map(|command| ReplicaCommand::decode(split_stamp(command)?.1));
    let (kind, command) = match decoded {
        None => (line.kind, None),
        Some(Ok(ReplicaCommand::Open { .. })) => ("session", None),
        Some(Ok(ReplicaCommand::Close { .. })) => ("session closed", None),
        Some(Ok(ReplicaCommand::Command { body, .. })) => {
            let command = postcard::from_bytes::<Command>(body);
            (line.kind, command.ok().map(|command| crate::command::describe(&command)))
        }
        Some(Err(_))
            if line.command.as_ref().is_some_and(|bytes| matches!(split_stamp(bytes), Ok((_, [])))) =>
        {
            ("types", None)
        }
        // A newer version wrote this command.
        Some(Err(_)) => ("unknown", None),
    };
    LogEntryReport { index: line.index.0, term: line.term.0, kind: String::from(kind), bytes, command }
}
