//! Tests that the inferred causal chain reaches the change that started an incident.

use std::path::Path;

use gameday_loader::text::Source;
use sim_core::harm::Harm;
use sim_core::results::Results;
use sim_core::root_cause::{Cause, Evidence};

use super::{path, run};
use crate::support;

/// The causal chain of the worst incident of failed or slow requests.
fn chain(results: &Results) -> &[Cause] {
    let worst = results.troubles.iter().find(|incident| incident.harm() == Harm::Requests);
    &worst.expect("requests fail or are slow").why.chain
}

/// Formats a causal chain, for example "overload at api < traffic at users".
fn outline(chain: &[Cause]) -> String {
    chain.iter().map(|cause| format!("{} at {}", cause.kind, cause.at)).collect::<Vec<_>>().join(" < ")
}

#[track_caller]
fn assert_ends_with(chain: &[Cause], expected: &str) {
    assert!(outline(chain).ends_with(expected), "expected {expected}, but found {chain:#?}");
}

#[track_caller]
fn assert_seen(cause: &Cause, text: &str) {
    assert!(cause.evidence.contains(&Evidence::Seen(text.to_owned())), "expected {text:?} in {cause:#?}");
}

#[test]
fn diagnosis_traces_pool_connection_failures_to_the_missing_primary() {
    let results = run("primary-crash", &[]);
    assert_ends_with(chain(&results), "at bouncer < no primary at pg");
    assert_eq!(chain(&results).last().unwrap().claim, "pg has no primary until the failover at 0:03:30");
}

#[test]
fn diagnosis_blames_a_missing_primary_only_while_other_replicas_still_serve() {
    let light = ["duration=3min", "workloads.readers.rate=5/s", "workloads.writers.rate=5/s"];
    let results = crate::support::run("primary-failover", &light);
    assert_eq!(outline(chain(&results)), "no primary at database < lost node at database");
    assert!(chain(&results)[0].claim.starts_with("database has no primary until the failover at 0:02:2"));
    let all = r#"faults=[(what: LoseNodes, target: (service: "database"), when: At("2min"))]"#;
    let results = crate::support::run("primary-failover", &[&light[..], &[all]].concat());
    assert!(!outline(chain(&results)).contains("no primary"), "{}", outline(chain(&results)));
}

#[test]
fn diagnosis_traces_a_failing_readiness_probe_to_the_dependency_that_it_calls() {
    let results = run("readiness-dependency", &[]);
    let expected = "no backend at api < readiness probe at api < open breaker at search < error at elastic";
    assert_eq!(outline(chain(&results)), expected);
}

#[test]
fn diagnosis_blames_an_overload_on_the_consumer_that_drains_a_backlog() {
    let results = run("backlog-flood", &[]);
    assert_ends_with(chain(&results), "overload at elastic < backlog at indexer < paused server at indexer");
    let blames_staff = |evidence: &Evidence| matches!(evidence, Evidence::Share { of, .. } if of.ends_with("staff"));
    assert!(!chain(&results).iter().flat_map(|cause| &cause.evidence).any(blames_staff), "staff traffic is constant");
}

#[test]
fn diagnosis_blames_a_small_cache_for_overloading_the_service_behind_it() {
    assert_ends_with(chain(&run("small-cache", &["duration=3min"])), "overload at mongo < small cache at products");
}

#[test]
fn diagnosis_reports_an_autoscaler_at_its_maximum() {
    let results = run("hpa-at-max", &[]);
    let [overload, limit] = chain(&results) else { panic!("{:#?}", chain(&results)) };
    assert_eq!(overload.claim, "web is saturated");
    assert_eq!(limit.claim, "the autoscaler of web is at its maximum");
    assert_seen(limit, "`max` is 4");
    let [.., Evidence::Changed { what, before, during, .. }] = &limit.evidence[..] else { panic!("{limit:#?}") };
    assert!(
        what == "traffic from browsers" && (before - 20.0).abs() < 2.0 && (during - 90.0).abs() < 9.0,
        "{limit:#?}"
    );
}

#[test]
fn diagnosis_blames_the_cpu_limit_of_a_throttled_service() {
    let results = run("cpu-limit", &["duration=3min"]);
    assert_eq!(chain(&results).last().unwrap().claim, "web is throttled by its CPU limit of 300m");
}

