//! Integration tests of the models, through their public API.

mod balance;
mod chaos;
mod control_plane;
mod layers;
mod regressions;
mod world;
