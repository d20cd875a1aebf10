//! Writes a workload's deployment strategy as the scenario's `rollout` field, omitting values that equal the defaults.

use super::quantities::{amount, given, percent};
use super::span;
use crate::ron_output::{Entry, Ron, cite, element, field, fields, left_out, list, plain, setting, text};
use crate::system::{Analysis, BY_REPLICA_COUNT, Check, MATCH_TRAFFIC, Release, Step, Strategy, Threshold, Workload};
use crate::value_origin::{Origin, Origins};

/// The assumed time until an operator approves a release.
const APPROVAL: &str = "5min";
const APPROVAL_REASON: &str = "the time until an operator approves";
/// The assumed percentage of requests that an A/B test selects by their headers.
const MATCHING: &str = "10%";

/// The `rollout` field of a workload.
pub(super) fn rollout(workload: &Workload) -> Entry {
    let Workload { origins, release, .. } = workload;
    let time = |name, key, seconds: f64, default: f64| {
        field(name, span(seconds)).origins(origins.of(key)).implied(seconds == default)
    };
    let min_ready = time("min_ready", "min_ready_seconds", workload.min_ready_seconds, 0.0);
    let deadline = time("progress_deadline", "progress_deadline_seconds", workload.progress_deadline_seconds, 600.0);
    let (name, mut settings) = match &workload.strategy {
        Some(Strategy::RollingUpdate { max_surge, max_unavailable }) => {
            let mut settings = bounds([max_surge, max_unavailable], origins);
            settings.extend(given("revision_history_limit", &release.history_limit, 10, plain));
            ("Rolling", settings)
        }
        Some(Strategy::OnDelete) => ("Rolling", bounds(["0", "1"], origins)),
        None => ("Rolling", Vec::new()),
        Some(Strategy::Recreate) => ("Recreate", Vec::new()),
        Some(strategy @ Strategy::Canary { .. }) => ("Canary", canary(strategy, release, origins)),
        Some(strategy @ Strategy::BlueGreen { .. }) => ("BlueGreen", blue_green(strategy, release, origins)),
        Some(strategy @ Strategy::Progressive { .. }) => ("Progressive", flagger(strategy, release, origins)),
    };
    settings.extend((name != "Progressive").then_some(min_ready));
    settings.extend(workload.strategy.as_ref().map(|_| deadline));
    settings.extend(given("progress_deadline_abort", &release.aborts_at_deadline, false, plain));
    let rollout = field("rollout", fields(name, settings)).origins(origins.of("strategy"));
    if name == "Rolling" { rollout.optional() } else { rollout }
}

fn bounds([max_surge, max_unavailable]: [&str; 2], origins: &Origins) -> Vec<Entry> {
    let bound = |name, pods: &str| field(name, amount(pods)).origins(origins.of(name)).implied(pods == "25%");
    vec![bound("max_surge", max_surge), bound("max_unavailable", max_unavailable)]
}

fn canary(strategy: &Strategy, release: &Release, origins: &Origins) -> Vec<Entry> {
    let Strategy::Canary { steps, max_surge, max_unavailable, traffic_routing } = strategy else { return Vec::new() };
    let is_routed = traffic_routing != BY_REPLICA_COUNT;
    let step = |(index, canary_step): (usize, &Step)| {
        let key = format!("steps[{index}]");
        let origin = origins.of(&key).next().unwrap_or(&Origin::Default("Argo Rollouts"));
        step(canary_step, release.steps.get(&index), is_routed, origin)
    };
    let mut all = vec![field("steps", list(steps.iter().enumerate().map(step).collect()))];
    all.push(field("router", plain(is_routed)).origins(origins.of("router")).implied(is_routed));
    let routed = [
        given("dynamic_stable_scale", &release.scales_stable, false, plain),
        given("min_pods", &release.min_pods, 1, plain),
        given("scale_down_delay", &release.scale_down_delay_seconds, 30.0, span),
        given("abort_scale_down_delay", &release.abort_delay_seconds, 30.0, span),
    ];
    // Write only the settings that apply. With a traffic router, Argo Rollouts ignores `maxSurge` and `maxUnavailable`.
    // Without one, it ignores the routing settings.
    all.extend(routed.into_iter().flatten().map(|entry| entry.implied(!is_routed)));
    all.extend(bounds([max_surge, max_unavailable], origins).into_iter().map(|entry| entry.implied(is_routed)));
    all.extend(release.background.as_ref().map(|background| field("analysis", analysis("", background))));
    all
}

fn step(step: &Step, checks: Option<&Analysis>, is_routed: bool, origin: &Origin) -> Entry {
    let variant = |name, value| element(fields(name, vec![element(value)])).origin(origin);
    let scale = |size: Ron| match is_routed {
        true => variant("SetCanaryScale", size),
        false => left_out(origin, "Argo Rollouts requires trafficRouting for this step"),
    };
    match (step, checks) {
        (Step::SetWeight(percent), _) => variant("SetWeight", plain(percent)),
        (Step::PauseSeconds(Some(seconds)), _) => variant("Pause", span(*seconds)),
        (Step::PauseSeconds(None), _) => variant("Pause", text(APPROVAL)).guessed(APPROVAL_REASON),
        (Step::SetCanaryReplicas(pods), _) => scale(fields("Replicas", vec![element(plain(pods))])),
        (Step::SetCanaryWeight(percent), _) => scale(fields("Weight", vec![element(plain(percent))])),
        (Step::Other(name), _) if name == MATCH_TRAFFIC => scale(plain("MatchTraffic")),
        (Step::Other(_), Some(checks)) => element(analysis("Analysis", checks)).origin(origin),
        (Step::Other(_), None) => left_out(origin, "the release skips this step"),
    }
}

