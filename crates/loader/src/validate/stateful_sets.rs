//! Validates StatefulSets, rejects rollout strategies that they do not support, and warns about releases that would not
//! reach all their pods.

use models::amount::Amount;
use models::rollout::Rollout;
use models::rollout::sync::PodReplacement;
use models::stateful::{StatefulUpdate, VolumeScope};

use super::Check;
use crate::schema::replicas_max;
use crate::schema::{Scenario, Service};
use crate::text::{Code, Problem, key};

/// The maximum number of node-local volumes per StatefulSet. The scheduler treats the pod of each such volume as a
/// separate class, and its work is quadratic in the number of classes.
const LOCAL_VOLUMES_MAX: usize = 1_000;

/// Returns a warning for each StatefulSet whose releases update only some of its pods, because a successful release
/// then says little about the new version. The scenario must be valid.
pub fn held_releases(scenario: &Scenario) -> Vec<Problem> {
    let problem = |(name, service): (&String, &Service)| {
        let stateful = service.stateful.filter(|_| scenario.releases.iter().any(|release| release.service == *name))?;
        let (field, message, help) = match (stateful.update, stateful.partition) {
            (StatefulUpdate::OnDelete, _) => (
                "update",
                format!("a release of {name} updates only the pods that something else deletes"),
                "add `DeletePods` actions, or use `update: RollingUpdate` to test a complete rollout",
            ),
            (_, 0) => return None,
            (_, partition) => (
                "partition",
                format!("a release of {name} never reaches the pods below ordinal {partition}"),
                "set `partition: 0` to test a complete rollout",
            ),
        };
        Some(Problem::new(Code::Unmeasured, format!("services.{}.stateful.{field}", key(name)), message).help(help))
    };
    scenario.services.iter().filter_map(problem).collect()
}

impl Check<'_> {
    /// Validates the `stateful` settings of the service at `path`.
    pub(super) fn stateful(&mut self, path: &str, service: &Service) {
        let Some(stateful) = service.stateful else { return };
        self.model(&format!("{path}.stateful"), stateful.validate());
        self.stateful_rollout(&format!("{path}.rollout"), service, service.rollout.as_ref());
        if stateful.volume.is_some_and(|volume| volume.scope == VolumeScope::Node) {
            let path = format!("{path}.stateful.volume.scope");
            self.at_most(&path, "local volumes", replicas_max(service) as usize, LOCAL_VOLUMES_MAX);
            if self.scenario.nodes.is_empty() {
                let message = "a local volume requires `nodes`; without them, each new pod gets a new node";
                self.advise(Code::InvalidValue, path, message, "add a node pool, or use `scope: Zone`");
            }
        }
    }

    /// Checks that a StatefulSet can carry out `rollout`.
    pub(super) fn stateful_rollout(&mut self, path: &str, service: &Service, rollout: Option<&Rollout>) {
        let help = "use `Rolling(max_surge: 0, max_unavailable: 1)`; for a canary, set `stateful.partition`";
        match rollout.filter(|_| service.stateful.is_some()) {
            None => {}
            Some(Rollout::Rolling(rolling)) => {
                if !matches!(rolling.max_surge, Amount::Count(0) | Amount::Percent(0)) {
                    let message = format!(
                        "a StatefulSet has at most one pod per ordinal, so `max_surge` must be 0, found {}",
                        rolling.max_surge
                    );
                    self.advise(Code::InvalidValue, format!("{path}.max_surge"), message, help);
                }
                if rolling.pod_replacement != PodReplacement::default() {
                    let message =
                        "`pod_replacement` has no effect: a StatefulSet always waits until the old pod is gone";
                    self.invalid(&format!("{path}.pod_replacement"), message);
                }
            }
            Some(other) => {
                let message = format!("a StatefulSet cannot use the rollout strategy {}", other.name());
                self.advise(Code::InvalidValue, path, message, help);
            }
        }
    }
}
