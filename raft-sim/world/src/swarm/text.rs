//! A setup as a short file.

use serde_json::{Value, json};

use super::{CrashSetup, DiskSetup, NetworkSetup, Settings, Setup};

impl Setup {
    /// Formats the setup as compact, readable JSON, with one line for each section, each fault and each stream of
    /// decisions. Settings that have their default value are omitted, and so are zeros in `network`, `disk` and
    /// `crash`.
    #[must_use]
    #[inline]
    pub fn to_text(&self) -> String {
        self.to_text_with(Vec::new())
    }

    /// The same, after the lines of further keys.
    #[inline]
    pub(crate) fn to_text_with(&self, mut lines: Vec<String>) -> String {
        let defaults = json!({
            "settings": Settings::default(),
            "network": NetworkSetup::default(),
            "disk": DiskSetup::default(),
            "crash": CrashSetup::default(),
        });
        let mut all = json!(self);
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
        format!("{{{}}}\n", indented(lines.into_iter()))
    }
}

/// The items between two brackets, each on lines of its own.
fn indented(items: impl Iterator<Item = String>) -> String {
    let items: Vec<String> = items.map(|item| format!("\n{item}").replace('\n', "\n  ")).collect();
    if items.is_empty() { String::new() } else { items.join(",") + "\n" }
}

#[cfg(test)]
mod tests {
    use crate::choices::Choices;
    use crate::swarm::{Setup, draw};

    #[test]
    fn the_text_is_read_as_the_same_setup() {
        for seed in 0..32 {
            let mut setup = draw(seed, &mut Choices::seeded(seed));
            setup.decisions =
                (seed % 2 == 0).then(|| [("net 0 1".to_owned(), [(2, 1), (10, 0)].into())].into());
            assert_eq!(setup.validate(), Ok(()), "seed {seed}");
            assert_eq!(serde_json::from_str::<Setup>(&setup.to_text()).unwrap(), setup);
        }
    }
}
