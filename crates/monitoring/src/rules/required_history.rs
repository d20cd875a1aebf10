//! Computes how much past data each rule needs, including the needs of the recording rules that it reads.

use std::collections::BTreeMap;

use sim_core::{SimDuration, Time};

use super::evaluability::DEPTH_MAX;
use super::rule_index::Writers;
use super::{Group, Kind, Rule, Rules};
use crate::promql::time_dependence::Timing;
use crate::promql::{Query, Selector};
use crate::series::millis;

/// The longest duration that is reported, in milliseconds: 100 years. Sums of such durations do not overflow.
const MILLIS_MAX: i64 = 100 * 365 * 86_400_000;

/// How much past data a rule reads. This matters because a run has no samples from before its start.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// The longest time that the rule looks back, including ranges, offsets and the recording rules that it reads.
    pub lookback: SimDuration,
    /// The time of the rule's first evaluation that needs no data from before the start of the run.
    pub complete_from: Time,
    /// Whether the rule compares different time windows, for example by using `offset`. If an incident occurs before
    /// such a rule has enough history, later evaluations may not detect the incident either.
    pub compares_periods: bool,
}

impl History {
    pub(crate) fn from_timing(timing: Timing) -> History {
        let (shortest, longest) = timing.lookback.unwrap_or_default();
        let duration = |millis: i64| SimDuration::from_millis(millis.clamp(0, MILLIS_MAX).unsigned_abs());
        History {
            lookback: duration(longest),
            complete_from: Time::ZERO + duration(timing.complete_from),
            compares_periods: timing.has_offset || shortest < longest,
        }
    }
}

/// Computes how far back each selector reads, following it through the rules that write its series.
pub(crate) struct Timings<'a> {
    /// The rules that write each metric.
    writers: BTreeMap<&'a str, Writers<'a, &'a Group>>,
    first_scrape: i64,
    known: BTreeMap<String, Timing>,
    depth: usize,
}

impl<'a> Timings<'a> {
    pub(crate) fn new(files: &'a [Rules], first_scrape: Time) -> Timings<'a> {
        let mut writers = BTreeMap::<_, Writers<'_, _>>::new();
        for group in files.iter().flat_map(|file| &file.groups) {
            for rule in group.rules.iter().filter(|rule| rule.is_evaluated(true)) {
                let metrics = match rule.kind {
                    Kind::Recording => vec![&*rule.name],
                    Kind::Alerting(_) => vec!["ALERTS", "ALERTS_FOR_STATE"],
                };
                metrics.into_iter().for_each(|metric| writers.entry(metric).or_default().push(rule, group));
            }
        }
        Timings { writers, first_scrape: millis(first_scrape), known: BTreeMap::new(), depth: 0 }
    }

    /// Computes the history needed by a query that is evaluated every `interval`. Each evaluation reads the data as it
    /// was `query_offset` earlier.
    pub(crate) fn query(&mut self, query: &Query, interval: SimDuration, query_offset: SimDuration) -> Timing {
        let timing = query.timing(&mut |selector| self.selector(selector));
        if timing.lookback.is_none() {
            return timing;
        }
        let [interval, query_offset] = [interval, query_offset].map(|span| millis(Time::ZERO + span));
        let needed = timing.complete_from.min(MILLIS_MAX);
        let from = if timing.has_offset { needed + self.first_scrape } else { needed.max(self.first_scrape) };
        let interval = interval.max(1);
        Timing { complete_from: (from + query_offset + interval - 1) / interval * interval, ..timing }
    }

    fn selector(&mut self, selector: &Selector) -> Timing {
        let key = selector.to_string();
        if let Some(known) = self.known.get(&key) {
            return *known;
        }
        if self.depth >= DEPTH_MAX {
            return Timing::scraped();
        }
        // Insert a provisional entry, which stops the recursion if a rule reads its own series.
        self.known.insert(key.clone(), Timing::scraped());
        let writers = match selector.metric() {
            Some(metric) => {
                self.writers.get_mut(metric).map(|writers| writers.for_selector(selector)).unwrap_or_default()
            }
            None => {
                let accepted = self.writers.iter_mut().filter(|(metric, _)| selector.accepts_metric(metric));
                accepted.flat_map(|(_, writers)| writers.for_selector(selector)).collect()
            }
        };
        self.depth += 1;
        let timings = writers.into_iter().map(|(rule, group)| self.written(group, rule, selector));
        let timing = timings.reduce(Timing::with).unwrap_or_else(Timing::scraped);
        self.depth -= 1;
        self.known.insert(key, timing);
        timing
    }

    /// Computes the history needed by the series that `rule` writes and `selector` reads.
    fn written(&mut self, group: &Group, rule: &Rule, selector: &Selector) -> Timing {
        let timing = self.query(&rule.query, group.interval, group.query_offset);
        let Kind::Alerting(alerting) = &rule.kind else { return timing };
        Timing {
            complete_from: timing.complete_from + millis(Time::ZERO + alerting.hold),
            timestamps: i32::from(selector.metric() == Some("ALERTS_FOR_STATE")),
            ..timing
        }
    }
}
