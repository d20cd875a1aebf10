//! Reads settings in unit tests, with the RON extensions and the deserializer that scenario files use.
//!
//! This keeps builds fast. With `ron::from_str`, the compiler would generate and optimise a separate parser for every
//! type.

use ron::extensions::Extensions;
use ron::{Deserializer, Options};
use serde::de::DeserializeOwned;

pub(crate) fn read<T: DeserializeOwned>(text: &str) -> Result<T, String> {
    let options =
        Options::default().with_default_extension(Extensions::IMPLICIT_SOME | Extensions::UNWRAP_VARIANT_NEWTYPES);
    let mut reader = Deserializer::from_str_with_options(text, &options).map_err(|error| error.to_string())?;
    let value = dyn_deserialize::from_ron(&mut reader).map_err(|error| error.to_string())?;
    reader.end().map_err(|error| error.to_string())?;
    Ok(value)
}
