//! Writes the pods of a dump, and the releases that are under way in it.

use std::borrow::Cow;

use super::endpoints::Plan;
use super::span;
use crate::ron_output::{Entry, element, field, fields, list, plain, text};
use crate::system::{LivePod, System, Workload};

/// The names of the two versions in a rollout.
const PREVIOUS: &str = "previous";
const CURRENT: &str = "current";
/// Ages are rounded down to whole days, hours or minutes once they are at least twice as long. Kubernetes compares them
/// on a logarithmic scale.
const AGE_UNITS: [f64; 3] = [86_400.0, 3_600.0, 60.0];

/// The fields `owner`, `version` and `running` of a workload's service.
pub(super) fn entries(workload: &Workload) -> Vec<Entry> {
    let is_rolling = workload.live.previous.is_some();
    let pod = |pod: &LivePod| {
        let unit = AGE_UNITS.into_iter().find(|unit| pod.age_seconds >= 2.0 * unit).unwrap_or(1.0);
        let all = [
            pod.node.as_ref().map(|node| field("node", text(node))),
            (is_rolling && !pod.is_previous).then(|| field("version", text(CURRENT))),
            pod.condition.map(|condition| field("condition", plain(condition))),
            (pod.age_seconds > 0.0).then(|| field("age", span((pod.age_seconds / unit).floor() * unit))),
        ];
        element(fields("", all.into_iter().flatten().collect()))
    };
    let is_daemon = workload.kind == "DaemonSet";
    let pods = workload.live.pods.iter().filter(|pod| pod.node.is_some() || !is_daemon);
    let owner = if is_daemon { Some("DaemonSet") } else { workload.placement.is_bare.then_some("Nobody") };
    let owner = owner.map(|owner| field("owner", plain(owner)));
    let version = is_rolling.then(|| field("version", text(PREVIOUS)));
    let running = field("running", list(pods.map(pod).collect()));
    let running = if workload.live.is_stopped { running } else { running.optional() };
    owner.into_iter().chain(version).chain([running]).collect()
}

/// The workload as it was before the rollout that is under way, if there is one.
pub(super) fn first_version(workload: &Workload) -> Cow<'_, Workload> {
    let main = workload.main().map(|main| [main.requests, main.limits]);
    let Some([mut requests, limits]) = workload.live.previous.filter(|own| Some(*own) != main) else {
        return Cow::Borrowed(workload);
    };
    // All versions of a service have the same memory limit.
    let limit = workload.main().and_then(|main| main.effective_limits().memory_bytes).unwrap_or(f64::MAX);
    requests.memory_bytes = requests.memory_bytes.map(|size| size.min(limit));
    let mut previous = workload.clone();
    previous.set_resources([requests, limits]);
    Cow::Owned(previous)
}

impl System {
    /// The field `releases`, with the rollouts that are under way.
    pub(super) fn releases_under_way(&self, plan: &Plan<'_>) -> Entry {
        let release = |workload: &Workload| {
            let is_changed = matches!(first_version(workload), Cow::Owned(_));
            let pod = is_changed.then(|| self.pod(workload, plan, &mut Vec::new()));
            let version = fields("", [field("name", text(CURRENT))].into_iter().chain(pod).collect());
            let when = fields("At", vec![element(text("0s"))]);
            element(fields(
                "",
                vec![field("service", text(&workload.name)), field("when", when), field("version", version)],
            ))
        };
        let rolling = self.workloads.iter().filter(|workload| workload.live.previous.is_some());
        field("releases", list(rolling.map(release).collect())).optional()
    }
}
