//! Detects faults and operator actions that affected nothing. Such a run did not test what its scenario describes.

use serde::{Deserialize, Serialize};

use crate::results::Results;

/// The reason why a fault or an operator action had no effect in a replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Miss {
    /// The run ended before the fault or action was due or was triggered.
    NeverFired,
    /// No pod, node or member matched the target of the fault or action.
    NoTarget,
    /// The fault or action ended before the warm-up did.
    WarmUp,
    /// No request used the target while the fault or action was in effect.
    Unused,
    /// The change was still waiting for the control plane or a GitOps controller at the end of the run.
    NotApplied,
}

impl Miss {
    /// All the reasons why a fault or an action can have no effect.
    pub const ALL: &[Miss] = &[Miss::NeverFired, Miss::NoTarget, Miss::WarmUp, Miss::Unused, Miss::NotApplied];

    /// The name of the metric that records this reason. Its value is 1 in a replication where the fault or action had
    /// no effect for this reason, and 0 otherwise.
    pub const fn metric(self) -> &'static str {
        match self {
            Miss::NeverFired => "missed.never_fired",
            Miss::NoTarget => "missed.no_target",
            Miss::WarmUp => "missed.warm_up",
            Miss::Unused => "missed.unused",
            Miss::NotApplied => "missed.not_applied",
        }
    }

    /// The identifier in machine-readable output, such as "no_target".
    pub fn id(self) -> &'static str {
        &self.metric()["missed.".len()..]
    }

    /// What to change so that the fault or action takes effect.
    pub const fn remedy(self) -> &'static str {
        match self {
            Miss::NeverFired => "change its `when`, or raise `duration`",
            Miss::NoTarget => "change its `target`",
            Miss::WarmUp => "move it after the warm-up",
            Miss::Unused => "send traffic to its target",
            Miss::NotApplied => "raise `duration`",
        }
    }

    /// Why the fault or action had no effect, as a clause.
    pub const fn explanation(self) -> &'static str {
        match self {
            Miss::NeverFired => "it never fired before the end of the run",
            Miss::NoTarget => "nothing matched its target when it fired",
            Miss::WarmUp => "it was over within the warm-up, which the metrics exclude",
            Miss::Unused => "no request used its target while it was in effect",
            Miss::NotApplied => "it still waited for the control plane or for GitOps at the end of the run",
        }
    }
}

/// A fault or an operator action that had no effect in any replication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missed {
    /// Whether this is a "fault" or an "action".
    pub kind: String,
    /// The name of the fault or action in results, such as "Crash web".
    pub name: String,
    /// Why the fault or action had no effect. If replications differ, this is the first reason in [`Miss::ALL`] that
    /// occurred.
    pub reason: Miss,
}

impl Missed {
    /// Finds the faults and actions that had no effect in any replication. Each item of `metrics` is a metric's kind,
    /// subject and name, with its mean over the replications.
    pub fn among(metrics: &mut dyn Iterator<Item = ([&str; 3], f64)>) -> Vec<Missed> {
        let mut found: Vec<(Missed, f64)> = Vec::new();
        for ([kind, name, metric], share) in metrics.filter(|(_, share)| *share > 0.0) {
            let Some(&reason) = Miss::ALL.iter().find(|miss| miss.metric() == metric) else { continue };
            match found.iter_mut().find(|(known, _)| known.kind == kind && known.name == name) {
                Some((_, sum)) => *sum += share,
                None => found.push((Missed { kind: kind.to_owned(), name: name.to_owned(), reason }, share)),
            }
        }
        found.into_iter().filter(|(_, share)| *share > 1.0 - 1e-9).map(|(missed, _)| missed).collect()
    }

    /// A human-readable clause: "the fault Crash web hit nothing: nothing matched its target when it fired".
    pub fn describe(&self) -> String {
        format!("the {} {} hit nothing: {}", self.kind, self.name, self.reason.explanation())
    }
}

impl Results {
    /// Returns the faults and operator actions that had no effect in any replication.
    pub fn missed(&self) -> Vec<Missed> {
        Missed::among(&mut self.figures.iter().map(|measured| {
            let metric = &measured.metric;
            ([metric.kind.as_str(), &metric.subject, &metric.name], measured.value)
        }))
    }
}
