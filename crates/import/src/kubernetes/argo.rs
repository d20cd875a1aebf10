//! Reads the canary and blue-green strategies of an Argo Rollout.
//!
//! Source: Argo Rollouts 1.10. Experiments, header routes, mirror routes and plug-ins are reported as not modelled.

use super::argo_analysis::analysis;
use super::field_values::{OrDefault, count, from, only, unmodelled};
use super::update_strategy::bounds;
use crate::Reading;
use crate::system::{BY_REPLICA_COUNT, MATCH_TRAFFIC, Step, Strategy, Workload};
use crate::value_origin::Sourced;
use crate::yaml::{Node, ParseError};

pub(super) const ARGO: &str = "Argo Rollouts";

/// Reads the strategy in the `spec` of a Rollout.
pub(super) fn read(spec: &Node, workload: &mut Workload, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let blue_green = spec.at("strategy.blueGreen");
    let canary = spec.at("strategy.canary");
    let node = if blue_green.is_null() { canary } else { blue_green };
    workload.origins.keep("strategy", Sourced::new((), node.origin_or(ARGO)));
    workload.release.aborts_at_deadline = spec.key("progressDeadlineAbort").flag_setting()?;
    workload.release.abort_delay_seconds = node.key("abortScaleDownDelaySeconds").seconds_setting()?;
    unmodelled(node.key("antiAffinity"), "the pods of two versions are not kept apart");
    let strategy = match blue_green.is_null() {
        true => self::canary(canary, workload, reading)?,
        false => self::blue_green(blue_green, workload, reading)?,
    };
    workload.strategy = Some(strategy);
    Ok(())
}

fn blue_green(node: &Node, workload: &mut Workload, reading: &mut Reading<'_>) -> Result<Strategy, ParseError> {
    workload.release.preview_replicas = count(node.key("previewReplicaCount"), from(1.0))?;
    workload.release.before = analysis(node.key("prePromotionAnalysis"), true, workload, reading)?;
    workload.release.after = analysis(node.key("postPromotionAnalysis"), true, workload, reading)?;
    only(node.key("maxUnavailable"), "0", "the new version must be fully available before the switch");
    let origins = &mut workload.origins;
    let is_automatic = node.key("autoPromotionEnabled").flag_setting()?.or_default_of(ARGO, true);
    let promotion = node.key("autoPromotionSeconds").seconds_setting()?.or_default_of(ARGO, 0.0);
    let delay = node.key("scaleDownDelaySeconds").seconds_setting()?.or_default_of(ARGO, 30.0);
    if !is_automatic.value {
        reading.system.note(&workload.name, "blue-green promotion waits for manual approval");
    }
    Ok(Strategy::BlueGreen {
        active_service: node.key("activeService").text_or(""),
        preview_service: node.key("previewService").text().map(str::to_owned),
        auto_promotion: origins.keep("auto_promotion", is_automatic),
        auto_promotion_seconds: origins.keep("auto_promotion", promotion),
        scale_down_delay_seconds: origins.keep("scale_down_delay", delay),
    })
}

fn canary(node: &Node, workload: &mut Workload, reading: &mut Reading<'_>) -> Result<Strategy, ParseError> {
    let routing = node.key("trafficRouting");
    let is_router = |name: &&String| !matches!(name.as_str(), "managedRoutes" | "maxTrafficWeight");
    let router = routing.entries()?.iter().map(|(name, _)| name).find(is_router);
    if let Some(router) = router {
        // Accept any traffic router's settings without reading them: the scenario splits the traffic itself.
        routing.key(router).accept();
        workload.origins.keep("router", routing.sourced(()));
    }
    only(routing.key("maxTrafficWeight"), "100", "weights are read as percentages");
    let mut steps = Vec::new();
    for item in node.key("steps").items()? {
        let index = steps.len();
        let Some(step) = step(item, index, workload, reading)? else { continue };
        if step == Step::PauseSeconds(None) {
            reading.system.note(&workload.name, format!("canary step {} waits for manual approval", index + 1));
        }
        workload.origins.keep(&format!("steps[{index}]"), item.sourced(()));
        steps.push(step);
    }
    only(node.at("analysis.startingStep"), "0", "the analysis runs from the first step");
    workload.release.background = analysis(node.key("analysis"), false, workload, reading)?;
    workload.release.scale_down_delay_seconds = node.key("scaleDownDelaySeconds").seconds_setting()?;
    workload.release.scales_stable = node.key("dynamicStableScale").flag_setting()?;
    workload.release.min_pods = node.key("minPodsPerReplicaSet").count_setting()?;
    let [max_surge, max_unavailable] = bounds(node, ["25%", "25%"], ARGO, &mut workload.origins)?;
    let traffic_routing = router.map_or(BY_REPLICA_COUNT, String::as_str).to_owned();
    Ok(Strategy::Canary { steps, max_surge, max_unavailable, traffic_routing })
}

fn step(
    item: &Node,
    index: usize,
    workload: &mut Workload,
    reading: &mut Reading<'_>,
) -> Result<Option<Step>, ParseError> {
    let Some((name, value)) = item.entries()?.first() else { return Ok(None) };
    let percent = |node: &Node| {
        let weight = node.count()?;
        if weight.is_some_and(|weight| weight > 100) {
            node.omit("a weight is at most 100");
        }
        Ok(weight.map(|weight| weight.min(100)))
    };
    Ok(Some(match name.as_str() {
        "setWeight" => Step::SetWeight(percent(value)?.unwrap_or(0)),
        "pause" => Step::PauseSeconds(value.key("duration").read("a duration, such as 1m", crate::units::seconds)?),
        "setCanaryScale" => {
            value.key("matchTrafficWeight").accept();
            match (value.key("replicas").count()?, percent(value.key("weight"))?) {
                (Some(replicas), _) => Step::SetCanaryReplicas(replicas),
                (_, Some(weight)) => Step::SetCanaryWeight(weight),
                _ => Step::Other(MATCH_TRAFFIC.to_owned()),
            }
        }
        "analysis" => {
            let analysis = analysis(value, true, workload, reading)?;
            workload.release.steps.extend(analysis.map(|analysis| (index, analysis)));
            Step::Other(name.clone())
        }
        _ => {
            item.omit("the release skips this step");
            Step::Other(name.clone())
        }
    }))
}
