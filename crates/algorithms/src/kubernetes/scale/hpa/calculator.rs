//! Computes the replica count that one metric proposes. Source: replica_calculator.go.
//!
//! The basic formula is `ceil(replicas * usage / target)`. Missing samples are filled in conservatively: those pods
//! count as idle when scaling up, and as fully used when scaling down. This adjustment never reverses the direction.

use sim_core::Time;

use super::groups::{Groups, Startup};
use super::measure::{Failure, Measure, PodMetric, Resource, Shared};
use super::usage::{self, Usage};
use crate::kubernetes::scale::input::{PodReading, PodSample, Reading};

/// The deviations from the target that are ignored, as fractions of the target. Both limits are inclusive.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Tolerances {
    /// The tolerance below the target.
    pub down: f64,
    /// The tolerance above the target.
    pub up: f64,
}

impl Tolerances {
    fn permit(self, ratio: f64) -> bool {
        1.0 - self.down <= ratio && ratio <= 1.0 + self.up
    }
}

/// Turns metrics into numbers of replicas.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Calculator {
    /// The rules for ignoring the samples of starting pods.
    pub startup: Startup,
    /// The deviations from the target that do not trigger scaling.
    pub tolerances: Tolerances,
}

/// The replica count that one metric proposes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Proposal {
    /// The replica count, at most 2^31 - 1.
    pub replicas: u32,
    /// The usage as a percentage of the resource requests, for utilisation metrics.
    pub utilization: Option<i32>,
    /// The metric's current value: the total for a [`Measure::Value`], otherwise the mean per pod.
    pub usage: i64,
}

/// One pod's metric value and resource request.
type Sample = (i64, Option<i64>);

impl Calculator {
    /// Computes the replica count that one metric calls for. `strays` are metric samples of pods that no longer exist.
    pub fn propose(
        &self,
        now: Time,
        measure: &Measure,
        reading: &Reading<'_>,
        strays: &[PodSample],
    ) -> Result<Proposal, Failure> {
        let no_metrics = Failure::NoMetrics(measure.failure());
        let signal = |shared: Shared| reading.signals.get(shared.signal).copied().flatten().ok_or(no_metrics);
        match *measure {
            Measure::Value(shared, target) => self.towards_value(signal(shared)?, target, reading),
            Measure::PerReplica(shared, target) => Ok(self.per_replica(signal(shared)?, target, reading)),
            Measure::Utilization(resource, target) => {
                let pods =
                    Pods { metric: PodMetric::Usage(resource), percent_of: Some(resource), target: target.into() };
                self.over_pods(now, pods, reading, strays)
            }
            Measure::PerPod(metric, target) => {
                self.over_pods(now, Pods { metric, percent_of: None, target }, reading, strays)
            }
        }
    }

    fn over_pods(
        &self,
        now: Time,
        pods: Pods,
        reading: &Reading<'_>,
        strays: &[PodSample],
    ) -> Result<Proposal, Failure> {
        if strays.is_empty() && reading.pods.iter().all(|pod| pod.sample.is_none()) {
            return Err(Failure::NoMetrics(pods.failure()));
        }
        if reading.pods.is_empty() {
            return Err(Failure::NoPods);
        }
        let groups = self.startup.group(now, reading.pods, pods.metric.checks_readiness());
        if groups.ready.is_empty() && strays.is_empty() {
            return Err(Failure::Unready);
        }
        let requests = pods.requests(reading.pods)?;
        let mut samples = pods.samples(&groups, reading.pods, strays, &requests);
        let seen = pods.usage(&samples)?;
        let proposal = |replicas| Proposal { replicas, utilization: seen.utilization, usage: seen.average };
        let rising_unready = !groups.unready.is_empty() && seen.ratio > 1.0;
        if groups.missing.is_empty() && !rising_unready {
            if self.tolerances.permit(seen.ratio) {
                return Ok(proposal(reading.desired));
            }
            return Ok(proposal(round_up(seen.ratio * groups.ready.len() as f64)));
        }
        pods.fill_in(&mut samples, &groups, seen.ratio, &requests);
        let filled = pods.usage(&samples)?;
        Ok(proposal(self.conservative_count(reading.desired, seen.ratio, filled.ratio, samples.len())))
    }

    /// Returns the replica count when some samples are missing. `seen` is the ratio of usage to target from the real
    /// samples, and `filled` is that ratio with assumed values added. Keeps `current` if `filled` is within tolerance,
    /// or would scale in the opposite direction to `seen`.
    fn conservative_count(&self, current: u32, seen: f64, filled: f64, count: usize) -> u32 {
        let reversed = (seen < 1.0 && filled > 1.0) || (seen > 1.0 && filled < 1.0);
        if self.tolerances.permit(filled) || reversed {
            return current;
        }
        let replicas = round_up(filled * count as f64);
        let backwards = (filled < 1.0 && replicas > current) || (filled > 1.0 && replicas < current);
        if backwards { current } else { replicas }
    }

