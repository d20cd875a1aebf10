//! Analyses the samples of a study: estimates, paired differences, winners and the Pareto frontier.

use std::collections::{BTreeMap, BTreeSet};

use gameday_analysis::assessment::Assessment;
use gameday_analysis::metrics::names::Catalogue;
use gameday_analysis::metrics::{PROBABILITY, over_replications};
use indexmap::IndexMap;
use sim_core::digest::Digest;
use sim_core::metric;
use sim_core::metric_value::{Better, Metric};
use sim_core::order::Order;
use sim_core::stats::{Interval, Welford, holm};
use sim_core::study::{Comparison, Estimate, Factor, Point, StudyResults, Verdict, Winner};

use super::contrast::needless_rollbacks;
use super::execute::{Sample, assessment, demands};
use super::plan::Plan;
use super::stored_mean_comparison::{LEVEL, Summary, unpaired};
use super::varied_parameters::Level;
use crate::paired::{Margin, POINTS, Paired};

/// The units of the metrics that trade off against each other: cost, latency and availability.
const TRADED: [&[&str]; 3] = [&["$", "h"], &["ms"], &["%"]];

/// Computes the results of a study from the samples of each point of its plan.
///
/// # Panics
///
/// If there is not a list of samples for each point.
pub fn analyse(plan: &Plan, samples: &[Vec<Sample>]) -> StudyResults {
    analyse_with_summaries(plan, samples, &[])
}

/// Computes a study's results like [`analyse`]. Each point whose index is in `summaries` uses its [`Summary`] in place
/// of samples.
///
/// # Panics
///
/// If there is not a list of samples, possibly empty, for each point.
pub fn analyse_with_summaries(plan: &Plan, samples: &[Vec<Sample>], summaries: &[(usize, Summary)]) -> StudyResults {
    assert_eq!(plan.points.len(), samples.len(), "every point has its samples");
    let factors = factors(plan);
    let levels: Vec<BTreeMap<&str, usize>> = factors
        .iter()
        .map(|factor| factor.levels.iter().map(|level| level.label.as_str()).zip(0..).collect())
        .collect();
    let mut points: Vec<Point> = (0..samples.len()).map(|index| point(plan, &levels, index, &samples[index])).collect();
    summaries.iter().for_each(|(index, summary)| summary.fill(&mut points[*index]));
    let metrics = plan.metrics.clone();
    let comparator = Comparator { points: &points, metrics: &metrics, margin: plan.margin };
    let mut comparisons = Vec::new();
    for group in plan.groups.iter().filter(|_| plan.compares) {
        for metric in 0..metrics.len() {
            let pairs: Vec<_> = group[1..].iter().map(|other| (group[0], *other)).collect();
            comparisons.extend(comparator.family(metric, &pairs));
        }
    }
    let assessed = plan.groups.iter().flatten().filter_map(|point| Some((*point, assessment(&samples[*point])?)));
    let assessed: BTreeMap<usize, Assessment> = assessed.collect();
    // Pairs that have all spared the victim that matters agree with each other, whatever the true difference.
    let has_spared = |point: usize| assessed.get(&point).is_some_and(Assessment::has_spared_a_victim);
    for comparison in &mut comparisons {
        if comparison.verdict == Verdict::NoDifference
            && (has_spared(comparison.baseline) || has_spared(comparison.other))
        {
            comparison.verdict = Verdict::Inconclusive;
        }
    }

    let feasible = |group: &[usize]| {
        let mut allowed = acceptable(plan, &points, group, &|point| assessed.get(&point));
        // A rollout that ships nothing harms nobody, but it is no alternative to one that ships.
        let passes = |point: &&usize| {
            assessed.get(*point).is_some_and(|assessment| assessment.verdict() == sim_core::results::Verdict::Pass)
        };
        let fewest =
            allowed.iter().filter(passes).map(|point| needless_rollbacks(&samples[*point])).fold(1.0, f64::min);
        allowed.retain(|point| needless_rollbacks(&samples[*point]) <= fewest);
        allowed
    };
    let groups = ranked_groups(plan, samples);
    let goal = plan.goal.as_ref().map(|goal| (plan.index_of(&goal.metric), goal.least));
    let winners = match goal.or_else(|| comparator.default_goal(&groups)) {
        Some((metric, least)) => {
            let best = |group: &Vec<usize>| comparator.winner(metric, least, &feasible(group), group);
            // Skip groups with a single configuration unless the study has a goal, because there is nothing to compare.
            groups.iter().filter(|group| goal.is_some() || group.len() > 1).filter_map(best).collect()
        }
        None => Vec::new(),
    };
    // Omit the Pareto frontier if there are several groups, because they differ in conditions that the user cannot
    // choose, such as load.
    let frontier_metrics = if groups.len() <= 1 { frontier_metrics(plan) } else { Vec::new() };
    let is_infeasible = |group: &Vec<usize>| feasible(group).is_empty();
    let is_unmet = winners.is_empty() && (plan.goal.is_some() || groups.iter().all(is_infeasible));
    let limits = plan.limits.iter().map(|limit| limit.text.clone());
    let required = limits.chain(assessed.values().any(is_rejected).then(|| "the conditions of a pass".to_owned()));
    StudyResults {
        study: plan.name.clone(),
        description: plan.description.clone(),
        scenario: plan.scenario.clone(),
        seed: plan.seed,
        warm_up_seconds: plan.warm_up.as_secs_f64(),
        warm_up_found: plan.warm_up_found,
        frontier: frontier(&points, &metrics, &frontier_metrics),
        frontier_metrics,
        comparisons,
        unmet: required.filter(|_| is_unmet).collect(),
        winners,
        factors,
        metrics,
        points,
    }
}

