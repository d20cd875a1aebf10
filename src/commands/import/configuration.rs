//! Converts deployment configuration, such as Kubernetes manifests, to a scenario, using the options of `gameday
//! import`.

use std::path::Path;

use anyhow::{Context, ensure};
use gameday_files::paths::{canonical, identity, relative};
use import::Draft;
use import::layout::targets::Target;
use import::layout::{Imported, Input, Request};

use crate::args::ImportArgs;
use crate::shell_command::quoted_path;
use gameday_repository::project::Project;
use gameday_repository::targets::{Listing, ensure_known};

/// Imports `inputs`, and returns the imported system and its draft scenario.
pub(super) fn convert(inputs: Vec<Input>, args: &ImportArgs) -> anyhow::Result<(Imported, Draft)> {
    ensure!(args.target.is_none() || inputs.len() == 1, "--target takes one folder of configuration");
    let mut request = args.render.request();
    request.command_suffix = args.out.as_deref().map(|out| format!(" --out {}", quoted_path(out))).unwrap_or_default();
    let mut imported = match target(args, &request)? {
        Some(target) => target.import().with_context(|| format!("cannot import {}", target.name))?,
        None => {
            request.inputs = inputs;
            import::layout::import(request)?
        }
    };
    let folder = folder(args);
    imported.system.rule_files.iter_mut().for_each(|file| *file = relative_to(folder, file));
    let draft = imported.draft(&name(args));
    Ok((imported, draft))
}

/// The target that `--target` names in the first of the files.
fn target(args: &ImportArgs, request: &Request) -> anyhow::Result<Option<Target>> {
    let Some(name) = &args.target else { return Ok(None) };
    let folder =
        args.files.first().filter(|path| path.is_dir()).context("--target needs a folder as the first argument")?;
    let project = Project::read(folder)?.unwrap_or_default();
    let Listing { targets, .. } = Listing::of(folder, &project, request, args.render.run_commands)?;
    ensure_known(std::slice::from_ref(name), &Vec::from_iter(targets.iter().map(|own| own.name.as_str())))?;
    Ok(targets.into_iter().find(|own| own.name == *name))
}

/// Names the scenario after the output file or, if there is none, after the first input file.
pub(super) fn name(args: &ImportArgs) -> String {
    let path = args.out.as_ref().or(args.files.first());
    let name = path.and_then(|path| path.file_stem()).filter(|name| *name != "-");
    name.map_or_else(|| "imported".to_owned(), |name| name.to_string_lossy().into_owned())
}

/// The folder that the paths in the scenario are relative to.
pub(super) fn folder(args: &ImportArgs) -> &Path {
    args.out.as_deref().and_then(Path::parent).unwrap_or(Path::new(""))
}

/// Returns the path of `file` relative to `folder`, which need not exist yet.
fn relative_to(folder: &Path, file: &str) -> String {
    canonical(Path::new(file)).map_or_else(|_| file.to_owned(), |path| relative(&identity(folder), &path))
}
