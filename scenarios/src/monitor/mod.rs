//! Models Prometheus monitoring: periodic scrapes, rule evaluation and alerts.
//!
//! Each pod is a scrape target. Its process counts its own responses, from zero after each restart. A target that
//! cannot be scraped is reported as down, and its series end until it can be scraped again. Requests that no process
//! responded to are counted by the proxy in front of the service. Requests that never reach the proxy, because of a DNS
//! failure or an expired certificate, are not counted and appear only as missing traffic.
//! [`language::schema::all_metrics`] lists the series. Alerts that start firing are passed to the world, where
//! they can trigger operator actions.
//!
//! Prometheus runs in the first zone of the first region. Its own failure is not modelled.

mod scrape;

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use language::layout::Layout;
use language::schema::{Monitoring, Scenario, Slo};
use models::chaos::{AlertId, Disruption, FaultId};
use models::cluster::ReplicaSetId;
use models::component::Component;
use models::outcome::Outcome;
use models::place::Place;
use models::reading::{Kind, Reading};
use models::requests::call::CallId;
use models::rollout::{Phase, Reason};
use models::service::ReplicaId;
use models::world::{Fact, Gauge, World};
use monitoring::alertmanager::Notification;
use monitoring::rules::Alert;
use monitoring::series::SeriesId;
use monitoring::watch::Watch;
use sim_core::order::Order;
use sim_core::rng::hash_name;
use sim_core::sim::Observer;
use sim_core::{Draw, RequestRng, Seed, SimDuration, Time};

use self::scrape::Scrape;
pub(crate) use self::scrape::code;
use crate::count::Counts;
use crate::telemetry::{Left, Telemetry};

/// Watches a replication.
#[derive(Clone)]
pub(crate) struct Monitor {
    watch: Watch,
    settings: Monitoring,
    /// Decides which scrapes get lost.
    draws: RequestRng,
    alerts: Vec<String>,
    scrape_next: Time,
    /// What scrapes have found that rules do not see yet, and when that was; a series that has ended has no value.
    late: VecDeque<(Time, SeriesId, Option<f64>)>,
    /// By endpoint: its service, its name, and what became of those calls to it that no program has answered.
    endpoints: Vec<(usize, String, Counts)>,
    services: Vec<Service>,
    /// The service of each replica set, and what its pods are called.
    pods: Vec<(usize, String)>,
    /// By replica.
    programs: Vec<Program>,
    /// Calls that were sent to a pod, by their place, and who has taken them up.
    calls: Vec<Option<(CallId, Option<ReplicaId>)>>,
    /// Which faults are expired certificates, and how many of these there are now.
    certificates: Vec<bool>,
    expired: usize,
    budgets: Vec<Budget>,
    /// By release: its service, when it began if it is under way, and how it has ended each time.
    releases: Vec<(String, Option<Time>, Vec<Deployed>)>,
    /// What components tell of themselves: levels, and counts since the beginning.
    components: Vec<(String, Vec<(Reading, u64)>)>,
    /// The series of the last scrape: those that are not in the next have ended.
    seen: BTreeSet<SeriesId>,
    telemetry: Option<Telemetry>,
}

/// What the monitoring has said.
#[derive(Clone, Debug)]
pub(crate) struct Alerts {
    /// Of those that there could be.
    pub(crate) names: Vec<String>,
    /// In the order in which they began, those that never fired included.
    pub(crate) all: Vec<Alert>,
    /// Who was told.
    pub(crate) notifications: Vec<Notification>,
    /// What is left of each objective's budget, in the file's order.
    pub(crate) budgets: Vec<Budget>,
    /// What of it did not work, each with whose fault that is: a rule, or "alertmanager".
    pub(crate) flaws: Vec<(String, String)>,
}

/// How much of an objective's error budget is left, if its period goes on as the run has gone so far.
#[derive(Clone, Debug)]
pub(crate) struct Budget {
    pub(crate) name: String,
    service: usize,
    slo: Slo,
    bad: u64,
    all: u64,
    /// The share that is left, at each scrape.
    pub(crate) left: Vec<(Time, f64)>,
}

