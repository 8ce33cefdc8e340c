//! Takes backups of a running member. [`directory::restore`](crate::directory::restore) reads them.

use std::io::Write;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use raft_core::replica::StateMachine;
use raft_core::{LogId, Refused};
use raft_node::{Answer, Ask, Unanswered};

use crate::backup_file::{BackupError, write, write_file};
use crate::client::{Backend, Client, ClientError};
use crate::clock::since_1970;
use crate::error::ProposeError;
use crate::handle::Boxed;
use crate::node::{Consistency, Node};

impl<S: StateMachine> Node<S> {
    /// Writes a backup of the state to a new file, and returns the last log entry that the backup includes.
    ///
    /// Any member can do this while it serves. The state is frozen as for a snapshot, and a separate thread streams it
    /// to the file in checksummed blocks of 64 KiB. A backup contains the state and its replicated time, but no
    /// sessions, members or keys. Because it is not encrypted, the file is created with permissions that let only its
    /// owner read it. With redb, the store's file grows during the backup by the pages that change.
    ///
    /// - A [`Linearizable`](Consistency::Linearizable) backup includes every command that was acknowledged before the
    ///   call. It needs a leader, and costs one log entry. With forwarding turned off, call it at the leader.
    /// - A [`Stale`](Consistency::Stale) backup needs no other member. It fails at a node whose damaged log has not
    ///   been repaired yet.
    ///
    /// The file's name ends in `.part` until it is complete and durable. After a crash, the next call with the same
    /// path replaces that partial file. Dropping the future abandons the backup.
    ///
    /// # Example
    ///
    /// `node` runs the `Counter` from the [crate's example](crate). `docs/how-to/operations.md` has the full procedure.
    ///
    /// ```
    /// use std::fs::File;
    ///
    /// use raft_net::Consistency;
    ///
    /// # use raft_net::secure::{ClusterSecret, ClusterSecrets};
    /// # use raft_net::{Node, NodeConfig, NodeId, Plain, directory};
    /// # #[derive(Clone, Default, serde::Serialize, serde::Deserialize)]
    /// # struct Counter(u64);
    /// # impl raft_net::PlainMachine for Counter {
    /// #     type Command = u64;
    /// #     type Response = u64;
    /// #     type Query = ();
    /// #     type Answer = u64;
    /// #     fn apply(&mut self, amount: u64) -> u64 { self.0 += amount; self.0 }
    /// #     fn query(&self, (): ()) -> u64 { self.0 }
    /// # }
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let root = tempfile::tempdir()?;
    /// # let path = root.path().join("1");
    /// # directory::initialise_set(&[(NodeId(1), path.clone())])?;
    /// # let (listen, secrets) = ("127.0.0.1:0".parse()?, ClusterSecrets::from(ClusterSecret::generate()?));
    /// # let config = NodeConfig::new(path, NodeId(1), listen, secrets.clone());
    /// # let node = Node::start(config.clone(), Plain(Counter::default())).await?;
    /// # let file = root.path().join("backup");
    /// # let new_config = NodeConfig::new(root.path().join("restored"), NodeId(1), listen, secrets);
    /// node.client().propose(5).await?;
    /// node.back_up(&file, Consistency::Linearizable).await?;
    ///
    /// // After a disaster: stop all old members, and restore into an empty directory.
    /// node.shutdown().await;
    /// directory::restore(&new_config, Plain(Counter::default()), File::open(&file)?)?;
    /// let node = Node::start(new_config, Plain(Counter::default())).await?;
    /// assert_eq!(node.client().query(()).await?, 5);
    /// # node.shutdown().await;
    /// # Ok(())
    /// # }
    /// ```
    ///
    /// # Errors
    /// Returns a [`BackupError`] if the file already exists or cannot be written, if the state cannot be read, if the
    /// node has stopped, or if a linearizable backup reaches no leader.
    pub async fn back_up(
        &self,
        file: impl AsRef<Path>,
        consistency: Consistency,
    ) -> Result<LogId, BackupError> {
        let place = Place::File(file.as_ref().to_path_buf());
        let saved = back_up(self.handle.clone(), self.handle.patience, place, consistency).await;
        saved.unwrap_or_else(|unanswered| Err(BackupError::of(unanswered)))
    }
}

