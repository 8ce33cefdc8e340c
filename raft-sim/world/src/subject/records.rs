//! The facts of a subject as records of the trace, from which its page is made.

use xxhash_rust::xxh3::xxh3_64;

use super::{Fact, Role};
use crate::counts;
use crate::env::Env;
use crate::rules::raft::View;
use crate::trace::What;

/// Counts and records a fact. The view does not show it yet.
pub(super) fn record(env: &mut Env, node: usize, fact: &Fact<'_>, view: &View) {
    let (own, boot) = (&view.nodes[node], u64::from(env.machines[node].generation) + 1);
    let ids = |ids: &[u64]| ids.iter().map(|id| *id as u8).collect();
    let what = match *fact {
        Fact::Recovered { term, last, .. } => What::Recovered { boot, term, last },
        Fact::Role { role, term } => {
            env.counts.sometimes(counts::ELECTIONS, role == Role::Leader);
            What::Role { role, term, leader: None }
        }
        Fact::Restored { index, term } => {
            env.counts.hit(if own.applied == 0 {
                counts::RESTORES_AT_START
            } else {
                counts::RESTORES_WHILE_RUNNING
            });
            What::Snapshot { through: index, term, log_start: index + 1 }
        }
        Fact::Appended { index, term, .. } => {
            if own.log.contains_key(&index) {
                env.record(Some(node), || What::Truncated { from: index });
            }
            What::Appended { from: index, through: index, term }
        }
        Fact::Voted { term, candidate } => What::Voted { term, candidate: candidate as u8 },
        Fact::Acknowledged { through, .. } => What::Durable { through },
        Fact::Committed { through } => What::Committed { through },
        Fact::Applied { index, content } => {
            env.counts.hit(counts::COMMANDS_APPLIED);
            env.fingerprint.add(xxh3_64(content) ^ index);
            return env.record(Some(node), || What::Applied {
                index,
                command: format!("{:016x}", xxh3_64(content)),
            });
        }
        Fact::Members { voters, outgoing, learners } => {
            env.counts.sometimes(counts::MEMBERSHIP_CHANGES, own.role == Role::Leader && outgoing.is_empty());
            What::Members {
                index: own.applied,
                voters: ids(voters),
                outgoing: ids(outgoing),
                learners: ids(learners),
            }
        }
        Fact::Read { index, .. } => return env.trace(Some(node), "read", || format!("at index {index}")),
    };
    env.record(Some(node), || what);
}
