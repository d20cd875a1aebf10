//! Tests of the store, queries and rules together.

mod caches;
mod rule_evaluation_limits;

use sim_core::{SimDuration, Time};

use crate::promql::Settings;
use crate::rules::Rules;
use crate::watch::Watch;

fn at(seconds: u64) -> Time {
    Time::ZERO + SimDuration::from_secs(seconds)
}

/// Builds a monitoring stack with one rule group, evaluated every 15 s. `rules` are YAML flow mappings.
fn watch(rules: &[String]) -> Watch {
    let file = format!("groups: [{{ name: test, interval: 15s, rules: [{}] }}]", rules.join(", "));
    let rules = Rules::parse(&file, Settings::default()).unwrap();
    let config = "{ route: { receiver: none }, receivers: [{ name: none }] }".parse().unwrap();
    Watch::new(Settings::default(), vec![rules], Vec::new(), config)
}

fn rule(kind: &str, name: &str, expression: &str) -> String {
    format!("{{ {kind}: {name}, expr: '{expression}' }}")
}
