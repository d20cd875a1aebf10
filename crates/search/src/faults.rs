//! The space of fault schedules for a scenario, and the simplifications used to shrink one.
//!
//! An outage after losing the only database is not a useful finding. A schedule therefore never takes down every
//! replica of a single point of failure, though it may slow them all. Consensus groups lose at most a minority of their
//! members.
//!
//! Not drawn: faults with more than one numeric parameter (releases, scripts, memory, bandwidth, clocks) and permanent
//! faults.

use std::collections::{BTreeMap, BTreeSet};

use models::component::Component;
use scenarios::schema::{Scenario, Search, Step, walk};
use serde::{Deserialize, Serialize};
use sim_core::order::Order;
use sim_core::search::{Space, fewer};
use sim_core::{Draw, RequestRng, SimDuration, Time};

use crate::goal::Goal;

/// The unit of a fault's numeric parameter.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Strength {
    Fixed,
    Factor,
    Percent,
    Millis,
}

/// The effect of a fault on its target.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Harm {
    Slows,
    TakesAway,
    /// The fault is instantaneous.
    Ends,
}

/// The faults that a search can draw. They are named, and stored, like the variants of `Disruption`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Kind {
    Crash,
    DeletePods,
    Disconnect,
    Flush,
    Pause,
    Errors,
    Partition,
    LoseNodes,
    LoseZone,
    LoseRegion,
    LoseMembers,
    Slow,
    DiskStress,
    CpuStress,
    Latency,
    Loss,
    Duplication,
    /// A stored fault that this release does not draw. Its schedule is skipped.
    #[serde(other)]
    Unknown,
}

/// The order determines the random draws.
const KINDS: [(Kind, Strength, Harm); 17] = [
    (Kind::Crash, Strength::Fixed, Harm::Ends),
    (Kind::DeletePods, Strength::Fixed, Harm::Ends),
    (Kind::Disconnect, Strength::Fixed, Harm::Ends),
    (Kind::Flush, Strength::Fixed, Harm::Ends),
    (Kind::Pause, Strength::Fixed, Harm::TakesAway),
    (Kind::Errors, Strength::Percent, Harm::TakesAway),
    (Kind::Partition, Strength::Fixed, Harm::TakesAway),
    (Kind::LoseNodes, Strength::Fixed, Harm::TakesAway),
    (Kind::LoseZone, Strength::Fixed, Harm::TakesAway),
    (Kind::LoseRegion, Strength::Fixed, Harm::TakesAway),
    (Kind::LoseMembers, Strength::Fixed, Harm::TakesAway),
    (Kind::Slow, Strength::Factor, Harm::Slows),
    (Kind::DiskStress, Strength::Factor, Harm::Slows),
    (Kind::CpuStress, Strength::Percent, Harm::Slows),
    (Kind::Latency, Strength::Millis, Harm::Slows),
    (Kind::Loss, Strength::Percent, Harm::Slows),
    (Kind::Duplication, Strength::Percent, Harm::Slows),
];

impl Kind {
    /// The name of the fault in a scenario file.
    fn name(self) -> String {
        format!("{self:?}")
    }
}

/// Round values and durations, which shrinking prefers.
const ROUND: [u64; 11] = [1, 2, 3, 5, 10, 20, 30, 50, 100, 200, 500];
const ROUND_SECONDS: [u64; 9] = [1, 5, 10, 20, 30, 60, 120, 300, 600];
/// Of a service that keeps data so many pods are hit by their numbers: it matters which one leads.
const NUMBERED_MAX: u32 = 6;

/// How much of a part is hit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
enum Extent {
    One,
    Pod(u32),
    Percent(u32),
    Members(u32),
    All,
}

/// One fault of a schedule; times in seconds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct ScheduledFault {
    kind: Kind,
    /// A service or a component; none for places and the control plane.
    part: Option<String>,
    extent: Extent,
    strength: u64,
    pub(crate) at: u64,
    /// 0 if it is over at once.
    lasts: u64,
}

impl ScheduledFault {
    fn form(&self) -> (Kind, Strength, Harm) {
        KINDS.into_iter().find(|(kind, ..)| *kind == self.kind).expect("only known kinds are allowed")
    }

