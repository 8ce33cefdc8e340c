//! The state of a server as bytes. Two states with equal bytes behave alike, so the search visits only one of them.
//!
//! What never decides anything is left out: see [`Matters`]. Times are relative to the server's clock, in heartbeat intervals. Numbers of
//! writes are relative to the last durable write. Lists of members have no order, so that servers can change places: see `symmetry.rs`.

use serde::Serialize;
use serde_content::{Data, Number, Serializer, Value};
use xxhash_rust::xxh3::xxh3_128;

use super::server::{HEARTBEAT, INTERVALS};
use super::symmetry::Permutation;

/// Which parts of a server's state can decide something in a world.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Matters {
    /// What the others have promised. A leader tells it to a follower whose log has become shorter.
    pub(super) promises: bool,
    /// How long heartbeats take. A new voter may take that much longer to catch up.
    pub(super) links: bool,
    /// All else that is measured or drawn: messages are sent again, snapshots are pinned, and starts are told apart.
    pub(super) rest: bool,
}

impl Matters {
    /// Whether two states may behave differently because of this field of this struct. A new field of the core counts until it is listed.
    fn has(self, of: &str, field: &str) -> bool {
        match (of, field) {
            // The same for all states of a server.
            ("Node", "config")
            // Copies of entries that the log has too.
            | ("Log", "recent")
            // Only the admission control of a `Replica` reads it.
            | ("Progress", "commit_lag")
            // The random part of timeouts: the search lets every timer end at any moment.
            | ("Node", "jitter")
            | ("Follower", "election_deadline")
            // All other times are relative to the clock.
            | ("Node", "now" | "reading")
            // Counters, and the time of a disk, which takes none.
            | ("Durability", "next" | "completions" | "last_took")
            | ("Unsynced", "completions")
            | ("Loads", "last_number")
            // Only for advice, and to put off a campaign or a proposal.
            | ("Node", "pre_votes" | "usual_deadline")
            | ("PreCandidate", "rivalry")
            | ("Leader", "overtaken" | "timed") => false,
            ("Heard", "term" | "acknowledged" | "voted") | ("Promises", "has_news") => self.promises,
            ("RoundTrip", "heartbeats") => self.links,
            ("Node" | "Heard", "nonce" | "policy")
            | ("RoundTrip", "smoothed" | "variation")
            | ("LocalReads", "answers")
            | ("Sent", "at")
            | ("Progress" | "Transfer", "advanced" | "reported") => self.rest,
            _ => true,
        }
    }
}

/// A time that never was.
const NEVER: u8 = 255;
/// A time that is still to come is this number, plus the heartbeat intervals until then.
const LATER: u8 = 128;
/// Times that are this many intervals ahead all count as equal: no world has so many timers.
const AHEAD_MAX: u64 = 16;

/// The bytes of the values that were added.
#[derive(Debug)]
pub(super) struct Canonical {
    bytes: Vec<u8>,
    matters: Matters,
    /// The server's clock.
    now: u64,
    /// The number of the last durable write.
    durable: u64,
    /// The places that the servers have.
    permutation: Permutation,
}

impl Canonical {
    pub(super) fn new(now: u64, permutation: Permutation, matters: Matters) -> Canonical {
        Canonical { bytes: Vec::new(), matters, now, durable: 0, permutation }
    }

    pub(super) fn add(&mut self, value: &impl Serialize) {
        self.add_value(&Serializer::new().serialize(value).expect("plain data always serializes"));
    }

    pub(super) fn digest(&self) -> u128 {
        xxh3_128(&self.bytes)
    }

    fn add_value(&mut self, value: &Value<'_>) {
        match value {
            Value::Struct(named) => self.add_data(&named.name, &named.data),
            Value::Enum(named) => {
                self.add_plain(&named.variant_index);
                self.add_data(&named.name, &named.data);
            }
            Value::Option(inner) => {
                self.add_plain(&inner.is_some());
                inner.iter().for_each(|inner| self.add_value(inner));
            }
            Value::Tuple(items) => items.iter().for_each(|item| self.add_value(item)),
            Value::Seq(items) => self.add_list(items),
            Value::Map(entries) => {
                self.add_list(&Vec::from_iter(
                    entries.iter().cloned().map(|(key, it)| Value::Tuple(vec![key, it])),
                ));
            }
            Value::Unit
            | Value::Bool(_)
            | Value::Number(_)
            | Value::Char(_)
            | Value::String(_)
            | Value::Bytes(_) => {
                self.add_plain(value);
            }
        }
    }

    /// Adds the content of the struct or enum with this name.
    fn add_data(&mut self, name: &str, data: &Data<'_>) {
        match data {
            Data::Unit => {}
            Data::NewType { value } => match name {
                "Instant" => self.bytes.push(self.age(number_in(value))),
                "WriteNumber" => self.add_plain(&number_in(value).saturating_sub(self.durable)),
                "NodeId" => self.add_plain(&self.permuted(number_in(value))),
                _ => self.add_value(value),
            },
            Data::Tuple { values } => values.iter().for_each(|value| self.add_value(value)),
            Data::Struct { fields } => {
                // The order of the core's fields serves the processor's cache, so other writes may come before the durable one.
                if let Some((_, durability)) = fields.iter().find(|(_, value)| is_named(value, "Durability"))
                {
                    self.durable =
                        number_in(field_in(durability, "durable").expect("it knows its durable write"));
                }
                fields.iter().for_each(|(field, value)| self.add_field(name, field, value))
            }
        }
    }

