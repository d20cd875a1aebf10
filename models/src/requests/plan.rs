//! The compiled form of all endpoints: a flat list of operations, and the call sites that they use.
//!
//! An endpoint's steps can nest, as in branches. Flattening them lets a task store only its position.

use gameday_algorithms::ids::{ComponentId, ServiceId};
pub use gameday_algorithms::ids::{EndpointId, PolicyId, SiteId};
use gameday_algorithms::outcome::{ErrorStatuses, Outcome};
use gameday_algorithms::policy::{FastPathHint, Policy};
use gameday_algorithms::support::table::Table;
use sim_core::dist::Sampler;
use sim_core::stats::ensemble::Skill;
use sim_core::{KeySampler, RequestRng};

pub use super::failover::Failover;
use super::failover::{FailoverCall, Failovers};

/// An operation's position in the world's [`Plan`].
pub(crate) type Position = u32;

/// A step of an endpoint.
#[derive(Clone, Debug)]
pub enum Step {
    /// Uses the CPU for a time that is sampled for each request.
    Work(Sampler),
    /// Uses the CPU for the time recorded for the client's request, at any depth of the call graph.
    ///
    /// Panics if the request's workload has [no recorded work](crate::requests::workload::Workload::with_works).
    RecordedWork,
    /// Waits without using the CPU.
    Sleep(Sampler),
    /// Makes downstream calls, and fails unless their results satisfy `wanted`.
    Call {
        /// The call sites, of which there is at least one.
        sites: Vec<SiteId>,
        /// The condition under which the step succeeds.
        wanted: Wanted,
    },
    /// Runs an ML model's prediction, which can be correct or wrong.
    Predict(Skill),
    /// Takes one of several branches.
    Branch {
        /// How the branch is selected.
        by: By,
        /// The branches, as pairs of a weight and steps. With [`By::Length`], the number is instead an exclusive upper
        /// limit on prompt tokens.
        ways: Vec<(f64, Vec<Step>)>,
    },
    /// Ends the endpoint with this outcome.
    Answer(Outcome),
    /// Uses a component, which decides whether the nested steps run.
    Use {
        /// The component to use.
        component: ComponentId,
        /// The operation, as an index into [`Settings::uses`](crate::component::Settings::uses).
        does: u8,
        /// The nested steps.
        steps: Vec<Step>,
    },
}

/// The condition under which a call step succeeds.
#[derive(Clone, Debug)]
pub enum Wanted {
    /// The step needs this many of its parallel calls to succeed. The number must not exceed the number of calls. With
    /// 0, the step does not wait for any call.
    Successes(u16),
    /// A weighted majority vote among parallel calls, taken once `enough` have succeeded or all have ended.
    Majority {
        /// The number of responses to wait for, from 1 to the number of calls.
        enough: u16,
        /// The weight of each call's vote. The sum must be below 2^15.
        weights: Box<[u16]>,
        /// Whether each vote is also weighted by its model's confidence.
        average: bool,
    },
    /// Tries the calls in order until one succeeds. A response from any but the first counts as degraded.
    Fallback {
        /// Whether the endpoint continues with a default response if all calls fail.
        or_default: bool,
    },
    /// Tries the calls in order until a response appears correct. The last call's response is always accepted.
    Cascade {
        /// The probability that a wrong response is rejected.
        caught: f64,
        /// The probability that a correct response is rejected.
        false_alarms: f64,
    },
}

impl Wanted {
    fn check(&self, calls: usize) {
        let needed = match self {
            Wanted::Successes(needed) => *needed,
            Wanted::Majority { enough, weights, .. } => {
                let all: u32 = weights.iter().map(|weight| u32::from(*weight)).sum();
                assert!(
                    weights.len() == calls && all <= i16::MAX as u32,
                    "each call needs a weight, and the sum must fit an i16"
                );
                *enough
            }
            Wanted::Fallback { .. } | Wanted::Cascade { .. } => 1,
        };
        assert!((1..=calls).contains(&usize::from(needed)), "a call step needs 1 to all of its calls");
    }
}

/// How a branch is selected for a request.
#[derive(Clone, Copy, Debug)]
pub enum By {
    /// At random, by weight.
    Chance,
    /// By the request's difficulty, with the easiest requests in the first branch.
    Difficulty {
        /// The fraction of requests that are routed at random instead.
        mistakes: f64,
    },
    /// By the number of tokens in the prompt.
    Length,
}

