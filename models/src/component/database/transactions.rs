//! Transactions in a running database: which tasks belong to one, and the messages of two-phase commit.
//!
//! Row locks are in `rows.rs`, which is independent of replicas and the network.

use gameday_algorithms::ids::ReplicaId;
use gameday_algorithms::outcome::Outcome;
use sim_core::{SimDuration, Time};

use super::rows::TransactionId;
use super::{ABORTED, Data, Due, IN_DOUBT, Shard, admission_for};
use crate::component::{AccessContext, Admission, EligibleReplicas, Env};

impl Data {
    /// Returns the transaction that a task belongs to, directly or through its chain of callers.
    pub(super) fn transaction(&self, env: &Env<'_, '_>, user: &AccessContext) -> Option<TransactionId> {
        if self.inside.is_empty() {
            return None;
        }
        let mut task = Some(user.task);
        while let Some(current) = task {
            if let Some((id, _)) = self.inside.get(&current.word()) {
                return Some(*id);
            }
            task = env.caller(current);
        }
        None
    }

    /// Records a finished write. A write inside a transaction takes effect only when the transaction commits.
    pub(super) fn written(&mut self, env: &Env<'_, '_>, user: &AccessContext, outcome: Outcome) {
        if outcome.is_ok() && self.transaction(env, user).is_some() {
            self.shards[usize::from(env.shard(user.replica).1)].replication.decide(user.key, None);
        } else if outcome.is_ok() {
            self.archive.iter_mut().for_each(|archive| archive.backups.wrote(env.now, 1));
        }
    }

    /// Applies the writes of a committed transaction, or discards those of an aborted one.
    fn decided(&mut self, now: Time, id: TransactionId, is_committed: bool) {
        for shard in self.rows.shards(id) {
            let replication = &mut self.shards[usize::from(shard)].replication;
            let keys = self.rows.keys(id, shard);
            keys.iter().for_each(|key| replication.decide(*key, Some(is_committed)));
            if let Some(archive) = self.archive.as_mut().filter(|_| is_committed) {
                archive.backups.wrote(now, keys.len() as u64);
            }
        }
    }

    /// The time that a message takes to travel from a coordinator to the leader of a shard.
    fn delay_to_leader(&self, env: &Env<'_, '_>, from: ReplicaId, shard: u16) -> SimDuration {
        let Shard { members, replication, .. } = &self.shards[usize::from(shard)];
        match replication.answers(env.now, members, true) {
            EligibleReplicas::Only(leader) => {
                let rng = sim_core::RequestRng::new(env.identity(leader)).branch(env.now.as_nanos());
                let [there, back] = env.added_delays(env.message_delays(), (from, leader), SimDuration::MAX, rng);
                env.travel(env.place(from), env.place(leader)) + (there + back) / 2
            }
            // Without a single leader, use the nearest member as an estimate.
            _ => members
                .iter()
                .map(|(_, member)| env.travel(env.place(from), member.place))
                .min()
                .unwrap_or(SimDuration::ZERO),
        }
    }

    /// Starts to commit a transaction. If it wrote to a single shard, it commits in one phase. Otherwise each shard
    /// must prepare first.
    pub(super) fn commit(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let Some((id, 1)) = self.inside.get(&user.task.word()).copied() else { return Admission::PassOver };
        let shards = self.rows.shards(id);
        let max_delay = shards.iter().map(|shard| self.delay_to_leader(env, user.replica, *shard)).max();
        let Some(max_delay) = max_delay else {
            return admission_for(if self.rows.commit(id) { Outcome::Ok } else { Outcome::Error });
        };
        if shards.len() > 1 {
            shards.iter().for_each(|shard| _ = self.rows.prepare(id, *shard));
        }
        self.wait(env, user);
        self.later(env, max_delay * 2, Due::Decide(id, user.task.word()));
        Admission::Wait
    }

    /// Decides whether a transaction commits, once the coordinator has the responses of all its shards.
    pub(super) fn decide(&mut self, env: &mut Env<'_, '_>, id: TransactionId, writer: u64) {
        if !self.waiting.contains_key(&writer) {
            return;
        }
        let shards = self.rows.shards(id);
        let is_committed = shards.iter().all(|shard| self.rows.prepare(id, *shard)) && self.rows.commit(id);
        if is_committed {
            self.decided(env.now, id, true);
            self.release_table(env, id);
            self.notify_shards(env, id);
        }
        self.end(env, writer, if is_committed { Outcome::Ok } else { Outcome::Error });
    }

    /// Sends the outcome of a transaction to its shards.
    fn notify_shards(&mut self, env: &mut Env<'_, '_>, id: TransactionId) {
        let coordinator = self.coordinators[&id];
        for shard in self.rows.shards(id) {
            self.later(env, self.delay_to_leader(env, coordinator, shard), Due::Notify(id, shard));
        }
    }

    /// Leaves one nesting level of a task's transaction. Returns the transaction if that was the outermost level.
    pub(super) fn exit_transaction(&mut self, user: &AccessContext) -> Option<TransactionId> {
        let (id, times) = self.inside.get_mut(&user.task.word())?;
        *times -= 1;
        if *times > 0 {
            return None;
        }
        let id = *id;
        self.inside.remove(&user.task.word());
        Some(id)
    }

    /// Aborts a transaction and discards its writes.
    pub(super) fn abort(&mut self, env: &mut Env<'_, '_>, id: TransactionId) {
        env.emit(ABORTED, 1);
        self.decided(env.now, id, false);
        self.rows.abort(id);
        if self.gone.contains_key(&self.coordinators[&id]) {
            // The coordinator is down. Shards that have not prepared see its connection break, so they abort at once.
            // Prepared shards keep the transaction in doubt.
            for shard in self.rows.shards(id) {
                let next = self.rows.forget(id, shard);
                self.resume_writers(env, next);
            }
            self.emit_in_doubt(env);
        } else {
            self.notify_shards(env, id);
        }
        self.close(id);
    }

    /// Removes a transaction once all its shards know the outcome.
    pub(super) fn close(&mut self, id: TransactionId) {
        if self.rows.shards(id).is_empty() {
            self.rows.notify(id, 0);
            self.coordinators.remove(&id);
        }
    }

    fn emit_in_doubt(&self, env: &mut Env<'_, '_>) {
        let is_gone = |(_, coordinator): &(&TransactionId, &ReplicaId)| self.gone.contains_key(coordinator);
        let waiting = self.coordinators.iter().filter(is_gone).filter(|(id, _)| !self.rows.shards(**id).is_empty());
        env.emit(IN_DOUBT, waiting.count() as u64);
    }

    /// Resolves in-doubt transactions from the coordinator's log when the coordinator restarts or its replacement
    /// starts.
    pub(super) fn recover(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let service = env.shard(replica).0;
        let is_back = |(gone, identity): &(&ReplicaId, &u64)| {
            **gone == replica || env.shard(**gone).0 == service && env.is_gone(**gone, **identity)
        };
        let back: Vec<ReplicaId> = self.gone.iter().filter(is_back).map(|(gone, _)| *gone).collect();
        for gone in back {
            self.gone.remove(&gone);
            let own = self.coordinators.iter().filter(|(_, coordinator)| **coordinator == gone);
            let own: Vec<TransactionId> = own.map(|(id, _)| *id).collect();
            own.into_iter().for_each(|id| self.notify_shards(env, id));
        }
        self.emit_in_doubt(env);
    }
}
