use std::collections::BTreeMap;

use raft_core::replica::PlainMachine;
use serde::{Deserialize, Serialize};

use super::{Command, Reply, SEATS};

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Hall {
    /// The seats of each guest.
    bookings: BTreeMap<String, u32>,
    /// The sum of all bookings.
    taken: u32,
}

impl Hall {
    pub fn sold(&self) -> u32 {
        self.bookings.values().sum()
    }
}

impl PlainMachine for Hall {
    type Command = Command;
    type Response = Reply;
    /// The only query: how many seats are free?
    type Query = ();
    type Answer = u32;

    fn apply(&mut self, command: Command) -> Reply {
        match command {
            Command::Book { seats, .. } if seats > SEATS - self.taken => Reply::TooFewSeats,
            Command::Book { guest, seats } => {
                *self.bookings.entry(guest).or_default() += seats;
                self.taken += seats;
                Reply::Booked
            }
            Command::Cancel { guest } => {
                let seats = self.bookings.remove(&guest).unwrap_or(0);
                self.taken = self.taken.saturating_sub(seats);
                Reply::Cancelled { seats }
            }
        }
    }

    fn query(&self, (): ()) -> u32 {
        SEATS - self.taken
    }
}
