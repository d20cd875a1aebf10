//! Selects the victims of an injection.

use gameday_algorithms::ids::{FaultId, InjectionId, PodId};
use gameday_algorithms::nemesis::VictimId;
use gameday_algorithms::place::{RegionId, ZoneId};
use sim_core::order::Order;
use sim_core::sim::Cx;
use sim_core::{Rng, Time};

use super::Injection;
use crate::chaos::draws::VictimKind;
use crate::chaos::named_victims::{self, NamedVictims};
use crate::chaos::target::identity_of_zone;
use crate::chaos::{Hits, Target};
use crate::world::World;

/// What restricts the choice of victims beside the target, and the random stream that makes the choice.
struct Selection<'a> {
    now: Time,
    named: Option<&'a NamedVictims>,
    /// The pods that have the role in a database that the target names.
    in_role: Option<Vec<PodId>>,
    chance: Option<f64>,
    rng: Rng,
}

impl Selection<'_> {
    fn is_eligible(&self, victim: VictimId) -> bool {
        self.named.is_none_or(|named| named.victims.contains(&victim))
    }
}

impl World {
    /// Creates the next injection of a fault, and selects its victims.
    pub(super) fn new_injection(
        &mut self,
        cx: &mut Cx<'_, World>,
        id: FaultId,
        named: Option<&NamedVictims>,
    ) -> Injection {
        let mut rng = self.chaos.faults[id].rng.clone();
        let lasts = self.chaos.draw_duration(id);
        let senders = named.and_then(|named| named.senders.clone()).or_else(|| self.choose_senders(cx, id, &mut rng));

        let fault = &self.chaos.faults[id];
        let hits = fault.hits;
        let mut target = fault.target.clone();
        if named.is_some() {
            target = Target { count: Some(u32::MAX), share: None, ..target };
        }
        let mut from = fault.from.clone();
        let has_sender = self.choose_sending_pod(id, &mut from, &mut rng);
        let in_role = if has_sender { self.pods_in_role(id, &target) } else { Some(Vec::new()) };
        let mut selection = Selection { now: cx.now, named, in_role, chance: fault.schedule.chance(), rng };

        let choice = self.chaos.faults[id].target_member;
        let mut injection = Injection {
            id: InjectionId(self.chaos.injections),
            fault: id,
            is_outside_pods: hits.are_members() || target.component.is_some() || choice.is_some(),
            target,
            from,
            pods: Vec::new(),
            nodes: Vec::new(),
            members: Vec::new(),
            senders,
            zones: Vec::new(),
            hosting_zones: Vec::new(),
            pools: Vec::new(),
            effects: Vec::new(),
            affects_new_pods: named.is_none() && self.chaos.faults[id].affects_new_pods,
            began: cx.now,
            lasts,
            ends: lasts.map_or(Time::MAX, |duration| cx.now + duration),
        };

        match hits {
            _ if injection.is_outside_pods => {
                let senders = injection.senders.as_deref().unwrap_or_default();
                injection.members = match named {
                    Some(named) => named_victims::members(&named.victims),
                    None => self.choose_members(cx, id, (&injection.target, choice), senders, &mut selection.rng),
                };
            }
            Hits::Named | Hits::Members | Hits::Seats => {}
            Hits::Pods | Hits::Messages | Hits::Calls => self.select_pods(&mut injection, &mut selection),
            Hits::Nodes => self.select_nodes(&mut injection, &mut selection),
            Hits::Zones | Hits::Regions => self.select_zones(&mut injection, &mut selection),
        }
        self.chaos.faults[id].rng = selection.rng;
        injection
    }

    fn select_pods(&mut self, injection: &mut Injection, selection: &mut Selection<'_>) {
        let (id, target) = (injection.fault, &injection.target);
        let fault = &self.chaos.faults[id];
        let Selection { now, chance, .. } = *selection;
        let identity = |pod| self.cluster.identity_of_pod(pod);

        if fault.hits == Hits::Pods && fault.disruption.selects_failed() {
            injection.pods = target.draw(self.cluster.stuck_pods_in(target), chance, identity, &mut selection.rng);
            return;
        }
        if fault.hits == Hits::Pods && fault.disruption.selects_leaders() {
            let leaders = self.leaders_with_successor(now, id, target);
            injection.pods = target.draw(leaders, chance, identity, &mut selection.rng);
            return;
        }

        if fault.disruption.includes_members() && target.is_place() && target.selects_machines() && chance.is_none() {
            let zones = Vec::from_iter(self.hosting_places(target).into_iter().map(|(_, zone)| zone));
            injection.members = self.members_in(&zones);
        }
        let mut running = selection.in_role.take().unwrap_or_else(|| self.cluster.pods_in(target));
        running.retain(|pod| selection.is_eligible(VictimId::Pod(*pod)));
        injection.pods = target.draw(running.clone(), chance, identity, &mut selection.rng);
        self.note_draw(id, &running, &injection.pods, |world, pod| world.kinds_of_pod(now, pod));
    }

