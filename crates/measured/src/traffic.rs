//! Replaces placeholder request rates and traffic mixes with measured values.

use std::collections::{BTreeMap, BTreeSet};

use scenarios::schema::{Scenario, split_reference};
use scenarios::text::{Diagnostics, key};
use sim_core::SimDuration;

use crate::course::course;
use crate::edit::{Edited, significant};
use crate::places::{self, place};
use crate::seen::{Operation, Seen};
use crate::sight::Sight;

/// Puts rates and mixes in place of guesses; whether it is known then how much traffic comes.
pub(crate) fn set(
    edited: &mut Edited,
    scenario: &Scenario,
    asked: &Sight,
    (traced, first): (&Sight, &BTreeMap<Operation, f64>),
    notes: &mut Vec<String>,
) -> Result<bool, Diagnostics> {
    let window = asked.window();
    let first: BTreeMap<String, f64> = {
        let places = places::find(scenario, first.keys());
        places.into_iter().fold(BTreeMap::new(), |mut sums, (operation, place)| {
            *sums.entry(place).or_default() += first[operation];
            sums
        })
    };
    let mut is_known = true;
    for (name, workload) in &scenario.workloads {
        let path = format!("workloads.{}", key(name));
        let targets = workload.targets();
        let targets: Vec<(&String, String)> =
            targets.iter().filter_map(|(_, to)| Some((*to, place(scenario, scenario.resolve(to)?)))).collect();
        let mut all = Seen::<String>::default();
        targets.iter().filter_map(|(_, place)| asked.table.get(place)).for_each(|seen| all.add(seen, |_| None));
        if all.ended == 0.0 {
            let services: BTreeSet<&str> = targets.iter().map(|(_, place)| split_reference(place).0).collect();
            services.into_iter().filter_map(|name| asked.table.get(name)).for_each(|seen| all.add(seen, |_| None));
        }
        if all.ended == 0.0 && scenario.workloads.len() == 1 {
            // A proxy has logged whom it passed them on to.
            asked.table.values().for_each(|seen| all.add(seen, |_| None));
        }
        let rate = format!("{path}.rate");
        let length = window.map_or(0, |(begin, end)| end - begin);
        let how =
            format!("{:.0} {} in {}, {}", all.ended, asked.what, SimDuration::from_secs(length as u64), asked.files);
        match window.filter(|_| !all.arrivals.is_empty()) {
            Some(window) if edited.is_open(&rate) => {
                edited.set(&rate, &course(&all.arrivals, window, all.stretch), &how)?;
            }
            Some((begin, end)) if edited.has(&rate) => {
                let measured = significant(all.ended / (end - begin) as f64, 3);
                notes.push(format!(
                    "{rate} is not marked `// guess` and was kept; the mean rate in {} is {measured}/s",
                    asked.files
                ));
            }
            _ => {
                is_known &= !edited.is_guess(&rate);
                edited.leave(&rate);
            }
        }
        let count = |place: &String| asked.table.get(place).map(|seen| seen.ended).or(first.get(place).copied());
        let sum: f64 = targets.iter().filter_map(|(_, place)| count(place)).sum();
        for (to, place) in targets.iter().filter(|_| !workload.mix.is_empty()) {
            let path = format!("{path}.mix.{}", key(to));
            if sum == 0.0 {
                edited.leave(&path);
            } else if edited.is_open(&path) {
                let share = 100.0 * count(place).unwrap_or(0.0) / sum;
                let how = if all.ended > 0.0 { how.clone() } else { traced.how(sum) };
                edited.set(&path, &significant(share, 3).to_string(), &how)?;
            }
        }
    }
    Ok(is_known)
}
