//! A service's backends together with their balancer: the interface that the simulation uses.
//!
//! The pool counts calls in flight and applies passive health checks and outlier detection. It batches changes, so the
//! balancer is notified at most once between two picks.

use sim_core::{SimDuration, Time};

use super::locality::LocalityRouter;
use super::outliers::OutlierRecords;
use super::passive_health::HealthRecords;
use super::slow_start::Ramp;
use super::{
    BackendId, Backends, Balance, Choice, Follows, Locality, Outliers, PassiveHealth, Picked, Settled, SlowStart,
    WhenFull,
};
use crate::outcome::{ErrorDetail, Outcome};
use crate::place::{Place, Reachability};

/// A set of backends with their balancer and their health, as observed from calls.
#[derive(Clone)]
pub struct Pool {
    backends: Backends,
    balancer: Box<dyn Balance>,
    /// Whether the balancer must be notified of each call.
    notifies_calls: bool,
    health: Option<HealthRecords>,
    outliers: Option<OutlierRecords>,
    /// Whether there are changes of which the balancer has not been notified.
    changed: bool,
    /// Whether backends have been added since the balancer was last notified. The balancer has no state for them yet.
    has_new_backends: bool,
    /// The time at which the balancer was replaced while calls were in flight. The new balancer is not notified of
    /// calls sent earlier.
    notifies_from: Option<Time>,
    /// The state for picks under a per-backend connection limit, if there is one.
    maxconn_state: Option<Box<MaxconnState>>,
    /// The same-zone routing that is applied in front of the balancer.
    locality: Option<Locality>,
    ramp: Option<Box<Ramp>>,
    /// Whether any of `health`, `outliers`, `maxconn_state` and `ramp` is set. The fast path tests this one flag
    /// instead of all four.
    has_extras: bool,
}

#[derive(Clone)]
struct MaxconnState {
    /// The backends that the current call must avoid.
    avoided: Vec<BackendId>,
    /// The backend for which the call must queue, if it cannot use any other.
    waits_for: Option<BackendId>,
}

impl Pool {
    /// A pool without backends.
    pub fn new(balancer: Box<dyn Balance>, health: Option<PassiveHealth>) -> Pool {
        let notifies_calls = balancer.follows() == Follows::Calls;
        Pool {
            backends: Backends::default(),
            balancer,
            notifies_calls,
            has_extras: health.is_some(),
            health: health.map(HealthRecords::new),
            outliers: None,
            changed: true,
            has_new_backends: false,
            notifies_from: None,
            maxconn_state: None,
            locality: None,
            ramp: None,
        }
    }

    /// Limits the calls in flight to each backend.
    pub fn with_maxconn(mut self, most: Option<u32>) -> Pool {
        self.backends.maxconn = most;
        self.maxconn_state = most.map(|_| Box::new(MaxconnState { avoided: Vec::new(), waits_for: None }));
        self.has_extras |= most.is_some();
        self
    }

    /// Applies same-zone routing in front of the current balancer and any later replacement. Call this at most once.
    pub fn with_locality(mut self, locality: Option<Locality>) -> Pool {
        self.locality = locality;
        if locality.is_some() {
            self.set_balancer(Time::ZERO, self.balancer.clone());
        }
        self
    }

    /// Enables slow start for backends with weights up to `max_weight`. The balancer must honour weights: see
    /// [`Balancer::with_slow_start`](super::Balancer::with_slow_start).
    ///
    /// # Panics
    ///
    /// If the pool already has backends.
    pub fn with_slow_start(mut self, slow_start: Option<SlowStart>, max_weight: u32) -> Pool {
        assert!(self.backends.is_empty(), "slow start is set before backends are added");
        self.has_extras |= slow_start.is_some();
        self.ramp = slow_start.map(|settings| Box::new(Ramp::new(settings, max_weight)));
        self
    }

    /// Starts the slow start window of a backend, if the pool has slow start.
    pub fn begin_slow_start(&mut self, now: Time, id: BackendId) {
        if let Some(ramp) = &mut self.ramp {
            ramp.start(now, id);
        }
    }

