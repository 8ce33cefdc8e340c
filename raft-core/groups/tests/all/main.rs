//! Nodes of many groups in virtual time. `raft-sim/groups` has the faults, and `fuzz/harness` the crashes of the log.

mod calls;
mod cluster;
mod disks;
mod impossible;
mod leases;
mod peers;
mod scale;
mod stored;
mod wire;
