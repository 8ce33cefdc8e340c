//! Worlds for what this project adds to Raft, and for leases and snapshots. `docs/explanation/design.md` has the promise that each one checks.

mod worlds;

use raft_core::wire;
use raft_sim_world::trace::Facts;

use super::script::{Script, Situation};
use super::search::{Found, Search};
use super::{Act, Broken, Event, Progress};

/// A scenario whose faults and requests are listed in a script.
///
/// The search tries every order of these events and of all messages. It also checks that the cluster recovers from each
/// state once the faults end.
///
/// A *control* is a scenario that drops one assumption on which a guarantee depends. It must violate a rule, which
/// shows that the search can detect such a violation.
///
/// # Example
/// ```
/// use raft_sim_explore::explore::{Finding, Scripted};
///
/// let world = Scripted::named("rollback-unheard").expect("it is in the list");
/// let (finding, _) = world.search(&mut |_| true)?;
/// assert!(matches!(finding, Finding::BreaksAsItMust(_)));
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug)]
pub struct Scripted {
    name: &'static str,
    about: &'static str,
    script: Script,
    must: Must,
}

/// What a search has to find.
#[derive(Clone, Copy, Debug)]
enum Must {
    Reach(&'static [Situation]),
    Break(&'static str),
}

/// The result of searching a [`Scripted`] scenario.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Finding {
    /// No state violates a rule, and the search reached every situation that the scenario is meant to test.
    Holds,
    /// The scenario is a control, and violates the expected rule.
    BreaksAsItMust(Counterexample),
    /// A rule that must hold is violated.
    Broken(Counterexample),
    /// No rule is broken, but that proves nothing, for this reason.
    Vacuous(String),
    /// The search was stopped.
    Stopped,
}

/// A shortest path to a state that violates a rule, or from which the cluster does not recover.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Counterexample {
    /// The rule.
    pub broken: Broken,
    /// A description of each step after the scenario's fixed opening. Answers that do not change a server's state are
    /// omitted.
    pub steps: Vec<String>,
}

impl Scripted {
    /// All scenarios, each followed by its controls.
    #[must_use]
    pub fn all() -> Vec<Scripted> {
        worlds::all()
    }

    /// Returns the scenario with this name.
    #[must_use]
    pub fn named(name: &str) -> Option<Scripted> {
        Scripted::all().into_iter().find(|world| world.name == name)
    }

    /// Its name.
    #[must_use]
    pub fn name(&self) -> &'static str {
        self.name
    }

    /// What happens in it.
    #[must_use]
    pub fn about(&self) -> &'static str {
        self.about
    }

    /// The rule that a control must violate, or `None` if the scenario is not a control.
    #[must_use]
    pub fn must_break(&self) -> Option<&'static str> {
        match self.must {
            Must::Reach(_) => None,
            Must::Break(rule) => Some(rule),
        }
    }

    /// Searches all states of the scenario, or until the first violation. `goes_on` is called periodically, and stops
    /// the search if it returns false.
    ///
    /// # Errors
    /// If the core no longer follows the scenario's fixed opening steps.
    pub fn search(&self, goes_on: &mut dyn FnMut(&Progress) -> bool) -> Result<(Finding, Progress), String> {
        let mut search = Search::of_script(&self.script).map_err(|Broken { oracle, what }| {
            format!("the opening of {} fails: {oracle}: {what}", self.name)
        })?;
        let finding = match (search.run(goes_on), self.must) {
            (Ok(false), _) => Finding::Stopped,
            (Ok(true), Must::Break(rule)) => Finding::Vacuous(format!("the control does not break {rule}")),
            (Ok(true), Must::Reach(situations)) => {
                match situations.iter().find(|situation| !search.reached.contains(situation)) {
                    Some(situation) => Finding::Vacuous(format!("it never happens that {situation}")),
                    None => Finding::Holds,
                }
            }
            (Err(found), Must::Break(rule)) if found.broken.oracle == rule => {
                Finding::BreaksAsItMust(in_words(found))
            }
            (Err(found), _) => Finding::Broken(in_words(found)),
        };
        Ok((finding, search.progress()))
    }
}

fn in_words(Found { broken, steps }: Found) -> Counterexample {
    let line = |(number, act): (usize, Act<Vec<u8>>)| {
        let what = match act {
            Act::Cue(cue) => cue.to_string(),
            Act::Event(Event::Receive(bytes)) => {
                let envelope = wire::from_bytes(&bytes).expect("the search has encoded it");
                format!("from n{}: {}", envelope.from.id.0, Facts::of(&envelope.message).phrase())
            }
            Act::Event(event) => format!("{event:?}"),
        };
        format!("n{}  {what}", number + 1)
    };
    Counterexample { broken, steps: steps.into_iter().map(line).collect() }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_world_that_misses_its_situation_proves_nothing() {
        for must in [Must::Reach(&[Situation::LeaseRead]), Must::Break("stale-read")] {
            let idle = Scripted { name: "idle", about: "", script: Script::default(), must };
            let (finding, _) = idle.search(&mut |_| true).expect("n1 is elected");
            assert!(matches!(finding, Finding::Vacuous(_)), "{finding:?}");
        }
    }
}
