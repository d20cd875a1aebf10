//! A language model on the GPUs of each server, by the rules of vLLM and in its words.

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::figure::Better;
use sim_core::strategy::CandidateChange;
use sim_core::{Ratio, SettingsError, SimDuration, Time, forward_check};

use super::engine::{Engine, News};
use super::gpus::{check_guest, load_time};
use super::hardware::{Gpu, Hardware, ModelConfig, Speed, StepTime};
use super::scheduler::{Limits, Policy, Request, Step};
use super::servers::{Machine, Said, Servers};
use crate::component::{AccessContext, BuildContext, ComponentModel, Footprint, Kind, Reading, Settings, Use};
use crate::support::refuse::refuse;

/// A language model that servers keep on their GPUs, as vLLM does.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(default, deny_unknown_fields)]
pub struct Llm {
    /// Its name on Hugging Face. Default "meta-llama/Llama-3.1-8B-Instruct".
    pub model: String,
    /// Its shape, as its `config.json` says, if gameday does not know the model.
    pub config: Option<ModelConfig>,
    /// What it runs on. Default H100.
    pub gpu: Gpu,
    /// How many GPUs a server has, which share each layer. Default 1.
    pub tensor_parallel_size: u32,
    /// How long a step takes, if it was measured. Default what such GPUs take for such a model.
    pub step_time: Option<StepTime>,
    /// Requests with the same key have so many tokens in common at the beginning of their prompts: instructions, a document. Default 0.
    pub prefix: u32,
    /// Whether what was read is kept for others who begin with the same. Default true.
    pub enable_prefix_caching: bool,
    /// The share of the GPUs' memory that is used. Default 90%.
    pub gpu_memory_utilization: Ratio,
    /// Blocks of 16 tokens in the memory. Default what has room beside the weights.
    pub num_gpu_blocks: Option<u32>,
    /// The most tokens of a prompt with its answer; a longer prompt is an error. Default what the model can, and has room.
    pub max_model_len: Option<u32>,
    /// The most requests that run at once. Default 1024 on H100, 256 on others.
    pub max_num_seqs: Option<usize>,
    /// The most tokens in a step. Default 8192 on H100, 2048 on others.
    pub max_num_batched_tokens: Option<u32>,
    /// Whether a prompt that is too long for a step is read in several. Default true.
    pub enable_chunked_prefill: bool,
    /// The most tokens of one prompt in a step while there are other requests. Default 0, for no limit.
    pub long_prefill_token_threshold: u32,
    /// Who goes first: who came first, or who matters most. Default `Fcfs`.
    pub scheduling_policy: Policy,
    /// The `Gpus` that it shares with other models. Default it has its own.
    pub on: Option<String>,
    /// How long it takes there until it answers. Default what its weights take: 30s, and a second for each 3.5 GB.
    pub load_time: Option<SimDuration>,
    /// How long it stays there when nobody uses it. Default as all.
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

/// What the tokens are called that it has written: what people pay for.
pub const OUTPUT_TOKENS: &str = "output_tokens";

/// Tokens in a block.
const BLOCK_SIZE: u32 = 16;

const FIRST: u8 = 3;
const EACH: u8 = 4;
const PROMPT: u8 = 5;
const FOUND: u8 = 6;
const OUTPUT: u8 = 7;
const PREEMPTIONS: u8 = 8;

impl Llm {
    fn shape(&self) -> Option<ModelConfig> {
        self.config.or_else(|| ModelConfig::of(&self.model))
    }

