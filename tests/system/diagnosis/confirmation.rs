//! Tests of confirmation.
