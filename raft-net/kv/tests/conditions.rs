//! Nothing that a client says is ignored, and no number is given twice.

use serde_json::json;

use crate::support::cluster::{Cluster, JSON, eventually, http, refused, said};

#[test]
fn conditions_and_request_ids_are_honoured_or_refused_on_every_route() {
    let cluster = Cluster::start(1);
    let ask = |request: &str, headers: &[(&str, &str)], body: &str| {
        let (method, path) = request.split_once(' ').unwrap();
        http(cluster.address(1), method, path, &[headers, &[JSON]].concat(), body)
    };
    let tag = ask("POST /command", &[], "SET a 1").header("etag").unwrap().to_owned();
    let (weak, list) = (format!("W/{tag}"), format!("\"999\", {tag}"));
    let (other, any, id) = (("If-Match", "\"999\""), ("If-None-Match", "*"), ("Request-Id", "1.1"));
    let cases: [(&str, &[_], &str, u16); 27] = [
        ("POST /command", &[other], "SET a 2", 412),
        ("POST /command", &[other], "DEL a", 412),
        ("POST /command", &[any], "SET a 2", 412),
        ("POST /command", &[other], "GET a", 412),
        ("POST /command", &[other], "INCR a", 400),
        ("POST /command", &[any], "CAS a 1 2", 400),
        ("POST /command", &[id], "SESSION", 400),
        ("POST /command", &[id], "2.2 INCR a", 400),
        ("POST /key", &[("If-Match", &tag), other], r#"{"a":"2"}"#, 400),
        ("POST /key", &[id, ("Request-Id", "1.2")], r#"{"a":"2"}"#, 400),
        ("POST /key", &[("If-Unmodified-Since", "Sat, 01 Jan 2000 00:00:00 GMT")], r#"{"a":"2"}"#, 400),
        ("POST /key", &[], r#"{"a":"2","a":"3"}"#, 400),
        ("DELETE /key/a?version=999", &[], "", 400),
        ("DELETE /key/a?x=1&%70revValue=2", &[], "", 400),
        ("DELETE /key/absent?cascade=1", &[], "", 404),
        ("POST /shutdown?id=3", &[], "", 400),
        ("GET /key/a", &[other], "", 412),
        ("GET /key/a", &[("If-Match", &weak)], "", 412),
        ("GET /key/a", &[("If-Match", &list)], "", 200),
        ("GET /key/a", &[("If-None-Match", &weak)], "", 304),
        ("GET /key/a", &[("If-None-Match", "\"999\"")], "", 200),
        ("GET /key/absent", &[other], "", 404),
        ("GET /keys", &[other], "", 412),
        ("POST /session", &[id], "", 400),
        ("POST /shutdown", &[other], "", 400),
        ("POST /shutdown", &[], r#"{"clientIds":["2"]}"#, 404),
        ("POST /connect", &[], r#"{"url":"127.0.0.1:9","replaces":true}"#, 400),
    ];
    for (request, headers, body, status) in cases {
        let answer = ask(request, headers, body);
        assert_eq!(answer.status, status, "{request} {headers:?} {body}: {}", answer.body);
    }
    assert_eq!(ask("POST /command", &[("If-Match", &tag)], "SET a 5").status, 200, "nothing has changed it");
    let id = format!("{}.1", ask("POST /session", &[], "").json()["session"]);
    for _ in 0..2 {
        assert_eq!(ask("POST /command", &[("Request-Id", &id)], "INCR a").json()["value"], "6");
    }
    let reused = ask("POST /key", &[("Request-Id", &id)], r#"{"b":"2"}"#);
    assert!(reused.status == 409 && reused.body.contains("was already applied"), "{}", reused.body);
    assert_eq!(ask("POST /command", &[], &format!("{id} INCR a 2")).status, 409);
    let node = cluster.address(1).to_string();
    assert_eq!(refused(&["put", "b", "2", "--request-id", &id, "--node", &node]).0, 9);
    assert_eq!(ask("GET /key/b", &[], "").status, 404);
}

#[test]
fn a_setup_that_says_something_wrong_founds_nothing() {
    let mut cluster = Cluster::unfounded(2);
    let rafts: Vec<String> = cluster.raft.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let [one, two] = [1, 2].map(|id| cluster.address(id).to_string());
    for (id, http) in [(1, &one), (2, &two)] {
        let data = cluster.data(id).display().to_string();
        cluster.launch_with(
            id,
            &["--id", &id.to_string(), "--http", http, "--raft", &rafts[id - 1], "--data", &data],
        );
        eventually("it listens", || cluster.try_ask(id, "GET", "/livez"));
    }
    let wrong = [
        json!({"leaderId": "2"}),
        json!({"leaderId": "node2"}),
        json!({"leaderId": -1}),
        json!({"leaderAddr": two}),
        json!({"leaderRaftAddr": rafts[1]}),
        json!({"clientIds": ["2"]}),
        json!({"clientAddrs": [two], "clientIds": ["3"]}),
        json!({"clientAddrs": [two], "clientIds": [2, 3]}),
        json!({"clientAddrs": [two], "clientRaftAddrs": [rafts[0]]}),
    ];
    for body in wrong {
        assert_eq!(cluster.ask(1, "POST", "/setup", &body.to_string()).status, 400, "{body}");
        assert_eq!(cluster.ask(1, "GET", "/state", "").json()["role"], "newcomer", "{body}");
    }
}

#[test]
fn after_recover_or_a_second_restore_no_version_or_session_comes_again() {
    let mut cluster = Cluster::start_with(3, &["--snapshot-after-kib", "16"]);
    let session =
        |cluster: &Cluster, id| cluster.ask(id, "POST", "/session", "").json()["session"].as_u64().unwrap();
    let version = |cluster: &Cluster, id| cluster.command(id, "SET k v").json()["version"].as_u64().unwrap();
    let leader = cluster.settled();
    let survivor = leader % 3 + 1;
    // A snapshot, entries after it, and a retry among them.
    cluster.command(leader, &format!("SET long {}", "x".repeat(20_000)));
    eventually("there is a snapshot", || {
        (cluster.ask(survivor, "GET", "/state", "").json()["snapshot"] != 0).then_some(())
    });
    let retried = format!("{}.1 INCR n", session(&cluster, leader));
    (0..2).for_each(|_| assert_eq!(cluster.command(survivor, &retried).json()["value"], "1"));
    let digest = cluster.ask(survivor, "GET", "/state", "").json()["digest"].clone();
    cluster.kill(survivor);
    let (lost_session, lost_version) = (session(&cluster, leader), version(&cluster, leader));
    (1..=3).filter(|id| *id != survivor).for_each(|id| cluster.kill(id));

    said(&["recover", cluster.data(survivor).to_str().unwrap(), "--yes"]);
    cluster.launch(survivor);
    cluster.wait_ready(survivor);
    assert_eq!(cluster.ask(survivor, "GET", "/state", "").json()["digest"], digest);
    let mut newest = version(&cluster, survivor);
    assert!(
        newest > lost_version + (1 << 31) && session(&cluster, survivor) > lost_session && newest < 1 << 53
    );
    assert_eq!(cluster.ask(survivor, "GET", &format!("/watch?from={lost_version}"), "").status, 410);
    let read_after = |cluster: &Cluster, version| {
        cluster.ask(survivor, "GET", &format!("/key/n?min_version={version}"), "").status
    };
    assert_eq!([2, lost_version, newest].map(|version| read_after(&cluster, version)), [200, 410, 200]);
    let condition = format!("\"{lost_version}\"");
    assert_eq!(
        http(cluster.address(survivor), "DELETE", "/key/n", &[("If-Match", &condition)], "").status,
        412
    );

    let at = |name: &str| cluster.directory.path().join(name).display().to_string();
    let (backup, copies, node) =
        (at("backup"), [at("first"), at("second")], cluster.address(survivor).to_string());
    let raft = format!("127.0.0.1:{}", cluster.raft[survivor - 1]);
    said(&["backup", &backup, "--node", &node]);
    let backed_up = newest;
    for data in copies {
        cluster.kill(survivor);
        said(&["restore", &backup, "--data", &data, "--raft", &raft]);
        cluster.launch_with(survivor, &["--id", "1", "--data", &data, "--http", &node, "--raft", &raft]);
        cluster.wait_ready(survivor);
        let before = std::mem::replace(&mut newest, version(&cluster, survivor));
        assert!(newest > before + 1_000, "{newest} after {before}");
        assert_eq!(read_after(&cluster, before), if before == backed_up { 200 } else { 410 });
        assert_eq!([2, lost_version].map(|version| read_after(&cluster, version)), [200, 410]);
    }
}

#[test]
fn no_output_spoils_an_input() {
    let cluster = Cluster::init(1);
    let config = cluster.config(1).display().to_string();
    let secret = cluster.directory.path().join("cluster-secret").display().to_string();
    for (flag, file) in [("--log-file", &config), ("--record", &secret)] {
        let (code, why) = refused(&["serve", "--config", &config, flag, file]);
        assert!(code == 2 && why.contains("is the same file as"), "{why}");
    }
}
