//! Sends the health checks of load balancers over the network, while that can lose or delay them.
//!
//! A proxy checks from inside the replica's region, and DNS or anycast routing from outside all regions. Whether a
//! process listens needs no messages: `readiness_propagation.rs` computes when the checks notice that.
//!
//! Sources: HAProxy, whose check is a TCP handshake that times out after `inter`, and the Route 53 developer guide.

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{PodId, ReplicaId, ServiceId};
use gameday_algorithms::place::{NodeId, Place, Reachability, RegionId, ZoneId};
use sim_core::rng::hash_words;
use sim_core::sim::Cx;
use sim_core::{Draw, RequestRng, SimDuration};

use crate::chaos::Side;
use crate::world::{Event, World};

const OUTSIDE: Place = Place { region: RegionId(u16::MAX), zone: ZoneId(u16::MAX), node: NodeId(u32::MAX) };
/// How long a Route 53 health checker waits for the response.
const OUTSIDE_TIMEOUT: SimDuration = SimDuration::from_secs(2);

#[derive(Clone, Debug, Default)]
pub(super) struct HealthChecks {
    /// The services whose proxy has a pending timer.
    checking: BTreeSet<ServiceId>,
    /// The pods that have failed a check, until they are healthy again.
    suspects: BTreeMap<PodId, Suspect>,
    /// The replicas that checks from outside cannot reach.
    hidden: BTreeSet<ReplicaId>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct Suspect {
    is_down: bool,
    /// The number of results in a row that contradict `is_down`.
    streak: u32,
    /// Whether the latest check is going to time out.
    is_timing_out: bool,
}

impl HealthChecks {
    /// Whether the network has made a pod fail its proxy's checks.
    pub(super) fn is_down(&self, pod: PodId) -> bool {
        self.suspects.get(&pod).is_some_and(|suspect| suspect.is_down)
    }
}

impl World {
    /// Lets the health checks of all load balancers see a change in the network.
    pub(crate) fn update_health_checks(&mut self, cx: &mut Cx<'_, World>) {
        for replica in self.servers.replicas().ids() {
            if self.is_hidden(replica) != self.cluster.health_checks.hidden.contains(&replica) {
                self.show_reachability(replica);
            }
        }

        if !self.message_delays(cx.now).exist() {
            return;
        }
        for (id, service) in self.servers.services().entries() {
            let Some(checks) = service.settings.proxy.and_then(|proxy| proxy.check) else { continue };
            if self.cluster.health_checks.checking.insert(id) {
                let seed = hash_words(&[self.cluster.message_seed, service.settings.identity, cx.now.as_nanos()]);
                cx.after(checks.inter.scale(RequestRng::new(seed).unit()), Event::CheckHealth(id));
            }
        }
    }

    /// Tells a replica's balancer what a check from outside finds.
    pub(super) fn show_reachability(&mut self, id: ReplicaId) {
        let mut reachability = self.servers[id].reachability;
        if self.is_hidden(id) {
            self.cluster.health_checks.hidden.insert(id);
            reachability = Reachability::Unreachable;
        } else {
            self.cluster.health_checks.hidden.remove(&id);
        }

        let backend = self.servers[id].backend;
        self.servers.pool_of(id).set_reached(backend, reachability);
    }

    /// Whether checks from outside fail. Loss does not count, because a few successful checkers are enough.
    fn is_hidden(&self, id: ReplicaId) -> bool {
        let links = self.chaos.links();
        links.are_disturbed()
            && self.servers[id].pod.is_some()
            && !links.usually_respond(
                Side::Watcher(OUTSIDE),
                Side::Replica(id),
                OUTSIDE_TIMEOUT,
                &self.servers,
                &self.cluster,
            )
    }

    /// Handles the timer of a service's proxy, which checks each replica.
    pub(crate) fn check_health(&mut self, cx: &mut Cx<'_, World>, id: ServiceId) {
        let mut has_suspects = false;
        for replica in Vec::from_iter(self.servers[id].all_replicas()) {
            has_suspects |= self.check_backend(cx, replica);
        }

        let checks = self.servers[id].settings.proxy.and_then(|proxy| proxy.check);
        if let Some(checks) = checks.filter(|_| has_suspects || self.message_delays(cx.now).exist()) {
            cx.after(checks.inter, Event::CheckHealth(id));
        } else {
            self.cluster.health_checks.checking.remove(&id);
        }
    }

    /// Sends a check, or lets the previous one time out. Returns whether the replica is a suspect.
    fn check_backend(&mut self, cx: &Cx<'_, World>, id: ReplicaId) -> bool {
        let (Some(checks), Some(pod)) = (self.servers.checks_of(id), self.servers[id].pod) else { return false };
        let proxy = Side::Watcher(Place { region: self.servers[id].settings.place.region, ..OUTSIDE });
        let rng = self.cluster.pods[pod].rng.branch(cx.now.as_nanos());
        let handshake = self.message_delays(cx.now).connect(1, proxy, Side::Replica(id), rng);

        let mut suspect = self.cluster.health_checks.suspects.remove(&pod).unwrap_or_default();
        let has_failed = suspect.is_timing_out;
        suspect.is_timing_out = !has_failed && handshake >= checks.inter;
        if !suspect.is_timing_out {
            suspect.streak = if has_failed == suspect.is_down { 0 } else { suspect.streak + 1 };
        }

        let changes = suspect.streak >= if suspect.is_down { checks.rise } else { checks.fall };
        if changes {
            suspect = Suspect { is_down: !suspect.is_down, ..Suspect::default() };
        }
        if suspect != Suspect::default() {
            self.cluster.health_checks.suspects.insert(pod, suspect);
        }
        if changes && self.servers[id].detection_timer.is_none() {
            self.update_endpoint(cx.now, id);
        }
        suspect != Suspect::default()
    }
}
