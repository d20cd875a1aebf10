//! The HPA's reconcile loop for one deployment. Source: `reconcileAutoscaler` in horizontal.go.

use sim_core::{Bytes, Cores, SimDuration, Time};

use super::behavior::{Directions, Select};
use super::calculator::{Calculator, Proposal};
use super::history::{Recommendation, Recommendations};
use super::measure::{Measure, Resource};
use super::rates::{self, Recent};
use super::requests::{Container, PodContainers};
use crate::kubernetes::scale::constraint::{Constraint, Rule};
use crate::kubernetes::scale::{Bounds, ContainerReading, Decision, PodReading, Reading, Reason, Scale};

/// The configuration of an HPA, in the controller's units.
#[derive(Clone, Debug, PartialEq)]
pub struct Spec {
    /// The minimum and maximum replica counts.
    pub bounds: Bounds,
    /// The metrics to scale on. If there are none, no replica count is ever proposed.
    pub measures: Vec<Measure>,
    /// Converts metrics into replica counts.
    pub calculator: Calculator,
    /// The scale-up and scale-down rules from the HPA's `behavior` field, if it is set.
    pub rules: Option<Directions>,
    /// The scale-down stabilisation window that applies without `behavior`.
    pub downscale_stabilization: SimDuration,
    /// The time between evaluations.
    pub sync_period: SimDuration,
}

/// The status conditions of an HPA.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conditions {
    /// The reason of the `AbleToScale` condition.
    pub able: Reason,
    /// The reason of the `ScalingActive` condition, or `None` if no metric was read.
    pub active: Option<Reason>,
    /// The reason of the `ScalingLimited` condition, or `None` if no count was proposed.
    pub limited: Option<Reason>,
}

/// The state of a running HPA.
#[derive(Clone, Debug)]
pub struct Controller {
    spec: Spec,
    /// The container that each metric is restricted to, if any. Metrics beyond the end of this list cover whole pods.
    scopes: Vec<Option<String>>,
    /// The stabilisation history, or `None` before the first evaluation.
    recommendations: Option<Recommendations>,
    recent: Recent,
    conditions: Conditions,
    constraint: Option<Constraint>,
}

impl Controller {
    /// Creates a controller without history.
    pub fn new(spec: Spec) -> Controller {
        let conditions = Conditions { able: Reason::SucceededGetScale, active: None, limited: None };
        Controller {
            spec,
            scopes: Vec::new(),
            recommendations: None,
            recent: Recent::default(),
            conditions,
            constraint: None,
        }
    }

    /// Restricts each metric to the container named at the same index of `scopes`, like a Kubernetes
    /// `ContainerResource` metric.
    pub(super) fn scoped(self, scopes: Vec<Option<String>>) -> Controller {
        Controller { scopes, ..self }
    }

    /// Creates a controller with earlier recommendations and scaling events.
    pub fn with_past(spec: Spec, recommendations: Recommendations, recent: Recent) -> Controller {
        Controller { recommendations: Some(recommendations), recent, ..Controller::new(spec) }
    }

    /// Returns the status conditions of the last evaluation.
    pub fn conditions(&self) -> Conditions {
        self.conditions
    }

