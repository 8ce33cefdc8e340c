//! `shares`: makes the coverage of a long seed sweep the standard for later ones.

use std::path::PathBuf;

use clap::Args;
use raft_sim_cli::shared::{EXIT_OK, Output, out, shares};

use crate::checkout::source_root;

/// The results to record.
#[derive(Args, Clone, Debug)]
pub(crate) struct SharesArguments {
    /// The files that `cargo sim run --results FILE` wrote, one for each shard
    #[arg(required = true, value_name = "FILES")]
    files: Vec<PathBuf>,
    /// The file to write [default: raft-sim/cli/src/shares.txt]
    #[arg(long, value_name = "FILE")]
    out: Option<PathBuf>,
}

pub(crate) fn main(arguments: &SharesArguments) -> Result<u8, String> {
    let path = arguments.out.clone().unwrap_or_else(|| source_root().join("raft-sim/cli/src/shares.txt"));
    Output::at(&path)?.write(&shares(&arguments.files)?)?;
    out!("recorded the shares in {}", path.display());
    Ok(EXIT_OK)
}
