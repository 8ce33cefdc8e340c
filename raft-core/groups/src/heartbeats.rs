//! Keeps the heartbeats of many groups from piling up in a slow link.
//!
//! A link loses nothing, so each heartbeat that it cannot carry in time would delay all later votes and answers, for ever longer. But a
//! heartbeat makes the earlier ones of its group needless, and so does its answer. So while the link has not sent the last ones, only the
//! newest of each group waits here.

use alloc::vec::Vec;

use raft_core::Incarnation;
use raft_core::message::{Envelope, Message};

use crate::Map;
use crate::action::GroupId;

/// The messages of which only the newest one matters, each with its receiver. A member and its replacement can be on the same node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Beat {
    Heartbeat(GroupId, Incarnation),
    Answer(GroupId, Incarnation),
}

impl Beat {
    #[allow(clippy::wildcard_enum_match_arm, reason = "each other message must arrive")]
    pub(crate) fn of(envelope: &Envelope) -> Option<Beat> {
        match envelope.message {
            Message::Heartbeat(_) | Message::Quiesce(_) => {
                Some(Beat::Heartbeat(envelope.cluster, envelope.to.incarnation))
            }
            Message::HeartbeatAnswer(_) => Some(Beat::Answer(envelope.cluster, envelope.to.incarnation)),
            _ => None,
        }
    }
}

/// The heartbeats and their answers for one peer.
#[derive(Debug, Default)]
pub(crate) struct Heartbeats {
    /// How many bundles have entered their lane, and the number of the last bundle with one of these messages.
    bundles: u64,
    last_bundle: u64,
    /// The link had not sent that bundle when it was last polled.
    is_holding: bool,
    /// A newer record takes the place of an older one, so no group loses its position.
    held: Map<Beat, Vec<u8>>,
}

impl Heartbeats {
    /// Returns the buffer for the record if it must wait. Otherwise the record goes into the open bundle.
    pub(crate) fn hold(&mut self, beat: Beat) -> Option<&mut Vec<u8>> {
        if !self.is_holding {
            self.note_record();
            return None;
        }
        let record = self.held.entry(beat).or_default();
        record.clear();
        Some(record)
    }

    /// One of these messages goes into the open bundle.
    pub(crate) fn note_record(&mut self) {
        self.last_bundle = self.bundles + 1;
    }

    /// A bundle has entered their lane.
    pub(crate) fn note_bundle(&mut self) {
        self.bundles += 1;
    }

    /// Takes the number of bundles that the link has not sent. Returns the records that may enter it now.
    pub(crate) fn release(&mut self, unsent: usize) -> Option<impl Iterator<Item = Vec<u8>> + use<>> {
        let has_left = self.last_bundle + unsent as u64 <= self.bundles;
        let is_released = has_left && !self.held.is_empty();
        self.is_holding = !has_left || is_released;
        is_released.then(|| core::mem::take(&mut self.held).into_values())
    }

    /// The peer is absent, and must get no late message.
    pub(crate) fn forget(&mut self) {
        self.held = Map::default();
    }
}
