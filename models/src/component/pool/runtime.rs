//! Connects the pool state machines to the simulation: admits tasks, and opens and closes connections over the network.

use std::collections::BTreeMap;

use gameday_algorithms::connection::ConnectionId;
use gameday_algorithms::ids::{ReplicaId, ServiceId, SiteId, TaskId};
use gameday_algorithms::outcome::Outcome;
use sim_core::{Draw, EventHandle, RequestRng, SimDuration, Time};

use super::state::Act;
use super::{Event, Rules};
use crate::chaos::Side;
use crate::component::{AccessContext, Admission, BuildContext, ComponentModel, Env, ProcessEvent};
use crate::requests::attribution::Kind;
use crate::requests::workload::RequestClient;

/// Indices of the pool's metrics.
pub(super) const ACTIVE: u8 = 0;
const WAIT: u8 = 3;
const GAVE_UP: u8 = 4;
const OPENED: u8 = 5;

/// Indices of the pool's operations in `Settings::uses`.
const SESSION: u8 = 2;
const TRANSACTION: u8 = 0;

/// A client id stores the nesting depth from this bit upwards. When a task nests several uses of the pool, the depth
/// gives each use a different id.
const DEPTH: u32 = 56;

/// The configuration shared by all pools of a component.
#[derive(Clone)]
pub(super) struct PoolConfig {
    /// The service that the pools connect to.
    to: ServiceId,
    /// The call site of the endpoint that is called for each new connection, if any.
    login: Option<SiteId>,
    /// The number of round trips needed to open a connection.
    round_trips: u32,
    /// How long a connection attempt waits for an unresponsive server.
    connect_timeout: SimDuration,
    /// The number of connections that each pool has at the start of the run.
    min: u32,
    /// Whether all replicas share one pool.
    is_shared: bool,
    /// The services that use the pools.
    users: Vec<ServiceId>,
    /// The seed of the pools' random streams.
    seed: RequestRng,
    /// Whether an idle connection is tested before it is lent. The test also detects connections to a lost node.
    validates: bool,
}

impl PoolConfig {
    pub(super) fn new(
        context: BuildContext,
        round_trips: u32,
        connect_timeout: SimDuration,
        min: u32,
        is_shared: bool,
    ) -> PoolConfig {
        PoolConfig {
            to: context.connects_to.expect("a pool has a target service"),
            login: context.sites.first().copied(),
            round_trips,
            connect_timeout,
            min,
            is_shared,
            users: context.users,
            seed: RequestRng::new(context.seed.stream("connections").next_u64()),
            validates: false,
        }
    }

    /// Enables testing of idle connections before they are lent.
    pub(super) fn validating(self) -> PoolConfig {
        PoolConfig { validates: true, ..self }
    }
}

/// All running pools of one component: one per replica, or a single shared pool.
#[derive(Clone)]
pub(super) struct Pools<R> {
    /// The initial state, which is cloned for each new pool.
    rules: R,
    /// The pool of each replica. A shared pool is the only entry, and its key is `None`.
    pools: BTreeMap<Option<ReplicaId>, Pool<R>>,
    common: Common,
}

/// The state shared by all pools of a component.
#[derive(Clone)]
struct Common {
    config: PoolConfig,
    clients: BTreeMap<u64, Client>,
    /// The result of the current `enter` call, if the request got a connection or was rejected without waiting.
    answer: Option<Admission>,
    /// The deepest nesting of pool uses within one task so far.
    depth: u64,
    /// The replica whose pool started each pending connection attempt (`None` for a shared pool), by attempt number.
    openings: BTreeMap<u32, Option<ReplicaId>>,
    opening: u32,
    /// The numbers of active connections, idle connections and waiting clients, summed over all pools.
    levels: [usize; 3],
}

#[derive(Clone)]
struct Pool<R> {
    /// The replica that owns the pool, or `None` if the pool is shared.
    owner: Option<ReplicaId>,
    rules: R,
    has_begun: bool,
    /// The replica that determines the pool's network location: its owner or, for a shared pool, its first user.
    at: ReplicaId,
    seed: RequestRng,
    connections: BTreeMap<u32, (ConnectionId, ReplicaId)>,
    /// The target of the connection attempt in progress, and whether it is reachable.
    opening: Option<(ReplicaId, bool)>,
    wake: Option<(Time, EventHandle)>,
    levels: [usize; 3],
}

