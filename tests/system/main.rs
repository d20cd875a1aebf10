//! Tests of the command line and the `gameday` library. They share one executable, so that it is linked once.

mod advise;
mod alerts;
mod api_compatibility;
mod browser;
mod built_in_scenarios;
mod calibration;
mod capacity;
mod ci;
mod cli;
mod composition;
mod custom_strategies;
mod debug_build;
mod diagnosis;
mod docs;
mod editors;
mod exports;
mod fault_search;
mod file_compatibility;
mod fuzzing;
mod importing;
mod large_studies;
mod limits;
#[cfg(feature = "mcp")]
mod mcp;
mod prometheus_series;
mod reference;
mod resilience_score;
mod results_folder;
mod review;
mod run_files;
mod studies;
mod support;
mod test_command;
mod unusual_names;
mod verdicts;
mod warnings;
