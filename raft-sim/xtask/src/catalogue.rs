//! Changes of the core as records in a TOML file: the planted bugs, the samples of unseen bugs, and the small limits.
//! `raft-sim/bugs/planted.toml` begins with a description of the format.

use std::collections::BTreeMap;
use std::fmt;
use std::path::Path;

use clap::ValueEnum;
use raft_sim_cli::Preset;
use raft_sim_cli::shared::read;
use raft_sim_inspect::story::rule_of;
use serde::Deserialize;

use crate::checkout::in_bugs;
use crate::edits::Edit;
use crate::workspace::{Build, Program, Workspace};

/// The records of a file, sorted by name.
pub(crate) struct Catalogue(Vec<Bug>);

/// One record.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Bug {
    /// Its position in the catalogue.
    #[serde(skip)]
    pub(crate) number: usize,
    #[serde(skip)]
    pub(crate) name: String,
    pub(crate) title: String,
    #[allow(dead_code, reason = "it is for the readers of the file")]
    harm: String,
    #[serde(default)]
    pub(crate) simulator: Simulator,
    /// The rules that may be the first to catch it. They were chosen before its first hunt.
    #[serde(default, rename = "expect")]
    expected: Vec<String>,
    /// Where the mistake was first made or described.
    #[allow(dead_code, reason = "it is for the readers of the file")]
    source: Option<String>,
    /// The arguments of `explore` for a model in which the bug violates a rule.
    #[serde(rename = "explore")]
    pub(crate) model: Option<String>,
    pub(crate) edits: Vec<Edit>,
}

/// What is meant to catch a bug.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, ValueEnum)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Simulator {
    /// The seeds of `cargo sim`
    #[default]
    Sim,
    /// The fixed plans of `cargo xtask speed`
    Speed,
    /// The seeds of the preset `lasting`
    Lasting,
    /// The seeds of the preset `groups`
    Groups,
}

impl Catalogue {
    /// The planted bugs.
    pub(crate) fn of_checkout() -> Result<Catalogue, String> {
        Catalogue::read(&in_bugs("planted.toml"))
    }

    pub(crate) fn read(file: &Path) -> Result<Catalogue, String> {
        let records: BTreeMap<String, Bug> =
            toml::from_str(&read(file)?).map_err(|error| format!("{}: {error}", file.display()))?;
        let bugs = Vec::from_iter(records.into_iter().zip(0..).map(|((name, bug), number)| Bug {
            number,
            name,
            ..bug
        }));
        for Bug { name, expected, edits, .. } in &bugs {
            if let Some(rule) = expected.iter().find(|rule| rule_of(rule).is_none()) {
                return Err(format!("{}: {name} expects `{rule}`, which is no rule", file.display()));
            } else if edits.is_empty() {
                return Err(format!("{}: {name} needs at least one edit", file.display()));
            }
        }
        Ok(Catalogue(bugs))
    }

    pub(crate) fn named(&self, name: &str) -> Result<&Bug, String> {
        self.0.iter().find(|bug| bug.name == name).ok_or_else(|| {
            let known: Vec<&str> = self.0.iter().map(|bug| bug.name.as_str()).collect();
            format!("no bug is called {name}; there are {}", known.join(", "))
        })
    }

    /// The bugs with these names, and those of the simulators with these names. No names select all bugs.
    pub(crate) fn select(&self, names: &[String]) -> Result<Vec<&Bug>, String> {
        for name in names.iter().filter(|name| Simulator::named(name).is_none()) {
            self.named(name)?;
        }
        let is_named = |bug: &Bug| names.contains(&bug.name) || names.contains(&bug.simulator.to_string());
        Ok(self.0.iter().filter(|bug| names.is_empty() || is_named(bug)).collect())
    }

    /// Builds the `wanted` programs with all bugs behind switches, so that a later command for other bugs can use the same build.
    pub(crate) fn build<'a>(
        &self,
        workspace: &'a Workspace,
        wanted: &[(usize, Program)],
    ) -> Result<Build<'a>, String> {
        let (sources, programs) = (workspace.sources()?, Vec::from_iter(wanted.iter().map(|(_, it)| *it)));
        workspace.build(self.0.iter().map(|bug| sources.apply(&bug.edits)).collect(), &programs)
    }
}

impl Simulator {
    pub(crate) fn named(name: &str) -> Option<Simulator> {
        Simulator::from_str(name, false).ok()
    }

    pub(crate) fn program(self) -> Program {
        match self {
            Simulator::Sim | Simulator::Lasting | Simulator::Groups => Program::Sim,
            Simulator::Speed => Program::Xtask,
        }
    }

    /// The preset of `raft-sim` in which its runs take place.
    pub(crate) fn preset(self) -> Preset {
        match self {
            Simulator::Sim | Simulator::Speed => Preset::Replica,
            Simulator::Lasting => Preset::Lasting,
            Simulator::Groups => Preset::Groups,
        }
    }
}

impl fmt::Display for Simulator {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.to_possible_value().expect("no variant is skipped").get_name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::checkout::source_root;
    use crate::edits::Sources;

    /// The commands build and hunt them, which takes too long for a test.
    #[test]
    fn each_record_fits_the_source() {
        let sources = Sources::read(source_root()).unwrap();
        for file in ["planted", "limits", "samples/fresh", "samples/subtle", "samples/typical"] {
            let Catalogue(bugs) =
                Catalogue::read(&source_root().join(format!("raft-sim/bugs/{file}.toml"))).unwrap();
            assert!(!bugs.is_empty(), "{file}");
            for Bug { name, edits, expected, source, .. } in bugs {
                assert_eq!(sources.apply(&edits).err(), None, "{name} in {file}.toml");
                assert_eq!(
                    !expected.is_empty() && source.is_some(),
                    file == "planted",
                    "{name} in {file}.toml"
                );
            }
        }
    }
}
