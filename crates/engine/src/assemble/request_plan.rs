//! Compiles endpoints and call sites into the plan that requests execute.

use gameday_loader::schema::{BalancedCalls, Call, Key, Short, Step, Usage, Way, walk};
use models::balance::ServerGroup;
use models::component::Component;
use models::outcome::Outcome;
use models::policy::{CallPolicy, Timeout};
use models::requests::plan::{Asks, By, Failover, Plan, SiteId, Step as Compiled, Wanted};
use models::service::ServiceId;
use sim_core::stats::ensemble::Skill;

use super::Assembly;
use super::cluster::ProbeSites;

/// The compiled plan, with the call sites of workloads, probes and components.
pub(super) struct Planned {
    pub(super) plan: Plan,
    /// The weighted call sites of each workload.
    pub(super) entries: Vec<Vec<(f64, SiteId)>>,
    /// The call sites of each service's probes.
    pub(super) probes: Vec<ProbeSites>,
    /// The call sites of each component.
    pub(super) components: Vec<Vec<SiteId>>,
}

/// Collects the status code, if any, of each step that responds with an error, in depth-first order.
fn answer_statuses(steps: &[Step]) -> Vec<Option<u16>> {
    let mut statuses = Vec::new();
    walk("", steps, &mut |_, step| match step {
        Step::Fail(status) => statuses.push(Some(*status)),
        Step::Answer(Outcome::Error) => statuses.push(None),
        _ => {}
    });
    statuses
}

/// Collects the failover rule, if any, of each step that waits for calls, in depth-first order.
fn failovers(steps: &[Step]) -> Vec<Option<Failover>> {
    let mut failovers = Vec::new();
    walk("", steps, &mut |_, step| match step {
        Step::FallbackOn { or_default, on, .. } => {
            failovers.push(Some(Failover::in_order(on, *or_default)));
        }
        Step::Balance(balanced) => failovers.push(Some(balanced_failover(balanced))),
        Step::Mirror(_) => {}
        _ if step.calls().is_empty() => {}
        _ => failovers.push(None),
    });
    failovers
}

fn balanced_failover(calls: &BalancedCalls) -> Failover {
    let mut group = ServerGroup::new(calls.balancer.clone(), calls.health.clone());
    for index in 0..calls.of.len() {
        let is_backup = index + calls.backups as usize >= calls.of.len();
        let max_conns = calls.max_conns.get(index).copied().filter(|limit| *limit > 0);
        group.add(calls.weights.get(index).copied().unwrap_or(1), is_backup, max_conns);
    }
    Failover::balanced(group, calls.attempts.unwrap_or(u32::MAX), &calls.retry_on, &calls.default_on)
}

