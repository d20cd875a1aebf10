//! Lets the program that runs a simulation decide when a fault strikes, which victim it hits and when it ends.

use std::collections::{BTreeMap, BTreeSet};

use gameday_algorithms::ids::{FaultId, InjectionId, PodId, ReplicaSetId};
use gameday_algorithms::place::{NodeId, RegionId, ZoneId};
use gameday_algorithms::raft::MemberId;
use sim_core::sim::Cx;
use sim_core::{EventHandle, Seed, SimDuration, Time};

use super::draws::VictimKind;
use super::member_choice::MemberChoice;
use super::{Chaos, Hits, Recur, Target, Times};
use crate::world::{Event, World};

#[derive(Clone, Default)]
pub(super) struct Direction {
    directed: BTreeSet<FaultId>,
    /// The directed faults that do not follow their schedules.
    pub(super) suspended: BTreeSet<FaultId>,
    /// The initial schedules of the other faults and actions. Each injection of a directed fault restores them.
    triggers: BTreeMap<FaultId, Box<dyn Recur>>,
    /// When the last of the triggered faults and actions is due.
    triggered_until: Time,
    /// The starts and ends of triggered faults and actions, if any fault is directed. Some may be in the past.
    pending: Vec<(Time, EventHandle, Event)>,
    forced: Vec<(FaultId, ForcedDraw)>,
}

/// The result of the next random draw of one kind for a triggered fault or action.
#[derive(Clone, Copy, Debug, PartialEq, serde::Serialize, serde::Deserialize)]
pub enum ForcedDraw {
    /// Whether its trigger acts.
    Reacts(bool),
    /// The operator's response time.
    Takes(SimDuration),
    /// The duration of its injection.
    Lasts(SimDuration),
}

impl Direction {
    /// Schedules the start or the end of an injection of the fault `id`.
    pub(super) fn schedule(&mut self, cx: &mut Cx<'_, World>, id: FaultId, after: SimDuration, event: Event) {
        let handle = cx.after(after, event);
        if matches!(event, Event::Inject(_)) {
            self.triggered_until = self.triggered_until.max(cx.now + after);
        }
        if self.triggers.contains_key(&id) {
            self.pending.retain(|(time, ..)| *time > cx.now);
            self.pending.push((cx.now + after, handle, event));
        }
    }

    fn take_forced<T>(&mut self, id: FaultId, value: fn(ForcedDraw) -> Option<T>) -> Option<T> {
        let index = self.forced.iter().position(|(fault, draw)| *fault == id && value(*draw).is_some())?;
        value(self.forced.remove(index).1)
    }

    pub(super) fn take_forced_reaction(&mut self, id: FaultId) -> Option<bool> {
        self.take_forced(id, |draw| if let ForcedDraw::Reacts(reacts) = draw { Some(reacts) } else { None })
    }

    pub(super) fn take_forced_response(&mut self, id: FaultId) -> Option<SimDuration> {
        self.take_forced(id, |draw| if let ForcedDraw::Takes(time) = draw { Some(time) } else { None })
    }

    pub(super) fn take_forced_duration(&mut self, id: FaultId) -> Option<SimDuration> {
        self.take_forced(id, |draw| if let ForcedDraw::Lasts(time) = draw { Some(time) } else { None })
    }
}

/// Narrows the target of a fault for one injection.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Aim {
    /// The target as it is.
    Target,
    /// This many random victims.
    Count(u32),
    /// The pod with this serial number, or its node.
    Pod(ReplicaSetId, u32),
    /// A node of a pool.
    Node(NodeId),
    /// A zone.
    Zone(RegionId, ZoneId),
    /// A region.
    Region(RegionId),
    /// A Raft member in this region.
    Member(RegionId, MemberId),
}

/// A victim that a fault could hit now.
#[derive(Clone, Copy, Debug)]
pub struct Candidate {
    /// Selects this victim.
    pub aim: Aim,
    /// What most sets it apart from the other candidates.
    pub kind: Option<VictimKind>,
    /// The largest fraction of any service that it is or runs. A primary or a Raft member counts as a whole service.
    pub share: f64,
    /// Whether one of its services already has a pod that is down or faulty.
    pub is_weakened: bool,
}

impl Chaos {
    pub(super) fn rearm_triggers(&mut self, injected: FaultId) {
        if self.direction.directed.contains(&injected) {
            for (id, schedule) in &self.direction.triggers {
                self.faults[*id].schedule = schedule.clone();
            }
        }
    }

    /// The time until which triggered faults and actions have a start or an end ahead.
    pub(crate) fn busy_until(&self) -> Time {
        let triggered = self.active.iter().filter(|injection| !self.direction.directed.contains(&injection.fault()));
        let ends = triggered.map(|injection| injection.ends).filter(|time| *time < Time::MAX);
        ends.fold(self.direction.triggered_until, Time::max)
    }
}

