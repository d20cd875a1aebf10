//! Generates a healthy system of 5 to 40 services, with caches, pools, databases, queues, streams and ledgers.
//!
//! The call graph is a tree below a gateway, plus some shared dependencies. Workers, timeouts and SLOs are sized from
//! each service's load and latency, so that the system has headroom without being idle.

use std::collections::BTreeMap;

use sim_core::{Draw, Rng};

const NAMES: [&str; 39] = [
    "accounts",
    "ads",
    "audit",
    "auth",
    "basket",
    "billing",
    "catalog",
    "checkout",
    "comments",
    "coupons",
    "currency",
    "delivery",
    "feed",
    "flags",
    "fraud",
    "geo",
    "images",
    "inventory",
    "invoices",
    "loyalty",
    "media",
    "messages",
    "orders",
    "partners",
    "pricing",
    "profiles",
    "quotes",
    "ranking",
    "ratings",
    "refunds",
    "returns",
    "routing",
    "search",
    "sessions",
    "shipping",
    "stock",
    "tax",
    "tracking",
    "wishlist",
];
const WORKLOADS: [&str; 3] = ["browsers", "buyers", "mobile"];

/// A tainted node pool, which stays empty unless a test pins a service to it.
const DEDICATED_POOL: &str = r#""dedicated": (
        count: 2, cpu: "8", memory: "32GiB", labels: { "dedicated": "yes" }, taints: [(key: "dedicated", effect: NoSchedule)],
    )"#;

/// The number of distinct request keys.
const KEYS: u32 = 2_000;

/// How a service is reached from the service above it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Link {
    Direct,
    /// The caller falls back to a default response if the call fails.
    Optional,
    /// The service is called only on a cache miss, and could not handle the full load without the cache.
    Cached,
    /// The service hosts a replicated database, and is called through a connection pool.
    Pooled,
    /// The service records a charge in a `Ledger` component, so calls must not be repeated.
    Payment,
    Queue,
    Stream,
}

#[derive(Clone, Debug)]
pub(super) struct Service {
    pub(super) name: &'static str,
    pub(super) parent: usize,
    pub(super) link: Link,
    /// The index of the gateway endpoint and workload whose requests reach this service.
    pub(super) entry: usize,
    /// The indices of the shared dependencies that this service calls in addition to its children in the tree.
    pub(super) also_calls: Vec<usize>,
    pub(super) replicas: u32,
    /// Whether each replica has one core, which is about 40% busy.
    pub(super) is_cpu_bound: bool,
    /// The mean CPU time of a request.
    pub(super) work_ms: f64,
    /// The service's load in requests per second. `latency_ms` is its mean latency, including its dependencies.
    pub(super) rate: f64,
    pub(super) latency_ms: f64,
    /// The policies on calls to this service, outermost first.
    pub(super) policies: String,
    /// Whether this service's caller borrows a second pool connection while it holds the first.
    pub(super) borrows_twice: bool,
    pub(super) fields: BTreeMap<&'static str, String>,
    pub(super) pod: BTreeMap<&'static str, String>,
    pub(super) extra_endpoints: Vec<String>,
}

#[derive(Clone, Debug)]
pub(super) struct Workload {
    pub(super) name: &'static str,
    pub(super) rate: f64,
    /// The workload's `rate` field, as RON text for the scenario.
    pub(super) profile: String,
    /// The latency threshold of this workload's SLO.
    pub(super) within_ms: f64,
    has_timeout: bool,
}

/// A generated system that tests can modify before it is written as a scenario. The first service is the gateway, and
/// each service calls only services later in the list.
#[derive(Clone, Debug)]
pub(super) struct System {
    seed: u64,
    pub(super) services: Vec<Service>,
    pub(super) workloads: Vec<Workload>,
    pub(super) components: BTreeMap<String, String>,
    pub(super) faults: Vec<String>,
    pub(super) releases: Vec<String>,
    pub(super) actions: Vec<String>,
}

pub(super) fn between(rng: &mut Rng, low: f64, high: f64) -> f64 {
    low + (high - low) * rng.unit()
}

pub(super) fn pick<T: Clone>(rng: &mut Rng, options: &[T]) -> T {
    options[rng.below(options.len())].clone()
}

impl Service {
    fn new(name: &'static str, parent: usize, link: Link, entry: usize) -> Service {
        let (also_calls, policies, borrows_twice, fields, pod, extra_endpoints) = Default::default();
        let replicas = 2;
        let is_cpu_bound = false;
        let work_ms = 1.0;
        let rate = 0.0;
        let latency_ms = 0.0;
        Service {
            name,
            parent,
            link,
            entry,
            also_calls,
            replicas,
            is_cpu_bound,
            work_ms,
            rate,
            latency_ms,
            policies,
            borrows_twice,
            fields,
            pod,
            extra_endpoints,
        }
    }

