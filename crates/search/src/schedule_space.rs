//! The space of fault schedules for a scenario, and the simplifications used to shrink one.

use std::collections::BTreeMap;

use gameday_loader::Loaded;
use gameday_loader::schema::{Scenario, Search};
use sim_core::order::Order;
use sim_core::search::{Space, fewer};
use sim_core::{Draw, RequestRng, Time};

use crate::fault::{Effect, Extent, KINDS, Kind, ScheduledFault, Strength};
use crate::fault_validation::Validator;
use crate::goal::Goal;
use crate::surviving_replicas::{Redundancy, dependencies};
use crate::tested_scope::Untested;

/// The round numbers that shrinking prefers for a fault's strength (`ROUND`) and duration (`ROUND_SECONDS`).
const ROUND: [u64; 14] = [1, 2, 3, 5, 10, 20, 30, 50, 100, 200, 500, 1_000, 2_000, 5_000];
const ROUND_SECONDS: [u64; 9] = [1, 5, 10, 20, 30, 60, 120, 300, 600];
/// At most this many pods of a stateful service are targeted individually by ordinal. They are not interchangeable,
/// because one may be the leader.
const NUMBERED_MAX: u32 = 6;
/// A fault may target these percentages of a service's pods, in addition to the maximum percentage that the search
/// allows.
const SMALL_PERCENTS: [u32; 2] = [10, 25];
/// A generated slowdown fault slows its target by at least this factor.
const SLOWDOWN_MIN: u64 = 2;
/// The weakest surge, in percent of added traffic.
const EXTRA_TRAFFIC_MIN: u64 = 10;
/// A surge's maximum traffic multiplier is the search's maximum slowdown factor divided by this constant.
const SURGE_DIVISOR: u64 = 3;
/// The longest delay before a follow-up fault starts is the maximum fault duration divided by this constant.
const FOLLOW_UP_DIVISOR: usize = 4;
/// The probability that a fault is given the maximum strength.
const STRONGEST_PROBABILITY: f64 = 0.4;
/// The probability that a fault is given the maximum duration.
const LONGEST_PROBABILITY: f64 = 0.3;
/// Shrinking tries rounding a fault's start time down to a multiple of each of these values, in seconds.
const START_GRAINS_S: [u64; 3] = [600, 60, 10];
/// A new schedule uses at most this many kinds of fault.
const KINDS_MAX: usize = 4;
/// The probability that the faults of a new schedule are close together.
const CLUSTERED_PROBABILITY: f64 = 0.5;
/// The probability that a mutation redraws a fault instead of adding one.
const REDRAW_PROBABILITY: f64 = 0.4;
/// The probability that a redrawn fault keeps its start time.
const SAME_START_PROBABILITY: f64 = 0.5;

/// Why no fault can be drawn within the bounds of a search.
#[derive(Debug, thiserror::Error)]
pub(crate) enum BoundsError {
    #[error("the window for faults must be at least 1s long and inside the run ({duration})")]
    EmptyWindow { duration: sim_core::SimDuration },
    #[error("a search cannot inject {kind}; supported faults: {}", .supported.join(", "))]
    Unsupported { kind: String, supported: Vec<String> },
    #[error("none of these faults has a target; a single point of failure can only be slowed down")]
    NoTarget,
}

/// All schedules that may be tried.
#[derive(Clone)]
pub(crate) struct Faults {
    bounds: Search,
    /// The earliest start and the latest end of a fault, in seconds.
    pub(crate) between: (u64, u64),
    /// Every fault that can be drawn, at its minimum strength. For each kind and target, faults that affect fewer pods
    /// come first.
    menu: Vec<ScheduledFault>,
    /// The kinds of fault that cannot be drawn, each with the reason.
    pub(crate) omitted: Vec<(Kind, Untested)>,
    /// The memory limit of each service that declares one, in MiB.
    memory_limits: BTreeMap<String, u64>,
    pub(crate) redundancy: Redundancy,
}