impl Budget {
    /// A call to its service has ended.
    fn count(&mut self, outcome: Outcome, latency: SimDuration) {
        let (is_meant, is_bad) = match self.slo.within {
            Some(within) => (outcome.is_served(), latency > within),
            None => (true, code(outcome).starts_with('5')),
        };
        self.all += u64::from(is_meant);
        self.bad += u64::from(is_meant && is_bad);
    }

    fn look(&mut self, now: Time) {
        let failing = if self.all == 0 { 0.0 } else { self.bad as f64 / self.all as f64 };
        let budget = (1.0 - self.slo.objective.fraction()) * self.slo.period.as_secs_f64();
        self.left.push((now, 1.0 - failing * now.as_secs_f64() / budget));
    }
}

/// A release that is over.
#[derive(Clone, Copy, Debug)]
struct Deployed {
    took_s: f64,
    /// Why it went back, if it did.
    back: Option<Reason>,
}

/// What is known of a service.
#[derive(Clone, Debug, Default)]
struct Service {
    name: String,
    /// The name of its main container.
    container: String,
    running: u64,
    /// By replica set: pods wanted, there, ready.
    sets: BTreeMap<ReplicaSetId, [u32; 3]>,
}

impl Service {
    /// Those that are wanted (0), there (1) or ready (2).
    fn sum(&self, which: usize) -> u64 {
        self.sets.values().map(|counts| u64::from(counts[which])).sum()
    }
}

/// What the program of a pod has counted since it started.
#[derive(Clone, Debug, Default)]
struct Program {
    /// By endpoint.
    answered: BTreeMap<usize, Counts>,
    /// What its replica had worked before, in nanoseconds of one core.
    worked_before: u64,
}

impl Monitor {
    /// One that has seen nothing yet; of traces and logs it does not count what begins before `from`.
    pub(crate) fn new(layout: &Layout<'_>, watch: Watch, settings: &Monitoring, seed: Seed, from: Time) -> Monitor {
        let Scenario { services, releases, components, faults, .. } = layout.scenario;
        let endpoints = services.values().enumerate().flat_map(|(index, service)| {
            service.endpoints.keys().map(move |name| (index, name.clone(), Counts::default()))
        });
        let budget = |(name, slo): (&String, &Slo)| Budget {
            name: name.clone(),
            service: usize::from(layout.service(slo.service(name)).0),
            slo: slo.clone(),
            bad: 0,
            all: 0,
            left: Vec::new(),
        };
        let service = |(name, settings): (&String, &language::schema::Service)| Service {
            name: name.clone(),
            container: settings.main_container(name).to_owned(),
            ..Service::default()
        };
        let (late, programs, calls, expired, seen) = Default::default();
        Monitor {
            alerts: watch.names().map(str::to_owned).collect(),
            watch,
            settings: settings.clone(),
            draws: RequestRng::new(seed.stream("scrapes").next_u64()),
            scrape_next: Time::ZERO + settings.scrape_interval,
            late,
            endpoints: endpoints.collect(),
            services: services.iter().map(service).collect(),
            pods: layout.pods.iter().map(|pods| (usize::from(pods.service.0), pods.name.replace(' ', "-"))).collect(),
            programs,
            calls,
            certificates: faults.iter().map(|fault| matches!(fault.what, Disruption::ExpiredCertificate(_))).collect(),
            expired,
            budgets: settings.slos.iter().map(budget).collect(),
            releases: releases.iter().map(|release| (release.service.clone(), None, Vec::new())).collect(),
            components: components.iter().map(|(name, component)| (name.clone(), readings(component))).collect(),
            seen,
            telemetry: Telemetry::new(layout, settings, from),
        }
    }

    fn is_certificate(&self, fault: FaultId) -> bool {
        self.certificates.get(usize::from(fault.0)).is_some_and(|is| *is)
    }

    /// When it wants to look at the world next.
    pub(crate) fn next(&self) -> Time {
        self.watch.next().map_or(self.scrape_next, |rules| rules.min(self.scrape_next))
    }

    /// Scrapes and follows the rules if it is time to; returns the alerts that begin to fire.
    pub(crate) fn look(&mut self, now: Time, world: &World) -> Vec<AlertId> {
        if self.scrape_next <= now {
            self.scrape(now, world);
            self.budgets.iter_mut().for_each(|budget| budget.look(now));
            self.scrape_next = now + self.settings.scrape_interval;
        }
        let delay = self.settings.scrape_delay;
        while let Some((at, series, value)) = self.late.pop_front_if(|(at, ..)| *at + delay <= now) {
            match value {
                Some(value) => self.watch.store.append(series, at, value),
                None => self.watch.store.end(series, at),
            }
        }
        let begun = self.watch.look(now);
        let id = |name: &String| self.alerts.iter().position(|other| other == name).map(|at| AlertId(at as u16));
        begun.iter().filter_map(id).collect()
    }

