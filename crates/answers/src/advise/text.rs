//! The text output of `gameday advise`: a warning if the fix is incomplete, the ranking, and the evidence.

use gameday_studies::study::{
    CheckResult, ExtraCost, INDIFFERENCE, Mitigation, Outcome, Reason, Recommendation, Rejection, Shift, Standing,
};
use reports::terminal::wrapped;
use sim_core::harm::Harm;
use sim_core::metric::{self, FAILURE_MS};
use sim_core::metric_value::{Attention, Metric};
use sim_core::results::Verdict;

use reports::shell_words::quoted;

/// The minimum number of runs for a meaningful ranking. With fewer, almost no candidate change has been run twice.
const RUNS_LEAST: u64 = 8;
/// The maximum number of rejected candidate changes that are listed in each category: unsafe, and not testable.
const REJECTIONS_LISTED: usize = 3;

pub(super) const REPEATS_CALLS: &str = "a retry or a hedge sends a call again, so the call must be safe to repeat. \
    For example, a payment needs an idempotency key";

/// Formats the complete `advise` output for a terminal that is `columns` wide.
pub fn describe(recommendation: &Recommendation, columns: usize) -> String {
    let paragraph = |sentences: Vec<String>| -> String {
        sentences.iter().flat_map(|sentence| wrapped(sentence, columns)).map(|line| line + "\n").collect()
    };
    let sections = match &recommendation.overload {
        Some(message) => vec![
            paragraph(vec![format!("No change could be evaluated: without one, {message}.")]),
            paragraph(diagnosis(recommendation)),
        ],
        None => vec![
            paragraph(recommendation.missed.iter().map(|missed| format!("Warning: {}.", missed.describe())).collect()),
            paragraph(shortcomings(recommendation)),
            table(recommendation, columns),
            paragraph([diagnosis(recommendation), achievements(recommendation)].concat()),
            rejections(recommendation, columns),
            paragraph(method(recommendation)),
        ],
    };
    sections.into_iter().filter(|section| !section.is_empty()).collect::<Vec<_>>().join("\n")
}

/// Builds a prominent warning about the checks that still fail with the top-ranked change, or with the unchanged
/// scenario if no change helps.
pub(super) fn shortcomings(recommendation: &Recommendation) -> Vec<String> {
    let best = recommendation.outcomes.first();
    let outcome = recommendation.outcome();
    let conditions = outcome.conditions.iter().filter(|condition| condition.verdict != Verdict::Pass);
    // A fault that hit nothing already has a warning.
    let conditions =
        conditions.filter(|condition| recommendation.missed.iter().all(|own| own.name != condition.subject));
    let conditions: Vec<String> = conditions.map(|condition| format!("Condition: {}.", condition.describe())).collect();
    let with = |verdict: Verdict| outcome.checks.iter().filter(move |check| check.verdict == verdict);
    let unmet: Vec<&CheckResult> = with(Verdict::Fail).chain(with(Verdict::Inconclusive)).collect();
    // Undecided checks are listed, but are not counted beside failed ones.
    let count = Some(with(Verdict::Fail).count()).filter(|failed| *failed > 0).unwrap_or(unmet.len());
    let all = outcome.checks.len();
    let (tried, offered) = recommendation.advice.tried;
    let heading = match best {
        _ if unmet.is_empty() && conditions.is_empty() => return Vec::new(),
        Some(_) if outcome.is_acceptable => "INCONCLUSIVE: the top change is not shown to pass.".to_owned(),
        None if outcome.is_acceptable => "INCONCLUSIVE: the scenario is not shown to pass.".to_owned(),
        Some(_) if unmet.is_empty() => "NOT ENOUGH: even with the top change, a condition is not met.".to_owned(),
        None if tried < offered && unmet.iter().any(|check| check.value.is_some()) && !recommendation.was_stopped => {
            format!(
                "UNDECIDED: {count} of {all} checks {} not met, and only {tried} of {offered} changes were tested. Raise --runs.",
                are(count)
            )
        }
        None if unmet.is_empty() => "NOT FIXED: a condition is not met, and no safe change was found.".to_owned(),
        Some(_) => format!("NOT ENOUGH: even with the top change, {count} of {all} checks {} not met.", are(count)),
        None if unmet.iter().all(|check| check.value.is_none()) => format!("{count} of {all} checks had no data."),
        None if tried == 0 => {
            format!("NOT FIXED: {count} of {all} checks {} not met, and no change was tested.", are(count))
        }
        None if recommendation.was_stopped => {
            format!(
                "UNDECIDED: {count} of {all} checks {} not met. Testing stopped before any change was confirmed.",
                are(count)
            )
        }
        None => format!("NOT FIXED: {count} of {all} checks {} not met, and no safe change helped.", are(count)),
    };
    let detail = |check: &CheckResult| {
        let value = check
            .value
            .map_or("no data".to_owned(), |value| reports::terminal::against_target(value, &check.unit, &check.demand));
        let because = if check.reason.is_empty() { String::new() } else { format!("; {}", check.reason) };
        format!("{}: {value}, target {}{because}.", check.name, check.demand)
    };
    [heading].into_iter().chain(unmet.into_iter().map(detail)).chain(conditions).collect()
}

