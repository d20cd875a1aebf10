//! The targets of a repository: each deployment in each environment, as its deployer would render it.
//!
//! [`discover`] follows Argo CD, Flux and Helmfile to the charts and overlays that they deploy. What no deployer refers to
//! is a target if it is a project in the sense of [`layout`](super).

mod application_set;
mod argo;
mod declaration;
mod dependencies;
mod discovery;
mod flux;
mod go_template;
mod helmfile;
mod keys;
mod left_out;
mod merging;
mod patterns;
mod source;
mod unread_files;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use self::dependencies::Dependencies;
pub use self::discovery::discover;
use self::left_out::LeftOut;
pub(super) use self::source::Source;
pub use self::source::is_program_name;
pub use self::unread_files::is_deployment_change;
pub use super::helm_release::redacted_assignment;
use super::paths::{Stage, real, shown, stage};
use super::remedies::Edit;
pub use super::remedies::{Patch, Remedied, Remedy, file_diff, redacted_file_diff, shown_lines};
use super::{Deployment, Input, Inputs, Request, Snapshot, Unfollowed, gather};
use crate::yaml::Node;
use crate::{File, ImportError};

/// One deployment in one environment.
#[derive(Clone, Debug, Default)]
pub struct Target {
    /// A name that is unique in the repository, such as `production/web`.
    pub name: String,
    /// What the target is made of, such as "Argo CD Application web".
    pub description: String,
    /// The options for rendering and reading the target.
    pub request: Request,
    /// The name without its number, if it needed one to be unique.
    shared_name: Option<String>,
    environment: Option<String>,
    /// The folder in which the target was found.
    pub(super) root: PathBuf,
    pub(super) sources: Vec<Source>,
    /// The variables that Flux substitutes in the rendered objects.
    variables: Option<Vec<(String, String)>>,
    /// Whether the deployer refuses a manifest that repeats a key, as Flux does.
    refuses_repeated_keys: bool,
    /// The files from which the deployer gets its instructions. Empty if the target has no deployer.
    declared_in: BTreeSet<PathBuf>,
    /// The one of those that a message about the deployer names.
    declaring_file: PathBuf,
    /// The canonical paths of the files at the start of the chain that leads to the target. Nothing refers to them.
    starts: Vec<PathBuf>,
    dependencies: Dependencies,
    unfollowed: Vec<Unfollowed>,
    left_out: LeftOut,
    /// Why the target cannot be rendered, if that is known beforehand.
    obstacle: Option<String>,
    /// Whether the target's objects declare further targets.
    has_children: bool,
    /// The remedies that have been applied to a copy of the files.
    pub(super) edits: Vec<Edit>,
}

/// Why a target has no [`Snapshot`].
#[derive(Debug, thiserror::Error)]
pub enum LoadError {
    /// The target deploys nothing but other targets.
    #[error("it has no objects")]
    Empty,
    /// Helm, Kustomize or the render command reports an error in the files.
    #[error("{0}")]
    Rejected(String),
    /// Something that the target needs is missing, such as a tool or a download.
    #[error("{0}")]
    Unavailable(String),
}

impl From<ImportError> for LoadError {
    fn from(error: ImportError) -> LoadError {
        LoadError::Unavailable(error.to_string())
    }
}

impl Target {
    /// A target that consists of the inputs of `request`, as [`import`](super::import) reads them. Files are compared by
    /// their paths relative to `root`.
    pub fn of_request(name: &str, request: Request, root: &Path) -> Target {
        let description = Vec::from_iter(request.paths().map(shown)).join(", ");
        Target { name: name.to_owned(), description, request, root: root.to_owned(), ..Target::default() }
    }

    /// Replaces the target's sources with the output of `command`, which runs in its root and reads the inputs of its
    /// request. Unless `is_allowed`, the target cannot be rendered.
    #[must_use]
    pub fn rendered_by(mut self, command: &[String], is_allowed: bool) -> Target {
        let inputs = self.watched();
        self.request.inputs.clear();
        self.left_out.files.clear();
        self.sources = vec![Source::Command { words: command.to_vec(), inputs }];
        self.description = format!("the output of `{}`", source::redacted_command(command));
        self.obstacle = (!is_allowed).then(|| "its render command runs only with --run-commands".to_owned());
        self
    }

    /// Whether Argo CD, Flux or Helmfile declares the target.
    pub fn is_declared(&self) -> bool {
        !self.declared_in.is_empty()
    }

