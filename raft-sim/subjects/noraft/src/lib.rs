//! noraft as a subject: elections, replication and changes of members. The rustdoc of `raft_sim::subject` lists the steps of an adapter.
//!
//! noraft leaves timers, storage, encoding and the bytes of commands to its host. Queries go through the log like commands.

use std::collections::{BTreeMap, BTreeSet};
use std::error::Error;

use noraft::{
    Action, ClusterConfig, Log, LogEntries, LogEntry, LogIndex, LogPosition, Message, Node, NodeId, Term,
};
use raft_sim::Hunt;
use raft_sim::subject::{Capabilities, Fact, Io, Reply, Request, Store, Subject, Wal};
use raft_sim::trace::Facts;
use raft_sim::trace::Role;
use serde::{Deserialize, Serialize};

/// The most entries in one message.
const APPEND_MAX: usize = 64;

/// The hunt for noraft. Without `removes_voters`, the host only adds voters, whatever the operator asks for.
pub fn hunt(removes_voters: bool) -> Hunt<'static> {
    let names = ["RequestVote", "VoteAnswer", "Append", "AppendReply"];
    let capabilities = Capabilities::default().changes_members().messages(&names);
    Hunt::new(capabilities, move |io| Host::start(io, removes_voters))
}

/// A term and an index.
type Place = (u64, u64);

/// An entry, with the bytes that noraft does not keep.
#[derive(Clone, Serialize, Deserialize)]
enum Entry {
    Term(u64),
    Members { voters: Vec<u64>, new_voters: Vec<u64>, non_voters: Vec<u64> },
    Command(Vec<u8>),
    Query(Vec<u8>),
}

/// What a datagram says, after its sender and its term.
#[derive(Serialize, Deserialize)]
enum Body {
    RequestVote(Place),
    VoteAnswer(bool),
    Append { previous: Place, entries: Vec<Entry>, commit: u64 },
    AppendReply(Place),
}

/// A record on the disk: the term, the vote, and the entries that replace all after a place.
type Record = (u64, Option<u64>, Place, Vec<Entry>);

struct Host {
    node: Node,
    wal: Wal,
    store: Store,
    applied: u64,
    /// A term and an index name one entry in the whole cluster, so nothing here is ever wrong.
    entries: BTreeMap<Place, Entry>,
    /// The requests that this process has proposed.
    requests: BTreeMap<Place, u64>,
    /// When it last heard its leader.
    heard: Option<u64>,
    removes_voters: bool,
}

impl Host {
    fn start(io: &mut Io<'_>, removes_voters: bool) -> Result<Host, Box<dyn Error>> {
        let (wal, records) = Wal::open(io)?;
        let id = NodeId::new(io.id());
        let (entries, requests) = Default::default();
        let store = Store::default();
        let mut host = Host {
            node: Node::start(id),
            wal,
            store,
            applied: 0,
            entries,
            requests,
            heard: None,
            removes_voters,
        };
        let (mut term, mut vote, mut log) = (0, None, LogEntries::new(LogPosition::ZERO));
        for record in &records {
            let (previous, entries);
            (term, vote, previous, entries) = postcard::from_bytes::<Record>(record)?;
            if !entries.is_empty() && !log.append_suffix(&host.learn(previous, entries)) {
                return Err("a record does not fit the log".into());
            }
        }
        io.report(Fact::Recovered { term, vote, last: log.last_position().index.get() });
        host.report_entries(io, &log);
        if !records.is_empty() {
            host.node = Node::restart(
                id,
                Term::new(term),
                vote.map(NodeId::new),
                Log::new(ClusterConfig::new(), log),
            );
        } else if io.id() == 1 {
            host.node.create_cluster(&Vec::from_iter(io.founders().into_iter().map(NodeId::new)));
        }
        host.drain(io);
        Ok(host)
    }

