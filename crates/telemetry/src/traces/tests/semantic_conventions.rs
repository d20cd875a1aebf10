//! Tests how the span attributes of different instrumentation libraries are interpreted.

use super::*;

fn convert(kind: u8, name: &str, tags: &Value) -> (Span, Operation) {
    let mut span = span(7, 1, 0, kind, 0, 5);
    (span["name"], span["attributes"]) = (json!(name), attributes(tags));
    let traces = read(&otlp(vec![span]));
    (traces.spans()[0], traces.operations()[0].clone())
}

#[test]
fn peer_host_names_are_preferred_to_ip_addresses() {
    for (tags, host, port) in [
        (json!({ "net.peer.name": "DB", "net.peer.port": 5432 }), "db", Some(5432)),
        (json!({ "http.url": "http://user:secret@stock:8000/levels/9?a=b@c" }), "stock", Some(8000)),
        (json!({ "server.address": "10.0.0.7", "http.host": "stock" }), "stock", None),
        (json!({ "network.peer.address": "::1", "network.peer.port": "80" }), "::1", Some(80)),
        (json!({ "url.full": "https://[2001:db8::1]:8443/" }), "2001:db8::1", Some(8443)),
        (json!({ "db.connection_string": "jdbc:sqlserver://db:1433;databaseName=shop" }), "db", Some(1433)),
        (json!({ "db.connection_string": "Host=db;Port=5433;Username=app" }), "db", Some(5433)),
        (json!({ "server.address": "dns:///stock:50051" }), "stock", Some(50051)),
        (
            json!({ "upstream_cluster": "outbound|9080||reviews.shop", "peer.address": "10.0.0.7" }),
            "reviews.shop",
            Some(9080),
        ),
        (json!({ "upstream_cluster": "stock", "upstream_address": "10.0.0.7:80" }), "stock", None),
        (json!({ "upstream_cluster": "PassthroughCluster", "upstream_address": "10.0.0.7:80" }), "10.0.0.7", Some(80)),
        (json!({ "http.url": "/relative" }), "", None),
    ] {
        let operation = convert(3, "op", &tags).1;
        assert_eq!((&*operation.peer_host, operation.peer_port), (host, port), "{tags}");
        assert_eq!(convert(2, "op", &tags).1.peer_host, "");
    }
}

#[test]
fn client_errors_are_not_failures() {
    for (tags, status) in [
        (json!({ "http.status_code": 404, "error": true }), Status::Ok),
        (json!({ "error.type": "404" }), Status::Ok),
        (json!({ "http.response.status_code": 429 }), Status::Response(429)),
        (json!({ "http.status_code": "499" }), Status::Response(499)),
        (json!({ "http.status_code": 503 }), Status::Response(503)),
        (json!({ "http.status_code": "0" }), Status::Error),
        (json!({ "http.status_code": 504, "response_flags": "UT" }), Status::Timeout),
        (json!({ "http.status_code": 200, "rpc.grpc.status_code": 14 }), Status::Response(503)),
        (json!({ "rpc.grpc.status_code": 5, "error": true }), Status::Ok),
        (json!({ "rpc.response.status_code": "DEADLINE_EXCEEDED" }), Status::Timeout),
        (json!({ "error.type": "java.net.SocketTimeoutException" }), Status::Timeout),
        (json!({ "http.status_code": 408, "response_flags": "UMSDR" }), Status::Timeout),
        (json!({ "error": "" }), Status::Error),
        (json!({ "error": false, "message": "timeout" }), Status::Ok),
    ] {
        assert_eq!(convert(3, "op", &tags).0.status, status, "{tags}");
    }
    let mut failed = span(7, 1, 0, 3, 0, 5);
    failed["status"] = json!({ "code": "STATUS_CODE_ERROR" });
    failed["events"] = json!([{ "attributes": attributes(&json!({ "exception.message": "connect ETIMEDOUT" })) }]);
    assert_eq!(read(&otlp(vec![failed])).spans()[0].status, Status::Timeout);
}

fn database(system: &str, name: &str, text: &str) -> (DatabaseAction, u64) {
    match convert(3, name, &json!({ "db.system": system, "db.statement": text })).1.protocol {
        Protocol::Database { action, statement, .. } => (action, statement),
        other => panic!("{name}: {other:?}"),
    }
}

#[test]
fn database_spans_are_classified_by_name_and_statement() {
    use DatabaseAction::{Begin, Checkout, End, Read, Release, Write};
    for (system, name, text, action) in [
        ("postgresql", "connect", "", Checkout),
        ("postgresql", "pg-pool.connect", "", Checkout),
        ("", "pool.acquire", "", Checkout),
        ("", "HikariDataSource.getConnection", "", Checkout),
        ("", "sql.connector.connect", "", Checkout),
        ("", "sql.conn.begin_tx", "", Begin),
        ("mysql", "query", "start transaction", Begin),
        ("", "sql.tx.commit", "", End),
        ("postgresql", "pg.query:ROLLBACK shop", "ROLLBACK;", End),
        ("postgresql", "ROLLBACK", "ROLLBACK TO SAVEPOINT a", Read),
        ("", "sql.conn.reset_session", "", Release),
        ("postgresql", "DISCARD", "DISCARD ALL", Release),
        ("postgresql", "SELECT", "SELECT pg_advisory_unlock_all();\nCLOSE ALL;\nUNLISTEN *;\nRESET ALL;", Release),
        ("postgresql", "sql.conn.exec", "-- name: Add\nINSERT INTO a VALUES ($1)", Write),
        ("postgresql", "WITH", "WITH a AS (DELETE FROM b) SELECT 1", Write),
        ("postgresql", "SET", "SET search_path = a", Read),
        ("mongodb", "mongodb.insert", "{\"insert\": \"a\"}", Write),
        ("redis", "SET", "SET ? ?", Write),
        ("redis", "GET", "GET cart:1", Read),
    ] {
        assert_eq!(database(system, name, text).0, action, "{name} {text}");
    }
    let zipkin = convert(3, "get_multi", &json!({ "peer.service": "memcache" })).1.protocol;
    assert!(matches!(zipkin, Protocol::Database { store: StoreKind::Cache, action: Read, .. }), "{zipkin:?}");
}

