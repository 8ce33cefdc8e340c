//! The shapes of a user's serde types.
//!
//! postcard stores neither names nor type tags, so bytes mean only what the reading type makes of them. A *shape* is what a type asks
//! of its deserializer: its fields and variants in order, down to numbers and text. It is stored with the data, so that a program can
//! tell whether it would misread what another program wrote.

mod filler;
mod trace;
mod written;

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

pub(crate) use self::written::check_written;

/// The layout of one type, as a graph, because a type may contain itself. The first node is the type.
///
/// A stored shape is not trusted: a part may refer to a node that does not exist.
#[doc(hidden)]
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shape {
    nodes: Vec<Node>,
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Node {
    kind: Kind,
    /// The name of a struct or an enum; for [`Kind::SelfDescribing`], that of the Rust type. Otherwise it is empty.
    name: String,
    parts: Vec<Part>,
}

/// A field, a variant, or an element of a tuple or a collection.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Part {
    /// The name and its aliases. An element has none.
    names: Vec<String>,
    node: u32,
}

/// Types of one kind have the same encoding, so each reads a value of the others correctly or fails. The order is stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    /// The trace did not reach this place, so it is compatible with anything.
    Unknown,
    /// The type asks the format what comes next, which postcard cannot tell.
    SelfDescribing,
    Bool,
    U8,
    I8,
    /// `u16` to `u128`, which are all varints.
    Unsigned,
    /// `i16` to `i128`.
    Signed,
    F32,
    F64,
    Text,
    Bytes,
    Option,
    Sequence,
    Map,
    Array(u32),
    /// A struct, a tuple, or a unit.
    Fields,
    Enum,
}

/// A place in a type, for messages: the nearest named part, and the struct or enum that has it.
#[derive(Clone, Copy, Default)]
struct Place<'a> {
    owner: &'a str,
    variant: Option<&'a str>,
    field: Option<&'a str>,
}

impl Shape {
    /// Checks that postcard can read the type at all.
    ///
    /// # Errors
    /// Names the place that it cannot read, and what to use instead.
    pub(crate) fn check_readable(&self) -> Result<(), String> {
        let (mut pending, mut seen) = (Vec::from([(0, Place::default())]), BTreeSet::new());
        while let Some((at, place)) = pending.pop() {
            let Some(node) = self.node(at).filter(|_| seen.insert(at)) else { continue };
            if node.kind == Kind::SelfDescribing {
                return Err(format!(
                    "{} uses `{}`, which only a self-describing format such as JSON can read; store JSON as a `String`, and use \
                     neither `serde_json::Value` nor the serde attributes `tag`, `untagged` and `flatten`",
                    place.describe(),
                    node.name
                ));
            }
            pending.extend(node.parts.iter().rev().map(|part| (part.node, place.enter(node, part))));
        }
        Ok(())
    }

    /// Checks that each value of `stored` has the same meaning in this shape, or fails to decode.
    ///
    /// So names may change, integers may change their width, and either enum may have further variants at its end.
    ///
    /// # Errors
    /// Names the first difference that would change a meaning.
    pub(crate) fn check_compatible(&self, stored: &Shape) -> Result<(), String> {
        self.compare(stored, (0, 0), None)
    }

    /// Compares two nodes and their parts. `within` is a pair of enums that are being compared already, and are taken to be compatible.
    fn compare(&self, stored: &Shape, first: (u32, u32), within: Option<(u32, u32)>) -> Result<(), String> {
        let (mut pending, mut seen) =
            (Vec::from([(first.0, first.1, Place::default())]), BTreeSet::from_iter(within));
        while let Some((our_number, their_number, place)) = pending.pop() {
            let Some((ours, theirs)) = self.node(our_number).zip(stored.node(their_number)) else { continue };
            if !seen.insert((our_number, their_number)) || ours.is_unknown() || theirs.is_unknown() {
                continue;
            }
            match (ours.only_field(), theirs.only_field()) {
                (Some(field), None) if theirs.kind != Kind::Fields => {
                    pending.push((field.node, their_number, place.enter(ours, field)));
                }
                (None, Some(field)) if ours.kind != Kind::Fields => {
                    pending.push((our_number, field.node, place))
                }
                _ if self.is_bytes(ours) && stored.is_bytes(theirs) => {}
                _ => {
                    let enums = Some((our_number, their_number));
                    let differ = |pair| within.is_none() && self.compare(stored, pair, enums).is_err();
                    ours.check_compatible(theirs, place, &differ)?;
                    let pairs = ours.parts.iter().zip(&theirs.parts).rev();
                    pending.extend(
                        pairs.map(|(part, stored)| (part.node, stored.node, place.enter(ours, part))),
                    );
                }
            }
        }
        Ok(())
    }

    fn node(&self, number: u32) -> Option<&Node> {
        self.nodes.get(number as usize)
    }

