//! The text files beside the journal: the members and their keys. They are readable, and each ends with a checksum.

use std::collections::BTreeSet;
use std::fmt;
use std::net::SocketAddr;
use std::str::FromStr;

use raft_core::{ClusterId, Epoch, FeatureLevel, Incarnation, Member, NodeId};
use xxhash_rust::xxh3::xxh3_64;

use crate::contact::{key_of, read_key};
use crate::secure::{PrivateKey, PublicKey};

/// The most members of a founding record.
const MEMBERS_MAX: usize = 64;

const KEY_TITLE: &str = "raft-net private key, version 1";
const MEMBERS_TITLE: &str = "raft-net members, version 1";

/// A member's public identity, key and address. It converts to and from one line of text.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberRecord {
    /// The node id, and the incarnation of the member's data directory.
    pub member: Member,
    /// Its public key.
    pub public: PublicKey,
    /// The member's address. If this is `None`, each node takes the address from its own settings.
    pub address: Option<SocketAddr>,
}

/// The members of a cluster at the time when a data directory was created.
///
/// All initial members of a cluster get the same record. A member that joins later gets a record that lists itself and
/// the members at that time. The record is stored as text in the directory's file `members`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundingRecord {
    /// The cluster.
    pub cluster: ClusterId,
    /// Its epoch.
    pub epoch: Epoch,
    /// The feature level at which the cluster was created, or, in the record of a member that joined, its level at that time.
    pub feature_level: FeatureLevel,
    /// The members. In the record of a new cluster, all of them are voters.
    pub members: Vec<MemberRecord>,
}

impl FoundingRecord {
    /// Creates the record of a new cluster with these members and a random cluster id.
    ///
    /// # Errors
    /// Fails if the operating system cannot supply random numbers, if the list is empty or too long, or if two members
    /// have the same id or key.
    pub fn new(members: Vec<MemberRecord>) -> Result<FoundingRecord, String> {
        let cluster = ClusterId(getrandom::u64().map_err(|error| error.to_string())?);
        let record =
            FoundingRecord { cluster, epoch: Epoch(0), feature_level: FeatureLevel::LATEST, members };
        record.check().map(|()| record)
    }

    /// Whether it lists this member with this key.
    pub(super) fn lists(&self, member: Member, public: PublicKey) -> bool {
        self.members.iter().any(|record| (record.member, record.public) == (member, public))
    }

    pub(super) fn check(&self) -> Result<(), String> {
        let distinct = |count: usize| count == self.members.len();
        let ids: BTreeSet<_> = self.members.iter().map(|record| record.member.id).collect();
        let keys: BTreeSet<_> = self.members.iter().map(|record| record.public.to_string()).collect();
        if self.members.is_empty() || self.members.len() > MEMBERS_MAX {
            return Err(format!("it must list 1 to {MEMBERS_MAX} members"));
        }
        if !distinct(ids.len()) {
            return Err(String::from("two members have one number; give each node its own"));
        }
        if !distinct(keys.len()) {
            return Err(String::from("two members have one key; initialise each directory, copy none"));
        }
        Ok(())
    }
}

impl fmt::Display for MemberRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.for_node().fmt(f)
    }
}

impl FromStr for MemberRecord {
    type Err = String;

    fn from_str(line: &str) -> Result<MemberRecord, String> {
        let wrong = || format!("not \"member NUMBER incarnation HEX key KEY[ address IP:PORT]\": {line:?}");
        raft_node::Record::read(line, read_key).map(MemberRecord::of_node).ok_or_else(wrong)
    }
}

impl MemberRecord {
    pub(crate) fn for_node(&self) -> raft_node::Record {
        raft_node::Record { member: self.member, key: self.public.to_string(), address: self.address }
    }

    pub(crate) fn of_node(raft_node::Record { member, key, address }: raft_node::Record) -> MemberRecord {
        MemberRecord { member, public: key_of(&key), address }
    }
}

impl fmt::Display for FoundingRecord {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (cluster, epoch, level) = (self.cluster.0, self.epoch.0, self.feature_level.0);
        let mut text =
            format!("{MEMBERS_TITLE}\ncluster {cluster:016x} epoch {epoch} feature-level {level}\n");
        for record in &self.members {
            text.push_str(&format!("{record}\n"));
        }
        f.write_str(&close(text))
    }
}

impl FromStr for FoundingRecord {
    type Err = String;

    fn from_str(text: &str) -> Result<FoundingRecord, String> {
        let mut lines = body(text, MEMBERS_TITLE)?;
        let line = lines.next().unwrap_or_default();
        let wrong = || format!("not \"cluster HEX epoch NUMBER feature-level NUMBER\": {line:?}");
        let words: Vec<&str> = line.split(' ').collect();
        let (cluster, epoch, level) = match words[..] {
            ["cluster", cluster, "epoch", epoch, "feature-level", level] => (cluster, epoch, level),
            ["cluster", cluster, "epoch", epoch] => (cluster, epoch, "0"), // Early version 1.
            _ => return Err(wrong()),
        };
        let cluster = ClusterId(hex(cluster).ok_or_else(wrong)?);
        let epoch = Epoch(epoch.parse().map_err(|_| wrong())?);
        let feature_level = FeatureLevel(level.parse().map_err(|_| wrong())?);
        let members = lines.map(str::parse).collect::<Result<_, _>>()?;
        let record = FoundingRecord { cluster, epoch, feature_level, members };
        record.check().map(|()| record)
    }
}

