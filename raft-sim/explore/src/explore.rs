//! Exhaustive model checking of the production core: every order of events, within stated bounds.
//!
//! ```text
//! Bounds -> search     breadth first: each distinct state of the cluster is expanded once    (search.rs)
//!             server   the core, the journal, the wire and a disk                            (server.rs, canonical.rs)
//!             symmetry states in which servers have changed places count as one              (symmetry.rs)
//!             ledger   the rules that hold between servers                                   (ledger.rs)
//!        -> Path       the fewest steps to a violation, to replay with a record              (playback.rs)
//!
//! Scripted -> opening  a fixed way to the situation of the world                             (scripted.rs, script.rs)
//!             search   as above, with the cues of the script in place of the bounds          (server/cues.rs)
//!             calm     from each state, the faults end, and the cluster must recover         (calm.rs)
//! ```
//!
//! Within the bounds, the search omits only two things: the random part of timeouts, and how long answers took (see
//! `canonical.rs`). The time that answers took can make a pre-candidate yield to a rival, so if two states differ only
//! in that time, the search may miss one campaign.
//!
//! Clocks are independent, so any timer may expire at any moment. Leases, snapshots, quiescence, retransmissions and
//! [`recall_timeout`](raft_core::Config::recall_timeout) are enabled only in [`Scripted`] scenarios. Wiped disks are
//! covered by the core's own tests, in `raft-core/src/raft/tests/explore.rs`.

mod calm;
mod canonical;
mod ledger;
mod models;
mod playback;
mod script;
mod scripted;
mod search;
mod server;
mod symmetry;
#[cfg(test)]
mod tests;

use std::ops::Range;

use raft_core::{Configuration, Member, Target};
use serde::{Deserialize, Serialize};

pub use models::{MODELS, Model};
pub use playback::{Path, Step};
pub use scripted::{Counterexample, Finding, Scripted};
pub use search::Progress;

use script::Cue;
use search::Search;
use server::member;

/// The most servers of a world: voters, and the one that a change adds.
const SERVERS_MAX: usize = 5;

/// The bounds of a search: the number of servers, and how often each kind of event may happen, summed over all servers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Bounds {
    /// The servers that vote from the beginning.
    pub voters: u8,
    /// The highest term.
    pub terms: u8,
    /// Timers that expire, and election timeouts during which a server hears from no leader.
    pub timeouts: u8,
    /// Commands that clients propose.
    #[serde(default)]
    pub proposals: u8,
    /// Reads of clients.
    #[serde(default)]
    pub reads: u8,
    /// The highest heartbeat round of a leader. Without this bound, a search with reads would never end, because the
    /// leader begins a new round whenever a read request is delivered again.
    #[serde(default = "rounds_of_file")]
    pub rounds: u8,
    /// Crashes, each with a restart.
    #[serde(default)]
    pub restarts: u8,
    /// Restarts after which a sector of a disk is damaged.
    #[serde(default)]
    pub damages: u8,
    /// Membership changes, each of which replaces the first voter with a new server.
    #[serde(default)]
    pub changes: u8,
    /// Whether disk writes take time, so that a crash can happen before or during a write. If false, writes complete
    /// immediately.
    #[serde(default)]
    pub slow_disks: bool,
}

/// In a file that does not say: more than any world reaches.
fn rounds_of_file() -> u8 {
    u8::MAX
}

/// How many of the bounds are budgets: see [`Event::budget`].
const BUDGETS: usize = 6;

impl Bounds {
    /// Checks that these bounds are valid.
    ///
    /// # Errors
    /// If they are not. The message says what to change.
    pub(crate) fn validate(&self) -> Result<(), String> {
        if self.voters == 0 || self.servers().len() > SERVERS_MAX {
            return Err(format!(
                "a model needs 1 to {SERVERS_MAX} servers, including the one that a change adds"
            ));
        }
        if self.voters == 1 && self.damages > 0 {
            return Err("nobody can repair a sole voter: take two voters, or no damage".to_owned());
        }
        if self.terms == 0 {
            return Err("a model needs at least one term".to_owned());
        }
        Ok(())
    }

    /// Whether a majority of the founders always has what is committed.
    fn keeps_copies(&self) -> bool {
        self.changes == 0 && self.damages == 0
    }

    /// The servers, counted from 0.
    fn servers(&self) -> Range<usize> {
        0..usize::from(self.voters) + usize::from(self.changes > 0)
    }

    fn number_of(&self, wanted: Member) -> Option<usize> {
        self.servers().find(|number| member(*number) == wanted)
    }

