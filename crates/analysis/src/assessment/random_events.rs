//! Finds the random events, other than the draws of faults, of which a replication has too few to judge them.
//!
//! For example, a Raft leader is lost at a fixed time. One random election timeout then decides how long the outage
//! lasts, however many requests the replication has. docs/reference/statistics.md lists these events.

use gameday_engine::measure::Tally;
use gameday_engine::measure::objective::SlowBudget;
use gameday_spec::inputs::Inputs;
use gameday_spec::layout::{Layout, each_call};
use gameday_spec::schema::{During, Pipeline, Scenario, Step, walk};
use models::balance::Balancer;
use models::outcome::Outcome;
use models::requests::attribution::Kind;
use models::service::ServiceId;
use models::spec::Trigger;
use models::spec::{Arrivals, CallPolicy, Component, Impact};
use models::world::Gauge;
use sim_core::keys::Keys;
use sim_core::metric_value::MetricValue;
use sim_core::units::Ratio;
use sim_core::{Distribution, SimDuration, metric};

use super::random_faults::{MANY_DRAWS, SOME_DRAWS};
use super::slow_tails::overrun_share;
use crate::metrics::Replication;

/// Pods are not interchangeable if the busiest has this many times the mean load, beyond the noise of its count.
const UNEVEN_LOAD: f64 = 1.6;
/// That noise, in standard deviations.
const NOISE: f64 = 3.0;
/// A service has a standing queue if this many requests wait per replica in a quarter of the sampling intervals.
const STANDING_QUEUE: f64 = 0.5;
/// A step can stall its service if the share of its time beyond the threshold is this fraction of the error budget.
const STALL_OF_BUDGET: f64 = 0.05;
/// The error budget of a workload that states none for slow requests.
const BUDGET_DEFAULT: f64 = 0.01;
/// The error budget that stands in for that of an SLO of 100%.
const BUDGET_MIN: f64 = 1e-6;

/// The number of replications like this one that have enough of each event. `values` are its metrics.
pub(super) fn replications_needed(
    layout: &Layout<'_>,
    inputs: &Inputs,
    replication: &Replication,
    values: &[MetricValue],
) -> u64 {
    let scenario = layout.scenario;
    let is_disturbed = scenario.injections().next().is_some() || !scenario.releases.is_empty();

    let mut needed = 1;
    if values.iter().any(|value| value.metric.name == metric::journey::LOST && value.value > 0.0) {
        // One replication gives the lost value no interval.
        needed = 2;
    }
    if is_disturbed && (has_random_repair(scenario, replication, values) || has_standing_queue(replication)) {
        needed = SOME_DRAWS;
    }
    if scenario.injections().any(|spec| spec.when.is_scripted()) {
        needed = SOME_DRAWS;
    }
    if reacts_to_noise(scenario, replication)
        || has_random_lifetimes(scenario)
        || hits_unequal_pods(scenario, replication)
        || has_narrow_check(scenario)
        || has_random_reaction(scenario, replication)
        || has_unseen_stall(scenario, inputs, replication)
    {
        needed = MANY_DRAWS;
    }
    if scenario.pipelines.values().any(is_random_pipeline) {
        needed = needed.max(MANY_DRAWS.div_ceil(replication.measure.pushes.len().max(1) as u64));
    }

    for expected in bursts(scenario) {
        needed = needed.max(MANY_DRAWS.min((SOME_DRAWS as f64 / expected).ceil() as u64));
    }
    needed
}

pub(super) fn varies(distribution: &Distribution) -> bool {
    !matches!(distribution, Distribution::Constant(_))
}

/// Whether chance decided how long an outage lasted: in an election, the analysis of a release, or a restart.
fn has_random_repair(scenario: &Scenario, replication: &Replication, values: &[MetricValue]) -> bool {
    let repairs = ["leader_changes", metric::ROLLED_BACK];
    if values.iter().any(|value| repairs.contains(&value.metric.name.as_str()) && value.value > 0.0) {
        return true;
    }

    let mut times = Vec::from_iter(scenario.nodes.values().map(|pool| &pool.provision));
    times.extend(scenario.releases.iter().flat_map(|release| &release.version.startup));
    for pod in scenario.services.values().map(|service| &service.pod) {
        times.extend(pod.pull.iter().chain(&pod.startup));
        times.extend(pod.containers.iter().flat_map(|container| &container.startup));
    }
    !replication.measure.cluster.recoveries.0.is_empty() && times.into_iter().any(varies)
}

