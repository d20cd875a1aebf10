//! What the monitoring's files say in vain: rules that ask for metrics which nothing here measures, whose alerts never ring
//! whatever happens; and what nobody follows of Alertmanager's file.

use std::collections::BTreeMap;

use crate::inputs::Inputs;
use crate::schema::METRICS;
use crate::text::{Code, Problem};

/// A warning for each metric that rules ask for and nobody measures, and for what Alertmanager does not do here. The scenario
/// is valid.
pub fn unmeasured(inputs: &Inputs) -> Vec<Problem> {
    let mut rules: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let is_known = |metric: &str| METRICS.iter().any(|(name, ..)| *name == metric);
    for (rule, metric) in inputs.watch.iter().flat_map(|watch| watch.unknown(&is_known)) {
        let rules = rules.entry(metric).or_default();
        if !rules.contains(&rule) {
            rules.push(rule);
        }
    }
    let problem = |(metric, rules): (&str, Vec<&str>)| {
        let others = if rules.len() > 1 { format!(" and {} more", rules.len() - 1) } else { String::new() };
        let message = format!("nothing here measures {metric}, which {}{others} asks for", rules[0]);
        Problem::new(Code::Unmeasured, "monitoring.rules", message).help("`gameday list metrics` has what there is")
    };
    let left_out = inputs.watch.iter().flat_map(|watch| watch.left_out());
    let left_out = left_out.map(|what| Problem::new(Code::Unmeasured, "monitoring.alertmanager", what.clone()));
    rules.into_iter().map(problem).chain(left_out).collect()
}
