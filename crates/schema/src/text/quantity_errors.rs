//! Recognises deserializer errors that come from a quantity type, such as a duration or a rate.
//!
//! A serde type error identifies the expected type only by the text that the type supplies. Each quantity type is
//! queried for that text once, so recognition does not depend on its wording.

use std::sync::LazyLock;

use models::amount::Amount;
use serde::de::DeserializeOwned;
use serde::de::value::BoolDeserializer;
use sim_core::{Bytes, Cores, Rate, Ratio, SimDuration};

use crate::schema::Bound;

static EXPECTED: LazyLock<[Option<String>; 7]> = LazyLock::new(|| {
    [
        expected_by::<SimDuration>(),
        expected_by::<Rate>(),
        expected_by::<Ratio>(),
        expected_by::<Bytes>(),
        expected_by::<Cores>(),
        expected_by::<Amount>(),
        expected_by::<Bound>(),
    ]
});

/// Whether `expected`, taken from a type error, belongs to a quantity type.
pub(super) fn is_quantity(expected: &str) -> bool {
    EXPECTED.iter().flatten().any(|known| known == expected)
}

/// Returns the "expected" text in the type errors of `T`. It provokes an error by deserializing a boolean, which no
/// quantity accepts.
fn expected_by<T: DeserializeOwned>() -> Option<String> {
    match T::deserialize(BoolDeserializer::<ron::Error>::new(true)) {
        Err(ron::Error::InvalidValueForType { expected, .. }) => Some(expected),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn types_with_units_are_recognised_as_quantities_and_strings_are_not() {
        assert!(EXPECTED.iter().all(|expected| expected.as_deref().is_some_and(is_quantity)));
        assert!(!is_quantity(&expected_by::<String>().unwrap()));
        assert!(!is_quantity("a name, such as \"v2\""));
    }
}
