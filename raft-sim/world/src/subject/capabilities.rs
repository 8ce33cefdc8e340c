//! What a subject can do, and which runs that allows.

use crate::world::MESSAGE_KINDS;

/// The features that a [`Subject`](crate::subject::Subject) supports beyond elections, commands and queries. By default it has
/// none.
///
/// Whatever its capabilities, a process can be killed or paused, and its machine can lose power or be slow. Clocks
/// drift and jump ahead. Disks stall, fail or fill up. Links are cut, and they lose, delay and duplicate datagrams, and
/// deliver old ones again.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Capabilities {
    pub(crate) changes_members: bool,
    pub(crate) transfers: bool,
    pub(crate) snapshots: bool,
    pub(crate) fetches_snapshots: bool,
    pub(crate) checks_datagrams: bool,
    pub(crate) messages: Vec<&'static str>,
}

impl Capabilities {
    /// Declares that the process handles [`Request::Members`](crate::subject::Request::Members), and reports the facts `Role`
    /// and `Members`. Some runs then have spare nodes, which are not members at first.
    #[must_use]
    pub fn changes_members(self) -> Capabilities {
        Capabilities { changes_members: true, ..self }
    }

    /// Declares that the process handles [`Request::Transfer`](crate::subject::Request::Transfer), and reports the fact `Role`.
    #[must_use]
    pub fn transfers(self) -> Capabilities {
        Capabilities { transfers: true, ..self }
    }

    /// Declares that the process handles [`Request::Snapshot`](crate::subject::Request::Snapshot).
    #[must_use]
    pub fn snapshots(self) -> Capabilities {
        Capabilities { snapshots: true, ..self }
    }

    /// Declares that the process handles [`Request::FetchSnapshot`](crate::subject::Request::FetchSnapshot).
    #[must_use]
    pub fn fetches_snapshots(self) -> Capabilities {
        Capabilities { fetches_snapshots: true, ..self }
    }

    /// Declares that the process drops datagrams that have a flipped bit or are meant for another node. Some runs then
    /// deliver such datagrams.
    #[must_use]
    pub fn checks_datagrams(self) -> Capabilities {
        Capabilities { checks_datagrams: true, ..self }
    }

    /// Declares the names of the kinds of message that the process passes to [`Io::send`](crate::subject::Io::send). Some faults
    /// then drop or delay only one kind of message.
    ///
    /// # Panics
    /// If there are more than 27 names.
    #[must_use]
    pub fn messages(self, names: &[&'static str]) -> Capabilities {
        assert!(
            names.len() <= MESSAGE_KINDS,
            "at most {MESSAGE_KINDS} kinds of message, not {}",
            names.len()
        );
        Capabilities { messages: names.to_vec(), ..self }
    }

    /// The number of a kind of message, for faults.
    pub(crate) fn kind_of(&self, name: &str) -> usize {
        self.messages.iter().position(|known| *known == name).unwrap_or(0)
    }
}
