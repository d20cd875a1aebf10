//! Consensus groups: the Raft members of a control plane or a store, placed in the simulated topology.
//!
//! A Raft [group](crate::raft::group) on its own is isolated. This module gives its members locations, so that a zone
//! outage stops the members in that zone and a partition between regions separates them. Disk and clock faults also
//! apply. The group's owner defines what the log entries mean.
//!
//! The members have their own clock and event queue, and never run ahead of the simulation. The owner advances them
//! (`next`) before using them, and is woken for their next event (`schedule_next_step`). An idle group has no events,
//! so a healthy group costs nothing between decisions.
//!
//! A member that has lost its disk has forgotten its votes, and voting again could elect two leaders. It therefore
//! stays down until an operator replaces it (`consensus/replacement.rs`). Likewise, etcd refuses to start a member that
//! "has already been bootstrapped".
//!
//! Not modelled: network faults between members other than partitions and latency, and slow machines.

mod replacement;

use std::collections::VecDeque;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::order::Order;
use sim_core::sim::Cx;
use sim_core::{Distribution, EventHandle, Seed, SimDuration, Time};

use self::replacement::Replacement;
use crate::chaos::{ClockSkew, Hits, Side, Target};
pub use crate::ids::ConsensusGroupId;
use crate::ids::InjectionId;
use crate::place::{Place, ZoneId};
use crate::raft::check::{Checks, Rule};
use crate::raft::group::{Group, GroupSettings};
use crate::raft::{Input, Loss, Member, MemberId, Members, Output, Role, Settings, Term};
use crate::world::{Event, Fact, World};

/// A Raft consensus group, such as an etcd cluster.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct RaftGroup {
    /// Number of members. The group is available while a majority of them is. Default: 3.
    pub members: u32,
    /// Regions over which the members are spread in round-robin order, each in its region's next zone. A zone outage
    /// stops the members in that zone. Default: the first region.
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
pub struct CouncilSettings {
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
pub(crate) type Seat = (ConsensusGroupId, MemberId);

/// How long the members have been running at the start of the run: long enough to elect a leader, even with long
/// election timeouts.
const AGE: SimDuration = SimDuration::from_secs(600);

/// What an injection does to a member.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum MemberFault {
    /// The member is down, and has lost this part of its state.
    Silence(Loss),
    /// The member's disk operations are slower by this factor.
    Disk(f64),
    /// The member's clock is skewed.
    Clock(ClockSkew),
}

/// A running Raft group whose members are placed in the simulated topology.
#[derive(Clone)]
pub struct ConsensusGroup {
    group: Group<Option<Box<Checks>>>,
    places: Vec<Place>,
    /// The leader and its term. The term distinguishes a re-elected leader, which has forgotten its earlier requests.
    leader: Option<(MemberId, Term)>,
    troubles: Vec<(InjectionId, MemberId, MemberFault)>,
    /// The members whose disks are empty.
    blank: Members,
    /// The pending member replacements, which run one at a time.
    replacing: VecDeque<Replacement>,
    /// For each member, the members that it cannot reach.
    cuts: Vec<Members>,
    /// The one-way latency between each pair of members without faults.
    distances: Vec<Vec<SimDuration>>,
    /// The latency that faults add between two members, if any.
    delays: Vec<(MemberId, MemberId, SimDuration)>,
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
    pub(crate) fn new(settings: &CouncilSettings, seed: Seed) -> ConsensusGroup {
        let CouncilSettings { group, places, distances, checked } = settings;
        let mut members = Group::new(group, seed, checked.then(Box::default));
        let id = |index: usize| MemberId(index as u8);
        for (one, row) in distances.iter().enumerate() {
            row.iter()
                .enumerate()
                .skip(one + 1)
                .for_each(|(other, far)| members.set_distance(id(one), id(other), *far));
        }
        members.run_until(Time::ZERO + AGE);
        let (troubles, cuts) = (Vec::new(), vec![Members::NONE; places.len()]);
        let leader = leader(&members, &cuts);
        let (places, replacing) = (places.clone(), VecDeque::new());
        ConsensusGroup {
            group: members,
            places,
            leader,
            troubles,
            blank: Members::NONE,
            replacing,
            cuts,
            distances: distances.clone(),
            delays: Vec::new(),
            wake: None,
        }
    }

    /// Advances the members towards `now`, and returns the next output that the group's owner must handle.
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

    /// Whether a member's machine runs.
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

    /// Returns the active fault injections that affect members.
    pub(crate) fn injections(&self) -> impl Iterator<Item = InjectionId> {
        self.troubles.iter().map(|(injection, ..)| *injection)
    }

