//! A copy of the source in which the core is changed on purpose, and the programs that are built from it.

mod switches;

use std::collections::{BTreeMap, BTreeSet};
use std::fs::{self, File, TryLockError};
use std::path::{Path, PathBuf};
use std::process::Command;

use raft_sim_cli::shared::{read, with_spinner};
use raft_sim_world::seeds::sweep;
use serde_json::Value;

use super::checkout::{files, source_root, target_directory};
use crate::edits::Sources;
use crate::process::run;
use switches::Switched;

/// The copied files: all crates that the workspace names, and everything else that the build and the tests of the core read.
const SOURCES: [&str; 10] = [
    "Cargo.toml",
    "Cargo.lock",
    "clippy.toml",
    "README.md",
    "docs",
    "fuzz/harness",
    "raft-core",
    "raft-sim",
    "raft-net",
    ".cargo",
];
/// The source folders of the core. The `lib.rs` of each gets the selector of the switches.
pub(super) const CRATES: [&str; 3] = ["raft-core/src", "raft-core/groups/src", "raft-core/node/src"];

/// A change of the source: the new texts of files, by their paths from the root.
pub(super) type Change = BTreeMap<String, String>;

/// A program that can be built from the copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Program {
    Sim,
    Xtask,
}

/// Receives the position of a change in the list of wanted ones, and its programs or the reason why it does not apply or compile.
type Visit<'a, T> = &'a (dyn Fn(usize, Result<&Planted<'_>, &str>) -> Result<T, String> + Sync);

/// The copy of the source, and its builds.
pub(super) struct Workspace {
    root: PathBuf,
    folder: PathBuf,
    /// For the compiler.
    flags: &'static str,
    _lock: File,
}

/// The one build that has all changes which can be behind a switch.
pub(super) struct Build<'a> {
    workspace: &'a Workspace,
    /// By their numbers. A change that does not apply, or does not compile behind its switch, has the reason instead.
    changes: Vec<Result<Change, String>>,
    /// The numbers of the changes that cannot be behind a switch, and so need a build of their own.
    unswitched: BTreeSet<usize>,
}

/// The programs with one change, or with none.
pub(super) struct Planted<'a> {
    workspace: &'a Workspace,
    /// The folder of the programs.
    programs: PathBuf,
    switch: Option<usize>,
}

/// Cargo, the same one that started this program.
pub(super) fn cargo() -> Command {
    Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()))
}

impl Program {
    const ALL: [Program; 2] = [Program::Sim, Program::Xtask];

    /// The name of the binary, and of its package.
    fn name(self) -> &'static str {
        match self {
            Program::Sim => "raft-sim",
            Program::Xtask => "xtask",
        }
    }

    fn path(self, folder: &Path) -> PathBuf {
        folder.join(self.name()).with_extension(std::env::consts::EXE_EXTENSION)
    }
}

impl Workspace {
    /// Copies the checkout to a folder with this name below `target`. Later edits of the checkout have no effect on the copy.
    pub(super) fn new(name: &str) -> Result<Workspace, String> {
        let (source, folder) = (source_root(), target_directory()?.join(name));
        let failed = |error| format!("can't use {}: {error}", folder.display());
        fs::create_dir_all(&folder).map_err(failed)?;
        let lock = File::create(folder.join("lock")).map_err(failed)?;
        lock.try_lock().map_err(|error| match error {
            TryLockError::WouldBlock => format!(
                "another `cargo xtask` works in {}; wait for it, or set CARGO_TARGET_DIR to another folder",
                folder.display()
            ),
            TryLockError::Error(error) => failed(error),
        })?;
        let (root, flags) = (folder.join("clean"), "--cap-lints allow");
        let workspace = Workspace { root, folder, flags, _lock: lock };
        copy_sources(source, &workspace.root, &Change::new())?;
        Ok(workspace)
    }

    pub(super) fn sources(&self) -> Result<Sources, String> {
        Sources::read(&self.root)
    }

    /// The text of a file after a unified diff.
    pub(super) fn patched(&self, file: &str, diff: &str) -> Result<String, String> {
        let hunks = diff.find("\n@@ ").map(|at| &diff[at + 1..]).ok_or("the patch changes nothing")?;
        let patch =
            diffy::Patch::from_str(hunks).map_err(|error| format!("the patch can't be read: {error}"))?;
        diffy::apply(&read(&self.root.join(file))?, &patch)
            .map_err(|error| format!("it does not fit {file}: {error}"))
    }

