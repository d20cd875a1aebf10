//! vLLM's scheduler, which chooses the tokens that a language model computes in each step.
//!
//! There are no separate prefill and decode phases. A request's tokens are its prompt and its output so far. Once all
//! of them are computed, the request generates one more output token.
//!
//! Each step has a token budget. Running requests are scheduled first, in order of admission, and waiting requests are
//! admitted while budget remains. If no KV cache block is free, the last running request is preempted: it loses its
//! blocks, returns to the head of the queue and is recomputed.
//!
//! Source: tested against the steps of the real scheduler (vLLM 0.35, v1).
//!
//! Not modelled: speculative decoding, adapters, image inputs, and KV cache transfer between servers.

use std::cmp::Ordering;
use std::collections::VecDeque;
use std::mem;

use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};

use super::kv_cache::{BlockId, BlockKey, Blocks};

/// Advancing this many sequences by a token is one step of [work](sim_core::work).
const SEQUENCES_PER_WORK: u64 = 4;
/// An engine step costs as much as advancing this many more sequences.
const STEP_WORK: u64 = 2;

/// LLM scheduling policy: which requests are admitted first and preempted last.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Policy {
    /// First come, first served.
    #[default]
    Fcfs,
    /// By the workload's priority, then by arrival.
    Priority,
}

/// The resource limits and options of the LLM scheduler.
#[derive(Clone, Copy, Debug)]
pub struct Limits {
    /// The total number of KV cache blocks. One of them is reserved and never used.
    pub blocks: u32,
    /// The number of tokens per block.
    pub block_size: u32,
    /// The maximum number of running requests.
    pub max_num_seqs: usize,
    /// The maximum number of tokens per step.
    pub max_num_batched_tokens: u32,
    /// The maximum number of tokens of one request per step while other requests are present; 0 for no limit.
    pub long_prefill_token_threshold: u32,
    /// Whether full KV cache blocks are kept for reuse by prompts with the same prefix.
    pub enable_prefix_caching: bool,
    /// Whether a prompt that does not fit in one step is split over several.
    pub enable_chunked_prefill: bool,
    /// Whether a request is admitted only if there are blocks for all its tokens, and not just for those of the next
    /// step.
    pub reserve_full_prompt: bool,
    /// The order in which requests are scheduled.
    pub policy: Policy,
}

/// An inference request.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    /// The unique id of the request.
    pub id: u64,
    /// The id of the shared prefix with which the prompt begins.
    pub text: u64,
    /// The length of the shared prefix, in tokens. The rest of the prompt is unique to the request.
    pub shared: u32,
    /// The number of prompt tokens, at least one.
    pub prompt: u32,
    /// The number of output tokens, at least one.
    pub output: u32,
    /// The scheduling rank under [`Policy::Priority`]. Lower ranks are scheduled first.
    pub rank: u8,
}

/// A request and its progress.
#[derive(Clone, Debug)]
pub struct Sequence {
    /// The original request.
    pub request: Request,
    /// The request's position in the order of arrival.
    number: u64,
    /// The number of output tokens generated so far.
    pub made: u32,
    /// The number of prompt and output tokens computed so far.
    computed: u32,
    /// The number of tokens scheduled in the current step.
    pub scheduled: u32,
    /// The number of tokens found in the prefix cache when the request was last admitted.
    pub found: u32,
    blocks: Vec<BlockId>,
    /// The number of `blocks` that are in the prefix cache.
    cached_blocks: u32,
}

impl Sequence {
    /// Returns the number of prompt tokens plus the output tokens so far.
    fn tokens(&self) -> u32 {
        self.request.prompt + self.made
    }

    fn is_decoding(&self) -> bool {
        self.made > 0 && self.computed + 1 == self.tokens()
    }

    fn block_key(&self, index: u32, block_size: u32) -> BlockKey {
        let is_shared = (index + 1) * block_size <= self.request.shared;
        BlockKey { text: if is_shared { (true, self.request.text) } else { (false, self.number) }, index }
    }

    fn order(&self) -> (u8, u64) {
        (self.request.rank, self.number)
    }
}

