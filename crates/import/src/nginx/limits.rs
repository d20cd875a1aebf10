//! Reads `limit_req` and `limit_conn`, with the keys of their zones.
//!
//! Sources: nginx 1.31, `ngx_http_limit_req_module.c` and `ngx_http_limit_conn_module.c`.

use super::inheritance::{Scope, default};
use super::proxy_pass::Context;
use super::variables::variable_at;
use crate::proxy::directive::{COUNT, Directive, Format, Usage};
use crate::system::{Allowance, ProxyLimit, RequestRate};
use crate::value_origin::{Origin, Sourced};

/// The nginx variables that have the same value for all requests. Those in `PER_SERVER` have the same value within one
/// `server` block.
const GLOBAL: [&str; 3] = ["hostname", "nginx_version", "server_addr"];
const PER_SERVER: [&str; 6] = ["host", "http_host", "server_name", "server_port", "scheme", "proxy_host"];
const PER_CLIENT: [&str; 3] = ["binary_remote_addr", "remote_addr", "realip_remote_addr"];

const RATE: Format<RequestRate> = Format(rate, "expected a rate, such as rate=10r/s");

fn rate(text: &str) -> Option<RequestRate> {
    let (count, is_per_minute) = match text.strip_suffix("r/m") {
        Some(count) => (count, true),
        None => (text.strip_suffix("r/s").unwrap_or(text), false),
    };
    count
        .parse()
        .ok()
        .filter(|count| (1..=100_000_000).contains(count))
        .map(|count| RequestRate { count, is_per_minute })
}

impl<'a> Context<'a, '_> {
    /// The limits that apply in a block, in the order in which nginx checks them.
    pub(super) fn limits(&self, scope: &Scope<'a>) -> Vec<ProxyLimit> {
        let mut limits = Vec::new();
        for module in ["limit_req", "limit_conn"] {
            let directives = scope.list(module);
            if directives.is_empty() || scope.is_on(&format!("{module}_dry_run")) {
                continue;
            }
            if let Some(status) = scope.find(&format!("{module}_status")).filter(|status| status.first() != "503") {
                status.omit("a rejected request fails with status 503");
            }
            limits.extend(directives.into_iter().filter_map(|directive| self.limit(directive, scope)));
        }
        limits
    }

    fn limit(&self, directive: &Directive, scope: &Scope<'a>) -> Option<ProxyLimit> {
        let is_rate = directive.name() == "limit_req";
        let parameter = directive.peek("zone").inspect(|(word, _)| word.mark(Usage::Accepted));
        let name = if is_rate { parameter.map_or("", |(_, name)| name) } else { directive.first() };
        let has_name = |zone: &&Directive| zone.peek("zone").and_then(|(_, zone)| zone.split(':').next()) == Some(name);
        let Some(zone) = self.block.all(&format!("{}_zone", directive.name())).find(has_name) else {
            directive.omit("its zone is not defined in the files");
            return None;
        };
        zone.peek("zone").inspect(|(word, _)| word.mark(Usage::Accepted));
        let key = self.key(zone.first(), scope)?;
        let allowance = if is_rate {
            Allowance::Rate {
                rate: zone.parameter("rate", &RATE).or_else(|| zone.peek("rate").is_none().then(one_per_second))?,
                burst: directive.parameter("burst", &COUNT).unwrap_or(default(0)),
                delay: directive.parameter("delay", &COUNT),
                no_delay: directive.flag("nodelay"),
            }
        } else {
            Allowance::Concurrency(directive.head.parse(directive.last(), &COUNT)?.value.max(1))
        };
        let server = key.is_per_server.then(|| scope.server().head.location.clone());
        Some(ProxyLimit {
            zone: (zone.setting(), server),
            per_key: key.is_per_client,
            allowance,
            origin: directive.setting(),
            key_origins: key.origins,
        })
    }

    /// The key of a limit zone. `None` if the key is always empty, because nginx then applies no limit.
    fn key(&self, text: &str, scope: &Scope<'a>) -> Option<Key> {
        let values = self.variables.expand(text, scope, |_| true);
        let variables = |text: &'_ str| -> Vec<String> {
            text.match_indices('$').map(|(at, _)| variable_at(text, at).0.to_ascii_lowercase()).collect()
        };
        let names: Vec<String> = values.iter().flat_map(|value| variables(&value.text)).collect();
        let is_shared = |name: &&String| GLOBAL.contains(&name.as_str()) || PER_SERVER.contains(&name.as_str());
        let own: Vec<&String> = names.iter().filter(|name| !is_shared(name)).collect();
        let mut origins: Vec<Origin> =
            values.iter().flat_map(|value| &value.origins).filter(|origin| !origin.is_guess()).cloned().collect();
        if values.len() > 1 {
            origins.push(Origin::guess("the key of the zone comes from a map; no request is assumed to be exempt"));
        } else if own.iter().any(|name| !PER_CLIENT.contains(&name.as_str())) {
            origins.push(Origin::guess("the key of the zone is a property of the request; its `keys` stand for that"));
        }
        let is_per_client = !own.is_empty();
        let is_per_server = names.iter().any(|name| PER_SERVER.contains(&name.as_str()));
        values.iter().any(|value| !value.text.is_empty()).then_some(Key { is_per_client, is_per_server, origins })
    }
}

struct Key {
    is_per_client: bool,
    is_per_server: bool,
    origins: Vec<Origin>,
}

fn one_per_second() -> Sourced<RequestRate> {
    default(RequestRate { count: 1, is_per_minute: false })
}
