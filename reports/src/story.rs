//! The first thing a reader should know, in a sentence, and the few that follow from it.
//!
//! What a person on call would say: which check failed, when customers were served badly and whether that ended, and
//! only then how much that is of the whole run. Sentences state what was measured; what could not be measured is left
//! out, never guessed.

mod cluster;
mod delivery;
mod why;

use sim_core::metric;
use sim_core::results::{Alarm, DegradedPeriod, Notice, Results, Series, Verdict};

use crate::checks;
use crate::figures;
use crate::words;

/// A headline with the sentences below it.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Story {
    pub(crate) headline: String,
    pub(crate) details: Vec<String>,
    /// In which colour the headline is told: fail where a check failed, inconclusive where customers were served badly.
    pub(crate) verdict: Verdict,
}

/// The percentage of late answers that is told.
const LATE_TOLD: f64 = 1.0;
/// From this percentage of late answers on nobody wanted them sooner.
const MEANT: f64 = 50.0;
/// Troubles that have a sentence of their own.
const TROUBLES_TOLD: usize = 3;

/// What `results` say, in words: what failed first, then when customers were served badly, then all else.
pub(crate) fn story(results: &Results) -> Story {
    let mut sentences: Vec<String> = broken_promises(results).chain(failed_checks(results)).collect();
    let lost = lost(results);
    let is_well =
        results.troubles.is_empty() && lost.is_empty() && open_share(results).is_none_or(|share| share < OVERRUN);
    let verdict = match (sentences.is_empty(), is_well) {
        (false, _) => Verdict::Fail,
        (true, false) => Verdict::Inconclusive,
        (true, true) => Verdict::Pass,
    };
    let whose = |at: usize| match (results.replications, results.troubled) {
        (0 | 1, _) => String::new(),
        _ if at > 0 => "In the same run, ".to_owned(),
        (all, some) if some < all => format!("In {some} of {all} runs, "),
        _ => "In every run, in the first ".to_owned(),
    };
    // Where so many wait, all that is said of those who were answered misleads.
    let (overrun, unfinished) = match open_share(results) {
        Some(share) if share >= OVERRUN => (unfinished(results), None),
        _ => (None, unfinished(results)),
    };
    sentences.extend(overrun);
    let troubles = results.troubles.iter().enumerate().take(TROUBLES_TOLD);
    for (at, trouble) in troubles {
        sentences.push(told(results, trouble, &whose(at)));
        sentences.extend(why::told(&trouble.why, at.checked_sub(1).map(|before| &results.troubles[before].why)));
    }
    sentences.extend(match results.troubles.len().saturating_sub(TROUBLES_TOLD) {
        0 => None,
        1 => Some("There was one more such time.".to_owned()),
        more => Some(format!("There were {more} more such times.")),
    });
    sentences.extend(lost);
    sentences.push(whole(results));
    let is_explained = results.troubles.iter().any(|trouble| !trouble.why.chain.is_empty());
    if !is_explained
        && (verdict != Verdict::Pass
            || unfinished.is_some()
            || late(results).is_some()
            || total_ok(results).is_some_and(|ok| ok < 100.0))
    {
        sentences.extend(why::scattered(results));
    }
    sentences.extend(missed(results));
    sentences.extend(for_nothing(results));
    sentences.extend(untraced(results));
    sentences.extend(broken_traces(results));
    sentences.extend(unwritten(results));
    sentences.extend(unfollowed(results));
    sentences.extend(unfinished);
    sentences.extend(other_checks(results));
    sentences.extend(delivery::sentences(results));
    sentences.extend(cluster::sentences(results));
    if results.warm_up_seconds > 0.0 {
        sentences.push(format!("Figures leave out a warm-up of {}.", words::length(results.warm_up_seconds)));
    }
    Story { headline: sentences.remove(0) + &guessed(results), details: sentences, verdict }
}

