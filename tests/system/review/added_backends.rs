//! Tests that a review compares a new backend of a load balancer with an old one.

use crate::support::scratch::Scratch;

const COMPOSE: &str = "services:
  edge: {image: nginx, restart: always, ports: ['80:80'], volumes: ['./site.conf:/etc/nginx/conf.d/default.conf']}
  app1: {image: shop/app, restart: always, expose: [8080]}
";
const SITE: &str =
    "upstream app {\n  server app1:8080;\n}\nserver { listen 80; location / { proxy_pass http://app; } }\n";

#[test]
#[ignore = "long suite: reviews"]
fn a_second_backend_is_not_a_regression() {
    let scratch = Scratch::repository(&[("compose.yaml", COMPOSE), ("site.conf", SITE)]);
    scratch.write("compose.yaml", &format!("{COMPOSE}  app2: {{image: shop/app, restart: always, expose: [8080]}}\n"));
    scratch.replace("site.conf", "app1:8080;", "app1:8080;\n  server app2:8080;");
    assert_eq!(scratch.json(0, "review --base main .")["verdict"], "no_regression");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_weaker_backend_or_a_second_call_is_a_regression() {
    let scenario = |steps: &str, replicas: u32| {
        format!(
            r#"Scenario(name: "Shop", duration: "4min", services: {{
                "web": (replicas: 2, workers: 64, endpoints: {{ "get": [{steps}] }}),
                "a": (replicas: 6, endpoints: {{ "get": [Work("2ms")] }}),
                "b": (replicas: {replicas}, endpoints: {{ "get": [Work("2ms")] }}),
            }}, workloads: {{ "users": (to: "web", rate: "10/s") }}, expect: [(slo: "users", good: "99%")])"#
        )
    };
    let old = scenario(r#"Call(to: "a")"#, 6);
    for (steps, replicas) in [
        (r#"Balance(of: [(to: "a"), (to: "b")])"#, 1),
        (r#"Call(to: "a"), Call(to: "b")"#, 6),
        (r#"Call(to: "a"), Balance(of: [(to: "a"), (to: "b")])"#, 6),
    ] {
        let scratch = Scratch::repository(&[("old.ron", &old), ("new.ron", &scenario(steps, replicas))]);
        let review = scratch.json(4, "review old.ron new.ron");
        assert!(review["verdict"] == "regression" && review["findings"][0]["subject"] == "b", "{review:#}");
    }
}
