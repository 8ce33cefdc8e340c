//! Logs of commit b2acc02, in which a deletion answered with the version that the key had.
//!
//! Sessions keep their answers, and the nodes compare them. One node may have such an answer in its snapshot,
//! while another applies the command again. So the migration marks these commands, and they keep their meaning.

use raft_core::replica::command::ReplicaCommand;

use super::Command;

/// The marked form of an entry, if it needs one.
pub(super) fn mark_deletion(entry: &[u8]) -> Option<Vec<u8>> {
    // Without a session, no answer is kept.
    let Ok(ReplicaCommand::Command { session: session @ Some(_), origin, body }) =
        ReplicaCommand::decode(entry)
    else {
        return None;
    };
    let Ok(Command::Delete { key, condition }) = postcard::from_bytes(body) else { return None };
    let body = postcard::to_allocvec(&Command::EarlyDelete { key, condition }).ok()?;
    ReplicaCommand::Command { session, origin, body: &body }.encode().ok()
}
