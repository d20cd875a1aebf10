//! Tests of harm.