fn are(count: usize) -> &'static str {
    if count == 1 { "is" } else { "are" }
}

pub fn diagnosis(recommendation: &Recommendation) -> Vec<String> {
    let sentences = reports::describe_worst_incident(&recommendation.baseline);
    if sentences.is_empty() { vec![no_incident(recommendation).to_owned()] } else { sentences }
}

/// Describes a baseline that has no incident.
pub(super) fn no_incident(recommendation: &Recommendation) -> &'static str {
    match recommendation.advice.standing {
        Standing::Well => "The baseline has no incident, failed check or bad request, so there is nothing to fix.",
        _ => "The baseline has no incident.",
    }
}

/// Describes whether the top-ranked change meets the SLO and the checks, and which harm remains with it.
pub(super) fn achievements(recommendation: &Recommendation) -> Vec<String> {
    let Some(best) = recommendation.outcomes.first() else { return Vec::new() };
    let mut sentences = Vec::from_iter(
        match (best.meets_slo(), best.meets_checks()) {
            (_, Some(true)) if !best.is_acceptable => Some("The top change meets all checks, but not all conditions."),
            (Some(true), Some(true)) => Some("The top change meets the SLO and all checks."),
            (Some(true), _) => Some("The top change meets the SLO, but not all checks."),
            (None, Some(true)) => Some("The top change meets all checks. The scenario has no SLO."),
            (None, None) => {
                Some("The scenario has no SLO or other entry in `expect` to verify the top change against.")
            }
            _ => None,
        }
        .map(str::to_owned),
    );
    let marginal =
        best.checks.iter().filter(|check| check.verdict == Verdict::Pass && check.met_in < best.replications);
    sentences.extend(marginal.map(|CheckResult { name, met_in, .. }| {
        format!("It meets {name} on average, but in only {met_in} of {} replications.", best.replications)
    }));
    let size = |(harm, size): &(Harm, f64)| format!("{} ({})", harm.label(), quantity(*size, harm.unit()));
    let remaining: Vec<String> = best.harm.iter().map(size).collect();
    sentences.push(match remaining.is_empty() {
        true => "With it, no incident occurs.".to_owned(),
        false => format!("Harm that remains with it, per run: {}.", remaining.join(", ")),
    });
    sentences.extend((!best.gives_up.is_empty()).then(|| format!("It gives up {}.", best.gives_up.join(" and "))));
    if recommendation.outcomes.iter().any(|outcome| outcome.repeats_calls) {
        sentences.push(format!("Warning: {REPEATS_CALLS}."));
    }
    sentences
}

/// Returns the column heading for the goal metric, and whether to show 100% minus its value. An error rate is easier to
/// read than a success rate.
pub fn column(metric: &Metric) -> (String, bool) {
    let label = metric.label();
    match label.as_str() {
        metric::GOOD_SHARE => ("bad requests".to_owned(), true),
        metric::OK_SHARE => ("error rate".to_owned(), true),
        metric::LATENCY_ALL_P99 => ("p99 latency".to_owned(), false),
        _ => (harm_of(metric).map_or(label, Harm::label), false),
    }
}

