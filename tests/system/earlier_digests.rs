//! Checks that the scenarios of the library simulate the same events as in earlier releases.

use std::process::Command;

use gameday_test_support::{TempFolder, sampled};

fn digest_of_binary(scenario: &str, overrides: &[&str]) -> String {
    let folder = TempFolder::new("digest", "empty", "");
    let mut command = Command::new(env!("CARGO_BIN_EXE_gameday"));
    command.current_dir(folder.path()).args(["run", scenario, "--no-report", "--cap", "1", "--format", "json"]);
    for text in overrides {
        command.args(["--set", text]);
    }

    let output = command.output().unwrap();
    let summary: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("{output:?}"));
    summary["digest"].as_str().unwrap().to_owned()
}

/// A change to the simulation that is meant to alter a digest removes its line from the fixture, and gives the reason
/// in the changelog.
#[test]
fn library_scenarios_keep_the_digests_of_earlier_releases() {
    let recorded = [
        include_str!("../fixtures/format-3-afe42d22/digests.txt"),
        include_str!("../fixtures/format-3-c19037f3/digests.txt"),
        include_str!("../fixtures/format-3-0.4.0/digests.txt"),
    ];
    // The last column is the hash of the summary, which differs between releases with the same digest.
    let lines = recorded.iter().flat_map(|text| text.lines()).map(|line| line.rsplit_once(' ').unwrap().0);
    for line in sampled("scenarios", std::collections::BTreeSet::from_iter(lines)) {
        let (name, expected) = line.split_once(' ').unwrap();
        assert_eq!(digest_of_binary(name, &["replications=1"]), expected, "{name}");
    }
}
