//! Tests the diagnostics for `expect` entries with unknown metrics or invalid limits.

use std::path::Path;

use gameday_loader::text::Source;
use insta::assert_snapshot;

/// A valid scenario that uses all cluster settings.
const GOOD: &str = include_str!("../../../loader/src/validate/tests/good.ron");

fn diagnostics(text: &str) -> Option<String> {
    let parsed = gameday_analysis::parse(&Source::new("shop.ron", text), Path::new("."));
    parsed.err().map(|diagnostics| diagnostics.render(false))
}

/// The `GOOD` scenario with the given `expect` entries.
fn expecting(expectations: &str) -> String {
    GOOD.replace("    faults: [", &format!("    expect: [{expectations}],\n    faults: ["))
}

#[test]
fn valid_expectations_are_accepted() {
    assert_eq!(
        diagnostics(&expecting(
            r#"
            (metric: "crowd.latency.p99", below: "250ms"),
            (metric: "crowd.ok_share", above: "99.9%", during: BeforeFaults),
            (metric: "run.rate", above: "9/s", below: "11/s"),
            (metric: "services.shop.utilisation", below: "80%", during: Between("5min", "10min")),
            (metric: "shop.replicas.ready.max", below: 9),
            (metric: "shop.waiting", below: 2.5, during: Faults),
            (metric: "stock.failed.timeout", below: 1, during: AfterFaults),
            (metric: "cluster.healing.restart.crash.mean", below: "30s"),
            (metric: "cluster.node_hours", below: "1000h"),
            (metric: "crowd.error_rate", below: "1%", during: Faults),
            (metric: "availability", above: "99%"),
            (metric: "shop.throughput", above: "9/s"),
            (metric: "replicas", below: 20, during: AfterFaults),
            (metric: "shop.cost", below: "5h"),
            (slo: "crowd", good: "99.9%", within: "250ms"),
            (slo: "crowd", good: "90%", during: Faults),
            "#
        )),
        None
    );
}