    /// Converts a backend's configured weight to the scale that the balancer sees.
    fn scaled_weight(&mut self, id: BackendId, weight: u32) -> u32 {
        self.ramp.as_mut().map_or(weight, |ramp| ramp.set_weight(id, weight))
    }

    /// Enables outlier detection.
    pub fn with_outliers(mut self, outliers: Option<Outliers>) -> Pool {
        self.has_extras |= outliers.is_some();
        self.outliers = outliers.map(OutlierRecords::new);
        self
    }

    /// Adds a backend that is up. Ids count from 0 in the order of adding.
    ///
    /// `weight` is the backend's relative share of traffic, or 0 for no traffic. `identity` is the key that hashing
    /// balancers use for the backend, and should be unique.
    pub fn add(&mut self, weight: u32, place: Place, identity: u64) -> BackendId {
        (self.changed, self.has_new_backends) = (true, true);
        if let Some(health) = &mut self.health {
            health.push();
        }
        if let Some(outliers) = &mut self.outliers {
            outliers.push();
        }
        let weight = self.scaled_weight(BackendId(self.backends.len() as u32), weight);
        self.backends.push(weight, place, identity)
    }

    /// Replaces the balancer. The new one is not notified of calls that the previous one sent.
    pub fn set_balancer(&mut self, now: Time, balancer: Box<dyn Balance>) {
        if self.backends.in_flight() > 0 {
            self.notifies_from = Some(now + SimDuration::from_nanos(1));
        }
        let balancer: Box<dyn Balance> = match self.locality {
            Some(locality) => Box::new(LocalityRouter::new(locality, balancer)),
            None => balancer,
        };
        self.notifies_calls = balancer.follows() == Follows::Calls;
        self.balancer = balancer;
        (self.changed, self.has_new_backends) = (true, true);
    }

    /// Returns the state of the backends.
    pub fn backends(&self) -> &Backends {
        &self.backends
    }

    /// Puts a backend in or out of service. When a backend returns to service, its failure history and statistics are
    /// reset.
    pub fn set_up(&mut self, id: BackendId, up: bool) {
        if up && !self.backends.is_up(id) {
            if let Some(health) = &mut self.health {
                health.forget(id);
            }
            self.balancer.renewed(id);
        }
        if let Some(outliers) = self.outliers.as_mut().filter(|_| up != self.backends.is_up(id)) {
            outliers.set_up(id, up);
        }
        self.backends.set_up(id, up);
        self.reopen(id);
    }

    /// Sets the actual reachability of a backend.
    pub fn set_reached(&mut self, id: BackendId, reached: Reachability) {
        self.backends.reach(id, reached);
        self.changed = true;
    }

    /// Whether the backend is out of service and no call is in flight to it.
    pub fn is_idle(&self, id: BackendId) -> bool {
        !self.backends.is_up(id) && self.backends.connections[id.index()] == 0
    }

    /// Reuses a backend that is down for a new replica in the same location.
    ///
    /// Panics if it is up or has calls in flight.
    pub fn replace(&mut self, id: BackendId, weight: u32, identity: u64) {
        assert!(self.is_idle(id), "backend {} is still in use", id.0);
        self.backends.weights[id.index()] = self.scaled_weight(id, weight);
        self.backends.identities[id.index()] = identity;
        self.backends.cpu[id.index()] = 0.0;
        self.backends.memory[id.index()] = 0.0;
        self.changed = true;
    }

    /// Sets the leader, or starts waiting for an election if `leader` is `None`.
    pub fn elect(&mut self, leader: Option<BackendId>) {
        self.backends.elected = leader;
        self.backends.awaits_election = leader.is_none();
    }

    /// Sets a backend's traffic weight. A weight of 0 takes it out of service.
    pub fn set_weight(&mut self, id: BackendId, weight: u32) {
        self.backends.weights[id.index()] = self.scaled_weight(id, weight);
        self.changed = true;
        self.reopen(id);
    }

    /// Records the backend's CPU and memory utilisation, each from 0 to 1.
    pub fn set_signals(&mut self, id: BackendId, cpu: f64, memory: f64) {
        self.backends.cpu[id.index()] = cpu;
        self.backends.memory[id.index()] = memory;
        self.changed = true;
    }

