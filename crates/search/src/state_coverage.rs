//! Measures the coverage of a search as the set of abstract system states that a run reaches. The states are coarse, so
//! most runs reach no new one.
//!
//! States describe Raft roles and term gaps, circuit breakers, ready replicas and queue lengths. They also describe the
//! metrics of components. A level is reduced to its order of magnitude, a ratio (such as a hit ratio) to steps of 25%,
//! and a harmful event to whether it occurred.
//!
//! Coverage records each change of state between two samples. It also records pairs of changes that occur in the same
//! sampling interval.

use std::collections::BTreeMap;

use gameday_loader::schema::Scenario;
use models::consensus::ConsensusGroupId;
use models::metric_spec::{Kind, Reading};
use models::world::{Event, Fact, Gauge, World};
use sim_core::metric_value::Better;
use sim_core::search::Coverage;
use sim_core::{Observer, Time};

/// Coverage tracks pairs of simultaneous state changes. Each change is paired with at most this many others from the
/// same sampling interval.
const PAIRED_MAX: usize = 12;
/// The number of equal buckets into which a ratio is divided. Each bucket is one coverage state.
const RATIO_LEVELS: u64 = 4;
/// For coverage, the gap between the Raft terms of a group's members is capped at this value.
const TERMS_APART_MAX: u64 = 3;
/// The resolution of durations in coverage states. Anything shorter counts as zero.
const DURATION_UNIT_NS: u64 = 10_000_000;
/// The resolution of queue lengths in coverage states. A shorter queue counts as empty.
const QUEUE_UNIT: u64 = 16;
/// The number of equal buckets for the fraction of ready replicas. Each bucket is one coverage state.
const READY_LEVELS: u32 = 4;

/// The property of a service or component that a state describes.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Aspect {
    Failures,
    QueueLength,
    Replicas,
    Breaker,
    Roles,
    TermsApart,
    Leader,
    Release,
    Reading,
}

/// Identifies one tracked property, as (aspect, ID of the service or other owner, index among the owner's properties of
/// that aspect).
type Part = (Aspect, u16, u8);

/// Records the abstract states that one replication reaches.
#[derive(Default)]
pub(crate) struct States {
    /// The metrics that each component reports.
    readings: Vec<Vec<&'static Reading>>,
    /// `persistent` states hold until they are overwritten. `transient` states hold for the current sampling interval
    /// only.
    persistent: BTreeMap<Part, u64>,
    transient: BTreeMap<Part, u64>,
    /// `shares` has the numerator and denominator of each ratio in the current sampling interval. `terms` has each Raft
    /// group's lowest and highest term in that interval.
    shares: BTreeMap<Part, (u64, u64)>,
    terms: BTreeMap<u16, (u64, u64)>,
    before: BTreeMap<Part, u64>,
    pub(crate) coverage: Coverage,
}

/// The order of magnitude in base 4: 0 for 0, 1 for 1 to 3, 2 for 4 to 15, and so on.
pub(crate) fn magnitude(value: u64) -> u64 {
    value.checked_ilog(4).map_or(0, |power| u64::from(power) + 1)
}

impl States {
    pub(crate) fn new(scenario: &Scenario) -> States {
        let readings = scenario.components.keys().map(|name| scenario.metric_specs(name).collect()).collect();
        States { readings, ..States::default() }
    }

    fn end_step(&mut self, now: Time) {
        let mut state = std::mem::take(&mut self.transient);
        state.extend(&self.persistent);
        state.extend(
            std::mem::take(&mut self.shares).into_iter().map(|(part, (some, all))| (part, RATIO_LEVELS * some / all)),
        );
        let terms = std::mem::take(&mut self.terms).into_iter();
        state.extend(terms.map(|(of, (low, high))| ((Aspect::TermsApart, of, 0), (high - low).min(TERMS_APART_MAX))));
        let changed = state.iter().filter(|(part, value)| self.before.get(part) != Some(value));
        let changed: Vec<[u64; 4]> =
            changed.map(|(&(aspect, of, which), value)| [aspect as u64, of.into(), which.into(), *value]).collect();
        for (index, change) in changed.iter().enumerate() {
            self.coverage.reach(now, change);
            for other in changed.iter().take(index.min(PAIRED_MAX)) {
                self.coverage.reach(now, [*change, *other].as_flattened());
            }
        }
        self.before = state;
    }

    fn read(&mut self, part: Part, value: u64) {
        let Some(reading) = self.readings[usize::from(part.1)].get(usize::from(part.2)) else { return };
        match reading.kind {
            Kind::Level(_) => _ = self.persistent.insert(part, magnitude(value)),
            Kind::Share => {
                let (some, all) = self.shares.entry(part).or_default();
                (*some, *all) = (*some + value, *all + 1);
            }
            Kind::Span => {
                let longest = self.transient.entry(part).or_default();
                *longest = magnitude(value / DURATION_UNIT_NS).max(*longest);
            }
            _ if value > 0 && reading.better == Better::Lower => _ = self.transient.insert(part, 1),
            Kind::Count(_) | Kind::Loss(_) => {}
        }
    }
}

impl Observer<World> for States {
    fn event(&mut self, now: Time, event: &Event) {
        if matches!(event, Event::Sample) {
            self.end_step(now);
        }
    }

    fn fact(&mut self, _: Time, fact: &Fact) {
        match *fact {
            Fact::Returned { service, outcome, .. } if outcome.is_failure() => {
                *self.transient.entry((Aspect::Failures, service.0, 0)).or_default() |= 1 << outcome as u64;
            }
            Fact::Sampled { service, gauge: Gauge::Waiting, value, .. } => {
                self.persistent.insert((Aspect::QueueLength, service.0, 0), magnitude(value / QUEUE_UNIT));
            }
            Fact::Counted { replica_set, desired, ready, .. } => {
                self.persistent.insert((Aspect::Replicas, replica_set.0, 0), magnitude(desired.into()));
                self.persistent
                    .insert((Aspect::Replicas, replica_set.0, 1), (READY_LEVELS * ready / desired.max(1)).into());
            }
            Fact::Turned { policy, turn } => {
                *self.transient.entry((Aspect::Breaker, policy.site.0, policy.layer)).or_default() |= 1 << turn as u64;
            }
            Fact::Asked { of, status, .. } => {
                let of = if let ConsensusGroupId::Component(component) = of { component.0 } else { u16::MAX };
                // Counts the members in each role, one byte per role, regardless of which members they are.
                *self.transient.entry((Aspect::Roles, of, 0)).or_default() +=
                    status.role.map_or(0, |role| 1 << (8 * role as u64));
                let (low, high) = self.terms.entry(of).or_insert((status.term, status.term));
                (*low, *high) = (status.term.min(*low), status.term.max(*high));
            }
            Fact::Elected { .. } => _ = self.transient.insert((Aspect::Leader, 0, 0), 1),
            Fact::SteppedDown { .. } => _ = self.transient.insert((Aspect::Leader, 0, 1), 1),
            Fact::Released { release, phase, .. } => {
                _ = self.persistent.insert((Aspect::Release, release.0, 0), phase as u64)
            }
            Fact::Component { component, reading, value } => self.read((Aspect::Reading, component.0, reading), value),
            _ => {}
        }
    }
}
