//! Code shared by the nginx and HAProxy importers: tracking which directives were read, and linking a proxy to the
//! imported workloads.

pub(crate) mod container_lookup;
pub(crate) mod directive;
pub(crate) mod upstream_resolution;

use self::upstream_resolution::free_name;
use crate::system::{Proxy, System, Workload};
use crate::value_origin::{Location, Origin, Sourced};

/// Adds a workload for a proxy configuration that no imported workload runs, and returns its name.
pub(crate) fn add_workload(file: &str, proxy: &Proxy, system: &mut System) -> String {
    let product = proxy.product.name();
    let name =
        free_name(&product.to_ascii_lowercase(), system, |name| proxy.pools.iter().any(|pool| pool.name == name));
    if system.workloads.iter().any(|workload| workload.kind != "Proxy" && workload.kind != "Server") {
        system
            .note(&name, format!("no workload in the files mounts {file}, so it is imported as a service of its own"));
    }
    let kind = "Proxy".to_owned();
    let exposed = vec![product.to_owned()];
    let mut workload = Workload { name: name.clone(), kind, replicas: 1, exposed, ..Workload::default() };
    workload.origins.keep("", Sourced::new((), Origin::File(Location::new(file, 0, 0))));
    system.add_workload(workload);
    name
}
