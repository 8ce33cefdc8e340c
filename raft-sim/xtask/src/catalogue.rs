//! The catalogue of planted bugs: the patches in `raft-sim/bugs`, which a language model wrote. The first letter of a name gives the
//! origin:
//!
//! - A: outages in which a healthy majority does not serve, and mistakes in reads, the feed and the leader's succession.
//! - B: bug reports, fixes and outages of other projects, and the Raft paper and thesis.
//! - D: earlier defects of this library that its simulator did not reach at the time. D03 and D09 also remove a later check that
//!   would mask them.
//! - G: gaps of the simulator: mutants that no rule noticed, mistakes found by reading, and bugs made to show that a rule fires.
//! - L: mistakes of the link layer, most of them against a rule of an RFC.
//! - M: mistakes of multi-Raft.
//! - R: mistakes in a restore, a forced bootstrap or a start.
//! - W: mistakes that this code had or could have, and rules of the paper, the thesis and RFCs.
//!
//! The faults of `cargo outside` and `cargo groups` were developed with these bugs in view, and several were written for one bug each.

use std::fmt;
use std::fs;
use std::path::{Path, PathBuf};

use clap::ValueEnum;
use raft_sim_cli::Preset;
use raft_sim_cli::shared::read;

use crate::checkout::source_root;
use crate::workspace::{Build, Change, Program, Rejected, Workspace};

/// The rules that only `cargo outside` checks.
const OUTSIDE_RULES: [&str; 6] = ["availability", "feed", "freshness", "learner", "settled", "succession"];

/// The patches of a folder, sorted by name.
pub(crate) struct Catalogue(Vec<Bug>);

/// One planted bug: a patch with a header of `key: value` lines.
pub(crate) struct Bug {
    /// Its position in the catalogue.
    pub(crate) number: usize,
    pub(crate) name: String,
    pub(crate) title: String,
    pub(crate) simulator: Simulator,
    /// The rules that may be the first to catch it. They were chosen before its first hunt.
    pub(crate) expected: Vec<String>,
    /// The arguments of `explore` for a model in which the bug violates a rule.
    pub(crate) model: Option<String>,
    /// Why the design excludes this bug. Such a bug has no patch.
    impossible: Option<String>,
    patch: String,
}

/// What is meant to catch a bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub(crate) enum Simulator {
    /// The seeds of `cargo sim`
    Sim,
    /// The fixed plans of `cargo xtask speed`
    Speed,
    /// The seeds of `cargo outside`
    Outside,
    /// The seeds of `cargo groups`
    Groups,
}

impl Catalogue {
    pub(crate) fn of_checkout() -> Result<Catalogue, String> {
        Catalogue::read(&source_root().join("raft-sim/bugs"))
    }

    pub(crate) fn read(folder: &Path) -> Result<Catalogue, String> {
        let entries =
            fs::read_dir(folder).map_err(|error| format!("can't read {}: {error}", folder.display()))?;
        let mut paths: Vec<PathBuf> = entries.filter_map(Result::ok).map(|entry| entry.path()).collect();
        paths.retain(|path| path.extension().is_some_and(|extension| extension == "patch"));
        if paths.is_empty() {
            return Err(format!("{} has no file that ends in .patch", folder.display()));
        }
        paths.sort();
        let bugs = paths.iter().enumerate().map(|(number, path)| read_bug(number, path));
        bugs.collect::<Result<_, _>>().map(Catalogue)
    }

    /// The bugs with these names, and those of the simulators with these names. No names select all bugs.
    pub(crate) fn select(&self, names: &[String]) -> Result<Vec<&Bug>, String> {
        let is_known =
            |name: &str| Simulator::named(name).is_some() || self.0.iter().any(|bug| bug.name == name);
        if let Some(unknown) = names.iter().find(|name| !is_known(name)) {
            let known: Vec<&str> = self.0.iter().map(|bug| bug.name.as_str()).collect();
            return Err(format!("no bug is called {unknown}; there are {}", known.join(", ")));
        }
        let is_named = |bug: &Bug| names.contains(&bug.name) || names.contains(&bug.simulator.to_string());
        Ok(self.0.iter().filter(|bug| names.is_empty() || is_named(bug)).collect())
    }

