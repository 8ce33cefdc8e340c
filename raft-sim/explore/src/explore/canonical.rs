//! The state of a server as bytes. Two states with equal bytes behave alike, so the search visits only one of them.
//!
//! What never decides anything is left out: see [`Matters`]. Times are relative to the server's clock, in heartbeat intervals. Numbers of
//! writes are relative to the last durable write. Lists of members have no order, so that servers can change places: see `symmetry.rs`.

use serde::ser::{self, Serialize, Serializer};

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
/// A time that is still to come is this number, plus the spans until then.
const LATER: u8 = 128;
/// Times that are so many spans ahead all count as equal: no world has so many timers.
const AHEAD_MAX: u64 = 16;

/// The bytes of the values that were added.
#[derive(Debug, Default)]
pub(super) struct Canonical {
    bytes: Vec<u8>,
    matters: Matters,
    /// The server's clock, and the spans in which it is measured: times that are older than `spans` of them all count as equal.
    now: u64,
    span: u64,
    spans: u64,
    /// The number of the last durable write.
    durable: u64,
    /// The places that the servers have.
    permutation: Permutation,
    /// Where members begin, ascending.
    members: Vec<usize>,
    /// The last value was what a server has heard of one that never restarted: the same as if it had heard nothing.
    is_nothing: bool,
}

impl Canonical {
    pub(super) fn new(
        now: u64,
        span: u64,
        spans: u64,
        permutation: Permutation,
        matters: Matters,
    ) -> Canonical {
        let bytes = Vec::with_capacity(1 << 11);
        Canonical { bytes, matters, now, span, spans, permutation, ..Canonical::default() }
    }

    pub(super) fn add(&mut self, value: &impl Serialize) {
        value.serialize(&mut *self).expect("plain data always serializes");
    }

    pub(super) fn bytes(&self) -> &[u8] {
        &self.bytes
    }

    fn number(&mut self, number: u64) {
        self.bytes.extend_from_slice(&number.to_le_bytes());
    }

    /// Removes the number that was added last.
    fn take_number(&mut self) -> u64 {
        let at = self.bytes.len() - 8;
        let number = self.bytes[at..].try_into().expect("a number has eight bytes");
        self.bytes.truncate(at);
        u64::from_le_bytes(number)
    }

    /// Removes all from there on.
    fn truncate(&mut self, at: usize) {
        self.bytes.truncate(at);
        self.members.truncate(self.members.partition_point(|member| *member < at));
    }

    fn age(&self, time: u64) -> u8 {
        match self.now.checked_sub(time) {
            _ if time == 0 => NEVER,
            None => LATER + (time - self.now).div_ceil(self.span).min(AHEAD_MAX) as u8,
            Some(age) => (age / self.span).min(self.spans) as u8,
        }
    }
}

/// Plain data has no errors.
type Impossible = serde::de::value::Error;

/// The fields of a struct.
pub(super) struct Fields<'a> {
    to: &'a mut Canonical,
    of: &'static str,
}

type Done = Result<(), Impossible>;

impl ser::SerializeStruct for Fields<'_> {
    type Ok = ();
    type Error = Impossible;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Done {
        if !self.to.matters.has(self.of, key) {
            return Ok(());
        }
        value.serialize(&mut *self.to)?;
        if (self.of, key) == ("Durability", "durable") {
            self.to.durable = self.to.take_number();
        } else if (self.of, key) == ("Heard", "boot") && !self.to.matters.promises {
            self.to.is_nothing = self.to.bytes.ends_with(&1_u64.to_le_bytes());
        } else if (self.of, key) == ("Stopwatch", "took") {
            let took = self.to.take_number();
            self.to.number(took / self.to.span);
        } else if key == "election_deadline"
            && let Some(age) = self.to.bytes.last_mut()
        {
            *age = LATER.min(*age); // How far ahead it is, is random.
        }
        Ok(())
    }

    fn end(self) -> Done {
        Ok(())
    }
}

impl ser::SerializeStructVariant for Fields<'_> {
    type Ok = ();
    type Error = Impossible;

    fn serialize_field<T: Serialize + ?Sized>(&mut self, key: &'static str, value: &T) -> Done {
        ser::SerializeStruct::serialize_field(self, key, value)
    }

    fn end(self) -> Done {
        Ok(())
    }
}

/// The items of a list or a map. If they begin with members, they are sorted in the end.
pub(super) struct Items<'a> {
    to: &'a mut Canonical,
    /// Where their number stands.
    at: usize,
    count: u64,
    /// Where the items begin that begin with a member.
    starts: Vec<usize>,
}

impl Items<'_> {
    fn add<T: Serialize + ?Sized>(&mut self, item: &T) -> Done {
        let start = self.to.bytes.len();
        self.to.is_nothing = false;
        item.serialize(&mut *self.to)?;
        if std::mem::take(&mut self.to.is_nothing) {
            self.to.truncate(start);
            return Ok(());
        }
        self.count += 1;
        if self.to.members.binary_search(&start).is_ok() {
            self.starts.push(start);
        }
        Ok(())
    }

    fn finish(self) {
        let Items { to, at, count, starts } = self;
        if let Some(first) = starts.first().copied() {
            let ends = starts.iter().skip(1).copied().chain([to.bytes.len()]);
            let mut items: Vec<Vec<u8>> =
                starts.iter().zip(ends).map(|(start, end)| to.bytes[*start..end].to_vec()).collect();
            items.sort_unstable();
            to.truncate(first);
            to.bytes.extend(items.into_iter().flatten());
        }
        to.bytes[at..at + 8].copy_from_slice(&count.to_le_bytes());
    }
}

