//! Finds the drills in which the system loses data. As in a run, any amount counts unless `allow` accepts it.

use gameday_analysis::assessment::CheckId;
use gameday_studies::trials::runner::Halt;
use sim_core::results::Verdict;

use super::bench::{Bench, Outcome};
use super::results::WeakPoint;
use super::{Auditor, sentence};
use crate::drill::Kind;
use crate::harm_metrics::Measure;

const DRILLS: [Kind; 5] = [Kind::PodKill, Kind::Rollout, Kind::Drain, Kind::Zone, Kind::AllKilled];

/// Harm to the data of one component.
#[derive(Clone, PartialEq)]
pub(super) struct Loss {
    measure: Measure,
    component: String,
}

impl Outcome {
    /// The losses of data in any of its runs that `allow` does not accept.
    pub(super) fn losses(&self) -> Vec<Loss> {
        let assessment = self.runs.assessment();
        let mut losses = Vec::new();
        for condition in assessment.conditions().iter().filter(|condition| condition.verdict == Verdict::Fail) {
            if let Some(harm) = condition.harm.filter(|harm| harm.is_permanent()) {
                losses.push(Loss { measure: Measure::Harm(harm), component: condition.subject.clone() });
            }
        }
        for check in assessment.checks() {
            if let CheckId::Guarantees(store) = &check.id {
                losses.push(Loss { measure: Measure::Guarantees, component: store.clone() });
            }
        }
        losses
    }
}

impl Auditor<'_> {
    /// The finding that a drill of `name` has a `loss`. Its id names the loss, so that accepting it hides no other.
    pub(super) fn lost_data(&self, bench: &Bench<'_>, outcome: &Outcome, name: &str, loss: &Loss) -> WeakPoint {
        let Loss { measure, component } = loss;
        let (exposure, _) = bench.exposure(outcome, measure);
        let (id, what) = match measure {
            Measure::Harm(harm) => (harm.id(), format!("has {}", harm.label())),
            _ => ("guarantees", "violates its consistency guarantees".to_owned()),
        };
        let cause = sentence(&format!("If {}, {component} {what}", exposure.description));
        let subject = format!("{name}.{component}.{id}");
        WeakPoint {
            effect: Some(exposure),
            ..self.point(&subject, "loses-data", cause, self.subject.position(name, None))
        }
    }

    /// Reports each loss in the drills of the service `name`. They run without the remedies, which may not be applied.
    pub(super) fn audit_data(&mut self, name: &str) -> Result<(), Halt> {
        let has_components = self.system.is_some_and(|system| !system.scenario().components.is_empty());
        let Some(slice) = has_components.then(|| self.bench(self.subject, self.subject)).flatten() else {
            return Ok(());
        };

        let mut known = self.idle_losses.clone();
        for drill in slice.drills(name, &DRILLS) {
            if drill.operator_doubt(&self.subject.side).is_some()
                || slice.run(drill.clone())?.losses().iter().all(|loss| known.contains(loss))
            {
                continue;
            }

            let bench = self.system.filter(|_| self.extent.is_slice()).unwrap_or(&slice);
            let outcome = bench.run(drill)?;
            for loss in outcome.losses() {
                if !known.contains(&loss) {
                    let point = self.lost_data(bench, &outcome, name, &loss);
                    self.audit.findings.push(point);
                    known.push(loss);
                }
            }
        }
        Ok(())
    }
}
