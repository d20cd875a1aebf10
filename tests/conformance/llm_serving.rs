//! Checks LLM serving: the steps and timing of vLLM's scheduler, the choices of sglang's router, and GPU timings. It
//! also compares the performance of a whole replica with a third-party LLM serving simulator, to within a factor of
//! ten.

mod random_router;

use models::balance::{BackendId, BuildContext, CacheAware, Choice, Part, Pool, RoundRobin, Router, Settings};
use models::component::model_server::{
    Engine, EngineEvent, Gpu, Hardware, Limits, ModelConfig, Policy, Request, Scheduler, Sequence, Speed, StepTime,
};
use models::place::{Place, RegionId};
use serde::Deserialize;
use serde_json::{Map, Value, json};
use sim_core::dist::{Distribution, Recordings};
use sim_core::rng::hash_name;
use sim_core::{Ratio, RequestRng, Seed, SimDuration, Time};

use crate::case_result::Case;
use crate::json_cases::{Plain, expect, parameters, read};

#[derive(Deserialize)]
struct File {
    cases: Vec<Plain>,
}

pub(crate) fn llm_serving(file: &str) -> Vec<Case> {
    let file: File = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let case = |Plain { id, kind, input, expected }: Plain| {
        Case::new(format!("{id} {kind}"), || match kind.as_str() {
            "vllm-steps" => steps(&parameters(&input)?, &expected),
            "vllm-latency" => latency(&parameters(&input)?, &expected),
            "gpu-linear-time" => gpu(&parameters(&input)?, &read(&expected)?),
            "blis-golden" => golden(&parameters(&input)?, &expected),
            "router" if expected.get("worker_of_each").is_none() => {
                random_router::compare(&parameters(&input)?, &read(&expected)?)
            }
            "router" => router(&parameters(&input)?, &read(&expected)?),
            other => Err(format!("no such kind: {other}")),
        })
    };
    file.cases.into_iter().map(case).collect()
}

#[derive(Deserialize)]
#[serde(default, deny_unknown_fields)]
struct Config {
    block_size: u32,
    blocks: u32,
    max_num_seqs: usize,
    max_num_batched_tokens: u32,
    max_model_len: u32,
    prefix_caching: bool,
    chunked_prefill: bool,
    reserve_full_prompt: bool,
    long_prefill_token_threshold: u32,
    policy: String,
}

impl Default for Config {
    fn default() -> Config {
        Config {
            block_size: 16,
            blocks: 0,
            max_num_seqs: 128,
            max_num_batched_tokens: 2_048,
            max_model_len: u32::MAX,
            prefix_caching: true,
            chunked_prefill: true,
            reserve_full_prompt: true,
            long_prefill_token_threshold: 0,
            policy: "fcfs".to_owned(),
        }
    }
}

impl Config {
    fn limits(&self) -> Result<Limits, String> {
        Ok(Limits {
            blocks: self.blocks,
            block_size: self.block_size,
            max_num_seqs: self.max_num_seqs,
            max_num_batched_tokens: self.max_num_batched_tokens,
            long_prefill_token_threshold: self.long_prefill_token_threshold,
            enable_prefix_caching: self.prefix_caching,
            enable_chunked_prefill: self.chunked_prefill,
            reserve_full_prompt: self.reserve_full_prompt,
            policy: match self.policy.as_str() {
                "fcfs" => Policy::Fcfs,
                "priority" => Policy::Priority,
                other => return Err(format!("no such policy: {other}")),
            },
        })
    }
}

#[derive(Deserialize)]
struct Asked {
    #[serde(default)]
    at_step: usize,
    #[serde(default)]
    at_us: u64,
    prompt: u32,
    output: u32,
    #[serde(default)]
    prefix: (u64, u32),
    #[serde(default)]
    priority: u8,
}

impl Asked {
    fn request(&self, index: usize, config: &Config) -> Request {
        let (text, shared) = self.prefix;
        let output = self.output.min(config.max_model_len.saturating_sub(self.prompt));
        Request { id: index as u64, text, shared, prompt: self.prompt, output, rank: self.priority }
    }
}

