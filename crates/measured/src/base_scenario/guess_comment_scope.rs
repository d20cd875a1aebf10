//! Decides which steps a `// guess` or `// measured:` comment applies to when several steps share its line.
//!
//! The comment applies to the first `Work` step of each endpoint on the line, or to the first `Sleep` step if the line
//! has no `Work`. The other steps are taken to be hand-written, so calibration keeps them.

use std::collections::BTreeMap;
use std::ops::Range;

use language::schema::Step;
use language::text::key;

use super::{Base, service_path};
use crate::formatting::listed;

#[derive(Default)]
pub(crate) struct SharedLines {
    /// The hand-written steps that share a line with another step's `// guess` or `// measured:` comment. Maps each
    /// step's start offset to its end offset.
    kept: BTreeMap<usize, usize>,
    /// Describes the steps to which a comment on a shared line was applied. They are listed in a note to the user.
    covered: Vec<String>,
}

/// A step on a line marked `// guess` or `// measured:`, with its "service/endpoint" name and its byte range.
type Marked<'a> = (String, &'a Step, Range<usize>);

impl SharedLines {
    pub(super) fn new(base: &Base<'_>) -> SharedLines {
        let mut lines: BTreeMap<usize, Vec<Marked<'_>>> = BTreeMap::new();
        for (service, settings) in &base.scenario.services {
            for (endpoint, steps) in &settings.endpoints {
                for (index, step) in steps.iter().enumerate() {
                    let path = format!("{}.endpoints.{}[{index}]", service_path(service), key(endpoint));
                    if let Some(span) = base.span(&path).filter(|_| base.is_open(&path)) {
                        let line = lines.entry(span.end + base.line_after(span.end).len()).or_default();
                        line.push((format!("{service}/{endpoint}"), step, span));
                    }
                }
            }
        }
        let mut shared = SharedLines::default();
        lines.values().filter(|steps| steps.len() > 1).for_each(|steps| shared.add(steps, base.source.text()));
        shared
    }

    fn add(&mut self, steps: &[Marked<'_>], text: &str) {
        let kinds: [fn(&Step) -> bool; 2] =
            [|step| matches!(step, Step::Work(_)), |step| matches!(step, Step::Sleep(_))];
        let is_time = kinds.into_iter().find(|is_kind| steps.iter().any(|(_, step, _)| is_kind(step)));
        let mut timed = None;
        for (endpoint, step, span) in steps {
            if is_time.is_none_or(|is_time| is_time(step) && timed.replace(endpoint) != Some(endpoint)) {
                let name = text[span.clone()].split('(').next().unwrap_or_default();
                self.covered.push(format!("`{name}` in {endpoint}"));
            } else {
                self.kept.insert(span.start, span.end);
            }
        }
    }

    /// Whether the `// guess` or `// measured:` comment on the line of the byte range `value` does not apply to it.
    /// This is the case if `value` lies in a hand-written step that ends on that line.
    pub(super) fn keeps(&self, value: &Range<usize>, text: &str) -> bool {
        let step = self.kept.range(..=value.start).next_back();
        step.is_some_and(|(_, end)| value.end <= *end && !text[value.end..*end].contains('\n'))
    }

    pub(crate) fn note(&self) -> Option<String> {
        let covered = listed(self.covered.iter().cloned());
        let advice = "to choose others, give each step a line of its own";
        (!covered.is_empty())
            .then(|| format!("a mark on a line with several steps is taken to cover only {covered}; {advice}"))
    }
}
