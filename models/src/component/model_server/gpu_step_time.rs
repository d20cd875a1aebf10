//! Estimates the GPU time of one inference step (forward pass) of a language model.
//!
//! Every step reads all weights once, so a step with a few hundred tokens takes as long as a step with one. With more
//! tokens, the step is compute-bound. This is a **roofline** model, with a smooth transition between the two cases.
//! Attention also reads the keys and values of all earlier tokens.
//!
//! Five parameters per GPU are fitted to the kernel times measured by Vidur (Agrawal et al., MLSys 2024). For 70 of 71
//! combinations of model and GPU count, every estimate is within 20% of the measured step time. The exception is a 7B
//! model on eight H100s.
//!
//! With tensor parallelism, the GPUs run two all-reduce operations per layer. Their cost is also fitted to Vidur's
//! measurements, on servers with NVLink. For the A40, which was not measured, the cost is derived from the speed of the
//! bridge that connects the GPUs.
//!
//! The CPU prepares each step while the GPUs compute the previous one (vLLM's default, `--async-scheduling`). The
//! preparation takes 126 µs plus 50 µs per decoding request, as fitted to vLLM by the inference-sim project. A slow or
//! throttled CPU therefore has no effect until the GPUs have to wait for it.
//!
//! Not modelled: the remaining overhead between steps. To use measured times instead, set [`StepTime`].

use gameday_algorithms::support::validation::refuse;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::{SettingsError, SimDuration};

use super::scheduler::Step;

/// GPU type.
///
/// Limitations: step times are fitted to Vidur's measurements, and match 70 of 71 combinations of model and GPU count
/// within 20%. The A40's all-reduce time is estimated, not measured. Overhead between steps is ignored, except for the
/// CPU's preparation of the next one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Gpu {
    /// NVIDIA A40, 48 GB.
    A40,
    /// NVIDIA A100, 80 GB.
    A100,
    /// NVIDIA H100, 80 GB.
    #[default]
    H100,
}

/// The performance parameters of a GPU type.
struct GpuSpec {
    /// The memory size in GiB.
    memory: f64,
    /// The fixed kernel launch overhead per layer, in microseconds.
    launch: f64,
    /// The memory bandwidth, in bytes per microsecond.
    reads: f64,
    /// The compute throughput, in floating-point operations per microsecond.
    computes: f64,
    /// The sharpness of the roofline's transition from memory-bound to compute-bound.
    corner: f64,
    /// The time for normalisation and additions, in microseconds per token and hidden dimension.
    norms: f64,
    /// The fixed time of one all-reduce, in microseconds.
    all_reduce_latency: f64,
    /// The all-reduce time per byte transferred between two GPUs, in microseconds.
    all_reduce_per_byte: f64,
}

impl Gpu {
    fn spec(self) -> GpuSpec {
        let [memory, launch, reads, computes, corner, norms, all_reduce_latency, all_reduce_per_byte] = match self {
            Gpu::A40 => [45.0, 29.3, 0.503e6, 117.3e6, 2.42, 6.18e-5, 55.0, 18e-6],
            Gpu::A100 => [79.2, 44.5, 1.804e6, 237.8e6, 1.82, 2.28e-5, 55.0, 5.3e-6],
            Gpu::H100 => [79.6, 45.9, 3.449e6, 634.5e6, 2.79, 0.98e-5, 35.0, 2.8e-6],
        };
        GpuSpec { memory, launch, reads, computes, corner, norms, all_reduce_latency, all_reduce_per_byte }
    }

    /// Returns vLLM's defaults for the maximum tokens per step and the maximum number of running requests.
    pub(super) fn default_limits(self) -> (u32, usize) {
        if self == Gpu::H100 { (8_192, 1_024) } else { (2_048, 256) }
    }
}

