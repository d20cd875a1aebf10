//! The life cycle of an injection: applying the fault to its victims, and reverting exactly its own effects.

mod selection;

use gameday_algorithms::ids::{FaultId, InjectionId, PodId, PoolId};
use gameday_algorithms::place::{NodeId, ZoneId};
use gameday_algorithms::raft::Loss;
use gameday_algorithms::self_healing::Affected;
use sim_core::order::Order;
use sim_core::rng::hash_name;
use sim_core::sim::Cx;
use sim_core::{Rng, Sampler, Seed, SimDuration, Time};

use super::named_victims::NamedVictims;
use super::operator::Act;
use super::target::Drawn;
use super::{Chaos, Disrupt, Fault, Hits, Occurrence, Operator, Target};
use crate::cluster::{Cluster, Command};
use crate::consensus::{GroupMember, MemberFault};
use crate::service::Effect;
use crate::world::{Event, Fact, World};

/// One occurrence of a fault or operator action, with the pods and nodes selected for it.
#[derive(Clone, Debug)]
pub struct Injection {
    id: InjectionId,
    fault: FaultId,
    target: Target,
    pub(super) from: Target,
    pods: Vec<PodId>,
    nodes: Vec<NodeId>,
    /// The affected Raft members of the control plane or of a component.
    pub(super) members: Vec<GroupMember>,
    /// The Raft members that `from` selects by role or number, in ascending order.
    pub(super) senders: Option<Vec<GroupMember>>,
    /// The zones that the injection took down, or in which it makes new nodes unavailable.
    pub(super) zones: Vec<ZoneId>,
    /// The zones in which this injection takes down Raft members and the servers of remote components, as well as
    /// nodes.
    hosting_zones: Vec<ZoneId>,
    /// The node pools in which the injection makes new nodes unavailable.
    pub(super) pools: Vec<PoolId>,
    /// The effects on the victim pods. They also apply to pods that start later if `affects_new_pods` is set.
    effects: Vec<Effect>,
    affects_new_pods: bool,
    /// Whether the target is a component or the control plane, rather than pods or nodes.
    pub(super) is_outside_pods: bool,
    pub(super) began: Time,
    lasts: Option<SimDuration>,
    /// When the fault's `lasts` elapses, or `Time::MAX`.
    pub(super) ends: Time,
}

impl Injection {
    /// Returns the injection's id, which is unique within the run.
    pub fn id(&self) -> InjectionId {
        self.id
    }

    /// Returns the fault that this injection belongs to.
    pub fn fault(&self) -> FaultId {
        self.fault
    }

    /// Returns the target from which the victims were selected.
    pub fn target(&self) -> &Target {
        &self.target
    }

    /// Returns the affected pods. For a network fault, these are the pods at the target end.
    pub fn pods(&self) -> &[PodId] {
        &self.pods
    }

    /// Returns the affected nodes.
    pub fn nodes(&self) -> &[NodeId] {
        &self.nodes
    }

    /// Extends the injection's effects to matching pods that start while it is active, unless the target selects a
    /// random subset.
    pub fn include_new_pods(&mut self) {
        self.affects_new_pods = !self.target.is_drawn();
    }

    /// The pods or members whose messages are affected, if the target selects a random subset.
    pub(super) fn drawn(&self) -> Option<Drawn> {
        fn sorted<T: Ord + Clone>(drawn: &[T]) -> Vec<T> {
            let mut drawn = drawn.to_vec();
            drawn.order_by(Ord::cmp);
            drawn
        }
        self.target.is_drawn().then(|| {
            if self.is_outside_pods { Drawn::Members(sorted(&self.members)) } else { Drawn::Pods(sorted(&self.pods)) }
        })
    }
}

impl Chaos {
    /// The fault of an active injection.
    pub(crate) fn fault_of(&self, id: InjectionId) -> Option<FaultId> {
        self.active.iter().find(|injection| injection.id == id).map(|injection| injection.fault)
    }

    /// How long an active injection lasts, if it has a time limit.
    pub(crate) fn duration_of(&self, id: InjectionId) -> Option<SimDuration> {
        self.active.iter().find(|injection| injection.id == id)?.lasts
    }

