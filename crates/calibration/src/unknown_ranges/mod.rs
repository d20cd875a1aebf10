//! Gives a range to the values that a recording leaves open, for the scenario's `unknowns`.

mod unmeasured_callees;

use std::collections::BTreeSet;

use gameday_loader::schema::{ServiceRole, Step, walk};
use gameday_syntax::tree::Item;
use telemetry::{Resolver, Telemetry};

use crate::base_scenario::{Base, Role};
use crate::fit::Simulation;
use crate::formatting::{percent, significant};
use crate::inferred_model::{Body, Cpu, Lock, Model, Service};
use crate::reconciliation::Recorded;

/// The entries that calibration writes have names with this prefix, and a later calibration replaces them.
pub(crate) const PREFIX: &str = "recorded-";
/// The range of service times is at least the first fraction to each side, and at most the second. The same system on a
/// shared machine differs by the first from one recording to the next.
const VARIATION: (f64, f64) = (0.15, 0.5);
/// The number of equal parts of a recording among which CPU time is compared.
const PARTS: u32 = 3;
/// A part counts only with this many requests.
const PART_REQUESTS_MIN: f64 = 100.0;
/// The most queries that one guessed query stands for.
const QUERIES_MAX: u32 = 30;
/// A connection to PostgreSQL takes this many round trips: TCP, the request for TLS, start-up, and two for SCRAM.
const CONNECT_ROUND_TRIPS: u32 = 5;
/// Drivers and pools send up to this many statements of their own for a transaction: a ping, `BEGIN`, `COMMIT` and a reset.
const TRANSACTION_ROUND_TRIPS: u32 = 4;
/// The lowest fraction of a request's own time that is CPU time, if no metric shows it.
const CPU_SHARE_MIN: f64 = 0.1;
/// The same, if overlapping requests are slower.
const CONTENDED_SHARE_MIN: f64 = 0.5;
/// The lowest factor on the CPU time of a busy JVM. Solr needed 0.7 times as much per request in overload as when calm.
const BUSY_JVM: f64 = 0.7;
/// CPU usage that requests do not explain gets a range from the first multiple of what they do, up to the second.
const UNEXPLAINED: (f64, f64) = (1.2, 2.0);
/// An allowance, in cores, for the CPU usage of a service without requests.
const IDLE_CORES: f64 = 0.02;

/// An entry of `unknowns`.
#[derive(Clone, Debug)]
pub(crate) struct Entry {
    /// The name without [`PREFIX`].
    pub(crate) name: String,
    /// The range in RON.
    pub(crate) range: String,
    pub(crate) basis: String,
    pub(crate) measure: String,
}

pub(crate) fn add(
    base: &Base<'_>,
    (telemetry, recorded): (&Telemetry, &Recorded),
    resolve: Resolver<'_>,
    simulation: Option<&Simulation>,
    model: &mut Model,
) {
    let mut ranges = guessed_queries(base, model);
    ranges.extend(uncovered_cpu(model));
    if can_scale(base) {
        ranges.extend(simulation.iter().flat_map(|run| unmeasured_callees::entries(base, model, run)));
        ranges.extend(unmeasured_cpu(model));
        ranges.extend(model.services.iter().filter_map(possible_lock));
    }
    ranges.extend(round_trips(model));
    if model.endpoints.iter().any(|endpoint| endpoint.time.is_some()) && can_scale(base) {
        ranges.push(variation(cpu_spread(telemetry, recorded, resolve)));
    }
    model.ranges = ranges;
}

/// Whether no service time is read from a file.
fn can_scale(base: &Base<'_>) -> bool {
    let mut can_scale = true;
    for endpoint in base.endpoints.iter().flatten() {
        walk("", endpoint.steps, &mut |_, step| {
            can_scale &= match step {
                Step::Work(time) | Step::Sleep(time) => time.recordings().is_empty(),
                step => *step != Step::RecordedWork,
            };
        });
    }
    can_scale
}

/// A range for each database whose callers have neither traces nor a counter of their calls.
fn guessed_queries(base: &Base<'_>, model: &Model) -> Vec<Entry> {
    let untraced = model.endpoints.iter().filter(|endpoint| endpoint.body == Body::Kept);
    let guessed = untraced.filter_map(|endpoint| base.endpoints_of(endpoint.service).get(endpoint.base?));
    let sites =
        guessed.filter(|own| own.role != Role::Fixed).flat_map(|own| own.sites.iter().map(move |site| (own, site)));
    let callees = sites.filter(|(own, site)| base.is_open(&own.step_path(site.step))).map(|(_, site)| site.service);
    let is_open = |service: &usize| {
        let own = &model.services[*service];
        base.is_store(*service, ServiceRole::Database) && own.counted_rate.is_none() && !own.is_dependency
    };
    let entry = |service: usize| {
        let name = &model.services[service].name;
        Entry {
            name: format!("queries-{name}"),
            range: format!("Calls(to: {}, low: 1, high: {QUERIES_MAX})", Item::string(name).head()),
            basis: "no trace shows the queries, and an ORM can make dozens for one request".to_owned(),
            measure: "traces would show this".to_owned(),
        }
    };
    BTreeSet::from_iter(callees.filter(is_open)).into_iter().filter(|_| can_scale(base)).map(entry).collect()
}

