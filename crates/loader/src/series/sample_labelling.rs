//! Turns the fields of a scraped sample into labels, and decides whether any rule queries the resulting series.

use indexmap::IndexMap;
use monitoring::matcher::Matcher;

use super::labels::{Label, Value};
use super::{Output, Part, ServiceNames};

/// The label that holds the upper bound of a bucket.
const BOUND: &str = "le";

/// Builds the labels of one [`Output`] series name for one service. The constant labels are precomputed.
#[derive(Clone, Debug)]
pub struct Labeller {
    labels: Vec<(String, Origin)>,
    /// The selectors that match the constant labels.
    selectors: Vec<Candidate>,
}

#[derive(Clone, Debug)]
enum Origin {
    Constant(String),
    /// The label value comes from the named field of each sample, after these value replacements are applied in order.
    Field(String, Vec<IndexMap<String, String>>),
}

/// The parts of a selector that must still be checked for each sample.
#[derive(Clone, Debug)]
struct Candidate {
    /// The matchers for labels whose values come from fields.
    matchers: Vec<Matcher>,
    /// The indexes of the bucket bounds that the selector accepts, or `[0]` if the series has no buckets.
    buckets: Vec<usize>,
}

impl Labeller {
    /// Creates the labeller for `output`. Returns `None` if none of its selectors can match a series with these
    /// `labels`.
    pub(super) fn new(output: &Output, labels: &[Label<'_>], service: Option<&ServiceNames>) -> Option<Labeller> {
        let is_bound = |label: &str| output.part == Part::Buckets && label == BOUND;
        let origin = |label: &Label<'_>| match label.value {
            Value::Constant(value) => Origin::Constant(label.mapped(value).to_owned()),
            Value::Field(field) | Value::OneOf(field, _) => {
                match service.and_then(|service| service.constants.iter().find(|(known, _)| *known == field)) {
                    Some((_, value)) => Origin::Constant(label.mapped(value).to_owned()),
                    None => Origin::Field(field.to_owned(), label.replacements.iter().copied().cloned().collect()),
                }
            }
        };
        let labels = labels.iter().filter(|label| !is_bound(&label.name));
        let labels: Vec<(String, Origin)> = labels.map(|label| (label.name.clone(), origin(label))).collect();
        let constant = |name: &str| match labels.iter().find(|(label, _)| label == name) {
            Some((_, Origin::Constant(value))) => Some(value.as_str()),
            Some((_, Origin::Field(..))) => None,
            None => Some(""),
        };
        let mut selectors = Vec::new();
        for selector in &output.selectors {
            let others = || selector.labels().filter(|matcher| !is_bound(&matcher.label));
            if others().any(|matcher| constant(&matcher.label).is_some_and(|value| !matcher.matches(value))) {
                continue;
            }
            let accepts = |bucket: &usize| {
                let mut of_bound = selector.labels().filter(|matcher| is_bound(&matcher.label));
                of_bound.all(|matcher| matcher.matches(&output.bounds[*bucket].1))
            };
            selectors.push(Candidate {
                matchers: others().filter(|matcher| constant(&matcher.label).is_none()).cloned().collect(),
                buckets: (0..output.bounds.len().max(1)).filter(accepts).collect(),
            });
        }
        (!selectors.is_empty()).then_some(Labeller { labels, selectors })
    }

    /// The labels of a sample that has these `fields`, without `le`.
    pub fn labels<'a>(&'a self, fields: &[(&str, &'a str)]) -> Vec<(&'a str, &'a str)> {
        let mut labels = Vec::with_capacity(self.labels.len() + 1);
        for (name, origin) in &self.labels {
            let value = match origin {
                Origin::Constant(value) => value.as_str(),
                Origin::Field(field, replacements) => {
                    let value = fields.iter().find(|(known, _)| known == field).map_or("", |(_, value)| value);
                    replacements.iter().fold(value, |value, map| map.get(value).map_or(value, String::as_str))
                }
            };
            if !value.is_empty() {
                labels.push((name.as_str(), value));
            }
        }
        labels
    }

    /// Returns the histogram buckets that Prometheus rules query for a series with these `labels`, as ascending indexes
    /// in [`Output::bounds`]. For a metric without buckets, returns `[0]` if a rule queries the series, and otherwise
    /// nothing.
    pub fn wanted(&self, labels: &[(&str, &str)]) -> Vec<usize> {
        let value = |name: &str| labels.iter().find(|(label, _)| *label == name).map_or("", |(_, value)| value);
        let mut wanted: Vec<usize> = Vec::new();
        for Candidate { matchers, buckets } in &self.selectors {
            let adds = buckets.iter().any(|bucket| wanted.binary_search(bucket).is_err());
            if adds && matchers.iter().all(|matcher| matcher.matches(value(&matcher.label))) {
                for bucket in buckets {
                    if let Err(at) = wanted.binary_search(bucket) {
                        wanted.insert(at, *bucket);
                    }
                }
            }
        }
        wanted
    }
}
