//! The result of a walk.

use std::panic::{AssertUnwindSafe, catch_unwind};

use raft_sim_oracles::failure::{Breach, FailureKind};

use super::{Application, Log, panicked};

/// What one walk has shown.
pub struct Walked {
    /// Its counts and its trace.
    pub log: Log,
    /// The rule that it has violated.
    pub breach: Option<Breach>,
    /// If it was traced: the operations of its clients, if they keep a history.
    pub history: Option<String>,
}

impl Walked {
    /// Adds the verdict of the application, if the walk had one.
    pub(crate) fn of(
        (mut log, breach): (Log, Option<Breach>),
        application: Option<&dyn Application>,
    ) -> Walked {
        let Some(application) = application else { return Walked { log, breach, history: None } };
        let verdict = || match catch_unwind(AssertUnwindSafe(|| application.verdict())) {
            Ok(verdict) => verdict.err().map(Breach::from),
            Err(panic) => Some(panicked(&*panic)),
        };
        // A wrong answer counts more than a late one.
        let is_late = breach.as_ref().is_none_or(|breach| breach.oracle == "availability");
        let breach = is_late.then(verdict).flatten().or(breach).map(|breach| application.explain(&breach));
        let is_traced = log.trace.is_on();
        if is_traced && breach.as_ref().is_some_and(|breach| breach.kind == FailureKind::Linearizability) {
            log.trace.operations = application.wrong_operations();
        }
        log.has_clients = true;
        Walked { log, breach, history: is_traced.then(|| application.history()).flatten() }
    }
}
