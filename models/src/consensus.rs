//! Consensus groups: the Raft members of a control plane or a store, placed in the simulated topology.
//!
//! A Raft [group](gameday_algorithms::raft::group) on its own knows nothing of the simulated topology. This module
//! gives its members locations, so that a zone outage stops the members in that zone and a partition between regions
//! separates them. Disk and clock faults also apply. The group's owner (the control plane or store) defines what the
//! log entries mean.
//!
//! The members have their own clock and event queue, and never run ahead of the simulation. The owner advances them
//! (`next`) before using them, and is woken for their next event (`schedule_next_step`). An idle group has no events,
//! so a healthy group costs no simulation time until it has something to commit.
//!
//! A member that has lost its disk has forgotten its votes, and voting again could elect two leaders. It therefore
//! stays down until an operator replaces it (`consensus/replacement.rs`). Likewise, etcd refuses to start a member that
//! "has already been bootstrapped".
//!
//! Not modelled: the bandwidth between members.

mod replacement;

use std::collections::VecDeque;

pub use gameday_algorithms::ids::ConsensusGroupId;
use gameday_algorithms::ids::InjectionId;
use gameday_algorithms::place::{Place, ZoneId};
use gameday_algorithms::raft::check::{Checks, Rule};
use gameday_algorithms::raft::elections::Decision;
use gameday_algorithms::raft::group::{Group, GroupSettings, Impairment};
use gameday_algorithms::raft::{Input, Loss, Member, MemberId, Members, Output, Role, Settings, Term};
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::order::Order;
use sim_core::sim::Cx;
use sim_core::{Distribution, EventHandle, Seed, SimDuration, Time};

use self::replacement::Replacement;
use crate::chaos::{ClockSkew, Hits, Side, Target};
use crate::world::{Event, Fact, World};

/// A Raft consensus group, such as an etcd cluster.
///
/// Limitations: the bandwidth between members is not modelled. A replacement member keeps its predecessor's name and
/// location. Only the snapshots of a `Store` can have a size.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RaftGroup {
    /// Number of members. The group is available while a majority of them is. Default: 3.
    pub members: u32,
    /// Regions over which the members are spread in round-robin order. Within a region, members take the zones in turn.
    /// A zone outage stops the members in that zone. Default: the first region.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub regions: Vec<String>,
    /// Disk sync (fsync) latency of a member. Default: 500us.
    pub sync: Distribution,
    /// Raft election and replication settings. Default: etcd's timeouts.
    pub raft: Settings,
}

impl Default for RaftGroup {
    fn default() -> RaftGroup {
        let GroupSettings { sync, raft, .. } = GroupSettings::default();
        RaftGroup { members: 3, regions: Vec::new(), sync, raft }
    }
}

/// The members of a consensus group and their locations.
#[derive(Clone, Debug, PartialEq)]
pub struct ConsensusGroupSettings {
    /// The settings of the members, their disks and the network between them.
    pub group: GroupSettings,
    /// The location of each member.
    pub places: Vec<Place>,
    /// The additional one-way latency between each pair of members, indexed by member.
    pub distances: Vec<Vec<SimDuration>>,
    /// Whether [`Checks`] verifies Raft's safety properties.
    pub checked: bool,
}

/// Identifies a member of a consensus group.
pub(crate) type GroupMember = (ConsensusGroupId, MemberId);

/// How long the group has already been running when the run starts. This is long enough for the members to have elected
/// a leader, even with long election timeouts.
const AGE: SimDuration = SimDuration::from_secs(600);

/// The effect of an injected fault on a Raft member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum MemberFault {
    /// The member is down. The value says how much of its state it has lost.
    Silence(Loss),
    /// The member's disk operations are slower by this factor.
    Disk(f64),
    /// The member's clock is skewed.
    Clock(ClockSkew),
    /// The member's process is paused.
    Pause,
}

/// A running Raft group whose members are placed in the simulated topology.
#[derive(Clone)]
pub struct ConsensusGroup {
    group: Group<Option<Box<Checks>>>,
    places: Vec<Place>,
    /// The leader and its term. A new term reveals that the same member has been re-elected, and has therefore
    /// forgotten the requests that it received earlier.
    leader: Option<(MemberId, Term)>,
    /// The epoch of the group in which `leader` was found.
    leader_epoch: u64,
    /// The latest term that has had a leader, and the number of such terms that began during the run.
    led_term: Term,
    leader_changes: u64,
    faults: Vec<(InjectionId, MemberId, MemberFault)>,
    /// The members whose disks are empty.
    blank: Members,
    /// The pending member replacements, which run one at a time.
    replacing: VecDeque<Replacement>,
    /// For each member, the members that it cannot reach.
    cuts: Vec<Members>,
    /// The pending wake-up for the group's next event.
    wake: Option<(Time, EventHandle)>,
}

