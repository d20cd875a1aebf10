//! Loads the old and new versions of the system that `gameday review` compares.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, bail, ensure};
use gameday_syntax::composition::{Combination, is_composing};
use gameday_syntax::tree::Item;
use import::layout::{Disk, Input, Request, Snapshot, is_configuration};
use language::text::{Diagnostics, Source};
use measured::Recordings;
use planning::Assumptions;
use planning::review::{Proposal, Side};

use super::git::Checkout;
use crate::args::ReviewArgs;
use crate::commands::import::{BOUNDARY_VARIABLE, SNIFFED_BYTES};

/// Loads the old and new versions that `args` name. The inner error holds diagnostics for an invalid scenario or
/// assumptions file.
pub(super) fn proposal(
    args: &ReviewArgs,
    checkout: Option<&Checkout>,
) -> anyhow::Result<Result<Proposal, Diagnostics>> {
    let (old, new): (Vec<PathBuf>, _) = match checkout {
        Some(checkout) => {
            (args.files.iter().map(|path| checkout.path(path)).filter(|path| path.exists()).collect(), &args.files[..])
        }
        None => {
            ensure!(
                args.files.len() == 2,
                "name the old and the new version, or take the old one from Git with --base"
            );
            (args.files[..1].to_vec(), &args.files[1..])
        }
    };
    ensure!(!old.is_empty(), "the old version has none of these files, so there is nothing to compare with");
    let head = side(new, args, None).context("in the new version")?;
    let base = side(&old, args, checkout).context("in the old version")?;
    if let (Ok(Side::Scenario(old, _)), Ok(Side::Scenario(new, _))) = (&base, &head) {
        ensure_same_experiments(old, new)?;
    }
    let assumptions = args.assume.as_deref().map(Assumptions::read).transpose();
    Ok(base.and_then(|base| {
        let mut proposal = Proposal::new(base, head?);
        (proposal.assumptions, proposal.seed, proposal.cap) = (assumptions?, args.seed, args.cap);
        proposal.overrides = args.overrides.all();
        if matches!(proposal.head, Side::Scenario(..)) {
            proposal.overrides.retain(|own| !is_composing(own));
        }
        Ok(proposal)
    }))
}

/// Loads one version of the system from `paths`. If `checkout` is given, `paths` must already point into it.
fn side(
    paths: &[PathBuf],
    args: &ReviewArgs,
    checkout: Option<&Checkout>,
) -> anyhow::Result<Result<Side, Diagnostics>> {
    let parent = |path: &Path| path.parent().unwrap_or(Path::new("")).to_owned();
    check_links(paths)?;
    if let [path] = paths
        && !path.is_dir()
        && (path.extension().is_some_and(|extension| extension == "ron")
            || path.extension().is_none() && !path.exists())
    {
        return Ok(scenario(path, args)?.map(|source| Side::Scenario(source, parent(path))));
    }
    paths.iter().try_for_each(|path| ensure_configuration(path))?;
    let own = |path: &PathBuf| checkout.map_or_else(|| Ok(path.clone()), |checkout| checkout.file(path));
    let mut request = Request::default();
    request.inputs = paths.iter().cloned().map(Input::Path).collect();
    request.values = args.values.iter().map(own).collect::<anyhow::Result<_>>()?;
    request.skip_missing_charts = args.skip_missing_charts;
    request.options.profiles.clone_from(&args.profile);
    for path in &args.env_file {
        request.options.env_files.push(own(path)?.to_string_lossy().into_owned());
    }
    let confined = env::var_os(BOUNDARY_VARIABLE).map(|folder| Disk::confined_to(Path::new(&folder)));
    request.disk = confined.unwrap_or_default().staying_in_repositories();
    let root = match (checkout, &args.base) {
        (Some(checkout), _) => checkout.path(Path::new(".")),
        (None, Some(_)) => PathBuf::new(),
        (None, None) if paths[0].is_dir() => paths[0].clone(),
        (None, None) => parent(&paths[0]),
    };
    let snapshot = Snapshot::take(request, &root)?;
    if snapshot.imported.system.workloads.is_empty() {
        paths.iter().try_for_each(|path| ensure_no_scenario(path))?;
    }
    Ok(Ok(Side::Configuration(Box::new(snapshot))))
}

/// Fails if the versions differ in an experiment that is not selected, because the review would miss that.
fn ensure_same_experiments(old: &Source, new: &Source) -> anyhow::Result<()> {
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

/// Reads and composes the scenario at `path`. A review compares flat scenarios, so it needs one environment.
fn scenario(path: &Path, args: &ReviewArgs) -> anyhow::Result<Result<Source, Diagnostics>> {
    let composing = Vec::from_iter(args.overrides.all().into_iter().filter(|own| is_composing(own)));
    let read = gameday_analysis::built_in::read(&path.to_string_lossy());
    let folder = path.parent().unwrap_or(Path::new(""));
    let source = match read.and_then(|source| source.set_all(&composing)?.composed(folder, &[])) {
        Ok(source) => source,
        Err(diagnostic) => return Ok(Err(diagnostic.into())),
    };
    check_links(source.extended_files())?;
    if let Some(name) = source.combinations().remove(0).environment.filter(|_| source.selection().environment.is_none())
    {
        bail!("{} has environments, whose changes a review would miss; select one, as in --env {name}", path.display());
    }
    Ok(Ok(source))
}

/// Fails if the folder at `path` has a scenario. Without workloads beside it, the user meant that scenario, and a review
/// of the folder would pass without reading it.
fn ensure_no_scenario(path: &Path) -> anyhow::Result<()> {
    let files = fs::read_dir(path).into_iter().flatten().flatten().map(|entry| entry.path());
    match files.filter(|file| file.extension().is_some_and(|extension| extension == "ron")).min() {
        Some(file) => {
            bail!("{} has no workload to import; to review a scenario, name it: {}", path.display(), file.display())
        }
        None => Ok(()),
    }
}

/// Fails if one of `paths` leaves its repository through a symbolic link.
pub(super) fn check_links(paths: impl IntoIterator<Item = impl AsRef<Path>>) -> anyhow::Result<()> {
    let disk = Disk::default().staying_in_repositories();
    for path in paths {
        disk.check(path.as_ref()).with_context(|| format!("cannot read {}", path.as_ref().display()))?;
    }
    Ok(())
}

fn ensure_configuration(path: &Path) -> anyhow::Result<()> {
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
