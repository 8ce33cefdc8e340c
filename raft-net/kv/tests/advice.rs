//! A setting that does not fit is named, as the flag that raises it.

use serde_json::Value;

use crate::support::cluster::{Cluster, eventually, refused, run};
use crate::support::relay::Relay;

fn advice(cluster: &Cluster, id: usize) -> Option<Value> {
    Some(cluster.ask(id, "GET", "/state", "").json()["advice"].take()).filter(|advice| !advice.is_null())
}

fn status(cluster: &Cluster, id: usize) -> String {
    String::from_utf8(run(&["status", "--node", &cluster.address(id).to_string()]).stdout).unwrap()
}

#[test]
fn a_store_that_outgrows_its_snapshots_is_told_of_once_and_the_flag_cures_it() {
    let mut cluster = Cluster::init(1);
    let flags =
        |mib: &str| ["--snapshot-after-kib", "16", "--snapshot-max-mib", mib].map(String::from).to_vec();
    cluster.launch_all();
    assert_eq!(advice(&cluster, 1), None);
    assert!(!status(&cluster, 1).contains("ADVICE"));

    let write = |cluster: &Cluster, key: usize| {
        assert_eq!(cluster.command(1, &format!("SET {key} {}", "x".repeat(600_000))).status, 200);
    };
    (0..2).for_each(|key| write(&cluster, key));
    // The quota keeps the store below this limit, so it is exceeded only when it is lowered.
    cluster.kill(1);
    cluster.newer[0] = flags("1");
    cluster.launch_all();
    let given = eventually("there is advice", || advice(&cluster, 1));
    assert_eq!((&given["kind"], &given["flag"]), (&"state_too_long".into(), &"--snapshot-max-mib".into()));
    let text = status(&cluster, 1);
    assert!(
        text.contains("ADVICE of node 1: a snapshot of") && text.contains("--snapshot-max-mib above 2 "),
        "{text}"
    );
    eventually("it is logged", || cluster.log(1).find("advice: "));
    assert_eq!(cluster.command(1, "SET another key").status, 507);
    (0..4).for_each(|_| write(&cluster, 0));
    assert_eq!(cluster.log(1).matches("advice: ").count(), 1, "{}", cluster.log(1));

    cluster.kill(1);
    cluster.newer[0] = flags("8");
    cluster.launch_all();
    eventually("a snapshot covers the writes", || {
        (cluster.ask(1, "GET", "/state", "").json()["snapshot"].as_u64() > Some(6)).then_some(())
    });
    assert_eq!(advice(&cluster, 1), None);
}

#[test]
fn a_long_round_trip_names_the_election_timeout_while_it_lasts() {
    let mut cluster = Cluster::init(2);
    let relay = Relay::between(&cluster, 1);
    cluster.launch_all();
    relay.set_latency_ms(300);
    let given = eventually("there is advice", || advice(&cluster, cluster.leader()));
    assert_eq!(
        (&given["kind"], &given["flag"]),
        (&"long_round_trip".into(), &"--election-timeout-ms".into())
    );
    relay.set_latency_ms(0);
    eventually("it is gone", || advice(&cluster, cluster.leader()).is_none().then_some(()));
}

#[test]
fn sizes_out_of_range_are_refused() {
    let cluster = Cluster::init(1);
    let config = cluster.config(1).display().to_string();
    for (flag, field) in [
        ("--pinned-mib", "pinned_mib"),
        ("--store-max-mib", "store_max_mib"),
        ("--snapshot-max-mib", "snapshot_max_mib"),
    ] {
        for mib in ["0", "18446744073709551615"] {
            let (code, why) = refused(&["serve", "--config", &config, flag, mib]);
            assert!(code == 2 && why.contains(&format!("{field} is {mib}")), "{code}: {why}");
        }
    }
}
