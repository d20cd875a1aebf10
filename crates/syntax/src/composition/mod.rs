//! Composes one flat scenario from files that extend each other, and from their defaults, parameters, environments and
//! experiments. docs/reference/composition.md has the rules.
//!
//! `extends` reads the files as layers, `merge` combines them, and `difference` computes a layer from its result. The
//! rest of gameday sees only the flat text, whose diagnostics point into the files.

mod difference;
mod extends;
mod merge;
mod parameters;
#[cfg(test)]
mod tests;

use std::path::{Path as FilePath, PathBuf};
use std::sync::Arc;

pub use self::extends::Library;
use self::merge::Merger;
use self::parameters::Parameters;
use crate::codes::Code;
use crate::diagnostic::Diagnostic;
use crate::path::Segment;
use crate::scan;
use crate::set::{Argument, overridden_path};
use crate::source::{Origin, Source};
use crate::suggest::{Correction, Suggestion};
use crate::tree::Item;

/// The top-level fields that composition removes.
pub const FIELDS: [&str; 8] =
    ["extends", "defaults", "params", "set", "environments", "experiments", "environment", "experiment"];

/// One of the two kinds of named overlay: the field that selects one, and the field that defines them.
#[derive(Clone, Copy)]
struct Kind {
    selector: &'static str,
    definitions: &'static str,
}

/// The kinds of overlay, in the order in which they apply.
const KINDS: [Kind; 2] = [
    Kind { selector: "environment", definitions: "environments" },
    Kind { selector: "experiment", definitions: "experiments" },
];

/// Whether the override `argument` changes how a scenario is composed, rather than a value of the result.
pub fn is_composing(argument: &str) -> bool {
    let roots = ["params", "defaults", "environment", "experiment"];
    matches!(overridden_path(argument).first(), Some(Segment::Key(root)) if roots.contains(&root.as_str()))
}

/// Whether `text` is a scenario, or may have been meant as one. The files of other programs are RON too.
pub fn is_scenario(text: &str) -> bool {
    match scan::root_name(text) {
        "Scenario" => true,
        "Study" | "Assumptions" => false,
        _ => ["workloads:", "extends:"].iter().any(|field| text.contains(field)),
    }
}

/// An environment and an experiment. Each is `None` if the scenario runs without one.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Combination {
    /// The name of the environment.
    pub environment: Option<String>,
    /// The name of the experiment.
    pub experiment: Option<String>,
}

impl Combination {
    /// The names of the environment and the experiment, as far as there are any.
    pub fn names(&self) -> impl Iterator<Item = &str> {
        self.environment.iter().chain(&self.experiment).map(String::as_str)
    }

    /// The overrides that select this combination.
    pub fn overrides(&self) -> Vec<String> {
        let selected = KINDS.iter().zip([&self.environment, &self.experiment]);
        let set = |(kind, name): (&Kind, &Option<String>)| {
            Some(format!("{}={}", kind.selector, Item::string(name.as_ref()?).head()))
        };
        selected.filter_map(set).collect()
    }
}

/// The files of a scenario as trees, each after those that it extends.
#[derive(Debug)]
pub(crate) struct Composition {
    layers: Vec<Item>,
    /// The index of the first override that is not already a part of the layers.
    pub(crate) first_argument: usize,
}

/// What a layer is. The more specific it is, the less may its settings be without effect.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    /// A file, or an overlay that a file extends.
    File,
    Environment,
    Experiment,
}

/// An error at a value or a key of a layer.
struct Mistake {
    code: Code,
    origin: Option<Origin>,
    len: usize,
    message: String,
    help: Option<String>,
    correction: Option<Box<Correction>>,
}

impl Mistake {
    fn at(code: Code, item: &Item, message: impl Into<String>) -> Mistake {
        Mistake {
            code,
            origin: item.origin,
            len: item.head().len().max(1),
            message: message.into(),
            help: None,
            correction: None,
        }
    }

    fn at_key(code: Code, item: &Item, message: impl Into<String>) -> Mistake {
        Mistake { origin: item.key_origin.or(item.origin), len: item.key().len(), ..Mistake::at(code, item, message) }
    }

    fn help(self, help: impl Into<String>) -> Mistake {
        Mistake { help: Some(help.into()), ..self }
    }

    fn suggest(self, suggestion: Suggestion) -> Mistake {
        Mistake { help: Some(suggestion.help), correction: suggestion.correction.map(Box::new), ..self }
    }

    fn locate(self, source: &Source) -> Diagnostic {
        let place = source.location(self.origin.unwrap_or(Origin::File(0, 0)), self.len);
        let mut diagnostic = Diagnostic::at(self.code, place, self.message);
        diagnostic.help = self.help;
        diagnostic.corrected_by(self.correction.as_deref())
    }
}

