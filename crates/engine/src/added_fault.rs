//! Adds a fault or an operator action to a paused simulation, so that the time before it is not simulated again.
//!
//! Whatever reads the faults of a scenario before they are injected must be updated here, or be a reason to refuse.

use gameday_loader::Loaded;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use models::chaos::{FaultId, Schedule};
use models::requests::attribution::Kind;
use sim_core::{Seed, Time};

use crate::alerting;
use crate::assemble::add_last_fault;
use crate::event_loop::MonitoredSim;
use crate::live_metrics::LiveMetrics;

/// The one fault or operator action that a scenario has gained.
pub struct AddedFault<'a> {
    loaded: &'a Loaded,
    layout: Layout<'a>,
    due: Time,
}

impl<'a> AddedFault<'a> {
    /// The entry that `new` adds to `old`. `None` if they differ otherwise, or if it can alter the events before it.
    pub fn between(old: &Scenario, new: &'a Loaded) -> Option<AddedFault<'a>> {
        let scenario = &new.scenario;
        let mut rest = scenario.clone();
        // Events name a fault by its index, and the actions follow the faults. Only the last entry shifts no index.
        let (when, until, expires_certificate) = match rest.actions.pop() {
            Some(action) => (action.when, action.until, false),
            None => {
                let fault = rest.faults.pop()?;
                (fault.when, fault.until, fault.what.properties().fails_calls_with(Kind::Certificate))
            }
        };
        // The monitoring is set up for the alerts that end a fault, and for the certificates that expire. If an operator
        // waits for an alert, it also depends on a control run, which exists only if something is injected.
        let alters_monitoring = scenario.monitoring.is_some()
            && (until.is_some() || expires_certificate || !alerting::prompts(scenario).is_empty());
        if until.as_ref().is_some_and(|trigger| trigger.needs_listener()) {
            // The listener must have measured from the start.
            return None;
        }
        // The first fault fills in the defaults of `cluster`, which have applied all along.
        let mut old = old.clone();
        old.cluster.get_or_insert_default();
        rest.cluster.get_or_insert_default();
        let Schedule::At(at) = when else { return None };
        let due = Time::ZERO + at.0;
        (rest == old && !alters_monitoring).then(|| AddedFault { loaded: new, layout: Layout::of(scenario), due })
    }

    /// A copy of `sim` that continues exactly as a run of the new scenario does. `None` if there is no such copy.
    ///
    /// The meter of `sim` must have [expected faults](crate::measure::chaos::ChaosMeter::expect_faults) from the start.
    pub fn add_to(&self, sim: &MonitoredSim<LiveMetrics>, seed: Seed) -> Option<MonitoredSim<LiveMetrics>> {
        let Loaded { scenario, inputs, .. } = self.loaded;
        let mut sim = (sim.now() < self.due).then(|| sim.clone())?;
        let (_, (measure, ..)) = sim.look();
        measure.chaos.set_faults(&self.layout);
        measure.windows.set_fault_count(scenario.faults.len());
        let were_nodes_monitored = sim.world().monitors_nodes();
        sim.prime(|world, cx| {
            add_last_fault(world, scenario, inputs, seed);
            world.start_added_fault(cx, FaultId(self.layout.faults.len() as u16 - 1));
        });
        (sim.world().monitors_nodes() == were_nodes_monitored).then_some(sim)
    }
}
