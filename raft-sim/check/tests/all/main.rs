//! The tests of the checker, in one program: each further program would be linked anew.

mod histories;
#[path = "../../../tests/all/length.rs"]
mod length;
mod spellings;
mod traps;
