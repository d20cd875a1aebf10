//! The model of the system that calibration infers from telemetry and then writes into the scenario.
//!
//! Services and endpoints refer to each other by index. The services of the base scenario come first. Times are in
//! seconds.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::schema::ServiceRole;
pub(crate) use gameday_syntax::tree::Provenance as Mark;
use telemetry::Latency;

use crate::distribution_fit::Shape;
use crate::load_profile::LoadProfile;

/// The assumed rate, in req/s, of the busiest workload whose rate was not recorded.
const GUESSED_RATE: f64 = 10.0;
/// A scenario cannot be validated if the recording lacks more than this fraction of a service's spans, or of all calls.
const MISSING_MAX: f64 = 0.25;
/// A lower bound on the guessed rate of any workload, as a fraction of `GUESSED_RATE`.
const GUESSED_SHARE_MIN: f64 = 1e-4;

#[derive(Clone, Debug, Default)]
pub(crate) struct Model {
    pub(crate) services: Vec<Service>,
    pub(crate) endpoints: Vec<Endpoint>,
    /// The call settings between services, keyed by the indices of the caller and the callee.
    pub(crate) links: BTreeMap<(usize, usize), Link>,
    pub(crate) queues: Vec<Queue>,
    pub(crate) caches: Vec<Cache>,
    pub(crate) workloads: Vec<Workload>,
    /// The names of the base scenario's guessed workloads for which the telemetry shows no real clients.
    pub(crate) obsolete_workloads: Vec<String>,
    /// The trace sampling ratio, from 0 to 1, or `None` if it is unknown.
    pub(crate) sampling: Option<f64>,
    /// The sampling ratio that the user or the traces state, without comparing them with other sources.
    pub(crate) stated_sampling: Option<f64>,
    /// Whether request counters were left out in favour of the traces.
    pub(crate) has_ignored_counters: bool,
    /// Problems that prevent a `Matches` verdict even if the simulated and recorded workload metrics agree.
    pub(crate) objections: Vec<Objection>,
    pub(crate) notes: Vec<String>,
    pub(crate) unknowns: Vec<Unknown>,
    /// The entries of the scenario's `unknowns`.
    pub(crate) ranges: Vec<crate::unknown_ranges::Entry>,
    /// The lowest and the highest value that load tests leave of an unknown, by its name.
    pub(crate) narrowed: BTreeMap<String, [String; 2]>,
}

#[derive(Clone, Debug)]
pub(crate) struct Objection {
    /// True if the scenario contradicts the telemetry; false if the telemetry is merely unsuitable for validating it.
    pub(crate) is_mismatch: bool,
    /// The objection as a complete sentence.
    pub(crate) text: String,
}

/// A capacity limit or other property that calibration could not determine from the telemetry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Unknown {
    /// The subject of the unknown. It is the name of one or more services, a component or a workload, or else one of
    /// the words `calls`, `traces`, `traffic` and `sampling`.
    pub about: String,
    /// What is unknown, and what the scenario assumes.
    pub limit: String,
    /// Advice on what to measure or configure to resolve the unknown.
    pub measure: String,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Service {
    pub(crate) name: String,
    /// The fields that the telemetry sets, each with its value in RON.
    pub(crate) settings: Vec<(&'static str, String, Mark)>,
    pub(crate) cpu: Cpu,
    /// The total cores that the service's replicas can use, or `None` if unlimited.
    pub(crate) cores: Option<f64>,
    pub(crate) is_event_loop: bool,
    /// Whether its traces come from a JVM.
    pub(crate) is_jvm: bool,
    /// Whether the service appears only in the client spans of its callers.
    pub(crate) is_dependency: bool,
    /// The kind of store that such a service is, if it is one.
    pub(crate) store: Option<ServiceRole>,
    /// The number of traced processes per process that has a CPU metric, if that is above 1.
    pub(crate) processes_per_series: Option<f64>,
    /// The CPU usage in the latest simulation, in cores.
    pub(crate) used_cores: f64,
    /// The part of `used_cores` that requests do not wait for.
    pub(crate) background_cores: f64,
    /// The fraction by which the assumed CPU time is reduced because it is inconsistent with the measured latency.
    pub(crate) refuted_cpu: f64,
    pub(crate) lock: Option<Lock>,
    /// A lock for which the evidence is inconclusive.
    pub(crate) possible_lock: Option<Lock>,
    /// The service's request rate according to logs or metrics. Set only if its callers have no traces.
    pub(crate) counted_rate: Option<f64>,
    /// The multiplier on calls from untraced callers to this service, fitted so that it receives its measured request
    /// rate.
    pub(crate) call_factor: Option<f64>,
}

/// The evidence on how much of a service's processing time, excluding its outgoing calls, is CPU time.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Cpu {
    /// A metric reports the number of cores that the service used.
    Measured { cores: f64, source: String },
    /// The observed concurrency levels off at the number of cores, so all processing time is taken to be CPU time.
    Saturating,
    /// Requests overlap without slowing each other, or the service is external, so little of its processing time is CPU
    /// time.
    Waiting,
    /// There is no evidence. Processing time is assumed to be CPU time, as long as utilisation stays moderate at the
    /// recorded load.
    #[default]
    Unknown,
}

