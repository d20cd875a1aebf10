//! A span in the one form that all formats and semantic conventions are converted to.

/// A span of a distributed trace. Its strings are stored in shared process and operation tables, to keep it small.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Span {
    /// A hash of the trace ID.
    pub trace: u64,
    /// The span's ID, which is unique in its trace and not 0.
    pub id: u64,
    /// The ID of the parent span; 0 for a root span.
    pub parent: u64,
    /// The span's start time, in nanoseconds since 1970.
    pub start: u64,
    /// The span's end time, in nanoseconds since 1970. It is never before `start`.
    pub end: u64,
    /// The index of the [`Process`] that reported the span.
    pub process: u32,
    /// The index of the span's [`Operation`].
    pub operation: u32,
    /// The span's first link. On a consumer span, it points to the producer span.
    pub link: Option<Link>,
    /// How the span ended.
    pub status: Status,
    /// Whether the parent span waits for this span.
    pub relation: Relation,
    /// The Kafka partition of the span's message.
    pub partition: Option<u16>,
    /// The number of messages that the span sends or processes; 1 unless it handles a batch.
    pub messages: u16,
    /// Whether this is a server span. With B3 propagation, a server span can have the same ID as its client span.
    pub(super) is_server: bool,
}

/// A reference to a span, which can be in another trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Link {
    /// The hash of the linked span's trace ID, as in [`Span::trace`].
    pub trace: u64,
    /// The ID of the linked span.
    pub id: u64,
}

/// How a span ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Status {
    /// The span succeeded, or got a client error such as HTTP 404 or gRPC `NOT_FOUND`.
    Ok,
    /// The span failed with this HTTP status (429, 499 or 5xx), or with the equivalent gRPC status.
    Response(u16),
    /// The span timed out, according to its attributes, status message or exception.
    Timeout,
    /// The span failed with neither an error status code nor a timeout.
    Error,
}

/// The relation of a span to its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    /// The parent span may wait for this span to end.
    ChildOf,
    /// The parent span does not wait for this span.
    FollowsFrom,
}

/// The process that reported a span. Unknown fields are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Process {
    /// `service.name`, unchanged.
    pub service: String,
    /// Alternative names for the service, in order of preference, such as `k8s.deployment.name` and
    /// `k8s.container.name`.
    pub other_names: Vec<String>,
    /// The identity of the replica: its pod, container or host.
    pub replica: String,
    /// The identity of the process within its service, such as `service.instance.id`, or host and PID.
    pub instance: String,
    /// `telemetry.sdk.language`, such as "python" or "nodejs".
    pub language: String,
}

/// The name, protocol and callee that all spans of the same operation share. Unknown fields are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Operation {
    /// The span kind.
    pub kind: Kind,
    /// The span name, with `*` for identifiers.
    pub name: String,
    /// The instrumentation scope, or the `component` tag.
    pub scope: String,
    /// The protocol and its details, as derived from the span attributes.
    pub protocol: Protocol,
    /// The logical name of the callee: `service.peer.name`, `peer.service` or Zipkin's remote service.
    pub peer_service: String,
    /// The callee's host in lower case, from `server.address`, `net.peer.name`, the URL and the like.
    pub peer_host: String,
    /// The callee's port.
    pub peer_port: Option<u16>,
    /// Whether the operation is a health check, a scrape or a library's internal housekeeping.
    pub is_monitoring: bool,
}

/// The span kind of OpenTelemetry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Kind {
    /// Work within a process, or a span of unspecified kind.
    #[default]
    Internal,
    /// Handles a request.
    Server,
    /// Sends a request and waits for the response.
    Client,
    /// Sends a message.
    Producer,
    /// Receives or processes a message.
    Consumer,
}

/// The protocol of an operation.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protocol {
    /// No span attribute identifies the protocol.
    #[default]
    Unknown,
    /// An HTTP request.
    Http {
        /// The HTTP method, in upper case.
        method: String,
        /// The route template, taken from `http.route` or else derived from the URL path.
        route: String,
    },
    /// A remote procedure call.
    Rpc {
        /// The RPC service and method, such as "shop.Stock/Reserve".
        method: String,
    },
    /// A use of a database or cache, or of its connection pool.
    Database {
        /// The database or cache product, such as "postgresql" or "redis".
        system: String,
        /// Whether the system is a cache.
        store: StoreKind,
        /// The command in upper case, such as "SELECT" or "GET".
        verb: String,
        /// What the command does.
        action: DatabaseAction,
        /// A hash of the statement without its literals; 0 if there is none.
        statement: u64,
    },
    /// A use of a message broker or task queue.
    Messaging {
        /// The broker or task queue product, such as "kafka", "rabbitmq" or "celery".
        system: String,
        /// The queue or topic.
        destination: String,
        /// What the span does with the messages.
        action: MessageAction,
    },
}

/// The kind of a data store.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum StoreKind {
    /// Any store that is not a cache.
    Database,
    /// Redis, Valkey, Memcached and the like.
    Cache,
}

/// What a database span does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum DatabaseAction {
    /// A query or command that changes nothing, or an unknown one.
    Read,
    /// A query or command that changes data.
    Write,
    /// Waits to get a connection, either by taking one from a pool or by opening a new one.
    Checkout,
    /// Starts a transaction.
    Begin,
    /// Commits a transaction or rolls it back.
    End,
    /// Resets a connection as it returns to its pool.
    Release,
}

/// What a messaging span does.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum MessageAction {
    /// Creates or sends messages.
    Send,
    /// Polls for messages, which includes idle time.
    Receive,
    /// Processes messages.
    Process,
    /// Acknowledges or rejects messages.
    Settle,
}
