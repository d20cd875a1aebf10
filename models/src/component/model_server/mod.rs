//! Model servers: inference on the GPUs of a service's replicas.
//!
//! Requests are processed in batches, because a GPU that serves one request at a time is mostly idle. [`Llm`] is a
//! language model with continuous batching: it generates token by token, and new requests join at the next step.
//! [`Batcher`] is any model that processes a whole batch at once. Each replica runs its own model server, whose memory
//! is lost when the process ends. Nodes, autoscalers, load balancers and faults are those of the service.
//!
//! By default, a model has dedicated GPUs and is loaded by the time its process accepts requests (use the pod's startup
//! time for that). A model on shared [`Gpus`] is loaded on demand.
//!
//! Not modelled: streamed responses. Callers receive the complete response, and time to first token is reported as a
//! metric.

mod batcher;
mod gpu_step_time;
mod gpus;
mod kv_cache;
mod llm;
mod llm_engine_loop;
mod model_loading;
mod runtime;
mod scheduler;

pub use batcher::{Batcher, Batches};
pub use gpu_step_time::{Gpu, Hardware, ModelConfig, Speed, StepTime};
pub use gpus::Gpus;
pub use llm::{Llm, OUTPUT_TOKENS};
pub use llm_engine_loop::{Engine, EngineEvent};
pub use scheduler::{Limits, Policy, Request, Scheduler, Sequence, Step};
