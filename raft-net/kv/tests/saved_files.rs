//! Files as people save them give the result of the clean file, or a message that names the cause.

use std::fs;
use std::process::Command;

use crate::support::cluster::{Cluster, PROGRAM, TOKEN, eventually, refused, said};

fn utf_16(text: &str, bytes: fn(u16) -> [u8; 2]) -> Vec<u8> {
    text.encode_utf16().flat_map(bytes).collect()
}

const FORMS: [fn(&str) -> Vec<u8>; 5] = [
    |text| format!("\u{feff}{text}").into_bytes(),
    |text| format!("\n \n{}\n\n", text.replace('\n', "\r\n\r\n")).into_bytes(),
    |text| text.trim_end().into(),
    |text| utf_16(&format!("\u{feff}{}", text.replace('\n', "\r\n")), u16::to_le_bytes),
    |text| utf_16(&format!("\u{feff}{text}"), u16::to_be_bytes),
];

#[test]
fn configurations_tokens_secrets_backups_and_records() {
    let mut cluster = Cluster::init(1);
    let folder = cluster.directory.path().to_owned();
    let at = |name: &str| folder.join(name).display().to_string();
    let [config, secret] =
        ["node-1.toml", "cluster-secret"].map(|name| fs::read_to_string(at(name)).unwrap());
    let node = cluster.address(1).to_string();
    cluster.directory.write("token", "");
    for (number, form) in (1..).zip(FORMS) {
        let save = |name: &str, text: &str| fs::write(at(name), form(text)).map(|()| at(name)).unwrap();
        let token = save("token", &format!("{TOKEN}\n"));
        save("cluster-secret", &secret);
        cluster.launch_with(1, &["--config", &save("NODE.TOML", &config), "--token-file", &token]);
        cluster.wait_ready(1);
        assert_eq!(said(&["incr", "n", "--node", &node, "--token-file", &token]), format!("{number}\n"));

        let (backup, restored, new) = (
            at(&format!("backup-{number}")),
            at(&format!("restored-{number}")),
            at(&format!("new-{number}")),
        );
        said(&["backup", &backup, "--node", &node, "--token-file", &token]);
        assert!(
            said(&["restore", &save("backup", &fs::read_to_string(backup).unwrap()), "--data", &restored])
                .contains("1 keys")
        );
        let members = save("members", &said(&["init", "node", "--id", "1", "--data", &new]));
        let record = save("record", &said(&["init", "record", "--members", &members]));
        said(&["init", "found", "--data", &new, "--record", &record]);
        cluster.kill(1);
    }
    fs::write(at("backup"), [0x1f, 0x8b, 8]).unwrap();
    assert!(refused(&["restore", &at("backup"), "--data", &at("none")]).1.contains("uncompressed"));
    assert!(refused(&["get", "k", "--token-file", "/dev/zero"]).1.contains("which is the limit"));
}

#[test]
fn paths_with_a_tilde_and_addresses_as_urls() {
    let mut cluster = Cluster::unfounded(1);
    let home = cluster.directory.path().join("home");
    let (http, raft) = (cluster.http[0], cluster.raft[0]);
    let text = format!(
        r#"{{"data": "~/data", "http": "HTTP://localhost:{http}/", "raft": " udp://127.0.0.1:{raft}"}}"#
    );
    let mut command = Command::new(PROGRAM);
    command
        .env("HOME", &home)
        .args(["serve", "--config"])
        .arg(cluster.directory.write("settings.txt", &text));
    cluster.launch_command(1, command);
    eventually("it listens", || cluster.try_ask(1, "GET", "/livez"));
    assert!(home.join("data/private-key").exists() && !cluster.directory.path().join("~").exists());

    let empty = cluster.directory.write("empty.toml", "data = \"\"\n");
    let (code, why) = refused(&["serve", "--config", empty.to_str().unwrap()]);
    assert!(code == 2 && why.contains("empty.toml:1: data is empty"), "{why}");
    assert!(
        refused(&["get", "k", "--node", &format!("https://localhost:{http}")])
            .1
            .contains("does not speak TLS")
    );
}
