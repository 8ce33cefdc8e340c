//! The metrics tell what an operator needs, and each alert rule fires and ends in a real Prometheus that scrapes real nodes.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Child, Command, Stdio};

use serde_json::Value;

use crate::safety::metric;
use crate::support::cluster::{Cluster, Lines, eventually, free_ports, run, said, try_http};
use crate::support::damage::damage_log;
use crate::support::namespaces::{skipped, succeeds};
use crate::support::watcher;
use crate::support::writers::Writers;

const RULES: &str = include_str!("../deploy/alerts.yml");

/// The words before a command that delay each of its syncs. The process keeps its id.
pub(crate) fn with_slow_syncs(ms: u64) -> Option<Vec<String>> {
    let delay = format!("--inject=fdatasync:delay_exit={}", ms * 1_000);
    let words =
        ["strace", "-D", "-f", "-qq", "--seccomp-bpf", "-o", "/dev/null", "--trace=fdatasync", &delay];
    let works = succeeds(&[&words[..], &["true"]].concat());
    if !works {
        skipped("a slow disk: strace is not installed, or may not trace");
    }
    works.then(|| words.map(String::from).to_vec())
}

#[test]
fn the_rules_pass_their_unit_tests_and_name_sections_of_the_runbook() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR"));
    let runbook = fs::read_to_string(folder.join("../docs/how-to/runbook.md"))
        .unwrap()
        .to_lowercase()
        .replace(' ', "-");
    for anchor in RULES.lines().filter_map(|line| line.split_once("runbook: docs/how-to/runbook.md#")) {
        assert!(runbook.contains(&format!("#-{}\n", anchor.1)), "{anchor:?}");
    }
    let Ok(told) =
        Command::new("promtool").args(["test", "rules"]).arg(folder.join("kv/tests/alerts.yml")).output()
    else {
        return skipped("the alert rules: promtool is not installed (Debian: prometheus)");
    };
    assert!(
        told.status.success(),
        "{}{}",
        String::from_utf8_lossy(&told.stdout),
        String::from_utf8_lossy(&told.stderr)
    );
}

#[test]
fn each_metric_has_the_type_that_the_pages_give_it() {
    let cluster = Cluster::start(2);
    cluster.command(1, "SET k v");
    let pages = [include_str!("../../../docs/reference/metrics.md"), include_str!("../README.md")].concat();
    for line in cluster.ask(1, "GET", "/metrics", "").body.lines() {
        if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
            assert!(pages.contains(&format!("| `{name}` | {kind} |")), "{line}");
        }
    }
}

#[test]
fn the_metrics_follow_keys_watchers_members_and_final_outcomes() {
    let mut cluster = Cluster::start(3);
    let value = |cluster: &Cluster, name: &str| metric(cluster, 1, name);
    let requests = |cluster: &Cluster, outcome: &str| {
        value(cluster, &format!("raft_kv_requests_total{{node=\"1\",outcome=\"{outcome}\""))
    };
    for command in ["SET a 12345", "SET bb 1", "SET gone 1", "DEL gone", "GET gone", "CAS a 0 1", "NONSENSE"]
    {
        cluster.command(1, command);
    }
    Lines::connect(cluster.line[0]).say("get a");
    assert_eq!(
        ["ok", "not_found", "conflict", "invalid", "unavailable"].map(|it| requests(&cluster, it).unwrap()),
        [5, 1, 1, 1, 0]
    );
    assert_eq!(
        ["raft_kv_keys", "raft_kv_store_bytes", "raft_has_leader"].map(|it| value(&cluster, it).unwrap()),
        [2, 9, 1]
    );

    let watch = watcher::open(cluster.address(1), "").unwrap();
    eventually("the watch counts", || (value(&cluster, "raft_kv_watchers") == Some(1)).then_some(()));
    drop(watch);
    eventually("it counts no more", || {
        cluster.command(1, "INCR n");
        (value(&cluster, "raft_kv_watchers") == Some(0)).then_some(())
    });

    assert_eq!(value(&cluster, "raft_voter{node=\"1\",peer=\"3\""), Some(1));
    said(&["remove", "3", "--node", &cluster.all_nodes()]);
    eventually("no series names the former member", || value(&cluster, "peer=\"3\"").is_none().then_some(()));
    assert_eq!(value(&cluster, "raft_member{node=\"1\",peer=\"2\""), Some(1));

    cluster.kill(2);
    eventually("it has no leader", || (value(&cluster, "raft_has_leader") == Some(0)).then_some(()));
    let refusals = |cluster: &Cluster| {
        [requests(cluster, "unavailable"), value(cluster, "outcome=\"refused\"")].map(Option::unwrap)
    };
    let before = refusals(&cluster);
    assert_eq!(cluster.command(1, "SET k v").status, 503);
    assert_eq!(refusals(&cluster), before.map(|count| count + 1));
}

