//! The metrics of requests, as common libraries and proxies name them.
//!
//! Sources: Istio's standard metrics, OpenTelemetry's HTTP and RPC conventions and its spanmetrics connector,
//! Micrometer in Spring Boot, go-grpc-middleware, ingress-nginx and nginx-lua-prometheus. Not modelled: request and
//! response sizes, requests in progress, and HTTP methods other than GET.

use super::{Group, Need, Source, metric};

/// Latency bucket bounds in seconds: the defaults of the Prometheus client libraries, extended at both ends.
const WIDE: &[f64] = &[0.001, 0.002, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1., 2.5, 5., 10., 30., 60., 120.];
const PROMETHEUS: &[f64] = &[0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1., 2.5, 5., 10.];
const OTEL_SECONDS: &[f64] = &[0.005, 0.01, 0.025, 0.05, 0.075, 0.1, 0.25, 0.5, 0.75, 1., 2.5, 5., 7.5, 10.];
const OTEL_MILLIS: &[f64] = &[0., 5., 10., 25., 50., 75., 100., 250., 500., 750., 1e3, 2.5e3, 5e3, 7.5e3, 1e4];
const SPAN_MILLIS: &[f64] = &[2., 4., 6., 8., 10., 50., 100., 200., 400., 800., 1e3, 1.4e3, 2e3, 5e3, 1e4, 1.5e4];
const TEMPO: &[f64] =
    &[0.002, 0.004, 0.008, 0.016, 0.032, 0.064, 0.128, 0.256, 0.512, 1.024, 2.048, 4.096, 8.192, 16.384];
const ENVOY: &[f64] =
    &[0.5, 1., 5., 10., 25., 50., 100., 250., 500., 1e3, 2.5e3, 5e3, 1e4, 3e4, 6e4, 3e5, 6e5, 1.8e6, 3.6e6];

/// The labels that Prometheus adds to everything that it scrapes from a pod.
const TARGET: &str = "job namespace service<job instance<target pod container<main node *";
const PLAIN: &str = "handler<endpoint method=GET code status<code";
const GRPC: &str = "grpc_type=unary grpc_service<job grpc_method<endpoint";

pub(super) const TARGETS: Group = Group::new(
    "Scrape targets",
    Source::Target,
    TARGET,
    &[metric("up", "", "1 if the pod was scraped successfully, otherwise 0").basic()],
);

pub(super) const HTTP: Group = Group::new(
    "Plain HTTP names",
    Source::Http,
    TARGET,
    &[
        metric("http_requests_total", PLAIN, "requests; `instance` and `pod` are absent if no process responded")
            .basic(),
        metric("http_request_duration_seconds", PLAIN, "latency of those requests").seconds(WIDE).basic(),
    ],
);

pub(super) const SLO: Group = Group::new(
    "Series of `monitoring.slos`",
    Source::Slo,
    "job<name instance<target handler<endpoint code",
    &[
        metric("slo_requests_total", "", "calls, as the proxy in front of the service counts them; never mapped"),
        metric("slo_request_duration_seconds", "", "latency of those calls").seconds(WIDE),
    ],
);

pub(super) const SERVERS: Group = Group::new(
    "Server libraries: OpenTelemetry, Micrometer and gRPC",
    Source::Server,
    TARGET,
    &[
        metric(
            "http_server_request_duration_seconds",
            "service_name<job service_namespace<namespace http_route<route http_request_method=GET \
             http_response_status_code<code error_type",
            "latency of responses (OpenTelemetry, stable conventions)",
        )
        .seconds(OTEL_SECONDS),
        metric(
            "http_server_duration_milliseconds",
            "service_name<job service_namespace<namespace http_route<route http_method=GET http_status_code<code",
            "latency of responses (OpenTelemetry, earlier conventions)",
        )
        .milliseconds(OTEL_MILLIS),
        metric(
            "rpc_server_duration_milliseconds",
            "service_name<job service_namespace<namespace rpc_system=grpc rpc_service<job rpc_method<endpoint \
             rpc_grpc_status_code<grpc_number",
            "latency of responses (OpenTelemetry, gRPC)",
        )
        .milliseconds(OTEL_MILLIS),
        metric(
            "http_server_requests_seconds",
            "application<job uri<route method=GET status<code outcome:SUCCESS|CLIENT_ERROR|SERVER_ERROR \
             exception:None|RuntimeException",
            "latency of responses (Micrometer)",
        )
        .seconds(WIDE),
        metric("grpc_server_started_total", GRPC, "requests, counted when they end"),
        metric(
            "grpc_server_handled_total",
            "grpc_type=unary grpc_service<job grpc_method<endpoint grpc_code",
            "responses, with the gRPC code that corresponds to their HTTP status",
        ),
        metric("grpc_server_handling_seconds", GRPC, "latency of those responses").seconds(PROMETHEUS),
    ],
);

