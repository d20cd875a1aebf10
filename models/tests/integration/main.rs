//! The models, driven through their public API.

mod balance;
mod chaos;
mod control_plane;
mod layers;
mod mishaps;
mod world;
