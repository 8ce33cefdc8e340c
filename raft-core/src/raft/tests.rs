//! Tests of the core by itself: a small cluster in one thread, with a disk and a network in the test's hands.

// A test that looks for one kind of message says nothing of the others.
#![allow(clippy::wildcard_enum_match_arm)]

mod absence;
mod abstention;
mod clock;
mod cluster;
mod diagnosis;
mod durability;
mod epoch;
mod explore;
mod feature_level;
mod flow;
mod handover;
mod hostile;
mod idle;
mod leaderless;
mod leadership;
mod lease;
mod length;
mod log_model;
mod loss;
mod lost_store;
mod membership;
mod memory;
mod paper;
mod quiescence;
mod recall;
mod receive;
mod regressions;
mod scenarios;
mod script;
mod slow_disks;
mod smoke;
mod snapshot;
mod snapshot_request;
mod solo;
mod status;
