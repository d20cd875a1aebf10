//! The answer to a [`Question`](crate::Question). It is serialised as the output of `gameday capacity --format json`.
//!
//! Rates are in requests per second, at the peak of the load.

use serde::{Deserialize, Serialize};

/// The capacity of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Capacity {
    /// The name of the scenario.
    pub scenario: String,
    /// Whether a limit was found.
    pub status: Status,
    /// The highest rate at which the checks pass. It is 0 if they fail at any load, and absent if no limit was found.
    pub max_rate: Option<f64>,
    /// The highest rate at which the checks pass beyond sampling error, if one was found.
    pub max_rate_low: Option<f64>,
    /// The lowest rate at which they fail beyond sampling error, if one was found.
    pub max_rate_high: Option<f64>,
    /// The name of the service or component that sets the limit.
    pub bottleneck: Option<String>,
    /// Today's rate.
    pub rate: f64,
    /// `max_rate` divided by `rate`, minus 1.
    pub headroom: Option<f64>,
    /// The lowest and the highest rate that were tried.
    pub tried: (f64, f64),
    /// The checks just above the limit or, without one, at the last load that was tried.
    pub checks: Vec<CheckValue>,
    /// Whether the scenario has no checks, so that a default SLO was used.
    pub default_checks: bool,
    /// The loss that sets the limit, such as "zone 1 of europe". If no load passes, every loss that fails by itself.
    pub worst_losses: Vec<String>,
    /// The first bottleneck, followed by the one that appears once the first has more capacity.
    pub bottlenecks: Vec<Bottleneck>,
    /// The limit of recovery after an overload.
    pub recovery: Option<Recovery>,
    /// The cheapest sizes for the target load.
    pub sizing: Option<Sizing>,
    /// How the answer depends on the values that are marked as guesses.
    pub guesses: Option<Guesses>,
    /// The metrics at a range of loads, in ascending order.
    pub curve: Vec<CurvePoint>,
    /// Caveats about the result, as complete sentences.
    pub notes: Vec<String>,
    /// The replications of each load around the limit.
    pub replications: u32,
    /// The runs that were needed to find the limit.
    pub limit_runs: u64,
    /// The total number of simulation runs.
    pub runs: u64,
    /// Whether the work was stopped before all parts of the answer were known.
    pub stopped_early: bool,
}

/// The outcome of the search for a limit.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Status {
    /// The checks pass up to a load, and fail above it.
    Limited,
    /// The checks fail even at the lowest load that was tried.
    FailsAtAnyLoad,
    /// The checks pass even at the highest load that was tried.
    PassesAtEveryLoad,
    /// The work was stopped too early.
    #[default]
    Unknown,
}

/// A check at one load.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct CheckValue {
    /// What it requires, such as "users SLO within 500ms at least 99%".
    pub check: String,
    /// The observed value, if there is one.
    pub value: Option<f64>,
    /// The unit of the value.
    pub unit: String,
    /// Whether the value meets the requirement.
    pub passes: bool,
    /// Whether the pass or failure is statistically significant.
    pub is_certain: bool,
    /// The part of the limit or error budget that is unused. It is negative if the value misses the limit.
    pub margin: Option<f64>,
    /// Why the check has no value or no certain verdict. Otherwise empty.
    pub reason: String,
}

/// A service or component that limits the load.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Bottleneck {
    /// The name of the service or component.
    pub name: String,
    /// The rate at which it makes the checks fail, once the bottlenecks before it have more capacity.
    pub rate: f64,
    /// The root cause of the incident just above that rate, if it is at this part or this part is idle.
    pub cause: Option<String>,
    /// The percentage of its workers or CPU that is busy at that rate, whichever is higher.
    pub utilisation: Option<f64>,
    /// Whether the utilisation is so low that something other than workers or CPU must be the limit.
    pub is_idle: bool,
    /// Whether more replicas, connections or partitions of it raised the limit. Absent if it has no such setting.
    pub is_confirmed: Option<bool>,
}

/// The highest load at which a system recovers by itself from a short overload.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Recovery {
    /// The highest rate at which the system recovers, up to its capacity. It is 0 if the system never recovered.
    pub max_rate: f64,
    /// Whether `max_rate` is clearly below the capacity, so that the system is metastable between the two.
    pub is_metastable: bool,
    /// The rate of the overload.
    pub overload_rate: f64,
    /// The duration of the overload, in seconds.
    pub overload_s: f64,
    /// The time that the system had to recover, in seconds.
    pub within_s: f64,
    /// The root cause of the incident just above `max_rate`.
    pub cause: Option<String>,
}

/// The cheapest sizes that were found for a target load.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Sizing {
    /// The target rate.
    pub rate: f64,
    /// Whether the checks pass with `set`, on seeds that the search did not use.
    pub is_confirmed: bool,
    /// The settings to change. Empty if no size passes, or if today's are the cheapest.
    pub changes: Vec<Change>,
    /// The changes as arguments of `--set`.
    pub set: Vec<String>,
    /// The arguments of `--set` that raise the load to the target.
    pub load: Vec<String>,
    /// The cost before and after the changes. Absent if no size passes.
    pub cost: Option<Cost>,
    /// The checks on the fresh seeds or, if no size passes, with the largest sizes that were tried.
    pub checks: Vec<CheckValue>,
    /// If no size passes, the root cause that remains with the largest sizes.
    pub obstacle: Option<String>,
}

/// A setting and its new value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Change {
    /// The path of the setting.
    pub path: String,
    /// Today's value.
    pub from: String,
    /// The new value.
    pub to: String,
}

/// What a system costs.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Cost {
    /// The first of these that the scenario defines: "$/h", "nodes", "cores" that pods request, or "replicas".
    pub unit: &'static str,
    /// The cost with today's sizes and load.
    pub today: f64,
    /// The cost with the new sizes, at the target load.
    pub sized: f64,
}

/// The result of halving and doubling each guessed value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Guesses {
    /// The number of lines that are marked as guesses.
    pub count: usize,
    /// How many of them were varied. The others have no time or size, or were beyond the budget.
    pub varied: usize,
    /// The guesses that change the result.
    pub decisive: Vec<GuessEffect>,
}

/// A guess that changes the answer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct GuessEffect {
    /// Its line in the scenario, from 1.
    pub line: usize,
    /// The text of that line.
    pub text: String,
    /// Whether the effect appears when it is doubled. Otherwise it appears when it is halved.
    pub is_doubled: bool,
    /// Whether the system then takes less load than the answer says. Otherwise it takes more.
    pub is_worse: bool,
}

/// The request metrics at one load.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct CurvePoint {
    /// The offered rate.
    pub rate: f64,
    /// The percentage of requests that succeeded within their latency threshold.
    pub good_share: Option<f64>,
    /// The median latency of successful requests, in milliseconds.
    pub p50_ms: Option<f64>,
    /// The p99 latency of successful requests, in milliseconds.
    pub p99_ms: Option<f64>,
}
