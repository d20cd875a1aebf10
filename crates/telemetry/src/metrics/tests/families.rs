use super::*;
use crate::Vantage;

/// Test cases for well-known metrics, separated by blank lines. Each case has three lines. The first names a counter
/// and a histogram, and the second gives their labels. The third gives the status label, its values for success and
/// failure, the latency unit, and whether the server or the caller takes the measurement.
const KNOWN: &str = "
    http_requests_total http_request_duration_seconds
    job='shop'
    status 2xx 5xx s Server

    - http_server_request_duration_seconds
    job='collector',exported_job='prod/shop'
    http_response_status_code 404 500 s Server

    - http_server_duration
    service_name='shop'
    http_status_code 200 503 ms Server

    - rpc_server_duration_milliseconds
    job='shop'
    rpc_grpc_status_code 5 14 ms Server

    - rpc_server_call_duration_seconds
    job='shop'
    rpc_response_status_code OK DEADLINE_EXCEEDED s Server

    - http_server_requests_seconds
    application='shop'
    outcome CLIENT_ERROR SERVER_ERROR s Server

    grpc_server_handled_total grpc_server_handling_seconds
    job='shop'
    grpc_code NotFound Unavailable s Server

    django_http_responses_total_by_status_total django_http_requests_latency_seconds_by_view_method
    job='shop'
    status 200 500 s Server

    flask_http_request_total flask_http_request_duration_seconds
    job='kubernetes-pods',pod='shop-6d5f7-x2k9q'
    status 200 429 s Server

    rails_requests_total rails_request_duration_seconds
    job='shop'
    status 302 500 s Server

    istio_requests_total istio_request_duration_milliseconds
    app='cart',destination_workload='shop-v1',destination_app='shop',response_code='200'
    grpc_response_status 0 14 ms Caller

    response_total response_latency_ms
    direction='inbound',deployment='shop',status_code='200'
    classification success failure ms Caller

    envoy_cluster_upstream_rq_xx envoy_cluster_upstream_rq_time
    job='nginx',envoy_cluster_name='shop_cluster'
    envoy_response_code_class 2 5 ms Caller

    nginx_ingress_controller_requests nginx_ingress_controller_request_duration_seconds
    service='nginx',exported_service='shop',path='/'
    status 200 502 s Caller

    traefik_service_requests_total traefik_service_request_duration_seconds
    service='my-ns-shop-80@kubernetes'
    code 200 504 s Caller

    - caddy_http_request_duration_seconds
    job='shop',handler='subroute'
    code 200 502 s Caller

    traces_span_metrics_calls_total traces_span_metrics_duration_milliseconds
    service_name='shop',span_kind='SPAN_KIND_SERVER'
    status_code STATUS_CODE_UNSET STATUS_CODE_ERROR ms Server

    calls_total latency
    service_name='shop',span_kind='SPAN_KIND_CONSUMER'
    status_code STATUS_CODE_OK STATUS_CODE_ERROR ms Server

    traces_spanmetrics_calls_total traces_spanmetrics_latency
    service='shop',span_kind='SPAN_KIND_SERVER'
    status_code STATUS_CODE_UNSET STATUS_CODE_ERROR s Server

    gameday_calls_total gameday_call_duration_seconds
    service='shop'
    outcome degraded timeout s Caller

    acme_api_requests_total acme_api_request_latency_ms
    app='shop'
    result success error ms Server";

#[test]
fn well_known_metrics_yield_request_rate_failures_and_latency() {
    for case in KNOWN.split("\n\n") {
        let words: Vec<&str> = case.split_whitespace().collect();
        let [count, duration, labels, status, success, failure, unit, vantage] = words[..] else { panic!("{case}") };
        let count = count.trim_matches('-');
        let unit = if unit == "ms" { 1e3 } else { 1.0 };
        let vantage = if vantage == "Server" { Vantage::Server } else { Vantage::Caller };
        let mut all = Vec::new();
        for (value, rate, mean) in [(success, 80.0, 0.02), (failure, 20.0, 3.0)] {
            let labels = format!("{labels},{status}='{value}'");
            all.extend(histogram(duration, &labels, rate, mean * unit));
            all.extend((!count.is_empty()).then(|| counter(&format!("{count}{{{labels}}}"), rate)));
        }
        let row = only(&read(&all));
        assert_eq!((&row.service, row.vantage, &*row.route), (&Some(known("shop")), vantage, ""), "{duration}");
        assert_eq!(row.source, format!("{} in all.json", if count.is_empty() { duration } else { count }));
        let found = [rate(&row), failed_share(&row) * 100.0, mean(&row) * 1e3].map(f64::round);
        assert_eq!(found, [100.0, 20.0, 20.0], "{duration}");
    }
}

