//! The node's host: its clock, its disk (real journal bytes in memory), and what it sent and received.

use std::collections::{BTreeMap, VecDeque};

use bytes::Bytes;
use raft_core::journal::{Files, Journal, JournalConfig, OnDamage, Recovery, initialise};
use raft_core::message::{Envelope, Message, SnapshotChunk};
use raft_core::{
    Action, Boot, ChangeId, Config, Configuration, Durable, FeatureLevel, Identity, Index, Instant, Limit,
    Member, NodeId, Raft, Refused, Restored, Span, Target, Term, Write, wire,
};

use super::super::disk::{Model, perform_all};
use super::super::storage::Storage;
use super::contract::Contract;
use super::followers::{Mail, push_bounded};
use super::sending::Sending;
use super::snapshots::Snapshots;

const JOURNAL: JournalConfig =
    JournalConfig { segment_bytes: 8_192, batch_bytes_max: 1_024, recovered_bytes_max: u64::MAX };
/// Messages remembered, each way.
const REMEMBERED_MAX: usize = 48;
/// Flags of an event after which the host does not poll.
pub(super) const POLLS_NOTHING: u8 = 7 << 5;
/// No event may give more work than this.
const ACTIONS_MAX: usize = 10_000;

pub(super) struct Host {
    pub(super) config: Config,
    seed: u64,
    pub(super) raft: Raft,
    pub(super) storage: Storage,
    pub(super) now: Instant,
    pub(super) snapshots: Snapshots,
    /// The disk is still busy with the pieces of a snapshot.
    pub(super) delays_pieces: bool,
    /// On the disk, and the core was not told.
    untold: VecDeque<(Durable, Vec<Write>)>,
    /// The last one told, to be told again.
    last_told: Option<Durable>,
    /// The disk after each batch ever written: where damage may throw its log back to.
    past: Vec<Model>,
    /// What the core knows to be on the disk: all that it may promise.
    told: Model,
    sent: VecDeque<Envelope>,
    /// What peers have not read yet.
    pub(super) mail: Mail,
    heard: VecDeque<Envelope>,
    /// The highest boot that each member claimed.
    boots: BTreeMap<Member, Boot>,
    pub(super) contract: Contract,
    /// The last term whose leadership it was to give up.
    pub(super) gives_up_in: Term,
    pub(super) sending: Sending,
}

impl Host {
    pub(super) fn new(config: Config, identity: Identity, founding: &Configuration, seed: u64) -> Host {
        let mut files = Files::new();
        perform_all(&mut files, &initialise(identity, founding));
        let (storage, restored) = Storage::open(JOURNAL, files);
        let raft = Raft::new(config.clone(), restored, Instant(0), seed).expect("the settings are valid");
        Host {
            contract: Contract::new(&raft),
            config,
            seed,
            raft,
            now: Instant(0),
            untold: VecDeque::new(),
            last_told: None,
            told: storage.model.clone(),
            storage,
            past: vec![Model::default()],
            snapshots: Snapshots::default(),
            delays_pieces: false,
            sent: VecDeque::new(),
            mail: Mail::default(),
            sending: Sending::default(),
            heard: VecDeque::new(),
            boots: BTreeMap::new(),
            gives_up_in: Term(0),
        }
    }

    /// Performs actions, at most so many; then everything that must hold is checked.
    pub(super) fn poll(&mut self, actions_max: usize) {
        let mut count = 0;
        while count < actions_max {
            let Some(action) = self.raft.poll_action() else {
                if let Err(broken) = self.raft.check_silence() {
                    panic!("invariant: {broken}");
                }
                self.contract.members.check_quiet(&self.raft);
                break;
            };
            count += 1;
            assert!(count < ACTIONS_MAX, "the node never runs out of actions; the last is {action:?}");
            self.contract.check_action(&action, &self.raft, &self.told);
            match action {
                Action::Send(envelope) => {
                    let bytes = wire::to_bytes(&envelope);
                    assert_eq!(
                        wire::from_bytes(&bytes).as_ref(),
                        Ok(&envelope),
                        "it can't be read when it arrives"
                    );
                    self.sending.note_sent(&envelope, &self.raft, &self.config);
                    self.mail.put(&envelope);
                    push_bounded(&mut self.sent, envelope, REMEMBERED_MAX);
                }
                Action::Persist(persist) => {
                    assert!(!persist.write.is_empty(), "a write of nothing");
                    self.storage.submit(persist);
                }
                Action::Receive(chunk) => {
                    self.storage.journal.receive(&chunk);
                    if !self.delays_pieces {
                        self.storage.write_pieces(&mut self.raft, self.now);
                    }
                }
                Action::Restore(snapshot) => self.note_restore(&snapshot),
                Action::Load(request) => self.note_load(request),
                Action::Apply(_)
                | Action::ReadReady(..)
                | Action::ReadFailed(..)
                | Action::Lost(_)
                | Action::Unknown(_)
                | Action::ChangeEnded(..)
                | Action::RoleChanged(_) => {}
            }
        }
        if let Err(broken) = self.raft.check_invariants() {
            panic!("invariant: {broken}");
        }
        self.sending.note_state(&self.raft, self.contract.commit());
        self.contract.check_state(&self.raft, &self.told);
    }

