//! Reads how the built-in controllers replace their pods.
//!
//! Sources: Kubernetes 1.34 (`apps/v1`) and OpenShift's `DeploymentConfig`.

use super::field_values::{KUBERNETES, OrDefault, amount, choice, from, seconds};
use crate::Reading;
use crate::system::{Strategy, Workload, is_zero};
use crate::value_origin::Origins;
use crate::yaml::{Node, ParseError};

/// Reads the strategy and the release timing in the `spec` of a workload.
pub(super) fn read(spec: &Node, workload: &mut Workload, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let origins = &mut workload.origins;
    let min_ready = spec.key("minReadySeconds").seconds_setting()?.or_default_of(KUBERNETES, 0.0);
    workload.min_ready_seconds = origins.keep("min_ready_seconds", min_ready);
    let deadline = match workload.kind.as_str() {
        "DeploymentConfig" => ["strategy.rollingParams.timeoutSeconds", "strategy.recreateParams.timeoutSeconds"]
            .map(|path| spec.at(path))
            .into_iter()
            .find(|node| !node.is_null()),
        _ => None,
    };
    // The progress deadline must be longer than `minReadySeconds`, and cannot exceed the importer's maximum duration.
    // So cap `minReadySeconds` at 600 s below that maximum.
    workload.min_ready_seconds = workload.min_ready_seconds.min(crate::units::SECONDS_MAX - 600.0);
    let earliest = workload.min_ready_seconds + 1.0;
    let deadline = seconds(deadline.unwrap_or(spec.key("progressDeadlineSeconds")), from(earliest))?;
    let deadline = deadline.or_default_of(KUBERNETES, if earliest > 600.0 { earliest + 599.0 } else { 600.0 });
    workload.progress_deadline_seconds = origins.keep("progress_deadline_seconds", deadline);
    let strategy = spec.key("strategy");
    let update = spec.key("updateStrategy");
    let rolling = update.key("rollingUpdate");
    workload.strategy = Some(match workload.kind.as_str() {
        "Rollout" => return super::argo::read(spec, workload, reading),
        "Deployment" => match kind(strategy, &["RollingUpdate", "Recreate"], origins)? {
            "Recreate" => Strategy::Recreate,
            _ => rolling_update(strategy.key("rollingUpdate"), ["25%", "25%"], origins)?,
        },
        "DeploymentConfig" => match kind(strategy, &["Rolling", "Recreate", "Custom"], origins)? {
            "Recreate" => Strategy::Recreate,
            "Custom" => {
                strategy.omit("a custom deployer is imported as a rolling update");
                return Ok(());
            }
            _ => {
                // In OpenShift, if either `maxSurge` or `maxUnavailable` is set above zero, the other defaults to zero
                // instead of 25%.
                let node = strategy.key("rollingParams");
                let is_set = |key| node.key(key).peek().is_some_and(|pods| !is_zero(pods));
                let default = if is_set("maxSurge") || is_set("maxUnavailable") { "0" } else { "25%" };
                let [max_surge, max_unavailable] = bounds(node, [default; 2], "OpenShift", origins)?;
                Strategy::RollingUpdate { max_surge, max_unavailable }
            }
        },
        "StatefulSet" | "DaemonSet" => match kind(update, &["RollingUpdate", "OnDelete"], origins)? {
            "OnDelete" => Strategy::OnDelete,
            _ => rolling_update(rolling, ["0", "1"], origins)?,
        },
        _ => return Ok(()),
    });
    match (workload.kind.as_str(), &mut workload.strategy) {
        ("DaemonSet", Some(Strategy::OnDelete)) => update.omit("a release replaces the pods one at a time"),
        ("StatefulSet", Some(Strategy::RollingUpdate { max_surge, max_unavailable })) if !is_zero(max_surge) => {
            rolling.key("maxSurge").omit("a StatefulSet has no surge");
            *max_surge = "0".to_owned();
            if is_zero(max_unavailable) {
                *max_unavailable = "1".to_owned();
            }
        }
        _ => {}
    }
    let history = spec.key("revisionHistoryLimit").count_setting()?;
    // Keep the history limit only if it is 0, which prevents a rollback. Other values do not affect the simulation.
    workload.release.history_limit = history.filter(|limit| limit.value == 0);
    Ok(())
}

/// The `type` of a strategy; the first of `choices` is the default.
fn kind(strategy: &Node, choices: &[&'static str], origins: &mut Origins) -> Result<&'static str, ParseError> {
    Ok(origins.keep("strategy", choice(strategy.key("type"), choices)?.or_default_of(KUBERNETES, choices[0])))
}

fn rolling_update(node: &Node, defaults: [&str; 2], origins: &mut Origins) -> Result<Strategy, ParseError> {
    let [max_surge, max_unavailable] = bounds(node, defaults, KUBERNETES, origins)?;
    Ok(Strategy::RollingUpdate { max_surge, max_unavailable })
}

/// Reads `maxSurge` and `maxUnavailable`. A missing field takes its value from `defaults`, and is marked as the default
/// of `product`, such as Kubernetes.
pub(super) fn bounds(
    node: &Node,
    defaults: [&str; 2],
    product: &'static str,
    origins: &mut Origins,
) -> Result<[String; 2], ParseError> {
    let surge = node.key("maxSurge");
    let unavailable = node.key("maxUnavailable");
    let max_surge = amount(surge, u32::MAX)?.or_default_of(product, defaults[0].to_owned());
    let max_unavailable = amount(unavailable, 100)?.or_default_of(product, defaults[1].to_owned());
    if is_zero(&max_surge.value) && is_zero(&max_unavailable.value) {
        for node in [surge, unavailable] {
            node.omit("maxSurge and maxUnavailable are both 0, so a rollout could not progress; the defaults are used");
        }
        return Ok(defaults.map(str::to_owned));
    }
    Ok([origins.keep("max_surge", max_surge), origins.keep("max_unavailable", max_unavailable)])
}
