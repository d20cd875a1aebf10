//! `gameday import`: creates a scenario from configuration files, and calibrates one with recorded telemetry.
//!
//! See docs/guides/import.md and docs/guides/calibration.md.

mod assumptions;
mod calibration;
mod configuration;
mod higher_load;
mod host;
mod inputs;
mod live;
mod output;
mod window;

use std::path::Path;
use std::{fs, panic, thread};

use anyhow::{Context, bail, ensure};
use gameday_calibration::Recordings;
use gameday_loader::text::{Diagnostics, SIZE_MAX, Source};
use import::layout::Input;
use import::summary::Summary;

use crate::args::{Format, ImportArgs, RenderOptions};
use crate::console::Console;
use crate::exit::Exit;

/// The name that diagnostics use for an imported scenario that has not been saved yet.
const UNSAVED: &str = "the imported scenario";

pub(crate) fn import(args: &ImportArgs, console: &Console) -> anyhow::Result<Exit> {
    args.out.as_deref().map_or(Ok(()), output::ensure_new)?;
    args.write_assumptions.as_deref().map_or(Ok(()), output::ensure_new)?;
    let period = window::of(args)?;
    let mut recordings = Recordings::new(calibration::options(args, period.clone()));
    let inputs = inputs::read(&args.files, &mut recordings, console)?;
    if let Some(folder) = period.as_ref().map(|period| live::fetch(args, period, console)).transpose()?.flatten() {
        inputs::read(&[folder], &mut recordings, console)?;
    }
    window::check(&recordings, console)?;
    let has_telemetry = !recordings.files.is_empty();
    ensure!(
        has_telemetry || (args.sample_ratio, args.duration_unit, &args.log_format) == (None, None, &None),
        "--sample-ratio, --duration-unit and --log-format apply only to telemetry files"
    );
    if let Some((name, _)) = recordings.load_tests().first().filter(|_| !has_telemetry) {
        bail!("{name} is a load test, which needs a calm recording beside it; or use `gameday verify SCENARIO {name}`");
    }
    ensure!(has_telemetry || period.is_none(), "--since and --until apply only to telemetry");
    ensure!(has_telemetry || args.write_assumptions.is_none(), "--write-assumptions needs traces, logs or metrics");
    ensure!(!inputs.is_empty() || args.assume.is_none(), "--assume applies only to configuration files");
    if args.into.is_some() || inputs.is_empty() {
        return match uncalibrated(&inputs, args)? {
            Ok(source) => {
                let source = host::Facts::default().add_to(source, args.cores, recordings.machine_cores())?;
                calibration::calibrate(&source, recordings, None, args, console)
            }
            Err(errors) => Ok(invalid(&errors, console)),
        };
    }
    let (imported, draft) = configuration::convert(inputs, args)?;
    let source = match assumptions::apply(Source::new(UNSAVED, draft.text()), args.assume.as_deref(), console) {
        Ok(source) => host::Facts::of(&imported.system).add_to(source, args.cores, recordings.machine_cores())?,
        Err(errors) => return Ok(invalid(&errors, console)),
    };
    // Validate the scenario and build the summary in parallel, because both are slow for a large system. With
    // `--strict`, validate only afterwards, because gaps found by the summary may abort the import.
    let (summary, checked) = thread::scope(|scope| {
        let checking = (!args.strict).then(|| scope.spawn(|| check(&source, args)));
        let summary = Summary::new(&imported, &draft);
        drop((imported, draft));
        (summary, checking.map(|thread| thread.join().unwrap_or_else(|panic| panic::resume_unwind(panic))))
    });
    if let Some(gaps) = summary.gaps().filter(|_| args.strict) {
        show(&summary, None, args, console)?;
        console.error(&anyhow::anyhow!("--strict: {gaps}; no scenario was written"));
        return Ok(Exit::CheckFailed);
    }
    if let Some(errors) = checked.unwrap_or_else(|| check(&source, args))? {
        let exit = invalid(&errors, console);
        console.error(&anyhow::anyhow!("the files give an invalid scenario, so none was written"));
        return Ok(exit);
    }
    if has_telemetry {
        summary.gaps().iter().for_each(|gaps| console.warning(gaps));
        return calibration::calibrate(&source, recordings, Some(&summary), args, console);
    }
    show(&summary, Some(source.text()), args, console)?;
    args.assume
        .iter()
        .for_each(|path| console.note(&format!("the summary describes the import before {path} was applied")));
    if let Some(gaps) = summary.gaps() {
        console.warning(&gaps);
    }
    if args.format == Format::Human {
        output::scenario(source.text(), args, console)?;
    }
    output::suggest_run(args, console);
    Ok(Exit::Pass)
}

