//! Calibration on the command line.

mod command;
mod real_systems;
mod warnings;
