//! Reads what people's files have in common: encodings, CSV, dates, numbers and paths. Every command uses these functions, so
//! a file that one of them reads is read by all.

pub mod csv;
pub mod dates;
pub mod numbers;
pub mod paths;
pub mod text;
