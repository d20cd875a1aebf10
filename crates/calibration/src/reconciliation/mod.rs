//! Compares the totals of a simulation with those in the files, before the latencies are.
//!
//! For example, a log and traces of the same 750 requests must give a scenario with 750 requests. Validation alone would
//! miss a higher rate, because it compares the simulation with the inferred model, which has the same error.

mod recorded_totals;

use gameday_loader::Loaded;
use gameday_loader::schema::{ServiceRole, Step};
use sim_core::SimDuration;
use telemetry::ServiceName;
use telemetry::metrics::CpuUsage;

pub(crate) use self::recorded_totals::Recorded;
use self::recorded_totals::{Origin, Subject, Total};
use crate::background_cpu;
use crate::fit::Simulation;
use crate::formatting::{listed, significant};
use crate::inferred_model::{Model, Objection};
use crate::results::{Agreement, Reconciled};

/// A simulated total may differ from a recorded one by this fraction, plus sampling error.
const TOLERANCE: f64 = 0.1;
/// The sampling error allowed in a count, in standard deviations.
const SIGMAS: f64 = 3.0;
/// An allowance, in cores, for the CPU usage of a service without requests.
const IDLE_CORES: f64 = 0.01;
/// The periods of two sources are unequal if one is this many times as long.
const UNEQUAL: f64 = 1.5;

/// Compares each total, and adds an objection to `model` for one that differs.
pub(crate) fn reconcile(
    recorded: &Recorded,
    cpu: &[CpuUsage],
    loaded: &Loaded,
    simulation: &Simulation,
    model: &mut Model,
) -> Vec<Reconciled> {
    let comparison = Comparison { totals: &recorded.totals, simulation, model };
    let mut rows = Vec::from_iter(recorded.totals.iter().filter_map(|total| comparison.row(total)));
    rows.extend(cpu.iter().filter_map(|usage| cpu_row(usage, (loaded, simulation), model)));
    let objection = |Reconciled { what, source, unit, recorded, simulated, .. }: &Reconciled| {
        let [recorded, simulated] = [recorded, simulated].map(|value| significant(*value, 3));
        let text = format!("The scenario has {simulated} {unit} for {what}, but there are {recorded} in the {source}.");
        Objection { is_mismatch: true, text }
    };
    model.objections.extend(rows.iter().filter(|row| row.agreement == Agreement::Differs).map(objection));
    model.notes.extend(unequal_periods(&recorded.totals));
    rows
}

/// Says how to select one period, if the sources cover periods of very different lengths.
fn unequal_periods(totals: &[Total]) -> Option<String> {
    let by_length = |a: &&Total, b: &&Total| a.seconds.total_cmp(&b.seconds);
    let (short, long) = (totals.iter().min_by(by_length)?, totals.iter().max_by(by_length)?);
    let describe = |own: &Total| format!("{} in the {}", SimDuration::from_secs(own.seconds as u64), own.origin.name());
    (long.seconds > UNEQUAL * short.seconds).then(|| {
        let lengths = [long, short].map(describe).join(", but ");
        format!("the recording lasts {lengths}; if the load changed, select one period with `--since` and `--until`")
    })
}

struct Comparison<'a> {
    totals: &'a [Total],
    simulation: &'a Simulation,
    model: &'a Model,
}

