//! Exponential backoff, and the restart delays of a crashing container (CrashLoopBackOff).
//!
//! Sources: client-go, util/flowcontrol/backoff.go, and kubelet, kuberuntime_manager.go (`doBackOff`). Unlike
//! client-go's version, this backoff tracks a single item instead of one per key. It also has no jitter, which the
//! kubelet does not use for containers.
//!
//! Not modelled: the kubelet checks the backoff only when it syncs the pod, so real restarts are up to a few seconds
//! later.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use crate::support::validation::refuse;

/// The default maximum restart delay, and the highest that a node may set (`MaxContainerBackOff`).
const CRASH_LOOP_MAX: SimDuration = SimDuration::from_secs(300);
/// The lowest value that a node may set as its maximum restart delay (`crashLoopBackOff.maxContainerRestartPeriod`).
const CRASH_LOOP_MAX_LOWEST: SimDuration = SimDuration::from_secs(1);

/// An exponential backoff: the delay doubles up to a limit, and resets after a period without events.
#[derive(Clone, Debug)]
pub struct Backoff {
    initial: SimDuration,
    max: SimDuration,
    expiry: SimDuration,
    entry: Option<Entry>,
}

#[derive(Clone, Copy, Debug)]
struct Entry {
    wait: SimDuration,
    updated: Time,
}

impl Backoff {
    /// Creates a backoff whose delay grows from `initial` to `max`. The backoff expires if it is not updated for twice
    /// `max`.
    pub fn new(initial: SimDuration, max: SimDuration) -> Backoff {
        Backoff { initial, max, expiry: max * 2, entry: None }
    }

    /// Sets how long after its last update the backoff expires.
    pub fn expiring(self, expiry: SimDuration) -> Backoff {
        Backoff { expiry, ..self }
    }

    /// Returns the current delay, which is initially zero.
    pub fn get(&self) -> SimDuration {
        self.entry.map_or(SimDuration::ZERO, |entry| entry.wait)
    }

    /// Doubles the delay. If the backoff had already expired at the time `event`, restarts from the initial delay
    /// instead.
    pub fn next(&mut self, now: Time, event: Time) {
        let wait = self.valid(event).map_or(self.initial, |entry| (entry.wait * 2).min(self.max));
        self.entry = Some(Entry { wait, updated: now });
    }

    /// Resets the backoff.
    pub fn reset(&mut self) {
        self.entry = None;
    }

    /// Whether less than the current delay has passed since `event`.
    pub fn is_waiting_since(&self, now: Time, event: Time) -> bool {
        self.valid(event).is_some_and(|entry| now.since(event) < entry.wait)
    }

    /// Whether the time `event` falls within the current delay, counted from the backoff's last update.
    pub fn is_waiting_since_update(&self, event: Time) -> bool {
        self.valid(event).is_some_and(|entry| event.since(entry.updated) < entry.wait)
    }

    /// Resets the backoff if it has expired, and returns whether it is still active.
    pub fn collect(&mut self, now: Time) -> bool {
        self.entry = self.valid(now);
        self.entry.is_some()
    }

    fn valid(&self, event: Time) -> Option<Entry> {
        self.entry.filter(|entry| event.since(entry.updated) <= self.expiry)
    }
}

/// CrashLoopBackOff: the delay before the kubelet restarts a container that has exited.
///
/// Limitations: a container restarts exactly when its backoff ends. A real kubelet restarts it up to a few seconds
/// later, when it next syncs the pod.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct CrashLoopSettings {
    /// The delay before the second restart. The first restart is immediate, and each later delay doubles. Default: 10s,
    /// the kubelet's `containerBackOffPeriod`.
    pub initial: SimDuration,
    /// The maximum delay, from 1s to 300s. Default: 300s.
    /// Upstream: Kubernetes `crashLoopBackOff.maxContainerRestartPeriod`.
    pub max: SimDuration,
    /// The time that a container must run after a restart for the backoff to reset. Default: 10min, twice the default
    /// `max`.
    pub stable: SimDuration,
}

impl Default for CrashLoopSettings {
    fn default() -> CrashLoopSettings {
        CrashLoopSettings {
            initial: SimDuration::from_secs(10),
            max: CRASH_LOOP_MAX,
            stable: SimDuration::from_secs(600),
        }
    }
}

