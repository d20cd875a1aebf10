//! Decides whether the random faults of a scenario have had enough draws.
//!
//! For example, a fault pauses one of twelve pods, and only the database matters. Replications that spare it agree with
//! each other, so no interval can reveal the harm. docs/reference/statistics.md derives the numbers.

use gameday_spec::layout::Layout;
use indexmap::IndexMap;
use models::chaos::FaultId;
use models::service::ServiceId;
use models::spec::VictimKind;
use serde::{Deserialize, Serialize};
use sim_core::condition::{Condition, ConditionKind};
use sim_core::results::Verdict;

use super::Evidence;
use super::random_events::varies;
use crate::metrics::Replication;

/// Harm that one draw in ten causes shows in this many draws with a probability of 99%.
pub(super) const MANY_DRAWS: u64 = 45;
/// The same for harm that four draws in ten cause.
pub(super) const SOME_DRAWS: u64 = 10;
/// A placement that one replication in n has shows in this many times n replications with a probability of 99%.
const REPLICATIONS_PER_PLACE: f64 = 4.6;
/// The victims of one round of `Monkey` share their time, and their number is one draw. At most this many count.
const DRAWS_PER_ROUND: u64 = 5;
/// The draws that measure the spread, if all victims are of one kind.
const DRAWS_OF_EQUAL: u64 = 4;
/// The hits on each kind of victim that measure its harm.
const HITS: u64 = 3;
const HITS_AT_RANDOM_TIMES: u64 = 10;
/// The most kinds of victim that a message names.
const NAMED_MAX: usize = 6;

/// What chance decided about one fault in one replication.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct FaultDraws {
    name: String,
    /// Whether chance decides when or whether the fault occurs, or when it ends.
    has_random_times: bool,
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_scripted: bool,
    /// Whether a nemesis named the victims. It may spare a kind on purpose.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    are_named: bool,
    /// A pod that the scheduler places at random is hit in one of this many replications.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    placement_odds: Option<usize>,
    /// The time of the last injection as a fraction of the run, if the times are random.
    last_at: Option<f64>,
    /// The number of independent draws.
    draws: u64,
    /// The number of victims that chance selected, or of the placements that it decided, if that is more.
    victims: u64,
    /// Each kind of victim, by its description.
    kinds: Vec<(String, Hits)>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize)]
struct Hits {
    count: u64,
    /// Whether the fault could have spared this kind.
    is_avoidable: bool,
    /// Whether the fault may be unable to hit this kind. For example, a distant Raft member may never win an election.
    may_be_impossible: bool,
}

/// The draws of each random fault in a replication. An operator whose response time varies counts too.
pub(super) fn measure(layout: &Layout<'_>, replication: &Replication) -> Vec<FaultDraws> {
    let chaos = &replication.measure.chaos;

    let mut found = Vec::new();
    for ((id, spec), name) in (0..).map(FaultId).zip(layout.scenario.injections()).zip(&layout.faults) {
        let is_scripted = chaos.randomly_scripted.contains(&id);
        let has_random_times = spec.when.is_random() || spec.random_duration.is_some() || is_scripted;
        let has_random_delay = spec.people.is_some_and(|(_, takes)| varies(takes));
        if !(has_random_times || has_random_delay || chaos.draws.contains_key(&id)) {
            continue;
        }

        let choices = chaos.draws.get(&id).cloned().unwrap_or_default();
        let spared = choices.avoidable.iter().filter(|kind| !choices.hits.contains_key(kind));
        let kinds = choices.hits.keys().chain(spared).map(|kind| {
            let count = choices.hits.get(kind).copied().unwrap_or(0);
            let may_be_impossible = choices.are_named || may_be_impossible(*kind);
            (describe(layout, *kind), Hits { count, is_avoidable: choices.avoidable.contains(kind), may_be_impossible })
        });

        let injections = chaos.injections.iter().filter(|record| record.fault == id).count()
            + chaos.actions.iter().filter(|record| record.action == id).count();
        // Without a count or a percentage, chance decides about each candidate separately.
        let are_independent = spec.target.count.is_none() && spec.target.percent.is_none();
        let rounds = injections as u64;
        let draws = if are_independent { choices.victims.clamp(rounds, DRAWS_PER_ROUND * rounds) } else { rounds };
        let last = chaos.injections.iter().rfind(|record| has_random_times && record.fault == id);
        let placements = choices.avoidable.iter().filter(|kind| is_placement(**kind)).count();
        found.push(FaultDraws {
            name: name.clone(),
            last_at: last.map(|record| record.begun.as_secs_f64() / replication.end.as_secs_f64()),
            has_random_times,
            // One random number of a script can decide about all its injections.
            draws: if is_scripted { 1 } else { draws },
            is_scripted,
            are_named: choices.are_named,
            placement_odds: choices.placement_odds,
            victims: choices.victims.max(placements as u64),
            kinds: kinds.collect(),
        });
    }
    found
}

