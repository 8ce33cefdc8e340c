//! What a follower writes in its life: entries of several leaders, truncations, votes, restarts; snapshots of its own
//! and of a leader, whole ones and parts; several writes in one batch or in many, over several segments.

use bytes::Bytes;
use raft_core::journal::{Files, initialise};
use raft_core::message::{Append, Envelope, Message, RequestVote};
use raft_core::{
    Action, Boot, ClusterId, Config, Configuration, Entries, Entry, Epoch, Identity, Incarnation, Index,
    Instant, LogId, Member, NodeId, Payload, Raft, Round, Span, Term,
};

use super::super::disk::{Model, perform_all};
use super::super::storage::Storage;
use super::CONFIG;
use super::snapshots::{SnapshotCounts, Transfer};

/// Steps of a history.
pub(super) const STEPS: usize = 16;
/// Bytes of a step: what, and three numbers.
pub(super) const STEP_BYTES: usize = 4;
/// Between two steps.
const STEP_MICROS: u64 = 10_000;

/// A directory and what is in it.
pub(super) struct History {
    pub(super) storage: Storage,
    /// The disk after each batch.
    pub(super) past: Vec<Model>,
    pub(super) raft: Raft,
    pub(super) now: Instant,
    /// A snapshot that its leaders are sending.
    pub(super) transfer: Option<Transfer>,
    pub(super) counts: SnapshotCounts,
}

const fn member(id: u64) -> Member {
    Member { id: NodeId(id), incarnation: Incarnation(7) }
}

const IDENTITY: Identity = Identity { cluster: ClusterId(1), epoch: Epoch(0), member: member(1) };

impl History {
    pub(super) fn make(steps: &[u8]) -> History {
        let mut files = Files::new();
        perform_all(&mut files, &initialise(IDENTITY, &Configuration::of_voters([1, 2, 3].map(member))));
        let (storage, raft) = start(files, Instant(0));
        let mut history = History {
            // The expected state must not come from the recovery that is being tested.
            storage: Storage { model: Model::default(), ..storage },
            past: vec![Model::default()],
            raft,
            now: Instant(0),
            transfer: None,
            counts: SnapshotCounts::default(),
        };
        history.poll();
        for (number, &[what, a, b, c]) in (1..).zip(steps.as_chunks::<STEP_BYTES>().0) {
            history.now = Instant(number * STEP_MICROS);
            history.step(Round(number), what, [a, b, c]);
            // Others gather, to be one batch.
            if what % 16 != 0 && what >> 6 != 3 {
                history.sync();
            }
        }
        history
    }

    fn step(&mut self, round: Round, what: u8, [a, b, c]: [u8; 3]) {
        match what % 16 {
            1..=4 => self.receive(append(&self.raft, round, a, b, c)),
            5 => self.receive(Message::RequestVote(RequestVote {
                term: self.raft.term().next(),
                last: LogId { term: self.raft.term().next(), index: Index(u64::from(a)) },
                transfer: true,
            })),
            6 => {
                self.sync();
                // The model stays, because it must not learn from a recovery what the disk should hold.
                let (storage, raft) = start(std::mem::take(&mut self.storage.files), self.now);
                self.storage = Storage { model: std::mem::take(&mut self.storage.model), ..storage };
                self.raft = raft;
                self.begin_transfer_anew();
                self.poll();
            }
            7 => self.storage.journal.seal(),
            8 => {
                self.commit(round, a);
                self.compact(b, c);
            }
            // The process ends while it writes a snapshot of its own.
            9 => {
                self.commit(round, a);
                self.compact_in_part(b, c);
            }
            10 => self.begin_transfer(round, a, b, c),
            11 => self.take_piece(round, 1 + 64 * usize::from(b)),
            12 => self.take_piece(round, usize::MAX),
            13 => self.commit(round, a),
            _ => {}
        }
    }

    /// A message of a leader, or of a candidate: one a term, so that none is refused.
    pub(super) fn receive(&mut self, message: Message) {
        let from = member(2 + message.term().0 % 2);
        let envelope = Envelope {
            cluster: IDENTITY.cluster,
            epoch: IDENTITY.epoch,
            from,
            from_boot: Boot(1),
            to: IDENTITY.member,
            to_boot: Boot(0),
            message,
        };
        self.raft.handle_message(self.now, envelope).expect("an honest message");
        self.poll();
    }

    /// Writes gather; what is to be applied is applied at once.
    pub(super) fn poll(&mut self) {
        while let Some(action) = self.raft.poll_action() {
            match action {
                Action::Persist(persist) => self.storage.submit(persist),
                Action::Receive(chunk) => {
                    self.storage.journal.receive(&chunk);
                    self.storage.write_pieces(&mut self.raft, self.now);
                }
                Action::Apply(_) | Action::Restore(_) => {
                    self.raft.handle_applied(self.raft.status().applying);
                }
                Action::Send(_)
                | Action::Load(_)
                | Action::ReadReady(..)
                | Action::ReadFailed(..)
                | Action::Lost(_)
                | Action::Unknown(_)
                | Action::ChangeEnded(..)
                | Action::RoleChanged(_) => {}
            }
        }
    }

    /// Performs all batches, and tells the core.
    pub(super) fn sync(&mut self) {
        while let Some(batch) = self.storage.journal.poll_batch() {
            perform_all(&mut self.storage.files, &batch.ops);
            let Some((done, writes)) = self.storage.finish_batch() else { continue };
            for write in writes {
                self.counts.installed += u32::from(write.install.is_some());
                self.counts.taken += u32::from(write.discard_through.is_some());
            }
            self.past.push(self.storage.model.clone());
            self.raft.handle_durable(self.now, done);
            self.poll();
        }
    }

    /// The leader of the present term says that all but the last entries are committed.
    fn commit(&mut self, round: Round, but: u8) {
        let (term, previous) = (self.raft.term(), self.raft.status().last);
        if term > Term(0) {
            let commit = Index(previous.index.0.saturating_sub(u64::from(but % 4)));
            let append = Append { term, round, previous, entries: Entries::default(), commit };
            self.receive(Message::Append(append));
        }
        self.sync();
    }
}

fn start(files: Files, now: Instant) -> (Storage, Raft) {
    let (storage, restored) = Storage::open(CONFIG, files);
    // The leader speaks at once: without the wait for what others have heard, each step counts.
    let config = Config { trailing_entries: 2, recall_timeout: Span(0), ..Config::default() };
    (storage, Raft::new(config, restored, now, 1).expect("the settings are valid"))
}

/// Entries of the present leader after the last, or of a new leader instead of some of the last.
fn append(raft: &Raft, round: Round, a: u8, b: u8, c: u8) -> Message {
    let status = raft.status();
    let last = status.last.index.0;
    let is_new = a >> 6 == 3 || raft.term() == Term(0);
    let term = if is_new { raft.term().next() } else { raft.term() };
    let back = if is_new { u64::from(b >> 4) } else { 0 };
    let previous = raft.id_at(Index(last.saturating_sub(back)).max(status.commit)).unwrap_or_default();
    let mut entries = Vec::new();
    for number in 0..u64::from(1 + b % 4) {
        let bytes = vec![c; usize::from(c) * usize::from(1 + (a & 7))];
        let index = Index(previous.index.0 + 1 + number);
        entries.push(Entry { term, index, payload: Payload::Command(Bytes::from(bytes)) });
    }
    Message::Append(Append { term, round, previous, entries: entries.into(), commit: Index(0) })
}
