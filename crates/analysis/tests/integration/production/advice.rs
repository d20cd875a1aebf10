//! Tests that `gameday advise` suggests the usual fixes for production incidents, and none that would be unsafe in a
//! real system.

use std::path::Path;

use gameday_loader::Loaded;
use gameday_loader::text::Source;
use sim_core::results::Verdict;

/// One service under a light load.
const BASE: &str = r#"Scenario(
    name: "advice", duration: "2min",
    services: { "api": (replicas: 3, endpoints: { "get": [Work("3ms")] }) },
    workloads: { "users": (to: "api/get", rate: "10/s") },
    expect: [(slo: "users", good: "99%", within: "500ms")],
)"#;

fn parse(overrides: &[&str]) -> Result<Loaded, String> {
    let source = overrides.iter().try_fold(Source::new("advice.ron", BASE), |source, set| source.set(set));
    gameday_analysis::parse(&source.unwrap(), Path::new("")).map_err(|errors| errors.render(false))
}

fn load(overrides: &[&str]) -> Loaded {
    parse(overrides).unwrap_or_else(|errors| panic!("{errors}"))
}

/// Lists the changes that `advise` would try, each as `path=value` overrides, keeping those whose first path ends in
/// `setting`.
fn offered(overrides: &[&str], setting: &str) -> Vec<Vec<String>> {
    let scenario = load(overrides).scenario;
    let all = scenario.candidate_changes().into_iter().map(|change| vec![change]).chain(scenario.raised_limits());
    all.filter(|changes| changes[0].path.ends_with(setting))
        .map(|changes| changes.iter().map(|change| format!("{}={}", change.path, change.value)).collect())
        .collect()
}

/// Asserts that the scenario's first check fails with `overrides`, and passes after applying the suggested change whose
/// first override ends in `fix`.
#[track_caller]
fn assert_fixes(overrides: &[&str], fix: &str) {
    let verdict = |overrides: &[&str]| crate::support::simulate(&load(overrides)).checks[0].verdict;
    assert_eq!(verdict(overrides), Verdict::Fail, "{overrides:?}");
    let all = offered(overrides, "");
    let set = all.iter().find(|set| set[0].ends_with(fix)).unwrap_or_else(|| panic!("{fix} is not in {all:#?}"));
    let changed: Vec<&str> = overrides.iter().copied().chain(set.iter().map(String::as_str)).collect();
    assert_eq!(verdict(&changed), Verdict::Pass, "{set:?}");
}

#[test]
fn advice_never_suggests_a_change_that_lets_a_drain_break_the_quorum_of_a_stateful_set() {
    let nodes = r#"nodes={"pool": (count: 6, cpu: "32", memory: "8GiB")}"#;
    let stateful = [nodes, "services.api.stateful=()", "services.api.budget=MinAvailable(2)"];
    let budgets = |replicas: u32| {
        offered(&[&stateful[..], &[&format!("services.api.replicas={replicas}")]].concat(), ".budget").concat()
    };
    assert_eq!(budgets(2), [""; 0]);
    for replicas in [3, 4, 5] {
        assert_eq!(budgets(replicas), ["services.api.budget=MaxUnavailable(1)"]);
    }
    // No scale-out is suggested. The disruption budget keeps two pods available, which would no longer be a majority of
    // five or more replicas.
    assert_eq!(offered(&stateful, ".replicas").len(), 0);
    let stateless = [nodes, stateful[2]];
    assert_eq!((offered(&stateless, ".budget").len(), offered(&stateless, ".replicas").len()), (2, 3));
}

