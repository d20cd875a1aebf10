//! `gameday import`: creates a scenario from configuration files, and calibrates one with recorded telemetry.
//!
//! See docs/guides/import.md and docs/guides/calibration.md.

use std::fs;
use std::io::{self, Read};
use std::path::{Component, Path, PathBuf};

use anyhow::Context;
use import::File;
use measured::{Figures, Recordings, Row};
use scenarios::text::{Diagnostics, Source};

use crate::args::ImportArgs;
use crate::command;
use crate::console::Console;
use crate::exit::Exit;
use crate::verbs::new::write;

/// The number of bytes at the start of a file from which its type is detected.
pub(crate) const SNIFFED_BYTES: u64 = 1 << 16;
/// What is read of a folder, besides the configuration of nginx.
const ENDINGS: [&str; 3] = ["yaml", "yml", "env"];

pub(crate) fn import(args: &ImportArgs, console: &Console) -> anyhow::Result<Exit> {
    let mut paths = Vec::new();
    for path in &args.files {
        collect(path, &mut paths)?;
    }
    // Docker reads the variables beside a Compose file unasked.
    let is_compose = |path: &&PathBuf| path.to_string_lossy().contains("compose");
    let beside = paths.iter().filter(is_compose).map(|path| path.with_file_name(".env"));
    let beside: Vec<PathBuf> = beside.filter(|path| path.is_file()).collect();
    for path in beside {
        if !paths.contains(&path) {
            paths.push(path);
        }
    }
    let mut recordings = Recordings::default();
    let mut files = Vec::new();
    for path in &paths {
        files.extend(read(path, &mut recordings)?);
    }
    anyhow::ensure!(
        args.into.is_none() || files.is_empty(),
        "{}: --into accepts only access logs, traces and metrics; import configuration files without it",
        files.first().map_or("", |file| &file.name)
    );
    anyhow::ensure!(
        args.into.is_none() || !recordings.files.is_empty(),
        "--into requires at least one access log, trace or metrics file"
    );
    let source = match &args.into {
        Some(path) => match scenarios::built_in::read(path) {
            Ok(source) => source,
            Err(mistake) => return invalid(mistake.into(), console),
        },
        None => Source::new("the imported scenario", scenario(args, &files)?),
    };
    if recordings.files.is_empty() {
        finish(source.text(), args, console)?;
        return Ok(suggest_run(args, console));
    }
    for told in &recordings.files {
        let broken = match told.broken {
            0 => String::new(),
            count => format!("; skipped {count} malformed lines, starting at line {}", told.first_broken),
        };
        console.note(&format!("{}: {} {}{broken}", told.file, told.count, told.what));
    }
    let place = args.into.as_ref().map(Path::new).or(args.out.as_deref());
    let folder = place.and_then(Path::parent).unwrap_or(Path::new(""));
    let fitted = match recordings.fit(source, folder) {
        Ok(fitted) => fitted,
        Err(mistakes) => return invalid(mistakes, console),
    };
    fitted.notes.iter().for_each(|note| console.note(&format!("note: {note}")));
    let compared = compared(&fitted.rows);
    finish(fitted.source.text(), args, console)?;
    // Where the scenario goes to standard output, nothing else may.
    match args.out {
        Some(_) => console.result(&compared)?,
        None => console.note(&compared),
    }
    Ok(suggest_run(args, console))
}

fn suggest_run(args: &ImportArgs, console: &Console) -> Exit {
    if let Some(path) = &args.out {
        console.next(&command::suggested("run", path, &[]));
    }
    Exit::Pass
}

fn invalid(mistakes: Diagnostics, console: &Console) -> anyhow::Result<Exit> {
    console.diagnostics(&mistakes);
    Ok(Exit::Invalid)
}

