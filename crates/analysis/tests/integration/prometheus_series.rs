//! Tests of the simulated Prometheus series that alerting rules query.

mod catalogue;
mod kubernetes_alerts;
mod names;
mod requests;
mod resource_limits;

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::AtomicBool;

use gameday_analysis::scraped_series;
use gameday_engine::monitor::ScrapedSeries;
use gameday_loader::Loaded;
use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::results::Results;

use crate::support::TempFolder;
use crate::support::fixtures::prometheus_series::{CLUSTER, OUTAGE, rules};

fn parse(scenario: &str, overrides: &[&str], folder: &Path) -> Result<Loaded, String> {
    let set = |source: Source, setting: &&str| source.set(setting).unwrap_or_else(|error| panic!("{}", error.message));
    let source = overrides.iter().fold(Source::new("test.ron", scenario), set);
    gameday_analysis::parse(&source, folder).map_err(|error| error.to_string())
}

/// Loads a scenario with a rule file, in a folder named after `test`.
fn load(test: &str, scenario: &str, rules: &str, overrides: &[&str]) -> Loaded {
    let folder = TempFolder::new(&format!("series-{test}"), "rules.yaml", rules);
    let overrides = [&[r#"monitoring.rules=["rules.yaml"]"#], overrides].concat();
    parse(scenario, &overrides, folder.path()).unwrap_or_else(|error| panic!("{error}"))
}

/// The names of the alerts that fired, in alphabetical order.
fn fired(results: &Results) -> Vec<&str> {
    let alerts = results.entries("alerts", ["alert", "firing_s"]).into_iter();
    let names: BTreeSet<&str> = alerts.filter(|[_, since]| !since.is_empty()).map(|[name, _]| name).collect();
    names.into_iter().collect()
}

/// Runs a scenario with these alerts, and checks which of them fire.
#[track_caller]
fn assert_fired(test: &str, scenario: &str, alerts: &[(&str, &str)], overrides: &[&str], expected: &[&str]) {
    let results = crate::support::simulate(&load(test, scenario, &rules(alerts), overrides));
    assert_eq!(fired(&results), expected);
}

fn scraped(loaded: &Loaded) -> Vec<ScrapedSeries> {
    scraped_series(&loaded.scenario, &loaded.inputs, &AtomicBool::new(false)).unwrap()
}

/// The sum of the last samples of the series of `metric` that have all `labels`.
fn total(all: &[ScrapedSeries], metric: &str, labels: &[(&str, &str)]) -> f64 {
    let has = |series: &ScrapedSeries, label: &(&str, &str)| series.labels.iter().any(|(a, b)| (&**a, &**b) == *label);
    let own = all.iter().filter(|series| series.metric == metric && labels.iter().all(|label| has(series, label)));
    own.map(|series| series.samples.last().unwrap().1).sum()
}
