//! Describes an audit in sentences.

use gameday_review::audit::{Exposure, TestedRemedy, WeakPoint};
use import::layout::targets::Target;
use reports::review::{Entry, Outcome as Case, Report, Section};
use sim_core::results::Verdict;

use super::{Outcome, summary};
use crate::review::output::{amount, cost, count, fractions};

const HEADINGS: [&str; 4] = ["Weak point", "Drill", "Harm", "With remedy"];

/// The option that writes the patch. A patch quotes the lines around each change, so the results have none.
pub const PATCH_OPTION: &str = "--patch remedies.diff";

/// A terminal shows up to this many findings in full, and groups any more by kind.
const FULL_MAX: usize = 3;

/// How much a report says.
#[derive(Clone, Copy, PartialEq)]
pub enum Detail {
    /// The answer on one or two screens.
    Brief,
    Full,
}

/// A weak point that is not accepted.
pub struct Finding<'a> {
    pub point: &'a WeakPoint,
    /// The command that reproduces it.
    pub command: Option<String>,
    /// Its id in each target that has it.
    ids: Vec<&'a str>,
}

/// Builds the report. `commands` reproduce the findings, and `others` are the targets that were left out.
pub fn report(outcome: &Outcome, commands: &[Option<String>], others: &[Target], detail: Detail) -> Report {
    let audit = &outcome.audit;
    let is_many = outcome.targets.len() > 1;
    let open = open_findings(&audit.findings, commands);
    let accepted = Vec::from_iter(audit.findings.iter().filter(|point| point.accepted.is_some()));
    let is_grouped = detail == Detail::Brief && open.len() > FULL_MAX;
    let groups = if is_grouped { summary::by_kind(&open) } else { open.iter().map(|finding| vec![finding]).collect() };

    let mut notes = notes(outcome, others);
    let entries = if is_grouped {
        notes.insert(0, "--verbose and the report show each finding with its line, id and diff.".to_owned());
        groups.iter().map(|group| summary::entry(group, is_many)).collect()
    } else {
        open.iter().map(entry).collect()
    };
    let doubts = match detail {
        Detail::Brief => summary::doubts(&audit.doubts, &open),
        Detail::Full => audit.doubts.clone(),
    };
    let sentences = |all: &[String]| all.iter().map(|text| Entry::new("", text)).collect();
    let reason = |point: &&WeakPoint| Entry::new(&point.id, point.accepted.as_deref().unwrap_or_default());
    let sections = vec![
        Section::new("Weak points", entries).at_level("error"),
        Section::new("Candidates of the unfinished drills", sentences(&audit.candidates)),
        Section::new("Accepted", accepted.iter().map(reason).collect()).shortened(),
        Section::new("Not audited", sentences(&doubts)).at_level("warning").shortened(),
        Section::new("Notes", sentences(&notes)).shortened(),
        Section::new("Audited", audited(outcome)).shortened(),
    ];
    let row = |group: &Vec<&Finding<'_>>| {
        let own = group[0].point;
        let mut name = if is_many { own.id.clone() } else { format!("{}/{}", own.subject, own.kind) };
        if group.len() > 1 {
            name += &format!(" and {} more", group.len() - 1);
        }
        let harm = |value: Option<f64>| {
            let shown =
                own.effect.as_ref().zip(value).map(|(effect, value)| amount(value, effect.is_share, effect.requests));
            shown.unwrap_or("-".to_owned())
        };
        let values = [own.effect.as_ref().map(|own| own.before), own.remedy.as_ref().map(|own| own.after)];
        let [before, after] = values.map(harm);
        let cells = [name, own.effect.as_ref().map_or("-", |own| own.drill).to_owned(), before, after];
        let values = values.map(|value| value.unwrap_or(f64::NAN));
        (cells, own.effect.as_ref().map_or(values, |effect| fractions(values, effect.is_share, effect.requests)))
    };
    let names = Vec::from_iter(outcome.targets.iter().flat_map(|own| &own.services));
    let services = count(names.len(), "service");
    let patched = open.iter().filter(|finding| finding.point.remedy.is_some()).count();
    let (verdict, summary) = match outcome.verdict() {
        Verdict::Fail if audit.stopped_early => (
            "weak points",
            format!("{} found before the work was stopped, {patched} with a tested remedy.", open.len()),
        ),
        Verdict::Fail => {
            ("weak points", format!("{} found in {services}, {patched} with a tested remedy.", open.len()))
        }
        Verdict::Pass if accepted.is_empty() => ("no weak point", format!("the drills found none in {services}.")),
        Verdict::Pass => ("no new weak point", format!("all that the drills found in {services} are accepted.")),
        _ if audit.stopped_early => {
            ("inconclusive", "the work was stopped early, before a weak point was confirmed.".to_owned())
        }
        _ if names.is_empty() => ("inconclusive", format!("no service was tested. {}", audit.doubts[0])),
        _ => ("inconclusive", format!("no weak point was found in {services}. {}", audit.doubts[0])),
    };
    let has_patch = open.iter().any(|finding| finding.point.remedy.as_ref().is_some_and(|remedy| remedy.is_patch));
    let next = match outcome.verdict() {
        Verdict::Fail if has_patch => ("To get the tested patch, repeat the audit with this option:", PATCH_OPTION),
        Verdict::Fail => ("Fix the weak points, or accept them in gameday.ron.", ""),
        Verdict::Pass => ("Nothing needs a fix. Review each later change with:", "gameday review --base main ."),
        _ => ("Resolve what was not audited, and audit again.", ""),
    };
    let cases = match outcome.verdict() {
        Verdict::Pass => {
            let is_accepted = |name: &str| accepted.iter().any(|point| point.subject == name);
            let case = |name: &&String| match is_accepted(name) {
                true => (format!("{name} (accepted weak point)"), Case::Passed),
                false => ((*name).clone(), Case::Passed),
            };
            names.iter().map(case).collect()
        }
        _ => audit.doubts.iter().map(|doubt| ("not audited".to_owned(), Case::Inconclusive(doubt.clone()))).collect(),
    };
    let numbers = vec![("Services", names.len()), ("Weak points", open.len()), ("With a tested remedy", patched)];
    let report = Report::new((verdict, &summary), sections, cases).of_command("audit").coloured(outcome.verdict());
    report.with_table(HEADINGS, groups.iter().map(row).collect()).with_answer(numbers, next)
}

