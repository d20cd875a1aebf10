//! Tests the verdicts of `expect` checks, with confidence intervals and time windows.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::results::{Check, Verdict};

/// Two servers with a total capacity of 200 req/s. One is down from minute 5 to minute 10 of 15.
const SCENARIO: &str = r#"Scenario(
    name: "half",
    duration: "15min",
    regions: { "here": (city: "frankfurt", zones: 2) },
    nodes: { "node": (count: 2, cpu: "2", memory: "4GiB") },
    cluster: (node_lifecycle: (toleration: "10min")),
    services: {
        "shop": (replicas: 2, workers: 1, queue: 20, pod: (cpu: "1500m", memory: "1GiB"), endpoints: { "buy": [Work(Exponential(mean: "10ms"))] }),
    },
    workloads: { "crowd": (to: "shop/buy", rate: "150/s") },
    faults: [(what: LoseNodes, target: (pool: "node", count: 1), when: At("5min"), lasts: "5min")],
    expect: [EXPECT],
)
"#;

fn checks(expect: &str, replications: u32) -> Vec<Check> {
    let text = SCENARIO.replace("EXPECT", expect);
    let source = Source::new("half.ron", text).set(&format!("replications={replications}")).expect("a number");
    let loaded =
        gameday_analysis::parse(&source, Path::new("")).unwrap_or_else(|errors| panic!("{}", errors.render(false)));
    gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results.checks
}

