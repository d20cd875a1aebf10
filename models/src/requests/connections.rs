//! Pooled connections: their replicas, and the calls that use them.
//!
//! An open connection occupies one connection slot on its replica, and a request that arrives over it uses the same
//! slot. A task that holds a connection calls that replica directly, bypassing the balancer, so a new replica gets no
//! traffic until new connections are opened. If the replica has gone, such calls fail immediately.
//!
//! Not modelled: the limit of one request at a time per connection. Parallel calls share it.

use std::collections::BTreeMap;

use sim_core::sim::Cx;

use super::Requests;
use super::call::Origin;
use crate::ids::{CallId, ComponentId, ReplicaId, ServiceId, TaskId};
use crate::outcome::Outcome;
use crate::service::Replica;
use crate::support::slots::{SlotId, Slots};
use crate::world::{Fact, World};

/// Names a connection while its pool keeps it.
pub(crate) type ConnectionId = SlotId<Connection>;

/// A connection as the world sees it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Connection {
    service: ServiceId,
    /// The replica at its other end.
    pub(crate) to: ReplicaId,
    /// Whether that has let go of it.
    pub(crate) is_cut: bool,
    /// Whether somebody has given up an answer that may still come over it.
    is_owed: bool,
    /// Who has it, and the one that this task has had before and has still.
    holder: Option<TaskId>,
    before: Option<ConnectionId>,
    /// The request that is in its place.
    request: Option<TaskId>,
}

/// All connections that pools keep.
#[derive(Clone, Default)]
pub(crate) struct Connections {
    open: Slots<Connection>,
    /// The last one that each task was lent, by the task's slot. Empty until there is one.
    lent: Vec<Option<ConnectionId>>,
    /// By the request that is in their place, where places are limited.
    in_place: BTreeMap<TaskId, ConnectionId>,
}

impl Connections {
    /// Those that their servers have not let go of.
    pub(crate) fn open(&self) -> impl Iterator<Item = &Connection> {
        self.open.iter().filter(|connection| !connection.is_cut)
    }

    /// Whether one leads there, or did and somebody has it still.
    pub(crate) fn lead_to(&self, replica: ReplicaId) -> bool {
        self.open.iter().any(|connection| connection.to == replica)
    }

    /// One more leads to this replica.
    pub(crate) fn add(&mut self, service: ServiceId, to: ReplicaId) -> ConnectionId {
        let connection =
            Connection { service, to, is_cut: false, is_owed: false, holder: None, before: None, request: None };
        self.open.insert_with(|| connection)
    }

    /// A pool keeps it no longer; says what it was like.
    pub(crate) fn remove(&mut self, id: ConnectionId) -> Connection {
        self.take_back(id);
        let connection = self.open[id];
        self.open.remove(id);
        connection
    }

    /// A task has it from now on.
    pub(crate) fn lend(&mut self, id: ConnectionId, task: TaskId) {
        let before = self.last_of(task);
        let connection = &mut self.open[id];
        (connection.holder, connection.before) = (Some(task), before);
        if self.lent.len() <= task.index() {
            self.lent.resize(task.index() + 1, None);
        }
        self.lent[task.index()] = Some(id);
    }

    /// The connection that a task was lent last, of those that it has.
    fn last_of(&self, task: TaskId) -> Option<ConnectionId> {
        let last = *self.lent.get(task.index())?;
        last.filter(|id| self.open.get(*id).is_some_and(|connection| connection.holder == Some(task)))
    }

    /// All that a task has, the last first.
    fn of(&self, task: TaskId) -> impl Iterator<Item = ConnectionId> {
        std::iter::successors(self.last_of(task), |id| self.open[*id].before)
    }

    /// Some of those who have connections are gone, with answers still to come.
    fn disown(&mut self, is_gone: impl Fn(TaskId) -> bool) {
        for id in self.open.ids().collect::<Vec<ConnectionId>>() {
            let connection = &mut self.open[id];
            connection.is_owed |= connection.holder.is_some_and(&is_gone);
        }
    }

    /// Nobody has it any more. False if it is of no use to others either.
    pub(crate) fn take_back(&mut self, id: ConnectionId) -> bool {
        let Connection { holder, before, is_cut, is_owed, .. } = self.open[id];
        if let Some(task) = holder {
            let next = self.of(task).find(|next| self.open[*next].before == Some(id));
            match next {
                Some(next) => self.open[next].before = before,
                None => self.lent[task.index()] = before,
            }
            self.open[id].holder = None;
        }
        !is_cut && !is_owed
    }
}

