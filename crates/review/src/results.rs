//! The outcome of a review. It is serialised as the output of `gameday review --format json`.

use import::changes::Change;
use import::summary::Position;
use serde::Serialize;

/// How the new version of a system compares with the old one.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub struct Review {
    /// The review's overall result: a regression, no regression, or inconclusive.
    pub verdict: Verdict,
    /// The differences between the two versions.
    pub changes: Vec<ReviewedChange>,
    /// The mistakes in the configuration that only the new version has.
    pub mistakes: Vec<Mistake>,
    /// The regressions and improvements found by the fault drills, worst first.
    pub findings: Vec<Finding>,
    /// The fault drills that were run.
    pub drills: Vec<DrillName>,
    /// What the old and the new version cost without a fault. Absent if nothing was simulated.
    pub cost: Option<[Resources; 2]>,
    /// How the verdict depends on guessed values.
    pub guesses: Option<GuessReport>,
    /// The reasons why the review may have missed a regression, as complete sentences.
    pub doubts: Vec<String>,
    /// Other caveats about the result, as complete sentences.
    pub notes: Vec<String>,
    /// The number of simulations.
    pub runs: u64,
    /// Whether the review was interrupted, so that these results are incomplete.
    pub stopped_early: bool,
    /// The deployments that were compared. Only the command line fills this in.
    pub targets: Vec<ReviewedTarget>,
    /// The files that differ between the versions. Only the command line fills this in.
    pub files: Vec<ChangedFile>,
    /// Each smaller margin, with the indices of the changes that cause it. The verdict turns these into doubts.
    #[serde(skip)]
    pub(super) margins: Vec<(String, Vec<usize>)>,
}

/// A deployment whose two versions were compared.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ReviewedTarget {
    /// The name of the target, such as `production/web`.
    pub name: String,
    /// What the target is made of.
    pub description: String,
    /// The verdict for this target alone.
    pub verdict: Verdict,
}

/// A file that differs between the versions.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct ChangedFile {
    /// The path of the file.
    pub file: String,
    /// Whether the review has read it.
    pub status: FileStatus,
    /// The changed lines of a file of settings, each with `+` or `-`. What could be a secret is hidden.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub lines: Vec<String>,
}

/// What a review has done with a changed file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum FileStatus {
    /// The file is part of a target.
    Read,
    /// The file looks like deployment configuration, but no target that could be rendered has it.
    NotRead,
    /// The file has settings of the review itself: `gameday.ron`, or assumptions.
    Settings,
    /// `gameday.ron` says to ignore the file.
    Ignored,
    /// The file is not deployment configuration.
    Other,
    /// The file belongs only to a target that the command did not ask for.
    OtherTarget,
}

impl ChangedFile {
    /// A file with this `status`.
    pub fn new(file: String, status: FileStatus) -> ChangedFile {
        ChangedFile { file, status, lines: Vec::new() }
    }
}

/// The conclusion of a review.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Verdict {
    /// The new version does worse in a fault drill, or its configuration has a new mistake.
    Regression,
    /// No regression was found, but there are [doubts](Review::doubts).
    Inconclusive,
    /// No regression was found.
    #[default]
    NoRegression,
}

/// What a review has found out about one change. A change that fits several classes gets the last of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Class {
    /// The review says nothing about the change.
    NotAssessed,
    /// The change was simulated, and no drill is worse.
    NoWorse,
    /// A modelled margin shrinks, or the change trades one drill for another.
    LessMargin,
    /// A drill is worse across the range of the guesses.
    Worse,
    /// The change causes a configuration error, or breaks a reference or an address.
    Invalid,
}

/// A configuration change, and what the review has found out about it.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct ReviewedChange {
    /// The change to the configuration.
    #[serde(flatten)]
    pub change: Change,
    /// The class of the change, whether or not it is accepted.
    pub class: Class,
    /// The margins that the change reduces and the watched patterns that it matches, as complete sentences.
    pub doubts: Vec<String>,
    /// Whether this change affects the simulated system.
    pub is_modelled: bool,
    /// Why the change, or part of it, is not assessed, if that is known.
    pub reason: Option<String>,
    /// The name under which the change can be accepted, such as `change-1f3a9c0d`.
    pub id: String,
    /// The reason for which the change is accepted.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub accepted: Option<String>,
}

impl ReviewedChange {
    pub(super) fn new(change: Change, is_modelled: bool) -> ReviewedChange {
        ReviewedChange {
            reason: change.omitted.clone(),
            change,
            class: Class::NotAssessed,
            doubts: Vec::new(),
            is_modelled,
            id: String::new(),
            accepted: None,
        }
    }
}

