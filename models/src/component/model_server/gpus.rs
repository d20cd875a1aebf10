//! GPUs that several models share: who is asked for is loaded first, and those who compute at the same time take turns.
//!
//! Each server has [`Runners`], which say what is in its memory. A task that uses one of the models comes here before, and is inside until
//! it has its answer. A step, or a batch, of a model takes as many times as long as there are models in use meanwhile.
//!
//! Loading takes 30 s and a second more for each 3.5 GB of weights: what vLLM 0.11 needed on A100s for models of 61 GB (47 s) and
//! 236 GB (98 s), measured for "Zero-Reload Model Switching with vLLM Sleep Mode" (blog.vllm.ai, 2025). Its sleep mode, which keeps the
//! weights in the processor's memory, took 3 s and 5 s: write so in `load_time`.
//!
//! Left out: what loading costs those who compute meanwhile.

use std::collections::BTreeMap;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time, forward_check};

use super::runners::{Asked, MEMORY, Needs, News, Runners};
use crate::component::timer::Timer;
use crate::component::{
    AccessContext, Admission, BuildContext, ComponentModel, Env, Guest, Kind, ProcessEvent, Reading, Settings, Use,
};
use crate::ids::{ReplicaId, TaskId};
use crate::outcome::Outcome;
use crate::support::refuse::refuse;

/// The GPUs of each server, where several models share them, by the rules of Ollama. Models say so: `on: "gpus"`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Gpus {
    /// How long a model stays that nobody uses, unless others need its room. If there is none, the model goes first that would stay
    /// least. Default 5min.
    #[serde(default = "keep_alive")]
    pub keep_alive: SimDuration,
    /// The most models that are loaded at once. Default 3, as Ollama has it for one GPU.
    #[serde(default = "max_loaded_models")]
    pub max_loaded_models: usize,
    /// The most requests of a server that wait for their models; who comes then is refused. Default 512.
    #[serde(default = "max_queue")]
    pub max_queue: usize,
}

fn keep_alive() -> SimDuration {
    SimDuration::from_secs(300)
}

fn max_loaded_models() -> usize {
    3
}

fn max_queue() -> usize {
    512
}

/// How long a model takes to load whose weights are so many bytes.
pub(super) fn load_time(weights: f64) -> SimDuration {
    SimDuration::from_secs(30) + SimDuration::from_nanos_f64(weights / 3.5)
}

/// Why a model cannot say how it comes and goes.
pub(super) const OWN_GPUS: &str = "it has its own GPUs, and never leaves them; say which it shares: `on: \"gpus\"`";

/// What is wrong with what a model says of how it comes to shared GPUs, if it is on any, and goes.
pub(super) fn check_guest(
    on: Option<&str>,
    load_time: Option<SimDuration>,
    keep_alive: Option<SimDuration>,
) -> Result<(), SettingsError> {
    refuse!(on.is_none() && load_time.is_some(), "load_time", "{OWN_GPUS}");
    refuse!(on.is_none() && keep_alive.is_some(), "keep_alive", "{OWN_GPUS}");
    refuse!(load_time == Some(SimDuration::ZERO), "load_time", "it takes some time");
    Ok(())
}

const WAIT: u8 = 0;
const WAITING: u8 = 1;

// Of each model.
const LOADED: u8 = 0;
const LOADS: u8 = 1;

impl Settings for Gpus {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.max_loaded_models == 0, "max_loaded_models", "nobody would ever be answered");
        Ok(())
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let longer = format!("\"{}\"", self.keep_alive * 6);
        let more = self.max_loaded_models.saturating_mul(2);
        vec![
            CandidateChange::new("keep_alive", longer, "idle models stay longer"),
            CandidateChange::new("max_loaded_models", more, "more models at once, if there is room"),
        ]
    }

    fn uses(&self) -> &'static [Use] {
        &[]
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            // Of all requests, until their models are there.
            Reading { name: "wait", kind: Kind::Span, better: Better::Lower },
            Reading { name: "waiting", kind: Kind::Level("requests"), better: Better::Lower },
        ]
    }

    fn readings_of_guests(&self) -> &'static [Reading] {
        &[
            // On how many servers.
            Reading { name: "loaded", kind: Kind::Level("servers"), better: Better::Neither },
            // Those that were given up included.
            Reading { name: "loads", kind: Kind::Count("loads"), better: Better::Lower },
        ]
    }

    fn build(&self, surroundings: BuildContext) -> Box<dyn ComponentModel> {
        let needs = surroundings.guests.iter().map(|Guest { footprint, .. }| {
            let (memory, load_time) =
                footprint.memory.zip(footprint.load_time).expect("the settings have been checked");
            Needs {
                memory: (memory.fraction() * f64::from(MEMORY)).round() as u32,
                load_time,
                keep_alive: footprint.keep_alive.unwrap_or(self.keep_alive),
            }
        });
        Box::new(Shared {
            new: Runners::new(needs.collect(), self.max_loaded_models, self.max_queue),
            loaded: vec![0; surroundings.guests.len()],
            models: surroundings.guests,
            servers: BTreeMap::new(),
            waiting: 0,
        })
    }
}

