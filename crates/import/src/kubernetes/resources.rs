//! Reads the requests and limits of a container, with the defaults of its namespace's LimitRange.
//!
//! Source: Kubernetes 1.34. The API server first sets a missing request to the limit, and the LimitRanger admission
//! plug-in then fills in what is still missing.

use std::collections::BTreeMap;

use super::Object;
use crate::Reading;
use crate::system::{Resources, System};
use crate::units::quantity;
use crate::value_origin::{Origins, Sourced};
use crate::yaml::{Node, ParseError};

/// Each resource name, with its expected format for error messages.
const RESOURCES: [(&str, &str); 2] =
    [("cpu", "a CPU quantity, such as 500m"), ("memory", "a memory quantity, such as 128Mi")];

/// The maximum CPU (cores) and memory (bytes) of an imported container. No common node has more.
const AMOUNTS_MAX: [f64; 2] = [1_024.0, (1_u64 << 42) as f64];

/// The per-container defaults and bounds that a LimitRange sets for one resource.
#[derive(Clone, Debug, Default)]
struct Bounds {
    request: Option<Sourced<f64>>,
    limit: Option<Sourced<f64>>,
    min: Option<f64>,
    max: Option<f64>,
}

/// The bounds of each of [`RESOURCES`], by namespace.
#[derive(Debug, Default)]
pub(super) struct LimitRanges(BTreeMap<String, [Bounds; 2]>);

impl LimitRanges {
    fn for_namespace(&self, namespace: &str) -> Option<&[Bounds; 2]> {
        // If a workload has no namespace and only one namespace has a LimitRange, use that LimitRange.
        let only = || self.0.values().next().filter(|_| namespace.is_empty() && self.0.len() == 1);
        self.0.get(namespace).or_else(|| self.0.get("")).or_else(only)
    }
}

pub(super) fn limit_range(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    for item in object.node.at("spec.limits").items()? {
        match item.key("type").text() {
            Some("Container") => {}
            Some("PersistentVolumeClaim") => {
                item.accept();
                continue;
            }
            _ => {
                item.omit("only the bounds and defaults of containers are applied");
                continue;
            }
        }
        let all = reading.kubernetes.limit_ranges.0.entry(object.namespace()).or_default();
        for ((name, expected), bounds) in RESOURCES.into_iter().zip(all) {
            // Read the LimitRange defaults without tracking whether the scenario uses them. Otherwise a default that no
            // container needs would be reported as an unmodelled field.
            let read = |key: &str| {
                let node = item.key(key).key(name);
                Ok(node.read(expected, quantity)?.map(|value| Sourced::new(value, node.place())))
            };
            let min: Option<Sourced<f64>> = read("min")?;
            let max = read("max")?;
            let limit = read("default")?.or_else(|| max.clone());
            let request = read("defaultRequest")?.or_else(|| limit.clone()).or_else(|| min.clone());
            bounds.limit = bounds.limit.take().or(limit);
            bounds.request = bounds.request.take().or(request);
            bounds.min = min.map(|min| min.value).into_iter().chain(bounds.min).reduce(f64::max);
            bounds.max = max.map(|max| max.value).into_iter().chain(bounds.max).reduce(f64::min);
        }
    }
    Ok(())
}

/// Reads the `resources` of a container, and returns its requests and its limits.
pub(super) fn read(
    node: &Node,
    namespace: &str,
    origins: &mut Origins,
    reading: &mut Reading<'_>,
) -> Result<(Resources, Resources), ParseError> {
    let ranges = reading.kubernetes.limit_ranges.for_namespace(namespace).cloned().unwrap_or_default();
    let mut requests = [None; 2];
    let mut limits = [None; 2];
    for (index, ((name, expected), bounds)) in RESOURCES.into_iter().zip(ranges).enumerate() {
        let limit = node.key("limits").key(name).setting(expected, quantity)?;
        let request = node.key("requests").key(name).setting(expected, quantity)?.or_else(|| limit.clone());
        let mut request = request.or(bounds.request);
        let mut limit = limit.or(bounds.limit);
        for setting in request.iter().chain(&limit) {
            if bounds.min.is_some_and(|min| setting.value < min) || bounds.max.is_some_and(|max| setting.value > max) {
                let reason = "it is outside the LimitRange, so Kubernetes creates no pod; the scenario runs it";
                reading.system.ledger.reject(&setting.origin, reason);
            }
        }
        for setting in request.iter_mut().chain(&mut limit).filter(|setting| setting.value > AMOUNTS_MAX[index]) {
            reading.system.ledger.omit(&setting.origin, "no node has this much; the scenario has 1,024 cores or 4TiB");
            setting.value = AMOUNTS_MAX[index];
        }
        cap(&mut request, limit.as_ref(), &mut reading.system);
        requests[index] = request.map(|request| origins.keep(&format!("requests.{name}"), request));
        limits[index] = limit.map(|limit| origins.keep(&format!("limits.{name}"), limit));
    }
    // Rounded, because 0.1 cores are not exactly 100 millicores in binary.
    let millis = |cores: f64| (cores * 1e6).round() / 1e3;
    let resources = |[cpu, memory]: [Option<f64>; 2]| Resources { cpu_millis: cpu.map(millis), memory_bytes: memory };
    Ok((resources(requests), resources(limits)))
}

/// Lowers a request that exceeds its limit, and reports it.
fn cap(request: &mut Option<Sourced<f64>>, limit: Option<&Sourced<f64>>, system: &mut System) {
    if let (Some(request), Some(limit)) = (request, limit)
        && request.value > limit.value
        && limit.value > 0.0
    {
        let reason = "it exceeds the limit, so Kubernetes creates no pod; the scenario requests the limit";
        system.ledger.reject(&request.origin, reason);
        request.value = limit.value;
    }
}