    pub(crate) fn end(&self) -> u64 {
        self.at.saturating_add(self.lasts)
    }

    /// The fault in RON, as an entry of `faults`.
    pub fn written(&self) -> String {
        let (name, strength) = (self.kind.name(), self.strength);
        let what = match (self.kind, self.form().1) {
            (_, Strength::Fixed) => name,
            (_, Strength::Factor) => format!("{name}({strength}.0)"),
            (Kind::Loss, _) => format!("{name}(share: \"{strength}%\")"),
            (_, Strength::Percent) => format!("{name}(\"{strength}%\")"),
            (_, Strength::Millis) => format!("{name}(delay: Constant(\"{strength}ms\"))"),
        };
        let whom = match (&self.part, self.extent) {
            (Some(cache), _) if self.kind == Kind::Flush => format!("({cache:?})"),
            (Some(part), Extent::Members(count)) => format!(", target: (component: {part:?}, count: {count})"),
            (None, Extent::Members(count)) => format!(", target: (count: {count})"),
            (None, _) => String::new(),
            // The replica is cut off from the other replicas, but not from its callers.
            (Some(part), Extent::Pod(pod)) if self.kind == Kind::Partition => {
                format!(", from: (service: {part:?}, pod: {pod}), target: (service: {part:?})")
            }
            (Some(part), Extent::Pod(pod)) => format!(", target: (service: {part:?}, pod: {pod})"),
            (Some(part), Extent::One) => format!(", target: (service: {part:?}, count: 1)"),
            (Some(part), Extent::Percent(share)) => format!(", target: (service: {part:?}, percent: \"{share}%\")"),
            (Some(part), Extent::All) => format!(", target: (service: {part:?})"),
        };
        let lasts =
            if self.lasts > 0 { format!(", lasts: \"{}\"", SimDuration::from_secs(self.lasts)) } else { String::new() };
        format!("(what: {what}{whom}, when: At(\"{}\"){lasts})", SimDuration::from_secs(self.at))
    }
}

/// All schedules that may be tried.
#[derive(Clone)]
pub(crate) struct Faults {
    bounds: Search,
    /// From when faults strike, and when all are over.
    pub(crate) between: (u64, u64),
    /// Each fault that can be, at its weakest; of the same kind and part the smaller extent first.
    menu: Vec<ScheduledFault>,
    /// The services for which nothing stands in.
    pub(crate) single_points: Vec<String>,
}

/// The services whose failure is that of some customers' requests, since no call on the way to them has another to fall back on.
fn single_points(scenario: &Scenario) -> Vec<String> {
    let mut known = BTreeMap::new();
    let targets = scenario.workloads.values().flat_map(|workload| workload.targets());
    let all: BTreeSet<usize> = targets.flat_map(|(_, to)| needed(scenario, to, &mut known)).collect();
    scenario.services.keys().enumerate().filter(|(at, _)| all.contains(at)).map(|(_, name)| name.clone()).collect()
}

/// The services that an endpoint cannot do without: of calls that stand in for each other, those that all of them need.
fn needed<'a>(scenario: &'a Scenario, to: &'a str, known: &mut BTreeMap<&'a str, BTreeSet<usize>>) -> BTreeSet<usize> {
    if let Some((service, endpoint)) = scenario.resolve(to).filter(|_| !known.contains_key(to)) {
        let mut all = BTreeSet::from([service]);
        known.insert(to, all.clone());
        walk("", &scenario.services[service].endpoints[endpoint], &mut |_, step| {
            let each = step.calls().iter().map(|call| needed(scenario, &call.to, known));
            match step {
                Step::Call(_) | Step::All(_) => all.extend(each.flatten()),
                Step::Fallback { or_default: true, .. } => {}
                _ => all.extend(each.reduce(|a, b| &a & &b).unwrap_or_default()),
            }
        });
        known.insert(to, all);
    }
    known.get(to).cloned().unwrap_or_default()
}

