//! Rule files, and what a run reports of each alert.

mod detection;
mod evaluability;
mod files;
mod imported;
mod paging;
mod reports;
mod silence;

use std::path::Path;

use language::Loaded;
use language::text::Source;
use sim_core::alert::AlertRule;
use sim_core::results::Results;

/// Half of the requests fail from minute 2 to minute 5.
const OUTAGE: &str = r#"Scenario(
    name: "outage", duration: "6min",
    services: { "shop": (replicas: 2, endpoints: { "buy": [Work("5ms")] }) },
    workloads: { "users": (to: "shop/buy", rate: "3/s") },
    faults: [(what: Errors("50%"), target: (service: "shop"), when: At("2min"), lasts: "3min")],
)"#;
const ERRORS: &str = r#"{ alert: Errors, expr: 'sum(rate(http_requests_total{code=~"5.."}[1m])) > 0.1' }"#;

/// A rule file with one group. Each rule is a YAML map on one line.
fn file(rules: &[&str]) -> String {
    rules.iter().fold("groups:\n- name: shop\n  rules:\n".to_owned(), |text, rule| format!("{text}  - {rule}\n"))
}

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

/// One line for each rule: its name, outcome and reason.
fn outcomes(results: &Results) -> Vec<String> {
    let line = |rule: &AlertRule| format!("{} {} {}", rule.alert, rule.outcome.id(), rule.reason).trim().to_owned();
    results.alert_rules().iter().map(line).collect()
}
