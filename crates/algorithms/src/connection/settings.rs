//! The settings of the two ends of a connection.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration};

use crate::ids::{ServiceId, WorkloadId};
use crate::support::validation::refuse;

/// The time after which Linux stops retransmitting a SYN, with the default `tcp_syn_retries` of 6 and no
/// `tcp_syn_linear_timeouts`.
const SYN_TIMEOUT: SimDuration = SimDuration::from_secs(127);
/// The minimum connect timeout of gRPC's connection backoff protocol.
const GRPC_CONNECT_TIMEOUT: SimDuration = SimDuration::from_secs(20);
/// The shortest interval that the settings allow for a recurring timer, such as `max_age`. It bounds the number of
/// simulation events.
const INTERVAL_MIN: SimDuration = SimDuration::from_millis(100);
const ROUND_TRIPS_MAX: u32 = 10;

/// The source of the calls that a [`ClientConnections`] applies to.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Caller {
    /// Each replica of this service is a client.
    Service(ServiceId),
    /// The clients of this workload.
    Workload(WorkloadId),
}

/// How each replica of a service treats the connections that it accepts.
///
/// Limitations: a server releases the connections of a client on a lost node at once, whereas a real one keeps them
/// until a timeout. A paused server still closes idle and old connections on time, and pools and persistent clients
/// notice that even behind a partition.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ServerConnections {
    /// Time without requests after which the server closes a connection. An HTTP/1.1 request is reset if it is sent
    /// before the client has learnt of the close. That race lasts one mean round trip. In a real system, delays such as
    /// a busy event loop make it longer. Default: none. Upstream: Node.js `keepAliveTimeout` (5s), gRPC
    /// `MAX_CONNECTION_IDLE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_timeout: Option<SimDuration>,
    /// Maximum concurrent requests per HTTP/2 or gRPC connection. Default: unlimited. Upstream: HTTP/2
    /// `SETTINGS_MAX_CONCURRENT_STREAMS`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_streams: Option<u32>,
    /// Age at which a connection stops taking new requests, with a jitter of ±10%. Its client then reconnects, and the
    /// new connection is load-balanced again. Default: none. Upstream: gRPC `MAX_CONNECTION_AGE` (gRFC A9).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age: Option<SimDuration>,
    /// Time after `max_age` at which requests that are still in flight are reset. Default: none, so they complete.
    /// Upstream: gRPC `MAX_CONNECTION_AGE_GRACE`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_age_grace: Option<SimDuration>,
    /// Maximum number of connections per replica, counting both client and upstream connections. At the limit, the
    /// replica closes an idle HTTP/1.1 client connection. If there is none, it refuses new clients, and calls that need
    /// a new upstream connection fail with status 500. Probes and the replica's own pools do not count. Closing an idle
    /// connection never resets a request. nginx starts to close them earlier, when a sixteenth of its connections is
    /// left. Default: unlimited. Upstream: nginx `worker_connections` times `worker_processes`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub worker_connections: Option<u32>,
}

impl ServerConnections {
    /// Whether all settings have their default values.
    pub fn is_default(&self) -> bool {
        *self == ServerConnections::default()
    }

    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.idle_timeout == Some(SimDuration::ZERO), "idle_timeout", "must be longer than 0s");
        refuse!(self.max_streams == Some(0), "max_streams", "must be at least 1");
        refuse!(self.max_age.is_some_and(|age| age < INTERVAL_MIN), "max_age", "must be at least {INTERVAL_MIN}");
        refuse!(self.max_age.is_none() && self.max_age_grace.is_some(), "max_age_grace", "requires `max_age`");
        refuse!(self.worker_connections == Some(0), "worker_connections", "must be at least 1");
        Ok(())
    }
}

/// The protocol of a client's connections.
///
/// Limitations: gRPC's `pick_first` waits for the connect timeout before it tries the next address; with Happy
/// Eyeballs, a real client waits 250ms. Each attempt to reconnect is started by a call, so a client with rare calls can
/// recover earlier than a real one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum HttpProtocol {
    /// HTTP/1.1 with keep-alive: one request at a time per connection. A client that gives up closes the connection.
    #[default]
    Http1,
    /// HTTP/2 as in Envoy: requests share a connection. When it reaches the server's `max_streams`, the client opens
    /// another.
    Http2,
    /// gRPC: requests share a connection, and queue when it reaches the server's `max_streams`. If the server refuses a
    /// request because it is shutting down, the request is resent once. After a connection fails, calls fail at once
    /// until the client has reconnected. The client tries to reconnect with a backoff of 1s to 2min.
    Grpc,
}

/// Whether load balancing selects a replica once per connection or for each request.
///
/// Limitations: with L4, the service's `balancer`, `health` and `outliers` also see the requests on open connections,
/// which a real L4 balancer does not. They still affect only new connections. L4 cannot be combined with
/// `proxy.maxconn`, `proxy.hold`, or a database with several shards or read replicas.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BalancingLayer {
    /// Once per connection, as with kube-proxy, HAProxy in TCP mode or gRPC's `pick_first`.
    #[default]
    L4,
    /// For each request, as with nginx, Envoy or gRPC's `round_robin`. The client has connections to each replica.
    L7,
}

