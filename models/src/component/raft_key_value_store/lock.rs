//! Lease-based locks and leader election, as implemented by etcd's clients.
//!
//! A client that wants a lock appends itself to the lock's queue. The first in the queue holds the lock and renews its
//! lease. A holder that dies, is paused or is partitioned for longer than its lease loses the lock to the next client.
//! A paused process does not notice this, and continues alongside the new holder. The `overrun` metric counts these
//! cases, which fencing tokens guard against.
//!
//! If a service elects a leader, its replicas campaign as soon as they accept requests. Callers' load balancers learn
//! the result immediately. A leader that shuts down gracefully resigns. One that dies has no successor until its lease
//! expires, and leads on if it restarts before that.
//! If a database finds the elected replica unfit to lead, the replica releases the lock, and campaigns again
//! after `renew_every`.
//!
//! As in etcd, no lease expires while the store has no Raft leader, and a new Raft leader resets all leases. A
//! service's leader does not rely on this. It steps down if a renewal still fails after `renew_timeout`, and resumes
//! once one succeeds, so it never overlaps with its successor. Patroni does this for PostgreSQL outside failsafe mode
//! (`_handle_dcs_error` in ha.py of Patroni 4.1).

use std::collections::{BTreeMap, VecDeque};

use gameday_algorithms::ids::{ReplicaId, TaskId};
use gameday_algorithms::raft::{Input, MemberId};
use sim_core::rng::{Draw, hash_words};
use sim_core::{EventHandle, RequestRng, SimDuration, Time};

use super::settings::Renewal;
use super::{CAMPAIGN, Client, EXPIRED, KINDS, LEASE, LEAVES, LOCK, OVERRUN, Stage, StoreState};
use crate::chaos::{Side, Transmission};
use crate::component::{AccessContext, Env};

/// A hash salt that separates election keys from request keys.
const ELECTION: u64 = 0x656c_6563_7469_6f6e;

/// The claims on all locks, in the order in which the Raft group committed them.
#[derive(Clone, Debug, Default)]
pub(super) struct Locks {
    /// The queue of claim ids for each lock key.
    queues: BTreeMap<u64, VecDeque<u64>>,
    claims: BTreeMap<u64, Claim>,
    /// The claim id of each task that is running the steps protected by a lock.
    inside: BTreeMap<TaskId, u64>,
}

/// A client's entry in the queue of a lock.
#[derive(Clone, Debug)]
struct Claim {
    client: Client,
    /// The identity of the client's pod.
    pod: u64,
    holder: Holder,
    /// When the lease expires, if this claim holds the lock.
    until: Time,
    /// Whether the last attempt to renew the lease failed.
    has_missed: bool,
    /// Whether the holder has stepped down as its service's leader after failed renewals.
    has_stepped_down: bool,
    /// Whether the claim's holder declined the leadership. If so, it campaigns again after this claim ends.
    has_declined: bool,
    /// The timer for the next lease check.
    lease_timer: Option<EventHandle>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Holder {
    Alive,
    /// The holder has released the lock, but the release is not committed yet.
    Left,
    /// The holder died at this time, and its lease is no longer renewed.
    Dead(Time),
}

impl Locks {
    pub(super) fn is_first(&self, id: u64) -> bool {
        self.claims.get(&id).is_some_and(|claim| self.queues[&claim.client.key].front() == Some(&id))
    }

    /// Records that a task has started to run the steps protected by a lock, which it holds through claim `id`.
    pub(super) fn mark_inside(&mut self, id: u64, task: TaskId) {
        self.inside.insert(task, id);
    }
}

impl StoreState {
    fn renewal_of(&self, client: Client) -> Renewal {
        if client.does == CAMPAIGN { self.settings.leader_renewal() } else { self.settings.lock_renewal() }
    }

    /// Appends a client's claim to the queue of its lock.
    pub(super) fn join(&mut self, env: &mut Env<'_, '_>, id: u64, client: Client, has_left: bool) {
        let holder = if has_left { Holder::Left } else { Holder::Alive };
        let claim = Claim {
            client,
            pod: env.identity(client.replica),
            holder,
            until: Time::MAX,
            has_missed: false,
            has_stepped_down: false,
            has_declined: false,
            lease_timer: None,
        };
        self.locks.claims.insert(id, claim);
        self.locks.queues.entry(client.key).or_default().push_back(id);
        self.grant(env, client.key);
    }

