//! The state machine of these tests.

use raft_core::Index;
use raft_core::replica::StateMachine;
use raft_core::snapshot::{Sink, Source, SourceError, read_value, write_value};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

/// The notes in the order of the log, and padding that makes snapshots long.
#[derive(Clone, Debug, Default)]
pub(super) struct Notebook {
    pub(super) notes: Vec<String>,
    padding_kib: u64,
}

#[derive(Clone, Debug, Serialize, Deserialize)]
pub(super) enum Command {
    /// Adds a note. The response repeats it.
    Note(String),
    /// Makes the state so many KiB longer.
    Pad(u64),
    /// Takes room in the log, and changes nothing.
    Filler(String),
}

impl StateMachine for Notebook {
    type Command = Command;
    type Response = String;
    type Query = ();
    type Answer = Vec<String>;
    type Image = Notebook;

    fn apply(&mut self, _: Index, command: Command) -> String {
        match command {
            Command::Note(note) => {
                self.notes.push(note.clone());
                return note;
            }
            Command::Pad(kib) => self.padding_kib += kib,
            Command::Filler(_) => {}
        }
        String::new()
    }

    fn query(&self, (): ()) -> Vec<String> {
        self.notes.clone()
    }

    fn freeze(&self) -> Notebook {
        self.clone()
    }

    fn write(image: &Notebook, out: &mut dyn Sink) {
        out.write(&image.padding_kib.to_le_bytes());
        (0..image.padding_kib).for_each(|_| out.write(&[1; 1_024]));
        write_value(&image.notes, out);
    }

    fn restore(input: &mut dyn Source) -> Result<Notebook, SourceError> {
        let mut head = [0; 8];
        input.read(&mut head)?;
        let padding_kib = u64::from_le_bytes(head);
        (0..padding_kib).try_for_each(|_| input.read(&mut [0; 1_024]).map(|_| ()))?;
        Ok(Notebook { padding_kib, notes: read_value(input)? })
    }

    fn digest(&self) -> Option<u64> {
        Some(xxh3_64(self.notes.join("\n").as_bytes()) ^ self.padding_kib)
    }
}

pub(super) fn note(text: &str) -> Command {
    Command::Note(text.to_string())
}

pub(super) fn filler(bytes: usize) -> Command {
    Command::Filler("-".repeat(bytes))
}
