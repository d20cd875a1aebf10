//! The actual state of the pods of each service, zone and node over time.
//!
//! The states are sampled, and the worst state between two samples is kept too. A pod that is down for less than
//! the [polling interval](PodHistory::poll_interval) can be missed.

use std::collections::BTreeMap;

use gameday_loader::layout::Layout;
use models::cluster::PodState;
use models::place::{NodeId, Place, RegionId, ZoneId};
use models::world::World;
use sim_core::logs::{NodeState, PodCounts, PodHolder, PodSample};
use sim_core::order::Order;
use sim_core::{SimDuration, Time};

/// The maximum number of samples in a run.
const SAMPLES_MAX: u64 = 360;
/// The maximum number of times that a run pauses to ask whether a pod has stopped.
const POLLS_MAX: u64 = 2_000_000;

/// A service, zone or node.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Holder {
    Service(u16),
    Zone(u16, u16),
    Node(u16, u16, NodeId),
}

/// The pods of a holder, and its state if it is a node.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
struct Counts {
    pods: PodCounts,
    node: Option<NodeState>,
}

/// The samples so far. Only the changes are kept.
#[derive(Default)]
pub(crate) struct PodHistory {
    /// The replica set, place and state of each pod when they were last counted, and the place and state of each node.
    pods: Vec<(usize, Option<Place>, PodState)>,
    nodes: Vec<(Place, NodeState)>,
    current: BTreeMap<Holder, Counts>,
    /// The counts at the latest sample.
    latest: BTreeMap<Holder, Counts>,
    /// The state with the most pods down since the latest sample.
    worst: BTreeMap<Holder, (Time, Counts)>,
    changes: Vec<(Time, Holder, Counts)>,
}

impl PodHistory {
    /// The time between samples: a multiple of the scenario's sampling interval.
    pub(crate) fn interval(layout: &Layout<'_>) -> SimDuration {
        let step = layout.scenario.step().as_nanos();
        SimDuration::from_nanos(step * layout.scenario.duration.as_nanos().div_ceil(step * SAMPLES_MAX).max(1))
    }

    /// The time between two checks for disruptions: 1 s, or 16 s in a run of a year.
    pub(crate) fn poll_interval(layout: &Layout<'_>) -> SimDuration {
        SimDuration::from_secs((layout.scenario.duration / POLLS_MAX).as_secs_f64() as u64 + 1)
    }

    /// Remembers the states in which more pods are down than at any time since the latest sample.
    pub(crate) fn keep_if_worse(&mut self, layout: &Layout<'_>, world: &World, now: Time) {
        self.count(layout, world);
        for (holder, counts) in &self.current {
            let known = self.worst.get(holder).map(|(_, worst)| worst).or(self.latest.get(holder));
            if counts.pods.down > known.map_or(0, |known| known.pods.down) {
                self.worst.insert(*holder, (now, *counts));
            }
        }
    }

    pub(crate) fn sample(&mut self, layout: &Layout<'_>, world: &World, now: Time) {
        self.count(layout, world);
        let first = self.changes.len();
        for (holder, counts) in &self.current {
            let mut before = self.latest.insert(*holder, *counts);
            if let Some((time, worst)) =
                self.worst.remove(holder).filter(|(_, worst)| worst.pods.down > counts.pods.down)
            {
                self.changes.push((time, *holder, worst));
                before = Some(worst);
            }
            if before != Some(*counts) {
                self.changes.push((now, *holder, *counts));
            }
        }
        self.changes[first..].order_by_key(|(time, ..)| *time);
    }

    /// Updates `current`.
    fn count(&mut self, layout: &Layout<'_>, world: &World) {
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
        let mut counts: BTreeMap<_, _> = self.current.keys().map(|holder| (*holder, Counts::default())).collect();
        for &(place, state) in &self.nodes {
            counts.entry(Holder::Node(place.region.0, place.zone.0, place.node)).or_default().node = Some(state);
        }
        let services = &layout.scenario.services;
        let is_first = Vec::from_iter(
            layout.pods.iter().map(|set| set.version == services[usize::from(set.service.0)].first_version()),
        );
        for &(set, place, state) in &self.pods {
            let add = |counts: &mut Counts| match state {
                PodState::Ready | PodState::Queueing if is_first[set] => counts.pods.ready += 1,
                PodState::Ready | PodState::Queueing => counts.pods.updated += 1,
                PodState::Unready => counts.pods.unready += 1,
                PodState::Ending => counts.pods.terminating += 1,
                PodState::Down => counts.pods.down += 1,
            };
            add(counts.entry(Holder::Service(layout.pods[set].service.0)).or_default());
            let Some(place) = place else { continue };
            add(counts.entry(Holder::Zone(place.region.0, place.zone.0)).or_default());
            counts.get_mut(&Holder::Node(place.region.0, place.zone.0, place.node)).into_iter().for_each(add);
        }
        self.current = counts;
    }

    /// A sample for each change. `node_name` gives the name of a node in the results.
    pub(crate) fn samples(&self, layout: &Layout<'_>, node_name: impl Fn(NodeId) -> String) -> Vec<PodSample> {
        let zone = |region: u16, zone: u16| match layout.scenario.regions.is_empty() {
            true => String::new(),
            false => layout.place((RegionId(region), ZoneId(zone))),
        };
        let row = |(time, holder, counts): &(Time, Holder, Counts)| {
            let (holder, name, zone) = match *holder {
                Holder::Service(index) => {
                    let name = layout.scenario.services.get_index(usize::from(index))?.0;
                    (PodHolder::Service, name.clone(), String::new())
                }
                Holder::Zone(region, id) => {
                    (PodHolder::Zone, Some(zone(region, id)).filter(|name| !name.is_empty())?, String::new())
                }
                Holder::Node(region, id, node) => (PodHolder::Node, node_name(node), zone(region, id)),
            };
            Some(PodSample { t_s: time.as_secs_f64(), holder, name, zone, node_state: counts.node, pods: counts.pods })
        };
        self.changes.iter().filter_map(row).collect()
    }
}
