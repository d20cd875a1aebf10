//! Connects model servers to the simulation. Each replica that uses a model has its own model server, from its first
//! request until its process ends.

use std::collections::BTreeMap;

use sim_core::Time;

use super::hardware::Speed;
use crate::component::timer::Timer;
use crate::component::{AccessContext, Admission, ComponentModel, Env, ProcessEvent};
use crate::ids::{ReplicaId, TaskId};
use crate::outcome::Outcome;

/// How fast a program is that stands still: so slow that nothing ends, and what is left can be told from it.
const STILL: Speed = Speed { cpu: 1e-8, gpus: 1e-8 };

/// What a machine says.
#[derive(Clone, Copy, Debug)]
pub(super) enum Said {
    /// A value of a reading.
    Reading(u8, u64),
    /// Whoever asked with this number has the answer.
    Answer(u64),
}

/// What computes on one server: told the time, it knows nothing of the world.
pub(super) trait Machine: Clone {
    /// A request comes, with so many tokens in its prompt and in its answer. False if it is refused.
    fn come(&mut self, now: Time, user: &AccessContext, tokens: (u32, u32)) -> bool;

    /// Nobody waits for this answer any longer.
    fn remove(&mut self, now: Time, id: u64);

    /// When it wants to go on.
    fn next(&self, now: Time) -> Option<Time>;

    /// It goes on, as fast as this.
    fn pass(&mut self, now: Time, speed: Speed, tell: &mut dyn FnMut(Said));

    /// From now on it is as fast as this.
    fn replan(&mut self, now: Time, speed: Speed);

    /// Who asks, if it stops computing what nobody waits for.
    fn asked(&self) -> Vec<u64> {
        Vec::new()
    }

    /// What its first readings are at present, which are levels; 0 for each that it does not have.
    fn levels(&self) -> [u64; 3];

    /// Nothing is cached any longer.
    fn forget(&mut self) {}
}

#[derive(Clone)]
struct Server<M> {
    machine: M,
    levels: [u64; 3],
    timer: Timer,
    /// How many models compute on its GPUs by turns.
    models: u32,
}

impl<M> Server<M> {
    /// How fast it is, on this replica.
    fn speed(&self, env: &Env<'_, '_>, replica: ReplicaId) -> Speed {
        let (cpu, gpus) = env.speeds(replica);
        Speed { cpu, gpus: gpus / f64::from(self.models) }
    }
}

/// The machines of all replicas.
#[derive(Clone)]
pub(super) struct Servers<M> {
    /// One that has done nothing.
    new: M,
    all: BTreeMap<ReplicaId, Server<M>>,
    /// Of all together.
    levels: [u64; 3],
}

impl<M: Machine> Servers<M> {
    pub(super) fn new(new: M) -> Servers<M> {
        Servers { new, all: BTreeMap::new(), levels: [0; 3] }
    }

    fn server(&mut self, replica: ReplicaId) -> &mut Server<M> {
        let new =
            || Server { machine: self.new.clone(), levels: self.new.levels(), timer: Timer::default(), models: 1 };
        self.all.entry(replica).or_insert_with(new)
    }

    /// A machine learns how fast its replica is now.
    fn replan(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let server = self.server(replica);
        let speed = if env.is_paused(replica) { STILL } else { server.speed(env, replica) };
        server.machine.replan(env.now, speed);
        self.settle(env, replica);
    }

    /// Sees to it that a machine goes on when it wants to, and tells what has changed.
    fn settle(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let Some(server) = self.all.get_mut(&replica) else { return };
        // A program that stands still is asked again when it goes on.
        let next = server.machine.next(env.now).filter(|_| !env.is_paused(replica)).map(|at| at.max(env.now));
        server.timer.set(env, next, u64::from(replica.0));
        let levels = server.machine.levels();
        tell_levels(env, &mut self.levels, server.levels, levels);
        server.levels = levels;
    }
}

fn tell_levels(env: &mut Env<'_, '_>, all: &mut [u64; 3], last: [u64; 3], now: [u64; 3]) {
    for ((reading, all), (last, now)) in (0..).zip(all).zip(last.into_iter().zip(now)) {
        if last != now {
            *all = *all + now - last;
            env.emit(reading, *all);
        }
    }
}

impl<M: Machine> ComponentModel for Servers<M> {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let tokens = env.tokens(user);
        if !self.server(user.replica).machine.come(env.now, user, tokens) {
            // Its prompt is too long.
            return Admission::Fail(Outcome::Invalid);
        }
        self.settle(env, user.replica);
        Admission::Wait
    }

    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, _waited: bool) {
        if let Some(server) = self.all.get_mut(&user.replica) {
            server.machine.remove(env.now, user.task.word());
            self.settle(env, user.replica);
        }
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let replica = ReplicaId(number as u32);
        let server = self.all.get_mut(&replica).expect("a machine that is gone wakes nobody");
        server.timer.has_rung();
        // Who has given up has hung up.
        for id in server.machine.asked() {
            let task = TaskId::from_word(id);
            if !env.is_awaited(task) {
                server.machine.remove(env.now, id);
                env.resume(task, Admission::Fail(Outcome::Cancelled));
            }
        }
        let speed = server.speed(env, replica);
        server.machine.pass(env.now, speed, &mut |said| match said {
            Said::Reading(reading, value) => env.emit(reading, value),
            Said::Answer(id) => env.resume(TaskId::from_word(id), Admission::PassOver),
        });
        self.settle(env, replica);
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, program: ProcessEvent) {
        if program != ProcessEvent::Ended {
            return;
        }
        if let Some(mut server) = self.all.remove(&replica) {
            server.timer.stop(env);
            tell_levels(env, &mut self.levels, server.levels, [0; 3]);
        }
    }

    fn take_turns(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, models: u32) {
        if models == 0 {
            return self.changed(env, replica, ProcessEvent::Ended);
        }
        self.server(replica).models = models;
        self.replan(env, replica);
    }

    fn disturbed(&mut self, env: &mut Env<'_, '_>) {
        let replicas: Vec<ReplicaId> = self.all.keys().copied().collect();
        replicas.into_iter().for_each(|replica| self.replan(env, replica));
    }

    fn flush(&mut self, _env: &mut Env<'_, '_>) {
        self.all.values_mut().for_each(|server| server.machine.forget());
    }
}
