//! Every command has JSON output, with the versions that further commands take.

use serde_json::{Value, json};

use crate::support::cluster::{Cluster, json_of, refused, run, said};

#[test]
fn a_script_gets_the_versions_that_it_must_pass_on() {
    let cluster = Cluster::start(1);
    let node = cluster.address(1).to_string();
    let call = |words: &[&str]| json_of(&[words, &["--node", &node]].concat());
    let put = call(&["put", "k", "v"]);
    let version = put["version"].to_string();
    assert_eq!(call(&["get", "k", "--min-version", &version]), put);
    let next = call(&["put", "k", "w", "--if-version", &version]);
    assert!(next["k"] == "w" && next["version"].as_u64() > put["version"].as_u64());

    let (code, why) = refused(&["del", "k", "--if-version", &version, "--node", &node, "-o", "json"]);
    let why: Value = why.parse().unwrap();
    assert!(code == 9 && why["exit_code"] == 9, "{why}");
    assert!(why["error"].as_str().unwrap().contains(&format!("with version {}", next["version"])), "{why}");
    let deleted = call(&["del", "k", "--if-version", &next["version"].to_string()]);
    assert!(deleted["deleted"] == "k" && deleted["version"].as_u64() > next["version"].as_u64());

    let odd = call(&["put", "version", "1.0"]);
    assert_eq!(odd, json!({"version": "1.0", "key_version": call(&["list"])["keys"][0]["version"]}));
}

#[test]
fn the_commands_of_operators_print_json() {
    let mut cluster = Cluster::init(1);
    let [saved, restored, recording, members, record, single] =
        ["saved", "restored", "recording", "members", "record", "single"].map(|name| cluster.path(name));
    cluster.newer[0] = ["-o", "json", "--record", &recording].map(String::from).to_vec();
    cluster.launch_all();
    let node = cluster.address(1).to_string();
    let version = json_of(&["put", "k", "v", "--node", &node])["version"].clone();
    let backup = json_of(&["backup", &saved, "--node", &node]);
    assert_eq!((&backup["keys"], &backup["index"], &backup["stale"]), (&json!(1), &version, &json!(false)));
    let piped = run(&["backup", "-", "-o", "json", "--node", &node]);
    assert_eq!(serde_json::from_slice::<Value>(&piped.stderr).unwrap(), backup);
    assert_eq!(json_of(&["snapshot", "--node", &node]), json!({"id": 1, "index": version}));
    assert_eq!(json_of(&["restore", &saved, "--data", &restored])["keys"], 1);

    cluster.stop(1);
    assert!(cluster.log(1).lines().all(|line| line.parse::<Value>().is_ok()), "{}", cluster.log(1));
    let replay = json_of(&["replay", &recording]);
    assert!(replay["events"].as_u64() > Some(0) && replay["failure"].is_null(), "{replay}");
    assert!(
        said(&["replay", &recording, "--text", "-o", "json"])
            .lines()
            .all(|line| line.parse::<Value>().is_ok())
    );
    let plan = json_of(&["recover", &cluster.path("node-1")]);
    assert_eq!(
        (&plan["done"], &plan["last_index"], &plan["members"]),
        (&json!(false), &version, &json!([1]))
    );
    assert_eq!(json_of(&["recover", &cluster.path("node-1"), "--yes"])["done"], true);

    let all = [
        "init",
        "cluster",
        "--data",
        &cluster.path("all"),
        "--node",
        "1=127.0.0.1:1,127.0.0.1:2",
        "--if-needed",
    ];
    assert_eq!(json_of(&all), json!({"created": true, "configs": [cluster.path("all/node-1.toml")]}));
    assert_eq!(json_of(&all)["created"], false);
    assert_eq!(
        json_of(&["init", "secret", &cluster.path("secret")]),
        json!({"file": cluster.path("secret")})
    );
    let text = |value: Value| value.as_str().unwrap().to_owned();
    std::fs::write(
        &members,
        text(json_of(&["init", "node", "--id", "1", "--data", &single])["member"].take()),
    )
    .unwrap();
    std::fs::write(&record, text(json_of(&["init", "record", "--members", &members])["record"].take()))
        .unwrap();
    assert_eq!(
        text(json_of(&["init", "found", "--data", &single, "--record", &record])["cluster"].take()).len(),
        16
    );
}

#[test]
fn a_usage_error_is_json_too() {
    for output in [&["-o", "json"][..], &["--output=json"]] {
        let refused = run(&[&["put", "k", "v", "--if-version", "null"], output].concat());
        let error: Value = serde_json::from_slice(&refused.stderr).unwrap();
        assert_eq!((refused.status.code(), &error["exit_code"]), (Some(2), &json!(2)));
        assert!(error["error"].as_str().unwrap().contains("--if-version"), "{error}");
    }
}
