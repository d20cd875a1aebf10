//! Pairs the targets of the old version with those of the new one.

use std::cmp::Reverse;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use anyhow::{Context, ensure};
use gameday_files::paths::canonical;
use import::layout::Input;
use import::layout::targets::Target;

use super::git::Checkout;
use crate::Options;
use crate::boundary::check_links;
use crate::project::{Entry, FILE, Project, joined};
use crate::targets::{Listing, MAIN, ensure_known};
use crate::versions::ensure_configuration;

/// The old and the new version of a target. One is absent if the change adds or removes the target.
pub(super) type Pair = [Option<Target>; 2];

/// The two versions that the arguments name. Each array has the old one first.
pub struct Versions<'a> {
    pub options: &'a Options,
    checkout: Option<&'a Checkout>,
    pub paths: [Vec<PathBuf>; 2],
    /// The folders of `gameday.ron`.
    pub folders: [PathBuf; 2],
    pub(super) projects: [Project; 2],
}

impl<'a> Versions<'a> {
    pub fn new(options: &'a Options, checkout: Option<&'a Checkout>) -> anyhow::Result<Versions<'a>> {
        let paths = match checkout {
            Some(checkout) => [
                options.files.iter().map(|path| checkout.path(path)).filter(|path| path.exists()).collect(),
                options.files.clone(),
            ],
            None => {
                ensure!(
                    options.files.len() == 2,
                    "name the old and the new version, or take the old one from Git with --base"
                );
                [options.files[..1].to_vec(), options.files[1..].to_vec()]
            }
        };
        ensure!(!paths[0].is_empty(), "the old version has none of these files, so there is nothing to compare with");
        paths.iter().try_for_each(check_links)?;
        let here = PathBuf::from(".");
        let folders = match paths.iter().any(|own| own[0].join(FILE).is_file()) {
            true => paths.each_ref().map(|own| own[0].clone()),
            false => [checkout.map_or(here.clone(), |own| own.path(&here)), here],
        };
        let old = Project::read(&folders[0]).context("in the old version")?.unwrap_or_default();
        let projects = [old, Project::read(&folders[1])?.unwrap_or_default()];
        Ok(Versions { options, checkout, paths, folders, projects })
    }

    /// The ids that accept earlier changes. There are none if both versions share one project file.
    pub(super) fn spent_ids(&self) -> BTreeSet<String> {
        if self.folders[0] == self.folders[1] {
            return BTreeSet::new();
        }
        self.projects[0].accepted.keys().cloned().collect()
    }

    /// The assumptions of the target `name`. A change cannot make itself pass with others, so they are the old version's.
    pub fn assumptions(&self, name: &str) -> Option<PathBuf> {
        let own = self.projects[0].assumptions(name).map(|file| joined(&self.folders[0], file));
        self.options.assume.as_ref().map(PathBuf::from).or(own)
    }

    /// The patterns under `watch`. A change cannot make itself pass by removing one, so those of both versions count.
    pub fn watch(&self) -> Vec<String> {
        Vec::from_iter(BTreeSet::from_iter(self.projects.iter().flat_map(|project| project.watch.clone())))
    }

    /// The names of the listed targets that the change gives other options. These could hide a change of their files.
    pub(super) fn reconfigured(&self) -> impl Iterator<Item = &String> {
        let [old, new] = &self.projects;
        let options = |entry: &Entry| Entry { render: Vec::new(), assume: None, ..entry.clone() };
        let differs = move |(name, entry): &(&String, &Entry)| {
            new.targets.get(*name).is_some_and(|own| options(own) != options(entry))
        };
        old.targets.iter().filter(differs).map(|(name, _)| name)
    }

    /// The pairs of all targets, and whether they consist of the arguments as they are.
    pub(super) fn pairs(&self) -> anyhow::Result<(Vec<Pair>, bool)> {
        let [old, new] = [self.listing(0)?, self.listing(1)?];
        let Some((old, mut new)) = old.zip(new).filter(|(old, new)| !old.is_plain() || !new.is_plain()) else {
            ensure_known(&self.options.targets, &[MAIN])?;
            return Ok((vec![[Some(self.named(0)?), Some(self.named(1)?)]], true));
        };
        // A listed target that only the old version has was removed. One that neither has is a mistake.
        new.missing.retain(|name| old.missing.contains(name));
        new.ensure_complete()?;
        // A file can declare both a listed target and one that is not, so it counts as read only if both are reviewed.
        let [mut old, new] = [old, new].map(|own| [own.targets, own.unlisted].concat());
        let mut pairs = by_name(&mut old, new);
        // What remains may have been renamed.
        let is_only = old.len() == 1 && pairs.iter().filter(|[old, _]| old.is_none()).count() == 1;
        for [before, after] in pairs.iter_mut().filter(|[old, _]| old.is_none()) {
            let is_same = |own: &mut Target| {
                let is_alike = |after: &Target| {
                    after.description == own.description || is_only && after.is_declared() >= own.is_declared()
                };
                after.as_ref().is_some_and(is_alike)
            };
            *before = old.extract_if(.., is_same).next();
        }
        for [before, after] in &mut pairs {
            after.take_if(|after| before.as_ref().is_some_and(|before| after.is_left_over_from(before)));
        }
        pairs.extend(old.into_iter().map(|target| [Some(target), None]));
        ensure_known(&self.options.targets, &Vec::from_iter(pairs.iter().map(|pair| newest(pair).name.as_str())))?;
        Ok((pairs, false))
    }

    fn listing(&self, side: usize) -> anyhow::Result<Option<Listing>> {
        let Some(folder) = crate::targets::repository(&self.paths[side], &self.options.request) else {
            return Ok(None);
        };
        let mut request = self.options.request.clone();
        request.disk = request.disk.staying_in_repositories();
        let is_own = canonical(folder).ok() == canonical(&self.folders[side]).ok();
        let project = if is_own { self.project(side) } else { Project::default() };
        Listing::of(folder, &project, &request, self.options.run_commands).map(Some)
    }

    /// The project of one side, with the targets that either side lists. Only the old version's commands are kept.
    fn project(&self, side: usize) -> Project {
        let [old, new] = &self.projects;
        let mut project = if side == 0 { old.clone() } else { new.clone() };
        // Without a list, the old version has all targets. A new list must not take one out, so it applies once it is merged.
        if old.targets.is_empty() {
            return old.clone();
        }
        for (name, entry) in old.targets.iter().chain(&new.targets) {
            let own = project.targets.entry(name.clone()).or_insert_with(|| entry.clone());
            own.render = old.targets.get(name).map(|entry| entry.render.clone()).unwrap_or_default();
        }
        project
    }

    /// The target that the arguments themselves describe.
    pub fn named(&self, side: usize) -> anyhow::Result<Target> {
        let paths = &self.paths[side];
        paths.iter().try_for_each(|path| ensure_configuration(path))?;
        let checkout = self.checkout.filter(|_| side == 0);
        let own = |path: &Path| checkout.map_or_else(|| Ok(path.to_owned()), |checkout| checkout.file(path));
        let mut request = self.options.request.clone();
        request.disk = request.disk.staying_in_repositories();
        request.inputs = paths.iter().cloned().map(Input::Path).collect();
        request.values = request.values.iter().map(|file| own(file)).collect::<anyhow::Result<_>>()?;
        for file in &mut request.options.env_files {
            *file = own(Path::new(file))?.to_string_lossy().into_owned();
        }
        let root = match self.checkout {
            Some(_) => checkout.map_or(PathBuf::new(), |own| own.path(Path::new("."))),
            None if paths[0].is_dir() => paths[0].clone(),
            None => paths[0].parent().unwrap_or(Path::new("")).to_owned(),
        };
        Ok(Target::of_request(MAIN, request, &root))
    }
}

