//! Describes a review in sentences, for the terminal, a pull request and JUnit.

use std::collections::BTreeMap;

use import::changes::{Action, Change};
use planning::review::{Confirmation, DrillName, Effect, Finding, Resources, Review, Verdict};
use reports::review::{Entry, Outcome, Report, Section};
use reports::terminal::quantity;

/// The maximum length of a changed configuration value in the report.
const VALUE_MAX: usize = 60;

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
            .filter(|(at, reviewed)| is_wanted(*at, reviewed.is_modelled, reviewed.reason.is_some()));
        wanted.map(|(_, reviewed)| entry(&reviewed.change).with(reviewed.reason.clone(), None)).collect()
    };
    let tested =
        if review.drills.is_empty() || review.stopped_early { "Not tested" } else { "No difference in the drills" };
    let sections = [
        Section::new("Configuration errors", mistakes(review)),
        Section::new("Worse", of(Effect::Worse)),
        Section::new("Possibly worse", of(Effect::Undecided)),
        Section::new("Worse, but outweighed by gains", of(Effect::TradeOff)),
        Section::new("Better", of(Effect::Better)),
        Section::new("Not modelled, and can affect traffic", changes(&|_, _, has_reason| has_reason)),
        Section::new("Not modelled", changes(&|_, is_modelled, has_reason| !is_modelled && !has_reason)).shortened(),
        Section::new(tested, changes(&|at, is_modelled, has_reason| is_modelled && !has_reason && !is_blamed(at)))
            .shortened(),
        Section::new("Cost", sentences(&Vec::from_iter(review.cost.as_ref().map(cost)))),
        Section::new("Guesses", sentences(&guesses(review))),
        Section::new("Notes", sentences(&[&review.doubts[..], &review.notes].concat())),
    ];
    let (verdict, summary) = headline(review);
    Report::new((verdict, &summary), sections.into(), cases(review))
}

fn count(number: usize, noun: &str) -> String {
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
    match (review.verdict, review.mistakes.len()) {
        (Verdict::Regression, 0) => ("regression", format!("the new version is worse in {worse} of {drills}.{limit}")),
        (Verdict::Regression, errors) => {
            ("regression", format!("the new version has {}.{limit}", count(errors, "new error")))
        }
        (Verdict::Inconclusive, _) if review.findings.iter().any(|own| own.effect == Effect::Undecided) => {
            ("inconclusive", format!("the new version may be worse. {}", review.doubts[0]))
        }
        (Verdict::Inconclusive, _) => ("inconclusive", format!("no regression was found. {}", review.doubts[0])),
        _ if all == 0 => ("no change", "both versions have the same settings.".to_owned()),
        _ if review.drills.is_empty() => ("no regression", format!("the simulated system is the same.{limit}")),
        _ if review.findings.iter().any(|finding| finding.effect == Effect::TradeOff) => {
            ("no regression", format!("in {drills}, the gains of the new version outweigh its losses.{limit}"))
        }
        _ => ("no regression", format!("the new version is no worse in {drills}.{limit}")),
    }
}

fn entry(change: &Change) -> Entry {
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
        Some(setting) => format!("{setting}, through {}", change.position),
        None => format!("{}{old}", change.position),
    };
    Entry::new(&place, format!("{} {what}", subject.join(": ")).trim())
}

fn mistakes(review: &Review) -> Vec<Entry> {
    let mut entries = Vec::new();
    for mistake in &review.mistakes {
        let place = mistake.position.as_ref().map(ToString::to_string).unwrap_or_default();
        entries.extend(mistake.changes.is_empty().then(|| Entry::new(&place, &mistake.message)));
        let causes = mistake.changes.iter().map(|index| entry(&review.changes[*index].change));
        entries.extend(causes.map(|cause| cause.with(Some(mistake.message.clone()), None)));
    }
    entries
}

fn drill(DrillName { drill, subject, .. }: &DrillName) -> String {
    subject.as_ref().map_or_else(|| (*drill).to_owned(), |subject| format!("{drill} ({subject})"))
}

fn result(finding: &Finding) -> String {
    let Finding { description, measure, base, head, .. } = finding;
    let number = |value: f64| match value {
        ..10.0 => ((10.0 * value).round() / 10.0).to_string(),
        _ => quantity(value.round(), ""),
    };
    match finding.is_share {
        true => format!("If {description}, {measure} in {:.0}% of runs (before: {:.0}%).", 100.0 * head, 100.0 * base),
        false => format!("If {description}: {} {measure} per run (before: {}).", number(*head), number(*base)),
    }
}

/// Groups the findings with the given `effect` by the configuration change that caused them. The first finding of each
/// group includes the command that reproduces it.
fn findings(review: &Review, commands: &[String], effect: Effect) -> Vec<Entry> {
    let mut entries = Vec::<Entry>::new();
    let mut positions = BTreeMap::new();
    for (finding, command) in review.findings.iter().zip(commands).filter(|(candidate, _)| candidate.effect == effect) {
        let alone =
            if finding.confirmed_by == Some(Confirmation::Applying) { "  Confirmed by applying it alone." } else { "" };
        for change in finding.changes.iter().copied().map(Some).chain(finding.changes.is_empty().then_some(None)) {
            let at = *positions.entry(change).or_insert_with(|| {
                let unknown = || Entry::new("", "No single change was found to be responsible");
                entries.push(change.map_or_else(unknown, |index| entry(&review.changes[index].change)));
                entries.len() - 1
            });
            entries[at] = entries[at].clone().with(Some(result(finding) + alone), Some(command.clone()));
        }
    }
    entries
}

fn cost([old, new]: &[Resources; 2]) -> String {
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
    let errors = review.mistakes.iter().map(|mistake| format!("{}.", mistake.message)).collect();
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
