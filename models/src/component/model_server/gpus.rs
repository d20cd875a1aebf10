//! GPUs shared by several models: models are loaded on demand, and active models time-share the GPUs.
//!
//! Each replica has [`Runners`], which track the loaded models. A task enters this component before it uses a model,
//! and stays until it has its response. A model's step or batch time is multiplied by the number of models in use.
//!
//! Loading takes 30 s plus 1 s per 3.5 GB of weights. This fits vLLM 0.11 on A100s with models of 61 GB (47 s) and 236
//! GB (98 s), measured in "Zero-Reload Model Switching with vLLM Sleep Mode" (blog.vllm.ai, 2025). Sleep mode, which
//! keeps the weights in host memory, took 3 s and 5 s; set `load_time` to model it.
//!
//! Not modelled: the slowdown of running models while another one loads.

use std::collections::BTreeMap;

use gameday_algorithms::ids::{ReplicaId, TaskId};
use gameday_algorithms::outcome::Outcome;
use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{SettingsError, SimDuration, Time};

use super::model_loading::{AcquireResult, LoadEvent, MEMORY, ModelRequirements, Runners};
use crate::component::timer::Timer;
use crate::component::{
    AccessContext, Admission, BuildContext, ComponentModel, Env, Guest, Kind, ProcessEvent, Reading, Settings, Use,
};

/// The GPUs of each replica, shared by several models and scheduled as in Ollama. A model selects them by name, as in
/// `on: "gpus"`.
///
/// Limitations: loading a model does not slow down the others, and is never cancelled. The 20% of memory that Ollama
/// leaves free, the delay in releasing GPU memory and partial offloading to host memory are not modelled.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Gpus {
    /// How long an idle model stays loaded, unless its memory is needed. When memory runs out, the model with the
    /// shortest keep-alive is unloaded first. Default: 5min. Upstream: Ollama `OLLAMA_KEEP_ALIVE`.
    #[serde(default = "keep_alive")]
    pub keep_alive: SimDuration,
    /// Maximum number of models loaded at once. Default: 3, as in Ollama with one GPU.
    /// Upstream: Ollama `OLLAMA_MAX_LOADED_MODELS`.
    #[serde(default = "max_loaded_models")]
    pub max_loaded_models: usize,
    /// Maximum number of requests per replica that wait for a model to load. Further requests are rejected. Default:
    /// 512. Upstream: Ollama `OLLAMA_MAX_QUEUE`.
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

/// Returns the load time of a model, given the size of its weights in bytes.
pub(super) fn load_time(weights: f64) -> SimDuration {
    SimDuration::from_secs(30) + SimDuration::from_nanos_f64(weights / 3.5)
}

/// The error message for a setting that applies only to models on shared GPUs.
pub(super) const OWN_GPUS: &str = "applies only to a model on shared GPUs; name them with `on: \"gpus\"`";

/// Validates a model's `load_time` and `keep_alive`, which are allowed only on shared GPUs.
pub(super) fn check_guest(
    on: Option<&str>,
    load_time: Option<SimDuration>,
    keep_alive: Option<SimDuration>,
) -> Result<(), SettingsError> {
    refuse!(on.is_none() && load_time.is_some(), "load_time", "{OWN_GPUS}");
    refuse!(on.is_none() && keep_alive.is_some(), "keep_alive", "{OWN_GPUS}");
    refuse!(load_time == Some(SimDuration::ZERO), "load_time", "must be greater than 0s");
    Ok(())
}

const WAIT: u8 = 0;
const WAITING: u8 = 1;

// Indices of the per-model metrics.
const LOADED: u8 = 0;
const LOADS: u8 = 1;

impl Settings for Gpus {
    fn validate(&self) -> Result<(), SettingsError> {
        refuse!(self.max_loaded_models == 0, "max_loaded_models", "must be at least 1");
        Ok(())
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let longer = format!("\"{}\"", self.keep_alive * 6);
        let more = self.max_loaded_models.saturating_mul(2);
        vec![
            CandidateChange::new("keep_alive", longer, "a longer keep-alive for idle models"),
            CandidateChange::new("max_loaded_models", more, "a higher limit on loaded models"),
        ]
    }

