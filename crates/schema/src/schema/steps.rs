//! Schema of endpoint steps: CPU work, waits, calls, branches and component operations.

use models::balance::{Balancer, PassiveHealth, SmoothWeightedRoundRobin};
use models::outcome::{ErrorClass, Outcome};
use models::policy::CallPolicy;
use schema_derive::JsonSchema;
use serde::{Deserialize, Serialize};
use sim_core::strategy::CandidateChange;
use sim_core::{Distribution, Keys, Ratio, SimDuration};

use super::one;
use crate::text;

/// One step of an endpoint. A request runs the endpoint's steps in order.
///
/// Limitations: a downstream call runs to completion even if its response is no longer needed.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Step {
    /// Uses the CPU for this duration (service time).
    Work(Distribution),
    /// Uses the CPU for the duration recorded with the client's request. See `work` in the `Times` arrival process.
    RecordedWork,
    /// Waits for this duration without using the CPU, as for I/O.
    Sleep(Distribution),
    /// Calls another endpoint and waits for the response. The step fails if the call fails.
    Call(Call),
    /// Fan-out: makes several calls in parallel. All of them must succeed.
    All(Vec<Call>),
    /// Makes several calls in parallel. One of them must succeed.
    Any(Vec<Call>),
    /// Makes several calls in parallel. At least `need` of them must succeed.
    Quorum {
        /// Number of calls that must succeed.
        need: u16,
        /// The calls to make.
        of: Vec<Call>,
    },
    /// Tries calls in order until one succeeds. A response from any call but the first counts as degraded.
    Fallback {
        /// The calls to try, in order of preference: for example a service, its replica, then a cache.
        of: Vec<Call>,
        /// Whether to return a stale or default response if every call fails. Default: false.
        #[serde(default)]
        or_default: bool,
    },
    /// Ensemble: calls several models in parallel and returns the majority prediction. Failed calls do not vote.
    /// Predictions are binary (right or wrong), so this understates the benefit of voting when wrong predictions
    /// differ.
    Vote {
        /// The models to call.
        of: Vec<Call>,
        /// Number of responses after which the votes are counted, without waiting for the rest. Default: all responses.
        enough: Option<u16>,
        /// Weight of each vote, in the order of `of`. Default: equal weights.
        #[serde(default)]
        weights: Vec<f64>,
        /// Soft voting: averages the models' scores, so that confident models count for more. Default: false.
        #[serde(default)]
        average: bool,
    },
    /// Model cascade: calls models in order until a prediction is accepted. The last model's prediction is always
    /// accepted.
    Cascade {
        /// The models to call, cheapest first.
        of: Vec<Call>,
        /// Percentage of wrong predictions that are detected and escalated to the next model.
        caught: Ratio,
        /// Percentage of correct predictions that are escalated unnecessarily. Default: 0%.
        #[serde(default)]
        false_alarms: Ratio,
    },
    /// Makes a model prediction, which is either correct or wrong. A request has the same difficulty for all models.
    Predict {
        /// Percentage of predictions that are correct.
        accuracy: Ratio,
        /// Correlation of this model's errors with those of other models: from 0% (independent) to 100% (equally
        /// accurate models fail on the same requests). Default: 43%, measured between a mid-range and a strong LLM on
        /// the MMLU benchmark.
        #[serde(default = "correlation")]
        correlation: Ratio,
    },
    /// Takes one of several branches at random, by weight.
    Branch(Vec<Way>),
    /// Routes by difficulty: easy requests take the first branches and hard requests the last.
    ByDifficulty {
        /// The branches, from easiest to hardest. Their weights set the proportion of requests that each receives.
        ways: Vec<Way>,
        /// Percentage of requests whose difficulty is misjudged, and which take a random branch. Default: 0%.
        #[serde(default)]
        mistakes: Ratio,
    },
    /// Routes by prompt length: takes the first branch whose token limit the prompt is under, or else the last. Length
    /// is independent of difficulty.
    ByLength(Vec<Short>),
    /// Ends the request with this outcome: Ok, Degraded, Invalid (a client error) or Error.
    Answer(Outcome),
    /// Ends the request with an error that has this HTTP status: 429, or from 500 to 599.
    Fail(u16),
    /// Performs an operation on one of `components`, such as a cache read. The component decides whether the nested
    /// steps run.
    Use(Usage),
    /// Balances requests across calls to different services, and tries another if one fails.
    Balance(Box<BalancedCalls>),
    /// Traffic mirroring: sends a call and continues without waiting for it. Its response is ignored. Upstream: Istio
    /// `mirror`.
    Mirror(Call),
    /// A fallback only for some errors. Any other error fails the step. Upstream: nginx `error_page`.
    FallbackOn {
        /// The calls to try, in order of preference.
        of: Vec<Call>,
        /// Whether to return a stale or default response if every call fails with one of these errors. Default: false.
        #[serde(default)]
        or_default: bool,
        /// Classes of errors that cause the next call or the default response, such as `[NoResponse, NoReplica]`.
        on: Vec<ErrorClass>,
    },
}