fn harm_of(metric: &Metric) -> Option<Harm> {
    Harm::ALL.iter().copied().find(|harm| harm.metric() == metric.name)
}

/// Formats a value of the goal metric with its unit, converting a success rate to a failure rate.
pub(super) fn goal_value(metric: &Metric, value: f64) -> String {
    let value = if column(metric).1 { 100.0 - value } else { value };
    let unit = &metric.unit;
    format!("{}{}{unit}", digits(value, value), if unit == "%" { "" } else { " " })
}

/// Formats the ranking table with one line per change, or two if one line would be wider than `columns`.
fn table(recommendation: &Recommendation, columns: usize) -> String {
    let Recommendation { advice, without_change, outcomes, .. } = recommendation;
    let metric = &advice.results.metrics[advice.metric];
    let (name, is_complement) = column(metric);
    let estimate = |point: usize| &advice.results.points[point].estimates[advice.metric];
    let is_placeholder = |point: usize| {
        metric.unit == "ms"
            && metric.name.contains("latency")
            && estimate(point).samples.iter().any(|value| *value >= FAILURE_MS)
    };
    let value = |point: usize| match is_placeholder(point) {
        true => "n/a (failed requests)".to_owned(),
        false => goal_value(metric, estimate(point).mean),
    };
    let checks = |outcome: &Outcome| match outcome.verdict {
        _ if without_change.checks.is_empty() => String::new(),
        Verdict::Pass => "pass".to_owned(),
        Verdict::Fail => "FAIL".to_owned(),
        Verdict::Inconclusive => "inconclusive".to_owned(),
    };
    let row = |(fix, outcome): (&Mitigation, &Outcome)| {
        let difference = if is_complement { -fix.effect.difference } else { fix.effect.difference };
        let half = fix.effect.interval.map(|(low, high)| format!(" ± {}", digits((high - low) / 2.0, difference)));
        let difference = match is_placeholder(0) || is_placeholder(fix.point) {
            true => "n/a".to_owned(),
            false => format!("{}{}", signed(difference), half.unwrap_or_default()),
        };
        let label = advice.results.points[fix.point].label.clone();
        [label, value(fix.point), difference, checks(outcome), cost(fix, outcome), options(&fix.set)]
    };
    let heading = if without_change.checks.is_empty() { "" } else { "checks" };
    let mut rows = vec![
        ["candidate change", &name, "difference", heading, "cost", ""].map(str::to_owned),
        ["baseline".to_owned(), value(0), String::new(), checks(without_change), String::new(), String::new()],
    ];
    rows.extend(advice.cures.iter().zip(outcomes).map(row));

    let width = |column: usize| rows.iter().map(|row| row[column].chars().count()).max().unwrap_or(0);
    let [a, b, c, d, e, f] = [0, 1, 2, 3, 4, 5].map(width);
    let gap = if d == 0 { "" } else { "  " };
    let numbers = b + c + d + e + 6 + gap.len();
    let apart = if a + numbers + f + 2 > columns { "\n    " } else { "  " };
    // Wrap a long description onto further lines, so that the numbers stay on the screen.
    let a = a.min(columns.saturating_sub(numbers).max(columns / 2));
    let mut text = String::new();
    for [label, value, difference, checks, cost, set] in &rows {
        let lines = wrapped(label, a);
        let (first, rest) = lines.split_first().map_or(("", &[][..]), |(first, rest)| (first, rest));
        let rest: String = rest.iter().flat_map(|line| ["\n  ", line]).collect();
        let row = format!("{first:a$}  {value:>b$}  {difference:>c$}  {checks:d$}{gap}{cost:e$}{rest}{apart}{set}");
        text.extend(row.lines().map(str::trim_end).filter(|line| !line.is_empty()).flat_map(|line| [line, "\n"]));
    }
    text
}

