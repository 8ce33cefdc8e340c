//! The links of real processes: what an operator sees of them, and how they use a slow path. The full forms print their shares:
//!
//! ```sh
//! RAFT_TESTS=full cargo test -p raft-net --test kv links::long_ -- --nocapture
//! ```

use std::time::{Duration, Instant};

use raft_net_support::form::{is_full, short_or_full};
use serde_json::Value;

use crate::support::cluster::{Cluster, eventually, said, try_http_within};
use crate::support::load::{CLIENTS, Load};
use crate::support::relay::{Relay, Weather};

const MEGABITS: u64 = 20;
/// The clients together have four times as much under way as the longest path holds.
const VALUE_BYTES: usize = 60_000;

fn link(cluster: &Cluster, id: usize) -> Value {
    cluster.ask(id, "GET", "/connections", "").json()[0]["link"].clone()
}

fn term(cluster: &Cluster) -> Value {
    cluster.ask(1, "GET", "/state", "").json()["term"].clone()
}

/// What each counter of bytes gains while clients write, in percent of the line.
fn shares<const N: usize>(counters: [&dyn Fn() -> u64; N]) -> [u64; N] {
    std::thread::sleep(Duration::from_secs(short_or_full(1, 5)));
    let (began, before) = (Instant::now(), counters.map(|counter| counter()));
    std::thread::sleep(Duration::from_secs(short_or_full(1, 20)));
    eventually("each has sent something", || (0..N).all(|at| counters[at]() > before[at]).then_some(()));
    let line = began.elapsed().as_millis() as u64 * MEGABITS * 125;
    std::array::from_fn(|at| (counters[at]() - before[at]) * 100 / line)
}

#[test]
fn an_operator_sees_round_trip_loss_window_and_queue() {
    let mut cluster = Cluster::init(2);
    let relay = Relay::between(&cluster, 1);
    relay.set_latency_ms(20);
    cluster.launch_all();
    let leader = cluster.settled();
    relay.set_weather(Weather { loss: 5, ..Weather::default() });
    let figures = eventually("a packet is lost", || {
        cluster.command(leader, &format!("SET k {}", "x".repeat(VALUE_BYTES)));
        Some(link(&cluster, leader)).filter(|link| link["is_up"] == true && link["packets_lost"] != 0)
    });
    let figure = |name: &str| figures[name].as_u64().unwrap();
    assert!(figure("round_trip_us") >= 40_000 && figure("window_bytes") >= 2_400, "{figures}");
    assert!(figure("packets_sent") > figure("packets_lost"), "{figures}");
    eventually("the queue is empty", || (link(&cluster, leader)["queue_bytes"] == 0).then_some(()));

    let labels = format!("{{node=\"{leader}\",peer=\"{}\"}} ", 3 - leader);
    let address = cluster.address(leader);
    let metric = |name: &str| -> Option<f64> {
        let metrics =
            try_http_within(Duration::from_secs(30), address, ("GET", "/metrics"), &[], "").ok()?.body;
        metrics.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(&labels)?.parse().ok())
    };
    eventually("the loss is a metric", || metric("raft_link_packets_lost_total").filter(|lost| *lost > 0.0));
    assert!(metric("raft_link_round_trip_seconds").unwrap() >= 0.04);
    let table = said(&["status", "--links", "--node", &cluster.address(leader).to_string()]);
    let rows: Vec<Vec<&str>> = table.lines().map(|line| line.split_whitespace().collect()).collect();
    assert!(rows.len() == 3 && rows[1][..2] == ["1", "2"] && rows[2][..2] == ["2", "1"], "{table}");

    cluster.kill(3 - leader);
    eventually("the link is down", || metric("raft_link_up").filter(|is_up| *is_up == 0.0));
}

