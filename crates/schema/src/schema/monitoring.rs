//! Schema of `monitoring`: Prometheus rules, Alertmanager, SLO alerts and anomaly detection.

use std::ops::RangeInclusive;

use indexmap::IndexMap;
use monitoring::anomaly::{Detector, ZScore};
use monitoring::limits::REPETITIONS_MAX;
use monitoring::logs::Logs;
use monitoring::sampling::Tracing;
use monitoring::slo::{self, Indicator, Objective};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SimDuration};

use super::SeriesMapping;

/// The valid periods of an SLO.
pub const SLO_PERIODS: RangeInclusive<SimDuration> = days(1)..=days(3_650);
/// The longest interval between scrapes or rule evaluations, and the longest delay of a scrape.
pub const INTERVAL_MAX: SimDuration = days(365);

const fn days(days: u64) -> SimDuration {
    SimDuration::from_secs(days * 86_400)
}

/// Monitoring and alerting: simulated Prometheus and Alertmanager, configured with their own file formats.
///
/// Limitations: a scrape takes no time and no CPU, so a slow process fails it only by its queue of requests.
/// Telemetry has no overhead. All rule groups start at time zero, and the state of alerts is not restored after a
/// restart.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Monitoring {
    /// Paths of Prometheus rule files with alerting and recording rules, relative to the scenario. Default: none.
    /// An entry of several lines is the text of a rule file. Upstream: Prometheus `rule_files`.
    pub rules: Vec<String>,
    /// Path of the Alertmanager configuration file, relative to the scenario. If omitted, all alerts go to one
    /// receiver, `on-call`, grouped by alert name. Clustering, time intervals, message templates, quoted label names
    /// and the expiry of the notification log are not modelled. Receivers are always reachable, and no alert is lost in
    /// transit.
    pub alertmanager: Option<String>,
    /// Alertmanager silences. A silenced alert still fires, but sends no notification. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub silences: Vec<Silence>,
    /// Availability and latency SLOs that generate error budget burn-rate alerts, by name. Default: none.
    pub slos: IndexMap<String, Slo>,
    /// Anomaly detectors on PromQL queries, by the name of the alert that each one fires. Default: none.
    pub anomalies: IndexMap<String, Anomaly>,
    /// Where `http_requests_total` and `http_request_duration_seconds` are measured. Default: Proxy.
    #[serde(skip_serializing_if = "HttpMetrics::is_default")]
    pub http_metrics: HttpMetrics,
    /// Other names for simulated metrics, labels and label values, applied in order. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub mappings: Vec<SeriesMapping>,
    /// Time between scrapes. Default: 15s. Upstream: Prometheus `global.scrape_interval`.
    pub scrape_interval: SimDuration,
    /// Ingestion delay: the time from a scrape until rules can see its samples. Default: 0s.
    pub scrape_delay: SimDuration,
    /// Percentage of scrapes that fail at random, as if the target were down. Default: 0%.
    pub scrapes_lost: Ratio,
    /// Time between rule evaluations, for groups that set no interval. Default: 15s. Upstream: Prometheus
    /// `global.evaluation_interval`.
    pub evaluation_interval: SimDuration,
    /// Distributed tracing, with head and tail sampling. If omitted, no traces are sampled.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tracing: Option<Tracing>,
    /// Log volume and log shipping. If omitted, logs are not simulated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub logs: Option<Logs>,
}

impl Monitoring {
    /// Checks an interval of scrapes or evaluations in a run of `duration`. The error states the requirement.
    pub fn check_interval(interval: SimDuration, duration: SimDuration) -> Result<(), String> {
        if interval < SimDuration::from_secs(1) {
            Err(format!("must be at least 1s, found {interval}"))
        } else if interval > INTERVAL_MAX {
            Err(format!("must be at most {INTERVAL_MAX}, found {interval}"))
        } else if duration.as_nanos() / interval.as_nanos() > REPETITIONS_MAX {
            Err(format!("must repeat at most {REPETITIONS_MAX} times in a run of {duration}, found {interval}"))
        } else {
            Ok(())
        }
    }

