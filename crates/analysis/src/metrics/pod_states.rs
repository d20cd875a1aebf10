//! The actual state of the pods of each service, zone and node over time, for the table `pod_states`.
//!
//! The states are sampled, so a pod that crashes and returns between two samples does not appear as down.

use std::collections::BTreeMap;

use gameday_spec::layout::Layout;
use models::cluster::PodState;
use models::place::{NodeId, Place, RegionId, ZoneId};
use models::world::World;
use sim_core::results::Table;
use sim_core::{SimDuration, Time};

/// The maximum number of samples in a run.
const SAMPLES_MAX: u64 = 360;

/// A service, zone or node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Service(u16),
    Zone(u16, u16),
    Node(u16, u16, NodeId),
}

/// The number of pods in each state.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Counts {
    /// The ready pods of the service's first version.
    ready: u32,
    /// The ready pods of a version that was released during the run.
    updated: u32,
    unready: u32,
    terminating: u32,
    down: u32,
    /// The state of a node. It is empty for a service or zone.
    node: &'static str,
}

/// The samples so far. Only the changes are kept.
#[derive(Default)]
pub(crate) struct PodHistory {
    /// The replica set, place and state of each pod at the latest sample, and the place and state of each node.
    pods: Vec<(usize, Option<Place>, PodState)>,
    nodes: Vec<(Place, &'static str)>,
    latest: BTreeMap<Holder, Counts>,
    changes: Vec<(Time, Holder, Counts)>,
}

impl PodHistory {
    /// The time between samples: a multiple of the scenario's sampling interval.
    pub(crate) fn interval(layout: &Layout<'_>) -> SimDuration {
        let step = layout.scenario.step().as_nanos();
        SimDuration::from_nanos(step * layout.scenario.duration.as_nanos().div_ceil(step * SAMPLES_MAX).max(1))
    }

    pub(crate) fn sample(&mut self, layout: &Layout<'_>, world: &World, now: Time) {
        let pods = || {
            world.placed_pods().map(|(set, _, place, state)| {
                (usize::from(set.0), place, if state == PodState::Queueing { PodState::Ready } else { state })
            })
        };
        // Most samples find no change, and comparing costs much less than counting.
        if pods().eq(self.pods.iter().copied()) && world.node_states().eq(self.nodes.iter().copied()) {
            return;
        }
        (self.pods, self.nodes) = (pods().collect(), world.node_states().collect());
        let mut counts: BTreeMap<_, _> = self.latest.keys().map(|holder| (*holder, Counts::default())).collect();
        for &(place, state) in &self.nodes {
            counts.entry(Holder::Node(place.region.0, place.zone.0, place.node)).or_default().node = state;
        }
        let services = &layout.scenario.services;
        let is_first = Vec::from_iter(
            layout.pods.iter().map(|set| set.version == services[usize::from(set.service.0)].first_version()),
        );
        for &(set, place, state) in &self.pods {
            let add = |counts: &mut Counts| match state {
                PodState::Ready | PodState::Queueing if is_first[set] => counts.ready += 1,
                PodState::Ready | PodState::Queueing => counts.updated += 1,
                PodState::Unready => counts.unready += 1,
                PodState::Ending => counts.terminating += 1,
                PodState::Down => counts.down += 1,
            };
            add(counts.entry(Holder::Service(layout.pods[set].service.0)).or_default());
            let Some(place) = place else { continue };
            add(counts.entry(Holder::Zone(place.region.0, place.zone.0)).or_default());
            counts.get_mut(&Holder::Node(place.region.0, place.zone.0, place.node)).into_iter().for_each(add);
        }
        let changed = counts.iter().filter(|(holder, own)| self.latest.get(holder) != Some(own));
        self.changes.extend(changed.map(|(holder, own)| (now, *holder, *own)));
        self.latest = counts;
    }

    /// A row for each change. `node_name` gives the name of a node in the results.
    pub(crate) fn table(&self, layout: &Layout<'_>, node_name: impl Fn(NodeId) -> String) -> Table {
        let zone = |region: u16, zone: u16| match layout.scenario.regions.is_empty() {
            true => String::new(),
            false => layout.place((RegionId(region), ZoneId(zone))),
        };
        let row = |(time, holder, counts): &(Time, Holder, Counts)| {
            let (kind, name, zone) = match *holder {
                Holder::Service(index) => {
                    let name = layout.scenario.services.get_index(usize::from(index))?.0;
                    ("service", name.clone(), String::new())
                }
                Holder::Zone(region, id) => {
                    ("zone", Some(zone(region, id)).filter(|name| !name.is_empty())?, String::new())
                }
                Holder::Node(region, id, node) => ("node", node_name(node), zone(region, id)),
            };
            let mut row = vec![time.as_secs_f64().to_string(), kind.to_owned(), name, zone, counts.node.to_owned()];
            let pods = [counts.ready, counts.updated, counts.unready, counts.terminating, counts.down];
            row.extend(pods.map(|count| count.to_string()));
            Some(row)
        };
        let header = "t_s,kind,subject,zone,node_state,ready,updated,unready,terminating,down";
        Table::new("pod_states", header, self.changes.iter().filter_map(row).collect())
    }
}
