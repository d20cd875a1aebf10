//! An index of when each alert fired in one run. It is used to check quickly whether an alert from another run has a
//! counterpart at about the same time.

use std::collections::BTreeMap;

use sim_core::Time;
use sim_core::order::Order;

use super::{Alert, COINCIDENCE};

/// When the alerts of a run fired.
#[derive(Clone, Debug, Default)]
pub struct Firings {
    /// For each [`key`], the firings in order of start time, as (start, latest end of this or any earlier firing).
    periods: BTreeMap<Vec<u8>, Vec<(Time, Time)>>,
}

impl Firings {
    /// Indexes the periods in which `alerts` fired. Alerts that only became pending are skipped.
    pub fn of(alerts: &[Alert]) -> Firings {
        let mut periods: BTreeMap<Vec<u8>, Vec<(Time, Time)>> = BTreeMap::new();
        for (alert, start) in alerts.iter().filter_map(|alert| Some((alert, alert.firing_since?))) {
            periods.entry(key(alert)).or_default().push((start, alert.ended.unwrap_or(Time::MAX)));
        }
        for own in periods.values_mut() {
            own.order_by(Ord::cmp);
            (1..own.len()).for_each(|at| own[at].1 = own[at].1.max(own[at - 1].1));
        }
        Firings { periods }
    }

    /// Whether `alert` [coincides](Alert::coincides_with) with any of these firings.
    pub fn has(&self, alert: &Alert) -> bool {
        let Some(fired) = alert.firing_since.filter(|_| !self.periods.is_empty()) else { return false };
        let Some(own) = self.periods.get(&key(alert)) else { return false };
        let begun = &own[..own.partition_point(|(start, _)| *start <= fired + COINCIDENCE)];
        begun.last().is_some_and(|(_, end)| fired <= *end + COINCIDENCE)
    }
}

/// Builds an index key from the alert's labels, excluding pod and node names. The separator 0xff never occurs in UTF-8.
fn key(alert: &Alert) -> Vec<u8> {
    let mut key = Vec::new();
    for word in alert.stable_labels().flat_map(|(label, value)| [label, value]) {
        key.extend_from_slice(word.as_bytes());
        key.push(0xff);
    }
    key
}

#[cfg(test)]
mod tests {
    use sim_core::{Draw, RequestRng, SimDuration};

    use super::*;

    #[test]
    fn indexed_lookup_agrees_with_pairwise_comparison() {
        let mut rng = RequestRng::new(1);
        let mut alert = |_| {
            let mut below = |limit: u64| rng.next_u64() % limit;
            let start = Time::ZERO + SimDuration::from_secs(30 * below(100));
            let labels = [("job", below(4)), ("pod", below(9))];
            Alert {
                labels: labels.map(|(label, value)| (label.to_owned(), value.to_string())).into(),
                annotations: BTreeMap::new(),
                value: 0.0,
                pending_since: start,
                firing_since: (below(5) > 0).then_some(start),
                ended: (below(10) > 0).then(|| start + SimDuration::from_secs(30 * below(20))),
                interval: SimDuration::from_secs(30),
            }
        };
        let all: Vec<Alert> = (0..500).map(&mut alert).collect();
        let (others, own) = all.split_at(20);
        let firings = Firings::of(others);
        let expected: Vec<bool> =
            own.iter().map(|candidate| others.iter().any(|other| candidate.coincides_with(other))).collect();
        assert_eq!(own.iter().map(|candidate| firings.has(candidate)).collect::<Vec<_>>(), expected);
        assert!(expected.contains(&true) && expected.contains(&false));
    }
}
