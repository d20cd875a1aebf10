//! Reads the versions of a system that are scenarios, and checks that the others are configuration.

use std::fs;
use std::io::Read;
use std::path::{Path, PathBuf};

use anyhow::{Context, bail, ensure};
use gameday_calibration::Recordings;
use gameday_loader::text::{Diagnostics, Source};
use gameday_syntax::composition::{Combination, is_composing};
use gameday_syntax::source::has_ron_extension;
use gameday_syntax::tree::Item;
use import::layout::is_configuration;

use crate::boundary::check_links;

/// The number of bytes at the start of a file from which its type is detected.
pub const SNIFFED_BYTES: u64 = 1 << 16;

/// The scenario that `paths` name, if they name one.
pub(crate) fn scenario_path(paths: &[PathBuf]) -> Option<&Path> {
    let is_scenario =
        |path: &Path| has_ron_extension(path) || path.extension().is_none() && !path.exists() && path != "-";
    match paths {
        [path] if !path.is_dir() && is_scenario(path) => Some(path),
        _ => None,
    }
}

/// Fails if the versions differ in an experiment that is not selected, because the review would miss that.
pub(crate) fn ensure_same_experiments(old: &Source, new: &Source) -> anyhow::Result<()> {
    let effect = |source: &Source, combination: &Combination| {
        let changed = source.clone().set_all(&combination.overrides()).ok()?;
        Some(Item::new(source.extension("", changed.text(), "").ok()?).compact())
    };
    for combination in new.combinations().iter().filter(|own| **own != new.selection()) {
        if let Some((name, before)) = combination.experiment.as_ref().zip(effect(old, combination)) {
            let is_same = Some(before) == effect(new, combination);
            ensure!(is_same, "the experiment {name} differs between the versions; review it with --experiment {name}");
        }
    }
    Ok(())
}

/// Reads and composes the scenario at `path`. The drills need a flat scenario, and so one environment.
pub fn scenario(path: &Path, overrides: &[String]) -> anyhow::Result<Result<Source, Diagnostics>> {
    let composing = Vec::from_iter(overrides.iter().filter(|own| is_composing(own)).cloned());
    let read = gameday_analysis::built_in::read(&path.to_string_lossy());
    let folder = path.parent().unwrap_or(Path::new(""));
    let source = match read.and_then(|source| source.set_all(&composing)?.composed(folder, &[])) {
        Ok(source) => source,
        Err(diagnostic) => return Ok(Err(diagnostic.into())),
    };
    check_links(source.extended_files())?;
    if let Some(name) = source.combinations().remove(0).environment.filter(|_| source.selection().environment.is_none())
    {
        bail!("{} has environments, of which only one can be tested; select one, as in --env {name}", path.display());
    }
    Ok(Ok(source))
}

/// Fails if the folder at `path` has a scenario. Without workloads beside it, the user meant that scenario, and a review
/// of the folder would pass without reading it.
pub(crate) fn ensure_no_scenario(path: &Path) -> anyhow::Result<()> {
    let files = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    match files.filter(|file| has_ron_extension(file)).min() {
        Some(file) => {
            bail!("{} has no workload to import; to test a scenario, name it: {}", path.display(), file.display())
        }
        None => Ok(()),
    }
}

/// Fails if the file at `path` is telemetry.
pub(crate) fn ensure_configuration(path: &Path) -> anyhow::Result<()> {
    let name = path.to_string_lossy();
    let mut start = Vec::new();
    if path.is_file() {
        let read = fs::File::open(path).and_then(|file| file.take(SNIFFED_BYTES).read_to_end(&mut start));
        read.with_context(|| format!("cannot read {name}"))?;
    }
    ensure!(
        start.is_empty()
            || !Recordings::is_telemetry(&name, &start)
            || is_configuration(&name, &String::from_utf8_lossy(&start)),
        "{name} is telemetry; save what it measures with `gameday import --write-assumptions FILE`, and pass that to --assume"
    );
    Ok(())
}
