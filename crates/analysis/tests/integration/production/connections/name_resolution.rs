//! Tests that clients keep using cached pod addresses until they repeat the DNS lookup.

use models::outcome::Outcome;

use super::{ConnectionRun, assert_near, run};

/// Runs a scenario in which a proxy finds two `api` pods by resolving their headless Service.
fn resolved(api: &str, client: &str, change: &str) -> ConnectionRun {
    run(&format!(
        r#"duration: "120s",
        services: {{
            "api": (replicas: 2, workers: None, {api} endpoints: {{ "get": [Sleep("10ms")] }}),
            "proxy": (workers: None, upstreams: {{ "api": (connect_timeout: "1s", {client}) }},
                endpoints: {{ "get": [Call(to: "api/get")] }}),
        }},
        workloads: {{ "users": (to: "proxy/get", rate: "10/s") }}, {change}"#
    ))
}

const REPLACE: &str = r#"faults: [(what: DeletePods, target: (service: "api", pod: 0), when: At("10s"))]"#;
const SCALE_OUT: &str = r#"actions: [(do: Scale(service: "api", to: 4), when: At("10s"), takes: "0s")]"#;

#[test]
fn a_proxy_that_resolves_at_start_keeps_calling_a_deleted_pod() {
    let run = resolved("", "balancing: L7, resolve: AtStart", REPLACE);
    assert_near(run.failed() as f64, 10.0 * 110.0 / 2.0, 0.1);
    assert_near(run.stats.stale_calls as f64, run.failed() as f64, 0.03);
    assert!(run.latencies(Outcome::Dependency).all(|latency| (latency - 1_000.0).abs() < 1e-6));
    assert_eq!(run.stats.unresolved, 1);
}

#[test]
fn a_restart_or_the_end_of_the_ttl_refreshes_the_addresses() {
    let cached = resolved("", r#"balancing: L7, resolve: Every("45s")"#, REPLACE);
    assert_near(cached.last_failure(), 46.0, 0.02);
    let restart = REPLACE.replace(']', r#", (what: Crash, target: (service: "proxy"), when: At("60s"))]"#);
    let restarted = resolved("", "balancing: L7, resolve: AtStart", &restart);
    assert!((60.0..75.0).contains(&restarted.last_failure()), "{}", restarted.last_failure());
}

#[test]
fn grpc_skips_a_deleted_pod_and_finds_its_replacement() {
    for balancing in ["L4", "L7"] {
        let run = resolved("", &format!("protocol: Grpc, balancing: {balancing}, resolve: OnReconnect"), REPLACE);
        assert_eq!(run.failed(), 0, "{balancing}");
        assert_eq!(run.stats.open, if balancing == "L4" { 1 } else { 2 });
    }
}

#[test]
fn grpc_round_robin_finds_new_pods_only_when_it_reconnects() {
    let client = "protocol: Grpc, balancing: L7, resolve: OnReconnect";
    let blind = resolved("", client, SCALE_OUT);
    assert_eq!((blind.replicas_used(), blind.stats.unresolved), (2, 2));
    // The name is resolved again only after 30s, although connections close every 5s. Each new pod then gets a quarter
    // of the traffic.
    let aged = resolved(r#"server: (max_age: "5s"),"#, client, SCALE_OUT);
    assert_near(aged.served[3] as f64, 10.0 * 90.0 / 4.0, 0.12);
    assert_eq!(aged.failed(), 0);
}

#[test]
fn cached_addresses_outlast_a_dns_failure() {
    let outage = r#"faults: [(what: DnsFailure(), target: (service: "api"), when: At("10s"), lasts: "60s")]"#;
    assert_eq!(resolved("", r#"balancing: L7, keepalive: 0, resolve: Every("5s")"#, outage).failed(), 0);
}

#[test]
fn retry_or_hedge_to_another_backend_avoids_addresses_already_tried() {
    let failed = |policy: &str| {
        let run = run(&format!(
            r#"duration: "30s", services: {{ "api": (replicas: 2, endpoints: {{ "get": [Sleep("1ms")] }}) }},
            workloads: {{ "users": (to: "api/get", rate: "20/s", policies: [{policy}],
                connection: (clients: 1, balancing: L7, resolve: AtStart, connect_timeout: "1s")) }}, {REPLACE}"#
        ));
        assert!(run.stats.stale_calls > 100, "{:?}", run.stats);
        run.failed()
    };
    assert!(failed(r#"Retry(attempts: 2, first: "0s")"#) > 50);
    assert_eq!(failed(r#"Retry(attempts: 2, first: "0s", elsewhere: true)"#), 0);
    assert_eq!(failed(r#"Hedge(after: "500ms", elsewhere: true)"#), 0);
}

#[test]
fn a_client_resolves_the_replicas_of_its_own_region() {
    let run = |regions: &str| {
        run(&format!(
            r#"duration: "10s",
            regions: {{ "eu": (city: "london"), "de": (city: "frankfurt"), "jp": (city: "tokyo") }},
            services: {{ "api": (replicas: 4, regions: [{regions}], endpoints: {{ "get": [Sleep("1ms")] }}) }},
            workloads: {{ "users": (to: "api/get", from: "eu", rate: "20/s",
                connection: (clients: 1, balancing: L7, resolve: AtStart)) }}"#
        ))
    };
    let local = run(r#""eu", "jp""#);
    assert_eq!((local.replicas_used(), local.stats.unresolved), (2, 0));
    assert!(local.mean_latency() < 10.0, "{}", local.mean_latency());
    assert_eq!(run(r#""de", "jp""#).replicas_used(), 4);
}
