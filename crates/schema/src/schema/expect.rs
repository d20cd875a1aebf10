//! Schema of `expect`: metric thresholds and service level objectives (SLOs) that a run is checked against.

use std::borrow::Cow;
use std::fmt;

use schema_derive::JsonSchema;
use schemars::{Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Deserializer, Serialize};
use sim_core::{Ratio, SimDuration};

use super::Scenario;

/// A check on the run's results: either a threshold on a metric, or a service level objective (SLO).
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Expect {
    /// The metric to check, written as subject and name, such as "crowd.latency.p99", "run.ok_share" or "cluster.cost".
    /// Set either this or `slo`.
    pub metric: Option<String>,
    /// Upper threshold: the metric must stay below this value. Write it with a unit that suits the metric, such as
    /// "250ms" or "1%". Default: no upper threshold.
    pub below: Option<Bound>,
    /// Lower threshold: the metric must stay above this value. Write it with a unit that suits the metric, such as
    /// "99.9%" or "100/s". Default: no lower threshold.
    pub above: Option<Bound>,
    /// The workload that the SLO applies to. Set either this or `metric`.
    pub slo: Option<String>,
    /// SLO target: the minimum percentage of good requests, such as "99.9%". Required with `slo`.
    pub good: Option<Ratio>,
    /// Latency threshold of the SLO: a good request succeeds within this time. If omitted, every successful request is
    /// good (an availability SLO).
    pub within: Option<SimDuration>,
    /// The part of the run that the check covers. Default: Whole.
    pub during: During,
}

/// The latency threshold of a good request if the scenario sets none. One second is the limit for a user's flow of
/// thought to stay uninterrupted (Nielsen, Usability Engineering, 1993).
pub const LIMIT_DEFAULT: SimDuration = SimDuration::from_secs(1);

impl Scenario {
    /// A workload's latency threshold, from its SLO or else from a steady-state check.
    pub fn limit(&self, workload: &str) -> Option<SimDuration> {
        let objectives = self.expect.iter().filter(|expect| expect.slo.as_deref() == Some(workload));
        let checks = self.steady_state.values().filter(|check| check.workload.as_deref() == Some(workload));
        objectives.filter_map(|expect| expect.within).chain(checks.filter_map(|check| check.within)).next()
    }

    /// The latency threshold that all workloads share, or `None` if their thresholds differ.
    pub fn limit_of_all(&self) -> Option<SimDuration> {
        let mut limits = self.workloads.keys().map(|name| self.limit(name).unwrap_or(LIMIT_DEFAULT));
        let first = limits.next()?;
        limits.all(|other| other == first).then_some(first)
    }
}

/// The part of the run that a check covers. A request that falls in this window counts even if it ends after the
/// window. The warm-up is always excluded.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum During {
    /// The whole run.
    #[default]
    Whole,
    /// From the start until the first fault is injected.
    BeforeFaults,
    /// While any fault is active. Includes every request that is in flight during that time. An instantaneous fault
    /// counts as active for one sampling interval.
    Faults,
    /// From the end of the last fault until the end of the run.
    AfterFaults,
    /// From this long after the end of the last fault until the end of the run. Use it to check recovery time.
    Recovered(SimDuration),
    /// From the first time to the second, both measured from the start of the run.
    Between(SimDuration, SimDuration),
}

impl During {
    /// Whether the window is defined relative to the faults.
    pub fn follows_faults(self) -> bool {
        !matches!(self, During::Whole | During::Between(..))
    }
}

impl fmt::Display for During {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            During::Whole => f.pad("whole run"),
            During::BeforeFaults => f.pad("before faults"),
            During::Faults => f.pad("during faults"),
            During::AfterFaults => f.pad("after faults"),
            During::Recovered(within) => f.pad(&format!("from {within} after faults")),
            During::Between(from, until) => f.pad(&format!("{from} to {until}")),
        }
    }
}

const EXPECTED: &str = "a number, or a quantity with its unit such as \"250ms\" or \"99.9%\"";

/// A threshold as written in the file. Its meaning depends on the unit of the metric.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[serde(transparent)]
pub struct Bound(pub String);

impl schemars::JsonSchema for Bound {
    fn schema_name() -> Cow<'static, str> {
        "Bound".into()
    }

    fn json_schema(_: &mut SchemaGenerator) -> Schema {
        json_schema!({ "type": ["number", "string"], "description": EXPECTED })
    }
}