#[test]
fn diagnosis_blames_a_recreate_rollout_and_reports_zero_ready_replicas() {
    let results = run("recreate", &[]);
    assert_eq!(outline(chain(&results)), "no backend at auth < rollout at auth");
    assert_seen(&chain(&results)[0], "0 of 3 desired replicas are ready");
}

#[test]
fn diagnosis_traces_outlier_ejection_to_the_errors_that_caused_it() {
    let name = "istio-eject.yaml";
    let file = import::File { name: name.to_owned(), text: std::fs::read_to_string(path(name)).unwrap() };
    let source = Source::new("imported.ron", import::read(&[file]).unwrap().scenario("ejection", &[name]));
    let fault = r#"faults=[(what: Errors("100%"), target: (service: "hello"), when: At("1min"), lasts: "5s")]"#;
    let results = support::simulate(&gameday_analysis::parse(&source.set(fault).unwrap(), Path::new(".")).unwrap());
    assert_eq!(outline(chain(&results)), "no backend at hello < ejection at hello < error at hello");
}

#[test]
fn diagnosis_reports_a_pool_deadlock_and_the_pool_size_that_prevents_it() {
    let results = run("pool-deadlock", &[]);
    assert_ends_with(chain(&results), "wait at pool < deadlock at pool");
    assert_seen(chain(&results).last().unwrap(), "a size of 51 cannot deadlock");
    let warnings =
        |set: &str| gameday_analysis::warnings(&path("pool-deadlock.ron"), &[set.to_owned()]).unwrap().render(false);
    assert!(warnings("components.pool.max=50").contains("raise the size to 51"));
    assert!(warnings("services.app.workers=None").contains("no size is safe"));
    assert!(!warnings("components.pool.max=51").contains("can deadlock"));
    assert_eq!(run("pool-deadlock", &["components.pool.max=51"]).troubles, []);
}

#[test]
fn diagnosis_blames_load_not_reaching_new_replicas_instead_of_a_lack_of_capacity() {
    for lifetime in ["24h", "1min"] {
        let lifetime = format!("components.channel.lifetime={lifetime}");
        let results = run("grpc-by-pool", &["duration=6min", "components.channel.max=100", &lifetime]);
        assert_eq!(chain(&results).last().unwrap().claim, "load does not reach the new replicas of ingest");
        for cause in results.troubles.iter().flat_map(|incident| &incident.why.chain) {
            let has_room = |evidence: &Evidence| matches!(evidence, Evidence::Load { capacity, demand } if *demand < 0.85 * capacity);
            assert!(!cause.evidence.iter().any(has_room), "{cause:#?}");
        }
    }
}

#[test]
fn diagnosis_traces_a_retry_storm_to_a_spike_that_ended_before_saturation() {
    let results = support::run("retry-storm", &["replications=1"]);
    assert_eq!(outline(chain(&results)), "overload at server < traffic at clients");
}

const SURGE: &str = r#"workloads.users.rate=Steps([("0s", "40/s"), ("1min", "150/s")])"#;
const RETRIES: &str = r#"services.front.endpoints.home[0].policies=[Retry(attempts: 4), Timeout("500ms")]"#;

