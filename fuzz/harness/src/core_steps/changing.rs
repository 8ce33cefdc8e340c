//! Steps about the members of the cluster: changes, cancels, transfers of the leadership; and what leaders and others say of them,
//! true or not.

use raft_core::message::{
    Append, Fitness, FitnessReport, Message, NotMember, PreVote, RequestVote, TimeoutNow,
};
use raft_core::{
    ChangeId, Configuration, Entry, FeatureLevel, Incarnation, Index, LogId, Member, MemberSet, NodeId,
    Payload, Round, Span, Target, Term,
};

use super::forge::{Forge, ME, Step, log_id, member, near_index, near_term};
use super::host::Host;
use super::leading::{follow, lead, restart_all};

/// A step about the members. False: the node can't go on, and must not.
pub(super) fn perform(host: &mut Host, forge: &mut Forge, step: Step) -> bool {
    let Step([kind, who, a, b, c, d, _, flags]) = step;
    let peer = forge.peer(who);
    let (term, last) = (host.raft.term(), host.raft.status().last);
    let round = Round(u64::from(d));
    match kind % 16 {
        0 => host.change_members(target(host, forge, step), flags),
        1 => host.cancel_change(ChangeId(host.contract.members.newest().0.saturating_sub(u64::from(a % 4)))),
        2 => match a % 8 {
            0 | 1 => host.hand_over(None),
            2 | 3 => host.hand_over(Some(peer.id)),
            4 => host.give_up(),
            5 => host.note_leader_gone(),
            6 => host.change_level(FeatureLevel(u32::from(b % 3))),
            _ => host.change_priority(b % 4),
        },
        3 => {
            let term = near_term(term, a);
            let fitness = if c == 0 { Fitness::Unfit } else { Fitness::Fit { priority: c } };
            let claim = Message::FitnessReport(FitnessReport { term, fitness });
            let request = Message::TimeoutNow(TimeoutNow { term });
            let (from, message) =
                if host.raft.is_leader() { (peer, claim) } else { (leader(host).unwrap_or(peer), request) };
            host.receive(forge.envelope(&host.raft, from, flags, message), b);
        }
        4 => {
            let committed = log_id(&host.raft, near_index(&host.raft, last.index, b), c);
            let message = Message::NotMember(NotMember { term: near_term(term, a), round, committed });
            host.receive(forge.envelope(&host.raft, peer, flags, message), 0);
        }
        5 => append_configuration(host, forge, step),
        // Good weather: the change that is under way ends.
        6 => finish(host, forge),
        7 => {
            lead(host, forge);
            host.change_members(target(host, forge, step), 0);
            finish(host, forge);
        }
        8 => succeed(host, forge),
        9 => overwrite(host, forge, peer),
        10 => {
            let message =
                PreVote { term: near_term(term, a), round, last: log_id(&host.raft, last.index, b) };
            host.receive(forge.envelope(&host.raft, peer, flags, Message::PreVote(message)), 0);
        }
        // A new member is silent, and all others follow.
        11 => {
            let newcomer = host.raft.configuration().learners.iter().last();
            for _ in 0..1 + a % 16 {
                host.tick(Span::from_millis([50, 100, 200, 250][usize::from(b % 4)]));
                follow(host, forge, newcomer, false);
            }
        }
        12 => {
            host.change_members(target(host, forge, step), 0);
            follow(host, forge, (flags & 1 == 1).then_some(peer), false);
        }
        // The same, and the node does not lead for long enough to see its end.
        13 => {
            host.change_members(target(host, forge, step), 0);
            overwrite(host, forge, peer);
        }
        14 => {
            host.hand_over(None);
            follow(host, forge, None, false);
            succeed(host, forge);
        }
        _ => {
            append_configuration(host, forge, step);
            lead(host, forge);
        }
    }
    true
}

/// The leader that the node follows.
fn leader(host: &Host) -> Option<Member> {
    host.raft.leader().filter(|leader| leader.id != NodeId(ME))
}

/// Members come and go: each bit of a byte stands for one of them.
fn toggle(members: &mut MemberSet, bits: u8) {
    for one in (0..8).filter(|bit| bits >> bit & 1 == 1).map(|bit| member(ME + bit)) {
        if !members.remove(one) {
            members.insert(one);
        }
    }
}

