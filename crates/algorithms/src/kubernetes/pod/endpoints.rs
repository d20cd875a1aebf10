//! Endpoints: which pods back a service, and which of them receive traffic.
//!
//! A pod is an endpoint while it has an address and has not terminated. Deleting it makes it unready immediately,
//! although it may keep serving. Clients learn of the change later, and rolling updates lose requests in that gap.
//!
//! Sources: kubernetes/endpointslice, util/controller_utils.go (`ShouldPodBeInEndpoints`) and utils.go
//! (`podToEndpoint`); kube-proxy for the fallback to terminating pods. Not modelled: topology hints.

use super::Phase;

/// The parts of a pod's state that determine whether the pod is an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct EndpointPod {
    /// The pod's phase.
    pub phase: Phase,
    /// Whether the pod has an IP address.
    pub has_address: bool,
    /// Whether both the pod and its node are ready.
    pub ready: bool,
    /// Whether the pod is being deleted.
    pub terminating: bool,
}

/// The conditions of an endpoint in an EndpointSlice.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conditions {
    /// Whether the endpoint should receive traffic.
    pub ready: bool,
    /// Whether the endpoint can serve traffic, even if it is terminating.
    pub serving: bool,
    /// Whether the pod is being deleted.
    pub terminating: bool,
}

impl EndpointPod {
    /// Whether the pod is an endpoint. EndpointSlices include terminating pods, but the older Endpoints API does not.
    pub fn is_endpoint(&self, include_terminating: bool) -> bool {
        let ended = matches!(self.phase, Phase::Failed | Phase::Succeeded);
        !ended && self.has_address && (include_terminating || !self.terminating)
    }

    /// Returns the endpoint's conditions. With `publish_not_ready`, it always counts as ready.
    pub fn conditions(&self, publish_not_ready: bool) -> Conditions {
        let EndpointPod { ready: serving, terminating, .. } = *self;
        Conditions { ready: publish_not_ready || (serving && !terminating), serving, terminating }
    }
}

impl Conditions {
    /// Whether a proxy sends traffic to the endpoint. It uses ready endpoints, and falls back to terminating ones that
    /// still serve only if none is ready.
    pub fn gets_traffic(&self, any_ready: bool) -> bool {
        self.ready || (!any_ready && self.serving && self.terminating)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_terminating_pod_gets_traffic_only_if_no_pod_is_ready() {
        let pod = EndpointPod { phase: Phase::Running, has_address: true, ready: true, terminating: true };
        assert!(pod.is_endpoint(true) && !pod.is_endpoint(false));
        let conditions = pod.conditions(false);
        assert_eq!(conditions, Conditions { ready: false, serving: true, terminating: true });
        assert!(conditions.gets_traffic(false) && !conditions.gets_traffic(true));
        assert!(pod.conditions(true).ready);
        assert!(!EndpointPod { phase: Phase::Failed, ..pod }.is_endpoint(true));
    }
}
