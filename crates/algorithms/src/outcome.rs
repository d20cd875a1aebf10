//! The outcomes of a call.

mod failure_detail;

pub use failure_detail::{DependencyStatus, ErrorClass, ErrorDetail, ErrorStatuses, validate_status};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::support::labelled::labelled;

labelled! {
    /// The outcome of a call or of one attempt: a success or a kind of failure.
    #[derive(Serialize, Deserialize, JsonSchema)]
    pub enum Outcome {
        /// The call succeeded.
        Ok = "ok",
        /// The replica returned an error of its own.
        Error = "error",
        /// The call was rejected because the queue was full, or it timed out in a proxy's queue.
        QueueFull = "queue_full",
        /// The call's deadline passed, so the replica dropped it or the caller stopped waiting.
        DeadlineExceeded = "deadline_exceeded",
        /// No response arrived within the caller's timeout.
        Timeout = "timeout",
        /// The connection was refused, for example because no process was listening.
        Refused = "refused",
        /// The connection was reset, for example because the replica exited while it held the request.
        Reset = "reset",
        /// The network lost the message, and the transport stopped retransmitting it.
        Lost = "lost",
        /// No replica was available for the call.
        NoBackend = "no_backend",
        /// A required downstream call failed.
        Dependency = "dependency",
        /// The caller abandoned the call, because the caller timed out or its own request ended. This is not a failure
        /// of the replica.
        Cancelled = "cancelled",
        /// A rate or concurrency limit rejected the call before it was sent.
        Throttled = "throttled",
        /// An open circuit breaker rejected the call before it was sent.
        CircuitOpen = "circuit_open",
        /// The call succeeded with a degraded response, such as stale data or a default value.
        Degraded = "degraded",
        /// The request was invalid (a client error). This is not a failure of the replica and is not retried.
        Invalid = "invalid",
        /// The replica rejected the call to shed load.
        Shed = "shed",
        /// The call returned an incorrect response, which the caller cannot detect.
        Wrong = "wrong",
    }
}

impl Outcome {
    /// Returns whether the caller got a response that it can use: `Ok`, `Degraded` or `Wrong`.
    #[inline]
    pub fn is_ok(self) -> bool {
        matches!(self, Outcome::Ok | Outcome::Degraded | Outcome::Wrong)
    }

    /// Returns whether the call counts as a success for availability: [`is_ok`](Self::is_ok), or `Invalid`.
    #[inline]
    pub fn is_served(self) -> bool {
        self.is_ok() || self == Outcome::Invalid
    }

    /// Returns whether the replica rejected the call because of overload, in which case it may send a retry delay.
    pub fn is_refusal(self) -> bool {
        matches!(self, Outcome::QueueFull | Outcome::Shed)
    }

    /// Returns whether the call counts as a failure: it was neither [served](Self::is_served) nor cancelled.
    pub fn is_failure(self) -> bool {
        !self.is_served() && self != Outcome::Cancelled
    }
}
