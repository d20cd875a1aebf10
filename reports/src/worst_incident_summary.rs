//! Summarises a run's worst incident in a few sentences, for commands that do not print the full run summary.

use sim_core::results::Results;

use crate::summary::incident::incidents;
use crate::summary::root_cause::METASTABLE;

/// Returns sentences that describe the worst incident's period, impact, trigger and root cause. Empty if there was no
/// incident.
pub fn describe_worst_incident(results: &Results) -> Vec<String> {
    let Some((incident, worst)) = incidents(results).into_iter().zip(&results.troubles).next() else {
        return Vec::new();
    };
    let cause = match worst.why.chain.last() {
        Some(root) if worst.why.chain.iter().all(|cause| cause.is_certain) => format!("Root cause: {}.", root.claim),
        Some(root) => format!("Likely root cause: {}.", root.claim),
        None => "Root cause: not identified.".to_owned(),
    };
    let context = incident.context.iter().map(|(label, text)| format!("{label}: {text}."));
    let heading = format!("Worst incident: {}; {}.", incident.impact, incident.period);
    let effects: Vec<&str> = worst.why.chain.iter().rev().skip(1).map(|cause| cause.claim.as_str()).collect();
    let effects = (!effects.is_empty()).then(|| format!("As a result: {}.", effects.join("; ")));
    let sustained = incident.causes.iter().filter(|(label, _)| *label == METASTABLE);
    let sustained = sustained.map(|(label, text)| format!("{label}: {text}."));
    [heading].into_iter().chain(context).chain([cause]).chain(effects).chain(sustained).collect()
}
