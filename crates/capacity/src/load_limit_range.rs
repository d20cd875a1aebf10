//! Finds how far the unknowns of a scenario move its load limit, and the bound that the utilisation law puts on it.

use gameday_analysis::assessment::End;
use gameday_loader::schema::Unknown;
use gameday_studies::trials::rounded;
use gameday_studies::trials::runner::{Assumed, Halt};

use crate::load_limit_search::{Found, Grid, Limit, Search};
use crate::results::{UtilisationBound, WidestUnknown};
use crate::system_under_test::{INITIAL_REPLICATIONS, Point, PointOutcome, System};

/// The search for the limit at an end of the ranges first changes the load by this factor.
const STRIDE: f64 = 1.15;
const REPLICATIONS: u32 = 2 * INITIAL_REPLICATIONS;

/// The load limit across the ranges of the unknowns.
pub(crate) struct LimitRange {
    /// The limit with every unknown at its worst. `None` if no load passes there.
    pub(crate) worst: Option<Limit>,
    /// The lowest multiple of today's load that fails with every unknown at its best. `None` if none does.
    pub(crate) high: Option<f64>,
    pub(crate) widest: WidestUnknown,
}

/// Searches around `limit`, which is that of the estimates. Returns `None` if the scenario has no unknowns.
pub(crate) fn find(
    system: &System<'_>,
    grid: &Grid,
    limit: &Limit,
    unit_rate: f64,
) -> Result<Option<LimitRange>, Halt> {
    let unknowns = system.question.loaded.inputs.open_unknowns(system.scenario());
    let at = |end: End, unknowns: &[(&String, &Unknown)]| {
        Assumed::Values(unknowns.iter().map(|(name, own)| ((*name).clone(), end.value(&own.range))).collect())
    };
    let search = |end: End, unknowns: &[(&String, &Unknown)]| {
        let search = Search { system, grid, set: &[] };
        system.runner.assuming(at(end, unknowns), || search.roughly(limit.factor(), grid.index(STRIDE), REPLICATIONS))
    };
    let factor = |found: &Found| match found {
        Found::Limit(limit) => limit.factor(),
        Found::Fails(_) => 0.0,
        Found::Passes(highest, _) => highest.factor,
    };
    // An unknown that passes at the lowest limit so far is not the widest, which takes one trial to see.
    let mut widest: Option<(usize, f64)> = None;
    for (index, one) in unknowns.chunks(1).enumerate() {
        let test = |lowest: f64| system.test(&Point::new(lowest, &[]), REPLICATIONS);
        let passes = |lowest| system.runner.assuming(at(End::Worst, one), || test(lowest));
        match widest {
            Some((_, lowest)) if lowest == 0.0 || passes(lowest)?.trial.passes() => {}
            _ => {
                let own = factor(&search(End::Worst, one)?);
                widest = widest.filter(|(_, lowest)| *lowest <= own).or(Some((index, own)));
            }
        }
    }
    let Some((index, lowest)) = widest else { return Ok(None) };
    let (name, unknown) = unknowns[index];
    let widest = WidestUnknown {
        name: name.clone(),
        subject: unknown.range.subject(),
        worst: End::Worst.value(&unknown.range),
        max_rate: rounded(lowest * unit_rate),
        measure: unknown.measure.clone(),
    };
    let worst = match search(End::Worst, &unknowns)? {
        Found::Limit(worst) => Some(worst),
        Found::Passes(..) => Some(limit.clone()),
        Found::Fails(_) => None,
    };
    let high = if let Found::Limit(best) = search(End::Best, &unknowns)? { Some(best.above.factor) } else { None };
    Ok(Some(LimitRange { worst, high, widest }))
}

/// The rate at which the busiest CPU of `outcome` would be fully used, if CPU time grows in proportion to the load.
pub(crate) fn utilisation_bound(system: &System<'_>, outcome: &PointOutcome) -> Option<UtilisationBound> {
    let (service, percent) = outcome.trial.busiest_cpu()?;
    let rate = rounded(system.load.rate(outcome.factor, &outcome.trial) * 100.0 / percent);
    Some(UtilisationBound { service: service.map(str::to_owned), rate })
}