/// An inferred mutex or semaphore that each request holds for part of its processing time.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Lock {
    pub(crate) holders: usize,
    /// The fraction of a request's processing time, excluding outgoing calls, for which it holds the lock.
    pub(crate) share: f64,
    pub(crate) is_shared: bool,
    pub(crate) evidence: String,
}

/// The method and path of a request, as the telemetry names them. Either can be empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Route {
    pub(crate) method: String,
    pub(crate) path: String,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Endpoint {
    pub(crate) service: usize,
    pub(crate) name: String,
    pub(crate) route: Route,
    /// The comment to write above the endpoint in the scenario.
    pub(crate) description: String,
    /// The index of the base scenario's endpoint from which this endpoint is derived.
    pub(crate) base: Option<usize>,
    pub(crate) body: Body,
    pub(crate) time: Option<OwnTime>,
    pub(crate) transit: Transit,
    pub(crate) failure: Option<Failure>,
    pub(crate) observed: Observed,
}

/// Where the steps of an endpoint come from.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) enum Body {
    /// The steps of the base scenario are kept unchanged.
    #[default]
    Fixed,
    /// The steps of the base scenario are kept, except for the service time and failures.
    Kept,
    /// The steps are inferred from traces.
    Traced(Flow),
    /// The endpoint appears only in client spans, so it makes no calls. Holds the messages per request that it
    /// publishes to each queue.
    Dependency(Vec<(usize, f64)>),
    /// A copy of a proxy's base endpoint that forwards one route to the endpoint with this index.
    Forward(usize),
}

/// The calls of an endpoint in order.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Flow {
    pub(crate) nodes: Vec<Node>,
    /// Where in the call sequence the endpoint does most of its own processing: just before the step at this index in
    /// `nodes`.
    pub(crate) time_position: usize,
    /// The number of traced requests from which this call sequence was inferred.
    pub(crate) requests: usize,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Node {
    Call(usize),
    /// Parallel calls: each endpoint with its number of calls.
    Parallel(Vec<(usize, usize)>),
    /// A call that the request does not wait for.
    Detached(usize),
    /// Calls made while holding a connection to `database`. `time` is the caller's own processing time during that
    /// hold.
    Hold {
        database: usize,
        time: Shape,
        nodes: Vec<Node>,
    },
    /// Alternative call sequences, each with the fraction of requests that take it.
    Branch(Vec<(f64, Vec<Node>)>),
    /// Calls that are made only on a miss of this cache.
    Miss {
        cache: usize,
        nodes: Vec<Node>,
    },
}

/// The time that a request spends in its service, outside calls and held connections.
#[derive(Clone, Debug, Default)]
pub(crate) struct OwnTime {
    /// The measured distribution, which can include queueing. Without traces it is the whole latency.
    pub(crate) measured: Shape,
    pub(crate) is_whole_latency: bool,
    /// The mean wait for a connection or lock, which was measured separately and is not part of `measured`.
    pub(crate) known_wait: f64,
    /// Whether `measured` is known to include no queueing.
    pub(crate) is_exact: bool,
    /// The fitted mean processing time, in seconds. It can be negative. That cancels out queueing which the transit
    /// times of the endpoint's calls already include.
    pub(crate) mean: f64,
    /// The multiplier that calibration has fitted for the standard deviation of the measured processing time.
    pub(crate) spread: f64,
    /// The CPU time of a request, including CPU time spent while it holds a connection.
    pub(crate) cpu: f64,
    /// For a dependency, the part of its measured time during which the caller was in fact waiting for its own event
    /// loop.
    pub(crate) caller_wait: f64,
    /// The part of the gap between client and server spans that is modelled as time in this service.
    pub(crate) own_transit: f64,
    pub(crate) source: String,
}

