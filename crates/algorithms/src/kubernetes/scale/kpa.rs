//! The Knative Pod Autoscaler (KPA): scales on the mean number of concurrent requests, and to zero when there are none.
//!
//! Every 2s, the KPA computes a replica count as ceil(mean concurrency / (`target` × `utilization`)). It does so twice:
//! over a stable window and over a shorter panic window. Panic mode starts if the count from the panic window reaches
//! `panic_threshold` times the number of ready pods. The larger of the two counts then applies, and no pods are removed
//! until the load has stayed below the threshold for a whole stable window. At zero replicas, a request triggers a
//! scale-up within 1s, whereas Knative's activator triggers an evaluation at once.
//!
//! Sources: Knative Serving 1.23, `pkg/autoscaler/scaling/autoscaler.go`, `pkg/reconciler/autoscaling/kpa/scaler.go`
//! and `config/core/configmaps/autoscaler.yaml`.
//!
//! The model assumes that the activator is always in the request path, so the last pod does not wait for
//! `scale-to-zero-grace-period`. Not modelled: the `rps` metric, `activation-scale` and exponential averaging.

use std::collections::VecDeque;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::constraint::{Constraint, Rule};
use super::{Bounds, Decision, Limits, Need, Reading, Reason, Scale, ScaleContext, Settings, Signal};
use crate::support::validation::refuse;

/// Concurrency is recorded as one mean value per interval of this length.
const BUCKET: SimDuration = SimDuration::from_secs(1);
/// The time between evaluations.
const TICK: SimDuration = SimDuration::from_secs(2);
/// Knative's upper limit for the stable window and the scale-down delay.
const WINDOW_MAX: SimDuration = SimDuration::from_secs(3_600);

/// A concurrency autoscaler, modelled on the Knative Pod Autoscaler (KPA) of Knative Serving 1.23. To hold requests at
/// zero replicas as Knative's activator does, also give the service a `proxy`.
///
/// Limitations: Knative's `rps` metric, `activation-scale` and `scale-to-zero-grace-period` are not modelled. With
/// `groups`, each group sees the concurrency of the whole service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Kpa {
    /// The minimum replica count. Default: 0, which scales to zero while there are no requests. Upstream: Knative
    /// `min-scale`.
    pub min: u32,
    /// The maximum replica count. Default: 1000; Knative has no limit. Upstream: Knative `max-scale`.
    pub max: u32,
    /// The number of concurrent requests per replica, whether queued or executing, that counts as 100% utilisation.
    /// Default: 100. Upstream: Knative `target`, or `containerConcurrency` if that is lower.
    pub target: f64,
    /// The percentage of `target` to aim for. Default: 70%. Upstream: Knative `target-utilization-percentage`.
    pub utilization: Ratio,
    /// The time over which concurrency is averaged, in whole seconds from 6s to 1h. Default: 1min. Upstream: Knative
    /// `stable-window`.
    pub stable_window: SimDuration,
    /// The length of the panic window, as a percentage of `stable_window`. Default: 10%. Upstream: Knative
    /// `panic-window-percentage`.
    pub panic_window: Ratio,
    /// Panic mode starts when the load in the panic window needs at least this many times the number of ready replicas.
    /// Default: 2.0. Upstream: Knative `panic-threshold-percentage`, divided by 100.
    pub panic_threshold: f64,
    /// The scale-up limit: the desired count is at most the number of ready replicas times this factor. Default: 1000.
    /// Upstream: Knative `max-scale-up-rate`.
    pub max_scale_up_rate: f64,
    /// The scale-down limit: the desired count is at least the number of ready replicas divided by this factor.
    /// Default: 2. Upstream: Knative `max-scale-down-rate`.
    pub max_scale_down_rate: f64,
    /// How long a lower replica count must be recommended before it applies, up to 1h. Default: 0s. Upstream: Knative
    /// `scale-down-delay`.
    pub scale_down_delay: SimDuration,
    /// How long the last replica stays after the decision to scale to zero. Default: 0s. Upstream: Knative
    /// `scale-to-zero-pod-retention-period`.
    pub retention: SimDuration,
}