    /// Does what the node asks for: one write for all that must be durable, then the messages, then the committed entries.
    fn drain(&mut self, io: &mut Io<'_>) {
        let actions: Vec<Action> = self.node.actions_mut().collect();
        let (role, term) = (self.node.role(), self.node.current_term().get());
        let (mut must_save, mut suffix) = (false, LogEntries::new(LogPosition::ZERO));
        for action in &actions {
            match action {
                Action::SaveCurrentTerm | Action::SaveVotedFor => must_save = true,
                Action::AppendLogEntries(entries) => (must_save, suffix) = (true, entries.clone()),
                _ => {}
            }
        }
        if must_save {
            let vote = self.node.voted_for().map(NodeId::get);
            let record: Record = (term, vote, place(suffix.prev_position()), self.entries_of(&suffix));
            if io.perform(&self.wal.append(&encode(&record))).is_err() {
                io.exit();
            }
        }
        let role = match role {
            noraft::Role::Follower => Role::Follower,
            noraft::Role::Candidate => Role::Candidate,
            noraft::Role::Leader => Role::Leader,
        };
        io.report(Fact::Role { role, term });
        self.report_entries(io, &suffix);
        for action in actions {
            match action {
                Action::SetElectionTimeout => {
                    let timeout = io.election_timeout();
                    let span =
                        if role == Role::Leader { timeout / 4 } else { timeout + io.random() % timeout };
                    io.set_timer(io.now() + span);
                }
                Action::SendMessage(to, message) => self.send(io, to, &message),
                Action::BroadcastMessage(message) => {
                    self.node.peers().for_each(|to| self.send(io, to, &message))
                }
                _ => {}
            }
        }
        self.apply(io);
    }

    fn apply(&mut self, io: &mut Io<'_>) {
        io.report(Fact::Committed { through: self.node.commit_index().get() });
        while self.applied < self.node.commit_index().get() {
            self.applied += 1;
            let (index, log) = (self.applied, self.node.log().entries());
            let term = log.get_term(LogIndex::new(index)).expect("a committed entry is in the log").get();
            io.report(Fact::Applied { index, content: &term.to_le_bytes() });
            let response = match self.entries.get(&(term, index)) {
                Some(Entry::Command(bytes)) => self.store.apply(index, bytes),
                Some(Entry::Query(bytes)) => self.store.query(bytes),
                _ => continue,
            };
            if let Some(id) = self.requests.remove(&(term, index)) {
                io.reply(id, Reply::Done(response));
            }
        }
        let ClusterConfig { voters, new_voters, non_voters } = self.node.config();
        let (voters, outgoing) =
            if new_voters.is_empty() { (voters, new_voters) } else { (new_voters, voters) };
        io.report(Fact::Members {
            voters: &ids(voters),
            outgoing: &ids(outgoing),
            learners: &ids(non_voters),
        });
    }

    fn send(&self, io: &mut Io<'_>, to: NodeId, message: &Message) {
        let (to, term) = (to.get(), message.term().get());
        let mut about = Facts { term: Some(term), ..Facts::default() };
        let (name, body) = match message {
            Message::RequestVoteCall { last_position, .. } => {
                io.report(Fact::Voted { term, candidate: io.id() });
                (about.index_term, about.index) = Some(place(*last_position)).unzip();
                ("RequestVote", Body::RequestVote(place(*last_position)))
            }
            Message::RequestVoteReply { vote_granted, .. } => {
                if *vote_granted {
                    io.report(Fact::Voted { term, candidate: to });
                }
                about.yes = Some(*vote_granted);
                ("VoteAnswer", Body::VoteAnswer(*vote_granted))
            }
            Message::AppendEntriesCall { commit_index, entries, .. } => {
                let (mut first, commit) = (entries.clone(), commit_index.get());
                first.truncate(APPEND_MAX);
                let (previous, entries) = (place(first.prev_position()), self.entries_of(&first));
                (about.index_term, about.index) = Some(previous).unzip();
                (about.count, about.commit) = (Some(entries.len() as u64), Some(commit));
                ("Append", Body::Append { previous, entries, commit })
            }
            Message::AppendEntriesReply { last_position, .. } => {
                (about.index_term, about.index) = Some(place(*last_position)).unzip();
                // An end of another term may still conflict with the leader's log.
                if last_position.term.get() == term {
                    io.report(Fact::Acknowledged { term, through: last_position.index.get() });
                }
                ("AppendReply", Body::AppendReply(place(*last_position)))
            }
        };
        io.send(to, &encode(&(io.id(), term, body)), Facts { name, ..about });
    }

    /// Our entries as those of noraft. Their bytes stay here.
    fn learn(&mut self, previous: Place, entries: Vec<Entry>) -> LogEntries {
        let mut log = LogEntries::new(position(previous));
        for entry in entries {
            log.push(match &entry {
                Entry::Term(term) => LogEntry::Term(Term::new(*term)),
                Entry::Members { voters, new_voters, non_voters } => LogEntry::ClusterConfig(ClusterConfig {
                    voters: nodes(voters),
                    new_voters: nodes(new_voters),
                    non_voters: nodes(non_voters),
                }),
                Entry::Command(_) | Entry::Query(_) => LogEntry::Command,
            });
            self.entries.insert(place(log.last_position()), entry);
        }
        log
    }

