//! Finds the checks and loads of a scenario that none of its tests has, because every experiment or its only
//! environment replaces them.

use std::collections::BTreeSet;

use gameday_loader::text::Source;
use gameday_syntax::composition::Combination;
use gameday_syntax::tree::Item;

/// A warning for each check or workload that is in no test of `source`.
pub(crate) fn of(source: &Source) -> BTreeSet<String> {
    let (selection, combinations) = (source.selection(), source.combinations());
    let groups = Vec::from_iter(combinations.chunk_by(|a, b| a.environment == b.environment));
    let mut warnings = BTreeSet::new();
    for tests in &groups {
        let mut plain = tests[0].clone();
        plain.experiment.clone_from(&selection.experiment);
        let advice = "so no test has it; add an experiment `\"baseline\": ()`";
        warnings
            .extend(untested(source, &plain, tests).map(|name| format!("every experiment replaces {name}, {advice}")));
        // Among several environments, the values of the file are usually just placeholders.
        if groups.len() == 1 && plain != selection {
            let advice = "so no test has it; add an environment `\"default\": ()`";
            let replaced = untested(source, &selection, &[plain]);
            warnings.extend(replaced.map(|name| format!("the only environment replaces {name}, {advice}")));
        }
    }
    warnings
}

/// The names of the checks and workloads of `plain` that none of `tests` has.
fn untested(source: &Source, plain: &Combination, tests: &[Combination]) -> impl Iterator<Item = String> + use<> {
    let mut untested = if tests.contains(plain) { BTreeSet::new() } else { subjects(source, plain) };
    for test in tests {
        if !untested.is_empty() {
            untested = &untested - &subjects(source, test);
        }
    }
    untested.into_iter().map(|(name, _)| name)
}

/// The name and the text of each check and workload in one combination. An invalid one has none.
fn subjects(source: &Source, combination: &Combination) -> BTreeSet<(String, String)> {
    let flat = source.clone().set_all(&combination.overrides()).ok();
    let root = flat.and_then(|flat| Item::parse(&flat).ok()).unwrap_or_default();
    let checks = root.all("expect").iter().map(|check| (format!("the check {}", check.compact()), String::new()));
    let workloads = root.all("workloads").iter().map(|own| (format!("the load of {}", own.name), own.compact()));
    checks.chain(workloads).collect()
}
