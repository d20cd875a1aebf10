//! Determines the objective of each workload and service: a latency threshold and error budgets.
//!
//! They are read from the scenario's SLOs, its steady-state checks, and its checks of success rate and latency. A
//! service has the loosest objective of the workloads that wait for it. `monitoring.slos` is not read, so that alerts
//! can be compared with incidents that were detected independently.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::{Bound, Expect, LIMIT_DEFAULT, Scenario, Workload, split_reference};
use sim_core::metric::{AVAILABILITY, ERROR_RATE};
use sim_core::{SimDuration, metric};

use super::subject::possible_names;

/// The latency percentiles whose checks set a threshold, each with the fraction of requests that may exceed it.
const TAILS: [(&str, f64); 3] = [("p95", 0.05), ("p99", 0.01), ("p999", 0.001)];

/// A check on mean or median latency sets the slow-request threshold to this multiple of its limit, because many
/// healthy requests exceed the limit itself.
const ABOVE_TYPICAL: u64 = 4;

/// The latency threshold and error budgets of a workload or service.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Objective {
    /// A request is slow once it has waited this long.
    pub threshold: SimDuration,
    /// The fraction of requests that may fail, if the scenario states one.
    pub failure_budget: Option<f64>,
    pub slow_budget: SlowBudget,
}

/// The fraction of requests that may be slow.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum SlowBudget {
    /// The scenario states no budget for slow requests, and the latency threshold is only a default.
    Unstated,
    /// The budget comes from a check on a latency percentile. Failed requests do not count against it.
    Percentile(f64),
    /// The budget comes from an SLO. Failed requests also count against it.
    Slo(f64),
}

impl Objective {
    /// The objective of each workload.
    pub fn of_workloads(scenario: &Scenario) -> Vec<Objective> {
        // Index the checks by each workload or service name that they may refer to. The key `None` holds checks on the
        // whole run.
        let mut by_name: BTreeMap<Option<&str>, Vec<usize>> = BTreeMap::new();
        for (index, expect) in scenario.expect.iter().enumerate() {
            let text = expect.metric.as_deref().unwrap_or_default();
            let own = text.strip_prefix("run.").unwrap_or(text);
            let is_of_run = failure_budget(own, expect).is_some() || latency_threshold(own, expect).is_some();
            let names = possible_names(text).chain(expect.slo.as_deref()).map(Some);
            names.chain(is_of_run.then_some(None)).for_each(|name| by_name.entry(name).or_default().push(index));
        }
        let of_workload = |(name, workload): (&String, &Workload)| {
            let targets = workload.targets();
            let mut services = targets.iter().map(|(_, target)| split_reference(target).0);
            let entry = services.next().filter(|first| services.all(|other| other == *first));
            let lists = [Some(name.as_str()), entry, None].into_iter().filter_map(|name| by_name.get(&name));
            let indices: BTreeSet<usize> = lists.flatten().copied().collect();
            let checks: Vec<&Expect> = indices.into_iter().map(|index| &scenario.expect[index]).collect();
            Objective::of_workload(scenario, name, entry, &checks)
        };
        scenario.workloads.iter().map(of_workload).collect()
    }

    /// Derives the objective of the workload `name` from the `checks` that may concern it. `entry` is the service that
    /// receives all of its requests, if there is one.
    fn of_workload(scenario: &Scenario, name: &str, entry: Option<&str>, checks: &[&Expect]) -> Objective {
        let slos = checks.iter().filter(|expect| expect.slo.as_deref() == Some(name));
        let steady = scenario.steady_state.values().filter(|check| check.workload.as_deref() == Some(name));
        let slos = slos.map(|slo| (slo.good, slo.within)).chain(steady.map(|check| (check.good, check.within)));
        let slos: Vec<_> = slos.filter_map(|(good, within)| Some((1.0 - good?.fraction(), within))).collect();
        let checks = || checks.iter().filter_map(|expect| Some((metric_of(name, entry, expect)?, *expect)));
        let budgets = checks().filter_map(|(metric, expect)| failure_budget(metric, expect));
        let failure_budget = slos.iter().map(|(budget, _)| *budget).chain(budgets).reduce(f64::min);
        let (threshold, slow_budget) = if let Some(limit) = scenario.limit(name) {
            let budgets = slos.iter().filter(|(_, within)| *within == Some(limit)).map(|(budget, _)| *budget);
            (limit, SlowBudget::Slo(budgets.fold(1.0, f64::min)))
        } else {
            // Use the lowest threshold, including the default, so that a latency check can only tighten it.
            let thresholds = checks().filter_map(|(metric, expect)| latency_threshold(metric, expect));
            let thresholds = thresholds.filter(|(threshold, _)| *threshold > SimDuration::ZERO);
            let thresholds = thresholds.chain([(LIMIT_DEFAULT, SlowBudget::Unstated)]);
            thresholds.min_by_key(|(threshold, _)| *threshold).expect("there is a default")
        };
        Objective { threshold: threshold.max(SimDuration::from_nanos(1)), failure_budget, slow_budget }
    }

