//! Exports request counters and latency histograms, with the status codes that each kind of exporter reports.
//!
//! As with real counters, a series appears with its first request. When a process restarts, its series restart from
//! zero. They are absent while the process cannot be scraped. The series of meshes, ingress proxies and span metrics
//! are summed over all pods.

use gameday_loader::layout::{Caller, Layout};
use gameday_loader::schema::{HttpMetrics, Monitoring};
use gameday_loader::series::{Demand, ServiceNames, Source};
use models::outcome::Outcome;
use models::requests::meter::{LatencyCounts, MeterKey, RequestMeter, Viewpoint};
use models::world::World;
use sim_core::SimDuration;
use sim_core::order::Order;

use super::pods::Pod;
use super::proxy_call_counters::Proxy;
use super::scrape::{Key, Observations, Scrape, Subject, Targets};

/// The exporters whose metrics need a `RequestMeter`, which counts requests inside the simulation.
const METERED: [Source; 5] = [Source::Server, Source::Client, Source::Spans, Source::Mesh, Source::Edge];
/// The workload, application and namespace labels of the ingress gateway through which client traffic enters a mesh.
const GATEWAY: (&str, &str, &str) = ("istio-ingressgateway", "istio-ingressgateway", "istio-system");

/// Creates an empty request meter whose latency buckets include the bounds of every histogram that the Prometheus rules
/// query.
pub(super) fn meter(demand: &Demand) -> RequestMeter {
    let bounds = demand.outputs().iter().flat_map(|output| &output.bounds).filter(|(bound, _)| bound.is_finite());
    let mut bounds: Vec<SimDuration> = bounds.map(|(bound, _)| SimDuration::from_secs_f64(*bound)).collect();
    bounds.order_by(Ord::cmp);
    bounds.dedup();
    RequestMeter::new(bounds)
}

/// Enables request counting in the world, if any rule selects a series that needs it.
pub(super) fn instrument(world: &mut World, demand: &Demand, settings: &Monitoring) {
    let in_process = (settings.http_metrics != HttpMetrics::Proxy).then_some(Source::Http);
    if METERED.into_iter().chain(in_process).any(|source| demand.wants(source)) {
        world.set_request_meter(meter(demand));
    }
}

/// The endpoints and call sites of a scenario.
#[derive(Clone)]
pub(super) struct Requests {
    /// For each `EndpointId`, the index of its service and its index within that service.
    endpoints: Vec<(usize, usize)>,
    /// The caller of each call site, indexed by `SiteId`.
    callers: Vec<Caller>,
}

impl Requests {
    pub(super) fn new(layout: &Layout<'_>) -> Requests {
        let services = layout.scenario.services.values().enumerate();
        let endpoints = services.flat_map(|(index, service)| (0..service.endpoints.len()).map(move |own| (index, own)));
        Requests { endpoints: endpoints.collect(), callers: layout.sites.iter().map(|site| site.caller).collect() }
    }

    /// Prepares one scrape.
    pub(super) fn at<'a>(
        &'a self,
        demand: &'a Demand,
        pods: &'a [Pod<'a>],
        responds: &'a dyn Fn(&str) -> bool,
    ) -> RequestScrape<'a> {
        let mut up = Vec::with_capacity(pods.len());
        for (replica, pod) in pods.iter().filter(|pod| pod.is_up).filter_map(|pod| Some((pod.object.replica?, pod))) {
            let number = replica.number() as usize;
            up.resize(up.len().max(number + 1), None);
            up[number] = Some(pod);
        }
        RequestScrape { requests: self, demand, names: demand.exports().services(), up, responds }
    }
}

/// The request metrics of one scrape.
pub(super) struct RequestScrape<'a> {
    requests: &'a Requests,
    demand: &'a Demand,
    names: &'a [ServiceNames],
    /// The pods that respond to the scrape, indexed by replica number.
    up: Vec<Option<&'a Pod<'a>>>,
    responds: &'a dyn Fn(&str) -> bool,
}