    /// Returns the highest replica count that any metric proposes and its basis, or the reason why the metrics cannot be
    /// used.
    fn propose(
        &self,
        now: Time,
        reading: &Reading<'_>,
        containers: &[ContainerReading<'_>],
    ) -> Result<(u32, Constraint), Reason> {
        let mut largest: Option<(u32, Constraint)> = None;
        let mut failure = None;
        for (index, measure) in self.spec.measures.iter().enumerate() {
            let scope = self.scopes.get(index).and_then(Option::as_deref);
            let proposal = measured_pods(measure, scope, reading.pods, containers)
                .and_then(|pods| self.spec.calculator.propose(now, measure, &Reading { pods, ..*reading }, &[]).ok());
            match proposal {
                Some(proposal) if largest.is_some_and(|(replicas, _)| replicas >= proposal.replicas) => {}
                Some(proposal) => largest = Some((proposal.replicas, self.basis(measure, proposal))),
                None => failure = failure.or(Some(measure.failure())),
            }
        }
        match (largest, failure) {
            // With a metric missing, the controller may scale up but not down.
            (Some((replicas, _)), Some(reason)) if replicas < reading.desired => Err(reason),
            (Some(largest), _) => Ok(largest),
            (None, reason) => Err(reason.unwrap_or(Reason::FailedGetResourceMetric)),
        }
    }

    /// Says where a metric stands in relation to its target.
    fn basis(&self, measure: &Measure, proposal: Proposal) -> Constraint {
        let utilization = f64::from(proposal.utilization.unwrap_or(0));
        let (setting, ratio) = match *measure {
            Measure::Utilization(Resource::Cpu, target) => ("cpu", utilization / f64::from(target)),
            Measure::Utilization(Resource::Memory, target) => ("memory", utilization / f64::from(target)),
            Measure::PerPod(_, target) | Measure::Value(_, target) | Measure::PerReplica(_, target) => {
                ("metrics", proposal.usage as f64 / target as f64)
            }
        };

        if ratio <= 1.0 {
            Rule::Target.of(setting)
        } else if ratio <= 1.0 + self.spec.calculator.tolerances.up {
            Rule::Tolerance.of(setting)
        } else {
            Rule::Proportional.of(setting)
        }
    }

    /// The setting that overrode the metrics in a decision with this `reason`, if one did.
    fn override_of(&self, reason: Reason, is_scale_in: bool) -> Option<Constraint> {
        let rules = self.spec.rules.as_ref();
        let has_own_window = rules.is_some_and(|rules| rules.down.window != self.spec.downscale_stabilization);
        let is_disabled = rules.is_some_and(|rules| rules.up.select == Select::Disabled);

        match reason {
            Reason::TooManyReplicas => Some(Rule::Maximum.of("max")),
            Reason::ScaleUpLimit if is_disabled => Some(Rule::StepLimit.of("behavior.scale_up.select")),
            Reason::ScaleUpLimit => Some(Rule::StepLimit.of("behavior.scale_up.policies")),
            Reason::ScaleUpStabilized => Some(Rule::Cooldown.of("behavior.scale_up.window")),
            _ if is_scale_in && has_own_window => Some(Rule::ScaleIn.of("behavior.scale_down.window")),
            _ if is_scale_in => Some(Rule::ScaleIn.of("downscale_stabilization")),
            _ => None,
        }
    }

    /// Applies stabilisation, rate limits and bounds to a proposal.
    fn normalize(&mut self, now: Time, current: u32, proposed: u32) -> (u32, Reason) {
        let Spec { bounds, rules, downscale_stabilization, .. } = &self.spec;
        let recommendations = self.recommendations.get_or_insert_default();
        let (stable, limited) = match rules {
            None => {
                let stable = recommendations.stabilize(now, *downscale_stabilization, proposed);
                (stable, rates::limit_without_behavior(current, stable, *bounds))
            }
            Some(rules) => {
                let stable = recommendations.stabilize_between(now, rules.windows(), current, proposed);
                (stable, self.recent.limit(now, current, stable, *bounds, rules))
            }
        };
        let upwards = rules.is_some() && proposed >= current;
        self.conditions.able = match stable == proposed {
            true => Reason::ReadyForNewScale,
            false if upwards => Reason::ScaleUpStabilized,
            false => Reason::ScaleDownStabilized,
        };
        self.conditions.limited = Some(limited.1);
        let reason = if limited.0 != stable || stable == proposed { limited.1 } else { self.conditions.able };
        (limited.0, reason)
    }

    /// Records a change in the replica count.
    fn rescale(&mut self, now: Time, from: u32, to: u32) {
        self.conditions.able = Reason::SucceededRescale;
        let rules = self.spec.rules.as_ref();
        if to > from {
            self.recent.ups.record(now, to - from, rules.map(|rules| &rules.up));
        } else {
            self.recent.downs.record(now, from - to, rules.map(|rules| &rules.down));
        }
    }
}

/// Returns the readings that a metric uses: those of whole pods, or of the container named by `scope`. Returns `None`
/// if that container does not exist, or a required resource request is missing.
fn measured_pods<'a>(
    measure: &Measure,
    scope: Option<&str>,
    pods: &'a [PodReading],
    containers: &'a [ContainerReading<'_>],
) -> Option<&'a [PodReading]> {
    if let Measure::Utilization(resource, _) = measure {
        let container = |reading: &ContainerReading<'_>| {
            let request = match resource {
                Resource::Cpu => reading.cpu.map(Cores::as_milli),
                Resource::Memory => reading.memory.map(Bytes::count),
            };
            // Only the presence of each request matters here, so reduce it to 0 or 1, which keeps the sum from
            // overflowing.
            Container { name: reading.name.to_owned(), request: request.map(|request| i64::from(request > 0)) }
        };
        PodContainers { containers: containers.iter().map(container).collect(), pod_level: None }
            .request(scope)
            .ok()?;
    }
    scope.map_or(Some(pods), |name| {
        containers.iter().find(|reading| reading.name == name).map(|reading| reading.pods.as_slice())
    })
}

impl Scale for Controller {
    fn decide(&mut self, now: Time, reading: &Reading<'_>) -> Decision {
        self.decide_per_container(now, reading, &[])
    }

    fn decide_per_container(
        &mut self,
        now: Time,
        reading: &Reading<'_>,
        containers: &[ContainerReading<'_>],
    ) -> Decision {
        let current = reading.desired;
        let bounds = self.spec.bounds;
        self.conditions = Conditions { able: Reason::SucceededGetScale, active: None, limited: None };
        // Seed the history with the current replica count, so that a new controller waits a whole stabilisation window
        // before it scales down.
        let first = || Recommendations::new(vec![Recommendation { at: now, replicas: current }]);
        self.recommendations.get_or_insert_with(first);
        self.constraint = None;
        let (replicas, reason) = if current == 0 && bounds.min != 0 {
            self.conditions.active = Some(Reason::ScalingDisabled);
            (0, Reason::ScalingDisabled)
        } else if current > bounds.max {
            (bounds.max, Reason::TooManyReplicas)
        } else if current < bounds.min {
            (bounds.min, Reason::TooFewReplicas)
        } else {
            match self.propose(now, reading, containers) {
                Ok((proposed, basis)) => {
                    self.constraint = Some(basis);
                    self.conditions.active = Some(Reason::ValidMetricFound);
                    self.normalize(now, current, proposed)
                }
                Err(failure) => {
                    self.constraint = Some(Rule::NoMetric.of("metrics"));
                    self.conditions.active = Some(failure);
                    (current, failure)
                }
            }
        };
        if replicas != current {
            self.rescale(now, current, replicas);
        }
        self.constraint = self.override_of(reason, replicas < current).or(self.constraint);
        Decision::new(replicas, reason)
    }

    fn constraint(&self) -> Option<Constraint> {
        self.constraint
    }

    fn period(&self) -> SimDuration {
        self.spec.sync_period
    }

    fn hpa_status(&self) -> Option<(Bounds, Conditions)> {
        Some((self.spec.bounds, self.conditions))
    }
}
