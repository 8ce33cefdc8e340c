//! A model to check, and the verdict of its search.

use super::script::{Script, Situation};
use super::search::Search;
use super::{Bounds, Broken, Counterexample, Progress, models, scripted};

/// A small cluster and the events that may happen in it, which are limited either by bounds or by a script.
///
/// A *control* is a scripted model that drops one assumption on which a guarantee depends. It must violate a rule, which
/// shows that the search can detect such a violation.
///
/// # Example
/// ```
/// use raft_sim_explore::explore::{Model, Verdict};
///
/// let (verdict, _) = Model::named("rollback-unheard")?.search(&mut |_| true)?;
/// assert!(matches!(verdict, Verdict::BreaksAsItMust(_)));
/// # Ok::<(), String>(())
/// ```
#[derive(Clone, Debug)]
pub struct Model {
    /// Its name.
    pub name: &'static str,
    /// What happens in it.
    pub about: &'static str,
    /// Whether its search needs minutes and gigabytes of memory, rather than seconds.
    pub is_large: bool,
    /// The rule that it must violate, if it is a control.
    pub must_break: Option<&'static str>,
    /// The situations without which its search proves nothing.
    pub(super) must_reach: &'static [Situation],
    pub(super) bounds: Bounds,
    pub(super) script: Option<Script>,
}

/// The result of a search.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// No state violates a rule, and the search reached every situation that the model is meant to test.
    Holds,
    /// The model is a control, and violates the expected rule.
    BreaksAsItMust(Counterexample),
    /// A rule that must hold is violated.
    Broken(Counterexample),
    /// No rule is violated, but that proves nothing, for this reason.
    Vacuous(String),
    /// The search was stopped. All paths with fewer steps than [`Progress::depth`] keep the rules.
    Stopped,
}

impl Model {
    /// A model without a script.
    #[must_use]
    pub fn bounded(name: &'static str, about: &'static str, bounds: Bounds) -> Model {
        Model { name, about, is_large: false, must_break: None, must_reach: &[], bounds, script: None }
    }

    /// All predefined models. Each scripted model is followed by its controls.
    #[must_use]
    pub fn all() -> Vec<Model> {
        [models::all(), scripted::all()].concat()
    }

    /// The predefined model with this name.
    ///
    /// # Errors
    /// If there is none.
    pub fn named(name: &str) -> Result<Model, String> {
        let model = Model::all().into_iter().find(|model| model.name == name);
        model.ok_or_else(|| format!("no model is called {name}; `cargo xtask explore --list` shows them"))
    }

    /// Searches all states, or until the first violation. `goes_on` is called periodically, and stops the search if it
    /// returns false.
    ///
    /// # Errors
    /// If the bounds are invalid, or if the core no longer follows the opening of the script.
    pub fn search(&self, goes_on: &mut dyn FnMut(&Progress) -> bool) -> Result<(Verdict, Progress), String> {
        self.bounds.validate()?;
        let mut search =
            Search::new(self.bounds, self.script.clone()).map_err(|Broken { oracle, what }| {
                format!("the opening of {} fails: {oracle}: {what}", self.name)
            })?;
        let result = search.run(goes_on);
        let missed = self.must_reach.iter().find(|situation| !search.reached.contains(situation));
        let verdict = match (result, self.must_break, missed) {
            (Err(found), Some(rule), _) if found.broken.oracle == rule => Verdict::BreaksAsItMust(found),
            (Err(found), ..) => Verdict::Broken(found),
            (Ok(false), ..) => Verdict::Stopped,
            (Ok(true), Some(rule), _) => Verdict::Vacuous(format!("the control does not break {rule}")),
            (Ok(true), None, Some(missed)) => {
                Verdict::Vacuous(format!("no state has the situation {missed:?}"))
            }
            (Ok(true), None, None) if search.progress().steps == 0 => {
                Verdict::Vacuous("nothing can happen within these bounds; raise --timeouts".to_owned())
            }
            (Ok(true), None, None) => Verdict::Holds,
        };
        Ok((verdict, search.progress()))
    }
}
