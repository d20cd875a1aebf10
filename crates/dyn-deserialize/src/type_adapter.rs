//! A `Deserializer` that forwards every call to a trait object, so that each `Deserialize` type is monomorphised only
//! once.

use std::fmt;

use serde::de::{self, DeserializeSeed, Unexpected, Visitor};

use crate::error::Error;
use crate::object_safe_traits::{Done, EnumPart, Hint, Input, MapPart, Names, Seed, Source, Visit, take};

/// Passes a type-erased `seed` to `run`. Returns the value that the seed deserialised, or `None` if `run` did not use
/// the seed.
pub(crate) fn with_seed<'de, S: DeserializeSeed<'de>, E>(
    seed: S,
    run: &mut dyn FnMut(Seed<'_>) -> Result<(), E>,
) -> Result<Option<S::Value>, E> {
    let mut seed = Some(seed);
    let mut value = None;
    run(&mut |source| {
        value = Some(take(&mut seed).deserialize(Deserializer(source))?);
        Ok(())
    })?;
    Ok(value)
}

/// Calls the method of a visitor that matches the input.
type Dispatch<V, T> = fn(V, Input<'_>) -> Result<T, Error>;

fn with_visitor<'de, V: Visitor<'de>>(
    visitor: V,
    dispatch: Dispatch<V, V::Value>,
    run: &mut dyn FnMut(&mut dyn Visit) -> Done,
) -> Result<V::Value, Error> {
    let mut slot = Slot { visitor: Some(visitor), dispatch, value: None };
    run(&mut slot)?;
    Ok(slot.value.expect("a format that succeeds has called the visitor"))
}

struct Slot<V, T> {
    visitor: Option<V>,
    dispatch: Dispatch<V, T>,
    value: Option<T>,
}

impl<V: de::Expected, T> Visit for Slot<V, T> {
    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(visitor) = &self.visitor { visitor.fmt(formatter) } else { Ok(()) }
    }

    fn visit(&mut self, input: Input<'_>) -> Done {
        self.value = Some((self.dispatch)(take(&mut self.visitor), input)?);
        Ok(())
    }
}

fn any<'de, V: Visitor<'de>>(visitor: V, input: Input<'_>) -> Result<V::Value, Error> {
    match input {
        Input::Bool(value) => visitor.visit_bool(value),
        Input::Signed(value) => visitor.visit_i64(value),
        Input::Unsigned(value) => visitor.visit_u64(value),
        Input::Float(value) => visitor.visit_f64(value),
        Input::Str(value) => visitor.visit_str(value),
        Input::Unit => visitor.visit_unit(),
        Input::None => visitor.visit_none(),
        Input::Some(source) => visitor.visit_some(Deserializer(source)),
        Input::Newtype(source) => visitor.visit_newtype_struct(Deserializer(source)),
        Input::Seq(next) => visitor.visit_seq(Seq(next)),
        Input::Map(next) => visitor.visit_map(Map(next)),
        Input::Enum(next) => visitor.visit_enum(Enum(next)),
    }
}

// Most types accept only one kind of input. Each dispatcher below calls only the relevant `Visitor` methods, so that
// the rest are never instantiated.

fn option<'de, V: Visitor<'de>>(visitor: V, input: Input<'_>) -> Result<V::Value, Error> {
    match input {
        Input::Unit => visitor.visit_unit(),
        Input::None => visitor.visit_none(),
        Input::Some(source) => visitor.visit_some(Deserializer(source)),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn identifier<'de, V: Visitor<'de>>(visitor: V, input: Input<'_>) -> Result<V::Value, Error> {
    match input {
        Input::Str(value) => visitor.visit_str(value),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn seq<'de, V: Visitor<'de>>(visitor: V, input: Input<'_>) -> Result<V::Value, Error> {
    match input {
        Input::Seq(next) => visitor.visit_seq(Seq(next)),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn map<'de, V: Visitor<'de>>(visitor: V, input: Input<'_>) -> Result<V::Value, Error> {
    match input {
        Input::Map(next) => visitor.visit_map(Map(next)),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn variant<'de, V: Visitor<'de>>(visitor: V, input: Input<'_>) -> Result<V::Value, Error> {
    match input {
        Input::Enum(next) => visitor.visit_enum(Enum(next)),
        other => Err(mismatch(&other, &visitor)),
    }
}

fn mismatch(input: &Input<'_>, expected: &dyn de::Expected) -> Error {
    let found = match *input {
        Input::Bool(value) => Unexpected::Bool(value),
        Input::Signed(value) => Unexpected::Signed(value),
        Input::Unsigned(value) => Unexpected::Unsigned(value),
        Input::Float(value) => Unexpected::Float(value),
        Input::Str(value) => Unexpected::Str(value),
        Input::Unit => Unexpected::Unit,
        Input::None | Input::Some(_) => Unexpected::Option,
        Input::Newtype(_) => Unexpected::NewtypeStruct,
        Input::Seq(_) => Unexpected::Seq,
        Input::Map(_) => Unexpected::Map,
        Input::Enum(_) => Unexpected::Enum,
    };
    de::Error::invalid_type(found, expected)
}

struct Deserializer<'a>(Source<'a>);

macro_rules! methods {
    ($($method:ident($($argument:ident: $type:ty),*) => $dispatch:ident, $hint:expr;)*) => {
        $(fn $method<V: Visitor<'de>>(self, $($argument: $type,)* visitor: V) -> Result<V::Value, Error> {
            with_visitor(visitor, $dispatch, &mut |visit| self.0($hint, visit))
        })*
    };
}

impl<'de> de::Deserializer<'de> for Deserializer<'_> {
    type Error = Error;

    methods! {
        deserialize_any() => any, Hint::Any;
        deserialize_bool() => any, Hint::Bool;
        deserialize_i8() => any, Hint::I8;
        deserialize_i16() => any, Hint::I16;
        deserialize_i32() => any, Hint::I32;
        deserialize_i64() => any, Hint::I64;
        deserialize_u8() => any, Hint::U8;
        deserialize_u16() => any, Hint::U16;
        deserialize_u32() => any, Hint::U32;
        deserialize_u64() => any, Hint::U64;
        deserialize_f32() => any, Hint::F32;
        deserialize_f64() => any, Hint::F64;
        deserialize_char() => any, Hint::Char;
        deserialize_str() => any, Hint::Str;
        deserialize_string() => any, Hint::String;
        deserialize_bytes() => any, Hint::Bytes;
        deserialize_byte_buf() => any, Hint::ByteBuf;
        deserialize_unit() => any, Hint::Unit;
        deserialize_ignored_any() => any, Hint::IgnoredAny;
        deserialize_option() => option, Hint::Option;
        deserialize_seq() => seq, Hint::Seq;
        deserialize_map() => map, Hint::Map;
        deserialize_identifier() => identifier, Hint::Identifier;
        deserialize_unit_struct(name: &'static str) => any, Hint::UnitStruct(name);
        deserialize_newtype_struct(name: &'static str) => any, Hint::NewtypeStruct(name);
        deserialize_tuple(length: usize) => seq, Hint::Tuple(length);
        deserialize_tuple_struct(name: &'static str, length: usize) => seq, Hint::TupleStruct(name, length);
        deserialize_struct(name: &'static str, fields: Names) => map, Hint::Struct(name, fields);
        deserialize_enum(name: &'static str, variants: Names) => variant, Hint::Enum(name, variants);
    }
}

struct Seq<'a>(&'a mut dyn FnMut(Seed<'_>) -> Done);

impl<'de> de::SeqAccess<'de> for Seq<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        with_seed(seed, self.0)
    }
}

struct Map<'a>(&'a mut dyn FnMut(MapPart, Seed<'_>) -> Done);

impl<'de> de::MapAccess<'de> for Map<'_> {
    type Error = Error;

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        with_seed(seed, &mut |seed| self.0(MapPart::Key, seed))
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        Ok(with_seed(seed, &mut |seed| self.0(MapPart::Value, seed))?.expect("a key has a value"))
    }
}

struct Enum<'a>(&'a mut dyn FnMut(EnumPart<'_>) -> Done);

impl<'de> de::EnumAccess<'de> for Enum<'_> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        Ok((with_seed(seed, &mut |seed| self.0(EnumPart::Name(seed)))?.expect("a variant has a name"), self))
    }
}

impl<'de> de::VariantAccess<'de> for Enum<'_> {
    type Error = Error;

    fn unit_variant(self) -> Done {
        self.0(EnumPart::Unit)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        Ok(with_seed(seed, &mut |seed| self.0(EnumPart::Newtype(seed)))?.expect("a newtype has a value"))
    }

    fn tuple_variant<V: Visitor<'de>>(self, length: usize, visitor: V) -> Result<V::Value, Error> {
        with_visitor(visitor, seq, &mut |visit| self.0(EnumPart::Tuple(length, visit)))
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Error> {
        with_visitor(visitor, map, &mut |visit| self.0(EnumPart::Struct(fields, visit)))
    }
}
