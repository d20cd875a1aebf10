//! Finds the cheapest replica counts, pool sizes and node counts with which the checks pass under a target load.
//!
//! The pod counts are chosen first, with more than enough nodes. Next, the pods' CPU requests are fitted to their
//! usage, and the node counts are chosen to fit those requests. The result is then tested on a new seed, and the sizes
//! are raised if that test fails.

mod cost;
mod cpu_requests;
mod optimise;
pub(crate) mod size_settings;

use gameday_analysis::safeguards::given_up;
use gameday_studies::trials::results::Trial;
use gameday_studies::trials::rounded;
use gameday_studies::trials::runner::Halt;

use self::optimise::{Optimiser, REPLICATIONS_MAX, Tried};
use self::size_settings::Knobs;
use crate::results::{Change, Cost, Sizing};
use crate::system_under_test::{INITIAL_REPLICATIONS, Point, PointOutcome, System};

/// The multipliers tried in turn to find an overprovisioned starting point. They apply after the capacity settings have
/// been scaled up in proportion to the target load.
const GENEROUS: [f64; 6] = [1.0, 2.0, 4.0, 8.0, 16.0, 32.0];
/// The maximum number of attempts to confirm a sizing result, each on a seed that the search did not use.
const CONFIRMATIONS_MAX: u64 = 3;
/// The cluster counts as too small if the mean number of pending pods reaches this value.
const PENDING_MAX: f64 = 0.5;
/// In the overprovisioned starting point, node counts are scaled up this many times more than pod counts.
const NODE_HEADROOM: f64 = 2.0;

/// Sizes a system for `factor` times its current request `rate`. `today` is the baseline run, with no pod, node or zone
/// lost. Also returns the last test of the sizes.
pub(crate) fn size(
    system: &System<'_>,
    knobs: &Knobs,
    factor: f64,
    (rate, today): (f64, &Trial),
) -> Result<(Sizing, PointOutcome), Halt> {
    let question = system.question;
    let indices = |of_nodes: bool| (0..knobs.0.len()).filter(|at| knobs.is_of_nodes(*at) == of_nodes).collect();
    let pods = Optimiser {
        system,
        knobs,
        free: indices(false),
        point: Point::new(factor, &[]),
        cost: &|values, outcome| cost::of_pods(question, knobs, values, &outcome.trial),
        is_acceptable: &|_| true,
        replications_max: REPLICATIONS_MAX,
    };
    let mut sizing = Sizing {
        rate: rounded(factor * rate),
        is_confirmed: false,
        changes: Vec::new(),
        set: Vec::new(),
        load: system.load.scaled(factor),
        gives_up: Vec::new(),
        cost: None,
        checks: Vec::new(),
        obstacle: None,
    };
    let (generous, sized) = match size_pods(&pods)? {
        Ok(found) => found,
        Err(largest) => {
            let trial = &largest.trial;
            let obstacle = trial.error.clone().or_else(|| trial.causes.first().map(|(_, claim)| claim.clone()));
            return Ok((Sizing { checks: trial.checks(), obstacle, ..sizing }, largest));
        }
    };
    let mut requests = cpu_requests::fit(system, knobs, &sized.values, &pods.point(&sized.values))?;
    let mut nodes = Optimiser {
        free: indices(true),
        point: Point::new(factor, &requests.iter().map(Change::as_override).collect::<Vec<_>>()),
        cost: &|values, outcome| cost::of_nodes(question, knobs, values, &outcome.trial),
        is_acceptable: &has_room,
        ..pods
    };
    let mut fitted = nodes.decide(sized.values.clone())?;
    if !nodes.passes(&fitted) {
        (requests, nodes.point.set, fitted) = (Vec::new(), Vec::new(), sized);
    }
    // Further replications can have a rare failure that is due to the pods. It would be blamed on the nodes.
    nodes.replications_max = fitted.outcome.trial.assessment.replications();
    let smallest = nodes.minimise(&fitted)?;
    nodes.replications_max = REPLICATIONS_MAX;
    let whole = |values: &[u32], outcome: &PointOutcome| (pods.cost)(values, outcome) + (nodes.cost)(values, outcome);
    let all = Optimiser { free: (0..knobs.0.len()).collect(), point: nodes.point.clone(), cost: &whole, ..nodes };
    let (confirmed, is_confirmed) = confirm(all, smallest.values, &generous)?;

    sizing.changes = knobs.changes(&confirmed.values);
    sizing.changes.retain(|change| requests.iter().all(|request| request.path != change.path));
    sizing.changes.extend(requests.into_iter().filter(|change| change.from != change.to));
    sizing.set = sizing.changes.iter().map(Change::as_override).collect();
    sizing.cost = cost(system, factor, &sizing, today)?;
    if let Ok(sized) = system.template.load(&sizing.set) {
        sizing.gives_up = given_up(system.scenario(), &sized.scenario);
    }
    Ok((Sizing { is_confirmed, checks: confirmed.outcome.trial.checks(), ..sizing }, confirmed.outcome))
}

