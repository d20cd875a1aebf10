//! Finds the Istio PeerAuthentications that refuse a caller from outside the mesh.
//!
//! Source: `security/v1beta1` of Istio's API. The most specific setting applies, in the order port, workload, namespace
//! and mesh.

use std::collections::BTreeMap;

use super::super::selectors::selector;
use super::Object;
use super::policies::{ByWorkload, Obstacle, Scope, report};
use super::required_connections::{Client, Connection, has_controller};
use crate::Reading;
use crate::field_accounting::Omission;
use crate::system::{Membership, System, Workload};
use crate::yaml::Node;

/// The default namespace of the policies that apply to the whole mesh.
const ROOT_NAMESPACE: &str = "istio-system";

#[derive(Debug, Default)]
pub(super) struct Policies(ByWorkload<Mode>);

/// The mutual TLS mode that a PeerAuthentication sets, either for all ports or for one.
#[derive(Debug)]
struct Mode {
    place: Omission,
    is_strict: bool,
    port: Option<u16>,
    has_selector: bool,
    has_namespace: bool,
}

/// The workloads to which a security policy of Istio applies.
pub(super) fn scope(object: &Object<'_>) -> Scope {
    let pods = selector(object.node.at("spec.selector")).unwrap_or_default().unwrap_or_default();
    (Some(object.namespace()).filter(|namespace| namespace != ROOT_NAMESPACE), pods)
}

pub(super) fn read(objects: &[Object<'_>], reading: &Reading<'_>) -> Policies {
    let mut modes: BTreeMap<Scope, Vec<Mode>> = BTreeMap::new();
    for object in
        objects.iter().filter(|object| (object.group(), object.kind()) == ("security.istio.io", "PeerAuthentication"))
    {
        let spec = object.node.key("spec");
        let scope = scope(object);
        let has_namespace = scope.0.is_some();
        let has_selector = !scope.1.is_empty();
        let mode = |(port, node): (Option<u16>, &Node)| {
            let is_strict = node.key("mode").peek().filter(|mode| *mode != "UNSET")? == "STRICT";
            Some(Mode { place: object.field(&spec.location, reading), is_strict, port, has_selector, has_namespace })
        };
        let ports = spec.key("portLevelMtls").entries().unwrap_or_default().iter().filter(|_| has_selector);
        let ports = ports.filter_map(|(port, node)| Some((Some(port.parse().ok()?), node)));
        modes.entry(scope).or_default().extend(ports.chain([(None, spec.key("mtls"))]).filter_map(mode));
    }
    Policies(ByWorkload::new(modes, reading))
}

fn membership(workload: &str, system: &System) -> Option<Membership> {
    system.network.members.get(workload)?.as_ref().map(|membership| membership.value)
}

/// Whether the files show that a workload has no Istio proxy.
pub(super) fn is_outside_mesh(workload: &str, system: &System) -> bool {
    !matches!(membership(workload, system), None | Some(Membership::Istio | Membership::Ambient))
}

/// Whether a connection certainly lacks mutual TLS.
pub(super) fn is_plaintext(connection: &Connection<'_>, system: &System) -> bool {
    match connection.client {
        Client::Pod(caller) => is_outside_mesh(&caller.name, system),
        Client::Outside(_) => true,
        Client::Gateway(_) | Client::Unknown => false,
    }
}

/// Whether a workload is one of Istio's gateways, whose TLS is set by a Gateway instead.
fn is_gateway(workload: &Workload) -> bool {
    workload.process.containers.iter().all(|program| program.is_init || program.name == "istio-proxy")
}

impl Policies {
    pub(super) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(super) fn check(&self, system: &System, connections: &[Connection<'_>]) -> Vec<Omission> {
        report(connections, |connection| {
            let is_member =
                matches!(membership(connection.callee, system), Some(Membership::Istio | Membership::Ambient));
            let (is_certain, detail) = match connection.client {
                _ if is_plaintext(connection, system) => {
                    (true, ", which come from outside the mesh without mutual TLS")
                }
                Client::Gateway(source) if has_controller(source) => (false, ", unless the controller is in the mesh"),
                _ => return None,
            };
            if !is_member || connection.server.is_some_and(is_gateway) {
                return None;
            }
            let own = self.0.for_workload(connection.callee);
            let strict = |port: Option<u16>| {
                let modes = own.clone().filter(|mode| mode.port.is_none() || mode.port == port);
                let narrowest = modes.max_by_key(|mode| (mode.port, mode.has_selector, mode.has_namespace));
                narrowest.filter(|mode| mode.is_strict)
            };
            // The connection is blocked only if all of its ports are STRICT. If its ports are unknown, check every
            // configured port and the default mode.
            let modes: Option<Vec<&Mode>> = match &connection.ports[..] {
                [] => own.clone().map(|mode| mode.port).chain([None]).map(strict).collect(),
                ports => ports.iter().copied().map(Some).map(strict).collect(),
            };
            Some(Obstacle { policy: &modes?.pop()?.place, is_certain, detail })
        })
    }
}