#[test]
fn each_time_window_is_measured_separately() {
    let share = |during: &str| format!(r#"(metric: "crowd.ok_share", above: "99%", during: {during}),"#);
    let expect = ["Whole", "BeforeFaults", "Faults", "AfterFaults", r#"Between("6min", "9min")"#].map(share).concat();
    for replications in [1, 5] {
        let checks = checks(&expect, replications);
        let values: Vec<f64> = checks.iter().filter_map(|check| check.value).collect();
        let [whole, before, faults, after, between] = values[..] else { panic!("{checks:?}") };
        // During the fault, the remaining server handles only 100 of the 150 req/s.
        assert!(before > 99.9 && after > 99.0, "{values:?}");
        assert!((60.0..76.0).contains(&faults) && (60.0..72.0).contains(&between), "{values:?}");
        assert!((whole - (before + faults + after) / 3.0).abs() < 2.0, "{values:?}");
        let verdicts: Vec<Verdict> = checks.iter().map(|check| check.verdict).collect();
        assert_eq!(verdicts[1..], [Verdict::Pass, Verdict::Fail, verdicts[3], Verdict::Fail]);
        // With one replication, a time window that contains the start of the outage has no confidence interval, because
        // the outage makes its batch means correlated.
        let has_interval: Vec<bool> = checks.iter().map(|check| check.low.is_some() && check.high.is_some()).collect();
        assert_eq!(has_interval, [replications > 1, true, replications > 1, true, true], "{checks:?}");
        assert_eq!(verdicts[0], Verdict::Fail);
    }
}

#[test]
fn a_confidence_interval_that_contains_the_limit_is_inconclusive() {
    let p99 = |below: f64| format!(r#"(metric: "crowd.latency.p99", below: "{below}ms", during: BeforeFaults),"#);
    let first = checks(&p99(1.0), 5);
    let value = first[0].value.expect("measured");
    let low = first[0].low.expect("five runs");
    let high = first[0].high.expect("five runs");
    assert!(low < value && value < high);
    let verdicts = |limits: &[f64]| {
        let expect: String = limits.iter().map(|limit| p99(*limit)).collect();
        // Add a lenient SLO, so that the p99 limits do not set the threshold for incidents. In a run with an incident,
        // a missed limit would fail instead of being inconclusive.
        let slo = r#"(slo: "crowd", good: "50%", within: "10s"),"#;
        checks(&(expect + slo), 5).iter().take(limits.len()).map(|check| check.verdict).collect::<Vec<_>>()
    };
    let around = verdicts(&[low - 0.01, low + 0.01, high - 0.01, high + 0.01]);
    assert_eq!(around, [Verdict::Fail, Verdict::Inconclusive, Verdict::Inconclusive, Verdict::Pass]);
}

#[test]
fn slos_count_responses_within_the_threshold() {
    let checks = checks(
        r#"(slo: "crowd", good: "95%", during: BeforeFaults),
           (slo: "crowd", good: "99%", within: "1us", during: BeforeFaults),
           (slo: "crowd", good: "10%", within: "10ms", during: BeforeFaults),
           (metric: "crowd.latency.p50", above: "0ms", during: BeforeFaults)"#,
        5,
    );
    let value = |at: usize| checks[at].value.expect("measured");
    assert_eq!(
        (checks[0].verdict, checks[1].verdict, checks[2].verdict),
        (Verdict::Pass, Verdict::Fail, Verdict::Pass)
    );
    assert!(value(1) < 0.1);
    // Half of the responses arrive within the median latency.
    let median = value(3);
    let half = self::checks(
        &format!(r#"(slo: "crowd", good: "1%", within: "{}us", during: BeforeFaults)"#, (median * 1e3).round()),
        5,
    );
    assert!((half[0].value.expect("measured") - 50.0).abs() < 2.0, "{half:?}");
}

#[test]
fn a_window_without_samples_is_inconclusive() {
    // This window is shorter than a sampling interval.
    let never = r#"Between("6min", "6min1s")"#;
    let expect = format!(
        r#"(metric: "crowd.ok_share", above: "1%", during: {never}), (metric: "crowd.failed", below: 1, during: {never}), (metric: "crowd.failed", below: 1)"#
    );
    let checks = checks(&expect, 1);
    for check in &checks[..2] {
        assert_eq!((check.verdict, check.value), (Verdict::Inconclusive, None));
        assert!(check.reason.starts_with("the window (6min to 6min1s) contains no measured sampling interval; move"));
    }
    // This window lies beyond the end of the run, as when a run is shortened.
    let late = self::checks(r#"(metric: "crowd.ok_share", above: "1%", during: Between("20min", "25min"))"#, 1);
    assert_eq!((late[0].verdict, late[0].value), (Verdict::Inconclusive, None));
    assert!(late[0].reason.starts_with("the window (20min to 25min) contains no measured sampling interval; move"));
    // A count from a single run has no confidence interval, so its value alone decides.
    assert_eq!((checks[2].verdict, checks[2].low), (Verdict::Fail, None));
}

#[test]
fn latency_is_infinite_if_no_request_succeeds() {
    let text = r#"Scenario(
        name: "down",
        duration: "1min",
        services: { "shop": (down: true, endpoints: { "buy": [Work("1ms")] }) },
        workloads: { "crowd": (to: "shop/buy", rate: "10/s") },
        expect: [(metric: "crowd.latency.p99", below: "250ms"), (metric: "shop.wait.mean", below: "1ms")],
    )"#;
    let loaded = gameday_analysis::parse(&Source::new("down.ron", text), Path::new("")).expect("a scenario");
    let checks = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results.checks;
    assert_eq!((checks[0].verdict, checks[0].value, checks[0].low), (Verdict::Fail, Some(f64::INFINITY), None));
    assert_eq!(checks[0].reason, "no request succeeded");
    assert_eq!(
        (checks[1].verdict, checks[1].reason.as_str()),
        (Verdict::Inconclusive, "the metric has no observations")
    );
}

#[test]
fn hanging_requests_miss_the_slo() {
    // From halfway through the run, shop gets no responses from stock, and there are no timeouts.
    let text = r#"Scenario(
        name: "cut off", duration: "2min",
        services: {
            "shop": (workers: None, endpoints: { "buy": [Call(to: "stock/reserve")] }),
            "stock": (endpoints: { "reserve": [Work(Constant("5ms"))] }),
        },
        workloads: { "crowd": (to: "shop/buy", rate: "20/s") },
        faults: [(what: Partition, from: (service: "shop"), target: (service: "stock"), when: At("1min"), lasts: "1min")],
        steady_state: { "served": (workload: "crowd", good: "95%", within: "500ms", window: "10s") },
        expect: [
            (slo: "crowd", good: "99%", within: "250ms"),
            (slo: "crowd", good: "99%", within: "250ms", during: BeforeFaults),
            (metric: "crowd.ok_share", above: "99%"),
            (metric: "crowd.latency.p99", below: "1s", during: Between("70s", "2min")),
        ],
    )"#;
    let loaded = gameday_analysis::parse(&Source::new("cut.ron", text), Path::new(""));
    let loaded = loaded.unwrap_or_else(|errors| panic!("{}", errors.render(false)));
    let results = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    let failed = results.figure("workload", "crowd", "failed");
    assert_eq!(failed.map(|metric| metric.value), Some(0.0));
    let verdicts: Vec<Verdict> = results.checks.iter().map(|check| check.verdict).collect();
    assert_eq!(verdicts, [Verdict::Fail, Verdict::Pass, Verdict::Fail, Verdict::Fail], "{:?}", results.checks);
    let journal = results.tables().iter().find(|table| table.name == "journal").expect("a fault has struck");
    assert!(journal.rows.iter().any(|row| row.contains(&"broken".to_owned())), "{:?}", journal.rows);
}

#[test]
fn a_check_beyond_its_threshold_fails_if_the_run_had_a_fault_or_incident() {
    const HEALTHY: &str = r#"Scenario(name: "gate", duration: "10min",
        services: { "web": (workers: 1, queue: 10, endpoints: { "get": [Work("20ms")] }) },
        workloads: { "users": (to: "web/get", rate: "10/s") })"#;
    let errors = |rate, lasts| format!(r#"faults=[(what: Errors("{rate}"), when: At("3min"), lasts: "{lasts}")]"#);
    let surge = r#"workloads.users.rate=Steps([("0s", "10/s"), ("3min", "60/s"), ("210s", "10/s")])"#;
    let slo = r#"slo: "users", good: "99%", within: "1s""#;
    for (disruption, expect) in [
        (errors("100%", "30s").as_str(), slo),
        (&errors("100%", "2min"), slo),
        (&errors("100%", "30s"), r#"metric: "users.ok_share", above: "99%", during: Between("1min", "9min")"#),
        // A case with a fault that causes too few errors to count as an incident.
        (&errors("100%", "500ms"), r#"slo: "users", good: "99.99%""#),
        // An incident without a fault.
        (surge, r#"slo: "users", good: "97%""#),
        (surge, r#"metric: "users.latency.mean", below: "45ms", during: BeforeFaults"#),
    ] {
        let late_fault = r#"faults=[(what: Errors("1%"), when: At("590s"), lasts: "1s")]"#;
        let faults = if expect.contains("BeforeFaults") { late_fault } else { "faults=[]" };
        let set = [faults.to_owned(), disruption.to_owned(), format!("expect=[({expect})]")];
        let loaded = gameday_analysis::load_from(&mut HEALTHY.as_bytes(), "gate", &set).unwrap();
        let checks =
            gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results.checks;
        assert_eq!(checks[0].verdict, Verdict::Fail, "{set:?}: {checks:?}");
    }
}
