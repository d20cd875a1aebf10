//! The first causes of all failed and slow requests in a run, as a table and as a time series.

use std::collections::BTreeMap;

use gameday_engine::measure::Measure;
use gameday_engine::measure::causes::StepCauses;
use gameday_loader::layout::{Caller, Layout};
use models::requests::attribution::{Kind, Part};
use sim_core::logs::FirstCause;
use sim_core::order::Order;
use sim_core::results::{Group, Series};

use super::{caller, name, ranked, versioned};

/// The time series shows at most this many of the most frequent causes.
const CURVES: usize = 6;

/// Counts failed and slow requests by their originating cause, most frequent cause first.
pub(crate) fn first_causes(layout: &Layout<'_>, measure: &Measure) -> Vec<FirstCause> {
    let mut all = BTreeMap::new();
    for (seen, step) in measure.causes.iter().zip(&measure.run.steps) {
        for ((cause, (workload, _)), bad) in &seen.bad {
            let at = versioned(layout, cause.at, cause.version);
            let caller = caller(layout, cause);
            let workload = layout.caller(Caller::Workload(*workload));
            let sum = all.entry((cause.kind.label(), at.clone(), caller, workload)).or_insert_with(|| FirstCause {
                cause: cause.kind.label(),
                at,
                caller: caller.to_owned(),
                workload: workload.to_owned(),
                from_s: step.end.as_secs_f64() - step.length.as_secs_f64(),
                ..FirstCause::default()
            });
            sum.failed += bad.failed;
            sum.late += bad.late;
            sum.to_s = step.end.as_secs_f64();
        }
    }

    let mut all = Vec::from_iter(all.into_values());
    all.order_by(|a, b| (b.failed + b.late).cmp(&(a.failed + a.late)));
    all
}

/// Builds a time series of the most frequent causes of failed or slow requests. Returns `None` if there were no such
/// requests.
pub(crate) fn series(layout: &Layout<'_>, measure: &Measure) -> Option<Series> {
    let counts = |step: &StepCauses| -> Vec<_> {
        step.bad.iter().map(|((cause, _), bad)| ((cause.kind, cause.at), bad.all())).collect()
    };
    let counts: Vec<_> = measure.causes.iter().map(counts).collect();
    let group = |(wanted, _): ((Kind, Part), f64)| {
        let rates = counts.iter().zip(&measure.run.steps).map(|(counts, step)| {
            counts.iter().filter(|(key, _)| *key == wanted).fold(0.0, |sum, (_, count)| sum + count)
                / step.length.as_secs_f64()
        });
        Group {
            subject: format!("{} at {}", wanted.0.label(), name(layout, wanted.1)),
            t_s: measure.run.steps.iter().map(|step| step.end.as_secs_f64()).collect(),
            values: vec![rates.collect()],
        }
    };
    let groups: Vec<Group> = ranked(counts.iter().flatten().copied()).into_iter().take(CURVES).map(group).collect();
    (!groups.is_empty()).then(|| Series::new("causes", "cause", &[("requests", "1/s")], groups))
}