#[derive(Deserialize)]
struct Serving {
    config: Config,
    requests: Vec<Asked>,
    step_cost_us: Option<StepCost>,
}

#[derive(Deserialize)]
struct StepCost {
    fixed: u64,
    per_prefill_token: u64,
    per_decoding_request: u64,
}

/// Compares the scheduler's decisions at each step.
fn steps(input: &Serving, expected: &Value) -> Result<(), String> {
    let mut scheduler = Scheduler::new(input.config.limits()?);
    let steps = expected["steps"].as_array().ok_or("no steps")?;
    for (number, step) in steps.iter().enumerate() {
        for (index, request) in input.requests.iter().enumerate().filter(|(_, request)| request.at_step == number) {
            scheduler.add(request.request(index, &input.config));
        }
        let ids = |scheduler: &Scheduler| -> Vec<u64> {
            scheduler.running().iter().map(|sequence| sequence.request.id).collect()
        };
        let before = ids(&scheduler);
        scheduler.schedule();
        let after = ids(&scheduler);
        let running = scheduler.running();
        let of_each = |count: fn(&Sequence) -> u32| -> Value {
            let counted = running.iter().map(|sequence| (sequence.request.id.to_string(), count(sequence)));
            Value::Object(counted.filter(|(_, count)| *count > 0).map(|(id, count)| (id, json!(count))).collect())
        };
        let found = json!({
            "tokens": of_each(|sequence| sequence.scheduled),
            "prefix_hit": of_each(|sequence| sequence.found),
            "preempted": sorted(before.into_iter().filter(|id| !after.contains(id)).collect()),
            "free_blocks": scheduler.free_blocks(),
            "running": running.len(),
            "waiting": scheduler.waiting(),
        });
        let finished = sorted(scheduler.finish(1, |_| ()).iter().map(|ended| ended.request.id).collect());
        let list = |key: &str| step.get(key).map_or(Ok(Vec::new()), read::<Vec<u64>>).map(sorted);
        let wanted = json!({
            "tokens": step["tokens"],
            "prefix_hit": step.get("prefix_hit").cloned().unwrap_or(Value::Object(Map::new())),
            "preempted": list("preempted")?,
            "free_blocks": step["free_blocks"],
            "running": step["running"],
            "waiting": step["waiting"],
        });
        if found != wanted || finished != list("finished")? {
            return Err(format!("step {number}: {found}, finished {finished:?} instead of {step}"));
        }
    }
    Ok(())
}

fn sorted(mut ids: Vec<u64>) -> Vec<u64> {
    ids.sort_unstable();
    ids
}

/// Runs an engine on requests with the given arrival times, and passes each event and its time to `emit`.
fn serve(engine: &mut Engine, requests: &[(Time, Request)], mut emit: impl FnMut(Time, EngineEvent)) {
    let mut coming = requests.iter().peekable();
    loop {
        let next = engine.next();
        if let Some((at, request)) = coming.next_if(|(at, _)| next.is_none_or(|next| *at <= next)) {
            engine.add(*at, *request);
            continue;
        }
        let Some(now) = next else { return };
        engine.pass(now, Speed::USUAL, |event| emit(now, event));
    }
}

