//! The flight recorder of real processes: each node runs again from its recording, whatever happened to it.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::process::Output;

use raft_core::replica::recording::Head;
use raft_net_support::form::short_or_full;
use xxhash_rust::xxh3::xxh3_64;

use crate::support::cluster::{Cluster, eventually, run};

const NODES: usize = 3;

/// Nodes that take a snapshot after every few commands.
fn recorded() -> Cluster {
    let mut cluster = Cluster::init(NODES);
    for id in 1..=NODES {
        let text = fs::read_to_string(cluster.config(id)).unwrap();
        let record = format!("record = \"recording-{id}\"\nrecord_mib = 64\nsnapshot_after_kib = 64\n");
        fs::write(cluster.config(id), record + &text).unwrap();
        cluster.launch(id);
    }
    (1..=NODES).for_each(|id| cluster.wait_ready(id));
    cluster
}

fn recording(cluster: &Cluster, id: usize) -> PathBuf {
    cluster.directory.path().join(format!("recording-{id}"))
}

fn replay(file: &Path) -> (Output, String) {
    let output = run(&["replay", &file.display().to_string()]);
    let text =
        String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    (output, text)
}

fn write(cluster: &Cluster, count: usize, round: usize) {
    let value = "v".repeat(5_000);
    for number in 0..count {
        let text = format!("SET key-{} {round}-{number}-{value}", number % 20);
        let id = 1 + number % NODES;
        eventually("the command is applied", || {
            let answer = cluster.try_ask(id, "GET", "/readyz")?;
            (answer.status == 200 && cluster.command(id, &text).status == 200).then_some(())
        });
    }
}

#[test]
fn long_every_node_runs_again_after_kills_elections_and_snapshots() {
    let mut cluster = recorded();
    let rounds = short_or_full(1, 3);
    for round in 0..rounds {
        write(&cluster, 150, round);
        let leader = cluster.leader();
        cluster.kill(leader);
        // It misses enough to be sent a snapshot.
        let others: Vec<usize> = (1..=NODES).filter(|id| *id != leader).collect();
        for number in 0..60 {
            let id = others[number % others.len()];
            let text = format!("SET away {number}{}", "w".repeat(5_000));
            eventually("two of three serve", || (cluster.command(id, &text).status == 200).then_some(()));
        }
        cluster.launch(leader);
        cluster.wait_ready(leader);
        eventually("somebody hands over", || {
            (cluster.ask(cluster.leader(), "POST", "/step-down", "").status == 200).then_some(())
        });
    }
    // A recording gets a checkpoint once a second, and a node that was killed in each round may not have lived that long.
    std::thread::sleep(std::time::Duration::from_secs(1));
    write(&cluster, NODES, rounds);
    for id in 1..=NODES {
        cluster.terminate(id);
        assert_eq!(cluster.wait_end(id), Some(0), "{}", cluster.log(id));
    }

    let (mut parts, mut restored) = (0, 0);
    for id in 1..=NODES {
        let file = recording(&cluster, id);
        assert_eq!(
            fs::metadata(&file).unwrap().permissions().mode() & 0o777,
            0o600,
            "it has the users' data"
        );
        let (output, text) = replay(&file);
        assert!(output.status.success(), "node {id}: {text}");
        parts += text.matches("no rule is broken").count();
        assert!(text.contains("checkpoints equal"), "{text}");
        let events = run(&["replay", "--text", &file.display().to_string()]);
        restored += String::from_utf8_lossy(&events.stdout).matches(" Restored(").count();
    }
    assert!(parts >= NODES + rounds, "each start has a recording, and each round kills a node: {parts}");
    assert!(restored > 0, "no node restored a snapshot, so this run does not show that it can be replayed");
}

#[test]
fn a_damaged_recording_is_replayed_as_far_as_it_goes_and_other_files_are_refused() {
    let mut cluster = recorded();
    write(&cluster, 30, 0);
    eventually("the recorder has written most of the commands", || {
        (fs::metadata(recording(&cluster, 1)).unwrap().len() > 100_000).then_some(())
    });
    (1..=NODES).for_each(|id| cluster.kill(id));
    let file = recording(&cluster, 1);
    let mut bytes = fs::read(&file).unwrap();

    fs::write(&file, &bytes[..bytes.len() - 5]).unwrap();
    let (output, text) = replay(&file);
    assert!(output.status.success() && text.contains("the process was killed"), "{text}");

    let at = bytes.len() * 9 / 10;
    bytes[at] ^= 1;
    fs::write(&file, &bytes).unwrap();
    let (output, text) = replay(&file);
    assert!(output.status.success() && text.contains("the recording is damaged at byte"), "{text}");

    // The node was killed when its next recording began.
    fs::write(file.with_extension("1"), &bytes[..at]).unwrap();
    fs::write(&file, "").unwrap();
    let (output, text) = replay(&file);
    let is_told = text.contains("nothing to replay") && text.contains("no rule is broken");
    assert!(output.status.success() && is_told, "{text}");
    fs::remove_file(file.with_extension("1")).unwrap();

    for (content, reason) in [("", "it is empty"), ("seed = 5, and some more text", "it is no recording")] {
        fs::write(&file, content).unwrap();
        let (output, text) = replay(&file);
        assert_eq!(output.status.code(), Some(2), "{text}");
        assert!(text.contains(reason), "{text}");
    }
}

#[test]
fn another_file_in_the_way_is_left_alone_and_the_node_runs_without_a_recording() {
    let mut cluster = Cluster::init(1);
    let file = cluster.directory.write("notes", "not a recording");
    let (config, name) = (cluster.config(1).display().to_string(), file.display().to_string());
    cluster.launch_with(1, &["--config", &config, "--record", &name]);
    cluster.wait_ready(1);
    assert_eq!(cluster.command(1, "SET a 1").status, 200);
    eventually("the log tells of it", || cluster.log(1).contains("is in the way").then_some(()));
    assert_eq!(fs::read_to_string(&file).unwrap(), "not a recording");
}

/// A recording with another head. The first frame follows 12 bytes: its length, its checksum, its kind and the head.
fn with_head(file: &[u8], change: impl Fn(&mut Head)) -> Vec<u8> {
    let (mut head, rest) = postcard::take_from_bytes(&file[25..]).unwrap();
    change(&mut head);
    let body = [vec![file[24]], postcard::to_allocvec(&head).unwrap()].concat();
    [&file[..12], &(body.len() as u32).to_le_bytes(), &xxh3_64(&body).to_le_bytes(), &body, rest].concat()
}

#[test]
fn only_the_build_that_recorded_must_reach_the_image_of_the_next_part() {
    let mut cluster = recorded();
    write(&cluster, NODES, 0);
    cluster.terminate(1);
    assert_eq!(cluster.wait_end(1), Some(0), "{}", cluster.log(1));
    let (bytes, file) = (fs::read(recording(&cluster, 1)).unwrap(), cluster.directory.path().join("twice"));
    for is_own in [true, false] {
        // The second part begins where the first one began, and not where it ended.
        let first = with_head(&bytes, |head| head.build ^= u64::from(!is_own));
        fs::write(&file, with_head(&first, |head| head.number += 1)).unwrap();
        fs::write(file.with_extension("1"), first).unwrap();
        let (output, text) = replay(&file);
        assert_eq!(
            (text.contains("leads to another state"), output.status.success()),
            (is_own, !is_own),
            "{text}"
        );
    }
}
