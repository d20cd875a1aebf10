//! Tests the import of Istio's mesh membership, VirtualServices, ServiceEntries and MeshConfig.

use super::*;

const DEFAULT_RETRY: &str =
    r#"Retry(attempts: 3, first: "25ms", max: "250ms", elsewhere: true, retry_on: [ConnectFailure, RefusedStream])"#;

fn namespace(labels: &str) -> String {
    format!("---\n{{ apiVersion: v1, kind: Namespace, metadata: {{ name: shop, labels: {{ {labels} }} }} }}\n")
}

/// Two Deployments of `api`, and the subsets `v1` and `v2` for them.
fn versions() -> String {
    let subsets = "host: api, subsets: [{ name: v1, labels: { version: v1 } }, { name: v2, labels: { version: v2 } }]";
    deployment("old", 2, "app: api, version: v1", "")
        + &deployment("new", 2, "app: api, version: v2", "")
        + &service("api", "ports: [{ port: 80 }]")
        + &istio("DestinationRule", subsets)
}

fn to(subset: &str) -> String {
    format!("route: [{{ destination: {{ host: api, subset: {subset} }} }}]")
}

fn routes(http: &str) -> String {
    istio("VirtualService", &format!("hosts: [api], http: [{http}]"))
}

#[test]
fn a_sidecar_retries_refused_connections_on_another_pod_without_any_rule() {
    let refusing = ["services.api.replicas=None", "services.api.groups=[(replicas: 1, down: true), (replicas: 1)]"];
    let meshed = manifests(&[&web(), &app("api", 2)]);
    assert_has(&meshed, DEFAULT_RETRY);
    assert_has(&meshed, "balancer: PowerOfChoices(choices: 2)");
    assert_eq!(failed(&run(&meshed, &refusing)), 0.0);
    assert_about(failed(&run(&manifests(&[&caller("", "http://api"), &app("api", 2)]), &refusing)), 50.0);
    let single = manifests(&[&web(), &app("api", 2), &route("retries: { attempts: 0 }")]);
    assert!(failed(&run(&single, &refusing)) > 30.0);
    assert_complete(&single);
}

