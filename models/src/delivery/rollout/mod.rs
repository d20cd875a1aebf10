//! Rollouts: how a service goes from one version to the next.
//!
//! A rollout is a state machine. Whenever pods changed, or at the time it asked for, it is shown a [`View`]
//! of the sets of pods involved and of what their requests met, and answers with a [`Plan`]: how many
//! pods each set shall have, who gets the traffic, and how the release stands. Whoever asks turns the
//! differences into commands; the plan is a wish, and the next view shows what came of it.
//!
//! ```text
//! stable ●●●●●●●●●○      the version that serves, and the last one known to be good
//! canary ●○              the new one: "new" of a Deployment, "preview" of a blue-green switch
//! older  ●               what an earlier release has left behind when the next one overtook it
//! ```
//!
//! The rules are those of Kubernetes' Deployments (`sync`, `Rolling`, `Recreate`), Argo Rollouts (`Canary`,
//! `BlueGreen`, `analysis`) and Flagger (`Progressive`); `AbTest` is a textbook's, `DeployScript` many a team's own.
//! Left out: anything that waits for a person's word, Argo's experiments, and webhooks.

mod ab_test;
pub mod analysis;
pub mod bandit;
mod blue_green;
pub mod canary;
mod deploy_script;
mod progress;
pub mod progressive;
mod recreate;
mod rolling;
pub mod sync;

pub use ab_test::AbTest;
pub use blue_green::BlueGreen;
pub use canary::Canary;
pub use deploy_script::DeployScript;
pub use progressive::Progressive;
pub use recreate::Recreate;
pub use rolling::Rolling;

use analysis::Demand;
use dyn_clone::DynClone;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::stats::Histogram;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time, strategies};

use crate::outcome::Outcome;
use crate::support::labelled::labelled;

/// Steers one release from one version to the next.
pub trait RollOut: DynClone {
    /// What shall be, given what is; asked whenever pods changed, and at the time that the last plan named.
    fn look(&mut self, now: Time, view: &View<'_>) -> Plan;
}

dyn_clone::clone_trait_object!(RollOut);

/// What a rollout is set to.
pub trait Settings {
    /// What is wrong with the settings, if anything is: "field: complaint".
    fn check(&self) -> Result<(), String>;

    /// Validates the settings. The default calls [`check`](Self::check) and returns its text without a field path.
    fn validate(&self) -> Result<(), SettingsError> {
        crate::support::refuse::from_check(self.check())
    }

    /// How long a pod must have been ready until it counts as available.
    fn min_ready(&self) -> SimDuration;

    /// Whether a router divides the traffic; if not, each ready pod is as good as any other.
    fn routes(&self) -> bool {
        true
    }

    /// The most pods above, and the most missing below, the wanted number that it brings about, where it
    /// promises any.
    fn bounds(&self, _replicas: u32) -> Option<(u32, u32)> {
        None
    }

    /// What its analyses demand of the traffic, as far as the share is known that the new version has then.
    fn demands(&self) -> Vec<Demand> {
        Vec::new()
    }

    /// Changes worth trying.
    fn levers(&self) -> Vec<CandidateChange> {
        Vec::new()
    }

    /// The running rollout; the settings have been checked.
    fn build(&self) -> Box<dyn RollOut>;
}

strategies! {
    /// How a service goes from one version to the next.
    pub enum Rollout: Settings {
        /// Kubernetes' rolling update: a few pods at a time, within max_surge and max_unavailable.
        Rolling(Rolling),
        /// All old pods end, then the new ones start: a gap, but never two versions at once.
        Recreate(Recreate),
        /// A whole second set beside the first, checked, then all traffic switches at once; and back.
        BlueGreen(BlueGreen),
        /// Argo Rollouts' canary: traffic in steps, with pauses and analyses, and an abort.
        Canary(Canary),
        /// Flagger's: each interval a step more of the traffic if the checks hold; also A/B and mirroring.
        Progressive(Progressive),
        /// A deploy script's: pull, back up, replace all at once, look ten times, else the image before.
        DeployScript(DeployScript),
        /// An A/B test: both versions serve their share of the customers until one is surely better.
        AbTest(AbTest),
    }
}

impl Default for Rollout {
    fn default() -> Rollout {
        Rollout::Rolling(Rolling::default())
    }
}

/// What is worth trying instead of a rollout that gives a new version to everybody.
fn careful_ways() -> Vec<CandidateChange> {
    let canary =
        r#"Canary(steps: [SetWeight(1), Analysis(checks: [ErrorRate(max: "2%")], interval: "30s", count: 2)])"#;
    vec![
        CandidateChange::new(
            "",
            "Rolling(max_surge: 1, max_unavailable: 0)",
            "a release by one more server and none less",
        ),
        CandidateChange::new("", canary, "a release to 1 % first, taken back if it fails"),
    ]
}

/// A set of pods of one version.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SetView {
    /// Pods it shall have.
    pub spec: u32,
    /// Pods it has that are not ending.
    pub pods: u32,
    /// Those of them that are ready.
    pub ready: u32,
    /// Those that have been ready for `min_ready`.
    pub available: u32,
    /// Pods that are ending.
    pub ending: u32,
}

/// What the requests of a version met.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct Observed {
    /// Requests that ended.
    pub requests: u64,
    /// Those of them that failed.
    pub errors: u64,
    /// Those of them that were made again, because one before had failed.
    pub retries: u64,
    /// Those of them whose answer was wrong, as people say who got it, or somebody who looks through them.
    pub wrong: u64,
    /// How long the others took, in nanoseconds.
    pub latency: Histogram,
}

