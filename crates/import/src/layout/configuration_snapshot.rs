//! Imports a configuration and keeps the contents of its files, so that two versions can be [compared](crate::changes).

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use gameday_files::paths::relative;

use super::destination::Destination;
use super::paths::{file_name, join, parent, real, shown};
use super::remedies::Objects;
use super::{Disk, Imported, Inputs, Request, SkipKind, Unfollowed, gather, interpret};
use crate::format::CHART;
use crate::referenced_files::read_bounded;
use crate::{File, FileSystem, ImportError, Location, Options};

/// The names of the files in which a Helm chart or a Kustomize overlay sets values.
const SETTINGS: [&str; 4] = ["values.yaml", "Chart.yaml", "kustomization.yaml", "kustomization.yml"];

/// One version of a system's configuration.
#[derive(Debug)]
pub struct Snapshot {
    /// The result of the import.
    pub imported: Imported,
    /// The files passed to the format readers, with Helm charts and Kustomize overlays already rendered.
    pub(crate) files: Vec<File>,
    /// The contents of the files that the format readers opened, keyed by file name.
    pub(crate) opened: BTreeMap<String, String>,
    /// The configuration files that were not imported.
    pub(crate) skipped: BTreeMap<String, String>,
    /// The templates, values and patches of charts and overlays.
    pub(crate) sources: BTreeMap<String, String>,
    pub(crate) options: Options,
    pub(crate) disk: Disk,
    pub(crate) destination: Destination,
    /// The same version of the other targets in the cluster, if a review needs them.
    pub(crate) neighbours: Vec<Arc<Snapshot>>,
    /// The values that differ in each rendering, each with its shape, if a review needs them.
    pub(crate) generated: BTreeMap<Location, Vec<String>>,
    /// The parsed `files`, once a remedy has needed them.
    pub(super) objects: OnceLock<Objects>,
    root: PathBuf,
}

impl Snapshot {
    /// Imports `request` and records its files. When two snapshots are compared, their files are matched by their paths
    /// relative to `root`.
    ///
    /// # Errors
    ///
    /// The same errors as [`import`](super::import).
    pub fn take(mut request: Request, root: &Path) -> Result<Snapshot, ImportError> {
        let (inputs, files) = gather(&mut request, Inputs::default())?;
        Snapshot::of(inputs, files, request, root)
    }

    /// Reads the `files` that have been gathered for `request`.
    pub(super) fn of(inputs: Inputs, files: Vec<File>, request: Request, root: &Path) -> Result<Snapshot, ImportError> {
        let options = inputs.options(&request);
        let recorder = Recorder { disk: &request.disk, opened: RefCell::default() };
        let imported = interpret(inputs, &files, &recorder, &options)?;
        let mut opened = recorder.opened.into_inner();
        files.iter().for_each(|file| drop(opened.remove(&file.name)));
        // The search of an image's source code also opens charts, which are targets of their own.
        opened.retain(|name, _| !Path::new(name).ancestors().skip(1).any(|folder| folder.join(CHART).is_file()));
        let inputs = &imported.inputs;
        let read = |name: String| read_bounded(&request.disk, &name, &mut Vec::new()).map(|text| (name, text));
        let skipped =
            inputs.skipped.iter().filter(|entry| entry.kind != SkipKind::Ignored).map(|entry| entry.file.clone());
        let is_other = |name: &String| !opened.contains_key(name) && files.iter().all(|file| file.name != *name);
        let skipped = skipped.filter(is_other).filter_map(read).collect();
        let paths = inputs.deployments.iter().flat_map(|deployment| &deployment.paths).map(Path::new);
        let settings = paths.chain(request.values.iter().map(PathBuf::as_path)).flat_map(|path| match path.is_dir() {
            true => SETTINGS.map(|name| shown(&join(path, name))).to_vec(),
            false => vec![shown(path)],
        });
        let templates = inputs.renderings.iter().flat_map(|rendering| rendering.map.files().iter().cloned());
        let is_yaml = |file: &&PathBuf| file.extension().is_some_and(|own| own == "yaml" || own == "yml");
        let others = inputs.rendered_from.iter().filter(is_yaml).map(|file| shown(file));
        let settings = settings.filter(|_| !inputs.renderings.is_empty());
        let sources = settings.chain(templates).chain(others).filter_map(read).collect();
        let root = real(&join(root, "."));
        Ok(Snapshot {
            imported,
            files,
            opened,
            skipped,
            sources,
            options,
            disk: request.disk,
            destination: Destination::default(),
            neighbours: Vec::new(),
            generated: BTreeMap::new(),
            objects: OnceLock::new(),
            root,
        })
    }

