//! A Raft group in simulated time: members with disks, clocks and a network between them.
//!
//! The group performs the members' I/O. It returns the outputs that only the calling application can handle: applying
//! entries, serving reads and handling rejected commands. The application runs the group from one such output to the
//! next:
//!
//! ```
//! use gameday_algorithms::raft::group::{Group, GroupSettings};
//! use gameday_algorithms::raft::{Input, Output};
//! use sim_core::{Seed, SimDuration, Time};
//!
//! let mut group = Group::new(&GroupSettings::default(), Seed::new(1), ());
//! group.run_until(Time::ZERO + SimDuration::from_secs(5));
//! let leader = group.leader().expect("five seconds are enough to elect one");
//! group.step(leader, Input::Propose(&[7]));
//! while let Some((member, output)) = group.next(Time::ZERO + SimDuration::from_secs(6)) {
//!     if let Output::Apply(index) = output {
//!         // The application applies the entries up to `index` here.
//!         group.step(member, Input::Applied(index));
//!     }
//! }
//! assert_eq!(group.member(leader).applied(), group.member(leader).log().last_index());
//! ```
//!
//! An idle group costs nothing to simulate. Heartbeats have no effect while the running members are up to date and form
//! a quorum, no member is partitioned and no messages are lost. Such heartbeats are skipped until the next event. The
//! members are then updated as if they had received the last heartbeat. An idle year therefore takes no longer to
//! simulate than an idle minute.
//!
//! The group has its own event queue, so it can run standalone or inside a larger simulation that advances it on demand
//! ([`Group::next_at`] returns the time of its next event).
//!
//! Not modelled: network bandwidth.

mod clock;
mod connections;
mod faults;
mod idle;
mod pause;
mod snapshots;
mod watch;

use sim_core::queue::Queue;
use sim_core::{Distribution, Draw, EventHandle, Recordings, RequestRng, Sampler, Seed, SimDuration, Time};

use self::clock::Clock;
use self::connections::{Connections, StreamId};
use self::pause::Pause;
use self::snapshots::Transfers;
pub use self::watch::Watch;
use super::blocking_disk_sync::MainLoop;
use super::configuration::{Configuration, MemberId, Members};
use super::elections::{Decision, Decisions, Reason};
use super::journal::WriteId;
use super::member::{Input, Member, Output, Role};
use super::message::Message;
use super::settings::Settings;
pub use crate::network::impairment::Impairment;
use crate::support::slots::{SlotId, Slots};

/// The settings of a simulated Raft group, including its network and disks.
#[derive(Clone, Debug, PartialEq)]
pub struct GroupSettings {
    /// The number of members to create, including those that join the group later.
    pub members: usize,
    /// The number of initial voters. The other members wait to be added to the group.
    pub voters: usize,
    /// The Raft settings of every member.
    pub raft: Settings,
    /// The one-way latency of a message.
    pub delay: Distribution,
    /// The fraction of messages that are lost.
    pub loss: f64,
    /// The fraction of messages that arrive twice.
    pub duplicates: f64,
    /// Whether messages from one member to another arrive in order, as through one connection.
    pub ordered: bool,
    /// How long it takes to hand a write to the operating system.
    pub write: Distribution,
    /// The time to sync a write to disk.
    pub sync: Distribution,
    /// Whether the simulation skips an idle group's heartbeats. Skipping assumes that no heartbeat would take as long
    /// as an election timeout to arrive.
    pub rests: bool,
    /// The time that a candidate takes to sync its vote for itself to disk, if that was measured separately from
    /// `sync`.
    pub sync_candidate: Option<Distribution>,
}

/// The default group has five members in one data centre, with flash disks.
impl Default for GroupSettings {
    fn default() -> GroupSettings {
        GroupSettings {
            members: 5,
            voters: 5,
            raft: Settings::default(),
            delay: Distribution::Uniform { low: SimDuration::from_micros(100), high: SimDuration::from_micros(300) },
            loss: 0.0,
            duplicates: 0.0,
            ordered: true,
            write: Distribution::Constant(SimDuration::ZERO),
            sync: Distribution::Constant(SimDuration::from_micros(500)),
            sync_candidate: None,
            rests: true,
        }
    }
}

