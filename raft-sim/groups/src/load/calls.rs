//! The share of the load that goes through the `Services` of a node.

use std::rc::Rc;

use raft_core::replica::erased::{AnyCommand, AnyQuery};
use raft_core::{Index, Span};
use raft_node::{Ask, Bound, ClientId};
use send_wrapper::SendWrapper;
use xxhash_rust::xxh3::xxh3_64;

use crate::cluster::{Cluster, Purpose};
use crate::hosted::{Hosted, LastIndex};
use crate::plan::TIMEOUT;
use crate::service::Request;

/// The service repeats the request with this number until it has an outcome, or its time is over.
pub(super) fn request(cluster: &mut Cluster<'_>, group: usize, node: usize, number: u64, request: Request) {
    let ask = match request {
        Request::Command(bytes) => {
            cluster.judge.groups[group].once.insert(xxh3_64(&bytes), None);
            Ask::Command(ClientId(cluster.env.world.dice.below(2)), AnyCommand::new::<Hosted>(bytes.into()))
        }
        Request::Query(query) => Ask::Query(AnyQuery::new::<Hosted>(SendWrapper::new(query))),
    };
    cluster.begin_call(node, group, ask, Purpose::Request(number));
}

/// Begins a bounded read, a backup or a page of a feed. These are in no history.
pub(crate) fn read(cluster: &mut Cluster<'_>, group: usize, node: usize) {
    let status = cluster.replica(node, group).map(|replica| replica.raft().status());
    let (now, record, dice) = (cluster.env.now(), &cluster.judge.groups[group], &mut cluster.env.world.dice);
    let age = dice.pick(&[TIMEOUT / 10, 3 * TIMEOUT, 8 * TIMEOUT]);
    let (latest, older) = (record.applied_before(now), record.applied_before(now.saturating_sub(age)));
    let query = AnyQuery::new::<Hosted>(SendWrapper::new(Rc::new(LastIndex)));
    let (ask, purpose) = match dice.below(8) {
        0..3 => {
            let on_its_clock = Span(cluster.drift.local(node, age));
            (Ask::Read(query, Bound::Age(on_its_clock)), Purpose::Fresh(older))
        }
        3 if age < TIMEOUT => (Ask::Read(query, Bound::Index(latest)), Purpose::Fresh(latest)),
        3 => {
            // One of the writes that follow may get this index, while the read is under way.
            let ahead = Index(status.map_or(latest, |it| it.last.index.max(latest)).0 + 1);
            (Ask::Read(query, Bound::Index(ahead)), Purpose::Ahead(ahead))
        }
        4 => (Ask::LinearizableBackup, Purpose::Fresh(latest)),
        5 => (Ask::StaleBackup, Purpose::Fresh(status.map_or(Index(0), |it| it.commit.min(it.durable)))),
        _ => (Ask::Feed(older.next()), Purpose::Feed(older.next())),
    };
    cluster.begin_call(node, group, ask, purpose);
}
