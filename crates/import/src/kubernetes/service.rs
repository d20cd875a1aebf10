//! Reads a Service: the workloads that it selects, and its ports.

use super::{Object, expose, labels, service_access};
use crate::Reading;
use crate::calls::Known;
use crate::system::{Port, Service};
use crate::yaml::ParseError;

/// An import note about a Service lists at most this many workload names.
const NAMES_MAX: usize = 10;

pub(super) fn service(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let name = object.name(reading);
    let namespace = object.namespace();
    let spec = object.node.key("spec");
    let selector = labels(spec.key("selector"))?;
    let mut ports = Vec::new();
    for port in spec.key("ports").items()? {
        let number = port.key("port").text_or("");
        ports.push(Port { target_port: port.key("targetPort").text_or(&number), port: number });
    }
    let kind = spec.key("type").text_or("ClusterIP");
    let mut workloads = reading.select(&namespace, &selector);
    if workloads.is_empty() {
        workloads = reading.select_by_ordinal(&namespace, &selector);
    }
    let system = &mut reading.system;
    // A pod is no endpoint for a named target port that it lacks. If all pods lack it, that is reported as a mistake.
    let serves = |name: &String| {
        system.workload(name).is_none_or(|own| ports.iter().any(|port| own.ports.resolve(&port.target_port).is_some()))
    };
    if workloads.iter().any(serves) {
        workloads.retain(serves);
    }
    match (selector.is_empty(), &workloads[..]) {
        (true, _) if kind == "ExternalName" => {
            let outside = spec.key("externalName").text_or("an unspecified host");
            system.note(&name, format!("the Service points to {outside}, outside the cluster, which is not modelled"));
        }
        (true, _) => system.note(&name, "the Service has no selector, so its backends are unknown"),
        (false, []) => system.note(&name, "the Service selects nothing: no pod in these files has its labels"),
        (false, [_]) => {}
        (false, several) => {
            let names = several[..several.len().min(NAMES_MAX)].join(", ");
            let more = if several.len() > NAMES_MAX { " and more" } else { "" };
            system.note(&name, format!("the Service selects several workloads: {names}{more}"));
        }
    }
    if matches!(kind.as_str(), "LoadBalancer" | "NodePort") {
        expose(system, &workloads, &format!("{kind} {name}"));
    }
    let host = object.node.at("metadata.name").text_or("");
    reading.known.push(Known { host, namespace, service: name.clone() });
    let mut service = Service { name, kind, workloads, ports, ..Service::default() };
    service.access = service_access::access(object, &service, system)?;
    system.add_service(service);
    Ok(())
}
