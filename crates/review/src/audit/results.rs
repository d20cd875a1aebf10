//! The outcome of an audit. It is serialised as the output of `gameday audit --format json`.

use import::layout::targets::Patch;
use import::summary::Position;
use serde::Serialize;

use crate::Resources;

/// The weak points of one or more targets.
#[derive(Clone, Debug, Default, Serialize)]
pub struct Audit {
    /// The weak points.
    pub findings: Vec<WeakPoint>,
    /// The reasons why the audit may have missed one, as sentences.
    pub doubts: Vec<String>,
    /// Other caveats, as sentences.
    pub notes: Vec<String>,
    /// The services into which faults were injected.
    #[serde(skip)]
    pub services: Vec<String>,
    /// Each kind of weak point that the settings suggest, with its services, as in "no-pre-stop: web".
    #[serde(skip)]
    pub candidates: Vec<String>,
    /// The number of lines of the scenario that are guesses.
    pub guesses: usize,
    /// The number of simulations.
    pub runs: u64,
    /// Whether the audit was interrupted.
    pub stopped_early: bool,
}

/// Something that makes requests fail or an operation block.
#[derive(Clone, Debug, Serialize)]
pub struct WeakPoint {
    /// The name under which the finding can be accepted: the target, the subject and the kind.
    pub id: String,
    /// The kind of weak point, such as `no-pre-stop`.
    pub kind: &'static str,
    /// The service, node or zone.
    pub subject: String,
    /// The cause, as a sentence.
    pub cause: String,
    /// The setting that is responsible, or the object that lacks it.
    pub position: Option<Position>,
    /// The harm in the drill that shows it best. A mistake in the configuration has none.
    pub effect: Option<Exposure>,
    /// The remedy, if one has passed the drills.
    pub remedy: Option<TestedRemedy>,
    /// Why the usual remedy is not offered, as a sentence.
    pub no_remedy: Option<String>,
    /// The reason for which the finding is accepted.
    pub accepted: Option<String>,
}

/// The harm in one drill.
#[derive(Clone, Debug, Serialize)]
pub struct Exposure {
    /// The kind of drill, such as "rollout".
    pub drill: &'static str,
    /// What the drill does, as a clause.
    pub description: String,
    /// The name of the metric, such as "failed or slow requests".
    pub measure: String,
    /// Whether the metric is the fraction of runs in which something happens, and not a count.
    pub is_share: bool,
    /// The mean of the metric per run.
    pub before: f64,
    /// The mean number of all requests per run, if the metric counts requests.
    pub requests: Option<f64>,
    /// A scenario that reproduces the worst run.
    #[serde(skip)]
    pub scenario: String,
}

/// A change that has been applied to a copy, imported again and run through the drills.
#[derive(Clone, Debug, Serialize)]
pub struct TestedRemedy {
    /// What the remedy does, as a sentence.
    pub action: &'static str,
    /// What the user must check first, as a sentence.
    pub confirm: Option<&'static str>,
    /// The mean of the finding's metric with the remedy.
    pub after: f64,
    /// The resources of the system without and with the remedy.
    pub cost: [Resources; 2],
    /// The ids of the findings of the same service whose remedies were applied first.
    pub needs: Vec<String>,
    /// The remedy as a diff. It has no context, and hides what could be a secret.
    pub diff: String,
    /// Whether the diff is of the user's files. Otherwise it is of the rendered text.
    pub is_patch: bool,
    /// Whether a file that could have been patched is not in UTF-8.
    #[serde(skip)]
    pub has_other_encoding: bool,
    /// The edits of configuration files.
    #[serde(skip)]
    pub patch: Patch,
    /// The edits of a scenario, as overrides.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub overrides: Vec<String>,
}

impl WeakPoint {
    /// How serious the finding is: the fraction of the requests that it harms. A mistake comes before any of those, and a
    /// blocked operation counts as 1%.
    pub fn severity(&self) -> f64 {
        match &self.effect {
            None => f64::INFINITY,
            Some(Exposure { before, requests: Some(all), .. }) => before / all.max(1.0),
            Some(Exposure { before, .. }) => 0.01 * before.min(1.0),
        }
    }
}
