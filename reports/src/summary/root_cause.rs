//! Describes the root cause of an incident and its effects, each with the measurements that support it.

use sim_core::metric;
use sim_core::order::Order;
use sim_core::results::{Results, Verdict};
use sim_core::root_cause::{Cause, Evidence, Metastable, Why};

use super::LISTED_MAX;
use super::incident::Fact;
use super::sample::in_described;
use crate::format;

const ROOT_CAUSE: &str = "Root cause";
/// The label of what the root cause led to.
pub(crate) const EFFECT: &str = "Effect";
/// The label of the fact that says what sustains an overload.
pub(crate) const METASTABLE: &str = "Metastable failure";

/// If a root cause explains at least this fraction of the failed or slow requests, the summary omits the percentage.
const NEARLY_ALL: f64 = 0.95;

/// One cause, and the facts that support it. None of them has a final full stop.
pub(crate) struct Explained {
    pub(crate) label: &'static str,
    pub(crate) claim: String,
    pub(crate) facts: Vec<String>,
}

impl Explained {
    pub(crate) fn bare((label, claim): Fact) -> Explained {
        Explained { label, claim, facts: Vec::new() }
    }

    /// The cause for running text, in which a second sentence has its facts.
    pub(crate) fn in_sentences(self) -> Fact {
        let facts = (!self.facts.is_empty()).then(|| format!(". Evidence: {}", self.facts.join("; ")));
        (self.label, self.claim + &facts.unwrap_or_default())
    }
}

/// The chain of causes, root first. A chain that equals that of the `previous` incident is not repeated.
pub(super) fn causes(why: &Why, previous: Option<&Why>) -> Vec<Explained> {
    let Some((root, effects)) = why.chain.split_last() else { return Vec::new() };
    let links = |why: &Why| why.chain.iter().map(|cause| (cause.claim.clone(), cause.is_certain)).collect::<Vec<_>>();
    if previous.is_some_and(|previous| links(previous) == links(why)) {
        return vec![Explained::bare((ROOT_CAUSE, "same as in the previous incident".to_owned()))];
    }

    let mut root = cause(ROOT_CAUSE, root);
    if why.chain.iter().any(|cause| !cause.is_certain) {
        root.claim += " (likely)";
    }
    if why.share < NEARLY_ALL {
        root.facts.push(format!("it explains {} of the affected requests", percent(why.share)));
    }
    root.facts.extend(why.until_s.map(|at| format!("operators throttled traffic at {}", format::clock(at))));

    // List the root cause first. Otherwise, a hurried reader might scale up a service that only shows symptoms.
    let mut all = vec![root];
    all.extend(effects.iter().rev().map(|effect| cause(EFFECT, effect)));
    all.extend(why.metastable.as_ref().map(|failure| Explained::bare((METASTABLE, metastable(failure)))));
    if let Some((claim, share)) = &why.besides {
        all.push(Explained::bare(("Other cause", format!("{claim} ({} of the affected requests)", percent(*share)))));
    }
    all
}

/// The name and the causes of each failed check that no incident explains.
pub(crate) fn of_checks(results: &Results) -> Vec<(&str, Vec<Explained>)> {
    results.check_causes.iter().map(|own| (own.check.as_str(), causes(&own.why, None))).collect()
}

fn metastable(Metastable { from_s, first_attempts }: &Metastable) -> String {
    let from = format::clock(*from_s);
    match first_attempts {
        Some(first) => format!("from {from} demand is only {}, but retries sustain the overload", rate(*first)),
        None => format!("likely, because from {from} no fault is active and traffic is no higher than before"),
    }
}

