//! Generates burn-rate alerting rules for service level objectives (SLOs).
//!
//! At a burn rate of 1, the error budget lasts exactly one SLO period. An alert fires when both a long and a short
//! window exceed the same burn rate: the long one shows that the incident is significant, and the short one that it is
//! ongoing. The output is a standard Prometheus rule file.
//!
//! Sources: the chapter "Alerting on SLOs" of Google's SRE Workbook; Sloth, which scales its factors to other periods;
//! Pyrra, which adds a `for` delay.

use std::collections::BTreeSet;
use std::fmt::Write;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Ratio, SimDuration};

/// An SLO and the counters that measure it.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Objective {
    /// The value of the `slo` label on the generated series and alerts.
    pub name: String,
    /// The SLO target: the minimum percentage of good requests, such as "99.9%".
    pub ratio: Ratio,
    /// The SLO window over which the error budget is calculated. Default: 30d.
    #[serde(default = "thirty_days")]
    pub period: SimDuration,
    /// The service level indicator (SLI): a selector for either bad or good requests.
    pub indicator: Indicator,
    /// The selector of the counters for all requests.
    pub total: String,
}

/// A service level indicator (SLI): the counters of either bad or good requests.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
pub enum Indicator {
    /// A selector for bad requests, such as `http_requests_total{code=~"5.."}`.
    Bad(String),
    /// A selector for good requests, such as `http_request_duration_seconds_bucket{le="0.25"}` for a latency SLO.
    Good(String),
}

fn thirty_days() -> SimDuration {
    SimDuration::from_secs(30 * 86_400)
}

/// A burn rate threshold and the windows over which it is measured.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Burn {
    /// The short window, which resolves the alert soon after the incident ends.
    pub short: Option<SimDuration>,
    /// The long window, which shows that a significant part of the budget has been spent.
    pub long: SimDuration,
    /// The burn rate threshold. At a burn rate of 1, the budget lasts exactly one SLO period.
    pub factor: f64,
}

/// An alert that fires when any of several burn rate thresholds is exceeded for the duration `hold`.
#[derive(Clone, Debug, PartialEq)]
pub struct BurnAlert {
    /// The value of the alert's `severity` label.
    pub severity: String,
    /// The burn rate thresholds.
    pub any_of: Vec<Burn>,
    /// How long a threshold must be exceeded before the alert fires: the rule's `for`.
    pub hold: SimDuration,
}

impl Burn {
    /// Returns the burn rate threshold at which the fraction `share` of the error budget is spent within the `long`
    /// window.
    pub fn of_budget(share: Ratio, period: SimDuration, short: SimDuration, long: SimDuration) -> Burn {
        let hours = |span: SimDuration| span.as_secs_f64() / 3_600.0;
        Burn { short: Some(short), long, factor: share.fraction() * hours(period) / hours(long) }
    }
}

const MINUTE: SimDuration = SimDuration::from_secs(60);

/// Returns the SRE Workbook's two alerts, with the burn rates that Sloth uses. One pages if the error budget would run
/// out within days. The other opens a ticket if the budget would run out before the period ends.
pub fn workbook(period: SimDuration) -> [BurnAlert; 2] {
    let is_week = period < MINUTE * (28 * 24 * 60);
    let shares = if is_week { [0.08, 0.125, 0.2, 0.42] } else { [0.02, 0.05, 0.1, 0.1] };
    let windows = [(5, 60), (30, 6 * 60), (2 * 60, 24 * 60), (6 * 60, 3 * 24 * 60)];
    let burn = |number: usize| {
        let (short, long) = windows[number];
        Burn::of_budget(Ratio::new(shares[number]), period, MINUTE * short, MINUTE * long)
    };
    [("page", [0, 1]), ("ticket", [2, 3])].map(|(severity, burns)| BurnAlert {
        severity: severity.to_owned(),
        any_of: burns.map(burn).to_vec(),
        hold: SimDuration::ZERO,
    })
}

/// Pyrra's alerts, whose windows grow with the period. No window is shorter than a minute.
pub fn pyrra(period: SimDuration) -> [BurnAlert; 4] {
    // Each alert is (severity, `for`, short window, long window, burn rate). Times are in minutes, for an SLO period of
    // four weeks.
    let alerts = [
        ("critical", 2, 5, 60, 14.0),
        ("critical", 15, 30, 6 * 60, 7.0),
        ("warning", 60, 2 * 60, 24 * 60, 2.0),
        ("warning", 3 * 60, 6 * 60, 4 * 24 * 60, 1.0),
    ];
    let scaled = |minutes: u64| {
        let exact = period.as_nanos() / (28 * 24 * 60) * minutes;
        MINUTE * (exact.saturating_add(MINUTE.as_nanos() / 2) / MINUTE.as_nanos())
    };
    // Use at least one minute. For an SLO period under three days, the shortest window would round to zero, which
    // PromQL rejects.
    let window = |minutes: u64| scaled(minutes).max(MINUTE);
    alerts.map(|(severity, hold, short, long, factor)| BurnAlert {
        severity: severity.to_owned(),
        any_of: vec![Burn { short: Some(window(short)), long: window(long), factor }],
        hold: scaled(hold),
    })
}

impl Objective {
    /// The fraction of the error budget that an outage with this error rate and duration consumes. It can exceed 1.
    pub fn spent(&self, failing: Ratio, lasting: SimDuration) -> f64 {
        let budget = (1.0 - self.ratio.fraction()) * self.period.as_secs_f64();
        failing.fraction() * lasting.as_secs_f64() / budget
    }