#[test]
fn long_writes_fill_a_long_and_lossy_path() {
    for (round_trip_ms, loss) in short_or_full(&[(50, 1)][..], &[(50, 1), (200, 0), (200, 5)]) {
        let mut cluster = Cluster::init(3).for_long_test();
        let relay = Relay::between(&cluster, 1);
        relay.set_latency_ms(round_trip_ms / 2);
        relay.set_rate(MEGABITS, Duration::from_millis(*round_trip_ms.max(&100)));
        cluster.launch_all();
        let (follower, first_term) = (cluster.settled() % 3 + 1, term(&cluster));
        relay.set_weather(Weather { loss: *loss, ..Weather::default() });
        let load = Load::new(&cluster, CLIENTS, VALUE_BYTES);
        let [written, sent] = load
            .during("k", || shares([&|| load.written() * VALUE_BYTES as u64, &|| relay.bytes_to(follower)]));
        println!(
            "{round_trip_ms} ms, {loss} % loss: values take {written} % of the line, datagrams {sent} %"
        );
        assert!(!is_full() || term(&cluster) == first_term, "an election: {}", cluster.log(1));
    }
}

/// The kernel's CUBIC and its queue, between namespaces. The hub routes: a queue on the sender's own machine would hold its sockets back.
#[cfg(target_os = "linux")]
#[test]
fn long_writes_share_a_line_with_tcp() {
    use std::io::{Read, Write};
    use std::net::{Shutdown, TcpListener, TcpStream};
    use std::sync::atomic::{AtomicU64, Ordering};

    use crate::support::hosts::{self, HUB, Hosts};
    use crate::support::namespaces::{is_inside, skipped, succeeds};

    crate::support::gate::long();
    if let Some(is_passed) = hosts::run_inside() {
        return assert!(is_passed, "see above");
    }
    let queue =
        |ms: u64| format!("tc qdisc replace dev node2 root tbf rate {MEGABITS}mbit burst 3k latency {ms}ms");
    let hosts = is_inside().then(|| Hosts::new(2));
    let Some(hosts) = hosts.filter(|_| succeeds(&queue(1).split(' ').collect::<Vec<_>>())) else {
        return skipped("a line that is shared with TCP: it needs namespaces, and tc with tbf");
    };
    for (setting, value) in
        [("ip_forward", "1"), ("conf/all/send_redirects", "0"), ("conf/hub/send_redirects", "0")]
    {
        std::fs::write(format!("/proc/sys/net/ipv4/{setting}"), value).unwrap();
    }
    hosts.run_at(1, &format!("ip route add {} via {HUB} congctl cubic", hosts::address(2)));
    hosts.run_at(1, "ip link set eth0 gso_max_segs 1");
    let mut cluster = Cluster::init_on(&[1, 2].map(hosts::address)).for_long_test();
    cluster.elsewhere = vec![hosts.enter(1), hosts.enter(2)];
    cluster.launch_all();
    for queue_ms in short_or_full(&[50][..], &[10, 50, 150]) {
        hosts::run(&queue(*queue_ms));
        let listener = hosts.make_at(2, || TcpListener::bind((hosts::address(2), 0)).unwrap());
        let sender = hosts.make_at(1, || TcpStream::connect(listener.local_addr().unwrap()).unwrap());
        let (mut receiver, received) = (listener.accept().unwrap().0, &AtomicU64::new(0));
        eventually("node 1 leads", || {
            let leader = cluster.settled();
            if leader != 1 {
                cluster.ask(leader, "POST", "/transfer/1", "");
            }
            (leader == 1).then_some(())
        });
        let (load, first_term) = (Load::new(&cluster, CLIENTS, VALUE_BYTES), term(&cluster));
        let [written, of_tcp] = std::thread::scope(|scope| {
            let end = Instant::now() + Duration::from_secs(120);
            let mut out = &sender;
            scope.spawn(move || while Instant::now() < end && out.write_all(&[0; 1 << 14]).is_ok() {});
            receiver.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
            scope.spawn(move || {
                let mut buffer = [0; 1 << 14];
                while let Ok(bytes @ 1..) = receiver.read(&mut buffer) {
                    received.fetch_add(bytes as u64, Ordering::SeqCst);
                }
            });
            let counters: [&dyn Fn() -> u64; 2] =
                [&|| load.written() * VALUE_BYTES as u64, &|| received.load(Ordering::SeqCst)];
            let shares = load.during("k", || shares(counters));
            sender.shutdown(Shutdown::Both).unwrap();
            shares
        });
        println!("a queue of {queue_ms} ms: values take {written} % of the line, and TCP {of_tcp} %");
        assert!(!is_full() || term(&cluster) == first_term, "an election: {}", cluster.log(1));
    }
}