    /// The same without the bugs that the design excludes. It is an error to name such a bug.
    pub(crate) fn plantable(&self, names: &[String]) -> Result<Vec<&Bug>, String> {
        let mut bugs = self.select(names)?;
        for Bug { name, impossible, .. } in bugs.extract_if(.., |bug| bug.impossible.is_some()) {
            if let Some(reason) = impossible.as_ref().filter(|_| names.contains(name)) {
                return Err(format!("{name} cannot be planted: {reason}"));
            }
        }
        Ok(bugs)
    }

    /// Builds the programs with all bugs behind switches, so that a later command for other bugs can use the same build.
    pub(crate) fn build<'a>(
        &self,
        workspace: &'a Workspace,
        programs: &[Program],
    ) -> Result<Build<'a>, String> {
        workspace.build(self.0.iter().map(|bug| bug.change(workspace).map_err(Rejected)).collect(), programs)
    }
}

impl Bug {
    /// The files that it changes, with their new texts.
    pub(crate) fn change(&self, workspace: &Workspace) -> Result<Change, String> {
        let patched = |diff: &str| {
            let file = diff
                .lines()
                .find_map(|line| line.strip_prefix("+++ b/"))
                .ok_or("a diff without +++ b/...")?;
            Ok((file.to_owned(), workspace.patched(file, diff)?))
        };
        self.patch.split("diff --git ").skip(1).map(patched).collect()
    }
}

impl Simulator {
    pub(crate) const ALL: [Simulator; 4] =
        [Simulator::Sim, Simulator::Speed, Simulator::Outside, Simulator::Groups];

    pub(crate) fn named(name: &str) -> Option<Simulator> {
        Simulator::from_str(name, false).ok()
    }

    fn for_bug(name: &str, expected: &[String]) -> Simulator {
        match expected {
            _ if name.starts_with('M') => Simulator::Groups,
            [rule] if rule == "speed" => Simulator::Speed,
            [rule, ..] if OUTSIDE_RULES.contains(&rule.as_str()) => Simulator::Outside,
            _ => Simulator::Sim,
        }
    }

    pub(crate) fn program(self) -> Program {
        match self {
            Simulator::Sim | Simulator::Outside | Simulator::Groups => Program::Sim,
            Simulator::Speed => Program::Xtask,
        }
    }

    /// The preset of `raft-sim` in which its runs take place.
    pub(crate) fn preset(self) -> Preset {
        match self {
            Simulator::Sim | Simulator::Speed => Preset::Replica,
            Simulator::Outside => Preset::Lasting,
            Simulator::Groups => Preset::Groups,
        }
    }
}

impl fmt::Display for Simulator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().expect("no variant is skipped").get_name())
    }
}

fn read_bug(number: usize, path: &Path) -> Result<Bug, String> {
    let text = read(path)?;
    let split = text.find("diff --git").unwrap_or(text.len());
    let (header, patch) = text.split_at(split);
    let field = |key: &str| {
        header.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": ")).map(str::to_owned)
    };
    let missing = |key: &str| format!("{}: the header has no `{key}: ...` line", path.display());
    let name = path.file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default();
    let expected = field("expect").unwrap_or_default();
    let expected: Vec<_> = expected.split(", ").filter(|rule| !rule.is_empty()).map(str::to_owned).collect();
    let bug = Bug {
        number,
        simulator: Simulator::for_bug(&name, &expected),
        name,
        title: field("title").ok_or_else(|| missing("title"))?,
        expected,
        model: field("explore"),
        impossible: field("impossible"),
        patch: patch.to_owned(),
    };
    // The writer of a sample knows no rule, and says what harm the mistake does.
    let is_explained = !bug.expected.is_empty() || field("harm").is_some();
    if bug.impossible.is_none() && (bug.patch.is_empty() || !is_explained) {
        return Err(format!("{} needs a patch, after a line `expect: ...` or `harm: ...`", path.display()));
    }
    Ok(bug)
}