    /// The target selector of a fault. `None` for faults such as `Deploy` and `Flush`, which name what they act on in
    /// their own settings.
    pub(crate) fn target_of(&self, id: FaultId) -> Option<&Target> {
        (self.faults[id].hits != Hits::Named).then_some(&self.faults[id].target)
    }

    /// Whether any fault can take a node down, or cut it off from the control plane.
    pub(crate) fn targets_nodes(&self, cluster: &Cluster) -> bool {
        // Without Raft members, a node's control plane is in its own region.
        let crosses_regions = cluster.consensus_groups().next().is_some();
        self.faults.iter().any(|fault| match fault.hits {
            Hits::Messages => [&fault.target, &fault.from].into_iter().any(|target| {
                let is_whole_region = target.is_place() && target.zone.is_none();
                target.selects_machines() && (crosses_regions || !is_whole_region)
            }),
            hits => matches!(hits, Hits::Nodes | Hits::Zones | Hits::Regions),
        })
    }
}

impl World {
    /// Adds a fault or operator action.
    ///
    /// It is scheduled when the world starts.
    pub fn add_fault(&mut self, fault: Fault) -> FaultId {
        self.chaos.faults.push(fault)
    }

    /// Whether the control plane watches the nodes, which it does from the start if any of them can fail.
    pub fn monitors_nodes(&self) -> bool {
        self.cluster.needs_monitoring(self.chaos.targets_nodes(&self.cluster))
    }

    /// Schedules a fault that has been added to a running world, in the order that it would have had from the start.
    ///
    /// # Panics
    ///
    /// Panics if the fault is first due in the past.
    pub fn start_added_fault(&mut self, cx: &mut Cx<'_, World>, id: FaultId) {
        self.chaos.schedule_injection(cx, id, None);
    }

    /// Sets the HTTP status of the errors that a fault injects into responses.
    pub fn set_fault_status(&mut self, fault: FaultId, status: u16) {
        self.requests.details.set_fault_status(fault, status);
    }

    /// Aims a fault at the container with this name in its target pods, instead of their main container.
    ///
    /// Sidecars are affected only by [`Crash`](super::Crash), [`Slow`](super::Slow), [`CpuStress`](super::CpuStress) and
    /// [`MemoryStress`](super::MemoryStress). Call this before the fault is injected.
    pub fn set_target_container(&mut self, fault: FaultId, container: &str) {
        self.cluster.set_target_container(fault, container);
    }

    /// Enables the guard: if a steady-state check fails while a fault is active, all faults are ended.
    pub fn guard_chaos(&mut self) {
        self.chaos.guarded = true;
    }

    /// Returns the injections that have not ended.
    pub fn active_injections(&self) -> impl Iterator<Item = InjectionId> {
        self.chaos.active.iter().map(|injection| injection.id)
    }

    /// Handles a fault or operator action that is due, and schedules its next injection.
    pub(crate) fn inject(&mut self, cx: &mut Cx<'_, World>, id: FaultId) {
        let operator = self.chaos.faults[id].people.as_ref().map(|operator| operator.command);
        if self.chaos.halted && operator.is_none() || self.chaos.direction.suspended.contains(&id) {
            return;
        }
        let strikes = self.strikes(cx, id);
        self.chaos.schedule_injection(cx, id, Some(cx.now));
        if !strikes {
            return;
        }
        match operator {
            Some(true) => self.submit_action(cx, id),
            _ => _ = self.apply_fault(cx, id),
        }
    }

    /// Applies a fault or operator action. Returns false if it is skipped, because random selection found no victim or
    /// the action's end condition already holds.
    pub(crate) fn apply_fault(&mut self, cx: &mut Cx<'_, World>, id: FaultId) -> bool {
        self.apply_fault_to(cx, id, None)
    }

