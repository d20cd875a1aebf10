//! Lists the metrics that version 1 of the results format can contain.
//!
//! Files in that format omit metrics that were zero or not observed. This list distinguishes such omitted metrics from
//! metrics that were added in later gameday releases.

const REQUESTS: &str = "requests ok failed rate ok_share latency.* failed.error failed.queue_full failed.deadline_exceeded \
    failed.timeout failed.refused failed.reset failed.lost failed.no_backend failed.dependency failed.cancelled";

/// The metric names for each kind of subject, such as a service or workload. A trailing `*` matches any suffix.
const METRICS: [(&str, &str); 10] = [
    ("run", REQUESTS),
    ("workload", REQUESTS),
    ("region", REQUESTS),
    ("service", REQUESTS),
    (
        "service",
        "attempts utilisation cpu in_service waiting wait.mean wait.p99 replicas.mean replicas.desired.max \
         replicas.ready.max replicas.desired.end replica_hours scaled.out scaled.in forecast_error probes.*",
    ),
    ("server", "taken working"),
    (
        "cluster",
        "nodes nodes.ready pods.pending pods.running pods.ending cpu.requested cpu.used memory.requested memory.used \
         node_hours commands unschedulable cost healing.*",
    ),
    ("release", "promoted rolled_back took harmed users_harmed detect recover judged"),
    ("fault", "strikes victims detected detect.mean recover.mean good.before good.during good.after"),
    ("check", "breaks broken"),
];

/// Whether the gameday release that wrote results format 1 measured the metric `name` for `kind`, such as "service".
pub fn has_metric(kind: &str, name: &str) -> bool {
    let mut patterns = METRICS.iter().filter(|(known, _)| *known == kind).flat_map(|(_, names)| names.split(' '));
    patterns.any(|pattern| pattern.strip_suffix('*').map_or(pattern == name, |prefix| name.starts_with(prefix)))
}
