//! Finds the checks and loads of a scenario that none of its tests has, because every experiment replaces them.

use std::collections::BTreeSet;

use gameday_syntax::composition::Combination;
use gameday_syntax::tree::Item;
use language::text::Source;

/// A warning for each check or workload that is in no test of `source`.
pub(super) fn of(source: &Source) -> BTreeSet<String> {
    let mut warnings = BTreeSet::new();
    if source.selection().experiment.is_some() {
        return warnings;
    }
    let combinations = source.combinations();
    for tests in combinations.chunk_by(|a, b| a.environment == b.environment).filter(|own| own[0].experiment.is_some())
    {
        let mut plain = tests[0].clone();
        plain.experiment = None;
        let mut untested = subjects(source, &plain);
        for test in tests {
            if !untested.is_empty() {
                untested = &untested - &subjects(source, test);
            }
        }
        warnings.extend(untested.into_iter().map(|(name, _)| {
            format!("every experiment replaces {name}, so no test has it; add an experiment `\"baseline\": ()`")
        }));
    }
    warnings
}

/// The name and the text of each check and workload in one combination. An invalid one has none.
fn subjects(source: &Source, combination: &Combination) -> BTreeSet<(String, String)> {
    let flat = source.clone().set_all(&combination.overrides()).ok();
    let root = flat.and_then(|flat| Item::parse(&flat).ok()).unwrap_or_default();
    let checks = root.all("expect").iter().map(|check| (format!("the check {}", check.compact()), String::new()));
    let workloads = root.all("workloads").iter().map(|own| (format!("the load of {}", own.name), own.compact()));
    checks.chain(workloads).collect()
}