#[derive(Clone, Copy, Debug)]
enum Event {
    Wake(MemberId),
    Deliver(SlotId<Option<Envelope>>),
    Paced(SlotId<Option<Envelope>>),
    Forwarded { to: MemberId, command: u64 },
    Stream(StreamId),
    Written { id: MemberId, write: WriteId },
    Synced { id: MemberId, write: WriteId },
}

/// A kind of disk operation.
#[derive(Clone, Copy, Debug)]
enum Disk {
    Write,
    Sync,
    SyncCandidate,
}

#[derive(Clone, Debug)]
struct Envelope {
    from: MemberId,
    to: MemberId,
    message: Message,
}

/// A member and the machine that it runs on.
#[derive(Clone, Debug)]
pub struct Host {
    member: Member,
    is_up: bool,
    clock: Clock,
    wake: Option<EventHandle>,
    /// The factor applied to the duration of disk operations.
    disk_slowness: f64,
    main_loop: MainLoop,
}

impl Host {
    /// Returns the member. While it is down, this is the state that survived the crash.
    #[inline]
    pub fn member(&self) -> &Member {
        &self.member
    }

    /// Whether the member is running.
    #[inline]
    pub fn is_up(&self) -> bool {
        self.is_up
    }
}

/// The members of a Raft group and the network between them. A clone behaves exactly like the original.
#[derive(Clone, Debug)]
pub struct Group<W = ()> {
    hosts: Vec<Host>,
    now: Time,
    queue: Queue<Event>,
    in_flight: Slots<Option<Envelope>>,
    /// The outputs that the caller has not yet fetched with `next`, such as entries to apply. The oldest is first.
    for_owner: std::collections::VecDeque<(MemberId, Output)>,
    outputs: Vec<Output>,
    network: Network,
    connections: Connections,
    pauses: Vec<Pause>,
    transfers: Option<Transfers>,
    /// The duration of each [`Disk`] operation.
    disks: [Sampler; 3],
    disk_rng: RequestRng,
    /// Whether each member's main loop blocks during a disk sync, as in etcd.
    blocks_on_sync: bool,
    skips_idle_heartbeats: bool,
    heartbeat: SimDuration,
    /// The shortest election timeout.
    election_timeout: SimDuration,
    /// The time of the first skipped heartbeat, while the group is idle.
    idle_since: Option<Time>,
    decisions: Decisions,
    epoch: u64,
    watch: W,
}

#[derive(Clone, Debug)]
struct Network {
    delay: Sampler,
    loss: f64,
    duplicates: f64,
    rng: RequestRng,
    /// For each member, the members that it cannot reach.
    cut: Vec<Members>,
    /// The extra latency between each pair of members, with one row per sender.
    distances: Vec<SimDuration>,
    /// The arrival time of the latest message between each pair of members, used to keep messages in order. Empty if
    /// messages may be reordered.
    arrivals: Vec<Time>,
}

impl Network {
    /// Samples the arrival time of a message sent now.
    #[inline(always)]
    fn arrival(&mut self, now: Time, from: MemberId, to: MemberId) -> Time {
        let pair = from.index() * self.cut.len() + to.index();
        let arrival = now + self.delay.draw(&mut self.rng) + self.distances[pair];
        match self.arrivals.get_mut(pair) {
            Some(last) => {
                *last = arrival.max(*last);
                *last
            }
            None => arrival,
        }
    }
}