/// Composition, for the other crates of gameday.
impl Source {
    /// This scenario as one flat text. It extends files relative to `folder`, or entries of `built_in`. A source that has
    /// none of the [`FIELDS`], or a syntax error, is returned as it is.
    pub fn composed(self, folder: &FilePath, built_in: &[(&str, &str)]) -> Result<Source, Diagnostic> {
        self.composed_in(folder, &Library { built_in, unsaved: &[] })
    }

    /// Composes this scenario as [`composed`](Source::composed) does, from the files of `library`.
    pub fn composed_in(mut self, folder: &FilePath, library: &Library<'_>) -> Result<Source, Diagnostic> {
        let Ok(root) = scan::document(self.text()) else { return Ok(self) };
        let is_scenario = ["", "Scenario"].contains(&scan::root_name(self.text()));
        if !is_scenario || !root.entries().unwrap_or_default().iter().any(|field| FIELDS.contains(&&*field.name)) {
            return Ok(self);
        }
        let layers = extends::layers(Item::from_outline(&self, &root), &mut self, folder, library)?;
        parameters::check_names(&layers).map_err(|mistake| mistake.locate(&self))?;
        let composition = Arc::new(Composition { layers, first_argument: self.arguments.len() });
        self.composition = Some(composition.clone());
        composition.flatten(&self)
    }

    /// Whether the text was composed.
    pub fn is_composed(&self) -> bool {
        self.composition.is_some()
    }

    /// The paths of the files that the scenario extends, directly or not.
    pub fn extended_files(&self) -> Vec<PathBuf> {
        self.files[1..].iter().filter(|file| file.folder.is_some()).map(|file| PathBuf::from(&file.name)).collect()
    }

    /// Whether the scenario extends a built-in one, whose data files are built in too.
    pub fn extends_built_in(&self) -> bool {
        self.files.iter().any(|file| file.folder.is_none())
    }

    /// The selected environment and experiment.
    pub fn selection(&self) -> Combination {
        let selected = |kind| self.composition.as_ref()?.selected(kind, self).ok()?;
        Combination { environment: selected(KINDS[0]), experiment: selected(KINDS[1]) }
    }

    /// Every combination that agrees with the [selection](Source::selection). There is at least one.
    pub fn combinations(&self) -> Vec<Combination> {
        let choices = |kind: Kind, selected: Option<String>| {
            let names = self.composition.as_ref().filter(|_| selected.is_none()).map(|own| own.names(kind));
            let names: Vec<_> = names.into_iter().flatten().map(|name| Some(name.to_owned())).collect();
            if names.is_empty() { vec![selected] } else { names }
        };
        let Combination { environment, experiment } = self.selection();
        let experiments = choices(KINDS[1], experiment);
        let mut all = Vec::new();
        for environment in choices(KINDS[0], environment) {
            let pair = |experiment: &Option<String>| Combination {
                environment: environment.clone(),
                experiment: experiment.clone(),
            };
            all.extend(experiments.iter().map(pair));
        }
        all
    }
}

impl Composition {
    /// The flat scenario, with those overrides of `source` that are [composing](is_composing), but no others.
    pub(crate) fn flatten(&self, source: &Source) -> Result<Source, Diagnostic> {
        Ok(self.merged(source).map_err(|mistake| mistake.locate(source))?.source(source))
    }

    fn merged(&self, source: &Source) -> Result<Item, Mistake> {
        let selected = [self.selected(KINDS[0], source)?, self.selected(KINDS[1], source)?];
        let overlays = self.in_order(&selected);
        let mut merger = Merger::default();
        let mut parameters = Parameters::new(&self.layers, &overlays, self.overrides("params", source), &mut merger)?;
        let own = self.layers.last().expect("the scenario is its own last layer");
        let mut scenario = Item::group("Scenario", '(', Vec::new());
        scenario.origin = own.origin.map(Origin::pinned);
        scenario.comments_mut().extend_from_slice(own.comments());
        for (overlay, role) in overlays {
            // Copying the definitions of all experiments for each of them would take quadratic time.
            let is_applied =
                |field: &&Item| !FIELDS.contains(&&*field.name) || ["defaults", "set"].contains(&&*field.name);
            let fields = overlay.members().iter().filter(is_applied).cloned().collect();
            let mut overlay = Item::group("", '(', fields);
            parameters.substitute(&mut overlay, &mut merger)?;
            overlay.get("defaults").filter(|_| role != Role::File).into_iter().for_each(|own| merger.require(own));
            merger.apply(&mut scenario, overlay)?;
        }
        for (path, value) in self.overrides("defaults", source) {
            merger.require(&value);
            merger.set(&mut scenario, &path, &value)?;
        }
        merger.finish(&mut scenario)?;
        parameters.check_effect(&scenario)?;
        extends::rebase_data_files(&mut scenario, source);
        let names: Vec<&str> = selected.iter().flatten().map(String::as_str).collect();
        if let Some(name) = scenario.at_mut(&["name"]).filter(|_| !names.is_empty())
            && let Some(text) = name.as_string()
        {
            name.set_literal(Item::string(&format!("{text} ({})", names.join(", "))).head().to_owned());
        }
        Ok(scenario)
    }