/// The groups that each have a winner. These are the plan's groups, except that a grid of sizes and loads has one group
/// per load, because nobody can choose the lightest load.
pub(super) fn ranked_groups(plan: &Plan, samples: &[Vec<Sample>]) -> Vec<Vec<usize>> {
    let mut by_load = IndexMap::<_, Vec<usize>>::new();
    for point in plan.groups.iter().flatten() {
        by_load.entry(demands(&samples[*point])).or_default().push(*point);
    }
    // In a small sample, most configurations have no alternative to be ranked against.
    let has_alternatives = by_load.len() > 1 && 2 * by_load.len() <= by_load.values().map(Vec::len).sum();
    let compares_demands = plan.groups.iter().all(|group| {
        let distinct = BTreeSet::from_iter(group.iter().map(|point| demands(&samples[*point])));
        distinct.len() == group.len()
    });
    if has_alternatives && (!plan.compares || compares_demands) {
        by_load.into_values().collect()
    } else {
        plan.groups.clone()
    }
}

/// Compares the configuration `best` with each of `others` on the metric at index `metric`.
pub(super) fn against(plan: &Plan, results: &StudyResults, metric: usize, best: usize, others: &[usize]) -> Winner {
    let comparator = Comparator { points: &results.points, metrics: &results.metrics, margin: plan.margin };
    comparator.over(metric, best, others, vec![None; results.factors.len()])
}

/// The configurations in `group` that meet the study's limits, and that their assessment does not reject.
///
/// Without checks, nothing is rejected outright: configurations with lasting harm are left out only if there are others.
pub(super) fn acceptable<'a>(
    plan: &Plan,
    points: &[Point],
    group: &[usize],
    assessment: &dyn Fn(usize) -> Option<&'a Assessment>,
) -> Vec<usize> {
    let is_allowed =
        |point: &usize| meets_limits(plan, &points[*point]) && !assessment(*point).is_some_and(is_rejected);
    let allowed: Vec<usize> = group.iter().copied().filter(is_allowed).collect();
    let unharmed: Vec<usize> =
        allowed.iter().copied().filter(|point| assessment(*point).is_none_or(Assessment::is_eligible)).collect();
    if unharmed.is_empty() { allowed } else { unharmed }
}

/// Whether the scenario has checks, and a configuration with this `assessment` must not be recommended.
pub(super) fn is_rejected(assessment: &Assessment) -> bool {
    !assessment.is_eligible() && assessment.has_criteria()
}

