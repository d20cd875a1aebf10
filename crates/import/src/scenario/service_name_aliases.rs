//! Writes the other names under which a service can appear in telemetry.

use percent_encoding::percent_decode_str;

use crate::ron_output::{Entry, element, field, fields, list, text};
use crate::system::{Program, Workload};

/// The environment variables that set a service's name in traces. OpenTelemetry's come first, in their order of
/// precedence.
const VARIABLES: [&str; 4] = ["OTEL_SERVICE_NAME", RESOURCE_ATTRIBUTES, "DD_SERVICE", "SPRING_APPLICATION_NAME"];
const RESOURCE_ATTRIBUTES: &str = "OTEL_RESOURCE_ATTRIBUTES";

/// The `aliases` field of a workload. `services` are the Services that select only this workload.
pub(super) fn for_workload(workload: &Workload, services: &[&str]) -> Entry {
    let traced = workload.process.main().map(traced_names).unwrap_or_default();
    let hosts = workload.process.aliases.iter().map(String::as_str).chain(services.iter().copied());
    aliases(&workload.name, traced.iter().map(String::as_str).chain(hosts).collect())
}

/// Builds the `metadata` field for the service `name`, which represents an external `host`. The host becomes its alias.
pub(super) fn for_host(name: &str, host: Option<&str>) -> Entry {
    field("metadata", fields("", vec![aliases(name, Vec::from_iter(host))])).optional()
}

fn aliases(own: &str, names: Vec<&str>) -> Entry {
    let mut distinct = Vec::new();
    // Skip wildcards and unresolved variable references.
    for name in names.into_iter().filter(|name| !name.is_empty() && *name != own && !name.contains(['$', '*'])) {
        if !distinct.contains(&name) {
            distinct.push(name);
        }
    }
    field("aliases", list(distinct.into_iter().map(|name| element(text(name))).collect())).optional()
}

fn traced_names(program: &Program) -> Vec<String> {
    let name = |variable: &str| {
        let value = &program.variable(variable).filter(|variable| variable.secret.is_none())?.value.value;
        if variable != RESOURCE_ATTRIBUTES {
            return Some(value.trim().to_owned());
        }
        let mut pairs = value.split(',').filter_map(|pair| pair.split_once('='));
        pairs
            .rfind(|(key, _)| key.trim() == "service.name")
            .map(|(_, value)| percent_decode_str(value.trim()).decode_utf8_lossy().into_owned())
    };
    VARIABLES.into_iter().filter_map(name).collect()
}
