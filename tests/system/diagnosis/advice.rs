//! Tests that `gameday advise` addresses every kind of harm, finds the limit that causes an incident, and recommends
//! nothing unsafe.

mod generated_systems;
mod problem_candidates;
mod usual_fixes;

use serde_json::Value;

use crate::support::scratch::Scratch;

/// A temporary folder that contains the scenario under test, as `system.ron`.
struct Subject(Scratch);

impl Subject {
    fn new(test: &str, text: &str) -> Subject {
        Subject(Scratch::new(&format!("advice-{test}"), "system.ron", text))
    }

    /// Copies the scenario `tests/incidents/NAME.ron` into a temporary folder.
    fn incident(name: &str) -> Subject {
        Subject::new(name, &std::fs::read_to_string(super::path(&format!("{name}.ron"))).unwrap())
    }

    fn output(&self, runs: u32, arguments: &[&str]) -> String {
        let output = self.0.run(&[&["advise", "system.ron", "-q", "--runs", &runs.to_string()], arguments].concat());
        assert_eq!(output.status.code(), Some(0), "{}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// The human-readable output, without its line breaks.
    fn text(&self, runs: u32, arguments: &[&str]) -> String {
        self.output(runs, arguments).split_whitespace().collect::<Vec<_>>().join(" ")
    }

    fn json(&self, runs: u32, arguments: &[&str]) -> Value {
        serde_json::from_str(&self.output(runs, &[arguments, &["--format", "json"]].concat())).unwrap()
    }
}

fn overrides(change: &Value) -> Vec<&str> {
    change["set"].as_array().map_or(Vec::new(), |set| set.iter().map(|setting| setting.as_str().unwrap()).collect())
}

fn is_recommended(advice: &Value, part: &str) -> bool {
    advice["cures"].as_array().unwrap().iter().flat_map(overrides).any(|set| set.contains(part))
}

/// Finds the first rejected candidate whose only override contains `part`, and returns its rejection reasons, such as
/// "breaks_check".
fn reasons<'a>(advice: &'a Value, part: &str) -> Vec<&'a str> {
    let mut rejected = advice["rejected"].as_array().unwrap().iter();
    let found = rejected.find(|candidate| matches!(overrides(candidate)[..], [set] if set.contains(part)));
    let reasons = found.unwrap_or_else(|| panic!("{part} is not rejected: {advice:#}"))["reasons"].as_array().unwrap();
    reasons.iter().map(|reason| reason["kind"].as_str().unwrap()).collect()
}

#[test]
fn advise_ranks_the_known_fix_first_and_that_fix_removes_the_harm() {
    for (name, metric, fix) in [
        ("poll-interval", "harm.backlog", "components.changes.max_poll_records=50"),
        ("blocked-drain", "harm.blocked_drain", "services.db.replicas=2"),
        ("visibility", "harm.redelivery", "components.jobs.visibility_timeout=5min"),
        ("pool-deadlock", "good_share", "components.pool.max=51"),
        ("alb-rollout", "good_share", "services.web.pod.termination.pre_stop=25s"),
    ] {
        let advice = Subject::incident(name).json(40, &[]);
        assert_eq!((advice["metric"].as_str(), advice["is_well"].as_bool()), (Some(metric), Some(false)), "{name}");
        assert_eq!(overrides(&advice["cures"][0]), [fix], "{name}");
        assert_eq!(advice["incidents"][0]["trigger"]["status"], "confirmed", "{name}");
        assert_eq!(super::run(name, &[fix]).troubles, [], "{name}");
    }
}

