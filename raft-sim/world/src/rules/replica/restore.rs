//! Any member has a way back, from a backup or from its disk. It keeps all that is whole, gives out no index again, and can grow.

use raft_core::Index;
use raft_sim_oracles::failure::{Breach, FailureKind};

use crate::cluster::drill::{Finding, Likeness, Seen};

#[cold]
pub(super) fn check(node: usize, finding: &Finding) -> Result<(), Breach> {
    let what = match *finding {
        Finding::Error(ref error) => format!("there is none: {error}"),
        Finding::StartsHalfDone => "a process can start from it while it is half done".to_owned(),
        Finding::Kept { kept, whole } if kept < whole => {
            format!("it keeps the entries through index {}, and those through {} are whole", kept.0, whole.0)
        }
        Finding::Kept { .. } => return Ok(()),
        Finding::Ran { seen, due, ahead } => return check_restored(node, seen, due, ahead),
    };
    Err(broken(node, what))
}

fn check_restored(node: usize, seen: Seen, due: Likeness, ahead: Index) -> Result<(), Breach> {
    let what = match (seen.state, seen.first) {
        (None, _) | (_, None) => "the new cluster does not serve".to_owned(),
        (Some(state), _) if due.digest.is_some_and(|_| state.digest != due.digest) => {
            format!("it leads to the state {:016x?}, not {:016x?}", state.digest, due.digest)
        }
        (Some(state), _) if due.time.is_some() && state.time != due.time => {
            format!("it begins at the time {:?}, not {:?}", state.time, due.time)
        }
        (_, Some(first)) if first <= ahead => {
            format!("the new cluster uses {first}, which is not after {ahead}")
        }
        _ if seen.sessions > 0 => format!("{} sessions of the old cluster are open", seen.sessions),
        _ if !seen.has_grown => format!("no new member gets the state after {ahead}"),
        _ => return Ok(()),
    };
    Err(broken(node, what))
}

fn broken(node: usize, what: String) -> Breach {
    Breach::new(FailureKind::Invariant, "restore", format!("the way back from n{}: {what}", node + 1))
        .at(node)
}
