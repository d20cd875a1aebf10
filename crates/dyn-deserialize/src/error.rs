//! Passes deserialization errors through trait objects without losing the data format's concrete error type.
//!
//! An error raised by the type being deserialized is recorded, and later converted to the data format's error type. An
//! error raised by the format is kept in the adapter that received it, while a dummy error propagates through the
//! type's code.

use std::fmt;

use serde::de::{self, Expected, Unexpected};

use crate::object_safe_traits::{Done, Names};

#[derive(Debug)]
pub(crate) struct Error(Box<Kind>);

#[derive(Debug)]
enum Kind {
    Custom(String),
    InvalidType(Found, String),
    InvalidValue(Found, String),
    InvalidLength(usize, String),
    UnknownVariant(String, Names),
    UnknownField(String, Names),
    MissingField(&'static str),
    DuplicateField(&'static str),
}

/// An owned [`Unexpected`].
#[derive(Debug)]
enum Found {
    Plain(Unexpected<'static>),
    Str(String),
    Other(String),
}

impl Found {
    fn new(found: Unexpected<'_>) -> Found {
        Found::Plain(match found {
            Unexpected::Bool(value) => Unexpected::Bool(value),
            Unexpected::Unsigned(value) => Unexpected::Unsigned(value),
            Unexpected::Signed(value) => Unexpected::Signed(value),
            Unexpected::Float(value) => Unexpected::Float(value),
            Unexpected::Unit => Unexpected::Unit,
            Unexpected::Option => Unexpected::Option,
            Unexpected::NewtypeStruct => Unexpected::NewtypeStruct,
            Unexpected::Seq => Unexpected::Seq,
            Unexpected::Map => Unexpected::Map,
            Unexpected::Enum => Unexpected::Enum,
            Unexpected::Str(text) => return Found::Str(text.to_owned()),
            other => return Found::Other(other.to_string()),
        })
    }

    fn get(&self) -> Unexpected<'_> {
        match self {
            Found::Plain(found) => *found,
            Found::Str(text) => Unexpected::Str(text),
            Found::Other(text) => Unexpected::Other(text),
        }
    }
}

impl Error {
    pub(crate) fn replay<E: de::Error>(&self) -> E {
        match &*self.0 {
            Kind::Custom(message) => E::custom(message),
            Kind::InvalidType(found, expected) => E::invalid_type(found.get(), &expected.as_str()),
            Kind::InvalidValue(found, expected) => E::invalid_value(found.get(), &expected.as_str()),
            Kind::InvalidLength(length, expected) => E::invalid_length(*length, &expected.as_str()),
            Kind::UnknownVariant(name, known) => E::unknown_variant(name, known),
            Kind::UnknownField(name, known) => E::unknown_field(name, known),
            Kind::MissingField(name) => E::missing_field(name),
            Kind::DuplicateField(name) => E::duplicate_field(name),
        }
    }
}

/// Stores the data format's original error while a dummy error propagates through the deserialized type's code.
pub(crate) struct Held<E>(Option<E>);

impl<E: de::Error> Held<E> {
    /// Runs a type's deserialization code. On failure, returns the stored error of the data format, or else converts
    /// the type's error.
    pub(crate) fn scope(run: impl FnOnce(&mut Held<E>) -> Done) -> Result<(), E> {
        let mut held = Held(None);
        run(&mut held).map_err(|error| held.0.unwrap_or_else(|| error.replay()))
    }

    pub(crate) fn pass<T>(&mut self, result: Result<T, E>) -> Done {
        result.map(drop).map_err(|error| {
            self.0 = Some(error);
            de::Error::custom("an error of the format")
        })
    }
}

impl de::Error for Error {
    fn custom<T: fmt::Display>(message: T) -> Error {
        Error(Box::new(Kind::Custom(message.to_string())))
    }

    fn invalid_type(found: Unexpected<'_>, expected: &dyn Expected) -> Error {
        Error(Box::new(Kind::InvalidType(Found::new(found), expected.to_string())))
    }

    fn invalid_value(found: Unexpected<'_>, expected: &dyn Expected) -> Error {
        Error(Box::new(Kind::InvalidValue(Found::new(found), expected.to_string())))
    }

    fn invalid_length(length: usize, expected: &dyn Expected) -> Error {
        Error(Box::new(Kind::InvalidLength(length, expected.to_string())))
    }

    fn unknown_variant(name: &str, known: Names) -> Error {
        Error(Box::new(Kind::UnknownVariant(name.to_owned(), known)))
    }

    fn unknown_field(name: &str, known: Names) -> Error {
        Error(Box::new(Kind::UnknownField(name.to_owned(), known)))
    }

    fn missing_field(name: &'static str) -> Error {
        Error(Box::new(Kind::MissingField(name)))
    }

    fn duplicate_field(name: &'static str) -> Error {
        Error(Box::new(Kind::DuplicateField(name)))
    }
}

impl fmt::Display for Error {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.replay::<de::value::Error>().fmt(formatter)
    }
}

impl std::error::Error for Error {}