/// Compares token latencies, using the step durations that the case specifies.
fn latency(input: &Serving, expected: &Value) -> Result<(), String> {
    let cost = input.step_cost_us.as_ref().ok_or("no cost of a step")?;
    let time = StepTime::Linear {
        fixed: SimDuration::from_micros(cost.fixed),
        per_prompt_token: SimDuration::from_micros(cost.per_prefill_token),
        per_decoding_request: SimDuration::from_micros(cost.per_decoding_request),
    };
    let model = ModelConfig::of("meta-llama/Llama-2-7b-hf").ok_or("no such model")?;
    let mut engine = Engine::new(input.config.limits()?, Hardware::new(Gpu::H100, 1, model, Some(time)));
    let at = |request: &Asked| Time::ZERO + SimDuration::from_micros(request.at_us);
    let requests = input.requests.iter().enumerate();
    let requests: Vec<_> =
        requests.map(|(index, request)| (at(request), request.request(index, &input.config))).collect();
    let mut first = vec![0; requests.len()];
    let mut last = vec![0; requests.len()];
    let mut found = 0;
    let mut preempted = 0;
    let mut end = 0;
    let micros = |span: SimDuration| span.as_nanos() / 1_000;
    serve(&mut engine, &requests, |now, event| match event {
        EngineEvent::First(id, after) => first[id as usize] = micros(after),
        EngineEvent::Last(id, _) => {
            last[id as usize] = micros(now.since(requests[id as usize].0));
            end = micros(now.since(Time::ZERO));
        }
        EngineEvent::Found(tokens) => found += tokens,
        EngineEvent::Preempted(requests) => preempted += requests,
        EngineEvent::Computed(_) => {}
    });
    expect(expected, "first_token_us", first)?;
    expect(expected, "last_token_us", last)?;
    expect(expected, "preemptions", preempted)?;
    expect(expected, "prompt_tokens_from_cache", found)?;
    expect(expected, "all_done_at_us", end)
}

fn hardware(gpu: &str, gpus: u32, model: &str) -> Result<Hardware, String> {
    let gpu = match gpu {
        "A40" => Gpu::A40,
        "A100" => Gpu::A100,
        "H100" => Gpu::H100,
        other => return Err(format!("no such GPU: {other}")),
    };
    let model = ModelConfig::of(model).ok_or_else(|| format!("no such model: {model}"))?;
    Ok(Hardware::new(gpu, gpus, model, None))
}

#[derive(Deserialize)]
struct Layer {
    gpu: String,
    model: String,
    tensor_parallel: u32,
    tokens_in_the_step: Vec<u32>,
}

#[derive(Deserialize)]
struct Measured {
    ms_per_layer: Vec<f64>,
}

fn gpu(input: &Layer, expected: &Measured) -> Result<(), String> {
    let hardware = hardware(&input.gpu, input.tensor_parallel, &input.model)?;
    for (&tokens, &measured) in input.tokens_in_the_step.iter().zip(&expected.ms_per_layer) {
        let found = hardware.layer(tokens) / 1e3;
        if (found / measured - 1.0).abs() > 0.2 {
            return Err(format!("{found:.3} ms for {tokens} tokens instead of {measured}"));
        }
    }
    Ok(())
}

#[derive(Deserialize)]
struct Golden {
    model: String,
    gpu: String,
    tensor_parallel: u32,
    #[serde(flatten)]
    config: Map<String, Value>,
    num_unique_system_prompts: u64,
    output_len: u32,
    question_len: u32,
    system_prompt_len: u32,
    stages: Vec<Stage>,
}

#[derive(Deserialize)]
struct Stage {
    seconds: u64,
    requests_per_s: f64,
}

