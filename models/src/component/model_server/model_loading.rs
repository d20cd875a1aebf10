//! Loading and unloading of models on the GPUs of one replica.
//!
//! A request for a loaded model is admitted immediately. All other requests wait in one queue, and models are loaded
//! one at a time for the request at its head. If there is no space, an idle model is unloaded: the one with the
//! shortest keep-alive, with ties broken by name. If all models are in use, one is marked for unloading, and the queue
//! waits until it has no requests. A continuously busy model can therefore starve all others.
//!
//! Source: Ollama's scheduler (`server/sched.go`).
//!
//! Not modelled: the 20% of memory that Ollama leaves free, the second that a GPU takes to release memory, models
//! partly offloaded to host memory, and cancelling a load that no request waits for.

use std::collections::VecDeque;

use sim_core::{SimDuration, Time};

/// The memory and timing parameters of a model.
#[derive(Clone, Copy, Debug)]
pub(super) struct ModelRequirements {
    /// The model's memory use, in millionths of the GPUs' memory.
    pub(super) memory: u32,
    /// The time to load the model.
    pub(super) load_time: SimDuration,
    /// How long the model stays loaded while idle.
    pub(super) keep_alive: SimDuration,
}

/// The result of requesting a model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AcquireResult {
    /// The model is already loaded.
    Ready,
    /// The request is queued.
    Waits,
    /// The request is rejected because the queue is full.
    Refused,
}

/// An event in the loading and unloading of models.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LoadEvent {
    /// A model begins to load.
    Loading(usize),
    /// A model has finished loading.
    Loaded(usize),
    /// A model was unloaded.
    Unloaded(usize),
    /// The model of a queued request is ready: the request id and its waiting time.
    Ready(u64, SimDuration),
}

/// A model that is loaded.
#[derive(Clone, Copy, Debug)]
struct Runner {
    model: usize,
    /// The number of requests that are using the model.
    users: u32,
    keep_alive: SimDuration,
    /// The time at which the model will be unloaded if it stays idle.
    expires: Time,
}

#[derive(Clone, Copy, Debug)]
struct Pending {
    id: u64,
    model: usize,
    since: Time,
}

/// Tracks which models are loaded on one replica's GPUs, and which requests wait for a model.
#[derive(Clone, Debug)]
pub(super) struct Runners {
    /// The models, sorted by name.
    models: Vec<ModelRequirements>,
    max_loaded: usize,
    max_queue: usize,
    loaded: Vec<Runner>,
    pending: VecDeque<Pending>,
    /// When the model for the request at the head of the queue finishes loading.
    loading: Option<Time>,
    /// Whether the queue is blocked until a model that is in use can be unloaded.
    is_blocked: bool,
}

impl Runners {
    /// Creates the state of a replica with no model loaded.
    pub(super) fn new(models: Vec<ModelRequirements>, max_loaded: usize, max_queue: usize) -> Runners {
        let loaded = Vec::new();
        let pending = VecDeque::new();
        Runners { models, max_loaded, max_queue, loaded, pending, loading: None, is_blocked: false }
    }

    /// Requests a model. A queued request is reported as ready by a later call of [`Runners::advance`].
    pub(super) fn acquire(&mut self, now: Time, id: u64, model: usize) -> AcquireResult {
        if let Some(runner) = self.runner(model) {
            runner.users += 1;
            return AcquireResult::Ready;
        }
        // The request at the head is already being served, so it does not count towards the queue limit.
        if self.pending.len() > self.max_queue {
            return AcquireResult::Refused;
        }
        self.pending.push_back(Pending { id, model, since: now });
        AcquireResult::Waits
    }

    /// Releases a model after a request has used it.
    pub(super) fn leave(&mut self, now: Time, model: usize) {
        let runner = self.runner(model).expect("a model in use is not unloaded");
        runner.users -= 1;
        runner.expires = now + runner.keep_alive;
    }