#[test]
fn unknown_metrics_are_rejected() {
    let message = |expectation: &str| diagnostics(&expecting(expectation)).unwrap_or_default() + "\n";
    let all = [
        r#"(metric: "crowd.latency.p9", below: "250ms")"#,
        r#"(metric: "crwd.latency.p99", below: "250ms")"#,
        r#"(metric: "shop.cots", below: 5)"#,
        r#"(metric: "shop.replica_hours", below: 5, during: Faults)"#,
        r#"(slo: "shop", good: "99%")"#,
    ];
    assert_snapshot!(all.map(message).join("\n"), @r#"
    error[E008]: unknown metric "crowd.latency.p9"
      --> shop.ron:35:23
       |
    35 |     expect: [(metric: "crowd.latency.p9", below: "250ms")],
       |                       ^^^^^^^^^^^^^^^^^^ at expect[0].metric
       |
       = help: did you mean `crowd.latency.p95`? (known: crowd.requests, crowd.ok, crowd.failed, crowd.rate, crowd.good_share, crowd.latency_all.p50, crowd.latency_all.p99, crowd.ok_share, crowd.latency.mean, crowd.latency.p50, crowd.latency.p95, crowd.latency.p99, crowd.latency.p999, crowd.error_rate, crowd.throughput, crowd.availability)

    error[E008]: unknown metric "crwd.latency.p99": no service, workload or other subject is named "crwd"
      --> shop.ron:35:23
       |
    35 |     expect: [(metric: "crwd.latency.p99", below: "250ms")],
       |                       ^^^^^^^^^^^^^^^^^^ at expect[0].metric
       |
       = help: did you mean `crowd`? (known: run, crowd, us, eu, shop, stock, cluster, LoseNodes eu zone 1, Crash 50% of shop, Drain 1 of small)

    error[E008]: unknown metric "shop.cots"
      --> shop.ron:35:23
       |
    35 |     expect: [(metric: "shop.cots", below: 5)],
       |                       ^^^^^^^^^^^ at expect[0].metric
       |
       = help: did you mean `shop.cost`? (known: shop.requests, shop.ok, shop.failed, shop.rate, shop.ok_share, shop.latency.mean, shop.latency.p50, shop.latency.p95, shop.latency.p99, shop.latency.p999, shop.attempts, shop.utilisation, shop.cpu, shop.in_service, shop.waiting, shop.cpu.throttled, shop.cpu.starved, shop.wait.mean, shop.wait.p99, shop.replicas.mean, shop.replicas.desired.max, shop.replicas.ready.max, shop.replicas.desired.end, shop.replica_hours, shop.scaled.out, shop.scaled.in, shop.forecast_error, shop.probes.startup.ok, shop.probes.startup.failed, shop.probes.liveness.ok, shop.probes.liveness.failed, shop.probes.readiness.ok)

    error[E007]: shop.replica_hours is only measured over the whole run
      --> shop.ron:35:23
       |
    35 |     expect: [(metric: "shop.replica_hours", below: 5, during: Faults)],
       |                       ^^^^^^^^^^^^^^^^^^^^ at expect[0].metric
       |
       = help: remove `during`; windows only have request, latency, load and harm metrics, and `replicas`

    error[E008]: unknown workload "shop"
      --> shop.ron:35:20
       |
    35 |     expect: [(slo: "shop", good: "99%")],
       |                    ^^^^^^ at expect[0].slo
       |
       = help: known: crowd
    "#);
}

#[test]
fn invalid_limits_are_rejected() {
    let message = |expectation: &str| diagnostics(&expecting(expectation)).unwrap_or_default() + "\n";
    let all = [
        r#"(metric: "crowd.latency.p99", below: "250")"#,
        r#"(metric: "crowd.latency.p99", below: 250)"#,
        r#"(metric: "crowd.ok_share", above: "0.999")"#,
        r#"(metric: "crowd.rate", above: "10ms")"#,
        r#"(metric: "crowd.failed", below: "1%")"#,
        r#"(metric: "crowd.failed", below: true)"#,
        r#"(metric: "crowd.failed")"#,
        r#"(metric: "crowd.rate", above: "10/s", below: "9/s")"#,
        r#"(slo: "crowd", good: "101%")"#,
        r#"(slo: "crowd")"#,
        r#"(slo: "crowd", good: "99%", below: "5ms")"#,
        r#"(metric: "crowd.rate", above: "10/s", good: "99%")"#,
        r#"(metric: "crowd.rate", slo: "crowd", good: "99%")"#,
        r#"(below: "5ms")"#,
        r#"(metric: "crowd.rate", above: "10/s", during: Between("5min", "5min"))"#,
        r#"(metric: "crowd.rate", above: "10/s", during: Fault)"#,
    ];
    assert_snapshot!(all.map(message).join("\n"), @r#"
    error[E005]: "250" is not a valid threshold for a metric in milliseconds: write a duration such as "250ms"
      --> shop.ron:35:51
       |
    35 |     expect: [(metric: "crowd.latency.p99", below: "250")],
       |                                                   ^^^^^ at expect[0].below

    error[E005]: "250" is not a valid threshold for a metric in milliseconds: write a duration such as "250ms"
      --> shop.ron:35:51
       |
    35 |     expect: [(metric: "crowd.latency.p99", below: 250)],
       |                                                   ^^^ at expect[0].below

    error[E005]: "0.999" is not a valid threshold for a metric in %: write a percentage such as "99.9%"
      --> shop.ron:35:48
       |
    35 |     expect: [(metric: "crowd.ok_share", above: "0.999")],
       |                                                ^^^^^^^ at expect[0].above

    error[E005]: "10ms" is not a valid threshold for a metric in 1/s: write a rate such as "100/s"
      --> shop.ron:35:44
       |
    35 |     expect: [(metric: "crowd.rate", above: "10ms")],
       |                                            ^^^^^^ at expect[0].above

    error[E005]: "1%" is not a valid threshold for a metric in requests: write a number such as 100
      --> shop.ron:35:46
       |
    35 |     expect: [(metric: "crowd.failed", below: "1%")],
       |                                              ^^^^ at expect[0].below

    error[E005]: expected a number, or a quantity with its unit such as "250ms" or "99.9%", found `true`
      --> shop.ron:35:46
       |
    35 |     expect: [(metric: "crowd.failed", below: true)],
       |                                              ^^^^ at expect[0].below
       |
       = help: write "true"

    error[E003]: an expectation requires `below`, `above` or both
      --> shop.ron:35:14
       |
    35 |     expect: [(metric: "crowd.failed")],
       |              ^ at expect[0]

    error[E007]: `below` must be greater than `above`
      --> shop.ron:35:59
       |
    35 |     expect: [(metric: "crowd.rate", above: "10/s", below: "9/s")],
       |                                                           ^^^^^ at expect[0].below

    error[E007]: must be at most 100%, found 101%
      --> shop.ron:35:35
       |
    35 |     expect: [(slo: "crowd", good: "101%")],
       |                                   ^^^^^^ at expect[0].good

    error[E003]: an SLO requires `good`, a percentage such as "99.9%"
      --> shop.ron:35:14
       |
    35 |     expect: [(slo: "crowd")],
       |              ^ at expect[0]

    error[E007]: `below` applies only to `metric`; an `slo` takes `good` and `within`
      --> shop.ron:35:49
       |
    35 |     expect: [(slo: "crowd", good: "99%", below: "5ms")],
       |                                                 ^^^^^ at expect[0].below

    error[E007]: `good` applies only to `slo`; a `metric` takes `below` and `above`
      --> shop.ron:35:58
       |
    35 |     expect: [(metric: "crowd.rate", above: "10/s", good: "99%")],
       |                                                          ^^^^^ at expect[0].good

    error[E007]: `metric` and `slo` cannot both be set
      --> shop.ron:35:42
       |
    35 |     expect: [(metric: "crowd.rate", slo: "crowd", good: "99%")],
       |                                          ^^^^^^^ at expect[0].slo

    error[E003]: an expectation requires a `metric`, or an `slo` that names a workload
      --> shop.ron:35:14
       |
    35 |     expect: [(below: "5ms")],
       |              ^ at expect[0]

    error[E007]: the range must end after it starts, found 5min to 5min
      --> shop.ron:35:60
       |
    35 |     expect: [(metric: "crowd.rate", above: "10/s", during: Between("5min", "5min"))],
       |                                                            ^^^^^^^ at expect[0].during

    error[E002]: unknown variant `Fault` in `During`
      --> shop.ron:35:60
       |
    35 |     expect: [(metric: "crowd.rate", above: "10/s", during: Fault)],
       |                                                            ^^^^^ at expect[0].during
       |
       = help: did you mean `Faults`? (known: Whole, BeforeFaults, Faults, AfterFaults, Recovered, Between)
    "#);
}

#[test]
fn an_ambiguous_metric_name_is_rejected() {
    let text = expecting(r#"(metric: "shop.rate", above: "1/s")"#).replace("\"crowd\"", "\"shop\"");
    assert_snapshot!(diagnostics(&text).unwrap_or_default(), @r#"
    error[E008]: "shop.rate" matches 2 metrics
      --> shop.ron:35:23
       |
    35 |     expect: [(metric: "shop.rate", above: "1/s")],
       |                       ^^^^^^^^^^^ at expect[0].metric
       |
       = help: write workloads.shop.rate or services.shop.rate
    "#);
    assert_eq!(diagnostics(&text.replace("\"shop.rate\"", "\"workloads.shop.rate\"")), None);
}

#[test]
fn a_check_window_is_rejected_if_it_refers_to_absent_faults_or_lies_within_the_warm_up() {
    let faults = GOOD.split_once("    faults: [").map(|(before, _)| before).unwrap_or_default();
    let text = format!(
        "{faults}    warm_up: \"5min\",\n    expect: [\n        (metric: \"run.ok\", above: 1, during: Faults),\n        (metric: \"run.ok\", above: 1, during: Between(\"1min\", \"5min\")),\n    ],\n)\n"
    );
    assert_snapshot!(diagnostics(&text).unwrap_or_default(), @r#"
    error[E007]: `during` refers to faults, but the scenario has none
      --> shop.ron:37:46
       |
    37 |         (metric: "run.ok", above: 1, during: Faults),
       |                                              ^^^^^^ at expect[0].during

    error[E007]: the range must end after the warm-up (5min), which is not measured
      --> shop.ron:38:46
       |
    38 |         (metric: "run.ok", above: 1, during: Between("1min", "5min")),
       |                                              ^^^^^^^ at expect[1].during
    "#);
}

#[test]
fn a_window_after_the_end_of_the_run_is_accepted() {
    let text = expecting(r#"(metric: "crowd.rate", above: "10/s", during: Between("20min", "25min"))"#);
    assert_eq!(diagnostics(&text), None);
    // A user may shorten the run so that it ends before the window.
    let short = text.replace("30min", "18min");
    assert_eq!(diagnostics(&short), None);
}
