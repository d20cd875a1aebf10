//! The metric families of common instrumentation libraries and proxies.

/// What a metric family measures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Requests,
    Errors,
    /// A histogram or summary of request durations. Its count also gives a rate.
    Latency,
    Cpu,
    /// The CFS periods in which a container ran.
    Periods,
    /// The CFS periods in which a container was throttled.
    Throttled,
    /// The number of cores of a machine.
    Cores,
}

/// The kind of software that exposes a metric family, in order of preference.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    Gameday,
    /// cAdvisor or the kubelet.
    Container,
    /// A library in the service.
    Library,
    Istio,
    Linkerd,
    /// A proxy's metrics on the requests that it received.
    Proxy,
    Caddy,
    /// An unrecognised metric family whose name suggests that a library in the service exposes it.
    Guessed,
    /// A proxy's metrics on the requests that it sent to the service. They omit requests from other callers.
    Upstream,
    /// A generator of metrics from spans, which may have been sampled.
    Spans,
    /// The result of a PromQL query or a dashboard panel, which is identified by its file or column name.
    Expression,
}

/// A group of metric families with the same origin and role. `names` is separated by spaces, and omits `_total` and
/// unit suffixes.
struct Entry {
    origin: Origin,
    role: Role,
    /// The metric's unit in seconds (0.001 for milliseconds), used if its name has no unit suffix.
    unit: f64,
    /// A label that a series must have to match this entry, or empty. It is needed if the metric names alone are too
    /// generic.
    label: &'static str,
    names: &'static str,
}

const fn entry(origin: Origin, role: Role, unit: f64, label: &'static str, names: &'static str) -> Entry {
    Entry { origin, role, unit, label, names }
}

const fn requests(origin: Origin, names: &'static str) -> Entry {
    entry(origin, Role::Requests, 1.0, "", names)
}

const fn latency(origin: Origin, unit: f64, names: &'static str) -> Entry {
    entry(origin, Role::Latency, unit, "", names)
}