    /// The disk has all pieces that waited, and keeps up again.
    pub(super) fn finish_pieces(&mut self, flags: u8) {
        self.delays_pieces = false;
        self.storage.write_pieces(&mut self.raft, self.now);
        self.poll_some(flags);
    }

    /// The state machine is damaged, and the log is whole.
    pub(super) fn request_snapshot(&mut self) {
        let result = self.raft.request_snapshot(self.now);
        assert!(result.is_err() || !self.raft.is_leader(), "a leader has nobody to ask");
        if result.is_ok() {
            self.contract.note_damage();
        }
        self.poll(usize::MAX);
    }

    /// After an event: all actions, or only some, since a host may be slow.
    pub(super) fn poll_some(&mut self, flags: u8) {
        self.poll(if flags >> 5 == 7 { usize::from(flags & 7) } else { usize::MAX });
    }

    pub(super) fn tick(&mut self, span: Span) {
        self.now = self.now.plus(span);
        self.raft.tick(self.now);
        self.poll(usize::MAX);
        if let Some(next) = self.raft.next_tick() {
            let status = self.raft.status();
            assert!(
                next > self.now,
                "a tick was due at {next}, and the one at {} was idle: {status:?}",
                self.now
            );
        }
    }

    /// A clock that goes back counts as one that stands still.
    pub(super) fn clock_back(&mut self, micros: u64) {
        self.raft.tick(Instant(self.now.0.saturating_sub(micros)));
        self.poll(usize::MAX);
    }

    pub(super) fn receive(&mut self, envelope: Envelope, flags: u8) {
        self.contract.note_received(&envelope);
        push_bounded(&mut self.heard, envelope.clone(), REMEMBERED_MAX);
        let boot = self.boots.entry(envelope.from).or_default();
        *boot = (*boot).max(envelope.from_boot);
        let before = self.raft.status();
        let result = self.raft.handle_message(self.now, envelope.clone());
        self.contract.members.note_handled(&envelope, &before, &self.raft);
        self.sending.note_received(&envelope, &result, &self.raft);
        if result.is_err() {
            let after = self.raft.status();
            assert_eq!(
                (before.last, before.commit),
                (after.last, after.commit),
                "a refused message is dropped"
            );
        }
        self.poll_some(flags);
    }

    /// What it sent, the newest first.
    pub(super) fn sent(&self, back: usize) -> Option<&Envelope> {
        self.sent.iter().rev().nth(back)
    }

    /// The member that it asked last to succeed it.
    pub(super) fn newest_successor(&self) -> Option<Member> {
        let is_request = |envelope: &&Envelope| matches!(envelope.message, Message::TimeoutNow(_));
        self.sent.iter().rev().find(is_request).map(|envelope| envelope.to)
    }

    /// The newest piece of a snapshot that it sent to a member.
    pub(super) fn newest_piece_to(&self, to: Member) -> Option<&SnapshotChunk> {
        self.sent.iter().rev().filter(|envelope| envelope.to == to).find_map(|envelope| {
            if let Message::SnapshotChunk(piece) = &envelope.message { Some(piece) } else { None }
        })
    }

    /// The highest boot that a member claimed to be in.
    pub(super) fn highest_boot(&self, member: Member) -> Boot {
        self.boots.get(&member).copied().unwrap_or_default()
    }

    /// What it received, the newest first.
    pub(super) fn received(&self, back: usize) -> Option<Envelope> {
        let length = self.heard.len();
        self.heard.iter().rev().nth(back % length.max(1)).cloned()
    }

