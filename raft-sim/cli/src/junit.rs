//! The results of `run` as a JUnit file, which CI servers show: a test case for each seed.

use std::fs::File;
use std::io::{self, Seek as _, SeekFrom, Write as _};
use std::path::Path;

use raft_sim_world::run::RunReport;

const END: &str = "</testsuite></testsuites>\n";

/// A file that grows with each seed, and is whole after each: a CI server may end a hunt at any time. A pipe gets no counts.
pub(super) struct Junit {
    file: File,
    /// Where the next test case goes. None in a pipe.
    next: Option<u64>,
    tests: u64,
    failures: u64,
}

impl Junit {
    /// Begins the file.
    pub(super) fn begin(path: &Path) -> io::Result<Junit> {
        let file = File::create(path)?;
        let next = file.metadata()?.is_file().then_some(0);
        let mut junit = Junit { file, next, tests: 0, failures: 0 };
        junit.write(&junit.head())?;
        Ok(junit)
    }

    /// Adds a seed.
    pub(super) fn add(&mut self, report: &RunReport) -> io::Result<()> {
        let failure = report.failure.as_ref().zip(report.failure_line());
        let failure = failure.as_ref().map(|(failure, line)| (&*failure.oracle, &**line));
        self.add_case(&format!("seed {}", report.seed), failure)
    }

    /// Ends the file. A hunt that fails for its coverage gets a test case for that.
    pub(super) fn end(mut self, lacks_coverage: bool) -> io::Result<()> {
        if lacks_coverage {
            let what = "coverage is below its minimum; the output of `run` lists what was missed";
            self.add_case("coverage", Some(("coverage", what)))?;
        }
        if self.next.is_none() { self.file.write_all(END.as_bytes()) } else { Ok(()) }
    }

    fn add_case(&mut self, name: &str, failure: Option<(&str, &str)>) -> io::Result<()> {
        self.tests += 1;
        self.failures += u64::from(failure.is_some());
        let rest = failure.map_or("/>".to_owned(), |(rule, line)| {
            format!("><failure message=\"{}\">{}</failure></testcase>", escaped(rule), escaped(line))
        });
        self.write(&format!("<testcase classname=\"raft-sim\" name=\"{name}\"{rest}\n"))
    }

    /// It always has the same length.
    fn head(&self) -> String {
        let counts =
            format!(" tests=\"{}\" failures=\"{}\" errors=\"0\" skipped=\"0\"", self.tests, self.failures);
        let counts = if self.next.is_some() { format!("{counts:84}") } else { String::new() };
        format!(
            "<?xml version=\"1.0\" encoding=\"UTF-8\"?>\n<testsuites><testsuite name=\"raft-sim\"{counts}>\n"
        )
    }

    fn write(&mut self, text: &str) -> io::Result<()> {
        let Some(next) = self.next else { return self.file.write_all(text.as_bytes()) };
        self.next = Some(next + text.len() as u64);
        for (place, text) in [(next, format!("{text}{END}")), (0, self.head())] {
            self.file.seek(SeekFrom::Start(place))?;
            self.file.write_all(text.as_bytes())?;
        }
        Ok(())
    }
}

/// Text between tags, or in an attribute. A panic may have any character in its message, and XML allows few control characters.
fn escaped(text: &str) -> String {
    let is_forbidden = |letter: char| {
        (letter.is_control() && !matches!(letter, '\n' | '\t')) || matches!(letter, '\u{fffe}' | '\u{ffff}')
    };
    let text = text.replace(is_forbidden, "?");
    text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;").replace('"', "&quot;")
}

#[cfg(test)]
mod tests {
    use raft_sim_oracles::failure::FailureKind;
    use raft_sim_world::run::{FailureReport, RunOptions, run_seed};

    use super::*;

    /// CI servers read this, so it stays as release 0.1.0 wrote it.
    #[test]
    fn a_failed_seed_has_its_rule_and_its_line() {
        let mut report = run_seed(1, &RunOptions::default());
        let (kind, oracle, what) = (FailureKind::Invariant, "paper-log".to_owned(), "what".to_owned());
        report.failure = Some(FailureReport { kind, oracle, what, event: 602, time: 245_463 });
        let path = std::env::temp_dir().join(format!("raft-sim-junit-{}.xml", std::process::id()));
        let mut junit = Junit::begin(&path).unwrap();
        junit.add(&report).unwrap();
        let killed = std::fs::read_to_string(&path).unwrap();
        assert!(killed.contains(" tests=\"1\" failures=\"1\" ") && killed.ends_with(END), "{killed}");
        junit.end(true).unwrap();
        let ended = std::fs::read_to_string(&path).unwrap();
        assert!(
            ended.contains(" tests=\"2\" failures=\"2\" ") && ended.contains("name=\"coverage\""),
            "{ended}"
        );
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