impl Assembly<'_> {
    /// Adds endpoints and call sites in the order of the layout.
    pub(super) fn plan(&self) -> Planned {
        let services = &self.scenario.services;
        let mut plan = Plan::default();
        for (index, service) in services.values().enumerate() {
            service.endpoints.keys().for_each(|_| _ = plan.endpoint(ServiceId(index as u16)));
            plan.set_statuses(ServiceId(index as u16), service.statuses);
        }
        for (name, service) in services {
            for (endpoint, steps) in &service.endpoints {
                let id = self.endpoint(&format!("{name}/{endpoint}"));
                let compiled = self.steps(&mut plan, steps);
                plan.define(id, compiled);
                plan.set_answer_statuses(id, &answer_statuses(steps));
                plan.set_failovers(id, failovers(steps));
            }
        }
        let mut entries = Vec::new();
        for workload in self.scenario.workloads.values() {
            let targets = workload.targets().into_iter();
            entries.push(targets.map(|(weight, to)| (weight, self.site(&mut plan, to, &workload.policies))).collect());
        }
        let mut probes = Vec::new();
        for (name, service) in services {
            // A probe calls an endpoint of its own service, with the probe's timeout.
            let site = |(_, kind, settings): (_, _, Option<&models::pod::probe::ProbeSettings>)| {
                let settings = settings?;
                let endpoint = settings.endpoint.as_ref()?;
                let timeout = CallPolicy::Timeout(Timeout(settings.timeout));
                Some((kind, endpoint.clone(), self.site(&mut plan, &format!("{name}/{endpoint}"), &[timeout])))
            };
            probes.push(service.probes().into_iter().filter_map(site).collect());
        }
        let calls = |component: &Component| {
            component.calls().into_iter().map(|(_, to)| self.site(&mut plan, to, &[])).collect()
        };
        let components = self.scenario.components.values().map(calls).collect();
        Planned { plan, entries, probes, components }
    }

    fn site(&self, plan: &mut Plan, to: &str, policies: &[CallPolicy]) -> SiteId {
        let policies = self.scenario.expand_bundles(policies);
        plan.site(self.endpoint(to), policies.iter().map(CallPolicy::for_all_callers).collect())
    }

    fn steps(&self, plan: &mut Plan, steps: &[Step]) -> Vec<Compiled> {
        steps.iter().map(|step| self.step(plan, step)).collect()
    }

    fn step(&self, plan: &mut Plan, step: &Step) -> Compiled {
        let recordings = &self.inputs.recordings;
        match step {
            Step::Work(distribution) => Compiled::Work(distribution.sampler(recordings)),
            Step::RecordedWork => Compiled::RecordedWork,
            Step::Sleep(distribution) => Compiled::Sleep(distribution.sampler(recordings)),
            Step::Call(_) | Step::All(_) => self.calls(plan, step, |calls| Wanted::Successes(calls as u16)),
            Step::Any(_) => self.calls(plan, step, |_| Wanted::Successes(1)),
            Step::Mirror(_) => self.calls(plan, step, |_| Wanted::Successes(0)),
            Step::Quorum { need, .. } => self.calls(plan, step, |_| Wanted::Successes(*need)),
            Step::Fallback { or_default, .. } | Step::FallbackOn { or_default, .. } => {
                self.calls(plan, step, |_| Wanted::Fallback { or_default: *or_default })
            }
            Step::Vote { enough, weights, of, average } => self.calls(plan, step, |calls| Wanted::Majority {
                average: *average,
                enough: enough.unwrap_or(calls as u16),
                weights: self.votes(of, weights),
            }),
            Step::Cascade { caught, false_alarms, .. } => self.calls(plan, step, |_| Wanted::Cascade {
                caught: caught.fraction(),
                false_alarms: false_alarms.fraction(),
            }),
            // Compile `Balance` as a `Cascade`, which tries its calls one at a time. With `caught` and `false_alarms`
            // at zero, the cascade takes the first successful response and does not mark it as degraded.
            Step::Balance(_) => self.calls(plan, step, |_| Wanted::Cascade { caught: 0.0, false_alarms: 0.0 }),
            Step::Predict { accuracy, correlation } => {
                Compiled::Predict(Skill::new(accuracy.fraction(), correlation.fraction()))
            }
            Step::Answer(outcome) => Compiled::Answer(*outcome),
            Step::Fail(_) => Compiled::Answer(Outcome::Error),
            Step::Branch(ways) => self.branch(plan, By::Chance, ways),
            Step::ByDifficulty { ways, mistakes } => {
                self.branch(plan, By::Difficulty { mistakes: mistakes.fraction() }, ways)
            }
            Step::ByLength(ways) => {
                let under = |way: &Short| way.under.map_or(f64::INFINITY, f64::from);
                let ways = ways.iter().map(|way| (under(way), self.steps(plan, &way.steps))).collect();
                Compiled::Branch { by: By::Length, ways }
            }
            Step::Use(Usage { of, to, steps }) => {
                let uses = self.scenario.components[of].uses();
                let operation =
                    to.as_ref().and_then(|to| uses.iter().position(|candidate| candidate.name == to)).unwrap_or(0);
                let component = self.layout.component(of);
                let mut steps = self.steps(plan, steps);
                steps.extend(uses[operation].ends_with.map(|operation| Compiled::Use {
                    component,
                    does: operation,
                    steps: Vec::new(),
                }));
                let used = Compiled::Use { component, does: operation as u8, steps };
                match self.scenario.host(of) {
                    Some((host, operation)) => {
                        Compiled::Use { component: self.layout.component(host), does: operation, steps: vec![used] }
                    }
                    None => used,
                }
            }
        }
    }

    fn branch(&self, plan: &mut Plan, by: By, ways: &[Way]) -> Compiled {
        Compiled::Branch { by, ways: ways.iter().map(|way| (way.weight, self.steps(plan, &way.steps))).collect() }
    }

    /// Compiles a step's calls. `wanted` receives the number of calls, and returns which responses the step must wait
    /// for.
    fn calls(&self, plan: &mut Plan, step: &Step, wanted: impl FnOnce(usize) -> Wanted) -> Compiled {
        let sites = self.sites(plan, step.calls());
        let wanted = wanted(sites.len());
        Compiled::Call { sites, wanted }
    }

    /// The vote weights of `calls`, scaled to integers so that ties are exact.
    fn votes(&self, calls: &[Call], weights: &[f64]) -> Box<[u16]> {
        let times = |call: &Call| self.scenario.times(call) as usize;
        if weights.is_empty() {
            return vec![1; calls.iter().map(times).sum()].into();
        }
        let total: f64 = calls.iter().zip(weights).map(|(call, weight)| times(call) as f64 * weight).sum();
        // Cap each weight at 1.5 times the sum of the other weights. A weight that large decides the vote anyway, and
        // the cap leaves the smaller weights enough precision when they are scaled to integers.
        let capped = |weight: &f64| if total > *weight { weight.min(1.5 * (total - weight)) } else { 1.0 };
        let weights: Vec<f64> = weights.iter().map(capped).collect();
        let total: f64 = calls.iter().zip(&weights).map(|(call, weight)| times(call) as f64 * weight).sum();
        // Rounding can add 1 to each vote.
        let most = f64::from(i16::MAX) - calls.iter().map(times).sum::<usize>() as f64;
        let is_exact =
            |scale: &f64| weights.iter().all(|weight| (weight * scale - (weight * scale).round()).abs() < 1e-6);
        let scales = (1..=1_000).map(f64::from).take_while(|scale| total * scale <= most);
        let scale = scales.into_iter().find(is_exact).unwrap_or(most / total);
        let vote = |weight: f64| if weight > 0.0 { (weight * scale).round().max(1.0) as u16 } else { 0 };
        calls.iter().zip(&weights).flat_map(|(call, weight)| std::iter::repeat_n(vote(*weight), times(call))).collect()
    }

    /// Adds a call site for each of `calls`. Repetitions of a call use the same site, so they share its policies'
    /// state.
    fn sites(&self, plan: &mut Plan, calls: &[Call]) -> Vec<SiteId> {
        let mut sites = Vec::new();
        for call in calls {
            let site = self.site(plan, &call.to, &call.policies);
            plan.ask(
                site,
                match call.key {
                    Key::Own => Asks::Own,
                    Key::Another(keys) => Asks::Another(keys.sampler()),
                    Key::EachShard => Asks::EachShard,
                },
            );
            sites.extend(std::iter::repeat_n(site, self.scenario.times(call) as usize));
        }
        sites
    }
}