    /// The names of the alerts that fire now.
    pub(crate) fn firing(&self) -> BTreeSet<&String> {
        let firing = self.watch.alerts().filter(|alert| alert.firing_since.is_some() && alert.ended.is_none());
        firing.filter_map(|alert| alert.labels.get("alertname")).collect()
    }

    /// What it has seen and said when the run ends.
    pub(crate) fn finish(mut self, now: Time) -> (Alerts, Left) {
        self.watch.finish(now);
        let left = self.telemetry.map(Telemetry::finish).unwrap_or_default();
        let mut names = self.alerts;
        names.order_by(Ord::cmp);
        names.dedup();
        let alerts = Alerts {
            names,
            all: self.watch.alerts().cloned().collect(),
            notifications: self.watch.notifications().to_vec(),
            budgets: self.budgets,
            flaws: self.watch.flaws(),
        };
        (alerts, left)
    }

    fn scrape(&mut self, now: Time, world: &World) {
        let answers = |target: &str| {
            let mut chance = self.draws.branch(hash_name(target)).branch(now.as_nanos());
            !chance.chance(self.settings.scrapes_lost.fraction())
        };
        let mut scrape = Scrape { store: &mut self.watch.store, found: Vec::new() };
        for pod in world.scraped(now, Place::default()) {
            let (service, name) = &self.pods[usize::from(pod.replica_set.0)];
            let instance = format!("{name}-{}", pod.serial);
            let job = &*self.services[*service].name;
            let own = [("job", job), ("namespace", "default"), ("instance", &*instance)];
            let is_up = pod.answers && answers(&instance);
            scrape.sample("up", &own, f64::from(u8::from(is_up)));
            let Some(program) = self.programs.get(pod.replica.number() as usize).filter(|_| is_up) else { continue };
            let seconds = pod.worked.saturating_sub(program.worked_before) as f64 / 1e9;
            let container = [&own[..], &[("container", &*self.services[*service].container)]].concat();
            scrape.sample("container_cpu_usage_seconds_total", &container, seconds);
            if let Some(usage) = world.cpu_usage(pod.replica).filter(|usage| usage.periods > 0) {
                scrape.sample("container_cpu_cfs_periods_total", &container, usage.periods as f64);
                scrape.sample("container_cpu_cfs_throttled_periods_total", &container, usage.throttled_periods as f64);
            }
            for (endpoint, counts) in &program.answered {
                scrape.requests(&[&own[..], &[("handler", &*self.endpoints[*endpoint].1)]].concat(), counts);
            }
        }
        for status in world.container_statuses(now).filter(|_| answers("kube-state-metrics")) {
            let (service, name) = &self.pods[usize::from(status.replica_set.0)];
            scrape.container(&self.services[*service], &format!("{name}-{}", status.serial), &status);
        }
        for (service, handler, unanswered) in &self.endpoints {
            let job = &*self.services[*service].name;
            if answers(job) {
                scrape.requests(&[("job", job), ("namespace", "default"), ("handler", handler)], unanswered);
            }
        }
        if answers("kube-state-metrics") {
            self.services.iter().filter(|service| !service.sets.is_empty()).for_each(|one| scrape.deployment(one));
        }
        let released: BTreeSet<&str> = self.releases.iter().map(|(service, ..)| &**service).collect();
        for service in released.into_iter().filter(|_| answers("deployments")) {
            let of_service = self.releases.iter().filter(|(of, ..)| of == service);
            scrape.releases(service, &of_service.flat_map(|(.., ended)| ended).collect::<Vec<_>>());
        }
        for (name, readings) in self.components.iter().filter(|(name, _)| answers(name)) {
            for (reading, value) in readings {
                let labels = [("component", &**name), ("reading", reading.name)];
                scrape.sample("component_reading", &labels, *value as f64);
            }
        }
        let Scrape { found, .. } = scrape;
        let seen = found.iter().map(|(series, _)| *series).collect();
        self.late.extend(self.seen.difference(&seen).map(|gone| (now, *gone, None)));
        self.late.extend(found.into_iter().map(|(series, value)| (now, series, Some(value))));
        self.seen = seen;
    }
}

