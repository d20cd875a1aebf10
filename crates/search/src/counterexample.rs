//! Traces the first request that violated a goal, step by step.
//!
//! This takes three runs, and relies on a request having the same number in every run with the same seed. The first run
//! has no faults, and finds the requests that violate the goal anyway. The second has the faults, and finds the first
//! other request that violates the goal. The third traces that request.
//!
//! The trace continues after the response, because work can outlive its caller. Metrics that do not belong to a
//! request, such as cost, have no trace.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::AtomicBool;
use std::sync::mpsc::{Receiver, channel};

use gameday_analysis::derived_metrics;
use gameday_loader::Loaded;
use gameday_loader::layout::{Caller, each_call};
use gameday_loader::schema::{Expect, LIMIT_DEFAULT, Scenario};
use models::component::{ComponentId, Effect, SideEffect};
use models::policy::CallPolicy;
use models::requests::call::CallId;
use models::world::{Event, Fact, World};
use sim_core::{Observer, SimDuration, Time, harm, metric};

use crate::Finding;
use crate::goal::counted;
use crate::searched_scenario::SearchedScenario;

/// The trace of one request that violated a goal.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CounterexampleTrace {
    /// The time, call depth and description of each step.
    pub steps: Vec<(Time, usize, String)>,
}

/// What must happen to a request for it to count against a check.
#[derive(Clone)]
enum Violation {
    /// The request has a forbidden side effect in the given component, or in any component if `None`.
    SideEffect(Option<ComponentId>, SideEffect),
    /// The request is too slow or fails. The fields are the latency threshold of each checked workload, and whether a
    /// failed request violates the check.
    BadResponse(Vec<Option<SimDuration>>, bool),
}

impl Violation {
    fn from_expect(expect: &Expect, scenario: &Scenario) -> Option<Violation> {
        let metric = expect.metric.as_deref().unwrap_or_default();
        match harm::Harm::ALL.iter().find(|kind| metric.ends_with(kind.metric())) {
            Some(harm::Harm::RepeatedOperations) => return Some(Violation::SideEffect(None, SideEffect::DoneAgain)),
            Some(harm::Harm::LostWrites) => return Some(Violation::SideEffect(None, SideEffect::Lost)),
            Some(harm::Harm::StaleReads) => return Some(Violation::SideEffect(None, SideEffect::Stale)),
            Some(harm::Harm::Requests) => {
                let limit = |name: &String| Some(scenario.limit(name).unwrap_or(LIMIT_DEFAULT));
                return Some(Violation::BadResponse(scenario.workloads.keys().map(limit).collect(), true));
            }
            Some(_) => return None,
            None => {}
        }
        for (index, name) in scenario.components.keys().enumerate() {
            if let Some(reading) =
                scenario.metric_specs(name).find(|reading| metric.ends_with(&format!("{name}.{}", reading.name)))
            {
                return Some(Violation::SideEffect(Some(ComponentId(index as u16)), counted(reading)?));
            }
        }
        let has = |word: &str| metric.split('.').any(|part| part == word);
        let workload = expect.slo.as_ref().or(scenario.workloads.keys().find(|name| has(name)));
        let within = |limit: &dyn Fn(&str) -> SimDuration| {
            scenario
                .workloads
                .keys()
                .map(|name| workload.is_none_or(|workload| workload == name).then(|| limit(name)))
                .collect()
        };
        let of_failures = [
            metric::OK_SHARE,
            metric::FAILED,
            derived_metrics::AVAILABILITY,
            derived_metrics::ERROR_RATE,
            derived_metrics::THROUGHPUT,
        ];
        if expect.slo.is_some() || of_failures.into_iter().any(has) {
            return Some(Violation::BadResponse(within(&|_| expect.within.unwrap_or(SimDuration::MAX)), true));
        }
        if has(metric::GOOD_SHARE) {
            return Some(Violation::BadResponse(within(&|name| scenario.limit(name).unwrap_or(LIMIT_DEFAULT)), true));
        }
        let is_percentile = |part: &str| part.strip_prefix('p').is_some_and(|rest| rest.parse::<u32>().is_ok());
        let limit: SimDuration = expect.below.as_ref()?.0.parse().ok()?;
        (metric.contains("latency") || metric.split('.').any(is_percentile))
            .then(|| Violation::BadResponse(within(&|_| limit), false))
    }
}

