//! Evaluates each nemesis, and carries out its orders.

use std::collections::BTreeMap;

use gameday_algorithms::ids::FaultId;
use gameday_algorithms::nemesis::{self, Context, Nemesis, Order, VictimId, VictimType};
use sim_core::sim::Cx;
use sim_core::{Draw, EventHandle, Rng, SimDuration, Time};

use super::live_metric::LiveSource;
use super::{Awaited, Chaos, Fault, Hits, Injection, Occurrence};
use crate::world::{Event, World};

/// The least time between two evaluations that triggers cause, so that a nemesis cannot trigger itself for ever at one instant.
const TRIGGER_GAP: SimDuration = SimDuration::from_millis(1);

#[derive(Clone, Default)]
pub(super) struct Nemeses {
    running: Vec<Running>,
    /// The strength that each fault was given, with the time of each change.
    strengths: BTreeMap<FaultId, Vec<(Time, f64)>>,
    /// When the operator of each action last was, or will be, ready to act.
    responses: BTreeMap<FaultId, (Time, EventHandle)>,
}

#[derive(Clone)]
struct Running {
    nemesis: Box<dyn Nemesis>,
    period: SimDuration,
    context: Context,
    /// The ids of the context's faults, and the indices of its live metrics.
    faults: Vec<FaultId>,
    metrics: Vec<usize>,
    triggers: Vec<Awaited>,
    /// When a trigger can next cause an evaluation. `None` while one is due.
    triggered_from: Option<Time>,
    rng: Rng,
}

impl Chaos {
    pub(crate) fn start_nemeses(&mut self, cx: &mut Cx<'_, World>) {
        for nemesis in 0..self.nemeses.running.len() as u32 {
            cx.after(SimDuration::ZERO, Event::RunNemesis { nemesis, is_triggered: false });
        }
    }

    pub(super) fn wake_nemeses(&mut self, cx: &mut Cx<'_, World>, occurrence: &Occurrence) {
        for (nemesis, running) in (0..).zip(&mut self.nemeses.running) {
            for (trigger, has_fired) in running.triggers.iter().zip(&mut running.context.fired) {
                *has_fired |= trigger.is_met_by(occurrence);
            }
            if running.context.fired.contains(&true)
                && let Some(earliest) = running.triggered_from.take()
            {
                cx.at(earliest.max(cx.now), Event::RunNemesis { nemesis, is_triggered: true });
            }
        }
    }

    fn is_responding(&self, now: Time, id: FaultId) -> bool {
        self.nemeses.responses.get(&id).is_some_and(|(due, _)| *due >= now)
    }

    pub(super) fn injections_of(&self, id: FaultId) -> impl Iterator<Item = &Injection> {
        self.active.iter().filter(move |injection| injection.fault() == id)
    }
}

impl World {
    /// Adds a nemesis that controls these named `faults`, of which the first is its own. Call this before the world starts.
    pub fn add_nemesis(
        &mut self,
        settings: &dyn nemesis::Settings,
        faults: Vec<(FaultId, String)>,
        metrics: Vec<LiveSource>,
        triggers: Vec<Awaited>,
    ) {
        let mut context = Context::default();
        context.metrics = vec![f64::NAN; metrics.len()];
        context.fired = vec![false; triggers.len()];
        for (id, name) in &faults {
            let mut fault = nemesis::Fault::default();
            fault.name.clone_from(name);
            fault.strengths = self.chaos.faults[*id].disruption.strengths();
            fault.victim_type = self.victim_type(*id);
            fault.has_senders =
                fault.victim_type == Some(VictimType::Member) && self.chaos.faults[*id].hits == Hits::Messages;
            context.faults.push(fault);
        }

        // The nemesis takes over the stream from which `Monkey` would draw, so that a script can repeat its choices.
        let own = &mut self.chaos.faults[faults[0].0];
        context.seed = own.times.next_u64();
        let replacement = sim_core::Seed::new(own.times.next_u64()).stream("victims");
        let running = Running {
            rng: std::mem::replace(&mut own.rng, replacement),
            nemesis: settings.build(),
            period: settings.period(),
            context,
            faults: faults.into_iter().map(|(id, _)| id).collect(),
            metrics: metrics.into_iter().map(|source| self.add_live_metric(source)).collect(),
            triggers,
            triggered_from: Some(Time::ZERO),
        };
        self.chaos.nemeses.running.push(running);
    }

    /// The faults whose nemesis has drawn a random number.
    pub fn randomly_scripted_faults(&self) -> Vec<FaultId> {
        let random = self.chaos.nemeses.running.iter().filter(|running| running.context.draws > 0);
        random.flat_map(|running| running.faults.clone()).collect()
    }

    /// The stages in which a nemesis has named the victims of a fault.
    pub fn stages(&self) -> Vec<(FaultId, nemesis::Stage)> {
        let mut found = Vec::new();
        for running in &self.chaos.nemeses.running {
            for (&id, fault) in running.faults.iter().zip(&running.context.faults) {
                found.extend(fault.stages().into_iter().map(|stage| (id, stage)));
            }
        }
        found
    }

