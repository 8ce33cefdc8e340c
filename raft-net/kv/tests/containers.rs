//! The compose file as it is shipped, in real containers: each one is restarted, stopped, paused, cut off from the network and killed, while
//! clients write. The image has this build's binary and its libraries, and nothing else.

use std::path::Path;
use std::process::{Command, Output};
use std::time::Duration;

use raft_net_support::form::short_or_full;

use crate::support::cluster::{Answer, Directory, PROGRAM, eventually, free_ports, try_http};
use crate::support::gate;
use crate::support::namespaces::skipped;
use crate::support::writers::Writers;

const TOKEN: &str = "0123456789abcdef0123456789abcdef";

/// The containers of the compose file. They are gone at the end, with their image and data.
struct Containers {
    name: String,
    /// The first digits of the published ports.
    ports: String,
    compose: &'static [&'static str],
    folder: Directory,
}

impl Containers {
    /// None without a container engine.
    fn start() -> Option<Containers> {
        let works = |command: &[&str]| {
            Command::new(command[0]).args(&command[1..]).output().is_ok_and(|output| output.status.success())
        };
        if !works(&["docker", "info"]) {
            return None;
        }
        let compose: [&[&str]; 2] = [&["docker", "compose"], &["docker-compose"]];
        let compose = compose.into_iter().find(|compose| works(&[compose, &["version"][..]].concat()))?;
        // Ports that end in 1, 2 and 3.
        let first = free_ports(12).into_iter().find(|port| port % 10 == 1).unwrap();
        let ports = (first / 10).to_string();
        let containers = Containers {
            name: format!("raft-kv-test-{}", std::process::id()),
            ports,
            compose,
            folder: Directory::new(),
        };
        containers.build_image();
        let folder = containers.folder.path();
        containers.folder.write("token", TOKEN);
        std::fs::copy(concat!(env!("CARGO_MANIFEST_DIR"), "/kv/compose.yaml"), folder.join("compose.yaml"))
            .unwrap();
        containers.compose(&["run", "--rm", "-T", "init"]);
        containers.compose(&["up", "-d", "--no-build"]);
        Some(containers)
    }

    fn build_image(&self) {
        let root = self.folder.path().join("root");
        let take = |from: &str, to: &Path| {
            std::fs::create_dir_all(to.parent().unwrap()).unwrap();
            std::fs::copy(from, to).unwrap();
        };
        take(PROGRAM, &root.join("raft-kv"));
        let libraries = run(Command::new("ldd").arg(PROGRAM));
        let text = String::from_utf8(libraries.stdout).unwrap();
        for library in text.split_whitespace().filter(|word| word.starts_with('/')) {
            take(library, &root.join(&library[1..]));
        }
        let dockerfile = "FROM scratch\nCOPY root /\nVOLUME /data\nENTRYPOINT [\"/raft-kv\"]\n";
        std::fs::write(self.folder.path().join("Dockerfile"), dockerfile).unwrap();
        run(Command::new("docker").args(["build", "-q", "-t", &self.name]).arg(self.folder.path()));
    }

    fn compose(&self, arguments: &[&str]) {
        run(&mut self.command(arguments));
    }

    fn command(&self, arguments: &[&str]) -> Command {
        let mut command = Command::new(self.compose[0]);
        command.args(&self.compose[1..]).args(["-p", &self.name, "-f", "compose.yaml"]).args(arguments);
        command
            .current_dir(self.folder.path())
            .env("RAFT_KV_IMAGE", &self.name)
            .env("RAFT_KV_PORTS", &self.ports);
        command
    }

    fn port(&self, id: usize) -> u16 {
        format!("{}{id}", self.ports).parse().unwrap()
    }

    fn ask(&self, id: usize, path: &str) -> Option<Answer> {
        let token = format!("Bearer {TOKEN}");
        try_http(self.port(id), "GET", path, &[("Authorization", &token)], "")
            .ok()
            .filter(|answer| answer.status == 200)
    }

    fn leader(&self) -> usize {
        eventually("there is a leader", || {
            (1..=3).find(|id| self.ask(*id, "/state").is_some_and(|state| state.json()["role"] == "leader"))
        })
    }
}

impl Drop for Containers {
    fn drop(&mut self) {
        let _ = self.command(&["down", "-v", "--remove-orphans", "-t", "5"]).output();
        let _ = Command::new("docker").args(["rmi", "-f", &self.name]).output();
    }
}

fn run(command: &mut Command) -> Output {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{command:?}: {}", String::from_utf8_lossy(&output.stderr));
    output
}

/// The short form only kills.
#[test]
fn long_the_compose_file_survives_what_happens_to_containers() {
    gate::long();
    let Some(containers) = Containers::start() else {
        skipped("containers: there is no engine with Compose here");
        return;
    };
    let ready = |id: usize| {
        eventually("the node is ready", || containers.ask(id, "/readyz"));
    };
    (1..=3).for_each(ready);
    let ports = [1, 2, 3].map(|id| containers.port(id));
    let writers = Writers::start_with(&ports, short_or_full(1, 4), Some(TOKEN));
    let network = format!("{}_default", containers.name);
    for &what in short_or_full(&["kill"][..], &["restart", "stop", "pause", "disconnect", "kill"]) {
        let leader = containers.leader();
        let service = format!("node{leader}");
        let id = run(&mut containers.command(&["ps", "-q", &service]));
        let container = String::from_utf8(id.stdout).unwrap().trim().to_owned();
        let docker = |arguments: &[&str]| drop(run(Command::new("docker").args(arguments)));
        match what {
            "disconnect" => docker(&["network", "disconnect", &network, &container]),
            what => containers.compose(&[what, &service]),
        }
        std::thread::sleep(Duration::from_secs(1));
        writers.wait_for(100);
        match what {
            "restart" => {}
            "pause" => containers.compose(&["unpause", &service]),
            "disconnect" => docker(&["network", "connect", "--alias", &service, &network, &container]),
            _ => containers.compose(&["start", &service]),
        }
        ready(leader);
        println!("{what} of the leader, node {leader}: the others went on, and it is back");
    }
    let outcomes = writers.stop();
    assert_eq!(*outcomes.failed.lock().unwrap(), Vec::<String>::new());
    eventually("all have the same keys", || {
        let digests =
            [1, 2, 3].map(|id| containers.ask(id, "/state").map(|state| state.json()["digest"].clone()));
        (digests[0].is_some() && digests.iter().all(|digest| *digest == digests[0])).then_some(())
    });
}
