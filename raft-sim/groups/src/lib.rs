//! The simulator's host of multi-Raft, for the preset `groups`. It runs `raft_groups::Groups` with its shared log, its links and the services for
//! its clients, and checks each group separately. It does not run raft-net.
//!
//! ```text
//! plan.rs -> run.rs -> report.rs             what a seed means; what its steps do; its result and its trace
//!    |- script.rs                            the stages
//!    |- load.rs, operator.rs, faults.rs     act on the cluster
//!    `- cluster.rs                          a host for each `Groups` and its `Services`, with its disk; tells the judge what happens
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
//! - In a third, each node's clock is exact, or runs 0.01, 1 or 10 % too fast or too slow. If leases are on, `lease_drift_ppm`
//!   covers that drift.
//! - In a third, half of the commands are in sessions, and are retried at any node.
//! - In half, the nodes poll with `poll_action_applying`. Its callback declines to apply commands one time in eight,
//!   and always while the state machine is stuck.
//! - In half, clients also call the *service* of each group, which is the code behind the client of raft-net-groups.
//!   Until the faults are healed, it gets half of the commands and queries, and also bounded reads, feeds and both
//!   kinds of backup. The operator then adds half of the newcomers and removes voters by a call at any member. It
//!   abandons some of those calls, and removes their newcomers.
//!
//! Groups are busy, lightly loaded or idle, and a third of them keep their state in a store. An operator creates,
//! grows, shrinks, moves and deletes groups, replaces and restarts replicas, and drains nodes. It also repeats old
//! moves and cancels moves that are in progress. A quarter of the seeds scrub continuously, which means that they
//! reread files to detect damage. At one start in 16, a node has a new identity in the root group, but keeps its
//! groups.
//!
//! A run begins with a phase of random faults, the *storm*. Several stages follow. At the end each group is read, its
//! clients send their closing operations, and its history is checked. raft-sim-world describes each kind of fault
//! (`StormFault`) and each `Stage`. The steps `Commands`, `Members` and `Beat` stand for the clients, the operator's new wishes and a
//! round of its work. The steps that crash a process or damage a disk have an effect too, and the others have none.
//!
//! # Rules
//!
//! Each group is checked by the usual rules for votes, acknowledgements, commits, configurations, snapshots and reads,
//! and its history must be linearizable. These rules learn what is durable from a reader of the disk's bytes that shares
//! no code with the log. Multi-Raft adds the rules below. A cluster is *at rest* when the load has ended and all groups
//! that can make progress are idle.
//!
//! ## Safety
//!
//! - `lease`: while a leader has a lease, a majority would refuse to vote, even if they considered its node absent. In
//!   runs with leases, a node starts without them half of the time.
//! - `only-the-hit`: a replica abstains or reports damage only if a fault has affected it. That is the case if its disk
//!   was rolled back, or if one of its records or files was damaged. Near the end of the log, damage to a batch also
//!   affects a replica if it destroys both copies of the batch's list of replicas, or a sector that a crash had left
//!   unwritten.
//! - `stopped`: a replica stops only after a fault.
//! - `set-back`: rollbacks are detected. A starting replica must not continue normally if a peer reports that it once
//!   had a term or an entry that it now lacks. A replica whose database is ahead of its log must abstain. Once one group
//!   has detected a rollback, the other groups on that disk must abstain.
//! - `removed`: a removed replica never returns, and leaves no file or database behind.
//! - `store-calls`: an open database is not opened again or removed.
//! - `asked-for`: the voters change only as an open call requests, and each call of `enter` changes them at most once.
//! - `tickets`: each request ends exactly once, and no call is still open at rest.
//! - `core`: `check_invariants` holds. It is called at one poll in 128.
//!
//! ## Progress and resources
//!
//! - `availability`: a group with a healthy majority completes a short request within 20 election timeouts, if the
//!   client repeats the request at the healthy members.
//! - `succession`: if the node of an idle group's leader fails, the group elects a leader without a request. It may take
//!   16 election timeouts, and 3 more for every `wakes_max` groups.
//! - `repair`, `catching-up`, `moves`: within 120 election timeouts without load, each group with a healthy majority is
//!   repaired, is up to date, and has the requested members.
//! - `spread`, `drain`: within the same time, the leaders are balanced, and have left a node that is being drained.
//! - `quiet`: within the same time, each group falls silent for 3 election timeouts, and no node writes. This also holds
//!   while a node is down.
//! - `needless-waking`: a node that returns without a restart wakes no group in which it has missed nothing.
//! - `memory`, `copies`: a node stays within `memory_bytes_max` and `copies_max`, as checked at one poll in eight. It may
//!   write one more snapshot if all the others have already taken 2 election timeouts.
//! - `log-length`: at rest, the log's segments hold at most twice the live bytes, plus six segments. Damaged segments do
//!   not count while they are kept for a group whose only voter is damaged.
//!
//! ## Rules that a `Check` does not exercise
//!
//! These rules need sessions, the client API or special stages, which only `cargo groups` runs.
//!
//! - `exactly-once`: a command in a session is applied at one index.
//! - `freshness`: a bounded read or a backup includes each command that its bound covers. If the bound is an age, those
//!   are the commands that any replica had applied that long before the call.
//! - `settled`: a command with an unknown outcome is not applied after a later linearizable read at its node has missed it.
//! - `feed`: a page has exactly the commands that state machines were given between its indexes.
//! - `asked-for`: a client's membership call changes nothing after it has succeeded.
//! - `full-disk`: in the full-disk stages, the node may refuse work, but it starts and keeps running. During the
//!   earlier stages, a node with a full disk counts as faulty.
//! - `calm`: in the second half of the stage `slow-node`, each group begins at most one new term.
//! - `fair-share`: in the stage `busy-follower`, a short write takes at most 4 election timeouts.
//! - `recovery`: a lost group comes back, and each of its replicas has the state from before the loss. No other rule
//!   checks that group from then on. In the stage `needless-bootstrap`, a group that serves refuses a forced bootstrap.
//!   In the stage `partial-partition`, so does each replica that reaches a member of a healthy majority, even during an election.
//! - `removed`: in the stage `partial-partition`, a voter is not removed without force.
//! - `availability`: in the stage `restarts-on-full-disks`, a running majority answers reads. In the stage
//!   `partial-partition`, both ends of a cut serve once the operator has moved the leader to a voter that reaches them.
//! - `scrub`: in the stage `idle-damage`, scrubbing repairs all damage that the next start would find.
//! - `copies`: in the stage `growth`, the copies of databases on the disk are counted too.
//! - `log-length`: in the stage `stuck-follower`, the live bytes grow by at most three times `log_bytes_max`.
//!
//! # Exemptions
//!
//! Some faults exceed what Raft can survive, so a group is excused from some rules. `cargo groups run` counts each case.
//!
//! - A group need not make progress while one of its possible configurations cannot elect a leader. An even number of
//!   voters can still elect a leader if one of them abstains.
//! - A replica can lose a vote or an acknowledged entry without noticing, for example through a rollback. Its group is
//!   excused if the replica then votes, acknowledges or forwards a command before a peer has reported the loss, or if it
//!   is the only voter. Until the group is at rest, only `tickets`, `removed`, `only-the-hit`, `set-back` and the rules
//!   about whole nodes apply. Linearizability, `stale-read` and `freshness` remain excused for the rest of the run. An
//!   only voter can reuse the term and index of an entry that it has lost, so `log-matching` remains excused until the
//!   group is at rest with a log that has passed the lost entries. If the group violates an excused rule, it is deleted
//!   and the run continues.
//! - If a node has less than 256 bytes of memory for each replica, `memory` ignores the entries that leaders append by
//!   themselves.
//! - A group's only voter may have a wrong state, which outvotes each newcomer. The group is then excused from `moves`,
//!   and the operator restarts that voter.
//!
//! # Known defects
//!
//! Three open defects make `availability` fail in the last stages. `known.rs` recognises them, and `cargo groups run`
//! counts such a run by the name of its defect instead of failing. The run continues, and any other failure takes
//! precedence.
//!
//! # Not covered
//!
//! - The comparison with a reference model of Raft, which only `cargo sim` makes. Also clock jumps, errors and crashes
//!   inside a call to a database, and the end of a client session.
//! - The services get no calls after the faults are healed, add no permanent learners, and close no client. A feed may
//!   refuse any page, and a backup is judged only by its index.
//! - Stores take no space on the simulated disk, and no other program takes the space that a node frees. Tests of
//!   raft-net-groups have both.
//! - A host that does not call `free_reserve`. It stops if a snapshot takes the space that a batch has just freed.
//! - File descriptors, and the root cluster itself: a node only gets a new identity from it. Tests of raft-net-groups
//!   have both.
//! - In `recovery`, the survivor is intact and has no uncommitted entries. Tests of raft-groups have the other cases.
//! - A handover to a voter that reaches more members, which groups lack. In `partial-partition`, the operator does that.
//! - Damage to free space, reads that hang for one group alone, and reads that are slow on all nodes. Tests of
//!   raft-groups have the first, and slow reads at a leader.
//! - Damage that lies more than 64 KiB after the last batch of a log, because the simulated segments are shorter than
//!   that.
//! - Old datagrams during the check `needless-waking`. A node counts as faulty until the queues of its slow links are
//!   empty, and that check disconnects a node only afterwards.
//! - No rule checks that a peer reports every vote and acknowledgement that it has received from a rolled-back node.
//! - `copies` does not check that the wait for a further snapshot doubles, so it bounds no number of slow ones. A test
//!   of raft-groups checks that wait.
//! - The queues of an overload hold 50 ms, and never a whole election timeout. `Check` has neither overloads nor
//!   sessions.
//! - `quiet` sees the messages of replicas, and not the notes that nodes send about them.
//! - `only-the-hit` allows a replica to abstain even if the damage affects only an outdated snapshot file, or an entry
//!   that its snapshot already covers.

mod cluster;
mod env;
mod faults;
mod hosted;
mod judge;
mod keys;
mod known;
mod load;
mod medium;
mod operator;
mod plan;
mod progress;
mod report;
mod run;
mod script;
mod service;

pub use hosted::Hosted;
pub use plan::{built_in, draft, validate};
pub use run::{run, run_built_in};
pub use service::{Ended, Request, Service, Wish};
