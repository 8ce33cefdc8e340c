//! Tests of settings that are missing or wrong.

use super::addresses::{host_of, is_loopback_host, without_port};
use super::*;

use std::io::Write as _;
use std::sync::LazyLock;

/// A file with a good secret.
static SECRET: LazyLock<tempfile::NamedTempFile> = LazyLock::new(|| {
    let mut file = tempfile::NamedTempFile::new().unwrap();
    writeln!(file, "{}", *ClusterSecret::generate().unwrap().to_text()).unwrap();
    file
});

/// A source with this text, as if it was read from `node.toml`.
fn toml(text: &str) -> Source {
    let text = &text.replace("/SECRET", SECRET.path().to_str().unwrap());
    Source::parse(Path::new("node.toml"), text).expect("the test's text is TOML")
}

const GOOD: &str = r#"
id = 2
secret_file = "/SECRET"
data = "data"

[[nodes]]
id = 2
raft = "127.0.0.1:7002"
http = "127.0.0.1:8002"

[[nodes]]
id = 1
raft = "node1:7001"
"#;

#[test]
fn what_is_left_away_has_a_default() {
    let settings = toml(GOOD).resolve().unwrap();
    assert_eq!((settings.id, settings.election_timeout_ms, settings.heartbeat_ms), (2, 300, 50));
    assert_eq!(settings.http, "127.0.0.1:8002".parse().unwrap());
    assert_eq!(settings.raft, "127.0.0.1:7002".parse().unwrap());
    assert!(settings.forwarding && settings.line.is_none() && settings.tokens.file().is_none());
    assert_eq!(settings.nodes.iter().map(|node| node.id).collect::<Vec<_>>(), [1, 2]);
}

#[test]
fn a_file_may_have_a_byte_order_mark_and_crlf_and_must_be_utf_8() {
    let folder = tempfile::tempdir().unwrap();
    let read = |name: &str, bytes: &[u8]| {
        std::fs::write(folder.path().join(name), bytes).unwrap();
        Source::read(&folder.path().join(name)).map(|source| source.config.id)
    };
    assert_eq!(read("node.toml", "\u{feff}id = 2\r\n".as_bytes()), Ok(Some(2)));
    assert_eq!(read("NODE.JSON", "\u{feff}{\"id\": 2}\r\n".as_bytes()), Ok(Some(2)));
    let latin_1 = read("node.toml", b"id = 2\n# Z\xfcrich\n").unwrap_err().to_string();
    assert!(
        latin_1.ends_with("node.toml:2: is not valid UTF-8 or UTF-16; save it as uncompressed UTF-8 text"),
        "{latin_1}"
    );
}

#[test]
fn faults_name_file_line_field_and_cure() {
    let cases = [
        ("id = 2", "id = 3"),
        ("id = 2", ""),
        ("data = \"data\"", ""),
        ("data = \"data\"", "data = \"data\"\nheartbeat_ms = 200"),
        ("data = \"data\"", "data = \"data\"\nelection_timeout_ms = 1"),
        ("data = \"data\"", "data = \"data\"\nlog_level = \"loud\""),
        ("data = \"data\"", "data = \"data\"\nsnapshot_after_kib = 15"),
        ("data = \"data\"", "data = \"data\"\ntoken_file = \"/nowhere\""),
        ("/SECRET", "/nowhere"),
        ("/SECRET", "/dev/null"),
        ("id = 2", "id = 2\ncluster = \"12\""),
        ("127.0.0.1:8002", "0.0.0.0:8002"),
        ("127.0.0.1:8002", "elsewhere:8002"),
        ("127.0.0.1:8002", "127.0.0.1"),
        ("node1:7001", "127.0.0.1:7002"),
        ("\nid = 1", "\nid = 2"),
        ("\nid = 1", "\nid = 0"),
    ];
    let told: Vec<String> = cases
        .iter()
        .map(|(from, to)| toml(&GOOD.replacen(from, to, 1)).resolve().unwrap_err().to_string())
        .collect();
    insta::assert_snapshot!(told.join("\n"));
}

