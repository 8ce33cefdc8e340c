//! A replica whose disk takes no time, and whose state is as long as all its commands.

use std::collections::BTreeMap;

use bytes::Bytes;
use raft_core::journal::{Directory, Files, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::replica::{Outcome, Replica, ReplicaAction, ReplicaConfig, StateMachine, Ticket};
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_core::wire::{Links, WireConfig};
use raft_core::{ClusterId, Configuration, Epoch, Identity, Index, Instant, Member};

/// The bytes of all commands so far.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Length(pub(crate) u64);

impl StateMachine for Length {
    type Command = Bytes;
    type Response = ();
    type Query = ();
    type Answer = ();
    type Image = u64;

    fn apply(&mut self, _: Index, command: Bytes) {
        self.0 += command.len() as u64;
    }

    fn query(&self, (): ()) {}

    fn freeze(&self) -> u64 {
        self.0
    }

    fn write(length: &u64, out: &mut dyn Sink) {
        write_value(&Bytes::from(vec![7; *length as usize]), out);
    }

    fn restore(input: &mut dyn Source) -> Result<Length, SourceError> {
        read_value(input).map(|content: Bytes| Length(content.len() as u64))
    }
}

pub(crate) struct Host {
    pub(crate) replica: Replica<Length>,
    /// When each command without a reply was proposed.
    pub(crate) open: BTreeMap<Ticket, Instant>,
    /// The microseconds that each command has taken.
    pub(crate) took: Vec<u64>,
    /// The last reply was a refusal.
    pub(crate) is_refusing: bool,
    files: Files,
    links: Links,
}

impl Host {
    pub(crate) fn start(member: Member, founding: &Configuration, seed: u64) -> Host {
        let mut files = Files::new();
        perform(
            &mut files,
            &initialise(Identity { cluster: ClusterId(1), epoch: Epoch(0), member }, founding),
        );
        let journal = JournalConfig { segment_bytes: 4 << 20, ..JournalConfig::default() };
        let recovery = Recovery::start(journal, &files, OnDamage::Refuse).expect("the directory is new");
        perform(&mut files, recovery.ops());
        let (journal, disk) = recovery.finish();
        let config = ReplicaConfig { snapshot_after_bytes: 1 << 40, ..ReplicaConfig::default() };
        let replica = Replica::new(config, journal, disk, Length(0), Instant(0), seed ^ member.id.0);
        let replica = replica.expect("the settings are valid");
        let links = Links::new(WireConfig::default(), replica.raft());
        Host { replica, open: BTreeMap::new(), took: Vec::new(), is_refusing: false, files, links }
    }

    pub(crate) fn receive(&mut self, now: Instant, from: Member, datagram: &[u8]) {
        self.links.handle_datagram(now, from, datagram).expect("no path damages anything");
    }

    /// Performs all actions. `send` gets the receiver's place, and a datagram.
    pub(crate) fn drain(&mut self, now: Instant, send: &mut dyn FnMut(usize, &[u8])) {
        while let Some((peer, room)) = self.links.poll_room() {
            self.replica.handle_link(now, peer, room);
        }
        while let Some(envelope) = self.links.poll_message() {
            self.replica.handle_message(now, envelope).expect("peers are honest");
        }
        while let Some(action) = self.replica.poll_action() {
            match action {
                ReplicaAction::Send(envelope) => self.links.send(now, &envelope).expect("it fits"),
                ReplicaAction::Disk(batch) => {
                    perform(&mut self.files, &batch.ops);
                    self.replica.handle_batch_done(now);
                }
                ReplicaAction::Receive(job) => {
                    perform(&mut self.files, &job.ops);
                    self.replica.handle_receive_done(now);
                }
                ReplicaAction::TakeSnapshot(job) => {
                    let written = job.write(&mut |op| {
                        perform(&mut self.files, &[op]);
                        Ok::<(), !>(())
                    });
                    self.replica.handle_snapshot_written(now, &written.expect("memory takes every write"));
                }
                ReplicaAction::RestoreSnapshot(job) => {
                    let restored = job.read(&mut |file, offset, bytes| self.files.read(file, offset, bytes));
                    self.replica.handle_restored(now, &job, restored);
                }
                ReplicaAction::Load(job) => {
                    let loaded = job.run(&mut |file, offset, bytes| self.files.read(file, offset, bytes));
                    self.replica.handle_loaded(now, loaded);
                }
                ReplicaAction::Reply(ticket, outcome) => {
                    self.took.extend(self.open.remove(&ticket).map(|at| now.since(at).0));
                    self.is_refusing = matches!(outcome, Outcome::Refused(_));
                }
                ReplicaAction::ChangeEnded(..) | ReplicaAction::RoleChanged(_) => {}
            }
        }
        while let Some((to, datagram)) = self.links.poll_transmit(now) {
            send(to.id.0 as usize - 1, datagram);
        }
    }
}
