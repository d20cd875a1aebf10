//! KEDA queue scaling: scales on the number of waiting requests, and to zero when there are none.
//!
//! Two controllers share the work. From one replica upwards, a Kubernetes HPA targets `average` requests per replica,
//! as an external metric with an AverageValue target and the usual tolerance and stabilisation. KEDA only activates and
//! deactivates the deployment. Every `polling`, it starts the first replica if there is work, and removes all replicas
//! if there has been none for `cooldown`. Scaling to zero bypasses the HPA's stabilisation window and rate limits.
//!
//! As in KEDA, a deployment that has never had work is scaled to zero at the first poll after the run begins, unless
//! `initial_cooldown` delays that.
//!
//! Sources: kedacore/keda `pkg/scaling/executor/scale_scaledobjects.go` and `pkg/scaling/scale_handler.go`;
//! <https://keda.sh/docs/latest/reference/scaledobject-spec/> for the defaults.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration, Time};

use super::constraint::{Constraint, Rule};
use super::hpa::behavior::Behavior;
use super::hpa::controller::Controller;
use super::hpa::settings::Hpa;
use super::hpa::{self, Metric};
use super::metric_source::MetricSource;
use super::{Bounds, Decision, Limits, Need, Reading, Reason, Scale, ScaleContext, Settings, Signal};
use crate::support::validation::refuse;

/// A queue-length autoscaler, modelled on a KEDA ScaledObject.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct QueueLength {
    /// The minimum replica count. Default: 0, which scales to zero while there is no work.
    /// Upstream: KEDA `spec.minReplicaCount`.
    #[serde(default)]
    pub min: u32,
    /// The maximum replica count. Default: 100. Upstream: KEDA `spec.maxReplicaCount`.
    #[serde(default = "max_default")]
    pub max: u32,
    /// The target number of requests per replica, whether queued or executing.
    pub average: f64,
    /// The name of the service, queue or stream whose backlog is measured. Default: the scaled service.
    #[serde(default)]
    pub queue: String,
    /// The activation threshold: there is work while the backlog is greater than this number. Default: 0.
    #[serde(default)]
    pub activation: f64,
    /// Whether to scale to zero when there is no work, even though `min` is higher. `min` then applies only while there
    /// is work. Default: false. Upstream: KEDA `spec.idleReplicaCount`.
    #[serde(default)]
    pub idle: bool,
    /// The time between checks for work, in whole seconds. Default: 30s. Upstream: KEDA `spec.pollingInterval`.
    #[serde(default = "polling_default")]
    pub polling: SimDuration,
    /// The time without work before scaling to zero. Default: 5min. Upstream: KEDA `spec.cooldownPeriod`.
    #[serde(default = "cooldown_default")]
    pub cooldown: SimDuration,
    /// The time from the start of the run before scaling to zero, if there has been no work yet. Default: 0s.
    /// Upstream: KEDA `spec.initialCooldownPeriod`.
    #[serde(default)]
    pub initial_cooldown: SimDuration,
    /// The scaling behaviour of the HPA, which scales between 1 and `max`. Default: as for `Hpa`.
    /// Upstream: KEDA `spec.advanced.horizontalPodAutoscalerConfig.behavior`.
    #[serde(default)]
    pub behavior: Option<Behavior>,
    /// The HPA's stabilisation window for scaling down. Default: 5min.
    /// Upstream: Kubernetes `--horizontal-pod-autoscaler-downscale-stabilization`.
    #[serde(default = "hpa::settings::downscale_stabilization_default")]
    pub downscale_stabilization: SimDuration,
    /// How the backlog is read. Default: all unfinished messages, at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<MetricSource>,
}

fn max_default() -> u32 {
    100
}

fn polling_default() -> SimDuration {
    SimDuration::from_secs(30)
}

fn cooldown_default() -> SimDuration {
    SimDuration::from_secs(300)
}

impl QueueLength {
    fn bounds(&self) -> Bounds {
        Bounds { min: self.min, max: self.max }
    }

    /// Returns the HPA that KEDA would create. Its minimum is at least one replica, because KEDA itself handles scaling
    /// to zero.
    fn hpa(&self) -> Hpa {
        let signal = Signal::Waiting(self.queue.clone());
        Hpa {
            min: self.min.max(1),
            metrics: vec![Metric::External { signal, value: None, average: Some(self.average) }],
            behavior: self.behavior.clone(),
            downscale_stabilization: self.downscale_stabilization,
            ..Hpa::up_to(self.max)
        }
    }
}