    /// Like [`World::apply_fault`], but a nemesis may have `named` the victims.
    pub(super) fn apply_fault_to(&mut self, cx: &mut Cx<'_, World>, id: FaultId, named: Option<&NamedVictims>) -> bool {
        if self.chaos.faults[id].people.is_some() && self.is_over_already(id) {
            return false;
        }
        let mut injection = self.new_injection(cx, id, named);
        let fault = &self.chaos.faults[id];
        let Fault { hits, at_once, .. } = *fault;
        let is_probabilistic = fault.schedule.chance().is_some();
        let victims = match hits {
            Hits::Named => 1,
            _ if injection.senders.as_ref().is_some_and(Vec::is_empty) => 0,
            _ if injection.target.component.is_some_and(|id| self.chaos.hosts.get(id).is_some()) => 1,
            _ if injection.is_outside_pods => injection.members.len() as u32,
            _ => injection.pods.len().max(injection.nodes.len()) as u32,
        };
        if is_probabilistic && victims == 0 {
            return false;
        }
        self.chaos.injections += 1;
        self.chaos.rearm_triggers(id);
        let mut disruption = self.chaos.take_disruption(id);
        cx.emit(Fact::Injected { fault: id, injection: injection.id, victims, at_once });
        self.emit_victims(cx, &injection, hits);
        if self.chaos.faults[id].people.is_none() {
            self.note_victims(&injection, hits);
        }
        self.note_scheduled_pods(cx.now, &injection, hits);
        let leaders = self.deciding_leaders(cx, &injection, named);
        disruption.inject(self, cx, &mut injection);
        self.note_leaders(&injection, &leaders);
        self.chaos.faults[id].disruption = disruption;
        if !at_once {
            if let Some(lasts) = injection.lasts {
                self.chaos.direction.schedule(cx, id, lasts, Event::Revert(injection.id));
            }
            self.chaos.active.push(injection);
        }
        self.chaos.occurred(cx, Occurrence::Begun(id));
        true
    }

    /// Runs the next stage of an injection, unless it has ended.
    pub(crate) fn advance(&mut self, cx: &mut Cx<'_, World>, id: InjectionId) {
        let found = self.chaos.active.iter().find(|injection| injection.id == id);
        let Some(mut injection) = found.cloned() else { return };
        let mut disruption = self.chaos.take_disruption(injection.fault);
        disruption.advance(self, cx, &mut injection);
        self.chaos.faults[injection.fault].disruption = disruption;

        if let Some(active) = self.chaos.active.iter_mut().find(|active| active.id == id) {
            active.effects = injection.effects;
        }
    }

    /// Ends an injection. Most operator actions and the `GreedyAgents` fault can only be undone through the control
    /// plane. For those, this submits an undo command instead of reverting the injection directly.
    pub(crate) fn end(&mut self, cx: &mut Cx<'_, World>, id: InjectionId) {
        let injection = self.chaos.active.iter().find(|injection| injection.id == id);
        match injection.is_some_and(|injection| self.chaos.faults[injection.fault].ends_by_command) {
            true => self.command(cx, Command::Undo { injection: id }),
            false => _ = self.revert(cx, id),
        }
    }

    /// Reverts an injection. Returns false if it has already ended.
    pub(crate) fn revert(&mut self, cx: &mut Cx<'_, World>, id: InjectionId) -> bool {
        let Some(index) = self.chaos.active.iter().position(|injection| injection.id == id) else { return false };
        let mut injection = self.chaos.active.remove(index);
        let mut disruption = self.chaos.take_disruption(injection.fault);
        disruption.revert(self, cx, &injection);
        self.chaos.faults[injection.fault].disruption = disruption;
        self.withdraw_effects(cx, &mut injection);
        self.chaos.clear_links(id);
        self.chaos.hosts.restore(id);
        self.reopen_places(cx, &injection);
        self.clear_member_faults(cx, id);
        self.network_changed(cx);
        for &node in &injection.nodes {
            self.end_node_outage(cx, node, id);
        }
        self.place_waiting(cx);
        cx.emit(Fact::Reverted { fault: injection.fault, injection: id });
        self.chaos.occurred(cx, Occurrence::Ended(injection.fault));
        true
    }

    /// Replaces the effects of an active injection, after the strength of its fault has changed.
    pub(super) fn reapply(&mut self, cx: &mut Cx<'_, World>, id: InjectionId) {
        let Some(index) = self.chaos.active.iter().position(|injection| injection.id == id) else { return };
        let mut injection = self.chaos.active[index].clone();
        self.withdraw_effects(cx, &mut injection);
        let rules = self.chaos.take_rules(id);
        self.clear_member_faults(cx, id);

        let mut disruption = self.chaos.take_disruption(injection.fault);
        disruption.inject(self, cx, &mut injection);
        self.chaos.keep_queues(&rules);
        self.chaos.faults[injection.fault].disruption = disruption;
        self.chaos.active[index].effects = injection.effects;
    }

