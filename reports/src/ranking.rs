//! Orders the configurations of a study, and selects the metrics that tell them apart. The headline, the ranked table
//! and the first charts all follow from a [`Ranking`].

mod headline;

use std::collections::{BTreeMap, BTreeSet};

use sim_core::metric;
use sim_core::metric_value::Better;
use sim_core::order::Order;
use sim_core::results::{Series, Verdict};
use sim_core::study::{StudyResults, Winner};

use crate::study_text::{self, Constraint};
use crate::{failed_request_latency, format};

/// The metrics of cost, in order of preference.
const COSTS: [&str; 6] =
    [metric::PERIOD_COST, metric::COST, metric::REPLICA_HOURS, "replicas", metric::REPLICAS_MEAN, metric::NODE_HOURS];
/// Values that differ by less than this fraction are about the same.
const SAME: f64 = 0.02;

/// A study with everything that its first screen shows.
#[derive(Clone, Debug)]
pub struct Ranking {
    /// The results, with short names. Metrics that matter for the compared strategies can follow those of the study.
    pub results: StudyResults,
    /// The configurations that are ranked against each other.
    pub groups: Vec<Vec<usize>>,
    /// The verdict of each configuration, in which a missed constraint is a failure. Empty if nothing is judged.
    pub verdicts: Vec<Option<Verdict>>,
    /// The first check or condition that each configuration does not pass, as a clause. It may be empty.
    pub reasons: Vec<Option<String>>,
    /// The measured time of one replication of each configuration, in seconds, where it is known.
    pub measured_s: Vec<f64>,
    /// The smallest relative headroom of each configuration in its checks. It may be empty.
    pub margins: Vec<f64>,
    /// The constraints of the study.
    pub constraints: Vec<Constraint>,
    /// The metric of the run that the SLO limits, and its target.
    pub slo: Option<(String, f64)>,
    /// The curves of each strategy that differs, with a group for each configuration.
    pub series: Vec<Series>,
    /// The number of metrics that the study itself has.
    pub measured: usize,
    /// Whether the configurations of a group differ in their load, faults or checks, which nobody can choose.
    pub has_unequal_demands: bool,
    /// Whether a search has already chosen among the configurations that are tied.
    pub keeps_winner: bool,
    /// The configuration that is in use today, if the others are changes to it.
    pub baseline: Option<usize>,
    /// What no column shows, as a clause, with the configurations to which it applies.
    pub drawbacks: Vec<(&'static str, Vec<usize>)>,
}

/// One group of configurations, best first.
pub(crate) struct Ranked<'a> {
    /// The value of each parameter that the whole group shares.
    pub(crate) shared: Vec<Option<usize>>,
    pub(crate) points: Vec<usize>,
    /// `None` if no configuration is acceptable, or if nothing ranks them.
    pub(crate) winner: Option<&'a Winner>,
    /// How many of the first `points` are tied for the best.
    pub(crate) tied: usize,
}

impl Ranking {
    /// Ranks `results` by their winners alone.
    pub fn new(results: &StudyResults) -> Ranking {
        let mask = results.winners.first().map_or(&[][..], |winner| &winner.shared);
        let mut groups = BTreeMap::<Vec<Option<usize>>, Vec<usize>>::new();
        for (index, point) in results.points.iter().enumerate() {
            let shared = mask.iter().zip(&point.levels).map(|(shared, level)| shared.map(|_| *level));
            groups.entry(shared.collect()).or_default().push(index);
        }

        Ranking {
            results: study_text::with_short_names(results),
            groups: groups.into_values().collect(),
            verdicts: Vec::new(),
            reasons: Vec::new(),
            measured_s: Vec::new(),
            margins: Vec::new(),
            constraints: Vec::new(),
            slo: None,
            series: Vec::new(),
            has_unequal_demands: false,
            keeps_winner: false,
            baseline: None,
            drawbacks: Vec::new(),
            measured: results.metrics.len(),
        }
    }

