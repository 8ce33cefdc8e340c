//! The store for clients. The HTTP routes and the line protocol both use it.

mod advice;
mod elections;
mod failures;
mod feature_level;
mod health;
mod many;
pub(crate) mod members;
pub(crate) mod names;
mod observe;
mod quota;
pub(crate) mod rivals;
pub(crate) mod setup;
pub(crate) mod turn;
pub(crate) mod watch;

use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use raft_core::Refused;
use raft_core::replica::SessionId;
use raft_net::secure::ClusterSecrets;
use raft_net::{Client, ClientError, Freshness, Index, Node, NodeStatus, ProposeError};
use serde::{Deserialize, Serialize};
use tokio::sync::{RwLock, watch as flag};
use tokio::time::{Instant, timeout_at};

use self::elections::Elections;
use self::many::Kept;
use self::rivals::Rivals;
use self::turn::Turn;
use crate::command::{Ask, RequestId, Wants};
use crate::config::Settings;
use crate::failure::{Failure, Kind};
use crate::lock::lock;
use crate::long::{self, Room};
use crate::monitoring::Metrics;
use crate::report::TimingReport;
use crate::store::{Answer, Command, Condition, Held, Query, Response, Store};

/// A refused request tries again after this time, which doubles with each try, or as soon as there is another leader.
const FIRST_PAUSE: Duration = Duration::from_millis(10);
const PAUSE_MAX: Duration = Duration::from_millis(500);

/// How fresh the answer to a read is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Consistency {
    /// The answer contains every write that was answered before the read.
    Linearizable,
    /// The answer comes at once from the state of this node.
    Stale,
    /// It does so if that state is known to be fresh enough.
    #[serde(skip)]
    Bounded(Freshness),
}

impl Consistency {
    /// That of the parameters of a read.
    pub(crate) fn of(
        named: Option<Consistency>,
        max_age_ms: Option<u64>,
        min_version: Option<u64>,
    ) -> Result<Consistency, Failure> {
        match (named, max_age_ms, min_version) {
            (named, None, None) => Ok(named.unwrap_or(Consistency::Linearizable)),
            (None, Some(age), None) => {
                Ok(Consistency::Bounded(Freshness::Within(Duration::from_millis(age))))
            }
            (None, None, Some(version)) => Ok(Consistency::Bounded(Freshness::After(Index(version)))),
            _ => Err(Failure::new(
                Kind::BadRequest,
                "more than one of consistency, max_age_ms and min_version",
                "give one of them",
            )),
        }
    }
}

/// A successful answer.
#[derive(Clone, Debug, Default, Serialize)]
pub(crate) struct Reply {
    /// The key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) key: Option<String>,
    /// The key's current value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) value: Option<String>,
    /// The version of the value.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) version: Option<u64>,
    /// True for a deletion.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub(crate) deleted: bool,
    /// The number of a new session.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) session: Option<u64>,
    /// The room for a long value that was read, to be held until it is sent.
    #[serde(skip)]
    pub(crate) room: Room,
}

impl Reply {
    /// The value, or the number of the session.
    pub(crate) fn text(&self) -> String {
        self.value.clone().or_else(|| Some(self.session?.to_string())).unwrap_or_default()
    }
}

/// One node, for its clients.
pub(crate) struct Service {
    node: Node<Store>,
    /// For reads within a bound.
    reader: Client<Store>,
    settings: Settings,
    secrets: ClusterSecrets,
    started: Instant,
    elections: Elections,
    metrics: Metrics,
    stop: flag::Sender<bool>,
    writes: Mutex<TimingReport>,
    /// A node that has not applied this entry is catching up.
    due_index: AtomicU64,
    is_draining: AtomicBool,
    /// Each HTTP request holds a read lock until its answer begins, so that a node that stops can wait for them.
    pub(crate) requests: RwLock<()>,
    /// Becomes true just before an orderly stop. Each watcher holds a receiver until it has caught up after that.
    is_stopping: flag::Sender<bool>,
    kept_states: Mutex<Vec<Arc<Kept>>>,
    rivals: flag::Sender<Rivals>,
    /// The node's identity and public key, once it was read from the data directory.
    own_record: OnceLock<String>,
}

