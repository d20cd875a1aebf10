//! Names of the metrics that code looks up, so that a producer and its readers cannot disagree.
//!
//! The names are part of the output format and never change. `docs/reference/metrics.md` lists every metric.

/// The latency that the `latency_all` metrics assign to a failed request, in milliseconds. It is one hour, whatever the
/// length of the run, and is never shown as a measurement.
pub const FAILURE_MS: f64 = 3_600_000.0;

// Request metrics, which exist for the whole run and for each workload, region and service.

/// Requests started. Retries and hedges are not counted separately.
pub const REQUESTS: &str = "requests";
/// Requests that succeeded, including degraded responses, client errors (`Invalid`) and wrong predictions.
pub const OK: &str = "ok";
/// Requests that failed.
pub const FAILED: &str = "failed";
/// Requests still in flight at the end of the run.
pub const UNFINISHED: &str = "unfinished";
/// Requests that blocked users did not send, or messages that a stalled consumer did not take. Shares count them as bad.
pub const UNSENT: &str = "unsent";
/// Attempts sent to a service, including retries and hedges. Only services have this metric.
pub const ATTEMPTS: &str = "attempts";
/// Requests started per second (offered load).
pub const RATE: &str = "rate";
/// The percentage of requests that succeeded. An unfinished request counts as failed once it has waited longer than the
/// slowest successful request took.
pub const OK_SHARE: &str = "ok_share";
/// The percentage of requests that failed or are hanging, which is 100 minus `ok_share`.
pub const ERROR_RATE: &str = "error_rate";
/// An alias of [`OK_SHARE`].
pub const AVAILABILITY: &str = "availability";
/// The percentage of requests that succeeded within the latency threshold. Services do not have this metric.
pub const GOOD_SHARE: &str = "good_share";
/// Degraded responses, such as fallbacks.
pub const DEGRADED: &str = "degraded";
/// The percentage of completed requests, including failures, that got a degraded response.
pub const DEGRADED_SHARE: &str = "degraded_share";
/// The percentage of successful responses that were not wrong predictions. Client errors are not counted.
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
/// Median latency of all requests. Failed and overdue requests count as one hour, or as the highest successful latency
/// if that is longer.
pub const LATENCY_ALL_P50: &str = "latency_all.p50";
/// p99 latency of all requests. Failed and overdue requests count as one hour, or as the highest successful latency if
/// that is longer.
pub const LATENCY_ALL_P99: &str = "latency_all.p99";

// Service metrics.

/// CPU in use, as a percentage of the cores of the running replicas.
pub const CPU: &str = "cpu";
/// Busy workers, as a percentage of the workers of the running replicas.
pub const UTILISATION: &str = "utilisation";
/// Mean number of queued requests, summed over all replicas.
pub const WAITING: &str = "waiting";
/// Mean time spent in the queue.
pub const WAIT_MEAN: &str = "wait.mean";
/// Mean number of running replicas.
pub const REPLICAS_MEAN: &str = "replicas.mean";
/// The highest sampled number of ready replicas.
pub const REPLICAS_READY_MAX: &str = "replicas.ready.max";
/// The highest sampled desired replica count.
pub const REPLICAS_DESIRED_MAX: &str = "replicas.desired.max";
/// The desired replica count at the end of the run.
pub const REPLICAS_DESIRED_END: &str = "replicas.desired.end";
/// The mean number of running replicas, multiplied by the run's duration in hours. The warm-up is excluded.
pub const REPLICA_HOURS: &str = "replica_hours";
/// The percentage of the resilience scorecard's applicable tests that passed.
pub const RESILIENCE_SCORE: &str = "resilience_score";
/// Scale-out events.
pub const SCALED_OUT: &str = "scaled.out";
/// Scale-in events.
pub const SCALED_IN: &str = "scaled.in";

// Cluster metrics.

/// Mean number of nodes.
pub const NODES: &str = "nodes";
/// Mean number of ready nodes.
pub const NODES_READY: &str = "nodes.ready";
/// Nodes that the cloud provider could not supply because the pool's `capacity` was exhausted.
pub const NODES_SOLD_OUT: &str = "nodes.sold_out";
/// Node-hours over the whole run, including the warm-up.
pub const NODE_HOURS: &str = "node_hours";
/// The cost of the nodes over the whole run, including the warm-up.
pub const COST: &str = "cost";
/// The cost of the whole period of an estimate of availability, in the unit of `cost`.
pub const PERIOD_COST: &str = "period_cost";
/// The cost of the nodes after the warm-up, per million output tokens.
pub const COST_PER_MILLION_TOKENS: &str = "cost_per_million_tokens";
/// CPU used, as a percentage of the nodes' allocatable capacity.
pub const CPU_USED: &str = "cpu.used";
/// CPU requested, as a percentage of the nodes' allocatable capacity.
pub const CPU_REQUESTED: &str = "cpu.requested";
/// Memory requested, as a percentage of the nodes' allocatable capacity.
pub const MEMORY_REQUESTED: &str = "memory.requested";
/// Mean number of running pods.
pub const PODS_RUNNING: &str = "pods.running";
/// Mean number of pending pods.
pub const PODS_PENDING: &str = "pods.pending";
/// Mean number of terminating pods.
pub const PODS_ENDING: &str = "pods.ending";
/// Commands that controllers submitted to the control plane.
pub const COMMANDS: &str = "commands";
/// The longest time that a command waited for the control plane.
pub const DECISIONS_WAIT_MAX: &str = "decisions.wait.max";
/// Requests that the API server rejected.
pub const API_REFUSED: &str = "api.refused";
/// Total time without a leader.
pub const LEADERLESS: &str = "leaderless";
/// The longest time without a leader.
pub const LEADERLESS_MAX: &str = "leaderless.max";

