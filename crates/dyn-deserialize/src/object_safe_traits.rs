//! Object-safe counterparts of serde's deserialization traits. Each callback stores the value that it reads instead of
//! returning it.

use std::fmt;

use crate::error::Error;

pub(crate) type Names = &'static [&'static str];
pub(crate) type Done = Result<(), Error>;
/// Deserializes one value from a source.
pub(crate) type Seed<'a> = &'a mut dyn FnMut(Source<'_>) -> Done;
/// Reads one value and passes it to the visitor.
pub(crate) type Source<'a> = &'a mut dyn FnMut(Hint, &mut dyn Visit) -> Done;

/// Which `Deserializer` method a type called.
pub(crate) enum Hint {
    Any,
    Bool,
    I8,
    I16,
    I32,
    I64,
    U8,
    U16,
    U32,
    U64,
    F32,
    F64,
    Char,
    Str,
    String,
    Bytes,
    ByteBuf,
    Unit,
    IgnoredAny,
    Option,
    Seq,
    Map,
    Identifier,
    UnitStruct(&'static str),
    NewtypeStruct(&'static str),
    Tuple(usize),
    TupleStruct(&'static str, usize),
    Struct(&'static str, Names),
    Enum(&'static str, Names),
}

/// Which `Visitor` method the format called.
pub(crate) enum Input<'a> {
    Bool(bool),
    Signed(i64),
    Unsigned(u64),
    Float(f64),
    Str(&'a str),
    Unit,
    None,
    Some(Source<'a>),
    Newtype(Source<'a>),
    /// A sequence. The callback reads the next element into the seed, and does not call the seed once the sequence has
    /// ended.
    Seq(&'a mut dyn FnMut(Seed<'_>) -> Done),
    /// A map. The callback reads the next key or value into the seed, and does not call a key's seed once the map has
    /// ended.
    Map(&'a mut dyn FnMut(MapPart, Seed<'_>) -> Done),
    Enum(&'a mut dyn FnMut(EnumPart<'_>) -> Done),
}

pub(crate) enum MapPart {
    Key,
    Value,
}

/// The part of an enum to read next: first the variant's name, then its content.
pub(crate) enum EnumPart<'a> {
    Name(Seed<'a>),
    Unit,
    Newtype(Seed<'a>),
    Tuple(usize, &'a mut dyn Visit),
    Struct(Names, &'a mut dyn Visit),
}

pub(crate) trait Visit {
    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result;
    fn visit(&mut self, input: Input<'_>) -> Done;
}

/// Moves a value out of `slot`. It panics on a second call, which cannot happen because serde uses each such value
/// once.
pub(crate) fn take<T>(slot: &mut Option<T>) -> T {
    slot.take().expect("serde consumes it")
}
