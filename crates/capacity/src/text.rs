//! Describes the result of `gameday capacity` in sentences, for the terminal and the report.

use crate::{
    Bottleneck, Capacity, Cost, GuessEffect, Guesses, Recommended, Recovery, Sizing, Status, UtilisationBound,
    WidestUnknown,
};
use gameday_studies::trials::results::CheckValue;
use reports::answer::Answer;
use reports::terminal::{against_target, paragraph, quantity};
use sim_core::SimDuration;
use sim_core::results::Verdict;

use reports::shell_words::quoted;

/// The text output lists at most this many items in each list (checks, infrastructure failures, guessed inputs). The
/// JSON output lists them all.
const LISTED_MAX: usize = 8;
/// The width of the labels in the terminal.
const LABEL: usize = 16;
const SEE_BELOW: &str = " The answer is inconclusive; see below.";

// The labels of the facts that the first screen of the report repeats.
const CHANGE: &str = "Change";
const ROOT_CAUSE: &str = "Root cause";
const FAILS_FIRST: &str = "Fails first";
const BOTTLENECK: &str = "Bottleneck";
const WIDEST_UNKNOWN: &str = "Widest unknown";
const RECOVERY_LIMIT: &str = "Recovery limit";

/// Why an answer is inconclusive, and what would decide it. Both are clauses, and the advice may be empty.
struct Doubt {
    reason: String,
    advice: String,
}

pub struct CapacitySummary {
    scenario: String,
    headline: String,
    verdict: Verdict,
    /// The results, as pairs of label and text.
    facts: Vec<(&'static str, String)>,
    /// The `--set` options that apply the recommended sizes.
    options: Vec<String>,
    notes: Vec<String>,
    /// The first of the doubts among the notes.
    doubt: Option<Doubt>,
}

impl CapacitySummary {
    pub fn new(capacity: &Capacity, caveats: &[String]) -> CapacitySummary {
        let mut headline = limit(capacity);
        let mut facts = Vec::new();
        let mut options = Vec::new();
        if let Some(sizing) = &capacity.sizing {
            facts.extend(
                sizing
                    .changes
                    .iter()
                    .map(|change| (CHANGE, format!("{}: {} to {}", change.path, change.from, change.to))),
            );
            facts.extend(checks(if sizing.cost.is_some() { "On fresh seeds" } else { "Largest size" }, &sizing.checks));
            facts.extend(sizing.obstacle.iter().map(|obstacle| (ROOT_CAUSE, obstacle.clone())));
            facts.extend(
                sizing.gives_up.iter().map(|what| ("Gives up", format!("{what}; --survive pod keeps a spare"))),
            );
            facts.push(("Today's sizes", headline));
            headline = sized(sizing);
            options.extend(sizing.set.iter().map(|set| format!("--set {}", quoted(set))));
        } else {
            let recommended = |run: &Recommended| match run.verdict {
                Verdict::Fail => format!("no load: a run at {} still fails", rate(run.rate)),
                Verdict::Inconclusive => format!("at most {}, but that run is inconclusive", rate(run.rate)),
                _ => {
                    format!("at most {}, which passes ({})", rate(run.rate), sim_core::sample::claim(run.replications))
                }
            };
            let run = capacity.recommended.iter().filter(|_| capacity.fails_today.is_none());
            facts.extend(run.map(|run| ("Recommended", recommended(run))));
            let label = if capacity.status == Status::Limited { FAILS_FIRST } else { "Check" };
            let shown =
                capacity.checks.iter().filter(|check| !check.passes || capacity.status == Status::PassesAtEveryLoad);
            facts.extend(checks(label, &shown.cloned().collect::<Vec<_>>()));
        }
        facts.extend(capacity.widest_unknown.iter().map(|unknown| (WIDEST_UNKNOWN, widest(unknown))));
        facts.extend(utilisation_law(capacity).map(|text| ("Utilisation law", text)));
        let labels = [BOTTLENECK, "Next"].into_iter().zip(&capacity.bottlenecks);
        facts.extend(labels.map(|(label, found)| (label, bottleneck(found, &capacity.bottlenecks[0]))));
        facts.extend(capacity.recovery.iter().map(|found| (RECOVERY_LIMIT, recovery(found))));
        facts.extend(capacity.guesses.iter().flat_map(|found| guesses(found, capacity.sizing.is_some())));
        let mut notes = capacity.notes.clone();
        if capacity.default_checks {
            let default = "The scenario has no checks, so a default SLO applies: 99% of each workload's requests succeed \
                           within 1 s, and the consumers of queues keep up.";
            notes.insert(0, default.to_owned());
        }
        if !options.is_empty() {
            let untested = "These sizes were not tested with a burst. Run `capacity` with them, and without --for, to find \
                            their recovery limit.";
            notes.push(untested.to_owned());
        }
        notes.extend(
            capacity.stopped_early.then(|| "The work was stopped early, so this answer is incomplete.".to_owned()),
        );
        notes.extend(capacity.conditions.iter().map(|condition| format!("Inconclusive: {}.", condition.describe())));
        let is_new = |caveat: &&String| capacity.conditions.iter().all(|condition| condition.message != **caveat);
        notes.extend(caveats.iter().filter(is_new).map(|caveat| format!("Warning: {caveat}.")));
        let is_metastable_today =
            capacity.recovery.as_ref().is_some_and(|found| found.is_metastable && found.max_rate < capacity.rate);
        if is_metastable_today {
            headline += " At today's load, it does not recover from a short overload.";
        }

        if let Some(run) = &capacity.fails_today {
            headline = format!(
                "A run at today's {} does not pass, although a run at a higher load does. The checks also fail above {}.",
                rate(run.rate),
                rate(capacity.max_rate.unwrap_or(0.0))
            );
        }

        let mut doubt = capacity
            .conditions
            .first()
            .map(|condition| Doubt { reason: condition.message.clone(), advice: condition.help.clone() });
        if capacity.verdict() == Verdict::Inconclusive && doubt.is_none() && !capacity.stopped_early {
            let other = other_doubt(capacity, is_metastable_today);
            notes.push(format!("Inconclusive: {}; {}.", other.reason, other.advice));
            doubt = Some(other);
        }

        CapacitySummary {
            scenario: capacity.scenario.clone(),
            headline,
            verdict: capacity.verdict(),
            facts,
            options,
            notes,
            doubt,
        }
    }