/// Validates the scenario and returns its errors, if any. Creates the output folder first, so that relative paths that
/// start with `..` resolve.
fn check(source: &Source, args: &ImportArgs) -> anyhow::Result<Option<Diagnostics>> {
    if source.text().len() as u64 > SIZE_MAX {
        return Ok(Source::read_from(&mut source.text().as_bytes(), source.name()).err().map(Diagnostics::from));
    }
    let folder = configuration::folder(args);
    fs::create_dir_all(folder).with_context(|| format!("cannot create {}", folder.display()))?;
    Ok(gameday_analysis::parse(source, folder).err())
}

/// Returns the scenario to calibrate when the input is only telemetry: the `--into` file, or an empty scenario.
fn uncalibrated(inputs: &[Input], args: &ImportArgs) -> anyhow::Result<Result<Source, Diagnostics>> {
    let name = match inputs.first() {
        Some(Input::Text(file)) => Some(Path::new(&file.name)),
        Some(Input::Path(path)) => Some(path.as_path()),
        _ => None,
    };
    if let Some(name) = name {
        bail!(
            "{}: --into accepts only access logs, traces and metrics; import configuration files without it",
            name.display()
        );
    }
    let RenderOptions { values, helm_set, api_versions, skip_missing_charts, download, run_commands, .. } =
        &args.render;
    let has_options = *skip_missing_charts || *download || *run_commands || args.target.is_some();
    let has_options = has_options || !values.is_empty() || !helm_set.is_empty() || !api_versions.is_empty();
    ensure!(
        !has_options && args.render.profile.is_empty() && args.render.env_file.is_empty(),
        "--values, --profile and the other options of Helm and Compose apply only to configuration files"
    );
    let name = configuration::name(args);
    let empty = format!(
        "Scenario(\n    name: {name:?},\n    duration: \"10min\",\n    services: {{}},\n    workloads: {{}},\n)\n"
    );
    Ok(match &args.into {
        Some(path) => {
            let source = gameday_analysis::built_in::read(path);
            anyhow::ensure!(
                !source.as_ref().is_ok_and(Source::is_composed),
                "{path} is composed, and calibration would flatten it; keep the system in a file without `extends`, \
                 `defaults`, parameters, environments and experiments, and calibrate that"
            );
            source.map_err(Diagnostics::from)
        }
        None => Ok(Source::new(UNSAVED, empty)),
    })
}

/// Prints the import summary. The JSON output also contains the `scenario`, because the command prints nothing else in
/// that format.
fn show(summary: &Summary, scenario: Option<&str>, args: &ImportArgs, console: &Console) -> anyhow::Result<()> {
    if args.format == Format::Human {
        let text = summary.text(console.is_verbose());
        return if console.is_quiet() { Ok(()) } else { output::report(&(text + ending(args)), args, console) };
    }
    output::json(serde_json::to_value(summary)?, scenario, args, console)
}

/// Returns the suffix that leaves a blank line after the summary. With `--out`, it is a newline. Otherwise it is empty,
/// because the summary then goes through `Console::note`, which appends its own newline.
fn ending(args: &ImportArgs) -> &'static str {
    if args.out.is_some() { "\n" } else { "" }
}

fn invalid(errors: &Diagnostics, console: &Console) -> Exit {
    console.diagnostics(errors);
    Exit::Invalid
}