impl World {
    /// Suspends the schedules of `faults`, before the world starts. All other faults must wait for triggers.
    pub fn direct_faults(&mut self, faults: BTreeSet<FaultId>) {
        let others = self.chaos.faults.entries().filter(|(id, _)| !faults.contains(id));
        let triggers = others.map(|(id, fault)| (id, fault.schedule.clone())).collect();
        self.chaos.direction =
            Direction { suspended: faults.clone(), directed: faults, triggers, ..Direction::default() };
    }

    /// Makes a directed fault follow its schedule from now on, with its `first` injection after this time if it is
    /// given. Call this at most once for each fault.
    pub fn resume_fault(&mut self, cx: &mut Cx<'_, World>, id: FaultId, first: Option<SimDuration>) {
        self.chaos.direction.suspended.remove(&id);
        match first {
            Some(delay) => _ = cx.after(delay, Event::Inject(id)),
            None => self.chaos.schedule_injection(cx, id, Some(cx.now)),
        }
    }

    /// Decides the next draws of triggered faults and actions.
    pub fn force_draws(&mut self, draws: Vec<(FaultId, ForcedDraw)>) {
        self.chaos.direction.forced = draws;
    }

    /// The forced draws that have not been needed.
    pub fn unused_draws(&self) -> &[(FaultId, ForcedDraw)] {
        &self.chaos.direction.forced
    }

    /// When a triggered fault or action next starts or ends.
    pub fn next_triggered(&self, now: Time) -> Option<Time> {
        self.chaos.direction.pending.iter().map(|(time, ..)| *time).filter(|time| *time > now).min()
    }

    /// Makes the starts and ends of triggered faults and actions come sooner, as if `span` had passed.
    pub fn hasten_triggered(&mut self, cx: &mut Cx<'_, World>, span: SimDuration) {
        let now = cx.now;
        let sooner =
            |time: Time| if now < time && time < Time::MAX { now + time.since(now).saturating_sub(span) } else { time };
        let Chaos { direction, active, .. } = &mut self.chaos;

        direction.triggered_until = sooner(direction.triggered_until);
        for (time, handle, event) in &mut direction.pending {
            if *time > now && cx.cancel(*handle) {
                *time = sooner(*time);
                *handle = cx.at(*time, *event);
            }
        }
        for injection in active.iter_mut().filter(|injection| direction.triggers.contains_key(&injection.fault())) {
            injection.ends = sooner(injection.ends);
        }
    }

    /// Stops the schedule of a directed fault for good, and ends those of its injections that have a time limit.
    pub fn suspend_fault(&mut self, cx: &mut Cx<'_, World>, id: FaultId) {
        self.chaos.direction.suspended.insert(id);
        let active = self.chaos.active.iter().filter(|injection| injection.fault() == id && injection.ends < Time::MAX);
        for injection in Vec::from_iter(active.map(|injection| injection.id())) {
            self.end_injection(cx, injection);
        }
    }

    /// Gives all faults new random streams, so that the clones of one world differ.
    pub fn reseed_faults(&mut self, seed: Seed) {
        for id in self.chaos.faults.ids() {
            let seed = seed.replication(id.0.into());
            self.chaos.faults[id].rng = seed.stream("victims");
            self.chaos.faults[id].times = seed.stream("times");
            if let Some((_, rng)) = &mut self.chaos.faults[id].random_duration {
                *rng = seed.stream("durations");
            }
        }
    }

    /// Injects a fault now. Without `lasts`, it is active until [`World::end_injection`].
    pub fn strike(&mut self, cx: &mut Cx<'_, World>, id: FaultId, aim: Aim, lasts: Option<SimDuration>) -> InjectionId {
        let facts = cx.facts().len();
        let chaos = &mut self.chaos;
        let injection = InjectionId(chaos.injections);

        let fault = &mut chaos.faults[id];
        let random_duration = fault.random_duration.take();
        let target_member = fault.target_member;
        if let Aim::Member(_, member) = aim {
            fault.target_member = Some(MemberChoice::Number(member.0.into()));
        }
        let narrowed = aim.narrow(&fault.target);
        let target = std::mem::replace(&mut fault.target, narrowed);
        let schedule = std::mem::replace(&mut fault.schedule, Box::new(Times(Vec::new())));
        let lasts = std::mem::replace(&mut fault.lasts, lasts);
        self.apply_fault(cx, id);

        let fault = &mut self.chaos.faults[id];
        fault.target = target;
        fault.schedule = schedule;
        fault.lasts = lasts;
        fault.target_member = target_member;
        fault.random_duration = random_duration;
        self.drain_agenda(cx);
        self.listen_to_facts(cx, facts);
        injection
    }