/// A range for each service whose CPU metric covers only some of its processes, shows more than its requests explain,
/// or is that of a JVM.
fn uncovered_cpu(model: &Model) -> Vec<Entry> {
    let entries = model.services.iter().filter_map(|service| {
        let Cpu::Measured { cores, .. } = service.cpu else { return None };
        let explained = Some(service.used_cores).filter(|used| *used > 0.0)?;
        let (high, basis, measure) = match service.processes_per_series {
            Some(ratio) => {
                (ratio, "its CPU metric covers only some of its processes", "add container_cpu_usage_seconds_total")
            }
            None if cores > UNEXPLAINED.0 * explained + IDLE_CORES => (
                (1.0 + (cores - explained) / (explained - service.background_cores)).min(UNEXPLAINED.1),
                "it used more CPU than the spans of its requests explain",
                "measure its CPU usage without traffic",
            ),
            None if service.is_jvm => (
                1.0,
                "a JVM can need less CPU time per request at a higher load",
                "measure its CPU usage at a higher load",
            ),
            None => return None,
        };
        let low = if service.is_jvm { BUSY_JVM } else { 1.0 };
        let name = Item::string(&service.name).compact();
        Some(Entry {
            name: format!("cpu-{}", service.name),
            range: format!("CpuTime(of: {name}, low: {low:?}, high: {:?})", significant(high, 2)),
            basis: basis.to_owned(),
            measure: measure.to_owned(),
        })
    });
    entries.collect()
}

/// Ranges for the services whose measured times are only assumed to be CPU time. There is a narrower one for the
/// untraced dependencies whose requests slowed each other down.
fn unmeasured_cpu(model: &Model) -> impl Iterator<Item = Entry> {
    let kinds =
        [("unmeasured-cpu", Cpu::Unknown, CPU_SHARE_MIN), ("contended-cpu", Cpu::Saturating, CONTENDED_SHARE_MIN)];
    kinds.into_iter().filter_map(|(name, cpu, low)| {
        let is_open =
            |own: &&Service| own.cpu == cpu && own.used_cores > 0.0 && (cpu == Cpu::Unknown || own.is_dependency);
        let names = Vec::from_iter(model.services.iter().filter(is_open).map(|own| Item::string(&own.name).compact()));
        (!names.is_empty()).then(|| Entry {
            name: name.to_owned(),
            range: format!("CpuShare(of: [{}], low: {low:?}, high: 1.0)", names.join(", ")),
            basis: "no metric shows whether their requests compute or wait".to_owned(),
            measure: "container_cpu_usage_seconds_total would show this".to_owned(),
        })
    })
}

fn possible_lock(service: &Service) -> Option<Entry> {
    let Lock { holders, share, is_shared, .. } = service.possible_lock.as_ref()?;
    let name = Item::string(&service.name).compact();
    Some(Entry {
        name: format!("lock-{}", service.name),
        range: format!("LockShare(of: {name}, low: 0.0, high: {share:?}, holders: {holders}, shared: {is_shared})"),
        basis: "its requests are slower when they overlap, as they would be with a lock or on a busy core".to_owned(),
        measure: "record unsampled traces at a higher load".to_owned(),
    })
}

fn round_trips(model: &Model) -> impl Iterator<Item = Entry> {
    model.links.iter().filter_map(|((from, to), link)| {
        let (high, basis, measure) = match (link.may_reconnect, link.may_hide_transactions) {
            (true, hides) => (
                CONNECT_ROUND_TRIPS + if hides { TRANSACTION_ROUND_TRIPS } else { 0 },
                "its framework may connect for each request, and no span shows that",
                "count the connections and the statements in the database's log",
            ),
            (false, true) => (
                TRANSACTION_ROUND_TRIPS,
                "no span shows a transaction begin or end, or a pool check a connection",
                "count the statements in the database's log",
            ),
            (false, false) => return None,
        };
        let names = [from, to].map(|service| &model.services[*service].name);
        let [from, to] = names.map(|name| Item::string(name).compact());
        Some(Entry {
            name: format!("round-trips-{}-{}", names[0], names[1]),
            range: format!("RoundTrips(from: {from}, to: {to}, low: 0, high: {high})"),
            basis: basis.to_owned(),
            measure: measure.to_owned(),
        })
    })
}

fn variation(spread: Option<f64>) -> Entry {
    let share = spread.unwrap_or(0.0).clamp(VARIATION.0, VARIATION.1);
    let basis = match spread.filter(|spread| *spread > VARIATION.0) {
        Some(spread) => format!("the CPU time of a request varied by {} within the recording", percent(spread)),
        None => format!("service times commonly differ by {} between two recordings", percent(VARIATION.0)),
    };
    let [low, high] = [1.0 / (1.0 + share), 1.0 + share].map(|factor| significant(factor, 3));
    Entry {
        name: "variation".to_owned(),
        range: format!("ServiceTime(low: {low:?}, high: {high:?})"),
        basis,
        measure: "leave more headroom, or confirm this load with a load test".to_owned(),
    }
}

/// The largest relative difference between the CPU time per request in a part of the recording and its mean.
fn cpu_spread(telemetry: &Telemetry, recorded: &Recorded, resolve: Resolver<'_>) -> Option<f64> {
    let (period, arrivals) = recorded.traffic.as_ref()?;
    let length = (period.end - period.start) / f64::from(PARTS);
    let per_request = |part: u32| {
        let start = period.start + f64::from(part) * length;
        let window = start..start + length;
        let inside = arrivals.iter().filter(|own| window.contains(&(own.start + own.length / 2.0)));
        let requests: f64 = inside.map(|own| own.count).sum();
        let cores: f64 = telemetry.metrics.cpu(Some(&window), resolve).iter().map(|usage| usage.cores).sum();
        (requests >= PART_REQUESTS_MIN && cores > 0.0).then(|| cores / requests)
    };
    let parts: Vec<f64> = (0..PARTS).map(per_request).collect::<Option<_>>()?;
    let mean = parts.iter().sum::<f64>() / f64::from(PARTS);
    parts.iter().map(|part| (part / mean - 1.0).abs()).reduce(f64::max)
}