/// Lists the possible targets of a kind of fault, each with how much of it is affected, such as one pod or all pods.
pub(crate) fn possible_targets(scenario: &Scenario, kind: Kind, share: u32) -> Vec<(Option<String>, Extent)> {
    let groups = scenario.components.iter().filter_map(|(name, component)| Some((Some(name), component.group()?)));
    let members = groups.chain(scenario.raft_group().filter(|_| kind == Kind::LoseMembers).map(|group| (None, group)));
    let members =
        members.flat_map(|(name, group)| (1..=group.members).map(move |n| (name.cloned(), Extent::Members(n))));
    let pods = scenario.services.iter().flat_map(|(name, service)| {
        let pods = service.replica_count();
        let mut extents: Vec<Extent> = match scenario.keeps_data(service) {
            _ if pods < 2 => Vec::new(),
            true => (0..pods.min(NUMBERED_MAX)).map(Extent::Pod).collect(),
            false => {
                let shares = SMALL_PERCENTS.into_iter().filter(|less| *less < share).chain([share]);
                [Extent::One]
                    .into_iter()
                    .chain(shares.filter(|share| share * pods > 100).map(Extent::Percent))
                    .collect()
            }
        };
        // Never apply `LoseNodes` to a whole service: that would also take down the other services on its nodes.
        extents.extend((kind != Kind::LoseNodes).then_some(Extent::All));
        extents.into_iter().map(|extent| (Some(name.clone()), extent))
    });
    let whole = |name: &String| (Some(name.clone()), Extent::All);
    let remote = scenario.components.iter().filter(|(_, component)| component.location().is_some());
    let remote = remote.map(|(name, _)| (Some(name.clone()), Extent::Servers));
    match kind {
        Kind::Flush => {
            let caches = scenario.components.iter().filter(|(_, component)| component.properties().cache.is_some());
            caches.map(|(name, _)| whole(name)).collect()
        }
        Kind::LoseZone | Kind::LoseRegion => vec![(None, Extent::One)],
        Kind::LoseMembers => members.collect(),
        Kind::Partition => pods.chain(members).chain(remote).collect(),
        Kind::DiskStress => pods.chain(members).collect(),
        Kind::Pause | Kind::Errors | Kind::LoseNodes | Kind::Latency | Kind::Loss => pods.chain(remote).collect(),
        Kind::Disconnect
            if scenario.workloads.values().all(|workload| workload.clients.is_none())
                && scenario.connection_uses().is_empty() =>
        {
            Vec::new()
        }
        Kind::Drain => drainable(scenario).map(|name| (Some(name.clone()), Extent::One)).collect(),
        Kind::DnsFailure => scenario.services.keys().map(whole).collect(),
        Kind::ExpiredCertificate => scenario.services.keys().map(whole).chain(remote).collect(),
        Kind::Load => scenario
            .workloads
            .iter()
            .filter(|(_, workload)| workload.takes_load())
            .map(|(name, _)| whole(name))
            .collect(),
        _ => pods.collect(),
    }
}

/// Returns the services whose nodes can be the target of a `Drain` fault.
///
/// With node pools, the cluster must be able to have at least two nodes. Without them, each pod has a node of its own,
/// and a drain differs from deleting the pod only if the service has a disruption budget.
fn drainable(scenario: &Scenario) -> impl Iterator<Item = &String> {
    let sizes = scenario.nodes.values().map(|pool| pool.scale.map_or(pool.count, |scale| scale.max.max(pool.count)));
    let nodes = sizes.fold(0, u32::saturating_add);
    let services = scenario.services.iter();
    services.filter(move |(_, service)| nodes > 1 || (nodes == 0 && service.budget.is_some())).map(|(name, _)| name)
}

impl Faults {
    /// The faults within `bounds` that are valid in the `given` scenario.
    pub(crate) fn new(
        given: &Loaded,
        bounds: Search,
        between: (u64, u64),
        goals: &[Goal],
    ) -> Result<Faults, BoundsError> {
        let scenario = &given.scenario;
        let mut validator = Validator::new(given);
        let known = KINDS.map(|(kind, ..)| kind.name());
        if let Some(other) = bounds.faults.iter().find(|kind| !known.contains(kind)) {
            return Err(BoundsError::Unsupported { kind: other.clone(), supported: known.to_vec() });
        }
        // Do not take down single points of failure, because that outage would be a trivial finding. The exception is
        // when the user listed the faults and every goal is a safety goal (something must never happen).
        let is_listed = !bounds.faults.is_empty();
        let is_protected = !is_listed || !goals.iter().all(Goal::is_never);
        let protected = if is_protected { dependencies(scenario) } else { Default::default() };
        let redundancy = Redundancy::new(scenario, protected, is_listed || goals.iter().all(Goal::tolerates_outage));
        let memory_limits = scenario.services.iter();
        let memory_limits =
            memory_limits.filter_map(|(name, service)| Some((name.clone(), service.memory?.limit.count() >> 20)));
        let memory_limits = memory_limits.collect();
        let mut faults = Faults { bounds, between, menu: Vec::new(), omitted: Vec::new(), memory_limits, redundancy };
        for (kind, _, effect) in KINDS {
            match faults.candidates(scenario, kind, effect, &mut validator) {
                Ok(candidates) => faults.menu.extend(candidates),
                Err(reason) => faults.omitted.push((kind, reason)),
            }
        }
        match faults.menu.is_empty() {
            true => Err(BoundsError::NoTarget),
            false => Ok(faults),
        }
    }

