//! Statistics of the connections to a service.

use sim_core::SimDuration;

/// Statistics of the connections to a service over an interval: gauges read at its end, and counts of the events during
/// it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ConnectionStats {
    /// Gauge: the open connections that the replicas hold.
    pub open: u64,
    /// Gauge: the calls that are queued in clients for a stream or a connection.
    pub waiting: u64,
    /// Gauge: the number of ready replicas.
    pub ready: u64,
    /// Gauge: the ready replicas that had no connection at any time in the latest sampling interval.
    pub unconnected: u64,
    /// Gauge: the ready replicas that are missing from at least one client's cached DNS result.
    pub unresolved: u64,
    /// The number of call attempts by callers that have connection settings.
    pub calls: u64,
    /// Connections that were established.
    pub opened: u64,
    /// Connections that reached `max_age`.
    pub expired: u64,
    /// Requests that were reset because they were sent just as the server closed the idle connection.
    pub idle_resets: u64,
    /// Requests that failed because their connection broke for another reason.
    pub resets: u64,
    /// HTTP/2 requests that a terminating replica refused, including those that gRPC resent.
    pub refused_streams: u64,
    /// Connections that were refused.
    pub connect_failures: u64,
    /// Connections that timed out while opening.
    pub connect_timeouts: u64,
    /// The connection attempts that timed out because the connect timeout is shorter than a handshake on a healthy
    /// network. They are included in `connect_timeouts`.
    pub premature_timeouts: u64,
    /// Calls that were queued for a stream or a connection.
    pub waits: u64,
    /// The total time that calls spent queued for a stream or a connection.
    pub waited: SimDuration,
    /// Client and upstream connections that this service could not open because of its own `worker_connections`.
    pub worker_refusals: u64,
    /// Calls to a resolved address whose pod is gone or no longer ready.
    pub stale_calls: u64,
    /// Calls on an established connection whose server is unreachable.
    pub stalled_calls: u64,
}

impl ConnectionStats {
    /// Merges in the statistics of a later interval: counters are summed, and gauges take the later value.
    pub fn add(&mut self, later: &ConnectionStats) {
        *self = ConnectionStats {
            calls: self.calls + later.calls,
            opened: self.opened + later.opened,
            expired: self.expired + later.expired,
            idle_resets: self.idle_resets + later.idle_resets,
            resets: self.resets + later.resets,
            refused_streams: self.refused_streams + later.refused_streams,
            connect_failures: self.connect_failures + later.connect_failures,
            connect_timeouts: self.connect_timeouts + later.connect_timeouts,
            premature_timeouts: self.premature_timeouts + later.premature_timeouts,
            waits: self.waits + later.waits,
            waited: self.waited + later.waited,
            worker_refusals: self.worker_refusals + later.worker_refusals,
            stale_calls: self.stale_calls + later.stale_calls,
            stalled_calls: self.stalled_calls + later.stalled_calls,
            ..*later
        };
    }
}