#[test]
fn unrelated_metrics_are_ignored_and_listed() {
    let gc = |quantile| level(&format!("go_gc_duration_seconds{{job='shop',quantile='{quantile}'}}"), 5e-5);
    let others = [
        ("http_response_size_bytes", histogram("http_response_size_bytes", "job='shop'", 100.0, 2e3)),
        ("http_client_request_duration", histogram("http_client_request_duration_seconds", "job='shop'", 5.0, 0.3)),
        ("db_request_duration", histogram("db_request_duration_seconds", "job='shop'", 500.0, 0.001)),
        ("go_gc_duration_seconds", ["0", "0.5", "1"].map(gc).to_vec()),
        ("http_in_flight_requests", vec![level("http_in_flight_requests{job='shop'}", 2.0)]),
        ("promhttp_metric", vec![counter("promhttp_metric_handler_requests_total{job='shop',code='200'}", 0.1)]),
        ("calls_total", vec![counter("calls_total{service_name='shop',span_kind='SPAN_KIND_CLIENT'}", 300.0)]),
        ("response_total", vec![counter("response_total{deployment='shop',direction='outbound'}", 300.0)]),
    ];
    for (name, series) in others {
        let metrics = read(&series);
        assert!(metrics.store.families.is_empty(), "{name} is kept");
        let metrics = read(&[series, plain()].concat());
        assert_eq!(only(&metrics), only(&read(&plain())));
        has_note(&metrics, &["not used", name]);
    }
}

#[test]
fn a_request_that_is_reported_twice_counts_once() {
    let twice = |name: &str, first: &str, second: &str| {
        [first, second].map(|labels| counter(&format!("{name}{{{labels},code='200'}}"), 100.0)).to_vec()
    };
    let target = "job='shop',instance='a:80'";
    let cases = [
        twice(
            "istio_requests_total",
            "destination_app='shop',reporter='source'",
            "destination_app='shop',reporter='destination'",
        ),
        twice("caddy_http_requests_total", "job='shop',handler='subroute'", "job='shop',handler='reverse_proxy'"),
        twice("http_requests_total", &format!("{target},replica='0'"), &format!("{target},replica='1'")),
        twice("http_requests_total", target, "job='kubernetes-pods',app='shop',instance='a:80'"),
        [plain(), vec![counter("istio_requests_total{destination_app='shop',response_code='200'}", 100.0)]].concat(),
    ];
    cases.iter().for_each(|series| close(rate(&only(&read(series))), 100.0));
    close(rate(&only(&read(&twice("http_requests_total", target, "job='shop',instance='b:80'")))), 200.0);
}

#[test]
fn istio_failures_reported_only_by_the_source_proxy_are_counted() {
    let istio = |labels: &str, rate| {
        counter(&format!("istio_requests_total{{destination_service_name='shop',{labels}}}"), rate)
    };
    let row = only(&read(&[
        istio("reporter='destination',response_code='200'", 90.0),
        istio("reporter='source',response_code='200'", 90.0),
        istio("reporter='source',destination_workload='unknown',response_code='503',response_flags='UH'", 10.0),
    ]));
    close(failed_share(&row), 0.1);
    assert_eq!(row.failure_status, Some(503));
}