    /// Lists the faults of one kind that can be drawn, or returns the reason why there are none.
    fn candidates(
        &self,
        scenario: &Scenario,
        kind: Kind,
        effect: Effect,
        validator: &mut Validator<'_>,
    ) -> Result<Vec<ScheduledFault>, Untested> {
        let is_among =
            |names: &[String], name: Option<&String>| names.is_empty() || names.iter().any(|n| Some(n) == name);
        if !is_among(&self.bounds.faults, Some(&kind.name())) {
            return Err(Untested::Excluded);
        }
        let weakest = |(part, extent)| {
            let lasts = u64::from(effect != Effect::Interrupts);
            let fault = ScheduledFault { kind, part, extent, strength: 0, at: self.between.0, lasts };
            ScheduledFault { strength: self.range(&fault).0, ..fault }
        };
        let all: Vec<ScheduledFault> = possible_targets(scenario, kind, self.percent_max() as u32)
            .into_iter()
            .map(weakest)
            .filter(|fault| is_among(&self.bounds.targets, fault.part.as_ref()))
            .collect();
        let mut all = validator.valid(all);
        if all.is_empty() {
            return Err(Untested::NoTarget);
        }
        all.retain(|fault| self.redundancy.survives(scenario, std::slice::from_ref(fault)));
        if all.is_empty() { Err(Untested::NoRedundancy) } else { Ok(all) }
    }

    fn percent_max(&self) -> u64 {
        (100.0 * self.bounds.share.fraction() + 1e-9) as u64
    }

    /// The least and the greatest strength of a fault.
    fn range(&self, fault: &ScheduledFault) -> (u64, u64) {
        let slowdown = u64::from(self.bounds.slowdown);
        match fault.unit() {
            Strength::Fixed => (0, 0),
            Strength::Factor => (SLOWDOWN_MIN, slowdown),
            Strength::Percent => (1, self.percent_max()),
            Strength::Millis => (1, self.bounds.delay.as_nanos() / 1_000_000),
            Strength::Mebibytes => {
                let limit = fault.part.as_ref().and_then(|name| self.memory_limits.get(name));
                (1, limit.map_or(0, |limit| limit * self.percent_max() / 100).max(1))
            }
            // Keep surges weaker than slowdowns, because they load every service at once. `Load` accepts at most 100
            // times the traffic.
            Strength::ExtraTraffic => (EXTRA_TRAFFIC_MIN, 100 * ((slowdown / SURGE_DIVISOR).clamp(2, 100) - 1)),
        }
    }

    pub(crate) fn lasts_max(&self) -> u64 {
        (self.bounds.lasts.as_secs_f64() as u64).min(self.between.1 - self.between.0)
    }

    /// The first schedules to try: each single point of failure at the greatest slowdown, for the longest time.
    pub(crate) fn obvious(&self) -> Vec<Vec<ScheduledFault>> {
        let is_single =
            |fault: &&ScheduledFault| fault.part.as_ref().is_some_and(|part| self.redundancy.is_single_point(part));
        let slow = self.menu.iter().filter(|fault| fault.kind == Kind::Slow && fault.extent == Extent::All);
        let worst = |fault: &ScheduledFault| {
            vec![ScheduledFault { strength: self.range(fault).1, lasts: self.lasts_max(), ..fault.clone() }]
        };
        slow.filter(is_single).map(worst).collect()
    }

    /// The candidate faults that have the same kind and target as `fault`.
    fn alike<'a>(&'a self, fault: &'a ScheduledFault) -> impl Iterator<Item = &'a ScheduledFault> {
        self.menu.iter().filter(|other| {
            let is_remote = |fault: &ScheduledFault| fault.extent == Extent::Servers;
            other.kind == fault.kind && other.part == fault.part && is_remote(other) == is_remote(fault)
        })
    }

    /// Whether a schedule is within the bounds, and leaves enough replicas running.
    pub(crate) fn allow(&self, scenario: &Scenario, schedule: &[ScheduledFault]) -> bool {
        let fits = |fault: &ScheduledFault| {
            self.alike(fault).any(|known| known.extent == fault.extent)
                && fault.strength <= self.range(fault).1
                && (fault.lasts <= self.lasts_max() && self.between.0 <= fault.at && fault.end() <= self.between.1)
        };
        // Allow at most one drain: a drained node does not come back, and few clusters are sized to lose several.
        let drains = schedule.iter().filter(|fault| fault.kind == Kind::Drain).count();
        (1..=self.bounds.at_most as usize).contains(&schedule.len())
            && drains <= 1
            && schedule.iter().all(fits)
            && self.redundancy.survives(scenario, schedule)
    }