/// Whether the metrics of `point` meet the study's limits (`subject_to`).
pub(super) fn meets_limits(plan: &Plan, point: &Point) -> bool {
    plan.limits.iter().all(|limit| match &point.estimates[plan.index_of(&limit.metric)] {
        Estimate { samples, mean, .. } if samples.is_empty() => limit.excess(*mean) <= 0.0,
        Estimate { samples, .. } => limit.excess_over(samples) <= 0.0,
    })
}

/// Compares each study with the first, pairing the points that have the same label. All studies must have the same
/// seed, so that they saw identical traffic.
///
/// # Errors
///
/// A message that explains why the studies cannot be compared.
pub fn across(studies: &[(String, StudyResults)], margin: f64) -> Result<StudyResults, String> {
    across_metrics(studies, &[], margin)
}

/// Compares each study with the first like [`across`], on the metrics in `names`. If `names` is empty, it uses all
/// shared metrics.
///
/// # Errors
///
/// If the studies cannot be compared, or one of them did not record a metric in `names`.
pub fn across_metrics(
    studies: &[(String, StudyResults)],
    names: &[String],
    margin: f64,
) -> Result<StudyResults, String> {
    let (name, base) = studies.first().ok_or_else(|| "there is nothing to compare".to_owned())?;
    for (other, study) in studies {
        if study.seed != base.seed {
            return Err(format!("{name} and {other} have different seeds, so their replications cannot be paired"));
        }
    }
    let has = |study: &StudyResults, metric: &Metric| study.metrics.iter().any(|known| known.measures_same(metric));
    let mut metrics: Vec<Metric> =
        base.metrics.iter().filter(|metric| studies.iter().all(|(_, study)| has(study, metric))).cloned().collect();
    if metrics.is_empty() {
        return Err("the sweeps have no metric in common; run them with the same --metric options".to_owned());
    }
    if !names.is_empty() {
        let has_nodes = metrics.iter().any(|known| known.name == metric::NODE_HOURS);
        let shared = Catalogue::new(metrics, has_nodes);
        let missing =
            |error| format!("sweeps are compared by the metrics that all of them recorded: {}", String::from(error));
        metrics = names.iter().map(|name| shared.find(name).cloned().map_err(missing)).collect::<Result<_, _>>()?;
    }
    // If a metric does not say whether higher or lower is better, take that from another study. An older gameday
    // version may not have recorded it, which would hide regressions.
    for metric in metrics.iter_mut().filter(|metric| metric.better == Better::Neither) {
        let same = studies.iter().flat_map(|(_, study)| &study.metrics).filter(|known| known.measures_same(metric));
        let direction = same.map(|known| known.better).find(|better| *better != Better::Neither);
        metric.better = direction.unwrap_or(Better::Neither);
    }
    let mut points = Vec::new();
    let mut pairs = Vec::new();
    // Insert in reverse, so that the first of two equal labels stays in the map.
    let baselines: BTreeMap<_, _> =
        base.points.iter().enumerate().rev().map(|(at, point)| (&point.label, at)).collect();
    for (index, (name, study)) in studies.iter().enumerate() {
        for (at, point) in study.points.iter().enumerate() {
            if let Some(baseline) = baselines.get(&point.label).copied().filter(|_| index > 0) {
                pairs.push((baseline, points.len()));
            }
            let number = |metric| {
                study
                    .metrics
                    .iter()
                    .position(|known| known.measures_same(metric))
                    .expect("every study has the shared metrics")
            };
            let estimates = metrics.iter().map(|metric| study.points[at].estimates[number(metric)].clone()).collect();
            let label = if study.points.len() == 1 { name.clone() } else { format!("{name}: {}", point.label) };
            points.push(Point { label, levels: Vec::new(), estimates, ..point.clone() });
        }
    }
    if pairs.is_empty() {
        return Err(format!("no other sweep has a configuration in common with {name}"));
    }
    let comparator = Comparator { points: &points, metrics: &metrics, margin };
    let comparisons = (0..metrics.len()).flat_map(|metric| comparator.family(metric, &pairs)).collect();
    Ok(StudyResults {
        study: format!("{} since {name}", base.study),
        factors: Vec::new(),
        winners: Vec::new(),
        unmet: Vec::new(),
        frontier: Vec::new(),
        frontier_metrics: Vec::new(),
        comparisons,
        metrics,
        points,
        ..base.clone()
    })
}