/// Summarises the first causes: "cause of the failed or slow requests: error at stock (97%)".
pub(super) fn first_causes(results: &Results) -> Option<String> {
    let mut causes: Vec<(String, f64)> = Vec::new();
    let ignores_slow = fails_only_availability(results);
    for first in &results.logs.causes {
        let name = format!("{} at {}", format::cause(first.cause), first.at);
        let count = if ignores_slow { first.failed } else { first.failed + first.late } as f64;
        match causes.iter_mut().find(|(known, _)| *known == name) {
            Some((_, sum)) => *sum += count,
            None => causes.push((name, count)),
        }
    }
    causes.order_by(|a, b| b.1.total_cmp(&a.1));
    let all: f64 = causes.iter().map(|(_, count)| count).sum();
    let main = causes.iter().take(LISTED_MAX).filter(|(_, count)| *count > 0.0 && *count >= 0.05 * all);
    let main: Vec<String> = main.map(|(name, count)| format!("{name} ({})", percent(count / all))).collect();
    let scope = in_described(results);
    let which = if ignores_slow { "failed" } else { "failed or slow" };
    (!main.is_empty()).then(|| format!("cause of the {which} requests{scope}: {}", main.join(", ")))
}

/// Whether some check does not pass, and no such check counts slow requests.
pub(super) fn fails_only_availability(results: &Results) -> bool {
    let mut unmet = results.checks.iter().filter(|check| check.verdict != Verdict::Pass).peekable();
    unmet.peek().is_some()
        && unmet.all(|check| {
            let metrics = [metric::ERROR_RATE, metric::OK_SHARE, metric::AVAILABILITY];
            matches!(check.slo(), Some((_, ""))) || metrics.iter().any(|name| check.figure.ends_with(name))
        })
}

fn cause(label: &'static str, cause: &Cause) -> Explained {
    let from = cause.from_s.map_or_else(String::new, |from| format!(" from {}", format::clock(from)));
    Explained { label, claim: format!("{}{from}", cause.claim), facts: cause.evidence.iter().map(evidence).collect() }
}

fn evidence(evidence: &Evidence) -> String {
    match evidence {
        // If the load equals the capacity, state only the capacity. This happens when callers wait for responses before
        // they send more requests.
        Evidence::Load { capacity, demand } if (demand / capacity - 1.0).abs() < 0.01 => {
            format!("running at its capacity of {}", rate(*capacity))
        }
        Evidence::Load { capacity, demand } => format!("load {}, capacity {}", rate(*demand), rate(*capacity)),
        Evidence::Amplified { times, by } => format!("load amplified {times:.1}x by {}", by.join(" and ")),
        Evidence::Changed { what, unit, before, during } => {
            let moved = if during > before { "rose" } else { "fell" };
            let [before, during] = [*before, *during].map(|value| match unit.as_str() {
                "ms" => format::milliseconds(value),
                "%" => percent(value / 100.0),
                "1/s" => format!("{}/s", rough(value)),
                _ => rough(value),
            });
            format!("{what} {moved} from {before} to {during}")
        }
        Evidence::Share { share, of } => format!("{} {of}", percent(*share)),
        Evidence::Backlog { from_s } => format!("draining its backlog from {}", format::clock(*from_s)),
        Evidence::Seen(text) => text.clone(),
    }
}

/// Formats a fraction as a whole percentage, adding decimals only if it would otherwise round to 0%.
fn percent(share: f64) -> String {
    if share > 0.0 && share <= 0.005 { format::percent(100.0 * share) } else { format!("{:.0}%", 100.0 * share) }
}

/// A request rate: "1,600 req/s".
pub(super) fn rate(value: f64) -> String {
    format!("{} req/s", rough(value))
}

/// Formats a value with at most three significant digits. More would be misleading, because evidence values are means
/// over a period whose start and end are approximate.
fn rough(value: f64) -> String {
    if value < 10.0 {
        return format::trimmed(value, if value < 1.0 { 2 } else { 1 });
    }
    let grain = 10_u64.pow((value as u64).ilog10().saturating_sub(2)) as f64;
    format::grouped((value / grain).round() * grain, 0)
}
