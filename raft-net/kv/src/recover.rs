//! `recover`: founds a cluster anew from one data directory, after most nodes were lost for ever, or from a copy.

use std::path::Path;

use raft_core::journal::JournalConfig;
use raft_core::replica::ReplicaConfig;
use raft_net::compat;

use crate::backup::index_after_loss;
use crate::exit::{Exit, Fatal};
use crate::print::say;
use crate::program::in_hint;
use crate::store::{Store, early};

/// Shows what is kept and what may be lost, and does it only with `is_sure`.
pub(crate) fn run(path: &Path, is_sure: bool) -> Result<(), Fatal> {
    let anew = compat::found_anew_translating(path, &JournalConfig::default(), early::mark_deletion)?;
    say(format!("{}\n\n", anew.report));
    if anew.report.has_lost_all() {
        let what = "nothing would be kept, so nothing was changed; keep the directory, and recover from that of another node, or restore a backup";
        return Err(Fatal::new(Exit::Directory, format!("{}: {what}", path.display())));
    }
    if !is_sure {
        say(in_hint(
            "Nothing has changed yet. NODES THAT ARE ONLY OUT OF REACH ARE NOT LOST: bring them back instead. If they are lost for ever,\n\
             copy the directory, do it with --yes, start this node, and bring new ones in: raft-kv serve on each, then raft-kv add.\n",
        ));
        return Ok(());
    }
    let ahead = index_after_loss(anew.report.last.index.0);
    anew.perform_ahead(Store::default(), &ReplicaConfig::default(), ahead)?;
    say(in_hint("Done. Start this node, and bring new ones in: raft-kv serve on each, then raft-kv add.\n"));
    Ok(())
}