/// The amount of work in one engine step.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Step {
    /// The number of prompt tokens, plus tokens that are recomputed after preemption.
    pub prefill: u32,
    /// The number of requests that decode one token.
    pub decoding: u32,
    /// The total number of earlier tokens that the step's requests attend to.
    pub context: u64,
    /// The number of token pairs for which prefill computes attention.
    pub looks: u64,
    /// The number of preempted requests.
    pub preempted: u32,
    /// The number of tokens that newly admitted requests found in the prefix cache.
    pub found: u32,
}

impl Step {
    /// Whether the step computes no tokens.
    pub fn is_empty(&self) -> bool {
        self.prefill + self.decoding == 0
    }
}

/// The scheduler of one server.
#[derive(Clone, Debug)]
pub struct Scheduler {
    limits: Limits,
    running: Vec<Sequence>,
    waiting: VecDeque<Sequence>,
    blocks: Blocks,
    arrivals: u64,
    made: u64,
}

impl Scheduler {
    /// Creates a scheduler with no requests.
    pub fn new(limits: Limits) -> Scheduler {
        let blocks = Blocks::new(limits.blocks);
        Scheduler { limits, running: Vec::new(), waiting: VecDeque::new(), blocks, arrivals: 0, made: 0 }
    }

    /// Returns the running requests, in order of admission.
    pub fn running(&self) -> &[Sequence] {
        &self.running
    }

    /// Returns the number of waiting requests.
    pub fn waiting(&self) -> usize {
        self.waiting.len()
    }

    /// Returns the number of free KV cache blocks.
    pub fn free_blocks(&self) -> usize {
        self.blocks.free()
    }

    /// Returns the capacity of the allocated blocks, in tokens.
    pub fn used_tokens(&self) -> u64 {
        self.blocks.used() as u64 * u64::from(self.limits.block_size)
    }

    /// Returns the total number of output tokens generated.
    pub fn made(&self) -> u64 {
        self.made
    }

    /// Empties the prefix cache.
    pub fn forget(&mut self) {
        self.blocks.clear_cache();
    }

    /// Queues a request. Returns false if the policy is first come, first served and an earlier request is still
    /// waiting. In that case, the new request cannot affect the schedule until another request ends.
    pub fn add(&mut self, request: Request) -> bool {
        let sequence = Sequence {
            request,
            number: self.arrivals,
            made: 0,
            computed: 0,
            scheduled: 0,
            found: 0,
            blocks: Vec::new(),
            cached_blocks: 0,
        };
        self.arrivals += 1;
        let is_first = self.waiting.is_empty() || self.limits.policy == Policy::Priority;
        self.wait(sequence, false);
        is_first
    }

    fn wait(&mut self, sequence: Sequence, was_running: bool) {
        let at = match self.limits.policy {
            Policy::Priority => self.waiting.partition_point(|other| other.order() < sequence.order()),
            Policy::Fcfs if was_running => 0,
            Policy::Fcfs => self.waiting.len(),
        };
        self.waiting.insert(at, sequence);
    }

    /// Cancels a request. Call this only between two steps.
    pub fn remove(&mut self, id: u64) {
        let has_id = |sequence: &Sequence| sequence.request.id == id;
        if let Some(at) = self.running.iter().position(has_id) {
            self.blocks.release(&self.running.remove(at).blocks);
        } else if let Some(at) = self.waiting.iter().position(has_id) {
            self.waiting.remove(at);
        }
    }

