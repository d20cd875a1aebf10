//! What the containers of a workload are started with: variables, arguments, ports and mounted files.
//!
//! The Kubernetes and Compose readers fill this in. Applications are recognised and calls are inferred from it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::sync::Arc;

use crate::value_origin::{Origin, Sourced};

/// The containers of a workload, and the names and ports by which Compose makes it reachable.
#[derive(Clone, Debug, Default)]
pub(crate) struct Process {
    /// The workload's containers, with the main container first.
    pub(crate) containers: Vec<Program>,
    /// The ports on which the main container listens. Set only if it runs nginx and all its ports can be read from the
    /// configuration.
    pub(crate) listens: Option<Sourced<BTreeSet<u16>>>,
    /// A Compose service's other host names, from `container_name`, `hostname`, network aliases and other services'
    /// `links`.
    pub(crate) aliases: Vec<String>,
    /// The services in a Compose service's `links`.
    pub(crate) links: Vec<Sourced<String>>,
    /// The ports that a Compose service publishes on the host.
    pub(crate) published: Vec<PublishedPort>,
    /// A Compose service's labels, which Traefik and similar proxies use for discovery.
    pub(crate) labels: BTreeMap<String, String>,
}

/// What one container is started with: its image, command, variables, ports and files.
#[derive(Clone, Debug, Default)]
pub(crate) struct Program {
    pub(crate) name: String,
    pub(crate) image: String,
    /// Whether this is an init container, which must exit before the other containers start.
    pub(crate) is_init: bool,
    /// The variables set directly on the container, which override those in `lists`. Each name occurs once.
    pub(crate) variables: Vec<Variable>,
    /// The variables of each `envFrom` or `env_file`, which workloads can share. A later list overrides an earlier one.
    pub(crate) lists: Vec<Arc<[Variable]>>,
    /// Kubernetes' `command`, or Compose's `entrypoint`.
    pub(crate) command: Vec<Sourced<String>>,
    /// Kubernetes' `args`, or Compose's `command`.
    pub(crate) args: Vec<Sourced<String>>,
    pub(crate) ports: Vec<ListeningPort>,
    /// The files that are mounted into the container, or that its Dockerfile copies.
    pub(crate) files: Vec<MountedFile>,
    /// The Dockerfile of the container's image. Its `path` is the folder of the build context.
    pub(crate) dockerfile: Option<MountedFile>,
    /// The lines of the container's source code that can contain an address. Containers with the same code share them.
    pub(crate) code: Option<Arc<[Sourced<String>]>>,
}

/// An environment variable.
#[derive(Clone, Debug)]
pub(crate) struct Variable {
    pub(crate) name: String,
    /// The value without any secret parts. It is empty for a value taken from a Secret, and `$(NAME)` references to
    /// secret variables stay unexpanded.
    pub(crate) value: Sourced<String>,
    /// Set if any part of the value comes from a Secret.
    pub(crate) secret: Option<Secret>,
}

/// A secret value that must not appear in any output. It may be used only to find and compare addresses.
#[derive(Clone)]
pub(crate) struct Secret(Option<Arc<str>>);

/// A port on which a container listens.
#[derive(Clone, Debug)]
pub(crate) struct ListeningPort {
    pub(crate) number: u16,
}

/// A port that Compose publishes on the host.
#[derive(Clone, Debug)]
pub(crate) struct PublishedPort {
    /// The port on the host; `None` if Docker chooses it.
    pub(crate) port: Option<u16>,
    /// Whether only the host itself can connect.
    pub(crate) is_loopback: bool,
    pub(crate) origin: Origin,
}

/// A configuration file in a container.
#[derive(Clone, Debug)]
pub(crate) struct MountedFile {
    /// The absolute path in the container.
    pub(crate) path: String,
    /// The file's content. Empty if the file comes from a Secret.
    pub(crate) text: Arc<str>,
    /// The location of the first line of `text` in the imported files.
    pub(crate) origin: Origin,
    pub(crate) secret: Option<Secret>,
}

impl Process {
    pub(crate) fn main(&self) -> Option<&Program> {
        self.containers.first()
    }
}

impl Program {
    /// The variable `name`, as the process sees it.
    pub(crate) fn variable(&self, name: &str) -> Option<&Variable> {
        let lists = self.lists.iter().rev().flat_map(|list| list.iter());
        self.variables.iter().chain(lists).find(|variable| variable.name == name)
    }

    /// The container's effective variables: first those set directly, and then the ones from `lists` that are not
    /// overridden.
    pub(crate) fn all_variables(&self) -> impl Iterator<Item = &Variable> {
        let mut seen = BTreeSet::new();
        let lists = self.lists.iter().rev().flat_map(|list| list.iter());
        self.variables.iter().chain(lists).filter(move |variable| seen.insert(variable.name.as_str()))
    }

    /// The command, followed by its arguments.
    pub(crate) fn arguments(&self) -> impl Iterator<Item = &Sourced<String>> {
        self.command.iter().chain(&self.args)
    }
}

impl Variable {
    /// A variable that is not secret.
    pub(crate) fn new(name: impl Into<String>, value: Sourced<String>) -> Variable {
        Variable { name: name.into(), value, secret: None }
    }
}

impl Secret {
    /// Wraps a secret value. `text` is `None` if the Secret is not in the imported files.
    pub(crate) fn new(text: Option<&str>) -> Secret {
        Secret(text.map(Arc::from))
    }

    /// Returns the secret text, only for matching against service names. Callers must not store or output any part of
    /// it.
    pub(crate) fn expose(&self) -> Option<&str> {
        self.0.as_deref()
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Secret")
    }
}