/// Lists the varied parameters, each with the values that it takes in the plan. Numeric values are sorted.
fn factors(plan: &Plan) -> Vec<Factor> {
    let levels = |factor: usize| {
        let mut levels: Vec<&Level> = Vec::new();
        let mut seen = BTreeSet::new();
        levels.extend(plan.points.iter().map(|point| &point.levels[factor]).filter(|level| seen.insert(&level.label)));
        if levels.iter().all(|level| level.magnitude().is_some()) {
            levels.order_by(|a, b| a.magnitude().unwrap_or(0.0).total_cmp(&b.magnitude().unwrap_or(0.0)));
        }
        levels.into_iter().map(Level::data).collect()
    };
    let factor = |(index, (name, path)): (usize, &(String, String))| Factor {
        name: name.clone(),
        path: path.clone(),
        levels: levels(index),
    };
    plan.factors.iter().enumerate().map(factor).collect()
}

/// Estimates the metrics of one configuration from its samples. For each varied parameter, `levels` maps a value's
/// label to its index.
fn point(plan: &Plan, levels: &[BTreeMap<&str, usize>], index: usize, samples: &[Sample]) -> Point {
    let planned = &plan.points[index];
    let level = |(positions, level): (&BTreeMap<&str, usize>, &Level)| positions[level.label.as_str()];
    let estimate = |metric: usize| {
        estimate(samples.iter().map(|sample| sample.values[metric]).collect(), &plan.metrics[metric].unit)
    };
    Point {
        label: planned.label.clone(),
        levels: levels.iter().zip(&planned.levels).map(level).collect(),
        replications: samples.len() as u32,
        digest: Digest::combine(samples.iter().map(|sample| sample.digest)),
        estimates: (0..plan.metrics.len()).map(estimate).collect(),
    }
}

pub(super) fn estimate(samples: Vec<f64>, unit: &str) -> Estimate {
    let values: Vec<f64> = samples.iter().copied().filter(|value| !value.is_nan()).collect();
    let mean = if values.is_empty() { f64::NAN } else { values.iter().sum::<f64>() / values.len() as f64 };
    Estimate {
        mean,
        half_width: over_replications(&values, unit).map(|interval| match unit {
            // Wilson's interval is asymmetric. Only one half-width is reported, so use the wider side.
            PROBABILITY => (interval.high - mean).max(mean - interval.low),
            _ => interval.half_width(),
        }),
        median: Interval::median(&values, LEVEL).map(|median| [median.value, median.low, median.high]),
        samples,
    }
}

struct Comparator<'a> {
    points: &'a [Point],
    metrics: &'a [Metric],
    margin: f64,
}