    /// Generates a rule file that records the error ratio of each window and the remaining budget, and defines the
    /// alerts.
    pub fn rules(&self, alerts: &[BurnAlert]) -> String {
        let Objective { name, indicator, total, .. } = self;
        // Write the error budget as `1 - target` for PromQL to compute, as hand-written rules do. A precomputed value
        // could round differently, so that an error ratio exactly at the threshold would exceed it.
        let budget = format!("(1 - {})", self.ratio.fraction());
        let burns = alerts.iter().flat_map(|alert| &alert.any_of);
        let windows: BTreeSet<SimDuration> = burns.flat_map(|burn| burn.short.into_iter().chain([burn.long])).collect();
        let ratio = |window: SimDuration| {
            let window = format_duration(window);
            let share = |part| format!("sum(rate({part}[{window}])) / sum(rate({total}[{window}]))");
            match indicator {
                Indicator::Bad(part) => share(part),
                Indicator::Good(part) => format!("1 - {}", share(part)),
            }
        };
        let mut file = format!("groups:\n- name: {}\n  rules:\n", quoted(&format!("slo-{name}")));
        let mut add = |kind: &str, name: &str, expression: &str, labels: &[(&str, &str)], more: &str| {
            let labels: String = labels.iter().map(|(label, value)| format!(", {label}: {}", quoted(value))).collect();
            let slo = quoted(&self.name);
            write!(
                file,
                "  - {kind}: {name}\n    expr: {}\n    labels: {{ slo: {slo}{labels} }}\n{more}",
                quoted(expression)
            )
            .expect("writing to a String cannot fail");
        };
        for window in windows {
            add("record", &recorded(window), &ratio(window), &[], "");
        }
        let left = format!("1 - ({}) / {budget}", ratio(self.period));
        add("record", "slo:error_budget:remaining", &left, &[], "");
        for BurnAlert { severity, any_of, hold } in alerts {
            let is_above = |window, factor| format!("{}{{slo={name:?}}} > {factor} * {budget}", recorded(window));
            let burns = any_of.iter().map(|Burn { short, long, factor }| {
                let windows = short.iter().chain([long]).map(|window| is_above(*window, *factor));
                format!("({})", windows.collect::<Vec<_>>().join(" and "))
            });
            let expression = burns.collect::<Vec<_>>().join(" or ");
            let window = any_of.first().map_or(String::new(), |burn| format_duration(burn.long));
            let hold = format!("    for: {}\n", format_duration(*hold));
            add("alert", "ErrorBudgetBurn", &expression, &[("severity", severity), ("window", &window)], &hold);
        }
        file
    }
}

/// The name of the recorded metric for the error ratio over `window`.
fn recorded(window: SimDuration) -> String {
    format!("slo:errors:ratio_rate{}", format_duration(window))
}

/// Formats a duration in Prometheus syntax, with the largest unit that gives a whole number.
fn format_duration(span: SimDuration) -> String {
    let millis = span.as_nanos() / 1_000_000;
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000), ("s", 1_000), ("ms", 1)];
    let fits = units.iter().find(|(_, scale)| millis > 0 && millis.is_multiple_of(*scale));
    fits.map_or("0s".to_owned(), |(unit, scale)| format!("{}{unit}", millis / scale))
}

/// Quotes a string for YAML.
fn quoted(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::promql::Settings;
    use crate::rules::Rules;

    fn objective() -> Objective {
        Objective {
            name: "shop".to_owned(),
            ratio: Ratio::new(0.999),
            period: thirty_days(),
            indicator: Indicator::Bad("requests_total{code=~\"5..\"}".to_owned()),
            total: "requests_total".to_owned(),
        }
    }

    #[test]
    fn generated_rules_parse() {
        let file = objective().rules(&workbook(thirty_days()));
        let page = "(slo:errors:ratio_rate5m{slo=\"shop\"} > 14.4 * (1 - 0.999) and ";
        assert!(file.contains(page), "{file}");
        Rules::parse(&file, Settings::default()).unwrap();
        Rules::parse(&objective().rules(&pyrra(thirty_days())), Settings::default()).unwrap();
    }

    #[test]
    fn slow_responses_burn_the_error_budget() {
        let good = Indicator::Good("answers_bucket{le=\"0.25\"}".to_owned());
        let late = Objective { indicator: good, total: "answers_count".to_owned(), ..objective() };
        let mut rules = Rules::parse(&late.rules(&workbook(thirty_days())), Settings::default()).unwrap();
        let mut store = crate::series::Store::default();
        let counts = ["answers_bucket", "answers_count"].map(|name| store.series(name, &[("le", "0.25")]));
        let mut fired = Vec::new();
        for minute in 0..60_u64 {
            let now = sim_core::Time::ZERO + MINUTE * minute;
            // From minute 30, half of the responses are slow.
            let late = 30 * minute.saturating_sub(30);
            counts.iter().zip([60 * minute - late, 60 * minute]).for_each(|(id, n)| store.append(*id, now, n as f64));
            let begun = rules.tick(now, &mut store).into_iter().filter(|alert| alert.ended.is_none());
            fired.extend(begun.map(|alert| (minute, alert.labels["severity"].clone())));
        }
        // With a budget of 0.1%, the burn rate reaches 14.4 once 1.44% of all responses so far were slow.
        assert_eq!(fired.first(), Some(&(31, "page".to_owned())), "{fired:?}");
    }

    #[test]
    fn pyrra_windows_match_upstream_for_a_four_week_period() {
        let windows = pyrra(MINUTE * (28 * 24 * 60))
            .map(|alert| (format_duration(alert.hold), format_duration(alert.any_of[0].long)));
        let expected = [("2m", "1h"), ("15m", "6h"), ("1h", "1d"), ("3h", "4d")];
        assert_eq!(windows, expected.map(|(hold, long)| (hold.to_owned(), long.to_owned())));
    }
}
