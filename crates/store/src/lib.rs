//! Results folders and the runs that are stored in them, in every format. See docs/compatibility.md.
//!
//! - [`results_folder`] replaces a folder in one step, and [`Cells`] keeps the finished replications in it.
//! - [`stored_run`] and [`stored_sweep`] read what this or an earlier release has written.
//! - [`whole_file`] writes a single file in one step.

mod cell_files;
pub mod cells;
pub mod data_files;
pub mod format;
mod legacy_sweep;
pub mod results_folder;
pub mod scenario_files;
mod simulator_version;
pub mod stored_batches;
pub mod stored_run;
pub mod stored_sweep;
pub mod whole_file;

pub use self::cell_files::cell_files;
pub use self::cells::Cells;
pub use self::simulator_version::Simulator;
