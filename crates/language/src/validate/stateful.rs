//! Validates StatefulSets, and rejects the rollouts that they cannot have.

use models::amount::Amount;
use models::rollout::Rollout;
use models::stateful::VolumeScope;

use super::Check;
use super::targets::replicas_max;
use crate::schema::Service;
use crate::text::Code;

/// Each local volume needs a scheduling class of its own, and the scheduler's work grows with their square.
const LOCAL_VOLUMES_MAX: usize = 1_000;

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
            }
            Some(other) => {
                let message = format!("a StatefulSet cannot use the rollout strategy {}", other.name());
                self.advise(Code::InvalidValue, path, message, help);
            }
        }
    }
}