    fn select_nodes(&mut self, injection: &mut Injection, selection: &mut Selection<'_>) {
        let (id, target) = (injection.fault, &injection.target);
        let Selection { now, chance, .. } = *selection;
        let identity = |node| self.cluster.identity_of_node(node);

        if self.chaos.faults[id].disruption.selects_failed() {
            let mut down = self.cluster.nodes_in(target, true);
            down.retain(|node| !self.cluster[*node].alive);
            injection.nodes = target.draw(down, chance, identity, &mut selection.rng);
            return;
        }

        // If the fault hits all matching nodes, include those that are already down, so that they stay down until it
        // ends.
        let mut matching = self.cluster.nodes_in(target, !target.is_drawn() && chance.is_none());
        matching.retain(|node| selection.is_eligible(VictimId::Node(*node)));
        if let Some(pods) = &selection.in_role {
            matching.retain(|node| pods.iter().any(|pod| self.cluster[*pod].node == Some(*node)));
        }
        injection.nodes = target.draw(matching.clone(), chance, identity, &mut selection.rng);
        self.note_draw(id, &matching, &injection.nodes, |world, node| world.kinds_of_node(now, node));

        if target.is_place() && chance.is_none() && (target.region.is_some() || target.zone.is_some()) {
            injection.hosting_zones = self.hosting_places(target).into_iter().map(|(_, zone)| zone).collect();
            injection.members = self.members_in(&injection.hosting_zones);
        }
    }

    /// Selects zones, or all zones of some regions.
    fn select_zones(&mut self, injection: &mut Injection, selection: &mut Selection<'_>) {
        let (id, target) = (injection.fault, &injection.target);
        let among = Target { count: target.count.or(target.share.is_none().then_some(1)), ..target.clone() };
        let mut places = self.losable_places(target);
        places.retain(|(region, zone)| {
            selection.is_eligible(VictimId::Zone(*zone)) || selection.is_eligible(VictimId::Region(*region))
        });

        let Selection { chance, ref mut rng, .. } = *selection;
        let drawn = if self.chaos.faults[id].hits == Hits::Zones {
            let drawn = among.draw(places.clone(), chance, |zone| identity_of_zone(&self.network, &places, zone), rng);
            self.note_draw(id, &places, &drawn, |_, (region, zone)| vec![VictimKind::Zone(region, zone)]);
            drawn
        } else {
            let mut all: Vec<_> = places.iter().map(|(region, _)| *region).collect();
            all.dedup();
            let regions = among.draw(all.clone(), chance, |region| self.network.identity(region), rng);
            self.note_draw(id, &all, &regions, |_, region| vec![VictimKind::Region(region)]);

            let hosting = self.hosting_places(target).into_iter().filter(|(region, _)| regions.contains(region));
            injection.hosting_zones.extend(hosting.map(|(_, zone)| zone));
            places.into_iter().filter(|(region, _)| regions.contains(region)).collect()
        };

        injection.zones = drawn.into_iter().map(|(_, zone)| zone).collect();
        injection.nodes = self.cluster.nodes_in(&Target::default(), true);
        injection.nodes.retain(|node| injection.zones.contains(&self.cluster[*node].place.zone));
        injection.hosting_zones.extend(&injection.zones);
        injection.members = self.members_in(&injection.hosting_zones);
    }

    /// The zones of the target that have nodes, or else those that host Raft members or remote components.
    pub(in crate::chaos) fn losable_places(&self, target: &Target) -> Vec<(RegionId, ZoneId)> {
        let places = self.cluster.places_in(target);
        if places.is_empty() { self.hosting_places(target) } else { places }
    }

    /// The zones of the target that have Raft members or servers of remote components, in order.
    pub(in crate::chaos) fn hosting_places(&self, target: &Target) -> Vec<(RegionId, ZoneId)> {
        let members = self.consensus_groups().flat_map(|(_, group)| group.ids().map(move |id| group.place(id)));
        let all = members.map(|place| (place.region, place.zone)).chain(self.chaos.hosts.places());
        let mut places: Vec<_> = all.filter(|&(region, zone)| target.holds(region, zone)).collect();
        places.order_by(Ord::cmp);
        places.dedup();
        places
    }
}
