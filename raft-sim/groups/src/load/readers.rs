//! The calls of a service that are in no history: bounded reads, feeds and backups.

use std::rc::Rc;

use raft_core::replica::erased::AnyQuery;
use raft_core::{Index, Span};
use raft_node::{Ask, Bound};
use send_wrapper::SendWrapper;

use crate::cluster::{Cluster, Purpose};
use crate::hosted::{Hosted, LastIndex};
use crate::plan::{TIMEOUT, TRUE_RATE};

/// Begins one such call.
pub(crate) fn read(cluster: &mut Cluster<'_>, group: usize, node: usize) {
    let standing = cluster.replica(node, group).map(|replica| replica.raft().standing());
    let (record, dice, now) = (&cluster.judge.groups[group], &mut cluster.env.dice, cluster.env.now);
    let age = dice.pick(&[TIMEOUT / 10, TIMEOUT, 30 * TIMEOUT]);
    let (latest, older) = (record.applied_before(now), record.applied_before(now.saturating_sub(age)));
    let query = AnyQuery::new::<Hosted>(SendWrapper::new(Rc::new(LastIndex)));
    let (ask, purpose) = match dice.below(8) {
        0..3 => {
            let on_its_clock = Span(age * cluster.plan.clock_rates[node] / TRUE_RATE);
            (Ask::Read(query, Bound::Age(on_its_clock)), Purpose::Fresh(older))
        }
        3 => (Ask::Read(query, Bound::Index(latest)), Purpose::Fresh(latest)),
        4 => (Ask::LinearizableBackup, Purpose::Fresh(latest)),
        5 => (Ask::StaleBackup, Purpose::Fresh(standing.map_or(Index(0), |it| it.commit.min(it.durable)))),
        _ => (Ask::Feed(older.next()), Purpose::Feed(older.next())),
    };
    cluster.begin_call(node, group, ask, purpose);
}
