//! Turns URLs and route patterns into templates, so that logs, traces and metrics name a route in the same way.

/// The path of a URL or route pattern, with `*` for each parameter or identifier: `/products/*` for `/products/17?a=b`,
/// `/products/<int:id>`, `/products/{id}` and `/products/:id`.
///
/// The result starts with a slash, and has no final or doubled slash. It is empty only if `address` is.
pub fn template(address: &str) -> String {
    let mut route = String::new();
    write_template(address, &mut route);
    route
}

/// The `route` of a pattern, with as many segments as the `path` of a request that matched it. A parameter can stand for
/// any number of segments, as in `/docs/<path:page>`, and a log knows only the paths.
pub(crate) fn as_deep_as(route: String, path: &str) -> String {
    let path = template(path);
    let [own, real] = [&route, &path].map(|text| Vec::from_iter(text.split('/').filter(|part| !part.is_empty())));
    let Some(at) = own.iter().rposition(|part| *part == "*") else { return route };
    let (before, after) = (&own[..at], &own[at + 1..]);
    let agrees = |(own, real): (&&str, &&str)| *own == "*" || own == real;
    let is_match = before.iter().zip(&real).all(agrees) && after.iter().rev().zip(real.iter().rev()).all(agrees);
    match real.len().checked_sub(own.len() - 1).filter(|_| is_match && !path.is_empty()) {
        Some(count) => format!("/{}", [before, &vec!["*"; count], after].concat().join("/")),
        None => route,
    }
}

/// Appends the [`template`] of `address` to `route`.
pub(crate) fn write_template(address: &str, route: &mut String) {
    let address = address.trim();
    let start = route.len();
    // Django's `re_path` reports a regular expression, in which `?` does not start a query.
    let is_regex = address.starts_with('^') || address.starts_with("/^");
    let mut rest = without_origin(address);
    while !rest.is_empty() {
        let (length, is_last) = segment_length(rest.as_bytes(), is_regex);
        let mut segment = &rest[..length];
        if is_regex {
            segment = segment.trim_start_matches(['^', '?']).trim_end_matches('$');
        }
        let segment = segment.trim_end_matches("(.:format)");
        // Cut the segment at `;`, because servlet containers append `;jsessionid=...`.
        let segment = segment.bytes().position(|byte| byte == b';').map_or(segment, |end| &segment[..end]);
        if !segment.is_empty() {
            route.push('/');
            route.push_str(if is_parameter(segment) || is_identifier(segment) { "*" } else { segment });
        }
        rest = if is_last { "" } else { &rest[length + 1..] };
    }
    if route.len() == start && !address.is_empty() {
        route.push('/');
    }
}

/// The part of a URL after its scheme and authority.
fn without_origin(address: &str) -> &str {
    if address.starts_with('/') {
        return address;
    }
    match address.split_once("://") {
        Some((scheme, rest)) if !scheme.contains(['/', '?']) => rest.find(['/', '?']).map_or("", |at| &rest[at..]),
        _ => address,
    }
}

/// The length of the first segment, and whether the path ends with it. A parameter's pattern can contain `/` and `?`.
fn segment_length(path: &[u8], is_regex: bool) -> (usize, bool) {
    let mut depth = 0_usize;
    for (at, byte) in path.iter().enumerate() {
        match byte {
            b'{' | b'(' | b'<' => depth += 1,
            b'}' | b')' | b'>' => depth = depth.saturating_sub(1),
            b'/' if depth == 0 => return (at, false),
            // This `?` does not start a query string: Express marks an optional parameter as `:id?`.
            b'?' if path[0] == b':' && path.get(at + 1) == Some(&b'/') => {}
            b'?' | b'#' if depth == 0 && !is_regex => return (at, true),
            _ => {}
        }
    }
    (path.len(), true)
}

/// Whether a segment is a parameter of a route pattern: `<id>`, `{id}`, `:id`, `*path`, `[id]` or `(?P<id>...)`.
fn is_parameter(segment: &str) -> bool {
    segment.starts_with([':', '[', '(', '$'])
        || segment.bytes().any(|byte| matches!(byte, b'{' | b'<' | b'*'))
        || segment.eq_ignore_ascii_case("#val")
}

