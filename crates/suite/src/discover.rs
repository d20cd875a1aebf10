//! Finds and loads the tests: each combination of each scenario that is not merely a part of others.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use gameday_analysis::built_in;
use gameday_files::paths::real;
use gameday_loader::inputs::Inputs;
use gameday_loader::schema::{Scenario, Workload};
use gameday_loader::text::{Diagnostics, Source};
use gameday_syntax::composition::{Combination, is_scenario};
use gameday_syntax::tree::Item;
use models::traffic::{Arrivals, Profile};
use rayon::prelude::*;

use crate::Options;
use crate::omissions;
use crate::prepared::{Index, Prepared};
use crate::snapshot::EXTENSION;
use crate::snapshot_file::snapshot_path;
use gameday_store::scenario_files;

pub struct Test {
    /// The file and the combination, as in `shop.ron::staging::zone`.
    pub name: String,
    pub file: PathBuf,
    pub combination: Combination,
    pub subject: Subject,
    pub snapshot: PathBuf,
    /// Whether any test of the file has a snapshot. All of them then need one.
    pub needs_snapshot: bool,
    data_files: Vec<PathBuf>,
}

pub enum Subject {
    /// A scenario that has been composed, but not yet validated in the test's combination.
    Composed(Source),
    Valid(Box<Prepared>),
    Invalid(Diagnostics),
    /// The test has a snapshot, but its file, environment or experiment no longer exists.
    Deleted,
}

impl Subject {
    pub fn valid(&self) -> Option<&Prepared> {
        if let Subject::Valid(prepared) = self { Some(prepared) } else { None }
    }

    pub fn errors(&self) -> Option<&Diagnostics> {
        if let Subject::Invalid(errors) = self { Some(errors) } else { None }
    }
}

pub struct Found {
    /// The tests that the options select.
    pub tests: Vec<Test>,
    /// The number of all tests, and of those that match the filters, in any shard.
    pub total: usize,
    pub matching: usize,
    /// The files that are not tests, because others only extend them.
    pub bases: Vec<String>,
    /// What the files or the options ask for, but no test covers.
    pub warnings: Vec<String>,
    /// The files that the tests read.
    pub inputs: Vec<PathBuf>,
}

/// The scenario files that `paths` name or contain, each once.
pub fn files(paths: &[PathBuf]) -> anyhow::Result<Vec<PathBuf>> {
    let mut files = Vec::new();
    for path in paths {
        match path.is_dir() {
            true => files.extend(scenario_files::below(path, &|file| scenario_files::is_ron(file, is_scenario))?),
            false => files.push(path.strip_prefix(".").unwrap_or(path).to_owned()),
        }
    }
    let mut seen = BTreeSet::new();
    files.retain(|file| seen.insert(real(file)));
    Ok(files)
}

pub fn discover(options: &Options, index: &Index) -> anyhow::Result<Found> {
    let files = files(&options.paths)?;
    let sources: Vec<_> = files.par_iter().map(|file| built_in::read(&file.to_string_lossy())).collect();
    let mut inputs: Vec<PathBuf> = sources.iter().flatten().flat_map(Source::extended_files).collect();
    let extended: BTreeSet<PathBuf> = inputs.iter().map(|file| real(file)).collect();
    let named: BTreeSet<PathBuf> = options.paths.iter().map(|path| real(path)).collect();
    let (mut tests, mut bases, mut warnings) = (Vec::new(), Vec::new(), Vec::new());
    for (file, source) in files.iter().zip(sources) {
        let is_test = |source: &Source| has_own_tests(source, named.contains(&real(file)));
        if extended.contains(&real(file)) && !source.as_ref().is_ok_and(is_test) {
            bases.push(file.display().to_string());
        } else {
            let omissions = source.iter().flat_map(omissions::of);
            warnings.extend(omissions.map(|text| format!("{}: {text}", file.display())));
            tests.extend(tests_of(file, source.map_err(Diagnostics::from)));
        }
    }
    let total = tests.len();
    let unmatched = options.filter.iter().filter(|text| tests.iter().all(|test| !test.name.contains(*text)));
    warnings.extend(unmatched.map(|text| format!("no test has `{text}` in its name")));
    tests.extend(without_test(options, &tests)?);
    tests.retain(|test| is_selected(test, options));
    let matching = tests.len();
    let mut numbers = 0..;
    tests.retain(|_| {
        numbers.next().zip(options.shard).is_none_or(|(number, shard)| number % shard.count == shard.index)
    });
    tests.par_iter_mut().for_each(|test| prepare(test, options, index));
    inputs.extend(tests.iter_mut().flat_map(|test| std::mem::take(&mut test.data_files)));
    // The tests of an invalid file are unknown, so their snapshots must not be taken for leftovers.
    if tests.iter().any(|test| test.subject.errors().is_some()) {
        tests.retain(|test| !matches!(test.subject, Subject::Deleted));
    }
    Ok(Found { tests, total, matching, bases, warnings, inputs })
}

