//! What `status` finds wrong with each node, and between the nodes.
//!
//! A problem needs an operator, and fails the command. A warning does not, because the cluster tolerates its cause, or because every rolling
//! restart passes through it: a member that is down, one that catches up, or a setting that is being changed.

use std::time::UNIX_EPOCH;

use super::{Asked, NoState, NodeStatus, belong_together};
use crate::args::ClientArguments;
use crate::report::{ONE_CLUSTER, StateReport, TroubleKind};

impl NodeStatus {
    fn note(&mut self, is_problem: bool, text: String) {
        self.note_line(is_problem, format!("{}: {text}", if is_problem { "PROBLEM" } else { "WARNING" }));
    }

    fn note_line(&mut self, is_problem: bool, line: String) {
        if is_problem { &mut self.problems } else { &mut self.warnings }.push(line);
    }
}

/// The address of a member has not answered as that member.
pub(super) fn add_absence(client: &ClientArguments, node: &mut NodeStatus, asked: Asked) {
    let (id, http) = (node.id, node.http.as_deref().unwrap_or_default());
    let (is_problem, text) = match asked {
        Ok(other) => {
            let other = format!("node {} of {}", other.id, name_of_cluster(&other));
            (true, format!("{other} answers at {http}, the address of node {id}; {ONE_CLUSTER}"))
        }
        Err(NoState::Newcomer(_)) => {
            let cure = client.in_hint(&format!("raft-kv replace {http}"));
            (true, format!("node {id} runs with an empty data directory; if its data is lost: {cure}"))
        }
        Err(NoState::Silent(_)) => (false, format!("node {id} does not answer; start it, or replace it")),
        Err(NoState::Refused(fatal)) => (false, format!("node {id} does not tell its state: {}", fatal.what)),
    };
    node.note(is_problem, text);
}

/// Adds all other findings. Those about a given node that is no member go to the first member.
pub(super) fn add(client: &ClientArguments, all: &mut [NodeStatus], given: &[Asked]) {
    let states: Vec<StateReport> = all.iter().filter_map(|node| node.state.clone()).collect();
    for node in all.iter_mut() {
        if let Some(state) = node.state.clone() {
            add_own(client, node, &state, &states);
            compare(node, &state, &states);
        }
    }
    for (address, asked) in client.nodes.iter().zip(given) {
        let is_shown =
            |state: &StateReport| states.iter().any(|shown| shown.incarnation == state.incarnation);
        let why = match asked {
            _ if all.iter().any(|node| node.state.is_none() && node.http.as_ref() == Some(address)) => {
                continue;
            }
            Ok(state) if is_shown(state) => continue,
            Ok(StateReport { trouble: Some(trouble), .. }) => {
                format!("{}; {}", trouble.what, client.in_hint(&trouble.hint))
            }
            Ok(state) => format!("it is node {}, which is no member", state.id),
            Err(NoState::Newcomer(hint)) => format!("it belongs to no cluster yet; {}", client.in_hint(hint)),
            Err(NoState::Silent(why)) => why.clone(),
            Err(NoState::Refused(fatal)) => fatal.what.clone(),
        };
        all[0].note(false, format!("{address} does not answer as a member: {why}"));
    }
}