/// How a client learns the addresses of a service's replicas.
///
/// Limitations: a client that resolves addresses itself bypasses the service's load balancer, including its `outliers`,
/// its `routing` and a canary's traffic weight. `gameday check` warns about that. If a lookup fails, the client keeps
/// its addresses, which Java does not. The address of a deleted pod is never reused, and always times out. With L7 and
/// `Watch`, every call needs a DNS lookup.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum NameResolution {
    /// The client does not resolve replica addresses. The service's `balancer` selects among the current endpoints, as
    /// with a ClusterIP Service or a service mesh.
    #[default]
    Watch,
    /// The client resolves the name once, when its process starts. Upstream: an nginx `upstream` without `resolve`.
    AtStart,
    /// The client caches the addresses for this long. Upstream: nginx `resolver valid=`, Java
    /// `networkaddress.cache.ttl`.
    Every(SimDuration),
    /// The client resolves the name again after a connection has closed or failed; with gRPC, at most every 30s.
    /// Upstream: gRPC's DNS resolver.
    OnReconnect,
}

/// Which idle HTTP/1.1 connection a client reuses.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ReuseOrder {
    /// The most recently used connection, as in nginx, Go and Node.js.
    #[default]
    Lifo,
    /// The least recently used connection.
    Fifo,
}

/// HTTP/2 keepalive pings, by which a client detects a dead connection while it has requests in flight.
///
/// Limitations: a gRPC server accepts pings at any rate. A real one closes the connection if they exceed its keepalive
/// policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct KeepalivePing {
    /// Time without a response after which the client sends a ping. Default: 10s. Upstream: gRPC `KEEPALIVE_TIME`.
    pub interval: SimDuration,
    /// Time after which an unacknowledged ping or request closes the connection. Default: 20s. Upstream: gRPC
    /// `KEEPALIVE_TIMEOUT`, which also sets `TCP_USER_TIMEOUT`.
    pub timeout: SimDuration,
}

impl Default for KeepalivePing {
    fn default() -> KeepalivePing {
        KeepalivePing { interval: SimDuration::from_secs(10), timeout: SimDuration::from_secs(20) }
    }
}

/// The connections that a client keeps to a service. Each calling replica or workload client has its own.
///
/// Limitations: the CPU cost of TLS, HTTP/2 flow control, head-of-line blocking, the accept queue and port exhaustion
/// are not modelled. A replica has one set of connections per service, whereas nginx and Envoy have one per worker. No
/// client resends a reset HTTP/1.1 request by itself, as nginx and Go do for idempotent methods: add a `Retry` policy.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ClientConnections {
    /// Protocol: Http1, Http2 or Grpc. Default: Http1.
    pub protocol: HttpProtocol,
    /// Whether a replica is selected per connection (L4) or per request (L7). Default: L4.
    pub balancing: BalancingLayer,
    /// How the client discovers replicas. With any value but Watch, the client resolves a headless Service and bypasses
    /// the service's `balancer`. L4 then connects to one address until that address fails, and L7 uses all addresses in
    /// turn. If the service has `health`, an Http1 client with L7 acts as nginx does: it applies the service's
    /// `balancer` and `health` to the addresses that it has. The client uses the replicas in its own region if there
    /// are any. A connection to a deleted pod times out. Default: Watch.
    pub resolve: NameResolution,
    /// For workloads only: the number of client processes in each region. Each request comes from a random one.
    /// Default: one per user of a closed workload. An open workload must set it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub clients: Option<u32>,
    /// Time without requests after which the client closes a connection. Default: none. Upstream: nginx upstream
    /// `keepalive_timeout` (60s), Go `IdleConnTimeout` (90s).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub idle_timeout: Option<SimDuration>,
    /// Maximum idle HTTP/1.1 connections to all replicas together. Beyond it, the least recently used is closed. With 0,
    /// each request opens a connection. Default: unlimited. Upstream: nginx upstream `keepalive`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keepalive: Option<u32>,
    /// Which idle HTTP/1.1 connection is reused. Default: Lifo.
    pub reuse: ReuseOrder,
    /// Number of HTTP/2 or gRPC connections that requests use in turn, as with a pool of gRPC channels. Calls avoid a
    /// connection that has failed, whereas a simple pool of channels keeps using it. Default: 1.
    pub min_connections: u32,
    /// Maximum connections to the service, or to each replica with L7. When all are busy, requests queue in the client.
    /// Default: `min_connections` for Grpc, otherwise unlimited. Upstream: Go `MaxConnsPerHost`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_connections: Option<u32>,
    /// Number of requests after which a connection is replaced. Default: unlimited. Upstream: nginx upstream
    /// `keepalive_requests`, Envoy `max_requests_per_connection`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub max_requests: Option<u32>,
    /// Time limit for opening a connection. It does not limit requests on an open connection: use a `Timeout` policy
    /// for that. After a failed attempt, gRPC raises the limit to the backoff delay if that is longer. Default: 20s for
    /// Grpc, otherwise Linux's limit of 127s. Upstream: nginx `proxy_connect_timeout`, gRPC `MIN_CONNECT_TIMEOUT`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub connect_timeout: Option<SimDuration>,
    /// Network round trips to open a connection: 1 for TCP, 2 with TLS 1.3, and 3 with TLS 1.2. Default: 1.
    pub round_trips: u32,
    /// Time to open a connection in addition to the round trips. It uses no CPU. Default: 0s.
    pub connect_time: SimDuration,
    /// Keepalive pings of an HTTP/2 or gRPC connection. Default: none, so a connection to a lost node stays in use until
    /// TCP gives up after about 15min.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ping: Option<KeepalivePing>,
}

