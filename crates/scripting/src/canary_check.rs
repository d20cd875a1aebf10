//! A canary analysis check that runs a Rhai script to decide whether the new version is healthy.
//!
//! An analysis must be `Send`, which Rhai's values are not, so the state is kept as plain data between verdicts.

use std::any::Any;
use std::sync::Arc;

use models::rollout::Observed;
use models::script::{SavedState, State};
use rhai::{Array, Dynamic, Map};

use crate::running_script::{Instance, STATE};

pub(crate) const INPUTS: [&str; 2] = ["stable", "canary"];

pub(crate) fn judge(mut script: Instance, [stable, canary]: &[Observed; 2], state: &mut SavedState) -> Option<bool> {
    if script.uses("stable") && stable.requests == 0 {
        return None;
    }
    if let Some(saved) = state.0.as_deref().and_then(|saved| (saved as &dyn Any).downcast_ref::<Plain>()) {
        script.evaluations = 1;
        script.set(STATE, saved.to_dynamic());
    }
    script.set("stable", metrics(stable));
    script.set("canary", metrics(canary));
    let result = script.evaluate(None);
    let kept = script.variable(STATE).map(std::mem::take).unwrap_or_default();
    let plain = Plain::from_dynamic(&kept).unwrap_or_else(|| script.reject(&kept, "kept in a `state` of plain data"));
    state.0 = Some(Arc::new(plain));
    match result.as_bool() {
        Ok(is_healthy) => Some(is_healthy),
        Err(_) if result.is_unit() => None,
        Err(_) => script.reject(&result, "true, false, or () for no verdict"),
    }
}

/// Converts one version's observed metrics into a map for the script. If no request succeeded, latencies are infinite,
/// so that they fail any limit.
fn metrics(seen: &Observed) -> Map {
    let latency = |rank| if seen.latency.is_empty() { f64::INFINITY } else { seen.latency.quantile(rank) as f64 / 1e9 };
    let amounts = [
        // Pass the counts as floats, so that `errors / requests` in a script is not rounded down to 0.
        ("requests", seen.requests as f64),
        ("errors", seen.errors as f64),
        ("error_rate", seen.error_rate().unwrap_or(0.0)),
        ("accuracy", seen.accuracy().unwrap_or(0.0)),
        ("p50", latency(0.5)),
        ("p95", latency(0.95)),
        ("p99", latency(0.99)),
    ];
    amounts.into_iter().map(|(name, amount)| (name.into(), amount.into())).collect()
}

#[derive(Debug)]
enum Plain {
    Unit,
    Bool(bool),
    Integer(i64),
    Float(f64),
    Text(String),
    List(Vec<Plain>),
    Map(Vec<(String, Plain)>),
}

impl State for Plain {}

impl Plain {
    /// Converts a Rhai value to plain data. Returns `None` for a function or a range.
    fn from_dynamic(value: &Dynamic) -> Option<Plain> {
        if let Ok(items) = value.as_array_ref() {
            return items.iter().map(Plain::from_dynamic).collect::<Option<_>>().map(Plain::List);
        } else if let Ok(fields) = value.as_map_ref() {
            let field = |(name, value): (&str, &Dynamic)| Some((name.to_owned(), Plain::from_dynamic(value)?));
            return fields.iter().map(|(name, value)| field((name, value))).collect::<Option<_>>().map(Plain::Map);
        }
        let number = || value.as_int().map(Plain::Integer).or_else(|_| value.as_float().map(Plain::Float));
        let text = || value.is_string().then(|| Plain::Text(value.to_string()));
        value
            .as_bool()
            .map(Plain::Bool)
            .or_else(|_| number())
            .ok()
            .or_else(text)
            .or(value.is_unit().then_some(Plain::Unit))
    }

    fn to_dynamic(&self) -> Dynamic {
        match self {
            Plain::Unit => Dynamic::UNIT,
            Plain::Bool(value) => (*value).into(),
            Plain::Integer(value) => (*value).into(),
            Plain::Float(value) => (*value).into(),
            Plain::Text(value) => value.as_str().into(),
            Plain::List(items) => items.iter().map(Plain::to_dynamic).collect::<Array>().into(),
            Plain::Map(fields) => {
                fields.iter().map(|(name, value)| (name.into(), value.to_dynamic())).collect::<Map>().into()
            }
        }
    }
}