/// Whether the nodes have room for all pods. After a node or zone loss, pending pods are acceptable.
fn has_room(outcome: &PointOutcome) -> bool {
    outcome.loss.is_fault()
        || outcome.trial.metric("cluster", "", "pods.pending").is_none_or(|pending| pending < PENDING_MAX)
}

/// Returns a pair of configurations: an overprovisioned one, and the cheapest one that passes the checks under every
/// pod, node or zone loss. If no configuration passes, the inner error holds the outcome of the largest valid one.
fn size_pods(pods: &Optimiser<'_>) -> Result<Result<(Vec<u32>, Tried), PointOutcome>, Halt> {
    loop {
        let generous = generous(pods)?;
        if !pods.passes(&generous) {
            return Ok(Err(generous.outcome));
        }
        let sized = pods.minimise(&generous)?;
        if !pods.system.add_worst_loss(&pods.point(&sized.values), 4 * INITIAL_REPLICATIONS)? {
            return Ok(Ok((generous.values, sized)));
        }
    }
}

/// Finds an overprovisioned starting point: doubles all capacity settings until the checks pass, then once more if they
/// still pass. Too many replicas can also fail the checks, for example by exhausting a database's connections.
fn generous(pods: &Optimiser<'_>) -> Result<Tried, Halt> {
    let mut best: Option<Tried> = None;
    for multiple in GENEROUS {
        let factor = multiple * pods.point.factor.max(1.0);
        let [own, ample] = [factor, NODE_HEADROOM * factor].map(|factor| pods.knobs.multiplied(factor, &|_| true));
        let value = |at: usize| if pods.knobs.is_of_nodes(at) { ample[at] } else { own[at] };
        let tried = pods.decide((0..own.len()).map(value).collect())?;
        match best {
            Some(passing) if pods.passes(&passing) => return Ok(if pods.passes(&tried) { tried } else { passing }),
            Some(valid) if tried.outcome.trial.error.is_some() && valid.outcome.trial.error.is_none() => {
                return Ok(valid);
            }
            _ => best = Some(tried),
        }
    }
    Ok(best.expect("at least one size was tried"))
}

/// Tests the capacity settings `values` on new seeds and under every pod, node or zone loss. After a failed test, it
/// raises the values and tries again. Returns the last test, and whether it passed.
fn confirm(mut all: Optimiser<'_>, mut values: Vec<u32>, generous: &[u32]) -> Result<(Tried, bool), Halt> {
    let mut round = 0;
    loop {
        round += 1;
        all.point.set.retain(|set| !set.starts_with("seed="));
        all.point.set.push(format!("seed={}", all.system.scenario().seed.wrapping_add(round)));
        all.system.add_worst_loss(&all.point(&values), 4 * INITIAL_REPLICATIONS)?;
        let mut fresh = all.decide(values)?;
        let least = REPLICATIONS_MAX.min(all.system.replications_max(&fresh.outcome.trial));
        fresh.outcome = all.system.confirm(&all.point(&fresh.values), least)?;
        if all.passes(&fresh) {
            return Ok((with_certainty(&all, fresh, generous)?, true));
        } else if round == CONFIRMATIONS_MAX {
            return Ok((fresh, false));
        }
        values = all.raise(fresh, generous)?.values;
    }
}

/// Adds replications to sizes that pass only narrowly, and then raises them, until they pass with certainty. Returns
/// `narrow` itself if no sizes do.
fn with_certainty(all: &Optimiser<'_>, narrow: Tried, generous: &[u32]) -> Result<Tried, Halt> {
    let is_certain = |outcome: &PointOutcome| (all.is_acceptable)(outcome) && outcome.trial.is_certain();
    let strict = Optimiser { is_acceptable: &is_certain, free: all.free.clone(), point: all.point.clone(), ..*all };
    if !strict.passes(&narrow) {
        let outcome = all.system.decide(&all.point(&narrow.values), u32::MAX)?;
        let decided = Tried { outcome, values: narrow.values.clone() };
        if strict.passes(&decided) {
            return Ok(decided);
        }
    }
    if strict.passes(&narrow) || !strict.passes(&strict.decide(generous.to_vec())?) {
        return Ok(narrow);
    }
    let raised = strict.raise(narrow.clone(), generous)?;
    Ok(if strict.passes(&raised) { raised } else { narrow })
}

/// Returns the current cost, and the cost of the resized system at the target load with no pod, node or zone lost.
fn cost(system: &System<'_>, factor: f64, sizing: &Sizing, today: &Trial) -> Result<Option<Cost>, Halt> {
    let Ok(sized) = system.template.load(&sizing.set) else { return Ok(None) };
    let overrides = [system.load.scaled(factor), sizing.set.clone()].concat();
    let trial = system.runner.run(system.template, &[overrides], INITIAL_REPLICATIONS)?.remove(0);
    let (unit, before) = cost::total(system.question, system.scenario(), today);
    let (_, after) = cost::total(system.question, &sized.scenario, &trial);
    Ok(Some(Cost { unit, today: rounded(before), sized: rounded(after) }))
}