/// The possible targets of a kind of fault, with each possible extent.
fn victims(scenario: &Scenario, kind: Kind, share: u32) -> Vec<(Option<String>, Extent)> {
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
                let shares = [10, 25].into_iter().filter(|less| *less < share).chain([share]);
                [Extent::One]
                    .into_iter()
                    .chain(shares.filter(|share| share * pods > 100).map(Extent::Percent))
                    .collect()
            }
        };
        // Machines that are shared take others' pods with them.
        extents.extend((kind != Kind::LoseNodes).then_some(Extent::All));
        extents.into_iter().map(|extent| (Some(name.clone()), extent))
    });
    let caches = scenario.components.iter().filter(|(_, component)| matches!(component, Component::Cache(_)));
    match kind {
        Kind::Flush => caches.map(|(name, _)| (Some(name.clone()), Extent::All)).collect(),
        Kind::LoseZone | Kind::LoseRegion => vec![(None, Extent::One)],
        Kind::LoseMembers => members.collect(),
        Kind::Partition | Kind::DiskStress => pods.chain(members).collect(),
        Kind::Disconnect if scenario.workloads.values().all(|workload| workload.clients.is_none()) => Vec::new(),
        _ => pods.collect(),
    }
}

impl Faults {
    /// Those within `bounds` that the scenario `accepts`.
    pub(crate) fn of(
        scenario: &Scenario,
        bounds: Search,
        between: (u64, u64),
        goals: &[Goal],
        accepts: &dyn Fn(&ScheduledFault) -> bool,
    ) -> Result<Faults, String> {
        let known = KINDS.map(|(kind, ..)| kind.name());
        if let Some(other) = bounds.faults.iter().find(|kind| !known.contains(kind)) {
            return Err(format!("a search cannot inject {other}; supported faults: {}", known.join(", ")));
        }
        // Taking down a single point of failure is only informative for safety goals, with explicitly listed faults.
        let is_spared = bounds.faults.is_empty() || !goals.iter().all(Goal::is_never);
        let single_points = if is_spared { single_points(scenario) } else { Vec::new() };
        let mut faults = Faults { bounds, between, menu: Vec::new(), single_points };
        let is_among =
            |names: &[String], name: Option<&String>| names.is_empty() || names.iter().any(|n| Some(n) == name);
        for (kind, strength, harm) in KINDS {
            let (strength, lasts) = (faults.range(strength).0, u64::from(harm != Harm::Ends));
            for (part, extent) in victims(scenario, kind, faults.range(Strength::Percent).1 as u32) {
                let blow = ScheduledFault { kind, part, extent, strength, at: between.0, lasts };
                let Search { faults: kinds, targets, .. } = &faults.bounds;
                let is_wanted = is_among(kinds, Some(&kind.name())) && is_among(targets, blow.part.as_ref());
                if is_wanted && faults.spares(scenario, std::slice::from_ref(&blow)) && accepts(&blow) {
                    faults.menu.push(blow);
                }
            }
        }
        match faults.menu.is_empty() {
            true => {
                Err("none of these faults has a target; a single point of failure can only be slowed down".to_owned())
            }
            false => Ok(faults),
        }
    }

    fn range(&self, strength: Strength) -> (u64, u64) {
        match strength {
            Strength::Fixed => (0, 0),
            Strength::Factor => (2, u64::from(self.bounds.slowdown)),
            Strength::Percent => (1, (100.0 * self.bounds.share.fraction() + 1e-9) as u64),
            Strength::Millis => (1, self.bounds.delay.as_nanos() / 1_000_000),
        }
    }

    fn lasts_max(&self) -> u64 {
        (self.bounds.lasts.as_secs_f64() as u64).min(self.between.1 - self.between.0)
    }

    /// What anybody would try first: each single point of failure as slow as may be, for as long as may be.
    pub(crate) fn obvious(&self) -> Vec<Vec<ScheduledFault>> {
        let is_single =
            |blow: &&ScheduledFault| blow.part.as_ref().is_some_and(|part| self.single_points.contains(part));
        let slow =
            self.menu.iter().filter(|blow| blow.kind == Kind::Slow && blow.extent == Extent::All).filter(is_single);
        slow.map(|blow| {
            vec![ScheduledFault { strength: self.range(Strength::Factor).1, lasts: self.lasts_max(), ..blow.clone() }]
        })
        .collect()
    }

