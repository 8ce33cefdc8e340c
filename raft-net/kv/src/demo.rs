//! `demo`: runs a whole cluster. Each node is a child process that people can kill, with real sockets and files.

use std::net::{TcpListener, UdpSocket};
use std::path::{Path, PathBuf};

use serde_json::json;
use tokio::signal::unix::{SignalKind, signal};
use tokio::time::Instant;

use crate::args::DemoArguments;
use crate::client::{Question, ask};
use crate::config::NodeAddresses;
use crate::exit::{Exit, Fatal};
use crate::init;
use crate::nodes::{Nodes, Running, Temporary};
use crate::print::{is_json, say, show};
use crate::program;
use crate::report::StateReport;

const NODES: u64 = 5;

/// Runs the demo until Ctrl-C.
pub(crate) async fn run(arguments: DemoArguments) -> Result<(), Fatal> {
    let began = Instant::now();
    let (directory, temporary) = match &arguments.data {
        Some(data) => (data.clone(), None),
        None => {
            let temporary = Temporary::new("demo", &std::env::temp_dir())?;
            (temporary.path().to_path_buf(), Some(temporary))
        }
    };
    let configs = prepare(&arguments, &directory)?;
    // This must happen before the nodes start, so that a signal stops them in order.
    let mut ends = Ends::new()?;
    let mut nodes = Nodes::start(&configs)?;
    let result = tokio::select! {
        ready = nodes.ready() => ready.map(|()| true),
        () = ends.next() => Ok(false),
    };
    let result = match result {
        Ok(true) => {
            introduce(&nodes, &directory, temporary.is_none(), began).await;
            watch(&mut nodes, &mut ends).await
        }
        Ok(false) => Ok(()),
        Err(fatal) => Err(fatal),
    };
    say(if is_json() { "" } else { "\nstopping all nodes ... " });
    let killed = nodes.stop().await;
    let text = match killed.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ").as_str() {
        "" => String::from("done.\n"),
        killed => format!("done; did not stop by themselves and were killed: nodes {killed}.\n"),
    };
    show(&json!({"killed": killed}), text);
    result
}

/// The signals that end the demo: Ctrl-C, and a termination request.
struct Ends {
    interrupt: tokio::signal::unix::Signal,
    terminate: tokio::signal::unix::Signal,
}

impl Ends {
    fn new() -> Result<Ends, Fatal> {
        let listen = |kind| signal(kind).map_err(|error| Fatal::io("signals can't be received", &error));
        Ok(Ends { interrupt: listen(SignalKind::interrupt())?, terminate: listen(SignalKind::terminate())? })
    }

    async fn next(&mut self) {
        tokio::select! {
            _ = self.interrupt.recv() => {}
            _ = self.terminate.recv() => {}
        }
    }
}

/// Returns the configuration files of the cluster. Creates a cluster if there are none.
fn prepare(arguments: &DemoArguments, directory: &Path) -> Result<Vec<PathBuf>, Fatal> {
    let config = |id| init::config_of(directory, id);
    let known: Vec<PathBuf> = (1..=9).map(config).take_while(|config| config.exists()).collect();
    if known.is_empty() {
        let count = arguments.nodes.unwrap_or(NODES);
        let addresses = (1..=count).map(|id| addresses(arguments, id)).collect::<Result<Vec<_>, _>>()?;
        check_ports(&addresses)?;
        init::cluster(directory, &addresses)?;
        return Ok((1..=count).map(config).collect());
    }
    if arguments.nodes.is_some_and(|nodes| nodes != known.len() as u64) {
        let what = format!(
            "{} holds a cluster of {} nodes; omit --nodes, or name another directory",
            directory.display(),
            known.len()
        );
        return Err(Fatal::new(Exit::Usage, what));
    }
    Ok(known)
}

fn addresses(arguments: &DemoArguments, id: u64) -> Result<NodeAddresses, Fatal> {
    let address = |flag: &str, first: u16| {
        let port = u64::from(first) + id - 1;
        let port = u16::try_from(port).ok().filter(|port| *port > 0);
        let wrong = || {
            Fatal::new(
                Exit::Usage,
                format!("{flag} {first} leaves no room for node {id}; choose a lower one"),
            )
        };
        port.map(|port| format!("127.0.0.1:{port}")).ok_or_else(wrong)
    };
    Ok(NodeAddresses {
        id,
        raft: address("--raft-port", arguments.raft_port)?,
        http: Some(address("--http-port", arguments.http_port)?),
        line: Some(address("--line-port", arguments.line_port)?),
    })
}