/// Whether a segment is a number, date, UUID, hash, token or email address.
fn is_identifier(segment: &str) -> bool {
    let digits = segment.bytes().filter(u8::is_ascii_digit).count();
    if segment.bytes().skip(1).any(|byte| byte == b'@') && segment.contains('.') {
        return true;
    }
    if digits == 0 || is_version(segment) {
        return false;
    }
    let is_escaped = segment.contains('%');
    let stem = segment.split('.').next().unwrap_or(segment);
    let is_number = !stem.is_empty() && stem.bytes().all(|byte| byte.is_ascii_digit());
    // Require at least two digits, and at least as many digits as other characters, so that `s3`, `ec2`, `oauth2` and
    // `base64` are not taken for IDs.
    let is_mostly_digits = digits * 2 >= segment.len() && digits >= 2;
    is_escaped || is_number || is_mostly_digits || segment.split(['-', '_', '.']).any(is_random)
}

/// Whether a segment is an API version: `v1`, `v2.1` or `v1beta1`.
fn is_version(segment: &str) -> bool {
    segment.strip_prefix(['v', 'V']).is_some_and(|rest| {
        let digits = rest.bytes().take_while(u8::is_ascii_digit).count();
        let suffix = &rest[digits..];
        (1..=2).contains(&digits) && (suffix.is_empty() || [".", "alpha", "beta"].iter().any(|s| suffix.starts_with(s)))
    })
}

/// Whether a word is a long number, a hash or a random token.
fn is_random(word: &str) -> bool {
    let bytes = word.as_bytes();
    let digits = bytes.iter().filter(|byte| byte.is_ascii_digit()).count();
    let changes = bytes.windows(2).filter(|pair| pair[0].is_ascii_digit() != pair[1].is_ascii_digit()).count();
    let is_hash = digits > 0 && bytes.len() >= 7 && bytes.iter().all(u8::is_ascii_hexdigit);
    let is_code = digits > 0 && bytes.len() >= 10 && !bytes.iter().any(u8::is_ascii_lowercase);
    digits >= 4 || is_hash || is_code || (bytes.len() >= 8 && changes >= 4)
}

/// Prefixes of the user agents of probes and scrapers, in lower case.
const MONITORS: [&str; 22] = [
    "kube-probe/",
    "elb-healthchecker",
    "googlehc",
    "envoy/hc",
    "consul health check",
    "amazon-route53-health-check",
    "edge health probe",
    "load balancer agent",
    "healthcheck",
    "health-check",
    "grpc_health_probe",
    "grpc-health-probe",
    "prometheus/",
    "blackbox exporter",
    "blackbox-exporter",
    "vm_promscrape",
    "grafanaagent",
    "datadog agent",
    "googlestackdrivermonitoring",
    "pingdom",
    "uptime-kuma",
    "check_http",
];

/// Final path segments that identify a request as a health probe.
const PROBES: [&str; 14] = [
    "healthz",
    "readyz",
    "livez",
    "startupz",
    "healthcheck",
    "health-check",
    "health_check",
    "liveness",
    "readiness",
    "nginx_status",
    "stub_status",
    "server-status",
    "fpm-status",
    "fpm-ping",
];

/// Path segments that identify a health check or scrape only at the start of a path. Deeper in a path, as in
/// `/patients/*/health`, they belong to business routes.
const TOP_LEVEL: [&str; 10] =
    ["health", "healthy", "ready", "live", "alive", "ping", "metrics", "prometheus", "heartbeat", "lbheartbeat"];

/// Path segments that may precede a monitoring segment from [`TOP_LEVEL`], as in `/actuator/health`.
const PREFIXES: [&str; 10] = ["-", "", "api", "actuator", "q", "management", "manage", "internal", "admin", "stats"];

/// Path segments that may follow `health` in a health check's URL, as in `/health/ready`.
const CHECKS: [&str; 9] = ["live", "ready", "alive", "started", "startup", "check", "status", "ping", "db"];

/// Whether a request is a health check or a scrape, by its route template and its user agent, which may be empty.
pub fn is_monitoring(route: &str, user_agent: &str) -> bool {
    is_monitoring_agent(user_agent) || is_monitoring_route(route)
}

/// Whether a user agent is that of a probe or a scraper.
pub(crate) fn is_monitoring_agent(user_agent: &str) -> bool {
    let agent = user_agent.as_bytes();
    MONITORS.iter().any(|name| agent.get(..name.len()).is_some_and(|start| start.eq_ignore_ascii_case(name.as_bytes())))
}

