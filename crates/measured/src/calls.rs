//! Replaces placeholder calls with the call graph observed in traces.
//!
//! A call marked `// guess` gets its traced frequency: for example three times per request, on every fifth request, or
//! never. A traced call that the scenario lacks is added if the endpoint has placeholder steps, and is otherwise
//! reported in a note.

use std::collections::{BTreeMap, BTreeSet};

use scenarios::schema::{Scenario, Step, walk};
use scenarios::text::{Diagnostics, key};

use crate::edit::{Edited, significant};
use crate::places::place;
use crate::sight::Sight;

/// A difference in how often a call is made that no request would notice.
const SAME: f64 = 0.03;

/// All endpoints: "service/endpoint", where its steps stand, and the steps.
pub(crate) fn endpoints(scenario: &Scenario) -> impl Iterator<Item = (String, String, &[Step])> {
    scenario.services.iter().flat_map(|(name, service)| {
        service.endpoints.iter().map(move |(endpoint, steps)| {
            (format!("{name}/{endpoint}"), format!("services.{}.endpoints.{}", key(name), key(endpoint)), &steps[..])
        })
    })
}

/// Whom each endpoint calls.
fn graph(scenario: &Scenario) -> BTreeMap<String, BTreeSet<String>> {
    let callees = |(name, path, steps): (String, String, &[Step])| {
        let mut all = BTreeSet::new();
        walk(&path, steps, &mut |_, step| {
            let found = step.calls().iter().filter_map(|call| scenario.resolve(&call.to));
            all.extend(found.map(|found| place(scenario, found)));
        });
        (name, all)
    };
    endpoints(scenario).map(callees).collect()
}

/// Whether calls lead from one endpoint to another.
pub(crate) fn leads(calls: &BTreeMap<String, BTreeSet<String>>, from: &str, to: &str) -> bool {
    let (mut open, mut seen) = (vec![from], BTreeSet::new());
    while let Some(name) = open.pop() {
        if name == to {
            return true;
        }
        if seen.insert(name) {
            open.extend(calls.get(name).into_iter().flatten().map(String::as_str));
        }
    }
    false
}

/// A call that is made so often by a request, as a step; none if once is near enough.
fn repeated(call: &str, often: f64) -> Option<String> {
    let whole = libm::floor(often + SAME);
    let more = often - whole;
    if more < SAME && whole == 1.0 {
        return None;
    }
    let way = |weight: f64, times: usize| {
        format!("(weight: {}, steps: [{}])", significant(weight, 3), vec![call; times].join(", "))
    };
    let whole = whole as usize;
    Some(match more < SAME {
        true => format!("Branch([{}])", way(1.0, whole)),
        false => format!("Branch([{}, {}])", way(more, whole + 1), way(1.0 - more, whole)),
    })
}

/// Corrects the calls that are guesses.
pub(crate) fn correct(edited: &mut Edited, traced: &Sight, notes: &mut Vec<String>) -> Result<(), Diagnostics> {
    let scenario = Scenario::from_source(edited.source())?;
    let often = |name: &str, to: &str| {
        let seen = traced.table.get(name).filter(|seen| seen.ended > 0.0)?;
        Some(seen.calls.get(to).copied().unwrap_or(0.0) / seen.ended)
    };
    let callee = |scenario: &Scenario, to: &str| scenario.resolve(to).map(|found| place(scenario, found));
    for (name, path, steps) in endpoints(&scenario) {
        // From behind, so that the places of the others stay.
        for (index, step) in steps.iter().enumerate().rev() {
            let (Step::Call(call), path) = (step, format!("{path}[{index}]")) else { continue };
            let Some(to) = callee(&scenario, &call.to).filter(|_| edited.is_open(&path)) else { continue };
            if often(&name, &to) == Some(0.0) {
                let what = if edited.remove(&path) {
                    "the placeholder call was removed"
                } else {
                    "remove the placeholder call manually"
                };
                notes.push(format!("{name} never calls {to} ({}): {what}", traced.files));
            }
        }
    }
    let scenario = Scenario::from_source(edited.source())?;
    let mut calls = graph(&scenario);
    for (name, path, steps) in endpoints(&scenario) {
        let Some(seen) = traced.table.get(&name) else { continue };
        let how = traced.how(seen.ended);
        let mut is_guess = false;
        for (index, step) in steps.iter().enumerate() {
            let path = format!("{path}[{index}]");
            if !edited.is_open(&path) {
                continue;
            }
            is_guess = true;
            let often = match step {
                Step::Call(call) => callee(&scenario, &call.to).and_then(|to| often(&name, &to)),
                _ => None,
            };
            let call = edited.text(&path).unwrap_or_default().to_owned();
            match often.and_then(|often| repeated(&call, often)) {
                Some(step) => edited.set(&path, &step, &how)?,
                None if !step.calls().is_empty() => edited.mark(&path, &how),
                None => {}
            }
        }
        let mut next = steps.len();
        for (to, count) in seen.calls.iter().filter(|(to, _)| !calls[&name].contains(*to)) {
            let often = count / seen.ended;
            if often < SAME {
                continue;
            }
            if !is_guess || leads(&calls, to, &name) {
                let often = significant(often, 2);
                notes.push(format!(
                    "{name} calls {to} {often} times per request ({}), but the scenario does not include this \
                     call",
                    traced.files
                ));
                continue;
            }
            let call = format!("Call(to: {to:?})");
            edited.set(&format!("{path}[{next}]"), &repeated(&call, often).unwrap_or(call), &how)?;
            next += 1;
        }
        let added: Vec<String> = seen.calls.keys().cloned().collect();
        if is_guess {
            calls.entry(name).or_default().extend(added);
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::repeated;

    #[test]
    fn a_call_is_made_as_often_as_it_was_seen() {
        assert_eq!(repeated("C", 0.99), None);
        assert_eq!(repeated("C", 2.0).as_deref(), Some("Branch([(weight: 1, steps: [C, C])])"));
        let fifth = "Branch([(weight: 0.2, steps: [C]), (weight: 0.8, steps: [])])";
        assert_eq!(repeated("C", 0.2).as_deref(), Some(fifth));
    }
}
