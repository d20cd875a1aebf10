//! Tests calibrating scenarios from telemetry through the command line.

mod command;
mod real_systems;
mod warnings;
