//! The flight recorder. An audited cluster replays all its recordings when it is dropped; these tests cover the rest.

use raft_core::journal::{JournalConfig, OnDamage, Recovery};
use raft_core::message::Message;
use raft_core::replica::erased::{AnyCommand, AnyMachine};
use raft_core::replica::recording::{Ending, Event, FormatError, Reader, Recorder};
use raft_core::replica::{ReplicaAction, ReplicaConfig};
use raft_core::{Boot, Epoch, Instant};

use super::compacting;
use crate::cluster::recordings::{Recordings, head_and_tape, record, replay};
use crate::cluster::{Cluster, Command, Counter, directory, member, voters};

fn recorded() -> Vec<u8> {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    for by in 0..20 {
        cluster.add(leader, by);
        cluster.run(300);
    }
    let files = cluster.hosts.recordings[&leader].lock().unwrap();
    files.iter().max_by_key(|file| file.len()).unwrap().clone()
}

#[test]
fn a_state_that_changes_by_itself_is_found() {
    let mut cluster = Cluster::new(3);
    let leader = cluster.elect();
    cluster.add(leader, 1);
    cluster.run(100);
    cluster.state_mut(leader).sum += 1;
    cluster.add(leader, 1);
    cluster.run(2_000);
    cluster.at(leader).end();
    let files = cluster.hosts.recordings[&leader].lock().unwrap().clone();
    let results: Vec<_> = files.iter().map(|file| replay(file)).collect();
    assert!(results.iter().any(Result::is_err), "{results:?}");
}

/// The burst is longer than a replica admits.
#[test]
fn commands_that_were_not_held_are_not_held_in_a_replay() {
    let (disk, files, now) =
        (directory(member(1), Epoch(0), &voters(1)), Recordings::default(), Instant(1_000_000));
    let journal = JournalConfig { segment_bytes: 4 << 20, ..JournalConfig::default() };
    let recovery = Recovery::start(journal, &disk, OnDamage::Refuse).unwrap();
    let (journal, restored) = recovery.finish();
    let machine = AnyMachine::new(Counter::default());
    let (replica, applier) =
        machine.detach(ReplicaConfig::default(), journal, restored, Instant(0), 1).unwrap();
    let mut recorder = Recorder::new(replica);
    let (head, tape) = head_and_tape(&recorder, files.clone());
    assert!(recorder.record_any(head, tape, &applier));
    recorder.handle_link(now, member(2), Some(1 << 20));
    recorder.tick(now);
    for commands in [0, 30_000] {
        let (before, command) = (recorder.raft().status().last.index, Command::Add(u64::MAX));
        for _ in 0..commands {
            _ = recorder.propose_at_once(now, None, &AnyCommand::new::<Counter>(command.clone()));
        }
        assert_eq!(recorder.raft().status().last.index.0, before.0 + commands);
        while let Some(action) = recorder.poll_action() {
            if let ReplicaAction::Disk(_) = action {
                recorder.handle_batch_done(now);
            }
        }
    }
    recorder.end();
    assert!(replay(&files.lock().unwrap()[0]).unwrap().rounds > 1);
}

#[test]
fn a_recording_that_is_cut_anywhere_is_read_up_to_its_last_whole_part() {
    let file = recorded();
    let whole = replay(&file).expect("it is the same node").rounds;
    let mut most = 0;
    for length in (0..file.len()).step_by(97).chain([file.len()]) {
        let Ok(mut reader) = Reader::open(&file[..length]) else { continue };
        let Ok(mut player) = reader.player::<Counter>() else { continue };
        let mut rounds = 0;
        while let Some(told) = reader.next_event::<Counter>().expect("its parts are whole") {
            rounds += u64::from(matches!(told.event, Event::Polled { .. }));
            let _ = player.tell(told.now, told.event, told.restored);
            while player.poll_action().is_some() {}
        }
        assert!(rounds >= most && matches!(reader.ending(), Some(Ending::Cut | Ending::Whole)));
        most = rounds;
    }
    assert_eq!(most, whole);
}

#[test]
fn a_damaged_byte_is_found_wherever_it_is() {
    let file = recorded();
    for at in (0..file.len()).step_by(61) {
        let mut damaged = file.clone();
        damaged[at] ^= 0x20;
        let Ok(mut reader) = Reader::open(&damaged) else { continue };
        if reader.player::<Counter>().is_err() {
            continue;
        }
        while reader.next_event::<Counter>().expect("what has a checksum can be read").is_some() {}
        // A damaged length may reach beyond the end.
        assert!(matches!(reader.ending(), Some(Ending::Damaged(_) | Ending::Cut)), "byte {at}");
    }
}

#[test]
fn other_files_are_refused_with_the_reason() {
    let file = recorded();
    assert_eq!(Reader::open(b"").unwrap_err(), FormatError::Empty);
    assert_eq!(Reader::open(b"seed = 5").unwrap_err(), FormatError::Foreign);
    assert_eq!(Reader::open(b"a text that is longer than the head").unwrap_err(), FormatError::Foreign);
    assert_eq!(Reader::open(&file[..9]).unwrap_err(), FormatError::NoImage(Ending::Cut));
    let mut newer = file.clone();
    newer[8] = 9;
    let mut reader = Reader::open(&newer).expect("the head is the same in all formats");
    let error = reader.player::<Counter>().map(|_| ()).unwrap_err().to_string();
    assert!(error.contains("format 9") && error.contains("recorded it, build"), "{error}");
    assert!(reader.next_event::<Counter>().is_err());
    assert_eq!(Reader::open(&newer[..20]).unwrap_err(), FormatError::Format(9));
    let reader = Reader::open(&file).expect("it is whole");
    assert_eq!((reader.head().program.as_str(), reader.head().boot), ("test", Boot(1)));
    assert!([1, 2, 3].map(member).contains(&reader.head().member));
}

#[test]
fn a_recording_that_is_asked_for_while_a_snapshot_comes_in_begins_after_it() {
    for mut cluster in [compacting(), compacting().detached()] {
        let leader = cluster.elect();
        let away = cluster.follower(leader);
        cluster.network.isolated = vec![away];
        cluster.run_for(cluster.config.raft.election_timeout);
        for _ in 0..200 {
            cluster.add(leader, 1);
            cluster.run(1);
        }
        cluster.network.isolated.clear();
        cluster.network.drops = |it| matches!(&it.message, Message::SnapshotChunk(chunk) if chunk.offset > 0);
        cluster.run(2_000);
        let (files, node) = (Recordings::default(), cluster.process(away));
        record(&mut node.replica, node.applier.as_ref(), files.clone());
        cluster.run(200);
        assert!(files.lock().unwrap().is_empty(), "there is no image yet");
        cluster.network.drops = |_| false;
        cluster.run(5_000);
        cluster.assert_converged();
        cluster.at(away).end();
        assert!(files.lock().unwrap().iter().map(|file| replay(file).unwrap().rounds).sum::<u64>() > 0);
    }
}