    /// The entries of noraft as ours.
    fn entries_of(&self, log: &LogEntries) -> Vec<Entry> {
        let ours = |(position, entry)| match entry {
            LogEntry::Term(term) => Entry::Term(term.get()),
            LogEntry::ClusterConfig(ClusterConfig { voters, new_voters, non_voters }) => Entry::Members {
                voters: ids(&voters),
                new_voters: ids(&new_voters),
                non_voters: ids(&non_voters),
            },
            LogEntry::Command => self.entries[&place(position)].clone(),
        };
        log.iter_with_positions().map(ours).collect()
    }

    fn report_entries(&self, io: &mut Io<'_>, log: &LogEntries) {
        for ((position, _), entry) in log.iter_with_positions().zip(self.entries_of(log)) {
            let (term, index) = place(position);
            io.report(Fact::Appended { index, term, content: &encode(&entry) });
        }
    }

    fn propose(&mut self, io: &mut Io<'_>, id: u64, entry: Entry) {
        let position = self.node.propose_command();
        if position.is_invalid() {
            return io.reply(id, Reply::Refused);
        }
        self.entries.insert(place(position), entry);
        self.requests.insert(place(position), id);
    }

    /// The voters come first: a node can't leave them and learn in one change.
    fn change_members(&mut self, voters: BTreeSet<NodeId>, learners: BTreeSet<NodeId>) {
        let present = self.node.config().clone();
        let voters = if self.removes_voters { voters } else { &voters | &present.voters };
        self.node.propose_config(if voters == present.voters {
            ClusterConfig { non_voters: learners, ..present }
        } else {
            ClusterConfig { non_voters: &present.non_voters - &voters, new_voters: voters, ..present }
        });
    }
}

impl Subject for Host {
    fn handle_datagram(&mut self, io: &mut Io<'_>, bytes: &[u8]) {
        let (from, term, body) = postcard::from_bytes(bytes).expect("no datagram is damaged");
        let (from, term) = (NodeId::new(from), Term::new(term));
        let message = match body {
            Body::RequestVote(last) => Message::RequestVoteCall { from, term, last_position: position(last) },
            Body::VoteAnswer(vote_granted) => Message::RequestVoteReply { from, term, vote_granted },
            Body::AppendReply(last) => {
                Message::AppendEntriesReply { from, term, last_position: position(last) }
            }
            Body::Append { previous, entries, commit } => {
                self.heard = if term >= self.node.current_term() { Some(io.now()) } else { self.heard };
                let (entries, commit_index) = (self.learn(previous, entries), LogIndex::new(commit));
                Message::AppendEntriesCall { from, term, commit_index, entries }
            }
        };
        // A node that hears its leader ignores candidates (thesis §4.2.3).
        let is_led = self.heard.is_some_and(|at| io.now() - at < io.election_timeout());
        if !(is_led && self.node.could_be_disruptive_request_vote(&message)) {
            self.node.handle_message(&message).expect("no correct peer sends this");
            self.drain(io);
        }
    }

    fn handle_timer(&mut self, io: &mut Io<'_>) {
        self.node.handle_election_timeout();
        self.drain(io);
    }

    fn handle_request(&mut self, io: &mut Io<'_>, request: Request) {
        match request {
            Request::Command { id, bytes } => self.propose(io, id, Entry::Command(bytes)),
            Request::Query { id, bytes } => self.propose(io, id, Entry::Query(bytes)),
            Request::Members { voters, learners } => self.change_members(nodes(&voters), nodes(&learners)),
            _ => {}
        }
        self.drain(io);
    }
}

fn place(position: LogPosition) -> Place {
    (position.term.get(), position.index.get())
}

fn position((term, index): Place) -> LogPosition {
    LogPosition::new(Term::new(term), LogIndex::new(index))
}

fn ids(nodes: &BTreeSet<NodeId>) -> Vec<u64> {
    nodes.iter().map(|node| node.get()).collect()
}

fn nodes(ids: &[u64]) -> BTreeSet<NodeId> {
    ids.iter().map(|id| NodeId::new(*id)).collect()
}

fn encode(value: &impl Serialize) -> Vec<u8> {
    postcard::to_stdvec(value).expect("plain data can be encoded")
}
