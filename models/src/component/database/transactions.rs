//! Transactions in a running database: which tasks belong to one, and the messages of two-phase commit.
//!
//! Row locks are in `rows.rs`, which is independent of replicas and the network.

use sim_core::{SimDuration, Time};

use super::rows::TransactionId;
use super::{ABORTED, Data, Due, IN_DOUBT, Shard, answer};
use crate::component::{AccessContext, Admission, EligibleReplicas, Env};
use crate::ids::ReplicaId;
use crate::outcome::Outcome;

impl Data {
    /// The transaction that a task is part of, by way of whoever waits for its answer.
    pub(super) fn transaction(&self, env: &Env<'_, '_>, user: &AccessContext) -> Option<TransactionId> {
        if self.inside.is_empty() {
            return None;
        }
        let mut task = Some(user.task);
        while let Some(one) = task {
            if let Some((id, _)) = self.inside.get(&one.word()) {
                return Some(*id);
            }
            task = env.caller(one);
        }
        None
    }

    /// A write has ended. One that is part of a transaction counts when that is committed.
    pub(super) fn written(&mut self, env: &Env<'_, '_>, user: &AccessContext, outcome: Outcome) {
        if outcome.is_ok() && self.transaction(env, user).is_some() {
            self.shards[usize::from(env.shard(user.replica).1)].replication.decide(user.key, None);
        } else if outcome.is_ok() {
            self.archive.iter_mut().for_each(|archive| archive.backups.wrote(env.now, 1));
        }
    }

    /// A transaction has ended: what it has written counts, or never did.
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

    /// How long a message takes from a coordinator to the leader of a shard.
    fn way(&self, env: &Env<'_, '_>, from: ReplicaId, shard: u16) -> SimDuration {
        let Shard { members, replication, .. } = &self.shards[usize::from(shard)];
        match replication.answers(env.now, members, true) {
            EligibleReplicas::Only(leader) => env.travel(env.place(from), env.place(leader)),
            // Whoever comes next is somewhere there.
            _ => {
                members.iter().map(|(_, one)| env.travel(env.place(from), one.place)).min().unwrap_or(SimDuration::ZERO)
            }
        }
    }

    /// A transaction ends: at once where it has written on one shard, otherwise each has to prepare first.
    pub(super) fn commit(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let Some((id, 1)) = self.inside.get(&user.task.word()).copied() else { return Admission::PassOver };
        let shards = self.rows.shards(id);
        let far = shards.iter().map(|shard| self.way(env, user.replica, *shard)).max();
        let Some(far) = far else {
            return answer(if self.rows.commit(id) { Outcome::Ok } else { Outcome::Error });
        };
        if shards.len() > 1 {
            shards.iter().for_each(|shard| _ = self.rows.prepare(id, *shard));
        }
        self.wait(env, user);
        self.later(env, far * 2, Due::Decide(id, user.task.word()));
        Admission::Wait
    }

    /// The coordinator has heard from all shards of a transaction.
    pub(super) fn decide(&mut self, env: &mut Env<'_, '_>, id: TransactionId, writer: u64) {
        if !self.waiting.contains_key(&writer) {
            return;
        }
        let shards = self.rows.shards(id);
        let is_whole = shards.iter().all(|shard| self.rows.prepare(id, *shard)) && self.rows.commit(id);
        if is_whole {
            self.decided(env.now, id, true);
            self.tell_all(env, id);
        }
        self.end(env, writer, if is_whole { Outcome::Ok } else { Outcome::Error });
    }

    /// The shards of a transaction are told how it ended.
    fn tell_all(&mut self, env: &mut Env<'_, '_>, id: TransactionId) {
        let coordinator = self.coordinators[&id];
        for shard in self.rows.shards(id) {
            self.later(env, self.way(env, coordinator, shard), Due::Tell(id, shard));
        }
    }

    /// A task leaves a transaction: which, if it is over with that.
    pub(super) fn come_out(&mut self, user: &AccessContext) -> Option<TransactionId> {
        let (id, times) = self.inside.get_mut(&user.task.word())?;
        *times -= 1;
        if *times > 0 {
            return None;
        }
        let id = *id;
        self.inside.remove(&user.task.word());
        Some(id)
    }

    /// A transaction is over without being committed.
    pub(super) fn abort(&mut self, env: &mut Env<'_, '_>, id: TransactionId) {
        env.emit(ABORTED, 1);
        self.decided(env.now, id, false);
        self.rows.abort(id);
        if self.gone.contains_key(&self.coordinators[&id]) {
            // Who has not prepared sees the connection break; the others wait.
            for shard in self.rows.shards(id) {
                let next = self.rows.forget(id, shard);
                self.go_on(env, next);
            }
            self.tell_in_doubt(env);
        } else {
            self.tell_all(env, id);
        }
        self.close(id);
    }

    /// A transaction of which no shard has to hear any more is forgotten.
    pub(super) fn close(&mut self, id: TransactionId) {
        if self.rows.shards(id).is_empty() {
            self.rows.tell(id, 0);
            self.coordinators.remove(&id);
        }
    }

    fn tell_in_doubt(&self, env: &mut Env<'_, '_>) {
        let is_gone = |(_, coordinator): &(&TransactionId, &ReplicaId)| self.gone.contains_key(coordinator);
        let waiting = self.coordinators.iter().filter(is_gone).filter(|(id, _)| !self.rows.shards(**id).is_empty());
        env.emit(IN_DOUBT, waiting.count() as u64);
    }

    /// The program of a coordinator is there again, or that of who comes for it: it reads in its log how transactions ended.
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
            own.into_iter().for_each(|id| self.tell_all(env, id));
        }
        self.tell_in_doubt(env);
    }
}
