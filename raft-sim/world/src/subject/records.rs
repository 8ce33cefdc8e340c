//! The facts of a subject as records of the trace, from which its page is made.

use xxhash_rust::xxh3::xxh3_64;

use super::inputs::Input;
use super::{Fact, Role};
use crate::counts;
use crate::rules::raft::{Members, View};
use crate::trace::What;
use crate::world::{Notice, World};
use raft_core::Index;

/// Counts and records a fact of the process with this boot number. The view does not show it yet.
pub(super) fn record(world: &mut World<Input>, (node, boot): (usize, u64), fact: &Fact<'_>, view: &View) {
    let own = &view.nodes[node];
    let ids = |ids: &[u64]| ids.iter().map(|id| *id as u8).collect();
    let what = match *fact {
        Fact::Recovered { term, last, .. } => What::Recovered { boot, term, last },
        Fact::Role { role, term } => {
            world.log.counts.sometimes(counts::ELECTIONS, role == Role::Leader);
            world.notify(|| Notice::Role(node, role, term));
            What::Role { role, term, leader: None }
        }
        Fact::Restored { index, term } => {
            world.log.counts.hit(if own.applied == 0 {
                "states restored at a start"
            } else {
                "states restored while running"
            });
            world.notify(|| Notice::Restored(node, Index(index)));
            What::Snapshot { through: index, term, log_start: index + 1 }
        }
        Fact::Appended { index, term, .. } => {
            if own.log.contains_key(&index) {
                world.log.record(Some(node), &|| What::Truncated { from: index });
            }
            What::Appended { from: index, through: index, term }
        }
        Fact::Voted { term, candidate } => What::Voted { term, candidate: candidate as u8 },
        Fact::Acknowledged { through, .. } => What::Durable { through },
        Fact::Committed { through } => What::Committed { through },
        Fact::Applied { index, content } => {
            world.log.counts.hit("commands applied");
            world.notify(|| Notice::Applied(node, Index(index)));
            world.log.fingerprint.add(xxh3_64(content) ^ index);
            return world.log.record(Some(node), &|| What::Applied {
                index,
                command: format!("{:016x}", xxh3_64(content)),
            });
        }
        Fact::Members { voters, outgoing, learners } => {
            world
                .log
                .counts
                .sometimes("membership changes done", own.role == Role::Leader && outgoing.is_empty());
            let members = Members::of(voters, outgoing, learners);
            world.notify(|| Notice::Members(node, [members.voters, members.learners]));
            What::Members {
                index: own.applied,
                voters: ids(voters),
                outgoing: ids(outgoing),
                learners: ids(learners),
            }
        }
        Fact::Read { index, .. } => {
            return world
                .log
                .record(Some(node), &|| What::Note { about: "read", detail: format!("at index {index}") });
        }
    };
    world.log.record(Some(node), &|| what.clone());
}
