//! Describes the incident of an assessment, for the first screen of a report that has no run of its own to show.

use gameday_analysis::assessment::Assessment;
use reports::terminal::quantity;

/// The maximum number of effects that follow the root cause.
const EFFECTS_MAX: usize = 2;

/// The harm, the root cause and its effects, each with a label. Empty if most replications have no incident.
pub fn incident_facts(assessment: &Assessment) -> Vec<(&'static str, String)> {
    let Some((incident, causes)) = assessment.incident() else { return Vec::new() };
    let place = if incident.subject.is_empty() { String::new() } else { format!(" in {}", incident.subject) };
    let size = quantity(incident.size as f64, incident.harm.unit());
    let mut facts = vec![("Incident", format!("{}{place} ({size} in a typical run)", incident.harm.label()))];
    if let Some((root, effects)) = causes.split_first() {
        let effects = &effects[..effects.len().min(EFFECTS_MAX)];
        facts.push(("Likely root cause", root.clone()));
        facts.extend((!effects.is_empty()).then(|| ("As a result", effects.join("; "))));
    }
    facts
}
