//! Tests of invalid node pools, placement constraints, and scheduler and node autoscaler settings.

use insta::assert_snapshot;

use super::*;

#[test]
fn invalid_node_pools_and_oversized_pods_are_rejected() {
    let output = errors_after(&[
        ("cpu: \"8\"", "cpu: 8"),
        ("cpu: \"8\"", "cpu: \"0\""),
        ("memory: \"8GiB\"", "memory: \"8GiB\", pods: 0, price: -1"),
        ("regions: [\"eu\"]", "regions: [\"er\"]"),
        ("pod: (cpu: \"1\", cpu_limit: \"2\"", "pod: (cpu: \"9\", cpu_limit: \"10\""),
        ("count: 9, cpu: \"8\"", "count: 999999, cpu: \"8\""),
    ]);
    assert_snapshot!(output, @r#"
    error[E005]: expected cores as text, such as "2" or "500m", found the number 8
      --> shop.ron:12:37
       |
    12 |     nodes: { "big": (count: 9, cpu: 8, memory: "32GiB"), "small": (count: 3, cpu: "2", memory: "8GiB", regions: ["eu"]) },
       |                                     ^ at nodes.big.cpu
       |
       = help: write "8"

    error[E007]: `cpu` must be greater than 0
      --> shop.ron:12:37
       |
    12 |     nodes: { "big": (count: 9, cpu: "0", memory: "32GiB"), "small": (count: 3, cpu: "2", memory: "8GiB", regions: ["eu"]) },
       |                                     ^^^ at nodes.big.cpu

    error[E007]: `pods` must be at least 1
      --> shop.ron:12:112
       |
    12 | ..., "small": (count: 3, cpu: "2", memory: "8GiB", pods: 0, price: -1, regions: ["eu"]) },
       |                                                          ^ at nodes.small.pods

    error[E007]: the price per node-hour must be between 0 and 1000000000, found -1
      --> shop.ron:12:122
       |
    12 | ...(count: 3, cpu: "2", memory: "8GiB", pods: 0, price: -1, regions: ["eu"]) },
       |                                                         ^^ at nodes.small.price

    error[E008]: unknown region "er"
      --> shop.ron:12:116
       |
    12 |     nodes: { "big": (count: 9, cpu: "8", memory: "32GiB"), "small": (count: 3, cpu: "2", memory: "8GiB", regions: ["er"]) },
       |                                                                                                                    ^^^^ at nodes.small.regions[0]
       |
       = help: did you mean `eu`? (known: us, eu)

    error[E007]: no node is large enough for a pod that requests CPU 9, memory 256MiB
      --> shop.ron:17:13
       |
    17 |             pod: (cpu: "9", cpu_limit: "10", memory: "256MiB", pull: "5s", startup: LogNormal(mean: "3s", cv: 0.5)),
       |             ^^^ at services.shop.pod
       |
       = help: pool "big" has CPU 8, memory 32GiB; pool "small" has CPU 2, memory 8GiB

    error[E007]: too many nodes: the limit is 100000, found 1000002
      --> shop.ron:12:5
       |
    12 |     nodes: { "big": (count: 999999, cpu: "8", memory: "32GiB"), "small": (count: 3, cpu: "2", memory: "8GiB", regions: ["eu"]) },
       |     ^^^^^ at nodes
    "#);
}

