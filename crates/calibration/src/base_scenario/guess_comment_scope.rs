//! Decides which steps a `// guess` or `// measured:` comment applies to when several steps share its line.
//!
//! The comment applies to the first `Work` step of each endpoint on the line, or to the first `Sleep` step if the line
//! has no `Work`. The other steps are taken to be hand-written, so calibration keeps them.

use std::collections::{BTreeMap, BTreeSet};

use gameday_loader::schema::Step;
use gameday_loader::text::key;
use gameday_syntax::tree::Item;

use super::{Base, service_path};
use crate::formatting::listed;

#[derive(Default)]
pub(crate) struct SharedLines {
    /// The paths of the hand-written steps that share a line with another step's `// guess` or `// measured:` comment.
    kept: BTreeSet<String>,
    /// Describes the steps to which a comment on a shared line was applied. They are listed in a note to the user.
    covered: Vec<String>,
}

/// A step on a line marked `// guess` or `// measured:`, with its "service/endpoint" name, its path and its value.
type Marked<'a> = (String, &'a Step, String, &'a Item);

impl SharedLines {
    pub(super) fn new(base: &Base<'_>) -> SharedLines {
        let mut lines: BTreeMap<usize, Vec<Marked<'_>>> = BTreeMap::new();
        for (service, settings) in &base.scenario.services {
            for (endpoint, steps) in &settings.endpoints {
                for (index, step) in steps.iter().enumerate() {
                    let path = format!("{}.endpoints.{}[{index}]", service_path(service), key(endpoint));
                    if let Some(item) = base.tree.find(&path).filter(|_| base.is_open(&path)) {
                        lines.entry(item.last_line).or_default().push((
                            format!("{service}/{endpoint}"),
                            step,
                            path,
                            item,
                        ));
                    }
                }
            }
        }
        let mut shared = SharedLines::default();
        lines.values().filter(|steps| steps.len() > 1).for_each(|steps| shared.add(steps));
        shared
    }

    fn add(&mut self, steps: &[Marked<'_>]) {
        let kinds: [fn(&Step) -> bool; 2] =
            [|step| matches!(step, Step::Work(_)), |step| matches!(step, Step::Sleep(_))];
        let is_time = kinds.into_iter().find(|is_kind| steps.iter().any(|(_, step, ..)| is_kind(step)));
        let mut timed = None;
        for (endpoint, step, path, item) in steps {
            if is_time.is_none_or(|is_time| is_time(step) && timed.replace(endpoint) != Some(endpoint)) {
                self.covered.push(format!("`{}` in {endpoint}", item.head()));
            } else {
                self.kept.insert(path.clone());
            }
        }
    }

    /// Whether `path` lies in a hand-written step, to which the comment on its line does not apply.
    pub(super) fn keeps(&self, path: &str) -> bool {
        path.match_indices(']').any(|(end, _)| self.kept.contains(&path[..=end]))
    }

    pub(crate) fn note(&self) -> Option<String> {
        let covered = listed(self.covered.iter().cloned());
        let advice = "to choose others, give each step a line of its own";
        (!covered.is_empty())
            .then(|| format!("a mark on a line with several steps is taken to cover only {covered}; {advice}"))
    }
}