/// The status that a member reports when queried.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Status {
    /// The member's current role, or `None` if it is down.
    pub role: Option<Role>,
    /// The latest term that the member has seen.
    pub term: Term,
    /// The member's commit index.
    pub commit: u64,
}

impl ConsensusGroup {
    /// Creates a group that has already been running for a while, with randomness from `seed`.
    pub(crate) fn new(settings: &ConsensusGroupSettings, seed: Seed) -> ConsensusGroup {
        let ConsensusGroupSettings { group, places, distances, checked } = settings;
        let mut members = Group::new(group, seed, checked.then(Box::default));
        members.connect();
        let id = |index: usize| MemberId(index as u8);
        for (first, row) in distances.iter().enumerate() {
            row.iter()
                .enumerate()
                .skip(first + 1)
                .for_each(|(other, distance)| members.set_distance(id(first), id(other), *distance));
        }
        members.run_until(Time::ZERO + AGE);
        members.clear_decisions();
        let faults = Vec::new();
        let cuts = vec![Members::NONE; places.len()];
        let leader = leader(&members, &cuts);
        let places = places.clone();
        let replacing = VecDeque::new();
        ConsensusGroup {
            group: members,
            places,
            leader,
            leader_epoch: 0,
            led_term: leader.map_or(0, |(_, term)| term),
            leader_changes: 0,
            faults,
            blank: Members::NONE,
            replacing,
            cuts,
            wake: None,
        }
    }

    /// Advances the members towards `now`, and returns the next output that the group's owner must handle.
    #[inline(always)]
    pub(crate) fn next(&mut self, now: Time) -> Option<(MemberId, Output)> {
        self.group.next(now + AGE)
    }

    /// Passes an input to a member.
    pub(crate) fn step(&mut self, id: MemberId, input: Input<'_>) {
        self.group.step(id, input);
    }

    pub(crate) fn member(&self, id: MemberId) -> &Member {
        self.group.member(id)
    }

    /// Returns the ids of all members.
    pub(crate) fn ids(&self) -> impl Iterator<Item = MemberId> + use<> {
        (0..self.places.len() as u8).map(MemberId)
    }

    /// Whether a member's machine is running.
    pub(crate) fn is_up(&self, id: MemberId) -> bool {
        self.group.hosts()[id.index()].is_up()
    }

    /// Makes each member's main loop wait for its disk syncs, as in etcd.
    pub(crate) fn block_on_sync(&mut self) {
        self.group.block_on_sync();
    }

    /// Whether a member is waiting for a disk sync that takes longer than the heartbeat interval.
    pub(crate) fn is_stalled(&self, id: MemberId) -> bool {
        self.group.is_stalled(id)
    }

    pub(crate) fn is_paused(&self, id: MemberId) -> bool {
        self.group.is_paused(id)
    }

    /// Whether a command that is forwarded now would only take the usual latency.
    pub(crate) fn forwards_freely(&self, from: MemberId, leader: MemberId) -> bool {
        self.group.forwards_freely(from, leader)
    }

    /// Forwards a command to `leader`. `next_forwarded` returns it, unless it is lost.
    pub(crate) fn forward(&mut self, from: MemberId, leader: MemberId, command: u64) {
        self.group.forward(from, leader, command);
    }

    /// Gives the members a state of `bytes`, whose snapshots are sent and restored at these bytes per second.
    pub(crate) fn load_state(&mut self, bytes: u64, send_rate: f64, restore_rate: f64) {
        self.group.load_state(bytes, send_rate, restore_rate);
    }

    /// Returns the next forwarded command that has arrived late, with its receiver.
    pub(crate) fn next_forwarded(&mut self) -> Option<(MemberId, u64)> {
        self.group.next_forwarded()
    }

    /// Returns the active fault injections that affect members.
    pub(crate) fn injections(&self) -> impl Iterator<Item = InjectionId> {
        self.faults.iter().map(|(injection, ..)| *injection)
    }

