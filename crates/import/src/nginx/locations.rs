//! Reads `server` blocks. Each location that clients can reach and that passes requests on becomes an endpoint.
//!
//! Source: nginx 1.31, `ngx_http_core_find_location`, `ngx_http_try_files_module.c` and `ngx_http_rewrite_module.c`.
//!
//! Not modelled: files that nginx serves itself, and `if` and `rewrite`, because requests have no URI or headers.

use regex_lite::Regex;

use super::directive_usage::is_pass;
use super::inheritance::Scope;
use super::proxy_pass::{Context, pass};
use crate::proxy::directive::{Directive, Usage};
use crate::system::ProxyEndpoint;
use crate::value_origin::{Origin, Sourced};

/// nginx's limit on the internal redirects of one request.
const REDIRECTS_MAX: usize = 10;

/// A `server` block with all its locations, nested ones included.
pub(super) struct Site<'a> {
    pub(super) server: Scope<'a>,
    pub(super) locations: Vec<Scope<'a>>,
}

/// The modifier of a location, such as `=` or `~*`, and its path.
pub(super) fn pattern(location: &Directive) -> (&str, &str) {
    if location.arguments.len() > 1 {
        return (location.first(), location.last());
    }
    let text = location.first();
    let modifier = ["=", "^~", "~*", "~"].into_iter().find(|modifier| text.starts_with(modifier));
    text.split_at(modifier.map_or(0, str::len))
}

/// Finds a block's `return` directive and its HTTP status. A `return` ends the request before any limits or
/// `proxy_pass` apply.
pub(super) fn returned(block: &Directive) -> Option<(&Directive, u16)> {
    let directive = block.all("return").next()?;
    Some((directive, directive.first().parse().unwrap_or(302)))
}

fn is_failure(status: u16) -> bool {
    matches!(status, 429 | 500..=599)
}

/// The port of a `server` block.
pub(super) fn port(server: &Directive) -> Option<u32> {
    server.all("listen").find_map(|listen| listen.first().rsplit(':').next()?.parse().ok())
}

impl<'a> Site<'a> {
    pub(super) fn new(server: Scope<'a>) -> Site<'a> {
        fn collect<'a>(scope: &Scope<'a>, all: &mut Vec<Scope<'a>>) {
            for location in scope.block().all("location").map(|location| scope.enter(location)) {
                all.push(location.clone());
                collect(&location, all);
            }
        }
        let mut locations = Vec::new();
        collect(&server, &mut locations);
        Site { server, locations }
    }

    /// The location that handles an internal redirect to `uri`, which can be a name such as `@app`.
    pub(super) fn find(&self, uri: &str) -> Option<&Scope<'a>> {
        let uri = uri.split('?').next().unwrap_or_default().replace("$is_args", "").replace("$args", "");
        let uri = uri.replace("$request_uri", "/").replace("$uri", "/").replace("$query_string", "");
        let all = || self.locations.iter().map(|scope| (scope, pattern(scope.block())));
        let exact = all().find(|(_, (modifier, path))| *path == uri && (*modifier == "=" || uri.starts_with('@')));
        if exact.is_some() || uri.starts_with('@') {
            return exact.map(|(scope, _)| scope);
        }
        let prefixes = all().filter(|(_, (modifier, path))| matches!(*modifier, "" | "^~") && uri.starts_with(path));
        let longest = prefixes.max_by_key(|(_, (_, path))| path.len());
        let is_match = |modifier: &str, path: &str| {
            let flags = if modifier == "~*" { "(?i)" } else { "" };
            modifier.starts_with('~') && Regex::new(&format!("{flags}{path}")).is_ok_and(|regex| regex.is_match(&uri))
        };
        let regex = || all().find(|(_, (modifier, path))| is_match(modifier, path));
        longest.filter(|(_, (modifier, _))| *modifier == "^~").or_else(regex).or(longest).map(|(scope, _)| scope)
    }

    /// Follows `try_files` and `rewrite` from `start` to a location that proxies the request, and returns the locations
    /// visited.
    fn chain<'s>(&'s self, start: &'s Scope<'a>) -> Option<Vec<&'s Scope<'a>>> {
        let mut chain = vec![start];
        for _ in 0..REDIRECTS_MAX {
            let block = chain[chain.len() - 1].block();
            if returned(block).is_some() {
                return None;
            }
            if pass(block).is_some() {
                return Some(chain);
            }
            chain.push(self.find(redirect(block)?.1)?);
        }
        None
    }

    /// Finds the location that finally proxies a request that arrives at `start`.
    pub(super) fn forwarding<'s>(&'s self, start: &'s Scope<'a>) -> Option<&'s Scope<'a>> {
        self.chain(start)?.pop()
    }
}

/// Finds the directive that redirects a location's requests internally, such as `try_files`. Returns it with the new
/// URI.
fn redirect(block: &Directive) -> Option<(&Directive, &str)> {
    let is_internal = |directive: &&Directive| directive.arguments.len() == 2 || directive.last() == "last";
    let rewrite =
        block.all("rewrite").find(is_internal).and_then(|directive| Some((directive, directive.words().nth(1)?)));
    let found = rewrite.or_else(|| block.find("try_files").map(|directive| (directive, directive.last())));
    found.filter(|(_, uri)| uri.starts_with(['/', '@']))
}

