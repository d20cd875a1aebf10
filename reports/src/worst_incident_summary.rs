//! Summarises a run's worst incident in a few sentences, for commands that do not print the full run summary.

use sim_core::results::Results;

use crate::summary::incident::incidents;
use crate::summary::root_cause::{Explained, METASTABLE};

/// Returns sentences that describe the worst incident's period, impact, trigger and root cause. Empty if there was no
/// incident.
pub fn describe_worst_incident(results: &Results) -> Vec<String> {
    worst_incident_facts(results).iter().map(|(label, text)| format!("{label}: {text}.")).collect()
}

/// The label and the text of each sentence of [`describe_worst_incident`].
pub fn worst_incident_facts(results: &Results) -> Vec<(&'static str, String)> {
    let Some((incident, worst)) = incidents(results).into_iter().zip(&results.troubles).next() else {
        return Vec::new();
    };

    let mut facts = vec![("Worst incident", format!("{}; {}", incident.impact, incident.period))];
    facts.extend(incident.context);
    facts.push(match worst.why.chain.last() {
        Some(root) if worst.why.chain.iter().all(|cause| cause.is_certain) => ("Root cause", root.claim.clone()),
        Some(root) => ("Likely root cause", root.claim.clone()),
        None => ("Root cause", "not identified".to_owned()),
    });

    let effects: Vec<&str> = worst.why.chain.iter().rev().skip(1).map(|cause| cause.claim.as_str()).collect();
    if !effects.is_empty() {
        facts.push(("As a result", effects.join("; ")));
    }
    facts.extend(incident.causes.into_iter().filter(|cause| cause.label == METASTABLE).map(Explained::in_sentences));
    facts
}
