//! Records how the strategies of a replication behaved, so that a study can show how its configurations differ.
//!
//! For example, two configurations differ in the autoscaler of `shop`. Their entries for that strategy then have
//! different `settings`, and the report charts the ready replicas of each against the demand.

mod curve;

use std::cmp::Reverse;
use std::fmt::Debug;

use gameday_engine::measure::{Meter, Readings, ServiceMeter};
use gameday_loader::layout::{Layout, each_call};
use gameday_loader::schema::{During, Scenario, Service};
use models::world::Gauge;
use serde::{Deserialize, Serialize};
use sim_core::metric;
use sim_core::metric_value::{Metric, MetricValue};
use sim_core::results::Series;
use sim_core::rng::hash_name;
use sim_core::stats::mean;

pub use self::curve::Curve;
use crate::metrics::{self, Replication};

/// The most services whose strategies are recorded.
const SERVICES_MAX: usize = 24;
/// The most points of a curve. Each is the mean of its sampling intervals.
const POINTS_MAX: usize = 180;

/// How much of its behaviour a replication records.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Detail {
    /// Only the replicas and the SLO.
    Totals,
    /// Also the metrics of each strategy.
    Metrics,
    /// Also the curves of each strategy.
    Curves,
}

/// What a comparison needs from a replication, besides the metrics that it was asked for.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Behaviour {
    /// The mean number of replicas of all services.
    pub replicas: f64,
    /// The metric of the run that the SLO limits, and its target. `None` unless all workloads have the same SLO.
    pub slo: Option<(String, f64)>,
    /// If the SLOs of the workloads differ, the metric that each of them limits.
    #[serde(default)]
    pub workload_slos: Vec<(Metric, f64)>,
    /// Whether a version without defects was rolled back.
    #[serde(default)]
    pub rejects_good_release: bool,
    /// The end of each point of the curves, in seconds.
    pub t_s: Vec<f64>,
    /// The strategies of the busiest services, and of the Raft groups.
    pub strategies: Vec<Strategy>,
}

/// One strategy of a service or a Raft group.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Strategy {
    /// The kind of strategy, which also names its chart: `autoscaler`, `rollout`, `balancer`, `policies` or `raft`.
    pub family: String,
    /// The service or the group.
    pub subject: String,
    /// A hash of the settings.
    pub settings: u64,
    /// The metrics that matter for the family.
    pub metrics: Vec<(Metric, f64)>,
    /// Named curves over time. Only a replication with [`Detail::Curves`] has any.
    pub curves: Vec<(String, Curve)>,
    /// For a balancer, the requests per second of each replica.
    pub replica_loads: Vec<f32>,
}

impl Behaviour {
    /// Records a replication whose metrics are `values`.
    pub(crate) fn new(layout: &Layout<'_>, replication: &Replication, values: &[MetricValue], detail: Detail) -> Self {
        let scenario = layout.scenario;
        let measured = values.iter().filter(|value| value.metric.name == metric::REPLICAS_MEAN);
        let replicas = match scenario.has_cluster() {
            true => measured.map(|value| value.value).filter(|value| value.is_finite()).sum(),
            false => scenario.services.values().map(|service| f64::from(service.replica_count())).sum(),
        };

        let mut recorder =
            Recorder { layout, replication, values, series: Vec::new(), t_s: Vec::new(), bad: Curve::default() };
        if detail == Detail::Curves {
            let steps = &replication.measure.run.steps;
            let points = steps.chunks(steps.len().div_ceil(POINTS_MAX).max(1));
            recorder.t_s = points.map(|point| point[point.len() - 1].end.as_secs_f64()).collect();
            recorder.series = metrics::strategy_series(layout, replication);
            recorder.bad = recorder.points(&bad_requests(&replication.measure.run));
        }

        let strategies = if detail == Detail::Totals { Vec::new() } else { recorder.strategies() };

        let slo = common_slo(scenario);
        let mut workload_slos = Vec::new();
        for expect in scenario.expect.iter().filter(|expect| slo.is_none() && expect.during == During::Whole) {
            let share = if expect.within.is_some() { metric::GOOD_SHARE } else { metric::OK_SHARE };
            workload_slos.extend(expect.slo.iter().flat_map(|workload| recorder.metrics(workload, &[share])));
        }

        let rejects_good_release = replication.measure.releases.releases.iter().any(|(id, meter)| {
            let version = &scenario.releases[usize::from(id.0)].version;
            meter.detected.is_some() && !version.is_faulty() && version.startup.is_none()
        });
        Behaviour { replicas, slo, workload_slos, rejects_good_release, t_s: recorder.t_s, strategies }
    }
}

