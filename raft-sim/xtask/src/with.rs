//! `with`: runs any command of the simulator, or the model checker, on a core that one record has changed.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use clap::Args;
use raft_sim_oracles::failure::FailureKind;

use crate::catalogue::Catalogue;
use crate::workspace::{Program, Workspace};

/// The record, and the command.
#[derive(Args, Clone, Debug)]
pub(crate) struct WithArguments {
    /// The file of the record [default: raft-sim/bugs/planted.toml]
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// The name of the record, as in B27
    name: String,
    /// The arguments of `cargo sim`, as in `replay 0`, or `explore` and its arguments; `explore` alone checks the model that the record names
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<OsString>,
}

pub(crate) fn main(WithArguments { from, name, command }: &WithArguments) -> Result<u8, String> {
    let catalogue = from.as_deref().map_or_else(Catalogue::of_checkout, Catalogue::read)?;
    let bug = catalogue.named(name)?;
    let (program, mut command) =
        (if command[0] == "explore" { Program::Xtask } else { Program::Sim }, command.clone());
    if command == ["explore"] {
        command.extend(bug.model.iter().flat_map(|model| model.split(' ')).map(OsString::from));
    }
    let workspace = Workspace::new("with")?;
    let change = workspace.sources()?.apply(&bug.edits).map_err(|error| format!("{name}: {error}"))?;
    let status = Command::new(workspace.build_alone(&change, program)?).args(command).status();
    let code = status.map_err(|error| format!("can't run the simulator: {error}"))?.code();
    Ok(code.and_then(|code| code.try_into().ok()).unwrap_or(FailureKind::Panic.exit_code()))
}
