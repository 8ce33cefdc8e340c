//! noraft 0.7, in its best mode, with the host that it needs.
//!
//! Its log has positions, but no commands, and it has no timers. So the host stores the commands, adds them to appends, limits the
//! size of an append, finds what is to be applied, and counts ticks.
//!
//! This host is measured together with noraft. All proposals of a round become one append of at most 64 KiB, and all followers share one
//! copy of its commands. The rows for ticks measure this host alone. An election is one round of messages shorter than ours, because noraft
//! has no pre-vote. It also has no check-quorum or flow control, and does not track which writes are durable.

use std::collections::VecDeque;
use std::rc::Rc;

use bytes::Bytes;
use noraft::{Action, ClusterConfig, Log, LogEntries, LogIndex, LogPosition, Message, NodeId, Term};

use crate::cluster::Node;
use crate::{APPEND_BYTES_MAX, COMPACT_EVERY};

/// What an entry counts for in an append, beside its command: as much as in raft-core.
const ENTRY_OVERHEAD_BYTES: u64 = 32;

pub struct Noraft {
    node: noraft::Node,
    /// One for each entry after the node's snapshot; empty for an entry that is no command.
    commands: VecDeque<Bytes>,
    heartbeat_ticks: u64,
    election_ticks: u64,
    ticks_left: u64,
    applied: u64,
    applied_index: u64,
}

/// A message, and the commands of its entries if it has any. All followers share one copy of them.
#[derive(Clone)]
pub struct Parcel {
    message: Message,
    commands: Option<Rc<[Bytes]>>,
}

impl Node for Noraft {
    type Message = Parcel;

    const NAME: &'static str = "noraft";

    fn group(size: usize, heartbeat_ticks: u64, election_ticks: u64) -> Vec<Noraft> {
        let mut founding = ClusterConfig::new();
        founding.voters.extend((0..size as u64).map(NodeId::new));
        let start = |id: &NodeId| {
            let log = Log::new(founding.clone(), LogEntries::new(LogPosition::ZERO));
            Noraft {
                node: noraft::Node::restart(*id, Term::ZERO, None, log),
                commands: VecDeque::new(),
                heartbeat_ticks,
                election_ticks,
                ticks_left: election_ticks,
                applied: 0,
                applied_index: 0,
            }
        };
        founding.voters.iter().map(start).collect()
    }

    fn campaign(group: &mut [Noraft]) {
        group[0].node.handle_election_timeout();
    }

    fn tick(&mut self) {
        self.ticks_left -= 1;
        if self.ticks_left == 0 {
            self.node.handle_election_timeout();
            self.restart_timer();
        }
    }

    fn propose(&mut self, command: &Bytes) {
        assert!(!self.node.propose_command().is_invalid(), "the leader accepts");
        self.commands.push_back(command.clone());
    }

    fn handle(&mut self, Parcel { message, commands }: Parcel) {
        let stored = self.node.log().last_position();
        self.node.handle_message(&message).expect("peers are honest");
        if let (Message::AppendEntriesCall { entries, .. }, Some(commands)) = (&message, commands) {
            assert_eq!(entries.prev_position(), stored, "no append is lost or sent twice");
            self.commands.extend(commands.iter().cloned());
        }
    }

    fn drain(&mut self, send: &mut impl FnMut(usize, Parcel)) {
        // `is_empty` is cheaper than a `next` that finds nothing.
        while !self.node.actions().is_empty()
            && let Some(action) = self.node.actions_mut().next()
        {
            match action {
                Action::SetElectionTimeout => self.restart_timer(),
                // The disk is absent, as on the other side.
                Action::SaveCurrentTerm | Action::SaveVotedFor => {}
                // The commands are there. Only a leader's first entry, which noraft makes itself, still needs its place.
                Action::AppendLogEntries(entries) => {
                    self.commands.resize(self.place_after(entries.last_position().index.get()), Bytes::new());
                }
                Action::BroadcastMessage(message) => self.pack(message, |parcel| {
                    self.node.peers().for_each(|to| send(to.get() as usize, parcel.clone()));
                }),
                Action::SendMessage(to, message) => {
                    self.pack(message, |parcel| send(to.get() as usize, parcel))
                }
                Action::InstallSnapshot(_) => panic!("nobody is that far behind"),
            }
        }
        if self.node.commit_index().get() > self.applied_index {
            self.apply();
            self.compact();
        }
    }

    fn applied(&self) -> u64 {
        self.applied
    }

    fn is_leader(&self) -> bool {
        self.node.role().is_leader()
    }

    fn needs_ticks(&self) -> bool {
        true
    }
}

impl Noraft {
    fn restart_timer(&mut self) {
        self.ticks_left = if self.is_leader() { self.heartbeat_ticks } else { self.election_ticks };
    }

    /// Where in `commands` the entry after this index is.
    fn place_after(&self, index: u64) -> usize {
        (index - self.node.log().snapshot_position().index.get()) as usize
    }

    /// Adds the commands to a message. An append above [`APPEND_BYTES_MAX`] becomes several.
    fn pack(&self, mut message: Message, mut send: impl FnMut(Parcel)) {
        while let Message::AppendEntriesCall { from, term, commit_index, entries } = &message
            && !entries.is_empty()
        {
            let first = self.place_after(entries.prev_position().index.get());
            let mut bytes = 0;
            let fits = |command: &&Bytes| {
                bytes += command.len() as u64 + ENTRY_OVERHEAD_BYTES;
                bytes <= APPEND_BYTES_MAX
            };
            let count = self.commands.range(first..first + entries.len()).take_while(fits).count().max(1);
            let commands = Some(self.commands.range(first..first + count).cloned().collect());
            if count == entries.len() {
                return send(Parcel { message, commands });
            }
            let mut entries = entries.clone();
            entries.truncate(count);
            let part =
                Message::AppendEntriesCall { from: *from, term: *term, commit_index: *commit_index, entries };
            send(Parcel { message: part, commands });
            message.strip_append_entries_prefix(count);
        }
        send(Parcel { message, commands: None });
    }

    fn apply(&mut self) {
        let commit = self.node.commit_index().get();
        let committed = self.commands.range(self.place_after(self.applied_index)..self.place_after(commit));
        self.applied += committed.filter(|command| !command.is_empty()).count() as u64;
        self.applied_index = commit;
    }

    /// Every [`COMPACT_EVERY`] entries, all but the last as many go.
    fn compact(&mut self) {
        if (self.place_after(self.applied_index) as u64) < 2 * COMPACT_EVERY {
            return;
        }
        let last = self.applied_index - COMPACT_EVERY;
        self.commands.drain(..self.place_after(last));
        let found = self.node.log().get_position_and_config(LogIndex::new(last));
        let (position, configuration) = found.expect("what is applied is in the log");
        assert!(self.node.handle_snapshot_installed(position, configuration.clone()), "it is committed");
    }
}
