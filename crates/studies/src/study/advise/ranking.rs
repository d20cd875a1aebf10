//! Ranks the safe candidates: by what they leave unfixed, then by their effect on the goal, then by cost.

use std::collections::BTreeMap;
use std::io;

use gameday_analysis::assessment::Schedule;
use gameday_analysis::safeguards::given_up;
use sim_core::harm::Harm;
use sim_core::metric;
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::order::Order;
use sim_core::results::{Results, Verdict};
use sim_core::study::{Comparison, StudyResults};

use super::INDIFFERENCE;
use super::candidate_search::CandidateSearch;
use super::configurations::Size;
use super::criteria::{Score, Tier};
use super::race::FIRST_STAGE;
use super::report::{ExtraCost, Mitigation, Outcome};
use super::runner::same_paths;
use crate::study::analyse::{against, analyse};
use crate::study::{Plan, Sample};

/// The maximum number of changes to recommend.
pub(super) const LISTED: usize = 5;
/// The minimum number of replications for each recommended change. Fewer changes are recommended if the run budget
/// cannot cover this.
const REPLICATIONS_MIN: u32 = 3;
/// The maximum number of rounds of choosing and verifying the best changes. Each round replaces those that further
/// replications showed to be unsafe or ineffective.
const PASSES: usize = 3;

/// The recommended changes and their measurements.
pub(super) struct Ranking {
    pub(super) results: StudyResults,
    /// The index of the goal's metric in `results`.
    pub(super) metric: usize,
    pub(super) mitigations: Vec<Mitigation>,
    pub(super) outcomes: Vec<Outcome>,
    pub(super) without_change: Outcome,
}

/// A candidate change that is safe and improves the goal's metric, with the values by which it is ranked.
#[derive(Clone)]
struct Entry {
    mitigation: Mitigation,
    score: Score,
    gain: f64,
    /// Whether the verdict on the candidate is not a pass. A shortlist ignores that, because it has few replications.
    is_unproven: bool,
    has_extra_costs: bool,
    has_incidents: bool,
    /// The candidate's rank by relevance to the root cause.
    position: usize,
}

impl Entry {
    /// The rank before the gain counts. Lower is better.
    fn class(&self) -> (bool, Tier) {
        (self.is_unproven, self.score.tier)
    }
}

/// Returns the replica-hours metric of `service`, which measures its size when its replica count varies.
pub(super) fn replica_hours(service: &str) -> Metric {
    MetricValue::new("service", service, metric::REPLICA_HOURS, "h", 0.0).lower().metric
}

