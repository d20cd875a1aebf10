//! Checks that the request counters of a proxy's backends account for the requests that the proxy received.

use telemetry::RequestStats;

use crate::formatting::count;
use crate::inferred_model::Model;

/// The fraction of a proxy's requests that its backends must account for. The proxy serves some requests itself.
const EXPLAINED_MIN: f64 = 0.8;

/// Checks whether the backends' counters add up to far fewer requests than the proxy received. If so, records a warning
/// that prevents validation, and returns `true`.
pub(super) fn report(all: &[RequestStats], model: &mut Model) -> bool {
    let total = |is_frontend: bool| {
        all.iter().filter(|stats| stats.is_frontend == is_frontend).map(|stats| stats.total).reduce(|a, b| a + b)
    };
    let totals = total(true).zip(total(false));
    let Some((received, behind)) = totals.filter(|(received, behind)| *behind < EXPLAINED_MIN * received) else {
        return false;
    };
    let received = count(received);
    let behind = count(behind);
    let limit = format!("a proxy received {received} requests, but the other metrics count only {behind}");
    model.add_doubt("traffic", limit, "add the metrics of all its backends, or its access log");
    true
}