#[test]
fn statement_hashes_ignore_literals() {
    let hash = |text| database("postgresql", "SELECT", text).1;
    let plain = hash("SELECT a FROM t WHERE b IN (1, 2) AND c = 'it''s é' /* traceparent='00-ab' */");
    assert_eq!(plain, hash("select a from t where b in (%(b_1)s) and c = $2"));
    assert_ne!(plain, hash("SELECT a FROM u WHERE b IN (?) AND c = ?"));
    assert_eq!(database("redis", "GET", "GET cart:ann"), database("redis", "GET", "GET cart:bob"));
    assert_eq!(hash(""), 0);
}

#[test]
fn messaging_system_destination_and_action_are_read_from_attributes() {
    use MessageAction::{Process, Receive, Send, Settle};
    for (kind, tags, system, action) in [
        (4, json!({ "celery.action": "apply_async", "messaging.destination": "mail" }), "celery", Send),
        (5, json!({ "bullmq.queue.name": "mail" }), "bullmq", Process),
        (5, json!({ "messaging.system": "sidekiq", "messaging.destination": "mail" }), "sidekiq", Process),
        (
            3,
            json!({ "messaging.system": "kafka", "messaging.destination.name": "mail",
                "messaging.operation.type": "receive" }),
            "kafka",
            Receive,
        ),
        (
            3,
            json!({ "messaging.system": "rabbitmq", "messaging.destination.name": "<default>",
            "messaging.rabbitmq.destination.routing_key": "mail", "messaging.operation.name": "ack" }),
            "rabbitmq",
            Settle,
        ),
    ] {
        let expected = Protocol::Messaging { system: system.to_owned(), destination: "mail".to_owned(), action };
        assert_eq!(convert(kind, "op", &tags).1.protocol, expected);
    }
    let batch = convert(5, "op", &json!({ "messaging.kafka.partition": 3, "messaging.batch.message_count": 20 })).0;
    assert_eq!((batch.partition, batch.messages), (Some(3), 20));
}

#[test]
fn ids_in_span_names_and_routes_are_replaced_by_wildcards() {
    for (name, template) in [
        ("GET /products/17?a=b", "GET /products/*"),
        ("job-4711 é 123e4567-e89b-12d3-a456-426614174000", "job-* é *"),
        ("SELECT 'ann smith'", "SELECT *"),
        ("/shop.v1.Stock/Reserve", "/shop.v1.Stock/Reserve"),
    ] {
        assert_eq!(convert(1, name, &json!({})).1.name, template);
    }
    let http = Protocol::Http { method: "GET".to_owned(), route: "/products/*".to_owned() };
    assert_eq!(convert(2, "op", &json!({ "http.method": "get", "http.route": "products/{id}" })).1.protocol, http);
    assert_eq!(convert(3, "GET", &json!({ "url.full": "http://a/products/17" })).1.protocol, http);
    let rpc = convert(2, "op", &json!({ "rpc.service": "grpc.health.v1.Health", "rpc.method": "Check" })).1;
    assert_eq!(rpc.protocol, Protocol::Rpc { method: "grpc.health.v1.Health/Check".to_owned() });
    assert!(rpc.is_monitoring && convert(2, "GET /healthz", &json!({})).1.is_monitoring);
}

#[test]
fn replica_and_instance_are_read_from_resource_attributes() {
    let mut document = otlp(vec![span(7, 1, 0, 2, 0, 5)]);
    let tags = json!({ "service.name": "Cart Service", "k8s.deployment.name": "cart", "k8s.container.name": "cart",
        "k8s.pod.name": "cart-1", "host.name": "node", "process.pid": 7, "telemetry.sdk.language": "python" });
    document["resourceSpans"][0]["resource"]["attributes"] = attributes(&tags);
    let [service, name, replica, instance, language] =
        ["Cart Service", "cart", "cart-1", "cart-1 7", "python"].map(str::to_owned);
    assert_eq!(
        read(&document).processes(),
        [Process { service, other_names: vec![name], replica, instance, language }]
    );
}

#[test]
fn library_housekeeping_spans_are_not_requests() {
    for name in ["HTTP connection_setup db:443", "DNS lookup db", "Sidekiq::Scheduled::Poller#enqueue"] {
        assert!(convert(1, name, &json!({})).1.is_monitoring, "{name}");
    }
    assert!(!convert(2, "DNS lookup", &json!({})).1.is_monitoring);
}

#[test]
fn the_kind_of_an_opentracing_span_is_read_from_its_tag() {
    let tags = json!({ "span.kind": "server", "db.type": "solr", "http.method": "GET", "http.url": "http://a/get" });
    let operation = convert(1, "get", &tags).1;
    assert!(operation.kind == Kind::Server && matches!(operation.protocol, Protocol::Http { .. }));
    assert_eq!(convert(3, "get", &tags).1.kind, Kind::Client);
}
