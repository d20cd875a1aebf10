//! What endpoints do: steps, one after the other, and the calls that they make.

use models::outcome::Outcome;
use models::policy::CallPolicy;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Distribution, Keys, Ratio, SimDuration};

use super::one;
use crate::text;

/// What an endpoint does, one after the other.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Step {
    /// Uses the processor for so long.
    Work(Distribution),
    /// Uses the processor for as long as its customer's request did when it was recorded; see `work` of Times.
    RecordedWork,
    /// Waits for so long without using the processor.
    Sleep(Distribution),
    /// Calls another endpoint and waits for it; fails if it fails.
    Call(Call),
    /// Calls several at once and needs them all.
    All(Vec<Call>),
    /// Calls several at once and needs one.
    Any(Vec<Call>),
    /// Calls several at once and needs some.
    Quorum {
        /// How many must succeed.
        need: u16,
        /// Which are called.
        of: Vec<Call>,
    },
    /// Calls one after the other until one answers. An answer of any but the first is degraded: less than was asked for.
    Fallback {
        /// Which, the best first: a service, its replica, a cache.
        of: Vec<Call>,
        /// Whether there is something to say even if none answers: what was stored the last time, or a default. Default false.
        #[serde(default)]
        or_default: bool,
    },
    /// Asks several models at once and answers what most of them say; who fails has no vote. There are two answers, one of them right: where
    /// wrong answers differ, a vote is worth more.
    Vote {
        /// Who is asked.
        of: Vec<Call>,
        /// After how many answers the votes are counted, though others are still to come. Default all.
        enough: Option<u16>,
        /// What the vote of each weighs, in the same order. Default all the same.
        #[serde(default)]
        weights: Vec<f64>,
        /// Whether their scores are averaged (soft voting): who is sure counts for more. Default false.
        #[serde(default)]
        average: bool,
    },
    /// Asks one model after the other until an answer seems right; that of the last counts as it is.
    Cascade {
        /// Who is asked, the cheapest first.
        of: Vec<Call>,
        /// The share of wrong answers that are doubted, so that the next model is asked too.
        caught: Ratio,
        /// The share of right answers that are doubted. Default 0%.
        #[serde(default)]
        false_alarms: Ratio,
    },
    /// Answers a question, rightly or wrongly. All models find the same questions hard.
    Predict {
        /// The share of questions that it answers rightly.
        accuracy: Ratio,
        /// How far it errs where others err: from 0%, for its own reasons alone, to 100%, on the same questions as any that is as good.
        /// Default 43%, as a middling and a strong language model in an examination (MMLU).
        #[serde(default = "correlation")]
        correlation: Ratio,
    },
    /// Goes one of several ways.
    Branch(Vec<Way>),
    /// Goes one of several ways, easy questions the first ones and hard questions the last.
    ByDifficulty {
        /// The ways; their weights say how many questions each gets.
        ways: Vec<Way>,
        /// How often it is wrong about how hard a question is, and sends it anywhere. Default 0%.
        #[serde(default)]
        mistakes: Ratio,
    },
    /// Goes the first way for which the prompt is short enough, else the last. Long questions are no harder than short ones.
    ByLength(Vec<Short>),
    /// Ends here with this answer: Ok, Degraded, Invalid (the request was wrong) or Error.
    Answer(Outcome),
    /// Uses one of `components`, which says whether the steps inside are done.
    Use(Usage),
}

/// A call of another endpoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Call {
    /// "service/endpoint".
    pub to: String,
    /// How many such calls are made at once. Default 1.
    #[serde(default = "one::<u16>")]
    pub times: u16,
    /// What it asks for: `Another(Uniform(keys: 1000))`, or `EachShard`, which makes a call to each at once. Default Own: what the request
    /// asks for that it is part of.
    #[serde(default, skip_serializing_if = "Key::is_own")]
    pub key: Key,
    /// What surrounds each, outermost first. Default nothing.
    #[serde(default)]
    pub policies: Vec<CallPolicy>,
}

/// What a call asks for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Key {
    /// What the request asks for that it is part of.
    #[default]
    Own,
    /// A key of its own.
    Another(Keys),
    /// Something that may be on any shard of the called service's data: all are asked.
    EachShard,
}

impl Key {
    fn is_own(&self) -> bool {
        *self == Key::Own
    }
}

/// Changes worth trying around a call, or a customer's request, whose answer is good `within` a time.
pub(super) fn around(policies: &[CallPolicy], within: SimDuration) -> Vec<CandidateChange> {
    let again = || {
        let elsewhere =
            CandidateChange::new("policies", "[Retry(attempts: 2, elsewhere: true)]", "one retry, by another server");
        let patient =
            CandidateChange::new("policies", format!("[Timeout(\"{within}\")]"), format!("giving up after {within}"));
        [elsewhere.of_choice(), CandidateChange::new("policies", "[Retry(attempts: 2)]", "one retry"), patient]
    };
    let own = policies
        .iter()
        .enumerate()
        .flat_map(|(at, policy)| policy.levers().into_iter().map(move |lever| lever.below(&format!("policies[{at}]"))));
    policies.is_empty().then(again).into_iter().flatten().chain(own).collect()
}

