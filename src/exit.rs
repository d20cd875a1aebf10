//! The exit codes of the process. Usage errors exit with 2 from within clap.

use std::process::ExitCode;

use sim_core::results::Verdict;

/// The outcome of a subcommand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Exit {
    /// The command succeeded.
    Pass = 0,
    /// The command could not be completed, for example because a file could not be written.
    Failure = 1,
    /// A scenario or study is invalid.
    Invalid = 3,
    /// A comparison or a review found a regression, a result differs from its snapshot by more than is allowed, or a
    /// file is not formatted.
    Regression = 4,
    /// A check failed, an audit found a weak point, a search found a violated goal, a load is above the capacity, a
    /// task is not solved, a durability target is missed, a scenario does not predict a load test, or a strict import
    /// left something out. An inconclusive result also has this code if `--fail-on-inconclusive` applies.
    CheckFailed = 99,
    /// The command was interrupted with Ctrl-C. Completed work is kept.
    Interrupted = 130,
}

/// The verdicts that give a non-zero exit code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum FailOn {
    Nothing,
    Failure,
    AnythingButPass,
}

impl FailOn {
    /// Applies `--fail-on-inconclusive` to a command that otherwise fails on `self`.
    pub(crate) fn or_strict(self, is_strict: bool) -> FailOn {
        if is_strict { FailOn::AnythingButPass } else { self }
    }

    /// The exit code for `verdict`. `failure` is the command's code for a failure.
    pub(crate) fn exit(self, verdict: Verdict, failure: Exit) -> Exit {
        match (self, verdict) {
            (FailOn::Nothing, _) | (_, Verdict::Pass) | (FailOn::Failure, Verdict::Inconclusive) => Exit::Pass,
            _ => failure,
        }
    }
}

impl From<Exit> for ExitCode {
    fn from(exit: Exit) -> ExitCode {
        ExitCode::from(exit as u8)
    }
}
