//! Finds the kinds of victim that a random fault has spared in every replication.
//!
//! For example, a fault pauses one of sixty pods, and only the database matters. Replications that spare it agree with
//! each other, so no interval can reveal the harm. The sample therefore continues until the database has been hit.

use gameday_loader::layout::Layout;
use indexmap::IndexMap;
use models::chaos::{FaultId, VictimKind};
use models::service::ServiceId;
use serde::{Deserialize, Serialize};
use sim_core::condition::{Condition, ConditionKind};
use sim_core::results::Verdict;

use super::Evidence;
use crate::metrics::Replication;

/// A victim that one replication in n has shows in this many times n replications with a probability of 99%.
const REPLICATIONS_PER_PLACE: f64 = 4.6;
/// A kind that may be impossible is awaited for at least this many replications.
const PATIENCE: usize = 45;
/// The most kinds of victim that a message names.
const NAMED_MAX: usize = 6;

/// What chance decided about one fault in one replication.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct FaultDraws {
    name: String,
    /// A pod that the scheduler places at random is hit in one of this many replications.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    placement_odds: Option<usize>,
    /// The time of the last injection as a fraction of the run, if chance decides when the fault begins or ends.
    last_at: Option<f64>,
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

/// The draws of each random fault in a replication.
pub(super) fn measure(layout: &Layout<'_>, replication: &Replication) -> Vec<FaultDraws> {
    let chaos = &replication.measure.chaos;

    let mut found = Vec::new();
    for ((id, spec), name) in (0..).map(FaultId).zip(layout.scenario.injections()).zip(&layout.faults) {
        let has_random_times =
            spec.when.is_random() || spec.random_duration.is_some() || chaos.randomly_scripted.contains(&id);
        if !(has_random_times || chaos.draws.contains_key(&id)) {
            continue;
        }

        let choices = chaos.draws.get(&id).cloned().unwrap_or_default();
        let spared = choices.avoidable.iter().filter(|kind| !choices.hits.contains_key(kind));
        let kinds = choices.hits.keys().chain(spared).map(|kind| {
            let count = choices.hits.get(kind).copied().unwrap_or(0);
            let may_be_impossible = choices.are_named || may_be_impossible(*kind);
            (describe(layout, *kind), Hits { count, is_avoidable: choices.avoidable.contains(kind), may_be_impossible })
        });

        let last = chaos.injections.iter().rfind(|record| has_random_times && record.fault == id);
        found.push(FaultDraws {
            name: name.clone(),
            last_at: last.map(|record| record.begun.as_secs_f64() / replication.end.as_secs_f64()),
            placement_odds: choices.placement_odds,
            kinds: kinds.collect(),
        });
    }
    found
}

/// Whether no election or placement may ever give a fault a victim of this `kind`.
fn may_be_impossible(kind: VictimKind) -> bool {
    let is_placement = matches!(kind, VictimKind::MostPods(_) | VictimKind::PlaceOfPrimary(_) | VictimKind::AllPods(_));
    is_placement || matches!(kind, VictimKind::Leader(_) | VictimKind::Elected(..))
}

fn describe(layout: &Layout<'_>, kind: VictimKind) -> String {
    let scenario = layout.scenario;
    let service = |id: ServiceId| scenario.services.get_index(usize::from(id.0)).map_or("", |(name, _)| name);
    match kind {
        VictimKind::Service(id) => service(id).to_owned(),
        VictimKind::Group(id) => layout.pods[usize::from(id.0)].name.clone(),
        VictimKind::AllPods(id) => format!("all pods of {} at once", service(id)),
        VictimKind::MostPods(id) => format!("{} where it has the most pods", service(id)),
        VictimKind::Primary(id) => format!("the primary of {}", service(id)),
        VictimKind::PlaceOfPrimary(id) => format!("the zone or node that runs the primary of {}", service(id)),
        VictimKind::Leader(id) => format!("the leader of {}", layout.consensus_group(id).0),
        VictimKind::Follower(group, member) => layout.member(group, member),
        VictimKind::Elected(group, member) => {
            format!("{} while its member {} was the leader", layout.consensus_group(group).0, member.0)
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

/// Whether chance decided when a fault of this replication came, or which kind of victim it had.
pub(super) fn has_random_harm(evidence: &Evidence) -> bool {
    let has_choice = |fault: &FaultDraws| fault.kinds.iter().any(|(_, hits)| hits.is_avoidable);
    evidence.random_faults.iter().any(|fault| fault.last_at.is_some() || has_choice(fault))
}

/// Whether chance has a part in the fault called `name`.
pub(super) fn is_random(evidence: &Evidence, name: &str) -> bool {
    evidence.random_faults.iter().any(|fault| fault.name == name)
}

/// A condition for each fault that has spared a kind of victim in all `replications`.
pub(super) fn spared_victims(replications: &[&Evidence]) -> Vec<Condition> {
    let mut faults = IndexMap::<&str, (usize, IndexMap<&str, Hits>)>::new();
    for fault in replications.iter().flat_map(|evidence| &evidence.random_faults) {
        let (odds, kinds) = faults.entry(&fault.name).or_default();
        *odds = fault.placement_odds.unwrap_or(0).max(*odds);
        for (kind, hits) in &fault.kinds {
            let sum = kinds.entry(kind).or_insert(Hits { count: 0, ..*hits });
            sum.count += hits.count;
            sum.is_avoidable |= hits.is_avoidable;
        }
    }

    let mut found = Vec::new();
    for (name, (odds, mut kinds)) in faults {
        let has_had_time = replications.len() >= PATIENCE.max((REPLICATIONS_PER_PLACE * odds as f64).ceil() as usize);
        kinds.retain(|_, hits| hits.count == 0 && hits.is_avoidable && !(hits.may_be_impossible && has_had_time));
        if !kinds.is_empty() {
            let spared: Vec<&str> = kinds.into_keys().collect();
            let message =
                format!("chance decides what the fault {name} hits, and it has not yet hit {}", list(&spared));
            let help = super::schedule::more_replications(replications.len(), None);
            found.push(Condition::new(ConditionKind::Chance, name, Verdict::Inconclusive, message, help));
        }
    }
    found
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
