//! Tests root-cause analysis by injecting one known problem into a healthy system and checking that the diagnosis
//! blames it.

use std::path::Path;

use gameday_loader::text::Source;
use gameday_test_support::WrittenTables;
use sim_core::results::{DegradedPeriod, Results};
use sim_core::root_cause::Evidence;

/// A healthy shop scenario. The stock service and the database each have a capacity of 400 req/s. The load is 100
/// req/s, and a cache keeps most of it from the database.
const SHOP: &str = r#"Scenario(
    name: "why", duration: "3min", sample_every: "2s",
    regions: { "europe": (city: "frankfurt", zones: 3), "asia": (city: "singapore", zones: 1) },
    components: { "pages": Cache(entries: 100000, shared: true), "lock": Lock(holders: 8), "config": Store() },
    services: {
        "shop": (replicas: 2, regions: ["europe"], workers: 100, queue: 50, endpoints: { "buy": [
            Work(Exponential(mean: "2ms")),
            Call(to: "stock/reserve", policies: [Timeout("500ms")]),
            Use(of: "pages", steps: [Call(to: "database/read")]),
        ], "admin": [Use(of: "config"), Use(of: "lock", steps: [Sleep("1ms")])] }),
        "stock": (replicas: 4, regions: ["europe"], workers: 1, endpoints: { "reserve": [Work(Exponential(mean: "10ms"))], "health": [Work("1ms")] }),
        "database": (regions: ["europe"], workers: 4, endpoints: { "read": [Sleep(Exponential(mean: "10ms"))] }),
        "mail": (regions: ["europe"], endpoints: { "send": [Work("1ms")] }),
    },
    workloads: {
        "buyers": (from: "europe", to: "shop/buy", rate: "100/s", keys: Uniform(keys: 1000), policies: [Timeout("3s")]),
        "batch": (from: "europe", to: "mail/send", rate: "1/s"),
    },
    faults: [],
)"#;