/// Test cases: overrides for `causes.ron`, and the expected end of the causal chain. `WHAT @ TARGET` is shorthand for
/// injecting that fault at 1 min.
const KNOWN: &[(&[&str], &str)] = &[
    // Cases in which the chain must find the source of extra load.
    (&[SURGE], "overload at api < traffic at users"),
    (
        &[r#"releases=[(service: "front", when: At("1min"), version: (name: "v2", endpoints: {"home": "twice"}))]"#],
        "overload at api < more calls at front",
    ),
    // Cases in which the chain must find the limit that constrains capacity.
    (
        &[SURGE, r#"services.api.autoscaler=Hpa(min: 3, max: 20, cpu: "60%")"#, "nodes.general.count=2"],
        "overload at api < unschedulable at api",
    ),
    (
        &["services.api.replicas=1", r#"services.api.autoscaler=Hpa(min: 1, max: 1, cpu: "60%")"#],
        "overload at api < autoscaler maximum at api",
    ),
    (&["services.db.connections=10"], "at pool < connection limit at db"),
    // Cases in which the chain must explain why replicas are unavailable.
    (&[r#"Crash @ (service: "api", count: 2)"#], "overload at api < killed at api"),
    (&[r#"actions=[(do: Scale(service: "api", to: 1), when: At("1min"))]"#], "overload at api < scale-in at api"),
    (&[r#"Crash @ (service: "db")"#], "at db < killed at db"),
    (&[r#"Partition @ (service: "db"), lasts: "1min""#], "network at db"),
    (
        &[
            r#"services.api.probes.liveness=(endpoint: "health", period: "2s")"#,
            r#"Errors("100%") @ (service: "flags"), lasts: "1min""#,
        ],
        "liveness probe at api < error at flags",
    ),
    (
        &[
            r#"services.api.memory=(base: "300MiB", per_request: "100kB", limit: "512MiB")"#,
            r#"MemoryStress("400MiB") @ (service: "api"), lasts: "1min""#,
        ],
        "out of memory at api",
    ),
    (
        &[SURGE, r#"services.api.memory=(base: "300MiB", per_request: "2MiB", limit: "512MiB")"#],
        "out of memory at api < overload at api < traffic at users",
    ),
    // Cases in which an overload continues after its trigger has ended.
    (&[RETRIES, r#"Slow(5.0) @ (service: "api"), lasts: "10s""#], "overload at api < slow server at api"),
    (&[RETRIES, r#"Pause @ (service: "api"), lasts: "5s""#], "< paused server at api"),
    (
        &[RETRIES, r#"Errors("100%") @ (service: "db"), lasts: "10s""#],
        "overload at api < retries at front < error at db",
    ),
    // Cases in which the chain must trace queueing to a slow server.
    (&[r#"Slow(5.0) @ (service: "api", count: 1), lasts: "1min""#], "slow server at api"),
    (&[r#"Slow(6.0) @ (service: "embed"), lasts: "1min""#], "wait at model < slow server at embed"),
];

#[test]
fn the_causal_chain_ends_at_the_injected_change() {
    let wrong = KNOWN.iter().filter_map(|(changes, expected)| {
        let overrides = changes.iter().map(|change| match change.split_once(" @ ") {
            Some((what, target)) => format!(r#"faults=[(what: {what}, when: At("1min"), target: {target})]"#),
            None => (*change).to_owned(),
        });
        let overrides: Vec<String> = overrides.collect();
        let results = run("causes", &overrides.iter().map(String::as_str).collect::<Vec<_>>());
        let found: Vec<String> = results.troubles.iter().map(|incident| outline(&incident.why.chain)).collect();
        let is_right = found.first().is_some_and(|worst| worst.ends_with(expected));
        (!is_right).then(|| format!("{changes:?}\n  expected {expected}\n  found {found:?}"))
    });
    let wrong: Vec<String> = wrong.collect();
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert_eq!(run("causes", &[]).troubles, []);
}

/// Runs a system whose `front` retries its calls to `back`. An operator applies the setting `value` at minute 1.
fn pushed(value: &str) -> Results {
    let text = format!(
        r#"Scenario(
            name: "push", duration: "3min",
            services: {{
                "front": (workers: 32, endpoints: {{ "get": [
                    Work("20ms"), Call(to: "back", policies: [Retry(attempts: 3), Timeout("1s")]),
                ] }}),
                "back": (workers: 32, endpoints: {{ "get": [Work(LogNormal(mean: "70ms", cv: 0.3))] }}),
            }},
            workloads: {{ "users": (to: "front", rate: "20/s") }},
            actions: [(do: Set(values: [{value:?}]), when: At("1min"))],
        )"#
    );
    support::simulate(&gameday_analysis::parse(&Source::new("push.ron", text), Path::new("")).unwrap())
}

#[test]
fn a_caller_that_retries_is_not_blamed_for_a_short_timeout() {
    let results = pushed(r#"services.front.endpoints.get[1].policies[1]=Timeout("40ms")"#);
    assert_ends_with(chain(&results), "expired limit at back");
}

#[test]
fn diagnosis_detects_saturation_after_an_operator_reduces_the_workers() {
    let results = pushed("services.front.workers=1");
    assert_eq!(chain(&results).last().unwrap().claim, "front is saturated");
}
