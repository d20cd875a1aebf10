//! Loads the old and new versions of the system that `gameday review` compares.

use std::io::Read;
use std::path::{Path, PathBuf};
use std::{env, fs};

use anyhow::{Context, bail, ensure};
use import::layout::{Disk, Input, Request, Snapshot, is_configuration};
use language::text::Diagnostics;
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
    let assumptions = args.assume.as_deref().map(Assumptions::read).transpose();
    Ok(base.and_then(|base| {
        let mut proposal = Proposal::new(base, head?);
        (proposal.assumptions, proposal.seed, proposal.cap) = (assumptions?, args.seed, args.cap);
        proposal.overrides.clone_from(&args.overrides.set);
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
        let source = gameday_analysis::built_in::read(&path.to_string_lossy()).map_err(Diagnostics::from);
        return Ok(source.map(|source| Side::Scenario(source, parent(path))));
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