    /// The canonical paths of the files on which this version depends. A YAML file or a script that was only searched for
    /// addresses is not among them, because it may deploy something itself.
    pub fn read_files(&self) -> BTreeSet<PathBuf> {
        let may_deploy = |name: &&String| {
            !name.contains("compose") && [".yaml", ".yml", ".sh", ".tf"].iter().any(|ending| name.ends_with(ending))
        };
        let opened = self.opened.keys().filter(|name| !may_deploy(name));
        let names = self.files.iter().map(|file| &file.name).chain(opened).map(Path::new);
        names.chain(self.imported.inputs.rendered_from.iter().map(PathBuf::as_path)).map(real).collect()
    }

    /// The settings that decide what is deployed, but without which this version was rendered.
    pub fn missing_settings(&self) -> Vec<&str> {
        self.imported.missing_settings()
    }

    /// A file in the imported folder that describes a deployment in an unsupported format, such as Terraform.
    pub fn other_deployment(&self) -> Option<&str> {
        let unsupported = self.imported.inputs.skipped.iter().filter(|own| own.kind == SkipKind::Unsupported);
        let endings = [".tf", ".jsonnet", ".nomad", ".json"];
        unsupported.map(|own| own.file.as_str()).find(|file| endings.iter().any(|ending| file.ends_with(ending)))
    }

    /// The settings that differ in `other` and decide what is deployed, but that neither rendering follows.
    pub fn unfollowed_changes<'a>(&'a self, other: &'a Snapshot) -> BTreeSet<&'a str> {
        let [own, theirs] = [self, other].map(|side| &side.imported.inputs.unfollowed);
        let differs = |setting: &&Unfollowed| !own.contains(setting) || !theirs.contains(setting);
        own.iter().chain(theirs).filter(differs).map(|setting| setting.what.as_str()).collect()
    }

    /// The image of the workload `name`, without its tag.
    pub fn program(&self, name: &str) -> Option<&str> {
        let workload = self.imported.system.workload(name)?;
        Some(crate::system::name_and_tag(&workload.image).0).filter(|image| !image.is_empty())
    }

    /// Whether the service `name` is a data store that is known only from its address.
    pub fn is_external_store(&self, name: &str) -> bool {
        self.imported.system.external_stores.values().any(|store| store.name == name)
    }

    /// Whether the service `name` is a data store whose operator may stop its pods more carefully than the simulation.
    pub fn has_unmodelled_operator(&self, name: &str) -> bool {
        self.imported.system.workload(name).is_some_and(|workload| workload.has_unmodelled_operator())
    }

    /// Returns a file's path relative to the snapshot's root, which identifies the same file across snapshots.
    pub(crate) fn key(&self, name: &str) -> PathBuf {
        // Canonicalise only the parent folder, because the file itself may not exist.
        let path = real(&join(parent(Path::new(name)), ".")).join(file_name(Path::new(name)));
        relative(&self.root, &path).into()
    }
}

/// Keeps the text of each file that is read.
struct Recorder<'a> {
    disk: &'a Disk,
    opened: RefCell<BTreeMap<String, String>>,
}

impl FileSystem for Recorder<'_> {
    fn read(&self, path: &str) -> io::Result<String> {
        self.disk.read(path).inspect(|text| drop(self.opened.borrow_mut().insert(path.to_owned(), text.clone())))
    }

    fn list(&self, folder: &str) -> Vec<String> {
        self.disk.list(folder)
    }

    fn is_link(&self, path: &str) -> bool {
        self.disk.is_link(path)
    }

    fn size(&self, path: &str) -> Option<u64> {
        self.disk.size(path)
    }
}
