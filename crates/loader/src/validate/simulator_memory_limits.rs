//! Bounds gameday's own memory use, by limiting prefilled cache entries and the number of reported errors.

use std::collections::BTreeSet;

use models::component::cache::FILLED_MAX;

use super::Check;
use crate::schema::replicas_max;
use crate::schema::{Step, walk};
use crate::text::{Code, Problem, key};

/// The maximum number of errors that are reported for one scenario. Each error keeps a copy of its source line, and one
/// line can be the whole file.
const ERRORS_MAX: usize = 200;

/// Keeps the first [`ERRORS_MAX`] problems. If there were more, appends an error that gives the total.
pub(super) fn truncated(mut problems: Vec<Problem>) -> Vec<Problem> {
    let count = problems.len();
    if count > ERRORS_MAX {
        problems.truncate(ERRORS_MAX);
        let message = format!("too many errors: only {ERRORS_MAX} of {count} are shown");
        problems.push(Problem::new(Code::InvalidValue, "", message));
    }
    problems
}

impl Check<'_> {
    /// Limits the total number of cache entries that `warm` and `preloaded` create, over all caches and replicas.
    pub(super) fn filled_caches(&mut self) {
        let components = &self.scenario.components;
        let mut users = vec![0_u64; components.len()];
        for service in self.scenario.services.values() {
            let mut used = BTreeSet::new();
            for steps in service.endpoints.values() {
                walk("", steps, &mut |_, step| {
                    if let Step::Use(usage) = step {
                        used.extend(components.get_index_of(&usage.of));
                    }
                });
            }
            used.into_iter().for_each(|index| users[index] += u64::from(replicas_max(service)));
        }
        let mut total = 0_u64;
        for ((name, component), users) in components.iter().zip(users) {
            let Some(cache) = component.properties().cache else { continue };
            let (entries, field) = cache.filled;
            total = total.saturating_add(entries.saturating_mul(if cache.is_shared { 1 } else { users }));
            if total > FILLED_MAX {
                let message = format!(
                    "too many entries are loaded into the caches of all replicas: the limit is {FILLED_MAX}, found {total}"
                );
                let help = "divide the cache's size, this number and the workload's `keys` by the same factor";
                return self.advise(Code::InvalidValue, format!("components.{}.{field}", key(name)), message, help);
            }
        }
    }
}
