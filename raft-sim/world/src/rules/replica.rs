//! The promises of this core: what it does beyond the paper, and what it tells its host.

pub(crate) mod damage;
pub(crate) mod divergence;
pub(crate) mod epoch;
pub(crate) mod errors;
pub(crate) mod invariants;
pub(crate) mod leases;
pub(super) mod lost_state;
pub(crate) mod outcomes;
pub(crate) mod promises;
pub(crate) mod set_back;
pub(super) mod stops;
pub(crate) mod stores;
