//! Faults and operator actions that hit nothing. A run with one did not test what its scenario describes.

use crate::results::Results;

/// Why a fault or an action hit nothing in a replication.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Miss {
    /// Its time or its trigger did not come before the end of the run.
    NeverFired,
    /// No pod, node or member matched its target.
    NoTarget,
    /// It was over before the end of the warm-up.
    WarmUp,
    /// No request used what it hit.
    Unused,
    /// It still waited for the control plane or a GitOps controller at the end of the run.
    NotApplied,
}

impl Miss {
    /// Every reason.
    pub const ALL: &[Miss] = &[Miss::NeverFired, Miss::NoTarget, Miss::WarmUp, Miss::Unused, Miss::NotApplied];

    /// The metric of a fault or an action that is 1 in a replication with this miss, and otherwise 0.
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

    const fn explanation(self) -> &'static str {
        match self {
            Miss::NeverFired => "it never fired before the end of the run",
            Miss::NoTarget => "nothing matched its target when it fired",
            Miss::WarmUp => "it was over within the warm-up, which the metrics exclude",
            Miss::Unused => "no request used its target while it was in effect",
            Miss::NotApplied => "it still waited for the control plane or for GitOps at the end of the run",
        }
    }
}

/// A fault or an action that hit nothing in any replication.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Missed {
    /// "fault" or "action".
    pub kind: String,
    /// Its name in results, such as "Crash web".
    pub name: String,
    /// The reason. If it differs between replications, the first of [`Miss::ALL`] that occurred.
    pub reason: Miss,
}

impl Missed {
    /// Finds the misses among metrics, each given as its kind, subject and name, and its mean over the replications.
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
    /// The faults and actions that hit nothing in any replication.
    pub fn missed(&self) -> Vec<Missed> {
        Missed::among(&mut self.figures.iter().map(|measured| {
            let metric = &measured.metric;
            ([metric.kind.as_str(), &metric.subject, &metric.name], measured.value)
        }))
    }
}
