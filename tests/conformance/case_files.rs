//! Finds the input files of conformance cases. Third-party files are not in the repository, and are read from
//! `../shared/cases`.

use std::path::{Path, PathBuf};

use crate::case_result::Case;

fn shared() -> PathBuf {
    PathBuf::from("../shared/cases")
}

/// Finds `name` in `folder`, or else in `subfolder` of the third-party data.
pub(crate) fn find(folder: &Path, subfolder: &str, name: &str) -> Option<PathBuf> {
    [folder.join(name), shared().join(subfolder).join(name)].into_iter().find(|path| path.exists())
}

/// Returns the result for a case whose input file is missing: skipped if the third-party data is not installed, and
/// failed otherwise.
pub(crate) fn missing(case: impl Into<String>, input: &str) -> Case {
    match shared().is_dir() {
        true => Case::new(case, || Err(format!("{input} is missing or unreadable"))),
        false => Case::left_out(case, "the third-party data in ../shared/cases is not installed"),
    }
}