/// The scenario that manifests make; without any, one that has nothing yet.
fn scenario(args: &ImportArgs, files: &[File]) -> anyhow::Result<String> {
    let named_after = args.out.as_ref().unwrap_or(&args.files[0]);
    let name = named_after.file_stem().filter(|name| *name != "-");
    let name = name.map_or_else(|| "imported".into(), |name| name.to_string_lossy());
    if files.is_empty() {
        return Ok(format!(
            "Scenario(\n    name: {name:?},\n    duration: \"10min\",\n    services: {{}},\n    workloads: {{}},\n)\n"
        ));
    }
    let names: Vec<&str> = files.iter().map(|file| file.name.as_str()).collect();
    let mut system = import::read(files)?;
    let folder = args.out.as_ref().and_then(|out| out.parent()).unwrap_or(Path::new(""));
    system.rule_files.iter_mut().for_each(|file| *file = seen_from(folder, file));
    Ok(system.scenario(&name, &names))
}

/// The way from a folder to a file, as a scenario in that folder names it.
fn seen_from(folder: &Path, file: &str) -> String {
    let whole = |path: &Path| if path.as_os_str().is_empty() { Path::new(".") } else { path }.canonicalize();
    let (Ok(folder), Ok(path)) = (whole(folder), whole(Path::new(file))) else { return file.to_owned() };
    let common = folder.components().zip(path.components()).take_while(|(a, b)| a == b).count();
    let up = folder.components().skip(common).map(|_| Component::ParentDir);
    let way: PathBuf = up.chain(path.components().skip(common)).collect();
    way.to_string_lossy().replace('\\', "/")
}

/// Writes the scenario, and reports how many placeholders it has.
fn finish(text: &str, args: &ImportArgs, console: &Console) -> anyhow::Result<()> {
    write(text, args.out.as_deref(), console)?;
    if args.out.is_some() {
        match Source::new("", text).guesses().len() {
            0 => {}
            1 => console.note("1 line has a placeholder, marked `// guess`; replace it with a measured value"),
            count => console.note(&format!(
                "{count} lines have placeholders, marked `// guess`; replace them with measured values"
            )),
        }
    }
    Ok(())
}

/// The largest relative error that counts as a match. For the success rate the limit is a tenth of it.
const GOOD: f64 = 0.1;
/// The largest relative error that counts as an approximate match.
const BAD: f64 = 0.3;

/// What a calibrated value measures, which determines its unit.
#[derive(Clone, Copy)]
enum Quantity {
    Rate,
    Success,
    Latency,
}

