//! Describes a review in sentences, for the terminal, a pull request, JUnit and SARIF.

use std::collections::BTreeSet;

use import::changes::{Action, Change};
use planning::review::{DrillName, Effect, FileStatus, Finding, Resources, Review, ReviewedChange, Verdict};
use reports::review::{Entry, Outcome, Report, Section};
use reports::terminal::quantity;

/// The maximum length of a changed configuration value in the report.
const VALUE_MAX: usize = 60;
const HEADINGS: [&str; 4] = ["Drill", "Harm", "Before", "After"];

/// Builds the report of a review. `commands` has one shell command per finding, which reproduces it.
pub(super) fn report(review: &Review, commands: &[String]) -> Report {
    let of = |effect| findings(review, commands, effect);
    let sentences = |all: &[String]| all.iter().map(|text| Entry::new("", text)).collect();
    let is_blamed = |index: usize| {
        let lists =
            review.findings.iter().map(|item| &item.changes).chain(review.mistakes.iter().map(|item| &item.changes));
        lists.flatten().any(|own| *own == index)
    };
    let changes = |is_wanted: &dyn Fn(usize, bool, bool) -> bool| -> Vec<Entry> {
        let wanted = review
            .changes
            .iter()
            .enumerate()
            .filter(|(at, own)| own.accepted.is_none() && is_wanted(*at, own.is_modelled, own.reason.is_some()));
        grouped(wanted.map(|(_, reviewed)| reviewed))
    };
    let tested =
        if review.drills.is_empty() || review.stopped_early { "Not tested" } else { "No difference in the drills" };
    let sections = [
        Section::new("Changed settings of the review", settings(review)),
        Section::new("Configuration errors", mistakes(review)).at_level("error"),
        Section::new("Worse", of(Effect::Worse)).at_level("error"),
        Section::new("Possibly worse", of(Effect::Undecided)).at_level("warning"),
        Section::new("Worse, but outweighed by gains", of(Effect::TradeOff)).at_level("note"),
        Section::new("Accepted", accepted(review)),
        Section::new("Better", of(Effect::Better)),
        Section::new("Not modelled, and can affect traffic", changes(&|_, _, has_reason| has_reason))
            .at_level("warning"),
        Section::new("Not modelled", changes(&|_, is_modelled, has_reason| !is_modelled && !has_reason)).shortened(),
        Section::new(tested, changes(&|at, is_modelled, has_reason| is_modelled && !has_reason && !is_blamed(at)))
            .shortened(),
        Section::new("Cost", sentences(&Vec::from_iter(review.cost.as_ref().map(cost)))),
        Section::new("Guesses", sentences(&guesses(review))),
        Section::new("Notes", sentences(&[&review.doubts[..], &review.notes].concat())).at_level("note"),
        Section::new("Reviewed", reviewed(review)).shortened(),
    ];
    let (verdict, summary) = headline(review);
    let row = |own: &Finding| {
        let [before, after] = [own.base, own.head].map(|value| amount(value, own.is_share, own.requests));
        (
            [drill(&own.drill), own.measure.clone(), before, after],
            fractions([own.base, own.head], own.is_share, own.requests),
        )
    };
    let rows = review.findings.iter().filter(|own| is_first(review, own));
    Report::new((verdict, &summary), sections.into(), cases(review))
        .coloured(super::verdict(review))
        .with_table(HEADINGS, rows.map(row).collect())
        .with_answer(numbers(review), next_step(review, commands))
}

fn numbers(review: &Review) -> Vec<(&'static str, usize)> {
    let is_worse =
        |drill: &&DrillName| review.findings.iter().any(|own| own.drill == **drill && own.effect == Effect::Worse);
    vec![
        ("Changes", review.changes.len()),
        ("Changes not modelled", review.changes.iter().filter(|own| !own.is_modelled).count()),
        ("Drills", review.drills.len()),
        ("Drills that got worse", review.drills.iter().filter(is_worse).count()),
    ]
}

/// A sentence, and a command that may be empty.
fn next_step<'a>(review: &Review, commands: &'a [String]) -> (&'static str, &'a str) {
    let worse = review.findings.iter().zip(commands).find(|(own, _)| own.effect == Effect::Worse);
    match (review.verdict, worse) {
        (Verdict::Regression, Some((_, command))) => {
            ("Revert the change, or accept it in gameday.ron. To see the harm:", command)
        }
        (Verdict::Regression, None) => ("Correct the error before you merge the change.", ""),
        (Verdict::Inconclusive, _) => {
            ("Check what is undecided by hand, and accept it in gameday.ron if it is safe.", "")
        }
        _ => ("The change can be merged.", ""),
    }
}

