//! Routine work needs no outage: a new token, a restart behind a load balancer, and a snapshot.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpStream;
use std::sync::atomic::Ordering::SeqCst;
use std::time::Duration;

use crate::support::cluster::{Cluster, Lines, TOKEN, eventually, http, json_of, refused, said};
use crate::support::writers::Writers;

const NEW_TOKEN: &str = "fedcba9876543210fedcba9876543210";

#[test]
fn a_token_is_rotated_while_clients_write() {
    let mut cluster = Cluster::init(3);
    let file = cluster.directory.write("token", TOKEN).display().to_string();
    cluster.newer = vec![vec![format!("--token-file={file}")]; 3];
    cluster.launch_all();
    let statuses = |token: &str| {
        let header = format!("Bearer {token}");
        [1, 2, 3]
            .map(|id| http(cluster.address(id), "GET", "/metrics", &[("Authorization", &header)], "").status)
    };
    let reload = |text: &str, logged: &str| {
        let count = |id| cluster.log(id).matches(logged).count();
        let before = [1, 2, 3].map(count);
        fs::write(&file, text).unwrap();
        (1..=3).for_each(|id| cluster.signal(id, "-HUP"));
        eventually("all have read it", || (1..=3).all(|id| count(id) > before[id - 1]).then_some(()));
    };
    let mut lines = Lines::connect(cluster.line[0]);
    assert_eq!(lines.say(&format!("auth {TOKEN}")), "Ok: welcome");
    let old = Writers::start_with(&cluster.http, 2, Some(TOKEN));
    assert_eq!(statuses(NEW_TOKEN), [401; 3]);

    reload(&format!("{TOKEN}\r\n\r\n{NEW_TOKEN}\r\n"), "token file was read again");
    let new = Writers::start_with(&cluster.http, 2, Some(NEW_TOKEN));
    said(&["status", "--token-file", &file, "--node", &cluster.all_nodes()]);
    [&old, &new].iter().for_each(|writers| writers.wait_for(10));
    assert!(lines.say("put k v").starts_with("Ok"));
    assert_eq!(old.stop().repeated.load(SeqCst), 0);

    for wrong in ["", "short", &format!("{TOKEN}\n{TOKEN}\n{TOKEN}")] {
        reload(wrong, "the tokens stay as they were");
        assert_eq!([TOKEN, NEW_TOKEN, ""].map(statuses), [[200; 3], [200; 3], [401; 3]]);
    }

    let mut watch = TcpStream::connect(cluster.address(1)).unwrap();
    watch.set_read_timeout(Some(Duration::from_secs(30))).unwrap();
    write!(
        watch,
        "GET /watch?prefix=secret HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer {TOKEN}\r\n\r\n"
    )
    .unwrap();
    let mut events = BufReader::new(watch).lines().map_while(Result::ok).take(40);
    assert!(events.any(|line| line.starts_with("id: ")));

    reload(NEW_TOKEN, "token file was read again");
    assert!(events.any(|line| line.contains("a token was revoked")), "an open watch ends");
    assert_eq!(statuses(TOKEN), [401; 3]);
    assert!(lines.say("get k").contains("token"), "an open connection loses its right too");
    assert_eq!(lines.say(&format!("auth {NEW_TOKEN}")), "Ok: welcome");
    new.wait_for(10);
    assert_eq!(new.stop().repeated.load(SeqCst), 0);
}

#[test]
fn a_draining_node_is_not_ready_but_serves_until_its_time_or_a_second_signal() {
    let mut cluster = Cluster::init(3);
    cluster.newer = ["3600000", "300", "0"].map(|ms| vec![format!("--drain-ms={ms}")]).to_vec();
    cluster.launch_all();
    cluster.terminate(1);
    let unready = eventually("it is not ready", || {
        Some(cluster.ask(1, "GET", "/readyz", "")).filter(|it| it.status == 503)
    });
    assert!(unready.body.contains("about to stop"), "{unready:?}");
    assert_eq!(cluster.ask(1, "GET", "/livez", "").status, 200);
    (0..20).for_each(|_| assert_eq!(cluster.command(1, "INCR n").status, 200));
    cluster.stop(1);
    cluster.stop(2);
    assert!(cluster.log(2).contains("still serving"));
}

#[test]
fn a_snapshot_on_demand_compacts_each_node_and_completes_a_lower_level() {
    let mut cluster = Cluster::start(3);
    let nodes = cluster.all_nodes();
    said(&["put", "k", "v", "--node", &nodes]);
    said(&["feature-level", "2", "--node", &nodes]);
    let level = |id: usize| json_of(&["feature-level", "--node", &cluster.address(id).to_string()]);
    (1..=3).for_each(|id| assert!(level(id)["level"] == 2 && level(id)["needed"] == level(id)["latest"]));
    let done = said(&["snapshot", "--node", &nodes]);
    assert_eq!(done.lines().count(), 3, "{done}");
    (1..=3).for_each(|id| assert_eq!(level(id)["needed"], 2));
    assert_eq!(said(&["snapshot", "--node", &nodes]), done, "there is nothing new to cover");

    cluster.kill(1);
    let (code, why) = refused(&["snapshot", "--node", &nodes]);
    assert!(code == 7 && why.contains(&format!("{} has taken no snapshot", cluster.address(1))), "{why}");
    cluster.launch(1);
    cluster.wait_ready(1);
    assert!(cluster.command(1, "GET k").json()["value"] == "v");
}
