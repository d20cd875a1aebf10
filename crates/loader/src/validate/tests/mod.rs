//! Tests of the diagnostics for scenarios that parse but are invalid.

mod candidate_changes;
mod capacity;
mod chaos;
mod clients;
mod cluster;
mod components;
mod faults;
mod nodes;
mod overrides;
mod pipelines;
mod releases;
mod scaling;
mod shorthands;
mod typos;

use std::fmt::Write as _;
use std::path::Path;

use crate::text::Source;

/// A valid scenario that uses every kind of cluster setting.
const GOOD: &str = include_str!("good.ron");

fn rendered_errors(text: &str) -> Option<String> {
    let result = crate::parse(&Source::new("shop.ron", text), Path::new("../../scenarios"));
    result.err().map(|diagnostics| diagnostics.render(false))
}

/// The rendered errors for `GOOD` with each of these replacements, applied one at a time.
fn errors_after(changes: &[(&str, &str)]) -> String {
    let mut all = String::new();
    for (from, to) in changes {
        assert_eq!(GOOD.matches(from).count(), 1, "{from} must be unique");
        let output = rendered_errors(&GOOD.replace(from, to)).unwrap_or_else(|| panic!("{to} should be rejected"));
        writeln!(all, "{output}\n").unwrap();
    }
    all
}

#[test]
fn valid_scenarios_are_accepted() {
    assert_eq!(rendered_errors(GOOD), None);
    for (from, to) in [
        // A replica count above the autoscaler's maximum is valid, because Kubernetes scales it back down.
        ("replicas: 4", "replicas: 400"),
        // Zero replicas are valid here, because the group's own autoscaler scales from zero on queue length.
        ("(replicas: 2, autoscaler", "(replicas: 0, autoscaler"),
        ("MinAvailable(\"80%\")", "MaxUnavailable(0)"),
    ] {
        assert_eq!(rendered_errors(&GOOD.replace(from, to)), None, "{to}");
    }
}