impl Comparator<'_> {
    /// Compares the second point of each pair with the first, with Holm's correction for multiple comparisons.
    fn family(&self, metric: usize, pairs: &[(usize, usize)]) -> Vec<Comparison> {
        let pair = |&(baseline, other): &(usize, usize)| self.pair(metric, baseline, other);
        let mut all: Vec<Comparison> = pairs.iter().filter_map(pair).collect();
        let raw: Vec<f64> = all.iter().filter_map(|comparison| comparison.p).collect();
        let mut corrected = holm(&raw).into_iter();
        for comparison in all.iter_mut().filter(|comparison| comparison.p.is_some()) {
            comparison.p = corrected.next();
        }
        all.iter_mut().for_each(|comparison| comparison.verdict = self.verdict(comparison));
        all
    }

    /// Compares a metric between two configurations, pairing their replications. The p-value is not corrected for
    /// multiple comparisons. Returns `None` if no replication has a value in both.
    fn pair(&self, metric: usize, baseline: usize, other: usize) -> Option<Comparison> {
        let samples = |point: usize| &self.points[point].estimates[metric].samples;
        if samples(baseline).is_empty() || samples(other).is_empty() {
            return unpaired(self.points, metric, &self.metrics[metric].unit, baseline, other);
        }
        let paired = Paired::new(samples(baseline), samples(other));
        let Paired { before: a, after: b } = &paired;
        if a.is_empty() {
            return None;
        }
        let differences = paired.differences();
        let apart = |values: &[f64]| values.iter().copied().collect::<Welford>().variance();
        let interval = differences.interval(LEVEL);
        let ratio = Interval::ratio(b, a, LEVEL);
        let independent = apart(a) + apart(b);
        Some(Comparison {
            metric,
            baseline,
            other,
            pairs: a.len() as u32,
            difference: differences.mean(),
            interval: interval.map(|interval| (interval.low, interval.high)),
            relative: ratio.map(|ratio| (ratio.value - 1.0, ratio.low - 1.0, ratio.high - 1.0)),
            p: paired.p_value(),
            gain: (differences.variance() > 0.0).then(|| independent / differences.variance()),
            verdict: Verdict::Inconclusive,
        })
    }

    /// Chooses the metric that ranks configurations if the study sets no goal: the percentage of good requests. If that
    /// does not differ between them, it uses the success rate, and then the p99 latency of all requests.
    fn default_goal(&self, groups: &[Vec<usize>]) -> Option<(usize, bool)> {
        let of_run = |name: &str| self.metrics.iter().position(|metric| metric.kind == "run" && metric.name == name);
        let pairs = Vec::from_iter(groups.iter().flat_map(|group| group[1..].iter().map(|other| (group[0], *other))));
        let is_significant = |metric: usize| {
            self.family(metric, &pairs).iter().any(|comparison| comparison.p.is_some_and(|p| p < 1.0 - LEVEL))
        };
        let differs = |metric: usize| {
            let all = self.family(metric, &pairs);
            // A single replication allows no significance test, so the observed difference decides.
            let is_large = |comparison: &Comparison| comparison.p.is_none() && comparison.difference.abs() >= POINTS;
            all.iter().any(|comparison| {
                matches!(comparison.verdict, Verdict::Better | Verdict::Worse) || is_large(comparison)
            })
        };
        let shares: Vec<usize> = [metric::GOOD_SHARE, metric::OK_SHARE].into_iter().filter_map(of_run).collect();
        let first = *shares.first()?;
        // If over 1% of the requests fail in every configuration, they all have the same p99.
        let all_fail =
            of_run(metric::OK_SHARE).is_some_and(|ok| self.points.iter().all(|point| point.estimates[ok].mean < 99.0));
        let slowest = of_run(if all_fail { metric::LATENCY_ALL_P50 } else { metric::LATENCY_ALL_P99 });
        let mut deciding = shares.iter().copied().find(|share| differs(*share));
        // A tie in latency must not hide a small but significant difference in the bad requests.
        if deciding.is_none() && !slowest.is_some_and(is_significant) {
            deciding = shares.into_iter().find(|share| is_significant(*share));
        }
        Some(deciding.map(|share| (share, false)).or(slowest.map(|slowest| (slowest, true))).unwrap_or((first, false)))
    }

    fn verdict(&self, comparison: &Comparison) -> Verdict {
        let margin = Margin { relative: self.margin, ..Margin::COMPARE };
        let baseline = self.points[comparison.baseline].estimates[comparison.metric].mean;
        let matters = |difference: f64| margin.is_exceeded(&self.metrics[comparison.metric], baseline, difference);
        if comparison.p.is_some_and(|p| p < 1.0 - LEVEL) {
            if !matters(comparison.difference) {
                return Verdict::NoDifference;
            }
            return match self.metrics[comparison.metric].better {
                Better::Lower if comparison.difference < 0.0 => Verdict::Better,
                Better::Higher if comparison.difference > 0.0 => Verdict::Better,
                Better::Neither => Verdict::Different,
                _ => Verdict::Worse,
            };
        }
        match comparison.interval {
            Some((0.0, 0.0)) => Verdict::NoDifference,
            Some((low, high)) if !matters(low) && !matters(high) => Verdict::NoDifference,
            _ => Verdict::Inconclusive,
        }
    }

    /// The best of `candidates`, and those that are not significantly worse. `None` if none of them has a value.
    fn winner(&self, metric: usize, least: bool, candidates: &[usize], group: &[usize]) -> Option<Winner> {
        let mean = |point: usize| self.points[point].estimates[metric].mean;
        let score = |point: &usize| if least { -mean(*point) } else { mean(*point) };
        let measured = candidates.iter().copied().filter(|point| !mean(*point).is_nan());
        let best = measured.reduce(|best, next| if score(&next) > score(&best) { next } else { best })?;
        let others: Vec<usize> = candidates.iter().copied().filter(|point| *point != best).collect();
        let level = |factor: usize| {
            let mut all = group.iter().map(|point| self.points[*point].levels[factor]);
            let first = all.next();
            if all.all(|level| Some(level) == first) { first } else { None }
        };
        let shared = (0..self.points[best].levels.len()).map(level).collect();
        let candidates = BTreeSet::from_iter(candidates);
        let excluded = group.iter().copied().filter(|point| !candidates.contains(point)).collect();
        Some(Winner { excluded, ..self.over(metric, best, &others, shared) })
    }

    fn over(&self, metric: usize, best: usize, others: &[usize], shared: Vec<Option<usize>>) -> Winner {
        let pairs: Vec<_> = others.iter().map(|other| (best, *other)).collect();
        let comparisons = self.family(metric, &pairs);
        let as_good = |comparison: &&Comparison| comparison.p.is_none_or(|p| p >= 1.0 - LEVEL);
        let rivals = comparisons.iter().filter(as_good).map(|comparison| comparison.other).collect();
        Winner { metric, shared, best, rivals, excluded: Vec::new(), comparisons }
    }
}

