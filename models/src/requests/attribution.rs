//! Attributes each failed or slow request to a cause.
//!
//! Each call has a trail: a record of its delays and failures. When a call ends, it passes its findings to its parent.
//! A failure is attributed to whatever made the first attempt fail, at any depth of the call tree. A timeout or slow
//! response is attributed to the largest delay other than the request's own work, like the critical path of a trace. If
//! a retry or fallback hides a failure, only the time lost to that failure counts.
//!
//! Attribution never affects the simulation, and a call without delays or failures has no trail.
//!
//! Not tracked: the delays and failures of hedged attempts. Only the original attempt counts.

mod call_history;
mod explain;
mod observations;
mod packed_cause;
mod queued_replicas;
mod record;
mod replica_states;
mod resource_holders;

pub(super) use call_history::Trail;
use gameday_algorithms::ids::{ComponentId, ReplicaSetId, ServiceId, SiteId};
use gameday_algorithms::support::labelled::labelled;
pub use observations::Mechanism;
pub(super) use observations::Observations;
pub use observations::{DegradedAt, DegradedResponse, Preemption, ReplicationLag};
pub(super) use packed_cause::Cause;
pub use queued_replicas::{HotSpot, QueuedReplicas};
pub(super) use record::WaitOrFailure;
pub(super) use replica_states::StateLog;
pub use replica_states::{DeclinedFailover, ReplicaStates};
pub use resource_holders::{Held, Holder};

labelled! {
    /// The kind of cause that made a request fail or slowed it down.
    pub enum Kind {
        /// The replica's queue was full.
        FullQueue = "full queue",
        /// The request waited in a queue.
        Queue = "wait for a worker",
        /// The request was rejected by load shedding.
        Shed = "shed",
        /// The request competed with others for the CPU or another shared resource.
        Contention = "contention",
        /// The connection limit was reached.
        NoConnection = "connection limit",
        /// The replica ran below its normal speed.
        SlowServer = "slow server",
        /// The replica's process was paused.
        Paused = "paused server",
        /// The replica's node was down.
        LostNode = "lost node",
        /// The connection was refused, because no process was listening.
        Refused = "connection refused",
        /// The replica exited while it held the request.
        Reset = "connection reset",
        /// No replica was available.
        NoBackend = "no backend",
        /// The replica responded with an error.
        Error = "error",
        /// The request waited for a component.
        Wait = "wait",
        /// A component rejected the request.
        Rejected = "rejected",
        /// Messages were late or lost.
        Network = "network",
        /// The request was served in another region.
        Distance = "distance",
        /// The service's name was not resolved.
        Unresolved = "name not resolved",
        /// The TLS certificate was rejected.
        Certificate = "expired certificate",
        /// A circuit breaker was open.
        OpenBreaker = "open breaker",
        /// A rate or concurrency limit delayed or rejected the request.
        Throttled = "throttled",
        /// The request timed out without any notable delay.
        Expired = "expired limit",
        /// The request was slow because of its own work, without any notable delay.
        LongWork = "long work",
    }
}

/// The service or component at which a request failed or was delayed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Part {
    /// At a service, or on the way there.
    Service(ServiceId),
    /// At a component.
    Component(ComponentId),
}

/// The cause of a failed or slow request, with its location and call site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct DegradationCause {
    /// The kind of cause.
    pub kind: Kind,
    /// The service or component at which it occurred.
    pub at: Part,
    /// The call site that made the call. `None` if it is unknown, as for work that no caller waits for.
    pub site: Option<SiteId>,
    /// The replica set whose pods failed or were slow, if the service has several versions.
    pub version: Option<ReplicaSetId>,
}

labelled! {
    /// The reason for an additional attempt.
    pub enum Repeat {
        /// The previous attempt failed.
        Retry = "retries",
        /// The previous attempt is slow.
        Hedge = "hedges",
        /// A new version receives a copy as shadow traffic.
        Shadow = "shadow traffic",
    }
}