impl Default for Kpa {
    fn default() -> Kpa {
        Kpa {
            min: 0,
            max: 1_000,
            target: 100.0,
            utilization: Ratio::new(0.7),
            stable_window: SimDuration::from_secs(60),
            panic_window: Ratio::new(0.1),
            panic_threshold: 2.0,
            max_scale_up_rate: 1_000.0,
            max_scale_down_rate: 2.0,
            scale_down_delay: SimDuration::ZERO,
            retention: SimDuration::ZERO,
        }
    }
}

impl Kpa {
    fn bounds(&self) -> Bounds {
        Bounds { min: self.min, max: self.max }
    }
}

impl Settings for Kpa {
    fn validate(&self) -> Result<(), SettingsError> {
        self.bounds().validate()?;
        refuse!(!(self.target.is_finite() && self.target >= 0.01), "target", "must be finite and at least 0.01");
        for (field, share) in [("utilization", self.utilization), ("panic_window", self.panic_window)] {
            refuse!(!(0.01..=1.0).contains(&share.fraction()), field, "must be from 1% to 100%");
        }
        refuse!(
            !(BUCKET * 6..=WINDOW_MAX).contains(&self.stable_window)
                || !self.stable_window.as_nanos().is_multiple_of(BUCKET.as_nanos()),
            "stable_window",
            "must be a whole number of seconds from 6s to 1h, found {}",
            self.stable_window
        );
        for (field, ratio) in [
            ("panic_threshold", self.panic_threshold),
            ("max_scale_up_rate", self.max_scale_up_rate),
            ("max_scale_down_rate", self.max_scale_down_rate),
        ] {
            refuse!(!(ratio.is_finite() && ratio > 1.0), field, "must be finite and greater than 1, found {ratio}");
        }
        refuse!(self.scale_down_delay > WINDOW_MAX, "scale_down_delay", "must be at most 1h");
        refuse!(self.min > 0 && self.retention > SimDuration::ZERO, "retention", "has no effect unless `min` is 0");
        Ok(())
    }

    fn limits(&self) -> Option<Limits> {
        Some(Limits { min: self.min, max: self.max, period: ("stable_window", BUCKET) })
    }

    fn needs(&self) -> Vec<(String, Need<'_>)> {
        vec![(String::new(), Need::Signal(Signal::Waiting(String::new())))]
    }

    fn build(&self, _: &ScaleContext) -> Box<dyn Scale> {
        Box::new(PodAutoscaler {
            settings: self.clone(),
            buckets: VecDeque::new(),
            next_tick: Time::ZERO,
            active_since: None,
            idle_since: None,
            panic: None,
            recommendations: VecDeque::new(),
            constraint: None,
        })
    }
}

#[derive(Clone)]
struct PodAutoscaler {
    settings: Kpa,
    /// The mean concurrency of each second in the stable window, in thousandths, newest first.
    buckets: VecDeque<i64>,
    next_tick: Time,
    /// When the service last scaled up from zero replicas, or when the autoscaler started.
    active_since: Option<Time>,
    /// When the recommendation last dropped to zero.
    idle_since: Option<Time>,
    /// In panic mode: when the threshold was last exceeded, and the highest count so far.
    panic: Option<(Time, u32)>,
    /// The recommended replica counts within the scale-down delay, in descending order. An entry is dropped once a
    /// later recommendation is at least as high.
    recommendations: VecDeque<(Time, u32)>,
    constraint: Option<Constraint>,
}

impl PodAutoscaler {
    /// Returns the replica count needed for the mean concurrency of the last `buckets` seconds, or of all recorded
    /// seconds if there are fewer.
    fn needed(&self, buckets: usize) -> f64 {
        let count = buckets.min(self.buckets.len());
        let mean = self.buckets.iter().take(count).sum::<i64>() as f64 / 1e3 / count as f64;
        libm::ceil(mean / (self.settings.target * self.settings.utilization.fraction()))
    }

