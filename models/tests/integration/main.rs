//! The models, driven through their public API.

mod balance;
mod chaos;
mod control_plane;
mod mishaps;
mod world;
