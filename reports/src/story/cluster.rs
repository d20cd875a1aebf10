//! The cluster in sentences: how far services grew, what was healed, what it cost.

use sim_core::figure::MetricValue;
use sim_core::metric;
use sim_core::results::Results;

use crate::cluster::{self, Fleet, Healed};
use crate::release::{self, Release};
use crate::words;

/// Services, and kinds of healing, that have a sentence or a clause of their own.
const TOLD: usize = 3;
/// Releases that have one: few are ever tried together, and each is what its run is about.
const RELEASES_TOLD: usize = 8;
/// Seconds that a decision waits before it matters: autoscalers look every 15 s, and an election takes two or three.
const NOTICED_S: f64 = 10.0;

/// A sentence a service that grew or shrank, one on healing, one on what it took.
pub(super) fn sentences(results: &Results) -> Vec<String> {
    let fleets = cluster::fleets(results);
    let resized: Vec<&Fleet<'_>> = fleets.iter().filter(|fleet| cluster::changes(fleet.desired)).collect();
    let mut sentences: Vec<String> = resized.iter().take(TOLD).map(|fleet| size(fleet, results)).collect();
    sentences.extend(rest(resized.len(), TOLD, "service", "scaled"));
    sentences.extend(people(results));
    sentences.extend(undecided(results));
    sentences.extend(sold_out(results));
    sentences.extend(slow_provider(results));
    sentences.extend(leaderless(results));
    sentences.extend(unplaced(results));
    let releases = release::releases(results);
    sentences.extend(releases.iter().take(RELEASES_TOLD).map(release_told));
    sentences.extend(rest(releases.len(), RELEASES_TOLD, "release", "tried"));
    sentences.extend(healing(&cluster::healed(results)));
    sentences.extend(bill(results));
    sentences
}

/// "2 more services were scaled." What was left out must not seem not to have been.
fn rest(all: usize, told: usize, noun: &str, done: &str) -> Option<String> {
    match all.saturating_sub(told) {
        0 => None,
        1 => Some(format!("1 more {noun} was {done}.")),
        more => Some(format!("{more} more {noun}s were {done}.")),
    }
}

/// "shop: 100 to 1,000 replicas, 338 replica-hours, 14 times out, 18 times in."
fn size(fleet: &Fleet<'_>, results: &Results) -> String {
    let known = || fleet.desired.iter().copied().filter(|count| count.is_finite());
    let (least, most) = (known().fold(f64::INFINITY, f64::min), known().fold(0.0, f64::max));
    let of_first = if results.replications > 1 { " in the first run" } else { "" };
    let mut clauses = vec![format!("{} to {} replicas{of_first}", words::count(least), words::count(most))];
    let figure = |name: &str| fleet.figure(name).map(cluster::count);
    clauses.extend(figure(metric::REPLICA_HOURS).map(|hours| format!("{hours} replica-hours")));
    let times = |name: &str, way: &str| fleet.figure(name).map(|times| format!("{} {way}", times_of(times)));
    clauses.extend(times(metric::SCALED_OUT, "out"));
    clauses.extend(times(metric::SCALED_IN, "in"));
    format!("{}: {}.", fleet.service, clauses.join(", "))
}

/// "shop v2: rolled back (error rate), 217 requests harmed; detected after 62 s."
fn release_told(release: &Release<'_>) -> String {
    let reason = release.reason.as_ref().map_or(String::new(), |reason| format!(" ({reason})"));
    let harmed = match release.figures[0] {
        Some(harmed) if harmed.value == 1.0 => "1 request harmed".to_owned(),
        Some(harmed) if harmed.value > 0.0 => format!("{} requests harmed", cluster::count(harmed)),
        _ => "no request harmed".to_owned(),
    };
    let detected = release.figures[2].map_or(String::new(), |_| format!("; detected after {}", release.figure(2)));
    format!("{}: {}{reason}, {harmed}{detected}.", release.name, release.outcome())
}

fn times_of(figure: &MetricValue) -> String {
    words::plural(figure.value, "time")
}

/// "People: Scale shop to 150 at 0:10:14; Throttle crowd to 90/s from 0:12:00 to 0:20:00."
fn people(results: &Results) -> Option<String> {
    let deeds = results.entries("actions", ["action", "done_s", "ended_s"]);
    let clock = |text: &str| text.parse().ok().map(words::clock);
    let told = deeds.iter().take(TOLD).filter_map(|[action, done, ended]| {
        let from = clock(done)?;
        Some(match clock(ended) {
            _ if done == ended => format!("{action} at {from}"),
            Some(to) => format!("{action} from {from} to {to}"),
            None => format!("{action} from {from}"),
        })
    });
    let told: Vec<String> = told.collect();
    let more = match deeds.len().saturating_sub(TOLD) {
        0 => String::new(),
        more => format!("; and {more} more"),
    };
    (!told.is_empty()).then(|| format!("People: {}{more}.", told.join("; ")))
}