    /// What a server has for this model, the most tokens of a request, and what its scheduler keeps to.
    fn server(&self, model: ModelConfig) -> (Hardware, u32, Limits) {
        let hardware = Hardware::new(self.gpu, self.tensor_parallel_size, model, self.step_time.clone());
        let room = || hardware.blocks(self.gpu_memory_utilization.fraction(), BLOCK_SIZE);
        let blocks = self.num_gpu_blocks.unwrap_or_else(room);
        // One block is never used.
        let room = blocks.saturating_sub(1).saturating_mul(BLOCK_SIZE);
        let longest = self.max_model_len.unwrap_or(model.max_position_embeddings.min(room));
        let (tokens, requests) = self.gpu.usual_limits();
        let tokens = if self.enable_chunked_prefill { tokens } else { tokens.max(longest) };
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
        (hardware, longest, limits)
    }
}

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
                format_args!("{:?} is not known; give its `config`, or take one of {known}", self.model),
            ));
        };
        model.validate().map_err(|error| error.within("config"))?;
        refuse!(!(1..=64).contains(&self.tensor_parallel_size), "tensor_parallel_size", "a server has 1 to 64 GPUs");
        if let Some(time) = &self.step_time {
            time.validate().map_err(|error| error.under("step_time"))?;
        }
        refuse!(self.gpu_memory_utilization > Ratio::ONE, "gpu_memory_utilization", "more than there is");
        refuse!(
            !model.num_attention_heads.is_multiple_of(self.tensor_parallel_size),
            "tensor_parallel_size",
            "the {} heads of a layer cannot be divided by {}",
            model.num_attention_heads,
            self.tensor_parallel_size
        );
        refuse!(self.num_gpu_blocks.is_some_and(|blocks| blocks < 2), "num_gpu_blocks", "no room for any request");
        let (_, longest, limits) = self.server(model);
        let blocks = limits.blocks;
        refuse!(blocks > 1 << 24, "num_gpu_blocks", "{blocks} are more than any server has");
        refuse!(
            blocks < 2,
            "tensor_parallel_size",
            "the weights leave no room on {} {:?}; take more GPUs",
            self.tensor_parallel_size,
            self.gpu
        );
        let room = (blocks - 1) * BLOCK_SIZE;
        refuse!(longest < 2, "max_model_len", "no room for an answer");
        refuse!(
            longest > room,
            "max_model_len",
            "there is room for {room} tokens in all; write that, or take more GPUs"
        );
        refuse!(limits.max_num_seqs == 0, "max_num_seqs", "nobody would ever be answered");
        refuse!(limits.max_num_batched_tokens == 0, "max_num_batched_tokens", "nobody would ever be answered");
        refuse!(
            !self.enable_chunked_prefill && limits.max_num_batched_tokens < longest,
            "max_num_batched_tokens",
            "without chunks, a step has to have room for the longest prompt, {longest} tokens"
        );
        check_guest(self.on(), self.load_time, self.keep_alive)
    }

    forward_check!();

    fn levers(&self) -> Vec<CandidateChange> {
        let tokens = self.max_num_batched_tokens.unwrap_or(self.gpu.usual_limits().0);
        let mut levers =
            vec![CandidateChange::new("max_num_batched_tokens", tokens * 2, "longer steps, of more tokens")];
        if self.enable_chunked_prefill && tokens > 256 {
            levers.push(CandidateChange::new("max_num_batched_tokens", tokens / 2, "shorter steps"));
        }
        if self.enable_chunked_prefill && self.long_prefill_token_threshold == 0 {
            let about = "a quarter of a step at most for one prompt";
            levers.push(CandidateChange::new("long_prefill_token_threshold", tokens / 4, about));
        }
        if !self.enable_prefix_caching && self.prefix > 0 {
            levers.push(CandidateChange::new("enable_prefix_caching", true, "what was read is kept for others"));
        }
        levers
    }

    fn uses(&self) -> &'static [Use] {
        const { &[Use::step("generate")] }
    }

    fn readings(&self) -> &'static [Reading] {
        &[
            Reading { name: "running", kind: Kind::Level("requests"), better: Better::Neither },
            Reading { name: "waiting", kind: Kind::Level("requests"), better: Better::Lower },
            // Of the memory for what was read and written, by those who run.
            Reading { name: "cache_used", kind: Kind::Level("tokens"), better: Better::Neither },
            Reading { name: "time_to_first_token", kind: Kind::Span, better: Better::Lower },
            // Of each request, the mean of all but the first.
            Reading { name: "time_per_output_token", kind: Kind::Span, better: Better::Lower },
            Reading { name: "prompt_tokens", kind: Kind::Count("tokens"), better: Better::Neither },
            // Of prompts, and of those who begin anew.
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
        // On average half of an answer is there.
        let each = prompt + output / 2.0;
        let room = f64::from(limits.blocks * BLOCK_SIZE) / each;
        let running = (limits.max_num_seqs as f64).min(room).max(1.0) as u32;
        let context = (f64::from(running) * each) as u64;
        let of = |prefill: u32, decoding: u32, context: u64| {
            let (time, look) = hardware.time(&Step { prefill, decoding, context, ..Step::default() });
            (time + SimDuration::from_nanos(context * look / 1_000)).as_secs_f64()
        };
        let tokens = limits.max_num_batched_tokens;
        // What is shared is read once.
        let read = (prompt - f64::from(self.prefix)).max(1.0);
        let reading = read * of(tokens, 0, 0) / f64::from(tokens);
        let writing = output * of(0, running, context) / f64::from(running);
        Some((1.0 / (reading + writing), reading + output * of(0, 1, each as u64)))
    }

    fn build(&self, _: BuildContext) -> Box<dyn ComponentModel> {
        let (hardware, longest, limits) = self.server(self.shape().expect("the settings have been checked"));
        let engine = Engine::new(limits, hardware);
        Box::new(Servers::new(Server { engine, prefix: self.prefix, longest, asked: 0 }))
    }
}

/// One server, and what it is asked for.
#[derive(Clone)]
struct Server {
    engine: Engine,
    prefix: u32,
    longest: u32,
    /// Tokens of prompts that were not told yet.
    asked: u64,
}

impl Machine for Server {
    fn come(&mut self, now: Time, user: &AccessContext, (prompt, output): (u32, u32)) -> bool {
        if prompt >= self.longest {
            return false;
        }
        self.asked += u64::from(prompt);
        self.engine.add(
            now,
            Request {
                id: user.task.word(),
                text: user.key,
                shared: self.prefix.min(prompt),
                prompt,
                output: output.min(self.longest - prompt),
                rank: u8::MAX - user.customer.priority,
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

    fn pass(&mut self, now: Time, speed: Speed, tell: &mut dyn FnMut(Said)) {
        if self.asked > 0 {
            tell(Said::Reading(PROMPT, std::mem::take(&mut self.asked)));
        }
        self.engine.pass(now, speed, |news| match news {
            News::First(_, after) => tell(Said::Reading(FIRST, after.as_nanos())),
            News::Last(id, each) => {
                if let Some(each) = each {
                    tell(Said::Reading(EACH, each.as_nanos()));
                }
                tell(Said::Answer(id));
            }
            News::Computed(tokens) => tell(Said::Reading(OUTPUT, tokens)),
            News::Found(tokens) => tell(Said::Reading(FOUND, u64::from(tokens))),
            News::Preempted(requests) => tell(Said::Reading(PREEMPTIONS, u64::from(requests))),
        });
    }

    fn replan(&mut self, now: Time, speed: Speed) {
        self.engine.replan(now, speed);
    }

    fn asked(&self) -> Vec<u64> {
        self.engine.asked().collect()
    }

    fn levels(&self) -> [u64; 3] {
        let scheduler = self.engine.scheduler();
        [scheduler.running().len() as u64, scheduler.waiting() as u64, scheduler.used_tokens()]
    }

    fn forget(&mut self) {
        self.engine.forget();
    }
}