fn is_monitoring_route(route: &str) -> bool {
    let is_in = |segment: &str, names: &[&str]| names.iter().any(|name| segment.eq_ignore_ascii_case(name));
    let route = route.trim_matches('/');
    if route.starts_with("grpc.health.v1.Health") || route.starts_with("app-health/") || route == "up" {
        return true;
    }
    let segments = || route.split('/').map(|segment| segment.trim_matches('_'));
    if segments().any(|segment| segment == "*") {
        return route.starts_with("actuator/health");
    }
    if segments().next_back().is_some_and(|last| is_in(last, &PROBES)) || route.contains("actuator/health") {
        return true;
    }
    let mut rest = segments().skip_while(|segment| is_in(segment, &PREFIXES) || is_version(segment));
    match (rest.next(), rest.next(), rest.next()) {
        // Under `/api`, treat fewer names as health checks: `live` or `metrics` there is usually a product feature.
        (Some(name), None, _) if route.starts_with("api/") => is_in(name, &["health", "ready", "ping"]),
        (Some(name), None, _) => is_in(name, &TOP_LEVEL),
        (Some(name), Some(check), None) => is_in(name, &["health", "healthz"]) && is_in(check, &CHECKS),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_parameter_takes_as_many_segments_as_the_request_gave_it() {
        for (pattern, path, expected) in [
            (r"^((?:[\w\-]+/)*)$", "/news/candle-garden/", "/*/*"),
            (r"^((?:[\w\-]+/)*)$", "/", "/"),
            ("/docs/<path:page>/edit", "/docs/a/b/c/edit?x=1", "/docs/*/*/*/edit"),
            ("/users/:id?", "/users", "/users"),
            ("/users/{id}", "/users/7", "/users/*"),
            ("/users/{id}", "/context/users/7", "/users/*"),
            ("/users/{id}", "", "/users/*"),
        ] {
            assert_eq!(as_deep_as(template(pattern), path), expected);
        }
    }

    #[test]
    fn ids_and_parameters_in_paths_are_replaced_by_wildcards() {
        for address in [
            "/products/17?a=b/c",
            "https://shop.example.com:443/products/17#top",
            "/products/7/",
            "//products/17.json",
            "/products/123e4567-e89b-12d3-a456-426614174000",
            "/products/deadbe3f",
            "/products/2024-02-29",
            "/products/OLJCESPC7Z",
            "/products/cus_9s6XKzkNRiz8i3",
            "/products/ann@example.com",
            "/products/<int:id>",
            "/products/{id}",
            "/products/{id:[^/]+}",
            "products/{id:int?}",
            "/products/:id",
            "/products/:id?",
            "/products/:id(.:format)",
            "/products/*path",
            "/products/**",
            "/products/[id]",
            "products/<slug:name>/",
            "^products/(?P<pk>[^/.]+)/?$",
        ] {
            assert_eq!(template(address), "/products/*", "{address}");
        }
    }

    #[test]
    fn literal_path_segments_are_kept() {
        for route in ["", "/", "/api/v1/s3", "/v1beta1/oauth2/base64", "/shop.v1.CartService/GetCart", "/é/2fa"] {
            assert_eq!(template(route), route);
        }
        assert_eq!(template("http://shop?next=/a"), "/");
        assert_eq!(template("/cart;jsessionid=12AB"), "/cart");
        assert_eq!(template("/orders(.:format)"), "/orders");
        assert_eq!(template("/a/:b?/c"), "/a/*/c");
    }

    #[test]
    fn monitoring_routes_are_distinguished_from_business_routes() {
        let probes = "/health /healthz /-/ready /metrics /actuator/health/liveness /actuator/prometheus /api/v1/health \
            /q/health/live /_health /__heartbeat__ /grpc.health.v1.Health/Check /shop/readyz /stats/prometheus";
        for route in probes.split_whitespace() {
            assert!(is_monitoring(route, ""), "{route}");
        }
        let business = "/ /health-records /orders/*/status /patients/*/health /health/articles /reports/metrics \
            /api/live /status /delivery/ready /teams/*/readiness /api";
        for route in business.split_whitespace() {
            assert!(!is_monitoring(route, "Mozilla/5.0"), "{route}");
        }
        for agent in ["kube-probe/1.30", "ELB-HealthChecker/2.0", "Prometheus/2.53.0"] {
            assert!(is_monitoring("/", agent), "{agent}");
        }
    }
}
