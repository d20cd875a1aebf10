//! Sends the lease renewals of kubelets over the network, and tracks the nodes that are cut off from the control plane.
//!
//! A control plane runs where its Raft members are, or else in three zones of the node's region. A renewal must reach a
//! majority of those places. A node that is cut off keeps running, but reports nothing: it becomes NotReady, and its
//! evicted pods stay Terminating until it is back, which holds up a StatefulSet.
//!
//! Source: "Node heartbeats" and "Force Delete StatefulSet Pods" in the Kubernetes documentation.
//!
//! Not modelled: the containers of an evicted pod stop at once, although its kubelet cannot know of the eviction. The
//! balancers behind the cut learn of changed endpoints.

use gameday_algorithms::ids::PodId;
use gameday_algorithms::node::lifecycle::LEASE_RENEW_INTERVAL;
use gameday_algorithms::place::{NodeId, Place, RegionId, ZoneId};
use sim_core::rng::hash_words;
use sim_core::sim::Cx;
use sim_core::{RequestRng, Time};

use super::Cluster;
use super::api_server_traffic::LEASE_TIMEOUT;
use crate::chaos::{Side, Target};
use crate::world::World;

impl World {
    /// Attempts the renewals that have become due since the node lifecycle controller last ran.
    pub(super) fn renew_leases(&mut self, cx: &mut Cx<'_, World>) {
        let is_at_risk = self.chaos.links().reach_nodes();
        let period = self.cluster.settings.lifecycle.monitor_period;

        for id in self.cluster.nodes.ids() {
            let node = &self.cluster.nodes[id];
            if !(is_at_risk || node.cut_off_since.is_some()) || !node.alive || node.removed {
                continue;
            }
            let due = node.heartbeat(cx.now);
            if cx.now.since(due) >= period {
                continue;
            }

            let identity = self.cluster.identity_of_node(id);
            let Some(is_cut_off) = self.is_cut_off(cx.now, Side::Node(id), node.place.region, identity) else {
                continue;
            };
            if is_cut_off {
                let node = self.cluster.node(id);
                let renewed = node.changed + due.since(node.changed).saturating_sub(LEASE_RENEW_INTERVAL);
                node.cut_off_since.get_or_insert(renewed);
                node.was_disrupted = true;
            } else if self.cluster.node(id).cut_off_since.take().is_some() {
                self.report_pods(cx, id);
            }
        }
    }

    /// Whether a new node in this zone could not register with the control plane.
    pub(super) fn is_zone_cut_off(&self, now: Time, (region, zone): (RegionId, ZoneId)) -> bool {
        let side = Side::Machine(Place { region, zone, node: NodeId(u32::MAX) });
        self.chaos.links().reach_nodes() && self.is_cut_off(now, side, region, zone.0.into()) == Some(true)
    }

    /// Whether a renewal from `sender` times out. `None` if the control plane has no quorum, and so judges no node.
    fn is_cut_off(&self, now: Time, sender: Side, region: RegionId, identity: u64) -> Option<bool> {
        let servers = self.cluster.control_plane_places(region);
        let delays = self.message_delays(now);
        let rng = RequestRng::new(hash_words(&[self.cluster.message_seed, identity, now.as_nanos()]));

        let reaches_majority = |side: Side| {
            let times = servers.iter().map(|place| delays.round_trips(1, side, Side::Machine(*place), rng));
            2 * times.filter(|duration| *duration < LEASE_TIMEOUT).count() > servers.len()
        };
        servers.iter().any(|place| reaches_majority(Side::Machine(*place))).then(|| !reaches_majority(sender))
    }

    /// Tells the control plane what has happened on a node while it was cut off.
    fn report_pods(&mut self, cx: &mut Cx<'_, World>, id: NodeId) {
        for pod in self.cluster.node(id).pods.clone() {
            let Some(record) = self.cluster.pod(pod) else { continue };
            if record.deleting.is_some() && !record.containers.any_runs() {
                self.remove_pod(cx, pod);
            } else {
                self.update_readiness(cx, pod);
            }
        }
    }
}

impl Cluster {
    /// Whether a pod is on a running node that cannot reach the control plane.
    pub(crate) fn is_on_cut_off_node(&self, pod: PodId) -> bool {
        self.pods[pod].node.is_some_and(|node| self.nodes[node].alive && self.nodes[node].cut_off_since.is_some())
    }

    /// Where the control plane of the nodes in `region` runs.
    fn control_plane_places(&self, region: RegionId) -> Vec<Place> {
        if let Some((_, group)) = self.consensus_groups().nth(self.cluster_of(region)) {
            return group.ids().map(|member| group.place(member)).collect();
        }

        let used = self.places_in(&Target { region: Some(region), ..Target::default() });
        let zones = used.into_iter().map(|(_, zone)| zone).chain(std::iter::repeat(ZoneId(u16::MAX)));
        zones.take(3).map(|zone| Place { region, zone, node: NodeId(u32::MAX) }).collect()
    }
}
