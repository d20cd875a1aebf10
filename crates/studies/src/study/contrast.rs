//! Finds the strategies in which the configurations of a study differ, with the metrics and curves that show it.
//!
//! These metrics are only displayed. They are not part of the plan, so they decide no regression and no precision.

use std::collections::BTreeSet;

use gameday_analysis::behaviour::{Behaviour, Strategy};
use gameday_analysis::derived_metrics::REPLICAS;
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::results::{Group, Series};
use sim_core::study::{Factor, StudyResults};

use super::analyse::{analyse, estimate, ranked_groups};
use super::execute::{Sample, demands};
use super::plan::Plan;

/// The most strategies that are shown.
const STRATEGIES_MAX: usize = 3;

/// What tells the configurations of a study apart.
#[derive(Clone, Debug)]
pub struct Contrast {
    /// The results, followed by the metrics of the strategies that differ, and by the replicas.
    pub results: StudyResults,
    /// The configurations that are ranked against each other.
    pub groups: Vec<Vec<usize>>,
    /// Whether the configurations of some group differ in their load, faults or checks.
    pub has_unequal_demands: bool,
    /// The configurations that roll back a version without defects in some replication.
    pub rejects_good_release: Vec<usize>,
    /// The metric and the target of the SLO, if all configurations have the same.
    pub slo: Option<(String, f64)>,
    /// The curves of each strategy that differs. A series has the name of the family, the subject as its kind, and one
    /// group per configuration. The series `replica-load` has the number of a replica in place of the time.
    pub series: Vec<Series>,
}

fn behaviour(sample: &Sample) -> Option<&Behaviour> {
    sample.evidence.as_ref()?.behaviour.as_ref()
}

/// The fraction of a configuration's replications that roll back a version without defects.
pub(super) fn needless_rollbacks(samples: &[Sample]) -> f64 {
    let count = samples.iter().filter_map(behaviour).filter(|behaviour| behaviour.rejects_good_release).count();
    count as f64 / samples.len().max(1) as f64
}

/// The entry of `behaviour` for the same strategy as `like`.
fn counterpart<'a>(behaviour: &'a Behaviour, like: &Strategy) -> Option<&'a Strategy> {
    behaviour.strategies.iter().find(|strategy| (&strategy.family, &strategy.subject) == (&like.family, &like.subject))
}

/// Whether every parameter is a setting of a strategy, as `pre_vote` and `check_quorum` are. A team can then choose any
/// of the combinations, which it cannot do with an environment or an experiment.
pub(super) fn varies_only_strategies(results: &StudyResults, samples: &[Vec<Sample>]) -> bool {
    let is_strategy = |factor: &Factor| match Vec::from_iter(factor.path.split(['.', '[']))[..] {
        ["services", _, "autoscaler" | "balancer" | "rollout", ..]
        | ["releases", _, "rollout", ..]
        | ["workloads", _, "policies", ..]
        | ["components", _, "group", "raft", ..]
        | ["cluster", "control_plane", "raft", ..] => true,
        ["services", _, "endpoints", _, ref step @ ..] => step.contains(&"policies"),
        _ => false,
    };

    let loads = BTreeSet::from_iter(samples.iter().map(|samples| demands(samples)));
    results.factors.iter().all(is_strategy) && loads.len() == 1
}

