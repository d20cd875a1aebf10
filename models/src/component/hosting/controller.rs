//! Follows the brokers' pods, fences the brokers that have failed, and elects the leaders of the partitions.
//!
//! A fenced broker leads no partition and is in sync for none. A process that restarts can register again only after
//! its predecessor has been fenced.

use gameday_algorithms::ids::{ComponentId, ReplicaId};
use sim_core::{SimDuration, Time};

use super::partition::{Partition, Truncation};
use super::settings::Acks;
use super::{CONTROLLER_TIMER, FAILOVERS, HostedLog, LOST, OFFLINE, UNDER_REPLICATED};
use crate::component::database::held_volumes::next_look_for_volume;
use crate::component::database::members::Member;
use crate::component::{Env, ProcessEvent};
use crate::requests::attribution::Mechanism;

/// How often Kafka gives partitions back to their preferred leaders (`leader.imbalance.check.interval.seconds`).
const REBALANCE_EVERY: SimDuration = SimDuration::from_secs(300);

#[derive(Clone, Copy, Default)]
pub(super) struct Broker {
    /// Its latest pod, once it has had one.
    member: Option<Member>,
    /// When it will be fenced, if the controller does not hear from it.
    fenced_from: Option<Time>,
    pub is_fenced: bool,
    /// Whether the process that registered has exited, and has not been fenced yet.
    has_exited: bool,
    is_leaving: bool,
    /// Whether its new pod has none of the records that the partitions expect of it.
    is_empty: bool,
    /// When its disk will have done all the work that it has been given.
    pub disk_idle: Time,
}

impl Broker {
    fn is_up(&self) -> bool {
        self.member.is_some_and(|member| member.is_up)
    }

    /// Its replica, if the registered process runs.
    pub(super) fn running(&self, env: &Env<'_, '_>) -> Option<ReplicaId> {
        self.member.filter(|member| member.runs(env) && !self.has_exited).map(|member| member.replica)
    }

    /// The replica to which clients send their calls. They cannot tell a lost node or a paused process from a slow one.
    pub(super) fn address(&self, env: &Env<'_, '_>) -> Option<ReplicaId> {
        let member = self.member?;
        (member.is_up && !self.has_exited || env.has_vanished(member.replica)).then_some(member.replica)
    }

    /// Whether `client` gets neither a response nor a refusal when it connects.
    pub(super) fn is_silent(&self, env: &Env<'_, '_>, client: ReplicaId) -> bool {
        self.member.is_some_and(|member| {
            !env.are_connected(Some(client), member.replica) || member.is_up && env.is_paused(member.replica)
        })
    }
}

impl HostedLog {
    /// Records an event of a process of the host.
    pub(super) fn update_broker(&mut self, env: &Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        if event != ProcessEvent::Listens {
            self.spares.retain(|spare| *spare != replica);
            self.stop_broker(env, replica, event);
        } else if let Some(number) = env.ordinal_of(replica) {
            self.start_broker(env, number as usize, replica);
        } else {
            self.spares.push(replica);
        }
    }

    /// Makes brokers of the pods that wait for a place.
    fn place_spares(&mut self, env: &Env<'_, '_>) {
        for spare in std::mem::take(&mut self.spares) {
            match self.free_place(env, spare) {
                Some(number) => self.start_broker(env, number, spare),
                None => self.spares.push(spare),
            }
        }
    }

    /// Whether a broker's volume is attached to a lost node, and a new pod could not copy its partitions instead.
    fn holds_volume(&self, env: &Env<'_, '_>, number: usize) -> bool {
        let is_stranded = self.brokers[number].member.is_some_and(|member| member.is_stranded(env));
        let lacks_source = |partition: &Partition| {
            let source = partition.leader().and_then(|leader| self.brokers[leader].running(env));
            partition.index_of(number).is_some() && source.is_none()
        };
        self.rules.replication.volumes
            && is_stranded
            && (!self.finds_controller(env) || self.partitions.iter().any(lacks_source))
    }

    /// The broker that a pod without an ordinal becomes: the one that it was before, or else any whose pod is gone.
    fn free_place(&self, env: &Env<'_, '_>, replica: ReplicaId) -> Option<usize> {
        let is_left = |member: Member| !member.is_up && (member.replica == replica || member.is_gone(env));
        let is_free =
            |number: &usize| self.brokers[*number].member.is_none_or(is_left) && !self.holds_volume(env, *number);
        let is_another = |number: &usize| self.brokers[*number].member.is_none_or(|member| member.replica != replica);
        (0..self.brokers.len()).filter(is_free).min_by_key(is_another)
    }

