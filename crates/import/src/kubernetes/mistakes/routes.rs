//! Reports routes whose backend refers to a Service, subset or port that does not exist.

use super::Object;
use super::services::{has_known_ports, is_port};
use crate::Reading;
use crate::field_accounting::{MAY_EXIST, Missing, Reason};
use crate::system::{Backend, RouteRule, Router, Service, Strategy, System};

/// Adds a note and a report entry for each backend of `rule` that `router` cannot reach.
pub(in crate::kubernetes) fn check_backends(
    object: &Object<'_>,
    rule: &RouteRule,
    router: Router,
    reading: &mut Reading<'_>,
) {
    let name = object.name(reading);
    let source = format!("{} {name}", object.kind());
    rule.backends.iter().chain(&rule.mirrors).for_each(|backend| note(&mut reading.system, &name, &source, backend));
    // ingress-nginx and OpenShift's router also accept target ports, which the Ingress API does not.
    let takes_target = router == Router::IngressNginx || object.kind() == "Route";
    for backend in rule.backends.iter().filter(|backend| backend.weight.value > 0.0 && rule.response.is_none()) {
        if let Some(reason) = defect(backend, takes_target, &reading.system) {
            object.report_as_is(backend.location.as_ref().unwrap_or(&object.node.location), reason, reading);
        }
    }
}

fn note(system: &mut System, name: &str, source: &str, backend: &Backend) {
    let host = &backend.host;
    match (system.destination(host), &backend.subset, backend.rejection) {
        (None, ..) => system.note(name, format!("the {source} routes to {host}, which is not in the files")),
        (_, _, Some(reason)) => system.note(host, format!("the {source} cannot route to {host}: {reason}")),
        (Some(service), Some(subset), _) if !service.subsets.iter().any(|known| known.subset == *subset) => {
            system.note(host, format!("the {source} routes to subset {subset}, which no DestinationRule defines"));
        }
        _ => {}
    }
}

fn defect(backend: &Backend, takes_target: bool, system: &System) -> Option<Reason> {
    let Backend { host, port, subset, rejection, .. } = backend;
    let Some(service) = system.destination(host) else {
        let is_generated = port.as_deref() == Some("use-annotation") || is_created_by_flagger(host, system);
        if is_generated {
            return None;
        }
        return Some(Reason::missing(Missing::Object, format!("{host} {MAY_EXIST}, since requests fail otherwise")));
    };
    let subset = subset.as_ref().map(|name| (name, service.subsets.iter().find(|known| known.subset == *name)));
    let cause = match (rejection, subset, port) {
        (Some(reason), ..) => format!("{host} is not used: {reason}"),
        (_, Some((name, None)), _) => format!("no DestinationRule defines the subset {name} of {host}"),
        (_, Some((name, Some(subset))), _) if subset.workloads.is_empty() && !service.workloads.is_empty() => {
            format!("no pod in the files is in the subset {name} of {host}")
        }
        (.., Some(port)) if has_known_ports(service, system) && !has_port(service, port, takes_target, system) => {
            format!("the Service {host} has no port {port}")
        }
        _ => return None,
    };
    Some(format!("{cause}, so the requests of this route fail").into())
}

fn has_port(service: &Service, port: &str, takes_target: bool, system: &System) -> bool {
    let is_target = |target: &str| {
        let mut workloads = service.workloads.iter().filter_map(|name| system.workload(name));
        target == port
            || workloads.any(|workload| workload.ports.resolve(target).is_some_and(|own| port.parse() == Ok(own)))
    };
    super::is_placeholder(port)
        || (0..service.ports.len()).any(|at| is_port(service, at, port))
        || (takes_target && service.ports.iter().any(|service_port| is_target(&service_port.target_port)))
}

/// Whether Flagger creates the Service `host` for one of its canaries.
fn is_created_by_flagger(host: &str, system: &System) -> bool {
    let service = ["-primary", "-canary"].iter().find_map(|suffix| system.service(host.strip_suffix(suffix)?));
    let workload = service.and_then(|service| system.workload(service.workloads.first()?));
    workload.is_some_and(|workload| matches!(workload.strategy, Some(Strategy::Progressive { .. })))
}
