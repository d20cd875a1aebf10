//! Calibration on the command line.

mod command;
mod systems;
mod warnings;