impl<S: StateMachine> Client<S> {
    /// Writes a backup of this replica's state to a new file, as [`Node::back_up`] does, and returns the id of the last
    /// log entry that the backup covers. The client's timeout limits only the wait for a leader, since a large state
    /// may take any time to write.
    ///
    /// # Errors
    /// Returns a [`ClientError`], for example if the file already exists.
    pub async fn back_up(
        &self,
        file: impl AsRef<Path>,
        consistency: Consistency,
    ) -> Result<LogId, ClientError> {
        self.save(Place::File(file.as_ref().to_path_buf()), consistency).await
    }

    /// Like [`back_up`](Client::back_up), but writes the backup to a stream, such as a pipe, a socket or an upload.
    /// Writes to `out` may block. `out` is flushed and dropped at the end.
    ///
    /// # Errors
    /// Returns a [`ClientError`]. The data that was written before the error is incomplete, and a restore rejects it.
    pub async fn back_up_to(
        &self,
        out: impl Write + Send + 'static,
        consistency: Consistency,
    ) -> Result<LogId, ClientError> {
        self.save(Place::Stream(Box::new(out)), consistency).await
    }

    async fn save(&self, place: Place, consistency: Consistency) -> Result<LogId, ClientError> {
        let saved = back_up(Arc::clone(&self.shared.backend), self.timeout, place, consistency).await;
        saved.map_err(ClientError::of)?.map_err(|error| match error {
            BackupError::Io(error) => ClientError::Io { kind: error.kind(), what: error.to_string() },
            BackupError::State(what) => ClientError::NoState(what),
            BackupError::NotLatest(_) | BackupError::Stopped | BackupError::Directory(_) => {
                unreachable!("writing needs no node")
            }
        })
    }
}

impl BackupError {
    #[allow(clippy::wildcard_enum_match_arm, reason = "a node has no other reason to freeze no state")]
    fn of(unanswered: Unanswered) -> BackupError {
        match ClientError::of(unanswered) {
            ClientError::NoState(what) => BackupError::State(what),
            ClientError::Refused(Refused::NotLeader(leader)) => {
                BackupError::NotLatest(ProposeError::NotLeader(leader))
            }
            ClientError::Refused(refused) if refused != Refused::Stopped => {
                BackupError::NotLatest(ProposeError::Refused(refused))
            }
            _ => BackupError::Stopped,
        }
    }
}

enum Place {
    File(PathBuf),
    Stream(Box<dyn Write + Send>),
}

/// The outer error says that no state was frozen, and the inner one that it was not written.
fn back_up(
    backend: Arc<dyn Backend>,
    limit: Duration,
    place: Place,
    consistency: Consistency,
) -> Boxed<'static, Result<Result<LogId, BackupError>, Unanswered>> {
    Boxed::new(async move {
        // Before the entry that brings the replicated time up to date. So the age of a backup is never too low.
        let taken_at = since_1970();
        let frozen = backend.call(ask_for_backup(consistency), limit).await?;
        Ok(save(frozen, taken_at, place).await)
    })
}

/// The call that freezes the state for a backup.
fn ask_for_backup(consistency: Consistency) -> Ask {
    match consistency {
        Consistency::Linearizable => Ask::LinearizableBackup,
        Consistency::Stale => Ask::StaleBackup,
    }
}

/// Writes a frozen state on a thread that may block. Dropping the future gives that up.
async fn save(frozen: Answer, taken_at: Duration, place: Place) -> Result<LogId, BackupError> {
    let Answer::Backup(backup) = frozen else { unreachable!("the call was for a backup") };
    let caller = Arc::new(());
    let waits = Arc::downgrade(&caller);
    let writing = tokio::task::spawn_blocking(move || {
        let write = |out: &mut dyn Write| write(&backup, taken_at, out, &waits);
        match place {
            Place::File(path) => write_file(&path, &write),
            Place::Stream(mut out) => write(&mut out),
        }
    });
    writing.await.unwrap_or_else(|error| Err(BackupError::State(error.to_string())))
}
