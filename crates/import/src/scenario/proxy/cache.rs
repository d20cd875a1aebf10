//! Writes the caches of proxies. Each endpoint has its own, because the keys of different endpoints are different URIs.

use super::calls::TIMEOUT_SECONDS_MIN;
use crate::ron_output::{Entry, element, entry, field, fields, list, plain, setting, text};
use crate::scenario::span;
use crate::system::{ProxyCache, ProxyEndpoint, System};
use crate::value_origin::Sourced;

fn name(proxy: &str, endpoint: &ProxyEndpoint) -> String {
    // Replace `/` with `+`, and `.` with `:`. The cache names stay unique, because endpoint names contain neither `+`
    // nor `:`.
    format!("{proxy}-{}-cache", endpoint.name.replace('/', "+").replace('.', ":"))
}

/// Builds a cache lookup step that runs `steps` on a miss.
pub(super) fn usage(proxy: &str, endpoint: &ProxyEndpoint, steps: Vec<Entry>) -> Entry {
    let of = field("of", text(name(proxy, endpoint)));
    let of = of.guessed("every response is assumed to be cacheable; the hit ratio follows from the workload's `keys`");
    element(fields("Use", vec![of, field("steps", list(steps))]))
}

fn component(cache: &ProxyCache) -> Vec<Entry> {
    let time = |name, seconds: &Sourced<f64>| setting(name, seconds, |seconds| span(seconds.max(TIMEOUT_SECONDS_MIN)));
    let mut settings = vec![setting("entries", &cache.entries, plain), time("ttl", &cache.ttl_seconds)];
    settings.extend(cache.error_seconds.as_ref().map(|seconds| time("negative_ttl", seconds)));
    settings.extend(
        cache.stale_on_error.iter().map(|origin| time("stale_if_error", &cache.inactive_seconds).origin(origin)),
    );
    if let Some(in_background) = &cache.stale_on_update {
        settings.push(time("stale_while_revalidate", &cache.inactive_seconds));
        settings.push(setting("background_update", in_background, plain));
    }
    settings.extend(
        cache.lock_seconds.iter().map(|seconds| field("coalesce", fields("Lock", vec![time("timeout", seconds)]))),
    );
    if cache.inactive_seconds.value < cache.ttl_seconds.value {
        settings
            .push(crate::ron_output::left_out(&cache.inactive_seconds.origin, "unused entries stay until they expire"));
    }
    settings.push(crate::ron_output::cite(&cache.inactive_seconds.origin));
    settings
}

impl System {
    /// The entries of `components` for the caches of all proxies.
    pub(in crate::scenario) fn proxy_components(&self) -> Vec<Entry> {
        let endpoints =
            self.proxies.iter().flat_map(|(name, proxy)| proxy.endpoints.iter().map(move |endpoint| (name, endpoint)));
        let cached = endpoints.filter(|(_, endpoint)| endpoint.failure.is_none());
        let component = |(proxy, endpoint): (&str, &ProxyEndpoint)| {
            let cache = endpoint.cache.as_ref()?;
            Some(entry(&name(proxy, endpoint), fields("Cache", component(cache))).origins(&cache.origins))
        };
        cached.filter_map(component).collect()
    }
}