/// Load balancing with failover across different services, as in an `upstream` of nginx 1.31. Each call stands for one
/// server. Unlike in a fallback, a response from another server does not count as degraded. Within a service, steps
/// with the same servers, `balancer` and `health` share their balancing and health state, and so do all replicas.
///
/// Limitations: all servers of a step have the same `health` settings. If no server is available, the root cause names
/// the first one. The capacity warning of `gameday check` ignores these calls.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BalancedCalls {
    /// The call to each server. A service without a ready replica counts as a refused connection. If `retry_on` has
    /// `NoReplica`, such a service is instead skipped without using up an attempt, as after a failed health check.
    pub of: Vec<Call>,
    /// Weight of each server, in the order of `of`. Default: equal weights. Upstream: nginx `weight`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub weights: Vec<u32>,
    /// Number of servers at the end of `of` that are used only when no other is available. Default: 0. Upstream: nginx
    /// `backup`.
    #[serde(default)]
    pub backups: u32,
    /// Maximum concurrent calls to each server, in the order of `of`; 0 for no limit. A server at its limit is skipped.
    /// Default: no limits. Upstream: nginx `max_conns`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub max_conns: Vec<u32>,
    /// A round-robin, random, least-connections, power-of-two-choices or consistent-hash balancer, or `BestModel`.
    /// Default: `SmoothWeightedRoundRobin()`.
    #[serde(default = "smooth")]
    pub balancer: Balancer,
    /// Passive health checks, which temporarily eject a server after failed calls. If omitted, they are disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub health: Option<PassiveHealth>,
    /// Maximum number of servers that a request tries. Default: all. Upstream: nginx `proxy_next_upstream_tries`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attempts: Option<u32>,
    /// Classes of errors after which another server is tried. Default: `[NoResponse]`. Upstream: nginx
    /// `proxy_next_upstream`.
    #[serde(default = "no_response")]
    pub retry_on: Vec<ErrorClass>,
    /// Classes of final errors that result in a default response, which counts as degraded. The error is `NoReplica` if
    /// no server is available. Default: none. Upstream: nginx `error_page`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default_on: Vec<ErrorClass>,
}

fn smooth() -> Balancer {
    Balancer::SmoothWeightedRoundRobin(SmoothWeightedRoundRobin::default())
}

fn no_response() -> Vec<ErrorClass> {
    vec![ErrorClass::NoResponse]
}

/// A call to another endpoint.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Call {
    /// The endpoint to call, as "service/endpoint".
    pub to: String,
    /// Number of copies of the call to make in parallel (fan-out). Default: 1.
    #[serde(default = "one::<u16>")]
    pub times: u16,
    /// The key that the call requests, such as `Another(Uniform(keys: 1000))`, or `EachShard` to call every shard in
    /// parallel. Default: Own, the key of the parent request.
    #[serde(default, skip_serializing_if = "Key::is_own")]
    pub key: Key,
    /// Call policies, such as timeouts, retries and circuit breakers, outermost first. Default: none.
    #[serde(default)]
    pub policies: Vec<CallPolicy>,
}

