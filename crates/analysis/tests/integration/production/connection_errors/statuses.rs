//! Tests that retries, circuit breakers and outlier ejection can select failures by their status or transport error.

use sim_core::results::Results;

use super::metric;
use crate::support;

const HEALTHY: &str = r#"replicas: 2, endpoints: { "get": [Work("5ms")] }"#;
const DOWN: &str = r#"down: true, endpoints: { "get": [] }"#;
const SLOW: &str = r#"workers: None, endpoints: { "get": [Sleep("1s")] }"#;
const FAIL_500: &str = r#"endpoints: { "get": [Answer(Error)] }"#;
const FAIL_503: &str = r#"endpoints: { "get": [Fail(503)] }"#;

/// Users call a gateway, which calls an API. Each part is RON text.
#[derive(Clone, Copy, Default)]
struct System<'a> {
    /// The call policies, such as retries, on the users' requests to the gateway.
    users: &'a str,
    gateway: &'a str,
    /// The policies of the gateway's call.
    call: &'a str,
    api: &'a str,
    rest: &'a str,
}

impl System<'_> {
    fn load(self) -> Result<gameday_loader::Loaded, String> {
        let System { users, gateway, call, api, rest } = self;
        let text = format!(
            r#"Scenario(name: "Statuses", duration: "4s",
                services: {{
                    "gateway": (workers: None, endpoints: {{ "get": [Call(to: "api/get", policies: [{call}])] }},
                        {gateway}),
                    "api": ({api}),
                }},
                workloads: {{ "users": (to: "gateway/get", rate: "100/s", policies: [{users}]) }}, {rest})"#
        );
        gameday_analysis::load_from(&mut text.as_bytes(), "statuses.ron", &[])
            .map_err(|problems| problems.render(false))
    }

    fn run(self) -> Results {
        support::simulate(&self.load().unwrap_or_else(|problems| panic!("{problems}")))
    }

    /// Runs the system and returns how many attempts reach `service` per user request.
    fn attempts(self, service: &str) -> f64 {
        let results = self.run();
        metric(&results, "service", service, "attempts") / metric(&results, "workload", "users", "requests")
    }
}

fn retry(classes: &str) -> String {
    format!(r#"Retry(attempts: 2, first: "0s", retry_on: [{classes}])"#)
}

#[test]
fn a_retry_distinguishes_a_connection_failure_a_503_and_a_500() {
    for (class, expected) in [
        ("ConnectFailure", [2.0, 1.0, 1.0, 1.0]),
        ("ConnectionError", [2.0, 1.0, 1.0, 1.0]),
        ("Timeout", [1.0, 2.0, 1.0, 1.0]),
        ("NoResponse", [2.0, 2.0, 1.0, 1.0]),
        ("Status(503)", [1.0, 1.0, 2.0, 1.0]),
        ("Status(500), RefusedStream", [1.0, 1.0, 1.0, 2.0]),
        ("GatewayError", [2.0, 2.0, 2.0, 1.0]),
        ("ServerError", [2.0, 2.0, 2.0, 2.0]),
    ] {
        let call = &format!(r#"{}, Timeout("10ms")"#, retry(class));
        let found = [DOWN, SLOW, FAIL_503, FAIL_500].map(|api| System { call, api, ..System::default() });
        assert_eq!(found.map(|system| system.attempts("api").round()), expected, "{class}");
    }
}

#[test]
fn a_gateway_maps_downstream_failures_to_its_configured_http_statuses() {
    for (dependency, statuses) in [("Always(500)", [500; 3]), ("Nginx", [502, 504, 503]), ("Envoy", [503, 504, 503])] {
        let gateway = &format!("statuses: (dependency: {dependency})");
        for (api, status) in [DOWN, SLOW, FAIL_503].into_iter().zip(statuses) {
            let users = &retry(&format!("Status({status})"));
            let system = System { users, gateway, call: r#"Timeout("10ms")"#, api, rest: "" };
            assert_eq!(system.attempts("gateway").round(), 2.0, "{dependency}, {api}");
        }
    }
}

#[test]
fn each_failing_step_has_its_own_status() {
    let api = r#"statuses: (error: 502), endpoints: { "get": [Branch([
        (weight: 2, steps: [Answer(Error)]), (weight: 3, steps: [Fail(429)]), (weight: 5, steps: [Fail(503)]),
    ])] }"#;
    for (status, share) in [(502, 0.2), (429, 0.3), (503, 0.5), (500, 0.0)] {
        let attempts = System { call: &retry(&format!("Status({status})")), api, ..System::default() }.attempts("api");
        assert!((attempts - 1.0 - share).abs() < 0.07, "{status}: {attempts}");
    }
}