    /// Whether no fault, lost disk or replacement currently affects the group.
    pub(crate) fn is_healthy(&self) -> bool {
        let is_whole = self.blank.is_empty() && self.replacing.is_empty();
        let is_connected = self.cuts.iter().all(|cut| cut.is_empty()) && !self.group.may_miss_heartbeats();
        is_whole && is_connected && self.faults.is_empty()
    }

    /// Whether messages get from one member to another.
    pub(crate) fn reaches(&self, from: MemberId, to: MemberId) -> bool {
        !self.cuts[from.index()].contains(to)
    }

    /// Returns the location of a member.
    pub(crate) fn place(&self, id: MemberId) -> Place {
        self.places[id.index()]
    }

    /// Returns the leader as of the last call of `refresh_leader`.
    pub(crate) fn leader(&self) -> Option<MemberId> {
        self.leader.map(|(id, _)| id)
    }

    /// Returns the member that leads in the highest term, even if it is paused or cut off.
    pub(crate) fn latest_leader(&self) -> Option<MemberId> {
        self.group.leader()
    }

    /// Returns the number of leaders that were elected during the run.
    pub fn leader_changes(&self) -> u64 {
        self.leader_changes
    }

    /// A number that rises whenever the members' view of leadership may have changed.
    pub(crate) fn epoch(&self) -> u64 {
        self.group.epoch()
    }

    /// Updates the cached leader. Returns true if the leader or its term has changed.
    pub(crate) fn refresh_leader(&mut self) -> bool {
        if std::mem::replace(&mut self.leader_epoch, self.group.epoch()) == self.group.epoch() {
            return false;
        }

        let leader = leader(&self.group, &self.cuts);
        if let Some((_, term)) = leader.filter(|(_, term)| *term > self.led_term) {
            self.led_term = term;
            self.leader_changes += 1;
        }
        std::mem::replace(&mut self.leader, leader) != leader
    }

    /// Returns the status of each member.
    pub fn status(&self) -> impl Iterator<Item = (MemberId, Status)> {
        self.group.hosts().iter().map(|host| {
            let member = host.member();
            let role = host.is_up().then(|| member.role());
            (member.id(), Status { role, term: member.term(), commit: member.commit() })
        })
    }

    /// Returns the members' decisions about leadership since the start of the run.
    pub(crate) fn decisions(&self) -> Vec<Decision> {
        let start = Time::ZERO + AGE;
        let in_run = self.group.decisions().iter();
        in_run.map(|decision| Decision { at: Time::ZERO + decision.at.since(start), ..*decision }).collect()
    }

    /// Returns the first Raft correctness rule that was violated, if checks are enabled.
    pub(crate) fn violation(&self) -> Option<Rule> {
        self.group.watch().as_ref()?.violation().map(|violation| violation.rule)
    }

    /// Returns the Raft safety checker, if enabled, so that the control plane or store can tell it what clients have
    /// observed.
    pub(crate) fn checks(&mut self) -> Option<&mut Checks> {
        self.group.watch_mut().as_deref_mut()
    }

    /// Records that the wake-up event has fired, so that it no longer counts as pending.
    pub(crate) fn woken(&mut self) {
        self.wake = None;
    }

    /// Schedules `event` for the time of the group's next internal event. Returns true if a member has just been
    /// removed, in which case its clients must switch to another member.
    #[inline(always)]
    pub(crate) fn schedule_next_step(
        &mut self,
        cx: &mut Cx<'_, World>,
        group_id: ConsensusGroupId,
        event: Event,
    ) -> bool {
        let blank = self.blank;
        if !self.replacing.is_empty()
            && let Some(member) = self.advance_replacement(cx.now)
        {
            cx.emit(Fact::Replaced { of: group_id, member });
        }
        let next = self.group.next_at();
        let next = if next == Time::MAX { next } else { (Time::ZERO + next.since(Time::ZERO + AGE)).max(cx.now) };
        let next = next.min(self.boots_at(cx.now));
        if self.wake.as_ref().is_none_or(|(at, _)| *at != next) {
            if let Some((_, timer)) = self.wake.take() {
                cx.cancel(timer);
            }
            if next < Time::MAX {
                self.wake = Some((next, cx.at(next, event)));
            }
        }
        !self.blank.without_all(blank).is_empty()
    }