    /// The faults of the menu that do the same to the same part.
    fn alike<'a>(&'a self, blow: &'a ScheduledFault) -> impl Iterator<Item = &'a ScheduledFault> {
        self.menu.iter().filter(|other| other.kind == blow.kind && other.part == blow.part)
    }

    /// Whether a schedule is within the bounds, and spares what must be spared.
    pub(crate) fn allow(&self, scenario: &Scenario, schedule: &[ScheduledFault]) -> bool {
        let fits = |blow: &ScheduledFault| {
            self.alike(blow).any(|known| known.extent == blow.extent)
                && blow.strength <= self.range(blow.form().1).1
                && (blow.lasts <= self.lasts_max() && self.between.0 <= blow.at && blow.end() <= self.between.1)
        };
        (1..=self.bounds.at_most as usize).contains(&schedule.len())
            && schedule.iter().all(fits)
            && self.spares(scenario, schedule)
    }

    /// Whether at all times some pod of each single point of failure is left, and a majority of all members.
    pub(crate) fn spares(&self, scenario: &Scenario, schedule: &[ScheduledFault]) -> bool {
        let harsh = || schedule.iter().filter(|blow| blow.form().2 != Harm::Slows);
        harsh().all(|first| {
            let meanwhile = || harsh().filter(|blow| (blow.at..=blow.end()).contains(&first.at));
            let is_left = |name: &String| {
                let copies = scenario.services[name].replica_count() / u32::from(scenario.shards_of(name));
                meanwhile().map(|blow| pods_taken(scenario, blow, name, copies)).sum::<u32>() < copies.max(1)
            };
            let group =
                first.part.as_ref().map_or(scenario.raft_group(), |name| scenario.components.get(name)?.group());
            let members = |blow: &ScheduledFault| if let Extent::Members(count) = blow.extent { count } else { 0 };
            let silent: u32 = meanwhile().filter(|blow| blow.part == first.part).map(members).sum();
            self.single_points.iter().all(is_left) && group.is_none_or(|group| 2 * silent < group.members)
        })
    }

    /// A fault of one of these kinds, at any time or soon `after` one.
    fn blow(&self, kinds: &[Kind], after: Option<u64>, draws: &mut RequestRng) -> ScheduledFault {
        let kind = kinds[draws.below(kinds.len())];
        let menu: Vec<&ScheduledFault> = self.menu.iter().filter(|blow| blow.kind == kind).collect();
        let at = after.map(|after| after + draws.below(1 + self.lasts_max() as usize / 4) as u64);
        self.settings(menu[draws.below(menu.len())], at, draws)
    }

    /// The same fault with its numbers drawn. Often they are the worst that is allowed: shrinking finds how little is enough.
    fn settings(&self, blow: &ScheduledFault, at: Option<u64>, draws: &mut RequestRng) -> ScheduledFault {
        let mut within = |(least, most): (u64, u64), worst| match draws.chance(worst) {
            true => most,
            false => least + draws.below((most - least + 1) as usize) as u64,
        };
        let strength = within(self.range(blow.form().1), 0.4);
        let lasts = if blow.lasts == 0 { 0 } else { within((1, self.lasts_max()), 0.3) };
        let (from, until) = self.between;
        let at = at.unwrap_or_else(|| within((from, until - lasts), 0.0)).clamp(from, until - lasts.min(1));
        ScheduledFault { strength, at, lasts: lasts.min(until - at), ..blow.clone() }
    }

    fn kinds(&self) -> Vec<Kind> {
        let mut kinds: Vec<Kind> = self.menu.iter().map(|blow| blow.kind).collect();
        kinds.dedup();
        kinds
    }

