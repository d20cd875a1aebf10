//! Reads the outcome, method and route of a request from the labels of its series.

use std::collections::BTreeMap;

use crate::route;

/// A synthetic label that holds a possible service name, taken from the file name or column heading.
pub(super) const HINT: &str = "__hint__";

const HTTP_STATUS: &str = "http_response_status_code http_status_code response_code status_code code status http_code \
    http_status statusCode envoy_response_code envoy_response_code_class response_code_class status_class";
const GRPC_STATUS: &str = "grpc_code grpc_response_status grpc_status grpc_status_code rpc_grpc_status_code \
    rpc_response_status_code";
const OUTCOME: &str = "status_code otel_status_code code status outcome result";
const ROUTE: &str = "http_route handler route uri path url_rule endpoint view http_target url operation span_name";
const METHODS: &str = "GET HEAD POST PUT PATCH DELETE OPTIONS CONNECT TRACE QUERY";
/// The clusters through which Envoy reaches its control plane and its own statistics, in Istio and Consul.
const OWN_CLUSTERS: &str =
    "xds-grpc sds-grpc xds_cluster prometheus_stats agent prometheus_backend self_admin local_agent consul-dataplane";
/// The gRPC status codes in the order of their numbers, in lower case and without underscores.
const GRPC_CODES: &str = "ok cancelled unknown invalidargument deadlineexceeded notfound alreadyexists \
    permissiondenied resourceexhausted failedprecondition aborted outofrange unimplemented internal unavailable \
    dataloss unauthenticated";
/// The gRPC codes whose HTTP equivalent is 429, 499 or 5xx.
const GRPC_FAILURES: [usize; 8] = [1, 2, 4, 8, 12, 13, 14, 15];
/// The values of an outcome label that do not count as failures. The last three occur in metrics that gameday exports.
const SERVED: &str = "success successful succeeded completed true hit miss unset statuscodeunset statuscodeok \
    informational redirection clienterror degraded invalid wrong";

/// Whether `word` is in a list that is separated by spaces.
pub(super) fn is_in(list: &str, word: &str) -> bool {
    list.split(' ').any(|entry| entry == word)
}

/// The labels of a series, without empty ones.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Labels(BTreeMap<String, String>);

/// How a request ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Outcome {
    pub(super) is_failure: bool,
    /// The HTTP status, if the label gives an exact code rather than a class such as `5xx`.
    pub(super) status: Option<u16>,
}

impl Labels {
    /// Sets a label. Dots in its name become underscores, as in Prometheus' translation of OpenTelemetry attributes.
    pub(super) fn set(&mut self, name: &str, value: &str) {
        if !value.is_empty() {
            self.0.insert(name.replace('.', "_"), value.to_owned());
        }
    }

    pub(super) fn take(&mut self, name: &str) -> Option<String> {
        self.0.remove(name)
    }

    /// The value of the label `name` as Prometheus stored it.
    pub(super) fn raw(&self, name: &str) -> Option<&str> {
        self.0.get(name).map(String::as_str)
    }

    /// The value of the label `name` as the target exposed it. If a target's label clashes with one of Prometheus' own,
    /// Prometheus stores it as `exported_NAME`.
    pub(super) fn get(&self, name: &str) -> Option<&str> {
        self.raw(&format!("exported_{name}")).or_else(|| self.raw(name))
    }

    /// The values of the labels in `names`, a space-separated list. Missing labels are skipped.
    pub(super) fn all(&self, names: &str) -> Vec<&str> {
        names.split(' ').filter_map(|name| self.get(name)).collect()
    }

    pub(super) fn first(&self, names: &str) -> Option<&str> {
        names.split(' ').find_map(|name| self.get(name))
    }

    /// The outcome of the requests, or `None` if no label shows it.
    pub(super) fn outcome(&self) -> Option<Outcome> {
        let http = self.all(HTTP_STATUS).into_iter().find_map(http_outcome);
        let rpc = self.first(GRPC_STATUS).map(|code| code.parse().map_or_else(|_| is_failure(code), is_grpc_failure));
        let is_word = |value: &&str| value.starts_with(char::is_alphabetic);
        let word = self.all(OUTCOME).into_iter().find(is_word).map(is_failure);
        let is_client_error = http.is_some_and(|http| matches!(http.status, Some(400..500)));
        let is_marked = self.get("classification") == Some("failure")
            || self.get("error_type").is_some()
            || self.get("status_code") == Some("STATUS_CODE_ERROR");
        let is_marked = is_marked && !is_client_error && rpc.is_none();
        let is_rpc_failure = rpc == Some(true);
        match http {
            Some(http) if http.is_failure || !(is_marked || is_rpc_failure) => Some(http),
            _ if is_marked || is_rpc_failure => Some(Outcome { is_failure: true, status: None }),
            _ => rpc.or(word).map(|is_failure| Outcome { is_failure, status: None }),
        }
    }