#[test]
fn overlapping_faults_keep_their_own_statuses() {
    let api = r#"error_rate: "50%", endpoints: { "get": [] }"#;
    let rest = r#"faults: [
        (what: Errors("20%"), status: 503, target: (service: "api"), when: At("0s")),
        (what: Errors("50%"), status: 429, target: (service: "api"), when: At("0s")),
    ]"#;
    for (status, share) in [(503, 0.2), (429, 0.4), (500, 0.2)] {
        let call = &retry(&format!("Status({status})"));
        let attempts = System { call, api, rest, ..System::default() }.attempts("api");
        assert!((attempts - 1.0 - share).abs() < 0.07, "{status}: {attempts}");
    }
    let rest = r#"faults: [(what: Script(answers: [Fail, Pass, Pass], repeat: true), status: 503,
        target: (service: "api"), when: At("0s"))]"#;
    let system = System { call: &retry("Status(503)"), api: r#"endpoints: { "get": [] }"#, rest, ..System::default() };
    assert_eq!(metric(&system.run(), "workload", "users", "ok_share"), 100.0);
}

#[test]
fn a_full_queue_rejects_with_the_services_overload_status() {
    for (statuses, is_retried) in [("()", true), ("(overload: 429)", false)] {
        let api = &format!(r#"workers: 1, queue: 0, statuses: {statuses}, endpoints: {{ "get": [Work("1s")] }}"#);
        let attempts = System { call: &retry("ServerError"), api, ..System::default() }.attempts("api");
        assert_eq!(attempts > 1.9, is_retried, "{statuses}: {attempts}");
    }
}

#[test]
fn retrying_by_status_works_with_hedging_and_a_retry_budget() {
    let api = r#"replicas: 2, workers: None, endpoints: { "get": [Sleep("10ms"), Fail(503)] }"#;
    let call = r#"Retry(attempts: 2, first: "0s", retry_on: [Status(503)],
        budget: Tokens(per_call: "100%", size: 1000)), Hedge(after: "1ms")"#;
    assert_eq!(System { call, api, ..System::default() }.attempts("api").round(), 4.0);
}

#[test]
fn a_circuit_breaker_counts_only_the_errors_it_is_configured_for() {
    let call = "CircuitBreaker(window: InARow(5), counts: GatewayError)";
    let attempts = [FAIL_500, FAIL_503, DOWN].map(|api| System { call, api, ..System::default() }.attempts("api"));
    assert_eq!(attempts.map(f64::round), [1.0, 0.0, 0.0]);
}

#[test]
fn backend_ejection_depends_on_the_response_status() {
    let gateway_errors = r#"outliers: (in_a_row: 0, gateway_errors: 3, share_max: "50%")"#;
    for (ejection, status, is_ejected) in [
        (gateway_errors, 503, true),
        (gateway_errors, 500, false),
        (r#"outliers: (share_max: "50%")"#, 500, true),
        (r#"outliers: (share_max: "50%")"#, 429, false),
        ("health: ()", 503, false),
        ("health: (statuses: [503])", 503, true),
        ("health: (statuses: [503])", 500, false),
    ] {
        let rest = &format!(
            r#"faults: [(what: Errors("100%"), status: {status}, target: (service: "api", count: 1), when: At("0s"))]"#
        );
        let results = System { api: &format!("{HEALTHY}, {ejection}"), rest, ..System::default() }.run();
        let ok = metric(&results, "workload", "users", "ok_share");
        assert!(if is_ejected { ok > 98.0 } else { ok < 51.0 }, "{ejection}, {status}: {ok}");
    }
}

#[test]
fn invalid_statuses_are_reported() {
    let healthy = System { api: HEALTHY, ..System::default() };
    let fault = |what: &str| format!(r#"faults: [(what: {what}, target: (service: "api"), when: At("1s"))]"#);
    for (system, message) in [
        (System { api: r#"endpoints: { "get": [Fail(404)] }"#, ..healthy }, "429 or from 500 to 599, found 404"),
        (System { api: r#"endpoints: { "get": [Fail(500), Work("1ms")] }"#, ..healthy }, "the preceding `Fail`"),
        (System { call: &retry("Status(200)"), ..healthy }, "found 200"),
        (System { call: "Retry(on: [Reset], retry_on: [Timeout])", ..healthy }, "not both"),
        (System { call: "CircuitBreaker(counts: Status(600))", ..healthy }, "found 600"),
        (System { gateway: "statuses: (dependency: Always(0))", ..healthy }, "found 0"),
        (System { gateway: "health: (counts: Any, statuses: [503])", ..healthy }, "has no effect"),
        (System { gateway: r#"outliers: (gateway_errors: 5, share_max: "100%")"#, ..healthy }, "has no effect"),
        (System { rest: &fault("Crash, status: 503"), ..healthy }, "Crash injects no error responses"),
    ] {
        let problems = system.load().err().unwrap_or_else(|| panic!("accepted: {message}"));
        assert!(problems.contains(message), "{problems}");
    }
}

#[test]
fn validation_warns_about_configured_http_statuses_that_no_policy_reacts_to() {
    let warnings = |users: &str| {
        let system = System { users, gateway: "statuses: (dependency: Nginx)", api: HEALTHY, ..System::default() };
        gameday_loader::validate::unused_statuses(&system.load().unwrap().scenario).len()
    };
    assert_eq!((warnings("Retry()"), warnings(&retry("GatewayError"))), (1, 0));
    assert_eq!(warnings(&retry("ConnectFailure, Timeout")), 1);
}
