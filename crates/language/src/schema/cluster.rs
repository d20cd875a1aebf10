//! The released forms of pod templates and node pools.

use gameday_algorithms::released::Released;
use gameday_algorithms::{delegate_to_internal, released_default, released_struct};
use gameday_spec::schema as internal;
use models::cpu::ProcessWarmUp;
use models::pod::Resources;
use models::pod::termination::Termination;
use models::scale::hpa::ResourceMetric;
use models::schedule::{Labels, NodeAffinity, Taint, Toleration, WhenUnsatisfiable};
use sim_core::{Bytes, Cores, Distribution};

use super::{PodContainer, PoolScale, Reserved, Scope, Spot};

released_struct! {
    /// The pod template of a service: resource requests and limits, scheduling constraints, startup and termination.
    Pod => internal::Pod {
        cpu: Option<Cores>,
        cpu_limit: Option<Cores>,
        memory: Option<Bytes>,
        priority: i32,
        labels: Labels,
        nodes: NodeAffinity,
        pull: Option<Distribution>,
        startup: Option<Distribution>,
        startup_busy: bool,
        warm_up: Option<ProcessWarmUp>,
        needs: Vec<String>,
        waits: bool,
        stays_down: bool,
        termination: Termination,
        name: Option<String>,
        containers: Vec<PodContainer>,
    }
    converted {
        spread: Vec<Spread>,
        near: Vec<Neighbour>,
        apart: Vec<Neighbour>,
    }
    adapted {
        tolerations: Vec<Toleration> => (lasting_tolerations, matchers),
    }
    added { ..Default::default() }
}

released_default!(Pod);

fn lasting_tolerations(tolerations: &[Toleration]) -> Vec<internal::Toleration> {
    let all = tolerations.iter().cloned();
    all.map(|Toleration { key, value, effect }| internal::Toleration { key, value, effect, ..Default::default() })
        .collect()
}

fn matchers(tolerations: &[internal::Toleration]) -> Vec<Toleration> {
    tolerations.iter().map(internal::Toleration::matcher).collect()
}

impl Pod {
    delegate_to_internal! {
        /// The effective CPU request of the whole pod, or `None` if no container requests CPU.
        pub fn effective_cpu(&self) -> Option<Cores>;
        /// The effective memory request of the whole pod, or `None` if no container requests memory.
        pub fn effective_memory(&self) -> Option<Bytes>;
        /// The effective CPU and memory requests of the whole pod, or `None` if no container has a request.
        pub fn requests(&self) -> Option<Resources>;
    }

    /// The pod's ordinary and native sidecars, each with its index in `containers`.
    pub fn sidecars(&self) -> impl Iterator<Item = (usize, &PodContainer)> {
        let indices = Vec::from_iter(self.to_internal().sidecars().map(|(index, _)| index));
        indices.into_iter().map(|index| (index, &self.containers[index]))
    }

    /// Finds the first sidecar without the resource request that the HPA `metric` needs. Returns the sidecar with its
    /// index in `containers`.
    pub fn lacking_request(&self, metric: &ResourceMetric<'_>) -> Option<(usize, &PodContainer)> {
        let (index, _) = self.to_internal().lacking_request(metric)?;
        Some((index, &self.containers[index]))
    }
}

released_struct! {
    /// A topology spread constraint.
    #[derive(Eq)]
    Spread => internal::Spread {
        over: Scope,
        max_skew: u32,
        otherwise: WhenUnsatisfiable,
    }
    added { min_domains: 1, honor_taints: false, honor_affinity: true, per_version: false, counted: None }
}

released_struct! {
    /// A pod affinity or pod anti-affinity rule.
    #[derive(Eq)]
    Neighbour => internal::Neighbour {
        labels: Labels,
        on: Scope,
        weight: Option<i64>,
    }
    added { same_version: false }
}

released_struct! {
    /// A node pool: a group of identical nodes.
    NodePool => internal::NodePool {
        count: u32,
        cpu: Cores,
        memory: Bytes,
        gpus: u32,
        pods: u32,
        regions: Vec<String>,
        zones: Vec<u16>,
        labels: Labels,
        taints: Vec<Taint>,
        price: f64,
        reserved: Option<Reserved>,
        capacity: Option<u32>,
        scale: Option<PoolScale>,
        provision: Distribution,
        spot: Option<Spot>,
    }
    added { names: Vec::new(), cordoned: Vec::new(), down: Vec::new() }
}
