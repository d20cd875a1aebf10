//! Fits a scenario to recorded telemetry, and writes it with the result of its validation.

use std::ops::Range;
use std::path::Path;

use gameday_calibration::{Options, Recordings, Verdict};
use gameday_loader::text::Source;
use import::summary::Summary;

use super::output;
use crate::args::{DurationUnit, Format, ImportArgs};
use crate::console::Console;
use crate::exit::Exit;
use crate::progress::StepReporter;

pub(super) fn options(args: &ImportArgs, window: Option<Range<f64>>) -> Options {
    Options {
        window,
        sample_ratio: args.sample_ratio,
        duration_unit: args.duration_unit.map(DurationUnit::seconds),
        log_format: args.log_format.clone(),
    }
}

/// Fits the scenario `source` to the recorded telemetry. `summary` is the import summary, if this command also imported
/// configuration files.
pub(super) fn calibrate(
    source: &Source,
    recordings: Recordings,
    summary: Option<&Summary>,
    args: &ImportArgs,
    console: &Console,
) -> anyhow::Result<Exit> {
    let recordings = &super::higher_load::separate(recordings, source, args, console)?;
    let place = args.into.as_ref().map(Path::new).or(args.out.as_deref());
    let folder = place.and_then(Path::parent).unwrap_or(Path::new(""));
    let progress = StepReporter::new(console.is_quiet());
    let result = recordings.calibrate(source, folder, &|share| progress.advanced(share, "fitting"));
    drop(progress);
    let calibration = match result {
        Ok(calibration) => calibration,
        Err(errors) => return Ok(super::invalid(&errors, console)),
    };
    let is_refused = args.strict && calibration.verdict != Verdict::Matches;
    let text = Some(calibration.source.text()).filter(|_| !is_refused);
    if args.format == Format::Human {
        let configuration = summary
            .filter(|_| !console.is_quiet())
            .map(|summary| summary.text_before_calibration(console.is_verbose()));
        let report = configuration.unwrap_or_default()
            + &gameday_calibration::text::text(recordings, &calibration, console.is_verbose());
        output::report(&(report + super::ending(args)), args, console)?;
        text.map_or(Ok(()), |text| output::scenario(text, args, console))?;
    } else {
        let mut json = summary.map_or_else(|| Ok(serde_json::json!({})), serde_json::to_value)?;
        json["calibration"] = gameday_calibration::text::json(recordings, &calibration);
        output::json(json, text, args, console)?;
    }
    if is_refused {
        console.error(&anyhow::anyhow!("--strict: the scenario is not validated, so none was written"));
        return Ok(Exit::CheckFailed);
    }
    if let Some(path) = &args.write_assumptions {
        super::assumptions::write(source, &calibration.source, path, console)?;
    }
    // If the scenario does not match the telemetry, print a warning whenever the text report is not shown. That is the
    // case with JSON output, and with `--quiet` but no `--out`, which silences the report on standard error.
    if calibration.verdict != Verdict::Matches
        && (args.format != Format::Human || args.out.is_none() && console.is_quiet())
    {
        console.warning(&gameday_calibration::text::verdict(&calibration));
    }
    output::suggest_run(args, console);
    Ok(Exit::Pass)
}