impl<'de> Deserialize<'de> for Bound {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bound, D::Error> {
        struct Any;
        impl serde::de::Visitor<'_> for Any {
            type Value = Bound;
            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str(EXPECTED)
            }
            fn visit_str<E: serde::de::Error>(self, text: &str) -> Result<Bound, E> {
                Ok(Bound(text.to_owned()))
            }
            fn visit_u64<E: serde::de::Error>(self, number: u64) -> Result<Bound, E> {
                Ok(Bound(number.to_string()))
            }
            fn visit_i64<E: serde::de::Error>(self, number: i64) -> Result<Bound, E> {
                Ok(Bound(number.to_string()))
            }
            fn visit_f64<E: serde::de::Error>(self, number: f64) -> Result<Bound, E> {
                Ok(Bound(number.to_string()))
            }
        }
        deserializer.deserialize_any(Any)
    }
}

impl Bound {
    /// Converts the threshold to `unit`, the unit of its metric. A duration may use any unit of time.
    ///
    /// # Errors
    ///
    /// A message with an example of a valid threshold.
    pub fn in_unit(&self, unit: &str) -> Result<f64, String> {
        let text = self.0.trim();
        let unit_name = match unit {
            "ms" => "milliseconds",
            "s" => "seconds",
            "h" => "hours",
            other => other,
        };
        let invalid =
            |example: &str| format!("{text:?} is not a valid threshold for a metric in {unit_name}: write {example}");
        let seconds = || text.parse::<SimDuration>().map(SimDuration::as_secs_f64);
        match unit {
            "ms" => seconds().map(|seconds| seconds * 1e3).map_err(|_| invalid("a duration such as \"250ms\"")),
            "s" => seconds().map_err(|_| invalid("a duration such as \"30s\"")),
            "h" => seconds()
                .map(|seconds| seconds / 3_600.0)
                .or_else(|_| number(text, unit))
                .map_err(|()| invalid("a number, or a duration such as \"2h\"")),
            "%" => text
                .parse::<Ratio>()
                .map(|share| share.fraction() * 100.0)
                .map_err(|_| invalid("a percentage such as \"99.9%\"")),
            "1/s" => text
                .parse::<sim_core::Rate>()
                .map(|rate| rate.as_per_second())
                .map_err(|_| invalid("a rate such as \"100/s\"")),
            "GiB" => text
                .parse::<sim_core::Bytes>()
                .map(|size| size.count() as f64 / f64::from(1 << 30))
                .map_err(|_| invalid("a size such as \"500GiB\"")),
            "$" => number(text.trim_start_matches('$'), unit).map_err(|()| invalid("an amount such as \"$12.50\"")),
            _ => number(text, unit).map_err(|()| invalid("a number such as 100")),
        }
    }
}

/// Parses a finite number, optionally followed by `unit`.
fn number(text: &str, unit: &str) -> Result<f64, ()> {
    let digits = text.strip_suffix(unit).unwrap_or(text).trim_end();
    digits.parse::<f64>().ok().filter(|number| number.is_finite()).ok_or(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str, unit: &str) -> Result<f64, String> {
        Bound(text.to_owned()).in_unit(unit)
    }

    #[test]
    fn thresholds_are_converted_to_the_unit_of_their_metric() {
        assert_eq!(read("0.25s", "ms"), Ok(250.0));
        assert_eq!(read("2min", "s"), Ok(120.0));
        assert_eq!((read("90min", "h"), read("1.5", "h"), read("1.5h", "h")), (Ok(1.5), Ok(1.5), Ok(1.5)));
        assert_eq!((read("40%", "%"), read("120/s", "1/s"), read("$7.5", "$")), (Ok(40.0), Ok(120.0), Ok(7.5)));
        assert_eq!((read("12", "replicas"), read("12 replicas", "replicas")), (Ok(12.0), Ok(12.0)));
        for (text, unit) in [("250", "ms"), ("99.9", "%"), ("5ms", "%"), ("5ms", "replicas"), ("inf", "nodes")] {
            assert!(
                read(text, unit).is_err_and(|message| message.contains(text) && message.contains(unit)),
                "{text} {unit}"
            );
        }
    }
}
