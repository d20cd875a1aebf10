//! Removes from the ranges of a calibrated scenario the values that a test at a higher load rules out.
//!
//! A favourable value goes if the test was worse than predicted with it, whatever the other unknowns are. Removing an
//! unfavourable value can turn a run into a pass, so that takes a prediction which is far worse than the test, and a
//! test whose requests seem to be those of the calm recording. Far worse means three times the latency, or an error
//! rate that is 25 points higher.

use std::path::Path;

use gameday_analysis::Template;
use gameday_loader::schema::UnknownRange;
use gameday_loader::text::{Diagnostics, Source, key};
use telemetry::load_tests::{LoadTest, REQUESTS_MIN};

use super::{ComparedMetric, FAR, LATENCY_ERRORS_MAX, LATENCY_FLOOR_MS, Verifier, replay};
use crate::duration_statistics::quantile;
use crate::formatting::significant;
use crate::inferred_model::Model;

/// A test whose median latency is below this fraction of the calm one has cheaper requests.
const CHEAPER: f64 = 0.8;

/// Narrows the unknowns of `source`, which is the scenario of `model`, with the test in the file `name`.
pub(crate) fn narrow(
    source: Source,
    folder: &Path,
    (name, test): (&str, &LoadTest),
    model: &mut Model,
    progress: &dyn Fn(),
) -> Result<(), Diagnostics> {
    model.notes.extend(test.notes.iter().map(|note| format!("{name}: {}", note.trim_end_matches('.'))));
    let busiest = model.workloads.iter().max_by(|a, b| a.observed.count.total_cmp(&b.observed.count));
    let Some(workload) = busiest.map(|own| own.name.clone()).filter(|_| test.count() >= REQUESTS_MIN) else {
        model.notes.push(format!("{name} is not used, because it or the calm recording has too few requests"));
        return Ok(());
    };
    let template = Template::new(source, folder)?;
    let mut overrides = replay::overrides(template.scenario(), &workload, test);
    // If the file does not show the clients' timeout, they waited at least as long as the slowest success took.
    let is_patient = replay::timeout(test).is_none() && template.scenario().workloads[&workload].policies.is_empty();
    if let Some((_, seconds)) = test.quantiles.last().filter(|_| is_patient && errors(test) > LATENCY_ERRORS_MAX) {
        overrides.push(format!("workloads.{}.policies=[Timeout(\"{:.0}ms\")]", key(&workload), (1e3 * seconds).ceil()));
    }
    let loaded = template.load(&overrides)?.uneventful();
    let verifier = Verifier { loaded: &loaded, workload: &workload, test, progress };
    let calm = busiest.and_then(|own| own.observed.latency.as_ref()).filter(|own| !own.samples.is_empty());
    let medians = calm.map(|own| 1e3 * quantile(&own.samples, 0.5)).zip(verifier.measured_latency(0.5));
    let is_alike = model.workloads.len() == 1 && medians.is_some_and(|(calm, tested)| tested >= CHEAPER * calm);
    let mut unknowns = loaded.inputs.open_unknowns(&loaded.scenario);
    // Every comparison already covers this range.
    unknowns.retain(|(_, own)| !matches!(own.range, UnknownRange::ServiceTime { .. }));
    let ranges = Vec::from_iter(unknowns.iter().map(|(_, own)| (&own.range, own.range.values())));
    // The comparison with one unknown at `chosen`, and the others at their worst or best. `None` if it is overloaded.
    let compare = |chosen: Option<(usize, usize)>, is_worst: bool| {
        let values = ranges.iter().enumerate().map(|(index, (range, values))| {
            let end = if is_worst { values.len() - 1 } else { 0 };
            (*range, values[chosen.filter(|(own, _)| *own == index).map_or(end, |(_, at)| at)].as_str())
        });
        verifier.runs(&Vec::from_iter(values)).map(|runs| verifier.compare(&runs))
    };
    let is_too_good = |chosen| compare(chosen, true).is_some_and(|metrics| metrics.iter().any(is_underestimated));
    let is_too_bad =
        |chosen| is_alike && compare(chosen, false).map_or(errors(test) < FAR.0, |all| all.iter().any(is_far_above));
    let load = format!("{name}, at {} req/s to {workload}", significant(test.count() / test.seconds(), 3));
    if let Some(how) = is_too_good(None).then_some("worse").or_else(|| is_too_bad(None).then_some("far better")) {
        let limit = format!("{load}, was {how} than the scenario predicts with any value of its unknowns");
        model.add_contradiction(&workload, limit, "look for a limit or a change that the calm recording does not show");
        return Ok(());
    }
    let mut findings = Vec::new();
    for (index, ((unknown, _), (range, values))) in unknowns.iter().zip(&ranges).enumerate() {
        if !is_narrowed(range) {
            continue;
        }
        let last = values.len() - 1;
        let best = leading(last, &|at| is_too_good(Some((index, at))));
        let worst = last - leading(last - best, &|at| is_too_bad(Some((index, last - at))));
        if (best, worst) != (0, last) {
            let mut ends = [values[best].clone(), values[worst].clone()];
            ends.rotate_left(usize::from(matches!(range, UnknownRange::HostCores { .. })));
            let within = if best == worst { ends[0].clone() } else { ends.join(" to ") };
            findings.push(format!("{} is {within}", range.subject()));
            model.narrowed.insert((*unknown).clone(), ends);
        }
    }
    model.notes.push(match findings.is_empty() {
        true if !is_alike => {
            format!("{load}, rules out nothing, since its routes may not be those of the calm recording")
        }
        true => format!("{load}, rules out no value of an unknown"),
        false => format!("{load}, shows that {}", findings.join(", and that ")),
    });
    Ok(())
}

fn is_narrowed(range: &UnknownRange) -> bool {
    matches!(
        range,
        UnknownRange::HostCores { .. }
            | UnknownRange::Calls { .. }
            | UnknownRange::CpuTime { .. }
            | UnknownRange::CpuShare { .. }
            | UnknownRange::TimeIn { .. }
    )
}

/// The percentage of requests that failed.
fn errors(test: &LoadTest) -> f64 {
    100.0 * test.failed / test.count()
}

/// The number of indices below `count` for which `holds` is true, if those come first.
fn leading(count: usize, holds: &dyn Fn(usize) -> bool) -> usize {
    match count > 0 && holds(0) {
        true => 1 + Vec::from_iter(1..count).partition_point(|at| holds(*at)),
        false => 0,
    }
}

fn is_underestimated(metric: &ComparedMetric) -> bool {
    !metric.agrees && metric.predicted.is_some_and(|own| metric.measured > own.high)
}

fn is_far_above(metric: &ComparedMetric) -> bool {
    let far = if metric.unit == "%" { metric.measured + FAR.0 } else { FAR.1 * metric.measured + LATENCY_FLOOR_MS };
    metric.predicted.is_none_or(|own| own.low > far)
}
