//! Models trace sampling.
//!
//! **Head sampling** decides from the trace ID when a trace starts, and downstream services follow the decision. It is
//! cheap, but cannot consider the outcome. **Tail sampling** decides after the trace ends: a [`Collector`] buffers its
//! spans and then applies [policies](Policy).
//!
//! Source: OpenTelemetry's `ParentBased` and `TraceIdRatioBased` samplers. Not modelled: per-service sampling rules.

mod collector;
mod policy;

pub use collector::{Collector, Tail, Trace};
pub use policy::{AtMost, Decide, Errors, Policy, Settings, Share, Slower};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError};

/// Distributed tracing: which requests are sampled.
///
/// Limitations: there are no sampling rules per service, and no span is lost in transit. The trace context does not
/// pass through queues, and `tracestate` is never extended. A replica that starts a call after its caller gave up
/// produces no telemetry.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Tracing {
    /// Head sampling rate: the percentage of traces that are recorded, decided where each trace starts. Default: 100%.
    pub head: Ratio,
    /// Tail sampling of the recorded traces. If omitted, all of them are kept.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tail: Option<Tail>,
}

impl Default for Tracing {
    fn default() -> Tracing {
        Tracing { head: Ratio::ONE, tail: None }
    }
}

impl Tracing {
    /// Validates the settings.
    ///
    /// # Errors
    ///
    /// Returns the first invalid field.
    pub fn validate(&self) -> Result<(), SettingsError> {
        if self.head > Ratio::ONE {
            return Err(SettingsError::at("head", format_args!("must be at most 100%")));
        }
        self.tail.iter().try_for_each(|tail| tail.validate().map_err(|error| error.under("tail")))
    }

    /// Whether head sampling records this trace. The decision uses the lower 64 bits of the trace ID.
    pub fn begins(&self, trace: u128) -> bool {
        const ALL: u64 = 1 << 63;
        (trace as u64 >> 1) < (self.head.fraction() * ALL as f64) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn validation_errors_give_the_path_of_the_invalid_field() {
        let policies = vec![Policy::Errors(Errors {}), Policy::Share(Share(Ratio::new(1.5)))];
        let tail = Tail { policies, decision_wait: sim_core::SimDuration::from_secs(30), num_traces: 1 };
        let tracing = Tracing { head: Ratio::ONE, tail: Some(tail) };
        let error = tracing.validate().unwrap_err();
        assert_eq!((error.path(), error.message()), ("tail.policies[1]", "must be at most 100%"));
        assert_eq!(tracing.validate().unwrap_err().to_string(), "tail: policies[1]: must be at most 100%");
    }

    #[test]
    fn head_sampling_decides_by_trace_id() {
        let begun = |head: f64, trace| Tracing { head: Ratio::new(head), tail: None }.begins(trace);
        let low = u128::from(u64::MAX) << 64;
        let middle = 1 << 63;
        let high = u128::MAX;
        assert_eq!([low, middle, high].map(|trace| begun(1.0, trace)), [true; 3]);
        assert_eq!([low, middle, high].map(|trace| begun(0.5, trace)), [true, false, false]);
        assert_eq!([low, middle, high].map(|trace| begun(0.0, trace)), [false; 3]);
    }
}
