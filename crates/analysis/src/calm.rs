//! Ends a replication once its one fault or release has played out.
//!
//! A rollout of three pods takes about 40 s, but its drill lasts 5 min, because a slower or a blocked one needs that
//! long. The system is calm if nothing is under way, no pod has changed, and no request has been bad for [`CALM`]. The
//! rest of the run would then only add good requests, so they are counted instead of simulated.
//!
//! Harm that builds up by itself, such as a leak, is not seen. The caller must rule it out with a run of full length.

use gameday_engine::event_loop::measured_from;
use gameday_engine::measure::{Measure, Tally};
use gameday_loader::schema::{LIMIT_DEFAULT, Scenario};
use models::cluster::{PodState, SystemStatus, Unready};
use models::outcome::Outcome;
use models::world::World;
use sim_core::{SimDuration, Time, metric};

use crate::cell::Cell;

/// How long nothing must happen. That is two periods of an autoscaler, and the time in which a default probe acts.
const CALM: SimDuration = SimDuration::from_secs(30);

/// A request that has been in flight for this long may hang.
const HANGING: SimDuration = SimDuration::from_secs(5);

/// Watches a running replication until it is calm.
pub(crate) struct CalmWatch {
    /// The time of the fault, or of the latest look at which the system was not calm.
    since: Time,
    /// For each workload, the time after which a request that hangs has done all its harm. There is none if it also
    /// keeps its sender from sending more.
    limits: Vec<Option<SimDuration>>,
    /// The state at the previous look.
    previous: Option<State>,
    /// The number of pods that the system should have at the first look.
    pods: Option<u32>,
}

/// What must not change while the system is calm.
#[derive(PartialEq)]
struct State {
    status: SystemStatus,
    replica_stops: u64,
    bad_requests: u64,
}

impl CalmWatch {
    /// `fault_at` is the time of the fault or the release of `scenario`.
    pub(crate) fn new(scenario: &Scenario, fault_at: Time) -> CalmWatch {
        let limits = scenario.workloads.iter().map(|(name, workload)| {
            let is_open_loop = workload.users.is_none() && workload.visit.is_none() && workload.clients.is_none();
            is_open_loop.then(|| scenario.limit(name).unwrap_or(LIMIT_DEFAULT))
        });
        CalmWatch { since: fault_at, limits: limits.collect(), previous: None, pods: None }
    }

    /// Looks at the system at the end of a sampling interval, and returns whether it has been calm for long enough.
    pub(crate) fn is_calm(&mut self, world: &World, measure: &Measure, now: Time) -> bool {
        let mut status = world.status(now);
        status.backlog -= world.calls_in_flight() as u64;
        let pods: u32 = status.sizes.iter().sum();
        // An autoscaler removes the pods that it has added, but only minutes later.
        let mut is_settled = *self.pods.get_or_insert(pods) == pods && is_settled(world, &status, now);

        let mut bad_requests: u64 = measure.run.sections.iter().map(bad_requests).sum();
        for (workload, _, began) in world.open_requests() {
            let age = now.since(began);
            if self.limits[usize::from(workload.0)].is_some_and(|limit| age > limit) {
                bad_requests += 1;
            } else if age >= HANGING {
                is_settled = false;
            }
        }

        let state = State { status, replica_stops: world.replica_stops(), bad_requests };
        if !is_settled || self.previous.as_ref() != Some(&state) {
            self.since = self.since.max(now);
        }
        self.previous = Some(state);
        now >= self.since + CALM
    }
}

/// Whether nothing is under way. A pod on a lost node counts as settled once the cluster knows that it is down.
fn is_settled(world: &World, status: &SystemStatus, now: Time) -> bool {
    let lost = world.unready_pods().filter(|(_, reason)| *reason == Unready::NodeDown).count();
    let unwell = world.pod_states().filter(|(.., state)| *state != PodState::Ready).count();
    let are_pods_settled = status.unsettled_pods == lost && unwell == lost && world.pods_to_evict() == 0;

    let is_control_plane_idle = !status.is_rolling
        && world.undecided().next().is_none()
        && world.refused_evictions().iter().all(|refusal| !refusal.is_open(now));

    are_pods_settled && is_control_plane_idle && status.backlog == 0 && status.busy_until <= now
}

/// The client requests that have failed, been slow, or had a degraded or wrong response.
fn bad_requests(tally: &Tally) -> u64 {
    let failed_or_slow = tally.good().map_or(0.0, |share| (1.0 - share) * tally.ended() as f64);
    failed_or_slow.round() as u64 + tally.count(Outcome::Degraded) + tally.count(Outcome::Wrong)
}

/// Adds the good requests that `scenario` would have had after `end` to the counts of the run and its workloads.
pub(crate) fn add_remaining_requests(cell: &mut Cell, scenario: &Scenario, end: Time) {
    let start = measured_from(scenario);
    let factor = (Time::ZERO + scenario.duration).since(start).as_secs_f64() / end.since(start).as_secs_f64();

    let count = |kind: &str, subject: &str, name: &str| {
        let found = cell.figures.iter().find(|(key, _)| key.iter().eq([kind, subject, name]));
        found.map_or(0.0, |(_, value)| *value)
    };
    let mut corrections = Vec::new();
    for (index, ([kind, subject, name], value)) in cell.figures.iter().enumerate() {
        if kind != "run" && kind != "workload" {
            continue;
        }
        if name == metric::REQUESTS {
            corrections.push((index, (value * factor).round()));
        } else if name == metric::GOOD_SHARE {
            let [requests, unsent] = [metric::REQUESTS, metric::UNSENT].map(|name| count(kind, subject, name));
            let simulated = (requests + unsent) / ((requests * factor).round() + unsent).max(1.0);
            corrections.push((index, 100.0 - (100.0 - value) * simulated));
        }
    }

    for (index, value) in corrections {
        cell.figures[index].1 = value;
    }
}