/// An observer that receives the side effects of components in addition to the usual simulation events (`Fact`s).
trait EffectObserver: Observer<World> {
    fn effect(&mut self, now: Time, effect: Effect);
}

struct EffectForwarder<'a, W>(&'a mut W, Receiver<Effect>, Time);

impl<W: EffectObserver> EffectForwarder<'_, W> {
    fn forward_effects(&mut self) {
        self.1.try_iter().for_each(|effect| self.0.effect(self.2, effect));
    }
}

impl<W: EffectObserver> Observer<World> for EffectForwarder<'_, W> {
    fn event(&mut self, now: Time, event: &Event) {
        self.forward_effects();
        self.2 = now;
        self.0.event(now, event);
    }

    fn fact(&mut self, now: Time, fact: &Fact) {
        // Forward pending side effects before a response, so that the trace lists a request's side effects before its
        // response, even if they have the same timestamp.
        if let Fact::Returned { .. } = fact {
            self.forward_effects();
        }
        self.0.fact(now, fact);
    }
}

fn watch<W: EffectObserver>(loaded: &Loaded, mut observer: W, stop: &AtomicBool) -> Option<W> {
    let (sender, receiver) = channel();
    let mut forwarder = EffectForwarder(&mut observer, receiver, Time::ZERO);
    let prepare = |world: &mut World| world.report_effects(sender.clone());
    gameday_analysis::run::checked((&loaded.scenario, &loaded.inputs), 0, &prepare, &mut forwarder, stop)?;
    forwarder.forward_effects();
    Some(observer)
}

/// An observer that collects the requests that violate a check within the time `window`.
struct Victims {
    harm: Violation,
    window: (SimDuration, SimDuration),
    /// The request of each task that made a write.
    writers: BTreeMap<u64, u64>,
    /// The requests that have no response yet, with the time after which a response is too slow.
    open: BTreeMap<u64, Time>,
    found: Vec<u64>,
}

impl Victims {
    fn note(&mut self, now: Time, request: u64) {
        if (self.window.0..=self.window.1).contains(&now.since(Time::ZERO)) {
            self.found.push(request);
        }
    }

    /// The harmed requests in time order, followed by those that never got a response.
    fn all(mut self) -> Vec<u64> {
        let open: BTreeSet<(Time, u64)> = self.open.iter().map(|(request, due)| (*due, *request)).collect();
        open.into_iter().for_each(|(due, request)| self.note(due, request));
        self.found
    }
}

impl Observer<World> for Victims {
    fn fact(&mut self, now: Time, fact: &Fact) {
        let Violation::BadResponse(limits, counts_failures) = &self.harm else { return };
        match *fact {
            Fact::Called { customer: Some((workload, _)), number, .. } => {
                self.open.extend(limits[usize::from(workload.0)].map(|limit| (number, now + limit)));
            }
            Fact::Returned { customer: Some(_), number, outcome, .. } => {
                let Some(due) = self.open.remove(&number) else { return };
                if if outcome.is_failure() { *counts_failures } else { now > due } {
                    self.note(now, number);
                }
            }
            _ => {}
        }
    }
}

impl EffectObserver for Victims {
    fn effect(&mut self, now: Time, effect: Effect) {
        let Violation::SideEffect(component, side_effect) = self.harm else { return };
        let request = effect.by.map(|(request, _)| request).or_else(|| self.writers.get(&effect.task).copied());
        let Some(request) = request.filter(|_| component.is_none_or(|id| id == effect.component)) else { return };
        if effect.deed == side_effect {
            self.note(now, request);
        } else if (effect.deed, side_effect) == (SideEffect::Written, SideEffect::Lost) {
            self.writers.insert(effect.task, request);
        }
    }
}

