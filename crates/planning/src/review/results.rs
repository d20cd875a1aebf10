//! The outcome of a review. It is serialised as the output of `gameday review --format json`.

use import::changes::Change;
use import::summary::Position;
use serde::Serialize;

/// How the new version of a system compares with the old one.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Review {
    /// The conclusion.
    pub verdict: Verdict,
    /// The differences between the two versions.
    pub changes: Vec<ReviewedChange>,
    /// The mistakes in the configuration that only the new version has.
    pub mistakes: Vec<Mistake>,
    /// The differences that the drills have shown, the worst first.
    pub findings: Vec<Finding>,
    /// Each drill that was run.
    pub drills: Vec<DrillName>,
    /// What the old and the new version cost without a fault. Absent if nothing was simulated.
    pub cost: Option<[Resources; 2]>,
    /// How the verdict depends on guessed values.
    pub guesses: Option<GuessReport>,
    /// Why the verdict can be a false pass, in sentences.
    pub doubts: Vec<String>,
    /// Other caveats about the result, as complete sentences.
    pub notes: Vec<String>,
    /// The number of simulations.
    pub runs: u64,
    /// Whether the work was stopped before all parts of the answer were known.
    pub stopped_early: bool,
}

/// The conclusion of a review.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Verdict {
    /// A drill is worse, or the configuration has a new mistake.
    Regression,
    /// No regression was found, but there are [doubts](Review::doubts).
    Inconclusive,
    /// No regression was found.
    #[default]
    NoRegression,
}

/// A change, and what the review could do with it.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct ReviewedChange {
    /// The change.
    #[serde(flatten)]
    pub change: Change,
    /// Whether it changes the simulated system.
    pub is_modelled: bool,
    /// Why all or a part of it is not modelled, if that is known.
    pub reason: Option<String>,
}

/// A mistake that is likely to cause an outage, or a file that can no longer be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct Mistake {
    /// The file and line of the mistake, if known.
    pub position: Option<Position>,
    /// What is wrong.
    pub message: String,
    /// The indices of the changes that cause the mistake. Reverting any one of them removes it.
    pub changes: Vec<usize>,
}

/// A drill and its subject.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DrillName {
    /// The kind, such as "zone loss".
    pub drill: &'static str,
    /// The service or component that it hits. Absent for a drill of the whole system.
    pub subject: Option<String>,
}

/// A measure of harm that differs in a drill.
#[derive(Clone, Debug, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Finding {
    /// The drill.
    #[serde(flatten)]
    pub drill: DrillName,
    /// What happens in the drill, as a clause.
    pub description: String,
    /// What differs, such as "failed or slow requests".
    pub measure: String,
    /// Whether the measure is the share of the runs in which something happens. Otherwise it is a count.
    pub is_share: bool,
    /// Its mean in the old version.
    pub base: f64,
    /// Its mean in the new version.
    pub head: f64,
    /// The conclusion.
    pub effect: Effect,
    /// The number of seeds on which both versions were run.
    pub seeds: u32,
    /// The indices of the changes that are responsible.
    pub changes: Vec<usize>,
    /// How the responsible changes were confirmed. Absent if no single change is responsible.
    pub confirmed_by: Option<Confirmation>,
    /// The root cause of the worst incident on the worse side.
    pub cause: Option<String>,
    /// The old and the new version in the run that differs most, as scenario files.
    #[serde(skip)]
    pub scenarios: [String; 2],
}

/// How a measure differs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Effect {
    /// The new version is significantly worse.
    Worse,
    /// The new version seems worse, but the results vary too much to be sure.
    Undecided,
    /// The new version is worse, but the same change gains far more in other drills.
    TradeOff,
    /// The new version is significantly better.
    Better,
}

/// The experiment that shows a change to be responsible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Confirmation {
    /// Reverting it alone removes at least a quarter of the difference.
    Reverting,
    /// Applying it alone to the old version gives at least half of the difference, or a regression of its own.
    Applying,
}

/// The mean resources that the pods of a system use.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[non_exhaustive]
pub struct Resources {
    /// Running replicas.
    pub replicas: f64,
    /// Requested cores.
    pub cores: f64,
    /// Requested memory in bytes.
    pub memory_bytes: f64,
    /// The cost of the nodes in dollars per hour, if they have prices.
    pub dollars_per_hour: Option<f64>,
}

/// The result of halving and doubling each kind of guess.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct GuessReport {
    /// The number of lines that are marked as guesses.
    pub count: usize,
    /// The kinds that were varied, such as "start-up times".
    pub varied: Vec<&'static str>,
    /// The kinds of guess that change the verdict.
    pub decisive: Vec<DecisiveGuess>,
}

/// A kind of guess with which a regression appears or disappears.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
#[non_exhaustive]
pub struct DecisiveGuess {
    /// The kind of guess, such as "start-up times".
    pub guess: &'static str,
    /// Whether it is doubled, which for a start-up time means at least 30 s. Otherwise it is halved.
    pub is_doubled: bool,
    /// The drill that becomes worse with the varied guess. Absent if the regression of `change` disappears instead.
    pub worse: Option<DrillName>,
    /// The index of the change whose regression disappears with the varied guess, if one change is responsible.
    pub change: Option<usize>,
}
