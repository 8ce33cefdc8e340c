//! Changes of the members: joint consensus, and who counts by which configuration.

use raft_core::message::{NotMember, TimeoutNow};
use raft_core::snapshot::{Discard, SnapshotMeta};
use raft_core::{FeatureLevel, ReadBasis};

use super::reads::{READ, round_answer};
use super::*;

fn configuration(voters: &[usize], outgoing: &[usize]) -> Configuration {
    let of = |nodes: &[usize]| nodes.iter().copied().map(member).collect();
    let feature_level = FeatureLevel::LATEST;
    Configuration { voters: of(voters), outgoing: of(outgoing), feature_level, ..Configuration::default() }
}

/// The entry with these voters, and these outgoing ones.
fn configured(term: u64, index: u64, voters: &[usize], outgoing: &[usize]) -> Entry {
    Entry { payload: Payload::Configuration(Box::new(configuration(voters, outgoing))), ..entry(term, index) }
}

/// The joint configuration from nodes 0, 1 and 2 to nodes 0, 3 and 4, as entry 2 of term 1.
fn joint() -> Entry {
    configured(1, 2, &[0, 3, 4], &[0, 1, 2])
}

/// The configuration that ends it.
fn last() -> Entry {
    configured(1, 4, &[0, 3, 4], &[])
}

impl Cluster {
    /// The leader of term 1, node 0, writes an entry, and these nodes get it after the one before it.
    fn extend(&mut self, entry: &Entry, peers: &[usize]) {
        let after = self.oracles.models[0].image.log.last();
        silent(self.write(0, std::slice::from_ref(entry)));
        for peer in peers {
            silent(self.replicate(0, *peer, 1, after, std::slice::from_ref(entry)));
        }
    }

    /// Node 0 says that everything through this index is committed.
    fn commit(&mut self, index: u64) -> Outcome {
        self.say(0, 1, heartbeat(1, index))
    }
}

/// Nodes 0, 1 and 2 founded the cluster; nodes 3 and 4 join it. Node 0 leads in term 1, and entry 1 is committed on all five.
fn founded() -> Cluster {
    let mut cluster = Cluster::founded(3, 5);
    silent(cluster.elect(0, 1, &[1, 2]));
    for joiner in [3, 4] {
        silent(cluster.hard(joiner, state(1, None)));
    }
    cluster.extend(&entry(1, 1), &[1, 2, 3, 4]);
    silent(cluster.commit(1));
    cluster
}

/// The same, and the joint configuration is committed.
fn joined() -> Cluster {
    let mut cluster = founded();
    cluster.extend(&joint(), &[1, 2, 3, 4]);
    silent(cluster.commit(2));
    cluster
}

#[test]
fn members_are_replaced_through_a_joint_configuration() {
    let mut cluster = joined();
    cluster.extend(&entry(1, 3), &[1, 3]);
    silent(cluster.commit(3));
    cluster.extend(&last(), &[3]);
    silent(cluster.commit(4));
    silent(cluster.oracles.survey());
    // The new voters elect the next leader among themselves.
    silent(cluster.clone().elect(3, 2, &[0]));
    silent(cluster.campaign(3, 2, &[1, 2]));
    caught("election-safety", cluster.say(3, 0, heartbeat(2, 0)));
}

#[test]
fn voters_change_through_a_joint_configuration_only() {
    let appends = |cluster: &Cluster, entry: Entry| cluster.clone().write(0, &[entry]);
    let simple = founded();
    silent(appends(&simple, configured(1, 2, &[0, 1, 2], &[]))); // Learners and addresses may differ.
    silent(appends(&simple, configured(1, 2, &[0, 1, 2, 3], &[0, 1, 2])));
    caught("configuration", appends(&simple, configured(1, 2, &[0, 3, 4], &[])));
    // Not even one voter comes or goes without it: one disk in an even set may have voted without a comparison.
    caught("configuration", appends(&simple, configured(1, 2, &[0, 1, 2, 3], &[])));
    caught("configuration", appends(&simple, configured(1, 2, &[0, 1], &[])));
    caught("configuration", appends(&simple, configured(1, 2, &[], &[0, 1, 2])));
    caught("configuration", appends(&simple, configured(1, 2, &[0, 3, 4], &[0, 1])));
    let joined = joined();
    silent(appends(&joined, configured(1, 3, &[0, 3, 4], &[])));
    caught("configuration", appends(&joined, configured(1, 3, &[0, 1, 2], &[])));
    caught("configuration", appends(&joined, configured(1, 3, &[0, 3], &[])));
    caught("configuration", appends(&joined, configured(1, 3, &[1, 3, 4], &[0, 3, 4])));
    // A message shows it as well as a disk.
    let sent = append(1, id(1, 1), &[configured(1, 2, &[0, 3, 4], &[])], 1);
    caught("configuration", simple.clone().say(0, 1, sent));
}

