//! What a scenario file may say of what watches the system, and whom it calls.

use indexmap::IndexMap;
use monitoring::anomaly::{Detector, ZScore};
use monitoring::logs::Logs;
use monitoring::sampling::Tracing;
use monitoring::slo::{self, Indicator, Objective};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SimDuration};

/// What watches the system: Prometheus and Alertmanager, by their own files.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Monitoring {
    /// Files of Prometheus' rules.
    pub rules: Vec<String>,
    /// Alertmanager's file. Default one receiver, on-call, is told of all alerts, those of the same name together.
    pub alertmanager: Option<String>,
    /// Alerts of which nobody is told for a time, though they ring. Default none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub silences: Vec<Silence>,
    /// How much of a service's requests shall go well, or how soon: alerts say how fast the rest is used up. Each is called as its
    /// service, or names it. Default none.
    pub slos: IndexMap<String, Slo>,
    /// Queries whose values are watched for what is unusual, each with the name of its alert. Default none.
    pub anomalies: IndexMap<String, Anomaly>,
    /// How often metrics are scraped. Default 15s.
    pub scrape_interval: SimDuration,
    /// How long after a scrape rules see what it has found. Default 0s.
    pub scrape_delay: SimDuration,
    /// The share of scrapes that get lost by chance, each as if its target were down. Default 0%.
    pub scrapes_lost: Ratio,
    /// How often rules are looked at that do not say so themselves. Default 15s.
    pub evaluation_interval: SimDuration,
    /// Which requests leave a trace. Default none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tracing: Option<Tracing>,
    /// What services write into their logs, and how that travels. Default nothing.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logs: Option<Logs>,
}

impl Monitoring {
    /// Changes worth trying. Customers notice none of them: they are for a goal that somebody names.
    pub(super) fn levers(&self) -> Vec<CandidateChange> {
        let tails = self.tracing.iter().filter_map(|tracing| tracing.tail.as_ref());
        let room =
            |traces| CandidateChange::new("tracing.tail.num_traces", traces, format!("room for {traces} traces"));
        tails.map(|tail| room(tail.num_traces.saturating_mul(2))).collect()
    }
}

/// A silence in Alertmanager, as for maintenance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Silence {
    /// Which alerts, as Alertmanager writes it: `"alertname=InstanceDown, job=~shop|stock"`.
    pub matchers: String,
    /// When it begins. Default 0s.
    #[serde(default)]
    pub at: SimDuration,
    /// How long it lasts.
    pub lasts: SimDuration,
}

/// What a service does with the trace that a request belongs to.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Propagation {
    /// It adds its own call to the trace, and tells those that it calls of it.
    #[default]
    HandsOn,
    /// It adds its own call, and tells nobody: where it calls others, new traces begin.
    Drops,
    /// It knows nothing of traces: there is nothing of it, and new ones begin behind it.
    Ignores,
}

impl Propagation {
    pub(super) fn hands_on(&self) -> bool {
        *self == Propagation::HandsOn
    }
}

/// An objective of a service, as Prometheus would judge it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Slo {
    /// Whose requests. Default the service that the objective is called as.
    #[serde(default)]
    pub service: Option<String>,
    /// The share of requests that shall go well.
    pub objective: Ratio,
    /// How soon an answer has to come: then the objective is about answers that are late, and not about failures. One of the bounds
    /// by which latencies are counted, 1ms to 2min. Default none.
    #[serde(default)]
    pub within: Option<SimDuration>,
    /// Over how long. Default 30d.
    #[serde(default = "thirty_days")]
    pub period: SimDuration,
    /// Whose rules say how fast the rest may be used up. Default Workbook.
    #[serde(default)]
    pub alerts: BurnRates,
}

/// Rules on how fast an error budget burns.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BurnRates {
    /// Those of Google's SRE workbook, which Sloth writes too.
    #[default]
    Workbook,
    /// Pyrra's, which wait on top of their windows.
    Pyrra,
}

fn thirty_days() -> SimDuration {
    SimDuration::from_secs(30 * 86_400)
}

