//! How a member is reached, and the two texts that say it. A key is a word that only the transport understands.

use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::fmt;
use core::net::SocketAddr;

use raft_core::{Incarnation, Member, NodeId};

/// Returns the one spelling of a public key, or why the word is none.
pub type ReadKey = fn(&str) -> Result<String, String>;

/// The address of a member in a configuration.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Contact {
    /// Its public key.
    pub key: String,
    /// Where it listens.
    pub address: SocketAddr,
    /// What its program tells about it.
    pub note: String,
}

/// A member that the transport exchanges payloads with.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Peer {
    /// Who it is.
    pub member: Member,
    /// Its public key.
    pub key: String,
    /// Where it listens.
    pub address: SocketAddr,
}

/// A member as a founding record or another member names it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    /// Who it is.
    pub member: Member,
    /// Its public key.
    pub key: String,
    /// Where it listens, if the record knows.
    pub address: Option<SocketAddr>,
}

impl fmt::Display for Contact {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let space = if self.note.is_empty() { "" } else { " " };
        write!(f, "{} {}{space}{}", self.key, self.address, self.note)
    }
}

impl Contact {
    /// Reads the text of a contact.
    ///
    /// # Errors
    /// What is wrong with it.
    pub fn read(text: &str, read_key: ReadKey) -> Result<Contact, String> {
        let mut words = text.splitn(3, ' ');
        let (key, address) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
        let key = read_key(key).map_err(|error| format!("{text:?}: {error}"))?;
        let address = address.parse().map_err(|_| format!("{text:?}: not \"KEY IP:PORT[ NOTE]\""))?;
        Ok(Contact { key, address, note: words.next().unwrap_or_default().to_owned() })
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Member { id, incarnation } = self.member;
        write!(f, "member {} incarnation {:016x} key {}", id.0, incarnation.0, self.key)?;
        self.address.map_or(Ok(()), |address| write!(f, " address {address}"))
    }
}

impl Record {
    /// Reads the line of a record.
    #[must_use]
    pub fn read(line: &str, read_key: ReadKey) -> Option<Record> {
        let words: Vec<&str> = line.split(' ').collect();
        let ["member", id, "incarnation", incarnation, "key", key, ref rest @ ..] = words[..] else {
            return None;
        };
        let address = match rest {
            [] => None,
            ["address", address] => Some(address.parse().ok()?),
            _ => return None,
        };
        let number = u64::from_str_radix(incarnation, 16).ok();
        let incarnation = Incarnation(number.filter(|number| format!("{number:016x}") == incarnation)?);
        let member = Member { id: NodeId(id.parse().ok()?), incarnation };
        Some(Record { member, key: read_key(key).ok()?, address })
    }
}