impl<'a> Context<'a, '_> {
    /// The endpoints of a `server` block. Their names are not unique yet.
    pub(super) fn endpoints(&mut self, site: &Site<'a>) -> Vec<ProxyEndpoint> {
        let server = site.server.block();
        mark_conditions(server);
        for listen in server.all("listen") {
            listen.accept();
        }
        if self.is_stream() {
            let name = port(server).map_or_else(|| "request".to_owned(), |port| format!("port-{port}"));
            let forwards = self.forwards(&site.server);
            let limits = self.limits(&site.server);
            let endpoint = ProxyEndpoint { name, forwards, limits, ..ProxyEndpoint::default() };
            return Vec::from_iter((!endpoint.forwards.is_empty()).then_some(endpoint));
        }
        site.locations.iter().filter_map(|location| self.endpoint(site, location)).collect()
    }

    fn endpoint(&mut self, site: &Site<'a>, location: &Scope<'a>) -> Option<ProxyEndpoint> {
        let block = location.block();
        mark_conditions(block);
        let path = pattern(block).1;
        let own_pass = pass(block).map(|(pass, _)| pass);
        if path.starts_with('@') || location.find("internal").is_some() {
            own_pass.inspect(|pass| pass.head.mark(Usage::Unreached("no imported location leads to it")));
            return None;
        }
        let mut endpoint = ProxyEndpoint { name: endpoint_name(path), ..ProxyEndpoint::default() };
        if let Some((directive, status)) = returned(site.server.block()).or_else(|| returned(block)) {
            own_pass.inspect(|pass| pass.accept());
            if is_failure(status) {
                directive.head.mark(Usage::Unreached("the location gets no traffic in the scenario"));
            }
            endpoint.failure =
                Some(Sourced::new(status, own_pass.filter(|_| is_failure(status)).map(|_| directive.setting())?));
            return Some(endpoint);
        }
        let Some(chain) = site.chain(location) else {
            for limit in ["limit_req", "limit_conn"].into_iter().flat_map(|name| location.list(name)) {
                limit.head.mark(Usage::Unreached("it applies only to files that nginx serves, which get no traffic"));
            }
            return None;
        };
        let (last, passed) = chain.split_last()?;
        endpoint.forwards = self.forwards(last);
        let family = pass(last.block()).filter(|_| !endpoint.forwards.is_empty())?.1;
        for (directive, _) in passed.iter().filter_map(|scope| redirect(scope.block())) {
            endpoint.origins.push(directive.setting());
            if directive.name() == "try_files" {
                endpoint.origins.push(Origin::guess("no request is assumed to find a file in `try_files`"));
            }
        }
        // nginx checks limits once per request, after rewrites and before `try_files`. So use the first location in the
        // chain that has limits, skipping those that rewrite the request.
        let checked = chain
            .iter()
            .filter(|scope| redirect(scope.block()).is_none_or(|(directive, _)| directive.name() != "rewrite"));
        let checked = checked.chain([last]);
        endpoint.limits = checked.map(|scope| self.limits(scope)).find(|all| !all.is_empty()).unwrap_or_default();
        self.authorise(site, last, &mut endpoint);
        endpoint.recovery = self.recovery(site, last, family);
        endpoint.cache = self.cache(last, family, endpoint.recovery.is_some());
        Some(endpoint)
    }

    /// Adds the subrequest of `auth_request`, which precedes the call.
    fn authorise(&mut self, site: &Site<'a>, location: &Scope<'a>, endpoint: &mut ProxyEndpoint) {
        let Some(directive) = location.find("auth_request").filter(|directive| directive.first() != "off") else {
            return;
        };
        let target = site.find(directive.first()).and_then(|target| site.forwarding(target));
        endpoint.subrequests = target.map_or_else(Vec::new, |target| self.forwards(target));
        if endpoint.subrequests.is_empty() {
            directive.omit("its location has no known address");
        }
        endpoint.origins.push(directive.setting());
    }
}

/// Reports the `if` and `limit_except` blocks that proxy or fail a request. Other such blocks only redirect or set
/// headers, so they are ignored.
fn mark_conditions(block: &Directive) {
    for condition in block.inner().iter().filter(|directive| matches!(directive.name(), "if" | "limit_except")) {
        let fails = returned(condition).is_some_and(|(_, status)| is_failure(status));
        if fails || condition.inner().iter().any(|directive| is_pass(directive.name())) {
            condition.omit("requests have no properties, so the condition is taken to be false");
        } else {
            condition.accept();
        }
    }
    // Do not report `rewrite ... break`, which changes only the URI that the upstream server receives.
    block.all("rewrite").filter(|rewrite| rewrite.last() == "break").for_each(Directive::accept);
    block
        .all("return")
        .filter(|directive| !directive.first().parse().is_ok_and(is_failure))
        .for_each(Directive::accept);
}

fn endpoint_name(path: &str) -> String {
    let kept: String =
        path.chars().filter(|c| c.is_ascii_alphanumeric() || matches!(c, '-' | '_' | '/' | '.')).collect();
    match kept.trim_matches(['/', '.']) {
        "" => "request".to_owned(),
        name => name.to_owned(),
    }
}