    /// Builds the programs with as many of the changes as possible.
    pub(super) fn build(
        &self,
        changes: Vec<Result<Change, String>>,
        programs: &[Program],
    ) -> Result<Build<'_>, String> {
        let fits = |(file, text): (&String, &String)| {
            CRATES.iter().any(|folder| file.starts_with(folder))
                && read(&self.root.join(file)).is_ok_and(|original| switches::is_switchable(&original, text))
        };
        let needs_build = |number: &usize| changes[*number].iter().any(|change| !change.iter().all(fits));
        let unswitched = (0..changes.len()).filter(needs_build).collect();
        let mut build = Build { workspace: self, changes, unswitched };
        // Each further round has fewer changes.
        while !build.try_it(programs)? {}
        Ok(build)
    }

    /// Builds the unchanged simulator with a counter for each region of its source.
    pub(super) fn build_counting(&mut self) -> Result<PathBuf, String> {
        self.flags = "--cap-lints allow -C instrument-coverage";
        self.build_alone(&Change::new(), Program::Sim)
    }

    /// Builds a program with one change, and without switches.
    pub(super) fn build_alone(&self, change: &Change, program: Program) -> Result<PathBuf, String> {
        let folder = self.build_programs(change, &[program])?.map_err(|errors| does_not_compile(&errors))?;
        Ok(program.path(&folder))
    }

    /// The source that is built.
    pub(super) fn tree(&self) -> PathBuf {
        self.folder.join("tree")
    }

    /// Builds programs with a change. Returns their folder, or the errors of the compiler.
    fn build_programs(
        &self,
        change: &Change,
        programs: &[Program],
    ) -> Result<Result<PathBuf, Vec<Value>>, String> {
        copy_sources(&self.root, &self.tree(), change)?;
        let mut arguments = vec!["build"];
        for program in Program::ALL {
            // Both packages are named, so that the libraries have the same features for any set of programs and are built only once.
            arguments.extend(["--package", program.name()]);
            if programs.contains(&program) {
                arguments.extend(["--bin", program.name()]);
            }
        }
        Ok(self.compile(&arguments)?.map(|built| built[0].with_file_name("")))
    }

    /// Runs cargo in the copy. Returns the programs that it built, or the errors of the compiler, of which there is one at least.
    fn compile(&self, arguments: &[&str]) -> Result<Result<Vec<PathBuf>, Vec<Value>>, String> {
        let mut cargo = cargo();
        cargo
            .current_dir(self.tree())
            .args(arguments)
            .args(["--locked", "--quiet", "--profile", "fast", "--message-format", "json", "--target-dir"])
            .arg(self.folder.join("build"))
            .env("RUSTFLAGS", self.flags)
            // Build scripts and macros count too.
            .env("LLVM_PROFILE_FILE", self.folder.join("build.profraw"));
        let output = with_spinner("building the changed source", |_| run(&mut cargo))?;
        let text = String::from_utf8_lossy(&output.stdout);
        let lines = text.lines().filter_map(|line| serde_json::from_str::<Value>(line).ok());
        if output.status.success() {
            return Ok(Ok(lines.filter_map(|line| line["executable"].as_str().map(PathBuf::from)).collect()));
        }
        // An error without a place in the source is one of the machine, as a full disk is.
        let is_error = |message: &Value| message["level"] == "error" && message["spans"][0].is_object();
        let errors: Vec<Value> = lines.map(|line| line["message"].clone()).filter(is_error).collect();
        if errors.is_empty() {
            let said = String::from_utf8_lossy(&output.stderr);
            return Err(format!("cargo failed in {}:\n{said}", self.tree().display()));
        }
        Ok(Err(errors))
    }
}

