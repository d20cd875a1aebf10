//! The types of other crates that the library offers: those that the manual names, and those in their signatures.

pub mod models;
pub mod sim_core;
