//! The hall of the tutorial with its bug. It takes the commands of the fixed one.

use tickets::{Command, Reply, SEATS};

mod hall;
pub use hall::Hall;
