//! Writes the limits of a proxy as call policies.
//!
//! A call policy applies to a single call. A limit that several calls share is therefore divided among them in
//! proportion to their guessed traffic, which is exact only if that guess is right.

use std::collections::BTreeMap;

use crate::ron_output::{Entry, element, field, fields, left_out, plain, text};
use crate::system::{Allowance, Proxy, ProxyLimit, RequestRate};
use crate::value_origin::{Location, Origin};

/// A call that gets more than this fraction of a shared limit is treated as having the whole limit.
const WHOLE_SHARE: f64 = 0.999;

type Zone<'a> = (Option<&'a Location>, Option<&'a Location>);

/// The number of proxy endpoints that share each limit zone, such as a `limit_req_zone`.
pub(super) struct Zones<'a>(BTreeMap<Zone<'a>, u32>);

fn zone(limit: &ProxyLimit) -> Zone<'_> {
    (limit.zone.0.location(), limit.zone.1.as_ref())
}

impl<'a> Zones<'a> {
    pub(super) fn new(proxy: &'a Proxy) -> Zones<'a> {
        let mut counts = BTreeMap::new();
        for limit in proxy.endpoints.iter().flat_map(|endpoint| &endpoint.limits) {
            *counts.entry(zone(limit)).or_default() += 1;
        }
        Zones(counts)
    }

    /// The number of endpoints among which a limit is divided.
    pub(super) fn endpoints(&self, limit: &ProxyLimit) -> f64 {
        self.0.get(&zone(limit)).map_or(1.0, |count| f64::from(*count))
    }

    /// Converts `limit` to a policy for one call, scaled by `share`, the fraction of the endpoint's requests that the
    /// call gets.
    pub(super) fn policy(&self, limit: &ProxyLimit, share: f64) -> Vec<Entry> {
        let share = share / self.endpoints(limit);
        let part = |count: u32| (f64::from(count) * share).ceil() as u32;
        let per_key = field("per_key", plain(limit.per_key));
        let policy = match &limit.allowance {
            Allowance::Rate { rate, burst, delay, no_delay } => {
                let mut bucket = vec![
                    field("rate", text(divided(rate.value, share))).origin(&rate.origin),
                    field("burst", plain(part(burst.value))).origin(&burst.origin),
                    field("at_once", plain(no_delay.is_some())).origins(no_delay),
                ];
                bucket.extend(delay.as_ref().map(|delay| {
                    let has_effect = no_delay.is_none() && burst.value > 0 && delay.value > 0;
                    field("delay", plain(part(delay.value.min(burst.value)))).origin(&delay.origin).implied(!has_effect)
                }));
                fields("RateLimit", vec![field("by", fields("LeakyBucket", bucket)), per_key])
            }
            Allowance::Backlog(count) => {
                fields("Bulkhead", vec![field("at_once", plain(part(*count))), field("queue", plain(part(*count)))])
            }
            Allowance::Concurrency(count) => {
                fields("Bulkhead", vec![field("at_once", plain(part(*count))), per_key.implied(!limit.per_key)])
            }
        };
        let policy = element(policy).origins([&limit.origin, &limit.zone.0]).origins(&limit.key_origins);
        if share > WHOLE_SHARE {
            return vec![policy];
        }
        let reason = "several calls share this limit, so it is divided among them by their guessed traffic";
        vec![policy.origin(&Origin::guess(reason)), left_out(&limit.origin, reason)]
    }
}

/// Formats `rate` multiplied by `share`, rounded to three decimal places.
fn divided(rate: RequestRate, share: f64) -> String {
    let count = ((f64::from(rate.count) * share * 1e3).round() / 1e3).max(0.001);
    format!("{count}/{}", if rate.is_per_minute { "min" } else { "s" })
}