/// Checks that all ports are free. Otherwise each node would report its port only in its own log.
fn check_ports(nodes: &[NodeAddresses]) -> Result<(), Fatal> {
    let taken = |address: &str, flag: &str, error: std::io::Error| {
        Fatal::new(Exit::Address, format!("{address} can't be used: {error}; choose other ports with {flag}"))
    };
    for node in nodes {
        for (address, flag) in [(&node.http, "--http-port"), (&node.line, "--line-port")] {
            let Some(address) = address else { continue };
            TcpListener::bind(address).map_err(|error| taken(address, flag, error))?;
        }
        UdpSocket::bind(&node.raft).map_err(|error| taken(&node.raft, "--raft-port", error))?;
    }
    Ok(())
}

async fn introduce(nodes: &Nodes, directory: &Path, is_kept: bool, began: Instant) {
    let program = program::name();
    let mut text = String::new();
    let ms = began.elapsed().as_millis();
    text.push_str(&format!(
        "raft-kv: {} nodes on this machine, ready after {ms} ms\n\n",
        nodes.running.len()
    ));
    for node in &nodes.running {
        let settings = &node.settings;
        let state = ask(&settings.http.to_string(), None, &Question::get("/state")).await;
        let role = state.ok().and_then(|answer| answer.json::<StateReport>().ok()).map(|state| state.role);
        text.push_str(&format!(
            "  node {}  pid {:<8}http://{}  line {}  {}\n",
            settings.id,
            node.pid,
            settings.http,
            settings.line.map_or(String::from("-"), |line| line.to_string()),
            role.unwrap_or_default(),
        ));
    }
    let Some(first) = nodes.running.first() else { return };
    let last = nodes.running.last().unwrap_or(first);
    let line = first.settings.line.map_or(String::from("-"), |line| format!("{} {}", line.ip(), line.port()));
    text.push_str(&format!(
        "
  status page   http://{http}/
  write         curl -d 'SET greeting hello' http://{http}/command
                curl -d '{{\"greeting\":\"hello\"}}' http://{other}/key
  read          curl http://{other}/key/greeting
  by line       printf 'put k v\\nget k\\nquit\\n' | nc {line}
  all nodes     {program} status --node {http}
  kill one      kill -9 {pid}
  start it      {program} serve --config {config}

  data and logs are in {directory}{kept}
  Ctrl-C stops all nodes.
",
        http = first.settings.http,
        other = last.settings.http,
        pid = last.pid,
        config = program::word(last.config.display()),
        directory = directory.display(),
        kept = if is_kept { "" } else { ", and are removed at the end (--data DIR keeps them)" },
    ));
    let of_node = |node: &Running| json!({"id": node.settings.id, "pid": node.pid, "http": node.settings.http, "line": node.settings.line});
    let running: Vec<_> = nodes.running.iter().map(of_node).collect();
    show(&json!({"nodes": running, "directory": directory.display().to_string()}), text);
}

/// Reports nodes that end, until a signal comes or all nodes have ended.
async fn watch(nodes: &mut Nodes, ends: &mut Ends) -> Result<(), Fatal> {
    loop {
        let (id, how) = tokio::select! {
            exit = nodes.exited() => exit,
            () = ends.next() => return Ok(()),
        };
        let (alive, all) = (nodes.alive, nodes.running.len());
        let is_quorum = alive > all / 2;
        let config =
            nodes.running.iter().find(|node| node.settings.id == id).map(|node| node.config.display());
        let config = config.map(program::word).unwrap_or_default();
        let text = format!(
            "node {id} ended ({how}); {alive} of {all} run here{}. Start it: {} serve --config {config}\n",
            if is_quorum { ", and the cluster goes on" } else { ": too few to commit anything" },
            program::name(),
        );
        show(&json!({"ended": id, "running": alive}), text);
        if alive == 0 {
            return Err(Fatal::new(Exit::Other, "all nodes have ended"));
        }
    }
}