/// A task that is waiting for a connection, or has a session with the pool. A task that is served immediately has no
/// entry.
#[derive(Clone, Copy, Default)]
struct Client {
    /// When the client started to wait for a connection, if it is waiting.
    waiting_since: Option<Time>,
    /// The number of nested session steps that the client is currently in. `uses` is the same count for the steps
    /// inside a session that use a connection.
    sessions: u32,
    uses: u32,
}

impl Common {
    fn key(&self, replica: ReplicaId) -> Option<ReplicaId> {
        (!self.config.is_shared).then_some(replica)
    }

    fn emit_levels(&mut self, env: &mut Env<'_, '_>, before: [usize; 3], levels: [usize; 3]) {
        for (reading, (before, now)) in (ACTIVE..).zip(before.into_iter().zip(levels)) {
            if before != now {
                let level = &mut self.levels[usize::from(reading)];
                *level = *level + now - before;
                env.emit(reading, *level as u64);
            }
        }
    }
}

impl<R: Rules> Pool<R> {
    /// Passes an event to the pool's state machine and performs the resulting actions.
    fn handle(&mut self, env: &mut Env<'_, '_>, common: &mut Common, event: Event) {
        self.rules.happen(env.now, event);
        self.act(env, common, None);
    }

    /// Performs the actions that the pool's state machine has queued. If a connection attempt has just failed because
    /// of the server, `failure` is the reason.
    fn act(&mut self, env: &mut Env<'_, '_>, common: &mut Common, mut failure: Option<Kind>) {
        while let Some(act) = self.rules.shelf().next_act() {
            match act {
                Act::Open => {
                    if let Err(kind) = self.begin_opening(env, common) {
                        self.rules.happen(env.now, Event::Failed);
                        failure = Some(kind);
                    }
                }
                Act::Close(connection) => {
                    let (id, _) = self.connections.remove(&connection).expect("the connection is in the pool");
                    env.close_connection(id);
                }
                Act::Lend { client, connection } => {
                    env.connections().lend(self.connections[&connection].0, task(client));
                    self.answer(env, common, client, Admission::GoIn);
                }
                Act::TurnAway(client) => {
                    let outcome = if let Some(kind) = failure {
                        env.note_connect_failure(task(client), common.config.to, kind);
                        Outcome::Dependency
                    } else {
                        env.emit(GAVE_UP, 1);
                        Outcome::Timeout
                    };
                    self.answer(env, common, client, Admission::Fail(outcome));
                    self.rules.happen(env.now, Event::Leaves { client, is_sound: true });
                }
            }
        }
        self.follow_up(env, common);
    }

    /// Completes a client's request for a connection with success or failure.
    fn answer(&mut self, env: &mut Env<'_, '_>, common: &mut Common, id: u64, answer: Admission) {
        let Some((client, since)) =
            common.clients.get_mut(&id).and_then(|entry| Some((*entry, entry.waiting_since.take()?)))
        else {
            env.emit(WAIT, 0);
            common.answer = Some(answer);
            return;
        };
        env.emit(WAIT, env.now.since(since).as_nanos());
        env.resume(task(id), answer);
        if client.sessions == 0 {
            common.clients.remove(&id);
        }
    }

    /// Returns the client id of a task's innermost use of the pool, and its connection, if it has one.
    fn client_of(&mut self, common: &Common, task: TaskId) -> Option<(u64, Option<(ConnectionId, ReplicaId)>)> {
        (0..=common.depth).rev().map(|depth| client(task, depth)).find_map(|id| {
            let lent = self.rules.shelf().lent_to(id).map(|number| self.connections[&number]);
            (lent.is_some() || common.clients.contains_key(&id)).then_some((id, lent))
        })
    }