    /// The short name of a configuration.
    pub fn label(&self, point: usize) -> String {
        study_text::point_label(&self.results, point)
    }

    /// The configuration to choose, if there is one group and it has an acceptable one.
    pub fn choice(&self) -> Option<usize> {
        match &self.ranked()[..] {
            [only] if !self.has_unequal_demands => only.winner.map(|_| only.points[0]),
            _ => None,
        }
    }

    pub(crate) fn ranked(&self) -> Vec<Ranked<'_>> {
        let winners = BTreeMap::from_iter(self.results.winners.iter().map(|winner| (winner.best, winner)));
        let cost = self.cost();

        let groups = self.groups.iter().filter(|group| !group.is_empty());
        groups.map(|group| self.rank(group, group.iter().find_map(|point| winners.get(point).copied()), cost)).collect()
    }

    fn rank<'a>(&self, group: &[usize], winner: Option<&'a Winner>, cost: Option<usize>) -> Ranked<'a> {
        let results = &self.results;
        let mut points = Vec::new();
        if let Some(winner) = winner {
            // A difference that is large, but not yet significant, is no tie.
            points = study_text::leaders(results, winner);
            points.retain(|point| !self.differs(winner.metric, &[winner.best, *point]));
        }

        let tied = points.len();
        if !self.keeps_winner {
            if let Some(cost) = cost.filter(|cost| self.differs(*cost, &points)) {
                points.order_by(|a, b| self.mean(*a, cost).total_cmp(&self.mean(*b, cost)));
            }
            points.order_by_key(|point| self.doubts(*point));
        }

        let mut listed = BTreeSet::from_iter(points.iter().copied());
        let mut behind = Vec::from_iter(winner.iter().flat_map(|winner| &winner.comparisons));
        behind.order_by(|a, b| a.difference.abs().total_cmp(&b.difference.abs()));
        points.extend(behind.iter().map(|comparison| comparison.other).filter(|point| listed.insert(*point)));

        let mut rejected = Vec::from_iter(group.iter().copied().filter(|point| !listed.contains(point)));
        if self.is_ranked() {
            if let Some(share) = self.reliability() {
                rejected.order_by(|a, b| self.mean(*b, share).max(0.0).total_cmp(&self.mean(*a, share).max(0.0)));
            }
            rejected.order_by(|a, b| self.shortfall(*a).total_cmp(&self.shortfall(*b)));
        }
        points.extend(rejected);

        let levels = results.points[group[0]].levels.iter().enumerate();
        let shared = levels.map(|(factor, level)| {
            group.iter().all(|point| results.points[*point].levels[factor] == *level).then_some(*level)
        });
        Ranked { shared: shared.collect(), points, winner, tied }
    }

    /// Whether some metric ranks the configurations, or none of them is acceptable.
    fn is_ranked(&self) -> bool {
        !self.results.unmet.is_empty() || !self.results.winners.is_empty()
    }

    /// How far a configuration is from meeting its checks and constraints, as a fraction of their limits.
    fn shortfall(&self, point: usize) -> f64 {
        let in_checks = -self.margins.get(point).copied().unwrap_or(0.0);
        self.worst_miss(point).map_or(in_checks, |(_, miss)| miss.max(in_checks))
    }

    /// The metric of the constraint that a configuration misses most, and the miss as a fraction of the limit.
    fn worst_miss(&self, point: usize) -> Option<(usize, f64)> {
        let misses = self.constraints.iter().filter_map(|&Constraint { metric, limit, is_upper, .. }| {
            let value = self.mean(point, metric);
            (is_upper == (value > limit)).then(|| (metric, (value - limit).abs() / self.size(metric, limit)))
        });
        misses.max_by(|a, b| a.1.total_cmp(&b.1))
    }

    /// Whether a configuration is not shown to pass, and how many constraints it only just meets.
    fn doubts(&self, point: usize) -> (bool, usize) {
        (self.verdict(point) != Some(Verdict::Pass), self.near_limits(point).count())
    }

    /// The constraints whose limit lies within the confidence interval of a configuration.
    pub(crate) fn near_limits(&self, point: usize) -> impl Iterator<Item = &Constraint> {
        self.constraints.iter().filter(move |constraint| {
            let estimate = &self.results.points[point].estimates[constraint.metric];
            estimate.half_width.is_some_and(|half| (estimate.mean - constraint.limit).abs() < half)
        })
    }

    pub(crate) fn verdict(&self, point: usize) -> Option<Verdict> {
        self.verdicts.get(point).copied().flatten()
    }

    pub(crate) fn mean(&self, point: usize, metric: usize) -> f64 {
        self.results.points[point].estimates[metric].mean
    }

    /// The amount that a change in `value` is relative to. For a success rate, that is its bad requests.
    fn size(&self, metric: usize, value: f64) -> f64 {
        let definition = &self.results.metrics[metric];
        if definition.unit == "%" && definition.better == Better::Higher { 100.0 - value } else { value.abs() }
    }

    /// Whether `metric` is clearly not the same for all `points`.
    fn differs(&self, metric: usize, points: &[usize]) -> bool {
        let mut means = points.iter().map(|point| self.mean(*point, metric));
        let lowest = means.clone().fold(f64::NAN, f64::min);
        let highest = means.clone().fold(f64::NAN, f64::max);

        let size = self.size(metric, lowest).min(highest.abs());
        highest - lowest > SAME * size || !highest.is_nan() && means.any(f64::is_nan)
    }

    fn varies(&self, metric: usize) -> bool {
        self.differs(metric, &Vec::from_iter(0..self.results.points.len()))
    }

    /// The percentage of requests that the SLO limits, or else that of good or successful requests.
    pub(crate) fn reliability(&self) -> Option<usize> {
        let mut names = self.slo.iter().map(|(name, _)| name.as_str()).chain([metric::GOOD_SHARE, metric::OK_SHARE]);
        names.find_map(|name| self.results.metrics.iter().position(|known| known.kind == "run" && known.name == name))
    }

    /// The best measure of cost that differs between the configurations.
    pub(crate) fn cost(&self) -> Option<usize> {
        self.costs().find(|metric| self.varies(*metric))
    }

    pub(crate) fn costs(&self) -> impl Iterator<Item = usize> {
        COSTS.iter().filter_map(|name| self.results.metrics.iter().position(|known| known.name == *name))
    }

    /// The metrics of the ranked table, most important first.
    pub(crate) fn columns(&self) -> Vec<usize> {
        let results = &self.results;
        let mut columns = Vec::from_iter(results.winners.first().map(|winner| winner.metric));
        columns.extend(self.constraints.iter().map(|constraint| constraint.metric));

        if !self.is_ranked() {
            columns.extend((0..self.measured).filter(|metric| self.varies(*metric)));
        }

        let added = (self.measured..results.metrics.len()).filter(|metric| results.metrics[*metric].kind != "run");
        let others = self
            .reliability()
            .into_iter()
            .chain(added.clone().take(2))
            .chain(self.cost())
            .chain(added)
            .chain(0..self.measured);
        for metric in others.filter(|metric| results.points.len() == 1 || self.varies(*metric)) {
            if metric < self.measured || !(0..self.measured).any(|known| self.repeats(metric, known)) {
                columns.push(metric);
            }
        }

        let mut seen = BTreeSet::new();
        columns.retain(|metric| seen.insert(*metric));
        columns
    }

    /// Whether two metrics have the same value in every configuration.
    fn repeats(&self, metric: usize, other: usize) -> bool {
        (0..self.results.points.len()).all(|point| self.mean(point, metric) == self.mean(point, other))
    }

    /// A sentence with the metrics of the study that have no column and are not zero. `None` if there are none.
    pub(crate) fn constants(&self) -> Option<String> {
        let columns = self.columns();
        self.results.points.first()?;

        let mut values = Vec::new();
        for metric in (0..self.measured).filter(|metric| !columns.contains(metric)) {
            if !failed_request_latency::is_in_estimate(&self.results, 0, metric) && self.mean(0, metric) != 0.0 {
                let name = format::prose_name(&self.results.metrics[metric].label());
                values.push(format!("{name} ({})", self.plain_value(0, metric)));
            }
        }
        (!values.is_empty()).then(|| format!("All configurations have about the same {}.", values.join(", ")))
    }

    /// Each configuration that does not pass, best first, with a clause that says why.
    pub fn objections(&self) -> Vec<(usize, String)> {
        let mut found = Vec::new();
        for (point, _) in self.rows() {
            let of_checks = self.reasons.get(point).cloned().flatten();
            let reason = match self.verdict(point) {
                Some(Verdict::Fail) => self.missed_constraint(point).or(of_checks),
                Some(Verdict::Inconclusive) => of_checks,
                _ => None,
            };
            found.extend(reason.map(|reason| (point, reason)));
        }
        found
    }

    fn missed_constraint(&self, point: usize) -> Option<String> {
        let missed = self.constraints.iter().find(|constraint| {
            let mean = self.mean(point, constraint.metric);
            mean.is_nan() || if constraint.is_upper { mean > constraint.limit } else { mean < constraint.limit }
        })?;
        Some(format!("it misses the constraint {} with {}", missed.text, self.cell(point, missed.metric)))
    }

    /// A sentence that says what period the amounts cover.
    pub(crate) fn period(&self) -> Option<String> {
        let shortest = self.measured_s.iter().copied().reduce(f64::min).filter(|seconds| *seconds > 0.0)?;
        let longest = self.measured_s.iter().copied().fold(shortest, f64::max);
        let to = if longest > shortest { format!(" to {}", format::duration(longest)) } else { String::new() };
        Some(format!("Counts, costs and replica-hours cover one run of {}{to}.", format::duration(shortest)))
    }

    /// A value with its margin of error, for the ranked table.
    pub(crate) fn cell(&self, point: usize, metric: usize) -> String {
        let definition = &self.results.metrics[metric];
        if definition.name == metric::ROLLED_BACK && !self.mean(point, metric).is_nan() {
            return format!("{:.0}% of runs", 100.0 * self.mean(point, metric));
        }
        if definition.kind == "release" && definition.name == "recover" && self.mean(point, metric).is_nan() {
            let harmed = self.results.metrics.iter().position(|other| other.name == metric::HARMED);
            if harmed.is_some_and(|harmed| self.mean(point, harmed) > 0.0) {
                return "no rollback".to_owned();
            }
        }
        without_count_unit(&study_text::value(&self.results, point, metric))
    }

    /// A value without its margin of error.
    fn plain_value(&self, point: usize, metric: usize) -> String {
        let mean = self.mean(point, metric);
        if mean.is_nan() || failed_request_latency::is_in_estimate(&self.results, point, metric) {
            return study_text::value(&self.results, point, metric);
        }
        without_count_unit(&format::quantity(mean, &self.results.metrics[metric].unit))
    }

    /// The rows of the ranked table: each configuration, with its result in a few words.
    pub(crate) fn rows(&self) -> Vec<(usize, &'static str)> {
        let mut rows = Vec::new();
        for group in self.ranked() {
            let excluded = BTreeSet::from_iter(group.winner.iter().flat_map(|winner| &winner.excluded));
            for point in &group.points {
                let unjudged = if excluded.contains(point) { "excluded" } else { format::MISSING };
                rows.push((*point, self.verdict(*point).map_or(unjudged, Verdict::label)));
            }
        }
        rows
    }
}

/// Removes a unit that only repeats the name of its metric.
fn without_count_unit(value: &str) -> String {
    [" requests", " replicas", " replica", " times"]
        .iter()
        .find_map(|unit| value.strip_suffix(unit))
        .unwrap_or(value)
        .to_owned()
}
