//! The steps of a contract file, and the check of one step.

use std::time::{Duration, Instant};

use super::pattern;
use super::stage::Stage;

/// How long `until` repeats a step.
const PATIENCE: Duration = Duration::from_secs(60);

/// A step, and the facts that it must give.
pub(super) struct Step {
    line: usize,
    action: String,
    pub(super) expected: Vec<String>,
}

pub(super) fn parse(text: &str) -> Vec<Step> {
    let mut steps: Vec<Step> = Vec::new();
    for (line, text) in (1..).zip(text.lines()) {
        if let Some(fact) = text.strip_prefix("    ") {
            steps.last_mut().unwrap().expected.push(String::from(fact));
        } else if let Some(more) = text.strip_prefix("| ") {
            steps.last_mut().unwrap().action += &format!("\n{more}");
        } else if !text.is_empty() && !text.starts_with('#') {
            steps.push(Step { line, action: String::from(text), expected: Vec::new() });
        }
    }
    steps
}

impl Step {
    /// Performs the step. The error begins with the number of its line.
    pub(super) fn check(&self, stage: &mut Stage) -> Result<(), String> {
        let (action, deadline) = match self.action.strip_prefix("until ") {
            Some(action) => (action, Instant::now() + PATIENCE),
            None => (self.action.as_str(), Instant::now()),
        };
        loop {
            let facts = stage.perform(action);
            let mut missing = self.expected.clone();
            missing.retain(|one| !facts.iter().any(|fact| pattern::matches(one, fact, &mut stage.numbers)));
            if missing.is_empty() {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let (missing, found) = (missing.join("\n    "), Vec::from_iter(facts).join("\n    "));
                let (line, errors) = (self.line, stage.errors());
                return Err(format!(
                    "{line}: {action}\nmissing:\n    {missing}\nfound:\n    {found}\n{errors}"
                ));
            }
            std::thread::sleep(Duration::from_millis(20));
        }
    }
}
