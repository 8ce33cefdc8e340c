//! The clients of all groups, and the rule `availability`: a group with a healthy majority does what its clients keep asking for.

pub(crate) mod calls;
mod sessions;

use std::collections::BTreeMap;

use raft_sim_oracles::failure::{Breach, FailureKind};
use raft_sim_world::draw::Draw;
use raft_sim_world::trace::{OperationEnd, What};
use send_wrapper::SendWrapper;
use xxhash_rust::xxh3::xxh3_64;

use self::sessions::{OPENING, Sessions};
use crate::cluster::Cluster;
use crate::judge::node_of;
use crate::known;
use crate::plan::{PADDING_BYTES_MAX, TIMEOUT};
use crate::service::{Ended, Request, Wish};

/// A healthy majority serves within so many election timeouts.
pub(crate) const AVAILABILITY_TIMEOUTS: u64 = 20;
/// Two requests in three are writes.
const WISHES: [Wish; 3] = [Wish::Write, Wish::Write, Wish::Read];

#[derive(Default)]
pub(crate) struct Load {
    /// By group.
    demands: Vec<Option<Demand>>,
    /// By the number of the request.
    open: BTreeMap<u64, Open>,
    requests: u64,
    /// By group: how many operations its clients have begun.
    operations: BTreeMap<usize, u64>,
    sessions: Sessions,
    pub(crate) is_flood_due: bool,
    pub(crate) scope: Scope,
    /// The first known defect that has kept a demand from being met, with its group and the failure.
    pub(crate) defect: Option<(&'static str, usize, Breach)>,
}

/// The members at which a demand is tried, and must be met.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Scope {
    /// Any healthy member, while those are a majority.
    #[default]
    Healthy,
    /// Any running member, while those are a majority. The only faults are full disks.
    FullDisks,
    /// This member, while the healthy members are a majority and one member reaches all the others.
    At(usize),
}

impl Scope {
    fn includes(self, cluster: &Cluster<'_>, group: usize, node: usize) -> bool {
        match self {
            Scope::Healthy => cluster.is_fit(node, group),
            Scope::FullDisks => cluster.machines[node].process.is_some(),
            Scope::At(only) => node == only,
        }
    }

    fn must_serve(self, cluster: &Cluster<'_>, group: usize) -> bool {
        let record = &cluster.judge.groups[group];
        let Scope::At(node) = self else {
            return record.has_majority(&|node| self.includes(cluster, group, node));
        };
        cluster.has_majority(group)
            && record.members().into_iter().any(|member| node_of(member) == node)
            && !cluster.fully_connected_members(group).is_empty()
    }
}

#[derive(Clone, Copy)]
struct Open {
    group: usize,
    wish: Wish,
    asked: u64,
    /// Its place in the history of its group.
    operation: u64,
}

/// An operation that is tried at the healthy members until it is done.
#[derive(Clone, Copy)]
struct Demand {
    wish: Wish,
    began: u64,
    /// The group has had a healthy majority since then.
    since: u64,
    again: u64,
}

impl Load {
    /// Of every eight groups one is busy, three are light, and the others are idle. Now and then all are flooded.
    pub(crate) fn offer(&mut self, cluster: &mut Cluster<'_>) {
        let is_flood = std::mem::take(&mut self.is_flood_due) || cluster.env.world.dice.one_in(200);
        for group in 0..cluster.judge.groups.len() {
            let dice = &mut cluster.env.world.dice;
            let (rounds, most) = if is_flood {
                (1, 16)
            } else {
                [(2, 4), (150, 1), (10, 1), (150, 1), (10, 2), (150, 1), (20, 1), (150, 1)][group % 8]
            };
            if !dice.one_in(rounds) {
                continue;
            }
            let (any, is_at_leader, count) =
                (dice.place(cluster.machines.len()), dice.one_in(2), 1 + dice.below(most));
            let node = cluster.leader(group).filter(|_| is_at_leader).unwrap_or(any);
            self.demand(cluster, group, Wish::Write);
            if cluster.uses_services() {
                calls::read(cluster, group, any);
            }
            for _ in 0..count {
                let dice = &mut cluster.env.world.dice;
                let padding = if is_flood || dice.one_in(4) { dice.below(PADDING_BYTES_MAX) } else { 0 };
                let wish = dice.pick(&WISHES);
                self.ask(cluster, group, node, wish, padding);
            }
        }
    }

