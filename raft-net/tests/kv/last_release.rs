//! The last release's `raft-kv`, built from the history of this repository.

use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::namespaces::skipped;

/// The last release: a commit or a tag. There was none yet, so it is the oldest commit whose members can be changed while they run beside this
/// version.
const LAST_RELEASE: &str = "397ca43";
/// Builds it where it was not built before. That takes minutes.
const BUILD: &str = "RAFT_KV_BUILD_RELEASE";

/// Its `raft-kv`. None where there is no history, and where it is not built yet and nobody asks for it.
pub(crate) fn raft_kv() -> Option<String> {
    let Some(commit) =
        output_of(git().args(["rev-parse", "--verify", "--quiet"]).arg(format!("{LAST_RELEASE}^{{commit}}")))
    else {
        skipped(&format!("the last release: git does not find {LAST_RELEASE} here; a full clone has it"));
        return None;
    };
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("release-{}", commit.trim()));
    let program = folder.join("raft-kv");
    if !program.exists() {
        if std::env::var_os(BUILD).is_none() {
            skipped(&format!("the last release: it is not built yet; {BUILD}=1 builds it, in some minutes"));
            return None;
        }
        build(commit.trim(), &folder);
    }
    println!("the last release: {}", program.display());
    Some(program.display().to_string())
}

fn build(commit: &str, folder: &Path) {
    let (sources, target) = (folder.join("sources"), folder.join("target"));
    std::fs::create_dir_all(&sources).unwrap();
    let mut archive = git().args(["archive", commit]).stdout(Stdio::piped()).spawn().unwrap();
    let unpacked =
        Command::new("tar").arg("-x").arg("-C").arg(&sources).stdin(archive.stdout.take().unwrap()).status();
    assert!(archive.wait().unwrap().success() && unpacked.unwrap().success(), "{commit} can't be unpacked");
    let built = Command::new(env!("CARGO"))
        .args(["build", "--profile", "fast", "--locked", "--package", "raft-net", "--bin", "raft-kv"])
        .arg("--target-dir")
        .arg(&target)
        .current_dir(&sources)
        .status();
    assert!(built.unwrap().success(), "{commit} can't be built");
    std::fs::rename(target.join("fast/raft-kv"), folder.join("raft-kv")).unwrap();
    std::fs::remove_dir_all(&target).unwrap();
    std::fs::remove_dir_all(&sources).unwrap();
}

fn git() -> Command {
    let mut git = Command::new("git");
    git.arg("-C").arg(concat!(env!("CARGO_MANIFEST_DIR"), "/.."));
    git
}

/// What a command prints, if it succeeds.
fn output_of(command: &mut Command) -> Option<String> {
    let output = command.output().ok()?;
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}
