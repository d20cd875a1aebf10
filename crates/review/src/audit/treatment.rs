//! Tries the remedies of the known weaknesses on one service, each on top of those that have helped.
//!
//! Two weaknesses can hide each other. With the strategy `Recreate` and no preStop hook, a rollout loses requests until
//! both are fixed. Remedies that did not help alone are therefore tried again in pairs.
//!
//! Each attempt costs an import. The weaknesses that the settings do not suggest therefore come last, when the others
//! have usually left no harm to explain.

use gameday_studies::trials::runner::Halt;

use super::Auditor;
use super::bench::{Bench, Gain, Outcome};
use super::results::{Exposure, TestedRemedy, WeakPoint};
use super::versions::{Remedied, Subject};
use super::weaknesses::{self, Weakness};
use crate::drill::Kind;
use crate::harm_metrics::Measure;

/// The result of trying the remedies on one service.
pub(super) struct Treated<'a> {
    pub(super) findings: Vec<WeakPoint>,
    /// The system with the remedies of the findings, if there are any.
    pub(super) remedied: Option<Subject>,
    /// The bench on which that system, or else the original one, runs by itself.
    pub(super) alone: Bench<'a>,
}

impl<'a> Auditor<'a> {
    /// Tries the remedies on the service `name`. With `reviews_each`, each must pass a review before it is kept.
    /// Returns `None` if the service's part of the system is not valid.
    pub(super) fn treat(&self, name: &str, reviews_each: bool) -> Result<Option<Treated<'a>>, Halt> {
        let Some(alone) = self.bench(self.subject, self.subject) else { return Ok(None) };
        let mut treatment =
            Treatment { auditor: self, name, reviews_each, findings: Vec::new(), remedied: None, alone };
        let mut open = Vec::from_iter(&weaknesses::ALL);
        loop {
            let mut ineffective = treatment.attempt_each(&open)?;
            let Some(pair) = treatment.attempt_pairs(&ineffective)? else {
                let Treatment { findings, remedied, alone, .. } = treatment;
                return Ok(Some(Treated { findings, remedied, alone }));
            };
            ineffective.retain(|weakness| !pair.contains(&weakness.name));
            open = ineffective;
        }
    }
}

/// The state of one service's audit.
struct Treatment<'t, 'a> {
    auditor: &'t Auditor<'a>,
    name: &'t str,
    reviews_each: bool,
    findings: Vec<WeakPoint>,
    /// The system with the remedies so far, if there are any.
    remedied: Option<Subject>,
    /// The bench on which that system runs by itself.
    alone: Bench<'a>,
}

#[derive(PartialEq)]
enum Attempt {
    /// No drill does harm, or the remedy does not suit the service.
    NotApplicable,
    /// A drill does harm, but the remedy does not reduce it.
    Ineffective,
    Reported,
}

impl Treatment<'_, '_> {
    fn current(&self) -> &Subject {
        self.remedied.as_ref().unwrap_or(self.auditor.subject)
    }

    fn apply(&self, subject: &Subject, weakness: &Weakness) -> Option<Remedied> {
        subject.remedied((self.name, &self.alone.scenario().services[self.name]), weakness)
    }

    /// The drills that all of `weaknesses` have, and that do harm.
    fn harmful(&self, weaknesses: &[&Weakness]) -> Result<Vec<Outcome>, Halt> {
        let service = &self.alone.scenario().services[self.name];
        let is_shared =
            |kind: &&Kind| weaknesses.iter().all(|own| (own.is_possible)(service) && own.drills.contains(kind));
        let kinds = Vec::from_iter(weaknesses[0].drills.iter().filter(is_shared).cloned());

        let mut outcomes = Vec::new();
        for drill in self.alone.drills(self.name, &kinds) {
            if drill.operator_doubt(&self.auditor.subject.side).is_none() {
                outcomes.push(self.alone.run(drill)?);
            }
        }
        if !outcomes.iter().any(|outcome| self.alone.is_harmful(outcome)) {
            let services = self.auditor.system.unwrap_or(&self.alone).scenario().services.len();
            let confirmed = outcomes.into_iter().map(|outcome| self.alone.confirm(outcome, self.name, services));
            outcomes = confirmed.collect::<Result<_, _>>()?;
        }

        let mut harmful = Vec::from_iter(outcomes.into_iter().filter(|outcome| self.alone.is_harmful(outcome)));
        if weaknesses.iter().any(|weakness| weakness.is_blockage()) {
            harmful.retain(|outcome| self.alone.blockage(outcome).is_some());
        }
        Ok(harmful)
    }