/// Layers worth trying outside of the `policies` of a call, by a server with so many `workers`, where none is of their kind.
pub(super) fn more_around(policies: &[CallPolicy], workers: Option<u32>) -> Vec<CandidateChange> {
    let inner: String = policies.iter().map(|policy| format!(", {}", text::inline(policy))).collect();
    let with = |layer: &str, about: &str| CandidateChange::new("policies", format!("[{layer}{inner}]"), about);
    let lacks = |kind: fn(&CallPolicy) -> bool| !policies.iter().any(kind);
    let mut levers = Vec::new();
    if lacks(|policy| matches!(policy, CallPolicy::CircuitBreaker(_))) {
        levers.push(with("CircuitBreaker(wait: \"10s\")", "a circuit breaker"));
    }
    let is_unlimited = lacks(|policy| matches!(policy, CallPolicy::Bulkhead(_) | CallPolicy::AdaptiveConcurrency(_)));
    // Three quarters of the workers are left for all else.
    if let Some(most) = workers.map(|workers| workers / 4).filter(|most| is_unlimited && *most > 0) {
        levers.push(with(&format!("Bulkhead(at_once: {most})"), &format!("at most {most} calls at once")));
    }
    if lacks(|policy| matches!(policy, CallPolicy::Hedge(_) | CallPolicy::Retry(_))) {
        levers.push(with("Hedge()", "slow calls sent to a second server").of_choice());
    }
    levers
}

/// A use of a component.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Usage {
    /// Which component.
    pub of: String,
    /// What is done with it. Default the first thing that can be: a cache is read, a message published, a lock held.
    pub to: Option<String>,
    /// The steps inside: they fetch what a cache does not have, or are done while a lock is held.
    #[serde(default)]
    pub steps: Vec<Step>,
}

/// One way of a branch.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Way {
    /// How often it is taken, relative to the others.
    pub weight: f64,
    /// Its steps; may be empty.
    #[serde(default)]
    pub steps: Vec<Step>,
}

/// One way for prompts, by their length.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Short {
    /// It is taken by prompts of fewer tokens. A token is about four characters. Default by all that are left.
    pub under: Option<u32>,
    /// Its steps; may be empty.
    #[serde(default)]
    pub steps: Vec<Step>,
}

/// Of Mixtral 8x7B and GPT-4 Turbo on 14,042 questions of MMLU, as RouteLLM publishes their answers.
fn correlation() -> Ratio {
    Ratio::new(0.43)
}

impl Step {
    /// The calls that it makes by itself; those of its ways are theirs.
    pub fn calls(&self) -> &[Call] {
        match self {
            Step::Call(call) => std::slice::from_ref(call),
            Step::All(calls) | Step::Any(calls) => calls,
            Step::Quorum { of, .. } | Step::Fallback { of, .. } | Step::Vote { of, .. } | Step::Cascade { of, .. } => {
                of
            }
            Step::Work(_) | Step::RecordedWork | Step::Sleep(_) | Step::Predict { .. } | Step::Answer(_) => &[],
            Step::Branch(_) | Step::ByDifficulty { .. } | Step::ByLength(_) | Step::Use(_) => &[],
        }
    }

    /// Where the call with this index stands, in a step at `path`.
    pub fn path_of_call(&self, path: &str, index: usize) -> String {
        match self {
            Step::Call(_) => path.to_owned(),
            Step::All(_) | Step::Any(_) => format!("{path}[{index}]"),
            _ => format!("{path}.of[{index}]"),
        }
    }

    /// The steps inside of it, each way's by itself, and where they stand in a step at `path`.
    pub fn inside(&self, path: &str) -> Vec<(String, &[Step])> {
        match self {
            Step::Branch(ways) => numbered(path, ways.iter().map(|way| &way.steps)),
            Step::ByDifficulty { ways, .. } => numbered(&format!("{path}.ways"), ways.iter().map(|way| &way.steps)),
            Step::ByLength(ways) => numbered(path, ways.iter().map(|way| &way.steps)),
            Step::Use(Usage { steps, .. }) => vec![(format!("{path}.steps"), steps)],
            _ => Vec::new(),
        }
    }
}

fn numbered<'a>(path: &str, ways: impl Iterator<Item = &'a Vec<Step>>) -> Vec<(String, &'a [Step])> {
    ways.enumerate().map(|(number, steps)| (format!("{path}[{number}].steps"), &steps[..])).collect()
}

/// Shows `visit` every step below `path`, those inside of others too, each with its own path.
pub fn walk<'a>(path: &str, steps: &'a [Step], visit: &mut dyn FnMut(&str, &'a Step)) {
    for (index, step) in steps.iter().enumerate() {
        let path = format!("{path}[{index}]");
        visit(&path, step);
        step.inside(&path).into_iter().for_each(|(path, steps)| walk(&path, steps, visit));
    }
}
