//! Sampling: which traces are kept. Most tell nothing new, and all of them cost money.
//!
//! The **head** decides when a trace begins, by its number alone, and whoever is called keeps to that: it costs
//! nothing, and knows nothing of how the request will end. The **tail** decides when all is over: a [`Collector`] holds
//! what comes of each trace until then, and asks [policies](Policy).
//!
//! Source: OpenTelemetry's samplers `ParentBased` and `TraceIdRatioBased`. Left out: services that sample by rules of
//! their own.

mod collector;
mod policy;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::Ratio;

pub use collector::{Collector, Tail, Trace};
pub use policy::{AtMost, Decide, Errors, Policy, Settings, Share, Slower};

/// Which requests leave a trace.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Tracing {
    /// The share of traces that are made at all, decided by the service where each begins. Default 100%.
    pub head: Ratio,
    /// What is kept of those once they are over. Default all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tail: Option<Tail>,
}

impl Default for Tracing {
    fn default() -> Tracing {
        Tracing { head: Ratio::ONE, tail: None }
    }
}

impl Tracing {
    /// What is wrong with the settings, if anything is: "field: complaint".
    ///
    /// # Errors
    ///
    /// That.
    pub fn check(&self) -> Result<(), String> {
        if self.head > Ratio::ONE {
            return Err("head: more than 100% of the traces are not to be had".to_owned());
        }
        self.tail.iter().try_for_each(|tail| tail.check().map_err(|wrong| format!("tail: {wrong}")))
    }

    /// Whether the service where this trace begins has it made: by the lower half of its number.
    pub fn begins(&self, trace: u128) -> bool {
        const ALL: u64 = 1 << 63;
        (trace as u64 >> 1) < (self.head.fraction() * ALL as f64) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_head_decides_by_the_number() {
        let begun = |head: f64, trace| Tracing { head: Ratio::new(head), tail: None }.begins(trace);
        let (low, middle, high) = (u128::from(u64::MAX) << 64, 1 << 63, u128::MAX);
        assert_eq!([low, middle, high].map(|trace| begun(1.0, trace)), [true; 3]);
        assert_eq!([low, middle, high].map(|trace| begun(0.5, trace)), [true, false, false]);
        assert_eq!([low, middle, high].map(|trace| begun(0.0, trace)), [false; 3]);
    }
}
