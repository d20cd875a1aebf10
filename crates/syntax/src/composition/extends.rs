//! Reads the files that a scenario extends, and checks the fields that compose them.

use std::path::{Component, Path, PathBuf};

use gameday_files::paths::{join, real, shown};

use super::merge::REMOVE;
use super::{KINDS, Mistake};
use crate::codes::Code;
use crate::diagnostic::Diagnostic;
use crate::scan;
use crate::source::{Origin, Source, WrittenFile, has_ron_extension};
use crate::suggest::Suggestion;
use crate::tree::Item;

/// The longest chain of files that extend each other.
const DEPTH_MAX: usize = 16;
/// The most files that one scenario can be composed of.
const FILES_MAX: usize = 256;

/// The scenarios that can be extended besides the files on disk.
pub struct Library<'a> {
    /// The name and the text of each built-in scenario.
    pub built_in: &'a [(&'a str, &'a str)],
    /// The canonical path and the current text of each file that is open in an editor or a browser.
    pub unsaved: &'a [(PathBuf, String)],
}

/// The layers of the scenario `root`, which is in `folder`. Adds their files to `source`.
pub(super) fn layers(
    root: Item,
    source: &mut Source,
    folder: &Path,
    library: &Library<'_>,
) -> Result<Vec<Item>, Diagnostic> {
    let own = (real(Path::new(source.name())), source.name().to_owned());
    let mut reader = Reader { source, folder, library, chain: vec![own], done: Vec::new(), layers: Vec::new() };
    reader.add(root, Some(Path::new("")))?;
    Ok(reader.layers)
}

struct Reader<'a> {
    source: &'a mut Source,
    folder: &'a Path,
    library: &'a Library<'a>,
    /// The identity and the name of each file that is being read, outermost first.
    chain: Vec<(PathBuf, String)>,
    /// The identities of the files that have been read. A file that is reached twice applies only the first time.
    done: Vec<PathBuf>,
    layers: Vec<Item>,
}

