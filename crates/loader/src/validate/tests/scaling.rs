//! Tests of invalid autoscalers.

use insta::assert_snapshot;

use super::*;

#[test]
fn invalid_autoscaler_limits_are_rejected() {
    let output = errors_after(&[
        ("Hpa(max: 10", "Hpa(max: 10, min: 11"),
        ("Hpa(max: 10", "Hpa(max: 1000000"),
        ("Hpa(max: 10", "Hpa(max: 10, sync_period: \"0s\""),
        ("Hpa(max: 10", "Hpa(max: 10, sync_period: \"1ns\""),
        ("average: 5", "average: 5, polling: \"1500ms\""),
        ("(replicas: 2, autoscaler: QueueLength(average: 5, queue: \"shop\"))", "(replicas: 0)"),
        ("replicas: 4", "replicas: 0"),
    ]);
    assert_snapshot!(output, @r#"
    error[E007]: must be at least `min` (11), found 10
      --> shop.ron:24:34
       |
    24 |             autoscaler: Hpa(max: 10, min: 11, cpu: "70%", memory: "80%", metrics: [External(signal: Waiting("stock"), average: 9)]),
       |                                  ^^ at services.shop.autoscaler.max

    error[E007]: too many replicas: the limit per service is 100000, found 1000000
      --> shop.ron:24:34
       |
    24 |             autoscaler: Hpa(max: 1000000, cpu: "70%", memory: "80%", metrics: [External(signal: Waiting("stock"), average: 9)]),
       |                                  ^^^^^^^ at services.shop.autoscaler.max

    error[E007]: must be greater than 0s
      --> shop.ron:24:51
       |
    24 | ...   autoscaler: Hpa(max: 10, sync_period: "0s", cpu: "70%", memory: "80%", metrics: [External(signal: Waiting("stock"), average: 9...
       |                                             ^^^^ at services.shop.autoscaler.sync_period

    error[E007]: a period of 1ns repeats 1800000000000 times in this run; the limit is 10000000
      --> shop.ron:24:51
       |
    24 | ...   autoscaler: Hpa(max: 10, sync_period: "1ns", cpu: "70%", memory: "80%", metrics: [External(signal: Waiting("stock"), average: ...
       |                                             ^^^^^ at services.shop.autoscaler.sync_period

    error[E007]: must be a whole number of seconds and at least 1s, found 1s500ms
      --> shop.ron:30:81
       |
    30 |             groups: [(replicas: 2, autoscaler: QueueLength(average: 5, polling: "1500ms", queue: "shop")), (replicas: 1)],
       |                                                                                 ^^^^^^^^ at services.stock.groups[0].autoscaler.polling

    error[E007]: `replicas` must be at least 1, unless an autoscaler can scale from zero
      --> shop.ron:30:33
       |
    30 |             groups: [(replicas: 0), (replicas: 1)],
       |                                 ^ at services.stock.groups[0].replicas

    error[E007]: `replicas` must be at least 1, unless an autoscaler can scale from zero
      --> shop.ron:15:23
       |
    15 |             replicas: 0,
       |                       ^ at services.shop.replicas
    "#);
}

#[test]
fn invalid_autoscaler_metrics_are_rejected() {
    let output = errors_after(&[
        ("QueueLength(average: 5, queue: \"shop\")", "Hpa(max: 4)"),
        ("QueueLength(average: 5, queue: \"shop\")", "Hpa(max: 4, metrics: [Cpu(utilization: \"50%\")])"),
        ("QueueLength(average: 5, queue: \"shop\")", "Threshold(max: 4)"),
        ("QueueLength(average: 5, queue: \"shop\")", "Hpa(max: 4, memory: \"50%\")"),
        ("cpu: \"70%\"", "cpu: \"70.5%\""),
    ]);
    assert_snapshot!(output, @r#"
    error[E007]: scaling on CPU utilisation requires a CPU request, but the pods have none
      --> shop.ron:30:48
       |
    30 |             groups: [(replicas: 2, autoscaler: Hpa(max: 4)), (replicas: 1)],
       |                                                ^^^ at services.stock.groups[0].autoscaler
       |
       = help: set the service's `pod.cpu`, limit its `workers`, or scale on requests or an external signal

    error[E007]: scaling on CPU utilisation requires a CPU request, but the pods have none
      --> shop.ron:30:70
       |
    30 |             groups: [(replicas: 2, autoscaler: Hpa(max: 4, metrics: [Cpu(utilization: "50%")])), (replicas: 1)],
       |                                                                      ^^^ at services.stock.groups[0].autoscaler.metrics[0]
       |
       = help: set the service's `pod.cpu`, limit its `workers`, or scale on requests or an external signal

    error[E007]: scaling on CPU utilisation requires a CPU request, but the pods have none
      --> shop.ron:30:48
       |
    30 |             groups: [(replicas: 2, autoscaler: Threshold(max: 4)), (replicas: 1)],
       |                                                ^^^^^^^^^ at services.stock.groups[0].autoscaler
       |
       = help: set the service's `pod.cpu`, limit its `workers`, or scale on requests or an external signal

    error[E007]: scaling on memory requires the service's `memory` settings
      --> shop.ron:30:68
       |
    30 |             groups: [(replicas: 2, autoscaler: Hpa(max: 4, memory: "50%")), (replicas: 1)],
       |                                                                    ^^^^^ at services.stock.groups[0].autoscaler.memory
       |
       = help: set the service's `memory: (base: …, per_request: …, limit: …)`

    error[E007]: must be a whole percentage of at least 1%, found 70.5%
      --> shop.ron:24:43
       |
    24 |             autoscaler: Hpa(max: 10, cpu: "70.5%", memory: "80%", metrics: [External(signal: Waiting("stock"), average: 9)]),
       |                                           ^^^^^^^ at services.shop.autoscaler.cpu.utilization
    "#);
}

#[test]
fn autoscaler_signals_naming_unknown_services_or_workloads_are_rejected() {
    let output = errors_after(&[
        ("queue: \"shop\"", "queue: \"shpo\""),
        ("Waiting(\"stock\")", "Rate(\"stok\")"),
        ("Waiting(\"stock\")", "Workload(\"crowds\")"),
        ("QueueLength(average: 5, queue: \"shop\")", "Predictive(max: 9, per_replica: \"5/s\", load: Workload(\"\"))"),
        (
            "QueueLength(average: 5, queue: \"shop\")",
            "Predictive(max: 9, per_replica: \"5/s\", load: Workload(\"bots\"))",
        ),
    ]);
    assert_snapshot!(output, @r#"
    error[E008]: unknown service "shpo"
      --> shop.ron:30:79
       |
    30 |             groups: [(replicas: 2, autoscaler: QueueLength(average: 5, queue: "shpo")), (replicas: 1)],
       |                                                                               ^^^^^^ at services.stock.groups[0].autoscaler.queue
       |
       = help: did you mean `shop`? (known: shop, stock)

    error[E008]: unknown service "stok"
      --> shop.ron:24:92
       |
    24 |             autoscaler: Hpa(max: 10, cpu: "70%", memory: "80%", metrics: [External(signal: Rate("stok"), average: 9)]),
       |                                                                                            ^^^^ at services.shop.autoscaler.metrics[0].signal
       |
       = help: did you mean `stock`? (known: shop, stock)

    error[E008]: unknown workload "crowds"
      --> shop.ron:24:92
       |
    24 |             autoscaler: Hpa(max: 10, cpu: "70%", memory: "80%", metrics: [External(signal: Workload("crowds"), average: 9)]),
       |                                                                                            ^^^^^^^^ at services.shop.autoscaler.metrics[0].signal
       |
       = help: did you mean `crowd`? (known: crowd)

    error[E007]: the workload name must not be empty
      --> shop.ron:30:93
       |
    30 |             groups: [(replicas: 2, autoscaler: Predictive(max: 9, per_replica: "5/s", load: Workload(""))), (replicas: 1)],
       |                                                                                             ^^^^^^^^ at services.stock.groups[0].autoscaler.load

    error[E008]: unknown workload "bots"
      --> shop.ron:30:93
       |
    30 |             groups: [(replicas: 2, autoscaler: Predictive(max: 9, per_replica: "5/s", load: Workload("bots"))), (replicas: 1)],
       |                                                                                             ^^^^^^^^ at services.stock.groups[0].autoscaler.load
       |
       = help: known: crowd
    "#);
}

#[test]
fn invalid_history_files_are_rejected() {
    let output = errors_after(&[
        (
            "QueueLength(average: 5, queue: \"shop\")",
            "Predictive(max: 9, per_replica: \"5/s\", history: (file: \"no-history.csv\"))",
        ),
        (
            "QueueLength(average: 5, queue: \"shop\")",
            "Predictive(max: 9, per_replica: \"5/s\", history: (file: \"data/worldcup98.csv\", column: \"hits\"))",
        ),
        (
            "QueueLength(average: 5, queue: \"shop\")",
            "Predictive(max: 9, per_replica: \"5/s\", history: (file: \"data/worldcup98.csv\", until: \"9999h\"))",
        ),
    ]);
    assert_snapshot!(output, @r#"
    error[E016]: ../../scenarios/no-history.csv: cannot be read: No such file or directory (os error 2)
      --> shop.ron:30:103
       |
    30 | ...plica: "5/s", history: (file: "no-history.csv"))), (replicas: 1)],
       |                                  ^^^^^^^^^^^^^^^^ at services.stock.groups[0].autoscaler.history.file

    error[E016]: ../../scenarios/data/worldcup98.csv:1: no column "hits" in this line
      --> shop.ron:30:103
       |
    30 | ...ica: "5/s", history: (file: "data/worldcup98.csv", column: "hits"))), (replicas: 1)],
       |                                ^^^^^^^^^^^^^^^^^^^^^ at services.stock.groups[0].autoscaler.history.file

    error[E007]: must be within the recording "data/worldcup98.csv", which lasts 2d
      --> shop.ron:30:133
       |
    30 | ...le: "data/worldcup98.csv", until: "9999h"))), (replicas: 1)],
       |                                      ^^^^^^^ at services.stock.groups[0].autoscaler.history.until
    "#);
}
