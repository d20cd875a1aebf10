//! Generic containers and helpers. Nothing here depends on the simulated system.

pub mod labelled;
pub mod slots;
pub mod table;
pub mod validation;