    pub fn text(&self, width: usize) -> String {
        let see_below = if self.verdict == Verdict::Inconclusive { SEE_BELOW } else { "" };
        let mut text = paragraph("", &format!("{}: {}{see_below}", self.scenario, self.headline), width) + "\n";
        let mut previous = "";
        for (label, fact) in &self.facts {
            let shown = if std::mem::replace(&mut previous, label) == *label { "" } else { label };
            text += &paragraph(&format!("{shown:LABEL$}"), fact, width);
        }
        if !self.options.is_empty() {
            text += &format!("\n  {}\n", self.options.join(" \\\n  "));
        }
        if !self.notes.is_empty() {
            text += "\n";
        }
        text.extend(self.notes.iter().map(|note| paragraph("", note, width)));
        text
    }

    /// The first screen of the report. `scenario` is the file and the options in the command of the next step.
    pub fn answer(&self, capacity: &Capacity, scenario: &str) -> Answer {
        let mut answer = Answer::of(self.verdict, &self.headline);
        if let Some(doubt) = &self.doubt {
            answer.reason("Not a pass, because", &doubt.reason);
        }

        let is_metastable = capacity.recovery.as_ref().is_some_and(|own| own.is_metastable);
        let is_key = |label: &str| [CHANGE, ROOT_CAUSE, FAILS_FIRST, BOTTLENECK, WIDEST_UNKNOWN].contains(&label);
        let mut facts = Vec::from_iter(
            self.facts.iter().filter(|(label, _)| is_key(label) || (is_metastable && *label == RECOVERY_LIMIT)),
        );
        facts.dedup_by(|next, kept| next.0 == FAILS_FIRST && kept.0 == next.0);
        facts.into_iter().for_each(|(label, text)| answer.reason(label, text));
        answer.number("Today's load", &rate(capacity.rate), "");
        capacity.max_rate.iter().for_each(|limit| answer.number("Limit", &rate(*limit), "at today's sizes"));
        capacity
            .recovery
            .iter()
            .for_each(|own| answer.number(RECOVERY_LIMIT, &rate(own.max_rate), "after an overload"));
        capacity.sizing.iter().for_each(|sizing| answer.number("Target load", &rate(sizing.rate), ""));
        let sizing = |load: &str| format!("gameday capacity {scenario} --for {load}");
        match (&capacity.sizing, self.verdict) {
            (Some(_), Verdict::Pass) if !self.options.is_empty() => {
                answer.next("Apply these sizes:", &self.options.join(" "))
            }
            (_, Verdict::Inconclusive) => {
                let advice = self.doubt.as_ref().map(|doubt| doubt.advice.as_str());
                let advice = advice.filter(|advice| !advice.is_empty()).unwrap_or("resolve the reason above");
                answer.next(&format!("First {advice}. Then search again."), "")
            }
            (Some(_), Verdict::Pass) => answer.next("Keep today's sizes.", ""),
            (None, Verdict::Pass) => answer.next("Today's load is safe. To plan for more:", &sizing("2x")),
            (None, _) if capacity.fails_today.is_some() => {
                answer.next("See why today's load fails:", &format!("gameday run {scenario}"))
            }
            (None, _) if capacity.status == Status::Limited => {
                answer.next("Find the sizes for today's load:", &sizing("1x"))
            }
            _ => {
                answer.next("More capacity does not help. Look for another fix:", &format!("gameday advise {scenario}"))
            }
        }
        answer
    }