/// " It rests on 5 figures that nobody has given." Whatever else is told does, too.
fn guessed(results: &Results) -> String {
    let count = results.tables.iter().find(|table| table.name == "guesses").map_or(0, |table| table.rows.len());
    if count == 0 {
        return String::new();
    }
    format!(" It rests on {} that nobody has given.", words::plural(count as f64, "figure"))
}

/// "Promises of config were not kept: a write that was acknowledged is lost, first at 3min." No figure says that.
fn broken_promises(results: &Results) -> impl Iterator<Item = String> {
    let broken = results.checks.iter().filter(|check| check.verdict == Verdict::Fail && check.value.is_none());
    broken.map(|check| {
        let mut text = format!("{} were not {}: {}.", check.figure, check.demand, check.reason);
        text[..1].make_ascii_uppercase();
        text
    })
}

/// "1 of 3 checks failed: p99 latency of crowd was 312 ms, not below 250ms."
fn failed_checks(results: &Results) -> Option<String> {
    let measured = results.checks.iter().filter(|check| check.value.is_some());
    let failed: Vec<_> = measured.filter(|check| check.verdict == Verdict::Fail).collect();
    let one = |check: &&sim_core::results::Check| {
        let during = if check.during == "whole run" { String::new() } else { format!(" ({})", check.during) };
        format!("{}{during} was {}, not {}", words::spoken(&check.figure), checks::found(check, false), check.demand)
    };
    let named: Vec<String> = failed.iter().take(TROUBLES_TOLD).map(one).collect();
    let of = words::plural(results.checks.len() as f64, "check");
    let more = match failed.len().saturating_sub(named.len()) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    (!failed.is_empty()).then(|| format!("{} of {of} failed: {}{more}.", failed.len(), named.join("; ")))
}

/// "6,055 acknowledged writes of orders were lost." Whoever made them was told that all is well, and no figure of requests shows it.
fn lost(results: &Results) -> Vec<String> {
    let [lost, destroyed] =
        [("lost", "acknowledged writes of {} were lost"), ("destroyed", "records of {} were destroyed")];
    [lost, destroyed].iter().flat_map(|(name, what)| told_of(results, name, what)).collect()
}

/// "9,076 reads of profiles missed a write that was acknowledged." What no figure of requests shows either, though nothing is lost.
fn missed(results: &Results) -> Vec<String> {
    const MISSED: [(&str, &str); 5] = [
        ("stale", "reads of {} missed a write that was acknowledged"),
        ("skipped", "records of {} were never handled"),
        (metric::HANDLED_AGAIN, "records of {} were handled again"),
        (metric::DEAD_LETTERS, "messages of {} were given up, as dead letters"),
        ("dropped", "messages of {} were dropped"),
    ];
    MISSED.iter().flat_map(|(name, what)| told_of(results, name, what)).collect()
}

/// "The alert HighLatency rang 3 times though nobody was served badly."
fn for_nothing(results: &Results) -> Option<String> {
    let alerts =
        results.of_kind("alert").filter(|figure| figure.metric.name == metric::RANG_FOR_NOTHING && figure.value > 0.0);
    let names: Vec<&str> = alerts.map(|figure| figure.metric.subject.as_str()).collect();
    let more = names.len().saturating_sub(TROUBLES_TOLD);
    let named = names.iter().take(TROUBLES_TOLD).copied().collect::<Vec<_>>().join(", ");
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    (!names.is_empty()).then(|| format!("Rang though nobody was served badly: {named}{more}."))
}

/// "Of 4,120 failed requests 3 left a trace." What those who look into an outage will have.
fn untraced(results: &Results) -> Option<String> {
    let share = results.figure("telemetry", "traces", metric::TRACED_OF_FAILED)?.value;
    let failed = results.figure("run", "", "failed")?.value;
    let [traced, failed] = [share / 100.0 * failed, failed].map(|count| words::count(count.round()));
    let on_average = if results.replications > 1 { " on average" } else { "" };
    Some(format!("Of {failed} failed requests {traced} left a trace{on_average}."))
}

