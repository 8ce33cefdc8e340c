//! Runs a program that may never end, and may take all memory.

use std::io::{BufRead as _, BufReader};
use std::process::{Command, ExitStatus, Output, Stdio};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

use raft_sim_world::seeds::cores;

/// The address space of the program, in KiB for each core. A hunt needs a tenth of it.
const MEMORY_KIB_MAX: usize = 2 << 20;

/// How a program ended.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum End<T> {
    /// One of its lines had what was looked for.
    Found(T),
    /// It printed nothing for too long.
    Hung,
    /// It ended by itself.
    Exited(ExitStatus),
}

/// Runs a command until `find` finds something in a line of its output, or no line comes for `silence_max`.
pub(super) fn watch<T>(
    command: &Command,
    silence_max: Duration,
    mut find: impl FnMut(&str) -> Option<T>,
) -> Result<End<T>, String> {
    let failed = |error| format!("can't run {} with `sh`: {error}", command.get_program().display());
    let mut child = limited(command, r#"exec "$0" "$@""#)
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .map_err(failed)?;
    let output = child.stdout.take().expect("the output is piped");
    let (sender, lines) = mpsc::sync_channel(1);
    #[allow(clippy::disallowed_methods, reason = "a pipe can't be read with a time limit")]
    std::thread::spawn(move || {
        BufReader::new(output).split(b'\n').map_while(Result::ok).try_for_each(|line| sender.send(line))
    });
    let end = loop {
        match lines.recv_timeout(silence_max).map(|line| find(&String::from_utf8_lossy(&line))) {
            Ok(None) => {}
            Ok(Some(found)) => break End::Found(found),
            Err(RecvTimeoutError::Timeout) => break End::Hung,
            Err(RecvTimeoutError::Disconnected) => return child.wait().map(End::Exited).map_err(failed),
        }
    };
    child.kill().and_then(|()| child.wait()).map_err(failed)?;
    Ok(end)
}

/// The exit code of [`run_limited`] if the program ran out of memory or overflowed its stack. The shell adds 128 to SIGABRT.
pub(super) const ABORTED: i32 = 128 + 6;
/// The exit code if it used up its processor time, and so got SIGXCPU.
pub(super) const OUT_OF_TIME: i32 = 128 + 24;

/// Runs a command to its end, or until it has used `time_max` of processor time.
pub(super) fn run_limited(command: &Command, time_max: Duration) -> Result<Output, String> {
    let script = format!(r#"ulimit -S -t {}; "$0" "$@"; exit $?"#, time_max.as_secs());
    crate::process::run(&mut limited(command, &script))
}

/// A shell with a limit on its memory, whose script gets the command as its arguments.
fn limited(command: &Command, script: &str) -> Command {
    let mut shell = Command::new("sh");
    shell.arg("-c").arg(format!("ulimit -c 0; ulimit -v {}; {script}", MEMORY_KIB_MAX * cores()));
    shell.arg(command.get_program()).args(command.get_args());
    shell.envs(command.get_envs().filter_map(|(name, value)| Some((name, value?))));
    if let Some(folder) = command.get_current_dir() {
        shell.current_dir(folder);
    }
    shell
}

#[cfg(all(test, unix))]
mod tests {
    use super::*;

    fn end(script: &str, silence_max: Duration) -> End<u8> {
        watch(Command::new("sh").args(["-c", script]).env("N", "7"), silence_max, |line| line.parse().ok())
            .expect("there is a shell")
    }

    #[test]
    fn only_processor_time_counts_against_the_limit() {
        let run = |script| run_limited(Command::new("sh").args(["-c", script]), Duration::from_secs(1));
        let codes = ["while :; do :; done", "kill -ABRT $$", "sleep 2; exit 3"]
            .map(|it| run(it).unwrap().status.code());
        assert_eq!(codes, [OUT_OF_TIME, ABORTED, 3].map(Some));
    }

    #[test]
    fn a_program_ends_by_a_line_by_silence_or_by_itself() {
        let long = Duration::from_secs(600);
        assert_eq!(end("echo no; echo $N; exec sleep 600", long), End::Found(7));
        assert_eq!(end("exec sleep 600", Duration::from_millis(10)), End::Hung);
        assert!(matches!(end("echo no; exit 3", long), End::Exited(status) if status.code() == Some(3)));
    }
}