    fn add_field(&mut self, of: &str, field: &str, value: &Value<'_>) {
        match (of, field) {
            _ if !self.matters.has(of, field) => {}
            ("Stopwatch", "took") => self.add_plain(&(number_in(value) / HEARTBEAT.0)),
            (_, "election_deadline") => {
                self.add_value(value);
                // The last byte is the age of the deadline. It is random how far ahead the deadline is.
                self.bytes.last_mut().into_iter().for_each(|age| *age = LATER.min(*age));
            }
            _ => self.add_value(value),
        }
    }

    /// Adds the items of a list. If they begin with members, their order does not matter.
    fn add_list(&mut self, items: &[Value<'_>]) {
        let (start, mut encoded) = (self.bytes.len(), Vec::new());
        for item in items {
            if self.matters.promises || !is_heard_of_first_boot(item) {
                self.add_value(item);
                encoded.push(self.bytes.split_off(start));
            }
        }
        if items.first().is_some_and(begins_with_member) {
            encoded.sort_unstable();
        }
        self.add_plain(&encoded.len());
        self.bytes.extend(encoded.concat());
    }

    fn add_plain(&mut self, value: &impl Serialize) {
        self.bytes =
            postcard::to_extend(value, std::mem::take(&mut self.bytes)).expect("a Vec takes all bytes");
    }

    /// Times that are an election timeout ago or older all count as equal.
    fn age(&self, time: u64) -> u8 {
        match self.now.checked_sub(time) {
            _ if time == 0 => NEVER,
            None => LATER + (time - self.now).div_ceil(HEARTBEAT.0).min(AHEAD_MAX) as u8,
            Some(age) => (age / HEARTBEAT.0).min(INTERVALS) as u8,
        }
    }

    /// The server with the number 0 has the identifier 1; see `server::member`. An identifier of no server stays as it is.
    fn permuted(&self, id: u64) -> u64 {
        let place = id.checked_sub(1).and_then(|number| self.permutation.get(number as usize));
        place.map_or(id, |place| u64::from(*place) + 1)
    }
}

/// The first field or element of a struct or a tuple.
#[allow(clippy::wildcard_enum_match_arm, reason = "no other value has fields")]
fn first_in<'v>(value: &'v Value<'v>) -> Option<&'v Value<'v>> {
    match value {
        Value::Tuple(items) => items.first(),
        Value::Struct(named) => match &named.data {
            Data::Unit => None,
            Data::NewType { value } => Some(value),
            Data::Tuple { values } => values.first(),
            Data::Struct { fields } => fields.first().map(|(_, value)| value),
        },
        _ => None,
    }
}

fn field_in<'v>(value: &'v Value<'v>, name: &str) -> Option<&'v Value<'v>> {
    let Value::Struct(named) = value else { return None };
    let Data::Struct { fields } = &named.data else { return None };
    fields.iter().find(|(field, _)| field == name).map(|(_, value)| value)
}

/// The number with which a value begins.
fn number_in(value: &Value<'_>) -> u64 {
    if let Value::Number(Number::U64(number)) = value {
        return *number;
    }
    number_in(first_in(value).expect("the type begins with a u64"))
}

fn is_named(value: &Value<'_>, name: &str) -> bool {
    matches!(value, Value::Struct(named) if named.name == name)
}

fn begins_with_member(value: &Value<'_>) -> bool {
    is_named(value, "Member") || first_in(value).is_some_and(begins_with_member)
}

/// Whether this is what a server has heard of a member that never restarted. Unless promises matter, that is the same as having heard
/// nothing. `Heard` begins with the boot number.
fn is_heard_of_first_boot(item: &Value<'_>) -> bool {
    matches!(item, Value::Tuple(pair) if pair.last().is_some_and(|it| is_named(it, "Heard") && number_in(it) == 1))
}

#[cfg(test)]
mod tests {
    use raft_core::{Heard, Instant, Term};

    use super::*;
    use crate::explore::symmetry::IDENTITY;

    fn bytes(now: u64, matters: Matters, value: &impl Serialize) -> Vec<u8> {
        let mut bytes = Canonical::new(now, IDENTITY, matters);
        bytes.add(value);
        bytes.bytes
    }

    #[test]
    fn times_count_by_their_distance_from_the_clock() {
        let tenth = HEARTBEAT.0 / 10;
        let at = |now: u64, time: u64| bytes(now * tenth, Matters::default(), &Instant(time * tenth));
        assert_eq!(at(100, 90), at(500, 490));
        assert_eq!(at(100, 120), at(500, 520));
        assert_ne!(at(100, 110), at(100, 120));
        assert_eq!(at(100, 70), at(100, 10), "both are an election timeout ago");
    }

    #[test]
    fn promises_count_only_where_somebody_is_told_of_them() {
        let heard = |matters, term| bytes(0, matters, &Heard { term: Term(term), ..Heard::default() });
        let (without, with) = (Matters::default(), Matters { promises: true, ..Matters::default() });
        assert_eq!(heard(without, 1), heard(without, 2));
        assert_ne!(heard(with, 1), heard(with, 2));
    }
}