impl Default for ClientConnections {
    fn default() -> ClientConnections {
        ClientConnections {
            protocol: HttpProtocol::Http1,
            balancing: BalancingLayer::L4,
            resolve: NameResolution::Watch,
            clients: None,
            idle_timeout: None,
            keepalive: None,
            reuse: ReuseOrder::Lifo,
            min_connections: 1,
            max_connections: None,
            max_requests: None,
            connect_timeout: None,
            round_trips: 1,
            connect_time: SimDuration::ZERO,
            ping: None,
        }
    }
}

impl ClientConnections {
    /// Returns settings that instantly open a new connection for each request. They apply when a caller has no
    /// connection settings but its connections must still be counted.
    pub fn per_request() -> ClientConnections {
        let balancing = BalancingLayer::L7;
        let keepalive = Some(0);
        ClientConnections { balancing, keepalive, clients: Some(1), round_trips: 0, ..ClientConnections::default() }
    }

    /// Whether requests share a connection.
    pub fn is_multiplexed(&self) -> bool {
        self.protocol != HttpProtocol::Http1
    }

    /// Whether the service's balancer selects a replica for every request.
    pub fn is_balanced_per_request(&self) -> bool {
        self.balancing == BalancingLayer::L7 && self.resolve == NameResolution::Watch
    }

    /// Whether the client applies a service's balancer to the addresses that it has resolved, provided that the service
    /// has passive health checks.
    pub fn can_use_balancer(&self) -> bool {
        self.balancing == BalancingLayer::L7 && !self.is_multiplexed()
    }

    /// The connect timeout, with its default resolved.
    pub fn effective_connect_timeout(&self) -> SimDuration {
        let default = if self.protocol == HttpProtocol::Grpc { GRPC_CONNECT_TIMEOUT } else { SYN_TIMEOUT };
        self.connect_timeout.unwrap_or(default)
    }

    /// The connection limit, with its default resolved.
    pub fn effective_max_connections(&self) -> Option<u32> {
        self.max_connections.or((self.protocol == HttpProtocol::Grpc).then_some(self.min_connections))
    }

    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        let zero = Some(SimDuration::ZERO);
        refuse!(self.resolve == NameResolution::Every(SimDuration::ZERO), "resolve", "must be longer than 0s");
        refuse!(self.clients == Some(0), "clients", "must be at least 1");
        refuse!(self.idle_timeout == zero, "idle_timeout", "must be longer than 0s");
        refuse!(self.min_connections == 0, "min_connections", "must be at least 1");
        refuse!(
            self.max_connections.is_some_and(|most| most < self.min_connections),
            "max_connections",
            "must be at least `min_connections` ({})",
            self.min_connections
        );
        refuse!(self.max_requests == Some(0), "max_requests", "must be at least 1");
        let timeout = self.effective_connect_timeout();
        refuse!(timeout > SYN_TIMEOUT, "connect_timeout", "must be at most {SYN_TIMEOUT}, when Linux gives up");
        refuse!(timeout <= self.connect_time, "connect_timeout", "must be longer than `connect_time`");
        refuse!(self.round_trips > ROUND_TRIPS_MAX, "round_trips", "must be at most {ROUND_TRIPS_MAX}");
        if let Some(ping) = self.ping {
            refuse!(ping.interval < INTERVAL_MIN, "ping.interval", "must be at least {INTERVAL_MIN}");
            refuse!(ping.timeout == SimDuration::ZERO, "ping.timeout", "must be longer than 0s");
        }
        self.validate_for_protocol()
    }

    /// Rejects settings that could have no effect.
    fn validate_for_protocol(&self) -> Result<(), SettingsError> {
        if self.is_multiplexed() {
            refuse!(self.keepalive.is_some(), "keepalive", "applies only to `protocol: Http1`");
            refuse!(self.reuse != ReuseOrder::Lifo, "reuse", "applies only to `protocol: Http1`");
            return Ok(());
        }
        refuse!(self.min_connections > 1, "min_connections", "requires `protocol: Http2` or `Grpc`");
        refuse!(self.ping.is_some(), "ping", "requires `protocol: Http2` or `Grpc`");
        refuse!(
            self.keepalive == Some(0) && self.idle_timeout.is_some(),
            "idle_timeout",
            "has no effect with `keepalive: 0`, which keeps no idle connections"
        );
        Ok(())
    }
}
