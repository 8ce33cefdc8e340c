//! A host keeps flight recordings as raft-net does: the erased replica writes them, and one with the types of the state machine replays them.

use std::sync::{Arc, Mutex};

use raft_core::replica::Plain;
use raft_core::replica::erased::{AnyApplier, Erased};
use raft_core::replica::recording::{Ending, FormatError, Head, Recorder, Tape};
use raft_sim_oracles::failure::FailureKind;
use raft_sim_oracles::recording::{Replay, replay};
use xxhash_rust::xxh3::xxh3_64;

use super::host::Cluster;
use super::ledger::Ledger;
use super::rules::{Verdict, broken};
use crate::dice::Dice;
use crate::machine::Written;

/// The bytes before the first frame, and before the body of each: see [`raft_core::replica::recording`].
const PREFIX: usize = 12;

/// The files that a recorder has written, the oldest first. No other thread has them, but a tape must be `Send`.
pub(super) type Recordings = Arc<Mutex<Vec<Vec<u8>>>>;

/// None for a state on disk, and while the applier has a work.
pub(super) fn begin(replica: &mut Recorder<Erased>, applier: &AnyApplier) -> Option<Recordings> {
    let (member, boot) = (replica.raft().identity().member, replica.raft().boot());
    let (program, version, build, number, clock_began_us) = Default::default();
    let (head, recordings) =
        (Head { program, version, build, member, boot, number, clock_began_us }, Recordings::default());
    let files = Arc::clone(&recordings);
    let tape: Tape<_> = Box::new(move |part| {
        let mut files = files.lock().expect("no other thread has them");
        let mut file = Written(files.pop_if(|_| !part.is_start()).unwrap_or_default());
        part.write(&mut file);
        files.push(file.0);
        true
    });
    replica.record_any(head, tape, applier).then_some(recordings)
}

impl Cluster<'_> {
    /// Ends the recording of a process. Each file must replay, and lead to the beginning of the next one.
    pub(super) fn replay_recordings(&mut self, node: usize) -> Verdict {
        let Some(process) = self.nodes.get_mut(node).and_then(|it| it.process.as_mut()) else {
            return Ok(());
        };
        let Some(recordings) = process.recordings.take() else { return Ok(()) };
        process.node.replica_mut().end();
        let mut before: Option<Replay> = None;
        for file in recordings.lock().expect("no other thread has them").iter() {
            self.world.log.counts.hit("recordings replayed in walks");
            let mut played = match replay::<Plain<Ledger>>(file, None) {
                Ok(played) => played,
                Err(error) => {
                    return broken("recording", node, &format!("can't read its recording: {error}"));
                }
            };
            before.iter().for_each(|before| played.check_follows(before));
            match &played.failure {
                Some(failure) if process.was_damaged && failure.kind == FailureKind::Nondeterminism => break,
                None if played.ending == Some(Ending::Whole) => before = Some(played),
                Some(_) | None => {
                    return broken("recording", node, &format!("can't replay its recording: {played}"));
                }
            }
            let is_spoiled = self.world.dice.one_in(4) && !process.was_damaged;
            self.world
                .log
                .counts
                .sometimes("flight recordings that were cut or had a flipped bit", is_spoiled);
            if is_spoiled && !notices_damage(file, &mut self.world.dice) {
                return broken("recording", node, "does not notice that its recording is damaged");
            }
            if self.world.dice.one_in(4) {
                let error =
                    replay::<Plain<Ledger>>(&of_other_version(file, &mut self.world.dice), None).err();
                if error.is_none_or(|error| error.to_string().is_empty()) {
                    return broken("recording", node, "does not refuse a recording of another version");
                }
            }
        }
        Ok(())
    }
}

/// The file is cut off, has a flipped bit, or ends in zeros, as after a power loss. Its intact part must replay, and the rest be reported.
fn notices_damage(file: &[u8], d: &mut Dice) -> bool {
    let (mut file, place, kind) = (file.to_vec(), (d.octaves(14) as usize - 1) % file.len(), d.below(3));
    match kind {
        0 => file.truncate(place),
        1 => file[place] ^= 1,
        _ => file.resize(file.len() + place + 1, 0),
    }
    match replay::<Plain<Ledger>>(&file, None) {
        Err(error @ (FormatError::Empty | FormatError::NoImage(_))) if kind == 0 => {
            !error.to_string().is_empty()
        }
        Err(error) => kind == 1 && !error.to_string().is_empty(),
        // A cut may lie between two frames.
        Ok(played) => played.failure.is_none() && (kind == 0 || played.ending != Some(Ending::Whole)),
    }
}

/// All checksums are right, and one frame has another layout or another kind.
fn of_other_version(file: &[u8], d: &mut Dice) -> Vec<u8> {
    let end_of =
        |start: usize| Some(start + PREFIX + u32::from_le_bytes(*file.get(start..)?.first_chunk()?) as usize);
    let bounds: Vec<usize> = std::iter::successors(Some(PREFIX), |start| end_of(*start)).collect();
    let frame = (d.octaves(6) as usize - 1) % (bounds.len() - 1);
    let (start, end) = (bounds[frame], bounds[frame + 1]);
    let mut body = file[start + PREFIX..end].to_vec();
    match d.below(3) {
        0 if frame > 0 => body[0] = 1,
        1 => body.push(u8::MAX),
        _ => _ = body.pop(),
    }
    let (length, checksum) = ((body.len() as u32).to_le_bytes(), xxh3_64(&body).to_le_bytes());
    let mut other = [&file[..start], &length, &checksum, &body, &file[end..]].concat();
    other[PREFIX - 1] = d.one_in(4).into();
    other
}
