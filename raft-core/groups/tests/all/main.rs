//! Nodes of many groups in virtual time. `raft-sim/groups` has the faults, and `fuzz/harness` the crashes of the log.

mod calls;
mod cluster;
mod disks;
mod impossible;
mod known_defects;
mod leases;
mod moves;
mod peers;
mod recovery;
mod review;
mod scale;
mod space;
mod stored;
mod wire;
