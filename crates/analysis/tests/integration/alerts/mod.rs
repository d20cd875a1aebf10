//! Tests of loading Prometheus rule files, and of the results that a run reports for each alert.

mod detection;
mod evaluability;
mod firing_and_silent_checks;
mod paging;
mod reports;
mod rule_files;

use std::path::Path;

use gameday_loader::Loaded;
use gameday_loader::text::Source;
use sim_core::results::Results;

use crate::support::fixtures::alerts::{ERRORS, OUTAGE, file, outcomes};

/// Loads [`OUTAGE`] with the text of a rule file and with overrides.
fn load(text: &str, overrides: &[&str]) -> Result<Loaded, String> {
    let source = OUTAGE.replace("    faults:", &format!("    monitoring: (rules: [{text:?}]),\n    faults:"));
    let set = |source: Source, setting: &&str| source.set(setting).unwrap_or_else(|error| panic!("{}", error.message));
    let source = overrides.iter().fold(Source::new("outage.ron", &source), set);
    gameday_analysis::parse(&source, Path::new(".")).map_err(|error| error.to_string())
}

fn run(rules: &[&str], overrides: &[&str]) -> Results {
    crate::support::simulate(&load(&file(rules), overrides).unwrap_or_else(|error| panic!("{error}")))
}

/// The verdict and reason of one check, such as `metric: "A.rang", below: 1`.
fn check(rules: &[&str], overrides: &[&str], check: &str) -> String {
    let expect = format!("expect=[({check})]");
    let check = run(rules, &[overrides, &[&expect]].concat()).checks.remove(0);
    format!("{:?} {}", check.verdict, check.reason).trim().to_owned()
}