#[test]
fn requests_are_split_by_route_and_health_checks_are_omitted() {
    let of = |labels: &str, rate, mean| {
        histogram("http_server_requests_seconds", &format!("job='shop',{labels}"), rate, mean)
    };
    let all = [
        of("method='get',uri='/products/{id}'", 70.0, 0.01),
        of("method='POST',uri='/orders'", 30.0, 0.2),
        of("method='GET',uri='/healthz'", 1.0, 0.001),
        of("method='GET',uri='/metrics'", 1.0, 0.001),
    ];
    let rows = read(&all.concat()).requests(None, &resolve);
    let found: Vec<_> =
        rows.iter().map(|row| (&*row.method, &*row.route, rate(row), (mean(row) * 1e3).round())).collect();
    assert_eq!(found, [("POST", "/orders", 30.0, 200.0), ("GET", "/products/*", 70.0, 10.0)]);
}

#[test]
fn the_prometheus_operator_endpoint_label_is_not_read_as_a_route() {
    let row = only(&read(&[counter("http_requests_total{job='shop',namespace='a',endpoint='metrics'}", 100.0)]));
    assert_eq!((&*row.route, row.failed), ("", None));
}

#[test]
fn grpc_metrics_are_preferred_for_a_service_with_few_http_requests() {
    let row = only(&read(&[
        counter("http_requests_total{job='shop',code='200',handler='/admin'}", 0.1),
        counter("grpc_server_handled_total{job='shop',grpc_code='OK',grpc_service='a.Shop',grpc_method='Buy'}", 100.0),
    ]));
    assert_eq!((&*row.route, rate(&row)), ("a.Shop/Buy", 100.0));
}

#[test]
fn requests_to_an_unknown_upstream_are_not_attributed_to_the_proxy() {
    let metrics = read(&[
        counter("haproxy_backend_http_responses_total{job='nginx',service='nginx',proxy='pay',code='2xx'}", 1.0),
        counter(
            "envoy_cluster_upstream_rq_total{job='nginx',cluster_name='outbound|80||mail.a.svc.cluster.local'}",
            1.0,
        ),
    ]);
    let services: Vec<_> = metrics.requests(None, &resolve).into_iter().filter_map(|row| row.service).collect();
    assert_eq!(services, ["mail", "pay"].map(|name| ServiceName::Unknown(name.into())));
    has_note(&metrics, &["match no service: mail, pay"]);
}

#[test]
fn recording_rules_are_read_as_rates_not_counters() {
    let metrics = read(&[
        level("job:http_requests:rate5m{job='shop'}", 100.0),
        level("job:http_errors:rate5m{job='shop'}", 5.0),
        level("job:http_errors:ratio_rate5m{job='shop'}", 0.05),
        level("job:http_request_duration_seconds:p50{job='shop'}", 0.25),
        level("job:http_request_duration_seconds:p99{job='shop'}", 0.5),
        level("namespace_cpu:kube_pod_container_resource_requests:sum{job='shop'}", 4.0),
    ]);
    let row = only(&metrics);
    close(rate(&row), 100.0);
    close(failed_share(&row), 0.05);
    assert_eq!(
        row.latency.expect("quantiles").quantile_bounds,
        [Some((0.25, 0.25)), Some((0.25, 0.5)), Some((0.5, 0.5))]
    );
}

#[test]
fn a_gauge_with_an_unknown_name_is_not_a_rate() {
    let values = [2.0, 5.0, 1.0, 4.0, 0.0, 3.0].into_iter().zip((0..).step_by(15)).map(|(value, time)| (time, value));
    assert_eq!(read(&[points("acme_requests{job='shop'}", values)]).requests(None, &resolve), []);
    assert_eq!(text(&[("a.prom", "# TYPE acme_requests gauge\nacme_requests 4")]).requests(None, &resolve), []);
}

#[test]
fn a_well_known_metric_is_preferred_to_an_unrecognised_one() {
    let mut all = histogram("zookeeper_request_latency_seconds", "job='shop'", 3.0, 0.001);
    all.push(counter("stripe_requests_total{job='shop',status='200'}", 2.0));
    for known in ["http_requests_total{job='shop'}", "traefik_service_requests_total{service='shop@file'}"] {
        let row = only(&read(&[all.clone(), vec![counter(known, 100.0)]].concat()));
        assert_eq!((rate(&row), row.latency), (100.0, None));
    }
}
