//! Why customers were served badly, in words: each cause with what was measured of it.

use sim_core::order::Order;
use sim_core::results::Results;
use sim_core::why::{Cause, Evidence, Metastable, Why};

use crate::words;

/// From this share of bad requests on, a cause is that of all of them.
const ALL: f64 = 0.95;

/// "Why: stock is full from 0:02:00: it can answer 1,600/s and is asked 2,480/s." What was told just `before` is not told again.
pub(super) fn told(why: &Why, before: Option<&Why>) -> Option<String> {
    let (root, effects) = why.chain.split_last()?;
    let claims = |why: &Why| why.chain.iter().map(|cause| (cause.claim.clone(), cause.is_certain)).collect::<Vec<_>>();
    if before.is_some_and(|before| claims(before) == claims(why)) {
        return Some("Why: the same.".to_owned());
    }
    let of = if why.share < ALL { format!(", for {} of them", percent(why.share)) } else { String::new() };
    let likely = if why.chain.iter().all(|cause| cause.is_certain) { "" } else { ", likely" };
    let until = why.until_s.map_or_else(String::new, |at| format!(", until people throttled at {}", words::clock(at)));
    // The root first: who reads no further must not enlarge a victim.
    let mut text = format!("Why{likely}{of}{until}: {}", cause(root));
    for next in effects.iter().rev() {
        text += &format!(" So {}", cause(next));
    }
    if let Some(Metastable { from_s, first_attempts }) = &why.metastable {
        let from = words::clock(*from_s);
        text += &match first_attempts {
            Some(first) => format!(" From {from} only {} are first attempts: the overload feeds itself.", rate(*first)),
            None => format!(
                " From {from} no fault is active and no more customers come than before: likely it feeds itself."
            ),
        };
    }
    if let Some((claim, share)) = &why.besides {
        text += &format!(" For {}: {claim}.", percent(*share));
    }
    Some(text)
}

/// "What failed or was late met first: error at stock (97 %)." For runs in which no stretch stands out.
pub(super) fn scattered(results: &Results) -> Option<String> {
    let mut causes: Vec<(String, f64)> = Vec::new();
    for [cause, at, failed, late] in results.entries("causes", ["cause", "at", "failed", "late"]) {
        let name = format!("{cause} at {at}");
        let count: f64 = [failed, late].iter().filter_map(|count| count.parse::<f64>().ok()).sum();
        match causes.iter_mut().find(|(known, _)| *known == name) {
            Some((_, sum)) => *sum += count,
            None => causes.push((name, count)),
        }
    }
    causes.order_by(|a, b| b.1.total_cmp(&a.1));
    let all: f64 = causes.iter().map(|(_, count)| count).sum();
    let told = causes.iter().take(3).filter(|(_, count)| *count >= 0.05 * all);
    let told: Vec<String> = told.map(|(name, count)| format!("{name} ({})", percent(count / all))).collect();
    let whose = if results.replications > 1 { " in the first run" } else { "" };
    (!told.is_empty()).then(|| format!("What failed or was late{whose} met first: {}.", told.join(", ")))
}

fn cause(cause: &Cause) -> String {
    let from = cause.from_s.map_or_else(String::new, |from| format!(" from {}", words::clock(from)));
    let evidence: Vec<String> = cause.evidence.iter().map(evidence).collect();
    let colon = if evidence.is_empty() { "" } else { ": " };
    format!("{}{from}{colon}{}.", cause.claim, evidence.join("; "))
}

fn evidence(evidence: &Evidence) -> String {
    match evidence {
        // Those in front of it hold the others back.
        Evidence::Load { capacity, demand } if (demand / capacity - 1.0).abs() < 0.01 => {
            format!("it answers all that it can, {}", rate(*capacity))
        }
        Evidence::Load { capacity, demand } => {
            format!("it can answer {} and is asked {}", rate(*capacity), rate(*demand))
        }
        Evidence::Amplified { times, by } => format!("each request comes {times:.1} times, by {}", by.join(" and ")),
        Evidence::Changed { what, unit, before, during } => {
            let moved = if during > before { "rose" } else { "fell" };
            let [before, during] = [*before, *during].map(|value| match unit.as_str() {
                "ms" => words::milliseconds(value),
                "%" => percent(value / 100.0),
                "1/s" => rate(value),
                _ => rough(value),
            });
            format!("{what} {moved} from {before} to {during}")
        }
        Evidence::Share { share, of } => format!("{} {of}", percent(*share)),
        Evidence::Backlog { from_s } => format!("from {} it works off its backlog", words::clock(*from_s)),
        Evidence::Seen(text) => text.clone(),
    }
}

fn percent(share: f64) -> String {
    format!("{:.0} %", 100.0 * share)
}

fn rate(value: f64) -> String {
    format!("{}/s", rough(value))
}

/// With three digits at most: these are means over a stretch whose ends are not sharp.
fn rough(value: f64) -> String {
    if value < 10.0 {
        return words::trimmed(value, if value < 1.0 { 2 } else { 1 });
    }
    let grain = 10_u64.pow((value as u64).ilog10().saturating_sub(2)) as f64;
    words::grouped((value / grain).round() * grain, 0)
}