/// The key that a call requests.
#[derive(Clone, Copy, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub enum Key {
    /// The key of the parent request.
    #[default]
    Own,
    /// A new key, drawn from this distribution.
    Another(Keys),
    /// Scatter-gather: calls every shard of the target service's data in parallel.
    EachShard,
}

impl Key {
    fn is_own(&self) -> bool {
        *self == Key::Own
    }
}

/// Candidate changes to the policies of a call or workload whose latency threshold is `within`.
pub(super) fn policy_changes(policies: &[CallPolicy], within: SimDuration) -> Vec<CandidateChange> {
    let initial_policies = || {
        let elsewhere =
            CandidateChange::new("policies", "[Retry(attempts: 2, elsewhere: true)]", "retry once on another replica");
        let timeout =
            CandidateChange::new("policies", format!("[Timeout(\"{within}\")]"), format!("add a timeout of {within}"));
        [elsewhere.of_choice(), CandidateChange::new("policies", "[Retry(attempts: 2)]", "retry once"), timeout]
    };
    let own = policies.iter().enumerate().flat_map(|(at, policy)| {
        policy.levers().into_iter().map(move |change| change.below(&format!("policies[{at}]")))
    });
    policies.is_empty().then(initial_policies).into_iter().flatten().chain(own).collect()
}

/// Proposes adding a circuit breaker, bulkhead or hedge around a call's existing `policies`. `workers` is the caller's
/// worker count.
pub(super) fn added_policy_changes(policies: &[CallPolicy], workers: Option<u32>) -> Vec<CandidateChange> {
    let inner: String = policies.iter().map(|policy| format!(", {}", text::inline(policy))).collect();
    let with = |layer: &str, about: &str| CandidateChange::new("policies", format!("[{layer}{inner}]"), about);
    let lacks = |kind: fn(&CallPolicy) -> bool| !policies.iter().any(kind);
    let mut changes = Vec::new();
    if lacks(|policy| matches!(policy, CallPolicy::CircuitBreaker(_))) {
        changes.push(with("CircuitBreaker(wait: \"10s\")", "add a circuit breaker"));
    }
    let is_unlimited = lacks(|policy| matches!(policy, CallPolicy::Bulkhead(_) | CallPolicy::AdaptiveConcurrency(_)));
    // Propose a bulkhead of a quarter of the caller's workers, so that a slow callee cannot block the rest.
    if let Some(limit) = workers.map(|workers| workers / 4).filter(|limit| is_unlimited && *limit > 0) {
        changes.push(with(&format!("Bulkhead(at_once: {limit})"), &format!("limit concurrency to {limit}")));
    }
    if lacks(|policy| matches!(policy, CallPolicy::Hedge(_) | CallPolicy::Retry(_))) {
        changes.push(with("Hedge()", "hedge slow requests").of_choice());
    }
    changes
}

/// An operation on a component.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Usage {
    /// Name of the component in `components`.
    pub of: String,
    /// The operation to perform. Default: the component's first operation, such as reading a cache, publishing a
    /// message or holding a lock.
    pub to: Option<String>,
    /// Nested steps, which run for example on a cache miss or while a lock is held. Default: none.
    #[serde(default)]
    pub steps: Vec<Step>,
}

/// One weighted branch of a `Branch` or `ByDifficulty` step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Way {
    /// Weight of the branch, relative to the other branches.
    pub weight: f64,
    /// The steps of the branch. Default: none.
    #[serde(default)]
    pub steps: Vec<Step>,
}

/// One branch of a `ByLength` step.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Short {
    /// The branch takes prompts with fewer tokens than this. A token is about four characters. If omitted, it takes all
    /// remaining prompts.
    pub under: Option<u32>,
    /// The steps of the branch. Default: none.
    #[serde(default)]
    pub steps: Vec<Step>,
}

