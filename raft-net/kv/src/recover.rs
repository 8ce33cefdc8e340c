//! `recover`: forces a bootstrap from one data directory, after most nodes were lost for ever, or from a copy.
//!
//! The directory gets an empty file `epoch-N`, which is part of the data and must stay with it.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::time::Duration;

use raft_net::secure::ClusterSecret;
use raft_net::{NodeConfig, directory};
use serde_json::json;

use crate::exit::{Exit, Fatal};
use crate::print::show;
use crate::program;
use crate::service::rivals;
use crate::store::Store;

/// Shows what is kept and what may be lost, and does it only with `is_sure`.
pub(crate) fn run(path: &Path, is_sure: bool) -> Result<(), Fatal> {
    // The directory knows the members' addresses, and asking them needs no secret.
    let (id, no_address) = (directory::member(path)?.member.id, SocketAddr::from((Ipv4Addr::UNSPECIFIED, 0)));
    let config = NodeConfig::new(path.to_path_buf(), id, no_address, ClusterSecret::none().into());
    let plan = directory::plan_forced_bootstrap(&config, Store::default())?;
    let (report, program) = (plan.report().clone(), program::name());
    let members: Vec<u64> = report.before.members().map(|member| member.id.0).collect();
    let tell = |is_done: bool, next: &str| {
        let json = json!({
            "done": is_done, "epoch": report.epoch.0, "last_term": report.last.term.0, "last_index": report.last.index.0,
            "known_commit": report.known_commit.0, "damaged": report.abstained, "members": members,
        });
        show(&json, format!("{report}\n\n{next}"));
    };
    if report.has_lost_all() {
        tell(false, "");
        let what = "the log is damaged and nothing would be kept, so nothing was changed; keep the directory, and recover from that of \
                    another node, or restore a backup";
        return Err(Fatal::new(Exit::Directory, format!("{}: {what}", path.display())));
    }
    if !is_sure {
        let next = format!(
            "Nothing has changed yet. NODES THAT ARE ONLY OUT OF REACH ARE NOT LOST: bring them back instead. If several nodes have\n\
             survived, compare this output: choose an intact one whose last entry has the highest term, and then the highest index.\n\
             If the others are lost for ever, copy the directory, and then run:\n\n  {program} recover {} --yes\n",
            program::word(path.display())
        );
        tell(false, &next);
        return Ok(());
    }
    rivals::record_former_members(path, &report.before)
        .map_err(|error| Fatal::io(format!("{}: nothing was changed", path.display()), &error))?;
    plan.perform(Duration::ZERO)?;
    let next = format!(
        "Done. Start this node with the same settings as before. Start each other node with its settings and an empty data directory.\n\
         Then add it by its HTTP address, with --token-file if the nodes have a token:\n\n  {program} add NEW-NODE --node THIS-NODE\n"
    );
    tell(true, &next);
    Ok(())
}