impl CandidateSearch<'_> {
    /// Runs more replications of the best changes, and ranks them on the replications that they have in common.
    ///
    /// The results include the first `reported` metrics of the plan, and always the goal's metric.
    pub(super) fn rank(&mut self, baseline: &Results, reported: usize) -> io::Result<Ranking> {
        let mut verified: Vec<usize> = Vec::new();
        for _ in 0..PASSES {
            let (_, _, best) = self.compare(&self.tested(), None, baseline, reported);
            let mut listed: Vec<usize> = best.iter().map(|mitigation| mitigation.point).collect();
            let needed = |points: &[usize], each: u32| self.runner.missing(&[&[0], points].concat(), each);
            // A newly listed change needs as many replications as the changes that are already verified, because the
            // final comparison uses only the replications that all changes have.
            let has_fix = verified.iter().any(|point| listed.contains(point));
            let least = if has_fix { self.most(&verified) } else { REPLICATIONS_MIN };
            while listed.len() > usize::from(!has_fix) && needed(&listed, least) > self.left() {
                listed.pop();
            }
            if listed.iter().all(|point| verified.contains(point)) {
                break;
            }
            self.control(&listed, 1)?;
            listed.retain(|point| self.score(*point).helps());
            self.extend(&listed, REPLICATIONS_MIN)?;
            self.control(&listed, REPLICATIONS_MIN)?;
            self.extend(&listed, self.most(&listed).max(if has_fix { least } else { FIRST_STAGE }))?;
            verified.retain(|point| has_fix && !listed.contains(point));
            verified.extend(listed);
        }
        self.decide(&verified)?;
        // Drop changes with only one replication, which is too little evidence.
        verified.retain(|point| self.runner.samples[*point].len() > 1 && self.score(*point).helps());
        let counts = verified.iter().chain([&0]).map(|point| self.runner.samples[*point].len());
        let (results, metric, mitigations) = self.compare(&verified, counts.min(), baseline, reported);
        let outcomes = mitigations.iter().map(|mitigation| self.outcome(mitigation.point, baseline)).collect();
        Ok(Ranking { results, metric, mitigations, outcomes, without_change: self.outcome(0, baseline) })
    }

    /// Judges the changes in `points` that may pass on the sample of a run. The first that holds is the answer, so only
    /// the later ones are limited by the number of runs.
    fn decide(&mut self, points: &[usize]) -> io::Result<()> {
        let mut has_answer = false;
        for &point in points {
            let mut assessment = self.runner.assess(point, usize::MAX);
            while assessment.has_criteria()
                && (assessment.is_acceptable() || assessment.is_undecided())
                && let Some(more) = Schedule::of_run(None).next(&assessment)
                && (!has_answer || self.runner.missing(&[point], more) <= self.left())
                && self.runner.extend(&[point], more)?
            {
                assessment = self.runner.assess(point, usize::MAX);
            }
            has_answer |= assessment.is_acceptable();
        }
        Ok(())
    }

    /// Compares the candidates at `points` over their first `replications`. Returns the results, the index of the
    /// goal's metric in them, and the best changes.
    ///
    /// If `replications` is `None`, it builds a shortlist instead. All replications are then used, and a large effect
    /// counts even if it is not statistically significant.
    fn compare(
        &self,
        points: &[usize],
        replications: Option<usize>,
        baseline: &Results,
        reported: usize,
    ) -> (StudyResults, usize, Vec<Mitigation>) {
        let whole = &self.runner.configs.plan;
        let goal = whole.goal.as_ref().expect("the goal is set");
        let target = whole.index_of(&goal.metric);
        let kept: Vec<usize> = (0..reported).chain((target >= reported).then_some(target)).collect();
        let metrics = kept.iter().map(|index| whole.metrics[*index].clone()).collect();
        let plan = Plan { metrics, groups: Vec::new(), ..whole.clone() };
        let project = |sample: &Sample| Sample {
            values: kept.iter().map(|index| sample.values[*index]).collect(),
            evidence: None,
            ..*sample
        };
        let is_final = replications.is_some();
        let count = replications.unwrap_or(usize::MAX);
        let first = |samples: &Vec<Sample>| samples.iter().take(count).map(project).collect();
        let results = analyse(&plan, &self.runner.samples.iter().map(first).collect::<Vec<_>>());
        let metric = plan.index_of(&goal.metric);

        let compared = |base: usize, others: &[usize]| against(&plan, &results, metric, base, others).comparisons;
        let helpful: Vec<usize> = points.iter().copied().filter(|point| self.score(*point).helps()).collect();
        let large = INDIFFERENCE * helpful.iter().map(|point| self.score(*point).gain).fold(0.0, f64::max);
        let hours = self.hours_metrics();
        let base_hours = self.server_hours(0, &hours);
        let entry = |effect: Comparison| {
            let point = effect.other;
            let score = self.score(point);
            let gain = goal.score(effect.difference);
            let has_effect = (gain > 0.0 && is_significant(&effect)) || (!is_final && gain > large);
            (score.repairs || has_effect).then(|| Entry {
                mitigation: Mitigation {
                    point,
                    set: self.runner.change(point).settings.clone(),
                    server_hours: self.server_hours(point, &hours) - base_hours,
                    effect,
                },
                score,
                gain,
                is_unproven: is_final && self.runner.assess(point, usize::MAX).verdict() != Verdict::Pass,
                has_extra_costs: !self.extra_costs(point, baseline).is_empty(),
                has_incidents: self.criteria.has_incidents(&self.runner, point),
                position: self.order.iter().position(|other| *other == point).unwrap_or(point),
            })
        };
        let all: Vec<Entry> = compared(0, &helpful).into_iter().filter_map(entry).collect();
        let margin = INDIFFERENCE * all.iter().map(|entry| entry.gain).fold(0.0, f64::max);
        // Keep a combination of changes only if it does better than each of its parts alone.
        let is_as_good = |part: &Entry, whole: &Entry| {
            let few = &part.mitigation;
            let many = &whole.mitigation;
            let is_close =
                |gap: &Comparison| (is_final && !is_significant(gap)) || goal.score(gap.difference) >= -margin;
            few.set.len() < many.set.len()
                && few.set.iter().all(|set| many.set.contains(set))
                && part.class() <= whole.class()
                && compared(many.point, &[few.point]).iter().all(is_close)
        };
        let needed = all.iter().filter(|whole| !all.iter().any(|part| is_as_good(part, whole))).cloned().collect();
        let best = cheapest_first(needed, margin);
        (results, metric, best)
    }

    fn outcome(&self, point: usize, baseline: &Results) -> Outcome {
        let sizes = Harm::ALL.iter().map(|harm| (*harm, self.runner.mean(point, self.criteria.metric_of(*harm))));
        let assessment = self.runner.assess(point, usize::MAX);
        let base = self.runner.configs.base();
        let as_written = self.runner.assess(point, base.replications as usize);
        let is_enough = as_written.replications() == base.replications && as_written.verdict() == assessment.verdict();
        Outcome {
            verdict: assessment.verdict(),
            run_replications: (!is_enough && assessment.is_judged()).then_some(assessment.replications()),
            conditions: assessment.conditions().to_vec(),
            is_acceptable: assessment.is_acceptable(),
            gives_up: given_up(base, &self.runner.configs.configurations.get(point).scenario),
            repeats_calls: self.runner.repeats_calls(point),
            checks: self.criteria.check_results(&self.runner, point),
            harm: sizes.filter(|(_, size)| *size > 0.0).collect(),
            extra_costs: self.extra_costs(point, baseline),
            replications: self.runner.samples[point].len() as u32,
        }
    }

    /// For each service of the baseline scenario, returns the index of its replica-hours metric in the study plan, if
    /// any.
    fn hours_metrics(&self) -> Vec<Option<usize>> {
        let metrics = self.runner.configs.plan.metrics.iter().enumerate().rev();
        let hours = metrics.filter(|(_, known)| known.measures_same(&replica_hours(&known.subject)));
        let by_service: BTreeMap<&String, usize> = hours.map(|(index, known)| (&known.subject, index)).collect();
        self.runner.configs.base().services.keys().map(|name| by_service.get(name).copied()).collect()
    }

    /// The replica-hours of a run: measured by `metrics` for autoscaled services, and as configured for the others.
    fn server_hours(&self, point: usize, metrics: &[Option<usize>]) -> f64 {
        let base = self.runner.configs.base();
        let hours = base.duration.saturating_sub(base.warm_up).as_secs_f64() / 3_600.0;
        let of = |size: &Size| match *size {
            Size::Scaled(service) => service
                .and_then(|service| metrics[service as usize])
                .map_or(0.0, |metric| self.runner.mean(point, metric)),
            Size::Fixed(replicas) => hours * f64::from(replicas),
        };
        self.runner.configs.differences[point].sizes.iter().map(of).sum()
    }

    fn extra_costs(&self, point: usize, baseline: &Results) -> Vec<ExtraCost> {
        let traits = &self.runner.configs.differences[point];
        // Count more cores as a cost only for CPU-bound services: workers that mostly wait for other services do not
        // use their cores.
        let computes = |name: &str| {
            let of_service = || baseline.figures.iter().filter(|measured| measured.metric.kind == "service");
            let value = |metric: &str| {
                of_service().find(|measured| measured.metric.subject == name && measured.metric.name == metric)
            };
            value(metric::CPU).zip(value(metric::UTILISATION)).is_none_or(|(cpu, busy)| 2.0 * cpu.value >= busy.value)
        };
        let costs = [
            (ExtraCost::Cpu, traits.more_cores.iter().any(|name| computes(name))),
            (ExtraCost::Memory, traits.has_more_memory),
            (ExtraCost::Nodes, traits.has_more_nodes),
        ];
        costs.into_iter().filter_map(|(cost, applies)| applies.then_some(cost)).collect()
    }
}

