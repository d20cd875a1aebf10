//! Copies an earlier commit into a temporary folder, without touching the work tree or the index, or running Git
//! filters.

use std::collections::BTreeMap;
use std::io::{BufRead, BufReader, Read, Write};
use std::path::{Component, Path, PathBuf};
use std::process::{Command, Stdio};
use std::{env, fs};

use anyhow::{Context, bail, ensure};
use gameday_files::paths::{canonical, real, relative, shown, stays_inside};
use gameday_review::Review;
use tempfile::TempDir;

use super::changed_files::{ChangedFiles, is_same};
use crate::boundary::BOUNDARY_VARIABLE;
use crate::boundary::check_links;

/// Files larger than this many bytes are copied only if they are under a path that is being reviewed. Elsewhere, the
/// import would ignore them anyway.
const BYTES_MAX: u64 = 1 << 20;
const LINK_MODE: &str = "120000";
const SUBMODULE_MODE: &str = "160000";

pub struct Checkout {
    folder: TempDir,
    /// The root of the work tree.
    root: PathBuf,
    commit: String,
    /// Whether `commit` is the reference itself, because the clone has no common ancestor of it and `HEAD`.
    pub lacks_merge_base: bool,
    /// The files of the commit and its submodules, each with whether the work tree has another version of it.
    files: BTreeMap<PathBuf, bool>,
    /// The submodules of the work tree.
    submodules: Vec<PathBuf>,
}

fn git(folder: &Path, arguments: &[&str]) -> anyhow::Result<String> {
    let output = Command::new("git").current_dir(folder).args(arguments).stdin(Stdio::null()).output();
    let output = output.context("cannot run git, which --base needs")?;
    ensure!(output.status.success(), "git {}: {}", arguments[0], String::from_utf8_lossy(&output.stderr).trim());
    Ok(String::from_utf8_lossy(&output.stdout).trim_end_matches('\n').to_owned())
}