/// The default correlation between two models' wrong answers. It was measured between Mixtral 8x7B and GPT-4 Turbo on
/// 14,042 MMLU questions, using RouteLLM's published answers.
fn correlation() -> Ratio {
    Ratio::new(0.43)
}

impl Step {
    /// Returns the calls that the step makes itself, without those of nested steps.
    pub fn calls(&self) -> &[Call] {
        match self {
            Step::Call(call) | Step::Mirror(call) => std::slice::from_ref(call),
            Step::All(calls) | Step::Any(calls) => calls,
            Step::Balance(balanced) => &balanced.of,
            Step::Quorum { of, .. }
            | Step::Fallback { of, .. }
            | Step::FallbackOn { of, .. }
            | Step::Vote { of, .. }
            | Step::Cascade { of, .. } => of,
            Step::Work(_) | Step::RecordedWork | Step::Sleep(_) | Step::Predict { .. } | Step::Answer(_) => &[],
            Step::Branch(_) | Step::ByDifficulty { .. } | Step::ByLength(_) | Step::Use(_) | Step::Fail(_) => &[],
        }
    }

    /// The same calls as [`Step::calls`], to change them.
    pub fn calls_mut(&mut self) -> &mut [Call] {
        match self {
            Step::Call(call) | Step::Mirror(call) => std::slice::from_mut(call),
            Step::All(calls) | Step::Any(calls) => calls,
            Step::Balance(balanced) => &mut balanced.of,
            Step::Quorum { of, .. }
            | Step::Fallback { of, .. }
            | Step::FallbackOn { of, .. }
            | Step::Vote { of, .. }
            | Step::Cascade { of, .. } => of,
            Step::Work(_) | Step::RecordedWork | Step::Sleep(_) | Step::Predict { .. } | Step::Answer(_) => &mut [],
            Step::Branch(_) | Step::ByDifficulty { .. } | Step::ByLength(_) | Step::Use(_) | Step::Fail(_) => &mut [],
        }
    }

    /// The path of the step's call at `index`, given the step's own `path`.
    pub fn path_of_call(&self, path: &str, index: usize) -> String {
        match self {
            Step::Call(_) | Step::Mirror(_) => path.to_owned(),
            Step::All(_) | Step::Any(_) => format!("{path}[{index}]"),
            _ => format!("{path}.of[{index}]"),
        }
    }

    /// The nested step lists, one per branch, each with its path. `path` is the step's own path.
    pub fn inside(&self, path: &str) -> Vec<(String, &[Step])> {
        match self {
            Step::Branch(ways) => numbered(path, ways.iter().map(|branch| &branch.steps)),
            Step::ByDifficulty { ways, .. } => {
                numbered(&format!("{path}.ways"), ways.iter().map(|branch| &branch.steps))
            }
            Step::ByLength(ways) => numbered(path, ways.iter().map(|branch| &branch.steps)),
            Step::Use(Usage { steps, .. }) => vec![(format!("{path}.steps"), steps)],
            _ => Vec::new(),
        }
    }
}

fn numbered<'a>(path: &str, ways: impl Iterator<Item = &'a Vec<Step>>) -> Vec<(String, &'a [Step])> {
    ways.enumerate().map(|(number, steps)| (format!("{path}[{number}].steps"), &steps[..])).collect()
}

/// Calls `visit` with each step and its path, including nested steps. `path` is the path of the list.
/// A caller that ignores the paths passes an empty one, which saves formatting most of them.
pub fn walk<'a>(path: &str, steps: &'a [Step], visit: &mut dyn FnMut(&str, &'a Step)) {
    for (index, step) in steps.iter().enumerate() {
        let path = if path.is_empty() { String::new() } else { format!("{path}[{index}]") };
        visit(&path, step);
        step.inside(&path).into_iter().for_each(|(path, steps)| walk(&path, steps, visit));
    }
}
