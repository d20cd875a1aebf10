//! The result of one conformance case.

use gameday_test_support::slow_case_sampling;

/// Whether to run the slow statistical case `name`. Normally only a sample of them runs, but all do if `GAMEDAY_CASES`
/// is set.
pub(crate) fn is_in_sample(name: &str) -> bool {
    std::env::var_os("GAMEDAY_CASES").is_some()
        || slow_case_sampling::is_small_case(name)
        || slow_case_sampling::includes("conformance", name)
}

/// The name and result of one conformance case.
pub(crate) struct Case {
    /// The name of the case within its family.
    pub(crate) name: String,
    /// The result. An error describes the mismatch.
    pub(crate) verdict: Result<(), String>,
    /// The reason why the case was skipped, if it was. It then counts as neither passed nor failed.
    pub(crate) left_out: Option<String>,
}

impl Case {
    /// Calls `run` and records its result as the case `name`.
    pub(crate) fn new(name: impl Into<String>, run: impl FnOnce() -> Result<(), String>) -> Case {
        Case { name: name.into(), verdict: run(), left_out: None }
    }

    /// Runs a slow statistical case if it belongs to the sample selected for this test run, and otherwise marks it as
    /// skipped.
    pub(crate) fn sampled(name: impl Into<String>, run: impl FnOnce() -> Result<(), String>) -> Case {
        let name = name.into();
        if is_in_sample(&name) { Case::new(name, run) } else { Case::left_out(name, slow_case_sampling::REASON) }
    }

    /// A case that was not run.
    pub(crate) fn left_out(name: impl Into<String>, why: impl Into<String>) -> Case {
        Case { name: name.into(), verdict: Ok(()), left_out: Some(why.into()) }
    }

    /// A single failed case for a file that could not be parsed.
    pub(crate) fn unreadable(error: impl std::fmt::Display) -> Vec<Case> {
        vec![Case::new("the file", || Err(error.to_string()))]
    }
}