#[derive(Clone, Debug)]
pub(crate) enum Op {
    Work(Sampler),
    RecordedWork,
    Sleep(Sampler),
    Call {
        sites: Box<[SiteId]>,
        wanted: Wanted,
        // The number of earlier calls in the endpoint. It is used to give each of this step's calls its own random
        // stream.
        before: u32,
    },
    // A call that the task does not wait for, and its number among the endpoint's calls.
    Mirror(SiteId, u32),
    // A model prediction. The `u32` counts the endpoint's earlier predictions and branches, and selects the random
    // stream.
    Predict(Skill, u32),
    Answer(Outcome),
    // An error response with this HTTP status.
    Fail(u16),
    // A choice between branches. Each entry holds a branch's upper bound (a cumulative probability or a token count)
    // and its start position. The `u32` selects the random stream, as in `Predict`.
    Branch(By, u32, Box<[(f64, Position)]>),
    Jump(Position),
    // A `Use` step compiles to `Enter`, `AwaitAdmission`, the nested steps and `Leave`. `before` counts the endpoint's
    // earlier `Use` steps, and selects the random stream.
    Enter {
        component: ComponentId,
        does: u8,
        before: u32,
    },
    AwaitAdmission {
        behind: Position,
    },
    Leave,
    End,
}

/// A point in an endpoint or workload that calls an endpoint, with the policies applied to those calls.
#[derive(Clone)]
pub(crate) struct CallSite {
    pub(crate) target: EndpointId,
    /// The service of the target endpoint.
    pub(crate) service: ServiceId,
    /// The policies, outermost first.
    pub(crate) policies: Vec<SitePolicy>,
    /// Whether calls can take the fast path, which requires a `FastPathHint` on every policy, and no connections or
    /// failover.
    pub(crate) allows_fast_path: bool,
    /// Whether calls from this site can use or open connections.
    pub(super) connects: bool,
    /// Whether any pod calls the target service through an egress sidecar.
    pub(super) has_egress: bool,
    /// The key or shard that each call from this site is for.
    pub(crate) asks: Asks,
    /// The endpoint step that contains this call site, and the site's index within it. Set only if the step has a
    /// [`Failover`].
    pub(super) failover: Option<FailoverCall>,
}

/// The key or shard that a call requests.
#[derive(Clone, Copy, Debug, Default)]
pub enum Asks {
    /// The call uses the same key as the request that it is part of.
    #[default]
    Own,
    /// A different key, sampled for each call.
    Another(KeySampler),
    /// A fan-out to all shards: the first call goes to the first shard, the second to the second, and so on.
    EachShard,
}

/// Separates the random stream that samples a call's key from the call's other streams.
const KEYS: u64 = 1 << 35;

impl Asks {
    /// Returns the key for a downstream call, given the key `own` of the request that makes it.
    #[inline]
    pub(crate) fn key(&self, own: u64, seed: RequestRng, new: &mut u64) -> u64 {
        match self {
            Asks::Another(keys) => keys.draw(&mut seed.branch(KEYS), new),
            Asks::Own | Asks::EachShard => own,
        }
    }
}

impl CallSite {
    /// Marks this site's calls as using connections, which takes them off the fast path.
    pub(super) fn keep_connected(&mut self) {
        (self.connects, self.allows_fast_path) = (true, false);
    }
}

/// A policy at a call site.
#[derive(Clone)]
pub(crate) struct SitePolicy {
    pub(crate) policy: Box<dyn Policy>,
    /// A summary of how the policy treats successful calls, which lets the fast path avoid invoking it.
    pub(crate) hint: FastPathHint,
}

impl SitePolicy {
    fn new(policy: Box<dyn Policy>) -> SitePolicy {
        SitePolicy { hint: policy.habit(), policy }
    }

