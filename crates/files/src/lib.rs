//! Reads what people's files have in common: encodings, dates, numbers and paths. Every command uses these functions, so
//! a file that one of them reads is read by all.

pub mod dates;
pub mod numbers;
pub mod paths;
pub mod text;

/// The characters that can separate the columns of a CSV file.
pub const CSV_DELIMITERS: [u8; 4] = [b',', b';', b'\t', b'|'];
