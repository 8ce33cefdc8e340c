//! Commands in sessions. A client that gets no response sends its command again, to any node.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft_core::replica::SessionRequest;
use xxhash_rust::xxh3::xxh3_64;

use crate::cluster::Cluster;
use crate::service::Ended;

/// The number of all requests that open a session. They are in no history.
pub(super) const OPENING: u64 = 0;
const REPEATS_MAX: u32 = 3;

#[derive(Default)]
pub(super) struct Sessions {
    /// By group: the last sequence number.
    sequences: BTreeMap<usize, u64>,
    /// By group and request: each with how often it was repeated.
    open: BTreeMap<(usize, u64), (SessionRequest, Bytes, u32)>,
}

impl Sessions {
    /// Puts a command into the session of its group. If there is none yet, it asks for one.
    pub(super) fn begin(
        &mut self,
        cluster: &mut Cluster<'_>,
        group: usize,
        node: usize,
        number: u64,
        command: &[u8],
    ) -> Option<SessionRequest> {
        let record = &mut cluster.judge.groups[group];
        let Some(session) = record.session else {
            let id = record.id;
            let ticket = cluster.call(node, |groups, now| groups.open_session(now, id))?.ok()?;
            cluster.judge.groups[group].ticket_given(&mut cluster.env, node, ticket, OPENING);
            return None;
        };
        record.once.insert(xxh3_64(command), None);
        // A read at one node can't settle a command that is repeated at others.
        record.requests.remove(&xxh3_64(command));
        let sequence = *self.sequences.entry(group).and_modify(|last| *last += 1).or_insert(1);
        let oldest = self.open.range((group, 0)..(group + 1, 0)).next();
        let unanswered = oldest.map_or(sequence, |(_, it)| it.0.sequence);
        let request = SessionRequest { session, sequence, unanswered };
        self.open.insert((group, number), (request, Bytes::copy_from_slice(command), 0));
        Some(request)
    }

    /// How a request ends for its client, unless it is repeated. One response in four is lost on its way there.
    pub(super) fn end(
        &mut self,
        cluster: &mut Cluster<'_>,
        group: usize,
        number: u64,
        how: Ended,
    ) -> Option<Ended> {
        let Some((request, command, repeats)) = self.open.remove(&(group, number)) else { return Some(how) };
        let how = if repeats > 0 && matches!(how, Ended::Refused) { Ended::Unknown } else { how };
        let (id, dice) = (cluster.judge.groups[group].id, &mut cluster.env.world.dice);
        let is_unanswered =
            matches!(how, Ended::Unknown) || (matches!(how, Ended::Response(_)) && dice.one_in(4));
        let node = dice.place(cluster.machines.len());
        if is_unanswered
            && repeats < REPEATS_MAX
            && let Some(Ok(ticket)) =
                cluster.call(node, |groups, now| groups.propose(now, id, Some(request), &command))
        {
            cluster.env.count("requests: repeated in a session");
            cluster.judge.groups[group].ticket_given(&mut cluster.env, node, ticket, number);
            self.open.insert((group, number), (request, command, repeats + 1));
            return None;
        }
        Some(how)
    }
}