    fn start_broker(&mut self, env: &Env<'_, '_>, number: usize, replica: ReplicaId) {
        // A pod that is added later gets no partitions.
        let Some(broker) = self.brokers.get_mut(number) else { return };

        let member = Member::new(env, replica);
        broker.is_empty |= !self.rules.replication.volumes && broker.member.is_some_and(|old| old.pod != member.pod);
        broker.member = Some(member);
        broker.is_leaving = false;
    }

    fn stop_broker(&mut self, env: &Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        let is_there = |member: Member| member.is_up && member.replica == replica;
        let Some(broker) = self.brokers.iter_mut().find(|broker| broker.member.is_some_and(is_there)) else { return };
        if event == ProcessEvent::Leaves && self.rules.replication.hand_over && !env.is_paused(replica) {
            broker.is_leaving = true;
            broker.fenced_from = Some(env.now);
        } else if event == ProcessEvent::Ended {
            broker.member = broker.member.map(|member| Member { is_up: false, ..member });
            broker.has_exited = !broker.is_fenced;
            if !env.has_vanished(replica) {
                let noticed = env.now + self.rules.exit_timeout;
                broker.fenced_from = Some(broker.fenced_from.map_or(noticed, |time| time.min(noticed)));
            }
        }
    }

    /// Whether the controller hears from a broker. It is taken to be with the larger part of the running brokers.
    fn is_heard(&self, env: &Env<'_, '_>, broker: &Broker) -> bool {
        let Some(replica) = broker.running(env).filter(|_| !broker.is_leaving) else { return false };
        let running = || self.brokers.iter().filter_map(|other| other.running(env));
        let reached = running().filter(|other| *other == replica || env.are_connected(Some(replica), *other));
        2 * reached.count() >= running().count()
    }

    /// Whether a majority of the controllers run and reach each other. Separate ones always do.
    fn finds_controller(&self, env: &Env<'_, '_>) -> bool {
        let running = || self.brokers.iter().filter_map(|broker| broker.member).filter(|member| member.runs(env));
        let has_majority = |member: Member| {
            let is_reached = |other: &Member| {
                other.replica == member.replica || env.are_connected(Some(member.replica), other.replica)
            };
            2 * running().filter(is_reached).count() > self.brokers.len()
        };
        !self.rules.replication.controllers || running().any(has_majority)
    }

    /// The replicas of two brokers, if both run and reach each other.
    pub(super) fn link(&self, env: &Env<'_, '_>, leader: usize, follower: usize) -> Option<(ReplicaId, ReplicaId)> {
        let ends = self.brokers[leader].running(env).zip(self.brokers[follower].running(env));
        ends.filter(|(from, to)| env.are_connected(Some(*from), *to))
    }

    /// Brings the brokers, the partitions and the clients up to date with the processes, the network and the time.
    pub(in crate::component) fn review(&mut self, env: &mut Env<'_, '_>) {
        self.place_spares(env);
        self.has_controller = self.finds_controller(env);
        let wants_preferred = self.rebalance.take_if(|time| *time <= env.now).is_some();
        if self.has_controller {
            self.fence_silent_brokers(env);
            self.elect_leaders(env, false);
            self.register_brokers(env);
            self.elect_leaders(env, wants_preferred);
        }

        let checks_lag = self.lag_check.take_if(|time| *time <= env.now).is_some() && self.has_controller;
        self.drop_broken_fetches(env);
        for number in 0..self.partitions.len() {
            let leader = self.partitions[number].leader().map(|leader| &self.brokers[leader]);
            if checks_lag && leader.is_some_and(|broker| broker.fenced_from.is_none()) {
                self.partitions[number].drop_laggards(env.now, self.rules.replication.lag_max);
            }
            self.admit_idle_followers(env, number);
            self.commit(env, number);
            self.replicate(env, number);
        }

        self.has_changed = true;
        self.resend_waiting(env);
        self.emit_health(env);
        self.plan_review(env);
    }

    fn fence_silent_brokers(&mut self, env: &Env<'_, '_>) {
        for number in 0..self.brokers.len() {
            let is_heard = self.is_heard(env, &self.brokers[number]);
            let broker = &mut self.brokers[number];
            if is_heard {
                broker.fenced_from = None;
            } else if *broker.fenced_from.get_or_insert(env.now + self.rules.replication.broker_timeout) <= env.now {
                broker.is_fenced = true;
                broker.has_exited = false;
            }
        }
    }