/// The architecture of a language model. Fields follow its Hugging Face `config.json`.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ModelConfig {
    /// Number of transformer layers. Upstream: Hugging Face `num_hidden_layers`.
    pub num_hidden_layers: u32,
    /// Dimension of the hidden state passed between layers. Upstream: Hugging Face `hidden_size`.
    pub hidden_size: u32,
    /// Dimension of the feed-forward network in each layer. Upstream: Hugging Face `intermediate_size`.
    pub intermediate_size: u32,
    /// Number of attention (query) heads. Upstream: Hugging Face `num_attention_heads`.
    pub num_attention_heads: u32,
    /// Number of key-value heads, which determines the KV cache size per token.
    /// Upstream: Hugging Face `num_key_value_heads`.
    pub num_key_value_heads: u32,
    /// Dimension of each attention head. Default: `hidden_size` divided by `num_attention_heads`.
    /// Upstream: Hugging Face `head_dim`.
    #[serde(default)]
    pub head_dim: Option<u32>,
    /// Vocabulary size, in tokens. Upstream: Hugging Face `vocab_size`.
    pub vocab_size: u32,
    /// Maximum context length (prompt plus output), in tokens. Upstream: Hugging Face `max_position_embeddings`.
    pub max_position_embeddings: u32,
    /// Number of experts per layer in a mixture-of-experts model. Default: 1.
    /// Upstream: Hugging Face `num_local_experts`.
    #[serde(default = "one")]
    pub num_local_experts: u32,
    /// Number of experts that each token is routed to. Default: 1. Upstream: Hugging Face `num_experts_per_tok`.
    #[serde(default = "one")]
    pub num_experts_per_tok: u32,
    /// Size of one weight in bytes: 2 for 16-bit weights, 1 for 8-bit weights. Default: 2.
    #[serde(default = "two")]
    pub bytes_per_weight: u32,
}

fn one() -> u32 {
    1
}

fn two() -> u32 {
    2
}

/// The built-in models. Each array lists: layers, hidden size, intermediate size, query heads, key-value heads, head
/// dimension, vocabulary size, maximum context length, experts, experts per token, and bytes per weight.
const MODELS: [(&str, [u32; 11]); 16] = [
    ("meta-llama/Llama-2-7b-hf", [32, 4096, 11008, 32, 32, 128, 32_000, 4_096, 1, 1, 2]),
    ("meta-llama/Llama-2-70b-hf", [80, 8192, 28672, 64, 8, 128, 32_000, 4_096, 1, 1, 2]),
    ("meta-llama/Meta-Llama-3-8B", [32, 4096, 14336, 32, 8, 128, 128_256, 8_192, 1, 1, 2]),
    ("meta-llama/Meta-Llama-3-70B", [80, 8192, 28672, 64, 8, 128, 128_256, 8_192, 1, 1, 2]),
    ("meta-llama/Llama-3.1-8B-Instruct", [32, 4096, 14336, 32, 8, 128, 128_256, 131_072, 1, 1, 2]),
    ("meta-llama/Llama-3.1-70B-Instruct", [80, 8192, 28672, 64, 8, 128, 128_256, 131_072, 1, 1, 2]),
    (
        "RedHatAI/Llama-4-Scout-17B-16E-Instruct-FP8-dynamic",
        // The expert counts include one shared expert that every token uses.
        [48, 5120, 8192, 40, 8, 128, 202_048, 10_485_760, 17, 2, 1],
    ),
    ("codellama/CodeLlama-34b-Instruct-hf", [48, 8192, 22016, 64, 8, 128, 32_000, 16_384, 1, 1, 2]),
    ("mistralai/Mistral-Nemo-Instruct-2407", [40, 5120, 14336, 32, 8, 128, 131_072, 131_072, 1, 1, 2]),
    ("mistralai/Mixtral-8x7B-v0.1", [32, 4096, 14336, 32, 8, 128, 32_000, 32_768, 8, 2, 2]),
    ("Qwen/Qwen-72B", [80, 8192, 24576, 64, 64, 128, 152_064, 32_768, 1, 1, 2]),
    ("Qwen/Qwen2.5-7B-Instruct", [28, 3584, 18944, 28, 4, 128, 152_064, 32_768, 1, 1, 2]),
    ("Qwen/Qwen3-14B", [40, 5120, 17408, 40, 8, 128, 151_936, 40_960, 1, 1, 2]),
    ("internlm/internlm-20b", [60, 5120, 13824, 40, 40, 128, 103_168, 4_096, 1, 1, 2]),
    // The intermediate size is scaled by 2/3, because this model has two feed-forward matrices where others have three.
    ("microsoft/phi-2", [32, 2560, 6827, 32, 32, 80, 51_200, 2_048, 1, 1, 2]),
    ("01-ai/Yi-34B", [60, 7168, 20480, 56, 8, 128, 64_000, 4_096, 1, 1, 2]),
];