impl<W: Watch> Group<W> {
    /// A group whose members all start now, at [`Time::ZERO`].
    pub fn new(settings: &GroupSettings, seed: Seed, watch: W) -> Group<W> {
        let mut rng = seed.stream("raft");
        let count = settings.members;
        let host = |index: usize, number: u64| {
            let is_voter = index < settings.voters;
            let voters = if is_voter { Members::first(settings.voters) } else { Members::NONE };
            let id = MemberId(index as u8);
            let member = Member::new(id, settings.raft, Configuration::of(voters), RequestRng::new(number));
            Host {
                member,
                is_up: false,
                clock: Clock::ACCURATE,
                wake: None,
                disk_slowness: 1.0,
                main_loop: MainLoop::default(),
            }
        };
        let hosts: Vec<Host> = (0..count).map(|index| host(index, rng.next_u64())).collect();
        let sampler = |distribution: &Distribution| distribution.sampler(&Recordings::default());
        let mut group = Group {
            hosts,
            now: Time::ZERO,
            queue: Queue::default(),
            in_flight: Slots::default(),
            for_owner: std::collections::VecDeque::new(),
            outputs: Vec::new(),
            network: Network {
                delay: sampler(&settings.delay),
                loss: settings.loss,
                duplicates: settings.duplicates,
                rng: RequestRng::new(rng.next_u64()),
                cut: vec![Members::NONE; count],
                distances: vec![SimDuration::ZERO; count * count],
                arrivals: if settings.ordered { vec![Time::ZERO; count * count] } else { Vec::new() },
            },
            connections: Connections::default(),
            pauses: Vec::new(),
            transfers: None,
            disks: [&settings.write, &settings.sync, settings.sync_candidate.as_ref().unwrap_or(&settings.sync)]
                .map(sampler),
            disk_rng: RequestRng::new(rng.next_u64()),
            blocks_on_sync: false,
            skips_idle_heartbeats: settings.rests,
            heartbeat: settings.raft.heartbeat,
            election_timeout: settings.raft.election_timeout.0,
            idle_since: None,
            decisions: Decisions::default(),
            epoch: 0,
            watch,
        };
        (0..count).for_each(|index| group.start(MemberId(index as u8)));
        group
    }

    /// Returns the current simulated time.
    pub fn now(&self) -> Time {
        self.now
    }

    /// All members and their machines, by id.
    pub fn hosts(&self) -> &[Host] {
        &self.hosts
    }

    /// Returns the member with this ID.
    pub fn member(&self, id: MemberId) -> &Member {
        &self.hosts[id.index()].member
    }

    /// Returns the leader. If several running members claim to lead, it is the one with the highest term.
    pub fn leader(&self) -> Option<MemberId> {
        let leads = |host: &&Host| host.is_up && host.member.role() == Role::Leader;
        self.hosts.iter().filter(leads).max_by_key(|host| host.member.term()).map(|host| host.member.id())
    }

    /// A number that rises whenever a member's role, term or leader changes, or it starts, stops or is cut off.
    #[inline]
    pub fn epoch(&self) -> u64 {
        self.epoch
    }

    /// Returns the observer.
    pub fn watch(&self) -> &W {
        &self.watch
    }

    /// Returns the observer mutably, so that the caller can report events that the group cannot see.
    pub fn watch_mut(&mut self) -> &mut W {
        &mut self.watch
    }

    /// Consumes the group and returns its observer.
    pub fn into_watch(self) -> W {
        self.watch
    }

    /// Makes each member's main loop wait for its syncs from now on, as in etcd (see `blocking_disk_sync.rs`).
    pub fn block_on_sync(&mut self) {
        self.blocks_on_sync = true;
    }

    /// Whether a member's main loop is waiting for a sync that takes longer than the heartbeat interval.
    pub fn is_stalled(&self, id: MemberId) -> bool {
        self.hosts[id.index()].main_loop.wait().is_some_and(|wait| wait > self.heartbeat)
    }

    /// Runs the group until a member produces an output that the caller must handle, such as entries to apply. Returns
    /// `None` on reaching `end`.
    #[inline(always)]
    pub fn next(&mut self, end: Time) -> Option<(MemberId, Output)> {
        loop {
            if let Some(output) = self.for_owner.pop_front() {
                return Some(output);
            }
            if !self.handle_next(end) {
                return None;
            }
        }
    }

