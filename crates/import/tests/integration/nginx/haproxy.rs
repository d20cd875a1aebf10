//! Tests the import of HAProxy configuration, which uses the same proxy model and scenario writer as nginx.

use super::{assert_has, assert_near, compact, error_rate, slow};
use crate::support::{Imported, import, import_with};

const COMPOSE: &str = "services:
  edge: { image: 'haproxy:2.8', ports: ['80:80'], volumes: ['./haproxy.cfg:/usr/local/etc/haproxy/haproxy.cfg'],
          environment: { SECOND: beta } }
  alpha: { image: example/app }
  beta: { image: example/app }";

/// Imports an HAProxy configuration with one frontend and a backend of two servers. `more` is added to the backend
/// section, and `each` to every server line.
fn backend(more: &str, each: &str) -> Imported {
    let text = format!(
        "global\n  maxconn 400\n  log stdout format raw local0
defaults\n  mode http\n  timeout connect 500\n  timeout server 3s
frontend web\n  bind :80\n  default_backend apps
backend apps\n  balance roundrobin\n  {more}
  server a alpha:8080 {each}\n  server b \"${{SECOND}}:8080\" {each} # the other one\n"
    );
    import_with(&[("compose.yaml", COMPOSE)], &[("haproxy.cfg", &text)])
}

fn errors(imported: &Imported, overrides: &[&str]) -> f64 {
    let traffic = r#"workloads={"customers": (to: "edge", rate: "10/s")}"#;
    error_rate(&imported.run(&[&[traffic, "expect=[]", "duration=1min"], overrides].concat()))
}

fn reported(imported: &Imported) -> Vec<(u32, &str)> {
    let omissions =
        imported.draft.omissions().iter().filter(|omission| omission.kind == "haproxy" && omission.affects_traffic);
    omissions.map(|omission| (omission.location.line(), omission.field.as_str())).collect()
}

#[test]
fn a_defaults_section_applies_to_the_backends_that_follow_it() {
    let imported = backend("retries 2", "check inter 1s fall 2");
    assert_has(&imported, "workers: 400, queue: 400");
    assert_has(&imported, r#""alpha": (balancing: L7, connect_timeout: "500ms")"#);
    assert_has(
        &imported,
        r#"Retry(attempts: 3, first: "500ms", factor: 1, jitter: None, same_server: 2, retry_on: [ConnectFailure])"#,
    );
    assert_has(&imported, r#"Timeout("3s")"#);
    assert_has(&imported, r#"proxy: (check: (inter: "1s", fall: 2, rise: 2))"#);
    assert_eq!((errors(&imported, &[]), reported(&imported)), (0.0, vec![]));
}

#[test]
fn a_stopped_server_fails_requests_until_a_check_or_a_redispatch_avoids_it() {
    let crash =
        ["services.alpha.pod.startup=10min", r#"faults=[(what: Crash, target: (service: "alpha"), when: At("10s"))]"#];
    // Without a health check, half of the requests fail for the last 50 s of the 60 s run, which is 41.7% of all
    // requests.
    assert_near(errors(&backend("", ""), &crash), 41.7, 2.0);
    // Three failed health checks take 10 to 15 s, and half of the requests fail until then.
    assert_near(errors(&backend("", "check inter 5s"), &crash), 10.5, 3.5);
    assert_eq!(errors(&backend("option redispatch", ""), &crash), 0.0);
    assert_eq!(errors(&backend("option redispatch", "check"), &crash), 0.0);
}

#[test]
fn requests_wait_for_a_server_at_its_maxconn_until_the_queue_times_out() {
    let alpha = slow("alpha", "1s");
    let beta = slow("beta", "1s");
    let overrides: Vec<&str> = alpha.iter().chain(&beta).map(String::as_str).collect();
    // Each request takes 1 s, so four connections can serve only 4 of the 10 req/s.
    assert_near(errors(&backend("default-server maxconn 2", "check"), &overrides), 60.0, 5.0);
    assert_has(&backend("timeout queue 2s", "maxconn 2"), r#"proxy: (maxconn: 2, queue_timeout: "2s")"#);
}

#[test]
fn each_backend_of_a_frontend_is_an_endpoint_and_other_rules_are_reported() {
    let text = "frontend web\n bind :80\n acl is_api path_beg /api\n use_backend api if is_api\n default_backend site
 http-request deny deny_status 429 if { sc_http_req_rate(0) gt 20 }
backend site\n balance leastconn\n server one 192.0.2.1:80 check weight 3\n server two 192.0.2.2:80 check cookie hunter
backend api\n server one 192.0.2.3:80 slowstart 30s
listen stats\n bind :8404\n stats auth admin:hunter\n";
    let imported = import(&[("lb.cfg", text)]);
    assert_has(&imported, r#"groups: [(replicas: 1, weight: 3), (replicas: 1, weight: 1)]"#);
    assert_has(&imported, "balancer: LeastConnections(ties: HaProxy)");
    let services = imported.load(&[]).scenario.services;
    assert_eq!(services["haproxy"].endpoints.keys().collect::<Vec<_>>(), ["request", "api"]);
    assert_eq!(reported(&imported), [(6, "http-request.deny"), (10, "server.cookie"), (12, "server.slowstart")]);
    assert!(!imported.text.contains("hunter") && !compact(&imported).contains("Timeout("));
}

#[test]
fn haproxy_in_front_of_redis_is_imported_as_the_proxy_despite_misleading_names_and_mounts() {
    let compose = "services:
  web: { image: example/web, ports: ['80:80'], environment: { REDIS_HOST: redis } }
  redis: { image: example/lb, volumes: ['./haproxy.cfg:/etc/haproxy/haproxy.cfg'] }
  data: { image: redis, volumes: ['./haproxy.cfg:/shared/haproxy.cfg'] }";
    let routes = "listen all\n  bind :6379\n  mode tcp\n  server one data:6379\n";
    let imported = import_with(&[("compose.yaml", compose)], &[("haproxy.cfg", routes)]);
    let lost = r#"faults=[(what: Errors("100%"), target: (service: "data"), when: At("0s"))]"#;
    assert_eq!([&[][..], &[lost]].map(|faults| error_rate(&imported.run(faults))), [0.0, 100.0], "{}", imported.text);
}
