//! Reads the replies of Prometheus' HTTP API to `query` and `query_range`.

use std::collections::BTreeSet;

use serde_json::Value;

use super::Metrics;
use super::classify::{self, Part, Unused};
use super::interval_amounts::Series;
use super::known_families::Role;
use super::labels::Labels;
use super::store::Name;
use crate::error::ReplyError;

impl Metrics {
    /// Reads one element of `data.result`, and returns whether it is a series.
    pub(crate) fn series(&mut self, element: &Value) -> bool {
        let Some(metric) = element["metric"].as_object() else { return false };
        let floats = pairs(element, "values", "value");
        let histograms = pairs(element, "histograms", "histogram");
        let points: Vec<_> = floats.iter().filter_map(|pair| Some((number(&pair[0])?, number(&pair[1])?))).collect();
        if points.is_empty() && histograms.is_empty() && element["values"].as_array().is_none_or(|all| !all.is_empty())
        {
            return false;
        }
        let mut labels = Labels::default();
        metric.iter().for_each(|(name, value)| labels.set(name, value.as_str().unwrap_or_default()));
        let name = labels.take("__name__").map(|name| name.replace('.', "_"));
        let file = &mut self.file;
        (file.is_reply, file.has_series) = (true, true);
        let name = name.as_deref().map_or(Name::Title { title: &file.stem, shown: &file.name }, Name::Metric);
        let Some(mut class) = file.store.classify(name, &mut labels, !histograms.is_empty()) else { return true };
        let is_instant = element.get("value").or(element.get("histogram")).is_some();
        let parts = if histograms.is_empty() { vec![(class.part, points)] } else { native_parts(histograms) };
        for (part, points) in parts {
            class.part = part;
            file.store.add(&class, labels.clone(), Series { points, is_instant, ..Series::default() }, &file.name);
        }
        true
    }

    /// Reads the fields of a Prometheus reply other than its series, such as `status`. Call this after reading the
    /// series. An empty result is valid.
    ///
    /// # Errors
    ///
    /// If the query failed, or its result is not a set of series.
    pub(crate) fn reply(&mut self, envelope: &Value) -> Result<(), ReplyError> {
        self.file.is_reply = true;
        if envelope["status"] == "error" {
            let kind = envelope["errorType"].as_str().map(str::to_owned);
            let reason = envelope["error"].as_str().unwrap_or("no reason given").to_owned();
            return Err(ReplyError::Failed { kind, reason });
        }
        if let Some(kind @ ("scalar" | "string" | "streams")) = envelope["data"]["resultType"].as_str() {
            return Err(ReplyError::WrongType { kind: kind.to_owned() });
        }
        for warning in envelope["warnings"].as_array().into_iter().flatten().filter_map(Value::as_str) {
            let warning = warning.trim_end_matches('.');
            self.warnings.insert(format!("Prometheus returned {} with a warning: {warning}", self.file.name));
        }
        if !std::mem::take(&mut self.file.has_series) {
            match classify::nameless(&self.file.stem, &mut Labels::default(), false) {
                Ok(class) if class.kind.role == Role::Errors => {
                    self.without_errors.insert(self.file.name.clone(), classify::subject(&self.file.stem));
                }
                _ => self.file.store.reject(&self.file.name, Unused::NoData),
            }
        }
        Ok(())
    }
}

/// The `[time, value]` pairs of a range query or an instant query.
fn pairs<'a>(element: &'a Value, range: &str, instant: &str) -> &'a [Value] {
    element[range].as_array().map(Vec::as_slice).or(element.get(instant).map(std::slice::from_ref)).unwrap_or_default()
}

fn number(value: &Value) -> Option<f64> {
    value.as_f64().or_else(|| value.as_str()?.parse().ok())
}

/// Returns the lower bound, upper bound and count of each bucket of a native histogram, with the bounds encoded by
/// `f64::to_bits`. Empty buckets are omitted.
fn buckets(pair: &Value) -> impl Iterator<Item = (u64, u64, f64)> {
    let bound = |value: &Value| Some(number(value)?.max(0.0).abs().to_bits());
    let all = pair[1]["buckets"].as_array().into_iter().flatten();
    all.filter_map(move |bucket| Some((bound(&bucket[1])?, bound(&bucket[2])?, number(&bucket[3])?)))
}

/// Splits native histograms into series. If the resolution changes, the coarsest is used throughout.
fn native_parts(histograms: &[Value]) -> Vec<(Part, Vec<(f64, f64)>)> {
    let all = histograms.iter().flat_map(buckets).filter(|(lower, upper, _)| lower <= upper);
    let widest_first: BTreeSet<(u64, u64)> = all.map(|(lower, upper, _)| (lower, !upper)).collect();
    let mut bounds: Vec<(u64, u64)> = Vec::new();
    for (lower, upper) in widest_first {
        if bounds.last().is_none_or(|last| !upper > last.1) {
            bounds.push((lower, !upper));
        }
    }
    let ranges = bounds.iter().map(|&(lower, upper)| Part::Native(lower, upper));
    let mut parts: Vec<_> = [Part::Count, Part::Sum].into_iter().chain(ranges).map(|part| (part, Vec::new())).collect();
    for pair in histograms {
        let Some(time) = number(&pair[0]) else { continue };
        let mut values = vec![0.0; parts.len()];
        values[0] = number(&pair[1]["count"]).unwrap_or(f64::NAN);
        values[1] = number(&pair[1]["sum"]).unwrap_or(f64::NAN);
        for (_, upper, count) in buckets(pair) {
            if let Some(value) = values.get_mut(2 + bounds.partition_point(|bound| bound.1 < upper)) {
                *value += count;
            }
        }
        parts.iter_mut().zip(values).for_each(|((_, points), value)| points.push((time, value)));
    }
    parts
}
