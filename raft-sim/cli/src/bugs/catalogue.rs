//! The catalogue of planted bugs: the patches in `raft-sim/bugs`.

use std::fs;
use std::path::{Path, PathBuf};

use crate::workspace::{Change, Workspace};

/// One planted bug: a patch with a header of `key: value` lines.
pub(crate) struct Bug {
    pub(crate) name: String,
    pub(crate) title: String,
    /// Oracles that may be the first to catch it. They were chosen before its first hunt.
    pub(super) expected: Vec<String>,
    /// The arguments of `explore` for a world in which the bug breaks a rule.
    pub(super) world: Option<String>,
    /// Why the design excludes this bug. Such a bug has no patch.
    pub(super) impossible: Option<String>,
    patch: String,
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
        let change: Result<Change, String> = self.patch.split("diff --git ").skip(1).map(patched).collect();
        change.map_err(|error| format!("{}: {error}", self.name))
    }
}

pub(crate) fn read_catalogue(folder: &Path, names: &[String]) -> Result<Vec<Bug>, String> {
    let entries =
        fs::read_dir(folder).map_err(|error| format!("can't read {}: {error}", folder.display()))?;
    let mut paths: Vec<PathBuf> = entries.filter_map(Result::ok).map(|entry| entry.path()).collect();
    paths.retain(|path| path.extension().is_some_and(|extension| extension == "patch"));
    paths.sort();
    let bugs = paths.iter().map(|path| read_bug(path)).collect::<Result<Vec<Bug>, String>>()?;
    if let Some(unknown) = names.iter().find(|name| bugs.iter().all(|bug| bug.name != **name)) {
        let known: Vec<&str> = bugs.iter().map(|bug| bug.name.as_str()).collect();
        return Err(format!("no bug is called {unknown}; there are {}", known.join(", ")));
    }
    Ok(bugs.into_iter().filter(|bug| names.is_empty() || names.contains(&bug.name)).collect())
}

fn read_bug(path: &Path) -> Result<Bug, String> {
    let text = crate::read(path)?;
    let split = text.find("diff --git").unwrap_or(text.len());
    let (header, patch) = text.split_at(split);
    let field = |key: &str| {
        header.lines().find_map(|line| line.strip_prefix(key)?.strip_prefix(": ")).map(str::to_owned)
    };
    let missing = |key: &str| format!("{}: the header has no `{key}: ...` line", path.display());
    let name = path.file_stem().map(|stem| stem.to_string_lossy().into_owned()).unwrap_or_default();
    let expected = field("expect").unwrap_or_default();
    let bug = Bug {
        name,
        title: field("title").ok_or_else(|| missing("title"))?,
        expected: expected.split(", ").filter(|oracle| !oracle.is_empty()).map(str::to_owned).collect(),
        world: field("explore"),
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
