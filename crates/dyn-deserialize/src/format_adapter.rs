//! A serde `DeserializeSeed` and `Visitor` that forward every call to a trait object, so that each format's parser is
//! compiled only once.

use std::fmt;

use serde::de::{self, Deserializer, VariantAccess};

use crate::error::Held;
use crate::object_safe_traits::{self, EnumPart, Hint, Input, MapPart, Visit, take};

pub(crate) struct Seed<'a>(pub(crate) object_safe_traits::Seed<'a>);

impl<'de> de::DeserializeSeed<'de> for Seed<'_> {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, format: D) -> Result<(), D::Error> {
        let mut format = Some(format);
        Held::scope(|held| self.0(&mut |hint, visit| held.pass(read(take(&mut format), hint, Visitor(visit)))))
    }
}

fn read<'de, D: Deserializer<'de>>(format: D, hint: Hint, visitor: Visitor<'_>) -> Result<(), D::Error> {
    match hint {
        Hint::Any => format.deserialize_any(visitor),
        Hint::Bool => format.deserialize_bool(visitor),
        Hint::I8 => format.deserialize_i8(visitor),
        Hint::I16 => format.deserialize_i16(visitor),
        Hint::I32 => format.deserialize_i32(visitor),
        Hint::I64 => format.deserialize_i64(visitor),
        Hint::U8 => format.deserialize_u8(visitor),
        Hint::U16 => format.deserialize_u16(visitor),
        Hint::U32 => format.deserialize_u32(visitor),
        Hint::U64 => format.deserialize_u64(visitor),
        Hint::F32 => format.deserialize_f32(visitor),
        Hint::F64 => format.deserialize_f64(visitor),
        Hint::Char => format.deserialize_char(visitor),
        Hint::Str => format.deserialize_str(visitor),
        Hint::String => format.deserialize_string(visitor),
        Hint::Bytes => format.deserialize_bytes(visitor),
        Hint::ByteBuf => format.deserialize_byte_buf(visitor),
        Hint::Unit => format.deserialize_unit(visitor),
        Hint::IgnoredAny => format.deserialize_ignored_any(visitor),
        Hint::Option => format.deserialize_option(visitor),
        Hint::Seq => format.deserialize_seq(visitor),
        Hint::Map => format.deserialize_map(visitor),
        Hint::Identifier => format.deserialize_identifier(visitor),
        Hint::UnitStruct(name) => format.deserialize_unit_struct(name, visitor),
        Hint::NewtypeStruct(name) => format.deserialize_newtype_struct(name, visitor),
        Hint::Tuple(length) => format.deserialize_tuple(length, visitor),
        Hint::TupleStruct(name, length) => format.deserialize_tuple_struct(name, length, visitor),
        Hint::Struct(name, fields) => format.deserialize_struct(name, fields, visitor),
        Hint::Enum(name, variants) => format.deserialize_enum(name, variants, visitor),
    }
}

struct Visitor<'a>(&'a mut dyn Visit);

impl Visitor<'_> {
    #[inline(never)]
    fn scalar<E: de::Error>(self, input: Input<'_>) -> Result<(), E> {
        self.0.visit(input).map_err(|error| error.replay())
    }
}

impl<'de> de::Visitor<'de> for Visitor<'_> {
    type Value = ();

    fn expecting(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.expecting(formatter)
    }

    fn visit_bool<E: de::Error>(self, value: bool) -> Result<(), E> {
        self.scalar(Input::Bool(value))
    }

    fn visit_i64<E: de::Error>(self, value: i64) -> Result<(), E> {
        self.scalar(Input::Signed(value))
    }

    fn visit_u64<E: de::Error>(self, value: u64) -> Result<(), E> {
        self.scalar(Input::Unsigned(value))
    }

    // Accept 128-bit integers, because the YAML parser reports any long run of digits as one, even in an ignored field.
    fn visit_i128<E: de::Error>(self, value: i128) -> Result<(), E> {
        self.scalar(i64::try_from(value).map_or(Input::Float(value as f64), Input::Signed))
    }

    fn visit_u128<E: de::Error>(self, value: u128) -> Result<(), E> {
        self.scalar(u64::try_from(value).map_or(Input::Float(value as f64), Input::Unsigned))
    }

    fn visit_f64<E: de::Error>(self, value: f64) -> Result<(), E> {
        self.scalar(Input::Float(value))
    }

    fn visit_str<E: de::Error>(self, value: &str) -> Result<(), E> {
        self.scalar(Input::Str(value))
    }

    fn visit_unit<E: de::Error>(self) -> Result<(), E> {
        self.scalar(Input::Unit)
    }

    fn visit_none<E: de::Error>(self) -> Result<(), E> {
        self.scalar(Input::None)
    }

    fn visit_some<D: Deserializer<'de>>(self, format: D) -> Result<(), D::Error> {
        de::DeserializeSeed::deserialize(Seed(&mut |source| self.0.visit(Input::Some(source))), format)
    }

    fn visit_newtype_struct<D: Deserializer<'de>>(self, format: D) -> Result<(), D::Error> {
        de::DeserializeSeed::deserialize(Seed(&mut |source| self.0.visit(Input::Newtype(source))), format)
    }

    fn visit_seq<A: de::SeqAccess<'de>>(self, mut seq: A) -> Result<(), A::Error> {
        Held::scope(|held| self.0.visit(Input::Seq(&mut |seed| held.pass(seq.next_element_seed(Seed(seed))))))
    }

    fn visit_map<A: de::MapAccess<'de>>(self, mut map: A) -> Result<(), A::Error> {
        Held::scope(|held| {
            self.0.visit(Input::Map(&mut |part, seed| match part {
                MapPart::Key => held.pass(map.next_key_seed(Seed(seed))),
                MapPart::Value => held.pass(map.next_value_seed(Seed(seed))),
            }))
        })
    }

    fn visit_enum<A: de::EnumAccess<'de>>(self, access: A) -> Result<(), A::Error> {
        let mut access = Some(access);
        let mut content = None;
        Held::scope(|held| {
            self.0.visit(Input::Enum(&mut |part| {
                held.pass(match part {
                    EnumPart::Name(seed) => {
                        take(&mut access).variant_seed(Seed(seed)).map(|(_, rest)| content = Some(rest))
                    }
                    EnumPart::Unit => take(&mut content).unit_variant(),
                    EnumPart::Newtype(seed) => take(&mut content).newtype_variant_seed(Seed(seed)),
                    EnumPart::Tuple(length, visit) => take(&mut content).tuple_variant(length, Visitor(visit)),
                    EnumPart::Struct(fields, visit) => take(&mut content).struct_variant(fields, Visitor(visit)),
                })
            }))
        })
    }
}