/// The values of an endpoint, each with its label.
fn labelled(values: &Figures) -> [(&'static str, Quantity, Option<f64>); 5] {
    let [p50, p95, p99] = values.latency;
    [
        ("request rate", Quantity::Rate, values.rate),
        ("success rate", Quantity::Success, values.ok),
        ("p50 latency", Quantity::Latency, p50),
        ("p95 latency", Quantity::Latency, p95),
        ("p99 latency", Quantity::Latency, p99),
    ]
}

/// A table of measured and simulated values, followed by a verdict on the calibration.
fn compared(rows: &[Row]) -> String {
    let width = rows.iter().map(|row| row.place.len()).max().unwrap_or(0).max(8);
    let mut text =
        format!("{:width$}  {:12}{:>12}{:>12}{:>11}\n", "endpoint", "metric", "measured", "simulated", "error");
    let (mut worst, mut missing) = (None::<(f64, String)>, Vec::new());
    for row in rows {
        let mut place = row.place.as_str();
        for ((name, quantity, measured), (.., simulated)) in
            labelled(&row.measured).into_iter().zip(labelled(&row.simulated))
        {
            let Some(measured) = measured else { continue };
            let written = |value: f64| match quantity {
                Quantity::Rate => format!("{value:.1}/s"),
                Quantity::Success => format!("{:.2}%", value * 100.0),
                Quantity::Latency if value < 0.01 => format!("{:.3} ms", value * 1e3),
                Quantity::Latency => format!("{:.1} ms", value * 1e3),
            };
            let Some(simulated) = simulated else {
                text.push_str(&format!("{place:width$}  {name:12}{:>12}{:>12}\n", written(measured), "-"));
                missing.push(row.place.clone());
                place = "";
                continue;
            };
            // The success rate is compared in percentage points, and weighted because each point is many requests.
            let (error, unit, weight) = match quantity {
                Quantity::Success => (simulated - measured, " pp", 10.0),
                Quantity::Rate | Quantity::Latency => (simulated / measured - 1.0, "%", 1.0),
            };
            let error_text = format!("{:+.1}{unit}", error * 100.0);
            text.push_str(&format!(
                "{place:width$}  {name:12}{:>12}{:>12}{:>11}\n",
                written(measured),
                written(simulated),
                error_text
            ));
            place = "";
            let off = error.abs() * weight;
            if worst.as_ref().is_none_or(|(most, _)| off > *most) {
                worst = Some((off, format!("the {name} of {} is off by {:.0}{unit}", row.place, error.abs() * 100.0)));
            }
        }
    }
    missing.dedup();
    let verdict = match worst {
        _ if !missing.is_empty() => format!("Mismatch: the scenario never calls {}.", missing.join(", ")),
        None => "Nothing to compare: the recordings have no data for this scenario's endpoints.".to_owned(),
        Some((error, _)) if error <= GOOD => {
            format!("The simulation matches the measurements within {:.0}%.", (error * 100.0).max(1.0))
        }
        Some((error, what)) if error <= BAD => format!("The simulation matches approximately: {what}."),
        Some((_, what)) => format!("Mismatch: {what}. Find the cause before you rely on this scenario."),
    };
    text + &verdict + "\n"
}

/// The file at `path`, or those of the folder there and of the folders in it, by name; hidden ones are left out.
pub(crate) fn collect(path: &Path, paths: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    if !path.is_dir() {
        paths.push(path.to_owned());
        return Ok(());
    }
    let unreadable = || format!("cannot read {}", path.display());
    let entries = fs::read_dir(path).with_context(unreadable)?;
    let mut inner: Vec<PathBuf> =
        entries.map(|entry| entry.map(|entry| entry.path())).collect::<Result<_, _>>().with_context(unreadable)?;
    inner.retain(|path| {
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        let is_known = name.rsplit_once('.').is_some_and(|(_, ending)| ENDINGS.contains(&ending));
        let is_nginx =
            name.ends_with(".conf") && ["nginx", "conf.d"].iter().any(|part| path.to_string_lossy().contains(part));
        !name.starts_with('.') && (path.is_dir() || is_known || is_nginx)
    });
    inner.sort();
    inner.iter().try_for_each(|path| collect(path, paths))
}

/// Reads a manifest, or adds a recording to the others.
fn read(path: &Path, recordings: &mut Recordings) -> anyhow::Result<Option<File>> {
    let is_input = path == Path::new("-");
    let name = if is_input { "standard input".into() } else { path.to_string_lossy() };
    let unreadable = || format!("cannot read {name}");
    let mut input: Box<dyn Read> =
        if is_input { Box::new(io::stdin().lock()) } else { Box::new(fs::File::open(path).with_context(unreadable)?) };
    let mut begins = Vec::new();
    input.by_ref().take(SNIFFED_BYTES).read_to_end(&mut begins).with_context(unreadable)?;
    let whole = begins.as_slice().chain(input);
    if Recordings::is_one(&name, &begins) {
        recordings.read(&name, whole).map_err(anyhow::Error::msg)?;
        return Ok(None);
    }
    let text = io::read_to_string(whole).with_context(unreadable)?;
    Ok(Some(File { text, name: name.into_owned() }))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn failures_that_a_run_does_not_show_are_no_agreement() {
        let verdict = |measured: f64, simulated: f64| {
            let figures = |ok| Figures { ok: Some(ok), ..Figures::default() };
            let row = Row { place: "shop/buy".into(), measured: figures(measured), simulated: figures(simulated) };
            compared(&[row]).lines().last().unwrap_or_default().to_owned()
        };
        assert!(verdict(0.909, 1.0).starts_with("Mismatch: the success rate of shop/buy is off by 9 pp."));
        assert!(verdict(0.98, 1.0).starts_with("The simulation matches approximately"));
        assert!(verdict(0.999, 1.0).starts_with("The simulation matches the measurements within"));
    }
}
