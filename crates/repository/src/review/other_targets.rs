//! Finds the files of the targets that a command did not ask for.
//!
//! For example, `review deploy/production` does not judge `deploy/staging`, so a change there is no open question.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use gameday_files::paths::real;
use import::layout::targets::{Target, discover};

use super::pairs::{Pair, Versions, newest};

/// The files and folders of some targets, as canonical paths.
#[derive(Default)]
struct Claims(BTreeSet<PathBuf>);

impl Claims {
    fn add(&mut self, target: &Target) {
        self.0.extend(target.watched());
        self.0.extend(target.declared_in().iter().cloned());
    }

    /// The depth of the narrowest entry that has `file`. A values file is narrower than the chart around it.
    fn depth(&self, file: &Path) -> Option<usize> {
        file.ancestors().find(|path| self.0.contains(*path)).map(|path| path.components().count())
    }
}

#[derive(Default)]
pub(super) struct OtherTargets {
    asked: Claims,
    others: Claims,
}

impl OtherTargets {
    /// `pairs` are the targets inside the arguments, and `roots` are the two versions of the whole repository.
    pub(super) fn find(versions: &Versions<'_>, pairs: &[Pair], roots: &[PathBuf; 2]) -> OtherTargets {
        let mut found = OtherTargets::default();
        let wanted = &versions.options.targets;
        for pair in pairs {
            let is_asked = wanted.is_empty() || wanted.contains(&newest(pair).name);
            for target in pair.iter().flatten() {
                if is_asked { &mut found.asked } else { &mut found.others }.add(target);
            }
        }

        for (side, root) in roots.iter().enumerate() {
            let Ok(named) = versions.named(side) else { continue };
            let mut request = versions.options.request.clone();
            request.values.clear();
            request.options.env_files.clear();
            request.disk = request.disk.staying_in_repositories();

            for target in discover(root, &request).unwrap_or_default() {
                if !deploys(&target, &versions.paths[side], &named.request.values) {
                    found.others.add(&target);
                } else if wanted.is_empty() {
                    // Its deployer can change how the named files are rendered.
                    found.asked.add(&target);
                } else {
                    // Which deployer outside the arguments belongs to the wanted target is not known.
                    let is_outside =
                        |file: &&PathBuf| !versions.paths[side].iter().any(|path| file.starts_with(real(path)));
                    found.asked.0.extend(target.declared_in().iter().filter(is_outside).cloned());
                }
            }
        }
        found
    }

    /// Whether a file with these two `versions` belongs to another target more closely than to any that was asked for.
    pub(super) fn have(&self, versions: &[PathBuf; 2]) -> bool {
        let depths = versions.each_ref().map(|file| (self.asked.depth(file), self.others.depth(file)));
        let mut existing = versions.iter().zip(depths).filter(|(file, _)| file.exists()).peekable();
        existing.peek().is_some() && existing.all(|(_, (asked, other))| other > asked)
    }
}

/// Whether `target` deploys any of `paths`, with all of these `values` files.
fn deploys(target: &Target, paths: &[PathBuf], values: &[PathBuf]) -> bool {
    let watched = target.watched();
    let overlaps = |path: PathBuf| watched.iter().any(|own| own.starts_with(&path) || path.starts_with(own));
    paths.iter().map(|path| real(path)).any(overlaps) && values.iter().all(|file| watched.contains(&real(file)))
}
