//! The tests of `cargo xtask` that build no simulator. `.ci/full` also plants three bugs.

mod commands;
mod matrix;
mod program;
mod speed;
