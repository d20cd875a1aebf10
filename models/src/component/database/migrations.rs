//! Schema migrations, and which versions of a service can read and write the data.
//!
//! A breaking migration prevents a rollback, because the previous version needs a column that no longer exists. An
//! **expanding** migration keeps the old schema alongside the new one, so both versions work until a much later
//! contract phase ([parallel change](https://martinfowler.com/bliki/ParallelChange.html)). Restoring an earlier backup
//! restores the old schema.
//!
//! Not modelled: the contract phase, and the effect of a schema change on other services.

use gameday_algorithms::ids::{ReplicaSetId, ServiceId};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{SimDuration, Time};

use super::backup::Moment;
use super::table_lock::LockRequest;
use super::{Data, Due};
use crate::component::{AccessContext, Env};

/// A database schema migration that runs before the pods of a new version start.
///
/// Limitations: a migration has no contract phase, and its schema does not affect other services that use the database.
/// It locks the whole database, not one table. With `lock_timeout`, it tries again until it succeeds.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Migration {
    /// Name of the `Database` component to migrate.
    pub of: String,
    /// Duration of the migration. Default: the time to copy the largest shard at the database's `copy_rate`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub takes: Option<SimDuration>,
    /// Whether the migration blocks all reads and writes: first while it waits for the open transactions, and then while
    /// it runs. Default: true.
    #[serde(default = "locks")]
    pub locks: bool,
    /// Whether the migration is backward compatible (expand and contract): the old schema stays, so earlier versions
    /// keep working. Default: false.
    #[serde(default)]
    pub expands: bool,
}

impl Migration {
    /// Returns the changes to the migration's settings that `gameday advise` may try.
    pub fn candidate_changes(&self) -> Vec<CandidateChange> {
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
    /// The first version that needs the new schema.
    version: ReplicaSetId,
    /// When the migration first completed. All versions released since then need the new schema.
    since: Time,
    expands: bool,
    /// When the migration completed, or `None` if a restore has undone it.
    applied: Option<Moment>,
}

/// The schema migrations that have been applied since the start of the run.
#[derive(Clone, Debug, Default)]
pub struct SchemaVersions(Vec<Change>);

impl SchemaVersions {
    /// Whether the migration of this version is currently applied.
    pub fn has(&self, version: ReplicaSetId) -> bool {
        self.0.iter().any(|change| change.version == version && change.applied.is_some())
    }

    /// Records that the migration for `version` has completed. That version cannot use the database before then.
    pub fn change(&mut self, service: ServiceId, version: ReplicaSetId, expands: bool, applied: Moment) {
        let before = self.0.extract_if(.., |change| change.version == version).next();
        let since = before.map_or(applied.at, |change| change.since);
        self.0.push(Change { service, version, since, expands, applied: Some(applied) });
    }

    /// Returns the services that have migrated the schema.
    pub fn services(&self) -> impl Iterator<Item = ServiceId> {
        self.0.iter().map(|change| change.service)
    }

    /// Whether a version of a service is compatible with the current schema. `released` is its release time, or `None`
    /// for the initial version.
    pub fn fit(&self, service: ServiceId, released: Option<Time>) -> bool {
        let needs = |change: &Change| released >= Some(change.since);
        let fits = |change: &Change| match change.applied {
            Some(_) => change.expands || needs(change),
            None => !needs(change),
        };
        self.0.iter().filter(|change| change.service == service).all(fits)
    }

    /// Returns the point at which the last breaking migration completed.
    pub fn last(&self) -> Option<Moment> {
        self.0
            .iter()
            .filter(|change| !change.expands)
            .filter_map(|change| change.applied)
            .max_by_key(|applied| applied.at)
    }

    /// Undoes the migrations that completed at or after `to`, as a restore does.
    pub fn go_back(&mut self, to: Time) {
        let later = self.0.iter_mut().filter(|change| change.applied.is_some_and(|applied| applied.at >= to));
        later.for_each(|change| change.applied = None);
    }
}

impl Data {
    /// Starts the migration for a version, and returns the time that it takes once it has its lock.
    pub(super) fn start_migration(
        &mut self,
        env: &mut Env<'_, '_>,
        version: ReplicaSetId,
        migration: &Migration,
    ) -> SimDuration {
        if self.schema.has(version) {
            return SimDuration::ZERO;
        }
        let takes = migration.takes.unwrap_or_else(|| self.copy_time(self.largest()));
        let is_new = self.migrating.insert(version);
        if is_new && migration.locks {
            self.request_table(env, LockRequest { version, takes, expands: migration.expands });
        } else if is_new {
            self.later(env, takes, Due::Migrated(version, migration.expands));
        }
        takes
    }

    pub(super) fn finish_migration(&mut self, env: &mut Env<'_, '_>, version: ReplicaSetId, expands: bool) {
        self.migrating.remove(&version);
        let applied = Moment { at: env.now, writes: 0 };
        let applied = self.archive.as_ref().map_or(applied, |archive| archive.backups.present(env.now));
        self.schema.change(env.service_of(version), version, expands, applied);
    }

    /// Whether every service version in the task's call chain is compatible with the current schema.
    pub(super) fn fits(&self, env: &Env<'_, '_>, user: &AccessContext) -> bool {
        let fits = |service| {
            let version = env.version(user.task, service);
            version.is_none_or(|version| self.schema.fit(service, env.released(version)))
        };
        self.schema.services().all(fits)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: ServiceId = ServiceId(3);

    /// Whether each of three versions works: the initial one, and those released at 10 s and at 20 s.
    fn working(schema: &SchemaVersions) -> [bool; 3] {
        [None, Some(at(10).at), Some(at(20).at)].map(|released| schema.fit(SHOP, released))
    }

    fn at(second: u64) -> Moment {
        Moment { at: Time::ZERO + SimDuration::from_secs(second), writes: 0 }
    }

    #[test]
    fn only_a_restore_undoes_a_breaking_migration() {
        let mut schema = SchemaVersions::default();
        schema.change(SHOP, ReplicaSetId(5), false, at(10));
        assert_eq!((working(&schema), schema.fit(ServiceId(0), None)), ([false, true, true], true));
        schema.go_back(at(10).at);
        assert_eq!((working(&schema), schema.has(ReplicaSetId(5))), ([true, false, false], false));
        // After the migration is repeated, the same versions work as after the first time.
        schema.change(SHOP, ReplicaSetId(5), false, at(30));
        assert_eq!(working(&schema), [false, true, true]);
    }

    #[test]
    fn an_expanding_migration_keeps_old_versions_working() {
        let mut schema = SchemaVersions::default();
        schema.change(SHOP, ReplicaSetId(5), true, at(10));
        assert_eq!(working(&schema), [true; 3]);
        schema.change(SHOP, ReplicaSetId(6), false, at(20));
        assert_eq!((working(&schema), schema.last()), ([false, false, true], Some(at(20))));
    }
}