    /// Proposes the number of ready pods multiplied by `value / target`. When scaling from zero, proposes `value /
    /// target` itself.
    fn towards_value(&self, value: i64, target: i64, reading: &Reading<'_>) -> Result<Proposal, Failure> {
        let ratio = value as f64 / target as f64;
        let proposal = |replicas| Proposal { replicas, utilization: None, usage: value };
        if reading.desired == 0 {
            return Ok(proposal(round_up(ratio)));
        }
        if self.tolerances.permit(ratio) {
            return Ok(proposal(reading.desired));
        }
        if reading.pods.is_empty() {
            return Err(Failure::NoPods);
        }
        let ready = reading.pods.iter().filter(|pod| pod.is_ready()).count();
        Ok(proposal(round_up(ratio * ready as f64)))
    }

    /// Proposes the replica count at which `value`, divided evenly over the replicas, meets the per-replica `target`.
    fn per_replica(&self, value: i64, target: i64, reading: &Reading<'_>) -> Proposal {
        let replicas = reading.current;
        let ratio = value as f64 / (target as f64 * f64::from(replicas));
        let replicas = if self.tolerances.permit(ratio) { replicas } else { round_up(value as f64 / target as f64) };
        Proposal { replicas, utilization: None, usage: share(value, reading.current) }
    }
}

/// A metric that is measured in each pod.
#[derive(Clone, Copy)]
struct Pods {
    metric: PodMetric,
    /// For a utilisation metric, the resource being measured. `target` is then a percentage of the pods' requests for
    /// it.
    percent_of: Option<Resource>,
    target: i64,
}

impl Pods {
    fn failure(self) -> crate::kubernetes::scale::Reason {
        Measure::PerPod(self.metric, self.target).failure()
    }

    /// Returns each pod's resource request. For a utilisation metric, this fails if any pod has no request, even a pod
    /// whose sample is ignored.
    fn requests(self, pods: &[PodReading]) -> Result<Vec<Option<i64>>, Failure> {
        let Some(resource) = self.percent_of else { return Ok(vec![None; pods.len()]) };
        pods.iter().map(|pod| resource.requested(pod).map(Some).ok_or(Failure::NoRequest(resource))).collect()
    }

    /// Returns the metric samples of ready pods, followed by the samples of pods that no longer exist (`strays`).
    fn samples(
        self,
        groups: &Groups,
        pods: &[PodReading],
        strays: &[PodSample],
        requests: &[Option<i64>],
    ) -> Vec<Sample> {
        let ready = groups.ready.iter().filter_map(|&index| Some((pods[index].sample.as_ref()?, requests[index])));
        let strays = strays.iter().map(|sample| (sample, None));
        ready.chain(strays).map(|(sample, request)| (self.metric.value_in(sample), request)).collect()
    }

    fn usage(self, samples: &[Sample]) -> Result<Usage, Failure> {
        match self.percent_of {
            Some(_) => usage::utilization(samples, self.target as i32),
            None => Ok(usage::average(samples, self.target)),
        }
    }

    /// Adds assumed samples for unready pods and for pods without a sample.
    fn fill_in(self, samples: &mut Vec<Sample>, groups: &Groups, ratio: f64, requests: &[Option<i64>]) {
        let full = |request: Option<i64>| match request {
            // Assume that a pod without a sample uses 100% of its request, or the target percentage if that is higher.
            Some(request) => (i128::from(request) * i128::from(self.target.max(100)) / 100) as i64,
            None => self.target,
        };
        let missing = groups.missing.iter().map(|&index| requests[index]);
        if ratio < 1.0 {
            samples.extend(missing.map(|request| (full(request), request)));
        } else if ratio > 1.0 {
            samples.extend(missing.map(|request| (0, request)));
            samples.extend(groups.unready.iter().map(|&index| (0, requests[index])));
        }
    }
}

/// Rounds a replica count up, and clamps it to between 0 and 2^31 - 1.
fn round_up(replicas: f64) -> u32 {
    replicas.ceil().clamp(0.0, f64::from(i32::MAX)) as u32
}

/// Divides a metric's value by the number of replicas, rounding up.
fn share(value: i64, replicas: u32) -> i64 {
    if value as f64 >= i64::MAX as f64 {
        return i64::MAX;
    }
    if replicas == 0 { 0 } else { (value as f64 / f64::from(replicas)).ceil() as i64 }
}
