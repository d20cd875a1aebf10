//! How a call ends.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::support::labelled::labelled;

labelled! {
    /// How a call, or one attempt of it, ended. A simulated failure is a value, never an `Err`.
    #[derive(Serialize, Deserialize, JsonSchema)]
    pub enum Outcome {
        /// It was answered.
        Ok = "ok",
        /// The server answered with an error of its own.
        Error = "error",
        /// The server's queue had no room.
        QueueFull = "queue_full",
        /// The server took it up after its deadline, and dropped it.
        DeadlineExceeded = "deadline_exceeded",
        /// No answer came within the caller's limit.
        Timeout = "timeout",
        /// The connection was refused: nothing listens there.
        Refused = "refused",
        /// The connection broke: the server died while it had the request.
        Reset = "reset",
        /// The network lost it more often than the transport tries.
        Lost = "lost",
        /// There was no backend to send it to.
        NoBackend = "no_backend",
        /// A call further down failed, and this endpoint could not do without it.
        Dependency = "dependency",
        /// The caller no longer wanted it: it timed out or ended further up. No failure of the server.
        Cancelled = "cancelled",
        /// A limit on requests turned it away before it was sent.
        Throttled = "throttled",
        /// A circuit breaker is open: the call was not tried.
        CircuitOpen = "circuit_open",
        /// It was answered with less than was asked for: something stale, or a default.
        Degraded = "degraded",
        /// The request itself was wrong: no failure of the server, and no reason to ask again.
        Invalid = "invalid",
        /// The server turned it away to have time for others.
        Shed = "shed",
        /// It was answered, and the answer is wrong; who asked cannot tell.
        Wrong = "wrong",
    }
}

impl Outcome {
    /// Whether the caller got an answer it can use.
    #[inline]
    pub fn is_ok(self) -> bool {
        matches!(self, Outcome::Ok | Outcome::Degraded | Outcome::Wrong)
    }

    /// Whether the server did its part: it answered, if only that the request was wrong. Goals of availability count so.
    #[inline]
    pub fn is_served(self) -> bool {
        self.is_ok() || self == Outcome::Invalid
    }

    /// Whether the server had no room or no time for it, and may say when to come back.
    pub fn is_refusal(self) -> bool {
        matches!(self, Outcome::QueueFull | Outcome::Shed)
    }

    /// Whether this counts against the server that was called: neither success nor a call that ended
    /// for a reason of the caller's.
    pub fn is_failure(self) -> bool {
        !self.is_served() && self != Outcome::Cancelled
    }
}