fn blue_green(strategy: &Strategy, release: &Release, origins: &Origins) -> Vec<Entry> {
    let &Strategy::BlueGreen { auto_promotion, auto_promotion_seconds, scale_down_delay_seconds: delay, .. } = strategy
    else {
        return Vec::new();
    };
    let promotion = match auto_promotion {
        true => field("auto_promotion", span(auto_promotion_seconds)).implied(auto_promotion_seconds == 0.0),
        false => field("auto_promotion", text(APPROVAL)).guessed(APPROVAL_REASON),
    };
    let mut all =
        Vec::from_iter(release.preview_replicas.as_ref().map(|pods| setting("preview_replicas", pods, plain)));
    if let Some(before) = &release.before {
        all.push(field("mirror", plain(true)).guessed("the preview gets test traffic that is like the real traffic"));
        all.push(field("before", analysis("", before)));
    }
    all.push(promotion.origins(origins.of("auto_promotion")));
    all.extend(release.after.as_ref().map(|after| field("after", analysis("", after))));
    all.push(field("scale_down_delay", span(delay)).origins(origins.of("scale_down_delay")).implied(delay == 30.0));
    all.extend(given("abort_scale_down_delay", &release.abort_delay_seconds, 30.0, span));
    all
}

fn analysis(name: &'static str, Analysis { checks, schedule }: &Analysis) -> Ron {
    let checks = checks
        .iter()
        .map(|criterion| check(criterion.value).origin(&criterion.origin).guessed("what the query seems to measure"));
    let mut all = vec![field("checks", list(checks.collect()))];
    all.extend(given("interval", &schedule.interval_seconds, 60.0, span));
    let count = setting("count", &schedule.count, |count| count.map_or_else(|| plain("None"), plain));
    all.push(count.implied(schedule.count.value == Some(1)));
    all.extend(given("failure_limit", &schedule.failure_limit, 0, plain));
    all.extend(given("inconclusive_limit", &schedule.inconclusive_limit, 0, plain));
    all.extend(given("consecutive_success_limit", &schedule.success_limit, 0, plain));
    // Set the minimum to one request, because Argo Rollouts evaluates a query however few requests it covers.
    all.push(field("min_requests", plain(1)).origin(&Origin::Default("Argo Rollouts")));
    fields(name, all)
}

fn check(check: Check) -> Entry {
    element(match check {
        Check::ErrorRate(max) => fields("ErrorRate", vec![field("max", percent(max))]),
        Check::Latency { quantile, seconds } => {
            let percentile = field("percentile", percent(quantile)).implied(quantile == 0.99);
            fields("Latency", vec![percentile, field("max", span(seconds))])
        }
    })
}

fn flagger(strategy: &Strategy, release: &Release, origins: &Origins) -> Vec<Entry> {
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
    let cited = |name, value: Ron, is_missing: bool| field(name, value).origins(origins.of(name)).implied(is_missing);
    let weights = list(step_weights.iter().map(|weight| element(plain(weight))).collect());
    let mut all = vec![
        cited("interval", span(*interval_seconds), false),
        cited("threshold", plain(threshold), false),
        cited("step_weight", step_weight.map_or_else(|| plain("None"), plain), step_weight.is_none()),
        cited("step_weights", weights, step_weights.is_empty()),
        cited("max_weight", max_weight.map_or_else(|| plain("None"), plain), max_weight.is_none()),
        cited("iterations", plain(iterations), *iterations == 0),
    ];
    all.extend(given("step_weight_promotion", &release.promotion_step, 0, plain));
    let is_matched = release.is_matched && *iterations > 0;
    all.extend(is_matched.then(|| field("matching", text(MATCHING)).guessed("the requests that match the headers")));
    all.push(match *iterations > 0 && !is_matched && !mirror {
        true => cited("mirror", plain(true), false).guessed("the load test is like the real traffic"),
        false => cited("mirror", plain(mirror), !mirror),
    });
    let mut checks = Vec::new();
    for (index, metric) in metrics.iter().enumerate() {
        let key = format!("metrics[{index}]");
        checks.extend(built_in(metric).map(|criterion| check(criterion).origins(origins.of(&key))));
    }
    if checks.is_empty() {
        checks.push(check(Check::ErrorRate(1.0)).guessed("none of the metrics is modelled, so every version passes"));
    }
    all.push(field("checks", list(checks)));
    all.extend(release.history_limit.as_ref().map(|limit| cite(&limit.origin)));
    all
}

/// Converts a threshold on one of Flagger's built-in metrics to an error rate or latency check.
fn built_in(metric: &Threshold) -> Option<Check> {
    match (metric.name.as_str(), metric.min, metric.max) {
        ("request-success-rate", Some(min), _) => Some(Check::ErrorRate(1.0 - min / 100.0)),
        ("request-duration", _, Some(max)) if max > 0.0 => Some(Check::Latency { quantile: 0.99, seconds: max / 1e3 }),
        _ => None,
    }
}