/// The transit time of calls to an endpoint: the client span's duration minus the server span's. It covers the network,
/// the frameworks and the server's queue.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Transit {
    /// The measured mean; `None` if no caller saw the requests.
    pub(crate) measured: Option<f64>,
    /// The measured median, which includes no queueing if the recorded load is low.
    pub(crate) typical: f64,
    /// The transit time of the fastest calls, if the spans show it.
    pub(crate) least: Option<f64>,
    /// The transit time left after subtracting simulated queueing and CPU time. It is modelled as a wait in the
    /// callers.
    pub(crate) fitted: f64,
    /// The most transit time that may be modelled in the called service instead of in its callers. It is unlimited if
    /// most of the endpoint's requests come directly from clients. Otherwise it is zero or, for sampled traces, a few
    /// standard errors of the spans' mean duration.
    pub(crate) own_max: f64,
}

/// The failures that an endpoint causes itself.
#[derive(Clone, Debug)]
pub(crate) struct Failure {
    pub(crate) share: f64,
    pub(crate) status: u16,
    /// The duration of a failed request that skips the endpoint's normal steps. `None` if requests fail after running
    /// those steps.
    pub(crate) time: Option<Shape>,
    pub(crate) source: String,
}

/// The measured metrics of an endpoint or workload, for comparison with a simulation.
#[derive(Clone, Debug, Default)]
pub(crate) struct Observed {
    pub(crate) count: f64,
    pub(crate) rate: Option<f64>,
    /// The error rate, from 0 to 1.
    pub(crate) failed: Option<f64>,
    pub(crate) latency: Option<Latency>,
    /// Whether the latency includes the wait for a worker.
    pub(crate) includes_queue: bool,
}

