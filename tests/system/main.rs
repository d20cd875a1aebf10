//! Tests of the whole product. They share one executable, so that it is linked once and baseline runs are reused.

#[path = "../support/mod.rs"]
mod support;

mod advise;
mod api_compatibility;
mod browser;
mod built_in;
mod calibration;
mod capacity;
mod ci;
mod cli;
mod determinism;
mod diagnosis;
mod docs;
mod exports;
mod fuzzing;
mod importing;
mod large_systems;
mod library;
mod limits;
#[cfg(feature = "mcp")]
mod mcp;
mod metamorphic;
mod production;
mod reference;
mod results_folder;
mod review;
mod run_files;
mod search;
mod strategies;
mod studies;
mod swarm;
mod upgrade;
mod variants;
