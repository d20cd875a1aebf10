//! Tests the import of the settings that calibration relies on: client timeouts, retries and pools, event loops, and
//! service aliases.

use super::{compose, deployment, failed, shown};
use crate::support::{Imported, import};

/// Imports a Node.js service `web` that has the environment `variables`. It calls `stock` and `prices`, and uses a
/// database.
fn shop(variables: &str) -> Imported {
    let addresses = "STOCK_URL: 'http://stock', PRICING_SERVICE_ADDR: 'prices:80', DATABASE_URL: 'postgres://pg/shop'";
    let web = format!("web: {{image: node, ports: ['80:80'], environment: {{{addresses}, {variables}}}}}");
    compose(&[&web, "stock: {image: example/stock}", "prices: {image: example/prices}", "pg: {image: postgres}"])
}

/// The policies of the first call to `callee`, on one line, with `?` after each guess.
fn policies(imported: &Imported, callee: &str) -> String {
    imported.load(&[]);
    let mut text = imported.text.replace(", // guess", "?,").split_whitespace().collect::<Vec<_>>().join(" ");
    for (from, to) in [("( ", "("), ("[ ", "["), (", )", ")"), (", ]", "]"), ("]?", "?]")] {
        text = text.replace(from, to);
    }
    let call = text.split_once(&format!("Call(to: \"{callee}\"")).unwrap().1;
    call.strip_prefix(", policies: [").map_or("", |rest| rest.split_once(']').unwrap().0).to_owned()
}

fn not_modelled(imported: &Imported) -> String {
    Vec::from_iter(imported.load(&[]).scenario.not_modelled.into_iter().map(|entry| entry.0.what)).join("\n")
}

