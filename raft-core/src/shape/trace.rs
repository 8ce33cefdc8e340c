//! Finds the shape of a type from its `Deserialize` alone.
//!
//! The trace calls `deserialize` once for each place in the type. A call is led along a path of fields and variants, notes what the type
//! asks for at the end of the path, and then fails. So the trace builds no values, and a type that validates its input is traced like any
//! other. The exception is a tuple, whose earlier elements must be built before the type asks for a later one: see [`Filler`].

use alloc::collections::{BTreeMap, VecDeque};
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::any::type_name;
use core::hash::{Hash, Hasher};

use serde::de::value::{Error, StrDeserializer};
use serde::de::{
    DeserializeOwned, DeserializeSeed, Deserializer, EnumAccess, Error as _, MapAccess, SeqAccess,
    VariantAccess, Visitor,
};
use xxhash_rust::xxh3::Xxh3Default;

use super::filler::Filler;
use super::{Kind, Node, Part, Shape};

/// A search for the earlier elements of a tuple ends after this many attempts.
const ATTEMPTS_MAX: usize = 512;

impl Shape {
    pub(crate) fn of<T: DeserializeOwned>() -> Shape {
        Shape::trace(&|probe| drop(T::deserialize(probe)))
    }

    /// Visits the places breadth first, and each container type once.
    fn trace(deserialize: &dyn Fn(Probe<'_>)) -> Shape {
        let (mut nodes, mut known) = (Vec::<Node>::new(), BTreeMap::new());
        let mut add = |seen: Seen, path: Vec<usize>, nodes: &mut Vec<Node>, pending: &mut VecDeque<_>| {
            let next = nodes.len();
            let number = seen.identity().map_or(next, |identity| *known.entry(identity).or_insert(next));
            if number == next {
                nodes.push(Node { kind: seen.kind, name: seen.name.into(), parts: Vec::new() });
                pending.push_back((number, seen, path));
            }
            number as u32
        };
        let mut pending = VecDeque::new();
        add(follow(deserialize, &[]).seen, Vec::new(), &mut nodes, &mut pending);
        while let Some((number, seen, path)) = pending.pop_front() {
            let mut previous = None;
            for position in 0..seen.parts {
                let path = [&path[..], &[position]].concat();
                let run = follow(deserialize, &path);
                let name = seen.names.get(position).map(|name| String::from(*name));
                let member = run.member.filter(|_| name.is_some());
                let is_alias = member.is_some() && core::mem::replace(&mut previous, member) == member;
                if let Some(part) = nodes[number].parts.last_mut().filter(|_| is_alias) {
                    part.names.extend(name);
                } else {
                    let node = add(run.seen, path, &mut nodes, &mut pending);
                    nodes[number].parts.push(Part { names: name.into_iter().collect(), node });
                }
            }
        }
        Shape { nodes }
    }
}

/// Follows a path. The place at its end stays unknown if no search builds the earlier elements on the way.
fn follow(deserialize: &dyn Fn(Probe<'_>), path: &[usize]) -> Run {
    search(deserialize, path, Filler::default())
        .or_else(|rejection| search(deserialize, path, Filler::wide(&rejection)))
        .unwrap_or_default()
}

/// Tries other fillers until each earlier element has accepted its value. Otherwise returns the last rejection.
fn search(deserialize: &dyn Fn(Probe<'_>), path: &[usize], mut filler: Filler) -> Result<Run, String> {
    let mut attempts = 0;
    loop {
        let mut run = Run { filler, ..Run::default() };
        survive(|| deserialize(Probe { path, run: &mut run }));
        let Some(rejection) = run.rejection.take() else { return Ok(run) };
        attempts += 1;
        filler = run.filler.next().filter(|_| attempts < ATTEMPTS_MAX).ok_or(rejection)?;
    }
}

/// A `Deserialize` that has only ever read what its `Serialize` wrote may panic at a made-up value. That counts as a rejection.
fn survive(deserialize: impl FnOnce()) {
    #[cfg(feature = "std")]
    drop(std::panic::catch_unwind(core::panic::AssertUnwindSafe(deserialize)));
    #[cfg(not(feature = "std"))]
    deserialize();
}

/// One call of `deserialize`.
#[derive(Default)]
struct Run {
    /// What the type has asked for at the end of the path.
    seen: Seen,
    /// The Rust type of the last part that was entered.
    rust_type: Option<&'static str>,
    /// Identifies the last named field or variant on the path. serde lists aliases as further names, and they have equal values here.
    member: Option<u64>,
    filler: Filler,
    /// The message with which an earlier element of a tuple has rejected its value.
    rejection: Option<String>,
}

#[derive(Clone, Copy)]
struct Seen {
    kind: Kind,
    name: &'static str,
    parts: usize,
    names: &'static [&'static str],
    /// The Rust types of the visitor and of its value. None for the content of a variant, whose visitors all have one name.
    visitor: Option<(&'static str, &'static str)>,
}

impl Default for Seen {
    fn default() -> Seen {
        Seen::leaf(Kind::Unknown)
    }
}

impl Seen {
    fn leaf(kind: Kind) -> Seen {
        Seen { kind, name: "", parts: 0, names: &[], visitor: None }
    }

    fn container<'de, V: Visitor<'de>>(kind: Kind, parts: usize) -> Seen {
        Seen { parts, visitor: Some((type_name::<V>(), type_name::<V::Value>())), ..Seen::leaf(kind) }
    }

    /// Places with equal identities share a node.
    fn identity(&self) -> Option<(String, (&'static str, &'static str))> {
        let types = if self.parts == 0 { Some(("", "")) } else { self.visitor };
        Some((alloc::format!("{:?} {} {:?}", self.kind, self.name, self.names), types?))
    }
}

fn done() -> Error {
    Error::custom("")
}

/// The deserializer at one place, with the rest of the path.
struct Probe<'a> {
    path: &'a [usize],
    run: &'a mut Run,
}

/// Leads a container to its part at `position`.
struct Inside<'a> {
    position: usize,
    names: &'static [&'static str],
    part: Probe<'a>,
}

