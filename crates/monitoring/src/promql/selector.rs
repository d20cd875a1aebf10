//! Series selectors, and the reasons why one can never match.

use std::fmt;

use crate::matcher::{Comparison, Matcher};

/// The label that holds the name of a metric.
pub(crate) const NAME: &str = "__name__";

/// A series selector, such as `http_requests_total{code=~"5.."}`.
#[derive(Clone, Debug)]
pub struct Selector {
    pub(super) matchers: Vec<Matcher>,
    /// The `offset` modifier, in milliseconds.
    pub(super) offset: i64,
    /// Whether `@ start()` or `@ end()` pins this selector to the rule's evaluation time.
    pub(super) is_pinned: bool,
    /// The matchers as text. It is the key under which the store caches the matching series.
    pub(super) key: String,
}

impl Selector {
    /// A selector of the series that satisfy all `matchers`. The name of the metric is the label `__name__`.
    pub fn new(matchers: Vec<Matcher>) -> Selector {
        let key = matchers.iter().map(|matcher| format!("{matcher},")).collect();
        Selector { matchers, offset: 0, is_pinned: false, key }
    }

    /// All matchers of this selector, including any on `__name__`.
    pub fn matchers(&self) -> &[Matcher] {
        &self.matchers
    }

    /// Returns a copy of this selector with the matchers in `more` added.
    pub(super) fn narrowed(&self, more: &[Matcher]) -> Selector {
        let new = more.iter().filter(|matcher| !self.key.contains(&format!(",{matcher},")));
        Selector::new(self.matchers.iter().chain(new).cloned().collect())
    }

    /// The name of the metric, unless the selector has none or matches it with a regular expression.
    pub fn metric(&self) -> Option<&str> {
        self.matchers.iter().find(|matcher| is_name(matcher)).map(|matcher| &*matcher.value)
    }

    /// Whether the selector accepts series of `metric`, whatever their labels.
    pub fn accepts_metric(&self, metric: &str) -> bool {
        self.matchers.iter().filter(|matcher| matcher.label == NAME).all(|matcher| matcher.matches(metric))
    }

    /// The matchers of all labels but `__name__`.
    pub fn labels(&self) -> impl Iterator<Item = &Matcher> {
        self.matchers.iter().filter(|matcher| matcher.label != NAME)
    }
}

impl fmt::Display for Selector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let others: Vec<String> =
            self.matchers.iter().filter(|matcher| !is_name(matcher)).map(ToString::to_string).collect();
        f.write_str(self.metric().unwrap_or_default())?;
        if others.is_empty() { Ok(()) } else { write!(f, "{{{}}}", others.join(",")) }
    }
}

fn is_name(matcher: &Matcher) -> bool {
    matcher.label == NAME && matcher.comparison == Comparison::Equal
}

/// Why no series can ever match a [`Selector`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NoSeries {
    /// The metric is not simulated.
    Metric,
    /// The metric never has this label.
    Label(String),
    /// No series of the metric has a value of this label that the selector accepts.
    Value(String),
    /// The metric is simulated, but not in this scenario. Holds the reason, such as "no service has an autoscaler".
    Scenario(String),
}

impl NoSeries {
    /// Describes why nothing matches `selector`.
    pub fn explain(&self, selector: &Selector) -> String {
        let metric = selector.metric().map_or_else(|| selector.to_string(), str::to_owned);
        match self {
            NoSeries::Metric => format!("metric {metric} is not simulated"),
            NoSeries::Label(label) => format!("{metric} has no label {label}"),
            NoSeries::Value(label) => {
                let matchers = selector.labels().filter(|matcher| matcher.label == *label).map(ToString::to_string);
                let mut matchers: Vec<String> = matchers.collect();
                matchers.dedup();
                format!("no series of {metric} has {}", matchers.join(" and "))
            }
            NoSeries::Scenario(reason) => format!("{metric} has no series: {reason}"),
        }
    }
}
