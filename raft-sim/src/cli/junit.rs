//! The results of `run` as a JUnit file, which CI servers show: a test case for each seed.

use std::fs::File;
use std::io::{BufWriter, Write as _};

use raft_sim::run::RunReport;

/// A file that grows with each seed.
pub(super) struct Junit(BufWriter<File>);

impl Junit {
    /// Begins the file.
    pub(super) fn begin(mut file: BufWriter<File>) -> std::io::Result<Junit> {
        writeln!(
            file,
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites><testsuite name=\"raft-sim\">"
        )?;
        Ok(Junit(file))
    }

    /// Adds a seed.
    pub(super) fn add(&mut self, report: &RunReport) -> std::io::Result<()> {
        write!(self.0, "<testcase classname=\"raft-sim\" name=\"seed {}\"", report.seed)?;
        match (&report.failure, report.failure_line()) {
            (Some(failure), Some(line)) => {
                let (oracle, line) = (escaped(&failure.oracle), escaped(&line));
                writeln!(self.0, "><failure message=\"{oracle}\">{line}</failure></testcase>")
            }
            (None, _) | (_, None) => writeln!(self.0, "/>"),
        }
    }

    /// Ends the file.
    pub(super) fn end(mut self) -> std::io::Result<()> {
        writeln!(self.0, "</testsuite></testsuites>")?;
        self.0.flush()
    }
}

/// Text between tags, or in an attribute. A panic may have any character in its message, and XML allows few control characters.
fn escaped(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    for letter in text.chars() {
        match letter {
            '&' => out += "&amp;",
            '<' => out += "&lt;",
            '>' => out += "&gt;",
            '"' => out += "&quot;",
            '\n' | '\t' => out.push(letter),
            letter if letter.is_control() || matches!(letter, '\u{fffe}' | '\u{ffff}') => out.push('?'),
            letter => out.push(letter),
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use raft_sim::failure::FailureKind;
    use raft_sim::run::{FailureReport, RunOptions, run_seed};

    use super::*;

    /// CI servers read this, so it stays as release 0.1.0 wrote it.
    #[test]
    fn a_failed_seed_has_its_rule_and_its_line() {
        let mut report = run_seed(1, &RunOptions { events_max: Some(1), ..RunOptions::default() });
        let (kind, oracle, what) = (FailureKind::Invariant, "paper-log".to_owned(), "what".to_owned());
        report.failure = Some(FailureReport { kind, oracle, what, event: 602, time: 245_463, life: 0 });
        let path = std::env::temp_dir().join(format!("raft-sim-junit-{}.xml", std::process::id()));
        let mut junit = Junit::begin(BufWriter::new(File::create(&path).unwrap())).unwrap();
        junit.add(&report).and_then(|()| junit.end()).unwrap();
        assert_eq!(
            std::fs::read_to_string(&path).unwrap().lines().nth(2).unwrap(),
            "<testcase classname=\"raft-sim\" name=\"seed 1\"><failure message=\"paper-log\">\
             FAILED [invariant] paper-log: what | event 602 at 245463 us | \
             cargo sim replay 1 --html seed-1.html</failure></testcase>"
        );
        std::fs::remove_file(path).unwrap();
    }

    #[test]
    fn a_message_can_have_any_character() {
        assert_eq!(escaped("a < b && \"c\"\u{1b}[0m\n"), "a &lt; b &amp;&amp; &quot;c&quot;?[0m\n");
    }
}