    /// Sends one request for any group to its leader, or to this node if it has none.
    pub(crate) fn call(&mut self, cluster: &mut Cluster<'_>, node: usize) {
        let (groups, dice) = (cluster.judge.groups.len(), &mut cluster.env.world.dice);
        let (group, wish) = (dice.place(groups), dice.pick(&WISHES));
        if group < groups {
            self.ask(cluster, group, cluster.leader(group).unwrap_or(node), wish, 0);
        }
    }

    pub(crate) fn demand(&mut self, cluster: &Cluster<'_>, group: usize, wish: Wish) {
        let now = cluster.env.now();
        self.demands.resize(cluster.judge.groups.len(), None);
        self.demands[group].get_or_insert(Demand { wish, began: now, since: now, again: now + TIMEOUT / 3 });
    }

    /// Whether a demand from this time or before is still to be met.
    pub(crate) fn owes(&self, cluster: &Cluster<'_>, time: u64) -> bool {
        let is_owed = |demand: &Option<Demand>| demand.is_some_and(|it| it.began <= time);
        self.demands
            .iter()
            .enumerate()
            .any(|(group, demand)| is_owed(demand) && self.scope.must_serve(cluster, group))
    }

    pub(crate) fn forget_demands(&mut self) {
        self.demands.fill(None);
    }

    /// Repeats what is demanded, and judges the wait.
    pub(crate) fn insist(&mut self, cluster: &mut Cluster<'_>) {
        let now = cluster.env.now();
        for group in 0..self.demands.len() {
            let Some(mut demand) = self.demands[group] else { continue };
            if !self.scope.must_serve(cluster, group) {
                demand.since = now;
            } else if now > demand.since + AVAILABILITY_TIMEOUTS * TIMEOUT {
                self.fail(cluster, group, demand);
                continue;
            } else if demand.again <= now {
                let members = cluster.judge.groups[group].members().into_iter().map(node_of);
                let fit: Vec<usize> =
                    members.filter(|node| self.scope.includes(cluster, group, *node)).collect();
                let node = cluster.env.world.dice.pick(&fit);
                demand.again = now + TIMEOUT / 2;
                if !self.ask(cluster, group, node, demand.wish, 0) {
                    self.demands[group] = None;
                    continue;
                }
            }
            self.demands[group] = Some(demand);
        }
    }

    /// A demand is overdue. After a known defect it is dropped, so that the rest of the run is still checked.
    fn fail(&mut self, cluster: &mut Cluster<'_>, group: usize, Demand { wish, since, .. }: Demand) {
        let (majority, place) = match self.scope {
            Scope::Healthy => ("healthy majority", String::new()),
            Scope::FullDisks => ("running majority", " on full disks".into()),
            Scope::At(node) => ("healthy majority", format!(" at n{}", node + 1)),
        };
        let what =
            format!("it has had a {majority} since {} ms, and no {wish:?} is done{place}", since / 1_000);
        let failure = Breach::new(FailureKind::Liveness, "availability", what);
        let Some(name) = known::defect(cluster, group, wish, self.scope) else {
            return cluster.judge.groups[group].fail(&mut cluster.env, failure);
        };
        cluster.env.record(group, None, || What::Note { about: "known defect", detail: name.into() });
        self.demands[group] = None;
        self.defect.get_or_insert((name, group, failure));
    }

