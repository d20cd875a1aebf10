//! Schema migrations, and which versions of a service can read and write the data.
//!
//! A breaking migration prevents a rollback, because the previous version needs a column that no longer exists. An
//! **expanding** migration keeps the old schema alongside the new one, so both versions work until a much later
//! contract phase ([parallel change](https://martinfowler.com/bliki/ParallelChange.html)). Restoring an earlier backup
//! restores the old schema.
//!
//! Not modelled: the contract phase, and the effect of a schema change on other services.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SimDuration, Time};

use super::backup::Moment;
use super::{Data, Due};
use crate::component::{AccessContext, Env};
use crate::ids::{ReplicaSetId, ServiceId};

/// A database schema migration that runs before the pods of a new version start.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Migration {
    /// Name of the `Database` component to migrate.
    pub of: String,
    /// Duration of the migration. Default: the time to copy the largest shard at the database's `copy_rate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub takes: Option<SimDuration>,
    /// Whether the migration blocks all reads and writes while it runs. Default: true.
    #[serde(default = "locks")]
    pub locks: bool,
    /// Whether the migration is backward compatible (expand and contract): the old schema stays, so earlier versions
    /// keep working. Default: false.
    #[serde(default)]
    pub expands: bool,
}

impl Migration {
    /// Changes worth trying.
    pub fn levers(&self) -> Vec<CandidateChange> {
        let expands = (!self.expands).then(|| CandidateChange::new("expands", true, "a backward-compatible migration"));
        let online = self.locks.then(|| CandidateChange::new("locks", false, "a non-blocking migration"));
        expands.into_iter().chain(online).collect()
    }
}

fn locks() -> bool {
    true
}

#[derive(Clone, Copy, Debug)]
struct Change {
    service: ServiceId,
    /// The first that needs it.
    version: ReplicaSetId,
    /// When it was first through: all versions need it that were released since.
    since: Time,
    expands: bool,
    /// When it was through; `None` if it is not, or no longer.
    through: Option<Moment>,
}

/// What has become of the form that the data had at the beginning.
#[derive(Clone, Debug, Default)]
pub struct SchemaVersions(Vec<Change>);

impl SchemaVersions {
    /// Whether a change that comes with this version is through.
    pub fn has(&self, version: ReplicaSetId) -> bool {
        self.0.iter().any(|change| change.version == version && change.through.is_some())
    }

    /// A change is through. Before that, the version that it comes with could do nothing.
    pub fn change(&mut self, service: ServiceId, version: ReplicaSetId, expands: bool, through: Moment) {
        let before = self.0.extract_if(.., |change| change.version == version).next();
        let since = before.map_or(through.at, |change| change.since);
        self.0.push(Change { service, version, since, expands, through: Some(through) });
    }

    /// The services whose versions differ in what they can read.
    pub fn services(&self) -> impl Iterator<Item = ServiceId> {
        self.0.iter().map(|change| change.service)
    }

    /// Whether a version of a service can read and write the data that was released then, or was there from the beginning.
    pub fn fit(&self, service: ServiceId, released: Option<Time>) -> bool {
        let needs = |change: &Change| released >= Some(change.since);
        let fits = |change: &Change| match change.through {
            Some(_) => change.expands || needs(change),
            None => !needs(change),
        };
        self.0.iter().filter(|change| change.service == service).all(fits)
    }

    /// When the form was last changed so that earlier versions cannot use it.
    pub fn last(&self) -> Option<Moment> {
        self.0
            .iter()
            .filter(|change| !change.expands)
            .filter_map(|change| change.through)
            .max_by_key(|through| through.at)
    }

    /// The data are what they were then.
    pub fn go_back(&mut self, to: Time) {
        let later = self.0.iter_mut().filter(|change| change.through.is_some_and(|through| through.at >= to));
        later.for_each(|change| change.through = None);
    }
}

impl Data {
    /// The form of the data is changed for a version. How long that takes from now on.
    pub(super) fn change_form(&mut self, env: &mut Env<'_, '_>, version: ReplicaSetId, how: &Migration) -> SimDuration {
        if self.forms.has(version) {
            return SimDuration::ZERO;
        }
        let takes = how.takes.unwrap_or_else(|| self.copying(self.largest()));
        if how.locks {
            self.locked_until = self.locked_until.max(env.now + takes);
        }
        self.later(env, takes, Due::Formed(version, how.expands));
        takes
    }

    pub(super) fn formed(&mut self, env: &mut Env<'_, '_>, version: ReplicaSetId, expands: bool) {
        let through = Moment { at: env.now, writes: 0 };
        let through = self.archive.as_ref().map_or(through, |archive| archive.backups.present(env.now));
        self.forms.change(env.service_of(version), version, expands, through);
    }

    /// Whether the version on whose behalf a task reads or writes can do so.
    pub(super) fn fits(&self, env: &Env<'_, '_>, user: &AccessContext) -> bool {
        let fits = |service| {
            let version = env.version(user.task, service);
            version.is_none_or(|version| self.forms.fit(service, env.released(version)))
        };
        self.forms.services().all(fits)
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `SchemaVersions`")]
pub use self::SchemaVersions as Forms;

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: ServiceId = ServiceId(3);

    /// Which of three versions work: the one from the beginning, and those released after ten and after twenty seconds.
    fn working(forms: &SchemaVersions) -> [bool; 3] {
        [None, Some(at(10).at), Some(at(20).at)].map(|released| forms.fit(SHOP, released))
    }

    fn at(second: u64) -> Moment {
        Moment { at: Time::ZERO + SimDuration::from_secs(second), writes: 0 }
    }

    #[test]
    fn there_is_no_way_back_from_a_change_at_once_but_a_backup() {
        let mut forms = SchemaVersions::default();
        forms.change(SHOP, ReplicaSetId(5), false, at(10));
        assert_eq!((working(&forms), forms.fit(ServiceId(0), None)), ([false, true, true], true));
        forms.go_back(at(10).at);
        assert_eq!((working(&forms), forms.has(ReplicaSetId(5))), ([true, false, false], false));
        // Who changes the data once more has the same versions work as the first time.
        forms.change(SHOP, ReplicaSetId(5), false, at(30));
        assert_eq!(working(&forms), [false, true, true]);
    }

    #[test]
    fn who_expands_can_go_back() {
        let mut forms = SchemaVersions::default();
        forms.change(SHOP, ReplicaSetId(5), true, at(10));
        assert_eq!(working(&forms), [true; 3]);
        forms.change(SHOP, ReplicaSetId(6), false, at(20));
        assert_eq!((working(&forms), forms.last()), ([false, false, true], Some(at(20))));
    }
}