/// Whether a service is so busy that it has long busy periods. Beside a fault, one replication cannot measure them.
pub(super) fn has_standing_queue(replication: &Replication) -> bool {
    replication.measure.services.iter().any(|meter| {
        let waiting = &meter.gauges[Gauge::Waiting as usize].steps;
        let limit = STANDING_QUEUE * meter.gauges[Gauge::Running as usize].mean();
        4 * waiting.iter().filter(|(_, requests)| *requests > limit).count() > waiting.len()
    })
}

/// Whether a metric or the state of a target, which are noisy, decides about a fault or an action.
fn reacts_to_noise(scenario: &Scenario, replication: &Replication) -> bool {
    replication.measure.chaos.has_nemesis_read_state
        || scenario.injections().any(|spec| spec.when.reads_metrics())
        || scenario.triggers().any(|trigger| matches!(trigger, Trigger::Metric(_)))
}

/// Whether nodes or pods fail by themselves after a random time.
fn has_random_lifetimes(scenario: &Scenario) -> bool {
    scenario.nodes.values().any(|pool| pool.spot.is_some())
        || scenario.releases.iter().flat_map(|release| &release.version.crash_after).any(varies)
}

/// Whether chance decides if a fault hits the busy pods of a service. It selects the victims, places those pods on
/// nodes, or places the long-lived connections that make them busy.
fn hits_unequal_pods(scenario: &Scenario, replication: &Replication) -> bool {
    let chaos = &replication.measure.chaos;
    let has_connections =
        scenario.workloads.values().any(|workload| workload.connection.is_some() || workload.clients.is_some())
            || scenario.services.values().any(|service| !service.upstreams.is_empty())
            || scenario.components.values().any(|component| component.connects_to().is_some());

    chaos.injections.iter().any(|record| {
        let fault = &scenario.faults[usize::from(record.fault.0)];
        let names_a_place = fault.when.is_scripted()
            || fault.target.pod.is_some()
            || fault.target.node.is_some()
            || fault.target.zone.is_some();
        // A fault at random times gets many draws anyway.
        let has_few_draws = chaos.draws.contains_key(&record.fault) && !fault.when.is_random();
        (has_few_draws || names_a_place && (has_connections || !scenario.nodes.is_empty()))
            && record
                .reach
                .services
                .iter()
                .any(|service| has_uneven_load(replication, *service) || has_hot_keys(scenario, *service))
    })
}

/// Whether one workload can favour some pods of `service`, although the load of the others hides that.
fn has_hot_keys(scenario: &Scenario, service: ServiceId) -> bool {
    let is_skewed =
        scenario.workloads.values().any(|workload| !matches!(workload.keys, None | Some(Keys::Uniform { .. })));
    let has_shards =
        scenario.components.keys().filter_map(|name| scenario.division(name)).any(|division| division.shards > 1);
    let has_partitions = scenario.components.values().any(|component| matches!(component, Component::Stream(_)));
    let balancer = &scenario.services[usize::from(service.0)].balancer;
    let routes_by_key = matches!(balancer, Balancer::ConsistentHash(_) | Balancer::CacheAware(_) | Balancer::Script(_));

    scenario.workloads.len() > 1 && is_skewed && (has_shards || has_partitions || routes_by_key)
}

fn has_uneven_load(replication: &Replication, service: ServiceId) -> bool {
    let index = usize::from(service.0);
    let attempts = replication.replicas.get(index).into_iter().flatten().map(|(attempts, _)| *attempts as f64);

    let running = replication.measure.services[index].gauges[Gauge::Running as usize].mean();
    let mean = attempts.clone().sum::<f64>() / running;
    attempts.fold(0.0, f64::max) > UNEVEN_LOAD * mean + NOISE * mean.sqrt()
}

/// Whether a check can miss the random harm of a replication. Either it covers only a fixed part of the run, or it
/// demands 100%, which no number of requests can show.
fn has_narrow_check(scenario: &Scenario) -> bool {
    let has_window = scenario.expect.iter().any(|expect| matches!(expect.during, During::Between(..)));
    let has_steady_errors = scenario.services.values().any(|service| is_uncertain(service.error_rate));
    let forbids_random_errors = scenario.expect.iter().any(|expect| {
        let sees_injected_errors = expect.during != During::BeforeFaults && injects_random_errors(scenario);
        expect.good == Some(Ratio::ONE) && (has_steady_errors || sees_injected_errors)
    });

    has_window && scenario.injections().any(|spec| spec.when.is_random() || spec.random_duration.is_some())
        || forbids_random_errors
}