    /// Whether all objects of this target declare other targets.
    pub fn only_declares_others(&self) -> bool {
        self.has_children && !self.reads_other_files() && self.render().is_ok_and(|inputs| inputs.files.is_empty())
    }

    /// Whether this is only what remains of the `old` target, after a deployer or an overlay has stopped referring to it.
    pub fn is_left_over_from(&self, old: &Target) -> bool {
        let inner = old.declared_in.iter().filter(|file| !old.starts.contains(file));
        let inner = BTreeSet::from_iter(inner.map(|file| old.relative(file)));
        old.is_declared() && !self.is_declared() || self.starts.iter().any(|file| inner.contains(&self.relative(file)))
    }

    /// The name without the number that tells the target from another, as `main` for `main-2`.
    pub fn unnumbered_name(&self) -> &str {
        self.shared_name.as_ref().unwrap_or(&self.name)
    }

    /// The target's chart, overlay or manifests, its values files and the file that declares it, relative to its root.
    pub fn named_files(&self) -> BTreeSet<String> {
        let paths = self.sources.iter().flat_map(|source| source.path().into_iter().chain(source.values_files()));
        let paths = paths.chain(self.is_declared().then_some(&self.declaring_file));
        paths.map(PathBuf::as_path).chain(self.request.paths()).map(|path| self.relative(path)).collect()
    }

    /// Whether the names of the target's files say that it is production.
    pub fn is_production(&self) -> bool {
        self.stage() < Stage::Default
    }

    /// Whether its name says that this target is for staging or development.
    pub fn is_before_production(&self) -> bool {
        matches!(self.stage(), Stage::Staging | Stage::Development)
    }

    /// Whether this target may serve real users, given `all` targets of the repository.
    pub fn may_be_production(&self, all: &[Target]) -> bool {
        let is_twin = |other: &Target| other.is_production() && other.short_name() == self.short_name();
        let is_better = |other: &Target| {
            other.is_production()
                || other.is_declared()
                || other.stage() == Stage::Default && !other.request.has_compose() && self.request.has_compose()
        };
        match self.stage() {
            Stage::Production | Stage::ProductionVariant => true,
            Stage::Staging | Stage::Development => false,
            _ if self.is_declared() => !all.iter().any(is_twin),
            _ => !all.iter().any(is_better),
        }
    }

    /// Whether this is a Compose project that is named for development, or that is not named for production and
    /// builds an image for a service, while no service that it builds has `restart` or `deploy`.
    pub fn is_local_compose(&self) -> bool {
        let mut project = Node::map([]);
        for text in self.request.paths().filter_map(|file| self.request.disk.text(file).ok()) {
            project.overlay(&Node::first_of(&text));
        }
        let services = project.key("services").entries().unwrap_or_default().iter().map(|(_, service)| service);
        let built = Vec::from_iter(services.filter(|service| !service.key("build").is_null()));
        let lasts = |service: &&Node| ["restart", "deploy"].iter().any(|key| !service.key(key).is_null());
        let is_temporary = !built.is_empty() && !built.iter().any(lasts);
        let is_local = self.stage() == Stage::Development || !self.is_production() && is_temporary;
        self.request.has_compose() && is_local
    }

    /// The name without the environment.
    pub fn short_name(&self) -> &str {
        self.name.rsplit('/').next().unwrap_or_default()
    }

    fn stage(&self) -> Stage {
        stage(self.environment.as_deref())
    }

    /// The canonical paths of the files from which the deployer gets its instructions.
    pub fn declared_in(&self) -> &BTreeSet<PathBuf> {
        &self.declared_in
    }

    /// The canonical paths of the target's own files and folders.
    pub fn watched(&self) -> Vec<PathBuf> {
        let Request { values, options, disk, .. } = &self.request;
        let named = self.request.paths().map(Path::to_owned).chain(values.iter().cloned());
        let named = named.chain(options.env_files.iter().map(PathBuf::from)).chain(self.left_out.files.iter().cloned());
        named.chain(self.sources.iter().flat_map(|source| source.watched(disk))).map(|path| real(&path)).collect()
    }

    /// Whether the target can depend on more than what it [watches](Target::watched), as a Compose file does on the files
    /// that it mounts.
    pub fn reads_other_files(&self) -> bool {
        !self.request.inputs.is_empty() || self.sources.iter().any(|source| matches!(source, Source::Command { .. }))
    }