impl Connection {
    /// Whether it takes a place on its replica besides those of requests.
    pub(crate) fn has_place(&self) -> bool {
        !self.is_cut && self.request.is_none()
    }
}

impl Requests {
    /// A replica's program has ended: nobody will hear what comes over the connections that its tasks have.
    pub(crate) fn disown_connections(&mut self, replica: ReplicaId) {
        let Requests { connections, tasks, .. } = self;
        connections.disown(|task| tasks.get(task).is_some_and(|task| task.replica() == replica));
    }

    /// The connection that a call goes over, if who makes it has one to that service.
    #[inline]
    pub(crate) fn connection_of(&self, id: CallId) -> Option<(ConnectionId, Connection)> {
        if self.connections.lent.is_empty() { None } else { self.find_connection(id) }
    }

    fn find_connection(&self, id: CallId) -> Option<(ConnectionId, Connection)> {
        let mut call = self.calls.get(id)?;
        while let Origin::Fork(of, _) = call.origin {
            call = self.calls.get(of)?;
        }
        let Origin::Task(task, _) = call.origin else { return None };
        let service = self.target(call.site).1;
        let mut own = self.connections.of(task).map(|id| (id, self.connections.open[id]));
        own.find(|(_, connection)| connection.service == service)
    }

    /// Somebody waits for an answer no longer: if it comes over a connection, nobody else can have that.
    pub(super) fn give_up(&mut self, id: CallId) {
        if let Some((connection, _)) = self.connection_of(id) {
            self.connections.open[connection].is_owed = true;
        }
    }
}

impl World {
    /// Sends one attempt of a call over a connection, to whoever is at its other end.
    pub(super) fn send_over(&mut self, cx: &mut Cx<'_, World>, id: CallId, over: Connection) {
        let call = &mut self.requests.calls[id];
        call.attempts += 1;
        call.picked = None;
        if over.is_cut {
            return self.settle(cx, id, Outcome::Reset);
        }
        let Replica { backend, upstream, .. } = self.servers[over.to];
        (call.upstream, call.picked) = (upstream, Some(self.servers.pool_of(over.to).count(cx.now, backend)));
        self.servers[over.service].asked += 1;
        cx.emit(Fact::Sent { service: over.service, call: id });
        (call.sent, call.in_flight) = (cx.now, true);
        self.dispatch(cx, id, over.to);
    }

    /// A request that has come over a connection is in its place, where places are limited.
    #[inline]
    pub(super) fn enter_place(&mut self, id: TaskId) {
        let found = self.requests.connection_of(self.requests.tasks[id].call);
        let is_limited = |service: ServiceId| self.servers[service].settings.connections.is_some();
        if let Some((connection, _)) = found.filter(|(_, found)| found.has_place() && is_limited(found.service)) {
            let Connections { open, in_place, .. } = &mut self.requests.connections;
            open[connection].request = Some(id);
            in_place.insert(id, connection);
            self.servers.count_connection(open[connection].to, false);
        }
    }

    /// That request ends.
    #[inline]
    pub(super) fn leave_place(&mut self, id: TaskId) {
        let Connections { open, in_place, .. } = &mut self.requests.connections;
        if in_place.is_empty() {
            return;
        }
        // It may have been closed meanwhile: the request was in a place of its own then.
        if let Some(connection) = in_place.remove(&id).and_then(|id| open.get_mut(id)) {
            connection.request = None;
            if !connection.is_cut {
                self.servers.count_connection(connection.to, true);
            }
        }
    }

    /// A replica lets go of all connections that pools have to it.
    pub(crate) fn cut_connections(&mut self, cx: &mut Cx<'_, World>, of: ReplicaId) {
        let Connections { open, .. } = &mut self.requests.connections;
        let cut: Vec<ConnectionId> = open.ids().filter(|id| open[*id].to == of && !open[*id].is_cut).collect();
        if cut.is_empty() {
            return;
        }
        for id in cut {
            self.servers.disconnect(of, open[id].has_place());
            open[id].is_cut = true;
        }
        let components: Vec<ComponentId> = self.components.ids().collect();
        for id in components {
            self.ask_component(cx, id, |component, env| component.cut(env, of));
        }
    }
}
