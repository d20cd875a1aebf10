//! Tests the import of Gateway API objects and Envoy Gateway's policy.

use super::*;

const VERSION: &str = "gateway.networking.k8s.io/v1";
const TO_API: &str = "backendRefs: [{ name: api, port: 80 }]";

fn public(kind: &str, rules: &str) -> String {
    object(VERSION, kind, "shop", &format!("parentRefs: [{{ name: public }}], rules: [{rules}]"))
}

fn gateway(class: &str) -> String {
    object(VERSION, "Gateway", "public", &format!("gatewayClassName: {class}, listeners: [{{ name: http, port: 80 }}]"))
}

#[test]
fn http_route_splits_traffic_by_weight_and_applies_its_timeout() {
    let rule = "{ timeouts: { request: 100ms },
        backendRefs: [{ name: blue, port: 80, weight: 90 }, { name: api, port: 80, weight: 10 }] }";
    let imported = manifests(&[&app("blue", 2), &app("api", 2), &public("HTTPRoute", rule)]);
    assert_complete(&imported);
    assert_eq!(imported.load(&[]).scenario.workloads.len(), 1);
    let results = run(&imported, &SLOW_API);
    assert_about(share(&results, "blue"), 90.0);
    assert_about(failed(&results), 10.0);
}

#[test]
fn every_kind_of_route_is_an_entry_point() {
    for kind in ["HTTPRoute", "GRPCRoute", "TCPRoute", "TLSRoute"] {
        let imported = manifests(&[&app("api", 2), &gateway("istio"), &public(kind, &format!("{{ {TO_API} }}"))]);
        assert!(imported.text.contains(&format!("External traffic through {kind} shop")), "{}", imported.text);
        assert_eq!(imported.text.contains("Retry("), matches!(kind, "HTTPRoute" | "GRPCRoute"));
        assert_complete(&imported);
        assert_eq!(failed(&run(&imported, &["duration=2s"])), 0.0);
    }
}

#[test]
fn an_invalid_backend_responds_with_500() {
    let rule = "{ backendRefs: [{ name: api, port: 80, weight: 3 }, { name: gone, port: 80 }] }";
    let missing = manifests(&[&app("api", 2), &public("HTTPRoute", rule)]);
    assert_has(&missing, "Fail(500)");
    assert_about(failed(&run(&missing, &[])), 25.0);

    let api = app("api", 2).replace("name: api }", "name: api, namespace: shop }");
    let route = public("HTTPRoute", "{ backendRefs: [{ name: api, namespace: shop, port: 80 }] }")
        .replace("name: shop }", "name: shop, namespace: edge }");
    let grant = "from: [{ kind: HTTPRoute, namespace: edge }], to: [{ kind: Service }]";
    let grant = object(VERSION, "ReferenceGrant", "edge, namespace: shop", grant);
    assert_about(failed(&run(&manifests(&[&api, &route]), &[])), 100.0);
    assert_eq!(failed(&run(&manifests(&[&api, &route, &grant]), &[])), 0.0);
}

#[test]
fn the_longest_path_match_wins_regardless_of_rule_order() {
    let rules = format!(
        "{{ {TO_API} }}, {{ matches: [{{ path: {{ value: /cart }} }}], timeouts: {{ request: 100ms }}, {TO_API} }}"
    );
    let imported = manifests(&[&app("api", 2), &public("HTTPRoute", &rules)]);
    assert_complete(&imported);
    assert_about(failed(&run(&imported, &SLOW_API)), 50.0);
}

#[test]
fn http_route_retries_and_request_mirrors_are_imported() {
    let retry = format!("{{ retry: {{ codes: [500], attempts: 1, backoff: 10ms }}, {TO_API} }}");
    let imported = manifests(&[&app("api", 2), &public("HTTPRoute", &retry)]);
    assert_about(failed(&run(&imported, &["services.api.error_rate=30%"])), 9.0);
    let filter = "{ type: RequestMirror, requestMirror: { backendRef: { name: shadow, port: 80 }, percent: 30 } }";
    let mirror = public("HTTPRoute", &format!("{{ filters: [{filter}], {TO_API} }}"));
    let imported = manifests(&[&app("api", 2), &app("shadow", 1), &mirror]);
    assert_complete(&imported);
    assert_about(share(&run(&imported, &[]), "shadow"), 30.0);
}

#[test]
fn a_route_attached_to_a_service_applies_to_meshed_callers() {
    let spec = format!(
        "parentRefs: [{{ kind: Service, group: '', name: api }}], rules: [{{ timeouts: {{ request: 100ms }}, {TO_API} }}]"
    );
    let route = object(VERSION, "HTTPRoute", "api", &spec);
    for (labels, percent) in
        [(SIDECAR, 100.0), ("linkerd.io/inject: enabled", 100.0), ("istio-injection: disabled", 0.0)]
    {
        assert_about(
            failed(&run(&manifests(&[&caller(labels, "http://api"), &app("api", 2), &route]), &SLOW_API)),
            percent,
        );
    }
}

#[test]
fn envoy_gateway_defaults_and_backend_traffic_policy_are_imported() {
    let route = public("HTTPRoute", &format!("{{ {TO_API} }}"));
    assert_has(&manifests(&[&app("api", 2), &gateway("eg"), &route]), r#"[Timeout("15s"), Bulkhead(at_once: 1024,"#);
    let spec = "targetRefs: [{ group: gateway.networking.k8s.io, kind: HTTPRoute, name: shop }],
        circuitBreaker: { maxParallelRequests: 2 }, retry: { numRetries: 5 }, loadBalancer: { type: RoundRobin },
        healthCheck: { passive: { maxEjectionPercent: 50 } }, rateLimit: { type: Local }";
    let policy = object("gateway.envoyproxy.io/v1alpha1", "BackendTrafficPolicy", "limits", spec);
    let imported = manifests(&[&app("api", 2), &route, &policy]);
    assert_has(&imported, "retry_on: [ConnectFailure, RefusedStream, Status(503)]");
    assert_eq!(omitted(&imported), ["spec.rateLimit.type"]);
    assert_about(failed(&run(&imported, &SLOW_API)), 82.0);
}
