//! How a chart is installed: its release name, values and API versions, and where to download it.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::error_redaction::Vocabulary;
use super::external_tools::Tool;
use super::helm_rendering::HelmError;
use super::paths::{quoted, shown};
use super::temporary_folder::PrivateFolder;
use super::{Disk, Request};
use crate::yaml::{self, Node, write};

#[derive(Clone, Debug, Default)]
pub(super) struct Release {
    pub(super) name: Option<String>,
    pub(super) namespace: Option<String>,
    /// Later values take precedence.
    pub(super) values: Vec<Values>,
    /// Whether the values are used instead of the chart's `values.yaml`, as Flux uses its `valuesFiles`.
    pub(super) replaces_defaults: bool,
    /// Further options of `helm template`, such as `--set`, each with its argument.
    pub(super) options: Vec<(&'static str, String)>,
}

#[derive(Clone, Debug)]
pub(super) enum Values {
    File(PathBuf),
    /// Values that are written in an object, such as an Argo CD Application.
    Embedded(Place),
    /// The output of a template or an overlay.
    Generated(String),
}

/// A value in a YAML file. It need not exist.
#[derive(Clone, Debug)]
pub(super) struct Place {
    pub(super) file: PathBuf,
    pub(super) document: usize,
    pub(super) path: Vec<String>,
}

impl Values {
    /// The values that `node` has as a map, or as YAML in a string.
    pub(super) fn of(node: &Node) -> Values {
        Values::Generated(node.peek().map_or_else(|| write::flow(node), str::to_owned))
    }

    pub(super) fn text(&self, disk: &Disk) -> Result<String, HelmError> {
        let read = |file: &Path| disk.text(file).map_err(|error| error.at(file));
        match self {
            Values::File(file) => Ok(read(file)?),
            Values::Generated(text) => Ok(text.clone()),
            Values::Embedded(Place { file, document, path }) => {
                let documents = yaml::documents("", &read(file)?).unwrap_or_default();
                let node = documents.get(*document).map(|root| path.iter().fold(root, |node, step| node.child(step)));
                node.filter(|node| !node.is_null()).map_or(Ok(String::new()), |node| Values::of(node).text(disk))
            }
        }
    }

    pub(super) fn file(&self) -> Option<&PathBuf> {
        match self {
            Values::File(file) | Values::Embedded(Place { file, .. }) => Some(file),
            Values::Generated(_) => None,
        }
    }
}

impl Release {
    /// A release with the values `files`, and Helm's defaults.
    pub(super) fn with_files(files: &[PathBuf]) -> Release {
        Release { values: files.iter().cloned().map(Values::File).collect(), ..Release::default() }
    }

    /// This release with the Helm options of `request`, except its values files.
    pub(super) fn with_options(mut self, request: &Request) -> Release {
        self.name = request.release.clone().or(self.name);
        self.namespace = request.namespace.clone().or(self.namespace);
        self.options.extend(request.helm_set.iter().map(|own| ("--set", own.clone())));
        self.options.extend(request.api_versions.iter().map(|own| ("--api-versions", own.clone())));
        self
    }

    /// The values of the chart in `folder`, with the values files of this release on top.
    pub(super) fn merged_values(&self, folder: &Path, disk: &Disk) -> Node {
        let defaults = disk.text(&folder.join("values.yaml")).ok();
        let texts = defaults.into_iter().chain(self.values.iter().filter_map(|own| own.text(disk).ok()));
        let mut merged = Node::map([]);
        for document in texts.flat_map(|text| yaml::documents("", &text).unwrap_or_default()) {
            if !document.is_empty() {
                merged.overlay(&document);
            }
        }
        merged
    }

    /// The options as a shell command has them. What could be a secret is left out.
    pub(super) fn shown(&self) -> String {
        let values = self.values.iter().map(|values| match values {
            Values::File(file) => format!(" --values {}", quoted(file)),
            _ => " --values INLINE-VALUES".to_owned(),
        });
        let option = |(name, value): (&str, &String)| {
            let is_assignment = name.starts_with("--set") || value.contains('=');
            let shown = if is_assignment { redacted_assignment(value) } else { value.clone() };
            format!(" {name} {}", quoted(Path::new(&shown)))
        };
        values.chain(self.all_options().map(option)).collect()
    }