/// Lists the rejected candidate changes: those that would have helped but are unsafe, and those that could not be
/// tested.
fn rejections(recommendation: &Recommendation, columns: usize) -> String {
    let Recommendation { advice, rejected, .. } = recommendation;
    if rejected.is_empty() || advice.standing == Standing::Well {
        return String::new();
    }
    let metric = &advice.results.metrics[advice.metric];
    // Among the unsafe changes, list those that would have helped. If none would have helped, list the others instead.
    let is_any_helpful = rejected.iter().any(|rejection| rejection.helps);
    let unsafe_ones =
        rejected.iter().filter(|rejection| rejection.value.is_some() && rejection.helps == is_any_helpful);
    let untested = rejected.iter().filter(|rejection| rejection.value.is_none()).take(REJECTIONS_LISTED);
    let listed: Vec<&Rejection> = unsafe_ones.take(REJECTIONS_LISTED).chain(untested).collect();
    let mut text = match rejected.len() {
        all if listed.len() < all => format!("Rejected {all} changes (--format json lists them all), including:\n"),
        _ => "Rejected:\n".to_owned(),
    };
    for Rejection { change, value, reasons, .. } in listed {
        let value = value.filter(|value| metric.unit != "ms" || *value < FAILURE_MS);
        let effect = value.map(|value| format!(" ({}: {})", column(metric).0, goal_value(metric, value)));
        let sentence = format!("{change}{}: {}.", effect.unwrap_or_default(), explain(&reasons[0]));
        for (index, line) in wrapped(&sentence, columns.saturating_sub(4)).iter().enumerate() {
            text += &format!("{}{line}\n", if index == 0 { "  - " } else { "    " });
        }
    }
    text
}

/// Why a candidate was rejected, as a clause.
pub fn explain(reason: &Reason) -> String {
    let moved = |Shift { name, unit, before, after, .. }: &Shift| {
        format!("{name}, from {} to {}", quantity(*before, if unit == "%" { "%" } else { "" }), quantity(*after, unit))
    };
    match reason {
        Reason::Invalid(error) => format!("the scenario would be invalid: {error}"),
        Reason::ChangesTest(part) => format!("it changes the {part} of the test, not the system"),
        Reason::Panicked => "its simulation panicked, which is a bug in gameday".to_owned(),
        Reason::TooLarge => "its simulation exceeded the size limit".to_owned(),
        Reason::BreaksCheck(shift) => format!("it breaks the check {}", moved(shift)),
        Reason::BreaksCondition(what) => format!("with it, {what}"),
        Reason::WorsensCheck(shift) => format!("it worsens the failing check {}", moved(shift)),
        Reason::IncreasesHarm(shift) => format!("it increases {}", moved(shift)),
        Reason::PostponesHarm(_) => "it only postpones the dead letters, as the messages stay in the queue".to_owned(),
        Reason::PostponesLeak(service) => format!("it only postpones the OOM kills, as {service} leaks memory"),
        Reason::BlocksHealthyRelease(release) => format!("a healthy version of {release} would not be promoted"),
        Reason::StallsRelease(release) => format!("{release} is neither promoted nor rolled back"),
        Reason::PromotesHarmfulRelease(release) => format!("it still promotes {release}, which is harmful"),
        Reason::UntestedRelease(release) => format!("it could not be tested with a healthy version of {release}"),
    }
}

