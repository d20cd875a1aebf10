//! The released forms of releases and pipelines.

use gameday_algorithms::{delegate_to_internal, released_struct};
use gameday_spec::schema as internal;
use indexmap::IndexMap;
use models::chaos::Schedule;
use models::component::Migration;
use models::pipeline::{Concurrency, Job};
use models::rollout::Rollout;
use sim_core::{Distribution, Ratio, SimDuration};

use super::{Leak, Rework, UnderLoad, When};

released_struct! {
    /// A release: the deployment of a new version of a service.
    Release => internal::Release {
        service: String,
        when: Option<When>,
        rollout: Option<Rollout>,
        slow: Option<SimDuration>,
    }
    converted {
        version: Version,
    }
}

impl Release {
    /// Whether both releases deploy the same version of the same service.
    pub fn is_of(&self, other: &Release) -> bool {
        (&self.service, &self.version.name) == (&other.service, &other.version.name)
    }
}

released_struct! {
    /// A version of a service, described by its differences from the service's definition.
    Version => internal::Version {
        name: String,
        latency: f64,
        error_rate: Ratio,
        leak: Option<Leak>,
        crash_after: Option<Distribution>,
        startup: Option<Distribution>,
        under_load: Option<UnderLoad>,
        bad_keys: Ratio,
        endpoints: IndexMap<String, String>,
    }
    adapted {
        migration: Option<Migration> => (without_lock_timeout, database_change),
    }
    added { ..internal::Version::bare(String::new()) }
}

fn without_lock_timeout(migration: &Option<Migration>) -> Option<internal::Migration> {
    let Migration { of, takes, locks, expands } = migration.clone()?;
    Some(internal::Migration { of, takes, locks, expands, lock_timeout: None })
}

fn database_change(migration: &Option<internal::Migration>) -> Option<Migration> {
    migration.as_ref().map(internal::Migration::change)
}

impl Version {
    delegate_to_internal! {
        /// Whether every field except `name` has its default.
        pub fn is_bare(&self) -> bool;
        /// Whether this version counts as faulty. It does if it is slower than the service's original definition, or if it
        /// sets any field other than `latency` and `startup`, such as an error rate.
        pub fn is_faulty(&self) -> bool;
    }
}

released_struct! {
    /// A CI/CD pipeline. Each push starts a run of its jobs.
    Pipeline => internal::Pipeline {
        jobs: IndexMap<String, Job>,
        concurrency: Option<Concurrency>,
        runners: Option<u32>,
    }
    converted {
        teams: IndexMap<String, Team>,
    }
}

released_struct! {
    /// A team that pushes changes to the production branch.
    Team => internal::Team {
        changes: IndexMap<String, f64>,
        rework: Option<Rework>,
    }
    converted {
        pushes: Schedule,
    }
}

impl Team {
    /// The names of the releases that the team can push, including the follow-up fixes in `rework`.
    pub fn releases(&self) -> impl Iterator<Item = &String> {
        self.changes.keys().chain(self.rework.iter().flat_map(|rework| rework.changes.keys()))
    }
}