/// Chooses the axes of the Pareto frontier: one metric for each of the [trade-off units](TRADED). Metrics without a
/// preferred direction are skipped. If several metrics have the same unit, the last is used, because the plan lists
/// tail latency after mean latency, and cost after hours.
fn frontier_metrics(plan: &Plan) -> Vec<usize> {
    let is_traded = |metric: &Metric| metric.subject.is_empty() && metric.better != Better::Neither;
    let of = |units: &&[&str]| {
        plan.metrics.iter().rposition(|metric| is_traded(metric) && units.contains(&metric.unit.as_str()))
    };
    let found: Vec<usize> = TRADED.iter().filter_map(of).collect();
    if found.len() < 2 { Vec::new() } else { found }
}

/// The Pareto frontier: the points that no other point dominates.
fn frontier(points: &[Point], metrics: &[Metric], over: &[usize]) -> Vec<usize> {
    let cost = |point: &Point, metric: usize| match metrics[metric].better {
        Better::Higher => -point.estimates[metric].mean,
        _ => point.estimates[metric].mean,
    };
    let dominates = |a: &Point, b: &Point| {
        over.iter().all(|&metric| cost(a, metric) <= cost(b, metric))
            && over.iter().any(|&metric| cost(a, metric) < cost(b, metric))
    };
    let measured = |point: &Point| over.iter().all(|&metric| !point.estimates[metric].mean.is_nan());
    let on = |point: &Point| !over.is_empty() && measured(point) && !points.iter().any(|other| dominates(other, point));
    (0..points.len()).filter(|&index| on(&points[index])).collect()
}

#[cfg(test)]
mod tests {
    use sim_core::metric_value::MetricValue;
    use sim_core::{Draw, RequestRng};

    use super::*;

    fn metric(name: &str, better: Better) -> Metric {
        Metric { better, ..MetricValue::new("run", "", name, "ms", 0.0).metric }
    }

    /// A point with one list of samples per metric.
    fn point(samples: &[Vec<f64>]) -> Point {
        let estimates = samples.iter().map(|list| estimate(list.clone(), "ms")).collect();
        Point { label: String::new(), levels: Vec::new(), replications: 20, digest: 0, estimates }
    }

