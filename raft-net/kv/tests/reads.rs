//! Reads within a bound, in a cluster with leases.

use crate::support::cluster::{Cluster, eventually, refused, run, said};

#[test]
fn a_node_that_is_alone_answers_the_reads_that_it_can_vouch_for() {
    let mut cluster = Cluster::start_with(3, &["--lease-drift-ppm", "1000", "--read-timeout-ms", "1000"]);
    assert_eq!([cluster.command(1, "SET k v").status, cluster.command(1, "SET gone v").status], [200; 2]);
    let deleted = cluster.ask(1, "DELETE", "/key/gone", "");
    let version = deleted.header("etag").unwrap().trim_matches('"');
    let id = cluster.leader() % 3 + 1;
    let status = |path: &str| {
        eventually(path, || Some(cluster.ask(id, "GET", path, "").status).filter(|it| *it != 503))
    };
    assert_eq!(status(&format!("/key/gone?min_version={version}")), 404);
    assert_eq!(status("/key/k?max_age_ms=3600000"), 200);
    for wrong in
        ["min_version=99999", "max_age_ms=-1", "max_age_ms=1&consistency=stale", "consistency=bounded"]
    {
        assert_eq!(status(&format!("/key/k?{wrong}")), 400, "{wrong}");
    }

    (1..=3).filter(|other| *other != id).for_each(|other| cluster.kill(other));
    let node = cluster.address(id).to_string();
    assert_eq!(said(&["get", "k", "--node", &node, "--min-version", version]).trim(), "v");
    assert_eq!(said(&["get", "k", "--node", &node, "--max-age-ms", "3600000"]).trim(), "v");
    assert_eq!(refused(&["get", "k", "--node", &node, "--max-age-ms", "1", "--stale"]).0, 2);
    assert_eq!(cluster.ask(id, "GET", "/keys?max_age_ms=3600000", "").json()["keys"][0]["key"], "k");
    assert_eq!(cluster.ask(id, "GET", "/key/k?max_age_ms=0", "").status, 503);
}

#[test]
fn a_leader_with_a_longer_election_timeout_than_the_others_answers_no_stale_read() {
    let mut cluster = Cluster::start_with(3, &["--lease-drift-ppm", "500"]);
    cluster.stop(1);
    let config = cluster.path("node-1.toml");
    cluster
        .launch_with(1, &["--config", &config, "--lease-drift-ppm", "500", "--election-timeout-ms", "6000"]);
    cluster.wait_ready(1);
    eventually("node 1 leads", || {
        run(&["transfer", "1", "--node", &cluster.all_nodes()]).status.success().then_some(())
    });
    assert_eq!(cluster.command(1, "SET k old").status, 200);
    [2, 3]
        .into_iter()
        .for_each(|id| assert_eq!(cluster.ask(id, "POST", "/members/1/ignore", "").status, 200));
    cluster.wait_ready(2);
    assert_eq!(cluster.command(2, "SET k new").status, 200);
    assert_eq!(cluster.command(1, "GET k").status, 503);
}
