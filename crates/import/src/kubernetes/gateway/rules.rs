//! Reads the rules of a route of the Gateway API.

use crate::Reading;
use crate::kubernetes::Object;
use crate::kubernetes::mesh::{self, percentage, positive_seconds};
use crate::system::{Backend, PathMatch, RequestMatch, RetryOn, RetryPolicy, RouteRule, Router, namespaces_match};
use crate::value_origin::Sourced;
use crate::yaml::{Node, ParseError};

const PRODUCT: &str = "Gateway API";

/// Reads the rules in order of precedence. With `needs_grant`, a Service in another namespace needs a ReferenceGrant.
pub(super) fn rules(
    object: &Object<'_>,
    reading: &mut Reading<'_>,
    router: Router,
    needs_grant: bool,
) -> Result<Vec<RouteRule>, ParseError> {
    let spec = object.node.key("spec");
    let by =
        ["HTTPRoute", "GRPCRoute", "TCPRoute"].into_iter().find(|kind| *kind == object.kind()).unwrap_or("TLSRoute");
    let hosts: Vec<String> = spec.key("hostnames").items()?.iter().map(|host| host.text_or("")).collect();
    let mut rules = Vec::new();
    for node in spec.key("rules").items()? {
        let mut rule = rule(node, router, &|node, weight| backend(node, weight, object, reading, needs_grant))?;
        rule.is_opaque = matches!(by, "TCPRoute" | "TLSRoute");
        mesh::check_backends(object, &rule, router, reading);
        if !rule.backends.is_empty() {
            reading.system.routes.push(mesh::summary(&rule, by, hosts.clone()));
        }
        rules.push((rule, node, node.key("matches").items()?));
    }
    Ok(mesh::by_precedence(mesh::drop_header_matches(rules)))
}

fn rule(
    node: &Node,
    router: Router,
    backend: &dyn Fn(&Node, Sourced<f64>) -> Backend,
) -> Result<RouteRule, ParseError> {
    let mut rule = RouteRule {
        matches: node.key("matches").items()?.iter().map(request_match).collect::<Result<_, _>>()?,
        timeout: node.at("timeouts.request").seconds_setting()?,
        attempt_timeout: positive_seconds(node.at("timeouts.backendRequest"))?,
        retry: retry(node.key("retry"), router)?,
        ..RouteRule::default()
    };
    // Use the per-attempt timeout (`backendRequest`) as the timeout of the whole request if the rule has no retries, as
    // Istio does.
    if router == Router::Istio && rule.retry.is_none() && rule.attempt_timeout.is_some() {
        rule.origins.extend(std::mem::replace(&mut rule.timeout, rule.attempt_timeout.take()).map(|old| old.origin));
    }
    for reference in node.key("backendRefs").items()? {
        rule.backends.push(backend(reference, mesh::weight(reference.key("weight"), PRODUCT, 1.0)?));
    }
    for filter in node.key("filters").items()? {
        match filter.key("type").peek() {
            Some("RequestHeaderModifier" | "ResponseHeaderModifier" | "URLRewrite" | "CORS") => filter.accept(),
            Some("RequestRedirect") => {
                filter.accept();
                rule.response = Some(Sourced::new(302, filter.place()));
            }
            Some("RequestMirror") => {
                filter.key("type").accept();
                let mirror = filter.key("requestMirror");
                rule.mirrors.push(backend(mirror.key("backendRef"), mirrored_percent(mirror)?));
            }
            _ => {}
        }
    }
    if rule.response.is_none() && rule.backends.iter().all(|backend| backend.weight.value == 0.0) {
        // All weights are 0. Keep the first backend but make it reject requests, so that the rule stays attached to its
        // Service's entry point.
        match rule.backends.first_mut() {
            Some(first) => (first.weight.value, first.rejection) = (1.0, Some("all weights of the rule are 0")),
            None => rule.response = Some(Sourced::new(500, node.place())),
        }
    }
    Ok(rule)
}