/// "The control plane had no leader for 3 min 2 s; decisions waited up to 3 min 4 s." Where anybody may have noticed.
fn undecided(results: &Results) -> Option<String> {
    let value = |name: &str| results.figure("cluster", "", name).map(|figure| figure.value);
    let (leaderless, waited) = (value("leaderless").unwrap_or(0.0), value(metric::DECISIONS_WAIT_MAX)?);
    let refused = value(metric::API_REFUSED).unwrap_or(0.0);
    let waited_up_to = format!("ecisions waited up to {}", words::lasting(waited));
    match leaderless > 0.0 {
        _ if waited < NOTICED_S => None,
        false if refused > 0.0 => {
            Some(format!("The API refused {}; d{waited_up_to}.", words::plural(refused, "request")))
        }
        true => Some(format!("The control plane had no leader for {}; d{waited_up_to}.", words::lasting(leaderless))),
        false => Some(format!("D{waited_up_to} for the control plane.")),
    }
}

/// "The provider had no more machines when 19 were asked for." Where it had none, or not enough.
fn sold_out(results: &Results) -> Option<String> {
    let missing = results.figure("cluster", "", metric::NODES_SOLD_OUT)?.value;
    let verb = if missing == 1.0 { "was" } else { "were" };
    (missing > 0.0)
        .then(|| format!("The provider had no more machines when {} {verb} asked for.", words::count(missing)))
}

/// "The provider let nodes wait up to 12 min before it began with them." Where anybody may have noticed.
fn slow_provider(results: &Results) -> Option<String> {
    let waited = results.figure("cluster", "", "nodes.launch_wait.max")?.value;
    let sentence =
        || format!("The provider let nodes wait up to {} before it began with them.", words::lasting(waited));
    (waited >= NOTICED_S).then(sentence)
}

/// "Nobody led config for 6.1 s in all, 2.4 s at most." One for each store whose members had to elect.
fn leaderless(results: &Results) -> Vec<String> {
    let sentence = |figure: &MetricValue| {
        let name = &figure.metric.subject;
        let longest = results.figure("component", name, metric::LEADERLESS_MAX)?.value;
        let all = words::lasting(figure.value);
        (figure.value > 0.0)
            .then(|| format!("Nobody led {name} for {all} in all, {} at most.", words::lasting(longest)))
    };
    results
        .of_kind("component")
        .filter(|figure| figure.metric.name == "leaderless")
        .filter_map(sentence)
        .take(TOLD)
        .collect()
}

/// "6 pods of shop find no node at the end: 0/3 nodes are available: 3 node(s) had untolerated taint."
fn unplaced(results: &Results) -> Vec<String> {
    let rows = cluster::log(results, "unplaced").map_or(&[][..], |table| &table.rows);
    let sentence = |row: &Vec<String>| {
        let [deployment, pods, why] = row.as_slice() else { return None };
        let number: f64 = pods.parse().ok()?;
        let verb = if number == 1.0 { "finds" } else { "find" };
        Some(format!("{} of {deployment} {verb} no node at the end: {why}", words::plural(number, "pod")))
    };
    let told = rows.iter().take(TOLD).filter_map(sentence);
    let more = rows.len().saturating_sub(TOLD);
    let more = (more > 0).then(|| format!("Pods of {more} more find none either."));
    told.chain(more).collect()
}

/// "Healing: 58 of 60 pods replaced (node lost), 5 min 43 s on average."
fn healing(healed: &[Healed]) -> Option<String> {
    let clause = |one: &Healed| {
        let (who, what) = match one.action.as_str() {
            "restart" => ("pod", "restarted"),
            "replace" => ("pod", "replaced"),
            "drain" => ("node", "drained"),
            "rejoin" => ("node", "back"),
            other => ("case", other),
        };
        let of = words::plural(one.tried(), who);
        let took =
            if one.took_s.is_finite() { format!(", {} on average", words::lasting(one.took_s)) } else { String::new() };
        format!("{} of {of} {what} ({}){}{took}", words::count(one.succeeded), one.cause, one.under_way())
    };
    let mut clauses: Vec<String> = healed.iter().take(TOLD).map(clause).collect();
    if healed.len() > TOLD {
        let rest: f64 = healed[TOLD..].iter().map(Healed::tried).sum();
        clauses.push(format!("{} more of other kinds", words::count(rest)));
    }
    (!clauses.is_empty()).then(|| format!("Healing: {}.", clauses.join("; ")))
}

/// "Cost: $12.30 for 5.20 node-hours, $0.69 for a million tokens." Where nodes have a price.
fn bill(results: &Results) -> Option<String> {
    let metric = |name: &str| results.figure("cluster", "", name);
    let hours =
        metric(metric::NODE_HOURS).map_or(String::new(), |hours| format!(" for {} node-hours", cluster::count(hours)));
    let tokens = metric(metric::COST_PER_MILLION_TOKENS).filter(|cost| cost.value.is_finite());
    let tokens = tokens.map_or(String::new(), |cost| format!(", {} for a million tokens", cluster::count(cost)));
    Some(format!("Cost: {}{hours}{tokens}.", cluster::count(metric("cost")?)))
}
