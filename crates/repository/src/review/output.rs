//! Describes a review in sentences, for the terminal, a pull request, JUnit and SARIF.

use std::collections::BTreeSet;

use gameday_review::{Class, DrillName, Effect, FileStatus, Finding, Resources, Review, ReviewedChange, Verdict};
use import::changes::{Action, Change};
use reports::review::{Entry, Outcome, Report, Section};
use reports::terminal::quantity;

/// The maximum length of a changed value in the report, such as an image with its digest, and that of a block of values.
const VALUE_MAX: usize = 200;
const BLOCK_MAX: usize = 60;
/// The classes of changes, most serious first, with their names.
const CLASSES: [(Class, &str); 5] = [
    (Class::Invalid, "Invalid"),
    (Class::Worse, "Worse"),
    (Class::LessMargin, "Less margin"),
    (Class::NoWorse, "No worse"),
    (Class::NotAssessed, "Not assessed"),
];
const HEADINGS: [&str; 4] = ["Drill", "Harm", "Before", "After"];

/// Builds the report of a review. `commands` has one shell command per finding, which reproduces it.
pub fn report(review: &Review, commands: &[String]) -> Report {
    let sentences = |all: &[String]| all.iter().map(|text| Entry::new("", text)).collect();
    let open = || review.changes.iter().enumerate().filter(|(_, change)| change.accepted.is_none());
    let is_watched = |change: &ReviewedChange| change.class <= Class::NoWorse && !change.doubts.is_empty();
    let of_class = |class: Class| open().filter(move |(_, change)| change.class == class && !is_watched(change));
    let entries = |class, kind| Vec::from_iter(of_class(class).map(|(at, _)| explained(review, commands, at, kind)));
    let watched = open().filter(|(_, change)| is_watched(change));

    let sections = [
        Section::new("Changed settings of the review", settings(review)),
        Section::new("Invalid", [entries(Class::Invalid, "mistake"), other_mistakes(review)].concat())
            .at_level("error"),
        Section::new("Worse", [other_regressions(review, commands), entries(Class::Worse, "regression")].concat())
            .at_level("error"),
        Section::new("Less margin", entries(Class::LessMargin, "less-margin")).at_level("warning"),
        Section::new("Watched", watched.map(|(at, _)| explained(review, commands, at, "watched")).collect())
            .at_level("warning"),
        Section::new("Open questions", sentences(&open_questions(review))).at_level("warning"),
        Section::new("Accepted", accepted(review)),
        Section::new("No worse", entries(Class::NoWorse, "no-worse")).shortened(),
        Section::new("Not assessed", grouped(of_class(Class::NotAssessed).map(|(_, change)| change))).shortened(),
        Section::new("Cost", sentences(&Vec::from_iter(review.cost.as_ref().map(cost)))),
        Section::new("Guesses", sentences(&guesses(review))),
        Section::new("Notes", sentences(&review.notes)).at_level("note"),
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
        .coloured(self::verdict(review))
        .with_table(HEADINGS, rows.map(row).collect())
        .with_answer(numbers(review), next_step(review, commands))
}

fn numbers(review: &Review) -> Vec<(&'static str, usize)> {
    let is_worse =
        |drill: &&DrillName| review.findings.iter().any(|own| own.drill == **drill && own.effect == Effect::Worse);
    vec![
        ("Changes", review.changes.len()),
        ("Changes not assessed", review.changes.iter().filter(|own| own.class == Class::NotAssessed).count()),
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
        _ if review.changes.iter().any(|change| change.class == Class::NotAssessed) => {
            ("Check the changes that were not assessed by hand.", "")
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
pub fn amount(value: f64, is_share: bool, total: Option<f64>) -> String {
    let number = match value {
        _ if is_share => format!("{:.0}% of runs", 100.0 * value),
        ..10.0 => ((10.0 * value).round() / 10.0).to_string(),
        _ => quantity(value.round(), ""),
    };
    total.map_or(number.clone(), |total| format!("{number} of {}", amount(total, false, None)))
}

/// Two values of a metric as fractions: of the runs, of their `total`, or else of the larger of the two.
pub fn fractions(values: [f64; 2], is_share: bool, total: Option<f64>) -> [f64; 2] {
    let whole = if is_share { 1.0 } else { total.unwrap_or(values[0].max(values[1])) };
    values.map(|value| if value == 0.0 { 0.0 } else { value / whole })
}

pub fn count(number: usize, noun: &str) -> String {
    format!("{number} {noun}{}", if number == 1 { "" } else { "s" })
}

/// Returns the review's verdict, such as "regression", and the number of changes in each class.
fn headline(review: &Review) -> (&'static str, String) {
    let is_assessed = review.changes.iter().any(|change| change.class != Class::NotAssessed);
    let has_read_change = !review.changes.is_empty() || review.files.iter().any(|file| file.status == FileStatus::Read);
    let verdict = match review.verdict {
        Verdict::Regression => "regression",
        Verdict::NoRegression if is_assessed => "no regression",
        Verdict::NoRegression if has_read_change => "not assessed",
        Verdict::NoRegression => return ("no change", "both versions deploy the same settings.".to_owned()),
        _ => "inconclusive",
    };

    let is_worse = |drill: &&DrillName| {
        review.findings.iter().any(|finding| finding.drill == **drill && finding.effect == Effect::Worse)
    };
    let drills = count(review.drills.len(), "drill");
    let mut sentences = vec![class_counts(review)];
    sentences.push(match review.drills.iter().filter(is_worse).count() {
        0 if review.drills.is_empty() => "Nothing was simulated.".to_owned(),
        0 => format!("Simulated in {drills}."),
        worse => format!("The new version is worse in {worse} of {drills}."),
    });
    for (number, noun) in [(other_mistakes(review).len(), "new error"), (open_questions(review).len(), "open question")]
    {
        sentences.extend((number > 0).then(|| format!("{}.", count(number, noun))));
    }
    (verdict, sentences.join(" "))
}

/// A sentence such as "3 changes (1 worse, 2 not assessed)."
fn class_counts(review: &Review) -> String {
    let (accepted, open): (Vec<_>, Vec<_>) = review.changes.iter().partition(|change| change.accepted.is_some());
    let of_classes = CLASSES.map(|(class, name)| (open.iter().filter(|change| change.class == class).count(), name));
    let counts = of_classes.into_iter().chain([(accepted.len(), "accepted")]).filter(|(number, _)| *number > 0);
    let counts = Vec::from_iter(counts.map(|(number, name)| format!("{number} {}", name.to_lowercase())));

    let total = count(review.changes.len(), "change");
    if counts.is_empty() { format!("{total} compared.") } else { format!("{total} ({}).", counts.join(", ")) }
}

/// The doubts that the report does not show with a change.
fn open_questions(review: &Review) -> Vec<String> {
    let of_changes = Vec::from_iter(review.changes.iter().flat_map(|change| &change.doubts));
    let is_shown = |doubt: &String| of_changes.iter().any(|shown| doubt.contains(shown.as_str()));
    review.doubts.iter().filter(|doubt| !is_shown(doubt)).cloned().collect()
}

fn entry(reviewed: &ReviewedChange, kind: &'static str) -> Entry {
    let change = &reviewed.change;
    let fits = |text: &String| text.len() <= if text.starts_with(['{', '[', '(']) { BLOCK_MAX } else { VALUE_MAX };
    let value = |value: &Option<String>| value.clone().filter(|text| fits(text) && !text.contains("..."));
    let what = match (change.action, value(&change.before), value(&change.after)) {
        (Action::Changed, Some(before), Some(after)) => format!("changed from {before} to {after}"),
        (Action::Added, _, Some(after)) => format!("set to {after}"),
        (Action::Added, ..) => "added".to_owned(),
        (Action::Removed, Some(before), _) => format!("removed (was {before})"),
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
        entry(own, "not-modelled").with(own.reason.clone(), None).with(more, None)
    };
    groups.into_iter().map(one).collect()
}

/// The entry of the change at `index`, with the reasons for its class.
fn explained(review: &Review, commands: &[String], index: usize, kind: &'static str) -> Entry {
    let change = &review.changes[index];
    let mut entry = entry(change, kind);
    for mistake in review.mistakes.iter().filter(|mistake| mistake.changes.contains(&index)) {
        entry = entry.with(Some(mistake.message.clone()), None);
    }

    // The findings are sorted, so this is the most serious one. The table has the others.
    let own = review.findings.iter().zip(commands).filter(|(finding, _)| finding.changes.contains(&index));
    if let Some((finding, command)) = own.min_by_key(|(finding, _)| finding.effect) {
        entry = with_finding(entry, finding, command);
    }
    if change.class <= Class::LessMargin {
        for doubt in &change.doubts {
            entry = entry.with(Some(doubt.clone()), None);
        }
    }

    let is_open = change.class > Class::NoWorse || !change.doubts.is_empty();
    entry.with(
        is_open.then(|| format!("To accept it, give {} a reason under `accepted` in gameday.ron.", change.id)),
        None,
    )
}

/// The mistakes for which no single change is responsible.
fn other_mistakes(review: &Review) -> Vec<Entry> {
    let mut entries = Vec::new();
    for mistake in review.mistakes.iter().filter(|mistake| mistake.changes.is_empty()) {
        let place = mistake.position.as_ref().map(ToString::to_string).unwrap_or_default();
        let alone = Entry::new(&place, &mistake.message).identified("mistake", &mistake.message);
        entries.push(mistake.position.iter().fold(alone, |entry, own| entry.at(&own.file, own.line)));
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
        (FileStatus::OtherTarget, "Of targets that were not asked for"),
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

/// The largest regression of each target for which no single change is responsible.
fn other_regressions(review: &Review, commands: &[String]) -> Vec<Entry> {
    let mut targets = BTreeSet::new();
    let mut entries = Vec::new();
    for (finding, command) in review.findings.iter().zip(commands) {
        if finding.effect == Effect::Worse && finding.changes.is_empty() && targets.insert(&finding.drill.target) {
            let entry = Entry::new("", "No single change was found to be responsible");
            let target = finding.drill.target.as_ref().map(|name| format!("{name}: ")).unwrap_or_default();
            let id = target + &drill(&finding.drill);
            entries.push(with_finding(entry.identified("regression", &id), finding, command));
        }
    }
    entries
}

/// Adds `finding` to `entry`, with the `command` that reproduces it, its cause and its remedy.
fn with_finding(entry: Entry, finding: &Finding, command: &str) -> Entry {
    let cause = finding.cause.as_ref().filter(|_| finding.effect != Effect::Better);
    let what = if finding.changes.len() > 1 { "this change and the others with this result" } else { "this change" };
    let reverted = finding.reverted.filter(|_| finding.effect == Effect::Worse);
    let remedy =
        reverted.map(|value| format!("revert {what}. Tested: {}.", amount(value, finding.is_share, finding.requests)));
    entry
        .with(Some(result(finding)), Some(command.to_owned()))
        .with_labelled("Reason", cause.map(|cause| format!("{cause}.")))
        .with_labelled("Remedy", remedy)
}

pub fn cost([old, new]: &[Resources; 2]) -> String {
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

/// The verdict of a review, as that of any other command.
pub fn verdict(review: &Review) -> sim_core::results::Verdict {
    match review.verdict {
        Verdict::Regression => sim_core::results::Verdict::Fail,
        Verdict::NoRegression => sim_core::results::Verdict::Pass,
        _ => sim_core::results::Verdict::Inconclusive,
    }
}
