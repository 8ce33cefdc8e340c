//! What is refused, with which status, and that nothing is lost by it.

use serde_json::json;

use crate::support::cluster::{Cluster, Directory, JSON, eventually, http, run};

#[test]
fn bad_requests_are_told_what_is_wrong() {
    let cluster = Cluster::start(1);
    let port = cluster.http[0];
    assert_eq!(cluster.command(1, "SET kept safe").status, 200);
    let huge = "x".repeat(3 << 20);
    let large = format!("SET k {}", "x".repeat(1_500_000));
    let long_key = format!("/key/{}", "k".repeat(2_000));
    type Case<'a> = (u16, &'a str, &'a str, Vec<(&'a str, &'a str)>, &'a str);
    let cases: Vec<Case> = vec![
        (400, "POST", "/command", vec![], ""),
        (400, "POST", "/command", vec![], "FLY k"),
        (400, "POST", "/command", vec![], "SET k"),
        (400, "POST", "/command", vec![], "SET k v\nSET l w"),
        (400, "POST", "/command", vec![], "INCR k many"),
        (400, "POST", "/command", vec![], "1.x SET k v"),
        (400, "POST", "/key", vec![], "k=v"),
        (400, "POST", "/key", vec![], "{\"k\":"),
        (400, "POST", "/key", vec![], "{\"k\":[1]}"),
        (400, "POST", "/key", vec![], "{}"),
        (400, "POST", "/key", vec![], "{\"\":\"v\"}"),
        (400, "POST", "/key", vec![("If-Match", "\"x\"")], "{\"k\":\"v\"}"),
        (400, "POST", "/key", vec![("Request-Id", "x")], "{\"k\":\"v\"}"),
        (400, "POST", "/key", vec![("Request-Id", "0.0")], "{\"k\":\"v\"}"),
        (400, "POST", "/command", vec![], "0.0 SET k v"),
        (400, "GET", "/key/%FF", vec![], ""),
        (400, "GET", &long_key, vec![], ""),
        (400, "GET", "/key/k?consistency=maybe", vec![], ""),
        (400, "GET", "/key/k?fresh=yes", vec![], ""),
        (400, "GET", "/log?limit=0", vec![], ""),
        (400, "GET", "/log?from=x", vec![], ""),
        (403, "GET", "/state", vec![("Host", "evil.example")], ""),
        (403, "POST", "/command", vec![("Origin", "http://evil.example")], "SET kept stolen"),
        (403, "POST", "/command", vec![("Origin", "null")], "SET kept stolen"),
        (404, "GET", "/nowhere", vec![], ""),
        (404, "GET", "/key/absent", vec![], ""),
        (405, "PUT", "/key/k", vec![], "v"),
        (405, "GET", "/command", vec![], ""),
        (405, "GET", "/shutdown", vec![], ""),
        (413, "POST", "/command", vec![], &huge),
        (413, "POST", "/key", vec![], &huge),
        (413, "POST", "/command", vec![], &large),
    ];
    for (status, method, path, headers, body) in cases {
        let headers = [vec![JSON], headers].concat();
        let answer = http(port, method, path, &headers, body);
        let what = format!("{method} {path} {headers:?} {}", &body[..body.len().min(40)]);
        assert_eq!(answer.status, status, "{what}: {}", answer.body);
        assert_eq!(answer.header("content-type"), Some("application/json"), "{what}");
        for field in ["error", "hint"] {
            assert!(!answer.json()[field].as_str().unwrap().is_empty(), "{what}: {}", answer.body);
        }
    }
    assert_eq!(cluster.command(1, "GET kept").json()["value"], "safe");
}

#[test]
fn the_largest_command_is_taken() {
    // A leader steps down if one write takes an election timeout, as a megabyte may on a busy disk.
    let cluster = Cluster::start_with(3, &["--election-timeout-ms", "3000"]);
    let value = "x".repeat((1 << 20) - 200);
    let set = cluster.command(1, &format!("SET big {value}"));
    assert_eq!(set.status, 200, "{}", &set.body[..set.body.len().min(200)]);
    assert_eq!(cluster.command(2, "GET big").json()["value"].as_str(), Some(value.as_str()));
}

