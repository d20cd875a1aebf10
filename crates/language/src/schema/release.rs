//! What a scenario file may say of releases: which service, when, and what the new version is like.

use indexmap::IndexMap;
pub use models::cluster::{Leak, UnderLoad};
use models::component::Migration;
use models::rollout::Rollout;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{Distribution, Ratio, SimDuration};

use super::{Scenario, Service, one};

/// When something happens.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum When {
    /// So long after the beginning.
    At(SimDuration),
}

/// A new version of a service.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Release {
    /// Of which service.
    pub service: String,
    /// When it is begun. Default when a fault does it, `Deploy("shop v2")`, or a pipeline.
    pub when: Option<When>,
    /// What is new.
    pub version: Version,
    /// How it goes from the old version to this one. Default as the service says.
    pub rollout: Option<Rollout>,
    /// An answer later than this harms who asked. Default only failures do.
    pub slow: Option<SimDuration>,
}

/// A version, as far as it differs from the one that the service describes. A name alone goes back to the version
/// that had it, as `kubectl rollout undo` does.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Version {
    /// What it is called.
    pub name: String,
    /// How many times as long its work takes. Default 1.0.
    #[serde(default = "one::<f64>")]
    pub latency: f64,
    /// The share of its answers that are errors, more than the service's. Default 0%.
    #[serde(default)]
    pub error_rate: Ratio,
    /// Memory that it never gives back, until its container starts again. Default nothing.
    pub leak: Option<Leak>,
    /// From its container's start until the program crashes. Default never.
    pub crash_after: Option<Distribution>,
    /// From its container's start until it listens. Default as the service says.
    pub startup: Option<Distribution>,
    /// What is wrong only under load. Default nothing.
    pub under_load: Option<UnderLoad>,
    /// The share of keys for which all answers are errors. Default 0%.
    #[serde(default)]
    pub bad_keys: Ratio,
    /// Endpoints of the service that it answers with others: `{ "ask": "ask-v2" }`, so with another model, or other steps. Default none.
    #[serde(default)]
    pub endpoints: IndexMap<String, String>,
    /// How it changes the form of a database, before its pods start. Default not at all.
    pub migration: Option<Migration>,
}

impl Version {
    /// Whether it says nothing but its name.
    pub fn is_bare(&self) -> bool {
        let Version { name: _, latency, error_rate, leak, crash_after, startup, under_load, bad_keys, .. } = self;
        *latency == 1.0
            && [*error_rate, *bad_keys] == [Ratio::ZERO; 2]
            && (leak, crash_after, startup, under_load) == (&None, &None, &None, &None)
            && self.endpoints.is_empty()
            && self.migration.is_none()
    }
}

impl Release {
    /// Whether it is of the same version as another one.
    pub fn is_of(&self, other: &Release) -> bool {
        (&self.service, &self.version.name) == (&other.service, &other.version.name)
    }
}

impl Scenario {
    /// The new version that has this endpoint to answer another with, if one does: no other server has it.
    pub fn version_with(&self, service: &str, endpoint: &str) -> Option<&Version> {
        let versions =
            self.releases.iter().filter(|release| release.service == service).map(|release| &release.version);
        versions.into_iter().find(|version| version.endpoints.values().any(|other| other == endpoint))
    }

    /// What each release is called in results: "shop v2", and "shop v2 (2)" when the same comes again.
    pub(crate) fn release_names(&self) -> Vec<String> {
        let name = |(index, release): (usize, &Release)| {
            let before = self.releases[..index].iter().filter(|other| other.is_of(release)).count();
            let again = if before > 0 { format!(" ({})", before + 1) } else { String::new() };
            format!("{} {}{again}", release.service, release.version.name)
        };
        self.releases.iter().enumerate().map(name).collect()
    }

    /// How the version of a release changes data, be it there for the first time or again.
    pub fn migration(&self, release: &Release) -> Option<&Migration> {
        self.releases.iter().filter(|other| other.is_of(release)).find_map(|other| other.version.migration.as_ref())
    }

    /// The releases that bring a version which was not there before; each has a replica set of its own, after those
    /// that there are from the beginning.
    pub fn new_versions(&self) -> impl Iterator<Item = &Release> + Clone {
        let is_new = |(index, release): &(usize, &Release)| {
            let present = self.services.get(&release.service).is_some_and(|service| service.is_at(release));
            !present && !self.releases[..*index].iter().any(|other| other.is_of(release))
        };
        self.releases.iter().enumerate().filter(is_new).map(|(_, release)| release)
    }
}

impl Service {
    /// What the version is called that it begins with.
    pub fn first_version(&self) -> &str {
        self.version.as_deref().unwrap_or("v1")
    }

    /// Whether it has the version of a release from the beginning.
    pub fn is_at(&self, release: &Release) -> bool {
        self.first_version() == release.version.name
    }
}