    /// Schedules the next step.
    pub fn schedule(&mut self) -> Step {
        let mut step = Step::default();
        let mut budget = self.limits.max_num_batched_tokens;
        let is_alone = self.running.len() + self.waiting.len() < 2;
        let longest = match self.limits.long_prefill_token_threshold {
            threshold if threshold > 0 && !is_alone => threshold,
            _ => u32::MAX,
        };
        let mut at = 0;
        'running: while at < self.running.len() && budget > 0 {
            let sequence = &self.running[at];
            let wanted = (sequence.tokens() - sequence.computed).min(longest).min(budget);
            while !extend(&mut self.blocks, &self.limits, &mut self.running[at], wanted) {
                let last = self.next_victim();
                step.preempted += 1;
                budget += self.preempt_sequence(last);
                match last.cmp(&at) {
                    Ordering::Less => at -= 1,
                    Ordering::Equal => break 'running,
                    Ordering::Greater => {}
                }
            }
            budget -= wanted;
            at += 1;
        }
        if step.preempted == 0 {
            self.admit_waiting(budget, longest);
        }
        for sequence in &self.running {
            let new = u64::from(sequence.scheduled);
            let before = u64::from(sequence.computed);
            if new == 0 {
                continue;
            }
            step.context += before;
            step.found += sequence.found;
            if sequence.is_decoding() {
                step.decoding += 1;
            } else {
                step.prefill += sequence.scheduled;
                step.looks += new * before + new * new / 2;
            }
        }
        step
    }

    /// Frees the blocks of a running request and queues it again. Returns the number of tokens that this removes from
    /// the step.
    fn preempt_sequence(&mut self, at: usize) -> u32 {
        let victim = self.running.remove(at);
        self.blocks.release(&victim.blocks);
        let scheduled = victim.scheduled;
        self.wait(Sequence { computed: 0, scheduled: 0, cached_blocks: 0, blocks: Vec::new(), ..victim }, true);
        scheduled
    }

    /// Returns the index of the running request to preempt next.
    fn next_victim(&self) -> usize {
        let last = self.running.len() - 1;
        match self.limits.policy {
            Policy::Fcfs => last,
            Policy::Priority => (0..=last).max_by_key(|&at| self.running[at].order()).unwrap_or(last),
        }
    }

    /// Admits waiting requests in order, while the token budget and the KV cache allow it.
    fn admit_waiting(&mut self, mut budget: u32, longest: u32) {
        let Limits { block_size, max_num_seqs, enable_chunked_prefill, reserve_full_prompt, .. } = self.limits;
        while budget > 0 && self.running.len() < max_num_seqs {
            let Some(sequence) = self.waiting.front_mut() else { break };
            let tokens = sequence.tokens();
            // Exclude the last token from the prefix cache lookup. It must be computed, because the next token is
            // sampled from its output.
            let cached = (0..(tokens - 1) / block_size).map_while(|index| {
                self.limits.enable_prefix_caching.then(|| self.blocks.find(sequence.block_key(index, block_size)))?
            });
            let cached: Vec<(BlockId, bool)> = cached.collect();
            let found = cached.len() as u32 * block_size;
            let wanted = (tokens - found).min(longest);
            if !enable_chunked_prefill && wanted > budget {
                break;
            }
            let wanted = wanted.min(budget);
            let room = if reserve_full_prompt { tokens } else { found + wanted };
            let revived = cached.iter().filter(|(_, is_free)| *is_free).count();
            if room.div_ceil(block_size) as usize - cached.len() + revived > self.blocks.free() {
                break;
            }
            let mut sequence = self.waiting.pop_front().expect("the queue is not empty");
            cached.iter().for_each(|(id, _)| self.blocks.share(*id));
            sequence.blocks = cached.into_iter().map(|(id, _)| id).collect();
            sequence.cached_blocks = sequence.blocks.len() as u32;
            (sequence.computed, sequence.found) = (found, found);
            let has_room = extend(&mut self.blocks, &self.limits, &mut sequence, wanted);
            assert!(has_room, "free blocks were just checked");
            budget -= wanted;
            self.running.push(sequence);
        }
    }

    /// Returns the number of consecutive steps, including this one, that differ only in context length: every running
    /// request decodes one token per step, until the first of them finishes.
    pub fn alike(&self, step: &Step) -> u32 {
        if step.preempted > 0 || step.prefill > 0 || step.decoding as usize != self.running.len() {
            return 1;
        }
        let first_to_end = self.running.iter().map(|sequence| sequence.request.output - sequence.made).min();
        let mut steps = first_to_end.unwrap_or(1);
        let missing = |sequence: &Sequence, steps: u32| {
            (sequence.computed + steps).div_ceil(self.limits.block_size) as usize - sequence.blocks.len()
        };
        while steps > 1
            && self.running.iter().map(|sequence| missing(sequence, steps)).sum::<usize>() > self.blocks.free()
        {
            steps /= 2;
        }
        steps
    }

    /// Completes `steps` consecutive steps that [differ only in context length](Scheduler::alike). Calls `first` for
    /// each request that produced its first token, and returns the finished requests.
    pub fn finish(&mut self, steps: u32, mut first: impl FnMut(&Request)) -> Vec<Sequence> {
        sim_core::work::count(u64::from(steps) * (STEP_WORK + self.running.len() as u64) / SEQUENCES_PER_WORK);
        self.made += u64::from(steps - 1) * self.running.len() as u64;
        for _ in 1..steps {
            for sequence in &mut self.running {
                sequence.computed += 1;
                sequence.made += 1;
                let has_room = extend(&mut self.blocks, &self.limits, sequence, 1);
                assert!(has_room, "batched steps need free blocks");
            }
        }
        let mut has_ended = false;
        for sequence in &mut self.running {
            sequence.computed += mem::take(&mut sequence.scheduled);
            sequence.found = 0;
            if sequence.computed == sequence.tokens() {
                if sequence.made == 0 {
                    first(&sequence.request);
                }
                sequence.made += 1;
                self.made += 1;
                has_ended |= sequence.made == sequence.request.output;
            }
        }
        if !has_ended {
            return Vec::new();
        }
        let (ended, others) =
            mem::take(&mut self.running).into_iter().partition(|sequence| sequence.made == sequence.request.output);
        self.running = others;
        let ended: Vec<Sequence> = ended;
        ended.iter().for_each(|sequence| self.blocks.release(&sequence.blocks));
        ended
    }
}