    /// The disk performs batches.
    pub(super) fn sync(&mut self, batches_max: usize) {
        for _ in 0..batches_max {
            let Some(batch) = self.storage.journal.poll_batch() else { break };
            perform_all(&mut self.storage.files, &batch.ops);
            let Some(finished) = self.storage.finish_batch() else { continue };
            self.note_log();
            self.untold.push_back(finished);
        }
    }

    fn note_log(&mut self) {
        if self.past.last().is_none_or(|last| !last.same_log(&self.storage.model)) {
            self.past.push(self.storage.model.clone());
        }
    }

    /// The core is told of batches: of each, or of the last only, or of the last time once more.
    pub(super) fn tell(&mut self, batches_max: usize, flags: u8) {
        if flags >> 6 == 3
            && let Some(again) = self.last_told
        {
            self.raft.handle_durable(self.now, again);
            self.poll(usize::MAX);
        }
        let count = self.untold.len().min(batches_max);
        for number in 1..=count {
            let Some((done, writes)) = self.untold.pop_front() else { break };
            for write in &writes {
                self.told.apply(write);
            }
            self.last_told = Some(done);
            if flags & 1 == 0 || number == count {
                self.raft.handle_durable(self.now, done);
                self.poll_some(flags);
            }
        }
    }

    /// The disk performs all batches, and the core is told of them.
    pub(super) fn flush(&mut self, flags: u8) {
        self.sync(usize::MAX);
        self.tell(usize::MAX, flags);
    }

    pub(super) fn seal(&mut self) {
        self.storage.journal.seal();
        self.sync(usize::MAX);
    }

    pub(super) fn propose(&mut self, bytes: usize, flags: u8) {
        let result = self.raft.propose(self.now, Bytes::from(vec![flags; bytes]));
        if result == Err(Refused::Busy(Limit::UncommittedBytes)) {
            let status = self.raft.status();
            assert!(status.commit < status.last.index, "too much is not committed, and all is: {status:?}");
        }
        if let Ok(id) = result {
            assert!(self.raft.is_leader(), "only a leader accepts");
            self.contract.note_proposed(id);
        }
        self.poll_some(flags);
    }

    pub(super) fn change_members(&mut self, target: Target, flags: u8) {
        let (before, term) = (self.raft.configuration().clone(), self.raft.term());
        if let Ok(id) = self.raft.change_membership(self.now, target.clone()) {
            assert!(self.raft.is_leader(), "only a leader accepts");
            let level = before.feature_level;
            self.contract.members.note_accepted(id, target, before, term, level);
        }
        self.poll_some(flags);
    }

    pub(super) fn change_level(&mut self, level: FeatureLevel) {
        let (before, term) = (self.raft.configuration().clone(), self.raft.term());
        if let Ok(id) = self.raft.change_feature_level(self.now, level) {
            assert!(self.raft.is_leader(), "only a leader accepts");
            let Configuration { voters, learners, addresses, .. } = before.clone();
            let target = Target { voters, learners, addresses, is_forced: false };
            self.contract.members.note_accepted(id, target, before, term, level);
        }
        self.poll(usize::MAX);
    }

    pub(super) fn cancel_change(&mut self, id: ChangeId) {
        if self.raft.cancel_change(self.now, id).is_ok() {
            self.contract.members.note_cancelled(id);
        }
        self.poll(usize::MAX);
    }

    pub(super) fn hand_over(&mut self, to: Option<NodeId>) {
        let result = self.raft.transfer_leadership(self.now, to);
        assert!(result.is_err() || self.raft.is_leader(), "only a leader hands over");
        self.poll(usize::MAX);
    }

    pub(super) fn give_up(&mut self) {
        if self.raft.step_down(self.now).is_ok() {
            self.gives_up_in = self.raft.term();
        }
        self.poll(usize::MAX);
    }

    pub(super) fn note_leader_gone(&mut self) {
        if let Some(leader) = self.raft.leader() {
            self.raft.handle_leader_gone(self.now, leader);
        }
        self.poll(usize::MAX);
    }

    pub(super) fn change_priority(&mut self, priority: u8) {
        self.config.priority = priority;
        self.raft.reconfigure(self.now, self.config.clone()).expect("the settings are valid");
        self.poll(usize::MAX);
    }

    pub(super) fn read(&mut self, flags: u8) {
        let (commit, term) = (self.raft.status().commit, self.raft.term());
        let is_leader = self.raft.is_leader();
        if let Ok(read) = self.raft.read(self.now) {
            self.contract.note_read(read, commit, is_leader.then_some(term));
        }
        self.poll_some(flags);
    }