/// Whether no earlier finding has the same drill and metric.
fn is_first(review: &Review, finding: &Finding) -> bool {
    let first = review.findings.iter().find(|own| own.drill == finding.drill && own.measure == finding.measure);
    first.is_some_and(|first| std::ptr::eq(first, finding))
}

/// A value of a metric: a fraction of the runs, or a count with its `total` if it has one.
pub(crate) fn amount(value: f64, is_share: bool, total: Option<f64>) -> String {
    let number = match value {
        _ if is_share => format!("{:.0}% of runs", 100.0 * value),
        ..10.0 => ((10.0 * value).round() / 10.0).to_string(),
        _ => quantity(value.round(), ""),
    };
    total.map_or(number.clone(), |total| format!("{number} of {}", amount(total, false, None)))
}

/// Two values of a metric as fractions: of the runs, of their `total`, or else of the larger of the two.
pub(crate) fn fractions(values: [f64; 2], is_share: bool, total: Option<f64>) -> [f64; 2] {
    let whole = if is_share { 1.0 } else { total.unwrap_or(values[0].max(values[1])) };
    values.map(|value| if value == 0.0 { 0.0 } else { value / whole })
}

pub(crate) fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Returns the review's verdict, such as "regression", and a sentence that explains it.
fn headline(review: &Review) -> (&'static str, String) {
    let is_worse = |drill: &&DrillName| {
        review.findings.iter().any(|finding| finding.drill == **drill && finding.effect == Effect::Worse)
    };
    let worse = review.drills.iter().filter(is_worse).count();
    let drills = count(review.drills.len(), "drill");
    let all = review.changes.len();
    let others = review.changes.iter().filter(|reviewed| !reviewed.is_modelled).count();
    let limit =
        if others == 0 { String::new() } else { format!(" Not modelled: {others} of {}.", count(all, "change")) };
    let is_accepted = review.changes.iter().any(|own| own.accepted.is_some());
    match (review.verdict, review.mistakes.iter().filter(|own| !own.is_accepted).count()) {
        (Verdict::Regression, 0) => ("regression", format!("the new version is worse in {worse} of {drills}.{limit}")),
        (Verdict::Regression, errors) => {
            ("regression", format!("the new version has {}.{limit}", count(errors, "new error")))
        }
        (Verdict::Inconclusive, _) if review.findings.iter().any(|own| own.effect == Effect::Undecided) => {
            ("inconclusive", format!("the new version may be worse. {}", review.doubts[0]))
        }
        (Verdict::Inconclusive, _) => ("inconclusive", format!("no regression was found. {}", review.doubts[0])),
        _ if is_accepted => ("no regression", "what is worse or not modelled has been accepted.".to_owned()),
        _ if all == 0 && review.targets.is_empty() && !review.files.is_empty() => {
            ("no change", "the changed files do not alter what any target deploys.".to_owned())
        }
        _ if all == 0 => ("no change", "both versions have the same settings.".to_owned()),
        _ if review.drills.is_empty() => ("no regression", format!("the simulated system is the same.{limit}")),
        _ if review.findings.iter().any(|finding| finding.effect == Effect::TradeOff) => {
            ("no regression", format!("in {drills}, the gains of the new version outweigh its losses.{limit}"))
        }
        _ => ("no regression", format!("the new version is no worse in {drills}.{limit}")),
    }
}

fn entry(reviewed: &ReviewedChange, kind: &'static str) -> Entry {
    let change = &reviewed.change;
    let value = |value: &Option<String>| value.clone().filter(|text| text.len() <= VALUE_MAX && !text.contains("..."));
    let what = match (change.action, value(&change.before), value(&change.after)) {
        (Action::Changed, Some(before), Some(after)) => format!("changed from {before} to {after}"),
        (Action::Added, _, Some(after)) => format!("set to {after}"),
        (Action::Added, ..) => "added".to_owned(),
        (Action::Removed, ..) => "removed".to_owned(),
        _ => "changed".to_owned(),
    };
    let subject =
        [change.object.as_str(), &change.field].into_iter().filter(|part| !part.is_empty()).collect::<Vec<_>>();
    let old = if change.action == Action::Removed { " (old version)" } else { "" };
    let place = match &change.set_by {
        Some(setting) => setting.to_string(),
        None => format!("{}{old}", change.position),
    };
    let position = change.set_by.as_ref().unwrap_or(&change.position);
    let entry = Entry::new(&place, format!("{} {what}", subject.join(": ")).trim());
    entry.at(&position.file, position.line).identified(kind, &reviewed.id)
}