impl Settings for QueueLength {
    fn validate(&self) -> Result<(), SettingsError> {
        self.bounds().validate()?;
        hpa::target("average", self.average)?;
        refuse!(
            !(self.activation.is_finite() && self.activation >= 0.0),
            "activation",
            "must be a finite number of at least 0, found {}",
            self.activation
        );
        refuse!(
            self.idle && self.min == 0,
            "idle",
            "requires a `min` of at least 1; with 0, an idle service already scales to zero"
        );
        refuse!(
            self.polling == SimDuration::ZERO
                || !self.polling.as_nanos().is_multiple_of(SimDuration::from_secs(1).as_nanos()),
            "polling",
            "must be a whole number of seconds and at least 1s, found {}",
            self.polling
        );
        self.hpa().validate()
    }

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: if self.idle { 0 } else { self.min }, max: self.max, period: ("polling", self.polling) })
    }

    fn needs(&self) -> Vec<(String, Need<'_>)> {
        vec![("queue".to_owned(), Need::Signal(Signal::Waiting(self.queue.clone())))]
    }

    fn build(&self, _: &ScaleContext) -> Box<dyn Scale> {
        let hpa = Controller::new(self.hpa().spec());
        let poll_due = Time::ZERO;
        let sync_due = Time::ZERO;
        Box::new(QueueScaler {
            settings: self.clone(),
            hpa,
            unserved: None,
            last_work: None,
            poll_due,
            sync_due,
            constraint: None,
        })
    }
}

#[derive(Clone)]
struct QueueScaler {
    settings: QueueLength,
    hpa: Controller,
    /// The largest backlog seen since KEDA's last poll while there were no replicas. It is remembered because a real
    /// queue would still hold that work at the next poll.
    unserved: Option<i64>,
    /// When KEDA last saw a backlog above the activation threshold.
    last_work: Option<Time>,
    poll_due: Time,
    sync_due: Time,
    constraint: Option<Constraint>,
}

/// Returns whether a periodic action is due, and if so advances `due` past `now`.
fn advance_if_due(due: &mut Time, now: Time, period: SimDuration) -> bool {
    let is_due = *due <= now;
    while *due <= now {
        *due = *due + period;
    }
    is_due
}

impl QueueScaler {
    /// KEDA's poll, which decides whether to activate or deactivate the deployment.
    fn poll(&mut self, now: Time, desired: u32, waiting: i64) -> Option<Decision> {
        let QueueLength { min, idle, cooldown, initial_cooldown, .. } = self.settings;
        let scales_to_zero = idle || min == 0;
        if waiting as f64 > self.settings.activation * 1e3 {
            self.last_work = Some(now);
            let activate = desired == 0 || (idle && desired < min);
            return activate.then_some(Decision::new(min.max(1), Reason::Activated));
        }
        if !scales_to_zero {
            return (desired < min).then_some(Decision::new(min, Reason::TooFewReplicas));
        }
        if desired == 0 {
            return None;
        }
        let cooled_down = match self.last_work {
            Some(last) => now.since(last) > cooldown,
            None => now.since(Time::ZERO) > initial_cooldown,
        };
        cooled_down.then_some(Decision::new(0, Reason::Deactivated))
    }
}

impl Scale for QueueScaler {
    fn decide(&mut self, now: Time, reading: &Reading<'_>) -> Decision {
        let waiting = reading.signals.first().copied().flatten();
        let syncs = advance_if_due(&mut self.sync_due, now, self.hpa.period());
        self.unserved = self.unserved.max(waiting.filter(|_| reading.desired == 0));
        let polls = advance_if_due(&mut self.poll_due, now, self.settings.polling);
        let queued = if polls { waiting.max(self.unserved.take()) } else { None };
        let polled = queued.and_then(|queued| self.poll(now, reading.desired, queued));
        let decision = match polled {
            Some(decision) => decision,
            None if reading.desired == 0 => Decision::new(0, Reason::Deactivated),
            None if syncs => self.hpa.decide(now, reading),
            None => Decision::new(self.settings.bounds().hold(reading.desired), Reason::DesiredWithinRange),
        };

        let has_work = self.unserved.is_some_and(|queued| queued as f64 > self.settings.activation * 1e3);
        self.constraint = match (reading.desired, decision.replicas) {
            (0, 0) if has_work => Some(Rule::Polling.of("polling")),
            (0, 0) => Some(Rule::Target.of("activation")),
            (_, 0) => Some(Rule::ScaleIn.of("cooldown")),
            _ => self.hpa.constraint().map(|constraint| match constraint.rule {
                Rule::Target | Rule::Tolerance | Rule::Proportional => Rule::Target.of("average"),
                Rule::NoMetric => Rule::NoMetric.of("source"),
                _ => constraint,
            }),
        };
        decision
    }

    fn constraint(&self) -> Option<Constraint> {
        self.constraint
    }

    /// The greatest common divisor of the HPA's sync period and KEDA's polling interval, so that both can run on time.
    fn period(&self) -> SimDuration {
        let mut divisor = self.hpa.period().as_nanos();
        let mut remainder = self.settings.polling.as_nanos();
        while remainder > 0 {
            (divisor, remainder) = (remainder, divisor % remainder);
        }
        SimDuration::from_nanos(divisor)
    }
}