fn common_slo(scenario: &Scenario) -> Option<(String, f64)> {
    let mut slos = scenario.workloads.keys().map(|name| {
        let mut checks = scenario.expect.iter().filter(|expect| expect.during == During::Whole);
        let expect = checks.find(|expect| {
            expect.slo.as_ref() == Some(name) && (expect.within.is_none() || expect.within == scenario.limit(name))
        })?;
        let share = if expect.within.is_some() { metric::GOOD_SHARE } else { metric::OK_SHARE };
        Some((share.to_owned(), 100.0 * expect.good?.fraction()))
    });

    let first = slos.next()?;
    slos.all(|slo| slo == first).then_some(first)?
}

/// Values with the end of their sampling interval, in seconds.
type Samples = Vec<(f64, f64)>;

struct Recorder<'a> {
    layout: &'a Layout<'a>,
    replication: &'a Replication,
    values: &'a [MetricValue],
    series: Vec<Series>,
    t_s: Vec<f64>,
    /// The points of the bad client requests, which every strategy shows.
    bad: Curve,
}

impl Recorder<'_> {
    fn strategies(&self) -> Vec<Strategy> {
        let scenario = self.layout.scenario;
        let meters = &self.replication.measure.services;
        let mut policies = vec![String::new(); meters.len()];
        each_call(scenario, &mut |_, to, list| {
            if let Some((callee, _)) = scenario.resolve(to).filter(|_| !list.is_empty()) {
                policies[callee].push_str(&format!("{list:?}"));
            }
        });

        let mut services = Vec::from_iter(scenario.services.iter().enumerate());
        services.sort_by_key(|(index, _)| Reverse(meters[*index].attempts));
        services.truncate(SERVICES_MAX);

        let mut found = self.raft_groups();
        for (index, (name, service)) in services {
            found.extend(self.rollout(name, service));
            found.push(self.autoscaler(name, service, &meters[index]));
            found.push(self.balancer(name, service, index));
            found.push(self.policies(name, &policies[index], index));
        }

        if self.t_s.is_empty() {
            for strategy in &mut found {
                strategy.curves = Vec::new();
            }
        }
        found
    }

    fn autoscaler(&self, name: &str, service: &Service, meter: &ServiceMeter) -> Strategy {
        let of_groups = Vec::from_iter(service.groups.iter().flat_map(|group| &group.autoscaler));
        let mut strategy = self.strategy("autoscaler", name, &(&service.autoscaler, of_groups));
        strategy.metrics = self.metrics(name, &[metric::REPLICAS_READY_MAX]);

        let mut ready = self.samples("replicas", name, "ready");
        if ready.is_empty() {
            ready = gauge_samples(&meter.gauges[Gauge::Running as usize]);
        }
        let per_call = self.replica_seconds_per_call(service, meter);
        let demand = self.samples("calls", name, "calls").into_iter().map(|(t_s, rate)| (t_s, rate * per_call));
        strategy.curves.extend([self.curve("ready", &ready), self.curve("demand", &demand.collect())]);
        strategy
    }

    /// The time for which one call occupies a whole replica, by its cores or its workers, whichever limits it first.
    fn replica_seconds_per_call(&self, service: &Service, meter: &ServiceMeter) -> f64 {
        let limits = [(Gauge::Working, service.usable_cores()), (Gauge::Busy, service.workers.map(f64::from))];
        let used = limits.into_iter().filter_map(|(gauge, limit)| Some(meter.gauges[gauge as usize].mean() / limit?));
        used.fold(f64::NAN, f64::max) * self.measured_s() / meter.waits.count() as f64
    }

    fn rollout(&self, name: &str, service: &Service) -> Option<Strategy> {
        let releases = Vec::from_iter(self.layout.scenario.releases.iter().filter(|release| release.service == name));
        let version = format!("{name} {}", releases.first()?.version.name);

        let mut strategy = self.strategy("rollout", name, &(&service.rollout, releases));
        strategy.metrics = self.metrics(&version, &[metric::HARMED, "recover", metric::ROLLED_BACK, "took"]);
        strategy.curves.push(self.curve("share", &self.samples("versions", &version, "share")));
        Some(strategy)
    }

    fn balancer(&self, name: &str, service: &Service, index: usize) -> Strategy {
        let settings = (&service.balancer, &service.routing, &service.health, &service.outliers);
        let mut strategy = self.strategy("balancer", name, &settings);
        strategy.metrics = self.metrics(name, &[metric::LATENCY_P99]);
        strategy.curves.push(self.curve("p99", &self.samples("service_latency", name, "p99")));
        strategy.curves.push(self.curve("waiting", &self.samples("queue", name, "waiting")));

        if let Some(replicas) = self.replication.replicas.get(index).filter(|_| !self.t_s.is_empty()) {
            let loads = replicas.iter().map(|(attempts, _)| (*attempts as f64 / self.measured_s()) as f32);
            strategy.replica_loads = loads.collect();
        }
        strategy
    }

    /// The policies of all calls to a service.
    fn policies(&self, name: &str, settings: &str, index: usize) -> Strategy {
        let measure = &self.replication.measure;
        let mut attempts = Vec::new();
        let mut before = 0;
        for (step, causes) in measure.run.steps.iter().zip(&measure.causes) {
            let sent = causes.services[index].sent;
            attempts.push((step.end.as_secs_f64(), sent.saturating_sub(before) as f64 / step.length.as_secs_f64()));
            before = sent;
        }

        let mut strategy = self.strategy("policies", name, &settings);
        strategy.metrics = self.metrics(name, &["attempts"]);
        strategy.curves.push(self.curve("attempts", &attempts));
        strategy.curves.push(self.curve("calls", &self.samples("calls", name, "calls")));
        strategy.curves.push(self.curve("goodput", &self.samples("calls", name, "ok")));
        strategy
    }

    fn raft_groups(&self) -> Vec<Strategy> {
        let mut found = Vec::new();
        for (id, meter) in &self.replication.measure.cluster.leaders {
            let (name, settings) = self.layout.consensus_group(*id);
            let mut changes =
                meter.log.0.iter().map(|(time, leader)| (time.as_secs_f64(), leader.is_none())).peekable();

            let mut total = Vec::new();
            let mut missing_s = 0.0;
            let mut missing_since = None;
            for &t_s in &self.t_s {
                while let Some((time_s, is_missing)) = changes.next_if(|(time_s, _)| *time_s <= t_s) {
                    missing_s += time_s - missing_since.unwrap_or(time_s);
                    missing_since = is_missing.then_some(time_s);
                }
                total.push((t_s, missing_s + t_s - missing_since.unwrap_or(t_s)));
            }

            let mut strategy = self.strategy("raft", &name, &settings);
            strategy.metrics = self.metrics(&name, &[metric::LEADERLESS, metric::LEADERLESS_MAX, "leader_changes"]);
            strategy.curves.push(self.curve("leaderless", &total));
            found.push(strategy);
        }
        found
    }

    /// A strategy whose only curve is that of the bad client requests.
    fn strategy(&self, family: &str, subject: &str, settings: &dyn Debug) -> Strategy {
        Strategy {
            family: family.to_owned(),
            subject: subject.to_owned(),
            settings: hash_name(&format!("{settings:?}")),
            metrics: Vec::new(),
            curves: vec![("bad".to_owned(), self.bad.clone())],
            replica_loads: Vec::new(),
        }
    }

    fn metrics(&self, subject: &str, names: &[&str]) -> Vec<(Metric, f64)> {
        let found = names.iter().filter_map(|name| {
            self.values.iter().rfind(|value| value.metric.subject == subject && value.metric.name == *name)
        });
        found.filter(|value| value.value.is_finite()).map(|value| (value.metric.clone(), value.value)).collect()
    }

    /// One column of a series of the run. Empty if the run has no such series.
    fn samples(&self, name: &str, subject: &str, column: &str) -> Samples {
        let found = self.series.iter().filter(|series| series.name == name).find_map(|series| {
            let index = series.columns.iter().position(|known| known.name == column)?;
            let group = series.groups.iter().find(|group| group.subject == subject)?;
            Some(group.t_s.iter().copied().zip(group.values[index].iter().copied()).collect())
        });
        found.unwrap_or_default()
    }

    fn curve(&self, name: &str, samples: &Samples) -> (String, Curve) {
        (name.to_owned(), self.points(samples))
    }

    fn points(&self, samples: &Samples) -> Curve {
        let mut rest = &samples[..];
        let mut points = Vec::with_capacity(self.t_s.len());
        for end_s in &self.t_s {
            let (within, later) = rest.split_at(rest.iter().take_while(|(t_s, _)| t_s <= end_s).count());
            let value = mean(within.iter().map(|(_, value)| *value).filter(|value| value.is_finite()));
            points.push(value as f32);
            rest = later;
        }
        Curve::of(&points)
    }

    fn measured_s(&self) -> f64 {
        self.replication.measure.measured(self.replication.end).as_secs_f64()
    }
}

/// The failed and late requests per second.
fn bad_requests(run: &Meter) -> Samples {
    let rates = run.steps.iter().zip(&run.outcomes).map(|(step, outcomes)| {
        (step.end.as_secs_f64(), (outcomes.failed + outcomes.late) as f64 / step.length.as_secs_f64())
    });
    rates.collect()
}

fn gauge_samples(readings: &Readings) -> Samples {
    readings.steps.iter().map(|(end, value)| (end.as_secs_f64(), *value)).collect()
}
