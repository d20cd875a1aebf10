//! Compares the entries of a test with its stored snapshot.

use std::collections::BTreeMap;

use super::{Entry, HARM};

/// The differences, verdicts first. With `uses_ranges`, a number may exceed the `tolerance` within its stored range.
pub(super) fn compare(stored: &[Entry], now: &[Entry], tolerance: f64, uses_ranges: bool) -> Vec<String> {
    let mut unmatched = BTreeMap::from_iter(now.iter().map(|entry| (&entry.key, entry.value.clone())));

    let mut found = Vec::new();
    for old @ Entry { key, value, .. } in stored {
        match unmatched.remove(key).or_else(|| implied(old)) {
            Some(new) if is_close(value, &new, tolerance) => {}
            Some(new) if uses_ranges && is_in_range(old, &new) => {}
            Some(new) => found.push((key, format!("{key}: {value} → {new}"))),
            None => found.push((key, format!("removed: {key}: {value}"))),
        }
    }
    for new @ Entry { key, value, .. } in now {
        if unmatched.contains_key(key) && implied(new).as_ref() != Some(value) {
            found.push((key, format!("added: {key}: {value}")));
        }
    }

    let order = ["verdict", "check ", "condition ", "incident", HARM];
    found.sort_by_key(|(key, _)| order.iter().position(|start| key.starts_with(start)).unwrap_or(usize::MAX));
    found.into_iter().map(|(_, text)| text).collect()
}

/// The value of `entry` in a snapshot that lacks it. Harm that is not listed is zero.
fn implied(entry: &Entry) -> Option<String> {
    let (_, unit) = entry.value.split_once(' ')?;
    entry.key.starts_with(HARM).then(|| format!("0 {unit}"))
}

fn is_in_range(old: &Entry, new: &str) -> bool {
    let number = new.split(' ').next().and_then(|word| word.parse::<f64>().ok());
    old.range.zip(number).is_some_and(|((low, high), number)| (low..=high).contains(&number))
}

/// Whether two values have the same words, and numbers that differ by at most the fraction `tolerance`.
fn is_close(old: &str, new: &str, tolerance: f64) -> bool {
    let agrees = |(old, new): (&str, &str)| match (old.parse::<f64>(), new.parse::<f64>()) {
        (Ok(old), Ok(new)) if (new - old).abs() <= tolerance * old.abs() => true,
        _ => old == new,
    };
    old.split(' ').count() == new.split(' ').count() && old.split(' ').zip(new.split(' ')).all(agrees)
}