impl Reader<'_> {
    /// Adds the files that `layer` extends, and then the layer itself. `relative` is its folder.
    fn add(&mut self, layer: Item, relative: Option<&Path>) -> Result<(), Diagnostic> {
        check_layer(&layer).map_err(|mistake| mistake.locate(self.source))?;
        let bases = match layer.get("extends") {
            Some(list) if list.bracket() == Some('[') => list.members(),
            base => base.map(std::slice::from_ref).unwrap_or_default(),
        };
        for base in bases {
            let found = self.read(base, relative.unwrap_or(Path::new("")));
            let Some(file) = found.map_err(|mistake| mistake.locate(self.source))? else { continue };
            let (folder, text) = (file.folder.clone(), file.text.clone());
            let origin = Origin::File(self.source.files.len(), 0);
            self.source.files = self.source.files.iter().cloned().chain([file]).collect();
            let written = self.source.with_text(text.to_string(), vec![(text.len(), origin)]);
            let root = scan::document(&text).map_err(|problem| Diagnostic::locate(&problem, &written, None))?;
            self.add(Item::from_outline(&written, &root), folder.as_deref())?;
            self.done.extend(self.chain.pop().map(|(identity, _)| identity));
        }
        for kind in KINDS {
            let known = || self.layers.iter().flat_map(|earlier| earlier.all(kind.definitions)).map(|own| &*own.name);
            let mut removed = layer.all(kind.definitions).iter().filter(|overlay| overlay.is(REMOVE));
            if let Some(idle) = removed.find(|overlay| known().all(|name| name != overlay.name)) {
                let mistake = Mistake::at_key(
                    Code::UnknownReference,
                    idle,
                    format!("there is no {} `{}`", kind.selector, idle.name),
                );
                return Err(mistake.suggest(Suggestion::for_name(&idle.name, known())).locate(self.source));
            }
        }
        self.layers.push(layer);
        Ok(())
    }

    /// Reads the file that `base` names, and adds it to the chain. Returns `None` if it has been read before.
    fn read(&mut self, base: &Item, relative: &Path) -> Result<Option<WrittenFile>, Mistake> {
        let Some(name) = base.as_string() else {
            let mistake = Mistake::at(Code::WrongType, base, "expected the name of a file");
            return Err(mistake.help(r#"write `extends: "shop.ron"`, or a list of files"#));
        };
        let built_in = self.library.built_in.iter().find(|(known, _)| *known == name);
        let relative = without_dots(&relative.join(&name));
        let path = if built_in.is_some() { PathBuf::from(&name) } else { without_dots(&self.folder.join(&relative)) };
        let identity = if built_in.is_some() { path.clone() } else { real(&path) };
        let name = path.to_string_lossy().into_owned();
        if let Some(first) = self.chain.iter().position(|(known, _)| *known == identity) {
            let names: Vec<&str> = self.chain[first..].iter().map(|(_, name)| name.as_str()).collect();
            return Err(Mistake::at(Code::Cycle, base, format!("a cycle: {} extends {name}", names.join(" extends "))));
        } else if self.done.contains(&identity) {
            return Ok(None);
        } else if self.chain.len() >= DEPTH_MAX {
            return Err(Mistake::at(Code::Nesting, base, format!("more than {DEPTH_MAX} files extend each other")));
        } else if self.source.files.len() >= FILES_MAX {
            return Err(Mistake::at(Code::Size, base, format!("a scenario can consist of at most {FILES_MAX} files")));
        }
        let unsaved = self.library.unsaved.iter().find(|(known, _)| *known == join(Path::new(""), &identity));
        let text = match built_in.map(|(_, text)| *text).or(unsaved.map(|(_, text)| text.as_str())) {
            Some(text) => text.into(),
            None => read_file(base, &name, &identity)?.text().into(),
        };
        self.chain.push((identity, name.clone()));
        let folder = relative.parent().filter(|_| built_in.is_none()).map(Path::to_owned);
        Ok(Some(WrittenFile { name, text, folder }))
    }
}

fn read_file(base: &Item, name: &str, identity: &Path) -> Result<Source, Mistake> {
    // A diagnostic quotes the file, so it must not be a secret. Opening a pipe would block.
    if identity.exists() && (!identity.is_file() || !has_ron_extension(identity)) {
        return Err(Mistake::at(Code::Io, base, format!("{name} is not a .ron file")));
    }
    let unreadable = |error: Diagnostic| {
        let message = if error.code == Code::Io { error.message } else { format!("{name}: {}", error.message) };
        Mistake { help: error.help, ..Mistake::at(error.code, base, message) }
    };
    Source::read_as_written(name, &[]).map_err(unreadable)
}

fn without_dots(path: &Path) -> PathBuf {
    path.components().filter(|part| *part != Component::CurDir).collect()
}

/// Checks the shape of a file and of its overlays, including those that are not selected.
fn check_layer(layer: &Item) -> Result<(), Mistake> {
    if let Some(format) = layer.get("format") {
        sim_core::format::parse(format.head())
            .map_err(|error| Mistake::at(Code::InvalidValue, format, error.to_string()))?;
    }
    check_overlay(layer)?;
    for kind in KINDS {
        if !layer.get(kind.definitions).is_some_and(|all| all.is(REMOVE)) {
            expect_map(layer, kind.definitions, r#""name": (duration: "5min")"#)?;
        }
        for overlay in layer.all(kind.definitions).iter().filter(|overlay| !overlay.is(REMOVE)) {
            check_overlay(overlay)?;
            if overlay.name.is_empty() || !overlay.name.chars().all(|c| c.is_alphanumeric() || "-_ ".contains(c)) {
                let message = "a name can have letters, digits, spaces, `-` and `_`, because files are named after it";
                return Err(Mistake::at_key(Code::InvalidValue, overlay, message));
            }
            let of_files = KINDS.iter().flat_map(|kind| [kind.selector, kind.definitions]).chain(["extends", "format"]);
            if let Some(field) = of_files.filter_map(|name| overlay.get(name)).next() {
                let message = format!("an {} cannot have `{}`; only a file can", kind.selector, field.name);
                return Err(Mistake::at_key(Code::UnknownField, field, message));
            }
        }
    }
    Ok(())
}

fn check_overlay(overlay: &Item) -> Result<(), Mistake> {
    let is_struct = |item: &Item| item.has_keys() && item.bracket() == Some('(');
    if !is_struct(overlay) || !["", "Scenario"].contains(&overlay.head()) {
        return Err(Mistake::at(Code::WrongType, overlay, "expected the fields of a scenario in parentheses"));
    }
    if let Some(defaults) =
        overlay.get("defaults").filter(|defaults| defaults.bracket() != Some('(') && !defaults.is(REMOVE))
    {
        let mistake = Mistake::at(Code::WrongType, defaults, "expected the fields of a service in parentheses");
        return Err(mistake.help("write `defaults: (workers: 32)`"));
    }
    expect_map(overlay, "params", r#""load": "30/s""#)?;
    expect_map(overlay, "set", r#""services.web.replicas": 3"#)
}

fn expect_map(overlay: &Item, name: &str, example: &str) -> Result<(), Mistake> {
    let Some(field) = overlay.get(name).filter(|field| field.bracket() != Some('{')) else { return Ok(()) };
    Err(Mistake::at(Code::WrongType, field, "expected a map").help(format!("write `{name}: {{ {example} }}`")))
}

/// Makes the paths of data files relative to the scenario, if a file in another folder names them.
pub(super) fn rebase_data_files(scenario: &mut Item, source: &Source) {
    let rebase = |item: &mut Item| {
        let folder = item.origin.and_then(Origin::file).and_then(|file| source.files[file].folder.as_ref());
        if let Some((folder, path)) = folder.filter(|folder| !folder.as_os_str().is_empty()).zip(item.as_string()) {
            let path = shown(&folder.join(path));
            item.set_literal(Item::string(&path).head().to_owned());
        }
    };
    scenario.edit_all(&mut |item| {
        let is_monitoring = item.key() == "monitoring";
        for field in item.members_in_place() {
            if field.key() == "file" || is_monitoring && ["rules", "alertmanager"].contains(&field.key()) {
                field.edit_all(&mut |value| rebase(value));
            }
        }
    });
}
