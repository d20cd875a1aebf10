//! Tests derived metrics and aliases against values that are known by construction.

use std::collections::BTreeMap;
use std::path::Path;

use gameday_loader::text::Source;
use sim_core::metric_value::MetricValue;
use sim_core::results::{Check, Results, Verdict};

use crate::helpers::{near, run, value};

/// Builds a six-minute scenario with 200 req/s and five replicas in total. `more` holds extra scenario fields.
fn scenario(more: &str) -> String {
    format!(
        r#"Scenario(
            name: "derived", duration: "6min",
            services: {{
                "shop": (replicas: 3, workers: None, endpoints: {{ "buy": [Work("1ms"), Call(to: "stock/take")] }}),
                "stock": (replicas: 2, workers: None, error_rate: "10%", endpoints: {{ "take": [Work("1ms")] }}),
            }},
            workloads: {{ "customers": (to: "shop/buy", rate: "200/s") }},
            {more}
        )"#
    )
}

fn checked(more: &str, expect: &[&str]) -> Results {
    let expect: Vec<String> = expect.iter().map(|check| format!("(metric: {check})")).collect();
    run(scenario(&format!("{more} expect: [{}]", expect.join(", "))))
}

fn values<const N: usize>(results: &Results) -> [f64; N] {
    let values: Vec<f64> = results.checks.iter().filter_map(|check| check.value).collect();
    values.try_into().expect("every check has a value")
}

#[test]
fn derived_metrics_match_the_configured_rates_and_replica_counts() {
    let expect = [
        r#""error_rate", below: "12%""#,
        r#""customers.throughput", above: "170/s""#,
        r#""availability", above: "88%""#,
        r#""replicas", below: 6"#,
        r#""stock.replicas", below: 3"#,
        r#""cost", below: "1h""#,
    ];
    for replications in [1, 3] {
        let results = checked(&format!("replications: {replications},"), &expect);
        let [error_rate, throughput, availability, replicas, of_stock, cost] = values(&results);
        near(error_rate, 10.0, 0.05);
        near(throughput, 180.0, 0.02);
        assert_eq!(availability, value(&results, "run", "", "ok_share"));
        assert_eq!((replicas, of_stock), (5.0, 2.0));
        near(cost, 0.5, 1e-9);
        assert_eq!((results.checks[5].figure.as_str(), results.checks[5].unit.as_str()), ("cost (replica_hours)", "h"));
        assert!(results.checks.iter().all(|check| check.verdict == Verdict::Pass), "{:?}", results.checks);
        let half_width = |check: &Check| check.high.expect("an interval") - check.value.expect("a value");
        let [of_errors, of_throughput, of_availability] = [0, 1, 2].map(|at| half_width(&results.checks[at]));
        near(of_errors, of_availability, 0.1);
        assert!(of_throughput > 0.0 && of_throughput < 10.0, "{of_throughput}");
        assert!(
            results.figures.iter().all(|measured| !gameday_analysis::derived_metrics::is_derived(&measured.metric))
        );
    }
}

#[test]
fn derived_metrics_are_computed_separately_for_each_time_window() {
    let events = r#"
        faults: [(what: Errors("50%"), target: (service: "shop"), when: At("2min"), lasts: "2min")],
        actions: [(do: Scale(service: "stock", to: 6), when: At("10s"), takes: "1s")],"#;
    let expect = [
        r#""error_rate", below: "20%", during: BeforeFaults"#,
        r#""error_rate", below: "20%", during: Faults"#,
        r#""throughput", above: "150/s", during: Faults"#,
        r#""replicas", below: 6, during: Between("0s", "8s")"#,
        r#""replicas", below: 6, during: AfterFaults"#,
    ];
    let results = checked(events, &expect);
    let [before, during, throughput, at_first, at_last] = values(&results);
    near(before, 10.0, 0.1);
    // Half of the requests fail at shop, and a tenth of the rest at stock.
    near(during, 55.0, 0.05);
    near(throughput, 90.0, 0.06);
    assert_eq!((at_first, at_last), (5.0, 9.0));
    let passed: Vec<bool> = results.checks.iter().map(|check| check.verdict == Verdict::Pass).collect();
    assert_eq!(passed, [true, false, false, true, false]);
}

#[test]
fn requests_that_hang_count_as_errors() {
    let freeze = r#"faults: [(what: Pause, target: (service: "shop"), when: At("2min"), lasts: "1h")],"#;
    let results = checked(freeze, &[r#""error_rate", below: "20%""#, r#""error_rate", below: "20%", during: Faults"#]);
    let [whole, during] = values(&results);
    // A tenth of the first two minutes' requests fail, and all later ones hang.
    near(whole, 70.0, 0.02);
    near(during, 100.0, 0.01);
    assert!(results.checks.iter().all(|check| check.verdict == Verdict::Fail), "{:?}", results.checks);
}

#[test]
fn cost_uses_node_prices_and_falls_back_to_node_hours() {
    for (price, name, unit, expected) in [("", "cost (node_hours)", "h", 0.4), ("price: 2.0", "cost", "$", 0.8)] {
        let nodes = format!(r#"nodes: {{ "pool": (count: 4, cpu: "8", memory: "16GiB", {price}) }},"#);
        let results = checked(&nodes, &[r#""cost", below: 1"#]);
        assert_eq!((results.checks[0].figure.as_str(), results.checks[0].unit.as_str()), (name, unit));
        near(values::<1>(&results)[0], expected, 1e-6);
    }
}

#[test]
fn metrics_derived_from_stored_means_match_those_derived_from_replications() {
    let expect = [r#""error_rate", below: "1%""#, r#""throughput", above: "1/s""#, r#""replicas", below: 1"#];
    let results = checked("replications: 3,", &expect);
    let row = |MetricValue { metric, value, high, .. }: &MetricValue| {
        ([&metric.kind, &metric.subject, &metric.name].map(String::clone), (*value, high.map(|high| high - value)))
    };
    let recorded: BTreeMap<_, _> = results.figures.iter().map(row).collect();
    let loaded =
        gameday_analysis::parse(&Source::new("test.ron", scenario("")), Path::new("")).expect("a valid scenario");
    for check in &results.checks {
        let metric = MetricValue::new("run", "", &check.figure, &check.unit, 0.0).metric;
        let (mean, half_width) =
            gameday_analysis::derived_metrics::estimate(&metric, &loaded.scenario, &recorded).expect("defined");
        near(mean, check.value.unwrap(), 1e-3);
        near(half_width.unwrap(), check.high.unwrap() - check.value.unwrap(), 0.1);
    }
}