/// Whether the text of a founding record is of early version 1, which has no feature level.
pub(super) fn is_early(text: &str) -> bool {
    text.lines().nth(1).is_some_and(|line| !line.contains(" feature-level "))
}

/// The version in the title of a file, if this build does not know it.
pub(super) fn unknown_version(text: &str) -> Option<u32> {
    let (name, version) = text.lines().next()?.rsplit_once(", version ")?;
    version.parse().ok().filter(|version| name.starts_with("raft-net ") && *version != 1)
}

/// Whether a file ends with the checksum of its text.
pub(super) fn is_intact(text: &str) -> bool {
    text.rfind("checksum ").is_some_and(|at| text[at..] == checksum_line(&text[..at]))
}

fn checksum_line(content: &str) -> String {
    format!("checksum {:016x}\n", xxh3_64(content.as_bytes()))
}

/// Reads a random number: exactly 16 hexadecimal digits.
fn hex(text: &str) -> Option<u64> {
    let is_plain = text.len() == 16 && text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
    u64::from_str_radix(text, 16).ok().filter(|_| is_plain)
}

pub(super) fn private_key_text(member: Member, key: &PrivateKey) -> String {
    let Member { id, incarnation } = member;
    let secret = key.to_text();
    close(format!(
        "{KEY_TITLE}\nmember {} incarnation {:016x} private-key {}\n",
        id.0, incarnation.0, *secret
    ))
}

pub(super) fn parse_private_key(text: &str) -> Result<(Member, PrivateKey), String> {
    let mut lines = body(text, KEY_TITLE)?;
    // The error must not repeat any part of the line, since the line contains the key.
    let wrong = || String::from("not \"member NUMBER incarnation HEX private-key KEY\"");
    let words: Vec<&str> = lines.next().unwrap_or_default().split(' ').collect();
    let ["member", id, "incarnation", incarnation, "private-key", key] = words[..] else {
        return Err(wrong());
    };
    let id = NodeId(id.parse().map_err(|_| wrong())?);
    let incarnation = Incarnation(hex(incarnation).ok_or_else(wrong)?);
    let key = key.parse().map_err(|_| wrong())?;
    Ok((Member { id, incarnation }, key))
}

fn close(text: String) -> String {
    let checksum = checksum_line(&text);
    text + &checksum
}

/// The lines between the title and the checksum.
fn body<'a>(text: &'a str, title: &str) -> Result<impl Iterator<Item = &'a str>, String> {
    let found = text.lines().next().unwrap_or_default();
    if found != title {
        return Err(format!("the first line is {found:?}, not {title:?}: damaged, or of another version"));
    }
    let at = text.rfind("checksum ").ok_or("the file is cut short: its last line is no checksum")?;
    let (content, last) = text.split_at(at);
    if last != checksum_line(content) {
        return Err(String::from("the checksum does not match: the file is damaged, or was edited"));
    }
    Ok(content.lines().skip(1))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record() -> FoundingRecord {
        let member = |id| MemberRecord {
            member: Member { id: NodeId(id), incarnation: Incarnation(id * 1_000) },
            public: PrivateKey::generate().unwrap().public(),
            address: (id == 2).then(|| SocketAddr::from(([10, 0, 0, 2], 7_002))),
        };
        let (epoch, feature_level) = (Epoch(0), FeatureLevel::LATEST);
        FoundingRecord { cluster: ClusterId(7), epoch, feature_level, members: vec![member(1), member(2)] }
    }

    #[test]
    fn a_record_is_read_as_it_was_written() {
        let record = record();
        assert_eq!(record.to_string().parse(), Ok(record.clone()));
        for member in &record.members {
            assert_eq!(member.to_string().parse(), Ok(member.clone()));
        }
    }

    #[test]
    fn any_change_of_a_byte_and_any_shorter_text_is_an_error() {
        let text = record().to_string();
        for at in 0..text.len() {
            let mut bytes = text.clone().into_bytes();
            bytes[at] ^= 1;
            let changed = String::from_utf8(bytes).unwrap();
            assert!(changed.parse::<FoundingRecord>().is_err(), "{changed}");
            assert!(text[..at].parse::<FoundingRecord>().is_err(), "{at}");
        }
    }

    #[test]
    fn members_are_distinct_in_number_and_key() {
        let mut one_number = record();
        one_number.members[1].member.id = NodeId(1);
        assert!(one_number.check().unwrap_err().contains("number"));
        let mut one_key = record();
        one_key.members[1].public = one_key.members[0].public;
        assert!(one_key.check().unwrap_err().contains("key"));
    }
}