/// Whether a file that others extend is a test too. It must be complete, and either be named on the command line or
/// describe more than a system at rest.
fn has_own_tests(source: &Source, is_named: bool) -> bool {
    let first = source.combinations().remove(0);
    let flat = source.clone().set_all(&first.overrides()).ok();
    let tests_load =
        || flat.iter().filter_map(|flat| Scenario::from_source(flat).ok()).any(|scenario| tests_load(&scenario));
    flat.as_ref().and_then(|flat| Item::parse(flat).ok()).is_some_and(|root| {
        let has_events = ["faults", "releases", "actions", "pipelines"].iter().any(|field| !root.all(field).is_empty());
        ["name", "duration", "services", "workloads"].iter().all(|field| root.get(field).is_some())
            && (is_named || has_events || first.names().next().is_some() || tests_load())
    })
}

/// Whether a scenario has checks, and a load that changes.
fn tests_load(scenario: &Scenario) -> bool {
    let changes = |workload: &Workload| {
        !matches!(workload.rate, None | Some(Profile::Constant(_)))
            || !matches!(workload.arrivals, Arrivals::Poisson(_) | Arrivals::Deterministic(_))
    };
    let has_checks = !scenario.expect.is_empty() || !scenario.steady_state.is_empty();
    has_checks && scenario.workloads.values().any(changes)
}

fn tests_of(file: &Path, source: Result<Source, Diagnostics>) -> Vec<Test> {
    let needs_snapshot = !snapshots_of(file).is_empty();
    let test = |combination: Combination, subject: Subject| Test {
        name: combination.names().fold(file.display().to_string(), |name, part| format!("{name}::{part}")),
        file: file.to_owned(),
        snapshot: snapshot_path(file, &combination, EXTENSION),
        combination,
        subject,
        needs_snapshot,
        data_files: Vec::new(),
    };
    match source {
        Ok(source) => {
            source.combinations().into_iter().map(|own| test(own, Subject::Composed(source.clone()))).collect()
        }
        Err(errors) => vec![test(Combination::default(), Subject::Invalid(errors))],
    }
}

/// A stand-in for each snapshot under the paths that belongs to none of all `tests`. There are none in a run of some
/// tests only, and none in a shard that would delete them, because an invalid file might go unnoticed there.
fn without_test(options: &Options, tests: &[Test]) -> anyhow::Result<Vec<Test>> {
    let is_selection =
        !options.filter.is_empty() || options.only.environment.is_some() || options.only.experiment.is_some();
    if is_selection || !options.set.is_empty() || options.update && options.shard.is_some() {
        return Ok(Vec::new());
    }
    let mut stored = BTreeSet::new();
    for path in &options.paths {
        match path.is_dir() {
            true => stored.extend(scenario_files::below(path, &|file| {
                file.to_string_lossy().ends_with(&format!(".{EXTENSION}"))
            })?),
            false => stored.extend(snapshots_of(path.strip_prefix(".").unwrap_or(path))),
        }
    }
    let owned: BTreeSet<PathBuf> = tests.iter().map(|test| real(&test.snapshot)).collect();
    let stand_in = |snapshot: PathBuf| Test {
        name: snapshot.display().to_string(),
        file: snapshot.clone(),
        combination: Combination::default(),
        subject: Subject::Deleted,
        snapshot,
        needs_snapshot: true,
        data_files: Vec::new(),
    };
    Ok(stored.into_iter().filter(|path| !owned.contains(&real(path))).map(stand_in).collect())
}

/// The paths of the snapshots that `test` has stored for `file`.
fn snapshots_of(file: &Path) -> BTreeSet<PathBuf> {
    let stem = file.file_stem().unwrap_or_default().to_string_lossy();
    let is_own = |name: &str| {
        let rest = name.strip_suffix(EXTENSION).and_then(|name| name.strip_suffix('.')?.strip_prefix(&*stem));
        rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('@'))
    };
    let entries = fs::read_dir(file.with_file_name("snapshots")).into_iter().flatten().flatten();
    entries.filter(|entry| is_own(&entry.file_name().to_string_lossy())).map(|entry| entry.path()).collect()
}

/// Whether the filters select `test`. A file that cannot be read may have any environment and experiment.
fn is_selected(test: &Test, options: &Options) -> bool {
    let agrees = |wanted: &Option<String>, own: &Option<String>| wanted.is_none() || wanted == own;
    let Combination { environment, experiment } = &test.combination;
    let is_named = options.filter.is_empty() || options.filter.iter().any(|text| test.name.contains(text));
    test.subject.errors().is_some()
        || is_named && agrees(&options.only.environment, environment) && agrees(&options.only.experiment, experiment)
}

fn prepare(test: &mut Test, options: &Options, index: &Index) {
    let Subject::Composed(source) = &test.subject else { return };
    let overrides = [test.combination.overrides(), options.set.clone(), options.estimate.clone()].concat();
    let selected = source.clone().set_all(&overrides).map_err(Diagnostics::from);
    let folder = test.file.parent().unwrap_or(Path::new(""));
    let prepared = selected.clone().and_then(|source| Prepared::new(source, folder, index));
    let names = match &prepared {
        Ok(prepared) => prepared.data_files().cloned().collect(),
        // The error may be in one of the data files.
        Err(_) => selected
            .ok()
            .and_then(|own| Scenario::from_source(&own).ok())
            .iter()
            .flat_map(Inputs::files)
            .collect::<Vec<_>>(),
    };
    test.data_files = names.iter().map(|name| folder.join(name)).collect();
    test.subject = prepared.map_or_else(Subject::Invalid, |prepared| Subject::Valid(Box::new(prepared)));
}