    /// The objectives of all services, given those of the workloads.
    pub(crate) fn of_services(layout: &Layout<'_>, workloads: &[Objective]) -> Vec<Objective> {
        let mut callees = vec![Vec::new(); layout.scenario.services.len()];
        let mut entries = vec![Vec::new(); workloads.len()];
        for site in &layout.sites {
            match site.caller {
                Caller::Service(id) => callees[usize::from(id.0)].push(usize::from(site.callee.0)),
                Caller::Workload(id) => entries[usize::from(id.0)].push(usize::from(site.callee.0)),
                Caller::Probes | Caller::Component(_) => {}
            }
        }
        let mut inherited: Vec<Option<Objective>> = vec![None; callees.len()];
        for (objective, mut pending) in workloads.iter().zip(entries) {
            let mut is_visited = vec![false; callees.len()];
            while let Some(service) = pending.pop() {
                if !std::mem::replace(&mut is_visited[service], true) {
                    inherited[service] = Some(inherited[service].unwrap_or(*objective).loosest(*objective));
                    pending.extend(&callees[service]);
                }
            }
        }
        let default = Objective { threshold: LIMIT_DEFAULT, failure_budget: None, slow_budget: SlowBudget::Unstated };
        inherited.into_iter().map(|objective| objective.unwrap_or(default)).collect()
    }

    /// Combines two objectives by taking the looser threshold and budgets, for traffic that mixes both kinds of
    /// request.
    pub fn loosest(self, other: Objective) -> Objective {
        let slow_budget = match (self.slow_budget, other.slow_budget) {
            (SlowBudget::Slo(a), SlowBudget::Slo(b)) => SlowBudget::Slo(a.max(b)),
            (SlowBudget::Unstated, _) | (_, SlowBudget::Unstated) => SlowBudget::Unstated,
            (SlowBudget::Slo(a) | SlowBudget::Percentile(a), SlowBudget::Slo(b) | SlowBudget::Percentile(b)) => {
                SlowBudget::Percentile(a.max(b))
            }
        };
        let failure_budget = self.failure_budget.zip(other.failure_budget).map(|(a, b)| a.max(b));
        Objective { threshold: self.threshold.max(other.threshold), failure_budget, slow_budget }
    }
}

/// Returns a check's metric name without its prefix, if that prefix concerns `workload`. The prefix may name the
/// workload, the whole run, or `entry`, the service that receives all of the workload's requests. A name with any other
/// prefix is returned unchanged, and so matches no known metric.
fn metric_of<'a>(workload: &str, entry: Option<&str>, expect: &'a Expect) -> Option<&'a str> {
    let text = expect.metric.as_deref()?;
    let below = |text: &'a str, name: &str| text.strip_prefix(name)?.strip_prefix('.');
    let of = |kinds: [&str; 2], subject: &str| {
        below(kinds.into_iter().find_map(|kind| below(text, kind)).unwrap_or(text), subject)
    };
    let own = of(["workloads", "workload"], workload).or_else(|| of(["services", "service"], entry?));
    Some(own.or_else(|| below(text, "run")).unwrap_or(text))
}

fn limit(bound: Option<&Bound>, unit: &str) -> Option<f64> {
    bound?.in_unit(unit).ok()
}

fn failure_budget(metric: &str, expect: &Expect) -> Option<f64> {
    match metric {
        metric::OK_SHARE | metric::GOOD_SHARE | AVAILABILITY => Some(1.0 - limit(expect.above.as_ref(), "%")? / 100.0),
        ERROR_RATE => Some(limit(expect.below.as_ref(), "%")? / 100.0),
        _ => None,
    }
}

fn latency_threshold(metric: &str, expect: &Expect) -> Option<(SimDuration, SlowBudget)> {
    if metric == metric::GOOD_SHARE {
        return Some((LIMIT_DEFAULT, SlowBudget::Slo(failure_budget(metric, expect)?)));
    }
    let statistic =
        ["latency.", "latency_all."].iter().find_map(|family| metric.strip_prefix(family)).unwrap_or(metric);
    let bound = SimDuration::from_nanos_f64(1e6 * limit(expect.below.as_ref(), "ms")?).min(LIMIT_DEFAULT * 2);
    match TAILS.iter().find(|(name, _)| *name == statistic) {
        Some((_, budget)) => Some((bound, SlowBudget::Percentile(*budget))),
        None => ["mean", "p50"].contains(&statistic).then(|| (bound * ABOVE_TYPICAL, SlowBudget::Unstated)),
    }
}
