//! Writes a workload's deployment strategy as a `rollout`. Values equal to the scenario's defaults are omitted.

use crate::kubernetes::{BY_REPLICA_COUNT, is_stuck};
use crate::ron::{Entry, Ron, element, field, fields, list, plain, text};
use crate::system::{Step, Strategy, System, Threshold, Workload};

use super::{amount, span};

/// How long a person takes to go on, until somebody says so.
const PERSON: &str = "5min";

impl System {
    pub(super) fn rollout(&self, workload: &Workload) -> Option<Entry> {
        let min_ready =
            (workload.min_ready_seconds > 0.0).then(|| field("min_ready", span(workload.min_ready_seconds)));
        let deadline = workload.progress_deadline_seconds;
        let deadline = (deadline != 600.0).then(|| field("progress_deadline", span(deadline)));
        let common: Vec<Entry> = min_ready.into_iter().chain(deadline.clone()).collect();
        let (name, mut settings) = match workload.strategy.as_ref()? {
            Strategy::RollingUpdate { max_surge, max_unavailable } => ("Rolling", pods(max_surge, max_unavailable)),
            Strategy::Recreate => return Some(field("rollout", fields("Recreate", common))),
            Strategy::OnDelete => return None,
            Strategy::Canary { steps, max_surge, max_unavailable, traffic_routing } => {
                let is_routed = traffic_routing != BY_REPLICA_COUNT;
                let steps = field("steps", list(steps.iter().filter_map(step).collect()));
                let mut settings = vec![steps];
                // A router divides the traffic whatever the numbers of pods are.
                if !is_routed {
                    settings.push(field("router", plain(false)));
                    settings.extend(pods(max_surge, max_unavailable));
                }
                ("Canary", settings)
            }
            Strategy::BlueGreen { auto_promotion, auto_promotion_seconds, scale_down_delay_seconds, .. } => {
                let promotion = match (auto_promotion, *auto_promotion_seconds) {
                    (false, _) => Some(field("auto_promotion", text(PERSON)).guess(true)),
                    (true, 0.0) => None,
                    (true, seconds) => Some(field("auto_promotion", span(seconds))),
                };
                let delay = *scale_down_delay_seconds;
                let delay = (delay != 30.0).then(|| field("scale_down_delay", span(delay)));
                ("BlueGreen", promotion.into_iter().chain(delay).collect())
            }
            progressive @ Strategy::Progressive { .. } => {
                let settings = flagger(progressive).into_iter().chain(deadline).collect();
                return Some(field("rollout", fields("Progressive", settings)));
            }
        };
        settings.extend(common);
        (!settings.is_empty()).then(|| field("rollout", fields(name, settings)))
    }
}

fn pods(max_surge: &str, max_unavailable: &str) -> Vec<Entry> {
    if is_stuck(max_surge, max_unavailable) {
        return Vec::new();
    }
    let one = |name, pods: &str| (pods != "25%").then(|| field(name, amount(pods)));
    one("max_surge", max_surge).into_iter().chain(one("max_unavailable", max_unavailable)).collect()
}

fn step(step: &Step) -> Option<Entry> {
    let variant = |name, value| element(fields(name, vec![element(value)]));
    let scale = |name, pods: &u32| variant("SetCanaryScale", fields(name, vec![element(plain(pods))]));
    Some(match step {
        Step::SetWeight(percent) => variant("SetWeight", plain(percent)),
        Step::PauseSeconds(Some(seconds)) => variant("Pause", span(*seconds)),
        Step::PauseSeconds(None) => variant("Pause", text(PERSON)).guess(true),
        Step::SetCanaryReplicas(pods) => scale("Replicas", pods),
        Step::SetCanaryWeight(percent) => scale("Weight", percent),
        Step::Other(_) => return None,
    })
}

fn flagger(strategy: &Strategy) -> Vec<Entry> {
    let Strategy::Progressive {
        interval_seconds,
        threshold,
        step_weight,
        step_weights,
        max_weight,
        iterations,
        mirror,
        metrics,
    } = strategy
    else {
        return Vec::new();
    };
    let mut all = vec![field("interval", span(*interval_seconds)), field("threshold", plain(threshold))];
    all.extend(step_weight.map(|weight| field("step_weight", plain(weight))));
    if !step_weights.is_empty() {
        all.push(field("step_weights", list(step_weights.iter().map(|weight| element(plain(weight))).collect())));
    }
    all.extend(max_weight.map(|weight| field("max_weight", plain(weight))));
    if *iterations > 0 {
        all.push(field("iterations", plain(iterations)));
    }
    if *mirror {
        all.push(field("mirror", plain(true)));
    }
    let checks: Vec<Entry> = metrics.iter().filter_map(check).collect();
    if !checks.is_empty() {
        all.push(field("checks", list(checks)));
    }
    all
}

/// Flagger's own two metrics; others are queries, which nobody here can answer.
fn check(metric: &Threshold) -> Option<Entry> {
    let variant = |name, max: Ron| element(fields(name, vec![field("max", max)]));
    match (metric.name.as_str(), metric.min, metric.max) {
        ("request-success-rate", Some(min), _) => {
            // 99.9 of 100 leaves 0.1, not 0.0999...
            let failed = ((100.0 - min) * 1e6).round() / 1e6;
            Some(variant("ErrorRate", text(format!("{failed}%"))))
        }
        ("request-duration", _, Some(max)) => Some(variant("Latency", span(max / 1e3))),
        _ => None,
    }
}
