//! Tests that a debug build gives the same results as the release build.

use std::process::Command;

use rayon::prelude::*;

use crate::support::scratch::Scratch;
use crate::support::{self, SHORT_SCENARIOS};

/// Checks that no overflow check or debug assertion fails. `.ci/run` sets `GAMEDAY_DEBUG_BUILD` to the binary that
/// `.ci/checks` builds with both kinds of check enabled.
#[test]
#[ignore = "needs the path of a debug build in GAMEDAY_DEBUG_BUILD"]
fn a_debug_build_gives_the_same_results() {
    let binary = std::env::var("GAMEDAY_DEBUG_BUILD").expect("GAMEDAY_DEBUG_BUILD is the path of a binary");
    let scratch = Scratch::new("debug-build", "notes.txt", "");
    SHORT_SCENARIOS.par_iter().with_max_len(1).for_each(|&(name, overrides)| {
        let run = |mut command: Command| {
            command.arg("run").arg(support::folder().join(format!("{name}.ron")));
            command.args(overrides.iter().chain(&["replications=1"]).flat_map(|set| ["--set", set]));
            // Disable the scorecard to save time. It would only run the same model many more times.
            command.args(["--set", "scorecard=false", "--set", "min_resilience_score=None"]);
            let output = command
                .args(["--cap", "1", "--no-report", "--format", "json", "--out", name])
                .current_dir(&scratch.0)
                .output();
            let output = output.expect("the binary starts");
            assert!(
                matches!(output.status.code(), Some(0 | 99)),
                "{name}: {}",
                String::from_utf8_lossy(&output.stderr)
            );
            output.stdout
        };
        assert!(run(Command::new(&binary)) == run(scratch.command(&[])), "{name}");
    });
}
