//! Tests how the importer loads nginx includes and templates, and finds the workload that runs each configuration.

use super::{APP, COMPOSE, assert_has, compact, errors, reported, slow};
use crate::support::{Imported, files, import, import_with};

const SITE: &str = "server { location / { proxy_pass http://app; } }";

fn main_file(include: &str) -> String {
    format!("events {{}}\nhttp {{ proxy_read_timeout 3s; include mime.types;\ninclude {include}; }}")
}

fn site(service: &str) -> String {
    SITE.replace("app", service)
}

#[test]
fn included_files_inherit_from_the_main_file() {
    let others = [
        ("web/conf.d/upstreams.conf", APP),
        ("web/conf.d/app.conf", SITE),
        ("web/conf.d/.old.conf", "}"),
        ("web/conf.d/a.bak", "}"),
    ];
    for include in ["conf.d/*.conf", "/etc/nginx/conf.d/*.conf", "./conf.?/[au]*.conf"] {
        let main = ("web/nginx.conf", main_file(include));
        let main = (main.0, main.1.as_str());
        // A file that is both a direct input and included by the main file must be read only once.
        for imported in [import_with(&[main], &others), import(&[others[1], main, others[0]])] {
            assert_has(&imported, r#"retry_on: [ConnectionError, Timeout]), Timeout("3s")])]"#);
            assert!(!compact(&imported).contains("request-2") && reported(&imported).is_empty(), "{}", imported.text);
        }
    }
    let [workers, sleep] = slow("app", "4s");
    let imported = import_with(&[("web/nginx.conf", &main_file("conf.d/*.conf"))], &others);
    assert_eq!(errors(&imported, &[&workers, &sleep]), 100.0);
}

#[test]
fn a_missing_include_is_reported_and_no_absolute_path_is_opened() {
    let imported =
        import_with(&[("web/nginx.conf", &main_file("/etc/nginx/site.conf"))], &[("/etc/nginx/site.conf", SITE)]);
    assert_eq!(reported(&imported), [(3, "include")]);
}

#[test]
fn cyclic_and_exponentially_growing_includes_are_errors() {
    let error = |others: &[(&str, &str)]| {
        let all = files(&[&[("nginx.conf", main_file("0.inc").as_str())], others].concat());
        let system = import::read_with(&all[..1], &all.as_slice(), &import::Options::default()).unwrap();
        system.errors[0].to_string()
    };
    assert_eq!(
        error(&[("0.inc", "include 1.inc;"), ("1.inc", "\ninclude 0.inc;")]),
        "1.inc:2: include: the file includes itself"
    );
    // Larger files reach the size limit after fewer inclusions.
    let comment = "#".repeat(16_000);
    let doubling: Vec<_> =
        (0..40).map(|n| (format!("{n}.inc"), format!("include {}.inc;", n + 1).repeat(2) + &comment)).collect();
    let doubling: Vec<_> = doubling.iter().map(|(name, text)| (name.as_str(), text.as_str())).collect();
    assert!(error(&doubling).contains("too many files are included"));
}

#[test]
fn unmounted_config_is_assigned_to_the_service_named_nginx_regardless_of_image() {
    let imported =
        import(&[("compose.yaml", &COMPOSE.replace("nginx:1.27", "example/edge:3")), ("nginx.conf", &site("alpha"))]);
    let services = imported.load(&[]).scenario.services;
    assert_eq!((services.len(), services["nginx"].workers), (4, None));
}

#[test]
fn each_nginx_container_uses_the_config_mounted_in_it_or_built_into_its_image() {
    let compose = "services:
      edge: { image: nginx, ports: ['80:80'],
              volumes: ['./edge/main.conf:/etc/nginx/nginx.conf', './sites:/etc/nginx/conf.d'] }
      inner: { build: inner, environment: { PORT: 80 } }
      certbot: { image: certbot/certbot, volumes: ['./sites:/etc/nginx/conf.d'] }
      alpha: { image: example/app }";
    let dockerfile = "FROM nginx:1.27\nENV A=b \\\n  BACKEND=alpha\n\
        COPY site.conf /etc/nginx/templates/default.conf.template\n\
        COPY site.conf /etc/nginx/conf.d/default.conf";
    let imported = import_with(
        &[("compose.yaml", compose)],
        &[
            ("edge/main.conf", &main_file("/etc/nginx/conf.d/*.conf")),
            ("sites/a.conf", &site("inner")),
            ("inner/Dockerfile", dockerfile),
            ("inner/site.conf", &format!("resolver 127.0.0.11; {}", site("$BACKEND:${PORT}$request_uri"))),
        ],
    );
    assert_has(&imported, r#"[Call(to: "inner", policies: [Timeout("3s"), ConnectTimeout(after: "1min")])]"#);
    assert_has(&imported, r#"[Call(to: "alpha", policies: [Timeout("1min")])]"#);
    assert_eq!((compact(&imported).matches("worker_connections").count(), reported(&imported)), (2, vec![]));
    assert!(!compact(&imported).contains("request-2"));
}

#[test]
fn each_main_config_file_becomes_its_own_nginx_service() {
    let main = |to: &str| format!("events {{}} http {{ {} }}", site(to));
    let imported = import(&[("a/nginx.conf", &main("192.0.2.1")), ("b/nginx.conf", &main("nginx.example.com"))]);
    let services = imported.load(&[]).scenario.services;
    assert_eq!(services.keys().collect::<Vec<_>>(), ["nginx", "192-0-2-1", "nginx-2", "nginx-example-com"]);
}

fn pod(containers: &str, to: &str) -> String {
    format!(
        "apiVersion: v1
kind: ConfigMap
metadata: {{ name: sites }}
data:
  default.conf: |
    server {{
      location / {{ proxy_pass http://{to}; proxy_read_timeout 2s; }}
      limit_rate 5k;
    }}
---
{{ apiVersion: apps/v1, kind: Deployment, metadata: {{ name: edge }}, spec: {{ template: {{ spec: {{
    volumes: [{{ name: sites, configMap: {{ name: sites }} }}],
    containers: [{containers} {{ name: nginx, image: 'nginx:1.27',
        volumeMounts: [{{ name: sites, mountPath: /etc/nginx/conf.d }}] }}] }} }} }} }}"
    )
}

#[test]
fn config_from_a_config_map_is_reported_with_manifest_line_numbers() {
    let imported = import(&[("edge.yaml", &pod("", "192.0.2.1"))]);
    assert_has(&imported, r#"[Call(to: "192-0-2-1", policies: [Timeout("2s")])]"#);
    assert_eq!(reported(&imported), [(8, "limit_rate")]);
    assert_eq!(imported.omission("default.conf"), None);
}

#[test]
fn an_nginx_sidecar_limits_the_requests_of_its_application() {
    let imported = import(&[("edge.yaml", &pod("{ name: app, image: example/app },", "127.0.0.1:9000"))]);
    assert_eq!(reported(&imported), [(8, "limit_rate")]);
    assert_eq!(imported.load(&[]).scenario.services.len(), 1);
    assert!(!compact(&imported).contains("connections"));
    let error_rate = |imported, time| {
        let [workers, sleep] = super::slow("edge", time);
        super::error_rate(&Imported::run(imported, &[&workers, &sleep, "workloads.customers.rate=10/s"]))
    };
    assert_eq!([error_rate(&imported, "1s"), error_rate(&imported, "3s")], [0.0, 100.0]);

    let main = pod("{ name: app, image: example/app },", "127.0.0.1:9000")
        .replace("    server {", "    events { worker_connections 4; } http { server {")
        .replace("limit_rate 5k;", "}");
    let limited = import(&[("edge.yaml", &main)]);
    assert_has(&limited, "connections: 2");
    assert!(error_rate(&limited, "1s") > 70.0);
}

#[test]
fn an_ingress_does_not_retry_the_504_of_a_sidecar_and_learns_of_pods_late() {
    let deployment = pod("{ name: app, image: example/app },", "127.0.0.1:9000")
        .replace("spec: { template: {", "spec: { replicas: 2, template: { metadata: { labels: { app: edge } },");
    let routes = "
---
{ apiVersion: v1, kind: Service, metadata: { name: edge }, spec: { selector: { app: edge }, ports: [{ port: 80 }] } }
---
{ apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: { name: edge }, spec: { ingressClassName: nginx,
    defaultBackend: { service: { name: edge, port: { number: 80 } } } } }";
    let imported = import(&[("edge.yaml", &(deployment + routes))]);
    assert_has(&imported, r#"endpoint_lag: Uniform(low: "1s", high: "4300ms")"#);
    let hang = r#"faults=[(what: Pause, target: (service: "edge", pod: 0), when: At("0s"))]"#;
    assert!(super::error_rate(&imported.run(&[hang])) > 30.0, "{}", imported.text);
}

#[test]
fn an_outer_proxy_receives_the_http_statuses_of_an_inner_proxy() {
    let compose = "services: { alpha: { image: example/app },
      edge: { image: nginx, ports: ['80:80'], volumes: ['./edge.conf:/etc/nginx/conf.d/a.conf'] },
      inner: { image: nginx, volumes: ['./inner.conf:/etc/nginx/conf.d/a.conf'] } }";
    let edge = "server { location / { proxy_pass http://inner; proxy_intercept_errors on; error_page 502 = @sorry; }
        location @sorry { return 200; } }";
    for (edge, expected) in [(edge, 0.0), (site("inner").as_str(), 100.0)] {
        let imported =
            import_with(&[("compose.yaml", compose)], &[("edge.conf", edge), ("inner.conf", &site("alpha"))]);
        assert!(gameday_loader::validate::unused_statuses(&imported.load(&[]).scenario).is_empty());
        assert_eq!(errors(&imported, &["services.alpha.down=true", r#"workloads.customers.to="edge""#]), expected);
    }
}

#[test]
fn the_variables_of_a_dockerfile_are_expanded_in_its_paths() {
    let compose = "services: { edge: { build: edge, ports: ['80:80'] }, app: { image: app } }";
    let site = "server { location / { proxy_pass http://app:8000; } }";
    for dockerfile in [
        "FROM nginx\nENV DIR=/etc/nginx\nCOPY site.conf ${DIR}/conf.d/",
        "ARG NAME=site\nFROM nginx\nARG NAME\nENV DIR /etc/nginx\nWORKDIR $DIR/conf.d\nCOPY $NAME.conf .",
        "FROM nginx AS base\nENV DIR=\"/etc/nginx\"\nFROM base\nCOPY ${NAME:-site}.conf $DIR/conf.d/",
    ] {
        let import = |dockerfile: &str| {
            let others = [("edge/Dockerfile", dockerfile), ("edge/site.conf", site)];
            crate::support::import_with(&[("compose.yaml", compose)], &others).text
        };
        let plain = import("FROM nginx\nCOPY site.conf /etc/nginx/conf.d/");
        assert_ne!(plain, import("FROM nginx"));
        assert_eq!(import(dockerfile), plain, "{dockerfile}");
    }
}

#[test]
fn an_application_is_the_main_container_even_if_the_workload_is_named_after_its_nginx() {
    let app = "{ name: app, image: example/app, ports: [{ containerPort: 9000 }] },";
    let imported = import(&[("edge.yaml", &pod(app, "127.0.0.1:9000").replace("name: edge", "name: nginx"))]);
    assert_has(&imported, r#"containers: [(name: "nginx", work:"#);
}

#[test]
fn an_application_that_copies_the_whole_repository_is_no_proxy() {
    let compose = "services: { app: { build: ., ports: ['80:80'] } }";
    let others = [("Dockerfile", "FROM python\nCOPY nginx.conf /opt/app/"), ("nginx.conf", &site("192.0.2.1"))];
    assert!(!compact(&import_with(&[("compose.yaml", compose)], &others)).contains("worker_connections"));
}
