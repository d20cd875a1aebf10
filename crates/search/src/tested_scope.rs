//! What a search did and did not test. A search without a finding says nothing about the rest.

use std::collections::{BTreeMap, BTreeSet};

use models::chaos::Disruption;
use sim_core::SimDuration;
use sim_core::condition::Condition;
use sim_core::harm::Harm;
use sim_core::results::Verdict;

use crate::fault::{KINDS, ScheduledFault};
use crate::incident_goals::Incident;
use crate::run_record::CompletedRun;
use crate::searched_scenario::SearchedScenario;
use crate::surviving_replicas::UNCONFINED;

/// Why a kind of fault was not tested.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Untested {
    /// The fault was injected, but never had an effect.
    NoEffect,
    /// The search ended before it completed a run with this kind of fault.
    NotReached,
    /// The fault would take down a single point of failure or a majority of a consensus group.
    NoRedundancy,
    /// The fault has no target in the scenario, or none among `search.targets`.
    NoTarget,
    /// The kind of fault is not listed in `search.faults`.
    Excluded,
    /// The search cannot generate this kind of fault.
    Unsupported,
}

impl Untested {
    /// The identifier in machine-readable output.
    pub fn id(self) -> &'static str {
        match self {
            Untested::NoEffect => "no_effect",
            Untested::NotReached => "not_reached",
            Untested::NoRedundancy => "no_redundancy",
            Untested::NoTarget => "no_target",
            Untested::Excluded => "excluded",
            Untested::Unsupported => "unsupported",
        }
    }
}

/// What a search covered.
#[derive(Clone, Debug, Default)]
pub struct Scope {
    /// The incidents that occur without faults, in the first baseline run that has any.
    pub baseline_incidents: Vec<Incident>,
    /// The number of faults that had an effect in completed runs, by kind.
    pub injected: BTreeMap<String, u64>,
    /// The number of faults that had no effect, by kind. Such a fault found no target, or its run was identical to the
    /// run without faults.
    pub hit_nothing: BTreeMap<String, u64>,
    /// The number of schedules in which no fault had an effect.
    pub without_effect: u64,
    /// The schedules whose runs exceeded the simulation size limit.
    pub oversized: Vec<Vec<ScheduledFault>>,
    /// The number of schedules that caused permanent or unrecovered harm that no goal covers, by kind of harm.
    pub other_harm: BTreeMap<Harm, u64>,
    /// The gaps of the scenario that a run exposed, and a failure under the scenario's own faults.
    pub gaps: Vec<Condition>,
    /// The kinds of fault that were not tested, by reason.
    pub untested: BTreeMap<Untested, Vec<String>>,
    /// The services that no fault targeted, or that were targeted only by faults without an effect.
    pub untargeted: Vec<String>,
    /// The brokers, shared caches and shared locks that no fault targeted, or that were targeted only by faults without
    /// an effect.
    pub untargeted_components: Vec<String>,
    /// The kinds of fault that were allowed to take down a single point of failure.
    pub unconfined: Vec<String>,
    /// The longest duration of a fault.
    pub lasts_max: SimDuration,
    targeted: BTreeSet<String>,
}

impl Scope {
    /// Whether a run had harm that cannot be undone and that no goal covers, with drawn faults or the scenario's own.
    pub fn has_lost_data(&self) -> bool {
        self.other_harm.keys().any(|harm| harm.is_permanent())
            || self.gaps.iter().any(|gap| gap.verdict == Verdict::Fail)
    }

    /// Counts a schedule whose `run` was completed. `baseline` is the same replication without faults.
    pub(crate) fn record(
        &mut self,
        subject: &SearchedScenario,
        schedule: &[ScheduledFault],
        run: &CompletedRun,
        baseline: &CompletedRun,
    ) {
        let is_unchanged = run.summary.behaviour == baseline.summary.behaviour && run.incidents == baseline.incidents;
        // Skip the scenario's own faults, which precede the searched ones in the `faults` list.
        let mut position = if subject.keeps_faults { subject.given.scenario.faults.len() } else { 0 };
        let mut has_effect = false;
        for fault in schedule {
            let has_victims = fault.is_action() || !run.summary.without_victims.contains(&position);
            position += usize::from(!fault.is_action());
            let hits = has_victims && !is_unchanged;
            let counts = if hits { &mut self.injected } else { &mut self.hit_nothing };
            *counts.entry(fault.kind.name()).or_default() += 1;
            self.targeted.extend(fault.part.clone().filter(|_| hits && !fault.is_action()));
            has_effect |= hits;
        }
        self.without_effect += u64::from(!has_effect);
        for gap in &run.gaps {
            // The path of a limitation is that of a drawn fault, so it differs between runs.
            self.gaps.extend(self.gaps.iter().all(|known| known.message != gap.message).then(|| gap.clone()));
        }
        let has = |run: &CompletedRun, harm: Harm| {
            run.incidents
                .iter()
                .any(|incident| incident.harm == harm && incident.is_lasting() && !subject.allows(incident))
        };
        for &harm in Harm::ALL {
            if has(run, harm) && !subject.goals.iter().any(|goal| goal.harm() == Some(harm)) {
                *self.other_harm.entry(harm).or_default() += 1;
            }
        }
    }

    /// Fills in what was not tested, once the search has ended.
    pub(crate) fn finish(mut self, subject: &SearchedScenario) -> Scope {
        let faults = &subject.faults;
        for (kind, ..) in KINDS {
            let name = kind.name();
            let reason = match faults.omitted.iter().find(|(omitted, _)| *omitted == kind) {
                Some((_, reason)) => *reason,
                None if self.injected.contains_key(&name) => continue,
                None if self.hit_nothing.contains_key(&name) => Untested::NoEffect,
                None => Untested::NotReached,
            };
            self.untested.entry(reason).or_default().push(name);
        }
        let drawn = KINDS.map(|(kind, ..)| kind.name());
        let all = Disruption::LIST.iter().map(|listing| listing.name.to_owned());
        self.untested.insert(Untested::Unsupported, all.filter(|name| !drawn.contains(name)).collect());
        let services = subject.given.scenario.services.keys();
        self.untargeted = services.filter(|name| !self.targeted.contains(*name)).cloned().collect();
        let remote = subject.given.scenario.components.iter().filter(|(_, component)| component.location().is_some());
        self.untargeted_components =
            remote.map(|(name, _)| name).filter(|name| !self.targeted.contains(*name)).cloned().collect();
        let unconfined = faults.kinds().into_iter().filter(|kind| UNCONFINED.contains(kind));
        self.unconfined = unconfined.filter(|_| faults.redundancy.allows_unconfined).map(|kind| kind.name()).collect();
        self.lasts_max = SimDuration::from_secs(faults.lasts_max());
        self
    }
}