    fn all_options(&self) -> impl Iterator<Item = (&str, &String)> {
        let namespace = self.namespace.iter().map(|name| ("--namespace", name));
        namespace.chain(self.options.iter().map(|(name, value)| (*name, value)))
    }

    /// The options for Helm. Values that are not a file as it stands on disk are written to `folder`, which is created
    /// if needed.
    pub(super) fn arguments(
        &self,
        disk: &Disk,
        folder: &mut Option<PrivateFolder>,
    ) -> Result<Vec<OsString>, HelmError> {
        let mut arguments = Vec::new();
        for (index, values) in self.values.iter().enumerate() {
            let text = values.text(disk)?;
            let file = match (values, &mut *folder) {
                // The leading `./` keeps Helm from taking the path for a URL.
                (Values::File(file), _) if disk.edited(file).is_none() => Path::new(".").join(file),
                (_, Some(folder)) => folder.write(format!("values-{index}.yaml"), text)?,
                (_, None) => folder.insert(PrivateFolder::create(disk)?).write(format!("values-{index}.yaml"), text)?,
            };
            // Helm parses `--values` as CSV.
            arguments.push(format!("--values=\"{}\"", file.to_string_lossy().replace('"', "\"\"")).into());
        }
        arguments.extend(self.all_options().map(|(name, value)| format!("{name}={value}").into()));
        Ok(arguments)
    }
}

/// An argument of Helm's `--set` without its value, as in `image.tag=VALUE`. A malformed one is hidden as a whole.
pub fn redacted_assignment(assignment: &str) -> String {
    let (key, value) = assignment.split_once('=').unwrap_or_default();
    let is_key = key.chars().all(|letter| letter.is_ascii_alphanumeric() || r"._-/\[]".contains(letter));
    // Text that only ends in `=` can be a secret in Base64.
    let has_value = !value.trim_matches('=').is_empty();
    if is_key && has_value { format!("{key}=VALUE") } else { "VALUE".to_owned() }
}

/// A chart in a chart repository or an OCI registry.
#[derive(Clone, Debug)]
pub(super) struct RemoteChart {
    pub(super) name: String,
    /// A URL, or the name of a repository that Helm knows, with or without a leading `@`.
    pub(super) repository: String,
    pub(super) version: String,
}

impl RemoteChart {
    /// Downloads the chart, and unpacks it in the folder `into`.
    pub(super) fn download(&self, into: &Path, request: &Request) -> Result<(), HelmError> {
        let RemoteChart { name, repository, version } = self;
        let failed = |reason: String| HelmError::Download { name: name.clone(), reason };
        let helm = Tool::find("helm").ok_or_else(|| failed("helm is not on PATH".to_owned()))?;
        let mut arguments = vec!["pull".to_owned(), "--untar".to_owned(), format!("--untardir={}", shown(into))];
        arguments.extend((!version.is_empty()).then(|| format!("--version={version}")));
        let alias = repository.trim_start_matches('@').trim_start_matches("alias:").trim_end_matches('/');
        arguments.extend(match repository.starts_with("http://") || repository.starts_with("https://") {
            true => vec![format!("--repo={repository}"), "--".to_owned(), name.clone()],
            false => vec!["--".to_owned(), format!("{alias}/{name}")],
        });
        let vocabulary = || {
            let mut vocabulary = Vocabulary::new();
            [name, version, "connection refused dial tcp lookup host reached repository"]
                .iter()
                .for_each(|text| vocabulary.add(text));
            vocabulary
        };
        let arguments = Vec::from_iter(arguments.into_iter().map(OsString::from));
        helm.run(&arguments, request.timeout, &vocabulary).map(drop).map_err(|error| failed(error.to_string()))
    }
}