impl<'a> Probe<'a> {
    /// Goes into the next part of the path. At the end of the path, notes the container and fails.
    fn enter(self, seen: Seen) -> Result<Inside<'a>, Error> {
        let Some((&position, path)) = self.path.split_first() else { return self.end(seen) };
        self.run.member = None;
        Ok(Inside { position, names: seen.names, part: Probe { path, run: self.run } })
    }

    fn end<T>(self, seen: Seen) -> Result<T, Error> {
        self.run.seen = seen;
        Err(done())
    }

    fn read<'de, S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.run.rust_type = Some(type_name::<S::Value>());
        seed.deserialize(Probe { path: self.path, run: self.run })
    }

    fn self_describing<T>(self) -> Result<T, Error> {
        let rust_type = self.run.rust_type.unwrap_or(type_name::<T>());
        // serde's private types stand for an attribute, and would mean nothing to a user.
        let name = if rust_type.contains("::__") || rust_type.contains("::private::") {
            "#[serde(..)]"
        } else {
            rust_type
        };
        self.end(Seen { name, ..Seen::leaf(Kind::SelfDescribing) })
    }
}

impl Inside<'_> {
    fn select<'de, S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let member = seed.deserialize(StrDeserializer::<Error>::new(self.names[self.position]))?;
        // Only a derived implementation has aliases, and its key is an enum with a variant for each member.
        self.part.run.member = type_name::<S::Value>().ends_with("__Field").then(|| {
            let mut hasher = Xxh3Default::new();
            core::mem::discriminant(&member).hash(&mut hasher);
            hasher.finish()
        });
        Ok(member)
    }
}

