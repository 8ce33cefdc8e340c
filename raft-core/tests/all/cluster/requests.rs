//! Requests to the replicas of the test cluster, and access to their states.

use std::assert_matches;

use raft_core::message::{Envelope, Message};
use raft_core::replica::recording::Recorder;
use raft_core::replica::{Applier, Outcome, OutcomeOf, SessionId, SessionRequest, Ticket};
use raft_core::{Boot, Identity, Violation};

use super::{Cluster, Command, Counter, identity, is_forward, member};

/// Requests that return at once.
impl Cluster {
    pub(crate) fn propose(&mut self, id: u64, command: Command) -> Ticket {
        let now = self.now;
        self.at(id).propose(now, None, command)
    }

    pub(crate) fn add(&mut self, id: u64, by: u64) -> Ticket {
        self.propose(id, Command::Add(by))
    }

    pub(crate) fn add_in_session(
        &mut self,
        id: u64,
        (session, sequence): (SessionId, u64),
        by: u64,
    ) -> Ticket {
        let now = self.now;
        self.at(id).propose(now, Some(SessionRequest { session, sequence, unanswered: 1 }), Command::Add(by))
    }

    /// Proposes a command, and settles the cluster.
    pub(crate) fn submit(&mut self, id: u64, command: Command) -> Ticket {
        let ticket = self.propose(id, command);
        self.settle();
        ticket
    }

    pub(crate) fn query(&mut self, id: u64) -> Ticket {
        let now = self.now;
        self.at(id).query(now, ())
    }

    pub(crate) fn reply(&self, id: u64, ticket: Ticket) -> Option<OutcomeOf<Counter>> {
        self.processes[&id].replies.get(&ticket).cloned()
    }

    /// The sum that a query has returned, if it has ended. The query must not fail.
    pub(crate) fn answer(&self, id: u64, ticket: Ticket) -> Option<u64> {
        self.reply(id, ticket).map(|outcome| match outcome {
            Outcome::Answer(sum, _) => sum,
            other => panic!("the query ends in {other:?}"),
        })
    }

    /// Gives server 1 a message in the name of another server, and settles the cluster.
    pub(crate) fn receive_from(&mut self, from: u64, message: Message) -> Result<(), Violation> {
        let (Identity { cluster, epoch, member: from }, now) = (identity(from), self.now);
        let to_boot = if message.is_answer() { self.at(1).raft().boot() } else { Boot(0) };
        let envelope = Envelope { cluster, epoch, from, from_boot: Boot(1), to: member(1), to_boot, message };
        let result = self.at(1).handle_message(now, envelope);
        self.settle();
        result
    }
}

/// Requests that let time pass until they end.
impl Cluster {
    /// Waits for a reply, and removes it.
    #[track_caller]
    pub(crate) fn outcome(&mut self, id: u64, ticket: Ticket) -> OutcomeOf<Counter> {
        self.run_until(|cluster| cluster.processes[&id].replies.contains_key(&ticket));
        self.process(id).replies.remove(&ticket).unwrap()
    }

    #[track_caller]
    pub(crate) fn await_done(&mut self, id: u64, ticket: Ticket) {
        assert_matches!(self.outcome(id, ticket), Outcome::Done(_), "at server {id}");
    }

    /// An addition, which must succeed.
    #[track_caller]
    pub(crate) fn write(&mut self, id: u64, by: u64) {
        let ticket = self.add(id, by);
        self.await_done(id, ticket);
    }

    /// A linearizable read, which must succeed. Returns the additions in the order of the log.
    #[track_caller]
    pub(crate) fn read(&mut self, id: u64) -> Vec<u64> {
        let ticket = self.query(id);
        self.run_until(|cluster| cluster.reply(id, ticket).is_some());
        let additions = self.state(id).additions();
        assert_eq!(self.answer(id, ticket), Some(additions.iter().sum()));
        additions
    }

    pub(crate) fn open_session(&mut self, id: u64) -> SessionId {
        let now = self.now;
        let ticket = self.at(id).open_session(now);
        match self.outcome(id, ticket) {
            Outcome::Opened(session) => session,
            other => panic!("no session: {other:?}"),
        }
    }
}

/// Replicas and their states.
impl Cluster {
    pub(crate) fn at(&mut self, id: u64) -> &mut Recorder<Counter> {
        &mut self.process(id).replica
    }

    pub(crate) fn state(&self, id: u64) -> &Counter {
        let process = &self.processes[&id];
        process.applier.as_ref().map_or_else(|| process.replica.state(), Applier::state)
    }

    /// For a test that corrupts the memory of a server.
    pub(crate) fn state_mut(&mut self, id: u64) -> &mut Counter {
        self.hosts.skips_replay = true;
        let process = self.process(id);
        process.applier.as_mut().map_or_else(|| process.replica.state_mut(), Applier::state_mut)
    }

    /// Describes the unfinished work of an applier.
    pub(crate) fn work(&self, id: u64) -> Option<String> {
        self.processes[&id].work.as_ref().map(|work| format!("{work:?}"))
    }

    pub(crate) fn forwards(&self) -> Vec<&Envelope> {
        self.hosts.sent.iter().filter(|envelope| is_forward(envelope)).collect()
    }

    /// All replicas have the same index, state and sessions, and none has stopped or reported a divergence.
    #[track_caller]
    pub(crate) fn assert_converged(&self) {
        let mut seen = self.processes.iter().map(|(id, process)| {
            assert_eq!(process.replica.stopped(), None);
            let sessions =
                process.applier.as_ref().map_or_else(|| process.replica.sessions(), Applier::sessions);
            (process.replica.applied(), self.state(*id), sessions)
        });
        let first = seen.next().unwrap();
        assert!(seen.all(|other| other == first));
        assert_eq!(self.hosts.divergence_reports, []);
    }
}
