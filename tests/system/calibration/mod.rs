//! Calibration, end to end: telemetry with a known truth is imported, and the scenario is run or inspected.

mod calls;
mod capacity;
mod command;
mod existing_scenarios;
mod generate;
mod incomplete;
mod logs;
mod metrics;
mod noisy_recordings;
mod queueing;
mod round_trip;
mod spans;
mod support;
mod systems;
mod traffic;
mod unmodelled;
mod unreliable_recordings;
mod verdict;
