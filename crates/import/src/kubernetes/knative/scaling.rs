//! Reads the autoscaling annotations of a Knative revision, for the KPA and for the HPA class.

use std::collections::BTreeMap;

use super::KNATIVE;
use crate::Reading;
use crate::kubernetes::Object;
use crate::kubernetes::field_values::{Given, OrDefault, choice, count, from, number, only, seconds, unmodelled};
use crate::kubernetes::hpa::{average, utilization};
use crate::kubernetes::workload::REPLICAS_MAX;
use crate::system::{Autoscaler, Behavior, Controller, Kpa, Metric, ScalerDetails};
use crate::value_origin::Sourced;
use crate::yaml::{Node, ParseError};

const PREFIX: &str = "autoscaling.knative.dev/";
const KPA: &str = "kpa.autoscaling.knative.dev";
const HPA: &str = "hpa.autoscaling.knative.dev";
const RETENTION: &str = "scale-to-zero-pod-retention-period";
/// The maximum replica count to use if Knative sets none. The scenario's `Kpa` autoscaler uses the same number.
const UNLIMITED: u32 = 1_000;

/// The cluster's defaults for autoscaling, by their key in `config-autoscaler`.
pub(in crate::kubernetes) type Defaults = BTreeMap<String, Node>;

/// Keeps the data of Knative's ConfigMap `config-autoscaler`.
pub(in crate::kubernetes) fn defaults(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    if object.own_name() == "config-autoscaler" {
        reading.kubernetes.knative.extend(object.node.key("data").entries()?.iter().cloned());
    }
    Ok(())
}

/// The autoscaling settings of a revision.
pub(super) struct Settings<'a> {
    pub(super) annotations: &'a Node,
    pub(super) defaults: &'a Defaults,
}

impl<'a> Settings<'a> {
    /// Looks up the annotation `name` in any of its spellings. If it is missing, looks up the key `default` in the
    /// cluster's `config-autoscaler` ConfigMap.
    pub(super) fn get(&self, name: &str, default: &str) -> &'a Node {
        let matches_name = |key: &str| key.replace('-', "").eq_ignore_ascii_case(&name.replace('-', ""));
        let mut annotations = self.annotations.entries().unwrap_or_default().iter();
        let own = annotations.find(|(key, _)| key.strip_prefix(PREFIX).is_some_and(matches_name)).map(|(_, node)| node);
        own.or_else(|| self.defaults.get(default)).unwrap_or(self.annotations.key(""))
    }

    /// Reads a percentage setting between `low` and `high`, and converts it to a fraction.
    fn fraction(&self, name: &str, default: &str, low: f64, high: f64) -> Given<f64> {
        Ok(number(self.get(name, default), low..=high)?.map(|percent| percent.map(|percent| percent / 100.0)))
    }
}

pub(super) fn autoscaler(
    settings: &Settings<'_>,
    concurrency: &Sourced<u32>,
    name: &str,
) -> Result<(Autoscaler, ScalerDetails), ParseError> {
    let mut details = ScalerDetails::default();
    let class = choice(settings.get("class", "pod-autoscaler-class"), &[KPA, HPA])?.or_default_of(KNATIVE, KPA);
    let is_hpa = details.origins.keep("", class) == HPA;
    let can_idle = settings.defaults.get("enable-scale-to-zero").is_none_or(Node::is_true) && !is_hpa;
    let min = count(settings.get("min-scale", "min-scale"), 0.0..=REPLICAS_MAX)?.or_default_of(KNATIVE, 0);
    let min_replicas = details.origins.keep("min_replicas", min).max(u32::from(!can_idle));
    let max = count(settings.get("max-scale", "max-scale"), 0.0..=REPLICAS_MAX)?.or_default_of(KNATIVE, 0);
    let max_replicas = match details.origins.keep("max_replicas", max) {
        0 => details.origins.keep("max_replicas", Sourced::default_of(KNATIVE, UNLIMITED)),
        max => max,
    };
    let mut behavior = Behavior::default();
    let metric = match is_hpa {
        true => hpa_metric(settings, &mut behavior, &mut details)?,
        false => kpa_metric(settings, concurrency, &mut details)?,
    };
    let (name, target, metrics) = (name.to_owned(), name.to_owned(), vec![metric]);
    let max_replicas = max_replicas.max(min_replicas);
    Ok((Autoscaler { name, target, min_replicas, max_replicas, metrics, behavior }, details))
}