    /// Handles a failed steady-state check. If any fault is active, the guard ends all faults and prevents further
    /// ones.
    pub(crate) fn halt_chaos(&mut self, cx: &mut Cx<'_, World>, check: super::CheckId) {
        let broken = self.chaos.active.iter().filter(|injection| self.chaos.faults[injection.fault].people.is_none());
        let broken: Vec<InjectionId> = broken.map(Injection::id).collect();
        if self.chaos.halted || broken.is_empty() {
            return;
        }
        self.chaos.halted = true;
        cx.emit(Fact::Halted { check });
        broken.into_iter().for_each(|id| self.end(cx, id));
    }

    /// Prevents new nodes from being provisioned in the targeted node pool or, if no pool is targeted, in the affected
    /// zones.
    pub(super) fn close_places(&mut self, injection: &mut Injection) {
        match injection.target.pool {
            Some(pool) => injection.pools.push(pool),
            None if injection.zones.is_empty() => {
                let places = self.cluster.places_in(&injection.target);
                injection.zones = places.into_iter().map(|(_, zone)| zone).collect();
                injection.zones.dedup();
            }
            None => {}
        }
        self.cluster.close(&injection.zones, &injection.pools);
    }

    fn emit_victims(&self, cx: &mut Cx<'_, World>, injection: &Injection, hits: Hits) {
        let pods = injection.pods.iter().filter(|_| hits == Hits::Pods).map(|&pod| {
            let record = &self.cluster[pod];
            Affected::Pod(record.replica_set, record.serial)
        });
        for victim in pods.chain(injection.nodes.iter().map(|&node| Affected::Node(node))) {
            cx.emit(Fact::Hit { injection: injection.id, victim });
        }
    }

    fn reopen_places(&mut self, cx: &mut Cx<'_, World>, injection: &Injection) {
        self.cluster.reopen(&injection.zones, &injection.pools);
        if !(injection.zones.is_empty() && injection.pools.is_empty()) {
            self.deliver_overdue(cx);
        }
    }

    /// Takes down the injection's nodes, Raft members and remote components, until every injection that affects them
    /// has ended.
    pub(super) fn lose_nodes(&mut self, cx: &mut Cx<'_, World>, injection: &Injection) {
        for &node in &injection.nodes {
            self.cluster.node(node).outages.push(injection.id);
            if self.lose_node(cx, node) {
                self.chaos.occurred(cx, Occurrence::NodeLost);
            }
        }
        self.stop_servers(cx, injection, Loss::Power);
    }

    /// Stops the injection's Raft members and remote components.
    pub(super) fn stop_servers(&mut self, cx: &mut Cx<'_, World>, injection: &Injection, loss: Loss) {
        if !injection.members.is_empty() {
            self.inject_member_fault(cx, injection.id, &injection.members, MemberFault::Silence(loss));
        }
        if self.chaos.hosts.lose(injection.id, &injection.hosting_zones, injection.target.component, loss) {
            self.disturb_components(cx);
        }
    }

    /// Removes an injection's outage from a node, and revives the node if that was its last outage.
    fn end_node_outage(&mut self, cx: &mut Cx<'_, World>, node: NodeId, id: InjectionId) {
        let outages = &mut self.cluster.node(node).outages;
        let before = outages.len();
        outages.retain(|other| *other != id);
        if outages.len() < before && outages.is_empty() {
            self.revive_node(cx, node);
        }
    }

    /// Applies an effect to the injection's victim pods, and records it for pods that start later.
    pub(super) fn apply_effect(&mut self, cx: &mut Cx<'_, World>, injection: &mut Injection, effect: Effect) {
        for &pod in &injection.pods {
            if self.cluster.pod(pod).is_some() {
                self.add_effect(cx, pod, (injection.fault, injection.id), effect.clone());
            }
        }
        injection.effects.push(effect);
    }

