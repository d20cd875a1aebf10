//! Describes what a fault search did and did not test, as text and as JSON.

use std::collections::BTreeMap;

use crate::{Incident, ScheduledFault, Scope, Untested};
use serde_json::{Map, Value, json};

use super::{counted, first_few};

/// Formats counts by kind of fault, as in "Crash 12, Pause 9".
fn by_kind(counts: &BTreeMap<String, u64>) -> String {
    counts.iter().map(|(kind, count)| format!("{kind} {count}")).collect::<Vec<_>>().join(", ")
}

fn reason(reason: Untested) -> &'static str {
    match reason {
        Untested::NoEffect => "never had an effect",
        Untested::NotReached => "in no completed run",
        Untested::NoRedundancy => "would take down a single point of failure",
        Untested::NoTarget => "no target",
        Untested::Excluded => "not in `search.faults`",
        _ => "not supported by search",
    }
}

/// Describes the coverage of a search that found no violation: which faults were injected, had no effect or were not
/// tested.
pub(super) fn sentences(scope: &Scope) -> Vec<String> {
    let untested = scope.untested.iter().map(|(why, kinds)| format!("{} ({})", kinds.join(", "), reason(*why)));
    let untested: Vec<String> = untested.chain([format!("faults longer than {}", scope.lasts_max)]).collect();
    let sentences = [
        (!scope.injected.is_empty()).then(|| format!("Faults injected: {}.", by_kind(&scope.injected))),
        (!scope.hit_nothing.is_empty()).then(|| {
            let schedules = counted(scope.without_effect, "schedule");
            format!("Faults that hit nothing: {}. {schedules} had no effect at all.", by_kind(&scope.hit_nothing))
        }),
        Some(format!("Not tested: {}.", untested.join("; "))),
        (!scope.untargeted.is_empty())
            .then(|| format!("Services that no effective fault targeted: {}.", first_few(&scope.untargeted))),
        (!scope.untargeted_components.is_empty()).then(|| {
            format!("Components that no effective fault targeted: {}.", first_few(&scope.untargeted_components))
        }),
    ];
    sentences.into_iter().flatten().collect()
}

pub(super) fn data(scope: &Scope) -> Value {
    let incident = |found: &Incident| {
        let Incident { harm, subject, from_s, to_s, size, .. } = found;
        json!({ "harm": harm.id(), "subject": subject, "from_s": from_s, "to_s": to_s, "size": size })
    };
    let faults = |schedule: &Vec<ScheduledFault>| schedule.iter().map(ScheduledFault::written).collect::<Vec<_>>();
    let untested = scope.untested.iter().map(|(reason, kinds)| (reason.id().to_owned(), json!(kinds)));
    let other_harm = scope.other_harm.iter().map(|(harm, count)| (harm.id().to_owned(), json!(count)));
    json!({
        "incidents_without_faults": scope.baseline_incidents.iter().map(incident).collect::<Vec<_>>(),
        "injected": scope.injected,
        "hit_nothing": scope.hit_nothing,
        "schedules_without_effect": scope.without_effect,
        "over_size_limit": scope.oversized.iter().map(faults).collect::<Vec<_>>(),
        "other_harm": other_harm.collect::<Map<_, _>>(),
        "untested": untested.collect::<Map<_, _>>(),
        "untargeted_services": scope.untargeted,
        "untargeted_components": scope.untargeted_components,
    })
}
