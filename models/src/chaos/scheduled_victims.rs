//! Records whether a fault that names a place has met the pods that the scheduler may have put there.
//!
//! For example, a service has one pod, and a fault takes zone 0. The scheduler breaks ties at random, so the pod is in
//! that zone in one replication of three. The place of a service's pods is therefore a [random draw](super::draws),
//! unless they are spread evenly. So is the place of a primary.

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{PoolId, ReplicaSetId};
use gameday_algorithms::place::{NodeId, ZoneId};
use sim_core::Time;

use super::draws::VictimKind;
use super::{Hits, Injection, Target};
use crate::world::World;

/// A part of the cluster that a fault can name.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Domain {
    Node(NodeId),
    Zone(ZoneId),
    Pool(PoolId),
}

impl World {
    /// Records what the scheduler has put in the places that an injection hits. Call it before that is applied.
    pub(super) fn note_scheduled_pods(&mut self, now: Time, injection: &Injection, hits: Hits) {
        if !self.cluster.has_random_placement() || injection.is_outside_pods {
            return;
        }

        let target = self.chaos.faults[injection.fault()].target.clone();
        let mut domains = BTreeSet::from_iter(named_domain(&target));
        // The loss of a node also hits the pods that share it with the target.
        let mut among = if hits == Hits::Nodes { Target::default() } else { target.clone() };
        if hits == Hits::Zones {
            domains = injection.zones.iter().copied().map(Domain::Zone).collect();
            among = Target::default();
        } else if hits == Hits::Nodes && target.selects_pods() && !injection.target().is_drawn() {
            domains = injection.nodes().iter().copied().map(Domain::Node).collect();
        }
        self.note_domains(now, injection, &domains, &among);

        if hits == Hits::Messages {
            self.note_domains(now, injection, &BTreeSet::from_iter(named_domain(&injection.from)), &injection.from);
        }
    }

    /// Records the draw for each replica set that `among` selects. The `domains` are all of one type.
    fn note_domains(&mut self, now: Time, injection: &Injection, domains: &BTreeSet<Domain>, among: &Target) {
        let Some(&example) = domains.first() else { return };

        let anywhere = Target { zone: None, pool: None, node: None, ..among.clone() };
        let mut counts = BTreeMap::<ReplicaSetId, BTreeMap<Domain, u32>>::new();
        let mut primaries = BTreeMap::<ReplicaSetId, BTreeSet<Domain>>::new();
        for id in self.cluster.pods_in(&anywhere) {
            let pod = &self.cluster[id];
            let Some(domain) = pod.node.and_then(|node| self.domain_like(example, node)) else { continue };
            *counts.entry(pod.replica_set).or_default().entry(domain).or_default() += 1;
            if self.is_primary(now, id) {
                primaries.entry(pod.replica_set).or_default().insert(domain);
            }
        }

        for (replica_set, mut pods) in counts {
            for node in self.cluster.nodes_allowed_for(replica_set) {
                if let Some(domain) = self.domain_like(example, node) {
                    pods.entry(domain).or_default();
                }
            }
            let within = Vec::from_iter(domains.iter().filter_map(|domain| pods.get(domain)));
            if within.is_empty() || within.len() == pods.len() {
                continue;
            }

            let service = self.cluster[replica_set].service;
            let most = pods.values().max();
            let is_even = pods.values().min() == most;
            // The scheduler spreads pods over zones and nodes, but an even spread over pools is luck.
            if !is_even || matches!(example, Domain::Pool(_)) {
                let has_most = !is_even && within.iter().copied().max() == most;
                self.note_kind(injection.fault(), VictimKind::MostPods(service), has_most);
            }
            if let Some(places) = primaries.get(&replica_set) {
                self.note_kind(injection.fault(), VictimKind::PlaceOfPrimary(service), !places.is_disjoint(domains));
            }
            if let Some(draws) = self.chaos.draws.get_mut(&injection.fault()) {
                draws.note_places(within.len(), pods.len());
            }
        }
    }

    /// The domain of `node` that has the type of `example`. A node outside the pools has none.
    fn domain_like(&self, example: Domain, node: NodeId) -> Option<Domain> {
        let pool = self.cluster[node].pool?;
        Some(match example {
            Domain::Node(_) => Domain::Node(node),
            Domain::Zone(_) => Domain::Zone(self.cluster[node].place.zone),
            Domain::Pool(_) => Domain::Pool(pool),
        })
    }
}

/// The smallest domain that `target` names.
fn named_domain(target: &Target) -> Option<Domain> {
    target.node.map(Domain::Node).or(target.zone.map(Domain::Zone)).or(target.pool.map(Domain::Pool))
}