/// The present members with some changes: of voters, of learners, and one member that lost its disk and is another one now.
fn target(host: &Host, forge: &Forge, step: Step) -> Target {
    let Step([_, who, a, b, c, ..]) = step;
    let Configuration { mut voters, mut learners, mut addresses, .. } = host.raft.configuration().clone();
    toggle(&mut voters, a);
    toggle(&mut learners, b);
    let old = forge.peer(who);
    if c & 1 == 1 && voters.remove(old) {
        voters.insert(Member { incarnation: Incarnation(old.incarnation.0 + 0x100), ..old });
    }
    if c & 2 == 0 {
        learners = learners.iter().filter(|learner| !voters.contains(*learner)).collect();
    }
    if c & 4 == 4 {
        addresses = voters.iter().map(|voter| (voter, format!("{}:{c}", voter.id))).collect();
    }
    Target { voters, learners, addresses, is_forced: c & 8 == 8 }
}

/// A leader appends a configuration: one that an honest leader may append, or any other.
fn append_configuration(host: &mut Host, forge: &Forge, step: Step) {
    let Step([_, who, _, _, _, d, e, flags]) = step;
    let Target { voters, learners, addresses, .. } = target(host, forge, step);
    let present = host.raft.configuration();
    let outgoing = match d % 4 {
        0 => MemberSet::default(),
        1 | 2 => present.voters.clone(),
        _ => present.outgoing.clone(),
    };
    // Now and then, one that only a later version knows.
    let feature_level = if e == 255 { FeatureLevel(9) } else { present.feature_level };
    let epoch = present.epoch;
    let configuration = Configuration { voters, outgoing, learners, addresses, epoch, feature_level };
    let from = leader(host).unwrap_or(forge.peer(who));
    let last = host.raft.status().last;
    let previous = log_id(&host.raft, near_index(&host.raft, last.index, e), 0);
    let term = if host.raft.is_leader() { host.raft.term().next() } else { host.raft.term().max(last.term) };
    let message = append(term.max(Term(1)), previous, Payload::Configuration(Box::new(configuration)));
    host.receive(forge.envelope(&host.raft, from, flags, message), 0);
}

/// What is not committed is overwritten by a new leader, configurations too.
fn overwrite(host: &mut Host, forge: &Forge, by: Member) {
    let commit = log_id(&host.raft, host.raft.status().commit, 0);
    let message = append(host.raft.term().next(), commit, Payload::Noop);
    host.receive(forge.envelope(&host.raft, by, 0, message), 0);
}

/// An append with one entry.
fn append(term: Term, previous: LogId, payload: Payload) -> Message {
    let entry = Entry { term, index: Index(previous.index.0.wrapping_add(1)), payload };
    let (entries, commit) = (vec![entry].into(), previous.index);
    Message::Append(Append { term, round: Round(1), previous, entries, commit })
}

/// The member that was asked last to succeed the node does so.
fn succeed(host: &mut Host, forge: &mut Forge) {
    let Some(to) = host.newest_successor() else { return };
    let last = forge.followers.entry(to).or_default().last();
    let term = host.raft.term().next();
    let request = Message::RequestVote(RequestVote { term, last, transfer: true });
    host.receive(forge.envelope(&host.raft, to, 0, request), 0);
    host.flush(0);
    host.receive(forge.envelope(&host.raft, to, 0, append(term, last, Payload::Noop)), 0);
}

/// Everyone follows well from now on: the change that is under way ends, one way or the other, in a bounded number of heartbeats.
fn finish(host: &mut Host, forge: &mut Forge) {
    if !host.contract.members.has_open() || !host.sending.may_bring_up() {
        return;
    }
    let Some(heartbeats_max) = restart_all(host, forge, None) else { return };
    let waits_max = host.config.catch_up_timeout.0 / host.config.heartbeat_interval.0;
    for _ in 0..heartbeats_max + waits_max {
        // A leader with a damaged state may stop.
        if !host.contract.members.has_open() || (host.raft.stopped().is_some() && host.contract.is_damaged())
        {
            return;
        }
        host.tick(host.config.heartbeat_interval);
        follow(host, forge, None, true);
    }
    panic!("the change never ends: {:?}", host.raft.status());
}
