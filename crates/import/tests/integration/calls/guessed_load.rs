//! Tests that the request rates and service times that the importer guesses fit the limits in the imported files.

use super::*;

const CALLS_API: &str = "env: [{name: API, value: 'http://api'}]";

fn value(imported: &Imported, path: &str) -> String {
    imported.draft.values().into_iter().find(|value| value.path == path).map(|value| value.value).unwrap_or_default()
}

#[test]
fn import_uses_default_guesses_when_they_fit_all_limits() {
    let imported = manifests(&[web(CALLS_API), inner("api", "resources: {limits: {cpu: 100m}}")]);
    assert_eq!(value(&imported, "workloads.customers.rate"), "\"10/s\"");
    assert_eq!(imported.text.matches(r#"Work("2ms")"#).count(), 2, "{}", imported.text);
}

#[test]
fn guessed_load_fits_a_small_cpu_limit() {
    for (limit, image) in [("10m", "example/api"), ("1m", "example/api"), ("5m", "postgres")] {
        let api = inner("api", &format!("image: {image}, resources: {{limits: {{cpu: {limit}}}}}"));
        let callers = ["a", "b", "c"].map(|name| inner(name, CALLS_API)).concat();
        // So small a load needs a long run to support its SLO.
        let results = run_healthy(&manifests(&[api, callers]), &["duration=3h"]);
        assert!(results.checks.iter().all(|check| check.verdict == Verdict::Pass), "{limit}");
    }
}

#[test]
fn guessed_load_keeps_an_autoscaler_at_its_minimum() {
    for metric in [
        "{type: Resource, resource: {name: cpu, target: {type: Utilization, averageUtilization: 20}}}",
        "{type: Resource, resource: {name: cpu, target: {type: AverageValue, averageValue: 2m}}}",
        "{type: Pods, pods: {metric: {name: requests_per_second}, target: {type: AverageValue, averageValue: 2}}}",
    ] {
        let spec = format!(
            "spec: {{scaleTargetRef: {{kind: Deployment, name: web}}, minReplicas: 2, maxReplicas: 20, metrics: [{metric}]}}"
        );
        let scaler = object("autoscaling/v2", "HorizontalPodAutoscaler", "web", &spec);
        let results = run_healthy(&manifests(&[web("resources: {requests: {cpu: 10m}}"), scaler]), &["duration=3min"]);
        assert_eq!(results.metric("service", "web", "replicas.desired.max").unwrap().value, 2.0, "{metric}");
    }
}

#[test]
fn guessed_load_fits_a_single_worker_that_makes_many_calls() {
    let variables = (0..60).map(|n| format!("S{n}: 'http://s{n}', ")).collect::<String>();
    let others = (0..60).map(|n| format!("  s{n}: {{image: a}}\n")).collect::<String>();
    let web = format!("  web: {{image: a, command: 'gunicorn --workers 1 app:app', environment: {{{variables}}}}}\n");
    run_healthy(&compose(&(web + &others)), &["duration=10s"]);
}

#[test]
fn guessed_load_fits_a_short_timeout_and_a_small_connection_limit() {
    let istio = "networking.istio.io/v1";
    let route = object(
        istio,
        "VirtualService",
        "api",
        "spec: {hosts: [api], http: [{timeout: 1ms, route: [{destination: {host: api}}]}]}",
    );
    let pool = "connectionPool: {http: {http2MaxRequests: 1, http1MaxPendingRequests: 1}}";
    let rule = object(istio, "DestinationRule", "api", &format!("spec: {{host: api, trafficPolicy: {{{pool}}}}}"));
    for limit in [route, rule] {
        let imported = manifests(&[web(CALLS_API), inner("api", ""), limit]);
        assert!(imported.text.contains("Timeout(\"1ms\")") || imported.text.contains("Bulkhead"), "{}", imported.text);
        run_healthy(&imported, &[]);
    }
}

#[test]
fn guessed_load_stays_below_an_nginx_rate_limit() {
    for (key, limit) in [("$server_name", ""), ("$server_name", "burst=20"), ("$binary_remote_addr", "")] {
        let conf = format!(
            "events {{}} http {{ limit_req_zone {key} zone=one:1m rate=2r/s;
              server {{ location / {{ limit_req zone=one {limit}; proxy_pass http://api:80; }} }} }}"
        );
        let imported = import(&[("nginx.conf", &conf)]);
        assert!(imported.text.contains("RateLimit"), "{}", imported.text);
        run_healthy(&imported, &["duration=3min"]);
    }
}

#[test]
fn imports_with_hundreds_of_services_produce_valid_scenarios() {
    let uncalled = compose(&(0..1_010).map(|n| format!("  s{n}: {{image: a}}\n")).collect::<String>());
    assert_eq!(uncalled.load(&[]).scenario.workloads.len(), 1_010);
    let link = |n: usize| format!("  s{n}: {{image: a, environment: {{NEXT: 'http://s{}'}}}}\n", (n + 1) % 300);
    let ring = compose(&(0..300).map(link).collect::<String>());
    assert_eq!(ring.load(&[]).scenario.workloads.len(), 1);
    assert!(ring.text.contains(r#"Work("500us")"#));
}