    /// Grants the lock to the first claim in its queue, unless that claim already holds it.
    fn grant(&mut self, env: &mut Env<'_, '_>, key: u64) {
        let Some(&id) = self.locks.queues[&key].front() else {
            self.locks.queues.remove(&key);
            return;
        };
        let renewal = self.renewal_of(self.locks.claims[&id].client);
        let claim = self.locks.claims.get_mut(&id).expect("a queued id has a claim");
        if claim.until < Time::MAX {
            return;
        }
        // If the client died while queued, count the lease from its death, when renewals stopped.
        let from = if let Holder::Dead(since) = claim.holder { since } else { env.now };
        claim.until = env.now.max(from + self.settings.lease);
        let mut next = claim.until.since(env.now).min(renewal.every);
        if env.now == Time::ZERO {
            // This leader was elected before the run began, so start it at a random point between two lease renewals.
            let since = next.scale(self.phases.branch(env.identity(claim.client.replica)).unit());
            (claim.until, next) = (env.now + (self.settings.lease - since), next - since);
        }
        claim.lease_timer = Some(env.after(next, id * KINDS + LEASE));
        if claim.holder == Holder::Left {
            self.end_claim(id);
        }
        let has_applied = |member: MemberId, entry| entry <= self.reached[member.index()];
        let operation = self.operations.get(&id).filter(|operation| operation.stage == Stage::Processing);
        let contacted = operation.and_then(|operation| operation.member.zip(operation.entry));
        if contacted.is_some_and(|(member, entry)| has_applied(member, entry)) {
            self.respond(env, id);
        }
    }

    /// Proposes the removal of a claim to the Raft group.
    pub(super) fn end_claim(&mut self, id: u64) {
        if let Some(leader) = self.group.leader() {
            self.group.step(leader, Input::Propose(&[2 * id + 1]));
        }
    }

    /// Applies the committed removal of a claim.
    pub(super) fn ended(&mut self, env: &mut Env<'_, '_>, id: u64) {
        let Some(claim) = self.locks.claims.remove(&id) else { return };
        if let Some(timer) = claim.lease_timer {
            env.cancel(timer);
        }
        env.emit(EXPIRED, u64::from(claim.holder != Holder::Left));
        let Claim { client, holder, has_declined, .. } = claim;
        self.locks.queues.get_mut(&client.key).expect("a claimed key has a queue").retain(|other| *other != id);
        if client.does == CAMPAIGN {
            env.depose(client.replica);
            if holder == Holder::Alive {
                self.call(env, client);
            } else if has_declined {
                self.call_after(env, client, self.renewal_of(client).every);
            }
        }
        self.grant(env, client.key);
    }

    /// Renews a lease if its holder can do so, and ends the claim if the lease has expired.
    pub(super) fn check_lease(&mut self, env: &mut Env<'_, '_>, id: u64) {
        let Claim { client, holder, .. } = self.locks.claims[&id];
        let is_awake = holder == Holder::Alive && !env.is_paused(client.replica);
        let renewal = self.renewal_of(client);
        let is_heard =
            (is_awake || holder == Holder::Left) && self.delay_to_leader(env, client.replica) < renewal.timeout;
        let is_renewed = is_awake && is_heard;
        let claim = self.locks.claims.get_mut(&id).expect("the claim is active");
        if is_renewed || self.group.leader().is_none() {
            claim.until = env.now + self.settings.lease;
        }

        let mut wait = renewal.every;
        if client.does == CAMPAIGN && is_awake {
            if is_renewed {
                env.note_lock_renewal(client.replica);
                if std::mem::take(&mut claim.has_stepped_down) {
                    env.elect(client.replica);
                }
            } else if claim.has_missed {
                claim.has_stepped_down |= env.step_down(client.replica);
            } else {
                wait = renewal.timeout;
            }
            claim.has_missed = !is_renewed;
        }

        let left = claim.until.since(env.now);
        let next = if left.as_nanos() > 0 { left.min(wait) } else { wait };
        claim.lease_timer = Some(env.after(next, id * KINDS + LEASE));
        if left.as_nanos() == 0 && holder == Holder::Left && !is_heard {
            claim.holder = Holder::Dead(env.now);
        }
        if left.as_nanos() == 0 || holder == Holder::Left && is_heard {
            self.end_claim(id);
        }
    }