/// The well-known metric families. If two suit a service equally well, the one listed first is used.
const TABLE: &[Entry] = &[
    requests(Origin::Gameday, "gameday_calls"),
    latency(Origin::Gameday, 1.0, "gameday_call_duration"),
    // The metrics of OpenTelemetry's stable semantic conventions, which ASP.NET Core follows, then those of the older
    // conventions.
    latency(Origin::Library, 1.0, "http_server_request_duration rpc_server_call_duration"),
    latency(Origin::Library, 1e-3, "http_server_duration rpc_server_duration"),
    // Micrometer, and Ruby's Rack middleware.
    latency(Origin::Library, 1.0, "http_server_requests grpc_server_processing_duration"),
    requests(Origin::Library, "http_server_requests"),
    // Prometheus' naming conventions, which FastAPI's instrumentator follows, and prometheus-net.
    requests(Origin::Library, "http_requests http_requests_received"),
    latency(Origin::Library, 1.0, "http_request_duration http_request_duration_highr"),
    // grpc-prometheus, and gRPC's OpenTelemetry plugin.
    requests(Origin::Library, "grpc_server_handled grpc_server_started"),
    latency(Origin::Library, 1.0, "grpc_server_handling grpc_server_handled_latency grpc_server_call_duration"),
    requests(
        Origin::Library,
        "django_http_responses_total_by_status_view_method django_http_responses_total_by_status \
         django_http_requests_total_by_view_transport_method django_http_requests_total_by_method \
         django_http_requests_before_middlewares",
    ),
    latency(
        Origin::Library,
        1.0,
        "django_http_requests_latency_seconds_by_view_method django_http_requests_latency_including_middlewares",
    ),
    // Flask, Starlette, Yabeda for Rails, and the prometheus_exporter gem.
    requests(Origin::Library, "flask_http_request starlette_responses starlette_requests"),
    latency(Origin::Library, 1.0, "flask_http_request_duration starlette_request_duration"),
    requests(Origin::Library, "rails_requests ruby_http_requests"),
    latency(Origin::Library, 1.0, "rails_request_duration ruby_http_request_duration ruby_http_duration"),
    requests(Origin::Istio, "istio_requests"),
    latency(Origin::Istio, 1e-3, "istio_request_duration"),
    entry(Origin::Linkerd, Role::Requests, 1.0, "direction", "response request"),
    entry(Origin::Linkerd, Role::Latency, 1e-3, "direction", "response_latency"),
    requests(
        Origin::Upstream,
        "envoy_cluster_upstream_rq envoy_cluster_upstream_rq_xx envoy_cluster_upstream_rq_completed \
         nginx_ingress_controller_requests traefik_service_requests haproxy_backend_http_responses \
         haproxy_backend_http_requests",
    ),
    latency(Origin::Upstream, 1e-3, "envoy_cluster_upstream_rq_time"),
    latency(
        Origin::Upstream,
        1.0,
        "nginx_ingress_controller_response_duration nginx_ingress_controller_request_duration \
         traefik_service_request_duration",
    ),
    requests(
        Origin::Proxy,
        "envoy_http_downstream_rq_xx envoy_http_downstream_rq traefik_entrypoint_requests nginx_http_requests \
         haproxy_frontend_http_responses haproxy_frontend_http_requests",
    ),
    latency(Origin::Proxy, 1e-3, "envoy_http_downstream_rq_time"),
    latency(Origin::Proxy, 1.0, "traefik_entrypoint_request_duration"),
    requests(Origin::Caddy, "caddy_http_requests"),
    latency(Origin::Caddy, 1.0, "caddy_http_request_duration"),
    // The Collector's spanmetrics connector and the processor before it, and Tempo's metrics generator.
    requests(Origin::Spans, "traces_span_metrics_calls traces_spanmetrics_calls span_metrics_calls"),
    latency(Origin::Spans, 1e-3, "traces_span_metrics_duration traces_spanmetrics_duration span_metrics_duration"),
    latency(Origin::Spans, 1.0, "traces_spanmetrics_latency"),
    entry(Origin::Spans, Role::Requests, 1.0, "span_kind", "calls"),
    entry(Origin::Spans, Role::Latency, 1e-3, "span_kind", "duration latency"),
    requests(Origin::Spans, "traces_service_graph_request"),
    entry(Origin::Spans, Role::Errors, 1.0, "", "traces_service_graph_request_failed"),
    latency(Origin::Spans, 1.0, "traces_service_graph_request_server"),
    entry(Origin::Container, Role::Cpu, 1.0, "", "container_cpu_usage container_cpu_time k8s_pod_cpu_time"),
    entry(
        Origin::Library,
        Role::Cpu,
        1.0,
        "",
        "process_cpu process_cpu_time jvm_cpu_time dotnet_process_cpu_time process_runtime_cpython_cpu_time",
    ),
    entry(Origin::Container, Role::Periods, 1.0, "", "container_cpu_cfs_periods"),
    entry(Origin::Container, Role::Throttled, 1.0, "", "container_cpu_cfs_throttled_periods"),
    entry(Origin::Container, Role::Cores, 1.0, "", "machine_cpu_cores"),
];

/// The prefixes of exporters whose useful metrics are all in `TABLE`. Their other metrics are ignored, because they
/// repeat or subdivide those, or count other things.
pub(super) const COVERED_PREFIXES: &str = "gameday istio envoy traefik haproxy caddy django grpc traces kestrel \
    aspnetcore go promhttp node kube kubelet container otelcol scrape probe";

/// What `TABLE` says about a well-known metric family.
pub(super) struct Known {
    pub(super) origin: Origin,
    pub(super) role: Role,
    /// The metric's unit in seconds (0.001 for milliseconds), used if its name has no unit suffix.
    pub(super) unit: f64,
    /// The family's position in `TABLE`. Lower is preferred.
    pub(super) rank: usize,
}

/// Looks up a well-known metric family by `stem`, its name without `_total` and the unit suffix. `fits` says whether
/// the series can have a given role.
pub(super) fn find(stem: &str, fits: &dyn Fn(Role) -> bool, has_label: &dyn Fn(&str) -> bool) -> Option<Known> {
    TABLE.iter().enumerate().filter(|(_, entry)| fits(entry.role)).find_map(|(row, entry)| {
        let column = entry.names.split(' ').position(|name| name == stem)?;
        let known = Known { origin: entry.origin, role: entry.role, unit: entry.unit, rank: row * 100 + column };
        (entry.label.is_empty() || has_label(entry.label)).then_some(known)
    })
}