    /// A text that differs between two versions of a target if their deployer's instructions or their options do.
    pub fn fingerprint(&self) -> String {
        let Request { helm_set, api_versions, release, namespace, values, options, .. } = &self.request;
        let sources = Vec::from_iter(self.sources.iter().map(|source| source.fingerprint(self)));
        let values = Vec::from_iter(values.iter().map(|file| self.relative(file)));
        let Target { variables, unfollowed, obstacle, .. } = self;
        let options = (helm_set, api_versions, release, namespace, &options.profiles);
        format!("{:?}", (sources, values, options, variables, unfollowed, obstacle.is_some()))
    }

    fn relative(&self, path: &Path) -> String {
        let path = real(path);
        shown(path.strip_prefix(real(&self.root)).unwrap_or(&path))
    }

    /// Renders and reads the target. Unless it consists of named inputs, it need not have a workload.
    ///
    /// # Errors
    ///
    /// If the target cannot be rendered or read.
    pub fn load(&self) -> Result<Snapshot, LoadError> {
        let mut request = self.request.clone();
        let inputs = self.render()?;
        if inputs.files.is_empty() && request.inputs.is_empty() {
            return Err(LoadError::Empty);
        }
        let (inputs, mut files) = gather(&mut request, inputs)?;
        let mut edits = self.edits.iter();
        edits.try_for_each(|edit| edit.apply_to_rendered(&mut files)).ok_or(LoadError::Empty)?;
        Ok(Snapshot::of(inputs, files, request, &self.root)?)
    }

    /// Reads the target for a scenario, which lists what the rendering lacks under `not_modelled`.
    ///
    /// # Errors
    ///
    /// If the target cannot be rendered or read.
    pub fn import(&self) -> Result<super::Imported, LoadError> {
        Ok(self.load()?.imported.with_missing_settings(&self.name))
    }

    /// Renders the sources, without the objects that declare other targets.
    fn render(&self) -> Result<Inputs, LoadError> {
        let mut inputs = self.render_all()?;
        if self.has_children {
            inputs.files.iter_mut().for_each(|file| file.text = declaration::without_deployers(&file.text));
        }
        let has_objects = |file: &File| !crate::yaml_outline::outline(&file.text).objects.is_empty();
        inputs.files.retain(has_objects);
        Ok(inputs)
    }

    fn render_all(&self) -> Result<Inputs, LoadError> {
        if let Some(obstacle) = &self.obstacle {
            return Err(LoadError::Unavailable(obstacle.clone()));
        }
        let mut inputs =
            Inputs { unfollowed: self.unread(), may_lack_workloads: !self.sources.is_empty(), ..Inputs::default() };
        let mut unavailable = None;
        for source in &self.sources {
            match source.render(self, &mut inputs) {
                Ok((format, paths)) => {
                    inputs.deployments.push(Deployment { format, environment: self.environment.clone(), paths });
                }
                // Without a deployer, the sources only share an environment, and each is applied by itself.
                Err(LoadError::Unavailable(reason)) if !self.is_declared() => {
                    let texts = source
                        .watched(&self.request.disk)
                        .into_iter()
                        .filter_map(|own| self.request.disk.text(&own).ok());
                    let path = source.path().map(|path| self.relative(path)).unwrap_or_default();
                    let what = format!("{path}, which cannot be rendered");
                    inputs.unfollowed.push(Unfollowed::missing(what, &texts.collect::<String>()));
                    unavailable.get_or_insert(LoadError::Unavailable(reason));
                }
                Err(error) => return Err(error),
            }
        }
        if let Some(error) = unavailable.filter(|_| inputs.deployments.is_empty()) {
            return Err(error);
        }
        for file in inputs.files.iter().filter(|_| self.refuses_repeated_keys) {
            if let Some(error) = crate::yaml::repeated_key(&file.text) {
                return Err(LoadError::Rejected(format!("Flux refuses {}: {}", file.name, error.message)));
            }
        }
        if let Some(variables) = &self.variables {
            for file in &mut inputs.files {
                file.text = flux::substitute(&file.text, variables, &mut inputs.unfollowed);
            }
        }
        Ok(inputs)
    }
}

impl Request {
    fn has_compose(&self) -> bool {
        self.inputs.iter().any(|input| matches!(input, Input::Path(path) if shown(path).contains("compose")))
    }
}
