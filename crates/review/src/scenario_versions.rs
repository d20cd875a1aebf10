//! The two versions of a system as scenarios, and the versions in between that have only some of the changes.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

use gameday_loader::text::{Diagnostics, Source, key};
use gameday_syntax::tree::Item;
use import::changes::{Action, Change, Comparison};
use import::layout::Snapshot;
use import::summary::Position;
use import::{ImportError, Location, Omission, System};

use super::renames::{self, Rename};
use super::{Case, data_changes};

/// The [`Flaw`] kind of a file or object that cannot be read.
pub(super) const UNREADABLE: &str = "error";

/// The input for the old or the new version in a review.
#[derive(Debug)]
pub enum Side {
    /// A scenario, and the folder of its data files.
    Scenario(Source, PathBuf),
    /// Imported configuration.
    Configuration(Box<Snapshot>),
}

/// A version of the system.
#[derive(Clone, Debug)]
pub(super) struct Version {
    pub(super) scenario: Item,
    pub(super) mistakes: Vec<Flaw>,
}

/// The version of one [`Side`], once it has been needed. Drafting it takes as long as many drills of a large system.
pub(super) type LazyVersion = OnceLock<Result<Version, Diagnostics>>;

/// A mistake in a configuration.
#[derive(Clone, Debug)]
pub(super) struct Flaw {
    /// The kind of object and the field, which identify similar mistakes regardless of object names.
    pub(super) kind: String,
    /// The name of the configuration object that has the mistake.
    pub(super) name: String,
    pub(super) message: String,
    /// The kind of error. It is empty for a missing object, whose name does not make it another error.
    reason: String,
    pub(super) location: Location,
    /// Whether it is a reference to an object that the cluster may have, although the files lack it.
    pub(super) may_exist_elsewhere: bool,
    /// Whether it is an address in the cluster that matches no Service in the files.
    pub(super) is_unknown_host: bool,
}

impl Flaw {
    fn from_error(error: &ImportError) -> Flaw {
        let location = Location::new(&error.file, error.line as u32, 0);
        Flaw {
            kind: UNREADABLE.to_owned(),
            name: error.message.clone(),
            message: error.message.clone(),
            reason: error.message.clone(),
            location,
            may_exist_elsewhere: false,
            is_unknown_host: false,
        }
    }

    fn from_omission(omission: &Omission) -> Flaw {
        let message = omission.message();
        let field: String = omission.field.split(['[', ']']).step_by(2).collect();
        Flaw {
            kind: format!("{} {field}", omission.kind),
            name: omission.name.clone(),
            message,
            reason: omission.reason.clone().filter(|_| !omission.may_exist_elsewhere()).unwrap_or_default(),
            location: omission.location.clone(),
            may_exist_elsewhere: omission.may_exist_elsewhere(),
            is_unknown_host: omission.names_unknown_host(),
        }
    }
}

/// The flaws in `own` that are not in `other` with the same object, field, value and reason.
pub(super) fn new_flaws<'a>(own: &'a [Flaw], other: &[Flaw]) -> Vec<&'a Flaw> {
    unmatched(own.iter().collect(), other.iter().collect(), &|new, old| new.message == old.message)
}

/// The flaws that the changes of `comparison` cause. An old flaw stays old if its object is renamed or its field moves.
pub(super) fn caused_flaws<'a>(head: &'a [Flaw], base: &[Flaw], comparison: Option<&Comparison<'_>>) -> Vec<&'a Flaw> {
    let is_same = |new: &Flaw, old: &Flaw| {
        comparison.is_some_and(|comparison| {
            comparison.is_same_text(&old.reason, &new.reason) && comparison.is_same_field(&old.location, &new.location)
        })
    };
    unmatched(new_flaws(head, base), new_flaws(base, head), &is_same)
}

/// Each old flaw stands for only one new flaw, or it would hide a second one of its kind.
fn unmatched<'a>(new: Vec<&'a Flaw>, mut old: Vec<&Flaw>, is_same: &dyn Fn(&Flaw, &Flaw) -> bool) -> Vec<&'a Flaw> {
    let mut remaining = Vec::new();
    for flaw in new {
        match old.iter().position(|old| is_same(flaw, old)) {
            Some(index) => _ = old.remove(index),
            None => remaining.push(flaw),
        }
    }
    remaining
}

impl Side {
    pub(super) fn folder(&self) -> &Path {
        match self {
            Side::Scenario(_, folder) => folder,
            Side::Configuration(_) => Path::new(""),
        }
    }

    pub(super) fn snapshot(&self) -> Option<&Snapshot> {
        match self {
            Side::Scenario(..) => None,
            Side::Configuration(snapshot) => Some(snapshot),
        }
    }