#[test]
fn advice_raises_the_permit_count_of_a_semaphore_but_not_of_a_mutex() {
    let holders = |count: u32| {
        let lock = format!(r#"components={{"lock": Lock(holders: {count})}}"#);
        offered(&[&lock, r#"services.api.endpoints.get=[Use(of: "lock", steps: [Work("1ms")])]"#], ".holders").concat()
    };
    assert_eq!(holders(1), [""; 0]);
    assert_eq!(holders(2), ["components.lock.holders=4"]);
}

#[test]
fn advice_fixes_a_slow_start_with_a_startup_probe_and_keeps_the_liveness_probe() {
    let slow = [
        "duration=4min",
        r#"services.api.pod=(startup: "60s")"#,
        "services.api.probes=(liveness: (), readiness: ())",
        r#"faults=[(what: Crash, target: (service: "api"), when: At("10s"))]"#,
        r#"expect=[(metric: "users.good_share", above: "99%", during: Between("3min", "4min"))]"#,
    ];
    assert_fixes(&slow, r#"probes.startup=(period: "1s", failure_threshold: 600)"#);
    assert_eq!(offered(&slow, "probes.liveness").len(), 0);
    let impatient = [&slow[..], &["services.api.probes.startup=()"]].concat();
    assert_fixes(&impatient, "probes.startup.failure_threshold=30");
    // If the liveness probe calls an endpoint, a change to that probe is suggested. Such a probe can fail under load,
    // which a startup probe does not prevent.
    let calling = [&slow[..], &[r#"services.api.probes.liveness.endpoint="get""#]].concat();
    assert_eq!(offered(&calling, "probes.liveness").len(), 1);
}

#[test]
fn advice_suggests_retries_or_ejection_for_a_replica_that_returns_500() {
    let failing = [
        "workloads.users.policies=[Retry(elsewhere: true, retry_on: [ConnectFailure, Status(503)])]",
        r#"services.api.outliers=(in_a_row: 0, gateway_errors: 5, share_max: "50%")"#,
        r#"faults=[(what: Errors("100%"), status: 500, target: (service: "api", count: 1), when: At("1min"))]"#,
        r#"expect[0].good="97%""#,
    ];
    assert_fixes(&failing, "ServerError]");
    assert_fixes(&failing, "outliers.in_a_row=5");
}

#[test]
fn advice_suggests_a_shorter_timeout_for_a_slow_shared_cache() {
    let slow = [
        r#"components={"redis": Cache(shared: true)}"#,
        r#"services.api.endpoints.get=[Use(of: "redis", steps: [Work("3ms")])]"#,
        "workloads.users.keys=Uniform(keys: 100)",
        r#"faults=[(what: Latency(delay: "800ms"), target: (component: "redis"), when: At("1min"))]"#,
    ];
    assert_fixes(&slow, r#"components.redis.timeout="100ms""#);
    assert_eq!(offered(&[r#"components={"redis": Cache()}"#, slow[1], slow[2]], "redis.timeout").len(), 0);
}

#[test]
fn advice_suggests_a_minimum_of_one_replica_to_avoid_cold_starts() {
    for autoscaler in ["Kpa(max: 5)", r#"Kpa(max: 5, retention: "10s")"#] {
        let idle = [
            "duration=6min",
            "services.api.replicas=1",
            r#"services.api.pod=(startup: "15s")"#,
            &format!("services.api.autoscaler={autoscaler}"),
            r#"workloads.users.rate=Steps([("0s", "4/s"), ("1min", "0/s"), ("5min", "4/s")])"#,
        ];
        assert_fixes(&idle, "autoscaler.min=1");
    }
}

#[test]
fn the_error_for_a_named_field_in_a_tuple_variant_shows_the_correct_syntax() {
    let components =
        r#"components={"etcd": Store(), "db": Database(replication: Leader(failover: Lease(store: "etcd")))}"#;
    let errors = parse(&[components]).map(drop).unwrap_err();
    assert!(errors.contains(r#"omit the field name: write Lease("etcd")"#), "{errors}");
}

#[test]
fn a_cpu_limit_of_hundreds_of_cores_gets_a_warning_that_suggests_millicores() {
    let help = |overrides: &[&str]| -> Vec<String> {
        let loaded = load(overrides);
        let warnings = gameday_loader::validate::overloads(&loaded.scenario, &loaded.inputs);
        warnings.into_iter().filter_map(|warning| warning.help).collect()
    };
    let limit = "services.api.pod.cpu_limit=500";
    assert_eq!(help(&[limit]), [r#"a number without a unit means cores; for millicores, write "500m""#]);
    assert_eq!(help(&["services.api.pod.cpu_limit=500m"]), [""; 0]);
    let workers = r#"Scenario(name: "x", duration: "1min", workloads: { "users": (to: "api", rate: "10/s") },
        services: { "api": (workers: 128, endpoints: { "get": [Sleep("50ms")] }) })"#;
    let loaded = gameday_loader::parse(&gameday_loader::text::Source::new("", workers), "".as_ref()).unwrap();
    assert!(gameday_loader::validate::overloads(&loaded.scenario, &loaded.inputs).is_empty(), "the request is derived");
    assert_eq!(help(&[limit, r#"nodes={"large": (count: 3, cpu: "512", memory: "64GiB")}"#]), [""; 0]);
}
