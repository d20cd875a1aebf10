//! Finds which faults are valid in a scenario, without validating the whole scenario once per fault.

use gameday_loader::Loaded;
use gameday_loader::schema::Fault;
use gameday_loader::text::Source;
use gameday_loader::validate::valid_faults;

use crate::fault::{Extent, Kind, ScheduledFault};

/// Validates faults against a copy of a scenario.
pub(crate) struct Validator<'a> {
    given: &'a Loaded,
    copy: Loaded,
}

impl<'a> Validator<'a> {
    pub(crate) fn new(given: &'a Loaded) -> Validator<'a> {
        Validator { given, copy: given.clone() }
    }

    /// Keeps only the valid `faults`. All must be of one kind, and differ only in their target, how much of it they
    /// affect, and their strength.
    pub(crate) fn valid(&mut self, faults: Vec<ScheduledFault>) -> Vec<ScheduledFault> {
        if faults.first().is_none_or(ScheduledFault::is_action) {
            return faults;
        }
        let mut samples = Vec::new();
        let mut classes = Vec::new();
        let mut sample_of = |fault: &ScheduledFault| {
            let class = self.class(fault);
            let known = classes.iter().find(|(known, _)| Some(*known) == class).map(|(_, sample)| *sample);
            known.unwrap_or_else(|| {
                classes.extend(class.map(|class| (class, samples.len())));
                let source = Source::new("", fault.written());
                samples.push(Fault::from_source(&source).expect("a generated fault is valid RON"));
                samples.len() - 1
            })
        };
        let sample_of: Vec<usize> = faults.iter().map(&mut sample_of).collect();
        self.copy.scenario.faults = samples;
        let valid = valid_faults(&self.copy.scenario, &self.copy.inputs);
        faults.into_iter().zip(sample_of).filter(|(_, sample)| valid[*sample]).map(|(fault, _)| fault).collect()
    }

    /// Returns a key that groups faults which are either all valid or all invalid. The key is (how many pods are
    /// affected, whether the service models memory). `None` unless the fault selects pods by service alone.
    fn class(&self, fault: &ScheduledFault) -> Option<(Extent, bool)> {
        let service = self.given.scenario.services.get(fault.part.as_ref()?)?;
        let is_plain =
            matches!(fault.extent, Extent::One | Extent::Percent(_) | Extent::All) && fault.kind != Kind::Flush;
        is_plain.then_some((fault.extent, service.memory.is_some()))
    }
}

#[cfg(test)]
mod tests {
    use gameday_loader::schema::Scenario;

    use super::*;
    use crate::fault::{Effect, KINDS};
    use crate::schedule_space::possible_targets;

    #[test]
    fn batch_validation_matches_validating_each_fault() {
        let mut accepted = 0;
        let mut refused = 0;
        for (name, _) in gameday_analysis::built_in::all() {
            let given = gameday_analysis::load(name, &[]).unwrap();
            let is_valid = |fault: &ScheduledFault| {
                let faults = vec![Fault::from_source(&Source::new("", fault.written())).unwrap()];
                let problems =
                    gameday_loader::validate::validate(&Scenario { faults, ..given.scenario.clone() }, &given.inputs);
                problems.iter().all(|problem| !problem.path.starts_with("faults"))
            };
            for (kind, _, effect) in KINDS.into_iter().filter(|(kind, ..)| *kind != Kind::Load) {
                let lasts = u64::from(effect != Effect::Interrupts);
                let fault = |(part, extent)| ScheduledFault { kind, part, extent, strength: 2, at: 1, lasts };
                let all: Vec<ScheduledFault> =
                    possible_targets(&given.scenario, kind, 50).into_iter().map(fault).collect();
                let (valid, invalid): (Vec<_>, Vec<_>) = all.iter().cloned().partition(is_valid);
                assert_eq!(Validator::new(&given).valid(all), valid, "{name}");
                (accepted, refused) = (accepted + valid.len(), refused + invalid.len());
            }
        }
        assert!(accepted > 1_000 && refused > 100, "{accepted} accepted, {refused} refused");
    }
}