/// One entry for each edit. A line of a template or of its values can change the same field of many objects. The
/// lines of a source file are one entry too.
fn grouped<'a>(changes: impl Iterator<Item = &'a ReviewedChange>) -> Vec<Entry> {
    let mut groups = Vec::<(&ReviewedChange, usize)>::new();
    for own in changes {
        let key = |own: &'a ReviewedChange| {
            let Change { field, action, before, after, position, .. } = &own.change;
            match own.change.object.is_empty()
                && !own.is_modelled
                && own.reason.is_none()
                && own.change.before.is_none()
            {
                true => Some(position.file.clone()),
                false => position
                    .rendered_line
                    .map(|_| format!("{:?}", (field.rsplit("].").next(), action, before, after, &own.reason))),
            }
        };
        match groups.iter_mut().find(|(first, _)| key(own).is_some() && key(first) == key(own)) {
            Some((_, others)) => *others += 1,
            None => groups.push((own, 0)),
        }
    }
    let one = |(own, others): (&ReviewedChange, usize)| {
        let more = (others > 0).then(|| format!("Likewise in {}.", count(others, "other place")));
        let accept = own.reason.as_ref().and_then(|_| how_to_accept(own));
        entry(own, "not-modelled").with(own.reason.clone(), None).with(more, None).with(accept, None)
    };
    groups.into_iter().map(one).collect()
}

fn how_to_accept(change: &ReviewedChange) -> Option<String> {
    Some(format!("To accept it, give {} a reason under `accepted` in gameday.ron.", change.id))
}

fn mistakes(review: &Review) -> Vec<Entry> {
    let mut entries = Vec::new();
    for mistake in review.mistakes.iter().filter(|own| !own.is_accepted) {
        let place = mistake.position.as_ref().map(ToString::to_string).unwrap_or_default();
        let alone = Entry::new(&place, &mistake.message).identified("mistake", &mistake.message);
        let alone = mistake.position.iter().fold(alone, |entry, own| entry.at(&own.file, own.line));
        entries.extend(mistake.changes.is_empty().then_some(alone));
        for change in mistake.changes.iter().map(|index| &review.changes[*index]) {
            entries.push(
                entry(change, "mistake").with(Some(mistake.message.clone()), None).with(how_to_accept(change), None),
            );
        }
    }
    entries
}

fn accepted(review: &Review) -> Vec<Entry> {
    let one = |own: &ReviewedChange| Some(entry(own, "accepted").with_labelled("Reason", Some(own.accepted.clone()?)));
    review.changes.iter().filter_map(one).collect()
}

fn settings(review: &Review) -> Vec<Entry> {
    let files = review.files.iter().filter(|own| own.status == FileStatus::Settings);
    files.map(|own| Entry::new(&own.file, "changed").with_diff(own.lines.iter().map(String::as_str))).collect()
}

/// The targets, and then the changed files by what has been done with them.
fn reviewed(review: &Review) -> Vec<Entry> {
    const NAMED_MAX: usize = 5;
    let statuses = [
        (FileStatus::NotRead, "Not read"),
        (FileStatus::Read, "Read"),
        (FileStatus::Ignored, "Ignored by gameday.ron"),
        (FileStatus::Other, "Not deployment configuration"),
    ];
    let files = |(status, label): (FileStatus, &str)| {
        let names = Vec::from_iter(review.files.iter().filter(|own| own.status == status).map(|own| own.file.as_str()));
        let more =
            if names.len() > NAMED_MAX { format!(" and {} more", names.len() - NAMED_MAX) } else { String::new() };
        (!names.is_empty())
            .then(|| Entry::new("", &format!("{label}: {}{more}", names[..names.len().min(NAMED_MAX)].join(", "))))
    };
    let targets = review.targets.iter().map(|own| Entry::new("", &format!("Target {}: {}", own.name, own.description)));
    statuses.into_iter().filter_map(files).chain(targets).collect()
}

fn drill(DrillName { drill, subject, target, .. }: &DrillName) -> String {
    let names = Vec::from_iter(subject.iter().chain(target).map(String::as_str));
    if names.is_empty() { (*drill).to_owned() } else { format!("{drill} ({})", names.join(" in ")) }
}

fn result(finding: &Finding) -> String {
    let Finding { description, measure, is_share, .. } = finding;
    let [before, after] = [finding.base, finding.head].map(|value| amount(value, *is_share, None));
    match is_share {
        true => format!("If {description}, {measure} in {after} (before: {:.0}%).", 100.0 * finding.base),
        false => format!("If {description}: {after} {measure} per run (before: {before})."),
    }
}

