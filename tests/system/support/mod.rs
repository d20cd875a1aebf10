//! The shared helpers, and those that need the binary.

pub(crate) mod scratch;

pub(crate) use gameday_test_support::*;