/// Compares a whole server under load with a third-party LLM serving simulator. That simulator has two backends whose
/// results differ several-fold, so gameday's result only has to be within a factor of ten of either.
fn golden(input: &Golden, expected: &Value) -> Result<(), String> {
    let known = ["block_size", "blocks", "max_num_seqs", "max_num_batched_tokens"];
    let config = input.config.iter().filter(|(key, _)| known.contains(&key.as_str()));
    let config: Config = read(&Value::Object(config.map(|(key, value)| (key.clone(), value.clone())).collect()))?;
    let mut engine = Engine::new(config.limits()?, hardware(&input.gpu, input.tensor_parallel, &input.model)?);
    let mut rng = Seed::new(1).stream("arrivals");
    let mut requests = Vec::new();
    let mut begin = Time::ZERO;
    for stage in &input.stages {
        let gap = Distribution::Exponential { mean: SimDuration::from_secs_f64(1.0 / stage.requests_per_s) };
        let gap = gap.sampler(&Recordings::default());
        let end = begin + SimDuration::from_secs(stage.seconds);
        let mut at = begin + gap.draw(&mut rng);
        while at < end {
            let id = requests.len() as u64;
            let prompt = input.system_prompt_len + input.question_len;
            let text = id % input.num_unique_system_prompts;
            let shared = input.system_prompt_len;
            requests.push((at, Request { id, text, shared, prompt, output: input.output_len, rank: 0 }));
            at = at + gap.draw(&mut rng);
        }
        begin = end;
    }
    let mut first = 0.0;
    let mut whole = 0.0;
    let mut each = 0.0;
    let mut ended = 0;
    serve(&mut engine, &requests, |now, event| match event {
        EngineEvent::First(_, after) => first += after.as_millis_f64(),
        EngineEvent::Last(id, time) => {
            whole += now.since(requests[id as usize].0).as_millis_f64();
            each += time.map_or(0.0, SimDuration::as_millis_f64);
            ended += 1;
        }
        _ => {}
    });
    if ended != requests.len() {
        return Err(format!("{ended} of {} requests were answered", requests.len()));
    }
    for (name, sum) in [("ttft_mean_ms", first), ("e2e_mean_ms", whole), ("itl_mean_ms", each)] {
        let found = sum / requests.len() as f64;
        let backends = expected.as_object().ok_or("no backends")?.values();
        let reference: Vec<f64> = backends.filter_map(|backend| backend[name].as_f64()).collect();
        if !reference.iter().any(|reference| (0.1..=10.0).contains(&(found / reference))) {
            return Err(format!("{name}: {found:.1} is far from {reference:?}"));
        }
    }
    Ok(())
}

#[derive(Deserialize)]
struct Routing {
    policy: String,
    workers: u32,
    options: Options,
    requests: Vec<Routed>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    cache_threshold: Option<f64>,
    balance_abs_threshold: Option<u32>,
    balance_rel_threshold: Option<f64>,
}

#[derive(Deserialize)]
struct Routed {
    at_ms: u64,
    text: Vec<(String, u32)>,
    takes_ms: u64,
}

#[derive(Deserialize)]
struct Workers {
    worker_of_each: Vec<u32>,
}

/// Checks that each worker chosen in the reference recording is among the router's best choices. The router then
/// continues as if it had chosen that worker.
fn router(input: &Routing, expected: &Workers) -> Result<(), String> {
    let defaults = CacheAware::default();
    let mut router = Router::new(CacheAware {
        cache_threshold: input.options.cache_threshold.map_or(defaults.cache_threshold, Ratio::new),
        balance_abs_threshold: input.options.balance_abs_threshold.unwrap_or(defaults.balance_abs_threshold),
        balance_rel_threshold: input.options.balance_rel_threshold.unwrap_or(defaults.balance_rel_threshold),
        ..defaults
    });
    let mut round_robin = Pool::new(RoundRobin::default().build(&BuildContext::default()), None);
    (0..input.workers).for_each(|worker| _ = round_robin.add(1, Place::default(), u64::from(worker)));
    let mut busy: Vec<(u64, u32)> = Vec::new();
    for (index, (request, &worker)) in input.requests.iter().zip(&expected.worker_of_each).enumerate() {
        busy.retain(|(until, _)| *until > request.at_ms);
        let calls = |worker: u32| busy.iter().filter(|(_, by)| *by == worker).count() as u32;
        let servers: Vec<_> = (0..input.workers).map(|worker| (BackendId(worker), calls(worker))).collect();
        let text: Vec<Part> = request.text.iter().map(|(name, length)| (hash_name(name), *length)).collect();
        let length = text.iter().map(|(_, length)| length).sum();
        let best = match input.policy.as_str() {
            "cache_aware" => router.best(&text, length, &servers),
            "round_robin" => {
                let picked =
                    round_robin.pick(Time::ZERO, &mut Choice::new(0, RegionId(0), &[], &mut RequestRng::new(0)));
                picked.map(|picked| picked.backend).into_iter().collect()
            }
            other => return Err(format!("no such policy: {other}")),
        };
        if !best.contains(&BackendId(worker)) {
            return Err(format!("request {index} went to {worker}, and not to one of {best:?}"));
        }
        router.send(&text, BackendId(worker));
        busy.push((request.at_ms + request.takes_ms, worker));
    }
    Ok(())
}
