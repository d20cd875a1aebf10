//! The event loop and the path of a call: balancing, network, steps, timeout and retry.
//!
//! The shop never runs out of workers or prefetch slots, so those limits are assertions and nothing waits for them.

use sim_core::{RequestRng, Time};

use crate::cache::Cache;
use crate::cpu::Core;
use crate::draws::{Draws, backoff};
use crate::events::{Event, Events};
use crate::measure::{INTERVAL, Measure};
use crate::system::{
    CLIENT, Endpoint, MAILER, POSTGRES, PREFETCH, Place, REPLICAS_MAX, SERVICES, Step, WORKERS, WORKLOADS,
    network_latency,
};

#[derive(Clone, Copy)]
enum Caller {
    Workload(u32),
    Task(u32),
    Queue,
    /// The attempt has timed out, but its task still runs.
    Gone,
}

/// One attempt of a call, and the task that serves it.
#[derive(Clone, Copy)]
struct Call {
    endpoint: &'static Endpoint,
    caller: Caller,
    from: Place,
    seed: RequestRng,
    /// The branch of `seed` for this attempt.
    rng: RequestRng,
    key: usize,
    began: u64,
    attempt: u8,
    deadline: u64,
    task: Task,
}

#[derive(Clone, Copy, Default)]
struct Task {
    replica: u32,
    place: Place,
    network_latency: u64,
    step: u8,
    calls_made: u8,
    calls_pending: u8,
    has_failed: bool,
}

#[derive(Default)]
struct Replica {
    core: Core,
    busy: u32,
}

pub(crate) struct Shop {
    now: u64,
    events: Events,
    draws: Draws,
    calls: Vec<Call>,
    free_calls: Vec<u32>,
    replicas: [Replica; SERVICES.len() * REPLICAS_MAX],
    /// Each service's next replica in the round robin.
    turns: [usize; SERVICES.len()],
    /// No deadline is earlier than this. Timeouts are rare, so all calls share one timer.
    timeout_check: u64,
    cache: Cache,
    measure: Measure,
}

impl Shop {
    pub(crate) fn new(end: u64) -> Shop {
        Shop {
            now: 0,
            events: Events::default(),
            draws: Draws::new(),
            calls: Vec::new(),
            free_calls: Vec::new(),
            replicas: std::array::from_fn(|_| Replica::default()),
            turns: [0; SERVICES.len()],
            timeout_check: u64::MAX,
            cache: Cache::new(),
            measure: Measure::new(end),
        }
    }

    /// Returns the measurements and the number of events.
    pub(crate) fn run(mut self, end: u64) -> (Measure, u64) {
        for workload in 0..WORKLOADS.len() {
            self.events.push(self.draws.next_arrival(workload), Event::Arrive(workload as u32));
        }

        let mut events = 0;
        for interval in 1..=end / INTERVAL {
            while let Some((now, event)) = self.events.pop_until(interval * INTERVAL) {
                self.now = now;
                events += 1;
                match event {
                    Event::Arrive(workload) => self.arrive(workload),
                    Event::Reach(id) => self.reach(id),
                    Event::WorkDone(replica) => self.finish_work(replica),
                    Event::Wake(id) => self.run_steps(id),
                    Event::Reply(id) => self.settle(id, !self.calls[id as usize].task.has_failed),
                    Event::Retry(id) => self.retry(id),
                    Event::CheckTimeouts => self.check_timeouts(),
                }
            }
            self.measure.sample(interval * INTERVAL);
        }
        (self.measure, events)
    }

    fn arrive(&mut self, workload: u32) {
        let index = workload as usize;
        self.events.push(self.draws.next_arrival(index), Event::Arrive(workload));

        let (seed, key) = self.draws.request(index);
        self.measure.workloads[index].begun += 1;
        self.begin(WORKLOADS[index].2, Caller::Workload(workload), CLIENT, seed, key);
    }

    #[inline(always)]
    fn begin(&mut self, endpoint: &'static Endpoint, caller: Caller, from: Place, seed: RequestRng, key: usize) {
        self.measure.services[endpoint.service].begun += 1;
        let task = Task::default();
        let call = Call {
            endpoint,
            caller,
            from,
            seed,
            rng: seed.branch(1),
            key,
            began: self.now,
            attempt: 1,
            deadline: u64::MAX,
            task,
        };
        let id = self.insert(call);
        self.send(id);
    }

    #[inline(always)]
    fn insert(&mut self, call: Call) -> u32 {
        let Some(id) = self.free_calls.pop() else {
            self.calls.push(call);
            return self.calls.len() as u32 - 1;
        };
        self.calls[id as usize] = call;
        id
    }

    fn retry(&mut self, id: u32) {
        let call = &mut self.calls[id as usize];
        call.attempt += 1;
        call.rng = call.seed.branch(call.attempt.into());
        self.send(id);
    }

    #[inline(always)]
    fn send(&mut self, id: u32) {
        let call = &mut self.calls[id as usize];
        let service = call.endpoint.service;
        let places = SERVICES[service].1;
        let turn = self.turns[service];
        // The database's leader takes all reads and writes.
        self.turns[service] = if service == POSTGRES || turn + 1 == places.len() { 0 } else { turn + 1 };

        let replica = (service * REPLICAS_MAX + turn) as u32;
        let place = places[turn];
        call.task = Task { replica, place, network_latency: network_latency(call.from, place), ..Task::default() };
        self.events.push(self.now + call.task.network_latency, Event::Reach(id));

        let deadline = self.now.saturating_add(call.endpoint.timeout);
        call.deadline = deadline;
        if deadline < self.timeout_check {
            self.events.cancel(Event::CheckTimeouts);
            self.events.push(deadline, Event::CheckTimeouts);
            self.timeout_check = deadline;
        }
    }