    /// The member that passes a replica's messages on to the Raft leader, and that leader. The replica prefers a member
    /// that it reaches, and then a near one.
    fn path_to_leader(&self, env: &Env<'_, '_>, replica: ReplicaId) -> Option<(MemberId, MemberId)> {
        let group = &self.group;
        let leader = group.leader()?;
        let usable = group.ids().filter(|&id| {
            let forwards = id == leader || (group.reaches(id, leader) && group.reaches(leader, id));
            forwards && group.is_up(id) && !group.is_paused(id)
        });

        let member = usable.min_by_key(|id| {
            let place = group.place(*id);
            (!env.reaches(replica, *id, place), env.travel(env.place(replica), place))
        })?;
        Some((member, leader))
    }

    /// Draws how much the network delays a replica's exchange with the Raft leader. `SimDuration::MAX` if it is cut off.
    fn delay_to_leader(&mut self, env: &Env<'_, '_>, replica: ReplicaId) -> SimDuration {
        let group = &self.group;
        let path = self.path_to_leader(env, replica).filter(|(id, _)| env.reaches(replica, *id, group.place(*id)));
        let Some((member, leader)) = path else { return SimDuration::MAX };

        let delays = env.message_delays();
        let rng = RequestRng::new(self.losses.next_u64());
        let [near, far] = [member, leader].map(|id| env.member_side(id, group.place(id)));
        delays.round_trips(1, Side::Replica(replica), near, rng)
            + delays.round_trips(u32::from(member != leader), near, far, rng.branch(1))
    }

    /// Releases a task's lock after the task has finished or abandoned the steps that the lock protects.
    pub(super) fn unlock(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        let id = self.locks.inside.remove(&user.task).expect("the task has entered the lock");
        match self.locks.claims.contains_key(&id) {
            true => self.send_release(env, id),
            false => env.emit(OVERRUN, 1),
        }
    }

    /// Sends the release of a claim to the store, if its client is still alive.
    pub(super) fn send_release(&mut self, env: &mut Env<'_, '_>, id: u64) {
        let Some(claim) = self.locks.claims.get_mut(&id).filter(|claim| claim.holder == Holder::Alive) else { return };
        claim.holder = Holder::Left;
        let replica = claim.client.replica;
        let (member, leader) = self.path_to_leader(env, replica).unwrap_or((MemberId(0), MemberId(0)));
        let [near, far] = [member, leader].map(|id| env.member_side(id, self.group.place(id)));
        let travel = env.travel(env.place(replica), self.group.place(leader));

        let mut delay = travel;
        let hops = [(Side::Replica(replica), near), (near, far)];
        for (hop, &(from, to)) in (0..).zip(&hops[..1 + usize::from(member != leader)]) {
            let message = Transmission::new(from, to, travel * 2, self.losses.branch(id).branch(hop));
            // A release that does not get through is repeated at each check of the lease.
            let Some(added) = env.message_delays().one_way(&message) else { return };
            delay += added;
        }
        env.after(delay, id * KINDS + LEAVES);
    }

    /// Makes a replica a candidate in its service's leader election, if there is one. Called when the replica starts to
    /// listen.
    pub(super) fn campaign(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let (service, upstream) = env.upstream(replica);
        if !self.electorates.contains(&service) {
            return;
        }
        let key = hash_words(&[ELECTION, u64::from(service.0), u64::from(upstream)]);
        let client = Client { task: None, does: CAMPAIGN, replica, key };
        if self.resume_claim(env, client) {
            return;
        }
        if env.now > Time::ZERO || self.locks.queues.contains_key(&key) {
            return self.call(env, client);
        }
        // Elect the first candidate immediately, as if the election had happened before the run.
        self.last_id += 1;
        self.join(env, self.last_id, client, false);
        env.elect(replica);
    }

