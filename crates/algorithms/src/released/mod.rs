//! The released forms of this crate's [scenario types](crate::spec), and the conversion that all released types use.
//!
//! A released type is exhaustive, so it can gain no field or variant. It therefore holds only data, and its methods
//! convert it to the internal type. gameday itself never uses it.
#![allow(clippy::disallowed_types, reason = "this module defines the released types")]

mod declarations;
pub(crate) mod policy;
pub(crate) mod scale;
pub(crate) mod traffic;

use std::fmt;

use indexmap::IndexMap;
use sim_core::strategy::Listing;

/// A released type that has an internal counterpart.
pub trait Released: Sized {
    /// The type that gameday uses.
    type Internal;

    /// Converts this value. The settings that it lacks get their defaults.
    fn to_internal(&self) -> Self::Internal;

    /// Converts `internal`, without the fields that the released type lacks.
    ///
    /// # Errors
    ///
    /// If `internal` has a variant that the released type lacks.
    fn from_internal(internal: &Self::Internal) -> Result<Self, NewVariant>;
}

/// The error for an enum variant that was added after its enum was released.
#[derive(Clone, Debug)]
pub struct NewVariant {
    family: &'static str,
    name: String,
}

impl NewVariant {
    /// Describes `variant` of the enum `family`.
    pub fn new(family: &'static str, variant: &dyn fmt::Debug) -> NewVariant {
        let name = format!("{variant:?}").chars().take_while(char::is_ascii_alphanumeric).collect();
        NewVariant { family, name }
    }
}

impl fmt::Display for NewVariant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let NewVariant { family, name } = self;
        write!(f, "{name} is newer than the Rust type `{family}`; run this scenario with `gameday::Scenario`")
    }
}

impl<T: Released> Released for Option<T> {
    type Internal = Option<T::Internal>;

    fn to_internal(&self) -> Self::Internal {
        self.as_ref().map(T::to_internal)
    }

    fn from_internal(internal: &Self::Internal) -> Result<Self, NewVariant> {
        internal.as_ref().map(T::from_internal).transpose()
    }
}

impl<T: Released> Released for Box<T> {
    type Internal = Box<T::Internal>;

    fn to_internal(&self) -> Self::Internal {
        Box::new(T::to_internal(self))
    }

    fn from_internal(internal: &Self::Internal) -> Result<Self, NewVariant> {
        T::from_internal(internal).map(Box::new)
    }
}

impl<T: Released> Released for Vec<T> {
    type Internal = Vec<T::Internal>;

    fn to_internal(&self) -> Self::Internal {
        all_to_internal(self)
    }

    fn from_internal(internal: &Self::Internal) -> Result<Self, NewVariant> {
        internal.iter().map(T::from_internal).collect()
    }
}

impl<T: Released> Released for IndexMap<String, T> {
    type Internal = IndexMap<String, T::Internal>;

    fn to_internal(&self) -> Self::Internal {
        self.iter().map(|(name, value)| (name.clone(), value.to_internal())).collect()
    }

    fn from_internal(internal: &Self::Internal) -> Result<Self, NewVariant> {
        internal.iter().map(|(name, value)| Ok((name.clone(), T::from_internal(value)?))).collect()
    }
}

/// Converts each of `values`.
pub fn all_to_internal<T: Released>(values: &[T]) -> Vec<T::Internal> {
    values.iter().map(T::to_internal).collect()
}

/// Converts a value that was computed from released values only, and so has no new variant.
///
/// # Panics
///
/// If it has one.
pub fn to_released<T: Released>(internal: &T::Internal) -> T {
    T::from_internal(internal).unwrap_or_else(|error| panic!("{error}"))
}

/// Converts a value that serde has read. A setting that the released type lacks is an error, so that it is not lost.
///
/// # Errors
///
/// If `internal` has such a setting, or a new variant.
pub fn without_loss<T: Released<Internal: PartialEq>>(internal: &T::Internal) -> Result<T, String> {
    let released = T::from_internal(internal).map_err(|error| error.to_string())?;
    if released.to_internal() != *internal {
        return Err("this has a setting that is newer than its Rust type; read it with `scenarios::load`".to_owned());
    }
    Ok(released)
}

/// Finds the strategy `name` in the list of an internal family.
///
/// # Panics
///
/// If there is none. In a constant, that is a compile error.
pub const fn listing(all: &[Listing], name: &str) -> Listing {
    let mut index = 0;
    while !all[index].name.eq_ignore_ascii_case(name) {
        index += 1;
    }
    all[index]
}
