//! Identifies the service or component that limits capacity, by giving each suspect more capacity.
//!
//! The suspects are the causes of the incident above the limit, and the busiest services. A caller whose workers wait
//! for a dependency looks as busy as that dependency, but relieving it raises the limit less.

use language::layout::{Caller, each_call};
use language::schema::{Scenario, split_reference};
use models::policy::CallPolicy;

use crate::limit::Limit;
use crate::results::Bottleneck;
use crate::runner::Halt;
use crate::sizing::knobs::Knobs;
use crate::system::{INITIAL_REPLICATIONS, Point, System};

/// The multiple of the limit at which the incident is analysed.
const OVERLOAD: f64 = 1.25;
/// The factor by which a suspect's capacity grows.
pub(crate) const RELIEF: f64 = 4.0;
/// The loads, as multiples of the limit, at which each suspect is tested with more capacity. Those that fail drop out.
const ROUNDS: [f64; 4] = [1.1, 1.3, 1.7, 2.5];
const SUSPECTS_MAX: usize = 4;
/// The utilisation, in percent, below which neither the workers nor the CPU of a bottleneck set the limit.
const IDLE: f64 = 30.0;
/// At most this many parts from the causal chain become suspects.
const CAUSES_MAX: usize = 2;

/// Finds the bottleneck of a system with the overrides `set`. The parts in `relieved` have more capacity already.
/// `rate` is that of today's load.
pub(crate) fn find(
    (system, knobs): (&System<'_>, &Knobs),
    limit: &Limit,
    relieved: &[String],
    rate: f64,
) -> Result<Option<Bottleneck>, Halt> {
    let factor = limit.factor();
    let scenario = system.scenario();
    let beyond = system.test(&Point::new(OVERLOAD * factor, &knobs.relieve(relieved)), INITIAL_REPLICATIONS)?.trial;
    let causes = || beyond.causes.iter().chain(&limit.above.trial.causes);
    let mut suspects: Vec<&str> = Vec::new();
    let limiting = causes().next().map(|(root, _)| limiting_callers(scenario, root)).unwrap_or_default();
    for name in causes()
        .map(|(at, _)| at.as_str())
        .take(CAUSES_MAX)
        .chain(limiting)
        .chain(beyond.busiest().into_iter().map(|(name, _)| name))
    {
        let is_part = scenario.services.contains_key(name) || scenario.components.contains_key(name);
        if is_part && !suspects.contains(&name) && suspects.len() < SUSPECTS_MAX {
            suspects.push(name);
        }
    }
    let mut candidates: Vec<&str> = suspects.iter().copied().filter(|name| knobs.has(name)).collect();
    let mut is_confirmed = false;
    for round in ROUNDS {
        let point =
            |name: &&str| Point::new(round * factor, &knobs.relieve(&[relieved, &[(*name).to_owned()]].concat()));
        let outcomes = system.test_all(&candidates.iter().map(point).collect::<Vec<_>>(), 2 * INITIAL_REPLICATIONS)?;
        let passing = candidates.iter().zip(&outcomes).filter(|(_, outcome)| outcome.trial.passes());
        let passing: Vec<&str> = passing.map(|(name, _)| *name).collect();
        if passing.is_empty() {
            break;
        }
        (candidates, is_confirmed) = (passing, true);
        // Scaling a pool's client also adds connections, but the pool is the more precise bottleneck.
        if candidates.len() == 1 || scenario.components.contains_key(candidates[0]) {
            break;
        }
    }
    let name = if is_confirmed { candidates.first() } else { suspects.first() };
    // A bottleneck that is not busy limits the load through a setting, such as a rate limit on its calls.
    let is_idle = |name: &str| limit.below.trial.utilisation(name).is_some_and(|percent| percent < IDLE);
    let cause = |name: &str| if is_idle(name) { causes().next() } else { causes().find(|(at, _)| at == name) };
    Ok(name.map(|name| Bottleneck {
        name: (*name).to_owned(),
        rate: crate::load::rounded(factor * rate),
        cause: cause(name).map(|(_, claim)| claim.clone()),
        utilisation: limit.below.trial.utilisation(name),
        is_idle: is_idle(name),
        is_confirmed: knobs.has(name).then_some(is_confirmed),
    }))
}

/// The services that limit the rate or the concurrency of their own calls to `callee`.
fn limiting_callers<'a>(scenario: &'a Scenario, callee: &str) -> Vec<&'a str> {
    let mut callers = Vec::new();
    each_call(scenario, &mut |caller, to, policies| {
        let limits = |policy: &CallPolicy| policy.limits_concurrency() || matches!(policy, CallPolicy::RateLimit(_));
        if let Caller::Service(id) = caller
            && split_reference(to).0 == callee
            && policies.iter().any(limits)
        {
            callers.extend(scenario.services.get_index(id.0.into()).map(|(name, _)| name.as_str()));
        }
    });
    callers
}
