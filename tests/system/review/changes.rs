//! Tests that `gameday review` flags harmful manifest changes with their line numbers, and passes harmless changes.

use super::{SHOP, edited, review, scratch};

const GRACE: &str = "      terminationGracePeriodSeconds: 40\n";
const READINESS: &str =
    "        readinessProbe:\n          httpGet: {path: /ready, port: 8080}\n          periodSeconds: 5\n";
const PRE_STOP: &str = "        lifecycle: {preStop: {sleep: {seconds: 4}}}\n";
const BUDGET: &str = "apiVersion: policy/v1\nkind: PodDisruptionBudget\nmetadata: {name: orders}\n\
                      spec: {maxUnavailable: 1, selector: {matchLabels: {app: orders}}}\n";
const STRATEGY: &str = "    rollingUpdate:\n      maxSurge: 1\n      maxUnavailable: 0\n";

/// Makes a harmful edit (`old` to `new`) along with harmless ones, and asserts that the review blames only the harmful
/// edit's lines.
fn assert_flagged(old: &str, new: &str) {
    let scratch = scratch();
    let head = edited(&edited(SHOP, old, new), "example/web:1", "example/web:2");
    let (code, found) = review(&scratch, SHOP, &edited(&head, "periodSeconds: 4", "periodSeconds: 3"), "");
    assert_eq!(code, 4, "{found:#}");
    let first = 1 + SHOP[..SHOP.find(old).unwrap()].matches('\n').count() as u64;
    let lines = first..first + old.lines().count().max(new.lines().count()) as u64;
    let worse = found["findings"].as_array().unwrap().iter().filter(|finding| finding["effect"] == "worse");
    let blamed =
        worse.chain(found["mistakes"].as_array().unwrap()).flat_map(|finding| finding["changes"].as_array().unwrap());
    let blamed: Vec<u64> =
        blamed.map(|at| found["changes"][at.as_u64().unwrap() as usize]["line"].as_u64().unwrap()).collect();
    assert!(!blamed.is_empty() && blamed.iter().all(|line| lines.contains(line)), "{lines:?}: {found:#}");
}

/// Asserts that replacing `old` with `new` passes the review. `GAMEDAY_REVIEW_SEEDS` sets how many seeds are tried.
fn assert_passes(old: &str, new: &str) {
    for seed in 1..=std::env::var("GAMEDAY_REVIEW_SEEDS").map_or(1, |seeds| seeds.parse().unwrap()) {
        let (code, found) = review(&scratch(), SHOP, &edited(SHOP, old, new), &format!("--seed {seed}"));
        assert_eq!((code, &found["verdict"]), (0, &"no_regression".into()), "{found:#}");
    }
}

/// Defines one test per change. All but the first belong to the long suite `reviews`.
macro_rules! cases {
    ($check:ident: $first:ident: $first_old:expr => $first_new:expr, $($name:ident: $old:expr => $new:expr,)*) => {
        #[test]
        fn $first() {
            $check($first_old, $first_new);
        }

        $(
            #[test]
            #[ignore = "long suite: reviews"]
            fn $name() {
                $check($old, $new);
            }
        )*
    };
}

cases! { assert_flagged:
    one_replica: "replicas: 3" => "replicas: 1",
    no_readiness_probe: READINESS => "",
    a_rare_readiness_probe: "periodSeconds: 5" => "periodSeconds: 120",
    no_pre_stop_hook: PRE_STOP => "",
    no_grace_period: PRE_STOP => &format!("{PRE_STOP}      terminationGracePeriodSeconds: 0\n"),
    no_disruption_budget: BUDGET => "",
    a_budget_that_blocks_drains: "{maxUnavailable: 1," => "{minAvailable: 3,",
    one_zone: GRACE => &format!("{GRACE}      nodeSelector: {{topology.kubernetes.io/zone: eu-west-1a}}\n"),
    recreate: STRATEGY => "    type: Recreate\n",
    all_pods_unavailable: "maxUnavailable: 0" => "maxUnavailable: 100%",
    a_low_cpu_limit: "cpu: 1\n" => "cpu: 200m\n",
    a_low_autoscaler_maximum: "maxReplicas: 5" => "maxReplicas: 2",
    an_unreachable_autoscaler_target: "Utilization: 60" => "Utilization: 300",
    an_impatient_liveness_probe: "periodSeconds: 10" => "periodSeconds: 1",
    a_liveness_probe_without_tolerance: "periodSeconds: 10" => "periodSeconds: 2\n          failureThreshold: 1",
    a_lax_disruption_budget: "{maxUnavailable: 1," => "{maxUnavailable: 2,",
    a_selector_without_pods: "  selector: {app: orders}" => "  selector: {app: order}",
    a_wrong_target_port: "targetPort: 8080" => "targetPort: 9090",
    a_short_timeout: "timeout: 2s" => "timeout: 100ms",
    no_timeout: "    timeout: 2s\n" => "",
    no_retries: "attempts: 2" => "attempts: 0",
    little_memory: "256Mi}\n          limits:\n            cpu: 1\n            memory: 512Mi" =>
        "32Mi}\n          limits:\n            cpu: 1\n            memory: 32Mi",
}

cases! { assert_passes:
    a_fourth_replica: "replicas: 3" => "replicas: 4",
    twice_the_replicas: "replicas: 3" => "replicas: 6",
    a_new_image: "orders:1" => "orders:2",
    a_label: "{labels: {app: orders}}" => "{labels: {app: orders, team: shop}}",
    an_annotation: "{labels: {app: web}}" => "{labels: {app: web}, annotations: {owner: shop}}",
    a_comment: GRACE => &format!("      # Long enough to drain.\n{GRACE}"),
    a_variable: "env: [" => "env: [{name: LOG_LEVEL, value: debug}, ",
    a_longer_grace_period: "Seconds: 40" => "Seconds: 60",
    a_longer_pre_stop_hook: "sleep, \"5\"" => "sleep, \"10\"",
    a_higher_cpu_limit: "cpu: 1\n" => "cpu: 2\n",
    a_higher_cpu_request: "cpu: 100m" => "cpu: 250m",
    more_memory: "memory: 512Mi" => "memory: 1Gi",
    a_higher_autoscaler_maximum: "maxReplicas: 5" => "maxReplicas: 9",
    a_higher_autoscaler_minimum: "minReplicas: 2" => "minReplicas: 3",
    a_more_frequent_readiness_probe: "periodSeconds: 5" => "periodSeconds: 3",
    an_equivalent_budget: "{maxUnavailable: 1," => "{minAvailable: 2,",
    a_slightly_longer_timeout: "timeout: 2s" => "timeout: 3s",
    a_third_retry: "attempts: 2" => "attempts: 3",
    a_zone_spread: GRACE => &format!(
        "{GRACE}      topologySpreadConstraints: [{{maxSkew: 1, topologyKey: topology.kubernetes.io/zone, \
         whenUnsatisfiable: ScheduleAnyway, labelSelector: {{matchLabels: {{app: orders}}}}}}]\n"
    ),
    an_unrelated_service: BUDGET => &format!(
        "{BUDGET}---\napiVersion: apps/v1\nkind: Deployment\nmetadata: {{name: docs}}\nspec: {{selector: {{matchLabels: \
         {{app: docs}}}}, template: {{metadata: {{labels: {{app: docs}}}}, spec: {{containers: [{{name: docs, \
         image: example/docs, ports: [{{containerPort: 80}}]}}]}}}}}}\n"
    ),
}