    /// Returns the recommended replica count, within the limits on the rate of scaling. It is based on the stable
    /// window and, in panic mode, also on the panic window.
    fn recommend(&mut self, now: Time, ready: u32) -> u32 {
        let settings = &self.settings;
        let ready = f64::from(ready.max(1));
        let least = libm::floor(ready / settings.max_scale_down_rate);
        let most = libm::ceil(ready * settings.max_scale_up_rate);
        let limited = |count: f64| count.max(least).min(most) as u32;
        let panic_buckets = libm::round(settings.stable_window.as_secs_f64() * settings.panic_window.fraction());
        let stable = self.needed(self.buckets.len());
        let burst = self.needed((panic_buckets as usize).max(1));
        if burst / ready >= settings.panic_threshold {
            self.panic = Some((now, self.panic.map_or(0, |(_, highest)| highest)));
        }
        self.panic = self.panic.filter(|(exceeded, _)| now.since(*exceeded) <= settings.stable_window);

        let wanted = if self.panic.is_some() { stable.max(burst) } else { stable };
        self.constraint = Some(if wanted > most {
            Rule::StepLimit.of("max_scale_up_rate")
        } else if burst > wanted.max(ready) {
            Rule::Averaging.of("stable_window")
        } else {
            Rule::Target.of("target")
        });

        let Some((_, highest)) = &mut self.panic else { return limited(stable) };
        *highest = limited(stable.max(burst)).max(*highest);
        *highest
    }

    /// The highest recommendation within the scale-down delay.
    fn delayed(&mut self, now: Time, replicas: u32) -> u32 {
        let delay = self.settings.scale_down_delay;
        self.recommendations.retain(|(at, count)| *count > replicas && now.since(*at) < delay);
        self.recommendations.push_back((now, replicas));
        self.recommendations[0].1
    }

    /// Whether to keep the last replica even though the recommended replica count is zero.
    fn keeps_last(&mut self, now: Time, active_since: Time) -> bool {
        now.since(active_since) < self.settings.stable_window
            || now.since(*self.idle_since.get_or_insert(now)) < self.settings.retention
    }
}

impl Scale for PodAutoscaler {
    fn decide(&mut self, now: Time, reading: &Reading<'_>) -> Decision {
        let Some(&Some(concurrency)) = reading.signals.first() else {
            self.constraint = Some(Rule::NoMetric.of("target"));
            return Decision::new(reading.desired, Reason::FailedGetExternalMetric);
        };
        if reading.desired == 0 && concurrency == 0 && self.settings.min == 0 {
            // Clear the history while idle at zero replicas. Knative gets no metrics then, so the idle time must not
            // lower the mean concurrency of the next burst.
            self.buckets.clear();
            (self.active_since, self.panic) = (None, None);
            return Decision::new(0, Reason::Deactivated);
        }
        self.buckets.push_front(concurrency);
        self.buckets.truncate((self.settings.stable_window.as_nanos() / BUCKET.as_nanos()) as usize);
        if now < self.next_tick && reading.desired > 0 {
            return Decision::new(reading.desired, Reason::PresentLoad);
        }
        self.next_tick = now + TICK;
        let ready = reading.pods.iter().filter(|pod| pod.is_ready() && !pod.deleting).count() as u32;
        if self.active_since.is_none() && ready > 1 {
            // An autoscaler without history starts in panic mode, so that it does not remove running pods.
            self.panic = Some((now, ready));
        }
        let active_since = *self.active_since.get_or_insert(now);
        let recommended = self.recommend(now, ready);
        let mut wanted = self.delayed(now, recommended);
        if wanted > 0 {
            self.idle_since = None;
        } else if self.keeps_last(now, active_since) {
            wanted = 1;
        }
        let replicas = self.settings.bounds().hold(wanted);
        if replicas < wanted {
            self.constraint = Some(Rule::Maximum.of("max"));
        } else if replicas < reading.desired {
            self.constraint = Some(Rule::ScaleIn.of("scale_down_delay"));
        }

        let reason = match replicas {
            0 => Reason::Deactivated,
            _ if replicas < wanted => Reason::TooManyReplicas,
            _ if replicas > wanted => Reason::TooFewReplicas,
            _ if reading.desired == 0 => Reason::Activated,
            _ => Reason::PresentLoad,
        };
        Decision::new(replicas, reason)
    }

    fn constraint(&self) -> Option<Constraint> {
        self.constraint
    }

    fn period(&self) -> SimDuration {
        BUCKET
    }

    fn averages_backlog(&self) -> bool {
        true
    }
}