fn hpa_metric(
    settings: &Settings<'_>,
    behavior: &mut Behavior,
    details: &mut ScalerDetails,
) -> Result<Metric, ParseError> {
    if let Some(window) = seconds(settings.get("window", ""), 0.0..=3_600.0)? {
        details.has_behavior = true;
        behavior.scale_up.stabilization_window_seconds = details.origins.keep("scale_up.window", window.clone());
        behavior.scale_down.stabilization_window_seconds = details.origins.keep("scale_down.window", window);
    }
    let name = settings.get("metric", "").text_setting()?.or_default_of(KNATIVE, "cpu".to_owned());
    let name = details.origins.keep("metrics[0]", name);
    let target =
        number(settings.get("target", ""), from(0.01))?.map(|target| details.origins.keep("metrics[0]", target));
    Ok(match (name.as_str(), target) {
        (_, None) => utilization("cpu", 80),
        ("cpu", Some(percent)) => utilization("cpu", percent.ceil() as u32),
        ("memory", Some(mebibytes)) => average("Resource", "memory", format!("{}Mi", mebibytes.floor())),
        (name, Some(value)) => {
            details.origins.keep("metrics[0]", Sourced::guess((), "what the name of the metric suggests"));
            average("Pods", name, value.floor().to_string())
        }
    })
}

fn kpa_metric(
    settings: &Settings<'_>,
    concurrency: &Sourced<u32>,
    details: &mut ScalerDetails,
) -> Result<Metric, ParseError> {
    let node = settings.get("metric", "");
    let name = choice(node, &["concurrency", "rps"])?.or_default_of(KNATIVE, "concurrency");
    let utilization =
        settings.fraction("target-utilization-percentage", "container-concurrency-target-percentage", 1.0, 100.0)?;
    if details.origins.keep("metrics[0]", name) == "rps" {
        node.omit("an HPA on the request rate stands in, which reacts more slowly and does not scale to zero");
        let target = number(settings.get("target", "requests-per-second-target-default"), from(0.01))?;
        let [target, utilization] = [target.or_default_of(KNATIVE, 200.0), utilization.or_default_of(KNATIVE, 0.7)]
            .map(|factor| details.origins.keep("metrics[0]", factor));
        return Ok(average("Pods", "rps", ((target * utilization * 1e6).round() / 1e6).to_string()));
    }
    let limit = (concurrency.value > 0).then(|| details.origins.keep("metrics[0]", concurrency.clone())).map(f64::from);
    let default = if limit.is_some() { "" } else { "container-concurrency-target-default" };
    let target =
        number(settings.get("target", default), from(0.01))?.map(|target| details.origins.keep("metrics[0]", target));
    unmodelled(settings.get("target-burst-capacity", ""), "requests always pass through the activator");
    only(settings.get("metric-aggregation-algorithm", ""), "linear", "all samples of a window have the same weight");
    details.controller = Controller::Kpa(Box::new(Kpa {
        utilization,
        window_seconds: seconds(settings.get("window", "stable-window"), 6.0..=3_600.0)?
            .map(|time| time.map(f64::round)),
        panic_window: settings.fraction("panic-window-percentage", "panic-window-percentage", 1.0, 100.0)?,
        panic_threshold: settings.fraction(
            "panic-threshold-percentage",
            "panic-threshold-percentage",
            110.0,
            1_000.0,
        )?,
        up_rate: number(settings.get("", "max-scale-up-rate"), from(1.01))?,
        down_rate: number(settings.get("", "max-scale-down-rate"), from(1.01))?,
        down_delay_seconds: seconds(settings.get("scale-down-delay", "scale-down-delay"), 0.0..=3_600.0)?,
        retention_seconds: seconds(settings.get(RETENTION, RETENTION), from(0.0))?,
    }));
    Ok(average("Pods", "concurrency", target.into_iter().chain(limit).reduce(f64::min).unwrap_or(100.0).to_string()))
}
