//! Integration tests of the models, through their public API.

mod chaos;
mod control_plane;
mod regressions;
mod world;
