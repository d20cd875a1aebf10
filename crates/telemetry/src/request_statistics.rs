//! The request statistics that are extracted from both access logs and metrics.

/// The requests of one route at one service within a time window, each counted once.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct RequestStats {
    /// The service that handled the requests; `None` if the source does not say, as in a plain nginx log.
    pub service: Option<ServiceName>,
    /// The HTTP method in upper case; empty if it is unknown.
    pub method: String,
    /// The route as [`route::template`](crate::route::template) writes it, or an RPC method; empty for all routes.
    pub route: String,
    /// Where the requests were measured.
    pub vantage: Vantage,
    /// The arrivals in order of time. Empty if the source has no rate, such as a single scrape or only quantiles.
    pub arrivals: Vec<Interval>,
    /// The number of requests; 0 if it is unknown.
    pub total: f64,
    /// The number of failed requests, or `None` if the source does not show failures. Statuses in the 4xx range do not
    /// count as failures, except for 429 and 499.
    pub failed: Option<f64>,
    /// The most frequent HTTP status of the failed requests.
    pub failure_status: Option<u16>,
    /// The latency of the successful requests, or of all if the source does not tell them apart.
    pub latency: Option<Latency>,
    /// The latency of the failed requests, if the source has it.
    pub failure_latency: Option<Latency>,
    /// Whether these statistics count the requests that a proxy received, over all its backends. The services behind
    /// the proxy may count the same requests too.
    pub is_frontend: bool,
    /// Whether the request counter often decreases without a restart, as when several processes answer one scrape
    /// target.
    pub is_erratic: bool,
    /// The file and the field or metric that were counted, such as "http_requests_total in prometheus.json".
    pub source: String,
}

/// The name of a service in the telemetry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ServiceName {
    /// The [`Resolver`](crate::Resolver) returned this service.
    Known(String),
    /// The name matches no service in the scenario. It is the most likely name in the telemetry, without ports,
    /// namespaces and proxy prefixes.
    Unknown(String),
}

/// Where requests were measured.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Vantage {
    /// Measured in a proxy or a client, so the latency includes the time in the service's queue.
    #[default]
    Caller,
    /// Measured in the service itself, after a worker has taken the request.
    Server,
}

/// The requests that arrived in one period.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Interval {
    /// The start of the interval, in seconds since 1970.
    pub start: f64,
    /// The length of the interval in seconds.
    pub length: f64,
    /// The number of requests.
    pub count: f64,
}

/// A latency distribution.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Latency {
    /// At most 2,000 equally likely values in seconds, in ascending order.
    pub samples: Vec<f64>,
    /// The number of measurements from which the samples were derived; 0 if it is unknown.
    pub count: f64,
    /// The mean in seconds. It can be exact even if the samples are interpolated.
    pub mean: f64,
    /// The ranges in which the p50, p95 and p99 lie, in seconds, given the histogram's buckets or the log's resolution.
    /// `None` if the source does not bound that quantile.
    pub quantile_bounds: [Option<(f64, f64)>; 3],
    /// The file, the field or metric, and the unit, such as "$request_time (s) in access.log".
    pub source: String,
}
