//! Separates recordings at different loads. The calmest is fitted, and the others narrow its unknowns as load tests do.

use std::fs::File;
use std::ops::Range;

use anyhow::Context;
use gameday_calibration::Recordings;
use gameday_loader::text::Source;
use sim_core::order::Order;

use super::calibration;
use super::window::date;
use crate::args::ImportArgs;
use crate::console::Console;

/// Files belong to different recordings if they are this many seconds apart.
const GAP_S: u64 = 30;
/// Recordings are fitted together unless one has this many times the rate of another.
const HIGHER: f64 = 1.5;
/// The recording that is fitted has at least this many requests, unless none has.
const REQUESTS_MIN: f64 = 300.0;
/// The most recordings that are compared, since each needs all files to be read again.
const RECORDINGS_MAX: usize = 8;

/// Returns the calmest of the recordings in `all`, with the others as its load tests, or else `all`.
pub(super) fn separate(
    mut all: Recordings,
    source: &Source,
    args: &ImportArgs,
    console: &Console,
) -> anyhow::Result<Recordings> {
    let periods = merged(all.periods());
    let can_read_again = all.files.iter().all(|own| std::path::Path::new(&own.file).is_file());
    if !(2..=RECORDINGS_MAX).contains(&periods.len()) || !can_read_again {
        return Ok(all);
    }
    let mut parts = Vec::new();
    for Range { start, end } in periods {
        let mut part = Recordings::new(calibration::options(args, Some(start as f64..end as f64)));
        for name in all.files.iter().map(|own| &own.file) {
            let file = File::open(name).with_context(|| format!("cannot read {name}"))?;
            if part.read(name, file).is_err() {
                // Only the first reading converts UTF-16.
                return Ok(all);
            }
        }
        let Some(test) = part.as_load_test(source, (end - start) as f64) else { return Ok(all) };
        parts.push((test.count() / test.seconds(), format!("the recording from {}", date(start as f64)), test, part));
    }
    parts.order_by(|a, b| a.0.total_cmp(&b.0));
    let (calm_rate, _, _, mut calm) = {
        let needed = parts.iter().map(|(_, _, test, _)| test.count()).fold(0.0, f64::max).min(REQUESTS_MIN);
        parts.remove(parts.iter().position(|(_, _, test, _)| test.count() >= needed).unwrap_or(0))
    };
    if parts.iter().all(|(rate, ..)| *rate < HIGHER * calm_rate) {
        return Ok(all);
    }
    for file in all.files.iter().filter(|file| calm.files.iter().all(|own| own.what != file.what)) {
        console.warning(&format!("nothing is fitted to {}, because it is not of the calmest period", file.file));
    }
    calm.load_tests().extend(parts.into_iter().map(|(_, name, test, _)| (name, test)));
    calm.load_tests().append(all.load_tests());
    Ok(calm)
}

/// The periods in order, with those that are close to each other joined.
fn merged(periods: &[Range<u64>]) -> Vec<Range<u64>> {
    let mut sorted = periods.to_vec();
    sorted.order_by_key(|period| period.start);
    sorted.dedup_by(|next, joined| {
        let is_close = next.start < joined.end + GAP_S;
        joined.end = if is_close { joined.end.max(next.end) } else { joined.end };
        is_close
    });
    sorted
}