    /// Generates twenty samples. Each is a random value that all configurations share, multiplied by `factor`, plus
    /// independent noise of width `scatter`.
    fn paired_samples(factor: f64, scatter: f64, seed: u64) -> Vec<f64> {
        let mut shared = RequestRng::new(1);
        let mut own = RequestRng::new(seed);
        (0..20).map(|_| factor * (10.0 + 5.0 * shared.unit()) + scatter * (own.unit() - 0.5)).collect()
    }

    #[test]
    fn comparison_verdict_depends_on_metric_direction_significance_and_minimum_difference() {
        let points: Vec<Point> = [(1.0, 0.1), (1.0, 0.1), (1.2, 0.1), (0.8, 0.1), (1.02, 40.0)]
            .iter()
            .zip(2..)
            .map(|(&(factor, scatter), seed)| point(&[paired_samples(factor, scatter, seed)]))
            .collect();
        let verdicts = |better| {
            let metrics = [metric("latency.p99", better)];
            let comparator = Comparator { points: &points, metrics: &metrics, margin: 0.05 };
            let all = comparator.family(0, &[(0, 1), (0, 2), (0, 3), (0, 4), (0, 0)]);
            all.iter().map(|comparison| comparison.verdict).collect::<Vec<_>>()
        };
        use Verdict::{Different, Inconclusive, NoDifference, Worse};
        let won = Verdict::Better;
        assert_eq!(verdicts(Better::Lower), [NoDifference, Worse, won, Inconclusive, NoDifference]);
        assert_eq!(verdicts(Better::Higher), [NoDifference, won, Worse, Inconclusive, NoDifference]);
        assert_eq!(verdicts(Better::Neither), [NoDifference, Different, Different, Inconclusive, NoDifference]);
    }

    #[test]
    fn paired_comparison_cancels_noise_shared_by_both_configurations() {
        let points = [
            point(&[paired_samples(1.0, 0.5, 2)]),
            point(&[paired_samples(1.0, 0.5, 3)]),
            point(&[vec![f64::NAN; 20]]),
        ];
        let metrics = [metric("latency.p99", Better::Lower)];
        let comparator = Comparator { points: &points, metrics: &metrics, margin: 0.05 };
        // Expect pairing to reduce the variance about 100-fold: the shared noise has variance 25 / 12, and the
        // independent noise 0.25 / 12.
        let gain = comparator.pair(0, 0, 1).and_then(|comparison| comparison.gain).unwrap();
        assert!((30.0..300.0).contains(&gain), "{gain}");
        assert_eq!(comparator.pair(0, 0, 2), None, "a figure that makes no sense is not compared");
    }

    #[test]
    fn configurations_not_significantly_worse_than_the_winner_are_listed_as_ties() {
        let points = [
            point(&[paired_samples(1.0, 3.0, 2)]),
            point(&[paired_samples(1.0, 3.0, 3)]),
            point(&[paired_samples(1.5, 3.0, 4)]),
        ];
        let metrics = [metric("latency.p99", Better::Lower)];
        let comparator = Comparator { points: &points, metrics: &metrics, margin: 0.05 };
        let winner = comparator.winner(0, true, &[0, 1, 2], &[0, 1, 2]).unwrap();
        assert_eq!(winner.rivals, [1 - winner.best]);
        assert_eq!(comparator.winner(0, false, &[0, 1, 2], &[0, 1, 2]).unwrap().best, 2);
        assert_eq!(comparator.winner(0, true, &[], &[0, 1, 2]), None, "none keeps the limits");
    }

    #[test]
    fn the_pareto_frontier_excludes_dominated_points() {
        let at = |cost: f64, share: f64| point(&[vec![cost; 3], vec![share; 3]]);
        let points = [at(1.0, 90.0), at(2.0, 99.0), at(3.0, 98.0), at(2.0, 95.0), at(5.0, 99.9)];
        let metrics = [metric("cost", Better::Lower), metric("ok_share", Better::Higher)];
        assert_eq!(frontier(&points, &metrics, &[0, 1]), [0, 1, 4]);
        assert_eq!(frontier(&points, &metrics, &[]), [0; 0]);
    }
}
