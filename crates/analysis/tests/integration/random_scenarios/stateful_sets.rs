//! Turns the services of a generated cluster into StatefulSets, and adds ways to release their pods from lost nodes.

use std::path::Path;

use gameday_loader::text::Source;
use sim_core::{Draw, RequestRng};

const ROLLOUTS: &[&str] = &[
    "Rolling(max_surge: 0, max_unavailable: 1)",
    r#"Rolling(max_surge: 0, max_unavailable: "60%", min_ready: "5s")"#,
    r#"Rolling(max_surge: 0, max_unavailable: 1, progress_deadline: "30s", undo: true)"#,
];
const STATEFUL_SET_SETTINGS: &[&str] = &[
    "pod_management=Parallel",
    "update=OnDelete",
    "partition=2",
    "volume=(scope: Zone)",
    r#"volume=(scope: Region, attach: "0s")"#,
    "volume=(scope: Node)",
];
const NODE_LIFECYCLE_SETTINGS: &[&str] = &["out_of_service_after=10s", "delete_after=30s", "toleration=5s"];
const ACTIONS: &[&str] = &["OutOfService", "DeleteNodes", "ForceDeletePods"];

/// Adds random StatefulSet and node lifecycle settings to a scenario, keeping only those that validate.
pub(super) fn extend(seed: u64, text: &str) -> String {
    let mut rng = RequestRng::new(seed).branch(1);
    let load = |source: &Source| gameday_analysis::parse(&Source::new("swarm", source.text()), Path::new(".")).ok();
    let mut source = Source::new("swarm", text);
    let scenario = load(&source).expect("a generated scenario is valid").scenario;
    // Group the overrides by change, because the overrides of one change validate only when applied together.
    let mut changes: Vec<Vec<String>> = Vec::new();
    for name in scenario.services.keys() {
        let rollout = ROLLOUTS[rng.below(ROLLOUTS.len())];
        let releases = scenario.releases.iter().enumerate().filter(|(_, release)| release.service == *name);
        let own = releases.map(|(index, _)| format!("releases[{index}].rollout=None"));
        let settings = [format!("services.{name}.stateful=(volume: ())"), format!("services.{name}.rollout={rollout}")];
        changes.push(own.chain(settings).collect());
        let chosen = STATEFUL_SET_SETTINGS.iter().filter(|_| rng.chance(0.25));
        changes.extend(chosen.map(|setting| vec![format!("services.{name}.stateful.{setting}")]));
    }
    let chosen = NODE_LIFECYCLE_SETTINGS.iter().filter(|_| rng.chance(0.25));
    changes.extend(chosen.map(|setting| vec![format!("cluster.node_lifecycle.{setting}")]));
    let action = |what: &&str| {
        let takes = rng.below(90);
        rng.chance(0.3).then(|| format!(r#"(do: {what}, when: On(fact: NodeLost), takes: "{takes}s")"#))
    };
    let actions: Vec<String> = ACTIONS.iter().filter_map(action).collect();
    changes.push(vec![format!("actions=[{}]", actions.join(", "))]);
    for overrides in changes {
        let changed = overrides.iter().try_fold(source.clone(), |source, change| source.set(change).ok());
        if let Some(changed) = changed.filter(|changed| load(changed).is_some()) {
            source = changed;
        }
    }
    source.text().to_owned()
}
