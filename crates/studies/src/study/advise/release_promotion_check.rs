//! Tests that a candidate change still allows healthy releases to be promoted.
//!
//! A rollout that never promotes anything avoids all the harm of a bad release, but is not a fix. So if a candidate
//! changes a rollout strategy or promotes fewer releases, it is also run with defect-free versions. That run is the
//! candidate's control run.

use std::collections::BTreeMap;
use std::io;

use gameday_loader::layout::Layout;
use sim_core::harm::Harm;
use sim_core::metric::{PROMOTED, ROLLED_BACK};
use sim_core::metric_value::Metric;

use super::criteria::{Criteria, increases};
use super::report::Reason;
use super::runner::{Runner, mean};
use crate::study::Level;

/// Whether `metric` tells how a release ended.
pub(super) fn is_outcome(metric: &Metric) -> bool {
    metric.kind == "release" && [PROMOTED, ROLLED_BACK].contains(&metric.name.as_str())
}

/// Control runs, which check that a candidate change does not block healthy releases. Each reruns a candidate with
/// defect-free versions in place of the scenario's releases.
pub(super) struct Controls<'a> {
    pub(super) runner: Runner<'a>,
    /// Maps each candidate's index to that of its healthy-release control run, or to `None` if the control could not be
    /// loaded.
    points: BTreeMap<usize, Option<usize>>,
    releases: Vec<ReleaseRule>,
}

/// A release of the scenario, and the metrics of its outcome.
struct ReleaseRule {
    index: usize,
    name: String,
    promoted: usize,
    rolled_back: usize,
}

/// How a candidate affects one release.
struct Effect<'a> {
    rule: &'a ReleaseRule,
    is_healthy: bool,
    has_new_strategy: bool,
    /// Whether the release is promoted in fewer replications than in the baseline.
    is_held_back: bool,
    is_stalled: bool,
}

impl<'a> Controls<'a> {
    pub(super) fn new(candidates: &Runner<'a>) -> Controls<'a> {
        let metrics = &candidates.configs.plan.metrics;
        let rule = |(index, name): (usize, String)| {
            let find = |outcome| {
                metrics.iter().position(|metric| is_outcome(metric) && metric.subject == name && metric.name == outcome)
            };
            Some(ReleaseRule { index, promoted: find(PROMOTED)?, rolled_back: find(ROLLED_BACK)?, name })
        };
        let names = Layout::of(candidates.configs.base()).releases;
        let releases = names.into_iter().enumerate().filter_map(rule).collect();
        Controls { runner: candidates.emptied(), points: BTreeMap::new(), releases }
    }

    /// The releases whose strategy or outcome the candidate changes.
    fn effects(&self, candidates: &Runner<'_>, point: usize) -> Vec<Effect<'_>> {
        let base = candidates.configs.base();
        let traits = &candidates.configs.differences[point];
        let means = |metric| {
            let (before, after) = candidates.paired(point, metric);
            (mean(&before), mean(&after))
        };
        let all = self.releases.iter().map(|rule| {
            let promoted = means(rule.promoted);
            let rolled_back = means(rule.rolled_back);
            let release = &base.releases[rule.index];
            let has_new_strategy = traits.new_strategies[rule.index];
            // Require a release to finish only if it has a start time, because it may otherwise never begin.
            let must_end = has_new_strategy && release.when.is_some();
            let expected = if must_end { 1.0 } else { promoted.0 + rolled_back.0 };
            Effect {
                rule,
                is_healthy: release.version.is_bare(),
                has_new_strategy,
                is_held_back: promoted.1 < promoted.0,
                is_stalled: promoted.1 + rolled_back.1 < expected - 1e-9,
            }
        });
        all.filter(|effect| effect.has_new_strategy || effect.is_held_back || effect.is_stalled).collect()
    }

    /// Reruns the candidate at `point` with defect-free releases, if it needs that test. The rerun gets up to
    /// `replications` replications, and uses at most `budget` runs.
    pub(super) fn test(
        &mut self,
        (candidates, point): (&Runner<'_>, usize),
        replications: u32,
        budget: u64,
    ) -> io::Result<()> {
        let effects = self.effects(candidates, point);
        if effects.iter().all(|effect| effect.is_healthy || effect.is_stalled) {
            return Ok(());
        }
        let control = *self.points.entry(point).or_insert_with(|| {
            let releases = candidates.configs.base().releases.iter().enumerate();
            let healthy =
                releases.map(|(at, release)| format!("releases[{at}].version=(name: {:?})", release.version.name));
            let change = candidates.change(point);
            let settings = change.settings.iter().cloned().chain(healthy).collect();
            self.runner.add(Level { label: change.label.clone(), settings }).map(|(control, _)| control)
        });
        let Some(control) = control else { return Ok(()) };
        let affordable = (0..=replications).rev().find(|each| self.runner.missing(&[control], *each) <= budget);
        self.runner.extend(&[control], affordable.unwrap_or(0)).map(drop)
    }

    /// Returns the reasons to reject the candidate at `point` because of its effect on releases. The result of its
    /// rerun with defect-free releases is included only once the candidate has been [tested](Self::test).
    pub(super) fn reasons(&self, candidates: &Runner<'_>, criteria: &Criteria, point: usize) -> Vec<Reason> {
        let reason = |effect: Effect<'_>| {
            let name = effect.rule.name.clone();
            if effect.is_healthy {
                return effect.is_held_back.then_some(Reason::BlocksHealthyRelease(name));
            }
            if effect.is_stalled {
                return Some(Reason::StallsRelease(name));
            }
            let has_run = |control: &usize| {
                !self.runner.samples[*control].is_empty() && criteria.failure(&self.runner, *control).is_none()
            };
            let Some(control) = self.points.get(&point)?.filter(has_run) else {
                return Some(Reason::UntestedRelease(name));
            };
            if self.runner.mean(control, effect.rule.promoted) < 1.0 {
                return Some(Reason::BlocksHealthyRelease(name));
            }
            let adds_harm = |harm: &Harm| {
                let metric = criteria.metric_of(*harm);
                increases(&self.runner.values(control, metric), &candidates.values(point, metric))
            };
            let is_promoted = effect.has_new_strategy && candidates.mean(point, effect.rule.promoted) > 0.0;
            (is_promoted && Harm::ALL.iter().any(adds_harm)).then_some(Reason::PromotesHarmfulRelease(name))
        };
        self.effects(candidates, point).into_iter().filter_map(reason).collect()
    }
}