/// A mistake that is likely to cause an outage, or a file that can no longer be read.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Mistake {
    /// The file and line of the mistake, if known.
    pub position: Option<Position>,
    /// A description of the configuration mistake.
    pub message: String,
    /// The indices of the changes that cause the mistake. Reverting any one of them removes it.
    pub changes: Vec<usize>,
    /// Whether all those changes are accepted.
    pub is_accepted: bool,
}

impl Mistake {
    pub(super) fn new(position: Option<Position>, message: String, changes: Vec<usize>) -> Mistake {
        Mistake { position, message, changes, is_accepted: false }
    }
}

/// Identifies a fault drill by its kind and its target.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DrillName {
    /// The kind of fault drill, such as "zone loss".
    pub drill: &'static str,
    /// The service or component that the drill targets. Absent for a drill of the whole system.
    pub subject: Option<String>,
    /// The deployment in which the drill ran, if the review has several.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub target: Option<String>,
}

/// A harm metric that differs between the old and new versions in one fault drill.
#[derive(Clone, Debug, PartialEq, Serialize)]
pub struct Finding {
    /// The fault drill in which the difference appeared.
    #[serde(flatten)]
    pub drill: DrillName,
    /// What the fault drill does, as a clause for use in a sentence, such as "traffic doubles".
    pub description: String,
    /// The name of the metric that differs, such as "failed or slow requests".
    pub measure: String,
    /// True if the metric is the fraction of runs in which something happens, and false if it is a count.
    pub is_share: bool,
    /// The metric's mean in the old version.
    pub base: f64,
    /// The metric's mean in the new version.
    pub head: f64,
    /// The metric's mean in the new version with the responsible changes reverted, for a regression.
    pub reverted: Option<f64>,
    /// The mean number of all requests per run, if the metric counts requests.
    pub requests: Option<f64>,
    /// Whether the new version is worse, better, a trade-off or undecided in this metric.
    pub effect: Effect,
    /// The number of seeds on which both versions were run.
    pub seeds: u32,
    /// The indices of the changes that are responsible.
    pub changes: Vec<usize>,
    /// How the responsible changes were confirmed. Absent if no single change is responsible.
    pub confirmed_by: Option<Confirmation>,
    /// The root cause of the worst incident in whichever version did worse.
    pub cause: Option<String>,
    /// Scenario files for the old and new versions that reproduce the run with the largest difference.
    #[serde(skip)]
    pub scenarios: [String; 2],
}

/// How the new version compares with the old one in a harm metric.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// The new version is significantly worse.
    Worse,
    /// The new version seems worse, but the results vary too much to be sure, or depend on a guess.
    Undecided,
    /// The new version is worse here, but better as a whole.
    TradeOff,
    /// The new version is significantly better.
    Better,
    /// The new version is or seems worse, and the responsible changes are accepted.
    Accepted,
}

/// The experiment that shows a change to be responsible.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Confirmation {
    /// Reverting only this change removes at least a quarter of the difference.
    Reverting,
    /// Applying only this change to the old version gives at least half of the difference, or causes a regression by
    /// itself.
    Applying,
}

/// The mean resources that the pods of a system use.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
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

impl Resources {
    pub(super) fn add(&mut self, other: &Resources) {
        self.replicas += other.replicas;
        self.cores += other.cores;
        self.memory_bytes += other.memory_bytes;
        self.dollars_per_hour = self.dollars_per_hour.into_iter().chain(other.dollars_per_hour).reduce(|a, b| a + b);
    }
}

/// The sensitivity of the verdict to guessed input values, found by testing the range of each kind of value.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize)]
pub struct GuessReport {
    /// The number of lines that are marked as guesses.
    pub count: usize,
    /// The kinds of guessed value that were varied, such as "start-up times".
    pub varied: Vec<&'static str>,
    /// The kinds of guess that change the verdict.
    pub decisive: Vec<DecisiveGuess>,
}

/// A kind of guessed value that makes a regression appear or disappear within its range.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct DecisiveGuess {
    /// The kind of guess, such as "start-up times".
    pub guess: &'static str,
    /// The entry of the scenario's `unknowns`, if the kind is "unknowns".
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unknown: Option<String>,
    /// True if a larger value changes the verdict, and false if a smaller one does.
    pub is_doubled: bool,
    /// The last tested value at which the verdict holds, such as "12 s".
    pub holds_at: String,
    /// The first tested value at which it changes.
    pub changes_at: String,
    /// The fault drill that shows a regression when the guessed value is varied. Absent if varying the value instead
    /// removes the regression caused by `change`.
    pub worse: Option<DrillName>,
    /// The index of the change whose regression disappears with the varied guess, if one change is responsible.
    pub change: Option<usize>,
    /// The values at which the verdict holds, as a noun phrase.
    #[serde(skip)]
    pub(super) limit: String,
    /// A sentence on how to settle the guess.
    #[serde(skip)]
    pub(super) advice: Option<String>,
}
