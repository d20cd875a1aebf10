//! Reads `proxy_cache` and its equivalents in other modules, such as `fastcgi_cache`.
//!
//! Source: nginx 1.31, `ngx_http_file_cache.c`. Its documentation gives about 8,000 keys per megabyte of `keys_zone`.
//!
//! Not modelled: the headers of responses, which can shorten or forbid caching, and the size of the cache on disk.

use super::inheritance::{Scope, TIME, default};
use super::proxy_pass::Context;
use crate::proxy::directive::{Directive, Format, Usage};
use crate::system::ProxyCache;
use crate::value_origin::Sourced;

/// The bytes that one cache key takes in nginx's shared memory zone (`keys_zone`).
const KEY_BYTES: u64 = 128;
/// The maximum number of cache entries. No imported workload has this many keys.
const ENTRIES_MAX: u64 = 1_000_000;
/// The conditions of `proxy_cache_use_stale` that together cover every simulated failure.
const FAILURES: [&str; 6] = ["error", "timeout", "http_500", "http_502", "http_503", "http_504"];

const ZONE_ENTRIES: Format<u64> = Format(entries, "expected a name and a size, such as keys_zone=pages:10m");

fn entries(zone: &str) -> Option<u64> {
    let size = zone.split_once(':')?.1.to_ascii_lowercase();
    let shift = [("k", 10), ("m", 20), ("g", 30)].into_iter().find(|(unit, _)| size.ends_with(unit));
    let (unit, shift) = shift.unwrap_or(("", 0));
    let bytes = size.strip_suffix(unit)?.parse::<u64>().ok()?.saturating_mul(1 << shift);
    Some((bytes / KEY_BYTES).clamp(1, ENTRIES_MAX))
}

/// The name of the zone that a directive such as `proxy_cache_path` declares.
pub(super) fn zone_name(path: &Directive) -> Option<&str> {
    path.peek("keys_zone")?.1.split(':').next()
}

impl<'a> Context<'a, '_> {
    /// Reads a location's cache settings. `recovers` means that the location has an `error_page` fallback, in which
    /// case the cache is not modelled.
    pub(super) fn cache(&self, scope: &Scope<'a>, family: &str, recovers: bool) -> Option<ProxyCache> {
        let name = |setting: &str| format!("{family}_cache{setting}");
        let cache = scope.find(&name("")).filter(|cache| cache.first() != "off")?;
        let path = self.block.all(&name("_path")).find(|path| zone_name(path) == Some(cache.first()));
        let times = scope.list(&name("_valid"));
        let is_for_success = |directive: &&&Directive| {
            directive.arguments.len() == 1 || directive.words().any(|word| matches!(word, "200" | "any"))
        };
        let (Some(path), Some(valid), false) = (path, times.iter().find(is_for_success), recovers) else {
            cache.omit(match path {
                None => "its zone is not defined in the files",
                Some(_) if recovers => "a cache together with an error page is not imported",
                Some(_) => "the headers of responses decide what is cached; add a `Cache` to `components`",
            });
            return None;
        };
        let ttl_seconds = valid.head.parse(valid.last(), &TIME)?;
        let is_for_errors = |directive: &&&Directive| {
            directive
                .words()
                .any(|word| word == "any" || (word.len() == 3 && word.parse::<u16>().is_ok_and(|status| status >= 500)))
        };
        let error_seconds =
            times.iter().find(is_for_errors).and_then(|directive| directive.head.parse(directive.last(), &TIME));
        let stale = scope.find(&name("_use_stale"));
        let allows = |condition: &str| stale.filter(|stale| stale.words().any(|word| word == condition));
        let on_error = FAILURES.into_iter().find_map(allows);
        if let Some(stale) = on_error.filter(|_| FAILURES.iter().any(|failure| allows(failure).is_none())) {
            stale.omit("a stale response replaces every error, not only those that it lists");
        }
        let lock =
            scope.is_on(&name("_lock")).then(|| scope.value(&name("_lock_timeout"), &TIME).unwrap_or(default(5.0)));
        path.peek("max_size").inspect(|(word, _)| word.mark(Usage::Omitted("responses have no size")));
        Some(ProxyCache {
            entries: path.parameter("keys_zone", &ZONE_ENTRIES)?,
            ttl_seconds,
            error_seconds,
            inactive_seconds: path.parameter("inactive", &TIME).unwrap_or(default(600.0)),
            stale_on_error: on_error.map(Directive::setting),
            stale_on_update: allows("updating")
                .map(|directive| Sourced::new(scope.is_on(&name("_background_update")), directive.setting())),
            lock_seconds: lock,
            origins: vec![cache.setting(), path.setting()],
        })
    }
}
