//! Graceful pod termination: the preStop hook, SIGTERM and SIGKILL.
//!
//! The grace period starts when the pod is deleted, and the pod stops being a ready endpoint at the same moment. The
//! `preStop` hook, usually a sleep, runs within the grace period and gives traffic time to move away. SIGTERM follows
//! the hook, and SIGKILL comes at the end of the period. If the hook uses the whole period, the process gets two more
//! seconds.
//!
//! Source: kubelet, kuberuntime_container.go (`killContainer`, `executePreStopHook`).

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SimDuration, Time};

/// The minimum time between SIGTERM and SIGKILL, however long the preStop hook took (`minimumGracePeriodInSeconds`).
pub const GRACE_PERIOD_MIN: SimDuration = SimDuration::from_secs(2);

/// Graceful termination of a pod: the preStop hook, SIGTERM, then SIGKILL.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Termination {
    /// The time from the deletion of the pod to SIGKILL. Default: 30s.
    /// Upstream: Kubernetes `spec.terminationGracePeriodSeconds`.
    pub grace_period: SimDuration,
    /// The duration of the preStop hook, which runs before SIGTERM. Default: 0s, which means no hook.
    /// Upstream: Kubernetes `lifecycle.preStop`.
    pub pre_stop: SimDuration,
    /// How the process handles SIGTERM. Default: `Drain`.
    pub on_term: OnTerm,
}

/// How a process handles SIGTERM.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OnTerm {
    /// Shuts down gracefully: stops accepting requests, finishes those in flight, then exits.
    #[default]
    Drain,
    /// Exits immediately. Requests in flight are lost.
    Exit,
    /// Ignores the signal and keeps serving until SIGKILL.
    Ignore,
}

impl Default for Termination {
    fn default() -> Termination {
        Termination {
            grace_period: SimDuration::from_secs(30),
            pre_stop: SimDuration::ZERO,
            on_term: OnTerm::default(),
        }
    }
}

/// The times at which a terminating pod receives SIGTERM and SIGKILL.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Ending {
    /// The time of SIGTERM, after which the process accepts no new requests unless it ignores the signal.
    pub term: Time,
    /// The time of SIGKILL, at which any requests in flight are lost.
    pub kill: Time,
    on_term: OnTerm,
}

/// The exit of a process.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Exit {
    /// The time of the exit.
    pub at: Time,
    /// Whether the process was ended by SIGKILL.
    pub killed: bool,
}

impl Termination {
    /// Returns the signal times for a pod that is deleted at `requested`.
    pub fn begin(&self, requested: Time) -> Ending {
        const SECOND: u64 = 1_000_000_000;
        let hook = self.pre_stop.min(self.grace_period);
        // The kubelet rounds the hook's duration down to whole seconds before subtracting it from the grace period.
        let spent = SimDuration::from_secs(hook.as_nanos() / SECOND);
        let left = self.grace_period.saturating_sub(spent).max(GRACE_PERIOD_MIN);
        let term = requested + hook;
        Ending { term, kill: term + left, on_term: self.on_term }
    }
}

impl Ending {
    /// Returns how the process exits, given that its requests in flight finish at `drained`.
    pub fn exit(&self, drained: Time) -> Exit {
        let voluntary_exit = match self.on_term {
            OnTerm::Drain => drained.max(self.term),
            OnTerm::Exit => self.term,
            OnTerm::Ignore => Time::MAX,
        };
        Exit { at: voluntary_exit.min(self.kill), killed: voluntary_exit > self.kill }
    }

    /// Whether the process still takes new work.
    pub fn takes_work(&self, now: Time) -> bool {
        now < self.term || (self.on_term == OnTerm::Ignore && now < self.kill)
    }
}

#[cfg(test)]
mod tests {
    use insta::assert_snapshot;

    use super::*;

    #[test]
    fn the_pre_stop_hook_counts_towards_the_grace_period() {
        let mut table = String::new();
        for (grace, hook, drained) in
            [(30, 0, 0), (30, 0, 4), (30, 0, 99), (30, 5, 3), (30, 5, 12), (30, 29, 40), (30, 60, 31), (0, 5, 9)]
        {
            let [grace_period, pre_stop, done] = [grace, hook, drained].map(SimDuration::from_secs);
            let ending = Termination { grace_period, pre_stop, ..Termination::default() }.begin(Time::ZERO);
            let Exit { at, killed } = ending.exit(Time::ZERO + done);
            let Ending { term, kill, .. } = ending;
            let spans = [grace_period, pre_stop, done].map(|span| format!("{:>8}", span.to_string())).concat();
            let times = [term, kill, at].map(|time| format!("{:>6}", time.to_string())).concat();
            table += &format!("{spans} {times}  {killed}\n");
        }
        assert_snapshot!(format!("   grace    hook drained   TERM  KILL  exit  killed\n{table}"), @r"
        grace    hook drained   TERM  KILL  exit  killed
          30s      0s      0s     0s   30s    0s  false
          30s      0s      4s     0s   30s    4s  false
          30s      0s 1min39s     0s   30s   30s  true
          30s      5s      3s     5s   30s    5s  false
          30s      5s     12s     5s   30s   12s  false
          30s     29s     40s    29s   31s   31s  true
          30s    1min     31s    30s   32s   31s  false
           0s      5s      9s     0s    2s    2s  true
        ");
    }

    #[test]
    fn a_process_can_exit_immediately_or_ignore_sigterm() {
        let with = |on_term| Termination { on_term, ..Termination::default() }.begin(Time::ZERO);
        let at = |secs| Time::ZERO + SimDuration::from_secs(secs);
        assert_eq!(with(OnTerm::Exit).exit(at(9)), Exit { at: at(0), killed: false });
        assert_eq!(with(OnTerm::Ignore).exit(at(9)), Exit { at: at(30), killed: true });
        assert!(with(OnTerm::Ignore).takes_work(at(9)) && !with(OnTerm::Drain).takes_work(at(0)));
    }
}