/// "Traces break at shop: 0 % of them are whole."
fn broken_traces(results: &Results) -> Option<String> {
    let whole = results.figure("telemetry", "traces", "whole").filter(|whole| whole.value < 100.0)?;
    let breaks = results.of_kind("telemetry").filter(|figure| figure.value > 0.0);
    let names: Vec<&str> = breaks.filter_map(|figure| figure.metric.name.strip_prefix("broken_by.")).collect();
    Some(format!("Traces break at {}: {} % of them are whole.", names.join(", "), words::percentage(whole.value)))
}

/// "87.0 % of all log lines about failed calls were lost."
fn unwritten(results: &Results) -> Option<String> {
    let lost = results.figure("telemetry", "logs", metric::LOST_OF_FAILED).filter(|lost| lost.value > 0.0)?;
    Some(format!("{} % of all log lines about failed calls were lost.", words::percentage(lost.value)))
}

/// "Not watched as it is written: HighMemory: never had data: there was no container_memory_rss."
fn unfollowed(results: &Results) -> Option<String> {
    let flaws = results.entries("monitoring", ["of", "flaw"]);
    let named: Vec<String> = flaws.iter().take(TROUBLES_TOLD).map(|[of, flaw]| format!("{of}: {flaw}")).collect();
    let more = match flaws.len() - named.len() {
        0 => String::new(),
        more => format!("; and {more} more in monitoring.csv"),
    };
    (!flaws.is_empty()).then(|| format!("Not watched as it is written: {}{more}.", named.join("; ")))
}

/// So many of these, for each component that has any.
fn told_of(results: &Results, name: &str, what: &str) -> Vec<String> {
    let figures = results.of_kind("component").filter(|figure| figure.metric.name == name && figure.value > 0.0);
    let counted = figures.filter(|figure| figure.metric.unit != "answers");
    let on_average = if results.replications > 1 { " on average" } else { "" };
    counted
        .map(|figure| {
            let count = words::count(figure.value);
            format!("{count} {}{on_average}.", what.replace("{}", &figure.metric.subject))
        })
        .collect()
}

/// "All 3 checks passed." Said last: it is no news beside an outage.
fn other_checks(results: &Results) -> Option<String> {
    let sum = checks::sum(results);
    let is_told = !results.checks.is_empty() && results.checked(Verdict::Fail) == 0;
    is_told.then(|| format!("{}{}.", sum[..1].to_uppercase(), &sum[1..]))
}

/// "From 0:05:00 to 0:05:45 51 % of crowd's requests failed, 74 % at worst; it recovered by itself. Just before, requests
/// rose from 250 to 1,700 a second."
fn told(results: &Results, trouble: &DegradedPeriod, whose: &str) -> String {
    let bad = trouble.failed + trouble.late;
    let share = |share: f64| format!("{} %", words::grouped(100.0 * share, if share < 0.0995 { 1 } else { 0 }));
    let who = match trouble.kind.as_str() {
        "region" => format!("requests from {}", trouble.subject),
        _ if results.of_kind("workload").any(|figure| figure.metric.subject != trouble.subject) => {
            format!("{}'{} requests", trouble.subject, if trouble.subject.ends_with('s') { "" } else { "s" })
        }
        _ => "all requests".to_owned(),
    };
    let slowly = format!("took over {}", words::length(trouble.limit_s));
    let how = match trouble.late as f64 / bad as f64 {
        late if late < 0.05 => "failed".to_owned(),
        late if late > 0.95 => slowly,
        _ => format!("failed or {slowly}"),
    };
    let when = match (trouble.from_s.map(words::clock), trouble.to_s.map(words::clock)) {
        (Some(from), Some(to)) => format!("from {from} to {to}"),
        (Some(from), None) => format!("from {from} to the end"),
        (None, Some(to)) => format!("from the beginning to {to}"),
        (None, None) => "all the time".to_owned(),
    };
    let mut text = format!("{whose}{when}, {} of {who} {how}", share(trouble.share()));
    text[..1].make_ascii_uppercase();
    if trouble.worst.0 > 1.3 * trouble.share() && (trouble.from_s.is_some() || trouble.to_s.is_some()) {
        let bursts = if trouble.in_bursts { " in bursts" } else { "" };
        text.push_str(&format!("{bursts}, {} at worst", share(trouble.worst.0)));
    }
    text.push_str(match (trouble.from_s, trouble.to_s) {
        (_, Some(to)) if has_ceased(results, trouble, to) => "; then no more of them were sent.",
        (_, Some(_)) => "; then it was well again.",
        (Some(_), None) => "; it did not recover.",
        (None, None) => ".",
    });
    if let Some(trigger) = &trouble.trigger {
        text.push_str(&format!(" Just before: {trigger}."));
    }
    if !trouble.in_force.is_empty() {
        text.push_str(&format!(" Still in force: {}.", trouble.in_force.join(", ")));
    }
    text + &noticed(trouble)
}

