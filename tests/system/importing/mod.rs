//! Tests `gameday import` on folders and files.

mod encodings;
mod repositories;