impl RequestScrape<'_> {
    /// The called service and the name of the endpoint.
    fn callee(&self, key: &MeterKey) -> (usize, &str) {
        let (service, own) = self.requests.endpoints[usize::from(key.endpoint.0)];
        (service, &self.names[service].endpoints[own])
    }

    fn process(&self, key: &MeterKey) -> Option<&Pod<'_>> {
        *self.up.get(key.process?.number() as usize)?
    }

    /// Exports the server-side request metrics of each pod, as the pod's own process would report them.
    pub(super) fn scrape_meter(&self, scrape: &mut Scrape, source: Source, meter: &RequestMeter) {
        let cuts = Cuts::new(self.demand, meter);
        for (key, counts) in meter.counts().filter(|(key, _)| key.viewpoint == Viewpoint::Server) {
            if let Some(pod) = self.process(key) {
                let targets = self.response(scrape, source, Some(pod), key);
                cuts.observe(scrape, targets, counts, false);
            }
        }
    }

    /// Exports the counts of the proxy that is assumed in front of each service.
    pub(super) fn scrape_proxy(&self, scrape: &mut Scrape, source: Source, proxy: &Proxy) {
        let cuts = Cuts::new(self.demand, &proxy.unanswered);
        for (key, counts) in proxy.answered() {
            if let Some(pod) = self.process(key) {
                let targets = self.response(scrape, source, Some(pod), key);
                cuts.observe(scrape, targets, counts, false);
            }
        }
        for (key, counts) in proxy.unanswered.counts() {
            if (self.responds)(&self.names[self.callee(key).0].name) {
                let targets = self.response(scrape, source, None, key);
                // The last argument marks requests that only the proxy counted. It is false for rejected requests,
                // because an overloaded process also counts the requests that it rejects.
                cuts.observe(scrape, targets, counts, source == Source::Http && !key.outcome.is_refusal());
            }
        }
    }

    /// Exports the metrics of instrumentation libraries, meshes and ingress proxies.
    pub(super) fn scrape_libraries(&self, scrape: &mut Scrape, meter: &RequestMeter) {
        let [server, client, spans, mesh, edge] = METERED.map(|source| self.demand.wants(source));
        if server {
            self.scrape_meter(scrape, Source::Server, meter);
        }
        let cuts = Cuts::new(self.demand, meter);
        for (key, counts) in meter.counts() {
            let site = match key.viewpoint {
                Viewpoint::Server if spans => {
                    let targets = self.response(scrape, Source::Spans, None, key);
                    cuts.observe(scrape, targets, counts, false);
                    continue;
                }
                Viewpoint::Attempt(site) | Viewpoint::Call(site) | Viewpoint::Unsent(site) => site.0,
                _ => continue,
            };
            let is_external = matches!(self.requests.callers[usize::from(site)], Caller::Workload(_));
            if is_external && matches!(key.viewpoint, Viewpoint::Unsent(_)) {
                continue;
            }
            let of_mesh = mesh.then(|| self.mesh(scrape, site, key)).flatten();
            let of_edge = (edge && is_external && matches!(key.viewpoint, Viewpoint::Call(_))).then(|| {
                let is_broken = key.status.is_none() && matches!(key.outcome, Outcome::Refused | Outcome::Reset);
                let mut key = *key;
                key.status = key.status.or(is_broken.then_some(502));
                self.response(scrape, Source::Edge, None, &key)
            });
            let of_client = self.process(key).filter(|_| client).map(|pod| self.client(scrape, pod, key));
            for targets in [of_mesh, of_edge, of_client].into_iter().flatten() {
                cuts.observe(scrape, targets, counts, false);
            }
        }
    }

    /// Finds the series for a response counter, labelled with the called service.
    #[inline]
    fn response(&self, scrape: &mut Scrape, source: Source, pod: Option<&Pod<'_>>, key: &MeterKey) -> Targets {
        scrape.known(&scrape_key(source, pod, key)).unwrap_or_else(|| self.new_response(scrape, source, pod, key))
    }

    #[cold]
    fn new_response(&self, scrape: &mut Scrape, source: Source, pod: Option<&Pod<'_>>, key: &MeterKey) -> Targets {
        let (service, endpoint) = self.callee(key);
        let code = status(key);
        let route = format!("/{endpoint}");
        let span = format!("GET /{endpoint}");
        let is_error = code.starts_with('5');
        let (grpc_code, grpc_number) = grpc_status(&code);
        let fields = [
            ("endpoint", endpoint),
            ("route", &route),
            ("span", &span),
            ("code", &code),
            ("outcome", status_class(&code)),
            ("error_type", if is_error { &code } else { "" }),
            ("exception", if code == "500" { "RuntimeException" } else { "None" }),
            ("status_code", if is_error { "STATUS_CODE_ERROR" } else { "STATUS_CODE_UNSET" }),
            ("grpc_code", grpc_code),
            ("grpc_number", grpc_number),
        ];
        let fields: Vec<_> = fields.into_iter().chain(pod.into_iter().flat_map(Pod::target_fields)).collect();
        scrape.resolve(scrape_key(source, pod, key), Subject::new(source, Some(service), &fields))
    }

    /// Finds the series for a counter of outgoing calls, labelled with the calling service.
    fn client(&self, scrape: &mut Scrape, pod: &Pod<'_>, key: &MeterKey) -> Targets {
        let own = scrape_key(Source::Client, Some(pod), key);
        if let Some(targets) = scrape.known(&own) {
            return targets;
        }
        let (callee, endpoint) = self.callee(key);
        let code = status(key);
        let has_response = key.status.is_some() || key.outcome.is_served() || key.outcome == Outcome::Throttled;
        let error_type = match &*code {
            code if has_response => Some(code).filter(|code| code.starts_with('5')).unwrap_or_default(),
            "504" => "timeout",
            _ => "connection_error",
        };
        let fields = [
            ("callee", &*self.names[callee].job),
            ("callee_endpoint", endpoint),
            ("response", if has_response { &code } else { "" }),
            ("client_status", if has_response { &code } else { "IO_ERROR" }),
            ("outcome", if has_response { status_class(&code) } else { "UNKNOWN" }),
            ("error_type", error_type),
            ("grpc_code", grpc_status(&code).0),
        ];
        let fields = [&fields[..], &pod.target_fields()].concat();
        scrape.resolve(own, Subject::new(Source::Client, Some(pod.service), &fields))
    }

    /// Finds the service mesh series for a request counter, as reported by the caller's or the callee's Envoy sidecar.
    fn mesh(&self, scrape: &mut Scrape, site: u16, key: &MeterKey) -> Option<Targets> {
        let mut own = scrape_key(Source::Mesh, None, key);
        let is_source = !matches!(key.viewpoint, Viewpoint::Attempt(_));
        own.site = Some((site, is_source));
        if let Some(targets) = scrape.known(&own) {
            return Some(targets);
        }
        let (workload, job, namespace) = match self.requests.callers[usize::from(site)] {
            Caller::Workload(_) => GATEWAY,
            Caller::Service(id) => {
                let names = &self.names[usize::from(id.0)];
                (&*names.workload, &*names.job, &*names.namespace)
            }
            // Export no mesh series for message deliveries and probes, because they do not pass through the mesh.
            Caller::Component(_) | Caller::Probes => return None,
        };
        let (service, _) = self.callee(key);
        let flags = match key.outcome {
            _ if key.status.is_some() || key.outcome.is_served() => "-",
            Outcome::NoBackend => "UH",
            Outcome::Refused => "UF",
            Outcome::Reset => "UC",
            Outcome::CircuitOpen => "UO",
            Outcome::Throttled => "RL",
            Outcome::Timeout | Outcome::DeadlineExceeded | Outcome::Lost if is_source => "UT",
            _ => "DC",
        };
        let code = status(key);
        let fields = [
            ("reporter", if is_source { "source" } else { "destination" }),
            ("reporter_namespace", if is_source { namespace } else { &self.names[service].namespace }),
            ("caller", workload),
            ("caller_job", job),
            ("caller_namespace", namespace),
            ("mesh_code", if flags == "DC" { "0" } else { &code }),
            ("response_flags", flags),
        ];
        Some(scrape.resolve(own, Subject::new(Source::Mesh, Some(service), &fields)))
    }
}