#[test]
fn invalid_node_scaling_labels_and_taints_are_rejected() {
    let output = errors_after(&[
        ("cpu: \"8\", memory: \"32GiB\"", "cpu: \"8\", memory: \"32GiB\", scale: (min: 5, max: 3)"),
        ("cpu: \"8\", memory: \"32GiB\"", "cpu: \"8\", memory: \"32GiB\", scale: (max: 0)"),
        (
            "cpu: \"8\", memory: \"32GiB\"",
            "cpu: \"8\", memory: \"32GiB\", provision: Empirical(file: \"no-provision.csv\")",
        ),
        ("cpu: \"8\", memory: \"32GiB\"", "cpu: \"8\", memory: \"32GiB\", spot: (lifetime: Exponential(mean: \"0s\"))"),
        ("cpu: \"8\", memory: \"32GiB\"", "cpu: \"8\", memory: \"32GiB\", labels: {\"pool\": \"mine\"}"),
        ("cpu: \"8\", memory: \"32GiB\"", "cpu: \"8\", memory: \"32GiB\", taints: [(key: \"\", effect: NoSchedule)]"),
        ("crash_loop: (max: \"1min\")", "node_autoscaler: (scan_interval: \"0s\")"),
    ]);
    assert_snapshot!(output, @r#"
    error[E007]: `max` must be at least `min` (5), found 3
      --> shop.ron:12:80
       |
    12 |     nodes: { "big": (count: 9, cpu: "8", memory: "32GiB", scale: (min: 5, max: 3)), "small": (count: 3, cpu: "2", memory: "8GiB", re...
       |                                                                                ^ at nodes.big.scale.max

    error[E007]: `count` must be within the pool's `scale` range, 0 to 0, found 9
      --> shop.ron:12:29
       |
    12 |     nodes: { "big": (count: 9, cpu: "8", memory: "32GiB", scale: (max: 0)), "small": (count: 3, cpu: "2", memory: "8GiB", regions: [...
       |                             ^ at nodes.big.count

    error[E016]: ../../scenarios/no-provision.csv: cannot be read: No such file or directory (os error 2)
      --> shop.ron:12:70
       |
    12 |     nodes: { "big": (count: 9, cpu: "8", memory: "32GiB", provision: Empirical(file: "no-provision.csv")), "small": (count: 3, cpu: ...
       |                                                                      ^^^^^^^^^ at nodes.big.provision

    error[E007]: `mean` must be greater than 0s; for a zero duration, write Constant("0s")
      --> shop.ron:12:76
       |
    12 |     nodes: { "big": (count: 9, cpu: "8", memory: "32GiB", spot: (lifetime: Exponential(mean: "0s"))), "small": (count: 3, cpu: "2", ...
       |                                                                            ^^^^^^^^^^^ at nodes.big.spot.lifetime.Exponential

    error[E007]: label `pool` is reserved for the pool name; use another key
      --> shop.ron:12:76
       |
    12 |     nodes: { "big": (count: 9, cpu: "8", memory: "32GiB", labels: {"pool": "mine"}), "small": (count: 3, cpu: "2", memory: "8GiB", r...
       |                                                                            ^^^^^^ at nodes.big.labels.pool

    error[E007]: a taint's `key` must not be empty
      --> shop.ron:12:74
       |
    12 |     nodes: { "big": (count: 9, cpu: "8", memory: "32GiB", taints: [(key: "", effect: NoSchedule)]), "small": (count: 3, cpu: "2", me...
       |                                                                          ^^ at nodes.big.taints[0].key

    error[E007]: must be greater than 0s
     --> shop.ron:9:42
      |
    9 |         node_autoscaler: (scan_interval: "0s"),
      |                                          ^^^^ at cluster.node_autoscaler.scan_interval
    "#);
}

#[test]
fn invalid_placement_and_scheduler_settings_are_rejected() {
    let output = errors_after(&[
        ("pull: \"5s\"", "labels: {\"app\": \"shop\"}"),
        ("pull: \"5s\"", "spread: [(over: Zone, max_skew: 0)]"),
        ("pull: \"5s\"", "near: [(labels: {\"app\": \"stock\"}, on: Node, weight: 101)]"),
        ("pull: \"5s\"", "apart: [(labels: {}, on: Zone)]"),
        (
            "memory: \"32GiB\"), \"small\": (count: 3, cpu: \"2\", memory: \"8GiB\", regions: [\"eu\"]) },\n    services: {\n        \"shop\": (",
            "memory: \"32GiB\", regions: [\"eu\"]) },\n    services: {\n        \"shop\": ( regions: [\"us\"],",
        ),
        ("crash_loop: (max: \"1min\")", "scheduler: (pod_max_backoff: \"10ms\", percentage_of_nodes_to_score: 300)"),
        (
            "crash_loop: (max: \"1min\")",
            "scheduler: (scores: [(plugin: NodeResourcesFit(strategy: RequestedToCapacityRatio([(50, 3), (20, 9)])), weight: 0)])",
        ),
    ]);
    assert_snapshot!(output, @r#"
    error[E007]: label `app` is reserved for the service name; use another key
      --> shop.ron:17:79
       |
    17 |             pod: (cpu: "1", cpu_limit: "2", memory: "256MiB", labels: {"app": "shop"}, startup: LogNormal(mean: "3s", cv: 0.5)),
       |                                                                               ^^^^^^ at services.shop.pod.labels.app

    error[E007]: `max_skew` must be at least 1
      --> shop.ron:17:95
       |
    17 | ...   pod: (cpu: "1", cpu_limit: "2", memory: "256MiB", spread: [(over: Zone, max_skew: 0)], startup: LogNormal(mean: "3s", cv: 0.5)),
       |                                                                                         ^ at services.shop.pod.spread[0].max_skew

    error[E007]: the weight must be between 1 and 100, found 101
      --> shop.ron:17:115
       |
    17 | ...(labels: {"app": "stock"}, on: Node, weight: 101)], startup: LogNormal(mean: "3s", cv: 0.5)),
       |                                                 ^^^ at services.shop.pod.near[0].weight

    error[E007]: `labels` must select pods, for example { "app": "shop" }
      --> shop.ron:17:72
       |
    17 | ...   pod: (cpu: "1", cpu_limit: "2", memory: "256MiB", apart: [(labels: {}, on: Zone)], startup: LogNormal(mean: "3s", cv: 0.5)),
       |                                                                  ^^^^^^ at services.shop.pod.apart[0].labels

    error[E007]: no node in us is large enough for the service's pods
      --> shop.ron:14:9
       |
    14 |         "shop": ( regions: ["us"],
       |         ^^^^^^ at services.shop

    error[E008]: unknown node pool "small"
      --> shop.ron:38:38
       |
    38 |         (what: Drain, target: (pool: "small", count: 1), when: At("15min")),
       |                                      ^^^^^^^ at faults[2].target.pool
       |
       = help: known: big

    error[E007]: must be at most 100, found 300
     --> shop.ron:9:76
      |
    9 |         scheduler: (pod_max_backoff: "10ms", percentage_of_nodes_to_score: 300),
      |                                                                            ^^^ at cluster.scheduler.percentage_of_nodes_to_score

    error[E007]: the weight of NodeResourcesFit must be between 1 and 100, found 0
     --> shop.ron:9:121
      |
    9 |         scheduler: (scores: [(plugin: NodeResourcesFit(strategy: RequestedToCapacityRatio([(50, 3), (20, 9)])), weight: 0)]),
      |                                                                                                                         ^ at cluster.scheduler.scores[0].weight
    "#);
}

#[test]
fn provider_capacity_and_reservations_are_validated() {
    let nodes =
        |text: &str| rendered_errors(&GOOD.replace("\"big\": (count: 9, ", &format!("\"big\": (count: 9, {text}, ")));
    assert_eq!(nodes("capacity: 12, scale: (max: 20), reserved: (count: 9, price: 0.1)"), None);
    for (invalid, message) in [
        ("capacity: 8, scale: (max: 20)", "must be at least the pool's `count` (9), found 8"),
        ("capacity: 12", "no effect on a pool that does not autoscale"),
        (
            "capacity: 12, scale: (max: 20), reserved: (count: 13, price: 0.1)",
            "must be at most the pool's `capacity` (12), found 13",
        ),
        ("reserved: (count: 0, price: 0.1)", "omit `reserved` to reserve no nodes"),
        ("reserved: (count: 2, price: -1.0)", "the price per node-hour must be between 0 and"),
    ] {
        let output = nodes(invalid).unwrap_or_else(|| panic!("{invalid} should be rejected"));
        assert!(output.contains(message), "{output}");
    }
    let provider =
        |text: &str| rendered_errors(&GOOD.replace("endpoint_lag:", &format!("provider: ({text}), endpoint_lag:")));
    assert_eq!(provider("launches: \"30/min\""), None);
    for (invalid, field, message) in
        [("launches: \"0/s\"", "launches", "must be greater than 0/s"), ("burst: 0", "burst", "must be at least 1")]
    {
        let output = provider(invalid).unwrap_or_else(|| panic!("{invalid} should be rejected"));
        assert!(output.contains(message) && output.contains(&format!("at cluster.provider.{field}")), "{output}");
    }
}