/// Whether a workload has sent nothing since its trouble ended: then nothing shows that it was well again.
fn has_ceased(results: &Results, trouble: &DegradedPeriod, to: f64) -> bool {
    let traffic = results.series.iter().filter(|series| series.name == "traffic" && series.kind == trouble.kind);
    let theirs = traffic.flat_map(|series| &series.groups).find(|group| group.subject == trouble.subject);
    theirs.is_some_and(|group| group.t_s.iter().zip(&group.values[0]).all(|(at, offered)| *at <= to || *offered == 0.0))
}

/// " The alert HighErrorRate rang after 1 min 45 s, and on-call was told after 2 min 15 s."
fn noticed(trouble: &DegradedPeriod) -> String {
    let Alarm { alert, after_s, paged, paged_after_s } = match &trouble.notice {
        Notice::Unwatched => return String::new(),
        Notice::None(None) => return " No alert rang.".to_owned(),
        Notice::None(Some(before)) => {
            return format!(" No other alert rang than {before}, which had been ringing before.");
        }
        Notice::By(alarm) => alarm,
    };
    let rang = format!(" The alert {alert} rang after {}", words::length(*after_s));
    let lasted = trouble.to_s.unwrap_or(f64::INFINITY) - trouble.from_s.unwrap_or(0.0);
    let late = if *after_s > lasted { ", when it was over" } else { "" };
    match paged_after_s {
        Some(after) => format!("{rang}{late}, and {paged} was told after {}.", words::length(*after)),
        None => format!("{rang}{late}, and nobody was told."),
    }
}

/// "0.9 % of 3,926,495 requests in 35 min failed (97 % queue full), p99 212 ± 6 ms."
fn whole(results: &Results) -> String {
    let time = words::length(results.simulated_seconds - results.warm_up_seconds);
    let time = if results.replications > 1 { format!("{} runs of {time}", results.replications) } else { time };
    // Those of which the share is: without a warm-up.
    let measured = figures::run(results).and_then(|row| row.requests).map(|figure| figure.value);
    let all = measured.map_or(results.requests as f64, |each| (each * f64::from(results.replications)).round());
    if all == 0.0 {
        return format!("No requests in {time}.");
    }
    let requests = words::plural(all, "request");
    let failed = match total_ok(results).map(|ok| 100.0 - ok) {
        Some(failed) if failed > 0.0 => {
            let how = if unfinished(results).is_some() { "failed or were never answered" } else { "failed" };
            format!("{} % of {requests} in {time} {how}{}", words::percentage(failed), reasons(results))
        }
        Some(_) => format!("None of {requests} in {time} failed"),
        None => format!("{requests} in {time}"),
    };
    let failed = match late(results) {
        Some(share) => format!("{failed}, {} % took over {}", words::percentage(share), words::length(results.limit_s)),
        None => failed,
    };
    let degraded = results.figure("run", "", metric::DEGRADED_SHARE).map(|figure| figure.value);
    let failed = match degraded.filter(|share| *share >= LATE_TOLD) {
        Some(share) => format!("{failed}, {} % got a degraded answer", words::percentage(share)),
        None => failed,
    };
    let wrong = results.figure("run", "", "accuracy").map(|figure| 100.0 - figure.value);
    let failed = match wrong.filter(|share| *share > 0.0) {
        Some(share) => format!("{failed}, {} % got a wrong answer", words::percentage(share)),
        None => failed,
    };
    format!("{failed}{}.", tail(results).map_or_else(String::new, |tail| format!(", {tail}")))
}