/// A Prometheus server with the shipped rules, in which each duration lasts seconds.
struct Prometheus {
    process: Child,
    port: u16,
    seen: BTreeSet<String>,
}

impl Prometheus {
    fn start(cluster: &Cluster) -> Option<Prometheus> {
        let durations = [
            ("for: 1m", "for: 1s"),
            ("for: 5m", "for: 1s"),
            ("[5m]", "[4s]"),
            ("[15m]", "[12s]"),
            ("[1h]", "[12s]"),
            ("< 3600", "< 12"),
        ];
        cluster.directory.write(
            "alerts.yml",
            &durations.iter().fold(RULES.to_owned(), |rules, (long, short)| rules.replace(long, short)),
        );
        let config = format!(
            "global: {{scrape_interval: 500ms, evaluation_interval: 500ms}}\nrule_files: [alerts.yml]\n\
             scrape_configs: [{{job_name: raft-kv, static_configs: [{{targets: ['{}']}}]}}]\n",
            cluster.all_nodes().replace(',', "','")
        );
        cluster.directory.write("prometheus.yml", &config);
        let (port, mut command) = (free_ports(1)[0], Command::new("prometheus"));
        command.args([
            "--config.file=prometheus.yml",
            "--storage.tsdb.path=series",
            &format!("--web.listen-address=127.0.0.1:{port}"),
        ]);
        let process = command.current_dir(cluster.directory.path()).stderr(Stdio::null()).spawn().ok()?;
        Some(Prometheus { process, port, seen: BTreeSet::new() })
    }

    fn get(&self, path: &str) -> Option<Value> {
        let body = try_http(self.port, "GET", path, &[], "").ok()?.body;
        // A long answer comes in chunks.
        let text: String =
            if body.starts_with('{') { body } else { body.split("\r\n").skip(1).step_by(2).collect() };
        Some(text.parse::<Value>().ok()?["data"].take())
    }

    fn firing(&self) -> Option<BTreeSet<String>> {
        let alerts = self.get("/api/v1/alerts")?;
        let firing = alerts["alerts"].as_array()?.iter().filter(|alert| alert["state"] == "firing");
        Some(firing.map(|alert| alert["labels"]["alertname"].as_str().unwrap().to_owned()).collect())
    }

    /// Waits until these alerts fire, and calls `meanwhile` before each look.
    fn expect(&mut self, names: &[&str], meanwhile: impl Fn()) {
        eventually(&format!("{names:?} fire"), || {
            meanwhile();
            self.firing().filter(|firing| names.iter().all(|name| firing.contains(*name)))
        });
        self.seen.extend(names.iter().map(|name| String::from(*name)));
    }

    fn expect_silence(&self) {
        eventually("all nodes are scraped", || {
            self.get("/api/v1/query?query=sum(up)").filter(|sum| sum["result"][0]["value"][1] == "3")
        });
        eventually("all alerts end", || self.firing().filter(BTreeSet::is_empty));
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = (self.process.kill(), self.process.wait());
    }
}