    /// Chooses a backend for a call and counts the call as in flight. Returns `None` if no backend is available.
    ///
    /// Each successful pick must be followed by exactly one [`Pool::settle`].
    #[inline(always)]
    pub fn pick(&mut self, now: Time, choice: &mut Choice<'_>) -> Option<Picked> {
        choice.via = 0;
        if self.has_extras || self.changed {
            return self.pick_with_extras(now, choice);
        }
        let picked = Picked { backend: self.balancer.pick(now, choice, &self.backends)?, via: choice.via };
        self.connect(now, picked);
        Some(picked)
    }

    #[inline(never)]
    fn pick_with_extras(&mut self, now: Time, choice: &mut Choice<'_>) -> Option<Picked> {
        self.catch_up(now);
        if self.maxconn_state.is_some() {
            return self.pick_with_room(now, choice);
        }
        let backend = self.balancer.pick(now, choice, &self.backends)?;
        Some(self.send(now, Picked { backend, via: choice.via }))
    }

    #[cold]
    fn pick_with_room(&mut self, now: Time, choice: &mut Choice<'_>) -> Option<Picked> {
        let Pool { backends, balancer, maxconn_state, .. } = self;
        let MaxconnState { avoided, waits_for } = maxconn_state.as_deref_mut()?;
        let is_full = |id: BackendId| backends.is_full(id);
        let when_full = balancer.when_full();
        avoided.clear();
        avoided.extend(choice.tried);
        if when_full == WhenFull::Another {
            avoided.extend(backends.open_ids().iter().copied().filter(|id| is_full(*id)));
        }
        let mut choice = Choice { tried: avoided, draws: &mut *choice.draws, ..*choice };
        let picked = balancer.pick(now, &mut choice, backends);
        *waits_for = picked.filter(|_| when_full == WhenFull::WaitForIt);
        let backend = picked.filter(|id| !is_full(*id))?;
        let via = choice.via;
        Some(self.send(now, Picked { backend, via }))
    }

    /// Whether any available backend is at its connection limit. If so, a call that found no backend can queue for a
    /// free slot.
    pub fn is_crowded(&self) -> bool {
        self.maxconn_state.is_some() && self.backends.open_ids().iter().any(|id| !self.has_room(*id))
    }

    /// After a failed pick: the backend for which the call must queue, if it cannot use any other.
    pub fn waits_for(&self) -> Option<BackendId> {
        self.maxconn_state.as_ref()?.waits_for
    }

    fn has_room(&self, id: BackendId) -> bool {
        !self.backends.is_full(id)
    }

    /// Whether any backend is in service, even if it is ejected.
    pub fn has_backends_in_service(&self) -> bool {
        (0..self.backends.len() as u32).any(|id| self.backends.is_in_service(BackendId(id)))
    }

    /// The settings of the passive health checks, if there are any.
    pub fn passive_health(&self) -> Option<&PassiveHealth> {
        self.health.as_ref().map(|health| &health.settings)
    }

    /// Whether calls prefer backends near their caller.
    pub fn has_locality(&self) -> bool {
        self.locality.is_some()
    }

    /// Whether a queued call from `caller` may take a free slot of `backend`.
    pub fn allows(&mut self, now: Time, caller: Place, backend: BackendId) -> bool {
        if self.has_locality() {
            self.catch_up(now);
        }
        self.balancer.allows(caller, backend, &self.backends)
    }

    /// Records a retry on the same backend as in flight, even if that backend is out of service. Returns `None` if it
    /// is at its connection limit.
    pub fn repeat(&mut self, now: Time, backend: BackendId) -> Option<Picked> {
        self.has_room(backend).then(|| self.count(now, backend))
    }

    /// Counts a call that bypasses the balancer, such as one on a pooled connection.
    pub fn count(&mut self, now: Time, backend: BackendId) -> Picked {
        // Notify the balancer of new backends first. A pick normally does that, but there may have been no pick yet: a
        // database component can choose a connection's backend without the balancer.
        if self.notifies_calls && self.has_new_backends {
            self.notify_balancer(now);
        }
        self.send(now, Picked { backend, via: 0 })
    }