#[test]
fn a_configuration_follows_a_committed_one_only() {
    let mut cluster = founded();
    cluster.extend(&joint(), &[3, 4]);
    caught("configuration", cluster.clone().write(0, &[configured(1, 3, &[0, 3, 4], &[])]));
    silent(cluster.replicate(0, 1, 1, id(1, 1), &[joint()]));
    silent(cluster.write(0, &[configured(1, 3, &[0, 3, 4], &[])]));
    // Both in one write: the leader did not wait.
    caught("configuration", founded().write(0, &[joint(), configured(1, 3, &[0, 3, 4], &[])]));
}

#[test]
fn a_configuration_follows_a_committed_entry_of_its_own_term() {
    let mut cluster = founded();
    silent(cluster.elect(1, 2, &[2]));
    let change = configured(2, 3, &[0, 1, 2, 3], &[0, 1, 2]);
    silent(cluster.write(1, &[entry(2, 2)]));
    caught("configuration", cluster.clone().write(1, std::slice::from_ref(&change)));
    silent(cluster.replicate(1, 2, 2, id(1, 1), &[entry(2, 2)]));
    silent(cluster.write(1, &[change]));
}

#[test]
fn a_commit_needs_both_halves_of_a_joint_configuration() {
    for (peers, is_quorum) in [(&[1, 2][..], false), (&[3, 4], false), (&[1], false), (&[1, 3], true)] {
        let mut cluster = founded();
        cluster.extend(&joint(), peers);
        let outcome = cluster.commit(2);
        if is_quorum { silent(outcome) } else { caught("commit-quorum", outcome) }
    }
}

#[test]
fn an_acknowledgement_counts_by_the_configuration_that_is_in_force_when_it_comes() {
    let mut cluster = founded();
    cluster.extend(&entry(1, 2), &[]);
    let mut before = cluster.clone();
    let joint = [configured(1, 3, &[0, 3, 4], &[0, 1, 2])];
    // Counted, then changed, then reported.
    silent(before.replicate(0, 1, 1, id(1, 1), &[entry(1, 2)]));
    silent(before.write(0, &joint));
    silent(before.commit(2));
    // Changed first: the old voters alone commit nothing any more, not even an older entry.
    silent(cluster.write(0, &joint));
    silent(cluster.replicate(0, 1, 1, id(1, 1), &[entry(1, 2)]));
    caught("commit-quorum", cluster.clone().commit(2));
    silent(cluster.replicate(0, 4, 1, id(1, 1), &[entry(1, 2)]));
    silent(cluster.commit(2));
}

#[test]
fn a_leader_may_count_by_a_configuration_that_nobody_has_seen() {
    // It has appended the last configuration in memory, and its disk and the network are slow.
    let mut cluster = joined();
    cluster.extend(&entry(1, 3), &[3]);
    silent(cluster.clone().commit(3));
    // Before the joint configuration is committed, there can be no such thing.
    let mut early = founded();
    early.extend(&joint(), &[3, 4]);
    caught("commit-quorum", early.commit(2));
}

#[test]
fn a_read_needs_both_halves_of_a_joint_configuration() {
    let mut cluster = founded();
    cluster.extend(&joint(), &[1]);
    cluster.oracles.read_asked(0, READ);
    for peer in [1, 2] {
        cluster.ask(peer, 2);
        silent(cluster.say(peer, 0, round_answer(1, 2)));
    }
    caught("read-round", cluster.clone().oracles.read_answered(0, READ, ReadBasis::Round));
    cluster.ask(3, 2);
    silent(cluster.say(3, 0, round_answer(1, 2)));
    // Later voters take nothing back.
    let last = configured(1, 3, &[0, 3, 4], &[]);
    silent(cluster.replicate(0, 3, 1, id(1, 1), &[joint()]));
    cluster.extend(&last, &[3]);
    silent(cluster.oracles.read_answered(0, READ, ReadBasis::Round));
}