    fn has_hint(&self) -> bool {
        self.hint != FastPathHint::None
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Endpoint {
    pub(crate) service: ServiceId,
    pub(crate) start: Position,
}

/// All endpoints and call sites.
#[derive(Clone, Default)]
pub struct Plan {
    pub(crate) ops: Vec<Op>,
    pub(crate) endpoints: Table<EndpointId, Endpoint>,
    pub(crate) sites: Table<SiteId, CallSite>,
    /// For each operation, the position of the `Enter` operation that starts its innermost enclosing `Use` step. Empty
    /// if no endpoint uses a component.
    entered: Vec<Option<Position>>,
    /// Counters for the endpoint being defined: `calls` counts its calls, `uses` its `Use` steps, and `judgements` its
    /// predictions and branches.
    calls: u32,
    uses: u32,
    judgements: u32,
    /// The HTTP error statuses of each service, by service id. A service without an entry uses the defaults.
    statuses: Vec<ErrorStatuses>,
    pub(super) failovers: Failovers,
}

impl Plan {
    /// Adds an endpoint of `service`; its steps are given by [`Plan::define`].
    pub fn endpoint(&mut self, service: ServiceId) -> EndpointId {
        self.endpoints.push(Endpoint { service, start: Position::MAX })
    }

    /// Adds a call site with its own instance of each policy, outermost first.
    pub fn site(&mut self, target: EndpointId, policies: Vec<Box<dyn Policy>>) -> SiteId {
        let service = self.endpoints[target].service;
        let policies: Vec<SitePolicy> = policies.into_iter().map(SitePolicy::new).collect();
        let allows_fast_path = policies.iter().all(SitePolicy::has_hint);
        self.sites.push(CallSite {
            target,
            service,
            policies,
            allows_fast_path,
            connects: false,
            has_egress: false,
            asks: Asks::Own,
            failover: None,
        })
    }

    /// Sets the key or shard that each call from this call site is for.
    pub fn ask(&mut self, site: SiteId, asks: Asks) {
        self.sites[site].asks = asks;
    }

    /// Reconfigures a policy at a call site by calling `exchange` on it. If that returns false, `wrap` wraps the policy
    /// in a reconfigurable one, and `exchange` is called again.
    pub(crate) fn exchange_policy(
        &mut self,
        site: SiteId,
        index: usize,
        wrap: impl FnOnce(Box<dyn Policy>) -> Box<dyn Policy>,
        exchange: impl Fn(&mut dyn Policy) -> bool,
    ) {
        let site = &mut self.sites[site];
        if !exchange(&mut *site.policies[index].policy) {
            let mut wrapped = wrap(site.policies.remove(index).policy);
            exchange(&mut *wrapped);
            site.policies.insert(index, SitePolicy::new(wrapped));
        }
        site.allows_fast_path =
            !site.connects && site.failover.is_none() && site.policies.iter().all(SitePolicy::has_hint);
    }

    /// Gives an endpoint its steps.
    pub fn define(&mut self, endpoint: EndpointId, steps: Vec<Step>) {
        self.endpoints[endpoint].start = self.position();
        (self.calls, self.uses, self.judgements) = (0, 0, 0);
        self.append(steps);
        self.ops.push(Op::End);
    }

    /// Gives HTTP statuses to the `Answer(Error)` steps of a defined endpoint.
    ///
    /// `statuses` has one entry per such step, in depth-first order. If an entry is `None`, that step uses its
    /// service's status for errors.
    pub fn set_answer_statuses(&mut self, endpoint: EndpointId, statuses: &[Option<u16>]) {
        let ops = self.ops[self.endpoints[endpoint].start as usize..].iter_mut();
        for (op, status) in ops.filter(|op| matches!(op, Op::Answer(Outcome::Error) | Op::Fail(_))).zip(statuses) {
            *op = status.map_or(Op::Answer(Outcome::Error), Op::Fail);
        }
    }

    /// Sets how the call steps of a defined endpoint continue after a failed call.
    ///
    /// `failovers` has one entry per step that waits for calls, in depth-first order. A step with a failover must make
    /// its calls one at a time ([`Wanted::Fallback`] or [`Wanted::Cascade`]), each from its own site.
    pub fn set_failovers(&mut self, endpoint: EndpointId, failovers: Vec<Option<Failover>>) {
        let Endpoint { service, start } = self.endpoints[endpoint];
        let steps = self.ops[start as usize..].iter().filter_map(|op| match op {
            Op::Call { sites, .. } => Some(sites),
            _ => None,
        });
        for (sites, failover) in steps.zip(failovers) {
            let Some(failover) = failover else { continue };
            let services = std::iter::once(service).chain(sites.iter().map(|site| self.sites[*site].service));
            let step = self.failovers.add(failover, services.collect());
            for (site, index) in sites.iter().zip(0..) {
                let site = &mut self.sites[*site];
                (site.failover, site.allows_fast_path) = (Some(FailoverCall { step, index }), false);
            }
        }
    }

    /// Sets the HTTP statuses of a service's failed responses.
    pub fn set_statuses(&mut self, service: ServiceId, statuses: ErrorStatuses) {
        let index = usize::from(service.0);
        self.statuses.resize(self.statuses.len().max(index + 1), ErrorStatuses::default());
        self.statuses[index] = statuses;
    }

    pub(crate) fn statuses(&self, service: ServiceId) -> ErrorStatuses {
        self.statuses.get(usize::from(service.0)).copied().unwrap_or_default()
    }

    /// Returns the position at which a task starts. This is `start`, unless the replica's version replaces the endpoint
    /// that begins there. `instead` pairs each original endpoint with its replacement.
    pub(crate) fn substitute_start(&self, start: Position, instead: &[(EndpointId, EndpointId)]) -> Position {
        let found = instead.iter().find(|(original, _)| self.endpoints[*original].start == start);
        found.map_or(start, |(_, other)| self.endpoints[*other].start)
    }

    /// All policies.
    pub(crate) fn policies(&self) -> impl Iterator<Item = (PolicyId, &dyn Policy)> {
        self.sites.entries().flat_map(|(site, CallSite { policies, .. })| {
            policies.iter().zip(0..).map(move |(entry, layer)| (PolicyId { site, layer }, &*entry.policy))
        })
    }

    /// The largest number of policies at any call site.
    pub(crate) fn depth(&self) -> usize {
        self.sites.iter().map(|site| site.policies.len()).max().unwrap_or(0)
    }

    fn append(&mut self, steps: Vec<Step>) {
        for step in steps {
            match step {
                Step::Work(sampler) => self.ops.push(Op::Work(sampler)),
                Step::RecordedWork => self.ops.push(Op::RecordedWork),
                Step::Sleep(sampler) => self.ops.push(Op::Sleep(sampler)),
                Step::Call { sites, wanted: Wanted::Successes(0) } => {
                    for site in sites {
                        self.ops.push(Op::Mirror(site, self.calls));
                        self.calls += 1;
                    }
                }
                Step::Call { sites, wanted } => {
                    wanted.check(sites.len());
                    let before = self.calls;
                    self.calls += sites.len() as u32;
                    self.ops.push(Op::Call { sites: sites.into(), wanted, before });
                }
                Step::Predict(skill) => {
                    self.ops.push(Op::Predict(skill, self.judgements));
                    self.judgements += 1;
                }
                Step::Branch { by, ways } => self.append_branch(by, ways),
                Step::Answer(outcome) => self.ops.push(Op::Answer(outcome)),
                Step::Use { component, does, steps } => self.append_use(component, does, steps),
            }
        }
    }

    fn append_use(&mut self, component: ComponentId, does: u8, steps: Vec<Step>) {
        let enter = self.ops.len();
        self.ops.push(Op::Enter { component, does, before: self.uses });
        self.uses += 1;
        self.ops.push(Op::End);
        self.append(steps);
        self.ops.push(Op::Leave);
        self.ops[enter + 1] = Op::AwaitAdmission { behind: self.position() };
        // Mark the operations nested in this `Use` step with the position of its `Enter`, unless an inner `Use` step
        // has already marked them.
        self.entered.resize(self.ops.len(), None);
        self.entered[enter + 1..].iter_mut().for_each(|inside| _ = inside.get_or_insert(enter as Position));
    }

    /// Returns the position of the `Enter` operation of the innermost `Use` step that contains the operation at `at`.
    #[inline]
    pub(crate) fn entered(&self, at: Position) -> Option<Position> {
        self.entered.get(at as usize).copied().flatten()
    }

    fn append_branch(&mut self, by: By, ways: Vec<(f64, Vec<Step>)>) {
        let total: f64 = ways.iter().map(|(weight, _)| weight).sum();
        assert!(
            matches!(by, By::Length) || total > 0.0 && total.is_finite(),
            "branch weights must have a positive, finite sum"
        );
        let branch = self.ops.len();
        let number = self.judgements;
        self.judgements += 1;
        self.ops.push(Op::End);
        let mut table = Vec::new();
        let mut jumps = Vec::new();
        let mut sum = 0.0;
        for (weight, steps) in ways {
            sum += weight;
            table.push((if let By::Length = by { weight } else { sum / total }, self.position()));
            self.append(steps);
            jumps.push(self.ops.len());
            self.ops.push(Op::End);
        }
        self.ops[branch] = Op::Branch(by, number, table.into());
        let after = self.position();
        for jump in jumps {
            self.ops[jump] = Op::Jump(after);
        }
    }

    fn position(&self) -> Position {
        Position::try_from(self.ops.len()).expect("more than 2^32 steps")
    }
}