/// Pairs each `new` target with the one of the same name, which is removed from `old`.
///
/// Targets that share a name are numbered, as in `main` and `main-2`. Adding one changes the numbers of the others, so
/// those with the most files in common are paired first.
fn by_name(old: &mut Vec<Target>, new: Vec<Target>) -> Vec<Pair> {
    let [old_files, new_files] = [&old[..], &new[..]].map(|side| Vec::from_iter(side.iter().map(Target::named_files)));

    let mut matches = Vec::new();
    for (after, target) in new.iter().enumerate() {
        for (before, other) in old.iter().enumerate() {
            let has_same_name = other.name == target.name;
            if has_same_name || other.unnumbered_name() == target.unnumbered_name() {
                let shared = old_files[before].intersection(&new_files[after]).count();
                matches.push((Reverse((shared, has_same_name)), before, after));
            }
        }
    }
    matches.retain(|(Reverse(likeness), ..)| *likeness != (0, false));
    matches.sort_unstable();

    let mut unpaired = Vec::from_iter(old.drain(..).map(Some));
    let mut pairs = Vec::from_iter(new.into_iter().map(|target| [None, Some(target)]));
    for (_, before, after) in matches {
        if pairs[after][0].is_none() {
            pairs[after][0] = unpaired[before].take();
        }
    }
    old.extend(unpaired.into_iter().flatten());
    pairs
}

/// The new version of a target, or the old one if it was removed.
pub(super) fn newest(pair: &Pair) -> &Target {
    pair.iter().flatten().next_back().expect("a pair has a target")
}
