//! Runs a world without its traffic, which is hundreds of times faster, and moves its traffic to another date.

use gameday_algorithms::traffic::Arrive;
use sim_core::sim::Cx;
use sim_core::{Distribution, Recordings, Rng, SimDuration, Time};

use super::Source;
use crate::world::{Event, World};

/// Maps the time of a simulation to that of a calendar which repeats.
#[derive(Clone, Copy, Debug, Default)]
pub struct CalendarClock {
    /// A time of the simulation.
    pub at: Time,
    /// The point of the calendar at that time. It may be in any cycle.
    pub point: SimDuration,
    /// The time after which whatever has no period of its own repeats.
    pub cycle: SimDuration,
}

impl CalendarClock {
    /// The time in the calendar.
    pub fn time(self, now: Time) -> Time {
        Time::ZERO + self.point + now.since(self.at)
    }
}

#[derive(Clone)]
struct NoArrivals;

impl Arrive for NoArrivals {
    fn next(&mut self, _: &mut Rng) -> Option<Time> {
        None
    }
}

impl World {
    /// Ends all workloads but those with persistent clients, and keeps autoscalers from reacting to that.
    pub fn pause_traffic(&mut self) {
        self.cluster.are_autoscalers_paused = true;
        for workload in &mut self.requests.workloads {
            match &mut workload.source {
                Source::Open(stream) => {
                    stream.arrive = Box::new(NoArrivals);
                    stream.ahead.clear();
                }
                Source::Closed { users, think } => {
                    *users = 0;
                    *think = Distribution::Constant(SimDuration::MAX).sampler(&Recordings::default());
                }
                Source::Connected(_) => {}
            }
        }
    }

    /// Starts the workloads of a world whose traffic was paused before its start. `None` keeps a workload's source.
    pub fn start_traffic(&mut self, cx: &mut Cx<'_, World>, sources: Vec<Option<Source>>) {
        self.cluster.are_autoscalers_paused = false;
        for (id, source) in self.requests.workloads.ids().zip(sources) {
            if let Some(source) = source {
                self.requests.workloads[id].source = source;
            }
        }
        self.requests.start_workloads(cx);
    }

    /// Replaces the arrivals of the open workloads of a world whose traffic runs. Other `sources` are ignored.
    pub fn replace_arrivals(&mut self, cx: &mut Cx<'_, World>, sources: Vec<Option<Source>>) {
        cx.cancel_all(|event| matches!(event, Event::Arrive(_)));
        for (id, source) in self.requests.workloads.ids().zip(sources) {
            let workload = &mut self.requests.workloads[id];
            if let Some(source @ Source::Open(_)) = source {
                workload.source = source;
            }
            if let Some(first) = workload.next_arrival() {
                cx.at(first, Event::Arrive(id));
            }
        }
    }

    /// Sets the clock of scheduled autoscalers.
    pub fn set_calendar(&mut self, clock: CalendarClock) {
        self.cluster.calendar = Some(clock);
    }
}