    /// Sets the timer for the pool's next event, and emits the gauges that have changed.
    fn follow_up(&mut self, env: &mut Env<'_, '_>, common: &mut Common) {
        if let Some(next) = self.rules.next()
            && self.wake.is_none_or(|(wake, _)| next < wake)
        {
            if let Some((_, timer)) = self.wake {
                env.cancel(timer);
            }
            self.wake = Some((next, env.after(next.since(env.now), timer_number(self.owner))));
        }
        let levels = self.rules.shelf().levels();
        let before = std::mem::replace(&mut self.levels, levels);
        common.emit_levels(env, before, levels);
    }

    /// Chooses the replica for the next connection, if one is available.
    fn choose(&mut self, env: &mut Env<'_, '_>, common: &Common) -> Option<ReplicaId> {
        self.seed.next_u64();
        env.place_connection(common.config.to, self.at, self.seed)
    }

    /// Opens the minimum number of connections instantly, so that the run starts with a warm pool.
    fn fill(&mut self, env: &mut Env<'_, '_>, common: &mut Common) {
        for _ in 0..common.config.min {
            let Some(to) = self.choose(env, common) else { return };
            if self.open(env, common, to).is_err() {
                return;
            }
        }
    }

    /// Opens a connection to a reachable replica. If the connection is refused, returns the reason.
    fn open(&mut self, env: &mut Env<'_, '_>, common: &mut Common, to: ReplicaId) -> Result<(), Kind> {
        if !env.accepts_connections(self.at, to) {
            return Err(Kind::Refused);
        }
        let refusal = if env.is_listening(to) { Kind::NoConnection } else { Kind::Refused };
        let id = env.open_connection(to).ok_or(refusal)?;
        let number = self.rules.shelf().opened() + 1;
        self.connections.insert(number, (id, to));
        if env.now > Time::ZERO {
            env.emit(OPENED, 1);
        }
        let jitter = self.seed.unit();
        self.handle(env, common, Event::Opened { luck: jitter });
        Ok(())
    }

    /// Starts to open a connection. Fails if the service has no replica to connect to.
    fn begin_opening(&mut self, env: &mut Env<'_, '_>, common: &mut Common) -> Result<(), Kind> {
        let to = self.choose(env, common).ok_or(Kind::NoBackend)?;
        // Check connectivity from the owning replica. A shared pool has no owner: it runs in its own process, which
        // network faults cannot target.
        let added = self.owner.map_or(SimDuration::ZERO, |owner| {
            let rng = RequestRng::new(env.identity(owner)).branch(env.now.as_nanos());
            env.message_delays().connect(common.config.round_trips, Side::Replica(owner), Side::Replica(to), rng)
        });
        let is_reachable = env.are_connected(self.owner, to) && added <= common.config.connect_timeout;
        let round_trip = env.travel(env.place(self.at), env.place(to)) * 2;
        let delay = if is_reachable {
            round_trip * u64::from(common.config.round_trips) + added
        } else {
            common.config.connect_timeout
        };
        self.opening = Some((to, is_reachable));
        common.opening = common.opening.wrapping_add(1);
        common.openings.insert(common.opening, self.owner);
        env.after(delay, u64::from(common.opening) << 1 | 1);
        Ok(())
    }

    fn end_opening(&mut self, env: &mut Env<'_, '_>, common: &mut Common, is_open: bool) {
        let (to, _) = self.opening.take().expect("a connection is being opened");
        let opened = match is_open {
            true => self.open(env, common, to).map_err(Some),
            false if env.has_vanished(to) => Err(Some(Kind::LostNode)),
            false => Err((!env.is_listening(to)).then_some(Kind::Refused)),
        };
        if let Err(failure) = opened {
            self.rules.happen(env.now, Event::Failed);
            self.act(env, common, failure);
        }
    }

    /// Calls the server on behalf of the pool, to log in.
    fn log_in(&self, env: &mut Env<'_, '_>, login: SiteId, to: ReplicaId, number: u32) {
        let user = AccessContext {
            task: TaskId::from_word(0),
            does: 0,
            enter: 0,
            is_errand: false,
            is_wrong: false,
            replica: self.at,
            key: 0,
            seed: self.seed,
            request: self.seed,
            client: RequestClient::NONE,
        };
        env.call(login, to, number, &user);
    }
}