    /// Whether the encoding is a length and that many bytes.
    fn is_bytes(&self, node: &Node) -> bool {
        let element = node.parts.first().and_then(|part| self.node(part.node));
        matches!(node.kind, Kind::Text | Kind::Bytes)
            || (node.kind == Kind::Sequence && element.is_some_and(|element| element.kind == Kind::U8))
    }
}

impl Node {
    /// A self-describing place can only be in an old version of a type, whose values were never readable there.
    fn is_unknown(&self) -> bool {
        matches!(self.kind, Kind::Unknown | Kind::SelfDescribing)
    }

    /// A struct with one field has the encoding of that field.
    fn only_field(&self) -> Option<&Part> {
        self.parts.first().filter(|_| self.kind == Kind::Fields && self.parts.len() == 1)
    }

    fn position(&self, name: &str) -> Option<usize> {
        self.parts.iter().position(|part| part.has_name(name))
    }

    /// Compares the nodes without the types of their parts. `differ` compares those for a pair of node numbers.
    fn check_compatible(
        &self,
        stored: &Node,
        place: Place<'_>,
        differ: &dyn Fn((u32, u32)) -> bool,
    ) -> Result<(), String> {
        let changed = |what: String| {
            let place =
                if self.name.is_empty() { place } else { Place { owner: &self.name, ..Place::default() } };
            Err(format!("{} {what}", place.describe()))
        };
        if self.kind != stored.kind {
            return Err(format!(
                "{} was {}, and is now {}",
                place.describe(),
                stored.describe(),
                self.describe()
            ));
        }
        let noun = if self.kind == Kind::Enum { "variant" } else { "field" };
        for (before, part) in stored.parts.iter().enumerate() {
            let stays =
                self.parts.get(before).is_some_and(|ours| part.names.iter().any(|name| ours.has_name(name)));
            let moved = part.names.iter().find_map(|name| Some((name, self.position(name)?)));
            // `Put` may have become `PutV1`, and have left its name to an appended variant with other fields. Only the
            // name tells that from a variant that was inserted before `Put`.
            let is_successor = |name: &str, now: usize| {
                let renamed = if now > before { self.parts.get(before) } else { stored.parts.get(now) };
                self.kind == Kind::Enum
                    && renamed.is_some_and(|part| part.names.iter().any(|longer| longer.contains(name)))
                    && now.max(before) >= self.parts.len().min(stored.parts.len())
                    && differ((self.parts[now].node, part.node))
            };
            if let Some((name, now)) = moved.filter(|(name, now)| !stays && !is_successor(name, *now)) {
                return changed(format!(
                    "has moved its {noun} `{name}` from position {} to {}",
                    before + 1,
                    now + 1
                ));
            }
        }
        let (before, now) = (stored.parts.len(), self.parts.len());
        if self.kind == Kind::Enum || before == now {
            return Ok(());
        }
        let (longer, how) = if now > before { (self, "has a new") } else { (stored, "has lost its") };
        let name = longer.parts[before.min(now)].names.first();
        changed(name.map_or(format!("had {before} fields, and now has {now}"), |name| {
            format!("{how} field `{name}`")
        }))
    }

    fn describe(&self) -> String {
        String::from(match self.kind {
            Kind::Unknown | Kind::SelfDescribing => "of an unknown type",
            Kind::Bool => "a bool",
            Kind::U8 => "a u8",
            Kind::I8 => "an i8",
            Kind::Unsigned => "an unsigned integer of 16 bits or more",
            Kind::Signed => "a signed integer of 16 bits or more",
            Kind::F32 => "an f32",
            Kind::F64 => "an f64",
            Kind::Text => "text",
            Kind::Bytes => "bytes",
            Kind::Option => "an option",
            Kind::Sequence => "a sequence",
            Kind::Map => "a map",
            Kind::Array(length) => return format!("an array of length {length}"),
            Kind::Fields if self.name.is_empty() => {
                return format!("a value with {} fields", self.parts.len());
            }
            Kind::Fields => return format!("the struct `{}`", self.name),
            Kind::Enum => return format!("the enum `{}`", self.name),
        })
    }
}

impl Part {
    fn has_name(&self, name: &str) -> bool {
        self.names.iter().any(|own| own == name)
    }
}

impl<'a> Place<'a> {
    /// The place of a part of the node that is at this place.
    fn enter(self, node: &'a Node, part: &'a Part) -> Place<'a> {
        let name = part.names.first().map(String::as_str);
        if node.kind == Kind::Enum {
            Place { owner: &node.name, variant: name, field: None }
        } else if node.name.is_empty() {
            Place { field: name.or(self.field), ..self }
        } else {
            Place { owner: &node.name, variant: None, field: name }
        }
    }

    fn describe(&self) -> String {
        let owner = self
            .variant
            .map_or(format!("`{}`", self.owner), |variant| format!("`{}::{variant}`", self.owner));
        match self.field {
            Some(field) => format!("the field `{field}` of {owner}"),
            None if self.owner.is_empty() => String::from("the value"),
            None => owner,
        }
    }
}

#[cfg(test)]
mod tests;
