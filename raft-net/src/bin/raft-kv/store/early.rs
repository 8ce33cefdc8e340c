//! Logs of commit b2acc02, in which a deletion answered with the version that the key had.
//!
//! Sessions keep their answers, and the nodes compare them. One node may have such an answer in its snapshot,
//! while another applies the command again. So the migration marks these commands, and they keep their meaning.

use std::path::Path;

use raft_core::replica::command::ReplicaCommand;
use raft_net::DirectoryError;

use super::Command;

/// Migrates a data directory of that version. Any other stays as it is.
pub(crate) fn migrate(directory: &Path) -> Result<(), DirectoryError> {
    raft_net::compat::migrate_translating(directory, &mark_deletion)
}

fn mark_deletion(entry: &[u8]) -> Option<Vec<u8>> {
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
