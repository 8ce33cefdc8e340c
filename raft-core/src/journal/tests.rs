//! Stories about bytes: what survives a crash, and what is refused rather than lost.

mod bad_sectors;
mod crash;
mod damage;
mod disk;
mod format;
mod incoming;
mod queue;
mod resuming;
mod salvage;
mod snapshots;