    /// Whether this version runs on a cluster with nodes and zones, as opposed to containers and proxies on one host.
    pub(super) fn has_cluster(&self) -> bool {
        let is_pod = |kind: &str| !["Container", "Proxy", "Server"].contains(&kind);
        self.snapshot()
            .is_none_or(|snapshot| snapshot.imported.system.workloads.iter().any(|workload| is_pod(&workload.kind)))
    }

    pub(super) fn position(&self, flaw: &Flaw) -> Option<Position> {
        self.snapshot().map(|snapshot| snapshot.position(&flaw.location))
    }

    /// The files that could not be read.
    pub(super) fn unread(&self) -> Vec<Flaw> {
        self.snapshot().iter().flat_map(|snapshot| snapshot.unread()).map(Flaw::from_error).collect()
    }

    fn name(&self) -> &str {
        match self {
            Side::Scenario(source, _) => source.name(),
            Side::Configuration(_) => "the imported scenario",
        }
    }

    pub(super) fn version(&self) -> Result<Version, Diagnostics> {
        match self {
            Side::Scenario(source, _) => Ok(Version { scenario: Item::parse(source)?, mistakes: Vec::new() }),
            Side::Configuration(snapshot) => imported(&snapshot.imported.system),
        }
    }

    /// The configuration mistakes of imported files, which are known even if the files make no valid scenario.
    pub(super) fn mistakes(&self) -> Vec<Flaw> {
        self.snapshot().map(|snapshot| mistakes_of(&snapshot.imported.system)).unwrap_or_default()
    }
}

pub(super) fn mistakes_of(system: &System) -> Vec<Flaw> {
    mistakes(system, system.draft("review", &[]).omissions())
}

fn mistakes(system: &System, omissions: &[Omission]) -> Vec<Flaw> {
    let omitted = omissions.iter().filter(|omission| omission.is_mistake()).map(Flaw::from_omission);
    omitted.chain(system.errors.iter().map(Flaw::from_error)).collect()
}

fn imported(system: &System) -> Result<Version, Diagnostics> {
    let draft = system.draft("review", &[]);
    let text = draft.text();
    // Drop the header comment, which names the input files. Also drop `monitoring` and `faults`, since a review uses
    // neither alert rules nor imported chaos experiments.
    let mut scenario = Item::parse(&Source::new("", &text[text.find("\nScenario(").map_or(0, |at| at + 1)..]))?;
    ["monitoring", "faults"].iter().for_each(|name| scenario.remove(name));
    scenario.set("duration", Item::string("10min"));
    let harmless = draft.omissions().iter().filter(|own| own.affects_traffic && !system.bears_on_resilience(own));
    let harmless = BTreeSet::from_iter(harmless.map(ToString::to_string));
    if let Some(gaps) = scenario.at_mut(&["not_modelled"]) {
        gaps.members_mut()
            .retain(|gap| gap.get("what").unwrap_or(gap).as_string().is_none_or(|own| !harmless.contains(&own)));
    }
    Ok(Version { scenario, mistakes: mistakes(system, draft.omissions()) })
}

/// The old and the new version, and the changes between them.
pub(super) struct Versions<'a> {
    pub(super) base: Version,
    pub(super) head: Version,
    pub(super) changes: Vec<Change>,
    pub(super) renames: Vec<Rename>,
    undo: Undo<'a>,
}

enum Undo<'a> {
    Configuration(Box<Comparison<'a>>),
    /// For each change, the path to the changed value (as names and indices) and its old value.
    Scenario(Vec<(Vec<Step>, Option<Item>)>),
}

#[derive(Clone)]
enum Step {
    Name(String),
    Index(usize),
}