#[test]
fn a_syntax_error_is_not_blamed_on_the_fields() {
    for (file, text, place, cure) in [
        ("a.json", "{\n\"id\": 1,\n}", "a.json:3: ", "correct the JSON syntax"),
        ("a.json", "{\n\"ib\": 1\n}", "a.json:2: ", "lists all fields"),
        ("a.toml", "id = 1\ndata = here", "a.toml:2: ", "correct the TOML syntax"),
        ("a.toml", "id = 1\ndate = 2", "a.toml:2: ", "lists all fields"),
    ] {
        let error = Source::parse(Path::new(file), text).unwrap_err().to_string();
        assert!(error.starts_with(place) && error.contains(cure), "{error}");
    }
}

#[test]
fn a_fault_in_json_has_the_line_of_its_own_node() {
    let text = r#"{"node_id": 2, "state_dir": "state", "nodes": [
        {"id": 1, "host": "a", "port": 7001},
        {"id": 2, "host": "a",
         "port": 7001}]}"#;
    let error = Source::parse(Path::new("a.json"), text).unwrap().resolve().unwrap_err().to_string();
    assert!(error.starts_with("a.json:4: raft is \"a:7001\" for two nodes"), "{error}");
}

#[test]
fn the_form_of_oraft_is_recognised_by_its_keys_alone() {
    let resolve = |name: &str, text: &str| Source::parse(Path::new(name), text).unwrap().resolve();
    let of_oraft =
        r#"{"node_id": 2, "state_dir": "state", "nodes": [{"id": 2, "host": "127.0.0.1", "port": 7002}]}"#;
    let settings = resolve("a.json", of_oraft).unwrap();
    assert_eq!((settings.http.port(), settings.data.as_path()), (8182, Path::new("state/2")));
    assert_eq!(settings.cluster_record, Some(PathBuf::from("a.json.cluster")));

    let in_values = r#"{"id": 2, "data": "state_dir", "log_file": "host", "nodes": [{"id": 2, "raft": "127.0.0.1:7002"}]}"#;
    assert!(resolve("a.json", in_values).unwrap_err().to_string().contains("http is missing"));
    let in_comment = toml(&format!("# not \"host\" and \"state_dir\"{GOOD}")).resolve().unwrap();
    assert_eq!((in_comment.data.as_path(), in_comment.cluster_record), (Path::new("data"), None));
}

#[test]
fn an_address_may_be_a_url() {
    for url in ["a:1", " a:1/ ", "http://a:1", "HTTP://a:1/api?b#c", "UDP://a:1"] {
        assert_eq!(host_of(url), "a:1", "{url}");
    }
    assert_eq!((without_port("[::1]:80"), port_of("[::1]:80")), ("[::1]", Some(80)));
    for wrong in ["", "a", ":1", "a:65536", "a b:1", "https://a:1", "http://user@a:1"] {
        assert_eq!(port_of(&host_of(wrong)), None, "{wrong}");
    }
    assert!(!is_loopback_host(without_port("example.org@localhost:80")));
}

#[test]
fn nodes_on_the_command_line() {
    let full: NodeAddresses = "1=a:1,b:2,c:3".parse().unwrap();
    assert_eq!((full.id, full.raft.as_str()), (1, "a:1"));
    assert_eq!((full.http.as_deref(), full.line.as_deref()), (Some("b:2"), Some("c:3")));
    for wrong in ["", "1", "x=a:1", "1=", "1=a,b,c,d"] {
        assert!(wrong.parse::<NodeAddresses>().is_err(), "{wrong}");
    }
}

#[test]
fn loopback_has_many_names() {
    for host in ["localhost", "127.0.0.1", "127.9.9.9", "[::1]", "::1"] {
        assert!(is_loopback_host(host), "{host}");
    }
    for host in ["localhost.example", "10.0.0.1", "0.0.0.0", ""] {
        assert!(!is_loopback_host(host), "{host}");
    }
}
