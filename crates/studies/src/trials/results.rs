//! A trial: the assessment of one variant of a scenario, and the metrics that planning needs from its replications.

use std::collections::BTreeMap;
use std::sync::Arc;

use gameday_analysis::assessment::{AssessedCheck, Assessment, Evidence, assess};
use gameday_analysis::record::RunRecord;
use serde::{Deserialize, Serialize};
use sim_core::condition::{Condition, ConditionKind};

/// The result of one check at one load level.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct CheckValue {
    /// A description of the check, such as "users SLO within 500ms at least 99%".
    pub check: String,
    /// The observed value, if there is one.
    pub value: Option<f64>,
    /// The unit of the value.
    pub unit: String,
    /// Whether the value meets the requirement.
    pub passes: bool,
    /// Whether the pass or failure is statistically significant.
    pub is_certain: bool,
    /// The unused fraction of the check's limit or error budget. It is negative if the value violates the limit.
    pub margin: Option<f64>,
    /// Why the check has no value or no certain verdict. Otherwise empty.
    pub reason: String,
}

/// The metrics that are kept in memory for the run, each workload, each service and the cluster. The run's harm metrics
/// are kept too.
const KEPT: [(&str, &[&str]); 4] = [
    ("run", &["requests", "rate", "unfinished", "good_share", "latency.p50", "latency.p99"]),
    ("workload", &["requests", "unsent", "unfinished", "rate", "good_share", "latency.p50", "latency.p99"]),
    ("service", &["rate", "attempts", "utilisation", "cpu", "replicas.mean"]),
    ("cluster", &["nodes", "node_hours", "cost", "pods.pending", "cpu.used"]),
];

/// What planning keeps of one replication.
pub struct Replication {
    evidence: Arc<Evidence>,
    digest: u64,
    metrics: Vec<([String; 3], f64)>,
}

impl Replication {
    pub fn new(RunRecord { cell, evidence, .. }: RunRecord) -> Replication {
        let evidence =
            evidence.unwrap_or_else(|| Evidence::incomplete("a stored run has no evidence".to_owned()).into());
        let is_kept = |[kind, _, name]: &[String; 3]| {
            KEPT.iter().any(|(own, names)| own == kind && names.contains(&name.as_str()))
                || kind == "run" && name.starts_with("harm.")
        };
        let peaks =
            evidence.cpu_peaks.iter().map(|(name, peak)| (["service", name, "cpu.peak"].map(str::to_owned), *peak));
        let metrics = cell.figures.into_iter().filter(|(key, value)| is_kept(key) && value.is_finite()).chain(peaks);
        Replication { metrics: metrics.collect(), evidence, digest: cell.digest }
    }
}

#[derive(Clone, Debug)]
pub struct Trial {
    pub assessment: Assessment,
    pub evidence: Vec<Arc<Evidence>>,
    /// The hash of all events of each replication.
    pub digests: Vec<u64>,
    /// Why the variant is invalid, or exceeded a limit of the simulator.
    pub error: Option<String>,
    /// The causes of the worst incident, root cause first, as (where it occurred, description).
    pub causes: Vec<(String, String)>,
    /// The mean of each metric, as (kind of owner such as "service", owner's name, metric name, value).
    metrics: Vec<(String, String, String, f64)>,
}

impl Trial {
    pub fn failed(error: String) -> Trial {
        let evidence = Arc::new(Evidence::incomplete(error.clone()));
        Trial {
            assessment: assess(&[&evidence]),
            evidence: vec![evidence],
            digests: Vec::new(),
            error: Some(error),
            causes: Vec::new(),
            metrics: Vec::new(),
        }
    }

    pub fn new(replications: &[Arc<Replication>]) -> Trial {
        let evidence: Vec<&Evidence> = replications.iter().map(|own| &*own.evidence).collect();
        if let Some(error) = evidence.iter().find_map(|own| own.incomplete.clone()) {
            return Trial::failed(error);
        }
        // For each metric, in the order of its first occurrence: the sum of its values, and their number.
        let mut positions = BTreeMap::new();
        let mut sums: Vec<(&[String; 3], f64, f64)> = Vec::new();
        for (key, value) in replications.iter().flat_map(|own| &own.metrics) {
            let at = *positions.entry(key).or_insert(sums.len());
            sums.resize(positions.len(), (key, 0.0, 0.0));
            sums[at] = (key, sums[at].1 + value, sums[at].2 + 1.0);
        }
        let mean = |([kind, subject, name], sum, count): (&[String; 3], f64, f64)| {
            (kind.clone(), subject.clone(), name.clone(), sum / count)
        };
        Trial {
            assessment: assess(&evidence),
            evidence: replications.iter().map(|own| Arc::clone(&own.evidence)).collect(),
            digests: replications.iter().map(|own| own.digest).collect(),
            error: None,
            causes: evidence
                .iter()
                .map(|own| &own.causes)
                .find(|causes| !causes.is_empty())
                .cloned()
                .unwrap_or_default(),
            metrics: sums.into_iter().map(mean).collect(),
        }
    }