    /// Returns when [`Runners::advance`] must be called next.
    pub(super) fn next(&self) -> Option<Time> {
        let idle = self.loaded.iter().filter(|runner| runner.users == 0);
        idle.map(|runner| runner.expires).chain(self.loading).min()
    }

    /// Unloads expired models, completes loads and serves the queue.
    pub(super) fn advance(&mut self, now: Time, mut emit: impl FnMut(LoadEvent)) {
        while let Some(index) = self.loaded.iter().position(|runner| runner.users == 0 && runner.expires <= now) {
            self.unload(index, &mut emit);
        }
        while !self.is_blocked
            && let Some(&Pending { id, model, since }) = self.pending.front()
        {
            if let Some(ends) = self.loading {
                if ends > now {
                    return;
                }
                self.loading = None;
                let keep_alive = self.models[model].keep_alive;
                self.loaded.push(Runner { model, users: 0, keep_alive, expires: now });
                emit(LoadEvent::Loaded(model));
            }
            if let Some(runner) = self.runner(model) {
                runner.users += 1;
                self.pending.pop_front();
                emit(LoadEvent::Ready(id, now.since(since)));
            } else if self.has_room(model) {
                self.loading = Some(now + self.models[model].load_time);
                emit(LoadEvent::Loading(model));
            } else {
                self.make_room(&mut emit);
            }
        }
    }

    /// Returns the indices of the models that are in use.
    pub(super) fn in_use(&self) -> impl Iterator<Item = usize> + Clone {
        self.loaded.iter().filter(|runner| runner.users > 0).map(|runner| runner.model)
    }

    /// Returns the indices of the loaded models.
    pub(super) fn loaded(&self) -> impl Iterator<Item = usize> {
        self.loaded.iter().map(|runner| runner.model)
    }

    /// Returns the arrival time of each queued request.
    pub(super) fn waiting(&self) -> impl ExactSizeIterator<Item = Time> {
        self.pending.iter().map(|request| request.since)
    }

    fn runner(&mut self, model: usize) -> Option<&mut Runner> {
        self.loaded.iter_mut().find(|runner| runner.model == model)
    }

    fn has_room(&self, model: usize) -> bool {
        let taken: u32 = self.loaded().map(|model| self.models[model].memory).sum();
        self.loaded.len() < self.max_loaded && taken + self.models[model].memory <= MEMORY
    }

    fn make_room(&mut self, emit: &mut impl FnMut(LoadEvent)) {
        let least = |(_, runner): &(usize, &mut Runner)| (runner.users > 0, runner.keep_alive, runner.model);
        let found = self.loaded.iter_mut().enumerate().min_by_key(least);
        let (index, runner) = found.expect("every model fits on an empty server");
        runner.keep_alive = SimDuration::ZERO;
        if runner.users == 0 {
            self.unload(index, emit);
        } else {
            self.is_blocked = true;
        }
    }

    fn unload(&mut self, index: usize, emit: &mut impl FnMut(LoadEvent)) {
        self.is_blocked = false;
        emit(LoadEvent::Unloaded(self.loaded.remove(index).model));
    }
}

/// The whole GPU memory, in the unit of model sizes (millionths).
pub(super) const MEMORY: u32 = 1_000_000;

#[cfg(test)]
mod tests {
    use std::fmt::Write;

    use super::*;

