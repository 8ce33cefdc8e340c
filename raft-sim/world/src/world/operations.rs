//! The operations of an application's clients, from their calls to their ends.

use std::collections::BTreeMap;

use raft_node::{Ask, ClientId};

use super::{Answered, Application, Event, Failed, Wish, World};
use crate::draw::Draw;
use crate::trace::{OperationEnd, What};

#[derive(Default)]
pub(crate) struct Operations {
    /// By number: the node of each one that has not ended.
    open: BTreeMap<u64, usize>,
    pub(crate) begun: u64,
    /// The clients send their final operations.
    pub(crate) is_closing: bool,
}

impl Operations {
    pub(crate) fn open(&self) -> usize {
        self.open.len()
    }

    /// The open operations of a node.
    pub(crate) fn at(&self, node: usize) -> impl Iterator<Item = u64> {
        self.open.iter().filter(move |(_, at)| **at == node).map(|(id, _)| *id)
    }
}

impl<E: Event> World<E> {
    /// An idle client of the application begins an operation for a node, if there is such a client. Returns its number, and the call.
    pub(crate) fn begin_operation(
        &mut self,
        application: &mut dyn Application,
        node: usize,
        (seed, wish): (u64, Wish),
    ) -> Option<(u64, Ask)> {
        let (now, id) = (self.log.now, self.operations.begun);
        let mut ask = application.begin(&mut Draw::new(seed, "operation", 0).at(now), now, id, wish)?;
        // The final operations share one session, because many clients would evict each other from a small session table.
        if let (Ask::Command(client, _), true) = (&mut ask, self.operations.is_closing) {
            *client = ClientId(0);
        }
        self.operations.open.insert(id, node);
        self.operations.begun += 1;
        if self.log.trace.is_on() {
            let (client, asks) = application.describe(id);
            let called = What::Called { client, operation: id, key: application.key(id), asks: asks.clone() };
            self.log.record(None, &|| called.clone());
            self.log.record(Some(node), &|| What::Requested { client, asks: asks.clone() });
        }
        Some((id, ask))
    }

    pub(crate) fn end_operation(
        &mut self,
        application: &mut dyn Application,
        operation: u64,
        result: Result<Answered, Failed>,
    ) {
        self.operations.open.remove(&operation);
        // Clients may use the time as a stamp, so no two calls or returns share a moment.
        self.log.now += 1;
        let outcome = match result {
            Ok(_) => OperationEnd::Ok,
            Err(Failed::Refused) => OperationEnd::Failed,
            Err(Failed::Unknown) => OperationEnd::Unknown,
        };
        self.log.count_operation(outcome);
        let is_traced = self.log.trace.is_on();
        let client = if is_traced { application.describe(operation).0 } else { 0 };
        let answer = application.end(self.log.now, operation, result, is_traced);
        self.log.record(None, &|| What::Ended { client, operation, outcome, answer: answer.clone() });
    }

    /// A call has ended. Under the preset `lasting`, its caller may be the operator or a reader, and may try again.
    pub(crate) fn reply(
        &mut self,
        application: &mut dyn Application,
        id: u64,
        result: Result<Answered, Failed>,
    ) {
        match &mut self.notices {
            Some(notices) => notices.push_back(super::Notice::Replied(id, result)),
            None => self.end_operation(application, id, result),
        }
    }

    /// The process of a node has ended, so its callers never learn their outcomes.
    pub(crate) fn lose_operations(&mut self, application: &mut dyn Application, node: usize) {
        if self.notices.is_none() {
            for id in Vec::from_iter(self.operations.at(node)) {
                self.end_operation(application, id, Err(Failed::Unknown));
            }
        }
        application.crashed(node);
        self.notify(|| super::Notice::Ended(node));
    }
}