    fn register_brokers(&mut self, env: &mut Env<'_, '_>) {
        for number in 0..self.brokers.len() {
            if !self.brokers[number].is_fenced || !self.is_heard(env, &self.brokers[number]) {
                continue;
            }

            let broker = &mut self.brokers[number];
            broker.is_fenced = false;
            broker.fenced_from = None;
            if !std::mem::take(&mut broker.is_empty) {
                continue;
            }
            for partition in 0..self.partitions.len() {
                if let Some(index) = self.partitions[partition].index_of(number) {
                    let truncation = self.partitions[partition].wipe(env.now, index);
                    self.report(env, truncation, Mechanism::LeaderWithoutData);
                }
            }
        }
    }

    fn elect_leaders(&mut self, env: &mut Env<'_, '_>, wants_preferred: bool) {
        for number in 0..self.partitions.len() {
            let is_fenced = |broker: usize| self.brokers[broker].is_fenced;
            let Some(election) = self.partitions[number].elect(env.now, &self.rules, is_fenced, wants_preferred) else {
                continue;
            };

            self.emit(env, FAILOVERS, 1);
            let mechanism = if election.is_unclean { Mechanism::UncleanElection } else { Mechanism::LossyFailover };
            self.report(env, election.truncation, mechanism);
            if self.rules.needs_majority {
                self.take_back_unanswered(env);
            }
        }
    }

    /// Counts the acknowledged records that a partition has dropped. The producers send the others again.
    fn report(&mut self, env: &mut Env<'_, '_>, truncation: Truncation, mechanism: fn(ComponentId) -> Mechanism) {
        let mut lost = truncation.committed;
        if self.rules.replication.acks == Acks::Leader {
            lost += truncation.uncommitted.len() as u64;
        } else {
            for record in truncation.uncommitted {
                self.take_back(env, record.ticket);
            }
        }

        if lost > 0 && self.rules.needs_majority {
            // The log of a queue also has the messages that were consumed, so the queue counts its own loss.
            self.is_emptied = true;
        } else if lost > 0 {
            env.note_mechanism(mechanism);
            self.emit(env, LOST, lost);
        }
    }

    /// Takes back the followers that have nothing to fetch into the in-sync replicas.
    fn admit_idle_followers(&mut self, env: &Env<'_, '_>, number: usize) {
        let partition = &self.partitions[number];
        let Some(leader) = partition.leader().filter(|_| partition.is_under_replicated()) else { return };

        for index in 0..partition.factor() {
            let follower = self.partitions[number].broker(index);
            let is_connected = !self.brokers[follower].is_fenced && self.link(env, leader, follower).is_some();
            if is_connected && !self.partitions[number].is_behind(env.now, index) {
                self.partitions[number].admit(env.now, index);
            }
        }
    }

    pub(super) fn emit_health(&self, env: &mut Env<'_, '_>) {
        let offline = self.partitions.iter().filter(|partition| partition.leader().is_none());
        self.emit(env, OFFLINE, offline.count() as u64);
        let under_replicated = self.partitions.iter().filter(|partition| partition.is_under_replicated());
        self.emit(env, UNDER_REPLICATED, under_replicated.count() as u64);
    }

    pub(super) fn plan_review(&mut self, env: &mut Env<'_, '_>) {
        // Raft waits for no particular follower, and prefers no leader.
        if !self.rules.needs_majority {
            if self.lag_check.is_none() && self.partitions.iter().any(|partition| partition.has_uncommitted()) {
                self.lag_check = Some(next_multiple(env.now, self.rules.replication.lag_max / 2));
            }
            if self.rebalance.is_none() && !self.partitions.iter().all(|partition| partition.has_preferred_leader()) {
                self.rebalance = Some(next_multiple(env.now, REBALANCE_EVERY));
            }
        }

        let unfenced = self.brokers.iter().filter(|broker| !broker.is_fenced && self.has_controller);
        let fencings = unfenced.filter_map(|broker| broker.fenced_from);
        let awaits_volume = !self.spares.is_empty() && !self.brokers.iter().all(Broker::is_up);
        let look = awaits_volume.then(|| next_look_for_volume(env.now));
        let next = fencings.chain(look).chain(self.lag_check).chain(self.rebalance).min();
        self.timer.set(env, next, CONTROLLER_TIMER);
    }
}

/// When something next happens that is repeated with this period from the start of the run.
fn next_multiple(now: Time, period: SimDuration) -> Time {
    Time::from_nanos((now.as_nanos() / period.as_nanos() + 1) * period.as_nanos())
}
