//! What a caller can observe about a failure beyond its [`Outcome`]: a transport error, or the status of a response.
//!
//! Sources: Envoy's `retry_state_impl.cc` for the classes of errors, and nginx's `ngx_http_upstream_next` for its
//! translation of upstream failures.
//!
//! Not modelled: gRPC status codes, for which HTTP statuses stand in, and client errors other than 429.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::SettingsError;

use super::Outcome;
use crate::support::validation::refuse;

/// How a failed attempt appears to its caller.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ErrorDetail {
    /// The connection was refused, or its handshake failed. The request was not sent.
    ConnectFailure,
    /// The connection was not established in time. The request was not sent.
    ConnectTimeout,
    /// The connection was closed before the response arrived. The server may have processed the request.
    Reset,
    /// The server refused an HTTP/2 stream, and did not process the request.
    RefusedStream,
    /// The request was sent, and no response arrived in time.
    Timeout,
    /// The load balancer had no replica, or the service's name was not resolved.
    NoReplica,
    /// One of the caller's own policies rejected the call.
    NotSent,
    /// The server responded with this HTTP status.
    Status(u16),
}

impl ErrorDetail {
    /// Returns the detail that an outcome implies if nothing else is known, or `None` if it is not a failure.
    pub fn of(outcome: Outcome) -> Option<ErrorDetail> {
        Some(match outcome {
            Outcome::Ok | Outcome::Degraded | Outcome::Wrong | Outcome::Invalid | Outcome::Cancelled => return None,
            Outcome::Error | Outcome::Dependency => ErrorDetail::Status(500),
            Outcome::QueueFull | Outcome::Shed => ErrorDetail::Status(503),
            Outcome::Timeout | Outcome::DeadlineExceeded | Outcome::Lost => ErrorDetail::Timeout,
            Outcome::Refused => ErrorDetail::ConnectFailure,
            Outcome::Reset => ErrorDetail::Reset,
            Outcome::NoBackend => ErrorDetail::NoReplica,
            Outcome::Throttled | Outcome::CircuitOpen => ErrorDetail::NotSent,
        })
    }
}

/// A class of errors that a policy selects, as in Envoy's `retry_on` and nginx's `proxy_next_upstream`.
///
/// Limitations: a DNS failure is `NoReplica` and an expired certificate is `ConnectFailure`, so a policy cannot tell
/// them from other such failures. Requests have no method, so a retry that nginx limits to idempotent methods applies
/// to every request.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum ErrorClass {
    /// The connection was refused or timed out, so the request was not sent. Upstream: Envoy `connect-failure`.
    ConnectFailure,
    /// The server refused an HTTP/2 stream without processing it. Upstream: Envoy `refused-stream`.
    RefusedStream,
    /// The connection was refused or reset, or the stream was refused. Upstream: nginx `error`.
    ConnectionError,
    /// Connecting or waiting for the response timed out. Upstream: nginx `timeout`.
    Timeout,
    /// `ConnectionError` or `Timeout`. Upstream: Envoy `reset`.
    NoResponse,
    /// `NoResponse`, or a response with status 502, 503 or 504. Upstream: Envoy `gateway-error`.
    GatewayError,
    /// `NoResponse`, or a response with any 5xx status. Upstream: Envoy `5xx`.
    ServerError,
    /// A response with this status: 429, or from 500 to 599. Upstream: Envoy `retriable_status_codes`.
    Status(u16),
    /// No replica was available, or the service's name was not resolved. No other class includes this, because Envoy
    /// and nginx do not retry it.
    NoReplica,
}