macro_rules! leaves {
    ($($kind:ident: $($method:ident)*;)*) => {$($(
        fn $method<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
            self.end(Seen::leaf(Kind::$kind))
        }
    )*)*};
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Error;

    leaves! {
        Bool: deserialize_bool;
        U8: deserialize_u8;
        I8: deserialize_i8;
        Unsigned: deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128;
        Signed: deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128;
        F32: deserialize_f32;
        F64: deserialize_f64;
        Text: deserialize_char deserialize_str deserialize_string;
        Bytes: deserialize_bytes deserialize_byte_buf;
        Fields: deserialize_unit;
    }

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        self.self_describing()
    }

    fn deserialize_identifier<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        self.self_describing()
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        self.self_describing()
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self.enter(Seen::container::<V>(Kind::Option, 1))?.part)
    }

    fn deserialize_unit_struct<V: Visitor<'de>>(self, _: &'static str, _: V) -> Result<V::Value, Error> {
        self.end(Seen::leaf(Kind::Fields))
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.enter(Seen::container::<V>(Kind::Sequence, 1))?)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        let seen = if type_name::<V::Value>().starts_with('[') {
            Seen::container::<V>(Kind::Array(length as u32), length.min(1))
        } else {
            Seen::container::<V>(Kind::Fields, length)
        };
        visitor.visit_seq(self.enter(seen)?)
    }

    fn deserialize_tuple_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        length: usize,
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_seq(self.enter(Seen { name, ..Seen::container::<V>(Kind::Fields, length) })?)
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_map(self.enter(Seen::container::<V>(Kind::Map, 2))?)
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        name: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_map(self.enter(Seen {
            name,
            names,
            ..Seen::container::<V>(Kind::Fields, names.len())
        })?)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        name: &'static str,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_enum(self.enter(Seen {
            name,
            names,
            ..Seen::container::<V>(Kind::Enum, names.len())
        })?)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

impl<'de> SeqAccess<'de> for Inside<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let Some(position) = self.position.checked_sub(1) else {
            return self.part.read(seed).and(Err(done()));
        };
        self.position = position;
        self.part.run.rejection = Some(String::new()); // It stays set after a panic.
        let element = seed.deserialize(&mut self.part.run.filler);
        self.part.run.rejection = element.as_ref().err().map(Error::to_string);
        element.map(Some)
    }
}

/// A struct is offered the name of one field. The parts of a map are its key and its value.
impl<'de> MapAccess<'de> for Inside<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        if self.names.is_empty() { self.next_element_seed(seed) } else { self.select(seed).map(Some) }
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        self.part.read(seed).and(Err(done()))
    }

    /// This form needs no key to reach the value.
    fn next_entry_seed<K: DeserializeSeed<'de>, V: DeserializeSeed<'de>>(
        &mut self,
        key: K,
        value: V,
    ) -> Result<Option<(K::Value, V::Value)>, Error> {
        if self.position == 0 {
            self.part.read(key).and(Err(done()))
        } else {
            self.part.read(value).and(Err(done()))
        }
    }
}

impl<'de, 'a> EnumAccess<'de> for Inside<'a> {
    type Error = Error;
    type Variant = Probe<'a>;

    fn variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Result<(S::Value, Probe<'a>), Error> {
        Ok((self.select(seed)?, self.part))
    }
}

impl<'de> VariantAccess<'de> for Probe<'_> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        self.end(Seen::leaf(Kind::Fields))
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(mut self, seed: S) -> Result<S::Value, Error> {
        self.read(seed)
    }

    fn tuple_variant<V: Visitor<'de>>(self, parts: usize, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(self.enter(Seen { parts, ..Seen::leaf(Kind::Fields) })?)
    }

    fn struct_variant<V: Visitor<'de>>(
        self,
        names: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Error> {
        visitor.visit_map(self.enter(Seen { parts: names.len(), names, ..Seen::leaf(Kind::Fields) })?)
    }
}