#[test]
fn a_read_may_rest_on_the_new_voters_once_the_joint_configuration_is_committed() {
    let mut cluster = founded();
    cluster.extend(&joint(), &[3]);
    cluster.oracles.read_asked(0, READ);
    cluster.ask(3, 2);
    silent(cluster.say(3, 0, round_answer(1, 2)));
    caught("read-round", cluster.clone().oracles.read_answered(0, READ, ReadBasis::Round));
    // This answers an older round, but commits the configuration. The leader ends it in memory, and nobody has seen that.
    silent(cluster.replicate(0, 1, 1, id(1, 1), &[joint()]));
    silent(cluster.oracles.read_answered(0, READ, ReadBasis::Round));
}

#[test]
fn a_snapshot_has_the_configuration_as_of_its_last_entry() {
    let cluster = joined();
    let install = |index: u64, voters: &[usize], outgoing: &[usize]| {
        let configuration = configuration(voters, outgoing);
        let meta = SnapshotMeta { last: id(1, index), configuration, length: 4, digest: 9 };
        cluster.clone().oracles.log_changed(2, &[LogChange::Install(1, meta)])
    };
    silent(install(2, &[0, 3, 4], &[0, 1, 2]));
    caught("configuration", install(2, &[0, 3, 4], &[]));
    caught("configuration", install(2, &[0, 1, 2], &[]));
    caught("configuration", install(2, &[], &[]));
    caught("configuration", install(1, &[0, 3, 4], &[0, 1, 2]));
}

#[test]
fn a_snapshot_of_a_member_that_joined_has_the_founding_configuration() {
    let discard = |voters: &[usize]| {
        let configuration = configuration(voters, &[]);
        let snapshot = SnapshotMeta { last: id(1, 1), configuration, length: 4, digest: 9 };
        let discard = Discard { snapshot, through: id(1, 1) };
        founded().oracles.log_changed(4, &[LogChange::Discard(1, discard)])
    };
    silent(discard(&[0, 1, 2]));
    caught("configuration", discard(&[]));
}

#[test]
fn an_election_needs_both_halves_of_a_joint_configuration() {
    for (voters, is_quorum) in [(&[2][..], false), (&[0, 2], false), (&[3, 4], false), (&[2, 3, 4], true)] {
        let mut cluster = joined();
        silent(cluster.campaign(1, 2, voters));
        let outcome = cluster.say(1, 2, heartbeat(2, 0));
        if is_quorum { silent(outcome) } else { caught("election-safety", outcome) }
    }
}

#[test]
fn a_vote_counts_from_members_only() {
    // The learners vote, since they have a configuration, and are not counted.
    let mut cluster = founded();
    silent(cluster.campaign(1, 2, &[3, 4]));
    caught("election-safety", cluster.clone().say(1, 2, heartbeat(2, 0)));
    silent(cluster.campaign(2, 3, &[3, 1]));
    silent(cluster.say(2, 1, heartbeat(3, 0)));
}

#[test]
fn a_removed_leader_does_not_count_itself() {
    let mut cluster = Cluster::of(3);
    silent(cluster.elect(0, 1, &[1, 2]));
    cluster.extend(&entry(1, 1), &[1, 2]);
    cluster.extend(&configured(1, 2, &[1, 2], &[0, 1, 2]), &[1, 2]);
    cluster.extend(&configured(1, 3, &[1, 2], &[]), &[1]);
    caught("commit-quorum", cluster.clone().commit(3));
    // It may even be elected again, by the others.
    let mut again = cluster.clone();
    silent(again.campaign(0, 2, &[1]));
    caught("election-safety", again.say(0, 1, heartbeat(2, 0)));
    silent(again.hard(2, state(2, Some(0))));
    silent(again.say(2, 0, grant(2)));
    silent(again.say(0, 1, heartbeat(2, 0)));
    silent(cluster.replicate(0, 2, 1, id(1, 2), &[configured(1, 3, &[1, 2], &[])]));
    silent(cluster.commit(3));
}