#[test]
fn only_callers_in_the_mesh_get_its_policies() {
    let injected = namespace("istio-injection: enabled");
    let ambient = namespace("istio.io/dataplane-mode: ambient");
    let waypoint = namespace("istio.io/dataplane-mode: ambient, istio.io/use-waypoint: waypoint");
    for (labels, more, is_meshed) in [
        (SIDECAR, "", true),
        ("", "", true),
        ("", &injected, true),
        ("", &namespace("istio.io/rev: canary"), true),
        ("", &waypoint, true),
        ("", &ambient, false),
        ("sidecar.istio.io/inject: 'false'", &injected, false),
        (SIDECAR, &namespace("istio-injection: disabled"), false),
        ("linkerd.io/inject: enabled", "", false),
    ] {
        let imported = manifests(&[&caller(labels, "http://api"), &app("api", 2), &route("timeout: 70ms"), more]);
        assert_eq!(imported.text.contains(r#"Timeout("70ms")"#), is_meshed, "{}", imported.text);
        assert_eq!(imported.omission("timeout").is_none(), is_meshed, "{}", imported.text);
    }
}

#[test]
fn istio_http_policies_do_not_apply_to_external_clients_or_tcp_ports() {
    let open = deployment("api", 2, &format!("app: api, {SIDECAR}"), "")
        + &service("api", "type: LoadBalancer, ports: [{ port: 80 }]");
    let outside = manifests(&[&open, &route("timeout: 70ms")]);
    assert_eq!(omitted(&outside), ["spec.http[0].timeout"]);
    let opaque = app("api", 2).replace("name: http", "name: tcp-api");
    assert!(!manifests(&[&web(), &opaque]).text.contains("Retry("));
}

#[test]
fn a_route_that_matches_everything_keeps_its_timeout() {
    for condition in ["{ uri: { prefix: / } }", "{ uri: { regex: '.*' } }", "{ port: 80 }", "{ uri: { prefix: /v1 } }"]
    {
        let rule = route(&format!("match: [{condition}], timeout: 100ms, retries: {{ attempts: 3, retryOn: 5xx }}"));
        let imported = manifests(&[&web(), &app("api", 3), &rule]);
        assert_has(&imported, r#"[Timeout("100ms"), Retry(attempts: 4,"#);
        assert_complete(&imported);
        assert_about(failed(&run(&imported, &SLOW_API)), 100.0);
    }
}

#[test]
fn path_route_gets_a_guessed_traffic_weight_unless_an_earlier_route_shadows_it() {
    let plain = "route: [{ destination: { host: api } }]";
    let path = format!("{{ match: [{{ uri: {{ prefix: /search }} }}], {plain}, timeout: 100ms }}");
    let imported = manifests(&[&web(), &app("api", 3), &routes(&format!("{path}, {{ {plain} }}"))]);
    assert!(imported.text.contains("weight: 1, // guess"), "{}", imported.text);
    assert_about(failed(&run(&imported, &SLOW_API)), 50.0);
    let shadowed = manifests(&[&web(), &app("api", 3), &routes(&format!("{{ {plain} }}, {path}"))]);
    assert_eq!(failed(&run(&shadowed, &SLOW_API)), 0.0);
    assert!(shadowed.omission("http[1].timeout").is_some());
}

#[test]
fn matches_select_callers_by_label_and_header_routes_are_reported() {
    let split = |condition: &str| {
        let http = format!("{{ match: [{{ {condition} }}], {} }}, {{ {} }}", to("v2"), to("v1"));
        manifests(&[&web(), &versions(), &routes(&http)])
    };
    assert_about(share(&run(&split("sourceLabels: { app: web }"), &[]), "new"), 100.0);
    for condition in ["sourceLabels: { app: batch }", "port: 81", "gateways: [public]"] {
        assert!(!split(condition).text.contains(r#"to: "new""#), "{condition}");
    }
    let testers = split("headers: { x-token: { exact: hunter2 } }");
    assert_eq!(share(&run(&testers, &[]), "new"), 0.0);
    assert_eq!(omitted(&testers), ["spec.http[0]"]);
    assert!(!testers.text.contains("hunter2"));
}

#[test]
fn a_gateway_applies_its_routes_to_a_public_host() {
    let http = "route: [{ destination: { host: api } }], timeout: 100ms, retries: { attempts: 3, retryOn: 5xx }";
    for host in ["www.example.com", "api.example.com", "'*'"] {
        let public = istio("VirtualService", &format!("hosts: [{host}], gateways: [public], http: [{{ {http} }}]"));
        let imported = manifests(&[&app("api", 3), &public]);
        assert_complete(&imported);
        assert_about(failed(&run(&imported, &SLOW_API)), 100.0);
        assert!(failed(&run(&imported, &["services.api.error_rate=20%"])) < 1.0);
    }
    // A VirtualService without `mesh` in its `gateways` must not apply to calls from sidecars.
    let public = istio("VirtualService", &format!("hosts: [api], gateways: [public], http: [{{ {http} }}]"));
    let scenario = manifests(&[&web(), &app("api", 3), &public]).load(&[]).scenario;
    assert!(!format!("{:?}", scenario.services["web"].endpoints).contains("Timeout("));
}

#[test]
fn a_delegate_virtual_service_inherits_the_timeout_of_the_root_virtual_service() {
    let root = "hosts: [shop.example.com], gateways: [public],
        http: [{ match: [{ uri: { prefix: /api } }], delegate: { name: api }, timeout: 100ms }]";
    let root = object("networking.istio.io/v1", "VirtualService", "root", root);
    let delegate = istio("VirtualService", "http: [{ route: [{ destination: { host: api } }] }]");
    let imported = manifests(&[&app("api", 2), &root, &delegate]);
    assert_complete(&imported);
    assert_about(failed(&run(&imported, &SLOW_API)), 100.0);
}

#[test]
fn only_the_listed_conditions_are_retried() {
    let failures = |port: &str, conditions: &str, status: &str| {
        let api = app("api", 3).replace("name: http", &format!("name: {port}"));
        let imported =
            manifests(&[&web(), &api, &route(&format!("retries: {{ attempts: 3, retryOn: '{conditions}' }}"))]);
        failed(&run(&imported, &["services.api.error_rate=20%", &format!("services.api.statuses.error={status}")]))
    };
    assert_about(failures("http", "gateway-error", "500"), 20.0);
    assert_about(failures("http", "503", "500"), 20.0);
    assert_about(failures("http", "unavailable", "503"), 20.0);
    for (port, conditions) in [("http", "gateway-error"), ("http", "reset,503"), ("grpc", "unavailable")] {
        assert!(failures(port, conditions, "503") < 1.0, "{conditions}");
    }
    let rule = route("retries: { attempts: 1, retryOn: 'retriable-4xx,reset', backoff: 1s, perTryTimeout: 2s }");
    let imported = manifests(&[&web(), &app("api", 2), &rule]);
    assert_has(&imported, r#"first: "1s", max: "10s", elsewhere: true, retry_on: [NoResponse]), Timeout("2s")"#);
    assert_eq!(omitted(&imported), ["spec.http[0].retries.retryOn"]);
}

#[test]
fn route_retries_and_timeouts_do_not_apply_to_aborts_and_delays_injected_by_istio() {
    let with = |fields: &str| run(&manifests(&[&web(), &app("api", 3), &route(fields)]), &[]);
    let abort = "fault: { abort: { httpStatus: 503, percentage: { value: 30 } } }";
    let retried = with(&format!("{abort}, retries: {{ attempts: 3, retryOn: 5xx }}"));
    assert_about(failed(&retried), 30.0);
    assert_about(share(&retried, "api"), 70.0);
    assert_eq!(failed(&with("fault: { abort: { httpStatus: 503 } }")), 0.0);
    assert_about(failed(&with("fault: { abort: { httpStatus: 403, percentage: { value: 100 } } }")), 100.0);
    let delayed = with("fault: { delay: { fixedDelay: 300ms, percentage: { value: 20 } } }, timeout: 100ms");
    assert_eq!(failed(&delayed), 0.0);
    assert!(count(&delayed, "workload", "customers", "latency.p95") > 300.0);
    assert!(count(&delayed, "workload", "customers", "latency.p50") < 50.0);
}

#[test]
fn fault_injection_at_a_gateway_adds_a_gateway_service() {
    let http =
        "route: [{ destination: { host: api } }], fault: { abort: { httpStatus: 500, percentage: { value: 25 } } }";
    let public = istio("VirtualService", &format!("hosts: ['*'], gateways: [public], http: [{{ {http} }}]"));
    let imported = manifests(&[&app("api", 2), &public]);
    assert_has(&imported, r#"to: "api-gateway""#);
    assert_about(failed(&run(&imported, &[])), 25.0);
}

#[test]
fn an_undefined_or_empty_subset_responds_with_503() {
    let imported = manifests(&[&web(), &versions(), &routes(&format!("{{ {} }}", to("v9")))]);
    assert_has(&imported, "Fail(503)");
    assert_about(failed(&run(&imported, &[])), 100.0);
    let weights = "{ route: [{ destination: { host: api, subset: v1 }, weight: 80 },
        { destination: { host: api, subset: v2 }, weight: 20 }] }";
    assert_about(share(&run(&manifests(&[&web(), &versions(), &routes(weights)]), &[]), "new"), 20.0);
    let empty = versions().replace("app: api, version: v2", "app: api, version: v1");
    assert_about(failed(&run(&manifests(&[&web(), &empty, &routes(weights)]), &[])), 20.0);
}

#[test]
fn a_mirror_gets_load_but_its_failures_reach_no_client() {
    let broken = ["services.new.error_rate=100%"];
    for (fields, percent) in [
        ("mirror: { host: api, subset: v2 }", 100.0),
        ("mirror: { host: api, subset: v2 }, mirrorPercentage: { value: 40 }", 40.0),
        ("mirrors: [{ destination: { host: api, subset: v2 }, percentage: { value: 10 } }]", 10.0),
    ] {
        let imported = manifests(&[&web(), &versions(), &routes(&format!("{{ {}, {fields} }}", to("v1")))]);
        assert_complete(&imported);
        let results = run(&imported, &broken);
        assert_eq!(failed(&results), 0.0);
        assert_about(share(&results, "new"), percent);
    }
}

#[test]
fn a_service_entry_is_a_dependency_with_its_policies() {
    let entry =
        istio("ServiceEntry", "hosts: [rates.example.com], ports: [{ number: 80, name: http, protocol: HTTP }]");
    let rule =
        route("timeout: 100ms").replace("[api]", "[rates.example.com]").replace("host: api", "host: rates.example.com");
    let imported = manifests(&[&caller(SIDECAR, "http://rates.example.com/v1"), &entry, &rule]);
    assert_complete(&imported);
    assert_eq!(failed(&run(&imported, &[])), 0.0);
    assert_about(failed(&run(&imported, &[r#"services.rates-example-com.endpoints.request=[Sleep("1s")]"#])), 100.0);
    assert!(!manifests(&[&app("api", 1), &entry]).text.contains("rates-example-com"));
}

#[test]
fn the_mesh_config_changes_the_defaults() {
    let config = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: { name: istio }\ndata:\n  mesh: |
    connectTimeout: 1s\n    defaultHttpRetryPolicy: { attempts: 5, retryOn: 5xx }\n    dnsRefreshRate: 5s\n";
    let settings = "meshConfig: { connectTimeout: 1s, defaultHttpRetryPolicy: { attempts: 5, retryOn: 5xx } }";
    for config in [config, &object("install.istio.io/v1alpha1", "IstioOperator", "mesh", settings)] {
        let imported = manifests(&[config, &web(), &app("api", 2)]);
        assert_has(&imported, "Retry(attempts: 6,");
        assert_has(&imported, r#"connect_timeout: "1s""#);
    }
    let imported = manifests(&[config, &web(), &app("api", 2)]);
    assert_eq!(imported.omission("dnsRefreshRate").unwrap().location.line(), 9);
}

#[test]
fn an_envoy_filter_is_reported() {
    let filter = istio("EnvoyFilter", "configPatches: [{ applyTo: HTTP_FILTER }]");
    assert_eq!(omitted(&manifests(&[&web(), &app("api", 2), &filter])), ["spec"]);
}
