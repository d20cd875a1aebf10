//! Tests calibrating scenarios from telemetry through the command line.

mod command;
mod host;
mod load_tests;
mod real_systems;
mod warnings;
