//! Checks that a value's `Serialize` writes the fields and variants that its `Deserialize` expects.
//!
//! Some serde attributes act on one side only. That is harmless in JSON, which names each field. In postcard it shifts all later bytes,
//! and no type shows it until a value is written.

use alloc::format;
use alloc::string::{String, ToString};
use alloc::vec::Vec;
use core::fmt::Display;

use serde::Serialize;
use serde::de::value::Error;
use serde::ser::{self, Error as _, Serializer};

use super::{Kind, Node, Place, Shape};

/// Checks a value without encoding it. `readers` are the shapes that may read it; without any, only an omitted field is found.
///
/// # Errors
/// Names the field or variant that would not be read back, and what to change.
pub(crate) fn check_written<T: Serialize + ?Sized>(value: &T, readers: &[Shape]) -> Result<(), String> {
    let nodes = || readers.iter().flat_map(|shape| shape.nodes.iter().map(move |node| (shape, node)));
    // Types are matched by name. An untraced place may hide another type of the same name.
    let is_complete = nodes().all(|(_, node)| !node.is_unknown());
    let mut named: Vec<_> = nodes().filter(|(_, node)| is_complete && !node.name.is_empty()).collect();
    named.sort_by_key(|(_, node)| &node.name);
    value.serialize(&mut Checker { named, fields: Vec::new() }).map_err(|error| error.to_string())
}

struct Checker<'a> {
    /// The structs and enums of the readers, by name.
    named: Vec<(&'a Shape, &'a Node)>,
    /// The fields that the open structs have written so far.
    fields: Vec<&'static str>,
}

/// A struct, or a variant with fields.
struct Fields<'a, 'b> {
    checker: &'b mut Checker<'a>,
    place: Place<'static>,
    /// The number of the variant.
    number: Option<u32>,
    /// Where its fields begin in [`Checker::fields`].
    first: usize,
}

impl<'a> Checker<'a> {
    fn named(&self, name: &str, kind: Kind) -> impl Iterator<Item = (&'a Shape, &'a Node)> + Clone {
        let first = self.named.partition_point(|(_, node)| node.name.as_str() < name);
        let same = self.named[first..].iter().copied().take_while(move |(_, node)| node.name == name);
        same.filter(move |(_, node)| node.kind == kind)
    }

    #[inline]
    fn check_variant(&self, owner: &str, number: u32, variant: &str) -> Result<(), Error> {
        if self.named.is_empty() { Ok(()) } else { self.compare_variant(owner, number as usize, variant) }
    }

    fn compare_variant(&self, owner: &str, number: usize, variant: &str) -> Result<(), Error> {
        let mut readers = self.named(owner, Kind::Enum).map(|(_, node)| node).peekable();
        // An unknown name may be the one for writing in `#[serde(rename(..))]`.
        let fits =
            |node: &Node| node.position(variant).map_or(number < node.parts.len(), |read| read == number);
        if readers.peek().is_none() || readers.any(fits) {
            return Ok(());
        }
        Err(Error::custom(format!(
            "`{owner}::{variant}` is not read under the number that it is written with, because serde skips a variant only when it \
             reads; move each variant with `#[serde(skip)]` or `skip_deserializing` to the end of the enum, and never store it"
        )))
    }

    fn fields<'b>(&'b mut self, owner: &'static str, variant: Option<(u32, &'static str)>) -> Fields<'a, 'b> {
        let (number, variant) = variant.unzip();
        Fields {
            first: self.fields.len(),
            checker: self,
            place: Place { owner, variant, field: None },
            number,
        }
    }
}

impl Fields<'_, '_> {
    fn field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
        if !self.checker.named.is_empty() {
            self.checker.fields.push(name);
        }
        value.serialize(&mut *self.checker)
    }

    fn omit(&self, field: &'static str) -> Result<(), Error> {
        let place = Place { field: Some(field), ..self.place }.describe();
        Err(Error::custom(format!(
            "{place} is left out, but the stored format has no field names to show that; remove `skip_serializing_if`, and use a \
             separate type for JSON"
        )))
    }

    #[inline]
    fn finish(self) -> Result<(), Error> {
        if self.checker.named.is_empty() { Ok(()) } else { self.compare() }
    }

    fn compare(self) -> Result<(), Error> {
        let kind = if self.number.is_some() { Kind::Enum } else { Kind::Fields };
        let readers =
            self.checker.named(self.place.owner, kind).filter_map(|(shape, node)| match self.number {
                Some(number) => shape.node(node.parts.get(number as usize)?.node),
                None => Some(node),
            });
        let written = &self.checker.fields[self.first..];
        let is_read = readers.clone().any(|node| node.parts.len() == written.len());
        if let Some(reader) = readers.last().filter(|_| !is_read) {
            let unread =
                written.iter().copied().find(|name| !name.is_empty() && reader.position(name).is_none());
            let unwritten = reader.parts.iter().find(|part| !written.iter().any(|name| part.has_name(name)));
            let field = unread.or(unwritten.and_then(|part| part.names.first()).map(String::as_str));
            return Err(Error::custom(format!(
                "{} is only written or only read; use `#[serde(skip)]`, which applies to both directions, instead of \
                 `skip_serializing`, `skip_serializing_if` or `skip_deserializing`",
                Place { field, ..self.place }.describe()
            )));
        }
        if !is_read && self.number.is_none() {
            self.compare_order(written)?;
        }
        self.checker.fields.truncate(self.first);
        Ok(())
    }

    /// A struct with `#[serde(from)]` or `try_from` is read as a struct of another name, which is found by the names of its fields.
    fn compare_order(&self, written: &[&'static str]) -> Result<(), Error> {
        let has_these_fields = |node: &&Node| {
            node.kind == Kind::Fields
                && node.parts.len() == written.len()
                && written.iter().all(|name| node.position(name).is_some())
        };
        let readers = self.checker.named.iter().map(|(_, node)| *node).filter(has_these_fields);
        let moved =
            |node: &Node| written.iter().zip(&node.parts).position(|(name, part)| !part.has_name(name));
        // The minimum is a reader with the same order, if there is one.
        let Some((Some(moved), reader)) = readers.map(|node| (moved(node), &node.name)).min() else {
            return Ok(());
        };
        Err(Error::custom(format!(
            "{} has another position in `{reader}`, as which it is read; give both structs the same order of fields",
            Place { field: Some(written[moved]), ..self.place }.describe()
        )))
    }
}

