//! Each finding twice: as the run that the simulator found, and against raft-rs alone. A test passes while the bug is there.

mod alone;
mod lasting;
mod replays;