    /// Lets a replica lead that has won the lock with the claim `id`. Patroni gives up on a request as it does on a
    /// renewal, so a database's replica that hears the store too late waits until a renewal succeeds.
    pub(super) fn take_lead(&mut self, env: &mut Env<'_, '_>, id: u64, replica: ReplicaId) {
        let may_be_late = env.hosts_data(replica) && env.message_delays().exist();
        if may_be_late
            && self.delay_to_leader(env, replica) >= self.settings.leader_renewal().timeout
            && let Some(claim) = self.locks.claims.get_mut(&id)
        {
            claim.has_stepped_down = true;
        } else {
            env.elect(replica);
        }
    }

    /// Gives a leader that has restarted its lock back, if that has not expired. The lock names the pod, not the
    /// process.
    fn resume_claim(&mut self, env: &mut Env<'_, '_>, client: Client) -> bool {
        let first = self.locks.queues.get(&client.key).and_then(VecDeque::front);
        let Some(claim) = first.and_then(|id| self.locks.claims.get_mut(id)) else { return false };

        let is_own = claim.pod == env.identity(client.replica) && matches!(claim.holder, Holder::Dead(_));
        if !is_own || claim.until <= env.now {
            return false;
        }
        *claim = Claim { client, holder: Holder::Alive, has_missed: false, has_stepped_down: true, ..claim.clone() };
        let id = *first.expect("the claim is the first in its queue");
        if let Some(timer) = claim.lease_timer.take() {
            env.cancel(timer);
        }
        self.check_lease(env, id);
        true
    }

    /// Releases the leader lock of a replica that has given up the leadership, for example because its database found
    /// it unfit. Does nothing if this store deposed the replica, for example after failed lease renewals.
    pub(super) fn decline(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let is_own = |claim: &Claim| claim.client.does == CAMPAIGN && claim.client.replica == replica;
        let holds = |claim: &Claim| claim.holder == Holder::Alive && claim.until < Time::MAX && !claim.has_stepped_down;
        if let Some((&id, claim)) = self.locks.claims.iter_mut().find(|(_, claim)| is_own(claim) && holds(claim)) {
            claim.has_declined = true;
            self.send_release(env, id);
        }
    }

    /// Withdraws a replica that shuts down gracefully from its election. If it leads, it releases the lock at once.
    pub(super) fn resign(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let is_own = |claim: &Claim| claim.client.does == CAMPAIGN && claim.client.replica == replica;
        let own = self.locks.claims.iter().filter(|(_, claim)| is_own(claim));
        let own: Vec<u64> = own.map(|(id, _)| *id).collect();
        own.into_iter().for_each(|id| self.send_release(env, id));
        self.stop_campaigning(env, replica);
    }

    /// Called when a replica's process has ended: its leases are no longer renewed, and it no longer leads.
    pub(super) fn die(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let own = self.locks.claims.values_mut().filter(|claim| claim.client.replica == replica);
        own.filter(|claim| claim.holder == Holder::Alive).for_each(|claim| claim.holder = Holder::Dead(env.now));
        if self.electorates.contains(&env.upstream(replica).0) {
            env.depose(replica);
            self.stop_campaigning(env, replica);
        }
    }

    /// Cancels a replica's pending and planned campaigns.
    fn stop_campaigning(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let is_own = |client: &Client| client.task.is_none() && client.replica == replica;
        let claims = self.locks.claims.values_mut().filter(|claim| is_own(&claim.client));
        claims.for_each(|claim| claim.has_declined = false);
        let campaigns = self
            .operations
            .iter()
            .filter(|(_, operation)| is_own(&operation.client) && operation.stage != Stage::Abandoned);
        let campaigns: Vec<u64> = campaigns.map(|(id, _)| *id).collect();
        campaigns.into_iter().for_each(|id| self.give_up(env, id));
    }

    /// Whether a task has acquired a lock and is running the protected steps, rather than waiting for the store's
    /// response.
    pub(super) fn is_inside(&self, user: &AccessContext) -> bool {
        user.does == LOCK && self.locks.inside.contains_key(&user.task)
    }
}