impl ModelConfig {
    /// Returns the architecture of a built-in model, given its Hugging Face name.
    pub fn of(name: &str) -> Option<ModelConfig> {
        let (_, shape) = MODELS.iter().find(|(known, _)| *known == name)?;
        let [layers, hidden, intermediate, heads, kv_heads, dim, vocabulary, longest, experts, per_token, bytes] =
            *shape;
        Some(ModelConfig {
            num_hidden_layers: layers,
            hidden_size: hidden,
            intermediate_size: intermediate,
            num_attention_heads: heads,
            num_key_value_heads: kv_heads,
            head_dim: Some(dim),
            vocab_size: vocabulary,
            max_position_embeddings: longest,
            num_local_experts: experts,
            num_experts_per_tok: per_token,
            bytes_per_weight: bytes,
        })
    }

    /// Returns the names of the built-in models.
    pub fn known() -> impl Iterator<Item = &'static str> {
        MODELS.iter().map(|(name, _)| *name)
    }

    pub(super) fn validate(&self) -> Result<(), SettingsError> {
        let sizes = [
            ("num_hidden_layers", self.num_hidden_layers),
            ("hidden_size", self.hidden_size),
            ("intermediate_size", self.intermediate_size),
            ("num_attention_heads", self.num_attention_heads),
            ("num_key_value_heads", self.num_key_value_heads),
            ("head_dim", self.dimensions_of_head()),
            ("vocab_size", self.vocab_size),
            ("num_experts_per_tok", self.num_experts_per_tok),
            ("bytes_per_weight", self.bytes_per_weight),
        ];
        for (name, size) in sizes {
            refuse!(size == 0 || size > 1 << 24, name, "must be between 1 and 16777216, got {size}");
        }
        refuse!(
            self.num_key_value_heads > self.num_attention_heads,
            "num_key_value_heads",
            "must not exceed `num_attention_heads`"
        );
        refuse!(
            self.num_experts_per_tok > self.num_local_experts,
            "num_experts_per_tok",
            "must not exceed `num_local_experts`"
        );
        refuse!(self.max_position_embeddings < 2, "max_position_embeddings", "must be at least 2");
        Ok(())
    }

    fn dimensions_of_head(&self) -> u32 {
        self.head_dim.unwrap_or(self.hidden_size / self.num_attention_heads.max(1))
    }

    /// The number of attention weights per layer.
    fn attention(&self) -> f64 {
        let heads = f64::from(self.num_attention_heads + self.num_key_value_heads) * 2.0;
        heads * f64::from(self.dimensions_of_head()) * f64::from(self.hidden_size)
    }

    /// The number of weights per expert and layer.
    fn expert(&self) -> f64 {
        3.0 * f64::from(self.hidden_size) * f64::from(self.intermediate_size)
    }

    /// The number of weights in the input embedding. The output projection has the same number.
    fn vocabulary(&self) -> f64 {
        f64::from(self.vocab_size) * f64::from(self.hidden_size)
    }

    /// The total size of the weights, in bytes.
    pub(super) fn weights(&self) -> f64 {
        let layer = self.attention() + self.expert() * f64::from(self.num_local_experts);
        (layer * f64::from(self.num_hidden_layers) + 2.0 * self.vocabulary()) * f64::from(self.bytes_per_weight)
    }

    /// The KV cache size per token, in bytes.
    fn kv_bytes_per_token(&self) -> f64 {
        4.0 * f64::from(self.num_hidden_layers)
            * f64::from(self.num_key_value_heads)
            * f64::from(self.dimensions_of_head())
    }
}