    /// Whether no fault, lost disk or replacement currently affects the group.
    pub(crate) fn is_well(&self) -> bool {
        let is_whole = self.blank.is_empty() && self.replacing.is_empty();
        is_whole && self.troubles.is_empty() && self.delays.is_empty() && self.cuts.iter().all(|cut| cut.is_empty())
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

    /// Updates the cached leader. Returns true if the leader or its term has changed.
    pub(crate) fn has_news(&mut self) -> bool {
        let leader = leader(&self.group, &self.cuts);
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

    /// Returns the first guarantee that was violated, if checks are enabled.
    pub(crate) fn broken(&self) -> Option<Rule> {
        self.group.watch().as_ref()?.violation().map(|violation| violation.rule)
    }

    /// Returns the safety checker, if enabled, so that the owner can report what clients have observed.
    pub(crate) fn checks(&mut self) -> Option<&mut Checks> {
        self.group.watch_mut().as_deref_mut()
    }

    /// Records that the wake-up event has fired, so that it no longer counts as pending.
    pub(crate) fn woken(&mut self) {
        self.wake = None;
    }

    /// Schedules `event` for the time of the group's next internal event. Returns true if a member has just been
    /// removed, in which case its clients must switch to another member.
    pub(crate) fn schedule_next_step(&mut self, cx: &mut Cx<'_, World>, of: ConsensusGroupId, event: Event) -> bool {
        let blank = self.blank;
        if let Some(member) = self.go_on_replacing(cx.now) {
            cx.emit(Fact::Replaced { of, member });
        }
        let next = self.group.next_at();
        let next = if next == Time::MAX { next } else { (Time::ZERO + next.since(Time::ZERO + AGE)).max(cx.now) };
        let next = next.min(self.boots_at(cx.now));
        if self.wake.as_ref().is_none_or(|(at, _)| *at != next) {
            if let Some((_, ticket)) = self.wake.take() {
                cx.cancel(ticket);
            }
            if next < Time::MAX {
                self.wake = Some((next, cx.at(next, event)));
            }
        }
        !self.blank.without_all(blank).is_empty()
    }

    /// Returns the running members that match `target`, the leader first.
    fn fitting(&self, target: &Target) -> Vec<MemberId> {
        let fits = |id: &MemberId| {
            let Place { region, zone, .. } = self.place(*id);
            self.is_up(*id) && target.holds(region, zone)
        };
        let mut fitting: Vec<MemberId> = self.ids().filter(fits).collect();
        fitting.order_by_key(|id| self.leader() != Some(*id));
        fitting
    }

    /// Edits the list of active faults and applies the difference to the members. Returns whether the list changed.
    fn change(&mut self, change: impl FnOnce(&mut Vec<(InjectionId, MemberId, MemberFault)>)) -> bool {
        let before = self.troubles.clone();
        change(&mut self.troubles);
        if self.troubles == before {
            return false;
        }
        for id in self.ids() {
            let of = |troubles: &[(InjectionId, MemberId, MemberFault)]| -> Vec<MemberFault> {
                troubles.iter().filter(|(_, member, _)| *member == id).map(|(.., trouble)| *trouble).collect()
            };
            let (was, is) = (of(&before), of(&self.troubles));
            if was != is {
                self.suffer(id, &was, &is);
            }
        }
        true
    }

    /// Updates a member whose active faults have changed.
    fn suffer(&mut self, id: MemberId, was: &[MemberFault], is: &[MemberFault]) {
        let slowness = is.iter().map(|trouble| if let MemberFault::Disk(factor) = trouble { *factor } else { 1.0 });
        self.group.slow_disk(id, slowness.product());
        let clock = |troubles: &[MemberFault]| {
            troubles
                .iter()
                .rev()
                .find_map(|trouble| if let MemberFault::Clock(skew) = trouble { Some(*skew) } else { None })
        };
        if clock(was) != clock(is) {
            let now = self.group.now();
            let (shows, rate) = clock(is).map_or((now, 1.0), |skew| skew.clock(now));
            self.group.set_clock(id, shows, rate);
        }
        let silence =
            is.iter().find_map(|trouble| if let MemberFault::Silence(loss) = trouble { Some(*loss) } else { None });
        match silence {
            Some(loss) => self.group.crash(id, loss),
            None if self.blank.contains(id) => {}
            None => self.group.start(id),
        }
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
        let can = |other: &MemberId| self.is_up(*other) && self.reaches(id, *other) && self.reaches(*other, id);
        let has = |other: &MemberId| leader.progress(*other).map(|progress| progress.matched);
        if let Some(heir) = voters.iter().filter(can).max_by_key(has) {
            self.step(id, Input::Transfer(heir));
        }
    }

    /// Replaces the latency that faults add between members. Returns whether it changed.
    fn delay(&mut self, delays: Vec<(MemberId, MemberId, SimDuration)>) -> bool {
        let before = std::mem::replace(&mut self.delays, delays);
        let reset = before.iter().map(|&(one, other, _)| (one, other, SimDuration::ZERO));
        for (one, other, added) in reset.chain(self.delays.iter().copied()) {
            self.group.set_distance(one, other, self.distances[one.index()][other.index()] + added);
        }
        before != self.delays
    }

    /// Sets the members that each member cannot reach. Returns whether that is a change.
    fn cut(&mut self, cuts: Vec<Members>) -> bool {
        let is_news = cuts != self.cuts;
        if is_news {
            self.ids().zip(&cuts).for_each(|(id, cut)| self.group.cut(id, *cut));
            self.cuts = cuts;
        }
        is_news
    }
}

/// Returns a group's leader and its term. A leader that is partitioned from the majority does not count.
fn leader(group: &Group<Option<Box<Checks>>>, cuts: &[Members]) -> Option<(MemberId, Term)> {
    let id = group.leader()?;
    let is_reached =
        |(index, cut): &(usize, &Members)| !cut.contains(id) && !cuts[id.index()].contains(MemberId(*index as u8));
    let reached = cuts.iter().enumerate().filter(is_reached).count();
    (2 * reached > cuts.len()).then(|| (id, group.member(id).term()))
}

impl World {
    /// Returns all consensus groups, those of control planes first.
    pub fn councils(&self) -> impl Iterator<Item = (ConsensusGroupId, &ConsensusGroup)> {
        let others = self.components.entries().filter_map(|(id, component)| {
            component.council().map(|council| (ConsensusGroupId::Component(id), council))
        });
        self.cluster.councils().chain(others)
    }

    fn council_mut(&mut self, id: ConsensusGroupId) -> Option<&mut ConsensusGroup> {
        match id {
            ConsensusGroupId::ControlPlane => self.cluster.council_mut(0),
            ConsensusGroupId::RegionalControlPlane(region) => self.cluster.council_mut(region.0.into()),
            ConsensusGroupId::Component(id) => self.components[id].council_mut(),
        }
    }

    /// Advances a consensus group to the current time, and applies what it has committed.
    fn convene(&mut self, cx: &mut Cx<'_, World>, id: ConsensusGroupId) {
        match id {
            ConsensusGroupId::ControlPlane => self.convene_control_plane(cx, 0),
            ConsensusGroupId::RegionalControlPlane(region) => self.convene_control_plane(cx, region.0.into()),
            ConsensusGroupId::Component(id) => self.ask_component(cx, id, |component, env| component.convene(env)),
        }
    }

    /// Records the initial leader of each consensus group at the start of the run.
    pub(crate) fn start_councils(&mut self, cx: &mut Cx<'_, World>) {
        let ids: Vec<ConsensusGroupId> = self.councils().map(|(id, _)| id).collect();
        for id in ids {
            let leader = self.council_mut(id).and_then(|council| council.leader());
            cx.emit(Fact::Led { of: id, leader });
            self.convene(cx, id);
        }
    }

    /// The members that are in one of these zones.
    pub(crate) fn members_in(&self, zones: &[ZoneId]) -> Vec<Seat> {
        let seats = self.councils().flat_map(|(of, council)| council.ids().map(move |id| (of, id, council.place(id))));
        seats.filter(|(.., place)| zones.contains(&place.zone)).map(|(of, id, _)| (of, id)).collect()
    }

    /// Selects up to `count` members that match `target`: running members with the leader first or, for `Hits::Seats`,
    /// failed members first. With a cluster per region, it selects that many from each control plane in the target.
    pub(crate) fn first_members(
        &mut self,
        cx: &mut Cx<'_, World>,
        target: &Target,
        hits: Hits,
        count: usize,
    ) -> Vec<Seat> {
        let ids: Vec<ConsensusGroupId> = match target.component {
            Some(component) => vec![ConsensusGroupId::Component(component)],
            None => self.cluster.councils().map(|(id, _)| id).collect(),
        };
        let mut members = Vec::new();
        for id in ids {
            // The leader may have changed since the group last ran.
            self.convene(cx, id);
            let fitting = self.council_mut(id).map_or_else(Vec::new, |council| match hits {
                Hits::Seats => council.seats(target),
                _ => council.fitting(target),
            });
            members.extend(fitting.into_iter().take(count).map(|member| (id, member)));
        }
        members
    }

    /// Applies a fault to members until the injection ends.
    pub(crate) fn trouble_members(
        &mut self,
        cx: &mut Cx<'_, World>,
        injection: InjectionId,
        members: &[Seat],
        trouble: MemberFault,
    ) {
        self.change_councils(cx, |id, council| {
            let own = members.iter().filter(|(of, _)| *of == id);
            council.change(|troubles| troubles.extend(own.map(|(_, member)| (injection, *member, trouble))))
        });
    }

    /// Erases the disks of members, which stay down until they are replaced.
    pub(crate) fn lose_disks(&mut self, cx: &mut Cx<'_, World>, members: &[Seat]) {
        self.for_members(cx, members, ConsensusGroup::lose_disk);
    }

    /// Starts a leadership transfer on each of these members that is a leader.
    pub(crate) fn hand_over(&mut self, cx: &mut Cx<'_, World>, members: &[Seat]) {
        self.for_members(cx, members, ConsensusGroup::hand_over);
    }

    /// Whether any of these members has a leadership transfer in progress.
    pub(crate) fn are_handing_over(&self, members: &[Seat]) -> bool {
        let is_handing_over = |(of, id): &Seat| {
            let mut councils = self.councils().filter(|(other, _)| other == of);
            councils.any(|(_, council)| council.member(*id).is_handing_over())
        };
        members.iter().any(is_handing_over)
    }

    /// Replaces these members with new ones, whose machines take `boot` to start.
    pub(crate) fn replace_members(&mut self, cx: &mut Cx<'_, World>, members: &[Seat], boot: SimDuration) {
        self.for_members(cx, members, |council, id| council.replace(id, boot));
    }

    fn for_members(&mut self, cx: &mut Cx<'_, World>, members: &[Seat], act: impl Fn(&mut ConsensusGroup, MemberId)) {
        self.change_councils(cx, |id, council| {
            let own = members.iter().filter(|(of, _)| *of == id);
            own.map(|(_, member)| act(council, *member)).count() > 0
        });
    }

    /// Removes the faults of one injection. Members recover unless another fault affects them.
    pub(crate) fn free_members(&mut self, cx: &mut Cx<'_, World>, injection: InjectionId) {
        self.change_councils(cx, |_, council| council.change(|troubles| troubles.retain(|(by, ..)| *by != injection)));
        self.part_members(cx);
    }

    /// Applies the current network partitions to the links between members.
    pub(crate) fn part_members(&mut self, cx: &mut Cx<'_, World>) {
        let links = self.chaos.links();
        let cuts = |(of, council): (ConsensusGroupId, &ConsensusGroup)| {
            let side = |member: MemberId| Side::Member(of, member, council.place(member));
            let is_cut = |from: MemberId, to: MemberId| {
                from != to && links.are_cut(side(from), side(to), &self.servers, &self.cluster)
            };
            council.ids().map(|from| council.ids().filter(|to| is_cut(from, *to)).collect()).collect()
        };
        let mut cuts: Vec<Vec<Members>> = self.councils().map(cuts).collect();
        cuts.reverse();
        self.change_councils(cx, |_, council| council.cut(cuts.pop().expect("one for each council")));
        self.disturb_components(cx);
    }

    /// Applies latency faults to the messages between members. Each direction gets half of the added round trip.
    pub(crate) fn delay_members(&mut self, cx: &mut Cx<'_, World>) {
        let links = self.chaos.links();
        let delays = |(of, council): (ConsensusGroupId, &ConsensusGroup)| {
            let side = |member: MemberId| Side::Member(of, member, council.place(member));
            let added = |from, to| links.mean_latency(side(from), side(to), &self.servers, &self.cluster);
            let pairs =
                council.ids().flat_map(|one| council.ids().skip(one.index() + 1).map(move |other| (one, other)));
            let delays = pairs.map(|(one, other)| (one, other, (added(one, other) + added(other, one)) / 2));
            delays.filter(|(.., delay)| *delay > SimDuration::ZERO).collect()
        };
        let mut delays: Vec<Vec<_>> = self.councils().map(delays).collect();
        if self.councils().zip(&delays).any(|((_, council), delays)| council.delays != *delays) {
            delays.reverse();
            self.change_councils(cx, |_, council| council.delay(delays.pop().expect("one for each group")));
        }
    }

    /// Records the current status of each member.
    pub(crate) fn survey_members(&self, cx: &mut Cx<'_, World>) {
        for (of, council) in self.councils() {
            council.status().for_each(|(member, status)| cx.emit(Fact::Asked { of, member, status }));
        }
    }

    fn change_councils(
        &mut self,
        cx: &mut Cx<'_, World>,
        mut change: impl FnMut(ConsensusGroupId, &mut ConsensusGroup) -> bool,
    ) {
        let ids: Vec<ConsensusGroupId> = self.councils().map(|(id, _)| id).collect();
        for id in ids {
            self.convene(cx, id);
            // Most faults do not affect the group, and must not change the timing of its elections.
            if self.council_mut(id).is_some_and(|council| change(id, council)) {
                self.convene(cx, id);
            }
        }
    }
}

#[doc(hidden)]
#[deprecated(note = "renamed to `ConsensusGroup`")]
pub use self::ConsensusGroup as Council;

#[doc(hidden)]
#[deprecated(note = "renamed to `ConsensusGroupId`")]
pub use self::ConsensusGroupId as CouncilId;
