//! Runs a simulation until the system has recovered: its pods, nodes and leaders are back, its backlog has drained, and
//! no more calls fail than usual.

use models::chaos::{FaultId, Hits};
use models::cluster::SystemStatus;
use serde::{Deserialize, Serialize};
use sim_core::{SimDuration, Time};

use super::{Halt, Reading, Timeline};
use crate::minutes;

/// A system that makes no progress for this long does not recover.
const PATIENCE: SimDuration = minutes(30);
/// An alert may take this long to call an operator.
const ALERT_PATIENCE: SimDuration = minutes(6 * 60);
/// A missing pod or node is awaited for this multiple of a long start.
const LONG_STARTS: f64 = 5.0;
/// A rollout may pause for this long.
const ROLLOUT_PATIENCE: SimDuration = minutes(120);
/// Rollouts and new triggers prolong a recovery up to this time, and so does the wait for a lower load.
const RECOVERY_MAX: SimDuration = minutes(24 * 60);
/// A recovery that makes progress is followed for this many events.
const RECOVERY_EVENTS: u64 = 30_000_000;
/// The wait for a triggered fault or action may skip time if it is longer than this.
const LONG_WAIT: SimDuration = minutes(5);
/// A failing system may recover at this fraction of the lowest load that it has had.
const RELIEF: f64 = 0.9;
/// The longest time without harm that is needed after a slow recovery.
const QUIET_MAX: SimDuration = minutes(3);

/// A way in which a system has not recovered.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Defect {
    /// A fault has not ended.
    ActiveFault,
    /// A faulty version has pods.
    FaultyVersion,
    /// A rollout, an action or a triggered fault is under way.
    Unfinished,
    /// A node is missing.
    MissingNode,
    /// A pod is missing or not ready.
    MissingPod,
    /// A database or a Raft group has no leader.
    MissingLeader,
    /// Requests or messages have piled up.
    Backlog,
    /// More calls fail than usual.
    Failures,
    /// It was still recovering when the episode ran out of events.
    Recovering,
}

/// The system without faults.
#[derive(Clone)]
pub(crate) struct Normal {
    pub(crate) status: SystemStatus,
    pub(super) waiting_work: u64,
    /// For each indicator, the fraction of bad requests, or the items of data that are lost per second.
    bad_shares: Vec<f64>,
    failed_calls_per_second: f64,
    /// The arrivals per second.
    load: f64,
}

/// The state of a recovery at one time.
struct Progress {
    at: Time,
    /// The bad requests and failed calls so far.
    failures: u64,
    backlog: u64,
    cached: u64,
    load: f64,
}

impl Normal {
    pub(super) fn without_traffic(status: SystemStatus) -> Normal {
        Normal { status, waiting_work: 0, bad_shares: Vec::new(), failed_calls_per_second: 0.0, load: f64::INFINITY }
    }

    /// A system that has had no fault since a reading.
    pub(crate) fn of(timeline: &Timeline<'_>, from: &Reading) -> Normal {
        let to = &timeline.reading();
        let failed_calls = to.meter.failed_calls - from.meter.failed_calls;
        Normal {
            status: timeline.status(),
            waiting_work: timeline.sim.world().waiting_work(),
            bad_shares: counts(from, to).map(|(bad, requests)| bad / requests.max(1.0)).collect(),
            failed_calls_per_second: failed_calls as f64 / to.at.since(from.at).as_secs_f64(),
            load: timeline.load(),
        }
    }

    /// Whether more requests or calls have failed between two readings than chance explains.
    pub(crate) fn is_exceeded(&self, from: &Reading, to: &Reading) -> bool {
        let exceeds = |count: f64, expected: f64| count > 1.2 * expected + 3.0 * expected.sqrt();
        let failed_calls = (to.meter.failed_calls - from.meter.failed_calls) as f64;

        exceeds(failed_calls, self.failed_calls_per_second * to.at.since(from.at).as_secs_f64())
            || counts(from, to).zip(&self.bad_shares).any(|((bad, requests), share)| exceeds(bad, share * requests))
    }
}

/// The bad requests and all requests of each indicator between two readings. For data, the lost items and the seconds.
fn counts(from: &Reading, to: &Reading) -> impl Iterator<Item = (f64, f64)> {
    let seconds = to.at.since(from.at).as_secs_f64();
    from.meter.misses.iter().zip(&to.meter.misses).map(move |((indicator, first), (_, last))| {
        let exposure = if indicator.is_about_data() { seconds } else { (last.requests - first.requests) as f64 };
        ((last.bad - first.bad) as f64, exposure)
    })
}

