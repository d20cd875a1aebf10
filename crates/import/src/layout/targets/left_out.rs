//! What belongs to a target, but is not in its rendering: files that were not applied, and keys without effect.
//!
//! No reader knows which of the keys that it does not follow name a file. So all text that was not applied is searched
//! for [the files that it names](Context::named_files), and a change of one of those is not read.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::LazyLock;

use regex_lite::Regex;

use super::declaration::Context;
use super::patterns::{self, Syntax, regex};
use super::{Source, Target};
use crate::layout::Unfollowed;
use crate::layout::helm_release::Release;
use crate::layout::paths::{join, parent, real, shown};
use crate::yaml::Node;

/// An action, a variable or a verb of `printf`, each of which can stand for any text.
static UNKNOWN: LazyLock<Regex> = LazyLock::new(|| regex(r"(?s)\{\{.*?\}\}|\$\{\w+\}|\$\w+|%[sv]"));
/// A comment, an escaped line break, or the source of an Application in front of a path, as in `$values/prod.yaml`.
static SEPARATOR: LazyLock<Regex> = LazyLock::new(|| regex(r#"(?m)(^|\s)#[^"\n]*|\\n|"\$\w+/"#));
/// A word that may be a path, with its key if that is one for folders.
static WORD: LazyLock<Regex> = LazyLock::new(|| regex(r#"(\b(?:path|chart)"?: *["']?)?([\w.*/@+-]+)"#));

#[derive(Clone, Debug, Default)]
pub(super) struct LeftOut {
    /// The canonical paths of the files and folders that the deployer uses, and the rendering does not.
    pub(super) files: BTreeSet<PathBuf>,
    /// Those that the deployer may use with the real inputs, for which a template had a stand-in. They count among
    /// `files` unless a target applies them.
    pub(super) possible_files: BTreeSet<PathBuf>,
    /// The keys without effect, by the name of their owner. Each is a map whose keys are dotted paths.
    pub(super) settings: BTreeMap<String, Node>,
}

impl LeftOut {
    pub(super) fn add(&mut self, other: &LeftOut) {
        self.files.extend(other.files.iter().cloned());
        self.possible_files.extend(other.possible_files.iter().cloned());
        self.settings.extend(other.settings.clone());
    }
}

impl Context<'_> {
    /// The canonical paths of the files and folders that `text` may name, if its paths count from one of the `bases`.
    ///
    /// A plain word such as `web` names a folder only after `path:` or `chart:`. Files can count from such a folder too.
    pub(super) fn named_files(&self, text: &str, bases: &[PathBuf]) -> BTreeSet<PathBuf> {
        let mut found = BTreeSet::new();
        self.add_named_files(text, bases, &mut found);
        found
    }

    fn add_named_files(&self, text: &str, bases: &[PathBuf], found: &mut BTreeSet<PathBuf>) {
        let disk = &self.request.disk;
        let text = SEPARATOR.replace_all(text, " ");
        let actions = Vec::from_iter(UNKNOWN.find_iter(&text).map(|action| action.as_str().replace("%s", "*")));
        let text = format!("{} {}", UNKNOWN.replace_all(&text, "*"), actions.join(" "));

        let mut folders = Vec::new();
        let mut names = BTreeSet::new();
        for word in WORD.captures_iter(&text) {
            let has_key = word.get(1).is_some();
            let name = &word[2];
            let is_specific = name.contains(char::is_alphanumeric);
            let is_relative = name.starts_with("./") || name.starts_with("../");
            if has_key && [".", "./"].contains(&name)
                || is_specific && (is_relative || has_key && !name.starts_with('/'))
            {
                folders.extend(self.matching(name, bases).into_iter().filter(|path| path.is_dir()));
            }
            if is_specific && name.contains(['.', '/']) {
                names.insert(name.to_owned());
            }
        }

        for folder in &folders {
            let overlay = Source::Overlay(folder.clone(), Vec::new()).watched(disk);
            let chart = Source::Chart(folder.clone(), Release::default()).watched(disk);
            found.extend(overlay.iter().chain(&chart).chain([folder]).map(|path| real(path)));
        }
        let all_bases = [bases, &folders[..]].concat();
        for file in names.iter().flat_map(|name| self.matching(name, &all_bases)) {
            if !file.is_file() || !found.insert(real(&file)) {
                continue;
            }
            // Templates, Jsonnet and helmfiles name further files.
            let inner = disk.text(&file).unwrap_or_default();
            let is_program = [".gotmpl", ".jsonnet", ".libsonnet"].iter().any(|end| shown(&file).ends_with(end));
            if is_program || ["releases:", "environments:", "templates:"].iter().any(|key| inner.contains(key)) {
                self.add_named_files(&inner, &[bases, &[parent(&file).to_owned()]].concat(), found);
            }
        }
    }

    /// The paths that match `name` in each of the `bases`. An unknown start can stand for several folders.
    fn matching(&self, name: &str, bases: &[PathBuf]) -> Vec<PathBuf> {
        let disk = &self.request.disk;
        let pattern = if name.starts_with("*/") { format!("*{name}") } else { name.to_owned() };
        let mut paths = Vec::new();
        for base in bases {
            paths.extend(
                patterns::matches(base, &pattern, Syntax::DoubleStar, disk).iter().map(|path| join(base, path)),
            );
        }
        paths.retain(|path| disk.allow(path).is_ok() && self.contains(path));
        paths
    }

    /// Whether `path` is in the repository, and not among the files of Git itself.
    fn contains(&self, path: &Path) -> bool {
        let top = real(&self.bases().pop().unwrap_or_default());
        real(path).strip_prefix(top).is_ok_and(|inner| !inner.starts_with(".git"))
    }
}

impl Target {
    /// What the deployer's instructions have and the rendering lacks, including each file that was not applied.
    pub(super) fn unread(&self) -> Vec<Unfollowed> {
        let disk = &self.request.disk;
        let mut records = self.unfollowed.clone();
        for file in self.left_out.files.iter().flat_map(|path| disk.tree(path).unwrap_or_else(|_| vec![path.clone()])) {
            let what = format!("the file {}", self.relative(&file));
            records.push(Unfollowed::pin(what, &disk.text(&file).unwrap_or_default().replace('\r', "")));
        }
        records
    }

    /// What differs from the `old` version of this target, and no rendering shows.
    pub fn unread_changes(&self, old: &Target) -> BTreeSet<String> {
        let [own, theirs] = [self, old].map(Target::unread);
        let differs = |record: &&Unfollowed| !own.contains(record) || !theirs.contains(record);
        own.iter().chain(&theirs).filter(differs).map(|record| record.what.clone()).collect()
    }

    /// The keys without effect, by the name of their owner, and the file that declares the target.
    pub(crate) fn settings_without_effect(&self) -> (&BTreeMap<String, Node>, String) {
        (&self.left_out.settings, shown(&self.declaring_file))
    }
}
