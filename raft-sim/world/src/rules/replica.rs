//! The promises of this core: what it does beyond the paper, and what it tells its host.

pub(crate) mod changes;
pub(crate) mod damage;
mod damaged_start;
pub(crate) mod denials;
pub(crate) mod diagnosis;
pub(crate) mod divergence;
pub(crate) mod epoch;
pub(crate) mod errors;
pub(crate) mod invariants;
pub(crate) mod leases;
pub(super) mod lost_state;
pub(crate) mod one_history;
pub(crate) mod outcomes;
pub(crate) mod promises;
pub(crate) mod refusals;
pub(super) mod rehearsals;
pub(super) mod replays;
pub(crate) mod reserve;
pub(crate) mod restore;
pub(crate) mod sessions;
pub(crate) mod set_back;
pub(crate) mod stalls;
pub(crate) mod step_down;
pub(super) mod stops;
pub(crate) mod stores;
pub(crate) mod time;
pub(crate) mod versions;