impl<'a> Build<'a> {
    /// The programs without a change.
    pub(super) fn control(&self) -> Planted<'a> {
        Planted { workspace: self.workspace, programs: self.workspace.folder.clone(), switch: None }
    }

    /// Visits the `wanted` changes, each given by its number and the program that it needs, and collects the results. The changes behind
    /// a switch come first, `jobs` at a time. Each of the others is then built and visited alone.
    pub(super) fn map<T: Send>(
        &self,
        wanted: &[(usize, Program)],
        jobs: usize,
        visit: Visit<'_, T>,
    ) -> Result<Vec<T>, String> {
        let (alone, switched): (Vec<usize>, Vec<usize>) =
            (0..wanted.len()).partition(|place| self.unswitched.contains(&wanted[*place].0));
        let visit_place = |place: usize| {
            let (number, program) = wanted[place];
            match &self.changes[number] {
                Err(reason) => visit(place, Err(reason)),
                Ok(change) if self.unswitched.contains(&number) => {
                    match self.workspace.build_programs(change, &[program])? {
                        Ok(programs) => visit(place, Ok(&Planted { programs, ..self.control() })),
                        Err(errors) => visit(place, Err(rendered(&errors[0]))),
                    }
                }
                Ok(_) => visit(place, Ok(&Planted { switch: Some(number), ..self.control() })),
            }
        };
        let (visit_switched, mut results) = (|at: u64| visit_place(switched[at as usize]), Vec::new());
        sweep(jobs, 0..switched.len() as u64, &visit_switched, &Result::is_err, &mut |it| results.push(it));
        results.into_iter().chain(alone.into_iter().map(visit_place)).collect()
    }

    /// Builds with all switches that are left. Returns false if the compiler rejected some more of them.
    fn try_it(&mut self, programs: &[Program]) -> Result<bool, String> {
        let roots = CRATES.map(|folder| format!("{folder}/lib.rs"));
        let mut versions = BTreeMap::from(roots.each_ref().map(|root| (root, BTreeMap::new())));
        for (number, change) in self.changes.iter().enumerate() {
            for (file, text) in change.iter().flatten().filter(|_| !self.unswitched.contains(&number)) {
                versions.entry(file).or_default().insert(number, text.as_str());
            }
        }
        let (mut files, mut all) = (BTreeMap::new(), Change::new());
        for (file, versions) in versions {
            let switched = Switched::join(&read(&self.workspace.root.join(file))?, &versions);
            let end = if roots.contains(file) { switches::selector() } else { String::new() };
            all.insert(file.to_owned(), switched.text.clone() + &end);
            files.insert(Path::new(file), switched);
        }
        let errors = match self.workspace.build_programs(&all, programs)? {
            Ok(folder) => {
                // The control must outlive later builds.
                for program in Program::ALL.iter().filter(|program| programs.contains(program)) {
                    let built = program.path(&folder);
                    fs::copy(&built, program.path(&self.control().programs))
                        .map_err(|error| format!("can't copy {}: {error}", built.display()))?;
                }
                return Ok(true);
            }
            Err(errors) => errors,
        };
        let owner = |span: &Value| {
            // An error inside of a macro belongs to the place that calls the macro.
            let span = std::iter::successors(Some(span), |span| span["expansion"].get("span")).last()?;
            files.get(Path::new(span["file_name"].as_str()?))?.owner(span["byte_start"].as_u64()? as usize)
        };
        let blame = |error: &Value| {
            let spans = error["spans"].as_array()?.iter();
            Some((
                spans.filter(|span| span["is_primary"] == true).find_map(owner)?,
                rendered(error).to_owned(),
            ))
        };
        let blamed: Vec<_> = errors.iter().filter_map(blame).collect();
        if blamed.is_empty() {
            return Err(does_not_compile(&errors));
        }
        blamed.into_iter().for_each(|(number, reason)| self.changes[number] = Err(reason));
        Ok(false)
    }
}

fn does_not_compile(errors: &[Value]) -> String {
    format!("the source does not compile:\n{}", rendered(&errors[0]))
}

/// An error of the compiler, as it prints it.
fn rendered(error: &Value) -> &str {
    error["rendered"].as_str().unwrap_or_default().trim_end()
}

impl Planted<'_> {
    /// One of the programs that were built.
    pub(super) fn program(&self, program: Program) -> Command {
        self.command(&program.path(&self.programs))
    }

    /// The source from which the programs were built.
    pub(super) fn source_root(&self) -> PathBuf {
        self.workspace.tree()
    }

    /// The test programs of the core. They are built when they are first asked for.
    pub(super) fn core_tests(&self) -> Result<Vec<Command>, String> {
        let built =
            self.workspace.compile(&["test", "-p", "raft-core", "--tests", "--test", "types", "--no-run"])?;
        let mut programs = built.map_err(|errors| does_not_compile(&errors))?;
        programs.sort();
        Ok(programs.iter().map(|program| self.command(program)).collect())
    }

    /// A place for a file that the programs write.
    pub(super) fn file(&self, name: &str) -> PathBuf {
        self.workspace.folder.join(name)
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = Command::new(program);
        command.current_dir(self.workspace.tree().join("raft-core"));
        command.env(switches::VARIABLE, self.switch.map(|number| number.to_string()).unwrap_or_default());
        command
    }
}

/// Makes a folder a copy of the source with a change. Equal files stay untouched, so that a build compiles only what has changed.
fn copy_sources(from: &Path, to: &Path, change: &Change) -> Result<(), String> {
    for source in SOURCES {
        // A test that was removed from the source must not go on catching mutants.
        for old in files(to, source, &[]).unwrap_or_default().iter().filter(|old| !from.join(old).exists()) {
            fs::remove_file(to.join(old))
                .map_err(|error| format!("can't remove the copy of {old}: {error}"))?;
        }
        for file in files(from, source, &["target"])? {
            let copied = copy(&from.join(&file), &to.join(&file), change.get(&file));
            copied.map_err(|error| format!("can't copy {file} to {}: {error}", to.display()))?;
        }
    }
    Ok(())
}

fn copy(from: &Path, to: &Path, changed: Option<&String>) -> std::io::Result<()> {
    let bytes = changed.map_or_else(|| fs::read(from), |text| Ok(text.clone().into_bytes()))?;
    to.parent().map_or(Ok(()), fs::create_dir_all)?;
    if fs::read(to).is_ok_and(|old| old == bytes) { Ok(()) } else { fs::write(to, bytes) }
}
