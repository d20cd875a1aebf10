//! The LLM component: a language model served on the GPUs of each replica. Behaviour and field names follow vLLM.

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::metric_value::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SettingsError, SimDuration, Time};

use super::gpu_step_time::{Gpu, Hardware, ModelConfig, Speed, StepTime};
use super::gpus::{check_guest, load_time};
use super::llm_engine_loop::{Engine, EngineEvent};
use super::runtime::{InferenceServer, ServerOutput, Servers};
use super::scheduler::{Limits, Policy, Request, Step};
use crate::component::properties::{Inference, Properties};
use crate::component::{AccessContext, BuildContext, ComponentModel, Footprint, Kind, Reading, Settings, Use};

/// A large language model (LLM) served on the GPUs of each replica, modelled on vLLM.
///
/// Limitations: responses are not streamed: a caller receives the complete response, and the time to first token is a
/// metric. The model omits speculative decoding, adapters, image inputs, sliding-window attention, multiple layer
/// groups, and the offloading and transfer of the KV cache.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Llm {
    /// Model name on Hugging Face. Default: "meta-llama/Llama-3.1-8B-Instruct". Upstream: vLLM `--model`.
    pub model: String,
    /// Model architecture, from its `config.json`. Required if `model` is not a built-in model.
    pub config: Option<ModelConfig>,
    /// GPU type. Default: `H100`.
    pub gpu: Gpu,
    /// Number of GPUs per replica, across which each layer is split. Default: 1.
    /// Upstream: vLLM `--tensor-parallel-size`.
    pub tensor_parallel_size: u32,
    /// Measured duration of an engine step. Default: estimated from the GPU type and the model architecture.
    pub step_time: Option<StepTime>,
    /// Length in tokens of the prompt prefix shared by requests with the same key, such as a system prompt or a
    /// document. Default: 0.
    pub prefix: u32,
    /// Whether the KV cache of a prompt prefix is reused by later requests. Default: true.
    /// Upstream: vLLM `--enable-prefix-caching`.
    pub enable_prefix_caching: bool,
    /// Percentage of GPU memory used for the weights and the KV cache. Default: 90%.
    /// Upstream: vLLM `--gpu-memory-utilization`.
    pub gpu_memory_utilization: Ratio,
    /// KV cache size, in blocks of 16 tokens. Default: as many as fit beside the weights.
    /// Upstream: vLLM `--num-gpu-blocks-override`.
    pub num_gpu_blocks: Option<u32>,
    /// Maximum context length (prompt plus output), in tokens. A request whose prompt leaves no space for output fails.
    /// Default: the model's limit or the KV cache size, whichever is smaller. Upstream: vLLM `--max-model-len`.
    pub max_model_len: Option<u32>,
    /// Maximum number of running requests per replica. Default: 1024 on H100, otherwise 256.
    /// Upstream: vLLM `--max-num-seqs`.
    pub max_num_seqs: Option<usize>,
    /// Maximum number of tokens per step. Default: 8192 on H100, otherwise 2048.
    /// Upstream: vLLM `--max-num-batched-tokens`.
    pub max_num_batched_tokens: Option<u32>,
    /// Whether a prompt that does not fit in one step is split over several. Default: true.
    /// Upstream: vLLM `--enable-chunked-prefill`.
    pub enable_chunked_prefill: bool,
    /// Maximum number of tokens of one prompt per step while other requests are present. Default: 0 (no limit).
    /// Upstream: vLLM `--long-prefill-token-threshold`.
    pub long_prefill_token_threshold: u32,
    /// Order in which requests are scheduled: by arrival or by priority. Default: `Fcfs`.
    /// Upstream: vLLM `--scheduling-policy`.
    pub scheduling_policy: Policy,
    /// Name of the `Gpus` component that the model shares with other models. Default: dedicated GPUs.
    pub on: Option<String>,
    /// Time to load the model onto the shared GPUs. Requires `on`. Default: 30s, plus 1s per 3.5 GB of weights.
    pub load_time: Option<SimDuration>,
    /// How long the model stays loaded on the shared GPUs while idle. Default: the `keep_alive` of the `Gpus`
    /// component. Upstream: Ollama `keep_alive`.
    pub keep_alive: Option<SimDuration>,
}