impl Timeline<'_> {
    /// Returns how long the system takes from now to recover, or `None` if it does not. All repairs must have been made.
    pub(crate) fn recover(&mut self) -> Result<Option<SimDuration>, Halt> {
        let system = self.context.system;
        let start = self.sim.now();
        let skipped = self.skipped;
        let events = self.sim.events();
        let mut calm_since = start;
        let mut deadline = start + if system.awaits_alerts { ALERT_PATIENCE } else { PATIENCE };
        let start_up = SimDuration::from_secs_f64(LONG_STARTS * system.slow_starts.long);
        let mut earlier = self.status();
        let mut history = Vec::new();

        while self.sim.now() < deadline {
            if self.sim.now() < start + RECOVERY_MAX
                && let Some(due) = self.next_triggered().filter(|time| *time > self.now() + LONG_WAIT)
            {
                self.wait_until(due)?;
                calm_since = self.sim.now();
                deadline = deadline.max(calm_since + PATIENCE);
                history.clear();
                continue;
            }

            let before = self.reading();
            let elapsed = before.at.since(start);
            self.simulate((elapsed / 6).clamp(SimDuration::from_secs(5), minutes(5)))?;

            let now = self.sim.now();
            let status = self.status();
            let awaits_scale_in = status.sizes.iter().sum::<u32>() > self.normal.status.sizes.iter().sum();
            if self.defect(&status).is_some()
                || self.normal.is_exceeded(&before, &self.reading())
                || awaits_scale_in && elapsed < system.settling.scaling
            {
                calm_since = now;
            }

            let took = calm_since.since(start);
            let quiet = system.quiet.max((took / 3).min(QUIET_MAX));
            if now.since(calm_since) >= quiet && !self.has_request_from(calm_since) {
                return Ok(Some(took + (self.skipped - skipped)));
            }

            history.push(self.progress(&status));
            if matches!(self.defect(&status), Some(Defect::MissingPod | Defect::MissingNode)) {
                deadline = deadline.max(start + start_up);
            }
            if elapsed < RECOVERY_MAX {
                deadline = deadline.max(status.busy_until + PATIENCE);
                if status.is_rolling && (status.arrangement, &status.sizes) != (earlier.arrangement, &earlier.sizes) {
                    deadline = deadline.max(now + ROLLOUT_PATIENCE);
                }
            }
            if now >= deadline && self.may_recover(&history, RECOVERY_MAX.saturating_sub(elapsed)) {
                self.is_cut_short = self.sim.events() - events > RECOVERY_EVENTS;
                if !self.is_cut_short {
                    deadline = now + elapsed / 3;
                }
            }
            earlier = status;
        }
        Ok(None)
    }

    fn load(&self) -> f64 {
        self.context.system.calendar.total_at(self.point())
    }

    fn progress(&self, status: &SystemStatus) -> Progress {
        let reading = self.reading();
        Progress {
            at: reading.at,
            failures: reading.bad() + reading.meter.failed_calls,
            backlog: status.backlog,
            cached: self.sim.world().cached().iter().sum(),
            load: self.load(),
        }
    }

    /// Whether the backlog drains, the failures fall or the caches fill in the last third of the `history`, or the load
    /// will fall within the `horizon`.
    fn may_recover(&self, history: &[Progress], horizon: SimDuration) -> bool {
        let (Some(first), Some(last)) = (history.first(), history.last()) else { return false };
        let after = |thirds: u64| {
            let time = first.at + last.at.since(first.at) / 3 * thirds;
            &history[history.partition_point(|progress| progress.at < time)]
        };
        let (middle, late) = (after(1), after(2));

        let is_backlogged = !self.admits_backlog(late.backlog);
        let failures = (last.failures - late.failures) as f64;
        let rate_before = (late.failures - middle.failures) as f64 / late.at.since(middle.at).as_secs_f64().max(1.0);
        let expected = rate_before * last.at.since(late.at).as_secs_f64();
        let is_failing = failures > 0.0 && self.defect(&self.status()).is_none_or(|defect| defect == Defect::Backlog);

        let lowest = history.iter().map(|progress| progress.load).fold(f64::INFINITY, f64::min);
        let (ahead, _) = self.context.system.calendar.range_ahead(self.point(), horizon);
        let drains = is_backlogged && (last.backlog as f64) < late.backlog as f64 - 3.0 * (late.backlog as f64).sqrt();
        let improves =
            failures < 0.97 * expected - 3.0 * expected.sqrt() || last.cached > late.cached + late.cached / 100;

        drains
            || is_failing && improves && self.admits_backlog(last.backlog.saturating_sub(late.backlog))
            || (is_failing || is_backlogged) && ahead * last.load < RELIEF * lowest
    }

    /// Whether a backlog is normal at the current load.
    pub(super) fn admits_backlog(&self, backlog: u64) -> bool {
        let growth = (self.load() / self.normal.load.max(1e-9)).max(1.0);
        backlog as f64 <= 2.0 * growth * self.normal.status.backlog as f64 + 20.0
    }

    /// What still sets the system apart from its normal state, other than failing requests.
    pub(crate) fn defect(&self, status: &SystemStatus) -> Option<Defect> {
        let system = self.context.system;
        let scenario = system.question.scenario;
        let normal = &self.normal.status;

        // A node that is lost for good can be replaced, but any other fault has to end.
        let lingers = |id: FaultId| {
            scenario
                .faults
                .get(usize::from(id.0))
                .is_some_and(|fault| fault.what.hits() != Hits::Nodes || fault.until.is_some())
        };
        let gains_faulty_version =
            system.layout.pods.iter().zip(status.sizes.iter().zip(&normal.sizes)).any(|(pods, (now, before))| {
                let mut releases = scenario.releases.iter().zip(&system.layout.releases);
                *before == 0
                    && *now > 0
                    && releases.any(|(release, name)| *name == pods.name && release.version.is_faulty())
            });

        let has_fixed_pool = scenario.nodes.values().any(|pool| pool.scale.is_none());
        let defects = [
            (self.sim.world().active_faults().any(lingers), Defect::ActiveFault),
            (gains_faulty_version, Defect::FaultyVersion),
            (status.is_rolling && !normal.is_rolling || status.busy_until > self.sim.now(), Defect::Unfinished),
            (status.nodes < normal.nodes && has_fixed_pool, Defect::MissingNode),
            (status.unsettled_pods > normal.unsettled_pods, Defect::MissingPod),
            (status.leaders < normal.leaders, Defect::MissingLeader),
            (!self.admits_backlog(status.backlog), Defect::Backlog),
        ];
        defects.into_iter().find_map(|(is_present, defect)| is_present.then_some(defect))
    }
}
