//! Tests that all commands give the verdict of the one assessment, and that a pass needs evidence.

mod bad_input;
mod chance;
mod conditions;
mod exit_codes;
mod gates;
mod generated;
mod hidden_outages;
mod known_truth;
mod recommendations;
mod releases;
mod sampling;
mod unknowns;
mod warm_up;

use serde_json::Value;

use crate::support::scratch::Scratch;

/// Runs gameday with `--format json`, and returns the exit code and the output. In `arguments`, `~` stands for a space
/// within an argument.
#[track_caller]
fn json(scratch: &Scratch, arguments: &str) -> (i32, Value) {
    let words: Vec<String> = arguments.split(' ').map(|word| word.replace('~', " ")).collect();
    let output = scratch.run(&Vec::from_iter(words.iter().map(String::as_str).chain(["--format", "json"])));
    let errors = String::from_utf8_lossy(&output.stderr);
    let object = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("gameday {arguments}: {errors}"));
    (output.status.code().unwrap(), object)
}

/// The command that runs `s.ron` with `options`. It adds no replications, unless they ask for some.
fn run_as_stated(options: &str) -> String {
    let cap = if options.contains("--reps") { "" } else { " --cap 1" };
    format!("run s.ron --no-report{cap} {options}").trim_end().to_owned()
}

/// Runs gameday with `arguments`, and then the `gameday run` command that it suggests, with `--fail-on-inconclusive`.
/// Returns the exit code of that run, or `None` if no run is suggested.
fn run_suggested(scratch: &Scratch, arguments: &str) -> Option<i32> {
    let (_, output) = scratch.code_and_output(&arguments.split(' ').collect::<Vec<_>>());
    let command = output.lines().find_map(|line| line.strip_prefix("Next    gameday run "))?;
    // Split on spaces outside single quotes, as a shell does.
    let words = command.split('\'').enumerate().flat_map(|(index, piece)| match index % 2 {
        0 => piece.split_whitespace().collect(),
        _ => vec![piece],
    });
    Some(scratch.code(&Vec::from_iter(["run", "--no-report", "--fail-on-inconclusive"].into_iter().chain(words))))
}
