//! Names of the metrics that code looks up, so that a producer and its readers cannot disagree.
//!
//! The names are part of the output format and never change. `docs/reference/metrics.md` lists every metric.

// Requests of the run, a workload, a region or a service.

/// Requests received.
pub const REQUESTS: &str = "requests";
/// Requests that succeeded.
pub const OK: &str = "ok";
/// Requests that failed.
pub const FAILED: &str = "failed";
/// Requests still in flight at the end of the run.
pub const UNFINISHED: &str = "unfinished";
/// Attempts, including retries and hedges.
pub const ATTEMPTS: &str = "attempts";
/// Requests per second.
pub const RATE: &str = "rate";
/// The percentage of completed requests that succeeded.
pub const OK_SHARE: &str = "ok_share";
/// The percentage of requests that succeeded within the latency threshold.
pub const GOOD_SHARE: &str = "good_share";
/// Degraded responses, such as fallbacks.
pub const DEGRADED: &str = "degraded";
/// The percentage of responses that were degraded.
pub const DEGRADED_SHARE: &str = "degraded_share";
/// The percentage of a model's responses that were correct.
pub const ACCURACY: &str = "accuracy";
/// Mean latency of successful requests.
pub const LATENCY_MEAN: &str = "latency.mean";
/// Median latency of successful requests.
pub const LATENCY_P50: &str = "latency.p50";
/// p95 latency of successful requests.
pub const LATENCY_P95: &str = "latency.p95";
/// p99 latency of successful requests.
pub const LATENCY_P99: &str = "latency.p99";
/// p99.9 latency of successful requests.
pub const LATENCY_P999: &str = "latency.p999";
/// Median latency, with failed requests ranked slowest.
pub const LATENCY_ALL_P50: &str = "latency_all.p50";
/// p99 latency, with failed requests ranked slowest.
pub const LATENCY_ALL_P99: &str = "latency_all.p99";

// Services.

/// CPU utilisation.
pub const CPU: &str = "cpu";
/// Worker utilisation.
pub const UTILISATION: &str = "utilisation";
/// Mean queue length.
pub const WAITING: &str = "waiting";
/// Mean time spent in the queue.
pub const WAIT_MEAN: &str = "wait.mean";
/// Mean number of replicas.
pub const REPLICAS_MEAN: &str = "replicas.mean";
/// The most replicas that were ready at once.
pub const REPLICAS_READY_MAX: &str = "replicas.ready.max";
/// The highest desired replica count.
pub const REPLICAS_DESIRED_MAX: &str = "replicas.desired.max";
/// The desired replica count at the end of the run.
pub const REPLICAS_DESIRED_END: &str = "replicas.desired.end";
/// Replicas multiplied by hours.
pub const REPLICA_HOURS: &str = "replica_hours";
/// Scale-out events.
pub const SCALED_OUT: &str = "scaled.out";
/// Scale-in events.
pub const SCALED_IN: &str = "scaled.in";

// The cluster.

/// Mean number of nodes.
pub const NODES: &str = "nodes";
/// Mean number of ready nodes.
pub const NODES_READY: &str = "nodes.ready";
/// Node requests that the cloud provider refused.
pub const NODES_SOLD_OUT: &str = "nodes.sold_out";
/// Nodes multiplied by hours.
pub const NODE_HOURS: &str = "node_hours";
/// The price of the nodes.
pub const COST: &str = "cost";
/// The price of the nodes per million tokens.
pub const COST_PER_MILLION_TOKENS: &str = "cost_per_million_tokens";
/// CPU used, as a percentage of the nodes' capacity.
pub const CPU_USED: &str = "cpu.used";
/// CPU requested, as a percentage of the nodes' capacity.
pub const CPU_REQUESTED: &str = "cpu.requested";
/// Memory requested, as a percentage of the nodes' capacity.
pub const MEMORY_REQUESTED: &str = "memory.requested";
/// Mean number of running pods.
pub const PODS_RUNNING: &str = "pods.running";
/// Mean number of pending pods.
pub const PODS_PENDING: &str = "pods.pending";
/// Mean number of terminating pods.
pub const PODS_ENDING: &str = "pods.ending";
/// Commands that the control plane applied.
pub const COMMANDS: &str = "commands";
/// The longest time that a command waited for the control plane.
pub const DECISIONS_WAIT_MAX: &str = "decisions.wait.max";
/// Requests that the API server rejected.
pub const API_REFUSED: &str = "api.refused";
/// Total time without a leader.
pub const LEADERLESS: &str = "leaderless";
/// The longest time without a leader.
pub const LEADERLESS_MAX: &str = "leaderless.max";

// Components.

/// Acknowledged writes that were lost.
pub const LOST: &str = "lost";
/// Records that were destroyed.
pub const DESTROYED: &str = "destroyed";
/// Reads that missed an acknowledged write.
pub const STALE: &str = "stale";
/// Operations that a ledger applied.
pub const DONE: &str = "done";
/// Operations that a ledger applied more than once.
pub const DONE_AGAIN: &str = "done_again";
/// Stream records that were never processed.
pub const SKIPPED: &str = "skipped";
/// Stream records that were processed more than once.
pub const HANDLED_AGAIN: &str = "handled_again";
/// Messages that were dead-lettered.
pub const DEAD_LETTERS: &str = "dead_letters";
/// Messages that were dropped.
pub const DROPPED: &str = "dropped";

// Releases and pipelines.

/// Requests that a release harmed.
pub const HARMED: &str = "harmed";
/// Users that a release harmed.
pub const USERS_HARMED: &str = "users_harmed";
/// Whether a release was promoted.
pub const PROMOTED: &str = "promoted";
/// Whether a release was rolled back.
pub const ROLLED_BACK: &str = "rolled_back";
/// The duration of a rollout.
pub const TOOK: &str = "took";
/// Pipeline runs that started.
pub const PUSHES: &str = "pushes";
/// Deployments that a pipeline made.
pub const DEPLOYMENTS: &str = "deployments";
/// Time from push to production.
pub const LEAD_TIME: &str = "lead_time";
/// The percentage of deployments that failed.
pub const CHANGE_FAILURE_RATE: &str = "change_failure_rate";

// Faults and steady-state checks.

/// Injections of a fault.
pub const STRIKES: &str = "strikes";
/// Targets that a fault affected.
pub const VICTIMS: &str = "victims";
/// Injections that were detected.
pub const DETECTED: &str = "detected";
/// Mean time to detect a fault.
pub const DETECT_MEAN: &str = "detect.mean";
/// Mean time to recover from a fault.
pub const RECOVER_MEAN: &str = "recover.mean";
/// The percentage of good requests before a fault.
pub const GOOD_BEFORE: &str = "good.before";
/// The percentage of good requests during a fault.
pub const GOOD_DURING: &str = "good.during";
/// Violations of a steady-state check.
pub const BREAKS: &str = "breaks";
/// Time during which a steady-state check was violated.
pub const BROKEN: &str = "broken";

// Monitoring.

/// Times that an alert fired without an incident.
pub const RANG_FOR_NOTHING: &str = "rang_for_nothing";
/// The percentage of failed requests that have a trace.
pub const TRACED_OF_FAILED: &str = "traced_of_failed";
/// The percentage of log lines about failed calls that were lost.
pub const LOST_OF_FAILED: &str = "lost_of_failed";