    /// Handles the next event if it is due by `end`. Otherwise advances the time to `end` and returns false.
    #[inline(always)]
    fn handle_next(&mut self, end: Time) -> bool {
        let next = self.queue.pop_until(end);
        match next {
            Some((time, event)) => {
                self.now = time;
                self.handle(event);
            }
            None => self.now = self.now.max(end),
        }
        next.is_some()
    }

    /// Runs until `end`, applying committed entries immediately and ignoring the other outputs.
    pub fn run_until(&mut self, end: Time) {
        while let Some((id, output)) = self.next(end) {
            if let Output::Apply(index) = output {
                self.step(id, Input::Applied(index));
            }
        }
    }

    /// Handles events while `go_on` returns true, discarding the outputs that `next` would return.
    pub fn run_while(&mut self, mut go_on: impl FnMut(&Self) -> bool) {
        while go_on(self) && self.handle_next(Time::MAX) {
            self.for_owner.clear();
        }
    }

    /// Returns the time of the next event, or the current time if an output is waiting to be fetched.
    pub fn next_at(&mut self) -> Time {
        match self.for_owner.is_empty() {
            true => self.queue.next_at(),
            false => self.now,
        }
    }

    #[inline(never)]
    fn handle(&mut self, event: Event) {
        if !self.pauses.is_empty() && self.hold(event) {
            return;
        }
        match event {
            Event::Wake(id) => {
                self.hosts[id.index()].wake = None;
                match self.skips_idle_heartbeats && self.is_idle(id) {
                    true => self.enter_idle(),
                    false => self.step(id, Input::Wake),
                }
            }
            Event::Deliver(slot) => {
                let Envelope { from, to, message } = self.take_envelope(slot);
                if self.connections.exist() || !self.network.cut[from.index()].contains(to) {
                    self.step(to, Input::Message(from, message));
                }
            }
            Event::Paced(slot) => {
                let envelope = self.take_envelope(slot);
                self.send_paced(envelope);
            }
            Event::Forwarded { to, command } => self.connections.commands.push_back((to, command)),
            Event::Stream(id) => self.wake_stream(id),
            Event::Written { id, write } => self.step(id, Input::Written(write)),
            Event::Synced { id, write } => {
                if self.blocks_on_sync {
                    self.unblock(id, write);
                }
                self.step(id, Input::Synced(write));
            }
        }
    }

    #[inline]
    fn take_envelope(&mut self, slot: SlotId<Option<Envelope>>) -> Envelope {
        let envelope = self.in_flight[slot].take();
        self.in_flight.remove(slot);
        envelope.expect("a message is delivered once")
    }

    /// Makes a member's main loop wait for a sync that starts now.
    fn block(&mut self, id: MemberId, write: WriteId, takes: SimDuration) {
        let host = &mut self.hosts[id.index()];
        if host.main_loop.block(write, takes) && takes > self.heartbeat {
            host.clock.pause(self.now, takes - self.heartbeat);
        }
    }

    /// Delivers the messages and other outputs that a member held back while the disk sync of `write` blocked its main
    /// loop.
    fn unblock(&mut self, id: MemberId, write: WriteId) {
        for output in self.hosts[id.index()].main_loop.release(write) {
            match output {
                Output::Send(to, message) => self.send(id, to, message),
                for_owner => self.for_owner.push_back((id, for_owner)),
            }
        }
    }

    /// Passes an input to a member at the current time. A member that is down ignores it.
    pub fn step(&mut self, id: MemberId, input: Input<'_>) {
        self.leave_idle();
        if self.is_paused(id) {
            return;
        }
        let host = &mut self.hosts[id.index()];
        if !host.is_up {
            return;
        }

        let leadership = |member: &Member| (member.role(), member.term(), member.leader());
        let earlier = leadership(&host.member);
        self.watch.before(self.now, &host.member, &input);
        host.member.step(host.clock.shows(self.now), input, &mut self.outputs);
        if leadership(&host.member) != earlier {
            self.epoch += 1;
        }
        if let Some(reason) = host.member.reason.take() {
            self.record_decision(id, reason);
        }
        self.watch.after(self.now, &self.hosts, id, &self.outputs);

        if !self.outputs.is_empty()
            && let Some(write) = self.perform_outputs(id)
        {
            self.step(id, Input::Written(write));
        }
    }