    pub(super) fn is_consumer(&self) -> bool {
        matches!(self.link, Link::Queue | Link::Stream)
    }

    /// The name of the cache, pool, queue or stream in front of this service, or of the ledger that it charges.
    pub(super) fn component(&self) -> String {
        let suffix = match self.link {
            Link::Cached => "cache",
            Link::Pooled => "pool",
            Link::Payment => "charges",
            Link::Queue => "jobs",
            Link::Stream => "events",
            Link::Direct | Link::Optional => unreachable!("{} has no component", self.name),
        };
        format!("{}-{suffix}", self.name)
    }

    /// The time that a request waits for I/O.
    fn io_ms(&self) -> f64 {
        match self.link {
            Link::Pooled => 40.0,
            Link::Payment => 100.0,
            _ => 0.0,
        }
    }

    /// The timeout of calls to this service, in milliseconds.
    pub(super) fn timeout_ms(&self) -> f64 {
        (400.0 + 8.0 * self.latency_ms).round()
    }
}

impl System {
    pub(super) fn generate(seed: u64, rng: &mut Rng) -> System {
        let count = 5 + rng.below(36);
        let workload = |name: &&'static str| {
            let rate = between(rng, 8.0, 16.0).round();
            Workload { name, rate, profile: format!("\"{rate}/s\""), within_ms: 0.0, has_timeout: rng.chance(0.8) }
        };
        let workloads = WORKLOADS[..1 + count / 14].iter().map(workload).collect();
        let services = vec![Service::new("gateway", 0, Link::Direct, 0)];
        let (components, faults, releases, actions) = Default::default();
        let mut system = System { seed, services, workloads, components, faults, releases, actions };
        system.grow(count, rng);
        system.size_for_load(rng);
        system.size_for_latency(rng);
        system
    }

    fn grow(&mut self, count: usize, rng: &mut Rng) {
        let mut names = NAMES.to_vec();
        for index in 1..count {
            let name = names.swap_remove(rng.below(names.len()));
            if index <= self.workloads.len() {
                self.services.push(Service::new(name, 0, Link::Direct, index - 1));
                continue;
            }
            let can_call = |at: &usize| {
                matches!(self.services[*at].link, Link::Direct | Link::Optional | Link::Queue | Link::Stream)
                    && self.path(*at).len() < 5
            };
            let parent = pick(rng, &(1..index).filter(can_call).collect::<Vec<_>>());
            let special = [Link::Optional, Link::Cached, Link::Pooled, Link::Payment, Link::Queue, Link::Stream];
            // Always give the last service a cache, pool or other component, so that every system has at least one.
            let link = match () {
                () if index == count - 1 => pick(rng, &special[1..]),
                () if rng.chance(0.4) => pick(rng, &special),
                () => Link::Direct,
            };
            self.services.push(Service::new(name, parent, link, self.services[parent].entry));
        }
        for callee in self.workloads.len() + 2..count {
            let caller = 1 + rng.below(callee - 1);
            let is_plain = |at: usize| self.services[at].link == Link::Direct;
            let is_new = self.services[callee].parent != caller && self.children(callee).is_empty();
            if is_plain(callee) && is_plain(caller) && is_new && rng.chance(0.4) {
                self.services[caller].also_calls.push(callee);
            }
        }
    }

    /// Sets each service's rate, replicas and CPU time. Callers are processed before the services that they call.
    fn size_for_load(&mut self, rng: &mut Rng) {
        self.services[0].rate = self.workloads.iter().map(|workload| workload.rate).sum();
        for index in 1..self.services.len() {
            let Service { parent, entry, .. } = self.services[index];
            let sharers = self.services.iter().filter(|other| other.also_calls.contains(&index));
            let own = if parent == 0 { self.workloads[entry].rate } else { self.services[parent].rate };
            let rate = own + sharers.map(|other| other.rate).sum::<f64>();
            let service = &mut self.services[index];
            (service.rate, service.replicas) = (rate, 2 + rng.below(3) as u32);
            service.is_cpu_bound = service.link == Link::Direct && rng.chance(0.2);
            service.work_ms = match service.link {
                Link::Cached => {
                    service.replicas = 1;
                    between(rng, 1_600.0, 2_200.0) / rate
                }
                _ if service.is_cpu_bound => {
                    service.replicas = 2;
                    between(rng, 600.0, 900.0) / rate
                }
                Link::Queue | Link::Stream => between(rng, 20.0, 40.0),
                _ => between(rng, 3.0, 12.0),
            }
            .round();
        }
    }

    /// Sets each service's latency, and sizes its workers, timeouts and components from that latency. Dependencies are
    /// processed before their callers.
    fn size_for_latency(&mut self, rng: &mut Rng) {
        for index in (0..self.services.len()).rev() {
            let callees = self.children(index).into_iter().chain(self.services[index].also_calls.clone());
            // Callees behind a queue or a cache add no latency here: the caches are warm and hold every key.
            let is_awaited = |callee: &&Service| !callee.is_consumer() && callee.link != Link::Cached;
            let awaited = callees.map(|at| &self.services[at]).filter(is_awaited);
            let below: f64 = awaited.map(|callee| callee.latency_ms + 2.0).sum();
            let may_repeat = !self.reaches(index, Link::Payment);
            let service = &mut self.services[index];
            let contention = if service.is_cpu_bound { 2.0 } else { 1.0 };
            service.latency_ms = contention * service.work_ms + service.io_ms() + below;
            let busy = service.rate * service.latency_ms / 1e3;
            if service.link == Link::Stream {
                service.replicas = service.replicas.max((busy * 3.0).ceil() as u32);
            }
            let workers = (4.0 * busy / f64::from(service.replicas)).ceil() as u32;
            let workers = match service.link {
                Link::Cached | Link::Stream => 1,
                Link::Queue => workers,
                _ => workers + 4 + rng.below(8) as u32,
            };
            service.fields.insert("workers", if index == 0 { "None".to_owned() } else { workers.to_string() });
            if service.is_cpu_bound {
                service.fields.insert("discipline", "Sharing(cores: 1)".to_owned());
            }
            if service.link == Link::Direct && rng.chance(0.3) {
                let balancer = pick(rng, &["LeastConnections", "PowerOfChoices(choices: 2)", "Random"]);
                service.fields.insert("balancer", balancer.to_owned());
            }
            service.pod.insert("cpu", "\"500m\"".to_owned());
            service.pod.insert("startup", format!("\"{}s\"", 10 + rng.below(16)));
            service.pod.insert("termination", "(pre_stop: \"5s\")".to_owned());
            let retry = if may_repeat && rng.chance(0.3) { "Retry(attempts: 2), " } else { "" };
            let breaker = "CircuitBreaker(window: Calls(20), minimum_calls: 10, wait: \"10s\"), ";
            let breaker = if rng.chance(0.15) { breaker } else { "" };
            service.policies = format!("{retry}{breaker}Timeout(\"{}ms\")", service.timeout_ms());
            let name = service.name;
            let settings = match service.link {
                Link::Direct | Link::Optional => continue,
                Link::Cached => format!("Cache(entries: {KEYS}, shared: true, warm: {KEYS})"),
                Link::Payment => "Ledger(once: false)".to_owned(),
                Link::Queue => format!("Queue(to: \"{name}/handle\", prefetch: {workers}, max_deliveries: 5)"),
                Link::Stream => format!("Stream(to: \"{name}/handle\", partitions: {})", 2 * service.replicas),
                Link::Pooled => {
                    let database = "Database(replication: Leader(failover: After(\"20s\")))";
                    self.components.insert(format!("{name}-data"), database.to_owned());
                    format!("Pool(to: \"{name}\", max: {}, timeout: \"2s\")", 4 + (2.0 * busy).ceil() as u32)
                }
            };
            self.components.insert(service.component(), settings);
        }
        for (workload, entry) in self.workloads.iter_mut().zip(&self.services[1..]) {
            workload.within_ms = 100.0 * (3.0 + 4.0 * entry.latency_ms / 100.0).round();
        }
    }

    pub(super) fn children(&self, index: usize) -> Vec<usize> {
        (1..self.services.len()).filter(|at| self.services[*at].parent == index).collect()
    }

    /// Returns the indices of this service and its ancestors in the call tree, excluding the gateway.
    pub(super) fn path(&self, index: usize) -> Vec<usize> {
        std::iter::successors(Some(index), |at| Some(self.services[*at].parent)).take_while(|at| *at != 0).collect()
    }

    /// Whether the service, or one below it, is reached through this kind of link.
    pub(super) fn reaches(&self, index: usize, link: Link) -> bool {
        self.services[index].link == link || self.children(index).into_iter().any(|child| self.reaches(child, link))
    }

    /// Returns the RON for the endpoint step with which the parent of service `index` calls it.
    pub(super) fn step(&self, index: usize) -> String {
        let service = &self.services[index];
        let call = format!("(to: \"{}/handle\", policies: [{}])", service.name, service.policies);
        match service.link {
            Link::Direct | Link::Payment => format!("Call{call}"),
            Link::Optional => format!("Fallback(of: [{call}], or_default: true)"),
            Link::Pooled if service.borrows_twice => {
                format!(
                    "Use(of: \"{0}\", steps: [Call{call}, Use(of: \"{0}\", steps: [Call{call}])])",
                    service.component()
                )
            }
            Link::Cached | Link::Pooled => format!("Use(of: \"{}\", steps: [Call{call}])", service.component()),
            Link::Queue | Link::Stream => format!("Use(of: \"{}\")", service.component()),
        }
    }

    /// The steps of a service's endpoint.
    pub(super) fn steps(&self, index: usize) -> Vec<String> {
        let service = &self.services[index];
        let mut steps = vec![format!("Work(LogNormal(mean: \"{}ms\", cv: 0.5))", service.work_ms)];
        let io = format!("Sleep(LogNormal(mean: \"{}ms\", cv: 0.3))", service.io_ms());
        match service.link {
            Link::Pooled => steps.extend([io, format!("Use(of: \"{}-data\", to: \"write\")", service.name)]),
            Link::Payment => steps.push(format!("Use(of: \"{}\", steps: [{io}])", service.component())),
            _ => {}
        }
        steps.extend(service.also_calls.iter().copied().chain(self.children(index)).map(|callee| self.step(callee)));
        steps
    }

    fn service(&self, index: usize) -> String {
        let service = &self.services[index];
        let fields =
            |of: &BTreeMap<_, _>| of.iter().map(|(key, value)| format!("{key}: {value}, ")).collect::<String>();
        let entry = |(at, workload): (usize, &Workload)| format!("\"{}\": [{}]", workload.name, self.step(at + 1));
        let mut endpoints = match index {
            0 => self.workloads.iter().enumerate().map(entry).collect(),
            _ => vec![format!("\"handle\": [{}]", self.steps(index).join(", "))],
        };
        endpoints.extend(service.extra_endpoints.iter().cloned());
        format!(
            "\"{}\": (replicas: {}, {}pod: ({}), probes: (readiness: (period: \"5s\")),\n            endpoints: {{ {} }})",
            service.name,
            service.replicas,
            fields(&service.fields),
            fields(&service.pod),
            endpoints.join(", ")
        )
    }

    /// The scenario file. Every workload has an SLO of 99%.
    pub(super) fn text(&self) -> String {
        let lines = |items: Vec<String>| items.iter().map(|item| format!("\n        {item},")).collect::<String>();
        let workload = |Workload { name, profile, has_timeout, .. }: &Workload| {
            let policies = if *has_timeout { "Timeout(\"20s\")" } else { "" };
            format!(
                "\"{name}\": (to: \"gateway/{name}\", rate: {profile}, keys: Uniform(keys: {KEYS}), policies: [{policies}])"
            )
        };
        let slo = |Workload { name, within_ms, .. }: &Workload| {
            format!("(slo: \"{name}\", good: \"99%\", within: \"{within_ms}ms\")")
        };
        let nodes = 3 + self.services.iter().map(|service| service.replicas).sum::<u32>() / 6;
        format!(
            "Scenario(\n    name: \"Generated {0}\",\n    seed: {0},\n    duration: \"6min\",\n    \
             regions: {{ \"eu\": (zones: 3) }},\n    \
             nodes: {{ \"general\": (count: {nodes}, cpu: \"8\", memory: \"32GiB\"), {DEDICATED_POOL} }},\n    \
             components: {{{1}\n    }},\n    services: {{{2}\n    }},\n    workloads: {{{3}\n    }},\n    \
             faults: [{4}\n    ],\n    releases: [{5}\n    ],\n    actions: [{6}\n    ],\n    expect: [{7}\n    ],\n)\n",
            self.seed,
            lines(self.components.iter().map(|(name, settings)| format!("\"{name}\": {settings}")).collect()),
            lines((0..self.services.len()).map(|index| self.service(index)).collect()),
            lines(self.workloads.iter().map(workload).collect()),
            lines(self.faults.clone()),
            lines(self.releases.clone()),
            lines(self.actions.clone()),
            lines(self.workloads.iter().map(slo).collect()),
        )
    }
}
