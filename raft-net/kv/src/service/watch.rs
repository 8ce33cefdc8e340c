//! Changes as they happen, as server-sent events. A watch delivers every change in order, or ends with an error.
//!
//! | in the stream | meaning |
//! |---|---|
//! | `id: N`, `data: {..}` | a change with version N |
//! | `id: N` alone | all changes through N were delivered. Unless the stream ends, the node is in touch with a majority |
//! | `event: gone`, and the end | some changes are not kept any more |
//! | `event: unavailable`, and a broken connection | this node can't tell any more; another one may. A last `id` comes before it |
//!
//! A watch begins after the version in `from` or `Last-Event-ID`, or else now. All watchers share one buffer of
//! changes. A watcher that does not read holds only a few pieces of 8 KiB, and loses its stream when it falls behind
//! that buffer. At an orderly stop, a watcher that keeps up is normally past the node's last snapshot, so it can resume
//! after the restart. Otherwise it gets a 410.

use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures_util::future::OptionFuture;
use serde_json::Value;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::failures::{odd, stopped};
use super::{Consistency, Service};
use crate::failure::{Failure, Kind};
use crate::store::{Answer, Batch, Change, Query};

/// The time between two signs of life.
const SIGN_OF_LIFE: Duration = Duration::from_secs(5);
/// About so many bytes are sent at once. A watcher that does not read holds a few such pieces, and no change: all share the store's.
const PIECE_BYTES: usize = 8 << 10;
/// How long a node that stops waits for watchers that read slowly.
const FLUSH_TIMEOUT: Duration = Duration::from_millis(500);
/// The time for the last words to leave before the connection is broken.
const LAST_WORDS: Duration = Duration::from_millis(50);

/// A piece of the stream, or the error that breaks its connection.
pub(crate) type Piece = io::Result<String>;

impl Service {
    /// The changes of keys with a prefix after this version, or from now on.
    pub(crate) async fn watch(
        self: &Arc<Service>,
        prefix: String,
        from: Option<u64>,
    ) -> Result<mpsc::Receiver<Piece>, Failure> {
        let revocations = self.settings.tokens.revocations.subscribe();
        let now = self.confirmed_index().await?;
        let last = from.unwrap_or(now);
        if last > now {
            let error = format!(
                "version {last} is after the newest one, {now}: it is of another cluster, or was lost"
            );
            return Err(Failure::new(Kind::Gone, error, READ_AGAIN));
        }
        // A client that asks for what is gone gets an error, and not a stream.
        self.changes(&prefix, last).await?;
        let (sender, receiver) = mpsc::channel(1);
        // A browser that reconnects sends this number, also if there was no change yet.
        let watcher = Watcher { sender, prefix, last, text: format!("id: {last}\n\n"), is_in_event: false };
        tokio::spawn(Arc::clone(self).serve_watcher(watcher, revocations));
        Ok(receiver)
    }

    /// Gives the watchers a moment to receive all applied changes, which they cannot read once the node has stopped.
    pub(crate) async fn flush_watchers(&self) {
        self.is_stopping.send_replace(true);
        let _ = timeout(FLUSH_TIMEOUT, self.is_stopping.closed()).await;
    }

    async fn serve_watcher(self: Arc<Service>, mut watcher: Watcher, mut revocations: watch::Receiver<()>) {
        let sender = watcher.sender.clone();
        self.metrics.watchers.increment(1);
        let failure = tokio::select! {
            biased;
            // The stream may have been opened with that token. A client with a valid one resumes without a gap.
            Ok(()) = revocations.changed() => {
                Some(Failure::new(Kind::Unavailable, "a token was revoked", "watch again from the last id"))
            }
            Err(failure) = self.follow(&mut watcher) => Some(failure),
            () = sender.closed() => None,
        };
        self.metrics.watchers.decrement(1);
        if let Some(failure) = failure {
            watcher.end(&failure).await;
        }
    }

    async fn follow(&self, watcher: &mut Watcher) -> Result<(), Failure> {
        let (mut status, mut sign_at) = (self.node.watch_status(), Instant::now() + SIGN_OF_LIFE);
        let mut stopping = Some(self.is_stopping.subscribe());
        loop {
            let is_stopping = *self.is_stopping.borrow();
            self.send_applied(watcher).await?;
            watcher.flush().await;
            // Dropping the receiver tells `flush_watchers` that this watcher has caught up.
            stopping.take_if(|_| is_stopping);
            if Instant::now() >= sign_at {
                // A node that is cut off hears of no change either.
                self.confirmed_index().await?;
                watcher.add_last_id();
                watcher.flush().await;
                sign_at = Instant::now() + SIGN_OF_LIFE;
            }
            let last = watcher.last;
            let news = status.wait_for(|status| status.raft.applied.0 > last || status.stopped.is_some());
            let has_stopped = tokio::select! {
                news = news => news.map_or(true, |now| now.stopped.is_some()),
                Some(_) = OptionFuture::from(stopping.as_mut().map(|flag| flag.changed())) => false,
                () = sleep_until(sign_at) => false,
            };
            if has_stopped {
                return Err(stopped());
            }
        }
    }