/// One entry for each change that is responsible for findings with the given `effect`. It has the largest of them, and the
/// command that reproduces it. The table has the others.
fn findings(review: &Review, commands: &[String], effect: Effect) -> Vec<Entry> {
    let mut entries = Vec::new();
    let mut seen = BTreeSet::new();
    for (finding, command) in review.findings.iter().zip(commands).filter(|(candidate, _)| candidate.effect == effect) {
        let blamed = finding.changes.iter().copied().map(Some).chain(finding.changes.is_empty().then_some(None));
        for index in blamed.filter(|index| seen.insert((*index, &finding.drill.target))) {
            let change = index.map(|index| &review.changes[index]);
            let unknown = || {
                Entry::new("", "No single change was found to be responsible")
                    .identified("regression", &drill(&finding.drill))
            };
            let mut own = change
                .map_or_else(unknown, |own| entry(own, "regression"))
                .with(Some(result(finding)), Some(command.clone()));
            if effect != Effect::Better {
                own = own.with_labelled("Reason", finding.cause.as_ref().map(|cause| format!("{cause}.")));
            }
            if effect == Effect::Worse {
                let what = if finding.changes.len() > 1 {
                    "this change and the others with this result"
                } else {
                    "this change"
                };
                let remedy =
                    |value| format!("revert {what}. Tested: {}.", amount(value, finding.is_share, finding.requests));
                own = own
                    .with_labelled("Remedy", finding.reverted.map(remedy))
                    .with(change.and_then(how_to_accept), None);
            }
            entries.push(own);
        }
    }
    entries
}

pub(crate) fn cost([old, new]: &[Resources; 2]) -> String {
    let part = |name: &str, old: f64, new: f64| match (quantity(old, ""), quantity(new, "")) {
        (old, new) if old == new => None,
        (old, new) => Some(format!("{name} {old} to {new}")),
    };
    let gib = f64::from(1 << 30);
    let parts = [
        old.dollars_per_hour.zip(new.dollars_per_hour).and_then(|(old, new)| part("dollars per hour", old, new)),
        part("replicas", old.replicas, new.replicas),
        part("requested cores", old.cores, new.cores),
        part("requested GiB of memory", old.memory_bytes / gib, new.memory_bytes / gib),
    ];
    let parts: Vec<String> = parts.into_iter().flatten().collect();
    if parts.is_empty() {
        "No change in replicas or requests.".to_owned()
    } else {
        format!("Changed: {}.", parts.join(", "))
    }
}

fn guesses(review: &Review) -> Vec<String> {
    let Some(report) = &review.guesses else { return Vec::new() };
    let outcome = if report.decisive.is_empty() && !review.stopped_early { ", with the same answer" } else { "" };
    let varied = match &report.varied[..] {
        [] => String::new(),
        kinds => format!(" The {} were each varied across their range{outcome}.", kinds.join(", ")),
    };
    if report.count == 0 {
        return Vec::from_iter((!varied.is_empty()).then(|| varied.trim_start().to_owned()));
    }
    vec![format!("The result rests on {}; replace them with --assume.{varied}", count(report.count, "guessed value"))]
}

/// Builds the JUnit test cases: one for the configuration, one per failure experiment (drill), and one per reason why
/// the review is inconclusive.
fn cases(review: &Review) -> Vec<(String, Outcome)> {
    let failure =
        |messages: Vec<String>| if messages.is_empty() { Outcome::Passed } else { Outcome::Failed(messages.join(" ")) };
    let errors =
        review.mistakes.iter().filter(|own| !own.is_accepted).map(|mistake| format!("{}.", mistake.message)).collect();
    let of_drill = |name: &DrillName| {
        let worse = review.findings.iter().filter(|finding| finding.drill == *name && finding.effect == Effect::Worse);
        let lines = |finding: &Finding| {
            let changes = finding.changes.iter().map(|at| &review.changes[*at].change);
            changes
                .map(|change| format!(" See {}.", change.set_by.as_ref().unwrap_or(&change.position)))
                .collect::<String>()
        };
        (drill(name), failure(worse.map(|finding| result(finding) + &lines(finding)).collect()))
    };
    let doubts =
        review.doubts.iter().map(|doubt| ("the review is conclusive".to_owned(), Outcome::Inconclusive(doubt.clone())));
    [("no new configuration error".to_owned(), failure(errors))]
        .into_iter()
        .chain(review.drills.iter().map(of_drill))
        .chain(doubts)
        .collect()
}