impl<R: Rules> Pools<R> {
    pub(super) fn new(config: PoolConfig, rules: R) -> Pools<R> {
        let common = Common {
            config,
            clients: BTreeMap::new(),
            answer: None,
            depth: 0,
            openings: BTreeMap::new(),
            opening: 0,
            levels: [0; 3],
        };
        Pools { rules, pools: BTreeMap::new(), common }
    }

    /// Creates a replica's pool, unless it exists. The pool then opens its initial connections.
    fn begin(&mut self, env: &mut Env<'_, '_>, at: ReplicaId) {
        let owner = self.common.key(at);
        if self.pools.contains_key(&owner) {
            return;
        }
        let pool = Pool {
            owner,
            rules: self.rules.clone(),
            has_begun: false,
            at,
            seed: self.common.config.seed.branch(if owner.is_some() { env.identity(at) } else { 0 }),
            connections: BTreeMap::new(),
            opening: None,
            wake: Some((env.now, env.after(SimDuration::ZERO, timer_number(owner)))),
            levels: [0; 3],
        };
        self.pools.insert(owner, pool);
    }

    /// Tells the pools which of their connections to `replica` are dead.
    fn lose_connections(
        &mut self,
        env: &mut Env<'_, '_>,
        replica: ReplicaId,
        is_dead: fn(&mut Env<'_, '_>, ConnectionId) -> bool,
    ) {
        for pool in self.pools.values_mut() {
            let dead = pool.connections.iter().filter(|(_, (id, to))| *to == replica && is_dead(env, *id));
            for connection in dead.map(|(number, _)| *number).collect::<Vec<u32>>() {
                pool.handle(env, &mut self.common, Event::Lost(connection));
            }
        }
    }

    /// Closes the pool of a replica whose process has exited.
    fn end(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let Some(pool) = self.pools.remove(&Some(replica)) else { return };
        if let Some((_, timer)) = pool.wake {
            env.cancel(timer);
        }
        self.common.openings.retain(|_, owner| *owner != Some(replica));
        pool.connections.values().for_each(|(id, _)| env.close_connection(*id));
        self.common.emit_levels(env, pool.levels, [0; 3]);
    }
}

