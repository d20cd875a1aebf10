//! Tests how the importer infers a workload's concurrency, cores and start-up time.

use super::{compose, compose_text, crash, deployment, failed, shown};
use crate::support::{Imported, import, import_with};

/// The workers and cores of the service `app`.
fn capacity(imported: &Imported) -> String {
    imported.load(&[]);
    format!("{} on {}", shown(imported, "services.app.workers"), shown(imported, "services.app.cores"))
}

#[test]
fn workers_and_cores_are_inferred_from_server_commands_and_variables() {
    let cases = [
        ("command: gunicorn app", "1 on 1"),
        ("command: gunicorn -w 4 app", "4 on 4"),
        ("command: [gunicorn, -w3, --threads=8, 'app']", "24 on 3"),
        ("command: python -m gunicorn app, environment: {WEB_CONCURRENCY: 5}", "5 on 5"),
        ("command: gunicorn -w 2 app, environment: {GUNICORN_CMD_ARGS: --workers=9 --threads 4}", "8 on 2"),
        ("command: gunicorn -w 2 -k gevent app", "2000 on 2"),
        ("command: gunicorn -w 2 -k gevent --worker-connections 50 app", "100 on 2"),
        ("command: gunicorn -w 2 -k uvicorn.workers.UvicornWorker app", "None on 2"),
        ("command: gunicorn -c missing.py app", "1? on 1?"),
        ("command: sh -c 'python manage.py migrate && exec gunicorn -w 6 app'", "6 on 6"),
        ("command: [bash, -ec, 'gunicorn -w $${N:-3} app']", "3 on 3"),
        ("command: [sh, -c, 'gunicorn -w $$N app'], environment: {N: 7}", "7 on 7"),
        ("command: [sh, -c, 'gunicorn -w $$(nproc) app']", "1? on 1?"),
        ("command: ./wait-for-it.sh db:5432 -- poetry run uvicorn app --workers 3", "None on 3"),
        ("command: uvicorn app --limit-concurrency 20", "20 on 1"),
        ("command: uwsgi --processes 4 --threads 2", "8 on 4"),
        ("command: node server.js", "None on 1"),
        ("command: pm2-runtime start server.js -i 3", "None on 3"),
        ("command: pm2-runtime start server.js -i max", "None on 4?"),
        ("command: 'bundle exec puma -w 2 -t 1:16'", "32 on 2"),
        ("command: bin/rails server, environment: {WEB_CONCURRENCY: 0, RAILS_MAX_THREADS: 3}", "3 on 1"),
        ("command: java -Dserver.tomcat.threads.max=50 -jar a.jar", "50 on 4?"),
        ("command: java -jar a.jar --server.tomcat.threads.max=60, cpus: 1.5", "60 on 2"),
        ("environment: {SERVER_TOMCAT_THREADS_MAX: 25, JAVA_OPTS: '-XX:ActiveProcessorCount=3'}", "25 on 3"),
        ("environment: {GOMAXPROCS: 2}", "None? on 2"),
        ("command: dotnet Shop.dll", "None on 4?"),
        ("command: php-fpm, environment: {PHP_FPM_PM_MAX_CHILDREN: 12}", "12 on 12"),
        ("command: celery -A shop worker --concurrency 6", "6 on 6"),
        ("command: 'celery -A shop worker --autoscale=10,3'", "10 on 10"),
        ("command: celery -A shop worker -P gevent -c 100", "100 on 1"),
        ("command: bundle exec sidekiq", "5 on 1"),
        ("command: bundle exec sidekiq -c 25, environment: {RAILS_MAX_THREADS: 3}", "25 on 1"),
        ("command: envoy --concurrency 2", "None on 2"),
        ("command: ./serve", "200? on 4?"),
    ];
    for (fields, expected) in cases {
        let line = format!("app: {{image: example/shop, ports: ['80:80'], {fields}}}");
        assert_eq!(capacity(&compose(&[&line])), expected, "{fields}");
    }
}

#[test]
fn workers_and_cores_are_inferred_from_a_dockerfile_and_copied_config() {
    let text = compose_text(&["app: {build: app, ports: ['80:80']}"]);
    let built = |dockerfile: &str| {
        let configuration = ("app/gunicorn.conf.py", "bind = ':80'\nworkers = 3  # one per core\nthreads = 2\n");
        capacity(&import_with(&[("compose.yaml", &text)], &[("app/Dockerfile", dockerfile), configuration]))
    };
    assert_eq!(built("FROM python:3\nCMD [\"gunicorn\", \\\n  \"-w\", \"4\", \"app\"]\n"), "4 on 4");
    assert_eq!(built("FROM python:3\nENV WEB_CONCURRENCY=2\nENTRYPOINT [\"/init.sh\"]\nCMD gunicorn app\n"), "2 on 2");
    assert_eq!(built("FROM python:3\nCOPY gunicorn.conf.py /app/\nCMD gunicorn app\n"), "6 on 3");
    assert_eq!(built("FROM golang:1.25 AS build\nFROM scratch\nENTRYPOINT [\"/shop\"]\n"), "None on 4?");
    assert_eq!(built("ARG BASE=node:22\nFROM ${BASE} AS base\nFROM base\n"), "None on 1");
}

