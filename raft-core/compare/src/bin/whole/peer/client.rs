//! Keeps a window of commands outstanding at openraft's leader.

use std::ops::Range;

use futures_util::StreamExt;
use raft_compare::tally::Command;

use super::Raft;
use crate::Load;

/// Proposes the commands with these numbers, a window in each call, and checks their replies. The other side also gets the replies
/// to a whole window before it proposes the next one.
pub async fn commit(leader: &Raft, numbers: Range<u64>, load: &Load) {
    let mut replies = numbers.start;
    while replies < numbers.end {
        let window = replies..numbers.end.min(replies + load.window);
        let commands = window.map(|number| Command { number, payload: load.payload.clone() });
        let mut results =
            leader.client_write_many(commands, Default::default()).await.expect("the leader runs");
        let check = async {
            while let Some(result) = results.next().await {
                let written = result.expect("the leader runs").expect("the leader stays");
                assert_eq!(written.response, replies, "replies come in order");
                replies += 1;
            }
        };
        // Otherwise tokio interrupts the task after every 128 replies.
        tokio::task::unconstrained(check).await;
    }
}