impl ErrorClass {
    /// Returns whether an error belongs to this class.
    pub fn contains(self, detail: ErrorDetail) -> bool {
        let is_broken = matches!(detail, ErrorDetail::ConnectFailure | ErrorDetail::Reset | ErrorDetail::RefusedStream);
        let is_late = matches!(detail, ErrorDetail::ConnectTimeout | ErrorDetail::Timeout);
        match self {
            ErrorClass::ConnectFailure => matches!(detail, ErrorDetail::ConnectFailure | ErrorDetail::ConnectTimeout),
            ErrorClass::RefusedStream => detail == ErrorDetail::RefusedStream,
            ErrorClass::ConnectionError => is_broken,
            ErrorClass::Timeout => is_late,
            ErrorClass::NoResponse => is_broken || is_late,
            ErrorClass::GatewayError => is_broken || is_late || matches!(detail, ErrorDetail::Status(502..=504)),
            ErrorClass::ServerError => is_broken || is_late || matches!(detail, ErrorDetail::Status(500..=599)),
            ErrorClass::Status(status) => detail == ErrorDetail::Status(status),
            ErrorClass::NoReplica => detail == ErrorDetail::NoReplica,
        }
    }

    /// Validates the status, if the class has one.
    pub fn validate(self) -> Result<(), SettingsError> {
        if let ErrorClass::Status(status) = self { validate_status(status) } else { Ok(()) }
    }
}

/// Validates the HTTP status of a failed response.
pub fn validate_status(status: u16) -> Result<(), SettingsError> {
    refuse!(!matches!(status, 429 | 500..=599), "", "the status must be 429 or from 500 to 599, found {status}");
    Ok(())
}

/// The HTTP statuses of a service's failed responses. Callers can use `retry_on` to choose which statuses they retry.
///
/// Limitations: the only statuses are 429 and 500 to 599. gRPC status codes are not modelled, and no metric counts by
/// status.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct ErrorStatuses {
    /// Status of the service's own errors, unless a `Fail` step or a fault's `status` gives another. Default: 500.
    pub error: u16,
    /// Status of requests that a replica rejects because its queue is full or it sheds load. Default: 503.
    pub overload: u16,
    /// Status of requests that fail because a downstream call or a component failed. Default: `Always(500)`.
    pub dependency: DependencyStatus,
}

/// The status with which a service responds when a downstream call fails.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum DependencyStatus {
    /// This status, whatever the failure was. An application that does not handle the error returns 500.
    Always(u16),
    /// Follows nginx 1.22: a downstream response's status is passed on. A timeout becomes 504, a call that a policy
    /// rejects becomes 503, and any other failure becomes 502.
    Nginx,
    /// Follows Envoy: a downstream response's status is passed on. A response timeout becomes 504, and any other
    /// failure becomes 503.
    Envoy,
}

impl Default for ErrorStatuses {
    fn default() -> ErrorStatuses {
        ErrorStatuses { error: 500, overload: 503, dependency: DependencyStatus::Always(500) }
    }
}

impl ErrorStatuses {
    /// Returns whether all statuses have their defaults.
    pub fn is_default(&self) -> bool {
        *self == ErrorStatuses::default()
    }

    /// Validates the settings.
    pub fn validate(&self) -> Result<(), SettingsError> {
        validate_status(self.error).map_err(|error| error.under("error"))?;
        validate_status(self.overload).map_err(|error| error.under("overload"))?;
        match self.dependency {
            DependencyStatus::Always(status) => validate_status(status).map_err(|error| error.under("dependency")),
            DependencyStatus::Nginx | DependencyStatus::Envoy => Ok(()),
        }
    }
}

impl DependencyStatus {
    /// Returns the status for a downstream failure.
    pub fn translate(self, downstream: ErrorDetail) -> u16 {
        match (self, downstream) {
            (DependencyStatus::Always(status), _) | (_, ErrorDetail::Status(status)) => status,
            (_, ErrorDetail::Timeout) | (DependencyStatus::Nginx, ErrorDetail::ConnectTimeout) => 504,
            (DependencyStatus::Envoy, _) | (_, ErrorDetail::NotSent) => 503,
            (DependencyStatus::Nginx, _) => 502,
        }
    }
}