impl Observed {
    /// Counts one request that ended.
    pub fn record(&mut self, outcome: Outcome, latency: SimDuration) {
        self.requests += 1;
        match outcome {
            Outcome::Wrong => self.wrong += 1,
            _ if outcome.is_ok() => self.latency.record(latency.as_nanos()),
            _ => self.errors += 1,
        }
    }

    /// Adds what `other` has seen.
    pub fn merge(&mut self, other: &Observed) {
        self.requests += other.requests;
        self.errors += other.errors;
        self.retries += other.retries;
        self.wrong += other.wrong;
        self.latency.merge(&other.latency);
    }

    /// Forgets everything.
    pub fn clear(&mut self) {
        (self.requests, self.errors, self.retries, self.wrong) = (0, 0, 0, 0);
        self.latency.clear();
    }

    /// The share of requests that failed; `None` without requests.
    pub fn error_rate(&self) -> Option<f64> {
        (self.requests > 0).then(|| self.errors as f64 / self.requests as f64)
    }

    /// The share of answers that were right; `None` without answers.
    pub fn accuracy(&self) -> Option<f64> {
        let answers = self.requests - self.errors;
        (answers > 0).then(|| 1.0 - self.wrong as f64 / answers as f64)
    }
}

/// How things stand.
#[derive(Clone, Copy, Debug)]
pub struct View<'a> {
    /// Replicas that the user or an autoscaler wants.
    pub replicas: u32,
    /// Those before the last change of `replicas`.
    pub replicas_before: u32,
    /// The version that was good so far.
    pub stable: SetView,
    /// The new one.
    pub canary: SetView,
    /// Others on their way out, newest first.
    pub older: &'a [SetView],
    /// The share of traffic that the router sends to the canary now, in percent.
    pub weight: u32,
    /// What requests to the stable version met since the last look.
    pub stable_seen: &'a Observed,
    /// What requests to the canary met since the last look.
    pub canary_seen: &'a Observed,
}

/// Who gets the traffic, where a router decides.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Traffic {
    /// The canary's share, in percent.
    pub canary: u32,
    /// Whether the canary gets a copy of each request besides, whose answer nobody waits for.
    pub mirror: bool,
    /// If set, `canary` is of this share of the users (in millionths) only, and the others never see it.
    pub users: Option<u32>,
}

impl Traffic {
    /// The share of all requests that the canary gets, in percent, where users ask equally often.
    pub fn share(&self) -> u32 {
        self.users.map_or(self.canary, |users| (u64::from(self.canary) * u64::from(users)).div_ceil(1_000_000) as u32)
    }
}

labelled! {
    /// How far a release is.
    #[derive(Default, Serialize, Deserialize, JsonSchema)]
    #[serde(deny_unknown_fields)]
    pub enum Phase {
        /// Pods start, traffic moves.
        #[default]
        Progressing = "progressing",
        /// It waits at a step for the time set.
        Paused = "paused",
        /// It waits at a step until an analysis has decided.
        Analysing = "analysing",
        /// An analysis could not decide, or nothing moves any more: it waits for a person.
        Stalled = "stalled",
        /// The new version is taken to be good and takes over.
        Promoting = "promoting",
        /// The old version's pods are given back.
        Finalising = "finalising",
        /// The new version serves all.
        Promoted = "promoted",
        /// It goes back.
        Aborting = "aborting",
        /// The old version serves all again.
        RolledBack = "rolled_back",
    }
}

labelled! {
    /// Why a release went back, or no further.
    pub enum Reason {
        /// Too many requests to the new version failed.
        ErrorRate = "error_rate",
        /// Requests to the new version took too long.
        Latency = "latency",
        /// A test found the new version slower than the old one.
        Slower = "slower",
        /// Too few requests to decide.
        Inconclusive = "inconclusive",
        /// Too many answers of the new version were wrong.
        Accuracy = "accuracy",
        /// It is not better than the old one, as far as the test can tell.
        NoGain = "no_gain",
        /// It has answered more customers than its share, or fewer: what the test found cannot be trusted.
        SampleRatio = "sample_ratio",
        /// No progress for too long.
        ProgressDeadline = "progress_deadline",
        /// The next release came before this one was through.
        Superseded = "superseded",
    }
}

/// What shall be.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Plan {
    /// Pods of the stable version.
    pub stable: u32,
    /// Pods of the new one.
    pub canary: u32,
    /// Pods of the others, in the order of the view.
    pub older: Vec<u32>,
    /// Who gets the traffic; `None` where each ready pod does.
    pub traffic: Option<Traffic>,
    /// How far the release is.
    pub phase: Phase,
    /// Why it goes back, or no further.
    pub reason: Option<Reason>,
    /// Requests to the canary that the verdict rests on; zero as long as there is none.
    pub judged: u64,
    /// When to be asked again, though nothing changes.
    pub again: Option<Time>,
    /// Whether nothing is left to be done, but to keep the version that has won as large as is wanted.
    pub done: bool,
}

/// The earlier of two times, where there are any.
pub(crate) fn earlier(one: Option<Time>, other: Option<Time>) -> Option<Time> {
    one.into_iter().chain(other).min()
}

#[cfg(test)]
mod tests;
