//! `with`: runs any command of the simulator on a core that one record has changed.

use std::ffi::OsString;
use std::path::PathBuf;
use std::process::Command;

use clap::Args;
use raft_sim_oracles::failure::FailureKind;

use crate::catalogue::Catalogue;
use crate::workspace::Workspace;

/// The record, and the command.
#[derive(Args, Clone, Debug)]
pub(crate) struct WithArguments {
    /// The file of the record [default: raft-sim/bugs/planted.toml]
    #[arg(long, value_name = "FILE")]
    from: Option<PathBuf>,
    /// The name of the record, as in B27
    name: String,
    /// The arguments of `cargo sim`, as in: replay 0
    #[arg(required = true, trailing_var_arg = true, allow_hyphen_values = true)]
    command: Vec<OsString>,
}

pub(crate) fn main(WithArguments { from, name, command }: &WithArguments) -> Result<u8, String> {
    let catalogue = from.as_deref().map_or_else(Catalogue::of_checkout, Catalogue::read)?;
    let mut selected = catalogue.select(std::slice::from_ref(name))?.into_iter();
    let bug =
        selected.find(|bug| bug.name == *name).ok_or(format!("{name} is a simulator; name one record"))?;
    let workspace = Workspace::new("with")?;
    let change = workspace.sources()?.apply(&bug.edits).map_err(|error| format!("{name}: {error}"))?;
    let status = Command::new(workspace.build_simulator(&change)?).args(command).status();
    let code = status.map_err(|error| format!("can't run the simulator: {error}"))?.code();
    Ok(code.and_then(|code| code.try_into().ok()).unwrap_or(FailureKind::Panic.exit_code()))
}