/// Runs `SHOP` with the overrides in `changes`, which are separated by `|`.
///
/// There are three shorthands. `Slow(2.0) @ service: "stock"` injects a fault during the second minute. `crowd=500`
/// sets the request rate in that minute. A leading `call` stands for the path of the call to stock.
fn run(changes: &str) -> Results {
    let mut faults = 0..;
    let mut set =
        |change: &str| match (change.split_once(" @ "), change.strip_prefix("call"), change.strip_prefix("crowd=")) {
            (Some((what, target)), ..) => {
                let lasts = if ["Crash", "Flush", "Delete"].iter().any(|once| what.starts_with(once)) {
                    ""
                } else {
                    r#"lasts: "1min""#
                };
                format!(
                    r#"faults[{}]=(what: {what}, target: ({target}), when: At("1min"), {lasts})"#,
                    faults.next().unwrap()
                )
            }
            (_, Some(rest), _) => format!("services.shop.endpoints.buy[1]{rest}"),
            (.., Some(rate)) => {
                format!(r#"workloads.buyers.rate=Steps([("0s", "100/s"), ("1min", "{rate}/s"), ("2min", "100/s")])"#)
            }
            _ => change.to_owned(),
        };
    let mut all = changes.split(" | ").filter(|change| !change.is_empty());
    let source = all.try_fold(Source::new("why.ron", SHOP), |source, change| source.set(&set(change))).expect(changes);
    let loaded =
        gameday_analysis::parse(&source, Path::new("")).unwrap_or_else(|errors| panic!("{}", errors.render(false)));
    gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results
}

fn worst(results: &Results) -> Option<&DegradedPeriod> {
    results.troubles.iter().find(|incident| incident.subject != "batch")
}

/// Each injected problem with its expected causal chain, from the symptom to the root cause.
const KNOWN: &[(&str, &str)] = &[
    ("", ""),
    (r#"Slow(50.0) @ service: "mail""#, ""),
    // Cases of overload.
    ("crowd=500", "overload at stock < traffic at buyers"),
    ("crowd=500 | services.stock.queue=5", "overload at stock < traffic at buyers"),
    ("crowd=500 | services.stock.shedding=CoDel()", "overload at stock < traffic at buyers"),
    (r#"crowd=500 | call.policies=[Deadline("100ms")]"#, "overload at stock < traffic at buyers"),
    (
        r#"crowd=500 | services.stock.proxy=(maxconn: 1, queue_timeout: "100ms")"#,
        "overload at stock < traffic at buyers",
    ),
    (
        "crowd=500 | services.stock.workers=None | services.stock.discipline=Sharing(cores: 1)",
        "overload at stock < traffic at buyers",
    ),
    ("crowd=500 | call.policies=[]", "overload at shop < overload at stock < traffic at buyers"),
    ("crowd=250 | services.shop.workers=1", "overload at shop < traffic at buyers"),
    (
        r#"workloads.batch.to=stock/reserve | workloads.batch.rate=Steps([("0s", "1/s"), ("1min", "400/s")])"#,
        "overload at stock < traffic at batch",
    ),
    (
        r#"actions=[(do: Scale(service: "stock", to: 1), when: At("1min"))] | workloads.buyers.rate=150/s"#,
        "overload at stock < scale-in at stock",
    ),
    (
        r#"crowd=300 | call.policies=[RateLimit(by: TokenBucket(rate: "75/s", size: 50))]"#,
        "throttled at stock < traffic at buyers",
    ),
    (r#"actions=[(do: Throttle(workload: "buyers", to: "10/s"), when: At("1min"))]"#, "throttled at shop"),
    ("services.stock.connections=1 | services.stock.balancer=Random", "connection limit at stock"),
    // Faulty servers.
    (r#"Errors("30%") @ service: "stock""#, "error at stock"),
    (r#"Errors("30%") @ service: "shop""#, "error at shop"),
    (r#"Errors("30%") @ service: "stock" | Slow(3.0) @ service: "shop""#, "error at stock"),
    (
        r#"Errors("90%") @ service: "stock" | call.policies=[Retry(attempts: 50, first: "1s")]"#,
        "overload at shop < error at stock",
    ),
    (r#"Slow(6.0) @ service: "stock""#, "overload at stock < slow server at stock"),
    (r#"Slow(8.0) @ service: "stock", count: 1 | services.stock.queue=20"#, "overload at stock < slow server at stock"),
    (r#"Slow(60.0) @ service: "stock" | services.stock.workers=None"#, "slow server at stock"),
    (r#"CpuStress("90%") @ service: "stock""#, "overload at stock < slow server at stock"),
    (
        r#"DiskStress(200.0) @ service: "database" | components.pages.entries=900 | services.database.workers=None"#,
        "slow server at database",
    ),
    (r#"Pause @ service: "stock", count: 1"#, "paused server at stock"),
    (r#"LoseNodes @ service: "stock", count: 1"#, "lost node at stock"),
    (
        r#"Crash @ service: "stock" | services.stock.pod.startup=30s | services.stock.probes.readiness=()"#,
        "no backend at stock < killed at stock",
    ),
    (
        r#"Crash @ service: "stock", count: 1 | services.stock.pod.startup=30s"#,
        "connection refused at stock < killed at stock",
    ),
    (r#"releases=[(service: "stock", when: At("1min"), version: (name: "v2", error_rate: "30%"))]"#, "error at stock"),
    // Network problems.
    (r#"Latency(delay: "600ms") @ service: "stock""#, "network at stock"),
    (r#"Loss(share: "50%") @ service: "stock""#, "network at stock"),
    (r#"Partition @ service: "stock""#, "network at stock"),
    (r#"Bandwidth(per_second: "500kB") @ service: "stock""#, "network at stock"),
    (r#"DnsFailure() @ service: "stock""#, "name not resolved at stock"),
    (r#"ExpiredCertificate @ service: "stock""#, "expired certificate at stock"),
    (r#"services.stock.regions=["asia"] | call.policies=[Timeout("100ms")]"#, "distance at stock"),
    (r#"call.policies=[Timeout("20ms")]"#, "expired limit at stock"),
    // Cases in which the symptom and the cause are in different places.
    (r#"Latency(delay: "400ms") @ service: "stock" | services.shop.workers=5"#, "overload at shop < network at stock"),
    (
        r#"Errors("80%") @ service: "stock" | call.policies=[CircuitBreaker(wait: "10s")]"#,
        "open breaker at stock < error at stock",
    ),
    (
        r#"Latency(delay: "400ms") @ service: "stock" | call.policies=[Bulkhead(at_once: 8)]"#,
        "throttled at stock < network at stock",
    ),
    (
        r#"Latency(delay: "100ms") @ service: "stock" | components.lock.timeout=200ms | call=Use(of: "lock", steps: [Call(to: "stock/reserve")])"#,
        "wait at lock < network at stock",
    ),
    (
        r#"LoseMembers @ component: "config", count: 2 | call=Use(of: "config", to: "put") | services.shop.workers=None"#,
        "wait at config < no quorum at config",
    ),
    (
        r#"Flush("pages") @  | warm_up=40s | workloads.buyers.keys.keys=500 | services.database.queue=2 | services.database.endpoints.read=[Sleep("150ms")]"#,
        "overload at database < cold cache at pages",
    ),
    // The slowest step, or a second fault, is not necessarily the cause.
    (
        r#"crowd=900 | Slow(1.4) @ service: "stock" | services.shop.workers=None"#,
        "overload at stock < traffic at buyers",
    ),
    (
        r#"Slow(100.0) @ service: "mail" | services.mail.workers=None | services.shop.endpoints.buy=[Sleep("950ms"), Call(to: "mail/send")]"#,
        "slower at mail",
    ),
    (
        r#"Slow(600.0) @ service: "mail" | services.mail.workers=None | Latency(delay: "400ms") @ service: "stock" | services.stock.workers=None | services.stock.endpoints.reserve=[Sleep("700ms")] | call=All([(to: "stock/reserve"), (to: "mail/send")])"#,
        "network at stock",
    ),
    (
        r#"Slow(1000.0) @ service: "mail" | services.mail.workers=None | services.stock.error_rate=100% | allow=[Harm("degraded_responses")] | call=Fallback(of: [(to: "stock/reserve"), (to: "mail/send")])"#,
        "slow server at mail",
    ),
    // An error that a fallback handles is not the cause of failed requests.
    (
        r#"Errors("100%") @ service: "stock" | Errors("30%") @ service: "shop" | call=Fallback(of: [(to: "stock/reserve"), (to: "mail/send")])"#,
        "error at shop",
    ),
    (
        r#"Partition @ service: "stock" | services.shop.workers=None | call=All([(to: "stock/reserve"), (to: "mail/send")])"#,
        "network at stock",
    ),
];

#[test]
fn each_injected_problem_gives_the_expected_causal_chain() {
    let mut mismatches = Vec::new();
    for ((broken, known), seed) in KNOWN.iter().flat_map(|case| [(case, 1), (case, 2)]) {
        let results = run(&format!("seed={seed} | {broken}"));
        let chain = worst(&results)
            .iter()
            .flat_map(|incident| &incident.why.chain)
            .map(|cause| format!("{} at {}", cause.kind, cause.at))
            .collect::<Vec<_>>();
        if chain.join(" < ") != *known || worst(&results).is_some_and(|incident| incident.why.metastable.is_some()) {
            mismatches.push(format!(
                "seed {seed}, {broken}: not {known}, but {:?}",
                worst(&results).map(|incident| &incident.why)
            ));
        }
        let attributed: f64 =
            results.entries("causes", ["failed"]).iter().map(|[count]| count.parse::<f64>().unwrap()).sum();
        assert_eq!(attributed, results.figure("run", "", "failed").unwrap().value, "each has a cause: {broken}");
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn retry_storm_evidence_matches_calculated_values() {
    let storm = |after: u32| {
        let rate =
            format!(r#"workloads.buyers.rate=Steps([("0s", "200/s"), ("30s", "500/s"), ("1min", "{after}/s")])"#);
        let results = run(&format!(
            r#"{rate} | services.shop.workers=None | call.policies=[Retry(attempts: 3), Timeout("250ms")]"#
        ));
        worst(&results).unwrap().why.clone()
    };
    let why = storm(200);
    let [Evidence::Load { capacity, demand }, Evidence::Amplified { times, by }, ..] = &why.chain[0].evidence[..]
    else {
        panic!("{why:?}")
    };
    // The capacity is 400 req/s, from four workers at 10 ms per request. The mean load is 780 req/s: clients send 500
    // req/s for 30 s and 200 req/s for 2 min, and each request makes three attempts.
    for (found, known) in [(*capacity, 400.0), (*demand, 780.0), (*times, 3.0)] {
        assert!((found / known - 1.0).abs() < 0.03, "{found} is not {known}");
    }
    assert_eq!((by.as_slice(), why.chain[0].from_s), (&["retries from shop".to_owned()][..], Some(30.0)));
    assert_eq!(
        why.metastable.map(|fed| (fed.from_s, fed.first_attempts.map(|first| (first / 10.0).round()))),
        Some((60.0, Some(20.0)))
    );
    let always = run(
        r#"services.stock.error_rate=90% | call.policies=[Retry(attempts: 9), Timeout("250ms")] | services.shop.workers=None"#,
    );
    assert_eq!(worst(&always).unwrap().why.metastable, None, "there is no good state to come back to");
    assert_eq!(storm(500).metastable, None, "the crowd is still there");
    assert_eq!(storm(100).metastable, None, "three times as many still fit: the line gets shorter");
}

#[test]
fn competing_causes_are_not_reported_as_certain() {
    let two = run(r#"Errors("20%") @ service: "stock" | Errors("20%") @ service: "shop""#);
    let why = &worst(&two).unwrap().why;
    assert!(!why.chain[0].is_certain && why.chain[0].at == "stock", "{why:?}");
    assert_eq!(why.besides.as_ref().unwrap().0, "shop returns errors");
    let dns = r#"DnsFailure(share: "10%") @ service: "stock" | DnsFailure(share: "10%") @ service: "shop""#;
    let four = run(&format!(r#"Errors("10%") @ service: "stock" | Errors("10%") @ service: "shop" | {dns}"#));
    assert_eq!(worst(&four).unwrap().why.chain, []);
}

#[test]
fn the_reported_trigger_is_the_fault_that_targets_the_root_cause() {
    let results = run(r#"Errors("30%") @ service: "stock" | Slow(3.0) @ service: "shop""#);
    assert_eq!(worst(&results).unwrap().trigger.as_deref(), Some("fault Errors stock"));
}