    /// Ends an injection, unless it has ended.
    pub fn end_injection(&mut self, cx: &mut Cx<'_, World>, id: InjectionId) {
        let facts = cx.facts().len();
        self.end(cx, id);
        self.drain_agenda(cx);
        self.listen_to_facts(cx, facts);
    }

    /// The fault of each injection that has not ended.
    pub fn active_faults(&self) -> impl Iterator<Item = FaultId> {
        self.chaos.active.iter().map(|injection| injection.fault())
    }

    /// The single victims that the target of a fault now matches.
    pub fn candidates(&mut self, cx: &mut Cx<'_, World>, id: FaultId) -> Vec<Candidate> {
        let hits = self.chaos.faults[id].hits;
        let target = self.chaos.faults[id].target.clone();
        let whole = |aim, kind| Candidate { aim, kind, share: 1.0, is_weakened: false };

        let mut found = Vec::new();
        if hits == Hits::Named || target.component.is_some_and(|id| self.chaos.hosts.get(id).is_some()) {
            found.push(whole(Aim::Target, None));
        } else if hits.are_members() || target.component.is_some() {
            for (id, member) in self.first_members(cx, &target, hits, usize::MAX) {
                let group = self.consensus_group(id);
                let kind = (group.leader() == Some(member)).then_some(VictimKind::Leader(id));
                found.push(whole(Aim::Member(group.place(member).region, member), kind));
            }
            self.drain_agenda(cx);
        } else if matches!(hits, Hits::Zones | Hits::Regions) {
            for (region, zone) in self.losable_places(&target) {
                found.push(match hits {
                    Hits::Zones => whole(Aim::Zone(region, zone), Some(VictimKind::Zone(region, zone))),
                    _ => whole(Aim::Region(region), Some(VictimKind::Region(region))),
                });
            }
            found.dedup_by_key(|candidate| candidate.aim);
        } else {
            found = self.pod_and_node_candidates(cx.now, &target, hits);
        }
        found
    }

    fn pod_and_node_candidates(&self, now: Time, target: &Target, hits: Hits) -> Vec<Candidate> {
        let faulty = self.chaos.active.iter().flat_map(|injection| injection.pods());
        let mut weakened = self.cluster.incomplete_sets();
        weakened.extend(faulty.filter_map(|pod| Some(self.cluster.pod(*pod)?.replica_set)));
        if hits != Hits::Nodes {
            return self.cluster.pods_in(target).iter().map(|pod| self.pod_candidate(now, *pod, &weakened)).collect();
        }

        let mut found = Vec::new();
        for id in self.cluster.nodes_in(target, false) {
            let node = &self.cluster[id];
            if let (None, [pod]) = (node.pool, &node.pods[..]) {
                found.push(self.pod_candidate(now, *pod, &weakened));
                continue;
            }

            let mut candidate = Candidate { aim: Aim::Node(id), kind: None, share: 0.0, is_weakened: false };
            let mut shares = BTreeMap::new();
            for &pod in &node.pods {
                let service = self.cluster[self.cluster[pod].replica_set].service;
                let of_pod = self.pod_candidate(now, pod, &weakened);
                let share = *shares.entry(service).and_modify(|sum| *sum += of_pod.share).or_insert(of_pod.share);
                candidate.share = candidate.share.max(share).min(1.0);
                candidate.is_weakened |= of_pod.is_weakened;
                if share > 1.0 - 1e-9 {
                    candidate.kind = candidate.kind.max(of_pod.kind).max(Some(VictimKind::AllPods(service)));
                }
            }
            found.push(candidate);
        }
        found
    }

    fn pod_candidate(&self, now: Time, id: PodId, weakened: &BTreeSet<ReplicaSetId>) -> Candidate {
        let pod = &self.cluster[id];
        let service = self.cluster[pod.replica_set].service;
        let is_primary = self.is_primary(now, id);

        Candidate {
            aim: Aim::Pod(pod.replica_set, pod.serial),
            kind: Some(if is_primary { VictimKind::Primary(service) } else { VictimKind::Service(service) }),
            share: if is_primary { 1.0 } else { 1.0 / f64::from(self.cluster.ready(service).max(1)) },
            is_weakened: weakened.contains(&pod.replica_set),
        }
    }
}

impl Aim {
    fn narrow(self, target: &Target) -> Target {
        let one = Target { count: Some(1), share: None, ..target.clone() };
        match self {
            Aim::Target => target.clone(),
            Aim::Count(count) => Target { count: Some(count), ..one },
            Aim::Pod(set, serial) => Target { replica_sets: Some(vec![set]), pod: Some(serial), ..one },
            Aim::Node(node) => Target { node: Some(node), ..one },
            Aim::Zone(region, zone) => Target { region: Some(region), zone: Some(zone), ..one },
            Aim::Region(region) | Aim::Member(region, _) => Target { region: Some(region), ..one },
        }
    }
}
