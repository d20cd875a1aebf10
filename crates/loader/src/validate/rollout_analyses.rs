//! Checks that a new version receives enough requests for the analyses that its rollout waits for.
//!
//! In each interval the new version receives, on average, its percentage of the service's traffic. If that is less than
//! an analysis needs, the measurements are inconclusive and the rollout never finishes. This is an error only if almost
//! no interval has enough requests.
//!
//! The estimate is an upper bound that includes all retries. The check is skipped when the rate is unknown: for
//! recorded traffic, closed-loop users, and pods that share traffic without a router.
//!
//! The recommended interval has a margin. An analysis that needs 20 requests and expects 20 stalls about half of the
//! time, so the recommendation expects about 39.

use models::policy::CallPolicy;
use models::rollout::analysis::Demand;
use sim_core::SimDuration;

use super::Check;
use crate::schema::{Allowance, Scenario, Step, Workload};
use crate::text::{Code, Problem, key};

impl Check<'_> {
    /// Reports rollout analyses that receive too few requests to finish. The call graph must have no cycle.
    pub(super) fn analyses(&mut self) {
        let scenario = self.scenario;
        for (index, release) in scenario.releases.iter().enumerate() {
            if scenario.allow.contains(&Allowance::NoEffect(self.layout.releases[index].clone())) {
                continue;
            }

            let (number, name, service) =
                scenario.services.get_full(&release.service).expect("references are validated first");
            let (path, rollout) = match (&release.rollout, &service.rollout) {
                (Some(rollout), _) => (format!("releases[{index}].rollout"), rollout),
                (None, Some(rollout)) => (format!("services.{}.rollout", key(name)), rollout),
                (None, None) => continue,
            };
            // Skip services whose traffic is zero or unknown.
            let Some(rate) = service_rate_max(scenario, number).filter(|rate| *rate > 0.0) else { continue };
            let demands = rollout.demands().into_iter().filter(|demand| starves(demand, rate));
            for problem in demands.map(|demand| problem(&demand, &path, rate)) {
                // Several releases can share their service's rollout. Report its problem once.
                if !self.problems.contains(&problem) {
                    self.problems.push(problem);
                }
            }
        }
    }
}

fn expected(demand: &Demand, rate: f64) -> f64 {
    rate * demand.percent / 100.0 * demand.interval.as_secs_f64()
}

/// Whether a rollout analysis gets too little traffic: fewer than 5% of its intervals have the required number of
/// requests, assuming Poisson arrivals.
fn starves(demand: &Demand, rate: f64) -> bool {
    let expected = expected(demand, rate);
    expected + 1.645 * expected.sqrt() < demand.requests as f64
}

/// Returns an analysis interval long enough that almost every interval has the required number of requests.
fn sufficient_interval(demand: &Demand, rate: f64) -> SimDuration {
    // Find the Poisson mean that lies three standard deviations above the required count: `mean - 3 * sqrt(mean) =
    // requests`. `root` is the solution for `sqrt(mean)`.
    let root = (3.0 + (9.0 + 4.0 * demand.requests as f64).sqrt()) / 2.0;
    SimDuration::from_secs((demand.interval.as_secs_f64() * root * root / expected(demand, rate)).ceil() as u64)
}

fn problem(demand: &Demand, path: &str, rate: f64) -> Problem {
    let Demand { place, percent, interval, setting, requests } = demand;
    let expected = expected(demand, rate);
    let message = format!(
        "too little traffic for the analysis: {percent}% of {} req/s is {} requests in {interval}, but \
         {requests} are required",
        rounded(rate),
        rounded(expected)
    );
    let help = match expected > 0.0 {
        true => {
            let enough = sufficient_interval(demand, rate);
            format!("increase `{setting}` to at least {enough}, or send more traffic to the new version")
        }
        false => "send traffic to the new version before this analysis".to_owned(),
    };
    let dot = if place.is_empty() { "" } else { "." };
    Problem::new(Code::InvalidValue, format!("{path}{dot}{place}"), message)
        .help(format!("{help}; to simulate it anyway, add NoEffect(\"SERVICE VERSION\") to `allow`"))
}

/// Formats a value with no decimals from 10 upwards, and with at most two below that.
pub(super) fn rounded(value: f64) -> String {
    if value >= 10.0 { format!("{value:.0}") } else { format!("{}", (value * 100.0).round() / 100.0) }
}

/// An upper bound on the mean request rate of a service, in req/s. `None` if it is unknown.
fn service_rate_max(scenario: &Scenario, service: usize) -> Option<f64> {
    let mut visits = Visits { scenario, service, known: Vec::new() };
    scenario.workloads.values().map(|workload| Some(workload.rate_max()? * visits.of_workload(workload))).sum()
}

/// Computes an upper bound on how many calls `service` receives, directly or indirectly, for each request to an
/// endpoint.
struct Visits<'a> {
    scenario: &'a Scenario,
    service: usize,
    /// Memoised results, by service and endpoint.
    known: Vec<((usize, usize), f64)>,
}

impl Visits<'_> {
    fn of_workload(&mut self, workload: &Workload) -> f64 {
        let tries = tries(&self.scenario.expand_bundles(&workload.policies));
        let targets = workload.targets();
        let all: f64 = targets.iter().map(|(weight, _)| weight).sum();
        tries * targets.iter().map(|(weight, to)| weight / all * self.of_endpoint(to)).sum::<f64>()
    }

    fn of_endpoint(&mut self, to: &str) -> f64 {
        let at = self.scenario.resolve(to).expect("references are validated first");
        if let Some((_, visits)) = self.known.iter().find(|(known, _)| *known == at) {
            return *visits;
        }
        let scenario = self.scenario;
        let below = self.of_steps(&scenario.services[at.0].endpoints[at.1]);
        let visits = below + f64::from(u8::from(at.0 == self.service));
        self.known.push((at, visits));
        visits
    }

    fn of_steps(&mut self, steps: &[Step]) -> f64 {
        let scenario = self.scenario;
        let visits = |step: &Step| {
            let calls = step.calls().iter();
            let called: f64 = calls
                .map(|call| {
                    f64::from(scenario.times(call))
                        * tries(&scenario.expand_bundles(&call.policies))
                        * self.of_endpoint(&call.to)
                })
                .sum();
            called
                + match step {
                    Step::Branch(ways) | Step::ByDifficulty { ways, .. } => {
                        let all: f64 = ways.iter().map(|way| way.weight).sum();
                        ways.iter().map(|way| way.weight / all * self.of_steps(&way.steps)).sum()
                    }
                    // Prompt lengths are not known here, so take the branch with the most calls as the upper bound.
                    Step::ByLength(ways) => ways.iter().map(|way| self.of_steps(&way.steps)).fold(0.0, f64::max),
                    // Assume that the nested steps always run, although a cache hit would skip them.
                    Step::Use(usage) => {
                        let made = self.scenario.components[&usage.of].calls();
                        self.of_steps(&usage.steps) + made.into_iter().map(|(_, to)| self.of_endpoint(to)).sum::<f64>()
                    }
                    _ => 0.0,
                }
        };
        steps.iter().map(visits).sum()
    }
}

/// The maximum number of attempts of a call.
fn tries(policies: &[CallPolicy]) -> f64 {
    policies.iter().map(|policy| f64::from(policy.attempts_max())).product()
}