impl Slo {
    /// Whose requests it is about, where it has this `name`.
    pub fn service<'a>(&'a self, name: &'a str) -> &'a str {
        self.service.as_deref().unwrap_or(name)
    }

    /// The rules of the objective of this `name`, as a file of Prometheus.
    pub fn rules(&self, name: &str) -> String {
        let service = self.service(name);
        let (indicator, total) = match self.within {
            None => {
                let errors = format!("http_requests_total{{job={service:?},code=~\"5..\"}}");
                (Indicator::Bad(errors), format!("http_requests_total{{job={service:?}}}"))
            }
            Some(within) => {
                let histogram = "http_request_duration_seconds";
                let soon = format!("{histogram}_bucket{{job={service:?},le=\"{:?}\"}}", within.as_secs_f64());
                (Indicator::Good(soon), format!("{histogram}_count{{job={service:?}}}"))
            }
        };
        let objective =
            Objective { name: name.to_owned(), ratio: self.objective, period: self.period, indicator, total };
        match self.alerts {
            BurnRates::Workbook => objective.rules(&slo::workbook(self.period)),
            BurnRates::Pyrra => objective.rules(&slo::pyrra(self.period)),
        }
    }
}

/// A query that is watched for what is unusual.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Anomaly {
    /// What is watched, in PromQL.
    pub query: String,
    /// What counts as usual. Default ZScore().
    #[serde(default = "z_score")]
    pub by: Detector,
    /// At how many usual deviations it gives alarm. Default 5.
    #[serde(default = "five")]
    pub threshold: f64,
    /// How long it says nothing more then: what is unusual stays so for a while. Default 1h.
    #[serde(default = "hour")]
    pub silence: SimDuration,
}

fn z_score() -> Detector {
    Detector::ZScore(ZScore::default())
}

fn five() -> f64 {
    5.0
}

fn hour() -> SimDuration {
    SimDuration::from_secs(3_600)
}

impl Default for Monitoring {
    fn default() -> Monitoring {
        // As the file says that Prometheus comes with.
        let usual = SimDuration::from_secs(15);
        Monitoring {
            rules: Vec::new(),
            alertmanager: None,
            silences: Vec::new(),
            slos: IndexMap::new(),
            anomalies: IndexMap::new(),
            scrape_interval: usual,
            scrape_delay: SimDuration::ZERO,
            scrapes_lost: Ratio::ZERO,
            evaluation_interval: usual,
            tracing: None,
            logs: None,
        }
    }
}

/// Upper bounds of the buckets in which latencies are counted: those that Prometheus' clients use by default, one step wider at
/// either end.
pub const BOUNDS_MILLIS: [u64; 16] =
    [1, 2, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 120_000];

/// What there is to see: the names, their labels, and what they say.
pub const METRICS: [(&str, &str, &str); 16] = [
    ("up", "job, instance", "whether a pod could be scraped"),
    (
        "http_requests_total",
        "job, instance, handler, code",
        "calls that ended, without `instance` if no pod answered; `status` says the same as `code`",
    ),
    ("http_request_duration_seconds_bucket", "job, instance, handler, le", "answers by how long they took"),
    ("http_request_duration_seconds_sum", "job, instance, handler", "how long all answers took"),
    ("http_request_duration_seconds_count", "job, instance, handler", "answers"),
    ("container_cpu_usage_seconds_total", "job, instance", "processor time"),
    ("kube_deployment_spec_replicas", "deployment", "pods that there shall be"),
    ("kube_deployment_status_replicas", "deployment", "pods that there are"),
    ("kube_deployment_status_replicas_available", "deployment", "pods that are ready"),
    ("kube_deployment_status_replicas_unavailable", "deployment", "pods that are not, or are not there"),
    ("deployment_duration_seconds_bucket", "service, le", "releases that are over by how long they took"),
    ("deployment_duration_seconds_sum", "service", "how long all of them took"),
    ("deployment_duration_seconds_count", "service", "releases that are over"),
    ("deployment_success_total", "service", "those of them that came through"),
    ("rollback_total", "service, reason", "those that went back"),
    (
        "component_reading",
        "component, reading",
        "what a queue, pool or cache says of itself: a level, or a count since the beginning",
    ),
];
