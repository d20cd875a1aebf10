//! Computes a pod's request for a resource. Source: `calculateRequests` in replica_calculator.go.
//!
//! It is the sum over all containers, including sidecars (init containers that keep running). A pod-level request
//! replaces the sum. A metric for a single container uses that container's request.

/// A container's name and its resource request, if it has one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    /// The name, which is unique within the pod.
    pub name: String,
    /// The container's request for the resource being measured.
    pub request: Option<i64>,
}

/// A pod's requests for one resource.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodContainers {
    /// The regular containers, followed by the native sidecars. Ordinary init containers are excluded.
    pub containers: Vec<Container>,
    /// The pod-level request, if the cluster supports it.
    pub pod_level: Option<i64>,
}

impl PodContainers {
    /// Returns the request of the container named `scope`, or of the whole pod. Fails if the container or a request is
    /// missing.
    pub fn request(&self, scope: Option<&str>) -> Result<i64, String> {
        let missing = |name: &str| format!("missing request for container {name}");
        let own = |container: &Container| container.request.ok_or_else(|| missing(&container.name));
        match (scope, self.pod_level) {
            (Some(name), _) => {
                let container = self.containers.iter().find(|container| container.name == name);
                container.map_or_else(|| Err(format!("container {name} not found")), own)
            }
            (None, Some(request)) => Ok(request),
            (None, None) => self.containers.iter().map(own).sum(),
        }
    }
}