/// Measured duration of one engine step, which replaces the built-in GPU model.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum StepTime {
    /// A fixed time, plus a time per prompt token and a time per decoding request.
    Linear {
        /// Fixed time per step.
        fixed: SimDuration,
        /// Time per prompt (prefill) token in the step.
        per_prompt_token: SimDuration,
        /// Time per request that decodes a token in the step.
        per_decoding_request: SimDuration,
    },
    /// Step time by token count, such as `Table([(1, "6ms"), (512, "19ms")])`, interpolated and extrapolated linearly.
    Table(
        /// Pairs of token count and step time, in ascending order.
        Vec<(u32, SimDuration)>,
    ),
}

impl StepTime {
    pub(super) fn validate(&self) -> Result<(), SettingsError> {
        match self {
            StepTime::Linear { fixed, .. } => {
                refuse!(*fixed == SimDuration::ZERO, "fixed", "must be greater than 0s");
                Ok(())
            }
            StepTime::Table(points) => check_table(points),
        }
    }
}

/// Validates a table of durations by size.
pub(super) fn check_table(points: &[(u32, SimDuration)]) -> Result<(), SettingsError> {
    refuse!(points.is_empty(), "", "must have at least one entry");
    refuse!(points.iter().any(|(_, time)| *time == SimDuration::ZERO), "", "every time must be greater than 0s");
    let ascend = points.is_sorted_by(|previous, next| previous.0 < next.0 && previous.1 <= next.1);
    refuse!(!ascend, "", "entries must be in ascending order of both size and time");
    Ok(())
}

/// Returns the duration for `count`, interpolating or extrapolating the table linearly.
pub(super) fn look_up(points: &[(u32, SimDuration)], count: u32) -> SimDuration {
    let (first, least) = points[0];
    if points.len() == 1 || count <= first {
        return least;
    }
    let next = points.partition_point(|(known, _)| *known < count).min(points.len() - 1);
    let from = points[next - 1];
    let to = points[next];
    from.1 + to.1.saturating_sub(from.1).scale(f64::from(count - from.0) / f64::from(to.0 - from.0))
}

/// The compute speed of a replica, as a multiple of its normal speed.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Speed {
    /// The speed factor of the CPU.
    pub cpu: f64,
    /// The speed factor of the GPUs.
    pub gpus: f64,
}

impl Speed {
    /// The normal speed.
    pub const USUAL: Speed = Speed { cpu: 1.0, gpus: 1.0 };

    /// Returns the effective speed factor of an inference step. The GPUs set the speed, unless the CPU is more than
    /// `slack` times slower than they are and makes them wait.
    pub(super) fn with(self, slack: f64) -> f64 {
        self.gpus.min(self.cpu * slack)
    }
}

/// The GPUs of one server and the language model that they run.
#[derive(Clone, Debug)]
pub struct Hardware {
    gpu: Gpu,
    /// The number of GPUs across which each layer is split.
    gpus: u32,
    model: ModelConfig,
    measured: Option<StepTime>,
}

impl Hardware {
    /// Creates `gpus` GPUs that run `model` with tensor parallelism. `measured` overrides the estimated step time.
    pub fn new(gpu: Gpu, gpus: u32, model: ModelConfig, measured: Option<StepTime>) -> Hardware {
        Hardware { gpu, gpus, model, measured }
    }

    /// Returns how many KV cache blocks of `block_size` tokens fit beside the weights in the fraction `share` of GPU
    /// memory.
    pub(super) fn blocks(&self, share: f64, block_size: u32) -> u32 {
        let memory = self.gpu.spec().memory * f64::from(1 << 30) * f64::from(self.gpus);
        let room = memory * share - self.model.weights();
        (room / (self.model.kv_bytes_per_token() * f64::from(block_size))).clamp(0.0, f64::from(1 << 24)) as u32
    }

    /// Returns the time that one layer takes for `tokens` tokens, excluding attention, in microseconds.
    pub fn layer(&self, tokens: u32) -> f64 {
        let GpuSpec { launch, reads, computes, corner, norms, .. } = self.gpu.spec();
        let model = &self.model;
        let tokens = f64::from(tokens);
        let gpus = f64::from(self.gpus);
        let all = f64::from(model.num_local_experts);
        let active = f64::from(model.num_experts_per_tok);
        // The expected number of distinct experts used, which approaches all of them as the batch grows.
        let experts_read = all * (1.0 - libm::pow(1.0 - active / all, tokens));
        let bytes = (model.attention() + model.expert() * experts_read) * f64::from(model.bytes_per_weight);
        let steps = 2.0 * tokens * (model.attention() + model.expert() * active);
        let reading = bytes / gpus / reads;
        let computing = steps / gpus / computes;
        let both = libm::pow(libm::pow(reading, corner) + libm::pow(computing, corner), 1.0 / corner);
        launch + both + norms * tokens * f64::from(model.hidden_size)
    }

