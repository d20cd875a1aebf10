//! The `gameday test` command that confirms the winner of a study on a full sample of replications.

use gameday_answers::study::StudyVerdict;
use gameday_studies::study::{Plan, Request};
use sim_core::study::StudyResults;

use crate::console::Console;
use crate::shell_command;

/// The scenario of a study, with the overrides that all its configurations share.
pub(crate) struct StudiedScenario {
    file: String,
    overrides: Vec<String>,
}

impl StudiedScenario {
    pub(crate) fn of(request: &Request) -> StudiedScenario {
        StudiedScenario { file: request.scenario.clone(), overrides: request.set.clone() }
    }

    /// The stand-in for a scenario that only the shards of a sweep know.
    pub(crate) fn unknown() -> StudiedScenario {
        StudiedScenario { file: "SCENARIO".to_owned(), overrides: Vec::new() }
    }

    /// Prints the command that tests the winner of a study on a full sample, if it has checks.
    pub(crate) fn suggest_test(&self, verdict: &StudyVerdict, study: (&StudyResults, &Plan), console: &Console) {
        if let Some(settings) = verdict.winner_to_confirm(study) {
            console.note(&confirmation(&self.file, &[self.overrides.clone(), settings].concat()));
        }
    }
}

/// The note with the command that tests `file` with these `overrides`.
pub(crate) fn confirmation(file: &str, overrides: &[String]) -> String {
    format!("Confirm {}", shell_command::suggested("test", file, overrides))
}
