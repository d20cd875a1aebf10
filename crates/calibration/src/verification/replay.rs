//! Sends the load of a test to a scenario, and records each request as the test's tool would.
//!
//! If the file says when each request was sent, the simulation sends it at that time. Otherwise it follows the rate.

use std::collections::BTreeMap;
use std::sync::atomic::AtomicBool;

use gameday_analysis::simulation::observe;
use gameday_loader::inputs::Inputs;
use gameday_loader::layout::Layout;
use gameday_loader::schema::Scenario;
use gameday_loader::text::key;
use models::requests::workload::WorkloadId;
use models::traffic::{Arrivals, TimeTrace, Times};
use models::world::{Fact, World};
use sim_core::sim::Observer;
use sim_core::units::Ratio;
use sim_core::{SimDuration, Time};
use telemetry::load_tests::{LoadTest, Request};

use crate::duration_statistics::median;
use crate::load_profile::{LoadProfile, rate_text};

/// Requests are evenly spaced if the variance of their counts per interval is below this fraction of the mean.
const EVEN: f64 = 0.25;
/// The time for which a run goes on after its last request, in seconds. It is the default timeout of k6.
const DRAIN_S: f64 = 60.0;
/// The name under which the times of a test are stored among the inputs of a scenario.
const COLUMN: &str = "load test";

/// The time after which the test's tool gave up, if it ever did.
pub(super) fn timeout(test: &LoadTest) -> Option<SimDuration> {
    // k6 does not count the time to connect, so a request can time out with a duration of 0.
    let slowest = test.requests.iter().filter(|own| own.is_ok).map(|own| own.latency).fold(0.0, f64::max);
    let waited = test.requests.iter().filter(|own| own.is_timeout && own.latency > slowest / 2.0);
    let waits = Vec::from_iter(waited.map(|own| own.latency));
    (!waits.is_empty()).then(|| SimDuration::from_millis((median(waits) * 1e3).round().max(1.0) as u64))
}

/// The values for `--set` that give `workload` the load and the timeout of `test`.
pub(super) fn overrides(scenario: &Scenario, workload: &str, test: &LoadTest) -> Vec<String> {
    let profile = LoadProfile::of_test(&test.arrivals, test.seconds());
    let dispersion = profile.as_ref().and_then(|profile| profile.dispersion);
    let is_even = dispersion.is_some_and(|ratio| ratio < EVEN) && test.arrivals.len() > 1 && !test.is_smoothed;
    let mut own_steps = profile.map_or(vec![(0.0, test.count() / test.seconds())], |own| own.steps);
    own_steps.retain(|(start, _)| *start < test.seconds());
    own_steps.push((test.seconds(), 0.0));

    let mut steps = LoadProfile::of_test(&test.lead_in, test.offset).map_or(vec![(0.0, 0.0)], |profile| profile.steps);
    steps.retain(|(start, _)| *start < test.offset);
    steps.extend(own_steps.into_iter().map(|(start, rate)| (test.offset + start, rate)));
    let time = |seconds: f64| SimDuration::from_millis((seconds * 1e3).ceil() as u64);
    let step = |(start, rate): &(f64, f64)| format!("(\"{}\", \"{}\")", time(*start), rate_text(*rate));
    let steps = Vec::from_iter(steps.iter().map(step)).join(", ");

    let arrivals = if is_even { "Deterministic" } else { "Poisson" };
    let mut fields = vec![format!("rate=Steps([{steps}])"), format!("arrivals={arrivals}")];
    fields.extend(["users=None".to_owned(), "visit=None".to_owned()]);
    let has_policies = !scenario.workloads[workload].policies.is_empty();
    fields.extend(timeout(test).filter(|_| !has_policies).map(|timeout| format!("policies=[Timeout(\"{timeout}\")]")));
    // A fault after the end of the run would make the scenario invalid.
    let has_events = !(scenario.faults.is_empty() && scenario.actions.is_empty() && scenario.releases.is_empty());
    let duration = time(test.offset + test.seconds() + DRAIN_S).max(if has_events {
        scenario.duration
    } else {
        SimDuration::ZERO
    });
    let own = fields.into_iter().map(|field| format!("workloads.{}.{field}", key(workload)));
    own.chain([format!("duration={duration}"), "warm_up=0s".to_owned(), "expect=[]".to_owned()]).collect()
}

/// Makes `workload` send each request of `test` at its recorded time, if the file has that.
pub(super) fn use_exact_times(scenario: &mut Scenario, inputs: &mut Inputs, workload: &str, test: &LoadTest) {
    if !test.has_exact_times {
        return;
    }

    let mut starts = Vec::new();
    for interval in &test.lead_in {
        let gap = interval.length / interval.count;
        starts.extend((0..interval.count as u32).map(|index| interval.start + gap * f64::from(index)));
    }
    starts.retain(|start| *start < test.offset);
    starts.extend(test.requests.iter().map(|request| test.offset + request.start));
    inputs.traces.insert_times(test.format, COLUMN, TimeTrace { times: starts.into_iter().map(time_at).collect() });

    let workload = &mut scenario.workloads[workload];
    workload.rate = None;
    workload.arrivals = Arrivals::Times(Times {
        file: test.format.to_owned(),
        column: COLUMN.to_owned(),
        work: None,
        tokens: None,
        from: SimDuration::ZERO,
        speed: Ratio::ONE,
        repeat: false,
    });
}

fn time_at(seconds: f64) -> Time {
    Time::ZERO + SimDuration::from_secs_f64(seconds)
}

struct Recorder {
    workload: WorkloadId,
    /// The start of the test. Earlier requests belong to its lead-in.
    from: Time,
    requests: Vec<Request>,
    /// The start of each request that has not ended, by its number.
    open: BTreeMap<u64, f64>,
}

impl Observer<World> for Recorder {
    fn fact(&mut self, now: Time, fact: &Fact) {
        match *fact {
            Fact::Called { number, customer: Some((workload, _)), .. }
                if workload == self.workload && now >= self.from =>
            {
                self.open.insert(number, now.since(self.from).as_secs_f64());
            }
            Fact::Returned { number, customer: Some((workload, _)), outcome, latency, .. }
                if workload == self.workload && now >= self.from + latency =>
            {
                self.open.remove(&number);
                let start = now.since(self.from + latency).as_secs_f64();
                let is_ok = outcome.is_served();
                self.requests.push(Request { start, latency: latency.as_secs_f64(), is_ok, is_timeout: false });
            }
            _ => {}
        }
    }
}

/// The requests of `workload` in one run of `test`. `None` if the run had to stop with too many requests in flight.
pub(super) fn simulate(
    scenario: &Scenario,
    inputs: &Inputs,
    workload: &str,
    test: &LoadTest,
    seed: u64,
) -> Option<Vec<Request>> {
    let scenario = Scenario { seed: scenario.seed.wrapping_add(seed), ..scenario.clone() };
    let workload = Layout::of(&scenario).workload(workload);
    let recorder = Recorder { workload, from: time_at(test.offset), requests: Vec::new(), open: BTreeMap::new() };
    let Recorder { mut requests, open, .. } = observe(&scenario, inputs, recorder, &AtomicBool::new(false))?;
    let end = scenario.duration.as_secs_f64() - test.offset;
    requests.extend(open.into_values().map(|start| Request {
        start,
        latency: end - start,
        is_ok: false,
        is_timeout: true,
    }));
    Some(requests)
}
