//! Runs a program to its end and returns what it printed.

use std::process::{Command, Output};

pub(crate) fn run(command: &mut Command) -> Result<Output, String> {
    command.output().map_err(|error| format!("can't run {}: {error}", command.get_program().display()))
}

/// What a simulator printed, whether its runs passed or failed. One that was killed, or refused its work, has proved nothing.
pub(crate) fn verdict_of(Output { status, stdout, stderr }: &Output) -> Result<String, String> {
    if !matches!(status.code(), Some(0 | 3..=9)) {
        return Err(format!("the simulator gave no verdict ({status}) {}", String::from_utf8_lossy(stderr)));
    }
    Ok(String::from_utf8_lossy(stdout).into_owned())
}

/// What a command printed, if it succeeded.
pub(crate) fn printed(command: &mut Command) -> Result<String, String> {
    let output = run(command)?;
    if !output.status.success() {
        return Err(format!("{command:?} failed: {}", String::from_utf8_lossy(&output.stderr)));
    }
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}
