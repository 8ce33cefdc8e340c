//! The rules `freshness` and `feed`. Both compare an answer with the commands that the group's state machines were given.

use raft_core::Index;
use raft_core::replica::erased::decode_command;
use raft_node::{Answer, Page, Unanswered};
use xxhash_rust::xxh3::xxh3_64;

use super::GroupRecord;
use crate::env::Env;
use crate::hosted::{Hosted, Opaque};

/// A command that a state machine was given.
pub(super) struct Given {
    pub(super) hash: u64,
    /// When that first happened. No client had its response before.
    pub(super) at: u64,
}

impl GroupRecord {
    /// The index of the last command that any replica has applied before this time.
    pub(crate) fn applied_before(&self, time: u64) -> Index {
        self.commands.iter().rfind(|(_, given)| given.at < time).map_or(Index(0), |(index, _)| *index)
    }

    /// A bounded read or a backup has ended. Its state must have all commands through `promised`.
    pub(crate) fn check_freshness(
        &mut self,
        env: &mut Env,
        node: usize,
        promised: Index,
        result: Result<Answer, Unanswered>,
    ) {
        let (reached, count) = match result {
            Ok(Answer::Answer(answer) | Answer::Read(answer, _)) => {
                let last = answer.open::<Opaque>().take().downcast();
                (*last.expect("the query has asked for the last index"), "judged: a bounded read")
            }
            Ok(Answer::Backup(backup)) => (backup.last().index, "judged: a backup"),
            Err(Unanswered::Ahead(end)) => (end, "judged: a bounded read"),
            Ok(_) | Err(_) => return,
        };
        env.count(count);
        let is_fresh = self.commands.range(reached.next()..).next().is_none_or(|(next, _)| *next > promised);
        self.demand(env, is_fresh, "freshness", node, || {
            format!("answers from a state at {reached}, but must include the commands through {promised}")
        });
    }

    pub(crate) fn check_page(&mut self, env: &mut Env, node: usize, from: Index, page: &Page) {
        env.count("judged: a page of a feed");
        let hash = |body| decode_command::<Hosted>(body).ok().map(|command| xxh3_64(&command));
        let given = self.commands.range(from..page.next).map(|(index, given)| (*index, Some(given.hash)));
        let is_exact = given.eq(page.commands.iter().map(|(index, body)| (*index, hash(body))));
        self.demand(env, is_exact, "feed", node, || {
            format!("returns a feed page from {from} up to {} that differs from what was applied", page.next)
        });
    }
}
