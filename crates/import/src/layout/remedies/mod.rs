//! Applies the usual remedies to a copy of the user's files, and writes them as patches.
//!
//! A remedy is first an [`ObjectChange`] of the rendered objects. The edits of manifests, overlays, values and
//! templates that could have that effect are then tried in turn, by rendering the target again. If none has it, the
//! rendered text is edited.

mod candidates;
mod diff;
mod edit;
mod object_change;
mod template;

pub use self::diff::{file_diff, redacted_file_diff, shown_lines};
pub(super) use self::edit::Edit;
pub use self::edit::Patch;
use self::object_change::ObjectChange;
pub(super) use self::object_change::Objects;
use super::Snapshot;
use super::targets::Target;
use crate::Location;

/// A change that removes a weak point of one workload.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Remedy {
    /// Runs at least two replicas.
    SecondReplica,
    /// Adds a readiness probe that connects to the serving port.
    ReadinessProbe,
    /// Adds a preStop hook that sleeps.
    PreStop,
    /// Makes a rollout start a new pod before it stops an old one.
    SurgeFirst,
    /// Makes a rollout stop an old pod before it starts a new one.
    StopFirst,
    /// Adds a disruption budget that allows one eviction.
    Budget,
    /// Makes the disruption budget allow one eviction.
    BudgetOfOne,
    /// Makes the liveness probe wait 30 s before it restarts a container.
    PatientLiveness,
    /// Makes Compose restart a container that has exited.
    Restart,
}

/// A target with one more remedy.
#[derive(Debug)]
pub struct Remedied {
    /// The target, which reads the edited copies.
    pub target: Target,
    /// The target as it is now imported.
    pub snapshot: Snapshot,
    /// The edits of the user's files. Empty if only the rendered text could be edited.
    pub patch: Patch,
    /// The remedy alone, as a diff of the user's files or else of the rendered text. It has no context, and hides what
    /// could be a secret.
    pub diff: String,
    /// Whether a file that could have been patched is not in UTF-8.
    pub has_other_encoding: bool,
}

impl Target {
    /// Applies `remedy` to the workload `service`. `snapshot` is this target as it is. Returns `None` if the remedy does not
    /// suit the workload.
    pub fn remedied(&self, snapshot: &Snapshot, service: &str, remedy: Remedy) -> Option<Remedied> {
        let before = Objects::of(snapshot);
        let change = ObjectChange::of(remedy, service, snapshot, before)?;
        let candidates = candidates::edits(&change, self, snapshot);
        let has_other_encoding = candidates.iter().flatten().any(Edit::has_other_encoding);

        let attempt = |edits: Vec<Edit>| {
            let mut target = self.clone();
            edits.iter().try_for_each(|edit| edit.apply_to_copy(&mut target.request.disk))?;
            target.edits.extend(edits.iter().cloned());
            let loaded = target.load().ok().filter(|loaded| change.is_made(before, Objects::of(loaded)))?;
            if edits.iter().any(Edit::is_of_template) && !change.is_only_change(Objects::of(&loaded)) {
                return None;
            }

            let patch = Patch::of(edits.iter().filter(|edit| !edit.is_rendered).cloned().collect());
            if !patch.applies() {
                return None;
            }
            let diff =
                if patch.is_empty() { edits[0].rendered_diff(snapshot)? } else { patch.redacted_diff(&self.root) };
            Some(Remedied { target, snapshot: loaded, patch, diff, has_other_encoding })
        };
        candidates.into_iter().find_map(attempt)
    }
}

impl Snapshot {
    /// Whether the pods of `service` have no port and no Service, so that a request to them can only be invented.
    pub fn has_no_port(&self, service: &str) -> bool {
        let system = &self.imported.system;
        system.workload(service).is_some_and(|workload| system.has_no_port(workload))
    }

    /// Whether the files give the workload `service` no pod. The import then gives it one.
    pub fn is_scaled_to_zero(&self, service: &str) -> bool {
        let system = &self.imported.system;
        system.workload(service).is_some_and(|own| own.replicas == 0)
            && system.autoscalers.iter().all(|own| own.target != service)
    }

    /// Where the setting that `remedy` changes is written or belongs. Without a remedy, where the workload is.
    pub fn place_of(&self, service: &str, remedy: Option<Remedy>) -> Option<Location> {
        let change = remedy.and_then(|remedy| ObjectChange::of(remedy, service, self, Objects::of(self)));
        let own = || self.imported.system.workload(service)?.origins.of("").find_map(|own| own.location()).cloned();
        change.map(|change| change.location).or_else(own)
    }
}