    /// The HTTP method and the route, each empty if it is unknown.
    pub(super) fn operation(&self) -> (String, String) {
        let verb = self.first("http_request_method http_method method verb").unwrap_or_default();
        let mut method = Some(verb.to_ascii_uppercase()).filter(|verb| is_in(METHODS, verb)).unwrap_or_default();
        if let Some(name) = self.first("grpc_method rpc_method") {
            let service = self.first("grpc_service rpc_service");
            return (String::new(), service.map_or_else(|| name.to_owned(), |service| format!("{service}/{name}")));
        }
        // Do not take `endpoint` for a route if it is the scraped port's name, as the Prometheus Operator sets it.
        let is_port = |value: &str| {
            self.raw("namespace").is_some() && self.raw("endpoint") == Some(value) && !value.contains('/')
        };
        let Some(mut name) = self.all(ROUTE).into_iter().find(|value| !is_port(value)) else {
            let action = self.get("controller").zip(self.get("action"));
            let is_rpc = method.is_empty() && verb.contains(char::is_lowercase) && !verb.contains(' ');
            let other = if is_rpc { verb.to_owned() } else { String::new() };
            return (method, action.map_or(other, |(controller, action)| format!("{controller}#{action}")));
        };
        let (first, rest) = name.split_once(' ').unwrap_or((name, ""));
        if is_in(METHODS, first) {
            (method, name) = (first.to_owned(), rest);
        }
        let route = match name.starts_with('/') || name.contains("://") {
            true => route::template(name),
            false if !name.is_empty() && self.get("http_route").is_some() => route::template(&format!("/{name}")),
            false => name.to_owned(),
        };
        (method, route)
    }

    /// Whether the series measures long-lived connections, such as WebSockets, rather than ordinary requests.
    pub(super) fn is_upgraded(&self) -> bool {
        self.get("protocol").is_some_and(|protocol| is_in("websocket sse", protocol))
            || self.all(HTTP_STATUS).contains(&"101")
    }

    /// Whether the series counts health checks, scrapes or a proxy's own control traffic.
    pub(super) fn is_monitoring(&self, route: &str) -> bool {
        let has = |names: &str, values: &str| self.all(names).iter().any(|value| is_in(values, value));
        let path = if route.starts_with('/') { route.to_owned() } else { format!("/{route}") };
        !route.is_empty() && route::is_monitoring(&path, "")
            || route.contains("grpc.health.")
            || is_in("prometheus-django-metrics rails/health#show", route)
            || has("route_name authz_name", "probe")
            || has("target_port", "4191")
            || has("envoy_http_conn_manager_prefix http_conn_manager_prefix", "admin envoy_prometheus_metrics")
            || has("envoy_cluster_name cluster_name", OWN_CLUSTERS)
            || has("proxy", "stats prometheus health healthz")
            || has("entrypoint", "metrics traefik")
    }
}

/// Reads a status such as `503`, `5xx` or Envoy's class `5`. Proxies report 0 if there was no response.
fn http_outcome(value: &str) -> Option<Outcome> {
    match value.parse::<u16>() {
        Ok(status @ 100..) => Some(Outcome { is_failure: matches!(status, 429 | 499 | 500..), status: Some(status) }),
        _ if value.starts_with(|c: char| c.is_ascii_digit()) => {
            Some(Outcome { is_failure: !value.starts_with(['1', '2', '3', '4']), status: None })
        }
        _ => None,
    }
}

fn is_grpc_failure(code: usize) -> bool {
    GRPC_FAILURES.contains(&code)
}

/// Whether a named outcome is a failure. Unknown names count as failures.
fn is_failure(outcome: &str) -> bool {
    let word = outcome.replace(['_', ' ', '-'], "").to_ascii_lowercase();
    GRPC_CODES.split(' ').position(|code| code == word).map_or_else(|| !is_in(SERVED, &word), is_grpc_failure)
}
