//! Nodes of many groups in virtual time. `raft-sim/groups` has the faults, and `fuzz/harness` the crashes of the log.

mod backups;
mod bad_sectors;
mod batches;
mod calls;
mod cluster;
mod disks;
mod edges;
mod founders;
mod impossible;
mod known_defects;
mod leases;
mod moves;
mod peers;
mod recovery;
mod recycling;
mod scale;
mod services;
mod space;
mod stored;
mod waits;
mod wire;
