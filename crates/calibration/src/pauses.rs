//! Leaves the pauses in a recording's traffic out of its metrics, as they are left out of its logs and traces.

use std::ops::Range;

use sim_core::order::Order;
use telemetry::metrics::{CpuUsage, Metrics};
use telemetry::{Interval, Resolver};

use crate::load_profile::gaps;

/// Arrivals that are counted over at most this many seconds show when requests came.
pub(crate) const EXACT_S: f64 = 2.0;

/// Finds the [`gaps`] of `arrivals` that may be counted over long intervals, as metrics are. Where they are silent, the
/// `exact` arrivals of a log or of traces show when the pause began and ended.
pub(crate) fn pauses(arrivals: &[Interval], exact: &[Interval], period: &Range<f64>) -> Vec<Range<f64>> {
    let is_silent = |gap: &Range<f64>| {
        let is_inside = |own: &&Interval| gap.start <= own.start && own.start + own.length <= gap.end;
        let mut inside = arrivals.iter().filter(is_inside).peekable();
        inside.peek().is_some() && inside.all(|own| own.count == 0.0)
    };
    let (mut found, mut own) = (gaps(exact, period), gaps(arrivals, period));
    found.retain(is_silent);
    own.retain(|own| found.iter().all(|gap| own.end <= gap.start || gap.end <= own.start));
    found.extend(own);
    found.order_by(|a, b| a.start.total_cmp(&b.start));
    found
}

/// The CPU usage of each service in `window`, without the `gaps`, which the request rate leaves out too.
pub(crate) fn cpu_outside_gaps(
    metrics: &Metrics,
    (window, gaps): (Option<&Range<f64>>, &[Range<f64>]),
    resolve: Resolver<'_>,
) -> Vec<CpuUsage> {
    let mut all = metrics.cpu(window, resolve);
    let Some(window) = window.filter(|_| !gaps.is_empty()) else { return all };
    let starts = std::iter::once(window.start).chain(gaps.iter().map(|gap| gap.end));
    let parts = starts.zip(gaps.iter().map(|gap| gap.start).chain([window.end])).filter(|(start, end)| start < end);
    let parts = Vec::from_iter(parts.map(|(start, end)| (end - start, metrics.cpu(Some(&(start..end)), resolve))));
    // A scrape interval that reaches into a gap spreads its CPU time evenly, although the requests used it.
    let shortest = 2.0 * metrics.cpu_interval(resolve);
    let middle = |gap: &Range<f64>| gap.start.midpoint(gap.end)..gap.start.midpoint(gap.end) + 1e-3;
    let inside = |gap: &Range<f64>| [gap, &middle(gap)].map(|own| metrics.cpu(Some(own), resolve));
    let inside = Vec::from_iter(gaps.iter().map(|gap| (gap.end - gap.start, inside(gap))));
    for usage in &mut all {
        let cores = |part: &[CpuUsage]| part.iter().find(|own| own.service == usage.service).map(|own| own.cores);
        let spilled = inside.iter().filter_map(|(length, [whole, middle])| {
            // A shorter gap need not contain a whole interval, so it does not show the usage without requests.
            let idle = cores(middle).map(|idle| if *length < shortest { 0.0 } else { idle })?;
            Some(length * (cores(whole)? - idle).max(0.0))
        });
        let own = parts.iter().filter_map(|(length, part)| Some((*length, length * cores(part)?)));
        if let Some((length, seconds)) = own.reduce(|a, b| (a.0 + b.0, a.1 + b.1)) {
            usage.cores = (seconds + spilled.sum::<f64>()) / length;
        }
    }
    all
}
