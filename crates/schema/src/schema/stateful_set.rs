//! The defaults and candidate changes of services that are StatefulSets.

use models::rollout::{Rolling, Rollout};
use models::stateful::{PodManagement, VolumeScope};
use sim_core::SimDuration;
use sim_core::strategy::CandidateChange;

use super::{NodePool, Scenario, Service};

/// The delay that `advise` proposes for automatic node remediation.
const REMEDIATION_DELAY: SimDuration = SimDuration::from_secs(30);

impl Service {
    /// The service's `rollout`, with the default resolved.
    pub fn filled_rollout(&self) -> Rollout {
        match (&self.rollout, self.stateful) {
            (Some(rollout), _) => rollout.clone(),
            (None, Some(_)) => Rollout::Rolling(Rolling::in_place()),
            (None, None) => Rollout::default(),
        }
    }

    /// Fills in the default attach time of the StatefulSet's volume, unless the volume is node-local and needs no
    /// attaching.
    pub(super) fn fill_in_volume(&mut self) {
        let volume = self.stateful.as_mut().and_then(|stateful| stateful.volume.as_mut());
        if let Some(volume) = volume.filter(|volume| volume.scope != VolumeScope::Node) {
            volume.attach = Some(volume.attach_time());
        }
    }
}

impl Scenario {
    /// Lists the changes that `advise` can try on the StatefulSet `name`. Their setting paths are relative to the
    /// service.
    pub(super) fn stateful_changes(&self, name: &str, service: &Service) -> Vec<CandidateChange> {
        let Some(stateful) = service.stateful.filter(|_| self.has_cluster()) else { return Vec::new() };
        let mut changes = Vec::new();
        if stateful.pod_management == PodManagement::OrderedReady {
            let about = format!("use Parallel pod management for {name}");
            changes.push(CandidateChange::new("stateful.pod_management", "Parallel", about));
        }
        let has_zones = self.regions.values().any(|region| region.zones > 1);
        match stateful.volume.map(|volume| volume.scope) {
            Some(VolumeScope::Node) => {
                let about = format!("move {name} from local disks to zonal volumes");
                changes.push(CandidateChange::new("stateful.volume.scope", "Zone", about));
            }
            Some(VolumeScope::Zone) if has_zones => {
                let about = format!("replicate the volumes of {name} across zones");
                changes.push(CandidateChange::new("stateful.volume.scope", "Region", about));
            }
            _ => {}
        }
        if has_zones && !self.nodes.is_empty() && service.pod.spread.is_empty() && service.replica_count() > 1 {
            let about = format!("spread the pods of {name} over zones");
            changes.push(CandidateChange::new("pod.spread", "[(over: Zone)]", about));
        }
        changes
    }

    /// Lists the changes that `advise` can try to add spare nodes in each zone for pods with zonal volumes. Their
    /// setting paths are relative to the node pool.
    pub(super) fn spare_node_changes(&self, pool: &NodePool) -> Vec<CandidateChange> {
        let mut volumes = self.services.values().filter_map(|service| service.stateful?.volume);
        let regions = self.regions.iter().filter(|(name, _)| pool.regions.is_empty() || pool.regions.contains(name));
        let zones: u32 = regions.map(|(_, region)| u32::from(region.zones)).sum();
        let is_useful = zones > 1 && pool.scale.is_none() && volumes.any(|volume| volume.scope == VolumeScope::Zone);
        let change = CandidateChange::new("count", pool.count.saturating_add(zones), "add a spare node to each zone");
        Vec::from_iter(is_useful.then_some(change))
    }

    /// Lists the changes that `advise` can try so that StatefulSet pods on lost nodes can be replaced. Their setting
    /// paths are relative to `cluster`.
    pub(super) fn remediation_changes(&self) -> Vec<CandidateChange> {
        let has_stateful_sets = self.services.values().any(|service| service.stateful.is_some());
        let is_slow = self.cluster().node_lifecycle.out_of_service_after.is_none_or(|after| after > REMEDIATION_DELAY);
        let about = format!("taint nodes out-of-service {REMEDIATION_DELAY} after they become unreachable");
        let change = CandidateChange::new("node_lifecycle.out_of_service_after", REMEDIATION_DELAY, about);
        Vec::from_iter((has_stateful_sets && is_slow && !self.faults.is_empty()).then_some(change))
    }
}

/// The candidate changes to the rollout of a StatefulSet, which cannot surge or split traffic.
pub(super) fn stateful_rollouts() -> Vec<CandidateChange> {
    let analysis = r#"(checks: [ErrorRate(max: "2%")], interval: "20s", count: 3)"#;
    let checked =
        format!(r#"Rolling(max_surge: 0, max_unavailable: 1, min_ready: "30s", undo: true, analysis: {analysis})"#);
    vec![
        CandidateChange::new("", "Rolling(max_surge: 0, max_unavailable: 1)", "update one pod at a time"),
        CandidateChange::new("", checked, "update one pod every 30s, and roll back on errors"),
    ]
}