impl Default for Llm {
    fn default() -> Llm {
        Llm {
            model: "meta-llama/Llama-3.1-8B-Instruct".to_owned(),
            config: None,
            gpu: Gpu::default(),
            tensor_parallel_size: 1,
            step_time: None,
            prefix: 0,
            enable_prefix_caching: true,
            gpu_memory_utilization: Ratio::new(0.9),
            num_gpu_blocks: None,
            max_model_len: None,
            max_num_seqs: None,
            max_num_batched_tokens: None,
            enable_chunked_prefill: true,
            long_prefill_token_threshold: 0,
            scheduling_policy: Policy::default(),
            on: None,
            load_time: None,
            keep_alive: None,
        }
    }
}

/// The name of the metric that counts generated tokens, the usual unit of LLM pricing.
pub const OUTPUT_TOKENS: &str = "output_tokens";

/// The number of tokens per KV cache block.
const BLOCK_SIZE: u32 = 16;

const TIME_TO_FIRST_TOKEN: u8 = 3;
const TIME_PER_OUTPUT_TOKEN: u8 = 4;
const PROMPT: u8 = 5;
const CACHED: u8 = 6;
const OUTPUT: u8 = 7;
const PREEMPTIONS: u8 = 8;

impl Llm {
    fn shape(&self) -> Option<ModelConfig> {
        self.config.or_else(|| ModelConfig::of(&self.model))
    }

    /// Returns a replica's hardware, its maximum context length in tokens, and its scheduler limits for this model.
    fn server(&self, model: ModelConfig) -> (Hardware, u32, Limits) {
        let hardware = Hardware::new(self.gpu, self.tensor_parallel_size, model, self.step_time.clone());
        let room = || hardware.blocks(self.gpu_memory_utilization.fraction(), BLOCK_SIZE);
        let blocks = self.num_gpu_blocks.unwrap_or_else(room);
        // Subtract one block from the KV cache capacity, because it is reserved and never allocated.
        let room = blocks.saturating_sub(1).saturating_mul(BLOCK_SIZE);
        let max_context = self.max_model_len.unwrap_or(model.max_position_embeddings.min(room));
        let (tokens, requests) = self.gpu.default_limits();
        let tokens = if self.enable_chunked_prefill { tokens } else { tokens.max(max_context) };
        let limits = Limits {
            blocks,
            block_size: BLOCK_SIZE,
            max_num_seqs: self.max_num_seqs.unwrap_or(requests),
            max_num_batched_tokens: self.max_num_batched_tokens.unwrap_or(tokens),
            long_prefill_token_threshold: self.long_prefill_token_threshold,
            enable_prefix_caching: self.enable_prefix_caching,
            enable_chunked_prefill: self.enable_chunked_prefill,
            reserve_full_prompt: true,
            policy: self.scheduling_policy,
        };
        (hardware, max_context, limits)
    }
}

/// The maximum number of KV cache blocks per replica, chosen so that their token count fits in 32 bits.
const BLOCKS_MAX: u32 = 1 << 24;

