//! The result of a capacity analysis (a [`Question`](crate::Question)), serialised as the output of `gameday capacity
//! --format json`.
//!
//! Rates are in requests per second, at the peak of the load.

use gameday_studies::trials::results::CheckValue;
use serde::Serialize;
use sim_core::condition::Condition;
use sim_core::results::Verdict;

/// The capacity of a scenario.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Capacity {
    /// The name of the scenario.
    pub scenario: String,
    /// The highest load that is shown to pass or, for a target load, the recommended sizes.
    pub recommended: Option<Recommended>,
    /// The run at today's load, if it does not pass although the higher recommended load does.
    pub fails_today: Option<Recommended>,
    /// The gaps of the scenario and the faults without an effect, which make the answer inconclusive.
    pub conditions: Vec<Condition>,
    /// Whether a maximum load was found, or the checks pass or fail at every load.
    pub status: Status,
    /// The highest rate at which the checks pass. It is 0 if they fail even at the lowest load, and absent if no limit
    /// was found.
    pub max_rate: Option<f64>,
    /// The highest request rate at which the checks pass with statistical significance, and with every unknown at its
    /// worst, if one was found.
    pub max_rate_low: Option<f64>,
    /// The lowest request rate at which the checks fail with statistical significance, and with every unknown at its
    /// best, if one was found.
    pub max_rate_high: Option<f64>,
    /// The unknown that lowers the limit most, if the scenario has any.
    pub widest_unknown: Option<WidestUnknown>,
    /// The rate at which the busiest CPU would be fully used, if any CPU is limited.
    pub utilisation_bound: Option<UtilisationBound>,
    /// The same with every unknown at its worst, if the scenario has any.
    pub utilisation_bound_low: Option<UtilisationBound>,
    /// The name of the service or component that limits the maximum load.
    pub bottleneck: Option<String>,
    /// The scenario's current request rate, before scaling.
    pub rate: f64,
    /// `max_rate` divided by `rate`, minus 1.
    pub headroom: Option<f64>,
    /// The lowest and the highest rate that were tried.
    pub tried: (f64, f64),
    /// The check results just above the maximum load or, if no maximum was found, at the last load tried.
    pub checks: Vec<CheckValue>,
    /// Whether the scenario has no checks, so that a default SLO was used.
    pub default_checks: bool,
    /// The pod, node or zone loss that determines the maximum load, such as "zone 1 of europe". If the checks fail at
    /// every load, this lists each loss that is enough to make them fail.
    pub worst_losses: Vec<String>,
    /// The first bottleneck, followed by the one that appears once the first has more capacity.
    pub bottlenecks: Vec<Bottleneck>,
    /// The highest load at which the system recovers by itself from a short overload.
    pub recovery: Option<Recovery>,
    /// The cheapest replica counts and other capacity settings that handle the target load.
    pub sizing: Option<Sizing>,
    /// How the result depends on the values marked `// guess`.
    pub guesses: Option<Guesses>,
    /// The metrics at a range of loads, in ascending order.
    pub curve: Vec<CurvePoint>,
    /// Caveats about the result, as complete sentences.
    pub notes: Vec<String>,
    /// The number of replications run for each load near the maximum.
    pub replications: u32,
    /// The number of simulation runs needed to find the maximum load.
    pub limit_runs: u64,
    /// The total number of simulation runs.
    pub runs: u64,
    /// Whether the analysis was interrupted, so that these results are incomplete.
    pub stopped_early: bool,
}

impl Capacity {
    /// Whether the system is shown to take today's load or, with the recommended sizes, the target load.
    pub fn verdict(&self) -> Verdict {
        let is_metastable =
            self.recovery.as_ref().is_some_and(|found| found.is_metastable && found.max_rate < self.rate);
        match (&self.sizing, &self.recommended) {
            (Some(sizing), _) if !sizing.is_confirmed => Verdict::Fail,
            (None, _) if self.widest_unknown.is_some() && self.is_rate_in_range() => Verdict::Inconclusive,
            (None, _) if self.headroom.is_some_and(|headroom| headroom < 0.0) => Verdict::Fail,
            _ if self.fails_today.as_ref().is_some_and(|run| run.verdict == Verdict::Fail) => Verdict::Fail,
            _ if self.fails_today.is_some() || self.stopped_early || is_metastable => Verdict::Inconclusive,
            (Some(_), Some(run)) => run.verdict,
            (None, Some(run)) if run.rate >= self.rate => run.verdict,
            _ => Verdict::Inconclusive,
        }
    }

    /// Whether today's rate lies within the interval of the limit.
    pub fn is_rate_in_range(&self) -> bool {
        self.max_rate_low.is_none_or(|low| low < self.rate) && self.max_rate_high.is_none_or(|high| self.rate < high)
    }
}

