//! A span in the one form that all formats and semantic conventions are converted to.

/// A span. Its texts are in tables, so that it stays small.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Span {
    /// A hash of the trace ID.
    pub trace: u64,
    /// Its ID, which is unique in its trace and not 0.
    pub id: u64,
    /// The ID of its parent; 0 for a root.
    pub parent: u64,
    /// Its start, in nanoseconds since 1970.
    pub start: u64,
    /// Its end, which is not before its start.
    pub end: u64,
    /// The index of its [`Process`].
    pub process: u32,
    /// The index of its [`Operation`].
    pub operation: u32,
    /// Its first link, which for a consumer leads to the producer.
    pub link: Option<Link>,
    /// How it ended.
    pub status: Status,
    /// Whether its parent waits for it.
    pub relation: Relation,
    /// The Kafka partition of its message.
    pub partition: Option<u16>,
    /// The number of messages that it sends or processes; 1 unless it is a batch.
    pub messages: u16,
    /// Whether it is a server span, which with B3 propagation can have the ID of its client span.
    pub(super) is_server: bool,
}

/// A reference to a span, which can be in another trace.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Link {
    /// The hash of its trace ID, as in [`Span::trace`].
    pub trace: u64,
    /// Its ID.
    pub id: u64,
}

/// How a span ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Status {
    /// It succeeded, or got a client error such as HTTP 404 or gRPC `NOT_FOUND`.
    Ok,
    /// It failed with this HTTP status (429, 499 or 5xx), or with a gRPC status that corresponds to it.
    Response(u16),
    /// Its attributes, status message or exception show that it timed out.
    Timeout,
    /// It failed in any other way.
    Error,
}

/// The relation of a span to its parent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Relation {
    /// The parent may wait for it.
    ChildOf,
    /// The parent does not wait for it.
    FollowsFrom,
}

/// The process that reported a span. Unknown fields are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Process {
    /// `service.name`, unchanged.
    pub service: String,
    /// The other names of its workload, best first, such as `k8s.deployment.name` and `k8s.container.name`.
    pub other_names: Vec<String>,
    /// The identity of the replica: its pod, container or host.
    pub replica: String,
    /// The identity of the process within its service, such as `service.instance.id`, or host and PID.
    pub instance: String,
    /// `telemetry.sdk.language`, such as "python" or "nodejs".
    pub language: String,
}

/// What spans of one kind have in common. Unknown fields are empty.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub struct Operation {
    /// The span kind.
    pub kind: Kind,
    /// The span name, with `*` for identifiers.
    pub name: String,
    /// The instrumentation scope, or the `component` tag.
    pub scope: String,
    /// What the attributes say about the protocol.
    pub protocol: Protocol,
    /// The logical name of the callee: `service.peer.name`, `peer.service` or Zipkin's remote service.
    pub peer_service: String,
    /// The callee's host in lower case, from `server.address`, `net.peer.name`, the URL and the like.
    pub peer_host: String,
    /// The callee's port.
    pub peer_port: Option<u16>,
    /// Whether it is a health check, a scrape or the housekeeping of a library.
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
#[non_exhaustive]
pub enum Protocol {
    /// No attribute shows it.
    #[default]
    Unknown,
    /// An HTTP request.
    Http {
        /// In upper case.
        method: String,
        /// The template of `http.route`, or else of the path.
        route: String,
    },
    /// A remote procedure call.
    Rpc {
        /// Such as "shop.Stock/Reserve".
        method: String,
    },
    /// A use of a database or cache, or of its connection pool.
    Database {
        /// Such as "postgresql" or "redis".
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
        /// Such as "kafka", "rabbitmq" or "celery".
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
#[non_exhaustive]
pub enum DatabaseAction {
    /// A query or command that changes nothing, or an unknown one.
    Read,
    /// A query or command that changes data.
    Write,
    /// Waits for a connection, from a pool or a new one.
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
#[non_exhaustive]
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