#[test]
fn nginx_image_is_imported_with_unlimited_workers() {
    let imported = compose(&["app: {image: 'nginx:1.27', ports: ['80:80']}"]);
    assert_eq!(shown(&imported, "services.app.workers"), "None");
}

#[test]
fn two_synchronous_workers_saturate_where_an_event_loop_does_not() {
    let latency = |command: &str| {
        let imported = compose(&[&format!("app: {{image: example/shop, ports: ['80:80'], command: {command}}}")]);
        let slow = ["services.app.endpoints.request=[Sleep(\"200ms\")]", "workloads.customers.rate=20/s"];
        super::metric(&imported.run(&slow), "workload", "customers", "latency.p99")
    };
    assert!(latency("gunicorn -w 2 app") > 10.0 * latency("node server.js"));
}

#[test]
fn the_backlog_and_the_connection_limit_bound_the_queue() {
    let queue = |fields: &str| shown(&compose(&[&format!("app: {{image: shop, {fields}}}")]), "services.app.queue");
    assert_eq!(queue("command: gunicorn app"), "2048");
    assert_eq!(queue("command: gunicorn --backlog 64 app"), "64");
    assert_eq!(queue("command: uvicorn app --limit-concurrency 20"), "0");
    assert_eq!(queue("environment: {SERVER_TOMCAT_MAX_CONNECTIONS: 300, SERVER_TOMCAT_ACCEPT_COUNT: 10}"), "110");
    assert_eq!(queue("command: ./serve"), "1000?");
}

#[test]
fn crashing_the_only_pod_fails_requests_while_it_starts() {
    let imported = import(&[("api.yaml", &deployment("api", 1, "image: 'example/api:1'"))]);
    assert_eq!(shown(&imported, "services.api.pod.startup"), r#"Uniform(low: "4s500ms", high: "5s500ms")?"#);
    assert_eq!(failed(&imported.run(&[])), 0.0);
    assert!(failed(&imported.run(&[&crash("api", 0)])) > 30.0);
}

#[test]
fn guessed_startup_time_is_shorter_than_the_probe_deadline() {
    let java = "image: shop, command: [java, -jar, shop.jar]";
    let probes = [
        ("livenessProbe: {tcpSocket: {port: 80}, periodSeconds: 3}", "5s280ms"),
        ("livenessProbe: {tcpSocket: {port: 80}, initialDelaySeconds: 2, failureThreshold: 1}", "1s760ms"),
        ("livenessProbe: {tcpSocket: {port: 80}}, startupProbe: {tcpSocket: {port: 80}, failureThreshold: 9}", "33s"),
    ];
    for (probes, longest) in probes {
        let imported = import(&[("api.yaml", &deployment("api", 1, &format!("{java}, {probes}")))]);
        assert!(shown(&imported, "services.api.pod.startup").ends_with(&format!("high: {longest:?})?")), "{probes}");
        let results = imported.run(&["duration=90s", "warm_up=60s", &crash("api", 0)]);
        assert_eq!(failed(&results), 0.0, "{probes}");
    }
}

#[test]
fn the_timeouts_of_a_threaded_gunicorn_leave_no_gap() {
    let app = "app: {image: shop, command: gunicorn -b :8000 --threads 8 --timeout 60 --keep-alive 2 app}";
    let proxy = "edge: {image: 'nginx:1.31', ports: [80], volumes: ['./nginx.conf:/etc/nginx/nginx.conf']}";
    let nginx = "events {} http { upstream app { server app:8000; keepalive 8; } \
                 server { location / { proxy_pass http://app; } } }";
    let imported = import(&[("compose.yaml", &compose_text(&[app, proxy])), ("nginx.conf", nginx)]);
    assert_eq!(shown(&imported, "services.app.server.idle_timeout"), r#""2s""#);
    assert!(imported.load(&[]).scenario.not_modelled.is_empty(), "{}", imported.text);
    assert_eq!(compose(&[&app.replace("app}", "app, ports: [80]}")]).load(&[]).scenario.not_modelled.len(), 1);
}