impl Contrast {
    /// Contrasts the configurations whose `samples` gave these `results`.
    pub fn new(plan: &Plan, samples: &[Vec<Sample>], results: &StudyResults) -> Contrast {
        let groups = ranked_groups(plan, samples);
        let has_unequal_demands = groups
            .iter()
            .any(|group| BTreeSet::from_iter(group.iter().filter_map(|point| demands(&samples[*point]))).len() > 1);

        let firsts = Vec::from_iter(samples.iter().map(|samples| behaviour(samples.first()?)));
        let known = Vec::from_iter(firsts.iter().copied().flatten());
        let mut contrast = Contrast {
            results: results.clone(),
            groups,
            has_unequal_demands,
            rejects_good_release: (0..samples.len())
                .filter(|point| needless_rollbacks(&samples[*point]) > 0.0)
                .collect(),
            slo: None,
            series: Vec::new(),
        };
        let [first, _, ..] = known[..] else { return contrast };

        if contrast.groups.len() > 1 && varies_only_strategies(results, samples) {
            contrast.groups = vec![contrast.groups.concat()];
            let merged = analyse(&Plan { groups: contrast.groups.clone(), ..plan.clone() }, samples);
            contrast.results.winners = merged.winners;
        }

        for (metric, _) in &first.workload_slos {
            contrast.add(metric, samples, &|behaviour| {
                Some(behaviour.workload_slos.iter().find(|(known, _)| known == metric)?.1)
            });
        }

        let varied = first.strategies.iter().filter(|strategy| {
            let mut others = known.iter().filter_map(|behaviour| counterpart(behaviour, strategy));
            others.any(|other| other.settings != strategy.settings)
        });
        for strategy in varied.take(STRATEGIES_MAX) {
            let all = known.iter().filter_map(|behaviour| counterpart(behaviour, strategy));
            let fullest = all.max_by_key(|strategy| strategy.metrics.len()).unwrap_or(strategy);
            for (metric, _) in &fullest.metrics {
                contrast.add(metric, samples, &|behaviour| {
                    Some(counterpart(behaviour, strategy)?.metrics.iter().find(|(known, _)| known == metric)?.1)
                });
            }
            contrast.series.push(curves(strategy, &firsts));
            if !strategy.replica_loads.is_empty() {
                contrast.series.push(replica_loads(strategy, &firsts));
            }
        }

        let replicas = MetricValue::new("run", "", REPLICAS, "replicas", 0.0).lower().metric;
        contrast.add(&replicas, samples, &|behaviour| Some(behaviour.replicas));
        contrast.slo = first.slo.clone().filter(|_| known.iter().all(|behaviour| behaviour.slo == first.slo));
        contrast
    }

    fn add(&mut self, metric: &Metric, samples: &[Vec<Sample>], value: &dyn Fn(&Behaviour) -> Option<f64>) {
        if self.results.metrics.iter().any(|known| known.measures_same(metric)) {
            return;
        }

        self.results.metrics.push(metric.clone());
        for (point, samples) in self.results.points.iter_mut().zip(samples) {
            let values = samples.iter().map(|sample| behaviour(sample).and_then(value).unwrap_or(f64::NAN));
            point.estimates.push(estimate(values.collect(), &metric.unit));
        }
    }
}

fn empty_group(columns: usize) -> Group {
    Group { subject: String::new(), t_s: Vec::new(), values: vec![Vec::new(); columns] }
}

fn curves(like: &Strategy, configurations: &[Option<&Behaviour>]) -> Series {
    let mut groups = vec![empty_group(like.curves.len()); configurations.len()];
    for (group, behaviour) in groups.iter_mut().zip(configurations) {
        if let Some(behaviour) = behaviour
            && let Some(strategy) = counterpart(behaviour, like)
        {
            group.t_s.clone_from(&behaviour.t_s);
            for (column, (_, curve)) in group.values.iter_mut().zip(&strategy.curves) {
                *column = curve.points();
            }
        }
    }

    let columns = Vec::from_iter(like.curves.iter().map(|(name, _)| (name.as_str(), "")));
    Series::new(&like.family, &like.subject, &columns, groups)
}

fn replica_loads(like: &Strategy, configurations: &[Option<&Behaviour>]) -> Series {
    let mut groups = vec![empty_group(1); configurations.len()];
    for (group, behaviour) in groups.iter_mut().zip(configurations) {
        if let Some(strategy) = behaviour.and_then(|behaviour| counterpart(behaviour, like)) {
            group.t_s = (0..strategy.replica_loads.len()).map(|index| index as f64).collect();
            group.values[0] = strategy.replica_loads.iter().copied().map(f64::from).collect();
        }
    }

    Series::new("replica-load", &like.subject, &[("load", "1/s")], groups)
}
