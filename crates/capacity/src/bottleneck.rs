//! Identifies the service or component that limits capacity, by giving each suspect more capacity.
//!
//! The suspects are the busiest services, and the causes of the incident that occurs above the maximum sustainable
//! load. A caller whose workers wait for a dependency looks as busy as that dependency, but scaling up the caller
//! raises the maximum load less.

use gameday_loader::layout::{Caller, each_call};
use gameday_loader::schema::{Scenario, split_reference};
use gameday_studies::trials::runner::Halt;
use models::policy::CallPolicy;
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};

use crate::load_limit_search::Limit;
use crate::results::Bottleneck;
use crate::sizing::size_settings::Knobs;
use crate::system_under_test::{INITIAL_REPLICATIONS, Point, System};

/// Root causes are analysed in a run at this multiple of the maximum sustainable load.
const OVERLOAD: f64 = 1.25;
/// The factor by which the capacity of a suspected bottleneck is increased to test it.
pub(crate) const RELIEF: f64 = 4.0;
/// The loads, as multiples of the maximum sustainable load, at which each suspected bottleneck is tested with extra
/// capacity. A suspect is eliminated if the checks still fail.
pub(crate) const ROUNDS: [f64; 4] = [1.1, 1.3, 1.7, 2.5];
/// A resource counts as saturated at this utilisation, in percent, because its queue can then keep growing.
pub(crate) const SATURATED: f64 = 98.0;
const SUSPECTS_MAX: usize = 4;
/// If a bottleneck's utilisation is below this percentage, its limit is taken to be a setting, such as a rate limit,
/// rather than its workers or CPU.
const IDLE: f64 = 30.0;
/// At most this many services or components from the incident's causal chain are tested as bottlenecks.
const CAUSES_MAX: usize = 2;

/// Finds the service or component that limits the load to `limit`. The services and components in `relieved` have
/// already been given extra capacity. `rate` is the scenario's current request rate.
pub(crate) fn find(
    (system, knobs): (&System<'_>, &Knobs),
    limit: &Limit,
    relieved: &[String],
    rate: f64,
) -> Result<Option<Bottleneck>, Halt> {
    let factor = limit.factor();
    let scenario = system.scenario();
    let overloaded = Point::new(OVERLOAD * factor, &knobs.relieve(relieved));
    let beyond = system.test(&overloaded, system.steering(INITIAL_REPLICATIONS))?.trial;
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

    // A part that is relieved already would get no more capacity, so its trial would only find the limit again.
    let can_grow = |name: &&str| knobs.has(name) && !relieved.iter().any(|part| part == name);
    let mut candidates: Vec<&str> = suspects.iter().copied().filter(can_grow).collect();
    let point =
        |round: f64, name: &str| Point::new(round * factor, &knobs.relieve(&[relieved, &[name.to_owned()]].concat()));
    // If the root cause also has the busiest CPU, it waits for nothing else. A certain pass with more of it settles that.
    let is_evident = |name: &&str| {
        system.runner.takes_shortcuts()
            && causes().next().is_some_and(|(root, _)| root == name)
            && beyond.busiest_cpu().is_some_and(|(busiest, percent)| busiest == Some(name) && percent >= SATURATED)
    };
    let evident = candidates.first().copied().filter(is_evident);
    let relief = evident.map(|name| system.test(&point(ROUNDS[0], name), 1)).transpose()?;
    let mut is_confirmed = relief.is_some_and(|own| own.trial.passes() && own.trial.is_certain());
    for round in if is_confirmed { &[][..] } else { &ROUNDS } {
        let screen = |name: &&str| system.screen(&point(*round, name), 2 * INITIAL_REPLICATIONS);
        let passes: Vec<bool> = candidates.par_iter().map(screen).collect::<Result<_, Halt>>()?;
        let passing = candidates.iter().zip(passes).filter(|(_, passes)| *passes);
        let passing: Vec<&str> = passing.map(|(name, _)| *name).collect();
        if passing.is_empty() {
            break;
        }
        (candidates, is_confirmed) = (passing, true);
        // Stop if one candidate is left, or if the first is a component such as a connection pool. Scaling up the
        // service that uses the pool would also help, by adding connections, but the pool is the real bottleneck.
        if candidates.len() == 1 || scenario.components.contains_key(candidates[0]) {
            break;
        }
    }
    let name = if is_confirmed { candidates.first() } else { suspects.first() };
    // For a bottleneck with low utilisation, report the incident's root cause, since a setting such as a rate limit
    // must be capping the load.
    let is_idle = |name: &str| limit.below.trial.utilisation(name).is_some_and(|percent| percent < IDLE);
    let cause = |name: &str| if is_idle(name) { causes().next() } else { causes().find(|(at, _)| at == name) };
    Ok(name.map(|name| Bottleneck {
        name: (*name).to_owned(),
        rate: gameday_studies::trials::rounded(factor * rate),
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
