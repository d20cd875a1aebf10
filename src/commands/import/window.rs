//! Turns `--since` and `--until` into a period, and reports the files that are outside it.

use std::ops::Range;

use anyhow::{bail, ensure};
use gameday_calibration::Recordings;
use jiff::Timestamp;

use crate::args::{ImportArgs, Moment};
use crate::console::Console;

/// The length of the period that is fetched without `--since`, in seconds.
const DEFAULT_S: f64 = 900.0;
/// A server lacks the last seconds, because SDKs and collectors send spans in batches.
const LAG_S: f64 = 10.0;

/// The period to use, in whole seconds since 1970. `None` means all that the files have.
pub(super) fn of(args: &ImportArgs) -> anyhow::Result<Option<Range<f64>>> {
    let is_live = args.prometheus.is_some() || args.jaeger.is_some();
    if !is_live && args.since.is_none() && args.until.is_none() {
        return Ok(None);
    }
    let now = Timestamp::now().as_second() as f64;
    let seconds = |moment| match moment {
        Moment::Ago(duration) => (now - duration.as_secs_f64()).max(0.0).floor(),
        Moment::At(seconds) => seconds.floor(),
    };
    let latest = if is_live { now - LAG_S } else { f64::MAX };
    let end = args.until.map_or(latest, seconds).min(latest);
    let start = args.since.map_or(if is_live { end - DEFAULT_S } else { 0.0 }, seconds);
    ensure!(start < end, "--since is {}, which is not before the end of the period, {}", date(start), date(end));
    Ok(Some(start..end))
}

/// A time in the format of RFC 3339.
pub(super) fn date(seconds: f64) -> String {
    Timestamp::from_microsecond((seconds * 1e6).round() as i64).unwrap_or(Timestamp::MAX).to_string()
}

/// Warns about each file that has nothing in the period, and fails if no file has anything.
pub(super) fn check(recordings: &Recordings, console: &Console) -> anyhow::Result<()> {
    for (file, period) in recordings.outside_window() {
        let [start, end] = [period.start, period.end].map(|seconds| date(seconds as f64));
        let message = format!("{file} covers {start} to {end}, which --since and --until exclude");
        if recordings.files.is_empty() {
            bail!(message);
        }
        console.warning(&message);
    }
    Ok(())
}
