//! Integration tests of the models, through their public API.
#![allow(clippy::disallowed_types, reason = "these tests build worlds through the released API")]

mod chaos;
mod control_plane;
mod regressions;
mod world;