fn backend(
    node: &Node,
    weight: Sourced<f64>,
    object: &Object<'_>,
    reading: &Reading<'_>,
    needs_grant: bool,
) -> Backend {
    let name = node.key("name").text_or("");
    let own = object.namespace();
    let namespace = node.key("namespace").text_or(&own);
    node.key("group").accept();
    let host = match node.key("kind").text().unwrap_or("Service") {
        "Service" => reading.qualified_name(&name, &namespace),
        kind => reading.system.external_host(&name).map_or_else(|| format!("{kind} {name}"), str::to_owned),
    };
    let grants = &reading.kubernetes.routing.gateway.grants;
    let is_granted = |name: &str| grants.contains(&(own.clone(), namespace.clone(), name.to_owned()));
    let is_allowed = !needs_grant || namespaces_match(&own, &namespace) || is_granted("") || is_granted(&name);
    Backend {
        port: node.key("port").text().map(str::to_owned),
        rejection: (!is_allowed)
            .then_some("it is in another namespace, and no ReferenceGrant in the files allows that"),
        missing_status: 500,
        location: Some(node.location.clone()),
        ..Backend::new(host, weight)
    }
}

fn mirrored_percent(mirror: &Node) -> Result<Sourced<f64>, ParseError> {
    let denominator = mirror.at("fraction.denominator").count()?.unwrap_or(100).max(1);
    let fraction = mirror.at("fraction.numerator").count_setting()?;
    let fraction = fraction.map(|count| count.map(|count| 100.0 * f64::from(count) / f64::from(denominator)));
    Ok(percentage(mirror.key("percent"))?.or(fraction).unwrap_or(Sourced::default_of(PRODUCT, 100.0)))
}

fn request_match(node: &Node) -> Result<RequestMatch, ParseError> {
    let value = node.at("path.value");
    let method = node.key("method");
    let text = value.text_or("/");
    let path = match node.at("path.type").text() {
        Some("Exact") => PathMatch::Exact(text),
        Some("RegularExpression") => PathMatch::regex(&text),
        _ => PathMatch::prefix(&text),
    };
    // `method` is a string in an HTTPRoute, and a map with `service` and `method` in a GRPCRoute. Read both forms.
    method.key("type").accept();
    let scope = [method, method.key("service"), method.key("method")].into_iter().filter_map(Node::text);
    Ok(RequestMatch {
        path,
        scope: scope.map(str::to_owned).collect(),
        needs_header: !node.key("headers").items()?.is_empty() || !node.key("queryParams").items()?.is_empty(),
        origins: vec![value.origin_or(PRODUCT)],
        ..RequestMatch::default()
    })
}

/// Reads a rule's `retry` field. The Gateway API also retries connection errors, and treats `backoff` as the minimum
/// delay.
fn retry(node: &Node, router: Router) -> Result<Option<RetryPolicy>, ParseError> {
    if node.is_null() {
        return Ok(None);
    }
    let mut policy = RetryPolicy::istio();
    if router == Router::Other {
        policy.retries = Sourced::guess(2, "the default number of retries depends on the implementation");
        policy.on = vec![Sourced::default_of(PRODUCT, RetryOn::NoResponse)];
        policy.has_jitter = false;
    }
    policy.retries = node.key("attempts").count_setting()?.unwrap_or(policy.retries);
    policy.backoff = positive_seconds(node.key("backoff"))?.unwrap_or(policy.backoff);
    policy.on.extend(statuses(node.key("codes"))?);
    Ok(Some(policy))
}

/// Reads a list of statuses that are retried.
pub(super) fn statuses(node: &Node) -> Result<Vec<Sourced<RetryOn>>, ParseError> {
    let status = |code: &Node| {
        let on = code.peek().and_then(RetryOn::status);
        if on.is_none() {
            code.omit("only 429 and 5xx statuses are simulated");
        }
        on.map(|on| code.sourced(on))
    };
    Ok(node.items()?.iter().filter_map(status).collect())
}