macro_rules! leaves {
    ($($method:ident($type:ty))*) => {$(
        fn $method(self, _: $type) -> Result<(), Error> {
            Ok(())
        }
    )*};
}

impl<'a, 'b> Serializer for &'b mut Checker<'a> {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeMap = Self;
    type SerializeTupleStruct = Fields<'a, 'b>;
    type SerializeTupleVariant = Fields<'a, 'b>;
    type SerializeStruct = Fields<'a, 'b>;
    type SerializeStructVariant = Fields<'a, 'b>;

    leaves! {
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8]) serialize_f32(f32) serialize_f64(f64)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_unit_struct(&'static str)
    }

    fn collect_str<T: Display + ?Sized>(self, _: &T) -> Result<(), Error> {
        Ok(())
    }

    fn serialize_unit(self) -> Result<(), Error> {
        Ok(())
    }

    fn serialize_none(self) -> Result<(), Error> {
        Ok(())
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<(), Error> {
        value.serialize(self)
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        _: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        value.serialize(self)
    }

    fn serialize_unit_variant(
        self,
        owner: &'static str,
        number: u32,
        variant: &'static str,
    ) -> Result<(), Error> {
        self.check_variant(owner, number, variant)
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        owner: &'static str,
        number: u32,
        variant: &'static str,
        value: &T,
    ) -> Result<(), Error> {
        self.check_variant(owner, number, variant)?;
        value.serialize(self)
    }

    fn serialize_tuple_variant(
        self,
        owner: &'static str,
        number: u32,
        variant: &'static str,
        length: usize,
    ) -> Result<Fields<'a, 'b>, Error> {
        self.serialize_struct_variant(owner, number, variant, length)
    }

    fn serialize_struct_variant(
        self,
        owner: &'static str,
        number: u32,
        variant: &'static str,
        _: usize,
    ) -> Result<Fields<'a, 'b>, Error> {
        self.check_variant(owner, number, variant)?;
        Ok(self.fields(owner, Some((number, variant))))
    }

    fn serialize_tuple_struct(self, owner: &'static str, _: usize) -> Result<Fields<'a, 'b>, Error> {
        Ok(self.fields(owner, None))
    }

    fn serialize_struct(self, owner: &'static str, _: usize) -> Result<Fields<'a, 'b>, Error> {
        Ok(self.fields(owner, None))
    }

    fn serialize_tuple(self, _: usize) -> Result<Self, Error> {
        Ok(self)
    }

    fn serialize_seq(self, length: Option<usize>) -> Result<Self, Error> {
        let what = "a collection does not tell its length before its elements; collect it into a `Vec` first, and do not use \
                    `#[serde(flatten)]`";
        length.map(|_| self).ok_or_else(|| Error::custom(what))
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Self, Error> {
        self.serialize_seq(length)
    }

    fn is_human_readable(&self) -> bool {
        false
    }
}

macro_rules! collections {
    ($($trait:ident: $($method:ident)*;)*) => {$(
        impl ser::$trait for &mut Checker<'_> {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                value.serialize(&mut **self)
            })*

            fn end(self) -> Result<(), Error> {
                Ok(())
            }
        }
    )*};
}

collections! {
    SerializeSeq: serialize_element;
    SerializeTuple: serialize_element;
    SerializeMap: serialize_key serialize_value;
}

macro_rules! fields {
    ($($unnamed:ident $named:ident;)*) => {$(
        impl ser::$unnamed for Fields<'_, '_> {
            type Ok = ();
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, value: &T) -> Result<(), Error> {
                self.field("", value)
            }

            fn end(self) -> Result<(), Error> {
                self.finish()
            }
        }

        impl ser::$named for Fields<'_, '_> {
            type Ok = ();
            type Error = Error;

            fn serialize_field<T: Serialize + ?Sized>(&mut self, name: &'static str, value: &T) -> Result<(), Error> {
                self.field(name, value)
            }

            fn skip_field(&mut self, name: &'static str) -> Result<(), Error> {
                self.omit(name)
            }

            fn end(self) -> Result<(), Error> {
                self.finish()
            }
        }
    )*};
}

fields! {
    SerializeTupleStruct SerializeStruct;
    SerializeTupleVariant SerializeStructVariant;
}