/// The inferred settings of the calls from one service to another: timeout, retries, optional calls and connection
/// pool.
#[derive(Clone, Debug, Default)]
pub(crate) struct Link {
    pub(crate) timeout: Option<(f64, Mark)>,
    pub(crate) retry: Option<Retry>,
    /// The HTTP methods or commands that were seen to be retried.
    pub(crate) retried_methods: BTreeSet<String>,
    /// The calls whose failure does not fail the request, as pairs of caller and callee endpoints.
    pub(crate) optional: BTreeSet<(usize, usize)>,
    pub(crate) pool: Option<Pool>,
    /// Whether the caller may open a connection for each request, which traces do not show.
    pub(crate) may_reconnect: bool,
    /// Whether the callee is a SQL database, and no span shows a transaction begin or end.
    pub(crate) may_hide_transactions: bool,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Retry {
    pub(crate) attempts: u32,
    /// The retry backoff, as (delay before the first retry, multiplier for each further retry).
    pub(crate) backoff: (f64, f64),
    pub(crate) has_jitter: bool,
    /// Whether the retries are attributed to a proxy, which is the case if they have no client spans.
    pub(crate) is_in_proxy: bool,
    pub(crate) mark: Mark,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Pool {
    pub(crate) name: String,
    /// The number of connections per replica, or `None` if the telemetry gives no reason to change it.
    pub(crate) size: Option<(usize, Mark)>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct Queue {
    pub(crate) name: String,
    pub(crate) consumer: usize,
    /// The component of the base scenario from which the queue takes its settings.
    pub(crate) base: Option<String>,
    /// The service on whose pods that component runs, if it has a `host`.
    pub(crate) host: Option<usize>,
    pub(crate) prefetch: Option<(usize, Mark)>,
    /// The partitions of a Kafka topic.
    pub(crate) partitions: Option<usize>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Cache {
    pub(crate) name: String,
    pub(crate) server: usize,
    /// The endpoint that reads the cache. `keys` is the number of distinct keys in that endpoint's requests.
    pub(crate) endpoint: usize,
    pub(crate) keys: u64,
    pub(crate) hit_ratio: f64,
    pub(crate) lookups: usize,
}

/// The traffic of one entry point.
#[derive(Clone, Debug, Default)]
pub(crate) struct Workload {
    pub(crate) name: String,
    /// The endpoints that clients call, each with its fraction of the requests.
    pub(crate) mix: Vec<(usize, f64)>,
    pub(crate) profile: Option<LoadProfile>,
    /// Whether requests arrive evenly spaced, as from a load generator.
    pub(crate) is_even: bool,
    /// Whether arrivals are known to be at least about as variable as a Poisson process.
    pub(crate) is_random: bool,
    pub(crate) source: String,
    pub(crate) observed: Observed,
}

impl Model {
    /// The endpoint's name in the form "service/endpoint".
    pub(crate) fn reference(&self, endpoint: usize) -> String {
        let endpoint = &self.endpoints[endpoint];
        format!("{}/{}", self.services[endpoint.service].name, endpoint.name)
    }

    /// Guesses the rate of a workload whose rate was not recorded. Such workloads get rates in proportion to their
    /// total request counts.
    pub(crate) fn guessed_rate(&self, workload: &Workload) -> f64 {
        let totals = self.workloads.iter().filter(|other| other.profile.is_none()).map(|other| other.observed.count);
        let share = workload.observed.count / totals.fold(0.0, f64::max);
        GUESSED_RATE * if share > 0.0 { share.max(GUESSED_SHARE_MIN) } else { 1.0 }
    }

    /// The endpoints of each service.
    pub(crate) fn by_service(&self) -> Vec<Vec<usize>> {
        let mut all = vec![Vec::new(); self.services.len()];
        self.endpoints.iter().enumerate().for_each(|(index, endpoint)| all[endpoint.service].push(index));
        all
    }

    /// Adds the services in `names` that the model does not have yet.
    pub(crate) fn add_services(&mut self, names: &[String]) {
        let new = names.iter().skip(self.services.len());
        self.services.extend(new.map(|name| Service { name: name.clone(), ..Service::default() }));
    }

    pub(crate) fn add_unknown(&mut self, about: &str, limit: String, measure: &str) {
        let unknown = Unknown { about: about.to_owned(), limit, measure: measure.to_owned() };
        if !self.unknowns.contains(&unknown) {
            tracing::debug!(about, "unknown: {}", unknown.limit);
            self.unknowns.push(unknown);
        }
    }

    /// Records something that calibration could not determine, and limits the verdict to `Unvalidated` at best.
    pub(crate) fn add_doubt(&mut self, about: &str, limit: String, measure: &str) {
        let text = format!("There is a doubt about {about}: {limit}. To settle it, {measure}.");
        tracing::debug!(about, "a doubt prevents validation: {limit}");
        self.objections.push(Objection { is_mismatch: false, text });
        self.add_unknown(about, limit, measure);
    }

    /// Records that the fraction `share` of some telemetry is missing. A large fraction limits the verdict to
    /// `Unvalidated` at best.
    pub(crate) fn add_missing(&mut self, share: f64, about: &str, limit: String, measure: &str) {
        tracing::debug!(about, share, share_max = MISSING_MAX, "data is missing");
        if share > MISSING_MAX {
            self.add_doubt(about, limit, measure)
        } else {
            self.add_unknown(about, limit, measure)
        }
    }

    /// Records that the telemetry contradicts the scenario, which forces the verdict `Mismatch`.
    pub(crate) fn add_contradiction(&mut self, about: &str, limit: String, measure: &str) {
        let text = format!("The recording contradicts the scenario ({about}: {limit}).");
        tracing::debug!(about, "a contradiction forces a mismatch: {limit}");
        self.objections.push(Objection { is_mismatch: true, text });
        self.add_unknown(about, limit, measure);
    }
}

impl OwnTime {
    pub(crate) fn new(measured: Shape, source: String) -> OwnTime {
        OwnTime { mean: measured.mean(), measured, spread: 1.0, source, ..OwnTime::default() }
    }
}

impl Route {
    pub(crate) fn label(&self) -> String {
        format!("{} {}", self.method, self.path).trim().to_owned()
    }
}
