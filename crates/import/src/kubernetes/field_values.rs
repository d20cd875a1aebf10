//! Reads field types that many Kubernetes objects share, and applies their defaults: counts, durations, and numbers or
//! percentages of pods.
//!
//! A value of the wrong type is an error. A value that the API server rejects as out of range is reported, and the
//! default applies.

use std::ops::RangeInclusive;

use crate::value_origin::Sourced;
use crate::yaml::{Node, ParseError};

pub(super) const KUBERNETES: &str = "Kubernetes";

/// The result of reading an optional setting; `Ok(None)` if the file omits it.
pub(super) type Given<T> = Result<Option<Sourced<T>>, ParseError>;

pub(super) trait OrDefault<T> {
    /// Returns the setting if it is present, and otherwise `value`, marked as the default of `product` (such as
    /// Kubernetes).
    fn or_default_of(self, product: &'static str, value: T) -> Sourced<T>;
}

impl<T> OrDefault<T> for Option<Sourced<T>> {
    fn or_default_of(self, product: &'static str, value: T) -> Sourced<T> {
        self.unwrap_or_else(|| Sourced::default_of(product, value))
    }
}

/// Returns `setting`, which was read from `node`, if it is in `range`. Otherwise, reports it and returns `None`.
pub(super) fn within<T>(node: &Node, setting: Option<Sourced<T>>, range: RangeInclusive<f64>) -> Option<Sourced<T>>
where
    T: Copy + Into<f64>,
{
    let setting = setting?;
    if range.contains(&setting.value.into()) {
        return Some(setting);
    }
    let (low, high) = range.into_inner();
    node.omit(match high.is_finite() {
        true => format!("it must be from {low} to {high}"),
        false => format!("it must be at least {low}"),
    });
    None
}

pub(super) fn count(node: &Node, range: RangeInclusive<f64>) -> Given<u32> {
    Ok(within(node, node.count_setting()?, range))
}

pub(super) fn seconds(node: &Node, range: RangeInclusive<f64>) -> Given<f64> {
    Ok(within(node, node.seconds_setting()?, range))
}

pub(super) fn number(node: &Node, range: RangeInclusive<f64>) -> Given<f64> {
    let parse = |text: &str| text.trim().parse::<f64>().ok().filter(|number| number.is_finite());
    Ok(within(node, node.setting("a number", parse)?, range))
}

/// Returns the range from `low` to infinity.
pub(super) fn from(low: f64) -> RangeInclusive<f64> {
    low..=f64::INFINITY
}

/// Reads a pod count or percentage, such as "2" or "25%". Reports and ignores a percentage above `percent_max`.
pub(super) fn amount(node: &Node, percent_max: u32) -> Given<String> {
    let parse = |text: &str| {
        let digits = text.trim().trim_end_matches('%');
        Some((digits.parse::<u32>().ok()?, text.contains('%')))
    };
    let Some(setting) = node.setting("a whole number or a percentage", parse)? else { return Ok(None) };
    Ok(match setting.value {
        (count, false) => Some(setting.with(count.to_string())),
        (percent, true) if percent <= percent_max => Some(setting.with(format!("{percent}%"))),
        _ => {
            node.omit(format!("it must be at most {percent_max}%"));
            None
        }
    })
}

/// Reads a field whose value must be one of `choices`. An empty string counts as missing, as in the API server.
pub(super) fn choice(node: &Node, choices: &[&'static str]) -> Given<&'static str> {
    if node.peek() == Some("") {
        node.accept();
        return Ok(None);
    }
    let expected = match choices {
        [others @ .., last] if !others.is_empty() => format!("{} or {last}", others.join(", ")),
        _ => choices.concat(),
    };
    node.setting(&expected, |text| choices.iter().copied().find(|choice| *choice == text))
}

/// Reports a field as not modelled, giving `reason`, unless it is empty or equals `default`.
pub(super) fn only(node: &Node, default: &str, reason: &str) {
    if node.peek().is_some_and(|text| text.is_empty() || text.eq_ignore_ascii_case(default)) {
        node.accept();
    } else if !node.entries().is_ok_and(<[_]>::is_empty) && !node.items().is_ok_and(<[_]>::is_empty) {
        node.omit(reason);
    }
}

/// Reports a field as not modelled, giving `reason`, unless it is missing or empty.
pub(super) fn unmodelled(node: &Node, reason: &str) {
    only(node, "", reason);
}