    fn uses(&self) -> &'static [Use] {
        &[]
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            // The time that a request waits for its model to load. Requests whose model is already loaded count as
            // zero.
            Reading { name: "wait", kind: Kind::Span, better: Better::Lower },
            Reading { name: "waiting", kind: Kind::Level("requests"), better: Better::Lower },
        ]
    }

    fn readings_of_guests(&self) -> &'static [Reading] {
        &[
            // The number of replicas on which the model is loaded.
            Reading { name: "loaded", kind: Kind::Level("servers"), better: Better::Neither },
            // The number of model loads started, including cancelled loads.
            Reading { name: "loads", kind: Kind::Count("loads"), better: Better::Lower },
        ]
    }

    fn build(&self, context: BuildContext) -> Box<dyn ComponentModel> {
        let needs = context.guests.iter().map(|Guest { footprint, .. }| {
            let (memory, load_time) =
                footprint.memory.zip(footprint.load_time).expect("the settings have been checked");
            ModelRequirements {
                memory: (memory.fraction() * f64::from(MEMORY)).round() as u32,
                load_time,
                keep_alive: footprint.keep_alive.unwrap_or(self.keep_alive),
            }
        });
        Box::new(SharedGpus {
            template: Runners::new(needs.collect(), self.max_loaded_models, self.max_queue),
            loaded: vec![0; context.guests.len()],
            models: context.guests,
            servers: BTreeMap::new(),
            waiting: 0,
        })
    }
}

#[derive(Clone)]
struct Server {
    runners: Runners,
    timer: Timer,
    /// The number of models that are currently running requests on this server's GPUs.
    computing: u32,
    /// The number of requests waiting for a model to load.
    waiting: u64,
}

/// The GPUs of all servers.
#[derive(Clone)]
struct SharedGpus {
    models: Vec<Guest>,
    /// The number of replicas on which each model is loaded.
    loaded: Vec<u64>,
    /// The initial state, which is cloned for each new replica.
    template: Runners,
    servers: BTreeMap<ReplicaId, Server>,
    /// The total number of waiting requests on all replicas.
    waiting: u64,
}

impl SharedGpus {
    /// Processes a replica's due loads and unloads, updates the metrics, and notifies the affected tasks and models.
    fn advance(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId) {
        let SharedGpus { models, loaded, servers, .. } = self;
        let Some(server) = servers.get_mut(&replica) else { return };
        server.runners.advance(env.now, |event| match event {
            LoadEvent::Loading(model) => env.emit_for_guest(&models[model], LOADS, 1),
            LoadEvent::Loaded(model) => {
                loaded[model] += 1;
                env.emit_for_guest(&models[model], LOADED, loaded[model]);
            }
            LoadEvent::Unloaded(model) => {
                loaded[model] -= 1;
                env.emit_for_guest(&models[model], LOADED, loaded[model]);
                env.take_turns(&models[model], replica, 0);
            }
            LoadEvent::Ready(id, waited) => {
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

impl ComponentModel for SharedGpus {
    fn enter(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) -> Admission {
        let new = || Server { runners: self.template.clone(), timer: Timer::default(), computing: 0, waiting: 0 };
        let server = self.servers.entry(user.replica).or_insert_with(new);
        let answer = match server.runners.acquire(env.now, user.task.word(), usize::from(user.does)) {
            AcquireResult::Ready => {
                env.emit(WAIT, 0);
                Admission::GoIn
            }
            AcquireResult::Waits => Admission::Wait,
            AcquireResult::Refused => Admission::Fail(Outcome::QueueFull),
        };
        self.advance(env, user.replica);
        answer
    }

    fn leave(&mut self, env: &mut Env<'_, '_>, user: &AccessContext) {
        self.abandon(env, user, false);
    }

    fn abandon(&mut self, env: &mut Env<'_, '_>, user: &AccessContext, waited: bool) {
        // Do nothing if the replica has no entry: its process has exited, which unloaded all its models.
        if let Some(server) = self.servers.get_mut(&user.replica) {
            assert!(!waited, "a request waiting for a model ends only with its process");
            server.runners.leave(env.now, usize::from(user.does));
            self.advance(env, user.replica);
        }
    }

    fn wake(&mut self, env: &mut Env<'_, '_>, number: u64) {
        let replica = ReplicaId(number as u32);
        self.servers.get_mut(&replica).expect("a removed server has no timer").timer.mark_fired();
        self.advance(env, replica);
    }

    fn changed(&mut self, env: &mut Env<'_, '_>, replica: ReplicaId, event: ProcessEvent) {
        if event != ProcessEvent::Ended {
            return;
        }
        let Some(mut server) = self.servers.remove(&replica) else { return };
        server.timer.stop(env);
        for model in server.runners.loaded() {
            self.loaded[model] -= 1;
            env.emit_for_guest(&self.models[model], LOADED, self.loaded[model]);
        }
        self.waiting -= server.waiting;
        env.emit(WAITING, self.waiting);
    }

    fn unfinished(&self, now: Time) -> Vec<(u8, SimDuration)> {
        let waiting = self.servers.values().flat_map(|server| server.runners.waiting());
        waiting.map(|since| (WAIT, now.since(since))).collect()
    }
}