    /// Performs the I/O that a member has asked for. Returns its write, if that takes no time.
    #[inline(never)]
    fn perform_outputs(&mut self, id: MemberId) -> Option<WriteId> {
        let mut outputs = std::mem::take(&mut self.outputs);
        if self.blocks_on_sync && self.hosts[id.index()].main_loop.wait().is_some() {
            self.hosts[id.index()].main_loop.hold(&mut outputs);
        }

        let mut written = None;
        for output in outputs.drain(..) {
            match output {
                Output::Send(to, message) => self.send(id, to, message),
                Output::Write { write, .. } => match self.disk(id, Disk::Write) {
                    SimDuration::ZERO => written = Some(write),
                    delay => _ = self.queue.push(self.now + delay, Event::Written { id, write }),
                },
                Output::Sync(write) => {
                    let is_candidate = self.hosts[id.index()].member.role() == Role::Candidate;
                    let delay = self.disk(id, if is_candidate { Disk::SyncCandidate } else { Disk::Sync });
                    self.queue.push(self.now + delay, Event::Synced { id, write });
                    if self.blocks_on_sync {
                        self.block(id, write, delay);
                    }
                }
                Output::Wake(at) => self.wake_at(id, at),
                for_owner => self.for_owner.push_back((id, for_owner)),
            }
        }
        self.outputs = outputs;
        written
    }

    #[cold]
    fn record_decision(&mut self, member: MemberId, reason: Reason) {
        let cut = &self.network.cut;
        let running = self.hosts.iter().filter(|host| host.is_up).map(|host| host.member.id());
        let running = running.filter(|id| !self.is_paused(*id));
        let connected: Members =
            running.filter(|id| !cut[member.index()].contains(*id) && !cut[id.index()].contains(member)).collect();

        let has_quorum = self.member(member).configuration().is_quorum(connected);
        self.decisions.record(Decision { at: self.now, member, reason, connected, has_quorum });
    }

    /// Returns the members' decisions about leadership, in time order.
    pub fn decisions(&self) -> &[Decision] {
        &self.decisions.all
    }

    /// Forgets the decisions so far.
    pub fn clear_decisions(&mut self) {
        self.decisions = Decisions::default();
    }

    /// Samples the duration of a disk operation on a member.
    fn disk(&mut self, id: MemberId, what: Disk) -> SimDuration {
        let span = self.disks[what as usize].draw(&mut self.disk_rng);
        match self.hosts[id.index()].disk_slowness {
            1.0 => span,
            slowness => span.scale(slowness),
        }
    }

    fn wake_at(&mut self, id: MemberId, at: Time) {
        let host = &mut self.hosts[id.index()];
        if let Some(before) = host.wake.take() {
            self.queue.cancel(before);
        }
        host.wake = Some(self.queue.push(host.clock.when(at).max(self.now), Event::Wake(id)));
    }

    #[inline(always)]
    fn send(&mut self, from: MemberId, to: MemberId, message: Message) {
        if self.connections.are_inspected {
            return self.send_on_stream(from, to, message);
        }
        if self.network.rng.chance(self.network.duplicates) {
            self.post_duplicate(from, to, message.clone());
        }
        self.post(from, to, message);
    }

    #[cold]
    fn post_duplicate(&mut self, from: MemberId, to: MemberId, message: Message) {
        self.post(from, to, message);
    }

    #[inline(always)]
    fn post(&mut self, from: MemberId, to: MemberId, message: Message) {
        if !self.network.cut[from.index()].contains(to) && !self.network.rng.chance(self.network.loss) {
            let arrival = self.network.arrival(self.now, from, to);
            let slot = self.in_flight.insert_with(|| Some(Envelope { from, to, message }));
            self.queue.push(arrival, Event::Deliver(slot));
        }
    }
}