#[derive(Clone)]
struct Server {
    runners: Runners,
    timer: Timer,
    /// How many models are in use.
    computing: u32,
    /// How many requests wait.
    waiting: u64,
}

/// The GPUs of all servers.
#[derive(Clone)]
struct Shared {
    models: Vec<Guest>,
    /// On how many servers each is loaded.
    loaded: Vec<u64>,
    /// Of a server that has done nothing.
    new: Runners,
    servers: BTreeMap<ReplicaId, Server>,
    /// How many requests wait on all of them.
    waiting: u64,
}

impl Shared {
    /// What is due on a server is done, and all who need to know are told.
    fn go_on(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let Shared { models, loaded, servers, .. } = self;
        let Some(server) = servers.get_mut(&replica) else { return };
        server.runners.pass(env.now, |news| match news {
            News::Loading(model) => env.tell_of(&models[model], LOADS, 1),
            News::Loaded(model) => {
                loaded[model] += 1;
                env.tell_of(&models[model], LOADED, loaded[model]);
            }
            News::Unloaded(model) => {
                loaded[model] -= 1;
                env.tell_of(&models[model], LOADED, loaded[model]);
                env.take_turns(&models[model], replica, 0);
            }
            News::Ready(id, waited) => {
                env.emit(WAIT, waited.as_nanos());
                env.resume(TaskId::from_word(id), Admission::GoIn);
            }
        });
        server.timer.set(env, server.runners.next(), u64::from(replica.0));
        let in_use = server.runners.in_use();
        let computing = in_use.clone().count() as u32;
        if computing != server.computing {
            server.computing = computing;
            in_use.for_each(|model| env.take_turns(&models[model], replica, computing));
        }
        let waiting = server.runners.waiting().len() as u64;
        if waiting != server.waiting {
            self.waiting = self.waiting + waiting - server.waiting;
            server.waiting = waiting;
            env.emit(WAITING, self.waiting);
        }
    }
}

impl ComponentModel for Shared {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let new = || Server { runners: self.new.clone(), timer: Timer::default(), computing: 0, waiting: 0 };
        let server = self.servers.entry(user.replica).or_insert_with(new);
        let answer = match server.runners.ask(env.now, user.task.word(), usize::from(user.does)) {
            Asked::Ready => {
                env.emit(WAIT, 0);
                Admission::GoIn
            }
            Asked::Waits => Admission::Wait,
            Asked::Refused => Admission::Fail(Outcome::QueueFull),
        };
        self.go_on(env, user.replica);
        answer
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        self.abandon(env, user, false);
    }

    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, waited: bool) {
        // Otherwise the program has ended, with all models.
        if let Some(server) = self.servers.get_mut(&user.replica) {
            assert!(!waited, "who waits for a model ends only with the program");
            server.runners.leave(env.now, usize::from(user.does));
            self.go_on(env, user.replica);
        }
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let replica = ReplicaId(number as u32);
        self.servers.get_mut(&replica).expect("a server that is gone wakes nobody").timer.has_rung();
        self.go_on(env, replica);
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, program: ProcessEvent) {
        if program != ProcessEvent::Ended {
            return;
        }
        let Some(mut server) = self.servers.remove(&replica) else { return };
        server.timer.stop(env);
        for model in server.runners.loaded() {
            self.loaded[model] -= 1;
            env.tell_of(&self.models[model], LOADED, self.loaded[model]);
        }
        self.waiting -= server.waiting;
        env.emit(WAITING, self.waiting);
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let waiting = self.servers.values().flat_map(|server| server.runners.waiting());
        waiting.map(|since| (WAIT, now.since(since))).collect()
    }
}