#[test]
fn each_alert_fires_on_real_nodes_and_ends() {
    let mut cluster = Cluster::start(3);
    let (Some(slow), Some(mut prometheus)) = (with_slow_syncs(80), Prometheus::start(&cluster)) else {
        return skipped("alerts on real nodes: they need prometheus and strace");
    };
    let restart = |cluster: &mut Cluster, id: usize| {
        cluster.stop(id);
        cluster.launch(id);
        cluster.wait_ready(id);
    };
    prometheus.expect_silence();

    cluster.kill(3);
    prometheus.expect(&["RaftKvNodeDown", "RaftKvMemberLost"], || ());
    cluster.kill(2);
    prometheus.expect(&["RaftKvNoLeader"], || ());
    // A leader that has never heard of the member since its start misses it too.
    cluster.kill(1);
    [1, 2].into_iter().for_each(|id| cluster.launch(id));
    eventually("there is a leader again", || {
        prometheus.firing().filter(|firing| !firing.contains("RaftKvNoLeader"))
    });
    prometheus.expect(&["RaftKvMemberLost"], || ());
    cluster.launch(3);
    prometheus.expect_silence();

    prometheus
        .expect(&["RaftKvFrequentElections"], || _ = run(&["transfer", "--node", &cluster.all_nodes()]));
    prometheus.expect_silence();

    cluster.elsewhere[2] = slow;
    restart(&mut cluster, 3);
    let writers = Writers::start(&cluster.http, 1);
    prometheus.expect(&["RaftKvSlowDisk"], || ());
    writers.stop();
    cluster.elsewhere[2].clear();
    cluster.newer[2] = vec![String::from("--disk-reserve-mib=1000000000")];
    restart(&mut cluster, 3);
    prometheus.expect(&["RaftKvDiskFull"], || ());
    cluster.newer[2] = vec![String::from("--store-max-mib=1")];
    restart(&mut cluster, 3);
    eventually("the disk has space", || {
        prometheus.firing().filter(|firing| !firing.contains("RaftKvDiskFull"))
    });
    assert_eq!(cluster.command(1, &format!("SET large {}", "x".repeat(900_000))).status, 200);
    prometheus.expect(&["RaftKvStoreFull"], || ());
    cluster.newer[2].clear();
    restart(&mut cluster, 3);
    prometheus.expect_silence();

    ["SET k fragile", "SET k v"]
        .into_iter()
        .for_each(|command| assert_eq!(cluster.command(3, command).status, 200));
    cluster.stop(3);
    damage_log(&cluster.data(3), "fragile");
    cluster.launch(3);
    prometheus.expect(&["RaftKvDamage"], || ());
    prometheus.expect_silence();

    // Node 3 starts from an old copy of its directory.
    let [data, copy] = ["node-3", "copy"].map(|name| cluster.path(name));
    cluster.stop(3);
    assert!(succeeds(&["cp", "-a", &data, &copy]));
    for _ in 0..2 {
        cluster.launch(3);
        cluster.wait_ready(3);
        cluster.stop(3);
    }
    fs::remove_dir_all(&data).unwrap();
    fs::rename(&copy, &data).unwrap();
    cluster.launch(3);
    prometheus.expect(&["RaftKvSafetyBroken"], || ());
    cluster.kill(3);
    cluster.wipe(3);
    cluster.launch_and_wait(3);
    said(&["replace", &cluster.address(3).to_string(), "--node", &cluster.all_nodes()]);
    [1, 2].into_iter().for_each(|id| restart(&mut cluster, id));
    prometheus.expect_silence();

    let all: BTreeSet<String> =
        RULES.lines().filter_map(|line| Some(line.split_once("- alert: ")?.1.to_owned())).collect();
    assert_eq!(prometheus.seen, all);
}
