//! LLVM's programs, which turn the counters of a process into regions of the source.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::process::{printed, verdict};

/// The line and the column at which a region begins.
pub(super) type Place = (u32, u32);

/// For each file, its regions and whether they were executed.
type Files = Vec<(String, Vec<(Place, bool)>)>;

/// The folder of the programs. They must be those of the compiler: the format of counters changes with LLVM.
pub(super) struct Tools(PathBuf);

/// What `llvm-cov export` prints.
#[derive(Deserialize)]
struct Export {
    data: [Data; 1],
}

#[derive(Deserialize)]
struct Data {
    files: Vec<File>,
}

#[derive(Deserialize)]
struct File {
    filename: PathBuf,
    /// Line, column, count; and whether it has a count, begins a region, and is a gap. The copies of a generic function are added up.
    segments: Vec<(u32, u32, u64, bool, bool, bool)>,
}

impl Tools {
    pub(super) fn find() -> Result<Tools, String> {
        let rustc = std::env::var_os("RUSTC").unwrap_or_else(|| "rustc".into());
        let libraries = printed(Command::new(rustc).args(["--print", "target-libdir"]))?;
        let tools = Tools(Path::new(libraries.trim()).with_file_name("bin"));
        printed(tools.command("llvm-cov").arg("--version"))
            .map_err(|_| "llvm-cov is missing; run `rustup component add llvm-tools`".to_owned())?;
        Ok(tools)
    }

    fn command(&self, name: &str) -> Command {
        Command::new(self.0.join(name))
    }

    /// Runs a seed, which may fail. `counts` is the stem of the files that this needs.
    pub(super) fn run(
        &self,
        program: &Path,
        seed: u64,
        sources: &Path,
        counts: &Path,
    ) -> Result<Files, String> {
        let (raw, indexed) = (counts.with_extension("profraw"), counts.with_extension("profdata"));
        let mut run = Command::new(program);
        run.args(["run", "--jobs", "1", "--seeds", &format!("{seed}..{}", seed + 1)]);
        verdict(run.env("LLVM_PROFILE_FILE", &raw))?;
        printed(
            self.command("llvm-profdata").args(["merge", "--sparse", "--output"]).args([&indexed, &raw]),
        )?;
        let mut export = self.command("llvm-cov");
        export.args([
            "export",
            "--skip-functions",
            "--skip-expansions",
            "--num-threads=1",
            "--instr-profile",
        ]);
        regions(printed(export.args([&indexed, program, sources]))?.as_bytes(), sources)
    }
}

fn regions(export: &[u8], sources: &Path) -> Result<Files, String> {
    let Export { data: [data] } = serde_json::from_slice(export)
        .map_err(|error| format!("llvm-cov has printed something else: {error}"))?;
    let of_file = |File { filename, segments }| {
        let name = filename.strip_prefix(sources).ok()?.to_string_lossy().replace('\\', "/");
        let starts =
            segments.into_iter().filter(|(.., counts, begins, is_gap)| *counts && *begins && !is_gap);
        Some((name, starts.map(|(line, column, count, ..)| ((line, column), count > 0)).collect()))
    };
    Ok(data.files.into_iter().filter_map(of_file).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_beginnings_of_regions_in_the_sources_count() {
        let export = br#"{"data":[{"files":[
            {"filename":"/core/raft/log.rs","segments":[[1,5,3,true,true,false],[2,9,0,true,true,false],[2,20,3,true,false,false],[4,1,0,false,false,false]]},
            {"filename":"/other.rs","segments":[[1,5,3,true,true,false]]}]}]}"#;
        let files = regions(export, Path::new("/core")).unwrap();
        assert_eq!(files, [("raft/log.rs".to_owned(), vec![((1, 5), true), ((2, 9), false)])]);
    }
}