    /// Counts a call whose backend was not chosen by the balancer. Returns `None` if the backend is out of service or
    /// at its connection limit.
    pub fn take(&mut self, now: Time, backend: BackendId) -> Option<Picked> {
        self.catch_up(now);
        (backend != BackendId::NOBODY && self.backends.is_in_service(backend) && self.has_room(backend))
            .then(|| self.send(now, Picked { backend, via: 0 }))
    }

    /// Readmits backends whose ejection has ended, advances slow start, and notifies the balancer of any change.
    #[inline(always)]
    fn catch_up(&mut self, now: Time) {
        if let Some(health) = &mut self.health {
            let backends = &mut self.backends;
            let changed = &mut self.changed;
            health.release(now, |id| *changed |= backends.reopen(id, false));
        }
        if self.outliers.as_mut().is_some_and(|outliers| outliers.judge(now)) {
            (0..self.backends.len() as u32).for_each(|id| self.reopen(BackendId(id)));
        }
        if let Some(ramp) = self.ramp.as_mut().filter(|ramp| ramp.is_due(now)) {
            self.changed |= ramp.update(now, &mut self.backends.weights);
        }
        if self.changed {
            self.notify_balancer(now);
        }
    }

    fn notify_balancer(&mut self, now: Time) {
        (self.changed, self.has_new_backends) = (false, false);
        self.backends.refresh();
        self.balancer.changed(now, &self.backends);
    }

    #[inline(always)]
    fn connect(&mut self, now: Time, picked: Picked) {
        self.backends.connect(picked.backend);
        if self.notifies_calls && self.notifies_from.is_none_or(|from| now >= from) {
            self.balancer.sent(now, picked, &self.backends);
        }
    }

    #[inline(always)]
    fn send(&mut self, now: Time, picked: Picked) -> Picked {
        self.connect(now, picked);
        if let Some(health) = &mut self.health
            && health.picked(now, picked.backend)
        {
            self.reopen(picked.backend);
        }
        picked
    }

    /// Records how a picked call ended. Panics if that call was not in flight.
    #[inline(always)]
    pub fn settle(&mut self, now: Time, picked: Picked, settled: Settled) {
        self.settle_with(now, picked, settled, || ErrorDetail::of(settled.outcome));
    }

    /// Records how a call ended, like [`settle`](Self::settle), with a closure that supplies the error detail. Only
    /// health checks and outlier detection use the detail.
    #[inline(always)]
    pub fn settle_with(
        &mut self,
        now: Time,
        picked: Picked,
        settled: Settled,
        detail: impl Fn() -> Option<ErrorDetail>,
    ) {
        self.backends.disconnect(picked.backend);
        if self.has_extras {
            self.check_health(now, picked.backend, settled.outcome, detail());
        }
        if self.notifies_calls && self.notifies_from.is_none_or(|from| now >= from + settled.latency) {
            self.balancer.settled(now, picked, &settled, &self.backends);
        }
    }

    #[inline(never)]
    fn check_health(&mut self, now: Time, backend: BackendId, outcome: Outcome, detail: Option<ErrorDetail>) {
        if self.health.as_mut().is_some_and(|health| health.settled(now, backend, outcome, detail)) {
            self.reopen(backend);
        }
        if self.outliers.as_mut().is_some_and(|outliers| outliers.settled(now, backend, outcome, detail)) {
            self.reopen(backend);
        }
    }

    /// Counts a persistent client connection to the backend.
    pub fn hold(&mut self, id: BackendId) {
        self.backends.connect(id);
        // `Balance::sent` is not called for a persistent connection. If the balancer tracks calls, mark the pool as
        // changed so that the balancer rereads the connection counts.
        self.changed |= self.notifies_calls;
    }

    /// Removes `count` persistent client connections from the backend.
    pub fn release(&mut self, id: BackendId, count: u32) {
        (0..count).for_each(|_| self.backends.disconnect(id));
        self.changed |= self.notifies_calls;
    }

    fn reopen(&mut self, id: BackendId) {
        let is_ejected = self.health.as_ref().is_some_and(|health| health.is_ejected(id))
            || self.outliers.as_ref().is_some_and(|outliers| outliers.is_excluded(id));
        self.changed |= self.backends.reopen(id, is_ejected);
    }
}
