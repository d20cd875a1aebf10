//! End-to-end calibration tests. They import telemetry from a system with known parameters, then run or inspect the
//! resulting scenario.

mod calls;
mod capacity;
mod existing_scenarios;
mod incomplete_recordings;
mod logs;
mod metrics;
mod noisy_recordings;
mod queueing;
mod reconciliation;
mod round_trip;
mod spans;
mod support;
mod traffic;
mod unmodelled_behaviour;
mod unreliable_recordings;
mod verdict;