/// Whether chance decides which changes reach production.
fn is_random_pipeline(pipeline: &Pipeline) -> bool {
    let mut chances = pipeline.jobs.values().flat_map(|job| [job.flaky, job.catches]);

    chances.any(is_uncertain) || pipeline.teams.values().any(|team| team.pushes.is_random() || team.changes.len() > 1)
}

/// The expected number of cycles of each workload with `Bursty` arrivals.
fn bursts(scenario: &Scenario) -> Vec<f64> {
    let mut expected = Vec::new();
    for workload in scenario.workloads.values() {
        if let Arrivals::Bursty(bursty) = &workload.arrivals {
            let cycle_s: f64 = bursty.phases.iter().map(|phase| phase.mean.as_secs_f64()).sum();
            expected.push(scenario.duration.as_secs_f64() / cycle_s);
        }
    }
    expected
}

/// Whether a service has a step that can make other requests late, but has had almost no slow call. For example, a rare
/// export takes 5 s on its only worker.
fn has_unseen_stall(scenario: &Scenario, inputs: &Inputs, replication: &Replication) -> bool {
    let measure = &replication.measure;
    let Some(threshold) = measure.slow.iter().map(|log| log.objective.threshold).min() else { return false };
    let budgets = measure.slow.iter().flat_map(|log| match log.objective.slow_budget {
        SlowBudget::Slo(budget) | SlowBudget::Percentile(budget) => [Some(budget), log.objective.failure_budget],
        SlowBudget::Unstated => [None, log.objective.failure_budget],
    });
    let budget = budgets.flatten().fold(BUDGET_DEFAULT, f64::min).max(BUDGET_MIN);

    scenario.services.values().zip(&measure.services).any(|(service, meter)| {
        let mut has_long_step = false;
        for steps in service.endpoints.values() {
            walk("", steps, &mut |_, step| {
                if let Step::Work(time) | Step::Sleep(time) = step {
                    has_long_step |= overrun_share(time, threshold, inputs) > STALL_OF_BUDGET * budget;
                }
            });
        }
        has_long_step && slow_calls(&meter.calls.total(), threshold) < SOME_DRAWS as f64
    })
}

fn slow_calls(calls: &Tally, threshold: SimDuration) -> f64 {
    let [succeeded, fast] = [None, Some(threshold)].map(|limit| calls.success_ratio(limit).unwrap_or(0.0));
    (succeeded - fast) * calls.ended() as f64 + calls.count(Outcome::Timeout) as f64
}

/// Whether chance decides if a fault sets off a long reaction: a lost pod may hold a lock, and a few random errors may
/// open a circuit breaker or eject a pod.
fn has_random_reaction(scenario: &Scenario, replication: &Replication) -> bool {
    let mut has_tripwire =
        scenario.services.values().any(|service| service.health.is_some() || service.outliers.is_some());
    each_call(scenario, &mut |_, _, policies| {
        has_tripwire |= policies.iter().any(|policy| matches!(policy, CallPolicy::CircuitBreaker(_)));
    });

    let has_lock = scenario.components.values().any(|component| matches!(component, Component::Lock(_)));
    let hits_pods = replication.measure.chaos.injections.iter().any(|record| !record.reach.pods.is_empty());
    has_tripwire && injects_random_errors(scenario) || has_lock && hits_pods
}

fn is_uncertain(chance: Ratio) -> bool {
    0.0 < chance.fraction() && chance.fraction() < 1.0
}

/// Whether a fault or a release makes some requests fail, but not all.
fn injects_random_errors(scenario: &Scenario) -> bool {
    let impacts = scenario.faults.iter().flat_map(|fault| fault.what.properties().impacts);
    let of_faults = impacts.filter_map(|impact| match impact {
        Impact::Failures(Kind::Error, share) => Some(Ratio::new(share)),
        _ => None,
    });
    // A script can weaken its fault.
    scenario.faults.iter().any(|fault| fault.when.is_scripted() && fault.what.properties().fails_responses)
        || of_faults.chain(scenario.releases.iter().map(|release| release.version.error_rate)).any(is_uncertain)
}