    /// Confirms what was applied: all of it, some, or more than there is.
    pub(super) fn confirm_applied(&mut self, how: u8, by: u8) {
        if self.snapshots.restoring.is_some() {
            return self.restore();
        }
        let status = self.raft.status();
        let through = match how % 4 {
            0 | 1 => status.applying,
            2 => Index((status.applied.0 + u64::from(by)).min(status.applying.0)),
            _ => Index(u64::MAX - u64::from(by)),
        };
        self.raft.handle_applied(through);
        self.poll(usize::MAX);
    }

    /// Nothing leaves a node whose disk failed.
    pub(super) fn fail_disk(&mut self) -> bool {
        self.raft.handle_disk_failed();
        assert_eq!((self.raft.poll_action(), self.raft.next_tick()), (None, None));
        assert!(self.raft.propose(self.now, Bytes::new()).is_err() && self.raft.read(self.now).is_err());
        self.crash(0, 0, None)
    }

    /// The process ends in the middle of a batch, perhaps a byte decays meanwhile, and the node starts again, perhaps
    /// at the second attempt. False: it refuses to, as it may with damage.
    pub(super) fn crash(&mut self, ops: usize, recovery_ops: usize, flip: Option<(usize, u8)>) -> bool {
        self.sending.note_crash();
        let batch = self.storage.journal.poll_batch();
        let mut legal = vec![self.storage.model.clone()];
        if let Some(batch) = batch {
            let part = batch.ops.len().min(ops);
            perform_all(&mut self.storage.files, &batch.ops[..part]);
            legal.extend(self.storage.after_next_batch());
        }
        if let Some((place, bit)) = flip {
            decay(&mut self.storage.files, place, bit);
        }
        let on_damage = if flip.is_some() { OnDamage::Abstain } else { OnDamage::Refuse };
        let first = match Recovery::start(JOURNAL, &self.storage.files, on_damage) {
            Ok(recovery) => recovery,
            Err(error) => {
                assert!(flip.is_some(), "nothing is damaged, and yet: {error}");
                return false;
            }
        };
        if recovery_ops < first.ops().len() && recovery_ops > 0 {
            perform_all(&mut self.storage.files, &first.ops()[..recovery_ops]);
        }
        let recovery = Recovery::start(JOURNAL, &self.storage.files, on_damage)
            .expect("a recovery survives its own crash");
        perform_all(&mut self.storage.files, recovery.ops());
        let is_cut = recovery.report().damaged_at.is_some() || first.report().damaged_at.is_some();
        let (journal, restored) = recovery.finish();
        let found = Model::of(&restored);
        let holds = legal.contains(&found) || (is_cut && found.is_cut_from(&legal, &self.past));
        assert!(holds, "recovered {found:?}, with damage {is_cut}; legal is {legal:?}");
        // Old segments may keep the entries of a torn batch.
        self.past.extend(legal);
        self.restart(journal, restored);
        true
    }

    fn restart(&mut self, journal: Journal, restored: Restored) {
        self.storage.model = Model::of(&restored);
        self.note_log();
        self.told = self.storage.model.clone();
        self.storage.journal = journal;
        self.storage.unsynced.clear();
        self.untold.clear();
        self.snapshots = Snapshots::default();
        self.delays_pieces = false;
        self.mail = Mail::default();
        let boot = self.raft.boot();
        self.raft =
            Raft::new(self.config.clone(), restored, self.now, self.seed).expect("the settings are valid");
        assert!(self.raft.boot() > boot, "boots are counted");
        self.contract.restart(&self.raft);
        // What was made in an earlier boot is void.
        if let Some(old) = self.last_told.take() {
            let before = self.raft.status();
            self.raft.handle_durable(self.now, old);
            assert_eq!(self.raft.status(), before);
        }
        self.poll(usize::MAX);
    }
}

/// A bit of a used sector of a segment or a snapshot flips: hard states are in two copies, and losing both is refused.
fn decay(files: &mut Files, place: usize, bit: u8) {
    let decays = |name: &str| name.starts_with("segment-") || name.starts_with("snapshot-");
    let mut files: Vec<&mut Vec<u8>> =
        files.iter_mut().filter(|(name, _)| decays(name)).map(|(_, bytes)| bytes).collect();
    let count = files.len().max(1);
    let Some(bytes) = files.get_mut(place % count) else { return };
    let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
    if let Some(byte) = bytes.get_mut(place / count % used.max(1)) {
        *byte ^= bit;
    }
}
