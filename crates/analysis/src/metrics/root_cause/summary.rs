//! The first causes of all failed and slow requests in a run, as a table and as a time series.

use std::collections::BTreeMap;

use gameday_engine::measure::Measure;
use gameday_engine::measure::causes::{BadRequests, StepCauses};
use gameday_spec::layout::{Caller, Layout};
use models::requests::attribution::{Kind, Part};
use sim_core::order::Order;
use sim_core::results::{Group, Series, Table};

use super::{caller, name, ranked, versioned};

/// The time series shows at most this many of the most frequent causes.
const CURVES: usize = 6;

/// Builds a table that counts failed and slow requests by their originating cause, most frequent cause first.
pub(in crate::metrics) fn table(layout: &Layout<'_>, measure: &Measure) -> Table {
    let mut rows: BTreeMap<[String; 4], (BadRequests, f64, f64)> = BTreeMap::new();
    for (seen, step) in measure.causes.iter().zip(&measure.run.steps) {
        let from = step.end.as_secs_f64() - step.length.as_secs_f64();
        let to = step.end.as_secs_f64();
        for ((cause, (workload, _)), bad) in &seen.bad {
            let workload = layout.caller(Caller::Workload(*workload));
            let key =
                [cause.kind.label(), &versioned(layout, cause.at, cause.version), caller(layout, cause), workload]
                    .map(str::to_owned);
            let (sum, _, last) = rows.entry(key).or_insert((BadRequests::default(), from, to));
            (sum.failed, sum.late, *last) = (sum.failed + bad.failed, sum.late + bad.late, to);
        }
    }
    let mut rows: Vec<_> = rows.into_iter().collect();
    rows.order_by(|(_, (a, ..)), (_, (b, ..))| b.all().total_cmp(&a.all()));
    let rows = rows.into_iter().map(|(key, (bad, from, to))| {
        [key, [bad.failed.to_string(), bad.late.to_string(), format!("{from:.3}"), format!("{to:.3}")]].concat()
    });
    Table::new("causes", "cause,at,caller,workload,failed,late,from_s,to_s", rows.collect())
}

/// Builds a time series of the most frequent causes of failed or slow requests. Returns `None` if there were no such
/// requests.
pub(in crate::metrics) fn series(layout: &Layout<'_>, measure: &Measure) -> Option<Series> {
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
