//! The statistics from one kind of telemetry, keyed by the scenario's endpoints.

use std::collections::BTreeMap;

use scenarios::schema::{Scenario, split_reference};

use sim_core::order::Order;

use crate::places;
use crate::rehearse::Table;
use crate::seen::{Operation, Seen};

/// Names that are told one by one.
const NAMED_MAX: usize = 5;

/// The first few of many names.
pub(crate) fn listed(names: impl ExactSizeIterator<Item = String>) -> String {
    let more = names.len().saturating_sub(NAMED_MAX);
    let named = names.take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    if more > 0 { format!("{named} and {more} more") } else { named }
}

/// What one kind of recording has seen, by the scenario's names.
#[derive(Default)]
pub(crate) struct Sight {
    pub(crate) table: Table,
    /// How long a request waits for calls of what the scenario has not, in seconds.
    pub(crate) outside: BTreeMap<String, f64>,
    /// Which files say so.
    pub(crate) files: String,
    /// What they have: "spans".
    pub(crate) what: &'static str,
}

impl Sight {
    pub(crate) fn new(
        scenario: &Scenario,
        seen: &BTreeMap<Operation, Seen<Operation>>,
        (files, what): (String, &'static str),
        notes: &mut Vec<String>,
    ) -> Sight {
        let places = places::find(scenario, seen.keys());
        let mut sight = Sight { files, what, ..Sight::default() };
        let mut strange: Vec<(f64, String)> = Vec::new();
        for (operation, one) in seen {
            let Some(place) = places.get(operation) else {
                let Operation { service, name } = operation;
                strange.push((one.ended, format!("{service} {name}").trim().to_owned()));
                continue;
            };
            sight.table.entry(place.clone()).or_default().add(one, |callee| places.get(callee).cloned());
            let outside = one.calls.iter().filter(|(callee, _)| !places.contains_key(callee));
            let waited = outside.map(|(callee, count)| count * seen.get(callee).and_then(Seen::mean).unwrap_or(0.0));
            *sight.outside.entry(place.clone()).or_default() += waited.sum::<f64>();
        }
        for (place, waited) in &mut sight.outside {
            *waited /= sight.table[place].ended.max(1.0);
        }
        strange.order_by(|a, b| b.0.total_cmp(&a.0));
        if !strange.is_empty() {
            let named = listed(strange.iter().map(|(count, name)| format!("{name} ({count:.0})")));
            notes
                .push(format!("ignored operations in {} that match no endpoint of the scenario: {named}", sight.files));
        }
        sight
    }

    /// The comment of figures that rest on so many.
    pub(crate) fn how(&self, count: f64) -> String {
        format!("{count:.0} {}, {}", self.what, self.files)
    }

    /// What it has seen of a service.
    pub(crate) fn of_service<'a>(&'a self, name: &'a str) -> impl Iterator<Item = (&'a String, &'a Seen<String>)> {
        self.table.iter().filter(move |(place, _)| split_reference(place).0 == name)
    }

    /// The first and the last second in which anything came.
    pub(crate) fn window(&self) -> Option<(i64, i64)> {
        let all = || self.table.values().filter(|seen| !seen.arrivals.is_empty());
        let begin = all().filter_map(|seen| seen.arrivals.first_key_value()).map(|(second, _)| *second).min()?;
        let last = |seen: &Seen<String>| Some(seen.arrivals.last_key_value()?.0 + seen.stretch as i64);
        Some((begin, all().filter_map(last).max()?.max(begin + 1)))
    }
}
