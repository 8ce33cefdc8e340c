//! Values in early version 1: a configuration has neither epoch nor feature level. Both are read as 0.

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use bytes::Bytes;
use serde::Deserialize;

use crate::entry::{Entry, Payload};
use crate::journal::record::Record;
use crate::membership::{Configuration, MemberSet};
use crate::snapshot::{Discard, SnapshotMeta};
use crate::types::{Epoch, FeatureLevel, Index, LogId, Member, Term};

#[derive(Deserialize)]
pub(super) struct EarlyConfiguration {
    voters: MemberSet,
    outgoing: MemberSet,
    learners: MemberSet,
    addresses: BTreeMap<Member, String>,
}

#[derive(Deserialize)]
pub(super) struct EarlySnapshot {
    last: LogId,
    configuration: EarlyConfiguration,
    length: u64,
    digest: u64,
}

#[derive(Deserialize)]
pub(super) enum EarlyRecord {
    Truncate { from: Index },
    Append { entries: Vec<(Term, Index, EarlyPayload)> },
    Seal,
    Install { file: u64, snapshot: EarlySnapshot },
    Discard { file: u64, snapshot: EarlySnapshot, through: LogId },
}

/// The members of a cluster could not change, so no log has a configuration.
#[derive(Deserialize)]
pub(super) enum EarlyPayload {
    Noop,
    Command(Bytes),
}

impl From<EarlyConfiguration> for Configuration {
    fn from(early: EarlyConfiguration) -> Configuration {
        let EarlyConfiguration { voters, outgoing, learners, addresses } = early;
        let (epoch, feature_level) = (Epoch(0), FeatureLevel(0));
        Configuration { voters, outgoing, learners, addresses, epoch, feature_level }
    }
}

impl From<EarlySnapshot> for SnapshotMeta {
    fn from(EarlySnapshot { last, configuration, length, digest }: EarlySnapshot) -> SnapshotMeta {
        SnapshotMeta { last, configuration: configuration.into(), length, digest }
    }
}

impl From<EarlyRecord> for Record {
    fn from(early: EarlyRecord) -> Record {
        let entry = |(term, index, payload)| match payload {
            EarlyPayload::Noop => Entry { term, index, payload: Payload::Noop },
            EarlyPayload::Command(command) => Entry { term, index, payload: Payload::Command(command) },
        };
        match early {
            EarlyRecord::Truncate { from } => Record::Truncate { from },
            EarlyRecord::Append { entries } => {
                Record::Append { entries: entries.into_iter().map(entry).collect() }
            }
            EarlyRecord::Seal => Record::Seal,
            EarlyRecord::Install { file, snapshot } => {
                Record::Install { file, snapshot: Box::new(snapshot.into()) }
            }
            EarlyRecord::Discard { file, snapshot, through } => {
                Record::Discard { file, discard: Box::new(Discard { snapshot: snapshot.into(), through }) }
            }
        }
    }
}
