//! Calibration, end to end: telemetry with a known truth is imported, and the scenario is run or inspected.

mod calls;
mod capacity;
mod existing_scenarios;
mod incomplete_recordings;
mod logs;
mod metrics;
mod noisy_recordings;
mod queueing;
mod round_trip;
mod spans;
mod support;
mod traffic;
mod unmodelled;
mod unreliable_recordings;
mod verdict;