/// Records the trace of one request.
struct RequestTracer<'a> {
    scenario: &'a Scenario,
    request: u64,
    /// The caller, the target and the policies of each call site.
    sites: Vec<(String, String, Vec<CallPolicy>)>,
    /// The call site, depth and number of attempts of each of the request's calls.
    calls: BTreeMap<CallId, (usize, usize, u32)>,
    ended: BTreeSet<CallId>,
    /// `depths` has the call depth of each replica's work on the request. `tasks` has the tasks that had side effects.
    depths: BTreeMap<u32, usize>,
    tasks: BTreeSet<u64>,
    trace: CounterexampleTrace,
}

impl RequestTracer<'_> {
    fn new(scenario: &Scenario, request: u64) -> RequestTracer<'_> {
        let mut sites = Vec::new();
        each_call(scenario, &mut |caller, to, policies| {
            let caller_name = match caller {
                Caller::Workload(id) => {
                    scenario.workloads.keys().nth(id.0.into()).map(|name| format!("a client of {name}"))
                }
                Caller::Service(id) => scenario.services.keys().nth(id.0.into()).cloned(),
                Caller::Component(id) => scenario.components.keys().nth(id.0.into()).cloned(),
                Caller::Probes => None,
            };
            sites.push((caller_name.unwrap_or_default(), to.to_owned(), policies.to_vec()));
        });
        let (calls, ended, depths, tasks, trace) = Default::default();
        RequestTracer { scenario, request, sites, calls, ended, depths, tasks, trace }
    }

    /// Adds a step if the call belongs to the traced request. `describe` receives the name of the call's target.
    fn note(&mut self, now: Time, call: CallId, describe: impl FnOnce(&str) -> String) {
        if let Some(&(site, depth, _)) = self.calls.get(&call) {
            self.trace.steps.push((now, depth, describe(&self.sites[site].1)));
        }
    }
}

impl Observer<World> for RequestTracer<'_> {
    fn event(&mut self, now: Time, event: &Event) {
        match *event {
            Event::Wake { call, layer } if !self.ended.contains(&call) => {
                let policy = self.calls.get(&call).and_then(|(site, ..)| self.sites[*site].2.get(usize::from(layer)));
                let limit = match policy {
                    Some(CallPolicy::Timeout(timeout)) => format!("timeout of {}", timeout.0),
                    Some(CallPolicy::AdaptiveTimeout(_)) => "adaptive timeout".to_owned(),
                    Some(CallPolicy::Deadline(_)) => "deadline".to_owned(),
                    _ => return,
                };
                self.note(now, call, |to| format!("no response from {to} within the {limit}"));
            }
            Event::Reply { call, outcome, .. } if outcome.is_failure() && !self.ended.contains(&call) => {
                self.note(now, call, |to| format!("an attempt to call {to} fails: {}", outcome.label()));
            }
            _ => {}
        }
    }

    fn fact(&mut self, now: Time, fact: &Fact) {
        match *fact {
            Fact::Called { site, customer, call, parent, number, .. } => {
                let below = parent.and_then(|parent| self.calls.get(&parent)).map(|(_, depth, _)| depth + 1);
                let Some(depth) = below.or((customer.is_some() && number == self.request).then_some(0)) else { return };
                self.calls.insert(call, (site.0.into(), depth, 0));
                let caller_name = self.sites[usize::from(site.0)].0.clone();
                self.note(now, call, |to| format!("{caller_name} calls {to}"));
            }
            Fact::Forked { call, fork } => {
                self.calls.extend(self.calls.get(&call).map(|&(site, depth, _)| (fork, (site, depth, 0))));
                self.note(now, call, |to| format!("a parallel attempt is sent to {to}"));
            }
            Fact::Sent { call, .. } => {
                let Some((.., attempts)) = self.calls.get_mut(&call) else { return };
                *attempts += 1;
                if let attempt @ 2.. = *attempts {
                    self.note(now, call, |to| format!("retry: attempt {attempt} to call {to}"));
                }
            }
            Fact::Started { call, replica, waited, .. } => {
                let Some(&(_, depth, _)) = self.calls.get(&call) else { return };
                self.depths.insert(replica.number(), depth + 1);
                let millis = waited.as_millis_f64();
                let queueing = if millis < 1.0 { String::new() } else { format!(" after {millis:.0} ms in the queue") };
                let abandoned =
                    if self.ended.contains(&call) { ", although the caller is no longer waiting" } else { "" };
                self.note(now, call, |to| {
                    format!("replica {} starts processing {to}{queueing}{abandoned}", replica.number())
                });
            }
            Fact::Returned { call, outcome, customer, .. } if self.calls.contains_key(&call) => {
                self.ended.insert(call);
                self.note(now, call, |to| match customer {
                    Some(_) => format!("the client receives: {}", outcome.label()),
                    None => format!("the call to {to} ends: {}", outcome.label()),
                });
            }
            _ => {}
        }
    }
}

