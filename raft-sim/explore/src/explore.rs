//! Exhaustive model checking of the production core: every order of events, within stated bounds.
//!
//! ```text
//! Model -> search      breadth first: each distinct state of the cluster is expanded once    (search.rs)
//!            server    the core, the journal, the wire and a disk                            (server.rs, canonical.rs)
//!            symmetry  states in which servers have changed places count as one              (symmetry.rs)
//!            ledger    the rules that hold between servers                                   (ledger.rs)
//!
//! scripted -> opening  a fixed way to the situation of the model                             (scripted.rs, script.rs)
//!             search   as above, with the cues of the script in place of the bounds          (search/cues.rs)
//!             calm     from each state, the faults end, and the cluster must recover         (calm.rs)
//! ```
//!
//! Within the bounds, the search omits only two things: the random part of timeouts, and how long answers took (see
//! `canonical.rs`). The time that answers took can make a pre-candidate yield to a rival, so if two states differ only
//! in that time, the search may miss one campaign.
//!
//! Clocks are independent, so any timer may expire at any moment. Leases, snapshots, quiescence, retransmissions and
//! [`recall_timeout`](raft_core::Config::recall_timeout) are enabled only in scripted models. Wiped disks are
//! covered by the core's own tests, in `raft-core/src/raft/tests/explore.rs`.

mod calm;
mod canonical;
mod event;
mod ledger;
mod model;
mod models;
mod script;
mod scripted;
mod search;
mod server;
mod symmetry;
#[cfg(test)]
mod tests;

use std::ops::Range;

use clap::Args;
use raft_core::{Member, Target};

pub use model::{Model, Verdict};
pub use search::{Counterexample, Progress};

use event::{Cue, Event};
use server::member;

/// The most servers of a world: voters, and the one that a change adds.
const SERVERS_MAX: usize = 5;

/// The bounds of a search: the number of servers, and how often each kind of event may happen, summed over all servers.
#[derive(Args, Clone, Copy, Debug, Default, PartialEq, Eq)]
#[group(requires = "voters")]
pub struct Bounds {
    /// Check a custom model with this many voters and the bounds below
    #[arg(long, value_name = "N", required = false)]
    voters: u8,
    /// The highest term
    #[arg(long, value_name = "N", default_value_t = 1)]
    terms: u8,
    /// Maximum number of timer expiries, and of election timeouts without a message from a leader
    #[arg(long, value_name = "N", default_value_t = 1)]
    timeouts: u8,
    /// Maximum number of proposed commands
    #[arg(long, value_name = "N", default_value_t = 0)]
    proposals: u8,
    /// Maximum number of reads
    #[arg(long, value_name = "N", default_value_t = 0)]
    reads: u8,
    /// The highest heartbeat round of a leader; each redelivered read begins a round, so reads need this bound
    #[arg(long, value_name = "N", default_value_t = 2)]
    rounds: u8,
    /// Maximum number of crashes, each followed by a restart
    #[arg(long, value_name = "N", default_value_t = 0)]
    restarts: u8,
    /// Maximum number of restarts with a damaged disk sector
    #[arg(long, value_name = "N", default_value_t = 0)]
    damages: u8,
    /// Maximum number of membership changes, in which a new server replaces the first server
    #[arg(long, value_name = "N", default_value_t = 0)]
    changes: u8,
    /// Let disk writes take time, so that a server can crash before or during a write
    #[arg(long)]
    slow_disks: bool,
}

/// How many of the bounds are budgets: see [`Cue::budget`].
const BUDGETS: usize = 6;

impl Bounds {
    /// Checks that these bounds are valid.
    ///
    /// # Errors
    /// If they are not. The message says what to change.
    fn validate(&self) -> Result<(), String> {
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

    fn target(&self) -> Target {
        Target::of_voters((1..=usize::from(self.voters)).map(member))
    }

    fn budgets(&self) -> [u8; BUDGETS] {
        [self.timeouts, self.proposals, self.reads, self.restarts, self.damages, self.changes]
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

impl<N> From<raft_sim_oracles::invariants::Violated<N>> for Broken {
    fn from(violated: raft_sim_oracles::invariants::Violated<N>) -> Broken {
        Broken::new(violated.rule, violated.what)
    }
}

impl Broken {
    fn new(oracle: &'static str, what: String) -> Broken {
        Broken { oracle, what }
    }
}