    /// The files and the `selected` overlays, in the order in which they apply: all files, then the environment, and then
    /// the experiment. A file that selects an overlay extends that combination, so it comes after what is defined so far.
    fn in_order(&self, selected: &[Option<String>; 2]) -> Vec<(&Item, Role)> {
        let mut ordered = Vec::new();
        let mut pending: [Vec<&Item>; 2] = Default::default();
        for layer in &self.layers {
            let extended = KINDS.iter().rposition(|kind| layer.get(kind.selector).is_some()).map_or(0, |last| last + 1);
            let earlier = pending[..extended].iter_mut().flat_map(|overlays| overlays.drain(..));
            ordered.extend(earlier.chain([layer]).map(|own| (own, Role::File)));
            for ((kind, name), overlays) in KINDS.iter().zip(selected).zip(&mut pending) {
                let own = name.as_ref().and_then(|name| layer.at(&[kind.definitions, name]));
                if own.or(layer.get(kind.definitions)).is_some_and(|own| own.is(merge::REMOVE)) {
                    overlays.clear();
                } else {
                    overlays.extend(own);
                }
            }
        }
        for (overlays, role) in pending.into_iter().zip([Role::Environment, Role::Experiment]) {
            ordered.extend(overlays.into_iter().map(|own| (own, role)));
        }
        ordered
    }

    /// The path and the value of each override of `source` that starts with the field `root`.
    fn overrides(&self, root: &str, source: &Source) -> Vec<(Vec<Segment>, Item)> {
        let read = |(index, text): (usize, &String)| {
            let argument = Argument::read(text).ok()?;
            let path = Some(argument.names()).filter(|path| path[0] == Segment::Key(root.to_owned()))?;
            let mut value = source.with_text(String::new(), Vec::new());
            value.replace(0..0, &argument.parts(index, false));
            let mut value = Item::parse(&value).ok()?;
            value.key_origin = Some(Origin::Glue(index, 0));
            Some((path, value))
        };
        source.arguments.iter().enumerate().skip(self.first_argument).filter_map(read).collect()
    }

    /// The names of the overlays of a kind, in the order of their first definition.
    fn names(&self, kind: Kind) -> Vec<&str> {
        let mut names: Vec<&str> = Vec::new();
        for definitions in self.layers.iter().filter_map(|layer| layer.get(kind.definitions)) {
            names.retain(|name| !definitions.get(name).unwrap_or(definitions).is(merge::REMOVE));
            let defined = definitions.members().iter().filter(|overlay| !overlay.is(merge::REMOVE));
            let new = Vec::from_iter(defined.map(|overlay| overlay.name.as_str()).filter(|name| !names.contains(name)));
            names.extend(new);
        }
        names
    }

    /// Whether `name` is one of the [`names`](Self::names) of a kind.
    fn defines(&self, kind: Kind, name: &str) -> bool {
        let mut newest_first = self.layers.iter().rev().filter_map(|layer| layer.get(kind.definitions));
        let last = newest_first.find_map(|item| if item.is(merge::REMOVE) { Some(item) } else { item.get(name) });
        last.is_some_and(|item| !item.is(merge::REMOVE))
    }

    /// The name of the overlay of a kind that the last override or file selects.
    fn selected(&self, kind: Kind, source: &Source) -> Result<Option<String>, Mistake> {
        let Kind { selector, definitions } = kind;
        let written = || self.layers.iter().rev().find_map(|layer| layer.get(selector)).cloned();
        let choice = self.overrides(selector, source).pop().map(|(_, value)| value).or_else(written);
        let Some(choice) = choice.filter(|choice| !choice.is("None")) else { return Ok(None) };
        let name = choice.as_string().unwrap_or_else(|| choice.compact());
        if self.defines(kind, &name) {
            return Ok(Some(name));
        }

        let names = self.names(kind);
        let suggestion = match names.is_empty() {
            true => Suggestion::plain(format!("define it, as in `{definitions}: {{ {name:?}: (…) }}`")),
            false => Suggestion::for_name(&name, names),
        };
        Err(Mistake::at(Code::UnknownReference, &choice, format!("the scenario has no {selector} `{name}`"))
            .suggest(suggestion))
    }
}
