//! The bounds of a node as a whole: memory, copies and files.

use raft_groups::Groups;
use raft_sim_world::disk::VirtualDisk;
use raft_sim_world::steps::GroupOptions;

use super::Judge;
use crate::env::Env;
use crate::hosted::Hosted;
use crate::medium::number_in;
use crate::plan::TIMEOUT;

/// The log has at most twice its live bytes, and so many segments more.
const SPARE_SEGMENTS: u64 = 6;
const SEGMENT_BYTES_MIN: u64 = 32 << 10;
/// A leader appends its first entry and its configurations without asking for room.
const OWN_ENTRIES_BYTES: u64 = 256;

impl Judge {
    /// What holds between any two calls.
    pub(crate) fn check_node(
        &mut self,
        env: &mut Env,
        node: usize,
        groups: &Groups<Hosted>,
        options: &GroupOptions,
    ) {
        let (mut bytes, mut copies, mut stuck) = (0, [0; 5], 0);
        for group in &mut self.groups {
            let (Some(seat), Ok(replica)) = (&mut group.seats[node], groups.replica(group.id)) else {
                continue;
            };
            // A group sends to all members under the turn of its first receiver. When that changes, or gains or loses its vote, earlier
            // pieces were of another turn.
            let members = replica.raft().configuration();
            let receiver = replica.raft().snapshot_receiver().map(|to| (to, members.is_voter(to)));
            if std::mem::replace(&mut seat.receiver, receiver).is_some_and(|last| Some(last) != receiver) {
                seat.chunks[1] = None;
            }
            let (raft, [takes, sends]) =
                (replica.raft(), seat.chunks.map(|at| at.is_some_and(|at| env.now() < at + TIMEOUT / 10)));
            bytes += replica.held_bytes();
            copies[0] += usize::from(seat.has_image());
            stuck += usize::from(seat.has_image() && env.now() > seat.frozen_at + 2 * TIMEOUT);
            // Voters and newcomers have separate turns.
            // A voter that has lost its snapshot abstains, and knows no members.
            let kind = usize::from(members.is_voter(seat.member) || raft.status().abstaining);
            copies[1 + kind] += usize::from(takes && raft.is_receiving_snapshot());
            if let Some((_, is_voter)) = receiver {
                copies[3 + usize::from(is_voter)] += usize::from(sends);
            }
            if raft.is_leader() && raft.configuration().members().nth(1).is_none() {
                group.ask(env, node, |oracles| oracles.claims_commit(node, raft.status().commit));
            }
        }
        let own = OWN_ENTRIES_BYTES * self.seats_at(node).count() as u64;
        if bytes > options.memory_bytes_max && bytes <= own {
            env.count("exempt: the entries that leaders make themselves exceed the memory");
        } else if bytes > options.memory_bytes_max {
            let what = format!("holds {bytes} bytes, and may hold {}", options.memory_bytes_max);
            env.breach("memory", None, node, &what);
        }
        if bytes > options.memory_bytes_max / 4 {
            env.count("seen: a node has no room for commands");
        }
        // One more snapshot may begin when all others have taken long.
        if copies[0] <= stuck + 1 {
            copies[0] = 0;
        }
        for (copies, does) in copies.into_iter().zip(["writes", "receives", "receives", "sends", "sends"]) {
            if copies > options.copies_max {
                env.breach("copies", None, node, &format!("{does} {copies} snapshots at a time"));
            }
        }
    }

    /// What holds once a node has come to rest.
    pub(crate) fn check_files(&self, env: &mut Env, node: usize, disk: &VirtualDisk, options: &GroupOptions) {
        let medium = &self.disks[node].medium;
        // A damaged segment stays while it may have what a sole voter has lost.
        let is_kept = |file: &str| {
            self.disks[node].damaged.contains(file)
                && medium.rows.values().any(|row| {
                    !row.knowledge.has_other_voters && !self.groups[row.group].has_majority(&|_| true)
                })
        };
        let segments = disk.names().filter(|file| file.starts_with("log-") && !is_kept(file));
        let bytes: u64 = segments.filter_map(|file| disk.read(file)).map(|bytes| bytes.len() as u64).sum();
        let (live, segment_bytes) = (medium.live_bytes(), options.segment_bytes.max(SEGMENT_BYTES_MIN));
        if bytes > 2 * live + SPARE_SEGMENTS * segment_bytes {
            let what = format!("has {bytes} bytes in segments of {segment_bytes}, and {live} are live");
            env.breach("log-length", None, node, &what);
        }
        let is_gone = |slot| medium.rows.get(&slot).is_none_or(|row| row.is_removed);
        if let Some(file) = disk.names().find(|file| number_in(file, "group-").is_some_and(is_gone)) {
            env.breach("removed", None, node, &format!("still has {file}"));
        }
    }
}
