//! Shortens an audit for a terminal: one entry for each kind of finding, and one line for the gaps.

use gameday_review::audit::listed;
use reports::review::Entry;

use super::output::Finding;
use crate::review::output::count;

/// The maximum number of mistakes, and of gaps, that are written out.
const SENTENCES_MAX: usize = 3;
/// The words with which a gap describes a setting that the simulation lacks.
const UNMODELLED: &str = "a setting of the real system is not modelled";

/// The findings of each kind. The groups and their members keep the order of `findings`, which has the worst first.
pub(super) fn by_kind<'a, 'b>(findings: &'b [Finding<'a>]) -> Vec<Vec<&'b Finding<'a>>> {
    let mut groups: Vec<Vec<&Finding<'_>>> = Vec::new();
    for finding in findings {
        match groups.iter_mut().find(|group| group[0].point.kind == finding.point.kind) {
            Some(group) => group.push(finding),
            None => groups.push(vec![finding]),
        }
    }
    groups
}

/// Names the subjects of a `group` of findings, and describes the worst. With `has_targets`, a name includes its target.
pub(super) fn entry(group: &[&Finding<'_>], has_targets: bool) -> Entry {
    let worst = group[0].point;
    let names = Vec::from_iter(group.iter().map(|finding| match finding.point.id.rsplit_once('/') {
        Some((name, _)) if has_targets => name,
        _ => finding.point.subject.as_str(),
    }));
    let mut entry = Entry::new(worst.kind, &listed(&names));

    // A mistake has no drill, and each has a cause of its own.
    let described = if worst.effect.is_none() { SENTENCES_MAX } else { 1 };
    for Finding { point, command, .. } in group.iter().take(described) {
        let place = point.position.as_ref().map(|position| format!("{position}: ")).unwrap_or_default();
        entry = entry.with(Some(format!("{place}{}", point.cause)), command.clone());
    }

    let remedies = Vec::from_iter(group.iter().filter_map(|finding| finding.point.remedy.as_ref()));
    let Some(remedy) = remedies.first() else { return entry.with_labelled("No remedy", worst.no_remedy.clone()) };
    let patched = remedies.iter().filter(|remedy| remedy.is_patch).count();
    let extent = match group.len() {
        all if patched == all => String::new(),
        all => format!(" Tested for {} of {all}, and in the patch for {patched}.", remedies.len()),
    };
    let confirm = remedy.confirm.map(|text| format!(" {text}")).unwrap_or_default();
    entry.with_labelled("Remedy", Some(format!("{}{extent}{confirm}", remedy.action)))
}

/// The first `doubts` that the drill of a finding exposes, and the number of the others. Without findings, all are
/// kept but those about single settings.
pub(super) fn doubts(doubts: &[String], findings: &[Finding<'_>]) -> Vec<String> {
    if doubts.len() <= 1 {
        return doubts.to_vec();
    }

    let bears_on_finding = |doubt: &&String| {
        let mut effects = findings.iter().filter_map(|finding| finding.point.effect.as_ref());
        effects.any(|effect| doubt.contains(&effect.description))
    };
    let mut shown = Vec::from_iter(doubts.iter().filter(bears_on_finding).take(SENTENCES_MAX).cloned());
    if findings.is_empty() {
        shown.extend(doubts.iter().filter(|doubt| !doubt.contains(UNMODELLED)).cloned());
    }

    let others = doubts.len() - shown.len();
    if others > 0 {
        let noun = if shown.is_empty() { "gap" } else { "other gap" };
        let further = if findings.is_empty() { "" } else { "further " };
        shown.push(format!("{} may hide {further}weak points. Use --verbose for the list.", count(others, noun)));
    }
    shown
}
