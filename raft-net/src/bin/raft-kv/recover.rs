//! `recover`: founds a cluster anew from one data directory, after most nodes were lost for ever.

use std::path::Path;

use raft_core::journal::JournalConfig;
use raft_net::{DirectoryError, compat};

use crate::exit::{Exit, Fatal};
use crate::print::say;
use crate::program::in_hint;
use crate::store::early;

/// Shows what is kept and what may be lost, and does it only with `is_sure`.
pub(crate) fn run(path: &Path, is_sure: bool) -> Result<(), Fatal> {
    let refused = |error: DirectoryError| Fatal::new(Exit::Directory, error.to_string());
    let anew = compat::found_anew_translating(path, &JournalConfig::default(), early::mark_deletion)
        .map_err(refused)?;
    say(format!("{}\n\n", anew.report));
    if !is_sure {
        say(in_hint(
            "Nothing has changed yet. NODES THAT ARE ONLY OUT OF REACH ARE NOT LOST: bring them back instead. If they are lost for ever,\n\
             do it with --yes, start this node, and bring new ones in: raft-kv serve on each, then raft-kv add.\n",
        ));
        return Ok(());
    }
    anew.perform().map_err(refused)?;
    say(in_hint("Done. Start this node, and bring new ones in: raft-kv serve on each, then raft-kv add.\n"));
    Ok(())
}
