//! A replica whose disk takes no time, and whose state is as long as all its commands.

use std::convert::Infallible;

use bytes::Bytes;
use raft_core::journal::{Directory, Files, JournalConfig, OnDamage, Recovery, initialise, perform};
use raft_core::replica::{Outcome, Replica, ReplicaAction, ReplicaConfig, StateMachine};
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use raft_core::wire::{Decoder, Encoder, WireConfig};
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
    /// Commands without a reply.
    pub(crate) open: u64,
    /// The last reply was a refusal.
    pub(crate) is_refusing: bool,
    files: Files,
    encoder: Encoder,
    decoder: Decoder,
}

impl Host {
    pub(crate) fn start(
        member: Member,
        founding: &Configuration,
        config: ReplicaConfig,
        encoder: Encoder,
        seed: u64,
    ) -> Host {
        let mut files = Files::new();
        perform(
            &mut files,
            &initialise(Identity { cluster: ClusterId(1), epoch: Epoch(0), member }, founding),
        );
        let journal = JournalConfig { segment_bytes: 4 << 20, ..JournalConfig::default() };
        let recovery = Recovery::start(journal, &files, OnDamage::Refuse).expect("the directory is new");
        perform(&mut files, recovery.ops());
        let (journal, disk) = recovery.finish();
        let replica = Replica::new(config, journal, disk, Length(0), Instant(0), seed ^ member.id.0);
        let (replica, decoder) =
            (replica.expect("the settings are valid"), Decoder::new(WireConfig::default()));
        Host { replica, open: 0, is_refusing: false, files, encoder, decoder }
    }

    pub(crate) fn receive(&mut self, now: Instant, datagram: &[u8]) {
        if let Some(envelope) = self.decoder.handle_datagram(now, datagram).expect("no link damages anything")
        {
            self.replica.handle_message(now, envelope).expect("peers are honest");
        }
    }

    /// Performs all actions. `send` gets the receiver's place, and a datagram.
    pub(crate) fn drain(&mut self, now: Instant, send: &mut dyn FnMut(usize, &[u8])) {
        while let Some(action) = self.replica.poll_action() {
            match action {
                ReplicaAction::Send(envelope) => {
                    let to = envelope.to.id.0 as usize - 1;
                    self.encoder.encode(&envelope, &mut |datagram| send(to, datagram)).expect("it fits");
                }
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
                        Ok::<(), Infallible>(())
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
                ReplicaAction::Reply(_, outcome) => {
                    self.open -= 1;
                    self.is_refusing = matches!(outcome, Outcome::Refused(_));
                }
                ReplicaAction::ChangeEnded(..) | ReplicaAction::RoleChanged(_) => {}
            }
        }
    }
}
