//! A member as a child process, and what Linux says about it.

use std::io::{BufRead, BufReader, Write};
use std::net::SocketAddr;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{self, Receiver};
use std::time::{Duration, Instant};
use std::{env, fs, thread};

/// No order takes longer.
const ORDER_TIMEOUT: Duration = Duration::from_hours(1);

pub(crate) struct Process {
    child: Child,
    answers: Receiver<u64>,
    acknowledged: Receiver<(u64, Instant)>,
}

impl Process {
    pub(crate) fn start(way: &str, root: &Path, id: u64, addresses: &[SocketAddr]) -> Process {
        let mut command = Command::new(env::current_exe().expect("the program has a path"));
        command.arg(way).arg(root).arg(id.to_string()).args(addresses.iter().map(SocketAddr::to_string));
        let mut child =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("a member starts");
        let output = BufReader::new(child.stdout.take().expect("the output is piped"));
        let ((answer, answers), (acknowledge, acknowledged)) = (mpsc::channel(), mpsc::channel());
        thread::spawn(move || {
            let number = |text: &str| text.parse().expect("a member writes numbers");
            for line in output.lines().map_while(Result::ok) {
                match line.strip_prefix("acknowledged ") {
                    Some(stamp) => acknowledge.send((number(stamp), Instant::now())).ok(),
                    None => answer.send(number(&line)).ok(),
                };
            }
        });
        Process { child, answers, acknowledged }
    }

    pub(crate) fn ask(&mut self, order: &str) -> u64 {
        let input = self.child.stdin.as_mut().expect("the input is piped");
        input.write_all(format!("{order}\n").as_bytes()).expect("the member runs");
        self.answers
            .recv_timeout(ORDER_TIMEOUT)
            .unwrap_or_else(|error| panic!("no answer to `{order}`: {error}"))
    }

    /// The stamps of the writes that were acknowledged since the last call, and when.
    pub(crate) fn take_acknowledged(&self) -> Vec<(u64, Instant)> {
        self.acknowledged.try_iter().collect()
    }

    /// Sends SIGKILL. Returns the stamps that were acknowledged since they were last taken.
    pub(crate) fn kill(mut self) -> Vec<(u64, Instant)> {
        self.child.kill().expect("the member can be killed");
        self.acknowledged.iter().collect()
    }

    pub(crate) fn shut_down(mut self) {
        assert!(self.child.wait().expect("the member ends with its input").success());
    }

    pub(crate) fn peak_memory_bytes(&self) -> u64 {
        self.figure("status", "VmHWM:") << 10
    }

    /// Bytes that the process has given to `write` and its like.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.figure("io", "wchar:")
    }

    fn figure(&self, file: &str, name: &str) -> u64 {
        let text = fs::read_to_string(format!("/proc/{}/{file}", self.child.id())).expect("this is Linux");
        let mut words = text.split_whitespace().skip_while(|word| *word != name);
        words.nth(1).and_then(|number| number.parse().ok()).expect("the member runs")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}
