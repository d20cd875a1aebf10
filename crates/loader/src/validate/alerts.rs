//! Warns about monitoring configuration that has no effect: alerts that cannot be evaluated, or only in part, and
//! unsupported Alertmanager settings.

use indexmap::{IndexMap, IndexSet};
use monitoring::rules::{Evaluability, Status};

use crate::inputs::Inputs;
use crate::text::{Code, Problem};

/// The maximum number of warnings, one per reason, about alerts that cannot be evaluated. A shared rule file can
/// produce hundreds of reasons.
const REASONS_MAX: usize = 10;

/// Returns a warning for each reason why alerts cannot be evaluated, and for each unsupported Alertmanager setting.
/// The scenario must be valid.
pub fn unmeasured(inputs: &Inputs) -> Vec<Problem> {
    let Some(watch) = &inputs.watch else { return Vec::new() };
    let statuses = watch.statuses();
    let mut by_reason: IndexMap<(&str, &str), IndexSet<&str>> = IndexMap::new();
    // Alerts that are not applicable need no action, so they come last.
    for wanted in [Evaluability::NotEvaluable, Evaluability::Partial, Evaluability::NotApplicable] {
        for Status { name, reasons, .. } in statuses.iter().filter(|status| status.evaluability == wanted) {
            let reason = reasons.first().map_or("", String::as_str);
            by_reason.entry((wanted.label(), reason)).or_default().insert(name.as_str());
        }
    }
    let warning = |message: String| Problem::new(Code::Unmeasured, "monitoring.rules", message);
    let mut found =
        Vec::from_iter(watch.lacks_alerts().then(|| warning("the rule files have no alerting rules".into())));
    for ((label, reason), alerts) in by_reason.iter().take(REASONS_MAX) {
        let message = match alerts.len() {
            1 => format!("alert {} is {label}: {reason}", alerts[0]),
            count => format!("alert {} and {} more are {label}: {reason}", alerts[0], count - 1),
        };
        found.push(warning(message).help("`gameday list metrics` shows the simulated series"));
    }
    let others: usize = by_reason.values().skip(REASONS_MAX).map(IndexSet::len).sum();
    if others > 0 {
        let message = format!("{others} more of the {} alerts cannot be fully evaluated", statuses.len());
        found.push(warning(message).help("`gameday run` lists each alert with its reason in alert_rules.csv"));
    }
    let left_out = |what: &String| Problem::new(Code::Unmeasured, "monitoring.alertmanager", what.clone());
    found.extend(watch.left_out().iter().map(left_out));
    found
}
