//! Tests of pairwise.