fn is_significant(comparison: &Comparison) -> bool {
    comparison.interval.is_none_or(|(low, high)| low > 0.0 || high < 0.0)
}

/// Selects the changes to recommend, best first. Among changes with the same score tier and gains within `margin` of
/// each other, the cheapest and simplest comes first.
fn cheapest_first(mut entries: Vec<Entry>, margin: f64) -> Vec<Mitigation> {
    entries.order_by(|a, b| a.class().cmp(&b.class()).then(b.gain.total_cmp(&a.gain)));
    let mut listed: Vec<Mitigation> = Vec::new();
    while let Some(best) = entries.first().filter(|_| listed.len() < LISTED) {
        let alike = entries.iter().filter(|entry| entry.class() == best.class() && entry.gain >= best.gain - margin);
        let cheaper = |a: &&Entry, b: &&Entry| {
            let hours = |entry: &Entry| entry.mitigation.server_hours.max(0.0);
            let rest = |entry: &Entry| (entry.mitigation.set.len(), entry.has_incidents, entry.position);
            a.has_extra_costs.cmp(&b.has_extra_costs).then(hours(a).total_cmp(&hours(b))).then(rest(a).cmp(&rest(b)))
        };
        let next = alike.min_by(cheaper).unwrap_or(best).mitigation.clone();
        // List only the best value of each setting.
        entries.retain(|entry| !same_paths(&entry.mitigation.set, &next.set));
        listed.push(next);
    }
    listed
}