impl Comparison<'_> {
    /// The rate of a count. Traces stand for the requests that were not sampled too.
    fn rate(&self, total: &Total, count: f64) -> f64 {
        let sampling = self.model.sampling.or(self.model.stated_sampling);
        count / total.seconds / sampling.filter(|_| total.origin == Origin::Traces).unwrap_or(1.0)
    }

    /// The rate that a total shows by itself. A sampling ratio that was inferred could make any rate fit.
    fn own_rate(&self, total: &Total) -> f64 {
        let sampling = self.model.stated_sampling.filter(|_| total.origin == Origin::Traces);
        total.count / total.seconds / sampling.unwrap_or(1.0)
    }

    /// What a subject is called, and its count in the simulation. `None` if the scenario has no such subject.
    fn simulated(&self, subject: &Subject) -> Option<(String, f64)> {
        let stores = |role: ServiceRole| self.model.services.iter().filter(move |own| own.store == Some(role));
        let (what, services): (String, Vec<&String>) = match subject {
            Subject::Clients => {
                return Some(("clients".to_owned(), self.simulation.workloads.values().map(|own| own.attempts).sum()));
            }
            Subject::Requests(name) => (format!("requests to {name}"), vec![name]),
            Subject::Calls(role) => {
                let names = Vec::from_iter(stores(*role).map(|own| &own.name));
                names.first()?;
                (format!("calls to {}", listed(names.iter().map(|name| (*name).clone()))), names)
            }
        };
        let is_own = |reference: &str| services.iter().any(|name| reference.split('/').next() == Some(name));
        let endpoints = self.simulation.endpoints.iter().filter(|(reference, _)| is_own(reference));
        Some((what, endpoints.map(|(_, own)| own.attempts).sum()))
    }

    fn row(&self, total: &Total) -> Option<Reconciled> {
        let (what, count) = self.simulated(&total.subject)?;
        let simulated = count / self.simulation.seconds;
        // The calls of one trace are not independent, so the error is that of the number of requests.
        let requests =
            self.totals.iter().filter(|own| own.origin == total.origin && !matches!(own.subject, Subject::Calls(_)));
        let requests = requests.map(|own| own.count).reduce(f64::max).unwrap_or(total.count).min(total.count);
        let expected = count.max(self.rate(total, total.count) * self.simulation.seconds);
        let slack = 1.0 + TOLERANCE + SIGMAS * (1.0 / requests + 1.0 / expected).sqrt();
        let is_below = |other: &Total| self.rate(other, other.count) * slack < simulated;
        // Another source may see requests that this one does not, such as those of a second replica.
        let counts_same = |other: &&Total| {
            other.subject == total.subject
                || [other, total].iter().any(|own| own.subject == Subject::Clients)
                    && [other, total].iter().all(|own| !matches!(own.subject, Subject::Calls(_)))
        };
        let others = self.totals.iter().filter(counts_same).filter(|other| other.origin != total.origin);
        let agreement = if simulated * slack < self.rate(total, total.count_min) {
            Agreement::Differs
        } else if !is_below(total) {
            Agreement::Agrees
        } else if others.map(|other| self.own_rate(other)).sum::<f64>() * slack >= simulated {
            Agreement::Partial
        } else {
            Agreement::Differs
        };
        let source = total.origin.name();
        let recorded = simulated.clamp(self.rate(total, total.count_min), self.rate(total, total.count));
        Some(Reconciled { what, source, unit: "req/s", recorded, simulated, agreement })
    }
}

/// Compares the CPU usage of a service whose service times were fitted. Requests need not explain all of it.
fn cpu_row(usage: &CpuUsage, (loaded, simulation): (&Loaded, &Simulation), model: &Model) -> Option<Reconciled> {
    let (ServiceName::Known(name) | ServiceName::Unknown(name)) = &usage.service;
    let index = model.services.iter().position(|service| service.name == *name)?;
    model.endpoints.iter().find(|endpoint| endpoint.service == index && endpoint.time.is_some())?;
    let used = |name: &str| {
        let cores = |(endpoint, steps): (&String, &Vec<Step>)| {
            let attempts = simulation.endpoints.get(&format!("{name}/{endpoint}")).map_or(0.0, |own| own.attempts);
            attempts / simulation.seconds * work(steps, loaded).0
        };
        Some(loaded.scenario.services.get(name)?.endpoints.iter().map(cores).sum::<f64>())
    };
    // One service does the background work of all, so each gets its share of what that service used.
    let planned: f64 = model.services.iter().map(|own| own.background_cores).sum();
    let share = if planned > 0.0 { model.services[index].background_cores / planned } else { 0.0 };
    let (recorded, simulated) = (usage.cores, used(name)? + share * used(background_cpu::SERVICE).unwrap_or(0.0));
    let exceeds = |one: f64, other: f64| one > (1.0 + 2.0 * TOLERANCE) * other + IDLE_CORES;
    let agreement = match (exceeds(simulated, recorded), exceeds(recorded, simulated)) {
        (true, _) => Agreement::Differs,
        (_, true) => Agreement::Unexplained,
        _ => Agreement::Agrees,
    };
    let what = format!("the CPU usage of {name}");
    Some(Reconciled { what, source: "metrics", unit: "cores", recorded, simulated, agreement })
}

/// The mean CPU seconds of `steps` as they were written, and the fraction of requests that get past them.
fn work(steps: &[Step], loaded: &Loaded) -> (f64, f64) {
    steps.iter().fold((0.0, 1.0), |(seconds, reach), step| {
        let (own, onward) = match step {
            Step::Work(time) => (time.mean(&loaded.inputs.recordings).unwrap_or(0.0), 1.0),
            Step::Use(usage) => work(&usage.steps, loaded),
            Step::Fail(_) => (0.0, 0.0),
            Step::Branch(ways) => {
                let total: f64 = ways.iter().map(|way| way.weight).sum();
                let each = ways.iter().map(|way| (way.weight / total, work(&way.steps, loaded)));
                each.fold((0.0, 0.0), |sum, (share, own)| (sum.0 + share * own.0, sum.1 + share * own.1))
            }
            _ => (0.0, 1.0),
        };
        (seconds + reach * own, reach * onward)
    })
}
