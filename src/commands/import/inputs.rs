//! Classifies the files passed to `gameday import` as configuration or telemetry.

use std::collections::{BTreeSet, VecDeque};
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use anyhow::Context;
use gameday_calibration::Recordings;
use gameday_files::paths::canonical;
use gameday_files::text::decode;
use gameday_repository::versions::SNIFFED_BYTES;
use import::File;
use import::layout::{Input, is_configuration, read_to_end};
use telemetry::load_tests::{LoadTest, run_name};

use crate::console::Console;
use crate::progress::StepReporter;

const MEGABYTE: u64 = 1_000_000;
/// The maximum number of files and folders to visit, breadth first, when searching a folder for telemetry.
const SEARCHED_ENTRIES: usize = 2_000;

/// Sorts the files in `paths` by type: returns the configuration files, and adds the telemetry files to `recordings`.
pub(super) fn read(paths: &[PathBuf], recordings: &mut Recordings, console: &Console) -> anyhow::Result<Vec<Input>> {
    let mut inputs = Vec::new();
    for path in paths {
        match path.is_dir() {
            true => match recorded_files(path) {
                Some(files) => {
                    files.iter().try_for_each(|path| file(path, recordings, console.is_quiet()).map(drop))?;
                }
                None => {
                    warn_of_recordings(path, paths, console);
                    inputs.push(Input::Path(path.clone()));
                }
            },
            false => inputs.extend(file(path, recordings, console.is_quiet())?.map(Input::Text)),
        }
    }
    Ok(inputs)
}

/// The visible entries of a folder, in the order of their names.
fn entries(folder: &Path) -> BTreeSet<PathBuf> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    entries.filter(|entry| !entry.file_name().to_string_lossy().starts_with('.')).map(|entry| entry.path()).collect()
}

/// Returns the first bytes of a file as text if it looks like telemetry, and otherwise `None`. Symbolic links are not
/// followed.
fn recording_start(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_string_lossy();
    let mut start = Vec::new();
    // Strip the number or date that log rotation appends after the extension.
    let stem = name.trim_end_matches(|letter: char| letter.is_ascii_digit() || letter == '.' || letter == '-');
    let has_ending = [".json", ".jsonl", ".ndjson", ".log", ".gz", ".prom"].iter().any(|ending| stem.ends_with(ending));
    if !has_ending || name.ends_with(".tar.gz") || !fs::symlink_metadata(path).ok()?.is_file() {
        return None;
    }
    fs::File::open(path).and_then(|file| file.take(SNIFFED_BYTES).read_to_end(&mut start)).ok()?;
    let text = String::from_utf8_lossy(&start).into_owned();
    (Recordings::is_telemetry(&name, &start) && !is_configuration(&name, &text)).then_some(text)
}

/// Returns the files in `folder` if all of them are telemetry, and otherwise `None`.
fn recorded_files(folder: &Path) -> Option<BTreeSet<PathBuf>> {
    Some(entries(folder)).filter(|files| !files.is_empty() && files.iter().all(|path| recording_start(path).is_some()))
}

/// Warns about telemetry files under a configuration folder that were not passed as arguments.
fn warn_of_recordings(folder: &Path, arguments: &[PathBuf], console: &Console) {
    let named: BTreeSet<PathBuf> = arguments.iter().filter_map(|path| canonical(path).ok()).collect();
    let mut pending = VecDeque::from_iter(entries(folder));
    let mut found = Vec::new();
    for _ in 0..SEARCHED_ENTRIES {
        let Some(path) = pending.pop_front() else { break };
        let is_folder = fs::symlink_metadata(&path).is_ok_and(|metadata| metadata.is_dir());
        // Count a JSON file only if it has a known trace or metric key, because most JSON files in a repository are not
        // telemetry.
        let is_recording = |start: String| {
            let keys = ["\"resourceSpans\"", "\"resultType\"", "\"spanID\"", "\"localEndpoint\""];
            !start.is_empty()
                && (path.extension().is_some_and(|extension| extension != "json")
                    || keys.iter().any(|key| start.contains(key)))
        };
        let is_found =
            if is_folder { !path.ends_with("node_modules") } else { recording_start(&path).is_some_and(is_recording) };
        if is_found && canonical(&path).is_ok_and(|path| !named.contains(&path)) {
            match is_folder {
                true => pending.extend(entries(&path)),
                false => found.push(path),
            }
        }
    }
    match &found[..] {
        [] => {}
        [only] => console.warning(&format!(
            "{} looks like telemetry, and is read only if it is named as an argument",
            only.display()
        )),
        [first, ..] => console.warning(&format!(
            "{} files look like telemetry, such as {}, and are read only if they are named as arguments",
            found.len(),
            first.display()
        )),
    }
}

/// Reads a configuration file, or streams a telemetry file into `recordings`, because logs can be larger than memory.
/// The file is read only once, since it may be a pipe.
fn file(path: &Path, recordings: &mut Recordings, is_quiet: bool) -> anyhow::Result<Option<File>> {
    let is_standard_input = path == Path::new("-");
    let name = if is_standard_input { "standard input".into() } else { path.to_string_lossy() };
    let unreadable = || format!("cannot read {name}");
    let mut input: Box<dyn Read> = match is_standard_input {
        true => Box::new(io::stdin().lock()),
        false => Box::new(fs::File::open(path).with_context(unreadable)?),
    };
    let mut bytes = Vec::new();
    input.by_ref().take(SNIFFED_BYTES).read_to_end(&mut bytes).with_context(unreadable)?;
    if gameday_files::text::is_utf16(&bytes) {
        // Convert the whole UTF-16 file to UTF-8 first, because format detection and streaming need UTF-8.
        read_to_end(&mut input, &mut bytes).with_context(unreadable)?;
        bytes = decode(bytes).with_context(unreadable)?.into_bytes();
    }
    let start = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(&bytes);
    if LoadTest::is_one(start) {
        let runs = LoadTest::read(&mut start.chain(input)).map_err(anyhow::Error::msg).with_context(unreadable)?;
        let count = runs.len();
        let named = runs.into_iter().enumerate().map(|(index, run)| (run_name(&name, index, count), run));
        recordings.load_tests().extend(named);
        return Ok(None);
    }
    if Recordings::is_telemetry(&name, start) && !is_configuration(&name, &String::from_utf8_lossy(start)) {
        let size = fs::metadata(path).map_or(0, |metadata| metadata.len());
        let input =
            Counted { input: start.chain(input), name: &name, size, read: 0, progress: StepReporter::new(is_quiet) };
        recordings.read(&name, input).map_err(anyhow::Error::msg)?;
        return Ok(None);
    }
    read_to_end(&mut input, &mut bytes).with_context(unreadable)?;
    Ok(Some(File { text: decode(bytes).with_context(unreadable)?, name: name.into_owned() }))
}

/// A reader that reports its progress through a file. `size` is 0 for a pipe.
struct Counted<'a, R> {
    input: R,
    name: &'a str,
    size: u64,
    read: u64,
    progress: StepReporter,
}

impl<R: Read> Read for Counted<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.input.read(buffer)?;
        let before = self.read / MEGABYTE;
        self.read += count as u64;
        if self.read / MEGABYTE > before {
            let share = if self.size > 0 { (self.read as f64 / self.size as f64).min(1.0) } else { 0.0 };
            self.progress.advanced(share, &format!("reading {}, {} MB", self.name, self.read / MEGABYTE));
        }
        Ok(count)
    }
}
