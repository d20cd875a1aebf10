//! Tests of hanging.