impl CrashLoopSettings {
    /// Returns an error if the settings are invalid.
    pub fn validate(&self) -> Result<(), SettingsError> {
        refuse!(
            self.max < CRASH_LOOP_MAX_LOWEST || self.max > CRASH_LOOP_MAX,
            "max",
            "must be between {CRASH_LOOP_MAX_LOWEST} and {CRASH_LOOP_MAX}, found {}",
            self.max
        );
        refuse!(self.initial == SimDuration::ZERO, "initial", "must be greater than 0s");
        // An `initial` above `max` is accepted and capped, as in Kubernetes.
        refuse!(self.initial > CRASH_LOOP_MAX, "initial", "must be at most {CRASH_LOOP_MAX}, found {}", self.initial);
        Ok(())
    }
}

/// The restart count and CrashLoopBackOff state of one container.
#[derive(Clone, Debug)]
pub struct CrashLoop {
    backoff: Backoff,
    restarts: u32,
}

impl CrashLoop {
    /// Creates the state of a container that has not exited yet. `initial` is capped at `max`, as in the kubelet.
    pub fn new(settings: &CrashLoopSettings) -> CrashLoop {
        let initial = settings.initial.min(settings.max);
        CrashLoop { backoff: Backoff::new(initial, settings.max).expiring(settings.stable), restarts: 0 }
    }

    /// Records that the container has exited, and returns the time of its restart.
    pub fn ended(&mut self, now: Time) -> Time {
        let wait = if self.backoff.is_waiting_since(now, now) { self.backoff.get() } else { SimDuration::ZERO };
        let restart = now + wait;
        self.backoff.next(restart, now);
        self.restarts = self.restarts.saturating_add(1);
        restart
    }

    /// Returns the number of restarts.
    pub fn restarts(&self) -> u32 {
        self.restarts
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the delay before each restart, in seconds. `runs` lists how many seconds the container runs before each
    /// crash.
    fn waits(settings: &CrashLoopSettings, runs: &[u64]) -> Vec<u64> {
        let mut crash_loop = CrashLoop::new(settings);
        let mut started = Time::ZERO;
        let wait = |&run: &u64| {
            let ended = started + SimDuration::from_secs(run);
            started = crash_loop.ended(ended);
            started.since(ended).as_nanos() / 1_000_000_000
        };
        runs.iter().map(wait).collect()
    }

    #[test]
    fn restart_delay_doubles_and_resets_after_a_long_run() {
        assert_eq!(waits(&CrashLoopSettings::default(), &[5; 9]), [0, 10, 20, 40, 80, 160, 300, 300, 300]);
        assert_eq!(waits(&CrashLoopSettings::default(), &[5, 5, 600, 5, 601, 5]), [0, 10, 20, 40, 0, 10]);
        // Check the shorter delays that the Kubernetes feature gate `ReduceDefaultCrashLoopBackOffDecay` selects.
        let reduced = CrashLoopSettings {
            initial: SimDuration::from_secs(1),
            max: SimDuration::from_secs(60),
            ..CrashLoopSettings::default()
        };
        assert_eq!(waits(&reduced, &[5; 9]), [0, 1, 2, 4, 8, 16, 32, 60, 60]);
        let short = CrashLoopSettings { max: SimDuration::from_secs(5), ..CrashLoopSettings::default() };
        assert_eq!(waits(&short, &[1; 4]), [0, 5, 5, 5]);
    }

    #[test]
    fn a_backoff_resets_after_a_period_without_updates() {
        let at = |secs| Time::ZERO + SimDuration::from_secs(secs);
        let mut backoff = Backoff::new(SimDuration::from_secs(1), SimDuration::from_secs(5));
        assert_eq!(backoff.get(), SimDuration::ZERO);
        assert!(!backoff.is_waiting_since(at(0), at(0)));
        backoff.next(at(0), at(0));
        backoff.next(at(1), at(1));
        assert_eq!(backoff.get(), SimDuration::from_secs(2));
        assert!(backoff.is_waiting_since(at(3), at(2)) && !backoff.is_waiting_since(at(4), at(2)));
        assert!(backoff.is_waiting_since_update(at(2)) && !backoff.is_waiting_since_update(at(3)));
        assert!(backoff.collect(at(11)));
        assert!(!backoff.collect(at(12)));
    }

    #[test]
    fn the_maximum_delay_must_be_within_kubernetes_limits() {
        let with = |max| CrashLoopSettings { max: SimDuration::from_secs(max), ..CrashLoopSettings::default() };
        assert_eq!([1, 300].map(|max| with(max).validate()), [Ok(()), Ok(())]);
        assert!([0, 301].iter().all(|&max| with(max).validate().unwrap_err().to_string().starts_with("max: ")));
    }
}
