//! The commands that a node has applied, for a reader outside of the state machine.

use std::fmt;
use std::marker::PhantomData;
use std::sync::Arc;
use std::time::Duration;

use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::replica::erased::decode_command;
use raft_node::{Answer, Ask, Page, Unanswered, Unfed};

use crate::client::{Backend, Client};
use crate::handle::Boxed;
use crate::node::Node;

/// A read fails if its file is removed or replaced meanwhile. The next one is planned without that file.
const READS_MAX: u32 = 3;

/// A stream of the applied commands in log order, for change data capture or cache invalidation.
///
/// Each command appears once, even if a client retried it. All members yield the same commands with the same indexes,
/// so a reader can continue at another member from its [`position`](Feed::position). [`Client`] has an example.
///
/// A slow reader delays no command, and does not hold back log compaction. If it falls behind a snapshot, it gets
/// [`FeedError::Gone`]. The feed buffers one page of about 256 KiB, plus the rest of the same write if the page comes
/// from the disk. Such disk reads share a thread with the reads for lagging followers.
///
/// The feed waits without an error if the member is cut off, or if it has started from a snapshot whose member list
/// does not include it. Watch [`Node::leaders`] to notice that. A feed keeps its node running.
pub struct Feed<S: StateMachine> {
    pages: Pages,
    node: PhantomData<Node<S>>,
}

/// Why a [`Feed`] could not return its next command. The feed's position is unchanged.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum FeedError {
    /// This member can no longer serve the commands from that position on. Either the log has been compacted, or the
    /// commands precede a snapshot that the member has loaded, so that it cannot tell which of them were retries.
    #[non_exhaustive]
    #[error(
        "this member has the commands only from index {} on; ask another one, or read the state with `inspect` and go \
         on after its index",
        .first.0
    )]
    Gone {
        /// The index from which this member can still serve all commands.
        first: Index,
    },
    /// The next entry can't be read.
    #[non_exhaustive]
    #[error("the log can't be read from index {} on: {what}; go on at another member", .index.0)]
    Unreadable {
        /// Its index.
        index: Index,
        /// The reason.
        what: String,
    },
    /// The node or this replica has stopped.
    #[error("the node has stopped; go on at another member")]
    Stopped,
    /// The replica was removed from its group, and the feed has returned every command that the replica can apply. This
    /// error also occurs if the node has no replica of the group.
    #[error("the node was removed from the cluster; go on at a member")]
    Removed,
}

impl<S: StateMachine> Node<S> {
    /// Returns a [`Feed`] of the commands that are applied at index `from` and later.
    #[must_use]
    pub fn feed(&self, from: Index) -> Feed<S> {
        Feed::new(self.handle.clone(), from)
    }
}

impl<S: StateMachine> Client<S> {
    /// Returns a [`Feed`] of the commands that are applied at index `from` and later. [`Client`] has an example.
    ///
    /// A snapshot removes the entries that it covers, except for the last `trailing_entries`. That setting is 1,024 by
    /// default for a [`Node`], and **0 for multi-Raft groups**, so raise it if readers may lag.
    ///
    /// The operator `?` converts a [`FeedError`] into a [`ClientError`](crate::ClientError).
    #[must_use]
    pub fn feed(&self, from: Index) -> Feed<S> {
        Feed::new(Arc::clone(&self.shared.backend), from)
    }
}

impl<S: StateMachine> Feed<S> {
    fn new(backend: Arc<dyn Backend>, from: Index) -> Feed<S> {
        Feed { pages: Pages { backend, page: Page::empty(from), asked: None }, node: PhantomData }
    }

    /// Returns the next command with its index, and waits if this node has not applied another command yet.
    ///
    /// The call is cancel safe: dropping the future loses no command.
    ///
    /// # Errors
    /// Returns a [`FeedError`], and stays at its position. After [`Gone`](FeedError::Gone), read the state with
    /// [`Client::inspect`] and start a new feed after the returned index.
    pub async fn next(&mut self) -> Result<(Index, S::Command), FeedError> {
        if self.pages.page.commands.is_empty() {
            self.pages.fill().await?;
        }
        let commands = &mut self.pages.page.commands;
        let (index, ref body) = commands[0];
        let command = decode_command::<S>(body).map_err(|what| FeedError::Unreadable { index, what })?;
        commands.pop_front();
        Ok((index, command))
    }

    /// Returns the index from which a new feed would continue without a gap or a duplicate.
    #[must_use]
    pub fn position(&self) -> Index {
        let page = &self.pages.page;
        page.commands.front().map_or(page.next, |(index, _)| *index)
    }
}

impl<S: StateMachine> fmt::Debug for Feed<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Feed").field("position", &self.position()).finish_non_exhaustive()
    }
}

/// A feed without the types of the state machine.
struct Pages {
    backend: Arc<dyn Backend>,
    page: Page,
    /// It outlasts a dropped future, so a feed has one request at a time. The second box keeps a `Feed` free of interior mutability.
    asked: Option<Box<Boxed<'static, Result<Answer, Unanswered>>>>,
}

impl Pages {
    /// Turns the pages until one has a command.
    fn fill(&mut self) -> Boxed<'_, Result<(), FeedError>> {
        Boxed::new(async move {
            let mut reads = 1;
            while self.page.commands.is_empty() {
                match self.ask().await.ok_or(FeedError::Stopped)? {
                    Ok(page) => (self.page, reads) = (page, 1),
                    Err(Unfed::Gone(first)) => return Err(FeedError::Gone { first }),
                    Err(Unfed::Removed) => return Err(FeedError::Removed),
                    Err(Unfed::Unread) if reads < READS_MAX => reads += 1,
                    Err(Unfed::Unread) => {
                        let what = String::from("a file is damaged or missing");
                        return Err(FeedError::Unreadable { index: self.page.next, what });
                    }
                }
            }
            Ok(())
        })
    }

    /// None if the replica has stopped.
    async fn ask(&mut self) -> Option<Result<Page, Unfed>> {
        let call = || Box::new(Arc::clone(&self.backend).call(Ask::Feed(self.page.next), Duration::MAX));
        let answer = self.asked.get_or_insert_with(call).await;
        self.asked = None;
        match answer {
            Ok(Answer::Page(page)) => Some(Ok(page)),
            Err(Unanswered::Unfed(unfed)) => Some(Err(unfed)),
            Err(Unanswered::NotMember) => Some(Err(Unfed::Removed)),
            Ok(_) | Err(_) => None,
        }
    }
}