#[test]
fn variables_named_after_a_dependency_set_its_timeout_and_retries() {
    let cases = [
        ("STOCK_TIMEOUT_MS: 150", r#"Timeout("150ms")"#),
        ("STOCK_TIMEOUT_SECONDS: 0.5", r#"Timeout("500ms")"#),
        ("STOCK_SERVICE_READ_TIMEOUT: 2s", r#"Timeout("2s")"#),
        ("STOCK_TIMEOUT: 3", r#"Timeout("3s")?"#),
        ("STOCK_TIMEOUT: 800", r#"Timeout("800ms")?"#),
        ("STOCK_TIMEOUT: 0, STOCK_RETRIES: 0, STOCK_RETRY_BACKOFF_MS: 5", ""),
        ("STOCK_RETRIES: 1, STOCK_TIMEOUT: 1s", r#"Retry(attempts: 2, first: "100ms"?), Timeout("1s")"#),
        ("STOCK_MAX_ATTEMPTS: 2, STOCK_RETRY_BACKOFF_MS: 0", r#"Retry(attempts: 2, first: "0s")"#),
        (
            "STOCK_MAX_RETRIES: 2, STOCK_RETRY_DELAY_MS: 50",
            r#"Retry(attempts: 3, first: "50ms", factor: 1?, jitter: None?)"#,
        ),
    ];
    for (variables, expected) in cases {
        let imported = shop(variables);
        assert_eq!(policies(&imported, "stock"), expected, "{variables}");
        assert_eq!(policies(&imported, "prices") + &not_modelled(&imported), "", "{variables}");
    }
    assert_eq!(policies(&shop("PRICING_TIMEOUT_MS: 70"), "prices"), r#"Timeout("70ms")"#);
}

#[test]
fn generic_http_timeout_applies_to_calls_without_a_specific_timeout() {
    for general in ["HTTP_TIMEOUT: 2s", "UPSTREAM_TIMEOUT_MS: 2000", "HTTP_CLIENT_TIMEOUT_SECONDS: 2"] {
        let imported = shop(&format!("{general}, STOCK_TIMEOUT: 1s"));
        assert_eq!(policies(&imported, "stock"), r#"Timeout("1s")"#);
        assert_eq!(policies(&imported, "prices"), r#"Timeout("2s")"#);
        assert!(policies(&imported, "pg/read").starts_with(r#"Timeout("30s")"#));
    }
    assert!(policies(&shop("HTTP_CLIENT_RETRIES: 2"), "prices").starts_with("Retry(attempts: 3"));
    assert!(policies(&shop("DB_QUERY_TIMEOUT_MS: 900"), "pg/read").starts_with(r#"Timeout("900ms")"#));
}

#[test]
fn unusable_timeout_or_retry_variable_is_reported_as_not_modelled() {
    let cases = ["SESSION_TIMEOUT: 5", "REQUEST_TIMEOUT: 5", "MAX_RETRIES: 2", "STOCK_CONNECT_TIMEOUT: 1s"];
    for variable in cases.into_iter().chain(["STOCK_TIMEOUT: soon", "STOCK_RETRIES: -1", "STOCK_RETRY_DELAY: 1s"]) {
        let imported = shop(variable);
        assert_eq!(policies(&imported, "stock"), "", "{variable}");
        assert!(not_modelled(&imported).contains(variable.split_once(':').unwrap().0), "{variable}");
    }
}

#[test]
fn guessed_service_times_stay_within_a_short_client_timeout() {
    assert_eq!(failed(&shop("STOCK_TIMEOUT_MS: 2").run(&["duration=1min"])), 0.0);
}

#[test]
fn client_timeout_wraps_the_mesh_timeout() {
    let env = "env: [{name: STOCK_URL, value: 'http://stock'}, {name: STOCK_TIMEOUT_MS, value: '900'}]";
    let route = "---
apiVersion: networking.istio.io/v1
kind: VirtualService
metadata: {name: stock}
spec: {hosts: [stock], http: [{timeout: 2s, route: [{destination: {host: stock}}]}]}
";
    let text = deployment("web", 1, &format!("image: node, {env}")) + &deployment("stock", 1, "image: node") + route;
    let found = policies(&import(&[("all.yaml", &text)]), "stock");
    assert!(found.starts_with(r#"Timeout("900ms"), Timeout("2s")"#), "{found}");
}

#[test]
fn pool_size_and_timeout_are_read_from_many_variable_names() {
    let sizes = "DB_POOL_SIZE DB_POOL_MAX PGPOOL_MAX DB_MAX_OPEN_CONNS POOL_MAX_SIZE PG_POOL_MAX POSTGRES_MAX_CONNS \
        DATABASE_POOL_MAX_SIZE DB_CONNECTION_POOL_SIZE MAX_POOL_SIZE";
    for name in sizes.split(' ') {
        assert_eq!(shown(&shop(&format!("{name}: 7")), "components.web-pg-pool.max"), "7", "{name}");
    }
    assert_eq!(shown(&shop("MONGO_POOL_MAX: 7"), "components.web-pg-pool.max"), "10?");
    let timeouts = [("DB_POOL_TIMEOUT_MS: 100", r#""100ms""#), ("POOL_TIMEOUT: 2", r#""2s"?"#)];
    for (variable, expected) in timeouts.into_iter().chain([("PGPOOL_ACQUIRE_TIMEOUT: 3s", r#""3s""#)]) {
        assert_eq!(shown(&shop(variable), "components.web-pg-pool.timeout"), expected, "{variable}");
    }
}

#[test]
fn consumer_concurrency_and_prefetch_are_imported_regardless_of_service_name() {
    let cases = [("CONCURRENCY: 4", "4", "4?"), ("CONSUMER_CONCURRENCY: 4, PREFETCH: 6", "4", "6")];
    for (variables, workers, prefetch) in cases.into_iter().chain([("RABBITMQ_PREFETCH_COUNT: 6", "6?", "6")]) {
        for name in ["worker", "mailer"] {
            let consumer = format!("{name}: {{image: node, environment: {{AMQP_URL: 'amqp://mq', {variables}}}}}");
            let web = "web: {image: node, ports: ['80:80'], environment: {AMQP_URL: 'amqp://mq'}}";
            let imported = compose(&[web, &consumer, "mq: {image: rabbitmq}"]);
            assert_eq!(shown(&imported, &format!("services.{name}.workers")), workers, "{name}: {variables}");
            assert_eq!(shown(&imported, &format!("components.mq-{name}.prefetch")), prefetch, "{name}: {variables}");
            assert_eq!(not_modelled(&imported), "");
        }
    }
}

#[test]
fn single_threaded_runtimes_are_imported_as_event_loops() {
    let loops = "node app.js, uvicorn app, hypercorn app, python -m aiohttp.web app:init, gunicorn -k gevent app, \
        gunicorn -k tornado app, uwsgi --gevent 100, celery worker -P eventlet, redis-server, pm2-runtime app.js";
    let others = "gunicorn app, uwsgi --threads 2, celery worker -P threads, java -jar a.jar, postgres, python app.py";
    for (commands, expected) in [(loops, true), (others, false)] {
        for command in commands.split(", ") {
            let imported = compose(&[&format!("app: {{image: example/app, ports: ['80:80'], command: '{command}'}}")]);
            assert_eq!(imported.load(&[]).scenario.services["app"].event_loop, expected, "{command}");
        }
    }
}

fn aliases(imported: &Imported, service: &str) -> Vec<String> {
    imported.load(&[]).scenario.services[service].metadata.clone().unwrap_or_default().aliases
}

#[test]
fn host_names_and_tracing_names_are_imported_as_service_aliases() {
    let names = "container_name: shop-1, hostname: web, networks: {default: {aliases: [front]}}";
    let variables = "OTEL_SERVICE_NAME: shop-web, OTEL_RESOURCE_ATTRIBUTES: 'env=x,service.name=shop%20ui', \
        DD_SERVICE: shop-web, SPRING_APPLICATION_NAME: store, PAYMENTS_URL: 'https://api.pay.example.com', \
        DATABASE_URL: 'postgres://orders.db.example.com/x'";
    let imported =
        compose(&[&format!("web: {{image: node, ports: ['80:80'], {names}, environment: {{{variables}}}}}")]);
    assert_eq!(aliases(&imported, "web"), ["shop-web", "shop ui", "store", "shop-1", "front"]);
    assert_eq!(aliases(&imported, "api-pay-example-com"), ["api.pay.example.com"]);
    assert_eq!(aliases(&imported, "orders"), ["orders.db.example.com"]);

    let service = |name: &str, selector: &str| {
        format!("---\napiVersion: v1\nkind: Service\nmetadata: {{name: {name}}}\nspec: {{selector: {selector}}}\n")
    };
    let pods = deployment("web", 1, "image: node") + &deployment("api", 1, "image: node");
    let pods = pods.replace("{labels: {app:", "{labels: {tier: front, app:");
    let imported = import(&[("all.yaml", &(pods + &service("www", "{app: web}") + &service("all", "{tier: front}")))]);
    assert_eq!(aliases(&imported, "web"), ["www"]);
    assert!(aliases(&imported, "api").is_empty());
}

#[test]
fn nginx_retries_only_idempotent_requests_by_default() {
    let is_marked = |name: &str, text: &str| {
        let text = import(&[(name, text)]).text;
        let lines: Vec<&str> = text.lines().map(str::trim).collect();
        assert!(text.contains("Retry("), "{text}");
        let comment = "// Not for POST, LOCK or PATCH once the request is sent.";
        lines.windows(2).any(|pair| pair[0] == comment && pair[1].starts_with("Retry("))
    };
    let ingress = "---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata: {name: web, annotations: {nginx.ingress.kubernetes.io/proxy-next-upstream: CONDITIONS}}
spec: {ingressClassName: nginx, defaultBackend: {service: {name: web, port: {number: 80}}}}
";
    for (conditions, expected) in [("error timeout", true), ("error non_idempotent", false)] {
        let location = format!("location / {{ proxy_pass http://app; proxy_next_upstream {conditions}; }}");
        let text = format!("http {{ upstream app {{ server a; server b; }} server {{ listen 80; {location} }} }}");
        assert_eq!(is_marked("nginx.conf", &text), expected);
        let text = deployment("web", 2, "image: node") + &ingress.replace("CONDITIONS", conditions);
        assert_eq!(is_marked("all.yaml", &text), expected);
    }
}
