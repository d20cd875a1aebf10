//! Reviews the change between two versions of a repository, or of one scenario.

mod changed_files;
mod changed_settings;
mod git;
mod neighbours;
mod other_targets;
pub mod output;
mod pairs;
mod reviewer;

pub use self::changed_files::ChangedFiles;
pub use self::git::Checkout;
pub use self::pairs::Versions;
pub use self::reviewer::Reviewer;