    /// Returns the running members that match `target`, the leader first.
    fn matching(&self, target: &Target) -> Vec<MemberId> {
        let fits = |id: &MemberId| {
            let Place { region, zone, .. } = self.place(*id);
            self.is_up(*id) && target.holds(region, zone)
        };
        let mut matching: Vec<MemberId> = self.ids().filter(fits).collect();
        matching.order_by_key(|id| self.leader() != Some(*id));
        matching
    }

    /// Edits the list of active faults and applies the difference to the members. Returns whether the list changed.
    fn change(&mut self, change: impl FnOnce(&mut Vec<(InjectionId, MemberId, MemberFault)>)) -> bool {
        let before = self.faults.clone();
        change(&mut self.faults);
        if self.faults == before {
            return false;
        }
        for id in self.ids() {
            let faults_of_member = |faults: &[(InjectionId, MemberId, MemberFault)]| -> Vec<MemberFault> {
                faults.iter().filter(|(_, member, _)| *member == id).map(|(.., fault)| *fault).collect()
            };
            let previous = faults_of_member(&before);
            let current = faults_of_member(&self.faults);
            if previous != current {
                self.apply_faults(id, &previous, &current);
            }
        }
        true
    }

    /// Updates a member whose active faults have changed.
    fn apply_faults(&mut self, id: MemberId, previous: &[MemberFault], current: &[MemberFault]) {
        let slowness = current.iter().map(|fault| if let MemberFault::Disk(factor) = fault { *factor } else { 1.0 });
        self.group.slow_disk(id, slowness.product());
        let clock = |faults: &[MemberFault]| {
            faults.iter().rev().find_map(|fault| if let MemberFault::Clock(skew) = fault { Some(*skew) } else { None })
        };
        if clock(previous) != clock(current) {
            let now = self.group.now();
            let (shows, rate) = clock(current).map_or((now, 1.0), |skew| skew.clock(now));
            self.group.set_clock(id, shows, rate);
        }
        let silence =
            current.iter().find_map(|fault| if let MemberFault::Silence(loss) = fault { Some(*loss) } else { None });
        match silence {
            Some(loss) => self.group.crash(id, loss),
            None if self.blank.contains(id) => {}
            None => self.group.start(id),
        }
        if current.contains(&MemberFault::Pause) {
            self.group.pause(id);
        } else {
            self.group.resume(id);
        }
    }

    /// Whether a fault has taken down a member's machine, which then closes no connections.
    pub(crate) fn has_lost_power(&self, id: MemberId) -> bool {
        let mut faults = self.faults.iter().filter(|(_, member, _)| *member == id);
        faults.any(|(.., fault)| matches!(fault, MemberFault::Silence(loss) if *loss != Loss::Process))
    }

    /// Erases a member's disk. The member stays down until it is replaced.
    fn lose_disk(&mut self, id: MemberId) {
        self.blank = self.blank.with(id);
        self.group.crash(id, Loss::Disk);
    }

    /// If this member is the leader, starts a leadership transfer to the most up-to-date voter that it can reach.
    fn hand_over(&mut self, id: MemberId) {
        let leader = self.member(id);
        let voters = leader.configuration().voters.without(id);
        let is_reachable =
            |other: &MemberId| self.is_up(*other) && self.reaches(id, *other) && self.reaches(*other, id);
        let match_index = |other: &MemberId| leader.progress(*other).map(|progress| progress.matched);
        if let Some(successor) = voters.iter().filter(is_reachable).max_by_key(match_index) {
            self.step(id, Input::Transfer(successor));
        }
    }

    /// Replaces the loss and delay between members. Returns false if there was none and is none.
    fn impair(&mut self, links: Vec<(MemberId, MemberId, Impairment)>) -> bool {
        let mut is_affected = false;
        for (from, to, impairment) in links {
            is_affected |= self.group.impair(from, to, impairment);
        }
        is_affected
    }

    /// Sets, for each member, the members that it cannot reach. Returns whether anything changed.
    fn cut(&mut self, cuts: Vec<Members>) -> bool {
        let has_changed = cuts != self.cuts;
        if has_changed {
            self.ids().zip(&cuts).for_each(|(id, cut)| self.group.cut(id, *cut));
            self.cuts = cuts;
        }
        has_changed
    }
}

/// Returns a group's leader and its term. A leader that is paused, or partitioned from the majority, does not count.
fn leader(group: &Group<Option<Box<Checks>>>, cuts: &[Members]) -> Option<(MemberId, Term)> {
    let id = group.leader().filter(|id| !group.is_paused(*id))?;
    let is_reached =
        |(index, cut): &(usize, &Members)| !cut.contains(id) && !cuts[id.index()].contains(MemberId(*index as u8));
    let reached = cuts.iter().enumerate().filter(is_reached).count();
    (2 * reached > cuts.len()).then(|| (id, group.member(id).term()))
}