    /// Proposes doubling the tail sampling buffer. This does not affect requests, so it helps only when optimising a
    /// monitoring metric.
    pub(super) fn candidate_changes(&self) -> Vec<CandidateChange> {
        let tails = self.tracing.iter().filter_map(|tracing| tracing.tail.as_ref());
        let room = |traces| CandidateChange::new("tracing.tail.num_traces", traces, format!("buffer {traces} traces"));
        tails.map(|tail| room(tail.num_traces.saturating_mul(2))).collect()
    }
}

/// Where the plain `http_*` metrics of a service are measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum HttpMetrics {
    /// In a proxy in front of the service, which counts a 5xx status if no process responds. The report says when an
    /// alert fired only because of such requests.
    #[default]
    Proxy,
    /// In each process, as with a Prometheus client library. A process that is down or hangs counts nothing.
    Process,
}

impl HttpMetrics {
    fn is_default(&self) -> bool {
        *self == HttpMetrics::default()
    }
}

/// An Alertmanager silence, such as a maintenance window.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Silence {
    /// The alerts to silence, in Alertmanager's matcher syntax: `"alertname=InstanceDown, job=~shop|stock"`. Upstream:
    /// Alertmanager `matchers`.
    pub matchers: String,
    /// Start of the silence, measured from the start of the run. Default: 0s.
    #[serde(default)]
    pub at: SimDuration,
    /// Duration of the silence.
    pub lasts: SimDuration,
}

/// Trace context propagation: how a service takes part in distributed traces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Propagation {
    /// The service records its span and propagates the trace context to the services that it calls.
    #[default]
    HandsOn,
    /// The service records its span but drops the trace context, so its outgoing calls start new traces.
    Drops,
    /// The service is not instrumented: it records no span, and its outgoing calls start new traces.
    Ignores,
}

impl Propagation {
    pub(super) fn hands_on(&self) -> bool {
        *self == Propagation::HandsOn
    }
}

/// A service level objective (SLO) that generates Prometheus burn-rate alerts.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Slo {
    /// The service that the SLO applies to. Default: the service with the same name as the SLO.
    #[serde(default)]
    pub service: Option<String>,
    /// SLO target: the minimum percentage of good requests, such as "99.9%".
    pub objective: Ratio,
    /// Latency threshold. If set, the SLO counts slow responses instead of errors. Must be a bucket bound of the
    /// latency histogram, from 1ms to 2min. If omitted, the SLO is on the error rate.
    #[serde(default)]
    pub within: Option<SimDuration>,
    /// SLO window over which the error budget is calculated. Default: 30d.
    #[serde(default = "thirty_days")]
    pub period: SimDuration,
    /// The set of burn-rate alert rules to generate. Default: Workbook.
    #[serde(default)]
    pub alerts: BurnRates,
}

/// A set of alert rules on the burn rate of an error budget.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BurnRates {
    /// The multiwindow, multi-burn-rate alerts of Google's SRE Workbook, which Sloth also generates.
    #[default]
    Workbook,
    /// Pyrra's burn-rate alerts, which add a `for` delay to their windows.
    Pyrra,
}

fn thirty_days() -> SimDuration {
    SimDuration::from_secs(30 * 86_400)
}

impl Slo {
    /// The service that the SLO called `name` applies to.
    pub fn service<'a>(&'a self, name: &'a str) -> &'a str {
        self.service.as_deref().unwrap_or(name)
    }

    /// The Prometheus rule file of the SLO called `name`, on `http_requests_total` or `http_request_duration_seconds`.
    pub fn rules(&self, name: &str) -> String {
        self.rules_on(name, "http", "")
    }

    /// Generates the SLO's rule file as the simulation evaluates it. It uses the `slo_*` series, which `mappings` and
    /// `http_metrics` do not affect. A latency SLO counts only responses with status 200 or 400.
    pub fn simulated_rules(&self, name: &str) -> String {
        self.rules_on(name, "slo", ",code=~\"200|400\"")
    }