    /// Schedules with fewer faults; then with one that is shorter, weaker, smaller, or at a rounder time.
    pub(crate) fn simpler(&self, schedule: &[ScheduledFault]) -> Vec<Vec<ScheduledFault>> {
        let mut all = fewer(schedule);
        for (index, blow) in schedule.iter().enumerate() {
            let below = |round: &[u64], least, now| round.iter().copied().rfind(|less| (least..now).contains(less));
            let smaller = self.alike(blow).take_while(|other| other.extent != blow.extent).last();
            let mut times = [600, 60, 10].map(|grain| blow.at / grain * grain).to_vec();
            times.insert(0, self.between.0);
            let changed = [
                below(&ROUND_SECONDS, 1, blow.lasts).map(|lasts| ScheduledFault { lasts, ..blow.clone() }),
                below(&ROUND, self.range(blow.form().1).0, blow.strength)
                    .map(|strength| ScheduledFault { strength, ..blow.clone() }),
                smaller.map(|other| ScheduledFault { extent: other.extent, ..blow.clone() }),
            ];
            let earlier = times.into_iter().filter(|at| *at < blow.at).map(|at| ScheduledFault { at, ..blow.clone() });
            let with = |one| [&schedule[..index], &[one], &schedule[index + 1..]].concat();
            all.extend(changed.into_iter().flatten().chain(earlier).map(with));
        }
        all
    }
}

/// How many of the `copies` that can answer a request to `service` a fault takes at worst.
fn pods_taken(scenario: &Scenario, blow: &ScheduledFault, service: &str, copies: u32) -> u32 {
    let regions = scenario.regions_with(&scenario.services[service]);
    let zones: u32 =
        regions.iter().filter_map(|name| scenario.regions.get(*name)).map(|one| u32::from(one.zones)).sum();
    match (blow.kind, blow.extent) {
        (Kind::LoseZone, _) => copies.div_ceil(zones.max(1)),
        (Kind::LoseRegion, _) => copies.div_ceil(regions.len().max(1) as u32),
        (Kind::Flush | Kind::Disconnect, _) | (_, Extent::Members(_)) => 0,
        (kind, _) if blow.part.as_deref() != Some(service) => {
            u32::from(kind == Kind::LoseNodes && !scenario.nodes.is_empty())
        }
        (_, Extent::One | Extent::Pod(_)) => 1,
        (_, Extent::Percent(share)) => (copies * share).div_ceil(100),
        (_, Extent::All) => copies.max(1),
    }
}

impl Space for Faults {
    type Case = Vec<ScheduledFault>;

    /// Each run has a few kinds of its own, and its faults come close together or each at its time.
    fn draw(&self, draws: &mut RequestRng) -> Vec<ScheduledFault> {
        let all = self.kinds();
        let kinds: Vec<Kind> = (0..=draws.below(4)).map(|_| all[draws.below(all.len())]).collect();
        let mut schedule = vec![self.blow(&kinds, None, draws)];
        let after = draws.chance(0.5).then_some(schedule[0].at);
        // Few faults at once are what happens most, and what one wants to know of first.
        let more = draws.below(self.bounds.at_most as usize).min(draws.below(self.bounds.at_most as usize));
        schedule.extend((0..more).map(|_| self.blow(&kinds, after, draws)));
        schedule.order_by_key(|blow| blow.at);
        schedule
    }

    /// One fault has other numbers, or another strikes while the system is in that state.
    fn vary(&self, case: &Vec<ScheduledFault>, moment: Time, draws: &mut RequestRng) -> Vec<ScheduledFault> {
        let mut schedule = case.clone();
        if !schedule.is_empty() && draws.chance(0.4) {
            let index = draws.below(schedule.len());
            let alike: Vec<&ScheduledFault> = self.alike(&case[index]).collect();
            let at = draws.chance(0.5).then_some(case[index].at);
            schedule[index] = self.settings(alike[draws.below(alike.len())], at, draws);
        } else {
            schedule.truncate(self.bounds.at_most as usize - 1);
            schedule.push(self.blow(&self.kinds(), Some(moment.as_secs_f64() as u64), draws));
        }
        schedule.order_by_key(|blow| blow.at);
        schedule
    }
}

#[cfg(test)]
mod tests {
    use scenarios::schema::Fault;
    use scenarios::text::Source;

    use super::*;

    #[test]
    fn every_kind_is_written_as_the_fault_of_its_name() {
        for (kind, ..) in KINDS {
            let part = Some("db".to_owned());
            let written = ScheduledFault { kind, part, extent: Extent::All, strength: 2, at: 5, lasts: 1 }.written();
            let fault = Fault::from_source(&Source::new("", &written)).expect(&written);
            assert_eq!(fault.what.name(), kind.name());
        }
    }
}