    fn founding(&self) -> Configuration {
        Configuration::of_voters((0..usize::from(self.voters)).map(member))
    }

    fn target(&self) -> Target {
        Target::of_voters((1..=usize::from(self.voters)).map(member))
    }

    fn budgets(&self) -> [u8; BUDGETS] {
        [self.timeouts, self.proposals, self.reads, self.restarts, self.damages, self.changes]
    }
}

/// An event at one server. `M` is the type that identifies a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Event<M> {
    /// It receives a message.
    Receive(M),
    /// Its next timer expires.
    Timer,
    /// An election timeout passes without a message from a leader, but the server's own timer has not expired yet.
    Silence,
    /// A client proposes a command.
    Propose,
    /// A client reads.
    Read,
    /// An operator requests a membership change.
    Change,
    /// Its disk has synced the batch under way.
    Synced,
    /// It crashes and restarts. Its disk keeps all synced data, and this many operations of the batch that was being
    /// written.
    Restart(u16),
    /// It restarts after being idle, and this sector of its disk is corrupted. Sectors are numbered across all files,
    /// in the order of their names.
    Damage(u16),
    /// It restarts after being idle, and this sector of its disk has zeros, as if it had never been written.
    Blank(u16),
}

impl<M> Event<M> {
    /// The bound that limits how often this may happen, by its place in [`Bounds::budgets`].
    fn budget(&self) -> Option<usize> {
        match self {
            Event::Receive(_) | Event::Synced => None,
            Event::Timer | Event::Silence => Some(0),
            Event::Propose => Some(1),
            Event::Read => Some(2),
            Event::Restart(_) => Some(3),
            Event::Damage(_) | Event::Blank(_) => Some(4),
            Event::Change => Some(5),
        }
    }

    /// Whether the server starts anew.
    fn is_start(&self) -> bool {
        matches!(self, Event::Restart(_) | Event::Damage(_) | Event::Blank(_))
    }

    /// The same event with another name of its message.
    fn map<N>(self, name: impl FnOnce(M) -> N) -> Event<N> {
        match self {
            Event::Receive(message) => Event::Receive(name(message)),
            Event::Timer => Event::Timer,
            Event::Silence => Event::Silence,
            Event::Propose => Event::Propose,
            Event::Read => Event::Read,
            Event::Change => Event::Change,
            Event::Synced => Event::Synced,
            Event::Restart(kept) => Event::Restart(kept),
            Event::Damage(sector) => Event::Damage(sector),
            Event::Blank(sector) => Event::Blank(sector),
        }
    }
}

/// All that may happen to a server: an event within the bounds, or a cue of a script.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
enum Act<M> {
    Event(Event<M>),
    Cue(Cue),
}

impl<M> Act<M> {
    /// Whether the server starts anew.
    fn is_start(&self) -> bool {
        match self {
            Act::Event(event) => event.is_start(),
            Act::Cue(cue) => cue.is_start(),
        }
    }

    /// The same with another name of its message.
    fn map<N>(self, name: impl FnOnce(M) -> N) -> Act<N> {
        match self {
            Act::Event(event) => Act::Event(event.map(name)),
            Act::Cue(cue) => Act::Cue(cue),
        }
    }
}

/// A rule that was broken.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Broken {
    /// The name of the rule: see `story::rule_of`.
    pub oracle: &'static str,
    /// What happened.
    pub what: String,
}

impl Broken {
    fn new(oracle: &'static str, what: String) -> Broken {
        Broken { oracle, what }
    }
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No state within the bounds breaks a rule.
    Holds,
    /// A rule is violated, and no shorter path violates one. Answers that do not change a server's state do not count
    /// as steps.
    Broken(Broken, Path),
    /// The search was stopped. All paths with fewer steps than [`Progress::depth`] keep the rules.
    Stopped,
}

/// Searches all states within the bounds, or until the first violation. `goes_on` is called periodically, and stops the
/// search if it returns false.
///
/// # Errors
/// If the bounds are invalid.
pub fn explore(
    bounds: &Bounds,
    goes_on: &mut dyn FnMut(&Progress) -> bool,
) -> Result<(Verdict, Progress), String> {
    bounds.validate()?;
    let mut search =
        Search::new(*bounds).map_err(|broken| format!("the servers can't start: {}", broken.what))?;
    let verdict = match search.run(goes_on) {
        Ok(true) => Verdict::Holds,
        Ok(false) => Verdict::Stopped,
        Err(found) => {
            let path = Path::to(&found, bounds).map_err(|broken| broken.what)?;
            Verdict::Broken(found.broken, path)
        }
    };
    Ok((verdict, search.progress()))
}