#[test]
fn a_truncated_configuration_is_in_force_no_more() {
    // Nodes 0 and 4 have the joint configuration. Nodes 1 and 2 go on without it.
    let mut cluster = founded();
    cluster.extend(&joint(), &[4]);
    silent(cluster.elect(1, 2, &[2]));
    silent(cluster.write(1, &[entry(2, 2)]));
    for peer in [0, 2] {
        silent(cluster.hard(peer, state(2, (peer == 2).then_some(1))));
        silent(cluster.replicate(1, peer, 2, id(1, 1), &[entry(2, 2)]));
    }
    silent(cluster.say(1, 0, heartbeat(2, 2)));
    silent(cluster.elect(0, 3, &[2]));
    silent(cluster.oracles.survey());
}

#[test]
fn the_next_leader_counts_by_the_configuration_that_it_inherits() {
    let mut cluster = founded();
    cluster.extend(&joint(), &[1, 3]);
    silent(cluster.elect(3, 2, &[0, 1]));
    silent(cluster.write(3, &[entry(2, 3)]));
    silent(cluster.replicate(3, 0, 2, id(1, 2), &[entry(2, 3)]));
    caught("commit-quorum", cluster.clone().say(3, 0, heartbeat(2, 3)));
    caught("configuration", cluster.clone().write(3, &[configured(2, 4, &[0, 3, 4], &[])]));
    silent(cluster.replicate(3, 1, 2, id(1, 2), &[entry(2, 3)]));
    silent(cluster.clone().say(3, 0, heartbeat(2, 3)));
    silent(cluster.write(3, &[configured(2, 4, &[0, 3, 4], &[])]));
}

#[test]
fn who_never_received_a_configuration_leads_nobody() {
    let mut cluster = founded();
    silent(cluster.campaign(3, 2, &[0, 1, 2]));
    caught("election-safety", cluster.say(3, 0, heartbeat(2, 0)));
    // Nor does it become a cluster of its own.
    let mut cluster = Cluster::founded(1, 2);
    silent(cluster.hard(1, state(1, Some(1))));
    silent(cluster.write(1, &[entry(1, 1)]));
    caught("commit-quorum", cluster.clone().oracles.applied(1, Index(1), 5));
    caught("configuration", cluster.write(1, &[configured(1, 2, &[0, 1], &[0])]));
}

#[test]
fn a_new_incarnation_is_a_new_member() {
    let mut cluster = founded();
    let stranger = Member { id: NodeId(2), incarnation: Incarnation(8) };
    let old = cluster.oracles.models[1].clone();
    cluster.oracles.replaced(1, stranger);
    let place = cluster.oracles.places[1];
    assert_eq!(cluster.oracles.models[place].member, stranger);
    assert_eq!(cluster.oracles.models[1].image.log, old.image.log, "the promises of the old member stay");
    cluster.oracles.replaced(1, stranger);
    assert_eq!(cluster.oracles.places[1], place);
    // An old data directory is back.
    cluster.oracles.replaced(1, old.member);
    assert_eq!(cluster.oracles.places[1], 1);
}

#[test]
fn a_member_hears_that_it_is_removed_only_if_it_is() {
    let removal = |cluster: &Cluster, to, committed| {
        let answer = NotMember { term: Term(1), round: Round(1), committed };
        cluster.clone().say(0, to, Message::NotMember(answer))
    };
    let mut cluster = joined();
    cluster.extend(&configured(1, 3, &[0, 3, 4], &[]), &[]);
    caught("configuration", removal(&cluster, 1, id(1, 2)));
    caught("commit-quorum", removal(&cluster, 1, id(1, 3)));
    silent(cluster.replicate(0, 3, 1, id(1, 2), &[configured(1, 3, &[0, 3, 4], &[])]));
    silent(removal(&cluster, 1, id(1, 3)));
    caught("configuration", removal(&cluster, 3, id(1, 3)));
    silent(removal(&cluster, 3, id(1, 1))); // It joined later.
    caught("configuration", removal(&cluster, 1, id(2, 3)));
}

#[test]
fn only_a_leader_hands_over() {
    let request = || Message::TimeoutNow(TimeoutNow { term: Term(1) });
    silent(founded().say(0, 1, request()));
    caught("election-safety", founded().say(1, 2, request()));
}
