//! Writes the `Retry` and `Timeout` that an application's own client applies to a call.

use super::span;
use crate::ron_output::{Entry, cite, element, field, fields, plain, text};
use crate::system::{ClientOption, ClientSetting, ClientTarget, Clients, Edge, Workload};

/// The most attempts that a `Retry` accepts.
const ATTEMPTS_MAX: f64 = 1_000.0;
/// The assumed first retry backoff. `BACKOFF_MAX_SECONDS` is the default maximum backoff of a `Retry`.
const BACKOFF_SECONDS: f64 = 0.1;
const BACKOFF_MAX_SECONDS: f64 = 10.0;

/// The caller's own policies for a call to a service, outermost first.
pub(super) fn service_policies(caller: &Workload, edge: &Edge) -> Vec<Entry> {
    let target = ClientTarget { variable: &edge.variable, names: &[&edge.host], is_store: false };
    let clients = &caller.application.clients;
    let deadline = super::concurrency_settings::deadline(caller);
    deadline.into_iter().chain(retry(clients, target)).chain(timeout(clients, target)).collect()
}

/// The client's timeout for a call to a service.
pub(super) fn timeout_seconds(caller: &Workload, edge: &Edge) -> Option<f64> {
    let target = ClientTarget { variable: &edge.variable, names: &[&edge.host], is_store: false };
    let timeout = caller.application.clients.find(&[ClientOption::Timeout], target)?;
    Some(timeout.value).filter(|seconds| *seconds > 0.0)
}

/// Builds the per-attempt `Timeout` policy. A timeout of 0 is disabled, so it is marked as handled and no policy is
/// written.
pub(super) fn timeout(clients: &Clients, target: ClientTarget<'_>) -> Option<Entry> {
    let timeout = clients.find(&[ClientOption::Timeout], target)?;
    Some(match timeout.value {
        0.0 => cite(&timeout.origins[0]),
        seconds => element(fields("Timeout", vec![element(span(seconds))])).origins(&timeout.origins),
    })
}

pub(super) fn retry(clients: &Clients, target: ClientTarget<'_>) -> Vec<Entry> {
    let Some(count) = clients.find(&[ClientOption::Retries, ClientOption::Attempts], target) else { return Vec::new() };
    let attempts = count.value + if count.option == ClientOption::Retries { 1.0 } else { 0.0 };
    let mut written = field("attempts", plain(attempts.min(ATTEMPTS_MAX))).origins(&count.origins);
    if target.is_store {
        written = written.guessed("the setting may count only the attempts to connect");
    }
    let first = clients.find(&[ClientOption::Backoff, ClientOption::RetryDelay], target);
    let longest = clients.find(&[ClientOption::BackoffMax], target);
    let settings = std::iter::once(written).chain(backoff(first, longest, attempts)).collect();
    let retry = element(fields("Retry", settings)).origin(&count.origins[0]);
    if attempts < 2.0 { super::routing::citations_only(vec![retry]) } else { vec![retry] }
}

fn backoff(first: Option<&ClientSetting>, longest: Option<&ClientSetting>, attempts: f64) -> Vec<Entry> {
    let typical = longest.map_or(BACKOFF_SECONDS, |longest| longest.value.min(BACKOFF_SECONDS));
    let seconds = first.map_or(typical, |first| first.value);
    let mut all = vec![match first {
        Some(first) if seconds == 0.0 => field("first", text("0s")).origins(&first.origins),
        Some(first) => field("first", span(seconds)).origins(&first.origins),
        None => field("first", span(seconds)).guessed("the files do not give the wait before a retry"),
    }];
    if let Some(first) = first.filter(|_| seconds > 0.0) {
        let factor = if first.option == ClientOption::RetryDelay && longest.is_none() { 1 } else { 2 };
        let factor = field("factor", plain(factor)).guessed("the files do not say how the wait grows");
        all.extend((attempts > 2.0).then_some(factor));
        all.push(field("jitter", plain("None")).guessed("the files do not say whether the wait has jitter"));
    }
    all.extend(match longest {
        Some(longest) => Some(field("max", span(longest.value.max(seconds))).origins(&longest.origins)),
        None => (seconds > BACKOFF_MAX_SECONDS).then(|| field("max", span(seconds))),
    });
    all
}