    pub fn metric(&self, kind: &str, subject: &str, name: &str) -> Option<f64> {
        self.metrics
            .iter()
            .find(|entry| (&*entry.2, &*entry.1, &*entry.0) == (name, subject, kind))
            .map(|entry| entry.3)
    }

    /// The percentage of a service's workers or CPU that is busy, whichever is higher.
    pub fn utilisation(&self, service: &str) -> Option<f64> {
        ["utilisation", "cpu"].iter().filter_map(|name| self.metric("service", service, name)).reduce(f64::max)
    }

    /// The service with the highest CPU utilisation, or `None` for all nodes together, and that utilisation in percent.
    pub fn busiest_cpu(&self) -> Option<(Option<&str>, f64)> {
        let loads = self.metrics.iter().filter_map(|(kind, subject, name, value)| match (&**kind, &**name) {
            ("service", "cpu") => Some((Some(subject.as_str()), *value)),
            ("cluster", "cpu.used") => Some((None, *value)),
            _ => None,
        });
        loads.max_by(|a, b| a.1.total_cmp(&b.1)).filter(|(_, percent)| *percent > 0.0)
    }

    /// The services with their utilisation, busiest first. In a tie, CPU utilisation ranks above worker utilisation,
    /// because workers may only be waiting for other services.
    pub fn busiest(&self) -> Vec<(&str, f64)> {
        let loads =
            self.metrics.iter().filter(|entry| entry.0 == "service" && ["utilisation", "cpu"].contains(&&*entry.2));
        let mut loads: Vec<_> = loads.collect();
        sim_core::order::Order::order_by(&mut loads[..], |a, b| b.3.total_cmp(&a.3).then(a.2.cmp(&b.2)));
        loads.into_iter().map(|entry| (entry.1.as_str(), entry.3)).collect()
    }

    /// Whether the variant is [acceptable](Assessment::is_acceptable). A search moves on this; its result needs a pass.
    pub fn passes(&self) -> bool {
        self.assessment.is_acceptable()
    }

    /// Whether sampling error cannot explain that the variant [passes](Trial::passes) or not.
    pub fn is_certain(&self) -> bool {
        self.assessment.is_certain()
    }

    /// Returns the smallest relative headroom of any check or condition. It is negative unless the variant passes.
    pub fn margin(&self) -> f64 {
        if self.error.is_some() { f64::MIN } else { self.assessment.margin() }
    }

    /// The checks, followed by the conditions that the system does not meet.
    pub fn checks(&self) -> Vec<CheckValue> {
        let of_check = |own: &AssessedCheck| CheckValue {
            check: check_name(own),
            value: own.check.value.filter(|value| value.is_finite()),
            unit: own.check.unit.clone(),
            passes: own.is_acceptable(),
            is_certain: own.is_certain,
            margin: own.margin,
            reason: own.check.reason.clone(),
        };
        let of_condition = |(condition, margin, is_certain): (&Condition, f64, bool)| {
            let is_of_requests = condition.kind == ConditionKind::Overload && condition.subject.is_empty();
            let value = self.metric("run", "", "unfinished").filter(|_| is_of_requests);
            CheckValue {
                check: requirement(condition.kind).to_owned(),
                unit: value.map(|_| "requests".to_owned()).unwrap_or_default(),
                value,
                passes: false,
                is_certain,
                margin: Some(margin),
                reason: condition.message.clone(),
            }
        };
        let conditions = self.assessment.objections().filter(|_| self.error.is_none());
        self.assessment.checks().iter().map(of_check).chain(conditions.map(of_condition)).collect()
    }
}

/// The name of a check with its target, such as "users SLO within 500ms (at least 99%, during faults)".
pub fn check_name(AssessedCheck { name, check, window, .. }: &AssessedCheck) -> String {
    format!("{name} ({}{})", check.demand, window.as_ref().map(|window| format!(", {window}")).unwrap_or_default())
}

fn requirement(kind: ConditionKind) -> &'static str {
    match kind {
        ConditionKind::Overload => "no growing backlog",
        ConditionKind::SteadyState => "steady state",
        ConditionKind::Abort => "no abort",
        _ => "no lasting harm",
    }
}
