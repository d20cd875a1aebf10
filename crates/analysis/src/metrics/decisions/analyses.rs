//! Says what the analysis of a release found, and which settings decided when it acted.

use gameday_engine::measure::Measure;
use gameday_loader::layout::Layout;
use models::cluster::ReleaseId;
use models::rollout::analysis::{Measured, Measurement};
use models::rollout::{Phase, Rollout};
use sim_core::cause_kind::CauseKind;

use super::Explained;

/// One explanation for each rollout of the release that was measured.
pub(crate) fn explain(layout: &Layout<'_>, measure: &Measure, release: ReleaseId) -> Vec<Explained> {
    let Some(changes) = measure.cluster.decisions.analyses.get(&release) else { return Vec::new() };
    let measurements = Vec::from_iter(changes.0.iter().map(|(_, measurement)| *measurement));

    let mut ends = Vec::new();
    for (at, id, entry) in &measure.releases.log {
        if *id == release && matches!(entry.phase, Phase::Promoted | Phase::RolledBack) {
            ends.push(*at);
        }
    }

    let rollout = |measurement: &Measurement| ends.partition_point(|end| *end < measurement.at);
    measurements
        .chunk_by(|a, b| rollout(a) == rollout(b))
        .map(|rounds| describe(layout, measure, release, rounds))
        .collect()
}

fn describe(layout: &Layout<'_>, measure: &Measure, id: ReleaseId, rounds: &[Measurement]) -> Explained {
    let release = &layout.releases[usize::from(id.0)];
    let mut checks =
        layout.scenario.releases[usize::from(id.0)].rollout.as_ref().map(Rollout::checks).unwrap_or_default();
    checks.dedup();

    let last = rounds[rounds.len() - 1];
    // A rollout that went on after a failed measurement tolerated it. One that went on without data was judged later.
    let failed = rounds.iter().rfind(|round| matches!(round.result, Measured::Failed(_)));
    let decisive = failed.filter(|_| last.result == Measured::Successful).unwrap_or(&last);
    let Measurement { result, requests, min_requests, interval, failure_limit: (limit, value), .. } = *decisive;
    let alike = rounds.iter().filter(|round| std::mem::discriminant(&round.result) == std::mem::discriminant(&result));
    let count = format!("{} of {} measurements", alike.count(), rounds.len());

    let before = measure.releases.log.iter().rfind(|(at, other, _)| *other == id && *at < decisive.at);
    let weight = before.and_then(|(.., entry)| entry.share).map(|share| format!("its weight is {share}%, "));
    let weight = weight.unwrap_or_default();

    let (kind, claim, settings) = match result {
        Measured::Successful => (
            CauseKind::AnalysisPassed,
            format!("{release} passed {count}"),
            format!("`checks` is {}", super::value(&checks, "").unwrap_or_default()),
        ),
        Measured::Failed(_) => (
            CauseKind::AnalysisFailed,
            format!("{release} failed {count}"),
            format!("{weight}`interval` is {interval}, and `{limit}` is {value}"),
        ),
        Measured::Inconclusive if requests < min_requests => (
            CauseKind::CanaryWithoutTraffic,
            format!("the canary {release} had too few requests in {count} ({requests} in the last)"),
            format!("{weight}`min_requests` is {min_requests}, and `interval` is {interval}"),
        ),
        Measured::Inconclusive => (
            CauseKind::InconclusiveAnalysis,
            format!("{release} had no result in {count}"),
            "one of its `checks` had no data".to_owned(),
        ),
    };
    Explained { from: rounds[0].at, to: last.at, kind, claim, settings }
}
