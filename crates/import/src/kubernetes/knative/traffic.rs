//! Reads how a Knative Service splits its traffic among revisions, and adds the Kubernetes Service through which
//! callers reach it.

use super::KNATIVE;
use crate::Reading;
use crate::calls::Known;
use crate::kubernetes::{Object, expose};
use crate::system::{Backend, Port, RouteRule, RouteTable, Router, Service, Subset};
use crate::value_origin::Sourced;
use crate::yaml::ParseError;

/// The workload of a revision, and its percentage of the traffic.
type Revision = (String, Sourced<f64>);

/// Lists the revisions among which traffic is split. The list is empty unless several revisions get traffic. `latest`
/// names the workload of the current template.
pub(super) fn revisions(object: &Object<'_>, latest: &str, reading: &Reading<'_>) -> Result<Vec<Revision>, ParseError> {
    let own = object.node.at("spec.template.metadata.name").text();
    let mut all = Vec::new();
    for target in object.node.at("spec.traffic").items()? {
        target.accept();
        let Some(percent) = target.key("percent").count()?.filter(|percent| *percent > 0) else { continue };
        let earlier = target.key("revisionName").peek().filter(|name| Some(*name) != own);
        if earlier.is_some() {
            target.omit("the revision is not in the files, so it is taken to be like the latest one");
        }
        let name = earlier.map(|name| reading.qualified_name(name, &object.namespace()));
        let name = name.filter(|name| reading.system.workload(name).is_none()).unwrap_or_else(|| latest.to_owned());
        match all.iter_mut().find(|(known, _): &&mut Revision| *known == name) {
            Some((_, share)) => share.value += f64::from(percent),
            None => all.push((name, Sourced::new(f64::from(percent), target.key("percent").place()))),
        }
    }
    Ok(if all.len() > 1 { all } else { Vec::new() })
}

/// Adds the Service `name`, which leads to the workload of that name or to `revisions`.
pub(super) fn route(object: &Object<'_>, name: String, revisions: Vec<Revision>, reading: &mut Reading<'_>) {
    let earlier = revisions.iter().map(|(revision, _)| revision.clone()).filter(|revision| *revision != name);
    let workloads: Vec<String> = std::iter::once(name.clone()).chain(earlier).collect();
    let labels = object.node.at("metadata.labels");
    let keys = ["networking.knative.dev/visibility", "serving.knative.dev/visibility"];
    let is_public = !keys.iter().any(|key| labels.key(key).text() == Some("cluster-local"));
    let system = &mut reading.system;
    let source = format!("{KNATIVE} Service {name}");
    if is_public {
        expose(system, &workloads, &source);
    }
    let subset = |(revision, _): &Revision| Subset {
        host: name.clone(),
        subset: revision.clone(),
        workloads: vec![revision.clone()],
    };
    let subsets = revisions.iter().map(subset).collect();
    if !revisions.is_empty() {
        let backend =
            |(revision, percent): Revision| Backend { subset: Some(revision), ..Backend::new(name.clone(), percent) };
        let rule = RouteRule { backends: revisions.into_iter().map(backend).collect(), ..RouteRule::default() };
        let table = RouteTable { source, router: Router::Other, rules: vec![rule], ..RouteTable::default() };
        system.network.gateways.extend(is_public.then(|| table.clone()));
        system.network.mesh_routes.entry(&name).push(table);
    }
    let host = object.own_name().to_owned();
    let namespace = object.namespace();
    reading.known.push(Known { host, namespace, service: name.clone() });
    let ports = vec![Port { port: "80".to_owned(), target_port: "8080".to_owned() }];
    system.add_service(Service { name, kind: "ClusterIP".to_owned(), workloads, ports, subsets, ..Service::default() });
}
