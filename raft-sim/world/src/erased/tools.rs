//! The tools of the core that read what a node has left behind: its recordings and its directory. They are much code for each state machine,
//! so only the simulator's own one has them.

use std::sync::{Arc, Mutex, MutexGuard};

use raft_core::replica::recording::{FormatError, Tape};
use raft_core::replica::{ReplayError, Replayed, ReplicaConfig, replay_directory};
use raft_sim_oracles::recording::{Replay, replay};

use crate::disk::VirtualDisk;
use crate::kv::Kv;
use crate::machine::{ImageOf, Machine, Observed, Written};

pub(super) struct Tools<S: Machine> {
    pub(super) tape: fn(Recordings) -> Tape<ImageOf<S>>,
    pub(super) replay: fn(&[u8]) -> Result<Replay, FormatError>,
}

pub(super) const OF_KV: Tools<Kv> = Tools { tape, replay: |file| replay::<Observed<Kv>>(file, None) };

/// The files that a tape has written, the oldest first. No other thread has them, but a tape must be `Send`.
#[derive(Clone, Default)]
pub(crate) struct Recordings(Arc<Mutex<Vec<Vec<u8>>>>);

impl Recordings {
    pub(crate) fn files(&self) -> MutexGuard<'_, Vec<Vec<u8>>> {
        self.0.lock().unwrap_or_else(std::sync::PoisonError::into_inner)
    }

    /// A copy that shares nothing.
    pub(super) fn fork(&self) -> Recordings {
        Recordings(Arc::new(Mutex::new(self.files().clone())))
    }
}

pub(crate) fn tape<I>(recordings: Recordings) -> Tape<I> {
    Box::new(move |part| {
        let mut files = recordings.files();
        let mut file = Written(files.pop_if(|_| !part.is_start()).unwrap_or_default());
        part.write(&mut file);
        files.push(file.0);
        true
    })
}