    /// Returns false if all clients of the group are busy.
    pub(crate) fn ask(
        &mut self,
        cluster: &mut Cluster<'_>,
        group: usize,
        node: usize,
        wish: Wish,
        padding: u64,
    ) -> bool {
        let (now, operation) = (cluster.env.now(), *self.operations.entry(group).or_default());
        self.requests += 1;
        let number = self.requests;
        cluster.env.running = (Some(group), None);
        let draw = &mut Draw::new(cluster.env.world.dice.roll(), "operation", 0).at(now);
        let Some(mut request) = cluster.service.ask(draw, group, number, wish) else { return false };
        self.operations.insert(group, operation + 1);
        self.open.insert(number, Open { group, wish, asked: now, operation });
        if cluster.env.is_tracing() {
            let (client, asks) = cluster.service.words(group, number, None);
            let called = || What::Called { client, operation, key: None, asks: asks.clone() };
            cluster.env.record(group, None, called);
            cluster.env.record(group, node, || What::Requested { client, asks });
        }
        let record = &mut cluster.judge.groups[group];
        if let Request::Command(bytes) = &mut request {
            bytes.resize(bytes.len() + padding as usize, b'.');
            record.requests.insert(xxh3_64(bytes), number);
            record.settled.command(number, node);
        } else {
            record.settled.read(number, node);
        }
        if cluster.uses_services() && cluster.env.world.dice.one_in(2) {
            calls::request(cluster, group, node, number, request);
            return true;
        }
        let (id, is_query) = (cluster.judge.groups[group].id, matches!(request, Request::Query(_)));
        let mut in_session = None;
        if let Request::Command(bytes) = &request
            && cluster.setup.has_sessions
            && cluster.env.world.dice.one_in(2)
        {
            in_session = self.sessions.begin(cluster, group, node, number, bytes);
        }
        let ticket = cluster.call(node, |groups, now| match request {
            Request::Command(bytes) => groups.propose(now, id, in_session, &bytes.into()),
            Request::Query(query) => groups.query(now, id, SendWrapper::new(query)),
        });
        let (Some(Ok(ticket)), record) = (ticket, &mut cluster.judge.groups[group]) else {
            self.sessions.end(cluster, group, number, Ended::Refused);
            self.end(cluster, number, Ended::Refused);
            return true;
        };

        record.ticket_given(&mut cluster.env, node, ticket, number);
        if is_query {
            record.oracles.read_asked(node, ticket);
        }
        true
    }

    pub(crate) fn take_replies(&mut self, cluster: &mut Cluster<'_>) {
        for (number, how) in
            std::mem::take(&mut cluster.replies).into_iter().filter(|(number, _)| *number != OPENING)
        {
            if let Some(how) = self.sessions.end(cluster, self.open[&number].group, number, how) {
                self.end(cluster, number, how);
            }
        }
    }

    fn end(&mut self, cluster: &mut Cluster<'_>, number: u64, how: Ended) {
        let Open { group, wish, asked, operation } =
            self.open.remove(&number).expect("each request ends once");
        let outcome = match how {
            Ended::Response(_) | Ended::Answer(_) => OperationEnd::Ok,
            Ended::Refused => OperationEnd::Failed,
            Ended::Unknown => OperationEnd::Unknown,
        };
        cluster.env.world.log.count_operation(outcome);
        let settled = &mut cluster.judge.groups[group].settled;
        match how {
            Ended::Response(_) | Ended::Answer(_) => settled.answered(number),
            Ended::Refused => settled.refused(number),
            Ended::Unknown => settled.unknown(number),
        }
        let meets =
            |demand: &mut Demand| demand.wish == wish && demand.began <= asked && outcome == OperationEnd::Ok;
        if self.demands.get_mut(group).and_then(|demand| demand.take_if(meets)).is_some() {
            cluster.env.count("judged: a demand is met");
        }
        cluster.env.running = (Some(group), None);
        if cluster.env.is_tracing() {
            let (client, answer) = cluster.service.words(group, number, Some(&how));
            cluster.env.record(group, None, || What::Ended { client, operation, outcome, answer });
        }
        cluster.service.end(cluster.env.now(), group, number, how);
    }
}