    /// Adds the changes that this node has applied so far.
    async fn send_applied(&self, watcher: &mut Watcher) -> Result<(), Failure> {
        let applied = self.node.applied().0;
        while watcher.last < applied {
            let after = watcher.last;
            let (changes, through) = self.changes(&watcher.prefix, after).await?;
            for change in &changes {
                watcher.add(change).await?;
            }
            // Other entries than commands may have been applied.
            watcher.last = if through == after { applied } else { through };
        }
        Ok(())
    }

    /// The last applied index, once a majority has confirmed that this node lacks nothing.
    async fn confirmed_index(&self) -> Result<u64, Failure> {
        self.query(Query::Summary, Consistency::Linearizable).await?;
        Ok(self.node.applied().0)
    }

    /// The first changes of keys with a prefix after an index.
    pub(super) async fn changes(&self, prefix: &str, after: u64) -> Result<Batch, Failure> {
        let query = Query::Changes { prefix: prefix.to_owned(), after };
        let answer = self.node.query(query, raft_net::Consistency::Stale).await.map_err(|_| stopped())?;
        let Answer::Changes(batch) = answer else { return Err(odd()) };
        // This is read second, so it is the snapshot of the state that has answered, or a newer one.
        batch.filter(|_| after >= self.node.restored().0).ok_or_else(|| gone(after))
    }
}

/// The stream to one client.
struct Watcher {
    sender: mpsc::Sender<Piece>,
    prefix: String,
    /// All changes through this index are sent, or are in `text`.
    last: u64,
    /// What is not sent yet.
    text: String,
    /// An event is begun and not ended.
    is_in_event: bool,
}

impl Watcher {
    /// Adds the event of the next change. It fails if the client reads so slowly that the store forgets the change.
    async fn add(&mut self, change: &Weak<Change>) -> Result<(), Failure> {
        let mut offset = Some(0);
        while let Some(from) = offset {
            offset = self.add_part(&*change.upgrade().ok_or_else(|| gone(self.last))?, from);
            self.is_in_event = offset.is_some();
            if self.text.len() >= PIECE_BYTES {
                self.flush().await;
            }
        }
        Ok(())
    }

    /// Adds an event from an offset of its value on. Returns the offset of the next part, if there is one.
    fn add_part(&mut self, Change { index, key, value }: &Change, from: usize) -> Option<usize> {
        if from == 0 {
            let field = if value.is_some() { "\"value\":\"" } else { "\"deleted\":true" };
            self.text += &format!("id: {index}\ndata: {{\"key\":{},{field}", Value::from(&**key));
        }
        if let Some(value) = value {
            let end = (from + PIECE_BYTES..value.len()).find(|end| value.is_char_boundary(*end));
            let quoted = Value::from(&value[from..end.unwrap_or(value.len())]).to_string();
            self.text += &quoted[1..quoted.len() - 1];
            if end.is_some() {
                return end;
            }
            self.text.push('"');
        }
        self.text += &format!(",\"version\":{index}}}\n\n");
        self.last = *index;
        None
    }

    fn add_last_id(&mut self) {
        self.text += &format!("id: {}\n\n", self.last);
    }

    /// Waits until the client takes the text, or is gone.
    async fn flush(&mut self) {
        if !self.text.is_empty()
            && let Ok(room) = self.sender.reserve().await
        {
            room.send(Ok(std::mem::take(&mut self.text)));
        }
    }

    async fn end(mut self, failure: &Failure) {
        // Nothing can follow half of an event. The client drops it, and learns the reason when it asks again.
        if !self.is_in_event {
            if failure.kind == Kind::Gone {
                self.text += &format!("event: gone\ndata: {}\n\n", failure.line());
                return self.flush().await;
            }
            self.add_last_id();
            // No data, which an old client would take for a change.
            self.text += &format!("event: unavailable\n: {}\n\n", failure.line());
            let _ = timeout(LAST_WORDS, self.flush()).await;
            sleep(LAST_WORDS).await;
        }
        let _ = self.sender.send(Err(io::Error::other(failure.line()))).await;
    }
}

const READ_AGAIN: &str = "read the keys again: GET /keys, then watch from its index";

fn gone(after: u64) -> Failure {
    Failure::new(Kind::Gone, format!("not all changes after version {after} are kept here"), READ_AGAIN)
}
