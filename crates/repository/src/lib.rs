//! Applies [`review`] and [`audit`] to a repository: finds its [`targets`], reads its [`project`] file and its Git
//! history, and describes the results. `gameday-review` simulates each target.

pub mod audit;
pub mod boundary;
mod failure;
pub mod locations;
pub mod project;
pub mod review;
pub mod targets;
pub mod versions;

use std::path::PathBuf;

use import::layout::Request;

pub use self::failure::Failure;

/// What to review or audit, and how.
pub struct Options {
    /// The files and folders that the user has named.
    pub files: Vec<PathBuf>,
    /// The names of the chosen targets. Empty if the choice is left to gameday.
    pub targets: Vec<String>,
    /// How to render configuration. It has no inputs.
    pub request: Request,
    /// Whether the `render` commands of the project file may run.
    pub run_commands: bool,
    /// The file of assumptions that replaces that of the project file.
    pub assume: Option<String>,
    pub overrides: Vec<String>,
    pub seed: Option<u64>,
    /// The maximum number of seeds per drill.
    pub cap: u32,
}
