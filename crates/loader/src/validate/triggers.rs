//! Validates what starts or ends a fault other than the time: triggers and nemeses.

use std::collections::BTreeSet;

use models::chaos::{LiveSource, MetricLimit, Schedule, Trigger};
use models::policy::CallPolicy;
use sim_core::{Ratio, SimDuration};

use super::Check;
use crate::layout::each_call;
use crate::live_names;
use crate::text::key;

impl Check<'_> {
    /// Checks that everything that the schedule at `path` watches or names exists.
    pub(super) fn schedule_references(&mut self, path: &str, when: &Schedule) {
        if let Some(nemesis) = when.nemesis().filter(|nemesis| nemesis.period() > SimDuration::ZERO) {
            self.rounds(&format!("{path}.period"), nemesis.period());
            for name in nemesis.metrics() {
                self.live_metric(&format!("{path}.metrics"), &name);
            }
        }

        match when {
            Schedule::On(on) => self.trigger(&format!("{path}.fact"), &on.fact),
            Schedule::Script(script) => {
                for (name, trigger) in &script.0.on {
                    self.trigger(&format!("{path}.on.{}", key(name)), trigger);
                }
            }
            Schedule::By(owner) => {
                let all = self.scenario.injections().zip(&self.layout.faults);
                let owners =
                    Vec::from_iter(all.filter(|(spec, _)| spec.when.nemesis().is_some()).map(|(_, name)| name.clone()));
                if !owners.contains(&owner.0) {
                    self.unknown(path, "scripted fault", &owner.0, owners.iter().map(String::as_str));
                }
            }
            _ => {}
        }
    }

    /// Checks that everything a trigger refers to exists.
    pub(super) fn trigger(&mut self, path: &str, trigger: &Trigger) {
        let scenario = self.scenario;
        match trigger {
            Trigger::ReadyAbove(service, least) | Trigger::ReadyBelow(service, least) => {
                self.named_service(path, service);
                if *least == 0 {
                    self.invalid(path, "the replica count must be at least 1");
                }
            }
            Trigger::Scaled(service) => self.named_service(path, service),
            Trigger::Opens(service) | Trigger::Closes(service) | Trigger::HalfOpens(service) => {
                self.named_service(path, service);
                if !self.has_breaker(service) {
                    self.invalid(
                        path,
                        format!(
                            "no call to {service} has a circuit breaker; add `CircuitBreaker()` to a call's `policies`"
                        ),
                    );
                }
            }
            Trigger::Share(name, share) => {
                self.named_release(path, name);
                if *share == Ratio::ZERO || *share > Ratio::ONE {
                    self.invalid(
                        path,
                        format!("the traffic percentage must be greater than 0% and at most 100%, found {share}"),
                    );
                }
            }
            Trigger::Phase(name, _) => self.named_release(path, name),
            Trigger::Begins(name) | Trigger::Ends(name) => {
                if !self.layout.faults.contains(name) {
                    let titles = self.layout.faults.clone();
                    self.unknown(path, "fault", name, titles.iter().map(String::as_str));
                }
            }
            Trigger::Breaks(name) | Trigger::Holds(name) => self.named(path, "check", name, &scenario.steady_state),
            Trigger::Alert(name) => {
                let alerts = self.inputs.alerts();
                if !alerts.contains(name) {
                    self.unknown(path, "alert", name, alerts.iter().map(String::as_str));
                }
            }
            Trigger::Metric(limit) => self.metric_limit(path, limit),
            _ => {
                if let Some((name, known)) = live_names::journal_subjects(&self.layout, trigger)
                    && known.iter().all(|(other, _)| *other != name)
                {
                    let known = BTreeSet::from_iter(known.into_iter().map(|(name, _)| name.to_owned()));
                    self.unknown(path, "subject of this trigger", name, known.iter().map(String::as_str));
                }
            }
        }
    }

    /// Whether any call to `service` has a circuit breaker.
    fn has_breaker(&self, service: &str) -> bool {
        let mut found = false;
        each_call(self.scenario, &mut |_, to, policies| {
            let is_there = policies.iter().any(|policy| matches!(policy, CallPolicy::CircuitBreaker(_)));
            found |= is_there && to.split('/').next() == Some(service);
        });
        found
    }

    fn metric_limit(&mut self, path: &str, limit: &MetricLimit) {
        if limit.window == SimDuration::ZERO {
            return self.invalid(&format!("{path}.window"), "`window` must be greater than 0s");
        }
        self.rounds(&format!("{path}.window"), limit.window);

        if let Some(source) = self.live_metric(&format!("{path}.name"), &limit.name)
            && let Err(message) = live_names::range(limit, source)
        {
            self.invalid(path, message);
        }
    }

    fn live_metric(&mut self, path: &str, name: &str) -> Option<LiveSource> {
        let known = live_names::metrics_like(&self.layout, name);
        if !known.contains_key(name) {
            self.unknown(path, "live metric", name, known.keys().map(String::as_str));
        }
        known.get(name).copied()
    }
}
