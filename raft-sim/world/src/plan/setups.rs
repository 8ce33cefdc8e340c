//! The file of a `Hunt`'s plan.

use serde_json::{Value, json};

use super::{file_text, indented};
use crate::swarm::{CrashSetup, DiskSetup, NetworkSetup, Setup};

impl Setup {
    /// Formats the setup as the text of a plan file, with one line for each section, each fault and each stream of decisions.
    #[must_use]
    pub fn to_text(&self) -> String {
        let defaults = json!({
            "network": NetworkSetup::default(),
            "disk": DiskSetup::default(),
            "crash": CrashSetup::default(),
        });
        let (mut all, mut lines) = (json!(self), Vec::new());
        for (name, part) in all.as_object_mut().into_iter().flatten() {
            if let Value::Object(fields) = part {
                fields.retain(|field, value| defaults[name][field] != *value);
            }
            if name != "faults" && name != "decisions" {
                lines.push(format!("\"{name}\": {part}"));
            }
        }
        lines.push(format!(
            "\"faults\": [{}]",
            indented(self.faults.iter().map(|fault| json!(fault).to_string()))
        ));
        if let Some(decisions) = &self.decisions {
            let streams = decisions.iter().map(|(stream, answers)| {
                let answers: Vec<String> =
                    answers.iter().map(|(number, answer)| format!("\"{number}\":{answer}")).collect();
                format!("{}: {{{}}}", json!(stream), answers.join(","))
            });
            lines.push(format!("\"decisions\": {{{}}}", indented(streams)));
        }
        file_text(lines)
    }
}