/// Each system has one limit that is too low, and ten idle services whose candidate changes would use up the run budget
/// if tried first.
#[test]
#[ignore = "long suite: commands"]
fn advise_finds_the_limit_that_is_too_low_within_a_few_runs() {
    let idle: String = (0..10).map(|at| format!(r#""idle{at}": (endpoints: {{ "x": [Work("1ms")] }}),"#)).collect();
    let errors = r#"(what: Errors("100%"), target: (service: "api"), when: At("20s"), lasts: "2s")"#;
    let hpa = r#"discipline: Sharing(cores: 1), pod: (cpu: "1"), autoscaler: Hpa(min: 1, max: 1, cpu: "50%")"#;
    let memory = r#"workers: 50, memory: (base: "100MiB", per_request: "100MiB", limit: "500MiB")"#;
    let ejection = r#"replicas: 3, outliers: (in_a_row: 2, ejection: "1min", share_max: "100%")"#;
    for (settings, step, policy, fault, fix) in [
        (hpa, r#"Work("130ms")"#, r#"Timeout("2s")"#, "", "services.api.autoscaler.max="),
        ("workers: 50, connections: 2", r#"Sleep("200ms")"#, "", "", "services.api.connections="),
        (r#"workers: 1, pod: (cpu_limit: "100m")"#, r#"Work("20ms")"#, "", "", "services.api.pod.cpu_limit="),
        (memory, r#"Sleep("400ms")"#, "", "", "services.api.memory.limit="),
        ("workers: 1", r#"Sleep("200ms")"#, "", "", "services.api.workers="),
        (ejection, r#"Work("5ms")"#, "", errors, "services.api.outliers=None"),
        ("workers: 50", r#"Sleep("200ms")"#, r#"Timeout("50ms")"#, "", r#"Timeout("500ms")"#),
        ("workers: 50", r#"Work("5ms")"#, r#"RateLimit(by: TokenBucket(rate: "2/s"))"#, "", "get[0].policies"),
    ] {
        let text = format!(
            r#"Scenario(
                name: "limit", duration: "3min",
                services: {{
                    {idle}
                    "web": (workers: None, endpoints: {{ "get": [Call(to: "api/get", policies: [{policy}])] }}),
                    "api": ({settings}, endpoints: {{ "get": [{step}] }}),
                }},
                workloads: {{ "users": (to: "web/get", rate: "10/s") }},
                faults: [{fault}],
                expect: [(slo: "users", good: "75%", within: "1s")],
            )"#
        );
        let advice = Subject::new("limit", &text).json(45, &[]);
        assert!(is_recommended(&advice, fix), "{fix}: {advice:#}");
        assert_eq!(advice["cures"][0]["meets_slo"], true, "{fix}");
    }
}

#[test]
fn advise_rejects_a_change_that_causes_duplicate_charges() {
    let subject = Subject::incident("hedged-payment");
    let advice = subject.json(70, &[]);
    assert_eq!(reasons(&advice, "Hedge()")[0], "breaks_check");
    // Hedging is rejected even without an explicit check, because duplicate charges count as harm.
    let unchecked = subject.json(70, &["--set", "expect=[]"]);
    assert_eq!(reasons(&unchecked, "Hedge()")[0], "increases_harm");
    assert!(!is_recommended(&advice, "Hedge()") && !is_recommended(&unchecked, "Hedge()"));
    assert!(subject.text(70, &[]).contains("it breaks the check card.done_again, from 0 to "));
}

#[test]
fn a_retry_is_recommended_only_with_idempotency_keys() {
    let text = r#"Scenario(
        name: "lost responses", duration: "1min",
        components: { "card": Ledger(once: false) },
        services: { "pay": (error_rate: "20%", endpoints: { "charge": [Use(of: "card", steps: [Work("5ms")])] }) },
        workloads: { "users": (to: "pay/charge", rate: "20/s") },
    )"#;
    let advice = Subject::new("keys", text).json(60, &[]);
    assert_eq!(reasons(&advice, "Retry")[0], "increases_harm");
    let expected = ["workloads.users.policies=[Retry(attempts: 2)]", "components.card.once=true"];
    assert_eq!(overrides(&advice["cures"][0]), expected);
}

#[test]
#[ignore = "long suite: commands"]
fn the_recommended_rollout_stops_a_bad_version_and_promotes_a_healthy_one() {
    let advice = Subject::incident("slow-release").json(45, &[]);
    assert_eq!(reasons(&advice, "SetWeight(1)")[0], "stalls_release");
    let fix = overrides(&advice["cures"][0]);
    let outcome = |name: &str, more: &[&str]| {
        let results = super::run("slow-release", &[&fix[..], more].concat());
        results.figures.iter().find(|result| result.metric.name == name).map(|result| result.value)
    };
    assert_eq!(outcome("rolled_back", &[]), Some(1.0), "{fix:?}");
    assert_eq!(outcome("promoted", &["releases[0].version.latency=1.0"]), Some(1.0), "{fix:?}");
}

#[test]
fn a_rollout_that_blocks_healthy_versions_is_rejected() {
    let text = r#"Scenario(
        name: "bad release", duration: "4min",
        services: { "web": (replicas: 4, endpoints: { "get": [Work(Exponential(mean: "20ms"))] }) },
        workloads: { "users": (to: "web/get", rate: "20/s") },
        releases: [(service: "web", when: At("20s"), version: (name: "v2", error_rate: "50%"))],
    )"#;
    let strict = r#"services.web.rollout=Progressive(interval: "10s", checks: [Latency(max: "1ms")])"#;
    let blind = r#"services.web.rollout=Canary(steps: [SetWeight(1), Pause("2min")])"#;
    let advice = Subject::new("strict", text).json(60, &["--vary", strict, "--vary", blind]);
    assert_eq!(reasons(&advice, r#"max: "1ms""#), ["blocks_healthy_release"]);
    assert_eq!(reasons(&advice, "Pause"), ["promotes_harmful_release"]);
    assert!(overrides(&advice["cures"][0])[0].contains("ErrorRate"), "{advice:#}");
}

#[test]
#[ignore = "long suite: commands"]
fn advise_raises_the_maximum_of_an_autoscaler_that_is_at_its_limit() {
    let advice = Subject::incident("hpa-at-max").json(30, &[]);
    assert!(overrides(&advice["cures"][0]).iter().any(|set| set.starts_with("services.web.autoscaler.max=")));
}

/// A service that is overloaded for ten seconds.
const SPIKE: &str = r#"Scenario(
    name: "spike", duration: "1min",
    services: { "web": (replicas: 2, workers: 1, endpoints: { "get": [Work(Exponential(mean: "20ms"))] }) },
    workloads: { "users": (to: "web/get", rate: Steps([("0s", "40/s"), ("10s", "130/s"), ("20s", "40/s")])) },
    expect: [(slo: "users", good: "99.9%", within: "1s")],
)"#;

#[test]
fn a_change_that_meets_the_slo_ranks_above_cheaper_ones() {
    let subject = Subject::new("slo", SPIKE);
    let advice = subject.json(80, &[]);
    let meets: Vec<bool> = advice["cures"].as_array().unwrap().iter().map(|fix| fix["meets_slo"] == true).collect();
    assert!(meets[0] && meets.contains(&false) && meets.is_sorted_by(|a, b| a >= b), "{advice:#}");
    assert_eq!(advice["baseline"]["meets_slo"], false);
    assert!(subject.text(80, &[]).contains("The top change meets the SLO and all checks."));
}

#[test]
fn advise_first_reports_the_checks_that_fail_even_with_its_fix() {
    let checks = r#"expect=[(slo: "users", good: "95%", within: "1s"), (metric: "users.latency.p50", below: "1ms")]"#;
    let text = Subject::new("not-enough", SPIKE).text(60, &["--set", checks]);
    assert!(
        text.starts_with("NOT ENOUGH: even with the top change, 1 of 2 checks is not met. users.latency.p50: "),
        "{text}"
    );
    assert!(text.contains("The top change meets the SLO, but not all checks."), "{text}");
}

#[test]
fn advise_optimises_the_metric_of_a_failed_check_if_there_is_no_incident() {
    let check = r#"expect=[(metric: "web.utilisation", below: "50%", during: Between("10s", "1min"))]"#;
    let advice = Subject::new("check", SPIKE).json(60, &["--set", "workloads.users.rate=60/s", "--set", check]);
    assert_eq!((&advice["is_well"], &advice["incidents"][0]), (&Value::Bool(false), &Value::Null));
    assert!(advice["metric"].as_str().unwrap().starts_with("web.utilisation ("), "{advice:#}");
    assert_eq!(advice["cures"][0]["meets_checks"], true);
}

#[test]
fn advise_rejects_a_change_that_only_postpones_dead_letters() {
    let text = r#"Scenario(
        name: "poison", duration: "2min",
        components: { "jobs": Queue(to: "worker/do", max_deliveries: 3, redelivery_delay: "10s") },
        services: {
            "api": (endpoints: { "add": [Use(of: "jobs")] }),
            "worker": (endpoints: { "do": [Work("5ms"), Answer(Error)] }),
        },
        workloads: { "users": (to: "api/add", rate: "2/s") },
    )"#;
    let advice = Subject::new("postponed", text).json(40, &[]);
    assert!(reasons(&advice, "redelivery_delay").contains(&"postpones_harm"));
    assert!(!is_recommended(&advice, "redelivery_delay"));
}

#[test]
fn advise_rejects_a_higher_memory_limit_as_a_fix_for_a_leak() {
    let advice = Subject::incident("leak").json(40, &[]);
    assert!(!is_recommended(&advice, "memory.limit"), "{advice:#}");
    assert_eq!(reasons(&advice, "memory.limit"), ["postpones_harm"]);
}

#[test]
fn all_replications_run_before_a_system_is_called_healthy() {
    let subject = Subject::new(
        "rare",
        r#"Scenario(
            name: "rare", duration: "1min", replications: 30, seed: 7,
            services: { "api": (replicas: 2, workers: 8, endpoints: { "get": [Work("5ms")] }) },
            workloads: { "users": (to: "api/get", rate: "20/s") },
            faults: [(name: "f", what: Errors("100%"), target: (service: "api"), when: Random(mean: "10min"), lasts: "20s")],
        )"#,
    );
    let advice = subject.json(20, &[]);
    assert_eq!((&advice["is_well"], &advice["incidents"][0]["harm"]), (&false.into(), &"requests".into()));
    let advice = subject.json(20, &["--set", r#"faults[0].when=Random(mean: "10000h")"#]);
    assert_eq!((&advice["is_well"], &advice["missed"][0]["reason"]), (&true.into(), &"never_fired".into()));
}

#[test]
fn a_fix_that_reduces_redeliveries_is_not_rejected_as_postponing_dead_letters() {
    let text = r#"Scenario(
        name: "visibility", duration: "2min",
        components: { "jobs": Queue(to: "worker/do", prefetch: 50, visibility_timeout: "100ms", max_deliveries: 3) },
        services: {
            "api": (endpoints: { "add": [Use(of: "jobs")] }),
            "worker": (workers: 50, endpoints: { "do": [Sleep(LogNormal(mean: "200ms", cv: 0.5))] }),
        },
        workloads: { "users": (to: "api/add", rate: "10/s") },
    )"#;
    let advice = Subject::new("duplicates", text).json(40, &[]);
    assert_eq!(advice["metric"], "harm.dead_letters");
    assert!(overrides(&advice["cures"][0])[0].contains("visibility_timeout"), "{advice:#}");
}
