//! The scenario library and its data files, compiled into the binary so that their names work in any folder.

use std::path::Path;

use gameday_loader::text::{Diagnostic, Source};
use gameday_loader::{DataFiles, outages};

macro_rules! embed {
    ($suffix:literal: $($name:literal)*) => { &[$(($name, include_str!(concat!("../../../scenarios/", $name, $suffix)))),*] };
}

/// The name and text of each scenario of the library. The public incidents are in [`outages`].
pub static SCENARIOS: &[(&str, &str)] = embed! { ".ron":
    "ab-test" "active-active" "alerts-that-sleep" "api-overload" "bad-canary" "balancers" "black-friday"
    "black-friday-100x" "black-friday-by-hand" "blue-green-switch" "broker-outage" "broker-restart"
    "bulkhead-saves-checkout" "burn-rates" "cache-aware-hotspot" "canary-and-hpa" "cascading-failure" "chaos-monkey"
    "check-after-rollback" "cluster-per-region" "cold-cache" "cold-model" "cold-start" "consumer-lag"
    "control-plane-down" "cpu-throttling" "durability" "ensemble" "failover-loses-writes" "fan-out"
    "fast-node-replacement" "five-nines" "friday-deploy" "gameday" "gitops-reverts-fix" "gorilla" "grpc-scale-out"
    "hello" "hot-key" "hot-swap" "keep-alive-race" "kong" "latency-monkey" "llm-day" "lost-disk" "model-registry"
    "model-selection" "multi-region" "nearest-region" "no-trace-of-it" "no-way-back" "noisy-neighbour" "noisy-pager"
    "object-store" "overload-shedding" "pipeline-rework" "pool-exhaustion" "prefill-storm" "primary-failover"
    "raft-elections" "raft-kv" "raft-nemesis" "reconnect-storm" "release-strategies" "replica-lag" "request-from-india"
    "resilience-score" "resilience-stack" "restore-drill" "retry-storm" "retry-storm-survives" "rolling-loses-requests"
    "rolling-members" "rolling-zero-downtime" "rollout-scales-hpa" "saturated-cache" "scripted-autoscaler"
    "self-healing" "shadow-that-hurts" "slow-dependency" "slow-start-hpa" "small-model-first" "snapshot-loop" "sold-out"
    "split-brain" "spot-reclaim" "staging" "stuck-stateful-set" "tail-hedging" "ten-million-users" "tight-liveness"
    "token-refresh" "two-primaries" "vector-search" "waiting-room" "worldcup98" "worldcup98-autoscaled" "zone-outage"
};

/// The path and text of each built-in study. No scenario has the name of one.
static STUDIES: &[(&str, &str)] = embed! { ".ron":
    "studies/autoscalers" "studies/failovers" "studies/load-balancers" "studies/raft-settings" "studies/retry-policies"
    "studies/rollouts"
};

/// The path and text of each data file that the library's scenarios use.
pub static DATA: &[(&str, &str)] = embed! { "":
    "data/AZURE-LLM-NOTICE.txt" "data/WORLDCUP98-NOTICE.txt" "data/alerts/deployments.yaml"
    "data/alerts/each-instance.yaml" "data/alerts/one-window.yaml" "data/alerts/ratios.yaml"
    "data/alerts/symptoms-first.yaml" "data/alerts/traffic.yaml" "data/azure-llm-conversation.csv"
    "data/black-friday-last-year.csv" "data/worldcup98.csv"
};

/// Third-party data, and the notice that must accompany each copy of it.
const NOTICES: [(&str, &str); 2] = [
    ("data/azure-llm-conversation.csv", "data/AZURE-LLM-NOTICE.txt"),
    ("data/worldcup98.csv", "data/WORLDCUP98-NOTICE.txt"),
];

/// The name and text of every built-in scenario, outages included.
pub fn all() -> Vec<(&'static str, &'static str)> {
    [SCENARIOS, outages::OUTAGES].concat()
}

/// The name and text of every built-in study.
pub fn studies() -> Vec<(&'static str, &'static str)> {
    STUDIES.iter().map(|(path, text)| (path.trim_start_matches("studies/"), *text)).collect()
}

/// The text of the built-in scenario called `name`.
pub fn text(name: &str) -> Option<&'static str> {
    all().into_iter().find_map(|(known, text)| (known == name).then_some(text))
}

/// Reads the file at `path`, or the built-in scenario or study of that name. A local file called `NAME` or `NAME.ron`
/// takes precedence.
///
/// # Errors
///
/// Returns the same errors as [`Source::read`].
pub fn read(path: &str) -> Result<Source, Diagnostic> {
    Source::read_or_built_in(path, &[all(), studies()].concat())
}

/// Whether [`read`] takes `path` from the library rather than from a local file.
pub fn provides(path: &str) -> bool {
    text(path).is_some() && !Path::new(path).is_file() && !Path::new(&format!("{path}.ron")).is_file()
}

/// Returns where to look for the data files of the scenario at `path`: first in `folder` and then, for a built-in
/// scenario, in [`DATA`].
pub fn data_files<'a>(path: &str, folder: &'a Path) -> DataFiles<'a> {
    DataFiles::in_folder(folder).or_built_in(if provides(path) { DATA } else { &[] })
}

/// If `content` is one of the built-in third-party data files, returns the path and text of the notice that must
/// accompany it.
pub fn notice(content: &[u8]) -> Option<(&'static str, &'static str)> {
    let (file, _) = DATA.iter().find(|(_, text)| text.as_bytes() == content)?;
    let (_, notice) = NOTICES.iter().find(|(data, _)| data == file)?;
    DATA.iter().find(|(path, _)| path == notice).copied()
}
