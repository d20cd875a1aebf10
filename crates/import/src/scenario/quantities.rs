//! Formats the quantities of pods and autoscalers.

use sim_core::{Bytes, Cores};

use crate::ron_output::{Entry, Ron, plain, setting, text};
use crate::value_origin::Sourced;

/// The comment written above a `Retry` imported from nginx when `non_idempotent` is not set. Calibration searches the
/// scenario for this exact text.
pub(super) const IDEMPOTENT_ONLY: &str = "Not for POST, LOCK or PATCH once the request is sent.";

/// Builds the field for an optional setting, if it is set. The field is not written if it equals the scenario
/// language's `default`.
pub(super) fn given<T: Copy + PartialEq>(
    name: &str,
    value: &Option<Sourced<T>>,
    default: T,
    write: fn(T) -> Ron,
) -> Option<Entry> {
    value.as_ref().map(|value| setting(name, value, write).implied(value.value == default))
}

/// A number of pods: 2, or "25%".
pub(super) fn amount(amount: &str) -> Ron {
    if amount.ends_with('%') { text(amount) } else { plain(amount) }
}

/// A fraction as a percentage, without the rounding errors of binary numbers.
pub(super) fn percent(fraction: f64) -> Ron {
    text(format!("{}%", (fraction * 1e8).round() / 1e6))
}

/// Formats a CPU amount. Fractions of a millicore are rounded up, as in Kubernetes.
pub(super) fn cores(millis: f64) -> Ron {
    text(Cores::milli(millis.ceil() as u64).to_string())
}

pub(super) fn bytes(size: f64) -> Ron {
    text(Bytes::new(size.ceil() as u64).to_string())
}