    /// Generates the SLO's rule file for the metrics whose names start with `prefix`. `served` holds extra label
    /// matchers for the latency histogram.
    fn rules_on(&self, name: &str, prefix: &str, served: &str) -> String {
        let job = format!("job={:?}", self.service(name));
        let (indicator, total) = match self.within {
            None => {
                let counter = format!("{prefix}_requests_total");
                (Indicator::Bad(format!("{counter}{{{job},code=~\"5..\"}}")), format!("{counter}{{{job}}}"))
            }
            Some(within) => {
                let histogram = format!("{prefix}_request_duration_seconds");
                let fast_responses = format!("{histogram}_bucket{{{job}{served},le=\"{:?}\"}}", within.as_secs_f64());
                (Indicator::Good(fast_responses), format!("{histogram}_count{{{job}{served}}}"))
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

/// An anomaly detection alert on a PromQL query.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Anomaly {
    /// The PromQL query to monitor.
    pub query: String,
    /// The anomaly detection algorithm. Default: ZScore().
    #[serde(default = "z_score")]
    pub by: Detector,
    /// Alert threshold: the distance from the baseline, in multiples of the typical deviation. Default: 5.
    #[serde(default = "five")]
    pub threshold: f64,
    /// Cooldown: the time after an alert during which the detector does not fire again. Default: 1h.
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
        // 15s is the scrape and evaluation interval in Prometheus' sample configuration.
        let usual = SimDuration::from_secs(15);
        Monitoring {
            rules: Vec::new(),
            alertmanager: None,
            silences: Vec::new(),
            slos: IndexMap::new(),
            anomalies: IndexMap::new(),
            http_metrics: HttpMetrics::default(),
            mappings: Vec::new(),
            scrape_interval: usual,
            scrape_delay: SimDuration::ZERO,
            scrapes_lost: Ratio::ZERO,
            evaluation_interval: usual,
            tracing: None,
            logs: None,
        }
    }
}

/// The default upper bounds of latency buckets: those of Prometheus' clients, extended at both ends.
pub const BOUNDS_MILLIS: [u64; 16] =
    [1, 2, 5, 10, 25, 50, 100, 250, 500, 1_000, 2_500, 5_000, 10_000, 30_000, 60_000, 120_000];

/// The 16 basic series, as (name, main labels, description). `series::all_metrics` lists all series.
pub const METRICS: [(&str, &str, &str); 16] = [
    ("up", "job, instance", "1 if the pod was scraped successfully, otherwise 0"),
    (
        "http_requests_total",
        "job, instance, handler, code",
        "completed calls; `instance` is absent if no pod responded, and `status` is an alias of `code`",
    ),
    ("http_request_duration_seconds_bucket", "job, instance, handler, le", "histogram of response latency, in seconds"),
    ("http_request_duration_seconds_sum", "job, instance, handler", "total latency of all responses, in seconds"),
    ("http_request_duration_seconds_count", "job, instance, handler", "number of responses"),
    ("container_cpu_usage_seconds_total", "job, instance", "CPU time used, in seconds"),
    ("kube_deployment_spec_replicas", "deployment", "desired number of replicas"),
    ("kube_deployment_status_replicas", "deployment", "current number of replicas"),
    ("kube_deployment_status_replicas_available", "deployment", "number of ready replicas"),
    ("kube_deployment_status_replicas_unavailable", "deployment", "number of replicas that are missing or not ready"),
    ("deployment_duration_seconds_bucket", "service, le", "histogram of the duration of finished releases, in seconds"),
    ("deployment_duration_seconds_sum", "service", "total duration of finished releases, in seconds"),
    ("deployment_duration_seconds_count", "service", "number of finished releases"),
    ("deployment_success_total", "service", "number of successful releases"),
    ("rollback_total", "service, reason", "number of releases that were rolled back"),
    (
        "component_reading",
        "component, reading",
        "a metric of a queue, pool or cache: a gauge, or a counter since the start of the run",
    ),
];