    /// Runs a script against three models on one GPU: small (6% of the memory, 10 s to load), middle (30%, 20 s) and
    /// large (80%, 40 s). Each entry gives the second at which a request acquires ("+large") or releases ("-large") a
    /// model.
    fn transcript(script: &[(u64, &str)]) -> String {
        const NAMES: [&str; 3] = ["large", "middle", "small"];
        let needs = [(800_000, 40), (300_000, 20), (60_000, 10)].map(|(memory, load)| ModelRequirements {
            memory,
            load_time: SimDuration::from_secs(load),
            keep_alive: SimDuration::from_secs(300),
        });
        let mut runners = Runners::new(needs.to_vec(), 3, 2);
        let mut output = String::new();
        let mut script = script.iter().peekable();
        loop {
            let next = runners.next();
            let entry =
                script.next_if(|(at, _)| next.is_none_or(|next| Time::ZERO + SimDuration::from_secs(*at) <= next));
            let now = match (entry, next) {
                (Some((at, action)), _) => {
                    let now = Time::ZERO + SimDuration::from_secs(*at);
                    write!(output, "{at:>4} {action}").unwrap();
                    let model = NAMES.iter().position(|name| *name == &action[1..]).unwrap();
                    if action.starts_with('+') {
                        write!(output, " {:?}", runners.acquire(now, *at, model)).unwrap();
                    } else {
                        runners.leave(now, model);
                    }
                    output.push('\n');
                    now
                }
                (None, Some(next)) => next,
                (None, None) => return output,
            };
            let second = now.as_nanos() / 1_000_000_000;
            runners.advance(now, |event| {
                let event = match event {
                    LoadEvent::Loading(model) => format!("{} loads", NAMES[model]),
                    LoadEvent::Loaded(model) => format!("{} is there", NAMES[model]),
                    LoadEvent::Unloaded(model) => format!("{} goes", NAMES[model]),
                    LoadEvent::Ready(id, waited) => format!("who came at {id} goes on after {waited}"),
                };
                writeln!(output, "{second:>4}   {event}").unwrap();
            });
        }
    }

    #[test]
    fn models_load_on_demand_and_unload_when_idle() {
        let script = [(0, "+small"), (5, "+middle"), (12, "-small"), (40, "-middle"), (200, "+small"), (201, "-small")];
        insta::assert_snapshot!(transcript(&script), @"
          0 +small Waits
          0   small loads
          5 +middle Waits
         10   small is there
         10   who came at 0 goes on after 10s
         10   middle loads
         12 -small
         30   middle is there
         30   who came at 5 goes on after 25s
         40 -middle
        200 +small Ready
        201 -small
        340   middle goes
        501   small goes
        ");
    }

    #[test]
    fn idle_model_is_evicted_when_memory_is_full() {
        let script = [(0, "+small"), (1, "+middle"), (40, "-middle"), (60, "+large"), (61, "+small"), (62, "+middle")];
        let script = [&script[..], &[(63, "+middle"), (64, "+middle"), (110, "-large")]].concat();
        insta::assert_snapshot!(transcript(&script), @"
          0 +small Waits
          0   small loads
          1 +middle Waits
         10   small is there
         10   who came at 0 goes on after 10s
         10   middle loads
         30   middle is there
         30   who came at 1 goes on after 29s
         40 -middle
         60 +large Waits
         60   middle goes
         60   large loads
         61 +small Ready
         62 +middle Waits
         63 +middle Waits
         64 +middle Refused
        100   large is there
        100   who came at 60 goes on after 40s
        110 -large
        110   large goes
        110   middle loads
        130   middle is there
        130   who came at 62 goes on after 1min8s
        130   who came at 63 goes on after 1min7s
        ");
    }

    #[test]
    fn models_waiting_for_memory_load_only_after_the_loaded_model_becomes_idle() {
        let script =
            [(0, "+middle"), (25, "+large"), (26, "+small"), (27, "+middle"), (30, "-middle"), (90, "-middle")];
        insta::assert_snapshot!(transcript(&script), @"
          0 +middle Waits
          0   middle loads
         20   middle is there
         20   who came at 0 goes on after 20s
         25 +large Waits
         26 +small Waits
         27 +middle Ready
         30 -middle
         90 -middle
         90   middle goes
         90   large loads
        130   large is there
        130   who came at 25 goes on after 1min45s
        130   small loads
        140   small is there
        140   who came at 26 goes on after 1min54s
        ");
    }
}
