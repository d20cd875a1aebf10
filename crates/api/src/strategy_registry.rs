//! The strategies that a program adds to the built-in ones.
#![allow(clippy::disallowed_types, reason = "only the names of the released strategies are taken")]

use models::balance::{self, Balancer};
use models::chaos::{NemesisSchedule, Schedule};
use models::component::cache::{Eviction, EvictionSettings};
use models::nemesis;
use models::plugin::{CustomSettings, Family, Registration};
use models::policy::{self, CallPolicy};
use models::queue_order;
use models::rollout::{self, Rollout};
use models::scale::{self, Autoscaler};
use models::schedule::{Score, ScorePlugin};
use models::service::Discipline;

use super::Error;

/// Your own strategies, each with the name that it has in scenario files. Pass it to `gameday::cli::main`,
/// or [`install`](Registry::install) it in a test.
#[derive(Debug, Default)]
#[must_use]
pub struct Registry {
    provider: String,
    strategies: Vec<Registration>,
}

impl Registry {
    /// Creates an empty registry for the crate with this name and version. Stored results are reused only if they came
    /// from the same version of that crate.
    pub fn new(name: &str, version: &str) -> Registry {
        Registry { provider: format!("{name} {version}"), strategies: Vec::new() }
    }

    /// Registers a load balancer under `name`, with `S` as its settings type.
    pub fn balancer<S: balance::Settings + CustomSettings>(self, name: &'static str) -> Registry {
        self.with::<Balancer, S>(name, |settings| settings)
    }

    /// Registers a call policy under `name`, with `S` as its settings type.
    pub fn policy<S: policy::Settings + CustomSettings>(self, name: &'static str) -> Registry {
        self.with::<CallPolicy, S>(name, |settings| settings)
    }

    /// Registers an autoscaler under `name`, with `S` as its settings type.
    pub fn autoscaler<S: scale::Settings + CustomSettings>(self, name: &'static str) -> Registry {
        self.with::<Autoscaler, S>(name, |settings| settings)
    }

    /// Registers a scheduler scoring plug-in under `name`, with `S` as its settings type.
    pub fn score<S: Score + Clone + CustomSettings>(self, name: &'static str) -> Registry {
        self.with::<ScorePlugin, S>(name, |settings| settings)
    }

    /// Registers a rollout strategy under `name`, with `S` as its settings type.
    pub fn rollout<S: rollout::Settings + CustomSettings>(self, name: &'static str) -> Registry {
        self.with::<Rollout, S>(name, |settings| settings)
    }

    /// Registers a cache eviction policy under `name`, with `S` as its settings type.
    pub fn eviction<S: EvictionSettings + CustomSettings>(self, name: &'static str) -> Registry {
        self.with::<Eviction, S>(name, |settings| settings)
    }

    /// Registers a queue order under `name`, with `S` as its settings type. A service names it in `discipline`.
    pub fn queue_order<S: queue_order::Settings + CustomSettings>(self, name: &'static str) -> Registry {
        self.with::<Discipline, S>(name, |settings| settings)
    }

    /// Registers a nemesis under `name`, with `S` as its settings type. A fault names it in `when`.
    pub fn nemesis<S: nemesis::Settings + CustomSettings>(self, name: &'static str) -> Registry {
        self.with::<Schedule, NemesisSchedule<S>>(name, |settings| settings)
    }

    /// Adds the strategies of `other`. They keep the crate name and version with which they were registered.
    pub fn and(mut self, other: Registry) -> Registry {
        self.strategies.extend(other.strategies);
        self
    }

    /// Makes the strategies available to all scenarios of this process. Several tests can safely install the same
    /// registry.
    ///
    /// # Errors
    ///
    /// If a name is not in `UpperCamelCase`, or belongs to another strategy of the same kind.
    pub fn install(self) -> Result<(), Error> {
        self.strategies.into_iter().try_for_each(Registration::register).map_err(Error::Name)
    }

    fn with<F: Family, S: CustomSettings>(mut self, name: &'static str, upcast: fn(&S) -> &F::Settings) -> Registry {
        self.strategies.push(Registration::new::<F, S>(name, &self.provider, upcast));
        self
    }
}
