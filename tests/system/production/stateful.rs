//! Stateful.
