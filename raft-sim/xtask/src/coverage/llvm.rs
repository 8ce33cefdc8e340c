//! LLVM's programs, which turn the counters of a process into regions of the source.

use std::path::{Path, PathBuf};
use std::process::Command;

use serde::Deserialize;

use crate::process::{printed, run, verdict_of};

/// The line and the column at which a region begins.
pub(super) type Place = (u32, u32);

/// A region of the source in one run.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct Region {
    /// Its path from the folder of the sources.
    pub(super) file: String,
    pub(super) place: Place,
    pub(super) is_executed: bool,
}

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
        printed(Command::new(tools.0.join("llvm-cov")).arg("--version"))
            .map_err(|_| "llvm-cov is missing; run `rustup component add llvm-tools`".to_owned())?;
        Ok(tools)
    }

    /// Runs a seed, which may fail. It has a process of its own, because a process has only one counter for each region.
    pub(super) fn run(&self, program: &Path, seed: u64, sources: &Path) -> Result<Vec<Region>, String> {
        let [raw, indexed] =
            ["profraw", "profdata"].map(|kind| program.with_file_name(format!("{seed}.{kind}")));
        let [mut merge, mut export] =
            ["llvm-profdata", "llvm-cov"].map(|name| Command::new(self.0.join(name)));
        let mut simulator = Command::new(program);
        simulator.args(["run", "--jobs", "1", "--seeds", &format!("{seed}..{}", seed + 1)]);
        verdict_of(&run(simulator.env("LLVM_PROFILE_FILE", &raw))?)?;
        printed(merge.args(["merge", "--sparse", "--output"]).args([&indexed, &raw]))?;
        export.args(["export", "--skip-functions", "--skip-expansions", "--num-threads=1"]);
        let exported = printed(export.arg("--instr-profile").args([&indexed, program, sources]));
        // A file that stays only takes space.
        let _ = [raw, indexed].map(std::fs::remove_file);
        regions(exported?.as_bytes(), sources)
    }
}

fn regions(export: &[u8], sources: &Path) -> Result<Vec<Region>, String> {
    let Export { data: [data] } = serde_json::from_slice(export)
        .map_err(|error| format!("llvm-cov has printed something else: {error}"))?;
    let mut regions = Vec::new();
    for File { filename, segments } in data.files {
        let Ok(file) = filename.strip_prefix(sources) else { continue };
        for (line, column, count, has_count, begins, is_gap) in segments {
            if has_count && begins && !is_gap {
                let file = file.to_string_lossy().replace('\\', "/");
                regions.push(Region { file, place: (line, column), is_executed: count > 0 });
            }
        }
    }
    Ok(regions)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_beginnings_of_regions_in_the_sources_count() {
        let export = br#"{"data":[{"files":[
            {"filename":"/core/raft/log.rs","segments":[[1,5,3,true,true,false],[2,9,0,true,true,false],[2,20,3,true,false,false],[4,1,0,false,false,false]]},
            {"filename":"/other.rs","segments":[[1,5,3,true,true,false]]}]}]}"#;
        let region = |place, is_executed| Region { file: "raft/log.rs".to_owned(), place, is_executed };
        assert_eq!(
            regions(export, Path::new("/core")).unwrap(),
            [region((1, 5), true), region((2, 9), false)]
        );
    }
}