/// The findings that are not accepted. One that several targets have in the same line, with the same remedy, is listed once.
fn open_findings<'a>(points: &'a [WeakPoint], commands: &[Option<String>]) -> Vec<Finding<'a>> {
    let identity = |point: &'a WeakPoint| {
        (point.kind, &point.cause, &point.position, point.remedy.as_ref().map(|remedy| &remedy.diff))
    };
    let mut open: Vec<Finding<'a>> = Vec::new();
    for (point, command) in points.iter().zip(commands).filter(|(point, _)| point.accepted.is_none()) {
        match open.iter_mut().find(|known| point.position.is_some() && identity(known.point) == identity(point)) {
            Some(known) => known.ids.push(&point.id),
            None => open.push(Finding { point, command: command.clone(), ids: vec![&point.id] }),
        }
    }
    open
}

fn entry(Finding { point, command, ids }: &Finding<'_>) -> Entry {
    let place = point.position.as_ref().map(ToString::to_string).unwrap_or_default();
    let mut entry = Entry::new(&place, &point.cause).identified(point.kind, &point.id);
    entry = point.position.iter().fold(entry, |entry, own| entry.at(&own.file, own.line));
    entry = entry.with(point.effect.as_ref().map(harm), command.clone());
    if let Some((effect, remedy)) = point.effect.as_ref().zip(point.remedy.as_ref()) {
        entry = entry
            .with_labelled("Remedy", Some(tested(effect, remedy)))
            .with(remedy.confirm.map(str::to_owned), None)
            .with_diff(import::layout::targets::shown_lines(&remedy.diff));
        let by_hand = match remedy.overrides.is_empty() {
            true if remedy.has_other_encoding => {
                "The encoding of the file is not UTF-8, so it cannot be patched.".to_owned()
            }
            true => "No value, template or overlay of yours has this effect, so the diff is of the rendered text."
                .to_owned(),
            false => format!("Set {}.", remedy.overrides.join(" and ")),
        };
        entry = entry.with((!remedy.is_patch).then_some(by_hand), None);
    }
    entry = entry.with_labelled("No remedy", point.no_remedy.clone());
    entry.with_labelled("Id", Some(ids.join(", ")))
}

fn harm(Exposure { description, measure, is_share, before, requests, .. }: &Exposure) -> String {
    let size = amount(*before, *is_share, *requests);
    match requests {
        _ if *is_share => format!("If {description}, {measure} in {size}."),
        Some(_) => format!("If {description}, {size} requests fail or are slow."),
        None => format!("If {description}: {size} {measure}."),
    }
}

fn tested(effect: &Exposure, remedy: &TestedRemedy) -> String {
    let kinds = Vec::from_iter(remedy.needs.iter().filter_map(|id| id.rsplit('/').next()));
    let needs = if kinds.is_empty() { String::new() } else { format!(" with the remedy of {}", kinds.join(" and ")) };
    let after = amount(remedy.after, effect.is_share, effect.requests);
    format!("{} Tested{needs}: {after}. {}", remedy.action, cost(&remedy.cost))
}

fn notes(outcome: &Outcome, others: &[Target]) -> Vec<String> {
    let guesses = (outcome.audit.guesses > 0).then(|| {
        "The numbers rest on guessed request rates, service times and start-up times. Replace them with --assume."
            .to_owned()
    });
    let others = others.first().map(|first| {
        format!(
            "Left out: {}, such as {}. --list shows them, and --target selects one.",
            count(others.len(), "target"),
            first.name
        )
    });
    guesses.into_iter().chain(others).chain(outcome.audit.notes.iter().cloned()).collect()
}

fn audited(outcome: &Outcome) -> Vec<Entry> {
    let targets = outcome.targets.iter().filter(|own| own.error.is_none());
    let line = |own: &super::TargetOutcome| {
        let services = if own.services.is_empty() { "no service tested".to_owned() } else { own.services.join(", ") };
        Entry::new("", &format!("Target {}: {} ({services})", own.name, own.description))
    };
    targets.map(line).collect()
}
