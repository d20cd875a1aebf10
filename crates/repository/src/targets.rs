//! Lists the targets that `import`, `audit` and `review` work on: those of `gameday.ron`, or those that are discovered.

use std::path::{Path, PathBuf};

use anyhow::bail;
use gameday_loader::text::did_you_mean;
use import::layout::targets::{Target, discover};
use import::layout::{Input, Request};

use crate::project::{Entry, FILE, Project, joined};

/// The name of a target that consists of the command's arguments.
pub(crate) const MAIN: &str = "main";

/// The folder in which to look for targets. `None` if `paths` and the options of `request` describe one themselves.
pub fn repository<'a>(paths: &'a [PathBuf], request: &Request) -> Option<&'a Path> {
    let is_open =
        request.values.is_empty() && request.options.profiles.is_empty() && request.options.env_files.is_empty();
    match paths {
        [folder] if is_open && folder.is_dir() => Some(folder),
        _ => None,
    }
}

/// The targets of one version of a repository.
#[derive(Default)]
pub struct Listing {
    pub targets: Vec<Target>,
    /// Whether `gameday.ron` lists them.
    pub(crate) is_listed: bool,
    /// The names that it lists, but that neither have paths nor were discovered.
    pub missing: Vec<String>,
    /// The targets that a deployer declares, but that it does not list.
    pub(crate) unlisted: Vec<Target>,
}

impl Listing {
    /// Lists the targets in `folder`. `request` has the options of all of them.
    pub fn of(folder: &Path, project: &Project, request: &Request, may_run: bool) -> anyhow::Result<Listing> {
        let is_defined = |entry: &Entry| !entry.paths.is_empty() || !entry.render.is_empty();
        if project.targets.is_empty() {
            return Ok(Listing { targets: discover(folder, request)?, ..Listing::default() });
        }
        let discovered = discover(folder, request)?;
        let mut listing = Listing { is_listed: true, ..Listing::default() };
        for (name, entry) in &project.targets {
            let mut target = match discovered.iter().find(|own| own.name == *name && entry.paths.is_empty()) {
                Some(found) => found.clone(),
                None if is_defined(entry) => {
                    let mut request = request.clone();
                    request.inputs = entry.paths.iter().map(|path| Input::Path(joined(folder, path))).collect();
                    Target::of_request(name, request, folder)
                }
                None => {
                    listing.missing.push(name.clone());
                    continue;
                }
            };
            entry.add_to(&mut target.request, folder);
            listing.targets.push(if entry.render.is_empty() {
                target
            } else {
                target.rendered_by(&entry.render, may_run)
            });
        }
        listing.unlisted = discovered;
        listing.unlisted.retain(|own| own.is_declared() && !project.targets.contains_key(&own.name));
        Ok(listing)
    }

    /// Whether the folder is at most one set of plain files, which `import` reads as a whole.
    pub fn is_plain(&self) -> bool {
        !self.is_listed && self.targets.len() <= 1 && self.targets.iter().all(Target::reads_other_files)
    }

    /// Fails if `gameday.ron` lists a target that does not exist.
    pub(crate) fn ensure_complete(&self) -> anyhow::Result<()> {
        match self.missing.first() {
            Some(name) => bail!(
                "{FILE} lists the target {name}, which was not found; give it `paths`, or see `gameday new project` for the names"
            ),
            None => Ok(()),
        }
    }
}

/// Fails unless each of the `wanted` names is among the `known` ones.
pub fn ensure_known(wanted: &[String], known: &[&str]) -> anyhow::Result<()> {
    match wanted.iter().find(|name| !known.contains(&name.as_str())) {
        Some(name) => bail!("unknown target `{name}`: {}", did_you_mean(name, known.iter().copied())),
        None => Ok(()),
    }
}

impl Entry {
    fn add_to(&self, request: &mut Request, folder: &Path) {
        request.values.extend(self.values.iter().map(|file| joined(folder, file)));
        request.helm_set.splice(0..0, self.set.iter().cloned());
        request.api_versions.extend(self.api_versions.iter().cloned());
        request.release.clone_from(&self.release);
        request.namespace.clone_from(&self.namespace);
        request.options.profiles.extend(self.profiles.iter().cloned());
        request
            .options
            .env_files
            .extend(self.env_files.iter().map(|file| joined(folder, file).to_string_lossy().into_owned()));
    }
}
