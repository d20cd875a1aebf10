//! Distinguishes a project's applications from its stores and tools, and compares projects by application names.

use std::collections::BTreeSet;
use std::path::Path;

use super::Disk;
use super::paths::{file_name, real};
use crate::applications::{role_of_image, role_of_name};
use crate::system::Role;

/// Words that mark a workload or chart as a supporting tool rather than an application. Well-known products are
/// recognised separately.
const TOOLS: &str = "monitoring observability logging prometheus grafana loki jaeger otel opentelemetry exporter \
    operator crds ingress provisioner keycloak localstack wiremock toxiproxy devcontainer";
/// Generic words that are ignored when application names are compared.
const COMMON: &str = "a an and the of for with on in app apps application service services server microservices \
    deployment deploy statefulset daemonset docker compose helm chart charts k8s kubernetes demo sample example latest \
    io com ghcr library templates yaml yml tgz";

fn words(text: &str) -> impl Iterator<Item = String> {
    let all = text.split(|letter: char| !letter.is_ascii_alphanumeric()).map(str::to_ascii_lowercase);
    all.filter(|word| word.starts_with(char::is_alphabetic) && !COMMON.split(' ').any(|common| common == word))
}

/// Infers a workload's role from its image, or else from its name.
pub(super) fn role(name: &str, image: &str) -> Role {
    let name = words(name).collect::<Vec<_>>().join("-");
    let is_tool = name.split('-').any(|word| TOOLS.split(' ').any(|tool| tool == word));
    let by_name = || match is_tool || name.ends_with("controller-manager") {
        true => Some(Role::Infrastructure),
        // Do not infer the proxy role from a name: a proxy with a custom image counts as an application.
        false => role_of_image(&name).or_else(|| role_of_name(&name)).filter(|role| *role != Role::Proxy),
    };
    role_of_image(image).filter(|role| *role != Role::Server).or_else(by_name).unwrap_or(Role::Server)
}

pub(super) fn is_application(role: Role) -> bool {
    matches!(role, Role::Server | Role::Worker | Role::Proxy)
}

/// Whether `path` is in a monitoring folder. Custom tools and samples there would otherwise count as applications.
pub(super) fn is_monitoring(path: &Path) -> bool {
    path.iter().any(|name| ["monitor", "monitoring", "observability", "logging"].iter().any(|known| name == *known))
}

/// The applications of a project.
#[derive(Clone, Debug, Default)]
pub(super) struct Applications {
    /// The number of applications. It is an estimate for a project that has not been rendered.
    pub(super) count: usize,
    /// The words in the applications' names and image names.
    words: BTreeSet<String>,
}

impl Applications {
    pub(super) fn add(&mut self, name: &str, image: &str) {
        self.count += 1;
        self.add_name(name);
        // Use only the image's last name segment, because unrelated images often share a registry, an owner and a tag.
        self.add_name(image.rsplit('/').next().and_then(|last| last.split([':', '@']).next()).unwrap_or_default());
    }

    /// Adds the words of a name, such as a chart's, without counting an application.
    pub(super) fn add_name(&mut self, name: &str) {
        self.words.extend(words(name));
    }

    pub(super) fn absorb(&mut self, other: &Applications) {
        self.count += other.count;
        self.words.extend(other.words.iter().cloned());
    }

    /// Whether two projects appear to deploy the same system, because their application names share a word. Also true
    /// if either has no distinctive name.
    pub(super) fn resembles(&self, other: &Applications) -> bool {
        self.words.is_empty() || other.words.is_empty() || !self.words.is_disjoint(&other.words)
    }

    pub(super) fn is_named_in(&self, title: &BTreeSet<String>) -> bool {
        !self.words.is_disjoint(title)
    }
}

/// The words in the name of the folder `root`, and in the first heading of its README.
pub(super) fn title(root: &Path, disk: &Disk) -> BTreeSet<String> {
    let readme = disk.text(&root.join("README.md")).unwrap_or_default();
    let heading = readme.lines().find_map(|line| line.strip_prefix("# ")).unwrap_or_default();
    let heading = heading.split(['(', '<']).next().unwrap_or_default();
    words(file_name(&real(root))).chain(words(heading)).collect()
}
