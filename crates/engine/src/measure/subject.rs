//! The subjects whose requests are measured: the whole run, a workload, a region or a service.

use gameday_loader::schema::{Expect, Scenario};

use super::{Measure, Meter};

/// The prefixes of whole-run request metrics, such as `latency.` in `latency.p99`. A prefix can be ambiguous, because a
/// service or workload can have the same name.
const RUN_PREFIXES: [&str; 4] = ["run.", "latency.", "latency_all.", "failed."];

/// What a metric measures: the whole run, or a workload, region or service given by its index in the scenario. Metrics
/// are listed in the order of these variants.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    Run,
    Workload(usize),
    Region(usize),
    Service(usize),
}

impl Subject {
    pub fn all(scenario: &Scenario) -> Vec<Subject> {
        let workloads = (0..scenario.workloads.len()).map(Subject::Workload);
        let regions = (0..scenario.regions.len()).map(Subject::Region);
        let services = (0..scenario.services.len()).map(Subject::Service);
        [Subject::Run].into_iter().chain(workloads).chain(regions).chain(services).collect()
    }

    /// Looks up a subject by its `kind`, such as "service", and its `name`.
    pub fn find(scenario: &Scenario, kind: &str, name: &str) -> Option<Subject> {
        match kind {
            "run" => Some(Subject::Run),
            "workload" => scenario.workloads.get_index_of(name).map(Subject::Workload),
            "region" => scenario.regions.get_index_of(name).map(Subject::Region),
            "service" => scenario.services.get_index_of(name).map(Subject::Service),
            _ => None,
        }
    }

    /// The workloads, regions and services, or the whole run, that a check's metric or SLO could refer to.
    pub(super) fn named_by(scenario: &Scenario, check: &Expect) -> Vec<Subject> {
        let names = check.metric.iter().flat_map(|metric| possible_names(metric)).chain(check.slo.as_deref());
        let of_name = |name| ["workload", "region", "service"].map(|kind| Subject::find(scenario, kind, name));
        let mut subjects: Vec<Subject> = names.flat_map(of_name).flatten().collect();
        let is_of_run = |metric: &String| RUN_PREFIXES.iter().any(|prefix| metric.starts_with(prefix));
        if subjects.is_empty() || check.metric.as_ref().is_some_and(is_of_run) {
            subjects.push(Subject::Run);
        }
        subjects
    }

    /// The subject's kind and name, as they appear in metric names.
    pub fn label(self, scenario: &Scenario) -> (&'static str, &str) {
        let (kind, name) = match self {
            Subject::Run => return ("run", ""),
            Subject::Workload(index) => ("workload", scenario.workloads.get_index(index).map(|(name, _)| name)),
            Subject::Region(index) => ("region", scenario.regions.get_index(index).map(|(name, _)| name)),
            Subject::Service(index) => ("service", scenario.services.get_index(index).map(|(name, _)| name)),
        };
        (kind, name.expect("a subject is part of the scenario"))
    }

    pub fn meter(self, measure: &Measure) -> &Meter {
        match self {
            Subject::Run => &measure.run,
            Subject::Workload(index) => &measure.workloads[index],
            Subject::Region(index) => &measure.regions[index],
            Subject::Service(index) => &measure.services[index].calls,
        }
    }
}

/// Returns the substrings of a metric name that could name a service, workload or region. Such a name may contain dots,
/// and may follow a prefix such as `service.`.
pub fn possible_names(metric: &str) -> impl Iterator<Item = &str> {
    let texts = [Some(metric), metric.split_once('.').map(|(_, rest)| rest)].into_iter().flatten();
    texts.flat_map(|text| text.match_indices('.').map(|(dot, _)| &text[..dot]))
}