fn scrape_key(source: Source, pod: Option<&Pod<'_>>, key: &MeterKey) -> Key {
    let mut own = Key::new(source, pod.map(Pod::key));
    own.requests = (key.endpoint.0, key.outcome as u8, key.status);
    own
}

/// Maps exported histogram buckets to the request meter's finer buckets: `self.0[histogram][bucket]` is the number of
/// meter buckets at or below that bucket's upper bound.
struct Cuts(Vec<Vec<usize>>);

impl Cuts {
    fn new(demand: &Demand, meter: &RequestMeter) -> Cuts {
        let cut = |(bound, _): &(f64, String)| match bound.is_finite() {
            true => meter.bounds().partition_point(|known| *known <= SimDuration::from_secs_f64(*bound)),
            false => meter.bounds().len() + 1,
        };
        Cuts(demand.outputs().iter().map(|output| output.bounds.iter().map(cut).collect()).collect())
    }

    /// Exports one set of request counts as histogram and counter samples.
    fn observe(&self, scrape: &mut Scrape, targets: Targets, counts: &LatencyCounts, is_proxy: bool) {
        // Keep a running sum: a histogram's bounds ascend, so each cumulative count extends the previous one.
        let mut summed = 0;
        let mut sum = 0;
        let within = |output: usize, bucket: usize| {
            let cut = self.0[output][bucket];
            if cut < summed {
                (summed, sum) = (0, 0);
            }
            while summed < cut {
                sum += counts.buckets[summed];
                summed += 1;
            }
            sum
        };
        let count = counts.buckets.iter().sum();
        let sum_s = counts.sum_nanos as f64 / 1e9;
        scrape.observe(targets, Observations { within, count, sum_s, is_proxy });
    }
}