pub(super) const CLIENTS: Group = Group::new(
    "Client libraries: OpenTelemetry, Micrometer and gRPC",
    Source::Client,
    TARGET,
    &[
        metric(
            "http_client_request_duration_seconds",
            "service_name<job server_address<callee http_request_method=GET http_response_status_code<response \
             error_type",
            "latency of outgoing calls, with their retries (OpenTelemetry, stable conventions)",
        )
        .seconds(OTEL_SECONDS),
        metric(
            "http_client_duration_milliseconds",
            "service_name<job net_peer_name<callee http_method=GET http_status_code<response",
            "the same in OpenTelemetry's earlier conventions",
        )
        .milliseconds(OTEL_MILLIS),
        metric(
            "http_client_requests_seconds",
            "application<job client_name<callee method=GET status<client_status \
             outcome:SUCCESS|CLIENT_ERROR|SERVER_ERROR|UNKNOWN",
            "the same in Micrometer",
        )
        .seconds(WIDE),
        metric(
            "grpc_client_handled_total",
            "grpc_type=unary grpc_service<callee grpc_method<callee_endpoint grpc_code",
            "outgoing calls",
        ),
    ],
)
.needs(Need::Calls);

pub(super) const SPANS: Group = Group::new(
    "Span metrics",
    Source::Spans,
    "job service_name<job service<job namespace span_name<span span_kind=SPAN_KIND_SERVER \
     status_code:STATUS_CODE_UNSET|STATUS_CODE_ERROR",
    &[
        metric("traces_span_metrics_calls_total", "", "server spans before sampling (OpenTelemetry Collector)"),
        metric("traces_span_metrics_duration_milliseconds", "", "their duration").milliseconds(SPAN_MILLIS),
        metric("calls_total", "", "the same, from a Collector that sets no namespace"),
        metric("duration_milliseconds", "", "their duration").milliseconds(SPAN_MILLIS),
        metric("traces_spanmetrics_calls_total", "", "the same, from Grafana Tempo"),
        metric("traces_spanmetrics_latency", "", "their duration, in seconds").seconds(TEMPO),
    ],
);

pub(super) const ISTIO: Group = Group::new(
    "Istio",
    Source::Mesh,
    "reporter:source|destination namespace<reporter_namespace source_workload<caller source_app<caller_job \
     source_canonical_service<caller_job source_workload_namespace<caller_namespace destination_workload<workload \
     destination_workload_namespace<namespace destination_app<job destination_canonical_service<job \
     destination_service<host destination_service_name<job destination_service_namespace<namespace \
     request_protocol=http response_code<mesh_code response_flags:-|UH|UF|UC|UT|UO|RL|DC",
    &[
        metric(
            "istio_requests_total",
            "",
            "calls after retries (source), or attempts that reached a pod (destination)",
        ),
        metric("istio_request_duration_milliseconds", "", "their latency").milliseconds(ENVOY),
    ],
);

pub(super) const INGRESS_NGINX: Group = Group::new(
    "ingress-nginx",
    Source::Edge,
    "controller_class=k8s.io/ingress-nginx namespace exported_namespace<namespace ingress<job service<job \
     exported_service<job host<job path<route method=GET status<code",
    &[
        metric("nginx_ingress_controller_requests", "", "requests of workloads"),
        metric("nginx_ingress_controller_request_duration_seconds", "", "their latency").seconds(PROMETHEUS),
        metric("nginx_ingress_controller_response_duration_seconds", "", "the same").seconds(PROMETHEUS),
    ],
)
.needs(Need::Traffic);

pub(super) const NGINX: Group = Group::new(
    "nginx",
    Source::Edge,
    "job namespace host<job",
    &[
        metric("nginx_http_requests_total", "status<code", "requests of workloads"),
        metric("nginx_http_request_duration_seconds", "", "their latency").seconds(PROMETHEUS),
    ],
)
.needs(Need::Traffic);