/// How the changes were ranked, and how thoroughly they were tested.
pub fn method(Recommendation { advice, was_stopped, .. }: &Recommendation) -> Vec<String> {
    let (tried, all) = advice.tried;
    if advice.standing == Standing::Well {
        let hint = "To rank them by a metric, use --goal, such as --goal 'min p99'.";
        return Vec::from_iter((all > 0).then(|| format!("None of the {all} candidate changes was tested. {hint}")));
    }
    let metric = &advice.results.metrics[advice.metric];
    let within = advice.within.map_or("its latency threshold".to_owned(), |within| within.to_string());
    let other_goal = |what: &str| format!("Changes are ranked by {what}. Use --goal to rank them by another metric.");
    let mut sentences = Vec::from_iter(match (advice.standing, metric.label().as_str()) {
        _ if metric.attention == Attention::Loss => Some(other_goal("data loss")),
        (Standing::NearlyWell, _) => {
            Some(format!("Almost no request failed or took longer than {within}, so changes are ranked by latency."))
        }
        (_, metric::GOOD_SHARE) => Some(format!("A bad request fails or takes longer than {within}.")),
        (_, metric::OK_SHARE) => Some("The error rate counts failed requests only, not slow ones.".to_owned()),
        _ => harm_of(metric).map(|harm| other_goal(&format!("harm ({})", harm.label()))),
    });
    let alike = 100.0 * INDIFFERENCE;
    sentences.extend(match advice.cures.len() {
        0 if advice.runs < RUNS_LEAST => Some("There were too few runs to evaluate the changes.".to_owned()),
        0 if *was_stopped => Some("It was stopped before any change was confirmed to help.".to_owned()),
        0 => Some("None of the tested changes helps and is safe.".to_owned()),
        1 => None,
        _ => Some(format!(
            "If two effects differ by less than {alike}% of the largest effect, the cheaper change ranks first."
        )),
    });
    let rest = if tried < all { format!(" of {all}") } else { String::new() };
    let pairs = match advice.pairs {
        0 => String::new(),
        1 => " and 1 combination or larger step".to_owned(),
        pairs => format!(" and {pairs} combinations or larger steps"),
    };
    sentences.push(format!("Tested {tried}{rest} changes{pairs} in {} runs.", advice.runs));
    if *was_stopped && !advice.cures.is_empty() {
        sentences.push("Testing was stopped early.".to_owned());
    }
    sentences.extend(match all - tried {
        0 => None,
        1 => Some("1 change was not tested.".to_owned()),
        untested => Some(format!("{untested} changes were not tested.")),
    });
    sentences.push(match advice.probability {
        Some(probability) => {
            format!(
                "With {:.0}% probability, no tested change is meaningfully better than the top one.",
                100.0 * probability
            )
        }
        None => "More runs (--runs, --budget) may change the ranking.".to_owned(),
    });
    sentences
}

fn options(set: &[String]) -> String {
    set.iter().map(|set| format!("--set {}", quoted(set))).collect::<Vec<_>>().join(" ")
}

pub fn cost(fix: &Mitigation, outcome: &Outcome) -> String {
    let hours = (fix.server_hours.abs() >= 0.0005).then(|| format!("{} replica-hours", signed(fix.server_hours)));
    let extra = outcome.extra_costs.iter().map(|cost| match cost {
        ExtraCost::Cpu => "more CPU".to_owned(),
        other => format!("more {}", other.id()),
    });
    let costs: Vec<String> = hours.into_iter().chain(extra).collect();
    if costs.is_empty() { "none".to_owned() } else { costs.join(", ") }
}

/// A value with its unit. A percentage keeps enough places to be compared with an SLO.
fn quantity(value: f64, unit: &str) -> String {
    match unit {
        _ if value.is_nan() => "no data".to_owned(),
        "%" => format!("{}%", format!("{value:.3}").trim_end_matches('0').trim_end_matches('.')),
        "ms" if value >= FAILURE_MS => "n/a (failed requests)".to_owned(),
        _ if value.fract() == 0.0 => format!("{value} {unit}").trim_end().to_owned(),
        _ => format!("{} {unit}", digits(value, value)).trim_end().to_owned(),
    }
}

/// Formats `value` with zero to three decimal places, chosen to suit a number of the size of `like`. Larger numbers get
/// fewer places.
fn digits(value: f64, like: f64) -> String {
    let places = match like.abs() {
        0.0 => 0,
        size if size >= 100.0 => 0,
        size if size >= 1.0 => 1,
        size if size >= 0.1 => 2,
        _ => 3,
    };
    format!("{value:.places$}")
}

fn signed(value: f64) -> String {
    format!("{}{}", if value < 0.0 { '−' } else { '+' }, digits(value.abs(), value))
}