    /// Returns the time of a layer's two all-reduce operations for `tokens` tokens, in microseconds.
    fn all_reduce_time(&self, tokens: u32) -> f64 {
        if self.gpus == 1 {
            return 0.0;
        }
        let GpuSpec { all_reduce_latency, all_reduce_per_byte, .. } = self.gpu.spec();
        let gpus = f64::from(self.gpus);
        // Count the bytes that each GPU transfers: it sends its partial result to all other GPUs and receives theirs.
        let bytes = 2.0 * (gpus - 1.0) / gpus * 2.0 * f64::from(tokens) * f64::from(self.model.hidden_size);
        2.0 * (all_reduce_latency + all_reduce_per_byte * bytes)
    }

    /// Returns a pair: the duration of a step excluding KV cache reads, and the KV cache read time per context token in
    /// picoseconds.
    pub(super) fn time(&self, step: &Step) -> (SimDuration, u64) {
        let tokens = step.prefill + step.decoding;
        match &self.measured {
            Some(StepTime::Linear { fixed, per_prompt_token, per_decoding_request }) => {
                let time = *fixed
                    + *per_prompt_token * u64::from(step.prefill)
                    + *per_decoding_request * u64::from(step.decoding);
                (time, 0)
            }
            Some(StepTime::Table(points)) => (look_up(points, tokens), 0),
            None => {
                let GpuSpec { reads, computes, .. } = self.gpu.spec();
                let model = &self.model;
                let gpus = f64::from(self.gpus);
                let heads = f64::from(model.num_attention_heads) * f64::from(model.dimensions_of_head());
                let attention_time = 4.0 * heads * step.looks as f64 / gpus / computes;
                let last = model.vocabulary() * f64::from(model.bytes_per_weight) / gpus / reads;
                let micros = (self.layer(tokens) + self.all_reduce_time(tokens) + attention_time)
                    * f64::from(model.num_hidden_layers)
                    + last;
                (SimDuration::from_nanos_f64(micros * 1e3), (model.kv_bytes_per_token() / gpus / reads * 1e6) as u64)
            }
        }
    }
}

/// Returns the CPU time needed to prepare a step, at normal speed.
pub(super) fn preparation(step: &Step) -> SimDuration {
    SimDuration::from_micros(126) + SimDuration::from_micros(50) * u64::from(step.decoding)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn estimated_kv_cache_size_matches_real_servers() {
        // Each row is a server that inference-sim measured at 90% GPU memory utilisation: the model, the number of GPUs
        // and the number of KV cache blocks.
        for (model, gpus, reported) in [
            ("meta-llama/Llama-2-7b-hf", 1, 7_463.0),
            ("mistralai/Mistral-Nemo-Instruct-2407", 2, 48_009.0),
            ("01-ai/Yi-34B", 2, 20_793.0),
        ] {
            let hardware = Hardware::new(Gpu::H100, gpus, ModelConfig::of(model).expect("the model is built in"), None);
            let found = f64::from(hardware.blocks(0.9, 16));
            assert!((found / reported - 1.0).abs() < 0.1, "{model}: {found} instead of {reported}");
        }
    }

    #[test]
    fn time_table_is_interpolated_and_extrapolated_linearly() {
        let millis = SimDuration::from_millis;
        let table = [(2, millis(10)), (4, millis(20)), (8, millis(20))];
        assert_eq!(
            [1, 2, 3, 4, 6, 8, 10].map(|count| look_up(&table, count).as_nanos() / 1_000_000),
            [10, 10, 15, 20, 20, 20, 20]
        );
        assert_eq!(look_up(&table[..2], 6), millis(30));
        assert_eq!(look_up(&table[..1], 6), millis(10));
    }
}
