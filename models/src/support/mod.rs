//! Generic containers and helpers. Nothing here depends on a model.

pub(crate) mod labelled;
pub(crate) mod refuse;
#[cfg(test)]
pub(crate) mod settings;
pub mod slots;
pub(crate) mod table;