/// Whether no election or placement may ever give a fault a victim of this `kind`.
fn may_be_impossible(kind: VictimKind) -> bool {
    is_placement(kind) || matches!(kind, VictimKind::Leader(_) | VictimKind::Elected(..) | VictimKind::AllPods(_))
}

fn is_placement(kind: VictimKind) -> bool {
    matches!(kind, VictimKind::MostPods(_) | VictimKind::PlaceOfPrimary(_))
}

fn describe(layout: &Layout<'_>, kind: VictimKind) -> String {
    let scenario = layout.scenario;
    let service = |id: ServiceId| scenario.services.get_index(usize::from(id.0)).map_or("", |(name, _)| name);
    match kind {
        VictimKind::Service(id) => service(id).to_owned(),
        VictimKind::Group(id) => layout.pods[usize::from(id.0)].name.clone(),
        VictimKind::AllPods(id) => format!("a node with all pods of {}", service(id)),
        VictimKind::MostPods(id) => format!("the place with the most pods of {}", service(id)),
        VictimKind::Primary(id) => format!("the primary of {}", service(id)),
        VictimKind::PlaceOfPrimary(id) => format!("the place of the primary of {}", service(id)),
        VictimKind::Leader(id) => format!("the leader of {}", layout.consensus_group(id).0),
        VictimKind::Follower(group, member) => layout.member(group, member),
        VictimKind::Elected(group, member) => {
            format!("anything while {} was the leader", layout.member(group, member))
        }
        VictimKind::Zone(region, zone) => {
            let number = zone.0 - layout.zones(region)[0].1.0;
            match scenario.regions.get_index(usize::from(region.0)) {
                Some((name, _)) => format!("zone {number} of {name}"),
                None => format!("zone {number}"),
            }
        }
        VictimKind::Region(id) => {
            format!("the region {}", scenario.regions.get_index(usize::from(id.0)).map_or("", |(name, _)| name))
        }
    }
}

/// Whether the replications that `end_too_soon` do so only because a random fault came in their second half. Most
/// replications with such a fault must have shown what follows.
pub(super) fn are_late_draws(replications: &[&Evidence], end_too_soon: impl Fn(&Evidence) -> bool) -> bool {
    let last_at =
        |evidence: &Evidence| evidence.random_faults.iter().filter_map(|fault| fault.last_at).reduce(f64::max);
    let (open, finished): (Vec<&Evidence>, Vec<&Evidence>) =
        replications.iter().copied().partition(|evidence| end_too_soon(evidence));

    let precedents = finished.into_iter().filter_map(last_at).count();
    open.len() < precedents && open.into_iter().all(|evidence| last_at(evidence) > Some(0.5))
}

/// The draws of all replications.
pub(super) struct Coverage<'a> {
    faults: IndexMap<&'a str, Total<'a>>,
    replications: u64,
    /// The replications that [other random events](super::random_events) need.
    replications_needed: u64,
    /// Whether a replication has several random victims, whose combination can matter.
    has_combinations: bool,
}

#[derive(Default)]
struct Total<'a> {
    is_scripted: bool,
    are_named: bool,
    placement_odds: Option<usize>,
    has_random_times: bool,
    draws: u64,
    /// The kinds of victim that the fault can hit or spare.
    kinds: IndexMap<&'a str, Hits>,
}