impl Observer<World> for Monitor {
    fn fact(&mut self, now: Time, fact: &Fact) {
        if let Some(telemetry) = &mut self.telemetry {
            telemetry.fact(now, fact);
        }
        match *fact {
            Fact::Sent { call, .. } => {
                if self.calls.len() <= call.index() {
                    self.calls.resize(call.index() + 1, None);
                }
                self.calls[call.index()] = Some((call, None));
            }
            Fact::Started { call, replica, .. } => {
                // Its call may have ended, and another be in its place.
                if let Some(Some((of, by))) = self.calls.get_mut(call.index())
                    && *of == call
                {
                    *by = Some(replica);
                }
            }
            Fact::Returned { service, endpoint, call, customer, outcome, latency, .. } => {
                let sent = self.calls.get_mut(call.index()).and_then(std::mem::take);
                let pods = &self.services[usize::from(service.0)];
                let is_seen = match outcome {
                    // The proxy answers by itself if there is no pod; otherwise the caller did not know its name.
                    Outcome::NoBackend => pods.running == 0,
                    // A customer whom no pod refuses does not trust the certificate, and has not asked.
                    Outcome::Refused if customer.is_some() && self.expired > 0 => pods.running < pods.sum(1),
                    _ => sent.is_some(),
                };
                let endpoint = usize::from(endpoint.0);
                let by = sent.and_then(|(_, by)| by).filter(|_| is_answer(outcome));
                let program = by.and_then(|by| self.programs.get_mut(by.number() as usize));
                let counts = match program {
                    Some(program) => program.answered.entry(endpoint).or_default(),
                    None => &mut self.endpoints[endpoint].2,
                };
                if is_seen {
                    counts.end(outcome, latency);
                    let own = self.budgets.iter_mut().filter(|budget| budget.service == usize::from(service.0));
                    own.for_each(|budget| budget.count(outcome, latency));
                }
            }
            Fact::Booted { replica, worked } => {
                let number = replica.number() as usize;
                if self.programs.len() <= number {
                    self.programs.resize_with(number + 1, Program::default);
                }
                self.programs[number] = Program { answered: BTreeMap::new(), worked_before: worked };
            }
            Fact::Injected { fault, at_once: false, .. } if self.is_certificate(fault) => self.expired += 1,
            Fact::Reverted { fault, .. } if self.is_certificate(fault) => self.expired -= 1,
            Fact::Sampled { service, gauge: Gauge::Running, value, .. } => {
                self.services[usize::from(service.0)].running = value;
            }
            Fact::Released { release, phase, reason, .. } => {
                let (_, began, ended) = &mut self.releases[usize::from(release.0)];
                match phase {
                    Phase::Promoted | Phase::RolledBack => {
                        let back = reason.filter(|_| phase == Phase::RolledBack);
                        let over = began.take().map(|began| Deployed { took_s: now.since(began).as_secs_f64(), back });
                        ended.extend(over);
                    }
                    // Another has taken its place: it neither came through nor went back.
                    Phase::Stalled if reason == Some(Reason::Superseded) => *began = None,
                    _ => _ = began.get_or_insert(now),
                }
            }
            Fact::Component { component, reading, value } => {
                let readings = &mut self.components[usize::from(component.0)].1;
                if let Some((reading, last)) = readings.get_mut(usize::from(reading)) {
                    *last = if let Kind::Level(_) = reading.kind { value } else { *last + value };
                }
            }
            Fact::Counted { replica_set, desired, active, ready } => {
                let service = self.pods[usize::from(replica_set.0)].0;
                self.services[service].sets.insert(replica_set, [desired, active, ready]);
            }
            _ => {}
        }
    }
}

/// Whether a program has said so itself; for one that has not, the proxy in front of it does.
fn is_answer(outcome: Outcome) -> bool {
    outcome.is_served() || matches!(outcome, Outcome::Error | Outcome::Dependency)
}

/// What can be read of a component as one number.
fn readings(component: &Component) -> Vec<(Reading, u64)> {
    component.readings().iter().map(|reading| (*reading, 0)).collect()
}