impl EffectObserver for RequestTracer<'_> {
    fn effect(&mut self, now: Time, Effect { component, deed: side_effect, task, by }: Effect) {
        if !by.map_or(self.tasks.contains(&task), |(request, _)| request == self.request) {
            return;
        }
        self.tasks.insert(task);
        let name = self.scenario.components.keys().nth(component.0.into()).expect("a component of the scenario");
        let what = match side_effect {
            SideEffect::Done => "operation applied",
            SideEffect::DoneAgain => "operation applied AGAIN",
            SideEffect::Written => "written",
            SideEffect::Lost => "the acknowledged write is LOST",
            SideEffect::Stale => "the read MISSES an acknowledged write",
        };
        let server = by.map(|(_, replica)| replica.number());
        let depth = server.and_then(|server| self.depths.get(&server)).copied().unwrap_or(0);
        let server = server.map(|server| format!(" on replica {server}")).unwrap_or_default();
        self.trace.steps.push((now, depth, format!("{name}: {what}{server}")));
    }
}

/// Traces the first request that violates the finding's goal only when the finding's faults are injected.
///
/// Returns `None` if no single request does, or if `stop` is set.
pub fn trace_counterexample(
    subject: &SearchedScenario,
    finding: &Finding,
    stop: &AtomicBool,
) -> Option<CounterexampleTrace> {
    let broken = subject.load(&finding.text).ok()?;
    let baseline = subject.variant(&subject.control(&finding.case)).ok()?.0;
    let expect = subject.check(&finding.goal, &finding.case)?;
    let harm = Violation::from_expect(&expect, &broken.scenario)?;
    let window = subject.window(&finding.case, expect.during);
    let victims = |loaded| {
        let (writers, open, found) = Default::default();
        watch(loaded, Victims { harm: harm.clone(), window, writers, open, found }, stop).map(Victims::all)
    };
    let (anyway, harmed) = rayon::join(|| victims(&baseline), || victims(&broken));
    let anyway: BTreeSet<u64> = anyway?.into_iter().collect();
    let first = harmed?.into_iter().find(|request| !anyway.contains(request))?;
    let mut tracer = watch(&broken, RequestTracer::new(&broken.scenario, first), stop)?;
    let mut root = tracer.calls.iter().filter(|(_, (_, depth, _))| *depth == 0);
    if !root.any(|(call, _)| tracer.ended.contains(call)) {
        let end = Time::ZERO + broken.scenario.duration;
        tracer.trace.steps.push((end, 0, "the client is still waiting when the run ends".to_owned()));
    }
    (!tracer.calls.is_empty()).then_some(tracer.trace)
}