impl<'a> Coverage<'a> {
    pub(super) fn of(replications: &[&'a Evidence]) -> Coverage<'a> {
        let mut faults = IndexMap::<&str, Total<'_>>::new();
        for fault in replications.iter().flat_map(|evidence| &evidence.random_faults) {
            let total = faults.entry(&fault.name).or_default();
            total.has_random_times |= fault.has_random_times;
            total.is_scripted |= fault.is_scripted;
            total.are_named |= fault.are_named;
            total.placement_odds = total.placement_odds.max(fault.placement_odds);
            total.draws += fault.draws;
            for (kind, hits) in &fault.kinds {
                let sum = total.kinds.entry(kind).or_insert(Hits { count: 0, ..*hits });
                sum.count += hits.count;
                sum.is_avoidable |= hits.is_avoidable;
            }
        }

        // An operator who was never needed adds no chance.
        faults.retain(|_, total| total.has_random_times || total.draws > 0);
        for total in faults.values_mut() {
            let for_placements = REPLICATIONS_PER_PLACE * total.placement_odds.unwrap_or(0) as f64;
            let has_had_time = replications.len() as u64 >= MANY_DRAWS.max(for_placements.ceil() as u64);
            total.kinds.retain(|_, hits| hits.is_avoidable && !(hits.may_be_impossible && has_had_time));
        }

        let victims = |evidence: &Evidence| evidence.random_faults.iter().map(|fault| fault.victims).sum::<u64>();
        let has_combinations = replications.iter().any(|evidence| victims(evidence) > 1);
        let replications_needed = replications.iter().map(|evidence| evidence.replications_needed).max().unwrap_or(0);
        Coverage { faults, replications: replications.len() as u64, replications_needed, has_combinations }
    }

    /// Whether the scenario has a random fault, or another rare random event.
    pub(super) fn is_random(&self) -> bool {
        !self.faults.is_empty() || self.replications_needed > 1
    }

    /// Whether one replication can have far more harm than another: by the time or victim of a fault, or a rare event.
    pub(super) fn is_uneven(&self) -> bool {
        self.replications_needed > SOME_DRAWS
            || self.faults.values().any(|total| total.has_random_times || !total.kinds.is_empty())
    }

    /// Whether there were enough draws to show that the harm is not just bad luck.
    pub(super) fn has_enough_draws(&self) -> bool {
        self.replications >= self.replications_needed && self.faults.values().all(|total| self.has_draws(total))
    }

    fn has_draws(&self, total: &Total<'_>) -> bool {
        if total.has_random_times {
            return total.draws >= MANY_DRAWS;
        }

        let needed = match (total.kinds.is_empty(), self.has_combinations) {
            (true, false) => DRAWS_OF_EQUAL,
            (false, false) => SOME_DRAWS,
            (_, true) => MANY_DRAWS,
        };
        // A fault with a trigger may occur in few replications.
        total.draws.max(self.replications) >= needed
    }

    /// Whether there were enough draws to show that the lack of harm is not just good luck.
    pub(super) fn is_complete(&self) -> bool {
        let has_hits = |total: &Total<'_>| {
            let needed = if total.has_random_times { HITS_AT_RANDOM_TIMES } else { HITS };
            total.kinds.values().all(|hits| hits.count >= needed)
        };
        self.has_enough_draws() && self.faults.values().all(has_hits)
    }

    /// Whether the fault `name` has occurred, and has spared some kind of victim.
    pub(super) fn has_spared(&self, name: &str) -> bool {
        self.faults.get(name).is_some_and(|total| total.draws > 0 && total.kinds.values().any(|hits| hits.count == 0))
    }

    /// A condition for each fault whose draws are too few for a pass.
    pub(super) fn conditions(&self) -> Vec<Condition> {
        let mut found = Vec::new();
        for (name, total) in &self.faults {
            let spared = Vec::from_iter(total.kinds.iter().filter(|(_, hits)| hits.count == 0).map(|(kind, _)| *kind));
            let (message, alternative) = if !spared.is_empty() && total.are_named {
                (
                    format!("the fault {name} never hit {}, which may be due to chance", list(&spared)),
                    "set the fault's `target` to the victims that its script should hit",
                )
            } else if !spared.is_empty() {
                (
                    format!("by chance, the fault {name} never hit {}", list(&spared)),
                    "aim a fault at each kind of victim instead",
                )
            } else if total.has_random_times && total.draws < MANY_DRAWS {
                let draws = total.draws;
                (
                    format!("the random fault {name} had {draws} of the {MANY_DRAWS} draws that a pass needs"),
                    if total.is_scripted { "write its script without random numbers" } else { "inject it more often" },
                )
            } else {
                continue;
            };

            let help = format!("use more replications, or {alternative}");
            found.push(Condition::new(ConditionKind::Chance, name, Verdict::Inconclusive, message, help));
        }
        found
    }
}

fn list(kinds: &[&str]) -> String {
    match kinds {
        _ if kinds.len() > NAMED_MAX => {
            format!("{} or {} more", kinds[..NAMED_MAX].join(", "), kinds.len() - NAMED_MAX)
        }
        [first @ .., last] if !first.is_empty() => format!("{} or {last}", first.join(", ")),
        _ => kinds.concat(),
    }
}