impl Settings for Llm {
    fn validate(&self) -> Result<(), SettingsError> {
        let Some(model) = self.shape() else {
            let wanted = self.model.to_lowercase();
            let is_near = |name: &&str| wanted.split(['/', '-']).all(|part| name.to_lowercase().contains(part));
            let near: Vec<&str> = ModelConfig::known().filter(is_near).collect();
            let known = if near.is_empty() { ModelConfig::known().collect() } else { near };
            let known = known.join(", ");
            return Err(SettingsError::at(
                "model",
                format_args!("unknown model {:?}; set `config`, or use one of {known}", self.model),
            ));
        };
        model.validate().map_err(|error| error.within("config"))?;
        refuse!(!(1..=64).contains(&self.tensor_parallel_size), "tensor_parallel_size", "must be between 1 and 64");
        if let Some(time) = &self.step_time {
            time.validate().map_err(|error| error.under("step_time"))?;
        }
        refuse!(self.gpu_memory_utilization > Ratio::ONE, "gpu_memory_utilization", "must be at most 100%");
        refuse!(
            !model.num_attention_heads.is_multiple_of(self.tensor_parallel_size),
            "tensor_parallel_size",
            "must divide the model's {} attention heads evenly, got {}",
            model.num_attention_heads,
            self.tensor_parallel_size
        );
        refuse!(self.num_gpu_blocks.is_some_and(|blocks| blocks < 2), "num_gpu_blocks", "must be at least 2");
        let (_, max_context, limits) = self.server(model);
        let blocks = limits.blocks;
        refuse!(blocks > BLOCKS_MAX, "num_gpu_blocks", "must be at most {BLOCKS_MAX}, got {blocks}");
        refuse!(
            blocks < 2,
            "tensor_parallel_size",
            "the weights leave no memory for the KV cache on {} {:?}; use more GPUs",
            self.tensor_parallel_size,
            self.gpu
        );
        let room = (blocks - 1) * BLOCK_SIZE;
        refuse!(max_context < 2, "max_model_len", "must be at least 2");
        refuse!(
            max_context > room,
            "max_model_len",
            "must not exceed the KV cache size of {room} tokens; lower it or use more GPUs"
        );
        refuse!(limits.max_num_seqs == 0, "max_num_seqs", "must be at least 1");
        refuse!(limits.max_num_batched_tokens == 0, "max_num_batched_tokens", "must be at least 1");
        refuse!(
            !self.enable_chunked_prefill && limits.max_num_batched_tokens < max_context,
            "max_num_batched_tokens",
            "must be at least the maximum context length of {max_context} tokens when chunked prefill is disabled"
        );
        check_guest(self.on(), self.load_time, self.keep_alive)
    }

    fn levers(&self) -> Vec<CandidateChange> {
        let tokens = self.max_num_batched_tokens.unwrap_or(self.gpu.default_limits().0);
        let mut changes =
            vec![CandidateChange::new("max_num_batched_tokens", tokens * 2, "twice the token budget per step")];
        if self.enable_chunked_prefill && tokens > 256 {
            changes.push(CandidateChange::new("max_num_batched_tokens", tokens / 2, "half the token budget per step"));
        }
        if self.enable_chunked_prefill && self.long_prefill_token_threshold == 0 {
            let about = "a per-prompt limit of 25% of the token budget";
            changes.push(CandidateChange::new("long_prefill_token_threshold", tokens / 4, about));
        }
        if !self.enable_prefix_caching && self.prefix > 0 {
            changes.push(CandidateChange::new("enable_prefix_caching", true, "prefix caching"));
        }
        changes
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("generate")] }
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "running", kind: Kind::Level("requests"), better: Better::Neither },
            Reading { name: "waiting", kind: Kind::Level("requests"), better: Better::Lower },
            // The KV cache space held by running requests.
            Reading { name: "cache_used", kind: Kind::Level("tokens"), better: Better::Neither },
            Reading { name: "time_to_first_token", kind: Kind::Span, better: Better::Lower },
            // One sample per request: the mean time per output token, excluding the first token.
            Reading { name: "time_per_output_token", kind: Kind::Span, better: Better::Lower },
            Reading { name: "prompt_tokens", kind: Kind::Count("tokens"), better: Better::Neither },
            // The number of prompt tokens found in the prefix cache, both for new requests and for those that restart
            // after preemption.
            Reading { name: "cached_tokens", kind: Kind::Count("tokens"), better: Better::Higher },
            Reading { name: OUTPUT_TOKENS, kind: Kind::Count("tokens"), better: Better::Higher },
            Reading { name: "preemptions", kind: Kind::Count("requests"), better: Better::Lower },
        ]
    }

    fn needs_keys(&self) -> bool {
        self.prefix > 0
    }

    fn has_contents(&self) -> bool {
        self.enable_prefix_caching
    }

    fn on(&self) -> Option<&str> {
        self.on.as_deref()
    }

    fn footprint(&self) -> Option<Footprint> {
        Some(Footprint {
            gpus: self.tensor_parallel_size,
            memory: Some(self.gpu_memory_utilization),
            load_time: self.load_time.or_else(|| self.shape().map(|model| load_time(model.weights()))),
            keep_alive: self.keep_alive,
        })
    }

    fn capacity(&self, (prompt, output): (f64, f64)) -> Option<(f64, f64)> {
        let (hardware, _, limits) = self.server(self.shape()?);
        // On average, a running request has generated half of its output.
        let each = prompt + output / 2.0;
        let room = f64::from(limits.blocks * BLOCK_SIZE) / each;
        let running = (limits.max_num_seqs as f64).min(room).max(1.0) as u32;
        let context = (f64::from(running) * each) as u64;
        let step_seconds = |prefill: u32, decoding: u32, context: u64| {
            let (time, look) = hardware.time(&Step { prefill, decoding, context, ..Step::default() });
            (time + SimDuration::from_nanos(context * look / 1_000)).as_secs_f64()
        };
        let tokens = limits.max_num_batched_tokens;
        // Exclude the shared prefix from the prompt length, because it is computed once and then cached.
        let read = (prompt - f64::from(self.prefix)).max(1.0);
        let reading = read * step_seconds(tokens, 0, 0) / f64::from(tokens);
        let writing = output * step_seconds(0, running, context) / f64::from(running);
        Some((1.0 / (reading + writing), reading + output * step_seconds(0, 1, each as u64)))
    }

    fn properties(&self) -> Properties {
        let inference = Inference { shared_prefix: self.prefix, batches_calls: false };
        Properties { inference: Some(inference), ..Properties::default() }
    }

    fn build(&self, _: BuildContext) -> Box<dyn ComponentModel> {
        let (hardware, max_context, limits) = self.server(self.shape().expect("the settings have been checked"));
        let engine = Engine::new(limits, hardware);
        Box::new(Servers::new(Server { engine, prefix: self.prefix, max_context, unreported_prompt_tokens: 0 }))
    }
}