    /// The strengths that a nemesis has given each fault, with their times.
    pub fn strengths(&self) -> &BTreeMap<FaultId, Vec<(Time, f64)>> {
        &self.chaos.nemeses.strengths
    }

    pub(crate) fn run_nemesis(&mut self, cx: &mut Cx<'_, World>, nemesis: u32, is_triggered: bool) {
        let index = nemesis as usize;
        let running = &mut self.chaos.nemeses.running[index];
        if !is_triggered {
            cx.after(running.period, Event::RunNemesis { nemesis, is_triggered: false });
            let values =
                running.metrics.clone().into_iter().map(|metric| self.read_live_metric(cx.now, metric)).collect();
            self.chaos.nemeses.running[index].context.metrics = values;
        } else {
            running.triggered_from = Some(cx.now + TRIGGER_GAP);
        }

        let faults = self.chaos.nemeses.running[index].faults.clone();
        let reads_targets = self.chaos.nemeses.running[index].nemesis.reads_targets();
        for (position, &id) in faults.iter().enumerate() {
            let targets = if reads_targets { self.possible_victims(cx, id) } else { Vec::new() };
            let active = self.chaos.injections_of(id).count() + usize::from(self.chaos.is_responding(cx.now, id));
            let fault = &mut self.chaos.nemeses.running[index].context.faults[position];
            fault.targets = targets;
            fault.active = active;
        }

        let Running { nemesis, context, rng, .. } = &mut self.chaos.nemeses.running[index];
        context.now = cx.now;
        nemesis.evaluate(context);
        context.seed = rng.next_u64();
        context.fired.fill(false);
        for fault in &mut context.faults {
            fault.end_evaluation(cx.now);
        }

        let knows_roles = context.knows_roles.get();
        for (position, &id) in faults.iter().enumerate() {
            for order in std::mem::take(&mut self.chaos.nemeses.running[index].context.faults[position].orders) {
                self.follow_order(cx, id, order, knows_roles);
            }
        }
    }

    fn follow_order(&mut self, cx: &mut Cx<'_, World>, id: FaultId, order: Order, knows_roles: bool) {
        let is_action = self.chaos.faults[id].people.is_some();
        match order {
            _ if self.chaos.halted && !is_action => {}
            Order::Inject => self.inject_as_scheduled(cx, id),
            Order::InjectInto(victims, senders) => {
                self.note_named(cx, id, &victims);
                self.inject_into(cx, id, victims, senders, knows_roles);
            }
            Order::Lift(victims) => self.lift(cx, id, victims.as_deref()),
            Order::Strength(strength) => self.set_strength(cx, id, strength),
        }
    }

    /// Injects a fault into its target. If that draws no victims, it leaves out whatever has the fault already.
    fn inject_as_scheduled(&mut self, cx: &mut Cx<'_, World>, id: FaultId) {
        let Fault { hits, target, people, .. } = &self.chaos.faults[id];
        let draws_victims = target.is_drawn()
            || match hits {
                Hits::Zones => target.zone.is_none(),
                Hits::Regions => target.region.is_none(),
                hits => hits.are_members(),
            };
        let is_active = !draws_victims && self.chaos.injections_of(id).next().is_some();
        // A rule on the network or on a place also covers the pods that start later.
        let covers_all = !matches!(hits, Hits::Pods | Hits::Nodes)
            && self.chaos.injections_of(id).any(|injection| !injection.target().is_drawn());

        if is_active && !covers_all {
            let victims = self.possible_victims(cx, id).into_iter().filter(|victim| !victim.is_hit);
            self.inject_into(cx, id, victims.map(|victim| victim.id).collect(), None, true);
        } else if !is_active && people.is_none() {
            self.apply_fault(cx, id);
        } else if !is_active && !self.chaos.is_responding(cx.now, id) {
            let due = cx.now + self.chaos.faults[id].draw_response_time();
            self.chaos.nemeses.responses.insert(id, (due, cx.at(due, Event::Inject(id))));
        }
    }

    fn lift(&mut self, cx: &mut Cx<'_, World>, id: FaultId, victims: Option<&[VictimId]>) {
        if let Some((_, timer)) = self.chaos.nemeses.responses.remove(&id) {
            cx.cancel(timer);
        }

        let mut ended = Vec::new();
        for injection in self.chaos.injections_of(id) {
            if victims.is_none_or(|victims| self.victims_of(injection).any(|victim| victims.contains(&victim))) {
                ended.push(injection.id());
            }
        }

        for injection in ended {
            self.end(cx, injection);
        }
    }

    fn set_strength(&mut self, cx: &mut Cx<'_, World>, id: FaultId, strength: f64) {
        let log = self.chaos.nemeses.strengths.entry(id).or_default();
        if log.last().is_some_and(|(_, current)| *current == strength) {
            return;
        }
        log.pop_if(|(time, _)| *time == cx.now);
        log.push((cx.now, strength));

        self.chaos.faults[id].disruption.set_strength(strength);
        for injection in Vec::from_iter(self.chaos.injections_of(id).map(Injection::id)) {
            self.reapply(cx, injection);
        }
    }
}