/// The status of a response, or the one that a proxy gives to a call without a response.
fn status(key: &MeterKey) -> String {
    key.status.map_or_else(|| code(key.outcome).to_owned(), |status| status.to_string())
}

/// Micrometer's `outcome` for an HTTP status.
fn status_class(code: &str) -> &'static str {
    match code.as_bytes().first() {
        Some(b'4') => "CLIENT_ERROR",
        Some(b'5') => "SERVER_ERROR",
        _ => "SUCCESS",
    }
}

/// The name and number of the gRPC code that an HTTP status stands for.
fn grpc_status(code: &str) -> (&'static str, &'static str) {
    match code {
        "200" => ("OK", "0"),
        "499" => ("Canceled", "1"),
        "400" => ("InvalidArgument", "3"),
        "504" => ("DeadlineExceeded", "4"),
        "429" => ("ResourceExhausted", "8"),
        "502" | "503" => ("Unavailable", "14"),
        _ => ("Internal", "13"),
    }
}

/// The status that a proxy such as Envoy gives to the outcome of a call.
pub(crate) fn code(outcome: Outcome) -> &'static str {
    match outcome {
        Outcome::Ok | Outcome::Degraded | Outcome::Wrong => "200",
        Outcome::Invalid => "400",
        Outcome::Throttled => "429",
        // The caller has closed the connection.
        Outcome::Cancelled => "499",
        Outcome::Error | Outcome::Dependency => "500",
        Outcome::QueueFull | Outcome::Shed | Outcome::Refused | Outcome::Reset => "503",
        Outcome::NoBackend | Outcome::CircuitOpen => "503",
        Outcome::Timeout | Outcome::DeadlineExceeded | Outcome::Lost => "504",
    }
}
