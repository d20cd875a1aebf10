//! Deserialization through trait objects.
//!
//! serde compiles a format's parser again for every type, and every type again for each of the format's internal
//! deserializers. For the scenario schema that is over 10 MB of machine code. Here the format and the types meet
//! through trait objects, so each is compiled once.
//!
//! `erased-serde` does the same, but turns the format's errors into strings, and our diagnostics need them typed.
//!
//! This crate is internal to gameday. It does not support borrowed data, bytes, 128-bit fields, structs that are
//! written as sequences, or untagged enums in RON.

mod error;
mod format_adapter;
mod object_safe_traits;
mod type_adapter;
pub mod yaml;

use std::marker::PhantomData;

use format_adapter::Seed;
use object_safe_traits::take;
use serde::de::{Deserialize, DeserializeOwned, DeserializeSeed, Deserializer};
use type_adapter::with_seed;

/// Deserializes a `T` through trait objects, from any format.
#[derive(Debug)]
pub struct Dynamic<T> {
    /// The deserialized value.
    pub value: T,
}

impl<'de, T: DeserializeOwned> Deserialize<'de> for Dynamic<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Dynamic<T>, D::Error> {
        let mut deserializer = Some(deserializer);
        let value = with_seed(PhantomData, &mut |seed| Seed(seed).deserialize(take(&mut deserializer)))?;
        Ok(Dynamic { value: value.expect("the seed was called") })
    }
}

/// Deserializes an intermediate type and converts it to a `T`. The intermediate type is hidden behind a trait object.
pub struct Erased<T>(Box<Read<T>>);

/// A type-erased function that deserializes a `T`. It passes a serde seed to its callback, which runs the seed on the
/// input. It returns the value, or `None` on failure.
type Read<T> = dyn Fn(&mut dyn FnMut(object_safe_traits::Seed<'_>) -> Result<(), ()>) -> Option<T> + Send + Sync;

impl<T> Erased<T> {
    /// Reads an `S`, and passes it to `convert`.
    pub fn new<S: DeserializeOwned>(convert: impl Fn(S) -> T + Send + Sync + 'static) -> Erased<T> {
        Erased(Box::new(move |run| with_seed(PhantomData, run).ok().flatten().map(&convert)))
    }
}

impl<'de, T> DeserializeSeed<'de> for &Erased<T> {
    type Value = T;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<T, D::Error> {
        let mut deserializer = Some(deserializer);
        let mut failure = None;
        let value =
            self.0(&mut |seed| Seed(seed).deserialize(take(&mut deserializer)).map_err(|error| failure = Some(error)));
        value.ok_or_else(|| failure.expect("the seed was called"))
    }
}

/// A RON error with the path of the value that caused it.
pub type RonError = serde_path_to_error::Error<ron::Error>;

/// Deserializes a `T` from RON. The parser is compiled in this crate, which is optimised even if the caller is not.
///
/// # Errors
///
/// The first syntax or type error.
pub fn from_ron<T: DeserializeOwned>(reader: &mut ron::Deserializer<'_>) -> Result<T, RonError> {
    Ok(with_seed(PhantomData, &mut |seed| read_ron(reader, seed))?.expect("the seed was called"))
}

#[inline(never)]
fn read_ron(reader: &mut ron::Deserializer<'_>, seed: object_safe_traits::Seed<'_>) -> Result<(), RonError> {
    let mut track = serde_path_to_error::Track::new();
    let result = Seed(seed).deserialize(serde_path_to_error::Deserializer::new(reader, &mut track));
    result.map_err(|error| RonError::new(track.path(), error))
}