impl World {
    /// Returns all consensus groups, those of control planes first.
    pub fn consensus_groups(&self) -> impl Iterator<Item = (ConsensusGroupId, &ConsensusGroup)> {
        let others = self
            .components
            .entries()
            .filter_map(|(id, component)| component.council().map(|group| (ConsensusGroupId::Component(id), group)));
        self.cluster.consensus_groups().chain(others)
    }

    pub(crate) fn consensus_group(&self, id: ConsensusGroupId) -> &ConsensusGroup {
        self.consensus_groups().find(|(other, _)| *other == id).expect("the group exists").1
    }

    fn consensus_group_mut(&mut self, id: ConsensusGroupId) -> Option<&mut ConsensusGroup> {
        match id {
            ConsensusGroupId::ControlPlane => self.cluster.consensus_group_mut(0),
            ConsensusGroupId::RegionalControlPlane(region) => self.cluster.consensus_group_mut(region.0.into()),
            ConsensusGroupId::Component(id) => self.components[id].council_mut(),
        }
    }

    /// Advances a consensus group to the current time, and applies what it has committed.
    fn advance_group(&mut self, cx: &mut Cx<'_, World>, id: ConsensusGroupId) {
        match id {
            ConsensusGroupId::ControlPlane => self.advance_control_plane(cx, 0),
            ConsensusGroupId::RegionalControlPlane(region) => self.advance_control_plane(cx, region.0.into()),
            ConsensusGroupId::Component(id) => self.with_component(cx, id, |component, env| component.convene(env)),
        }
    }

    /// Records the initial leader of each consensus group at the start of the run.
    pub(crate) fn start_consensus_groups(&mut self, cx: &mut Cx<'_, World>) {
        let ids: Vec<ConsensusGroupId> = self.consensus_groups().map(|(id, _)| id).collect();
        for id in ids {
            let leader = self.consensus_group_mut(id).and_then(|group| group.leader());
            cx.emit(Fact::Led { of: id, leader });
            self.advance_group(cx, id);
        }
        self.impair_members(cx);
    }

    /// The members that are in one of these zones.
    pub(crate) fn members_in(&self, zones: &[ZoneId]) -> Vec<GroupMember> {
        let members = self
            .consensus_groups()
            .flat_map(|(group_id, group)| group.ids().map(move |id| (group_id, id, group.place(id))));
        members.filter(|(.., place)| zones.contains(&place.zone)).map(|(group_id, id, _)| (group_id, id)).collect()
    }

    /// Selects up to `count` Raft members that match `target`. It normally selects running members, starting with the
    /// leader. When it selects members to replace (`Hits::Seats`), it starts with failed members. With one cluster per
    /// region, it selects `count` members from each targeted control plane.
    pub(crate) fn first_members(
        &mut self,
        cx: &mut Cx<'_, World>,
        target: &Target,
        hits: Hits,
        count: usize,
    ) -> Vec<GroupMember> {
        let ids: Vec<ConsensusGroupId> = match target.component {
            Some(component) => vec![ConsensusGroupId::Component(component)],
            None => self.cluster.consensus_groups().map(|(id, _)| id).collect(),
        };
        let mut members = Vec::new();
        for id in ids {
            // Advance the group first, because its leader may have changed since it was last simulated.
            self.advance_group(cx, id);
            let matching = self.consensus_group_mut(id).map_or_else(Vec::new, |group| match hits {
                Hits::Seats => group.replacement_candidates(target),
                _ => group.matching(target),
            });
            members.extend(matching.into_iter().take(count).map(|member| (id, member)));
        }
        members
    }

    /// Applies a fault to members until the injection ends.
    pub(crate) fn inject_member_fault(
        &mut self,
        cx: &mut Cx<'_, World>,
        injection: InjectionId,
        members: &[GroupMember],
        fault: MemberFault,
    ) {
        self.change_consensus_groups(cx, |id, group| {
            let own = members.iter().filter(|(group_id, _)| *group_id == id);
            group.change(|faults| {
                for &(_, member) in own {
                    // A pause ends with its process.
                    if matches!(fault, MemberFault::Silence(_)) {
                        faults.retain(|&(_, other, earlier)| (other, earlier) != (member, MemberFault::Pause));
                    }
                    faults.push((injection, member, fault));
                }
            })
        });
    }