impl Checkout {
    /// Copies the merge base of `HEAD` and `reference` into a temporary folder, from the repository that contains
    /// `paths`.
    pub fn new(reference: &str, paths: &[PathBuf]) -> anyhow::Result<Checkout> {
        let existing = |path: &PathBuf| canonical(path).with_context(|| format!("cannot read {}", path.display()));
        let paths: Vec<PathBuf> = paths.iter().map(existing).collect::<anyhow::Result<_>>()?;
        let start = paths[0].ancestors().find(|path| path.is_dir()).unwrap_or(&paths[0]);
        let root = existing(&git(start, &["rev-parse", "--show-toplevel"])?.into())?;
        let Ok(tip) = git(&root, &["rev-parse", "--verify", "--end-of-options", &format!("{reference}^{{commit}}")])
        else {
            bail!("Git has no branch or commit {reference}; in a shallow clone, fetch it first");
        };
        // Fall back to the reference's own commit, because a shallow clone can lack the merge base.
        let merge_base = git(&root, &["merge-base", &tip, "HEAD"]);
        let lacks_merge_base = merge_base.is_err();
        let commit = merge_base.unwrap_or(tip);
        let place = env::var_os(BOUNDARY_VARIABLE).map_or_else(env::temp_dir, PathBuf::from);
        let mut builder = tempfile::Builder::new();
        // Keep the copy private. It has the `.env` files, and remains if the process is killed.
        #[cfg(unix)]
        builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o700));
        let folder = builder.prefix(".gameday-base-").tempdir_in(existing(&place)?)?;
        let mut checkout =
            Checkout { folder, root, commit, lacks_merge_base, files: BTreeMap::new(), submodules: Vec::new() };
        checkout.copy(&paths).context("cannot copy the old version from Git")?;
        Ok(checkout)
    }

    /// Maps a path in the work tree to the same path in the temporary copy of the old commit.
    pub fn path(&self, path: &Path) -> PathBuf {
        real(path).strip_prefix(&self.root).map_or_else(|_| path.to_owned(), |inner| self.folder.path().join(inner))
    }

    /// Returns the path of the old version of a file passed as an option, such as `--values`. If Git ignores the file,
    /// for example because it holds secrets, the current file stands in for the old one.
    pub fn file(&self, path: &Path) -> anyhow::Result<PathBuf> {
        let old = self.path(path);
        let whole = canonical(path).with_context(|| format!("cannot read {}", path.display()))?;
        let is_shared = || git(&self.root, &["check-ignore", "-q", "--", &whole.to_string_lossy()]).is_ok();
        ensure!(
            old.exists() || is_shared(),
            "{} is new; import each version with its own files, and review the two scenarios",
            path.display()
        );
        Ok(if old.exists() { old } else { path.to_owned() })
    }

    /// The files that differ between the commit and the work tree, without those that Git ignores.
    pub fn changed_files(&self) -> anyhow::Result<ChangedFiles> {
        let mut changed =
            ChangedFiles { roots: [self.folder.path().to_owned(), self.root.clone()], ..ChangedFiles::default() };
        changed.names.extend(self.files.iter().filter(|(_, differs)| **differs).map(|(name, _)| name.clone()));
        for folder in [&PathBuf::new()].into_iter().chain(&self.submodules) {
            let names =
                git(&self.root.join(folder), &["ls-files", "-z", "--cached", "--others", "--exclude-standard"])?;
            let is_new = |name: &PathBuf| {
                let is_file = self.root.join(name).symlink_metadata().is_ok_and(|own| !own.is_dir());
                is_file && !self.files.contains_key(name) && !self.root.join(name).starts_with(self.folder.path())
            };
            changed.names.extend(names.split_terminator('\0').map(|name| folder.join(name)).filter(is_new));
        }

        let raw = git(&self.root, &["diff-index", "--cached", "-z", "--ignore-submodules=none", &self.commit, "--"])?;
        for entry in Vec::from_iter(raw.split_terminator('\0')).chunks_exact(2) {
            let is_submodule = entry[0].split(' ').take(2).any(|mode| mode.ends_with(SUBMODULE_MODE));
            if is_submodule && !self.root.join(entry[1]).join(".git").exists() {
                changed.names.insert(entry[1].into());
                changed.absent_submodules.insert(entry[1].into());
            }
        }
        Ok(changed)
    }

    fn copy(&mut self, paths: &[PathBuf]) -> anyhow::Result<()> {
        let mut links = Vec::new();
        self.copy_tree(Path::new(""), &self.commit.clone(), paths, &mut links)?;
        // Create an empty `.git` folder, because the import uses it to find the repository's root.
        fs::create_dir_all(self.folder.path().join(".git"))?;
        self.copy_untracked()?;
        // Create symbolic links last, so that no file is written through a link.
        links.iter().try_for_each(|(path, target)| link(path, &self.link_target(path, target)))
    }

    /// Copies `commit` of the repository or submodule in `folder`, except the symbolic links. Those are added to `links`.
    fn copy_tree(
        &mut self,
        folder: &Path,
        commit: &str,
        paths: &[PathBuf],
        links: &mut Vec<(PathBuf, String)>,
    ) -> anyhow::Result<()> {
        // A scenario can name a large recording anywhere in the repository.
        let has_scenario = paths.iter().any(|path| gameday_syntax::source::has_ron_extension(path));
        let repository = self.root.join(folder);
        let mut reader = Command::new("git");
        reader.current_dir(&repository).args(["cat-file", "--batch"]).stdin(Stdio::piped()).stdout(Stdio::piped());
        let mut reader = reader.spawn()?;
        let (mut input, output) = reader.stdin.take().zip(reader.stdout.take()).context("git has no pipes")?;
        let mut output = BufReader::new(output);
        for entry in git(&repository, &["ls-tree", "-r", "-l", "-z", commit])?.split_terminator('\0') {
            let (details, name) = entry.split_once('\t').context("unexpected output of git ls-tree")?;
            let [mode, kind, id, size] = details.split_whitespace().collect::<Vec<_>>()[..] else { continue };
            ensure!(stays_inside(Path::new(name)), "invalid path {name}");
            let name = folder.join(name);
            let current = self.root.join(&name);
            if kind == "commit" {
                // A submodule that is not checked out is missing in both versions.
                if current.join(".git").exists() && !current.is_symlink() {
                    let copied = self.copy_tree(&name, id, paths, links);
                    copied.with_context(|| {
                        format!("the submodule {} lacks the commit {id}; fetch it first", name.display())
                    })?;
                    self.submodules.push(name);
                }
                continue;
            }
            let Ok(size) = size.parse::<u64>() else {
                // A partial clone can lack a file in both versions.
                ensure!(!current.exists(), "the clone lacks the old contents of {}; fetch them first", name.display());
                continue;
            };
            if size > BYTES_MAX && !has_scenario && !paths.iter().any(|path| current.starts_with(path)) {
                self.files.insert(name, current.metadata().map_or(true, |own| own.len() != size));
                continue;
            }
            let mut content = Vec::new();
            writeln!(input, "{id}")?;
            output.read_line(&mut String::new())?;
            output.by_ref().take(size + 1).read_to_end(&mut content)?;
            content.pop();
            let path = self.folder.path().join(&name);
            path.parent().map_or(Ok(()), fs::create_dir_all)?;
            if mode == LINK_MODE {
                let target = String::from_utf8_lossy(&content).into_owned();
                self.files.insert(name, !fs::read_link(&current).is_ok_and(|own| own == Path::new(&target)));
                links.push((path, target));
            } else {
                self.files.insert(name, !is_same(&content, &current));
                fs::write(path, content)?;
            }
        }
        drop(input);
        Ok(reader.wait().map(drop)?)
    }

    /// The target for the link at `path` in the copy. A link that reaches the work tree from outside, as an absolute one
    /// does, is made to point into the copy instead.
    fn link_target(&self, path: &Path, target: &str) -> String {
        let inner = path.strip_prefix(self.folder.path()).expect("the link is in the copy");
        let mut resolved = self.root.join(inner);
        resolved.pop();
        let mut has_left = false;
        for part in Path::new(target).components() {
            match part {
                Component::ParentDir => _ = resolved.pop(),
                part => resolved.push(part),
            }
            has_left |= !resolved.starts_with(&self.root);
        }
        match resolved.strip_prefix(&self.root) {
            Ok(inner) if has_left => self.folder.path().join(inner).to_string_lossy().into_owned(),
            _ => target.to_owned(),
        }
    }

    /// Copies downloaded Helm charts and `.env` files from the work tree. Git ignores them, so the old commit lacks
    /// them, but both versions need them. The import notices a chart that has another version than the commit asks for.
    fn copy_untracked(&self) -> anyhow::Result<()> {
        let patterns = [":(glob)**/charts/*.tgz", ":(glob)**/.env"];
        let arguments =
            [&["ls-files", "-z", "--others", "--ignored", "--exclude-standard", "--"], &patterns[..]].concat();
        for name in git(&self.root, &arguments)?.split_terminator('\0').filter(|name| self.root.join(name).is_file()) {
            let path = self.folder.path().join(name);
            if !path.exists() {
                path.parent().map_or(Ok(()), fs::create_dir_all)?;
                let source = self.root.join(name);
                if check_links([&source]).is_ok() {
                    fs::copy(source, path)?;
                } else {
                    // A link makes the old version refuse this file too, instead of lacking it.
                    link(&path, &source.to_string_lossy())?;
                }
            }
        }
        Ok(())
    }

    /// Replaces the temporary copy's paths in `review` with work tree paths, and adds a note that names the old commit.
    pub fn name_files(&self, review: &mut Review) {
        let here = real(Path::new("."));
        let name = |file: &mut String| {
            if let Ok(inner) = Path::new(file.as_str()).strip_prefix(self.folder.path()) {
                *file = relative(&here, &self.root.join(inner));
            }
        };
        for change in review.changes.iter_mut().map(|reviewed| &mut reviewed.change) {
            change.set_by.iter_mut().chain([&mut change.position]).for_each(|position| name(&mut position.file));
        }
        let folder = format!("{}/", shown(self.folder.path()));
        let native_folder = folder.replace('/', std::path::MAIN_SEPARATOR_STR);
        let reasons = review.mistakes.iter_mut().map(|mistake| &mut mistake.message);
        let texts =
            review.doubts.iter_mut().chain(reasons).chain(review.targets.iter_mut().map(|own| &mut own.description));
        for text in texts {
            *text = text.replace(&folder, "").replace(&native_folder, "");
        }
        review.notes.push(format!("The old version is commit {}.", &self.commit[..self.commit.len().min(12)]));
    }
}

#[cfg(unix)]
fn link(path: &Path, target: &str) -> anyhow::Result<()> {
    Ok(std::os::unix::fs::symlink(target, path)?)
}

/// Writes the link's target as a plain file, as Git does on platforms without symbolic links.
#[cfg(not(unix))]
fn link(path: &Path, target: &str) -> anyhow::Result<()> {
    Ok(fs::write(path, target)?)
}