    /// The findings, options and notes as sentences, without the headline.
    pub fn sentences(&self) -> Vec<String> {
        let facts = self.facts.iter().map(|(label, fact)| format!("{label}: {}.", fact.trim_end_matches(['.', ':'])));
        let options = (!self.options.is_empty()).then(|| format!("Options: {}", self.options.join(" ")));
        facts.chain(options).chain(self.notes.iter().cloned()).collect()
    }
}

/// Why the answer is inconclusive although no condition is, and what would decide it.
fn other_doubt(capacity: &Capacity, is_metastable_today: bool) -> Doubt {
    let (reason, advice) = match capacity.status {
        _ if capacity.fails_today.is_some() => ("a run at today's load does not pass", "run it to see why"),
        _ if is_metastable_today => (
            "one burst of traffic would cause a lasting outage",
            "limit retries or queues until the recovery limit is above today's load",
        ),
        _ if capacity.widest_unknown.is_some() && capacity.is_rate_in_range() => {
            ("today's load lies within the range of the limit", "measure the widest unknown")
        }
        Status::PassesAtEveryLoad if capacity.sizing.is_none() => {
            ("no limit was found", "add the one that the system has")
        }
        _ => ("no run at this load passes clearly", "use a longer run or more replications"),
    };
    Doubt { reason: reason.to_owned(), advice: advice.to_owned() }
}

fn number(value: f64) -> String {
    quantity(value, "")
}

fn rate(value: f64) -> String {
    format!("{} req/s", number(value))
}

fn listed(mut items: Vec<String>) -> Vec<String> {
    let more = items.split_off(items.len().min(LISTED_MAX)).len();
    items.extend((more > 0).then(|| format!("{more} more")));
    items
}

/// Returns the headline about the highest load that the system can take at its current size.
fn limit(capacity: &Capacity) -> String {
    let without = match &capacity.worst_losses[..] {
        [] => String::new(),
        losses => format!("Without {}, the", listed(losses.to_vec()).join(" or ")),
    };
    let subject = if without.is_empty() { "The" } else { &without };
    let today = rate(capacity.rate);
    let limit = capacity.max_rate.unwrap_or(0.0);
    let headroom = capacity.headroom.unwrap_or(0.0);
    match capacity.status {
        Status::Limited => {
            let (interval, is_certain) = match (capacity.max_rate_low, capacity.max_rate_high) {
                (Some(low), Some(high)) => (format!("{} to {}", number(low), number(high)), low >= capacity.rate),
                (Some(low), None) => (format!("at least {}", number(low)), low >= capacity.rate),
                _ if capacity.stopped_early => ("no interval yet".to_owned(), false),
                _ => ("no interval: too few replications or requests".to_owned(), false),
            };
            let room = match headroom {
                _ if capacity.widest_unknown.is_some() && capacity.is_rate_in_range() => {
                    format!("Today's {today} may already be too much")
                }
                ..0.0 => format!("Today's {today} is too much by {:.0}%", -100.0 * headroom / (1.0 + headroom)),
                _ if capacity.widest_unknown.is_some() && is_certain => {
                    let low = capacity.max_rate_low.unwrap_or(limit);
                    format!("The lower end is {:.0}% above today's {today}", 100.0 * (low / capacity.rate - 1.0))
                }
                _ if is_certain => format!("That is {:.0}% above today's {today}", 100.0 * headroom),
                _ => format!("Today's {today} may already be too much"),
            };
            format!("{subject} checks pass up to {} ({interval}). {room}.", rate(limit))
        }
        Status::FailsAtAnyLoad => format!("{subject} checks fail at any load, down to {}.", rate(capacity.tried.0)),
        Status::PassesAtEveryLoad => {
            let doubt = "The scenario may lack a limit that the real system has, such as `workers`, `cores` or a pool";
            format!("{subject} checks pass at every load tried, up to {}. {doubt}.", rate(capacity.tried.1))
        }
        _ => "No limit was found before the work was stopped.".to_owned(),
    }
}

fn sized(sizing: &Sizing) -> String {
    let target = rate(sizing.rate);
    let Some(Cost { unit, today, sized, .. }) = sizing.cost else {
        return format!("No number of replicas, connections or nodes passes the checks at {target}.");
    };
    let amount =
        |value: f64| if unit == "$/h" { format!("{} per hour", quantity(value, "$")) } else { quantity(value, unit) };
    let cost = format!("{} (today {})", amount(sized), amount(today));
    match (sizing.is_confirmed, sizing.checks.iter().all(|check| check.is_certain)) {
        (false, _) => {
            format!("Sizes were found for {target}, but they fail on fresh seeds. They take {cost}.")
        }
        (true, is_certain) => {
            let which = if sizing.changes.is_empty() { "Today's sizes are the cheapest" } else { "The cheapest sizes" };
            let verb = if sizing.changes.is_empty() { ", and take" } else { " take" };
            let doubt = if is_certain { "" } else { " They pass narrowly, so a single run can fail." };
            format!("{which} for {target}{verb} {cost}.{doubt}")
        }
    }
}

fn checks(label: &'static str, checks: &[CheckValue]) -> Vec<(&'static str, String)> {
    let describe = |check: &CheckValue| match check.value {
        Some(value) if !check.passes && check.is_certain && !check.reason.is_empty() => {
            format!("{}: {}; {}", check.check, against_target(value, &check.unit, &check.check), check.reason)
        }
        Some(value) => format!("{}: {}", check.check, against_target(value, &check.unit, &check.check)),
        None => format!("{}: {}", check.check, check.reason),
    };
    listed(checks.iter().map(describe).collect()).into_iter().map(|text| (label, text)).collect()
}

fn bottleneck(found: &Bottleneck, first: &Bottleneck) -> String {
    let mut text = found.name.clone();
    if !std::ptr::eq(found, first) {
        let again = if found.name == first.name { " again" } else { "" };
        text += &format!("{again}, at about {} with four times the capacity of {}", rate(found.rate), first.name);
    } else if let Some(percent) = found.utilisation {
        text += &format!(", {percent:.0}% busy at the limit");
    }
    text.extend(
        found.cause.iter().filter(|_| found.utilisation.is_none() || found.is_idle).map(|cause| format!(": {cause}")),
    );
    if found.is_confirmed == Some(false) && std::ptr::eq(found, first) {
        text += ". More capacity for it alone does not raise the limit by 10%";
    }
    text
}

fn widest(WidestUnknown { subject, worst, max_rate, measure, .. }: &WidestUnknown) -> String {
    let advice = measure.as_ref().map(|measure| format!("; {measure}")).unwrap_or_default();
    format!("if {subject} is {worst}, the limit is {}{advice}", rate(*max_rate))
}

fn utilisation_law(capacity: &Capacity) -> Option<String> {
    let bound = |own: &UtilisationBound| {
        format!("{} use all the CPU of {}", rate(own.rate), own.service.as_deref().unwrap_or("the nodes"))
    };
    let worst =
        capacity.utilisation_bound_low.iter().map(|own| format!("with the unknowns at their worst, {}", bound(own)));
    let all: Vec<String> = capacity.utilisation_bound.iter().map(bound).chain(worst).collect();
    (!all.is_empty()).then(|| all.join("; "))
}

fn recovery(recovery: &Recovery) -> String {
    let [length, within] = [recovery.overload_s, recovery.within_s].map(SimDuration::from_secs_f64);
    let overload = format!("{length} at {}", rate(recovery.overload_rate));
    if !recovery.is_metastable {
        return format!("{}. Up to there, requests recover from {overload}", rate(recovery.max_rate));
    }
    let from = match recovery.max_rate {
        0.0 => "none. At any load".to_owned(),
        limit => format!("{}. Above that", rate(limit)),
    };
    let cause = recovery.cause.as_ref().map(|cause| format!(" ({cause})")).unwrap_or_default();

    format!("{from}, the system is metastable: {within} after {overload}, it is not recovering{cause}")
}

fn guesses(Guesses { count, varied, decisive, .. }: &Guesses, is_sizing: bool) -> Vec<(&'static str, String)> {
    let effect = if is_sizing { "make these sizes fail" } else { "move the limit by over 10%" };
    let outcome = match (varied, decisive.len()) {
        (0, _) => String::new(),
        (_, 0) => format!(" None of these can {effect}."),
        _ => format!(" These can {effect}:"),
    };
    let describe = |guess: &GuessEffect| {
        let change = if guess.is_doubled { "multiplied" } else { "divided" };
        let change = format!("{change} by {}", f64::from(guess.factor_percent) / 100.0);
        format!("line {}, {} if {change}: {}", guess.line, if guess.is_worse { "worse" } else { "better" }, guess.text)
    };
    let summary = format!("{varied} of {count} were varied across their ranges.{outcome}");
    [summary].into_iter().chain(listed(decisive.iter().map(describe).collect())).map(|text| ("Guesses", text)).collect()
}