impl<'a> Versions<'a> {
    pub(super) fn new(case: &'a Case<'a>) -> Result<Versions<'a>, Diagnostics> {
        let Case { base: old, head: new, assumptions, .. } = *case;
        let [mut base, mut head] = case.versions()?.map(Version::clone);
        let mut renames = renames::find(&base.scenario, &head.scenario, assumptions);
        // A store that moves into or out of the cluster is another system, of which the files describe only one.
        let is_external = |side: &Side, name: &str| side.snapshot().is_some_and(|files| files.is_external_store(name));
        renames.retain(|rename| is_external(old, &rename.old) == is_external(new, &rename.new));
        // Apply the renames only if both versions stay valid. A name embedded in other text, such as the path in a
        // `Set` action, is not replaced.
        let stays_valid = |side: &Side, version: &Version| {
            let mut scenario = version.scenario.clone();
            renames::apply(&renames, &mut scenario);
            gameday_analysis::parse(&Source::new("", scenario.file()), side.folder()).is_ok()
        };
        if !(renames.is_empty() || stays_valid(old, &base) && stays_valid(new, &head)) {
            renames.clear();
        }
        [&mut base, &mut head].into_iter().for_each(|version| renames::apply(&renames, &mut version.scenario));
        if let Some((old, new)) = old.snapshot().zip(new.snapshot()) {
            let comparison = Box::new(Comparison::new(old, new));
            let changes = comparison.changes().to_vec();
            return Ok(Versions { base, head, changes, renames, undo: Undo::Configuration(comparison) });
        }
        let files = data_changes::find(case);
        let untested: Vec<_> = files.iter().filter(|file| !file.name_old_file(&mut base.scenario)).collect();
        let mut found = Vec::new();
        compare(Some(&base.scenario), Some(&head.scenario), &mut Vec::new(), &mut found);
        let ignored =
            |path: &[Step]| matches!(path, [Step::Name(name)] if ["name", "description"].contains(&name.as_str()));
        found.retain(|(path, ..)| !ignored(path));
        let mut changes: Vec<Change> =
            found.iter().map(|(path, before, after)| describe(path, [(old, *before), (new, *after)])).collect();
        let mut edits: Vec<_> = found.into_iter().map(|(path, before, _)| (path, before.cloned())).collect();
        for change in &mut changes {
            files.iter().for_each(|file| file.describe(change));
        }
        changes.extend(untested.iter().map(|file| file.untested()));
        // An untested change has nothing to revert.
        edits.resize(changes.len(), (Vec::new(), None));
        Ok(Versions { base, head, changes, renames, undo: Undo::Scenario(edits) })
    }

    /// The comparison of the files, if both versions are imported.
    pub(super) fn comparison(&self) -> Option<&Comparison<'a>> {
        match &self.undo {
            Undo::Configuration(comparison) => Some(comparison),
            Undo::Scenario(_) => None,
        }
    }

    /// Returns the new version with the changes at `indices` reverted, or `None` if the result cannot be imported.
    pub(super) fn without(&self, indices: &[usize]) -> Option<Version> {
        match &self.undo {
            Undo::Configuration(comparison) => {
                let mut version = imported(&comparison.reverted(indices).ok()?).ok()?;
                renames::apply(&self.renames, &mut version.scenario);
                Some(version)
            }
            Undo::Scenario(edits) => {
                let mut version = self.head.clone();
                indices
                    .iter()
                    .for_each(|index| restore(&mut version.scenario, &edits[*index].0, edits[*index].1.as_ref()));
                Some(version)
            }
        }
    }
}

type Difference<'a> = (Vec<Step>, Option<&'a Item>, Option<&'a Item>);

fn compare<'a>(old: Option<&'a Item>, new: Option<&'a Item>, path: &mut Vec<Step>, found: &mut Vec<Difference<'a>>) {
    let mut inner = |step: Step, old, new| {
        path.push(step);
        compare(old, new, path, found);
        path.pop();
    };
    match old.zip(new).filter(|(old, new)| old.opening() == new.opening() && !new.opening().is_empty()) {
        Some((old, new)) if old.has_keys() && new.has_keys() => {
            new.members()
                .iter()
                .for_each(|member| inner(Step::Name(member.name.clone()), old.get(&member.name), Some(member)));
            let removed = old.members().iter().filter(|member| new.get(&member.name).is_none());
            removed.for_each(|member| inner(Step::Name(member.name.clone()), Some(member), None));
        }
        Some((old, new)) if new.opening() == "[" && old.members().len() == new.members().len() => {
            let pairs = old.members().iter().zip(new.members()).enumerate();
            pairs.for_each(|(index, (old, new))| inner(Step::Index(index), Some(old), Some(new)));
        }
        _ if old.map(Item::compact) == new.map(Item::compact) => {}
        _ => found.push((path.clone(), old, new)),
    }
}

fn describe(path: &[Step], [old, new]: [(&Side, Option<&Item>); 2]) -> Change {
    let (side, item) = if new.1.is_some() { new } else { old };
    let line = item.filter(|_| side.snapshot().is_none()).map_or(0, |item| item.line as u64);
    let mut change = Change::new(side.name(), line, Action::of(old.1.is_some(), new.1.is_some()));
    let step = |step: &Step| match step {
        Step::Name(name) => format!(".{}", key(name)),
        Step::Index(index) => format!("[{index}]"),
    };
    path.iter().map(step).collect::<String>().trim_start_matches('.').clone_into(&mut change.field);
    (change.before, change.after) = (old.1.map(Item::compact), new.1.map(Item::compact));
    change
}

fn restore(item: &mut Item, path: &[Step], old: Option<&Item>) {
    match (path, old) {
        ([], Some(old)) => *item = old.clone(),
        ([Step::Name(name)], Some(old)) => item.set(name, old.clone()),
        ([Step::Name(name)], None) => item.remove(name),
        ([Step::Name(name), rest @ ..], _) => {
            item.at_mut(&[name]).into_iter().for_each(|inner| restore(inner, rest, old))
        }
        ([Step::Index(index), rest @ ..], _) => restore(&mut item.members_mut()[*index], rest, old),
        ([], None) => {}
    }
}
