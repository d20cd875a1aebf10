//! The output of `gameday list` without a name: where to start, then the scenarios and building blocks by topic.

use gameday_loader::catalog;

use super::{columns, wrapped};

/// Commands for a newcomer, and what each shows.
const FIRST_STEPS: [(&str, &str); 5] = [
    ("gameday run black-friday --open", "See whether an autoscaler keeps up with a surge."),
    ("gameday sweep autoscalers", "Compare six autoscalers on the same traffic."),
    ("gameday play retry-storm", "Inject faults by hand, in the browser."),
    ("gameday audit .", "Find the weak points of the system that a repository deploys."),
    ("gameday new --out shop.ron", "Start a scenario of your own."),
];

/// The built-in scenarios by topic, as in scenarios/README.md.
pub(crate) const TOPICS: [(&str, &str); 10] = [
    ("Queueing and load balancing", "hello balancers fan-out tail-hedging request-from-india nearest-region"),
    (
        "Overload and resilience patterns",
        "retry-storm retry-storm-survives reconnect-storm overload-shedding cascading-failure waiting-room \
         bulkhead-saves-checkout pool-exhaustion slow-dependency token-refresh resilience-stack resilience-score",
    ),
    (
        "Capacity and autoscaling",
        "black-friday black-friday-100x black-friday-by-hand worldcup98 worldcup98-autoscaled scripted-autoscaler \
         slow-start-hpa cpu-throttling noisy-neighbour cold-start grpc-scale-out keep-alive-race sold-out \
         spot-reclaim",
    ),
    (
        "Kubernetes, zones and regions",
        "self-healing fast-node-replacement tight-liveness stuck-stateful-set zone-outage multi-region \
         control-plane-down cluster-per-region api-overload",
    ),
    ("Chaos engineering", "chaos-monkey latency-monkey gorilla kong gameday"),
    (
        "Releases",
        "rolling-zero-downtime rolling-loses-requests blue-green-switch bad-canary release-strategies ab-test \
         shadow-that-hurts canary-and-hpa rollout-scales-hpa no-way-back check-after-rollback friday-deploy \
         pipeline-rework staging gitops-reverts-fix",
    ),
    (
        "Databases, caches and streams",
        "cold-cache hot-key ten-million-users replica-lag primary-failover failover-loses-writes two-primaries \
         active-active durability restore-drill object-store vector-search broker-outage consumer-lag \
         broker-restart saturated-cache",
    ),
    (
        "Consensus (Raft)",
        "raft-kv raft-elections raft-nemesis split-brain rolling-members lost-disk snapshot-loop five-nines",
    ),
    ("Alerting and observability", "burn-rates alerts-that-sleep noisy-pager no-trace-of-it"),
    (
        "Model serving",
        "llm-day prefill-storm cache-aware-hotspot cold-model hot-swap small-model-first ensemble model-registry \
         model-selection",
    ),
];

const FOOTER: &str = "\
Run `gameday list --verbose` for a description of each.
Run `gameday list NAME` for the fields of one of these, or of a type such as Service, Fault or Study.
NAME can also be a field, an upstream name such as minReadySeconds, or a metric.
Run `gameday list metrics` for the metrics that `expect`, --metric and --goal accept.
";

/// Names or files with their descriptions.
type Described = [(String, String)];

/// Formats the overview of the user's `files`, the `library` and the `outages`. `is_verbose` describes every name.
pub(super) fn overview([files, library, outages]: [&Described; 3], is_verbose: bool, width: usize) -> String {
    let described = |rows: &Described| {
        columns(&Vec::from_iter(rows.iter().map(|(name, about)| (name.clone(), about.as_str()))), width)
    };
    let groups = |groups: Vec<(String, Vec<(String, String)>)>| match is_verbose {
        true => String::from_iter(groups.iter().map(|(heading, rows)| format!("\n{heading}\n{}", described(rows)))),
        false => {
            let names = |rows: &Described| Vec::from_iter(rows.iter().map(|(name, _)| name.as_str())).join(", ");
            described(&Vec::from_iter(groups.iter().map(|(heading, rows)| (heading.clone(), names(rows)))))
        }
    };
    let topic = |(heading, names): (&str, &str)| {
        let rows = names.split(' ').filter_map(|name| library.iter().find(|(own, _)| own == name).cloned());
        (heading.to_owned(), rows.collect())
    };
    let choices = catalog::choices();
    let families = choices.chunk_by(|choice, next| choice.family == next.family).map(|family| {
        (family[0].family.clone(), family.iter().map(|choice| (choice.name.clone(), choice.about.clone())).collect())
    });
    let sections = [
        ("Start here", columns(&FIRST_STEPS.map(|(command, about)| (command.to_owned(), about)), width)),
        ("Your scenarios and studies", described(files)),
        (
            "Built-in scenarios (gameday run NAME, or copy one with gameday new NAME --out FILE)",
            groups(TOPICS.map(topic).into()),
        ),
        ("Built-in studies (gameday sweep NAME)", described(&scenarios::built_in_studies())),
        ("Published outages (gameday run NAME --task tests your fix)", described(outages)),
        ("Building blocks of a scenario", groups(families.collect())),
    ];
    let sections = sections.into_iter().filter(|(_, text)| !text.is_empty());
    String::from_iter(sections.map(|(heading, text)| format!("{}{text}\n", wrapped(heading, width, 0)))) + FOOTER
}

#[cfg(test)]
mod tests {
    #[test]
    fn every_built_in_scenario_has_one_topic_and_a_description() {
        let mut listed = Vec::from_iter(super::TOPICS.iter().flat_map(|(_, names)| names.split(' ')));
        listed.sort_unstable();
        let mut library = scenarios::built_in_library();
        library.sort();
        assert_eq!(listed, Vec::from_iter(library.iter().map(|(name, _)| name)));
        assert_eq!(library.iter().find(|(_, about)| about.is_empty()), None);
    }
}