impl Service {
    /// A service for a running node. The returned receiver becomes true when a client requests that the node stops.
    pub(crate) fn new(
        node: Node<Store>,
        settings: Settings,
        secrets: ClusterSecrets,
        metrics: Metrics,
    ) -> (Arc<Service>, flag::Receiver<bool>) {
        let (stop, stopped) = flag::channel(false);
        let elections = Elections::watch(node.watch_status());
        (
            Arc::new(Service {
                reader: node.client().with_timeout(settings.links.read_timeout(settings.election_timeout_ms)),
                due_index: AtomicU64::new(node.status().raft.known_commit.0),
                is_draining: AtomicBool::new(false),
                requests: RwLock::default(),
                is_stopping: flag::Sender::new(false),
                kept_states: Mutex::default(),
                rivals: flag::Sender::new(None),
                own_record: OnceLock::new(),
                node,
                settings,
                secrets,
                started: Instant::now(),
                elections,
                metrics,
                stop,
                writes: Mutex::default(),
            }),
            stopped,
        )
    }

    /// The node's settings.
    pub(crate) fn settings(&self) -> &Settings {
        &self.settings
    }

    /// Applies a command. With a request id, it is applied at most once, even if it is sent several times.
    pub(crate) async fn change(
        &self,
        id: Option<RequestId>,
        command: Command,
        turn: Option<&Turn>,
    ) -> Result<Reply, Failure> {
        let began = Instant::now();
        let ahead = match turn {
            Some(turn) => self.try_ahead(turn, id, &command).await,
            None => None,
        };
        let response = match ahead {
            Some(result) => result.map_err(|error| self.propose_failure(error).1)?,
            None if turn.is_some_and(Turn::is_after_unknown) => return Err(Failure::after_unknown()),
            None => self.propose(id, &command, turn).await?,
        };
        let mut writes = lock(&self.writes);
        writes.count += 1;
        writes.us += u64::try_from(began.elapsed().as_micros()).unwrap_or(u64::MAX);
        drop(writes);
        reply_to(command, response)
    }

    async fn propose(
        &self,
        id: Option<RequestId>,
        command: &Command,
        turn: Option<&Turn>,
    ) -> Result<Response, Failure> {
        let mut wait = self.wait(turn);
        loop {
            self.check_serves(turn).await?;
            let result = match id {
                None => self.node.propose(command.clone()).await,
                Some(id) => self.node.propose_in(id.request(), command.clone()).await,
            };
            match result {
                Ok(response) => return Ok(response),
                Err(error) => wait.or_fail(self.propose_failure(error)).await?,
            }
        }
    }

    /// Runs a parsed command.
    pub(crate) async fn answer(&self, ask: Ask, turn: Option<&Turn>) -> Result<(Wants, Reply), Failure> {
        let wants = ask.wants();
        let reply = match ask {
            Ask::Change(id, command) => self.change(id, command, turn).await?,
            Ask::Get(key) => self.get(key, Consistency::Linearizable, turn).await?,
            Ask::OpenSession => self.open_session(turn).await?,
        };
        Ok((wants, reply))
    }

    /// Opens a session.
    pub(crate) async fn open_session(&self, turn: Option<&Turn>) -> Result<Reply, Failure> {
        wait_for(turn).await;
        let mut wait = self.wait(turn);
        loop {
            self.check_serves(turn).await?;
            match self.node.open_session().await {
                Ok(session) => return Ok(Reply { session: Some(session.0), ..Reply::default() }),
                Err(error) => wait.or_fail(self.propose_failure(error)).await?,
            }
        }
    }

    /// Closes a session.
    pub(crate) async fn close_session(&self, session: u64) -> Result<Reply, Failure> {
        self.check_serves(None).await?;
        let (mut wait, mut is_unknown) = (self.wait(None), false);
        loop {
            match self.node.close_session(SessionId(session)).await {
                Ok(()) => return Ok(Reply { session: Some(session), ..Reply::default() }),
                Err(error) => {
                    // To close it twice does no harm.
                    let is_open = error == ProposeError::UnknownOutcome;
                    is_unknown |= is_open;
                    let (may_repeat, mut failure) = self.propose_failure(error);
                    if is_unknown {
                        let error = "nobody knows whether the session was or will be closed";
                        failure = Failure::new(Kind::Unknown, error, "it is safe to ask again");
                    }
                    wait.or_fail((may_repeat || is_open, failure)).await?;
                }
            }
        }
    }

