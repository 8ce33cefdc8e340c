//! Books the seats of a concert hall.

use serde::{Deserialize, Serialize};

mod hall;
pub use hall::Hall;

pub const SEATS: u32 = 10;

#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Command {
    Book { guest: String, seats: u32 },
    Cancel { guest: String },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub enum Reply {
    Booked,
    TooFewSeats,
    Cancelled { seats: u32 },
}