    /// Generates a random fault of one of `kinds`. It starts soon after the time `after` if that is given, and
    /// otherwise at any time.
    fn fault(&self, kinds: &[Kind], after: Option<u64>, rng: &mut RequestRng) -> ScheduledFault {
        let kind = kinds[rng.below(kinds.len())];
        let menu: Vec<&ScheduledFault> = self.menu.iter().filter(|fault| fault.kind == kind).collect();
        let at = after.map(|after| after + rng.below(1 + self.lasts_max() as usize / FOLLOW_UP_DIVISOR) as u64);
        self.settings(menu[rng.below(menu.len())], at, rng)
    }

    /// Gives a fault a random strength, start and duration. Maximum values are favoured, because a failing schedule is
    /// minimised afterwards anyway.
    fn settings(&self, fault: &ScheduledFault, at: Option<u64>, rng: &mut RequestRng) -> ScheduledFault {
        let mut within = |(least, most): (u64, u64), worst| match rng.chance(worst) {
            true => most,
            false => least + rng.below((most - least + 1) as usize) as u64,
        };
        let strength = within(self.range(fault), STRONGEST_PROBABILITY);
        let lasts = if fault.lasts == 0 { 0 } else { within((1, self.lasts_max()), LONGEST_PROBABILITY) };
        let (from, until) = self.between;
        let at = at.unwrap_or_else(|| within((from, until - lasts), 0.0)).clamp(from, until - lasts.min(1));
        ScheduledFault { strength, at, lasts: lasts.min(until - at), ..fault.clone() }
    }

    pub(crate) fn kinds(&self) -> Vec<Kind> {
        let mut kinds: Vec<Kind> = self.menu.iter().map(|fault| fault.kind).collect();
        kinds.dedup();
        kinds
    }

    /// Lists simplifications of `schedule`: first with faults removed, then with one fault made shorter, weaker or
    /// smaller, or moved to a rounder time.
    pub(crate) fn simpler(&self, schedule: &[ScheduledFault]) -> Vec<Vec<ScheduledFault>> {
        let mut all = fewer(schedule);
        for (index, fault) in schedule.iter().enumerate() {
            let below = |round: &[u64], least, now| round.iter().copied().rfind(|less| (least..now).contains(less));
            let smaller = self.alike(fault).take_while(|other| other.extent != fault.extent).last();
            let mut times = START_GRAINS_S.map(|grain| fault.at / grain * grain).to_vec();
            times.insert(0, self.between.0);
            let changed = [
                below(&ROUND_SECONDS, 1, fault.lasts).map(|lasts| ScheduledFault { lasts, ..fault.clone() }),
                below(&ROUND, self.range(fault).0, fault.strength)
                    .map(|strength| ScheduledFault { strength, ..fault.clone() }),
                smaller.map(|other| ScheduledFault { extent: other.extent, ..fault.clone() }),
            ];
            let earlier =
                times.into_iter().filter(|at| *at < fault.at).map(|at| ScheduledFault { at, ..fault.clone() });
            let with = |replacement| [&schedule[..index], &[replacement], &schedule[index + 1..]].concat();
            all.extend(changed.into_iter().flatten().chain(earlier).map(with));
        }
        all
    }
}

impl Space for Faults {
    type Case = Vec<ScheduledFault>;

    /// Generates a random schedule from a few kinds of fault (swarm testing). Its faults are either close together or
    /// at independent times.
    fn draw(&self, rng: &mut RequestRng) -> Vec<ScheduledFault> {
        let all = self.kinds();
        let kinds: Vec<Kind> = (0..=rng.below(KINDS_MAX)).map(|_| all[rng.below(all.len())]).collect();
        let mut schedule = vec![self.fault(&kinds, None, rng)];
        let after = rng.chance(CLUSTERED_PROBABILITY).then_some(schedule[0].at);
        // Short schedules are favoured, because they are the most likely in production.
        let more = rng.below(self.bounds.at_most as usize).min(rng.below(self.bounds.at_most as usize));
        schedule.extend((0..more).map(|_| self.fault(&kinds, after, rng)));
        schedule.order_by_key(|fault| fault.at);
        schedule
    }

    /// Redraws the settings of one fault, or adds a fault soon after `moment`.
    fn vary(&self, case: &Vec<ScheduledFault>, moment: Time, rng: &mut RequestRng) -> Vec<ScheduledFault> {
        let mut schedule = case.clone();
        if !schedule.is_empty() && rng.chance(REDRAW_PROBABILITY) {
            let index = rng.below(schedule.len());
            let alike: Vec<&ScheduledFault> = self.alike(&case[index]).collect();
            let at = rng.chance(SAME_START_PROBABILITY).then_some(case[index].at);
            schedule[index] = self.settings(alike[rng.below(alike.len())], at, rng);
        } else {
            schedule.truncate(self.bounds.at_most as usize - 1);
            schedule.push(self.fault(&self.kinds(), Some(moment.as_secs_f64() as u64), rng));
        }
        schedule.order_by_key(|fault| fault.at);
        schedule
    }
}
