//! Imported.
