//! Generic containers and helpers. Nothing here depends on a model.

pub(crate) mod labelled;
pub(crate) mod refuse;
pub mod slots;
pub(crate) mod table;
