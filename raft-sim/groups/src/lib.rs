//! The deterministic simulation of multi-Raft. It runs `raft_groups::Groups` with its shared log, its links and the services for
//! its clients, and checks each group separately. It does not run raft-net.
//!
//! ```text
//! plan.rs -> script.rs -> report.rs          what a seed means; the stages of a run; its result and its trace
//!    |- load.rs, operator.rs, faults.rs     act on the cluster
//!    `- cluster.rs                          a host for each `Groups` and its `Services`, with disks and links; tells the judge what happens
//!          |- hosted.rs, service.rs         any state machine, and its clients
//!          `- judge.rs <- medium.rs         the rules; the bytes that survive a power loss
//! ```
//!
//! # A run
//!
//! A seed draws 3 to 5 nodes, and 3 to 12 groups of 1 to 5 voters; one seed in 32 has 24 to 48 groups. Segments have 8 to 32 KiB,
//! and most seeds have low limits for memory, snapshots and wake-ups.
//!
//! - In a quarter of the seeds, all links have a limited rate and a queue of 1 or 4 datagrams.
//! - In a third, each node's clock runs up to 0.01, 1 or 10 % too fast or too slow. If leases are on, `lease_drift_ppm`
//!   covers that drift.
//! - In a third, half of the commands are in sessions, and are retried at any node.
//! - In half, the nodes poll with `poll_action_applying`. The guard declines one time in eight, and always while the
//!   state machine is stuck.
//! - In half, clients also call the *service* of each group, which is the code behind the client of raft-net-groups.
//!   Until the faults are healed, it gets half of the commands and queries, and also bounded reads, feeds and both
//!   kinds of backup. The operator then adds half of the newcomers and removes voters by a call at any member. It
//!   abandons some of those calls, and removes their newcomers.
//!
//! Groups are busy, lightly loaded or idle, and a third of them keep their state in a store. An operator creates, grows, shrinks,
//! moves and deletes groups, replaces and restarts replicas, and drains nodes. It also repeats old moves and cancels open moves. A
//! quarter of the seeds scrub all the time, and at one start in 16 a node has a new member of the root group.
//!
//! A run begins with a phase of random faults, which plans call `storm`. Several stages follow. At the end each group is read, its
//! clients send their closing operations, and its history is checked. `plan.rs` describes each kind of fault and each stage.
//!
//! # Rules
//!
//! Each group has its own rules for votes, acknowledgements, commits, configurations, snapshots and reads, and its history must be
//! linearizable. These rules learn what is durable from a reader of the bytes that shares no code with the log. The following
//! rules are added. Times without a unit are in election timeouts.
//!
//! - `lease`: while a leader has a lease, a majority would refuse to vote, even if they took its node for absent. In
//!   runs with leases, half of all starts have them off.
//! - `only-the-hit`, `stopped`: a replica abstains or reports damage only if damage has taken one of its records or
//!   files, or both lists of a batch in the tail, or a sector that a crash had left unwritten in its batch, or its disk
//!   was rolled back; it stops only after a fault.
//! - `set-back`: a replica that is told at its start of a term or an entry that it has lost does not go on; one whose
//!   store is ahead of its log abstains; once one group has found a rollback, the others on that disk abstain.
//! - `removed`, `store-calls`: a removed replica never returns, and leaves no file or store; no open store is opened or
//!   removed.
//! - `exactly-once`: a command in a session is applied at one index.
//! - `freshness`: a bounded read or a backup has each command that its bound covers. For an age, those are the commands
//!   that any replica had applied that long before the call.
//! - `feed`: a page has exactly the commands that state machines were given between its indexes.
//! - `tickets`, `core`: each request ends once, and no call of a service is open at rest; `check_invariants` holds, at
//!   one poll in 128.
//! - `memory`, `copies`: a node keeps `memory_bytes_max`, as its replicas count bytes, and `copies_max`, at one poll in
//!   eight. One more snapshot may be written if all others have taken 2. In `growth`, the copies of stores on the disk are
//!   counted too.
//! - `availability`: a group with a healthy majority does a short request within 20, if that is repeated at its healthy
//!   members.
//! - `succession`: a quiet group whose leader's node fails gets a leader without a request: within 16, and 3 for each
//!   `wakes_max` groups.
//! - `repair`, `catching-up`, `moves`, `spread`, `drain`: within 120 without load, each such group is repaired and has
//!   the wanted members, and no handover would spread or drain further.
//! - `full-disk`: in the full-disk stages, the node may refuse work, but it starts and keeps running. During the
//!   earlier stages, a node with a full disk counts as faulty.
//! - `asked-for`: the voters change only as an open call asks, and each call of `enter` changes them at most once. A
//!   membership call of a service changes nothing after it has succeeded.
//! - `calm`: in the second half of `slow-node`, there is at most one new term for each group.
//! - `fair-share`: in `busy-follower`, a short write takes at most 4.
//! - `recovery`: the lost group comes back, and each of its replicas has the state from before the loss. No other rule
//!   judges that group from then on.
//! - `quiet`: within 120 without load, a group sends nothing for 3, and no node writes; also with a node down.
//! - `needless-waking`: a node that returns without a restart wakes no group in which it has missed nothing.
//! - `log-length`: at rest, the segments have at most twice the live bytes and six segments more. Damaged ones do not
//!   count while a sole voter on that node is lost: they are kept for it. In `stuck-follower`, the live bytes grow by
//!   at most three times `log_bytes_max`.
//!
//! # Exemptions
//!
//! `cargo groups run` counts each kind.
//!
//! - A group is exempt while one of its possible configurations can't elect a leader. An even number of voters can with
//!   one that abstains. The exemption is from progress.
//! - A group is exempt once a replica that has lost a promise, by a rollback or without a trace, makes a new one or
//!   forwards a command before a witness has told it. For an only voter, at once. The exemption is from all rules but
//!   `tickets`, `removed`, `only-the-hit`, `set-back` and those of a node, until the group has come to rest;
//!   linearizability, `stale-read` and `freshness` for good. If it breaks one, it is deleted, and the run goes on.
//! - A group is exempt while its node has less than 256 bytes of memory for each replica. The exemption is from
//!   `memory`, for the entries that leaders append themselves.
//! - A group is exempt while its only voter has a wrong state, which outvotes each newcomer. The exemption is from
//!   `moves`: the operator restarts that voter.
//!
//! # Not covered
//!
//! - The model of the paper, clocks that jump, errors and crashes within a call of a store, and the end of a session.
//! - The services get no calls after the faults are healed, add no permanent learners, and close no client. A feed may
//!   refuse any page, and a backup is judged only by its index.
//! - Stores take no space on the simulated disk, and no other program takes the space that a node frees. Tests of
//!   raft-net-groups have both.
//! - A host that does not call `free_reserve`. It stops if a snapshot takes the space that a batch has just freed.
//! - File descriptors, and the root cluster itself: a node only gets a new identity from it. Tests of raft-net-groups
//!   have both.
//! - In `recovery`, the survivor is intact and has no uncommitted entries. Tests of raft-groups have the other cases.
//! - Damage to free space, reads that hang for one group alone, and reads that are slow on all nodes. Tests of
//!   raft-groups have the first, and slow reads at a leader.
//! - Segments are too short for damage that is more than 64 KiB behind zeros.
//! - A node counts as faulty until the queues of its narrow links are empty, and the outage waits for that. So
//!   `needless-waking` meets no old datagram.
//! - No rule asks whether a witness of a rollback tells all that it has heard.
//! - `copies` does not check that the wait for a further snapshot doubles, so it bounds no number of slow ones. A test
//!   of raft-groups checks that wait.
//! - The queues of an overload hold 50 ms, and never a whole election timeout. `Check` has neither overloads nor
//!   sessions.
//! - `quiet` sees the messages of replicas, and not the notes that nodes send about them.
//! - Damage to any snapshot file of a replica, or to an entry that it keeps behind its snapshot, counts as a hit.

mod cluster;
mod driver;
mod env;
mod faults;
mod hosted;
mod judge;
mod keys;
mod load;
mod medium;
mod operator;
mod plan;
mod progress;
mod report;
mod script;
mod service;

pub use driver::report;
pub use hosted::Hosted;
pub use plan::Plan;
pub use report::Report;
pub use script::run_recorded;
pub use service::{Ended, Request, Service, Wish};