    /// Tries the remedy of each of `weaknesses` alone, and returns those that are ineffective.
    fn attempt_each<'w>(&mut self, weaknesses: &[&'w Weakness]) -> Result<Vec<&'w Weakness>, Halt> {
        let mut ineffective = Vec::new();
        let mut unlikely = Vec::new();
        for &weakness in weaknesses {
            if !weakness.is_blockage() && !(weakness.is_likely)(&self.alone.scenario().services[self.name]) {
                unlikely.push(weakness);
            } else if self.attempt(&[weakness])? == Attempt::Ineffective {
                ineffective.push(weakness);
            }
        }

        for weakness in unlikely {
            match self.attempt(&[weakness])? {
                Attempt::NotApplicable => {}
                Attempt::Ineffective => ineffective.push(weakness),
                // Its harm may have hidden the gain of an earlier remedy.
                Attempt::Reported => ineffective = self.attempt_each(&ineffective)?,
            }
        }

        let is_ineffective = |weakness: &&Weakness| ineffective.iter().any(|other| other.name == weakness.name);
        Ok(weaknesses.iter().copied().filter(is_ineffective).collect())
    }

    /// Confirms a `gain` of `candidate` on the whole system, if `bench` has only a slice. If one run leaves it open,
    /// all `drills` decide, as they would without the slice.
    fn confirm(
        &self,
        gain: Gain,
        (bench, candidate): (&Bench<'_>, &Subject),
        drills: &[Outcome],
    ) -> Result<Option<Gain>, Halt> {
        if self.auditor.on_whole(self.current(), |whole| whole.confirms(&gain, bench)).unwrap_or(Ok(true))? {
            return Ok(Some(gain));
        }
        match self.auditor.whole_bench(self.current(), candidate) {
            Some(whole) => whole.gain(drills),
            None => Ok(Some(gain)),
        }
    }

    /// Reports the first two of `weaknesses` whose remedies help together, and returns their names.
    fn attempt_pairs(&mut self, weaknesses: &[&Weakness]) -> Result<Option<[&'static str; 2]>, Halt> {
        for (index, first) in weaknesses.iter().enumerate() {
            for second in &weaknesses[index + 1..] {
                if self.attempt(&[first, second])? == Attempt::Reported {
                    return Ok(Some([first.name, second.name]));
                }
            }
        }
        Ok(None)
    }

    /// Whether `both` is better in `drills` than the current system with the remedy of either of the `pair`.
    fn needs_both(&self, pair: &[&Weakness], both: &Subject, drills: &[Outcome]) -> Result<bool, Halt> {
        for weakness in pair {
            let bench = self.apply(self.current(), weakness).and_then(|one| self.auditor.bench(&one.subject, both));
            if bench.map(|bench| bench.gain(drills)).transpose()?.flatten().is_none() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Applies the remedies of `weaknesses` together, and reports them if that reduces the harm.
    fn attempt(&mut self, weaknesses: &[&Weakness]) -> Result<Attempt, Halt> {
        let harmful = self.harmful(weaknesses)?;
        let Some(first) = harmful.first() else { return Ok(Attempt::NotApplicable) };
        let mut steps: Vec<Remedied> = Vec::new();
        for weakness in weaknesses {
            let step = self.apply(steps.last().map_or(self.current(), |last| &last.subject), weakness);
            steps.extend(step);
        }
        let candidate = steps.last().filter(|_| steps.len() == weaknesses.len()).map(|last| &last.subject);
        let bench = candidate.and_then(|candidate| self.auditor.bench(self.current(), candidate));
        let Some((candidate, bench)) = candidate.zip(bench) else {
            return self.report_without_remedy(weaknesses, first);
        };
        let Some(gain) = bench.gain(&harmful)? else { return Ok(Attempt::Ineffective) };
        if weaknesses.len() > 1 && !self.needs_both(weaknesses, candidate, &harmful)? {
            return Ok(Attempt::Ineffective);
        }
        let confirmed = self.confirm(gain, (&bench, candidate), &harmful)?;
        let Some(Gain { exposure, after, .. }) = confirmed else { return Ok(Attempt::Ineffective) };
        let point = |weakness: &&Weakness| WeakPoint {
            effect: Some(exposure.clone()),
            ..self.auditor.weak_point(self.name, weakness)
        };
        let mut points = Vec::from_iter(weaknesses.iter().map(point));
        // If the user keeps one weakness of a pair, the remedy of the other is of no use.
        if points.iter().any(|point| point.accepted.is_some()) {
            self.findings.extend(points.into_iter().filter(|point| point.accepted.is_some()));
            return Ok(Attempt::Reported);
        }
        if self.reviews_each
            && let Some(objection) = self.auditor.objection(candidate)?
        {
            let reason = format!("The usual one fails a review: {objection}.");
            points.iter_mut().for_each(|point| point.no_remedy = Some(reason.clone()));
            self.findings.extend(points);
            return Ok(Attempt::Reported);
        }
        let cost = bench.cost(&self.auditor.extent.others)?;
        if let Some(alone) = self.auditor.bench(candidate, candidate) {
            self.alone = alone;
        }
        let remedied = self.findings.iter().filter(|own| own.remedy.is_some());
        let needed = Vec::from_iter(remedied.chain(&points).map(|own| own.id.clone()));
        for ((mut point, weakness), step) in points.into_iter().zip(weaknesses).zip(steps) {
            let Remedied { subject, patch, overrides, diff, has_other_encoding } = step;
            point.remedy = Some(TestedRemedy {
                action: weakness.action,
                confirm: weakness.confirm,
                after,
                cost: cost.clone(),
                needs: needed.iter().filter(|id| **id != point.id).cloned().collect(),
                is_patch: !patch.is_empty(),
                has_other_encoding,
                diff,
                patch,
                overrides,
            });
            self.findings.push(point);
            self.remedied = Some(subject);
        }
        Ok(Attempt::Reported)
    }

    /// Reports a single replica, which needs no remedy to prove that it is the cause of the `harm`.
    fn report_without_remedy(&mut self, weaknesses: &[&Weakness], harm: &Outcome) -> Result<Attempt, Halt> {
        let [weakness] = weaknesses else { return Ok(Attempt::NotApplicable) };
        if weakness.name != weaknesses::ALL[0].name || !self.current().side.has_cluster() {
            return Ok(Attempt::NotApplicable);
        }

        let expose = |bench: &Bench<'_>| -> Result<Option<Exposure>, Halt> {
            let outcome = bench.run(harm.drill.clone())?;
            Ok(bench.is_harmful(&outcome).then(|| bench.exposure(&outcome, &Measure::Requests).0))
        };
        let effect = self.auditor.on_whole(self.current(), expose).unwrap_or_else(|| expose(&self.alone))?;
        if effect.is_none() {
            return Ok(Attempt::NotApplicable);
        }

        let reason =
            "It is a StatefulSet or a data store, or has a volume, so a second copy needs more than a replica count.";
        self.findings.push(WeakPoint {
            effect,
            no_remedy: Some(reason.to_owned()),
            ..self.auditor.weak_point(self.name, weakness)
        });
        Ok(Attempt::Reported)
    }
}
