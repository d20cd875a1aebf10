//! PromQL aggregation operators, which reduce each group of series to one value or a few elements.

use std::cmp::Ordering;

use sim_core::order::Order;

use super::query_cache::Groups;
use super::{Item, functions};

/// A PromQL aggregation operator, such as `sum` or `topk`.
pub(super) struct Aggregation {
    pub(super) name: &'static str,
    /// Whether the operator takes a scalar parameter first, as in `topk(3, metric)`.
    pub(super) takes_number: bool,
    reduction: Reduction,
}

// Print only the name: stored runs are identified by a hash of the `Debug` output, which must not contain function
// addresses.
impl std::fmt::Debug for Aggregation {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(self.name)
    }
}

enum Reduction {
    /// Reduces the group to one value, given the scalar parameter.
    Value(fn(&[Item], f64) -> f64),
    /// Sorts the group by value with this ordering, and keeps as many elements as the scalar parameter specifies.
    First(fn(&f64, &f64) -> Option<Ordering>),
}

const fn value(name: &'static str, reduction: fn(&[Item], f64) -> f64) -> Aggregation {
    Aggregation { name, takes_number: false, reduction: Reduction::Value(reduction) }
}

fn values(group: &[Item]) -> impl Iterator<Item = f64> + Clone {
    group.iter().map(|item| item.value)
}

static AGGREGATIONS: [Aggregation; 11] = [
    value("sum", |group, _| functions::sum(values(group))),
    value("avg", |group, _| functions::mean(values(group))),
    value("count", |group, _| group.len() as f64),
    value("group", |_, _| 1.0),
    value("min", |group, _| values(group).fold(f64::NAN, f64::min)),
    value("max", |group, _| values(group).fold(f64::NAN, f64::max)),
    value("stdvar", |group, _| functions::variance(values(group))),
    value("stddev", |group, _| functions::variance(values(group)).sqrt()),
    Aggregation { takes_number: true, ..value("quantile", |group, q| functions::quantile(q, values(group).collect())) },
    Aggregation { name: "topk", takes_number: true, reduction: Reduction::First(|a, b| b.partial_cmp(a)) },
    Aggregation { name: "bottomk", takes_number: true, reduction: Reduction::First(f64::partial_cmp) },
];

/// Looks up an aggregation operator by name.
pub(super) fn find(name: &str) -> Option<&'static Aggregation> {
    AGGREGATIONS.iter().find(|aggregation| aggregation.name == name)
}

impl Aggregation {
    /// Whether this aggregation selects series with all their labels, as `topk` does, instead of combining them.
    pub(super) fn keeps_labels(&self) -> bool {
        matches!(self.reduction, Reduction::First(_))
    }

    /// Aggregates and empties each group, in order of first appearance. `vector` is cleared and reused as the buffer
    /// for the results.
    pub(super) fn apply(&self, number: f64, groups: &mut Groups<Item>, mut vector: Vec<Item>) -> Vec<Item> {
        vector.clear();
        groups.drain(|identity, group| match self.reduction {
            Reduction::Value(of) => vector.push(Item { identity, value: of(group, number) }),
            Reduction::First(order) => {
                // NaN sorts last.
                let by_nan = |a: &Item, b: &Item| a.value.is_nan().cmp(&b.value.is_nan());
                group.order_by(|a, b| order(&a.value, &b.value).unwrap_or_else(|| by_nan(a, b)));
                vector.extend(group.iter().take(number as usize));
            }
        });
        vector
    }
}