/// The share of all requests that ended well.
fn total_ok(results: &Results) -> Option<f64> {
    if let Some(ok) = figures::run(results).and_then(|row| row.ok) {
        return Some(ok);
    }
    let sum = |name: &str| {
        let of_name = results.of_kind("workload").filter(|figure| figure.metric.name == name);
        of_name.map(|figure| figure.value).sum::<f64>()
    };
    let (ok, failed) = (sum("ok"), sum("failed"));
    (ok + failed > 0.0).then(|| 100.0 * ok / (ok + failed))
}

/// The share of requests that were answered, but late; where that is worth telling.
fn late(results: &Results) -> Option<f64> {
    let share = |name: &str| results.figure("run", "", name).map(|figure| figure.value);
    let late = share(metric::OK_SHARE)? - share(metric::GOOD_SHARE)?;
    // What is slow from beginning to end is how the system is meant to be, unless somebody has said otherwise.
    let is_meant = late > MEANT && results.checks.is_empty();
    (late >= LATE_TOLD && results.limit_s.is_finite() && !is_meant).then_some(late)
}

/// "p99 212 ms", where all requests are of one kind: mixed, it would be nobody's.
fn tail(results: &Results) -> Option<String> {
    let workloads = figures::rows(results, "workload");
    let figure = match &workloads[..] {
        [only] => only.percentiles[2]?,
        [] => results.figure("run", "", metric::LATENCY_P99)?,
        _ => return None,
    };
    let interval = figures::interval(figure);
    // An interval as wide as this does not belong to a steady figure.
    let is_steady = interval.is_none_or(|(low, high)| high - low < STEADY * figure.value);
    let shown = words::with_margin(figure.value, interval.filter(|_| is_steady), &figure.metric.unit);
    let unsteady = if is_steady { "" } else { ", but not steadily" };
    // Those who were refused are not in it.
    let of = if total_ok(results).is_some_and(|ok| ok < 99.0) { " of answers" } else { "" };
    figure.value.is_finite().then(|| format!("p99{of} {shown}{unsteady}"))
}

/// The width of an interval, as a share of its figure, up to which one figure describes a run.
const STEADY: f64 = 0.5;

/// From this percentage of requests on that are still under way at the end, more came than were answered.
const OVERRUN: f64 = 10.0;

/// The percentage of requests that were still under way when the run was over.
fn open_share(results: &Results) -> Option<f64> {
    let row = figures::run(results)?;
    let (requests, ended) = (row.requests?.value, row.ended?);
    Some(100.0 * (requests - ended) / requests)
}

/// "42.2 % of all requests still waited for an answer when the run was over." Said where it matters.
fn unfinished(results: &Results) -> Option<String> {
    let share = open_share(results).filter(|share| *share >= 1.0)?;
    Some(format!("{} % of all requests still waited for an answer when the run was over.", words::percentage(share)))
}

/// " (81 % timeout, 19 % queue full)"
fn reasons(results: &Results) -> String {
    let failed = figures::run(results).map_or_else(Vec::new, |row| row.failed);
    let total: f64 = failed.iter().map(|(_, count)| count).sum();
    let told = failed.iter().take(3).filter(|(_, count)| *count >= 0.01 * total);
    let told =
        told.map(|(reason, count)| format!("{:.0} % {}", 100.0 * count / total, reason.replace(['_', '-'], " ")));
    let told: Vec<String> = told.collect();
    if told.is_empty() { String::new() } else { format!(" ({})", told.join(", ")) }
}

/// The traffic of the run as a whole; that of the only workload if it has no series of its own.
pub(crate) fn total_traffic(results: &Results) -> Option<&Series> {
    let of_kind = |kind: &str| results.series.iter().find(|series| series.name == "traffic" && series.kind == kind);
    of_kind("run").or_else(|| of_kind("workload").filter(|series| series.groups.len() == 1))
}