    fn reach(&mut self, id: u32) {
        let Call { endpoint, task, .. } = self.calls[id as usize];
        let replica = &mut self.replicas[task.replica as usize];
        replica.busy += 1;
        assert!(replica.busy <= if endpoint.service == MAILER { PREFETCH } else { WORKERS }, "a replica is full");

        self.measure.services[endpoint.service].busy.rise(Time::from_nanos(self.now));
        self.run_steps(id);
    }

    /// Runs a task until it waits or responds.
    fn run_steps(&mut self, id: u32) {
        loop {
            let call = &mut self.calls[id as usize];
            let Some(step) = call.endpoint.steps.get(usize::from(call.task.step)) else { return self.respond(id) };
            call.task.step += 1;

            let Task { replica, place, .. } = call.task;
            let Call { rng, key, .. } = *call;
            match *step {
                Step::Work(work) => return self.start_work(id, replica, work),
                Step::RandomWork(index) => return self.start_work(id, replica, self.draws.duration(index, rng)),
                Step::Sleep(sleep) => return self.events.push(self.now + sleep, Event::Wake(id)),
                Step::RandomSleep(index) => {
                    return self.events.push(self.now + self.draws.duration(index, rng), Event::Wake(id));
                }
                Step::Call(endpoint) => {
                    let seed = rng.branch(call.task.calls_made.into());
                    call.task.calls_made += 1;
                    call.task.calls_pending += 1;
                    self.begin(endpoint, Caller::Task(id), place, seed, key);
                }
                Step::Join => return,
                Step::Lookup => {
                    self.measure.cache_lookups += 1;
                    if self.cache.lookup(self.now, key) {
                        self.measure.cache_hits += 1;
                        return self.respond(id);
                    }
                }
                Step::Store => self.cache.store(self.now, key),
                // The consumer draws nothing, so it needs no branch of the seed.
                Step::Publish(endpoint) => self.begin(endpoint, Caller::Queue, place, rng, key),
            }
        }
    }

    #[inline(always)]
    fn start_work(&mut self, id: u32, replica: u32, work: u64) {
        let core = &mut self.replicas[replica as usize].core;
        if core.is_idle() {
            self.measure.services[replica as usize / REPLICAS_MAX].cpu.rise(Time::from_nanos(self.now));
        } else {
            self.events.cancel(Event::WorkDone(replica));
        }

        core.start(self.now, work, id);
        self.events.push(core.due(), Event::WorkDone(replica));
    }

    fn finish_work(&mut self, replica: u32) {
        let core = &mut self.replicas[replica as usize].core;
        let id = core.finish(self.now);
        if core.is_idle() {
            self.measure.services[replica as usize / REPLICAS_MAX].cpu.fall(Time::from_nanos(self.now));
        } else {
            self.events.push(core.due(), Event::WorkDone(replica));
        }

        self.run_steps(id);
    }

    #[inline(always)]
    fn respond(&mut self, id: u32) {
        let Call { endpoint, task, .. } = self.calls[id as usize];
        self.replicas[task.replica as usize].busy -= 1;
        self.measure.services[endpoint.service].busy.fall(Time::from_nanos(self.now));
        self.events.push(self.now + task.network_latency, Event::Reply(id));
    }

    /// Ends an attempt, and either retries the call or gives its outcome to the caller.
    #[inline(always)]
    fn settle(&mut self, id: u32, is_ok: bool) {
        let Call { endpoint, caller, seed, began, attempt, .. } = self.calls[id as usize];
        self.calls[id as usize].deadline = u64::MAX;
        if matches!(caller, Caller::Gone) {
            return self.free_calls.push(id);
        }
        if !is_ok && attempt < endpoint.attempts {
            return self.events.push(self.now + backoff(seed), Event::Retry(id));
        }

        self.free_calls.push(id);
        self.measure.services[endpoint.service].end(is_ok, self.now - began);
        match caller {
            Caller::Workload(workload) => self.measure.workloads[workload as usize].end(is_ok, self.now - began),
            Caller::Task(parent) if is_ok || endpoint.is_optional => {
                let task = &mut self.calls[parent as usize].task;
                task.calls_pending -= 1;
                if task.calls_pending == 0 {
                    self.run_steps(parent);
                }
            }
            Caller::Task(parent) => {
                let task = &mut self.calls[parent as usize].task;
                assert_eq!(task.calls_pending, 1, "a call fails only after its parallel call has ended");
                task.has_failed = true;
                self.respond(parent);
            }
            Caller::Queue | Caller::Gone => {}
        }
    }

    fn check_timeouts(&mut self) {
        while let Some(call) = self.calls.iter_mut().find(|call| call.deadline <= self.now) {
            // The task keeps its record, and the caller's side continues in a copy.
            let copy = *call;
            call.caller = Caller::Gone;
            call.deadline = u64::MAX;
            let id = self.insert(copy);
            self.settle(id, false);
        }

        self.timeout_check = self.calls.iter().map(|call| call.deadline).min().unwrap_or(u64::MAX);
        self.events.push(self.timeout_check, Event::CheckTimeouts);
    }
}