    /// Erases the disks of members, which stay down until they are replaced.
    pub(crate) fn lose_disks(&mut self, cx: &mut Cx<'_, World>, members: &[GroupMember]) {
        self.for_members(cx, members, ConsensusGroup::lose_disk);
    }

    /// Starts a leadership transfer on each of these members that is a leader.
    pub(crate) fn hand_over(&mut self, cx: &mut Cx<'_, World>, members: &[GroupMember]) {
        self.for_members(cx, members, ConsensusGroup::hand_over);
    }

    /// Whether any of these members has a leadership transfer in progress.
    pub(crate) fn are_handing_over(&self, members: &[GroupMember]) -> bool {
        members.iter().any(|&(group, member)| self.consensus_group(group).member(member).is_handing_over())
    }

    /// Replaces these members with new ones, whose machines take `boot` to start.
    pub(crate) fn replace_members(&mut self, cx: &mut Cx<'_, World>, members: &[GroupMember], boot: SimDuration) {
        self.for_members(cx, members, |group, id| group.replace(id, boot));
    }

    fn for_members(
        &mut self,
        cx: &mut Cx<'_, World>,
        members: &[GroupMember],
        act: impl Fn(&mut ConsensusGroup, MemberId),
    ) {
        self.change_consensus_groups(cx, |id, group| {
            let own = members.iter().filter(|(group_id, _)| *group_id == id);
            own.map(|(_, member)| act(group, *member)).count() > 0
        });
    }

    /// Removes the faults of one injection. Members recover unless another fault affects them.
    pub(crate) fn clear_member_faults(&mut self, cx: &mut Cx<'_, World>, injection: InjectionId) {
        self.change_consensus_groups(cx, |_, group| group.change(|faults| faults.retain(|(by, ..)| *by != injection)));
    }

    /// Applies the current network partitions to the links between members.
    pub(crate) fn partition_members(&mut self, cx: &mut Cx<'_, World>) {
        let links = self.chaos.links();
        let cuts = |(group_id, group): (ConsensusGroupId, &ConsensusGroup)| {
            let side = |member: MemberId| Side::Member(group_id, member, group.place(member));
            let is_cut = |from: MemberId, to: MemberId| {
                from != to && links.are_cut(side(from), side(to), &self.servers, &self.cluster)
            };
            group.ids().map(|from| group.ids().filter(|to| is_cut(from, *to)).collect()).collect()
        };
        let mut cuts: Vec<Vec<Members>> = self.consensus_groups().map(cuts).collect();
        cuts.reverse();
        self.change_consensus_groups(cx, |_, group| group.cut(cuts.pop().expect("one entry per group")));
        self.disturb_components(cx);
    }

    /// Applies the current packet loss and delays to the links between members.
    pub(crate) fn impair_members(&mut self, cx: &mut Cx<'_, World>) {
        let mut groups = VecDeque::new();
        for (group_id, group) in self.consensus_groups() {
            let side = |member: MemberId| Side::Member(group_id, member, group.place(member));
            let mut links = Vec::new();
            for from in group.ids() {
                for to in group.ids().filter(|to| *to != from) {
                    links.push((from, to, self.impairment(side(from), side(to))));
                }
            }
            groups.push_back(links);
        }

        self.change_consensus_groups(cx, |_, group| group.impair(groups.pop_front().expect("one entry per group")));
    }

    /// Records the current status of each member.
    pub(crate) fn emit_member_status(&self, cx: &mut Cx<'_, World>) {
        for (group_id, group) in self.consensus_groups() {
            group.status().for_each(|(member, status)| cx.emit(Fact::Asked { of: group_id, member, status }));
        }
    }

    fn change_consensus_groups(
        &mut self,
        cx: &mut Cx<'_, World>,
        mut change: impl FnMut(ConsensusGroupId, &mut ConsensusGroup) -> bool,
    ) {
        let ids: Vec<ConsensusGroupId> = self.consensus_groups().map(|(id, _)| id).collect();
        for id in ids {
            self.advance_group(cx, id);
            // Advance the group again only if it changed, so that unrelated faults do not alter the timing of its
            // elections.
            if self.consensus_group_mut(id).is_some_and(|group| change(id, group)) {
                self.advance_group(cx, id);
            }
        }
    }
}