// Component metrics.

/// The number of times that another replica became the leader of a database's shard.
pub const FAILOVERS: &str = "failovers";
/// The time for which a former leader of a database accepted writes beside its successor.
pub const TWO_PRIMARIES: &str = "two_primaries";
/// Acknowledged writes that were lost.
pub const LOST: &str = "lost";
/// Database records that were destroyed, by disk loss or operator error, and are in no backup.
pub const DESTROYED: &str = "destroyed";
/// Database or store reads that missed an acknowledged write. For a cache, stale responses.
pub const STALE: &str = "stale";
/// Operations, such as charges, that a `Ledger` component applied.
pub const DONE: &str = "done";
/// Operations, such as charges, that a `Ledger` component applied more than once.
pub const DONE_AGAIN: &str = "done_again";
/// Stream records that were committed without being processed successfully.
pub const SKIPPED: &str = "skipped";
/// Stream records that were processed more than once.
pub const HANDLED_AGAIN: &str = "handled_again";
/// Messages that were dead-lettered.
pub const DEAD_LETTERS: &str = "dead_letters";
/// Messages that a full queue dropped.
pub const DROPPED: &str = "dropped";

// Incident metrics. `Harm::metric` names the metrics that measure the amount of each kind of harm.

/// The number of incidents, whatever their kind of harm.
pub const INCIDENTS: &str = "incidents";
/// Incidents that lasted until the end of the run.
pub const INCIDENTS_UNRECOVERED: &str = "incidents.unrecovered";

// Release and pipeline metrics.

/// Requests that a release harmed.
pub const HARMED: &str = "harmed";
/// Distinct request keys (users) that a release harmed.
pub const USERS_HARMED: &str = "users_harmed";
/// Whether a release was promoted: 1 or 0 per replication, so the mean is a probability.
pub const PROMOTED: &str = "promoted";
/// Whether a release was rolled back: 1 or 0 per replication, so the mean is a probability.
pub const ROLLED_BACK: &str = "rolled_back";
/// The time from the start of a rollout to its end.
pub const TOOK: &str = "took";
/// Pushes to a pipeline.
pub const PUSHES: &str = "pushes";
/// Deployments that a pipeline started, including failed ones.
pub const DEPLOYMENTS: &str = "deployments";
/// Median time from push to production.
pub const LEAD_TIME: &str = "lead_time";
/// The percentage of deployments that failed.
pub const CHANGE_FAILURE_RATE: &str = "change_failure_rate";

// Metrics of faults and steady-state checks.

/// The number of times that a fault was injected.
pub const STRIKES: &str = "strikes";
/// Targets that a fault affected, summed over its injections.
pub const VICTIMS: &str = "victims";
/// The number of fault injections that were detected.
pub const DETECTED: &str = "detected";
/// Mean time from injection to detection, over the injections that were detected.
pub const DETECT_MEAN: &str = "detect.mean";
/// Mean time from injection to recovery, over the injections that recovered.
pub const RECOVER_MEAN: &str = "recover.mean";
/// The percentage of good requests in the minute before an injection, averaged over injections.
pub const GOOD_BEFORE: &str = "good.before";
/// The percentage of good requests during an injection (one minute if it is instantaneous), averaged over injections.
pub const GOOD_DURING: &str = "good.during";
/// The mean response time of a fault's target service before its injections.
pub const RESPONSE_BEFORE: &str = "response.before";
/// The mean response time of a fault's target service during its injections.
pub const RESPONSE_DURING: &str = "response.during";
/// The factor by which a fault raised the mean response time of its target service.
pub const SLOWDOWN: &str = "slowdown";
/// The factor in a fault's settings, if it can be compared with [`SLOWDOWN`].
pub const SLOWDOWN_REQUESTED: &str = "slowdown.requested";
/// Violations of a steady-state check.
pub const BREAKS: &str = "breaks";
/// Time during which a steady-state check was violated.
pub const BROKEN: &str = "broken";

// Monitoring metrics.

/// Times that an alert fired without an incident.
pub const RANG_FOR_NOTHING: &str = "rang_for_nothing";
/// Times that an alert fired for a reason other than the faults: it also fires in a run without them.
pub const FIRED_WITHOUT_FAULT: &str = "fired_without_fault";
/// The percentage of failed requests that have a trace.
pub const TRACED_OF_FAILED: &str = "traced_of_failed";
/// The percentage of log lines about failed calls that were lost.
pub const LOST_OF_FAILED: &str = "lost_of_failed";

/// The metrics of a workload's journeys.
pub mod journey {
    pub const STARTED: &str = "journeys.started";
    pub const COMPLETED: &str = "journeys.completed";
    pub const LOST: &str = "journeys.lost";
    pub const FAILED: &str = "journeys.failed";
    pub const GAVE_UP: &str = "journeys.gave_up";
    pub const STUCK: &str = "journeys.stuck";
    pub const COMPLETED_SHARE: &str = "journeys.completed_share";
    pub const LOST_SHARE: &str = "journeys.lost_share";
    pub const VALUE_COMPLETED: &str = "value.completed";
    pub const VALUE_LOST: &str = "value.lost";
}