/// The LLM server of one replica.
#[derive(Clone)]
struct Server {
    engine: Engine,
    prefix: u32,
    max_context: u32,
    /// The number of prompt tokens received since the metric was last emitted.
    unreported_prompt_tokens: u64,
}

impl InferenceServer for Server {
    fn submit(&mut self, now: Time, user: &AccessContext, (prompt, output): (u32, u32)) -> bool {
        if prompt >= self.max_context {
            return false;
        }
        self.unreported_prompt_tokens += u64::from(prompt);
        self.engine.add(
            now,
            Request {
                id: user.task.word(),
                text: user.key,
                shared: self.prefix.min(prompt),
                prompt,
                output: output.min(self.max_context - prompt),
                rank: u8::MAX - user.client.priority,
            },
        );
        true
    }

    fn remove(&mut self, now: Time, id: u64) {
        self.engine.remove(now, id);
    }

    fn next(&self, _now: Time) -> Option<Time> {
        self.engine.next()
    }

    fn advance(&mut self, now: Time, speed: Speed, emit: &mut dyn FnMut(ServerOutput)) {
        if self.unreported_prompt_tokens > 0 {
            emit(ServerOutput::Reading(PROMPT, std::mem::take(&mut self.unreported_prompt_tokens)));
        }
        self.engine.pass(now, speed, |event| match event {
            EngineEvent::First(_, after) => emit(ServerOutput::Reading(TIME_TO_FIRST_TOKEN, after.as_nanos())),
            EngineEvent::Last(id, each) => {
                if let Some(each) = each {
                    emit(ServerOutput::Reading(TIME_PER_OUTPUT_TOKEN, each.as_nanos()));
                }
                emit(ServerOutput::Response(id));
            }
            EngineEvent::Computed(tokens) => emit(ServerOutput::Reading(OUTPUT, tokens)),
            EngineEvent::Found(tokens) => emit(ServerOutput::Reading(CACHED, u64::from(tokens))),
            EngineEvent::Preempted(requests) => emit(ServerOutput::Reading(PREEMPTIONS, u64::from(requests))),
        });
    }

    fn replan(&mut self, now: Time, speed: Speed) {
        self.engine.replan(now, speed);
    }

    fn cancellable_requests(&self) -> Vec<u64> {
        self.engine.asked().collect()
    }

    fn levels(&self) -> [u64; 3] {
        let scheduler = self.engine.scheduler();
        [scheduler.running().len() as u64, scheduler.waiting() as u64, scheduler.used_tokens()]
    }

    fn clear_cache(&mut self) {
        self.engine.forget();
    }
}
