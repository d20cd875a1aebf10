//! Warns about monitoring configuration that has no effect: rules that query a metric which is not simulated, so that
//! their alerts never fire, and unsupported Alertmanager settings.

use std::collections::BTreeMap;

use crate::inputs::Inputs;
use crate::schema::all_metrics;
use crate::text::{Code, Problem};

/// Returns a warning for each queried metric that is not simulated, and for each unsupported Alertmanager setting. The
/// scenario must be valid.
pub fn unmeasured(inputs: &Inputs) -> Vec<Problem> {
    let mut rules: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let is_known = |metric: &str| all_metrics().any(|(name, ..)| name == metric);
    for (rule, metric) in inputs.watch.iter().flat_map(|watch| watch.unknown(&is_known)) {
        let rules = rules.entry(metric).or_default();
        if !rules.contains(&rule) {
            rules.push(rule);
        }
    }
    let problem = |(metric, rules): (&str, Vec<&str>)| {
        let others = if rules.len() > 1 { format!(" and {} more", rules.len() - 1) } else { String::new() };
        let message = format!("metric {metric} is not simulated (queried by {}{others})", rules[0]);
        Problem::new(Code::Unmeasured, "monitoring.rules", message)
            .help("`gameday list metrics` shows the available metrics")
    };
    let left_out = inputs.watch.iter().flat_map(|watch| watch.left_out());
    let left_out = left_out.map(|what| Problem::new(Code::Unmeasured, "monitoring.alertmanager", what.clone()));
    rules.into_iter().map(problem).chain(left_out).collect()
}