/// The unknown that lowers the load limit most.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct WidestUnknown {
    /// Its name in the scenario's `unknowns`.
    pub name: String,
    /// What it varies, as a noun phrase.
    pub subject: String,
    /// Its least favourable value.
    pub worst: String,
    /// The limit with that value, and the estimates of the other unknowns.
    pub max_rate: f64,
    /// How to find its real value.
    pub measure: Option<String>,
}

/// The bound that the utilisation law puts on the throughput: the cores, divided by the CPU time of a request.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct UtilisationBound {
    /// The service whose cores are used up first. `None` if those of the nodes are.
    pub service: Option<String>,
    /// The request rate at which that happens.
    pub rate: f64,
}

/// A run that supports the answer, and that `gameday run` can repeat.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Recommended {
    /// The request rate of the run.
    pub rate: f64,
    /// The arguments of `--set` that give the run its checks, load, sizes and worst loss.
    pub set: Vec<String>,
    /// The number of replications.
    pub replications: u32,
    /// The verdict of the run.
    pub verdict: Verdict,
}

/// The outcome of the search for the highest load at which the checks pass.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Status {
    /// The checks pass up to a load, and fail above it.
    Limited,
    /// The checks fail even at the lowest load that was tried.
    FailsAtAnyLoad,
    /// The checks pass even at the highest load that was tried.
    PassesAtEveryLoad,
    /// The analysis was interrupted before the search had a result.
    #[default]
    Unknown,
}

/// A service or component that limits the load.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Bottleneck {
    /// The name of the service or component.
    pub name: String,
    /// The request rate at which this bottleneck makes the checks fail, after any earlier bottlenecks have been given
    /// more capacity.
    pub rate: f64,
    /// The root cause of the incident just above `rate`. Given only if it lies in this service or component, or if
    /// `is_idle` is true.
    pub cause: Option<String>,
    /// The bottleneck's worker or CPU utilisation at `rate`, whichever is higher, in percent.
    pub utilisation: Option<f64>,
    /// Whether the utilisation is so low that something other than workers or CPU must be the limit.
    pub is_idle: bool,
    /// Whether giving this bottleneck more replicas, connections or partitions raised the maximum load. Absent if it
    /// has no such setting.
    pub is_confirmed: Option<bool>,
}

/// The highest load at which a system recovers by itself from a short overload.
#[derive(Clone, Debug, PartialEq, Serialize)]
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

/// The cheapest capacity settings, such as replica and node counts, that were found to handle a target load.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Sizing {
    /// The target rate.
    pub rate: f64,
    /// Whether the checks pass with the proposed overrides in `set`, when rerun on seeds that the search did not use.
    pub is_confirmed: bool,
    /// The settings to change. Empty if no configuration passes the checks, or if the current one is already the
    /// cheapest.
    pub changes: Vec<Change>,
    /// The changes as arguments of `--set`.
    pub set: Vec<String>,
    /// The arguments of `--set` that raise the load to the target.
    pub load: Vec<String>,
    /// What the changes give up, such as the redundancy of a service.
    pub gives_up: Vec<String>,
    /// The cost before and after the changes. Absent if no configuration passes the checks.
    pub cost: Option<Cost>,
    /// The check results on seeds that the search did not use or, if no configuration passes, for the largest one
    /// tried.
    pub checks: Vec<CheckValue>,
    /// If no configuration passes the checks, the root cause that remains in the largest one tried.
    pub obstacle: Option<String>,
}

/// A setting and its new value.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Change {
    /// The path of the setting.
    pub path: String,
    /// The setting's current value in the scenario.
    pub from: String,
    /// The new value.
    pub to: String,
}

/// The cost of a system before and after resizing.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Cost {
    /// The unit of cost: "$/h", "nodes", "cores" (requested by pods) or "replicas". The first of these that the
    /// scenario supports is used.
    pub unit: &'static str,
    /// The cost of the unchanged scenario at its current load.
    pub today: f64,
    /// The cost with the new sizes, at the target load.
    pub sized: f64,
}

/// The result of varying each guessed value, from a tenth to ten times.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct Guesses {
    /// The number of lines that are marked as guesses.
    pub count: usize,
    /// The number of scenario lines marked `// guess` that were varied. The other marked lines contain no
    /// duration or count, or were skipped because too many lines are marked.
    pub varied: usize,
    /// The guesses that change the result.
    pub decisive: Vec<GuessEffect>,
}

/// A guessed value that changes the capacity result within its range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct GuessEffect {
    /// The line number of the guess in the scenario, counted from 1.
    pub line: usize,
    /// The text of the line that contains the guess.
    pub text: String,
    /// True if a larger value changes the result, and false if a smaller one does.
    pub is_doubled: bool,
    /// The smallest tested factor that changes the result, as a percentage: 150 for a value 1.5 times as large or small.
    pub factor_percent: u32,
    /// True if varying the guess lowers the system's capacity, and false if it raises it.
    pub is_worse: bool,
}

/// The request metrics at one load.
#[derive(Clone, Debug, PartialEq, Serialize)]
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