impl<R: Rules + 'static> ComponentModel for Pools<R> {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let Pools { pools, common, .. } = self;
        let pool = pools.get_mut(&common.key(user.replica)).expect("a serving process has a pool");
        let known = pool.client_of(common, user.task).map(|(id, _)| id);
        let session = known.and_then(|id| Some((id, common.clients.get_mut(&id).filter(|entry| entry.sessions > 0)?)));
        let id = match session {
            Some((_, client)) if user.does == SESSION => {
                client.sessions += 1;
                return Admission::GoIn;
            }
            Some((id, client)) => {
                client.uses += 1;
                if client.uses > 1 {
                    return Admission::GoIn;
                }
                id
            }
            // The task has no pool session, so give this use its own client id, one nesting level deeper than any
            // enclosing use.
            None => {
                let depth = known.map_or(0, |outer| (outer >> DEPTH) + 1);
                common.depth = common.depth.max(depth);
                client(user.task, depth)
            }
        };
        if user.does == SESSION {
            pool.handle(env, common, Event::Comes(id));
            if common.answer.take().is_some() {
                return Admission::Fail(Outcome::Refused);
            }
            common.clients.insert(id, Client { sessions: 1, ..Client::default() });
            return Admission::GoIn;
        }
        pool.handle(env, common, Event::Asks { client: id, for_transaction: user.does == TRANSACTION });
        match common.answer.take() {
            Some(Admission::Fail(Outcome::Timeout)) => Admission::Fail(Outcome::Refused),
            Some(answer) => answer,
            None => {
                common.clients.entry(id).or_default().waiting_since = Some(env.now);
                Admission::Wait
            }
        }
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        let Pools { pools, common, .. } = self;
        let Some(pool) = pools.get_mut(&common.key(user.replica)) else {
            // The pool was closed when its process exited, so only this task's client entries remain to be removed.
            return (0..=common.depth).for_each(|depth| _ = common.clients.remove(&client(user.task, depth)));
        };
        let (id, lent) = pool.client_of(common, user.task).expect("the task is a client of the pool");
        let mut stays = false;
        if let Some(client) = common.clients.get_mut(&id).filter(|client| client.sessions > 0) {
            let nesting = if user.does == SESSION { &mut client.sessions } else { &mut client.uses };
            *nesting -= 1;
            // Skip releasing the connection if an enclosing use of the pool still needs it, or if the client is still
            // waiting for one.
            if *nesting > 0 || client.waiting_since.is_some() && user.does != SESSION {
                return;
            }
            stays = user.does != SESSION;
        }
        // Do not reuse a connection to a fenced primary, which closes its connections when it becomes a follower.
        let primary = env.primary(common.config.to).filter(|_| !env.keeps_former_primary());
        let is_reusable = lent.is_none_or(|(id, to)| {
            env.connections().take_back(id) && primary.is_none_or(|leader| leader == to || env.is_unfenced(to))
        });
        if stays {
            return pool.handle(env, common, Event::GivesBack { client: id, is_sound: is_reusable });
        }
        common.clients.remove(&id);
        pool.handle(env, common, Event::Leaves { client: id, is_sound: is_reusable });
    }

    /// Handles an abandoned task like one that leaves normally. A task that was still waiting has no connection to
    /// return. If it has an enclosing session, that session is ended afterwards.
    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, _waited: bool) {
        self.leave(env, user);
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let waiting = self.common.clients.values().filter_map(|client| client.waiting_since);
        waiting.map(|since| (WAIT, now.since(since))).collect()
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let Pools { pools, common, .. } = self;
        if number & 1 == 1 {
            let opening = (number >> 1) as u32;
            // Ignore the timer if the pool was closed while the connection was being opened.
            let Some(pool) = common.openings.get(&opening).and_then(|owner| pools.get_mut(owner)) else { return };
            let (to, is_reachable) = pool.opening.expect("a connection is being opened");
            if let Some(login) = common.config.login.filter(|_| is_reachable) {
                return pool.log_in(env, login, to, opening);
            }
            common.openings.remove(&opening);
            return pool.end_opening(env, common, is_reachable);
        }
        let owner = (number > 0).then(|| ReplicaId((number >> 1) as u32 - 1));
        let pool = pools.get_mut(&owner).expect("a removed pool has no timer");
        pool.wake = None;
        if std::mem::replace(&mut pool.has_begun, true) {
            return pool.handle(env, common, Event::Passes);
        }
        if env.now == Time::ZERO {
            pool.fill(env, common);
        }
        pool.handle(env, common, Event::Begins);
    }

    fn answered(&mut self, env: &mut Env<'_, '_>, number: u32, outcome: Outcome) {
        let owner = self.common.openings.remove(&number);
        if let Some(pool) = owner.and_then(|owner| self.pools.get_mut(&owner)) {
            pool.end_opening(env, &mut self.common, outcome.is_ok());
        }
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        let (service, _) = env.upstream(replica);
        if event == ProcessEvent::Ended && self.common.config.validates && env.has_vanished(replica) {
            self.lose_connections(env, replica, |_, _| true);
        }
        if !self.common.config.users.contains(&service) {
            return;
        }
        if event == ProcessEvent::Listens {
            self.begin(env, replica);
        }
        if event != ProcessEvent::Ended {
            return;
        }
        if self.common.config.is_shared {
            env.disown_connections(replica);
        } else {
            self.end(env, replica);
        }
    }

    fn cut(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        self.lose_connections(env, replica, |env, id| env.connections().is_closed(id));
    }
}

/// Returns the number that identifies the timer of `owner`'s pool in `wake`.
fn timer_number(owner: Option<ReplicaId>) -> u64 {
    owner.map_or(0, |replica| (u64::from(replica.number()) + 1) << 1)
}

/// Returns the client id for a task's use of a pool at a nesting depth. The depth is stored in the top byte, which is
/// always zero in a task id.
fn client(task: TaskId, depth: u64) -> u64 {
    task.word() | depth << DEPTH
}

/// Returns the task of a client id.
fn task(client: u64) -> TaskId {
    TaskId::from_word(client & !(u64::MAX << DEPTH))
}