    /// Reads a key.
    pub(crate) async fn get(
        &self,
        key: String,
        consistency: Consistency,
        turn: Option<&Turn>,
    ) -> Result<Reply, Failure> {
        wait_for(turn).await;
        let mut answer = match turn.filter(|_| consistency == Consistency::Linearizable) {
            Some(turn) => Answer::Held(self.read_in_run(turn, &key).await?),
            None => self.query_in(turn, Query::Get { key: key.clone() }, consistency).await?,
        };
        let mut room = None;
        if let Answer::Long(bytes) = answer {
            room = long::admit_answer(bytes).await?;
            // The state only advances, so this value is at least as fresh.
            answer = Answer::Held(self.local_state().await?.0.get(&key).cloned());
        }
        let Answer::Held(Some(Held { value, version })) = answer else { return Err(Failure::absent()) };
        Ok(Reply { key: Some(key), value: Some(value), version: Some(version), room, ..Reply::default() })
    }

    async fn query(&self, query: Query, consistency: Consistency) -> Result<Answer, Failure> {
        self.query_in(None, query, consistency).await
    }

    async fn query_in(
        &self,
        turn: Option<&Turn>,
        query: Query,
        consistency: Consistency,
    ) -> Result<Answer, Failure> {
        if consistency == Consistency::Stale {
            self.check_state(turn).await?;
        } else {
            self.check_serves(turn).await?;
        }
        // The node itself would wait for a leader, as long as a read may take.
        let is_in_vain =
            turn.is_some_and(Turn::has_waited_in_vain) && self.node.status().raft.leader.is_none();
        let consistency = match consistency {
            Consistency::Linearizable if is_in_vain => return Err(failures::no_leader()),
            Consistency::Linearizable => raft_net::Consistency::Linearizable,
            Consistency::Stale => raft_net::Consistency::Stale,
            Consistency::Bounded(freshness) => {
                return self.read_within(query, freshness, turn, is_in_vain).await;
            }
        };
        let mut wait = self.wait(turn);
        loop {
            match self.node.query(query.clone(), consistency).await {
                Ok(answer) => return Ok(answer),
                Err(error) => {
                    if error == Refused::TimedOut {
                        turn.inspect(|turn| turn.note_waited_in_vain());
                    }
                    wait.or_fail(self.query_failure(error)).await?;
                }
            }
        }
    }

    async fn read_within(
        &self,
        query: Query,
        freshness: Freshness,
        turn: Option<&Turn>,
        is_in_vain: bool,
    ) -> Result<Answer, Failure> {
        // Such a read may need no leader, so it gets a try even after an earlier one has waited in vain.
        let hurried = is_in_vain.then(|| self.reader.clone().with_timeout(Duration::ZERO));
        match hurried.as_ref().unwrap_or(&self.reader).read(query, freshness).await {
            Ok(answer) => self.check_kept(freshness).await.map(|()| answer),
            Err(ClientError::Refused(refused)) => {
                turn.inspect(|turn| turn.note_waited_in_vain());
                Err(self.query_failure(refused).1)
            }
            Err(ClientError::Ahead { last, .. }) => {
                let error = format!("the version is above {}, the highest version of this cluster", last.0);
                Err(Failure::new(
                    Kind::BadRequest,
                    error,
                    "give the number in the ETag of one of its answers",
                ))
            }
            Err(ClientError::Lost { kept, .. }) => Err(failures::lost(kept.0)),
            Err(_) => Err(failures::odd()),
        }
    }

    /// Refuses a version that was lost before the backup was taken from which this cluster was restored.
    async fn check_kept(&self, freshness: Freshness) -> Result<(), Failure> {
        let Freshness::After(Index(version)) = freshness else { return Ok(()) };
        let (answer, _) =
            self.reader.inspect(Query::Lost { version }).await.map_err(|_| failures::stopped())?;
        if let Answer::Lost(Some(kept)) = answer { Err(failures::lost(kept)) } else { Ok(()) }
    }

    /// Begins the time in which a request may wait for a leader.
    fn wait<'a>(&'a self, turn: Option<&'a Turn>) -> Wait<'a> {
        let has_time = !turn.is_some_and(Turn::has_waited_in_vain);
        let patience = if has_time { self.settings.leader_patience() } else { Duration::ZERO };
        Wait { node: &self.node, deadline: Instant::now() + patience, pause: FIRST_PAUSE, turn }
    }
}