#[test]
fn pages_of_the_cluster_may_ask_from_a_browser() {
    let cluster = Cluster::start(1);
    let port = cluster.http[0];
    let own = format!("http://localhost:{port}");
    let answer = http(port, "GET", "/state", &[("Origin", &own)], "");
    assert_eq!((answer.status, answer.header("access-control-allow-origin")), (200, Some(own.as_str())));
    let preflight = [("Origin", own.as_str()), ("Access-Control-Request-Method", "DELETE")];
    let answer = http(port, "OPTIONS", "/key/k", &preflight, "");
    assert_eq!(answer.status, 204);
    assert!(answer.header("access-control-allow-methods").unwrap().contains("DELETE"));
}

#[test]
fn with_a_token_nothing_is_shown_without_it() {
    let secrets = Directory::new();
    let file = secrets.write("token", "0123456789abcdef0123456789abcdef\n");
    let cluster = Cluster::start_with(1, &["--token-file", file.to_str().unwrap()]);
    let port = cluster.http[0];
    for (path, headers) in [
        ("/state", vec![]),
        ("/key/k", vec![("Authorization", "Bearer wrong")]),
        ("/log", vec![("Authorization", "0123456789abcdef0123456789abcdef")]),
        ("/metrics", vec![]),
    ] {
        let answer = http(port, "GET", path, &headers, "");
        assert_eq!((answer.status, answer.header("www-authenticate")), (401, Some("Bearer")), "{path}");
    }
    let token = [("Authorization", "Bearer 0123456789abcdef0123456789abcdef")];
    assert_eq!(http(port, "POST", "/command", &token, "SET k v").status, 200);
    assert_eq!(http(port, "GET", "/livez", &[], "").status, 200, "probes have no token");

    let mut lines = crate::support::cluster::Lines::connect(cluster.line[0]);
    assert!(lines.say("get k").starts_with("Error: the token"), "a connection says the token first");
    assert!(lines.say("auth wrong").starts_with("Error: the token"));
    assert_eq!(lines.say("auth 0123456789abcdef0123456789abcdef"), "Ok: welcome");
    assert_eq!(lines.say("get k"), "Ok: v");
}

/// The log of a node that has just joined may take a while to arrive. People watch that on the status page of another node.
#[test]
fn a_node_without_a_log_answers_the_pages_of_the_nodes_in_its_settings() {
    let mut cluster = Cluster::unfounded(2);
    let directory = cluster.directory.path().to_path_buf();
    let path = |name: &str| directory.join(name).display().to_string();
    let node =
        |id: usize| format!("{id}=127.0.0.1:{},127.0.0.1:{}", cluster.raft[id - 1], cluster.http[id - 1]);
    let (one, two, data) = (node(1), node(2), path("data"));
    cluster.launch_with(2, &["--id", "2", "--data", &data, "--node", &one, "--node", &two]);
    let introduction = eventually("node 2 waits", || cluster.try_ask(2, "GET", "/member")).json();

    // Node 1 brings it in, and is gone.
    let said = |arguments: &[&str]| String::from_utf8(run(arguments).stdout).unwrap();
    let member = said(&["init", "node", "--id", "1", "--data", &path("gone")]);
    let members = format!("{member}{}\n", introduction["member"].as_str().unwrap());
    let members = cluster.directory.write("members", &members).display().to_string();
    let record = said(&["init", "record", "--members", &members]);
    said(&["init", "secret", &path("secret")]);
    let secret = std::fs::read_to_string(path("secret")).unwrap();
    let invitation = json!({ "record": record, "secret": secret.trim() }).to_string();
    let joined = cluster.ask(2, "POST", "/join", &invitation);
    assert_eq!(joined.status, 200, "{joined:?}");

    let page = format!("http://127.0.0.1:{}", cluster.http[0]);
    let state = eventually("the node has started", || {
        let answer = http(cluster.http[1], "GET", "/state", &[("Origin", &page)], "");
        (answer.status == 200 && answer.json()["role"] == "follower").then_some(answer)
    });
    assert_eq!(state.header("access-control-allow-origin"), Some(page.as_str()));
    assert_eq!(state.json()["nodes"].as_array().unwrap().len(), 2, "{state:?}");
    let stranger = http(cluster.http[1], "GET", "/state", &[("Origin", "http://127.0.0.1:9")], "");
    assert_eq!(stranger.status, 403);
}
