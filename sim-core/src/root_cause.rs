//! The root cause analysis of an incident, as plain data: a chain of causes, each with its supporting measurements.

use serde::Serialize;

use crate::cause_kind::CauseKind;

/// The root cause analysis of a failed check that no incident explains.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct CheckCause {
    /// The name of the check.
    pub check: String,
    pub why: Why,
}

/// The root cause analysis of an incident.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Why {
    /// The causal chain, from the symptom that clients saw to the root cause. Empty if no single cause dominates.
    pub chain: Vec<Cause>,
    /// The time at which operators began to reject traffic, in simulated seconds. If set, the analysis covers only the
    /// time before it.
    pub until_s: Option<f64>,
    /// The fraction of failed or slow requests that are attributed to the root cause, from 0 to 1.
    pub share: f64,
    /// The secondary root cause, which explains most of the remaining bad requests, and the fraction attributed to it.
    pub besides: Option<(String, f64)>,
    /// Set if the incident sustained itself after its trigger had ended.
    pub metastable: Option<Metastable>,
}

/// One link in a causal chain.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Cause {
    /// The kind of cause, such as an overload, a lost node or an open breaker.
    pub kind: CauseKind,
    /// The name of the service or component at which this cause occurred.
    pub at: String,
    /// A human-readable description, such as "stock is saturated".
    pub claim: String,
    /// The start time in simulated seconds, if it was observed.
    pub from_s: Option<f64>,
    /// Whether most of the failed or slow requests that were examined were traced back to this cause. If false, the
    /// cause is only likely.
    pub is_certain: bool,
    /// The measurements that support the cause.
    pub evidence: Vec<Evidence>,
}

/// A measurement that supports a cause. Rates are per second, fractions are from 0 to 1, and all values are means over
/// the incident.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Evidence {
    /// Capacity and load while the backlog grew.
    Load {
        /// The attempts per second that the service completes at full utilisation.
        capacity: f64,
        /// The attempts per second that were sent to the service.
        demand: f64,
    },
    /// The service stays saturated by its backlog, although its throughput exceeds its load.
    Backlog {
        /// The time from which throughput exceeds load, in simulated seconds.
        from_s: f64,
    },
    /// Load is amplified, because requests arrive more than once.
    Amplified {
        /// The mean number of attempts per request.
        times: f64,
        /// Descriptions of the sources of the extra attempts, such as a caller's retries.
        by: Vec<String>,
    },
    /// A metric changed during the incident.
    Changed {
        /// The name of the metric, such as "hit ratio".
        what: String,
        /// The unit of the metric, such as "%".
        unit: String,
        /// The median value before the incident.
        before: f64,
        /// The value during the incident.
        during: f64,
    },
    /// A fraction of some total.
    Share {
        /// The fraction, from 0 to 1.
        share: f64,
        /// The text that is displayed after the percentage. It says what was counted, and out of which total.
        of: String,
    },
    /// Any other observation, as text.
    Seen(String),
}

/// A metastable failure: an incident that sustains itself (Bronson et al., "Metastable Failures in Distributed
/// Systems", 2021).
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Metastable {
    /// The time from which the incident continued without any external cause, in simulated seconds.
    pub from_s: f64,
    /// The rate of first attempts (excluding retries) after `from_s`, per second. It is set only if the bottleneck
    /// could have served this rate. That confirms that the extra attempts sustain the failure.
    pub first_attempts: Option<f64>,
}