/// The wait of one request for a leader.
struct Wait<'a> {
    node: &'a Node<Store>,
    deadline: Instant,
    pause: Duration,
    turn: Option<&'a Turn>,
}

impl Wait<'_> {
    /// Waits a little if a retry may succeed and the request certainly had no effect. Otherwise returns the failure.
    async fn or_fail(&mut self, (is_passing, failure): (bool, Failure)) -> Result<(), Failure> {
        if !is_passing {
            return Err(failure);
        }
        let mut status = self.node.watch_status();
        let (leader, again) = (status.borrow().raft.leader, Instant::now() + self.pause);
        self.pause = (2 * self.pause).min(PAUSE_MAX);
        let _ = timeout_at(again.min(self.deadline), status.wait_for(|now| now.raft.leader != leader)).await;
        // Without a leader, another try would only be refused, and counted as a further request.
        let is_news = |now: &NodeStatus| now.raft.leader.is_some() || now.is_removed || now.stopped.is_some();
        if Instant::now() >= self.deadline
            || timeout_at(self.deadline, status.wait_for(is_news)).await.is_err()
        {
            self.turn.inspect(|turn| turn.note_waited_in_vain());
            return Err(failure);
        }
        Ok(())
    }
}

async fn wait_for(turn: Option<&Turn>) {
    if let Some(turn) = turn {
        turn.wait().await;
    }
}

/// The answer for the client that sent the command.
fn reply_to(command: Command, response: Response) -> Result<Reply, Failure> {
    let (key, value, is_conditional) = match command {
        Command::Set { key, value, condition } => (key, Some(value), condition != Condition::Always),
        Command::Delete { key, condition } | Command::EarlyDelete { key, condition } => {
            (key, None, condition != Condition::Always)
        }
        Command::CompareAndSet { key, new, .. } => (key, Some(new), false),
        Command::Increment { key, .. } => (key, None, false),
        Command::SetQuota(_) => return Err(failures::odd()),
    };
    let conflict = |error: String, hint: &str| Err(Failure::new(Kind::Conflict, error, hint));
    let changed = |key, version| Reply { key: Some(key), version: Some(version), ..Reply::default() };
    match response {
        Response::Set { version } => Ok(Reply { value, ..changed(key, version) }),
        Response::Deleted { version } => Ok(Reply { deleted: true, ..changed(key, version) }),
        Response::Number { value, version } => {
            Ok(Reply { value: Some(value.to_string()), ..changed(key, version) })
        }
        Response::Full(quota) => Err(quota::full(quota)),
        Response::QuotaSet => Err(failures::odd()),
        Response::NotFound => Err(Failure::absent()),
        Response::Mismatch(held) => {
            let mut failure = if is_conditional {
                let hint = "read the key, and send the ETag that you got with If-Match";
                Failure::new(Kind::PreconditionFailed, "the key is not as the condition says", hint)
            } else {
                let hint = "nothing changed; read the key and try again";
                Failure::new(Kind::Conflict, "the key has another value", hint)
            };
            match held {
                Some(held) => {
                    failure.body.value = Some(held.value);
                    failure.body.version = Some(held.version);
                }
                None => failure.body.error = String::from("the key does not exist"),
            }
            Err(failure)
        }
        Response::NotANumber { .. } => conflict(
            format!("the value of {key:?} is not a whole number of 64 bits"),
            "INCR needs a number: SET it to one first",
        ),
        Response::Overflow { value, .. } => conflict(
            format!("the number is {value}, and the sum would not fit in 64 bits"),
            "nothing changed",
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn held() -> Option<Held> {
        Some(Held { value: "x".into(), version: 3 })
    }

    #[test]
    fn a_mismatch_is_a_conflict_or_a_failed_precondition_and_says_what_is_there() {
        let swap = Command::CompareAndSet { key: "k".into(), expected: None, new: "n".into() };
        let failure = reply_to(swap, Response::Mismatch(held())).unwrap_err();
        assert_eq!((failure.kind, failure.body.value.as_deref()), (Kind::Conflict, Some("x")));
        let set = Command::Set { key: "k".into(), value: "v".into(), condition: Condition::Version(2) };
        let failure = reply_to(set, Response::Mismatch(held())).unwrap_err();
        assert_eq!((failure.kind, failure.body.version), (Kind::PreconditionFailed, Some(3)));
    }
}