/// What ± and brackets are, where figures have any.
pub(crate) fn margins(results: &Results) -> Option<&'static str> {
    let with_interval = |figure: &sim_core::figure::MetricValue| Some((figure.value, figures::interval(figure)?));
    let known: Vec<(f64, (f64, f64))> = results.figures.iter().filter_map(with_interval).collect();
    let uneven = known.iter().any(|&(value, ends)| words::is_uneven(value, ends));
    (!known.is_empty()).then_some(match uneven {
        true => "± is half of the 95 % confidence interval, brackets hold both its ends.",
        false => "± is half of the 95 % confidence interval.",
    })
}

#[cfg(test)]
mod tests {
    use sim_core::results::Table;

    use super::*;
    use crate::sample;

    fn told(results: &Results) -> String {
        let story = story(results);
        std::iter::once(story.headline).chain(story.details).collect::<Vec<_>>().join("\n")
    }

    #[test]
    fn guesses_are_told_at_once() {
        let mut results = sample::outage();
        results.tables.push(Table::new(
            "guesses",
            "line,text",
            vec![vec!["7".to_owned(), "rate: \"10/s\",".to_owned()]],
        ));
        assert!(
            story(&results)
                .headline
                .ends_with(" Just before: the fault Crash stock. It rests on 1 figure that nobody has given.")
        );
    }

    #[test]
    fn an_outage_in_words() {
        insta::assert_snapshot!(told(&sample::outage()), @"
        In every run, in the first from 0:10:00 to 0:15:00, 30 % of crowd's requests failed; then it was well again. Just before: the fault Crash stock.
        2.70 % of 10,267,055 requests in 5 runs of 29 min failed (81 % timeout, 19 % queue full).
        Figures leave out a warm-up of 1 min.
        ");
    }

    #[test]
    fn a_cluster_in_words() {
        insta::assert_snapshot!(told(&sample::cluster()), @"
        From 0:10:00 to 0:15:00, 30 % of crowd's requests failed; then it was well again. Just before: the fault Crash stock.
        2.70 % of 2,053,411 requests in 29 min failed (81 % timeout, 19 % queue full).
        shop: 40 to 70 replicas, 30.7 replica-hours, 16 times out, 1 time in.
        Healing: 58 of 60 pods replaced (node lost), 1 under way, 5 min 43 s on average; 4 of 4 pods restarted (out of memory), 12.3 s on average.
        Cost: $12.30 for 5.20 node-hours.
        Figures leave out a warm-up of 1 min.
        ");
    }

    #[test]
    fn nothing_is_worse_than_a_broken_promise() {
        let mut results = sample::checked();
        results.checks.push(sim_core::results::Check {
            figure: "promises of config".to_owned(),
            demand: "kept".to_owned(),
            value: None,
            verdict: Verdict::Fail,
            reason: "a write that was acknowledged is lost, first at 3min".to_owned(),
            ..results.checks[0].clone()
        });
        let first = "Promises of config were not kept: a write that was acknowledged is lost, first at 3min.";
        assert_eq!(story(&results).headline, first);
    }

    #[test]
    fn what_did_not_end_names_what_is_still_in_force() {
        let mut results = sample::outage();
        let trouble = &mut results.troubles[0];
        (trouble.to_s, trouble.in_force) = (None, vec!["the action Throttle crowd to 90/s".to_owned()]);
        assert!(story(&results).headline.ends_with("Still in force: the action Throttle crowd to 90/s."));
    }

    #[test]
    fn a_quiet_run_in_words() {
        insta::assert_snapshot!(told(&sample::quiet()), @"None of 75,600 requests in 30 min failed, p99 4.24 ms.");
    }

    #[test]
    fn a_run_that_measured_nothing() {
        let mut results = sample::quiet();
        results.requests = 0;
        results.figures.clear();
        results.series.clear();
        insta::assert_snapshot!(told(&results), @"No requests in 30 min.");
    }
}
