//! Performs steps with one `raft-kv`, in a directory and on ports of their own.

use std::collections::BTreeMap;
use std::fs::File;
use std::path::Path;
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use super::facts::{self, Facts};
use super::pattern::{self, Numbers};
use crate::support::cluster::{Directory, Lines, eventually, free_ports, try_http_within};
use crate::support::gate;

const NODES: u16 = 4;

/// The headers of answers that give facts.
const HEADERS: [&str; 12] = [
    "access-control-allow-headers",
    "access-control-allow-methods",
    "access-control-allow-origin",
    "access-control-expose-headers",
    "allow",
    "cache-control",
    "content-type",
    "etag",
    "location",
    "retry-after",
    "vary",
    "www-authenticate",
];

pub(super) struct Stage {
    pub(super) numbers: Numbers,
    processes: BTreeMap<String, Child>,
    lines: BTreeMap<u16, Lines>,
    directory: Directory,
}

impl Stage {
    pub(super) fn new(program: &Path) -> Stage {
        gate::share();
        let directory = Directory::new();
        let program = program.canonicalize().unwrap_or_else(|error| panic!("{}: {error}", program.display()));
        std::os::unix::fs::symlink(program, directory.path().join("raft-kv")).unwrap();
        let kinds = ["http", "raft", "line"].into_iter();
        let names = kinds.flat_map(|kind| (1..=NODES).map(move |node| format!("{kind}{node}")));
        let numbers = names.zip(free_ports(3 * NODES).iter().map(u16::to_string)).collect();
        Stage { numbers, processes: BTreeMap::new(), lines: BTreeMap::new(), directory }
    }

    pub(super) fn perform(&mut self, action: &str) -> Facts {
        let (verb, rest) = first_word(action);
        match verb {
            "run" => {
                self.run(rest);
                self.look("run")
            }
            "start" => {
                let (name, command) = first_word(rest);
                self.start(name, &format!("exec {command}"));
                Facts::new()
            }
            "look" => self.look(rest),
            "help" => {
                self.run(&format!("raft-kv {rest} -h"));
                facts::of_help(&self.read("run.out"))
            }
            "http" => self.http(&pattern::expand(rest, &self.numbers)),
            "line" => self.line(&pattern::expand(rest, &self.numbers)),
            _ => panic!("no such step: {action}"),
        }
    }

    /// The standard error of all processes.
    pub(super) fn errors(&self) -> String {
        let of = |name: &String| format!("standard error of {name}:\n{}", self.read(&format!("{name}.err")));
        self.processes.keys().map(of).collect()
    }

    fn run(&mut self, command: &str) {
        self.start("run", command);
        eventually(command, || self.processes.get_mut("run").unwrap().try_wait().unwrap());
    }

    fn start(&mut self, name: &str, command: &str) {
        if let Some(before) = self.processes.remove(name) {
            end(before);
        }
        let folder = self.directory.path();
        let file = |ending: &str| File::create(folder.join(format!("{name}.{ending}"))).unwrap();
        let child = Command::new("sh")
            .args(["-ec", command])
            .current_dir(folder)
            .env_clear()
            .env("PATH", format!("{}:{}", folder.display(), std::env::var("PATH").unwrap()))
            // No command may reach a node that somebody else runs at the default address.
            .env("RAFT_KV_NODES", format!("127.0.0.1:{}", self.port("http", "1")))
            .envs(&self.numbers)
            .stdin(Stdio::null())
            .stdout(file("out"))
            .stderr(file("err"))
            .spawn()
            .unwrap();
        self.numbers.insert(String::from(name), child.id().to_string());
        self.processes.insert(String::from(name), child);
    }

    fn look(&mut self, name: &str) -> Facts {
        let status = self.processes.get_mut(name).unwrap().try_wait().unwrap();
        let mut facts = facts::of_text(&self.read(&format!("{name}.out")));
        facts.extend(status.and_then(|status| status.code()).map(|code| format!("exit {code}")));
        facts
    }

    fn http(&self, request: &str) -> Facts {
        let (node, rest) = first_word(request);
        let (method, rest) = first_word(rest);
        let (path, mut body) = first_word(rest);
        let mut headers = Vec::new();
        while let Some((header, rest)) = body.strip_prefix('[').and_then(|rest| rest.split_once(']')) {
            headers.push(header.split_once(": ").unwrap());
            body = rest.trim_start();
        }
        let body = body.strip_prefix('@').map_or_else(|| String::from(body), |file| self.read(file));
        // A stream of changes has no end: take what has come, and let `until` ask again.
        let patience = Duration::from_millis(if path.starts_with("/watch") { 200 } else { 60_000 });
        let answer = match try_http_within(patience, self.port("http", node), (method, path), &headers, &body)
        {
            Ok(answer) => answer,
            Err(error) => return Facts::from([format!("no answer: {error}")]),
        };
        let mut facts = facts::of_text(&answer.body);
        facts.insert(format!("status {}", answer.status));
        let header = |name: &&str| Some(format!("header {name}: {}", answer.header(name)?));
        facts.extend(HEADERS.iter().filter_map(header));
        facts
    }

    fn line(&mut self, request: &str) -> Facts {
        let (node, text) = first_word(request);
        let port = self.port("line", node);
        let answer = self.lines.entry(port).or_insert_with(|| Lines::connect(port)).say(text);
        if answer.is_empty() {
            self.lines.remove(&port);
            return Facts::from([String::from("closed")]);
        }
        Facts::from([format!("answer {answer}")])
    }

    fn port(&self, kind: &str, node: &str) -> u16 {
        self.numbers[&format!("{kind}{node}")].parse().unwrap()
    }

    fn read(&self, file: &str) -> String {
        String::from_utf8_lossy(&std::fs::read(self.directory.path().join(file)).unwrap()).into_owned()
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        std::mem::take(&mut self.processes).into_values().for_each(end);
    }
}

fn end(mut child: Child) {
    let _ = child.kill();
    let _ = child.wait();
}

fn first_word(text: &str) -> (&str, &str) {
    text.split_once(' ').unwrap_or((text, ""))
}
