//! Generic containers and helpers. Nothing here depends on a model.

pub mod labelled;
pub mod refuse;
pub mod slots;
pub mod table;