/// Allocates blocks for `wanted` more tokens of a running request and schedules them. Returns false if too few blocks
/// are free.
fn extend(blocks: &mut Blocks, limits: &Limits, sequence: &mut Sequence, wanted: u32) -> bool {
    let computed = sequence.computed + wanted;
    let missing = (computed.div_ceil(limits.block_size) as usize).saturating_sub(sequence.blocks.len());
    if missing > blocks.free() {
        return false;
    }
    (0..missing).for_each(|_| sequence.blocks.push(blocks.take()));
    // A block is cached as soon as it is scheduled to be filled, so other requests in the same step can share it.
    while limits.enable_prefix_caching && (sequence.cached_blocks + 1) * limits.block_size <= computed {
        let block_key = sequence.block_key(sequence.cached_blocks, limits.block_size);
        blocks.cache(sequence.blocks[sequence.cached_blocks as usize], block_key);
        sequence.cached_blocks += 1;
    }
    sequence.scheduled = wanted;
    true
}

#[cfg(test)]
mod tests {
    use sim_core::{Draw, Seed};

    use super::*;

    #[test]
    fn simulating_many_decode_steps_at_once_matches_simulating_them_one_by_one() {
        let mut rng = Seed::new(1).stream("requests");
        let mut at_once = 0;
        for _ in 0..200 {
            let limits = Limits {
                blocks: 20 + rng.below(40) as u32,
                block_size: 16,
                max_num_seqs: 1 + rng.below(8),
                max_num_batched_tokens: 64,
                long_prefill_token_threshold: 0,
                enable_prefix_caching: true,
                enable_chunked_prefill: true,
                reserve_full_prompt: true,
                policy: if rng.chance(0.5) { Policy::Fcfs } else { Policy::Priority },
            };
            let mut stepwise = Scheduler::new(limits);
            for id in 0..12 {
                let prompt = 1 + rng.below(100) as u32;
                let output = 1 + rng.below(100) as u32;
                let text = rng.below(3) as u64;
                stepwise.add(Request { id, text, shared: prompt / 2, prompt, output, rank: rng.below(3) as u8 });
            }
            let mut batched = stepwise.clone();
            while !batched.running().is_empty() || batched.waiting() > 0 {
                let step = batched.schedule();
                let steps = batched.alike(&step);
                let ended = batched.finish(steps, |_| ());
                for _ in 1..steps {
                    stepwise.schedule();
                    assert!(stepwise.finish(1, |_| ()).is_empty(), "sequences finish only in the last step");
                }
                stepwise.schedule();
                assert_eq!(format!("{:?}", stepwise.finish(1, |_| ())), format!("{ended:?}"));
                assert!(format!("{stepwise:?}") == format!("{batched:?}"), "states differ after {steps} batched steps");
                at_once = at_once.max(steps);
            }
        }
        assert!(at_once > 50);
    }
}
