//! Tests that the importer models each nginx directive and parameter, knows it to be harmless, or reports it as not
//! modelled.

use import::Origin;

use super::{APP, http, location, reported};
use crate::support::{files, import};

const FULL: &str = "worker_processes 2;
events { worker_connections 300; }
http {
    limit_req_zone $binary_remote_addr zone=each:1m rate=20r/s;
    limit_conn_zone $server_name zone=open:1m;
    upstream app {
        least_conn;
        server 192.0.2.1 weight=3 max_fails=4 fail_timeout=7s max_conns=50;
        server 192.0.2.2 backup max_fails=4 fail_timeout=7s;
        keepalive 16;
        keepalive_timeout 30s;
        keepalive_requests 200;
    }
    server {
        listen 80;
        location / {
            proxy_pass http://app;
            proxy_http_version 1.1;
            proxy_set_header Connection '';
            proxy_connect_timeout 2s;
            proxy_read_timeout 9s;
            proxy_next_upstream error http_503;
            error_page 502 =200 /sorry.html;
        }
        location = /sorry.html { root /srv; }
    }
}";

#[test]
fn modelled_settings_are_not_reported_and_cite_their_lines() {
    let imported = import(&[("nginx.conf", FULL)]);
    imported.load(&[]);
    assert_eq!(reported(&imported), []);
    let lines = |end: &str| -> Vec<u32> {
        let values = imported.draft.values();
        let value = values.iter().find(|value| value.path.ends_with(end)).unwrap_or_else(|| panic!("no {end}"));
        value.origins.iter().filter_map(Origin::location).map(|at| at.line()).collect()
    };
    assert_eq!(lines("server.worker_connections"), [2, 1]);
    assert_eq!(lines("upstreams.app.connect_timeout"), [20]);
    assert_eq!(lines("upstreams.app.max_requests"), [12]);
    assert_eq!(lines("[0].default_on"), [23]);
}

#[test]
fn a_change_to_any_setting_changes_the_scenario_or_the_report() {
    let before = import(&[("nginx.conf", FULL)]).text;
    let changes = [
        ("processes 2", "processes 3"),
        ("connections 300", "connections 301"),
        ("least_conn", "random"),
        ("weight=3", "weight=4"),
        ("weight=3", "weight=3 down"),
        ("weight=3", "weight=3 slow_start=30s"),
        ("3 max_fails=4", "3 max_fails=5"),
        ("backup max_fails=4", "backup max_fails=5"),
        ("7s max", "8s max"),
        ("max_conns=50", "max_conns=51"),
        ("backup ", ""),
        ("keepalive 16", "keepalive 17"),
        ("timeout 30s", "timeout 31s"),
        ("requests 200", "requests 201"),
        ("listen 80", "listen 80 backlog=5"),
        ("version 1.1", "version 1.0"),
        ("Connection ''", "Connection close"),
        ("timeout 2s", "timeout 3s"),
        ("timeout 9s", "timeout 8s"),
        ("http_503", "http_500"),
        ("http_503;", "http_503; proxy_next_upstream_tries 1;"),
        ("502 =200", "504 =200"),
        ("listen 80;", "listen 80; limit_req zone=each;"),
        ("listen 80;", "listen 80; limit_conn open 5;"),
        ("listen 80;", "listen 80; limit_rate 50k;"),
        ("listen 80;", "listen 80; return 503;"),
        ("listen 80;", "listen 80; mirror /copy;"),
        ("listen 80;", "listen 80; if ($arg_x) { return 503; }"),
        ("listen 80;", "listen 80; access_by_lua_block { ngx.exit(500) }"),
    ];
    for (old, new) in changes {
        assert!(FULL.contains(old), "{old}");
        let after = import(&[("nginx.conf", &FULL.replacen(old, new, 1))]);
        after.load(&[]);
        assert_ne!(after.text, before, "{new}");
    }
}

#[test]
fn unknown_directives_and_parameters_are_reported_with_their_lines() {
    let imported = http(
        "upstream app { server 192.0.2.1 slow_start=30s; }
         gzip on; add_header X-Frame-Options DENY;
         server { location / { proxy_pass http://app;
             some_module_limit 5; } }",
    );
    assert_eq!(reported(&imported), [(3, "server.slow_start"), (6, "some_module_limit")]);
    assert_eq!(imported.omission("slow_start").unwrap().value.as_deref(), Some("30s"));
    assert!(!imported.omission("gzip").unwrap().affects_traffic);
    assert_eq!(imported.omission("add_header"), None);
}

#[test]
fn a_setting_that_every_location_overrides_is_not_reported() {
    assert_eq!(reported(&location("proxy_read_timeout 5s; fastcgi_read_timeout 1s;", "proxy_read_timeout 2s;")), []);
}

#[test]
fn headers_and_passwords_never_reach_the_output() {
    let imported = http(
        "map $http_authorization $ok { 'Bearer hunter' 1; hunter 1; }
         server { set $token hunter; vendor_licence hunter; vendor_pin 12345678; Hunter=1;
             if ($arg_key != hunter) { return 503 hunter; }
             location /a { proxy_pass http://admin:hunter@192.0.2.1/?key=hunter;
                           proxy_set_header Authorization hunter; }
             location /b { proxy_pass http://$arg_to/hunter; secure_link_secret hunter; } }",
    );
    let all = format!("{} {:?} {:?}", imported.text, imported.draft.omissions(), imported.draft.values());
    assert!(!all.to_lowercase().contains("hunter") && !all.contains("12345678"), "{all}");
}

#[test]
fn syntax_errors_give_the_line_without_quoting_values() {
    let error = |text: &str| import::read(&files(&[("nginx.conf", text)])).map(drop).unwrap_err().to_string();
    assert_eq!(error("events {}\nhttp {\n server {\n}\n"), "nginx.conf:2: unclosed block");
    assert_eq!(error("events {}\n}\n"), "nginx.conf:2: unexpected \"}\"");
    assert_eq!(error("user nginx"), "nginx.conf:1: missing semicolon at the end of the directive");
    assert_eq!(error("upstream a {\n server b weight=x; }"), "nginx.conf:2: server.weight: expected a whole number");
    let swallowed = format!("{APP} server {{ location / {{\n add_header A b\n proxy_pass http://app; }} }}");
    assert_eq!(error(&swallowed), "nginx.conf:2: add_header: missing semicolon at the end of the directive");
    assert!(error(&"a {".repeat(100_000)).contains("nested more than 64 levels"));
}

#[test]
fn upstream_host_that_matches_no_compose_service_is_reported() {
    let is_reported = |host: &str| {
        let imported = super::composed(&format!("server {{ location / {{ proxy_pass http://{host}:5000; }} }}"));
        imported
            .draft
            .omissions()
            .iter()
            .any(|omission| omission.affects_traffic && omission.to_string().contains("has this name"))
    };
    assert_eq!(["backend", "alpha", "api.example.com"].map(is_reported), [true, false, false]);
}
