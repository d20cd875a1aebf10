//! Shrinks a confirmed violation: first its faults, then the run, then the system.
//!
//! The faults come first, because a smaller system could fail under faults that the real one tolerates. A smaller
//! system is accepted only if, without faults, it is as healthy as the original.

use sim_core::harm::Harm;
use sim_core::search::shrink;

use super::FaultSearch;
use super::confirm_violation::Proof;
use crate::goal::Measured;
use crate::outcome::Finding;
use crate::run_record::CompletedRun;
use crate::searched_scenario::Case;

/// Two results are alike if they differ by at most this factor.
const ALIKE: f64 = 1.25;
/// A shrunk system still counts as healthy if its fraction of bad requests rises by this much, to allow for noise.
const BAD_SHARE_NOISE: f64 = 0.001;

/// Whether a `smaller` system is as healthy as the `original`, both without faults.
///
/// Comparing incidents is not enough, because an unschedulable pod or a service that is always slow may cause no
/// incident.
fn is_as_healthy(smaller: &CompletedRun, original: &CompletedRun) -> bool {
    let harm = |run: &CompletedRun, harm: Harm| {
        let of_kind = || run.incidents.iter().filter(|incident| incident.harm == harm);
        (of_kind().count(), of_kind().map(|incident| incident.size as f64).sum::<f64>())
    };
    let is_no_worse = |kind: &Harm| {
        let (count, size) = harm(smaller, *kind);
        let (count_before, size_before) = harm(original, *kind);
        count <= count_before && size <= ALIKE * size_before
    };
    let now = &smaller.summary;
    let before = &original.summary;
    Harm::ALL.iter().all(is_no_worse)
        && now.unready <= before.unready
        && now.bad_share <= ALIKE * before.bad_share + BAD_SHARE_NOISE
        && now.latency_s <= ALIKE * before.latency_s
}

impl FaultSearch<'_> {
    /// Repeatedly replaces a case with a `simpler` one that still violates the goal and is healthy without its faults.
    fn shrunk(
        &mut self,
        (case, mut proof): (Case, Proof),
        goal: usize,
        simpler: &dyn Fn(&Case) -> Vec<Case>,
        is_alike: &dyn Fn(&Measured) -> bool,
    ) -> (Case, Proof) {
        let case = shrink(case, simpler, |case| {
            (!self.is_exhausted).then(|| {
                if !self.subject.is_viable(case) {
                    self.is_exhausted = self.limits.driver.is_stopped();
                    return false;
                }
                let found = self.confirm(case, goal, is_alike).filter(|_| self.is_sound(case) == Some(true));
                found.map(|found| proof = found).is_some()
            })
        });
        (case, proof)
    }

    /// Whether a shortened or reduced case meets every goal without its faults, and is as healthy as the original.
    fn is_sound(&mut self, case: &Case) -> Option<bool> {
        if case.duration == self.subject.duration && case.sizes.is_empty() {
            return Some(true);
        }
        let [control] = self.runs([(&self.subject.control(case), 0)])?;
        let meets_goals = self.subject.evaluate(case, &control).iter().all(Measured::is_met);
        if !meets_goals || case.sizes.is_empty() {
            return Some(meets_goals);
        }
        let [original] =
            self.runs([(&self.subject.control(&Case { sizes: Default::default(), ..case.clone() }), 0)])?;
        if !is_as_healthy(&control, &original) {
            return Some(false);
        }
        // Also check the smaller system over the full duration: a slight overload may not show in a short run.
        let full_length = Case { sizes: case.sizes.clone(), ..self.subject.case(Vec::new()) };
        let [long] = self.runs([(&self.subject.control(&full_length), 0)])?;
        Some(is_as_healthy(&long, &self.baseline))
    }

    /// Shrinks a confirmed case, and writes its scenario.
    pub(super) fn finding(&mut self, found: &Case, goal: usize, proof: Proof, is_known: bool) -> Finding {
        let subject = self.subject.clone();
        let milder = |case: &Case| {
            let simpler = subject.faults.simpler(&case.schedule).into_iter();
            let allowed = simpler.filter(|schedule| subject.faults.allow(&subject.given.scenario, schedule));
            allowed.map(|schedule| subject.case(schedule)).collect()
        };
        // If the system never recovered, accept milder faults only if it still never recovers. Slow recovery is a
        // different weakness.
        let was_ongoing = proof.with[0].is_ongoing;
        let is_as_lasting = |measured: &Measured| measured.is_ongoing || !was_ongoing;
        let mildest = self.shrunk((found.clone(), proof), goal, &milder, &is_as_lasting);
        let Proof { with, without, .. } = mildest.1.clone();
        // Reject a shorter run if it stops before the incident ends, because the system would then be reported as not
        // having recovered.
        let ends_alike = |measured: &Measured| measured.is_ongoing == with[0].is_ongoing;
        let shortest = self.shrunk(mildest, goal, &|case| subject.shorter(case), &ends_alike);
        // Accept a smaller system only if its result is similar. A very different result means that something else
        // broke.
        let used = shortest.1.with[0].used;
        let is_alike = |other: &Measured| ends_alike(other) && (used / ALIKE..=used * ALIKE).contains(&other.used);
        let (case, proof) = self.shrunk(shortest, goal, &|case| subject.smaller(case), &is_alike);
        let goal = subject.goals[goal].clone();
        let mut edits =
            vec![format!("description={:?}", format!("Found by gameday search. Violates the goal: {}.", goal.words()))];
        if proof.replications != subject.given.scenario.replications {
            edits.push(format!("replications={}", proof.replications));
        }
        let shorter = (case.duration < subject.duration).then(|| format!("duration={}", case.duration));
        let sizes = case.sizes.iter().map(|(path, size)| format!("{path}={size}"));
        Finding {
            text: subject.text(&[subject.reproduction(&case, &goal), edits].concat()),
            goal,
            schedule: case.schedule.clone(),
            unshrunk: found.schedule.clone(),
            is_known,
            with,
            without,
            is_minimal: !self.is_exhausted,
            reduced: shorter.into_iter().chain(sizes).collect(),
            case,
        }
    }
}
