//! An index belongs to the state that it came with, so a list and a watch from its index fit together exactly.

use std::collections::BTreeMap;
use std::io::Write;
use std::net::TcpStream;
use std::time::Duration;

use serde_json::Value;

use crate::support::cluster::{Cluster, eventually, json_of, refused, said};
use crate::support::watcher::{listen, open};
use crate::support::writers::Writers;

fn number(value: &Value) -> u64 {
    value.as_u64().unwrap()
}

/// The version of each key after the changes through an index.
fn versions_at(changes: &[Value], index: u64) -> BTreeMap<String, u64> {
    let mut versions = BTreeMap::new();
    for change in changes.iter().filter(|change| number(&change["version"]) <= index) {
        let key = change["key"].as_str().unwrap().to_owned();
        if change["deleted"] == true {
            versions.remove(&key)
        } else {
            versions.insert(key, number(&change["version"]))
        };
    }
    versions
}

fn versions_of<'a>(keys: impl Iterator<Item = &'a Value>) -> BTreeMap<String, u64> {
    keys.filter_map(|key| Some((key["key"].as_str()?.to_owned(), number(&key["version"])))).collect()
}

#[test]
fn lists_pages_and_backups_are_exactly_the_state_at_their_index() {
    let cluster = Cluster::start(3);
    let writers = Writers::start(&cluster.http, 4);
    writers.wait_for(20);
    let mut seen = Vec::new();
    let consistencies = ["", "consistency=stale", "max_age_ms=1000", "min_version=1"];
    for (id, consistency) in (1..=3).cycle().zip(consistencies.iter().cycle()).take(48) {
        // One key on each page, while all keys change.
        let mut page = cluster.ask(id, "GET", &format!("/keys?limit=1&{consistency}"), "").json();
        let (index, mut keys) = (number(&page["index"]), vec![page["keys"][0].clone()]);
        while page["more"] == true {
            writers.wait_for(0);
            let after = keys.last().unwrap()["key"].as_str().unwrap();
            page = cluster.ask(id, "GET", &format!("/keys?limit=1&after={after}&at={index}"), "").json();
            assert_eq!(page["index"], index, "{page}");
            keys.push(page["keys"][0].clone());
        }
        seen.push((index, versions_of(keys.iter())));

        let backup = cluster.ask(
            id,
            "GET",
            if consistency.is_empty() { "/backup" } else { "/backup?consistency=stale" },
            "",
        );
        // The lines of the chunked encoding are no JSON objects.
        let lines: Vec<Value> = backup
            .body
            .lines()
            .filter(|line| line.starts_with('{'))
            .map(|line| line.parse().unwrap())
            .collect();
        seen.push((number(&lines[0]["index"]), versions_of(lines.iter())));
    }
    writers.stop();
    let changes =
        listen(open(cluster.address(1), "from=0").unwrap(), u64::MAX, Duration::from_secs(1)).changes;
    for (index, versions) in seen {
        assert_eq!(versions, versions_at(&changes, index), "at {index}");
    }
}

#[test]
fn another_node_serves_a_further_page_only_if_the_keys_have_not_changed() {
    let cluster = Cluster::start(2);
    for key in ["a/-1 $x", "a/2", "a/3"] {
        cluster.command(1, &format!("SET \"{key}\" v"));
    }
    let [first, second] = [1, 2].map(|id| cluster.address(id).to_string());
    let printed = said(&["list", "a/", "--limit", "1", "--node", &first]);
    let index = printed.trim_end().split_once("there are more: --after 'a/-1 $x' --at ").unwrap().1;
    let page = |node| ["list", "a/", "--after", "a/-1 $x", "--at", index, "--node", node];

    cluster.command(2, "SET elsewhere v");
    let unchanged = json_of(&page(&second));
    assert_eq!(
        (unchanged["keys"].as_array().unwrap().len(), unchanged["index"].to_string().as_str()),
        (2, index)
    );
    cluster.command(2, "DEL a/3");
    let (code, why) = refused(&page(&second));
    assert!(code == 9 && why.contains("list again from the first page"), "{why}");
    assert_eq!(json_of(&page(&first)), unchanged);
    assert_eq!(cluster.ask(1, "GET", "/keys?at=1000000", "").status, 400);
}

#[test]
fn the_list_of_a_node_that_has_just_started_covers_its_keys() {
    let mut cluster = Cluster::start(3);
    cluster.stop(3);
    (0..200).for_each(|n| _ = cluster.command(1, &format!("SET lock holder-{n}")));
    cluster.launch(3);
    let list =
        eventually("it lists", || cluster.try_ask(3, "GET", "/keys").filter(|list| list.status == 200))
            .json();
    assert!(
        list["keys"][0]["value"] == "holder-199"
            && number(&list["keys"][0]["version"]) <= number(&list["index"])
    );
}

#[test]
fn a_quiet_watch_keeps_its_place_through_a_restart_between_two_snapshots() {
    let mut cluster = Cluster::start(1);
    let stream = open(cluster.address(1), "prefix=quiet/").unwrap();
    stream.peek(&mut [0]).unwrap();
    let write_and_compact = |cluster: &Cluster| {
        cluster.command(1, "SET other v");
        assert_eq!(cluster.ask(1, "POST", "/snapshot", "").status, 200);
    };
    write_and_compact(&cluster);
    cluster.stop(1);
    let heard = listen(stream, u64::MAX, Duration::from_secs(10));
    assert_eq!(heard.error.as_deref(), Some("unavailable"));

    cluster.launch_all();
    write_and_compact(&cluster);
    cluster.command(1, "SET quiet/k v");
    let from = |id: &u64| {
        listen(
            open(cluster.address(1), &format!("prefix=quiet/&from={id}")).unwrap(),
            u64::MAX,
            Duration::from_secs(1),
        )
    };
    assert_eq!(from(heard.ids.last().unwrap()).changes.len(), 1, "{heard:?}");
    assert_eq!(from(&heard.ids[0]).status, 410, "the snapshot hides what came after the first id");
}

#[test]
fn a_watch_goes_on_while_a_node_that_stops_waits_for_a_slow_request() {
    // A node that stops waits two election timeouts for requests, which must be enough on a busy machine too.
    let mut cluster = Cluster::start_with(3, &["--election-timeout-ms", "3000"]);
    said(&["transfer", "1", "--node", &cluster.all_nodes()]);
    let stream = open(cluster.address(2), "prefix=quiet/").unwrap();
    stream.peek(&mut [0]).unwrap();
    let mut slow = TcpStream::connect(cluster.address(2)).unwrap();
    let head =
        "POST /command HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 7\r\n\r\n";
    slow.write_all(head.as_bytes()).unwrap();
    slow.peek(&mut [0]).unwrap();
    assert_eq!(cluster.ask(2, "POST", "/shutdown", "").status, 200);
    eventually("it takes no more connections", || TcpStream::connect(cluster.address(2)).err());

    // The node applies both changes, the second just before it stops, and could take a snapshot behind them.
    let version = number(&cluster.command(1, "SET other v").json()["version"]);
    slow.write_all(b"SET k v").unwrap();
    let heard = listen(stream, u64::MAX, Duration::from_secs(10));
    assert!(heard.ids.last() > Some(&version), "{version}: {heard:?}");
    cluster.kill(2);
}