impl ser::SerializeSeq for Items<'_> {
    type Ok = ();
    type Error = Impossible;

    fn serialize_element<T: Serialize + ?Sized>(&mut self, value: &T) -> Done {
        self.add(value)
    }

    fn end(self) -> Done {
        self.finish();
        Ok(())
    }
}

impl ser::SerializeMap for Items<'_> {
    type Ok = ();
    type Error = Impossible;

    fn serialize_key<T: Serialize + ?Sized>(&mut self, key: &T) -> Done {
        self.add(key)
    }

    fn serialize_value<T: Serialize + ?Sized>(&mut self, value: &T) -> Done {
        value.serialize(&mut *self.to)
    }

    fn end(self) -> Done {
        self.finish();
        Ok(())
    }
}

/// All else that holds values without names.
macro_rules! items {
    ($($of:ident $item:ident),*) => { $(
        impl ser::$of for &mut Canonical {
            type Ok = ();
            type Error = Impossible;

            fn $item<T: Serialize + ?Sized>(&mut self, value: &T) -> Done {
                value.serialize(&mut **self)
            }

            fn end(self) -> Done {
                Ok(())
            }
        }
    )* };
}

items!(SerializeTuple serialize_element, SerializeTupleStruct serialize_field, SerializeTupleVariant serialize_field);

macro_rules! numbers {
    ($($method:ident $number:ty),*) => { $(
        fn $method(self, value: $number) -> Done {
            self.number(value as u64);
            Ok(())
        }
    )* };
}

impl<'a> Serializer for &'a mut Canonical {
    type Ok = ();
    type Error = Impossible;
    type SerializeSeq = Items<'a>;
    type SerializeTuple = &'a mut Canonical;
    type SerializeTupleStruct = &'a mut Canonical;
    type SerializeTupleVariant = &'a mut Canonical;
    type SerializeMap = Items<'a>;
    type SerializeStruct = Fields<'a>;
    type SerializeStructVariant = Fields<'a>;

    numbers!(serialize_bool bool, serialize_u8 u8, serialize_u16 u16, serialize_u32 u32, serialize_u64 u64, serialize_char char);
    numbers!(serialize_i8 i8, serialize_i16 i16, serialize_i32 i32, serialize_i64 i64);

    fn serialize_f32(self, value: f32) -> Done {
        self.serialize_u32(value.to_bits())
    }

    fn serialize_f64(self, value: f64) -> Done {
        self.serialize_u64(value.to_bits())
    }

    fn serialize_str(self, value: &str) -> Done {
        self.serialize_bytes(value.as_bytes())
    }

    fn serialize_bytes(self, value: &[u8]) -> Done {
        self.number(value.len() as u64);
        self.bytes.extend_from_slice(value);
        Ok(())
    }

    fn serialize_none(self) -> Done {
        self.bytes.push(0);
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Done {
        self.bytes.push(1);
        value.serialize(self)
    }

    fn serialize_unit(self) -> Done {
        Ok(())
    }

    fn serialize_unit_struct(self, _name: &'static str) -> Done {
        Ok(())
    }

    fn serialize_unit_variant(self, _name: &'static str, variant: u32, _: &'static str) -> Done {
        self.serialize_u32(variant)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(self, name: &'static str, value: &T) -> Done {
        value.serialize(&mut *self)?;
        if name == "Instant" {
            let time = self.take_number();
            let age = self.age(time);
            self.bytes.push(age);
        } else if name == "WriteNumber" {
            let number = self.take_number();
            self.number(number.saturating_sub(self.durable));
        } else if name == "NodeId" {
            // The server with number 0 has the identifier 1: see `server::member`. Other identifiers name nobody.
            let id = self.take_number();
            let place = id.checked_sub(1).and_then(|number| self.permutation.get(number as usize));
            self.number(place.map_or(id, |place| u64::from(*place) + 1));
        }
        Ok(())
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        _name: &'static str,
        variant: u32,
        _: &'static str,
        value: &T,
    ) -> Done {
        self.number(variant.into());
        value.serialize(self)
    }

    fn serialize_seq(self, _length: Option<usize>) -> Result<Items<'a>, Impossible> {
        let at = self.bytes.len();
        self.number(0);
        Ok(Items { to: self, at, count: 0, starts: Vec::new() })
    }

    fn serialize_tuple(self, _length: usize) -> Result<Self, Impossible> {
        Ok(self)
    }

    fn serialize_tuple_struct(self, _: &'static str, _length: usize) -> Result<Self, Impossible> {
        Ok(self)
    }

    fn serialize_tuple_variant(
        self,
        _name: &'static str,
        variant: u32,
        _: &'static str,
        _length: usize,
    ) -> Result<Self, Impossible> {
        self.number(variant.into());
        Ok(self)
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Items<'a>, Impossible> {
        self.serialize_seq(length)
    }

    fn serialize_struct(self, of: &'static str, _length: usize) -> Result<Fields<'a>, Impossible> {
        if of == "Member" {
            self.members.push(self.bytes.len());
        }
        Ok(Fields { to: self, of })
    }

    fn serialize_struct_variant(
        self,
        of: &'static str,
        variant: u32,
        _: &'static str,
        _length: usize,
    ) -> Result<Fields<'a>, Impossible> {
        self.number(variant.into());
        Ok(Fields { to: self, of })
    }
}

#[cfg(test)]
mod tests {
    use raft_core::{Heard, Instant, Term};

    use super::*;
    use crate::explore::symmetry::IDENTITY;

    fn bytes(now: u64, matters: Matters, value: &impl Serialize) -> Vec<u8> {
        let mut bytes = Canonical::new(now, 10, 3, IDENTITY, matters);
        bytes.add(value);
        bytes.bytes
    }

    #[test]
    fn times_count_by_their_distance_from_the_clock() {
        let at = |now, time| bytes(now, Matters::default(), &Instant(time));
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
