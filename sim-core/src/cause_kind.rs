//! The kinds of link in a causal chain. docs/reference/causes.md says what they mean.

use std::fmt;

use serde::Serialize;

macro_rules! cause_kinds {
    ($($variant:ident = $label:literal,)+) => {
        /// What a [`Cause`](crate::root_cause::Cause) is.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
        pub enum CauseKind {
            $(#[serde(rename = $label)] $variant,)+
        }

        impl CauseKind {
            /// The name in the result files, such as "open breaker".
            pub const fn label(self) -> &'static str {
                match self {
                    $(CauseKind::$variant => $label,)+
                }
            }
        }
    };
}

cause_kinds! {
    // The first cause of a request
    ConnectionLimit = "connection limit",
    SlowServer = "slow server",
    PausedServer = "paused server",
    LostNode = "lost node",
    ConnectionRefused = "connection refused",
    ConnectionReset = "connection reset",
    NoBackend = "no backend",
    Error = "error",
    Wait = "wait",
    Rejected = "rejected",
    Network = "network",
    Distance = "distance",
    NameNotResolved = "name not resolved",
    ExpiredCertificate = "expired certificate",
    OpenBreaker = "open breaker",
    Throttled = "throttled",
    ExpiredLimit = "expired limit",
    LongWork = "long work",
    Overload = "overload",

    // Extra or uneven load
    Traffic = "traffic",
    Reconnects = "reconnects",
    Retries = "retries",
    Hedges = "hedges",
    MoreCalls = "more calls",
    ShadowTraffic = "shadow traffic",
    ColdCache = "cold cache",
    Expiry = "expiry",
    SmallCache = "small cache",
    CacheMisses = "cache misses",
    Backlog = "backlog",
    UnevenLoad = "uneven load",
    HotKey = "hot key",
    PinnedConnections = "pinned connections",
    SameZoneRouting = "same-zone routing",
    MoreTraffic = "more traffic",
    FailedLookups = "failed lookups",
    HiddenBacklog = "hidden backlog",

    // Slowness and limits
    Slower = "slower",
    ExpensiveEndpoint = "expensive endpoint",
    WarmUp = "warm-up",
    CpuLimit = "cpu limit",
    NodeCpu = "node cpu",
    NoisyNeighbour = "noisy neighbour",
    Unschedulable = "unschedulable",
    PoolSize = "pool size",
    Deadlock = "deadlock",
    KvCache = "kv cache",
    ReplicationLag = "replication lag",
    Fallback = "fallback",
    ColdStart = "cold start",
    LockQueue = "lock queue",
    SaturatedDisk = "saturated disk",
    NodeOutOfMemory = "node out of memory",

    // Replicas that do not serve
    NoPrimary = "no primary",
    NoMajority = "no majority",
    NoSynchronousFollower = "no synchronous follower",
    IsolatedPrimary = "isolated primary",
    TwoPrimaries = "two primaries",
    UnansweredPings = "unanswered pings",
    Switchover = "switchover",
    OfflinePartition = "offline partition",
    TooFewInSyncReplicas = "too few in-sync replicas",
    SlowFollower = "slow follower",
    FullBuffer = "full buffer",
    FailoverLagLimit = "failover lag limit",
    Ejection = "ejection",
    ReadinessProbe = "readiness probe",
    LivenessProbe = "liveness probe",
    StartupProbe = "startup probe",
    OutOfMemory = "out of memory",
    MissingDependency = "missing dependency",
    Crash = "crash",
    Killed = "killed",
    Drained = "drained",
    NodeLost = "node lost",
    NodePressure = "node pressure",
    Reclaimed = "reclaimed",
    Preempted = "preempted",
    Preemption = "preemption",
    ReplicasReset = "replicas reset",
    ScaleIn = "scale-in",
    Rollout = "rollout",
    NoLeader = "no leader",
    NoController = "no controller",
    SilentBootstrapBroker = "silent bootstrap broker",
    FormerPrimary = "former primary",
    TerminatedReplica = "terminated replica",
    UnavailableReplica = "unavailable replica",

    // Connections
    KeepAliveRace = "keep-alive race",
    ConnectionAge = "connection age",
    StreamLimit = "stream limit",
    ClientConnectionLimit = "client connection limit",
    WorkerConnections = "worker connections",
    StaleAddresses = "stale addresses",
    ConnectTimeout = "connect timeout",
    DeadConnection = "dead connection",

    // Containers and StatefulSets
    SidecarCpuLimit = "sidecar cpu limit",
    SidecarNodeCpu = "sidecar node cpu",
    SidecarSaturated = "sidecar saturated",
    SidecarStartupRace = "sidecar startup race",
    SidecarShutdownRace = "sidecar shutdown race",
    WaitingForContainer = "waiting for container",
    MissingRequest = "missing request",
    SidecarRequest = "sidecar request",
    Quota = "quota",
    PodNotReplaced = "pod not replaced",
    VolumeNotDetached = "volume not detached",
    VolumeAttachment = "volume attachment",
    VolumeLocation = "volume location",
    PodOrder = "pod order",
    PausedMember = "paused member",
    IsolatedMember = "isolated member",
    DeadMember = "dead member",
    SnapshotLoop = "snapshot loop",

    // Decisions of controllers
    AutoscalerMaximum = "autoscaler maximum",
    AutoscalerStepLimit = "autoscaler step limit",
    AutoscalerCooldown = "autoscaler cooldown",
    AutoscalerTarget = "autoscaler target",
    AutoscalerSchedule = "autoscaler schedule",
    AutoscalerPeriod = "autoscaler period",
    MetricsDelay = "metrics delay",
    AutoscalerFlapping = "autoscaler flapping",
    MissingMetric = "missing metric",
    PodStartup = "pod startup",
    NodeProvisioning = "node provisioning",
    NodePoolMaximum = "node pool maximum",
    NodesSoldOut = "nodes sold out",
    ElectionTimeout = "election timeout",
    NeedlessElection = "needless election",
    FailedElections = "failed elections",
    HigherTerm = "higher term",
    NoQuorum = "no quorum",
    AnalysisPassed = "analysis passed",
    AnalysisFailed = "analysis failed",
    CanaryWithoutTraffic = "canary without traffic",
    InconclusiveAnalysis = "inconclusive analysis",

    // Blocked drains and rollouts
    DisruptionBudget = "disruption budget",
    NoProgress = "no progress",
    GitOpsSuspended = "gitops suspended",
    GitOpsLoop = "gitops loop",
    ControlPlane = "control plane",
    CrashLoop = "crash loop",
    FailingProbe = "failing probe",
    SlowStart = "slow start",

    // Lost or stale data
    UncleanElection = "unclean election",
    LostReplicas = "lost replicas",
    Failover = "failover",
    Restore = "restore",
    Flush = "flush",
    WriteBehind = "write-behind",
    RestartWithoutPersistence = "restart without persistence",
    WriteConflict = "write conflict",
    ReplicaLag = "replica lag",
    LostData = "lost data",
    AbandonedCopy = "abandoned copy",
    RepeatedOperation = "repeated operation",

    // Delivery of messages
    VisibilityTimeout = "visibility timeout",
    ConsumerTimeout = "consumer timeout",
    TerminatedConsumer = "terminated consumer",
    FailedDelivery = "failed delivery",
    LostConnection = "lost connection",
    Rebalance = "rebalance",
    UnreachableBroker = "unreachable broker",
    NoConsumer = "no consumer",
    SingleConsumer = "single consumer",
    Prefetch = "prefetch",
    MessageGroups = "message groups",
    Partitions = "partitions",
    HotPartition = "hot partition",
    SlowConsumer = "slow consumer",
    ExpelledConsumer = "expelled consumer",
    PollInterval = "poll interval",
    Unsent = "unsent",
    DeliveryLimit = "delivery limit",
    MessageTtl = "message TTL",
    QueueLength = "queue length",
    AtMostOnce = "at most once",

    // A failed check without an incident
    Measurement = "measurement",
}

impl fmt::Display for CauseKind {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.label())
    }
}