/// What a node says of itself.
fn add_own(client: &ClientArguments, node: &mut NodeStatus, state: &StateReport, states: &[StateReport]) {
    let id = state.id;
    match (&state.stopped, &state.trouble) {
        (Some(why), _) => node.note(true, format!("node {id} has stopped itself: {why}")),
        (None, Some(trouble)) => {
            let hint = client.in_hint(&trouble.hint);
            let is_problem = state.abstaining || trouble.kind == TroubleKind::Rival;
            node.note(is_problem, format!("node {id} says: {}; {hint}", trouble.what));
        }
        (None, None) => {}
    }
    if state.disk.is_low {
        let line =
            format!("DISK of node {id} is nearly full; delete keys, make room, or lower disk_reserve_mib");
        // A leader hands over if another node has space. One that still leads refuses all writes, as it does if no majority has space.
        let low = states.iter().filter(|other| other.disk.is_low && belong_together(other, state)).count();
        node.note_line(state.role == "leader" || 2 * low >= state.nodes.len(), line);
    }
    let used_bytes = state.store.used_bytes;
    if let Some(quota) =
        state.store.quota.filter(|quota| state.role == "leader" && used_bytes > quota.bytes / 10 * 9)
    {
        let (used, most) = (used_bytes.div_ceil(1 << 20), quota.bytes >> 20);
        let line = format!(
            "STORE takes {used} of the {most} MiB that node {} allows; delete keys, or add memory",
            quota.node
        );
        node.note_line(true, line);
    }
    if let Some(advice) = &state.advice {
        node.note_line(
            false,
            format!("ADVICE of node {id}: {}; {}", advice.what, client.in_hint(&advice.hint)),
        );
    }
    let now_ms = UNIX_EPOCH.elapsed().unwrap_or_default().as_millis();
    for proof in &state.safety_broken {
        let age = now_ms.saturating_sub(u128::from(proof.since_unix_ms)) / 1_000;
        let line = format!(
            "SAFETY IS BROKEN, says node {id}: {}; told by node {}, first {age} s ago, {} times\n{}",
            proof.what, proof.from, proof.count, proof.hint
        );
        node.note_line(true, line);
    }
}

/// Compares a node with all nodes that have answered.
fn compare(node: &mut NodeStatus, state: &StateReport, states: &[StateReport]) {
    let id = state.id;
    if let Some(first) = states.first().filter(|first| !belong_together(first, state)) {
        let (own, other) = (name_of_cluster(state), name_of_cluster(first));
        node.note(true, format!("node {id} is of {own}, but node {} is of {other}; {ONE_CLUSTER}", first.id));
    }
    let peers = || states.iter().filter(|other| belong_together(other, state));
    let leader = peers().filter(|other| other.role == "leader").max_by_key(|leader| leader.term);
    if let Some(leader) = leader.filter(|leader| state.leader != Some(leader.id) && state.trouble.is_none()) {
        let own = state.leader.map_or(String::from("no leader"), |own| format!("node {own} as the leader"));
        let text = format!(
            "node {id} knows {own} in term {}, but node {} leads in term {}",
            state.term, leader.id, leader.term
        );
        let has_rival = state.term == leader.term && state.leader.is_some();
        let cure = if has_rival {
            "safety is broken: see docs/how-to/runbook.md"
        } else {
            "if that lasts, check its network and secret_file"
        };
        node.note(has_rival, format!("{text}; {cure}"));
    }
    let is_running = |state: &StateReport| state.stopped.is_none() && state.digest != "unknown";
    let differs = |other: &&StateReport| other.applied == state.applied && other.digest != state.digest;
    if let Some(other) =
        peers().filter(differs).find(|other| other.id < id && is_running(other) && is_running(state))
    {
        let text = format!("nodes {} and {id} have different keys after entry {}", other.id, state.applied);
        node.note(true, format!("{text}; safety is broken: see docs/how-to/runbook.md"));
    }
    let Some(model) = leader.or(peers().next()) else { return };
    for (name, own) in &state.settings {
        if let Some(other) = model.settings.get(name).filter(|other| *other != own) {
            let text = format!("{name} is {own} at node {id}, and {other} at node {}", model.id);
            node.note(false, format!("{text}; set the same value on all nodes"));
        }
    }
    let Some(timeout) = state.settings.get("election_timeout_ms") else { return };
    if let Some(slow) =
        peers().find(|other| other.settings.get("heartbeat_ms").is_some_and(|ms| ms >= timeout))
    {
        let text =
            format!("the heartbeats of node {} are too rare for the election timeout of node {id}", slow.id);
        node.note(true, format!("{text}; raise election_timeout_ms on all nodes before heartbeat_ms"));
    }
}

fn name_of_cluster(state: &StateReport) -> String {
    let epoch = if state.epoch > 0 { format!(", epoch {}", state.epoch) } else { String::new() };
    format!("cluster {}{epoch}", state.cluster)
}