    /// Applies active faults to a pod that was just placed on a node, if they extend to new pods and their target
    /// matches it.
    pub(crate) fn apply_faults_to_new_pod(&mut self, cx: &mut Cx<'_, World>, pod: PodId) {
        for index in 0..self.chaos.active.len() {
            let injection = &self.chaos.active[index];
            if !injection.affects_new_pods || !self.cluster.is_target_pod(&injection.target, pod) {
                continue;
            }
            let id = (injection.fault, injection.id);
            let effects = injection.effects.clone();
            self.chaos.active[index].pods.push(pod);
            self.note_new_victim(id.1, pod);
            effects.into_iter().for_each(|effect| self.add_effect(cx, pod, id, effect));
        }
    }

    /// Removes an injection's effects from its pods.
    /// Removes all effects of the injection from its victim pods, and from those that start later.
    pub(super) fn withdraw_effects(&mut self, cx: &mut Cx<'_, World>, injection: &mut Injection) {
        if std::mem::take(&mut injection.effects).is_empty() {
            return;
        }
        for &pod in &injection.pods {
            if self.cluster.pod(pod).is_some() {
                self.remove_effects(cx, pod, injection.id);
            }
        }
    }
}

impl Fault {
    /// Creates a fault that follows `schedule`, targets everything and never ends. Its random streams derive
    /// from `seed` and `name`.
    pub fn new(
        name: &str,
        disruption: &dyn super::Settings,
        schedule: &super::Schedule,
        context: &super::BuildContext,
        seed: Seed,
    ) -> Fault {
        let stream = |name: String| -> Rng { seed.stream(&name) };
        Fault {
            disruption: disruption.build(context),
            hits: disruption.hits(),
            at_once: disruption.at_once().is_some(),
            ends_by_command: disruption.ends_by_command(),
            target: Target::default(),
            from: Target::default(),
            target_role: super::Role::default(),
            from_role: super::Role::default(),
            target_member: None,
            from_member: None,
            affects_new_pods: false,
            schedule: schedule.build(context),
            lasts: None,
            random_duration: None,
            until: None,
            people: None,
            identity: hash_name(name),
            rng: stream(format!("fault/{name}")),
            times: stream(format!("fault/{name}/times")),
        }
    }

    /// Makes this an operator action. `takes` is the operator's time to detect the problem and decide.
    pub fn by_operator(mut self, action: &dyn Act, takes: Sampler) -> Fault {
        self.people = Some(Operator { takes, command: action.is_command() });
        self.ends_by_command = action.is_command();
        self
    }

    /// Draws the operator's response time. It is zero for a fault.
    pub(super) fn draw_response_time(&mut self) -> SimDuration {
        self.people.as_ref().map_or(SimDuration::ZERO, |operator| operator.takes.draw(&mut self.times))
    }
}

impl Injection {
    /// Schedules a call of [`Disrupt::advance`] after `span`. It is skipped if the injection has ended by then.
    pub fn advance_after(&self, cx: &mut Cx<'_, World>, span: SimDuration) {
        cx.after(span, Event::Advance(self.id));
    }
}

impl Chaos {
    /// Moves a fault's behaviour out, so that it can mutate the world that owns it. The caller must put it back.
    fn take_disruption(&mut self, id: FaultId) -> Box<dyn Disrupt> {
        std::mem::replace(&mut self.faults[id].disruption, Box::new(super::Crash {}))
    }

    pub(crate) fn start_faults(&mut self, cx: &mut Cx<'_, World>) {
        // Every possible `FaultId` gets a place.
        self.first_injections = Some(cx.reserve(u32::from(u16::MAX) + 1));
        for id in self.faults.ids() {
            if !self.direction.suspended.contains(&id) {
                self.schedule_injection(cx, id, None);
            }
        }
    }

    pub(super) fn schedule_injection(&mut self, cx: &mut Cx<'_, World>, id: FaultId, last: Option<Time>) {
        let fault = &mut self.faults[id];
        if let Some(next) = fault.schedule.next(last, &mut fault.times) {
            let due = next + fault.draw_response_time();
            match self.first_injections.filter(|_| last.is_none()) {
                Some(reservation) => cx.at_reserved((reservation, id.0.into()), due, Event::Inject(id)),
                None => cx.at(due, Event::Inject(id)),
            };
        }
    }
}
