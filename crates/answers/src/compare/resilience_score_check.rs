//! Checks each variant of a comparison against `min_resilience_score`.

use std::sync::atomic::AtomicBool;

use gameday_analysis::Progress;
use gameday_analysis::assessment::UNSCORED;
use gameday_analysis::run;
use gameday_loader::Loaded;
use gameday_loader::schema::Scenario;
use gameday_studies::scorecard;
use gameday_studies::study::Configurations;
use gameday_studies::study::gate::Observed;
use sim_core::Ratio;
use sim_core::metric::RESILIENCE_SCORE;
use sim_core::results::Score;

/// Returns the distinct `min_resilience_score` values of all variants. As with other checks, each variant must meet
/// them all.
pub fn minimums(configurations: &Configurations) -> Vec<Ratio> {
    let mut all = Vec::new();
    for least in configurations.iter().filter_map(|loaded| loaded.scenario.min_resilience_score) {
        if !all.contains(&least) {
            all.push(least);
        }
    }
    all
}

/// Runs a scenario's resilience scorecard and returns the overall score, or `None` if there is no score.
pub fn score(loaded: &Loaded, progress: &dyn Progress, stop: &AtomicBool) -> Option<f64> {
    // One replication is enough, because the scorecard only needs to know whether the run injected faults and had
    // checks.
    let scenario = Scenario { replications: 1, ..loaded.scenario.clone() };
    let run = run::run(&scenario, &loaded.inputs, &(), stop);
    Score::overall(&scorecard::score(loaded, &run.results, progress, stop)?)
}

/// Replaces the resilience score checks in `observed` with new ones that compare `score` with each of `minimums`.
pub fn judge(observed: &mut Observed, minimums: &[Ratio], score: Option<f64>) {
    observed.checks.retain(|check| check.figure != RESILIENCE_SCORE);
    observed.conditions.iter_mut().for_each(|all| all.retain(|condition| condition.subject != UNSCORED));
    observed.checks.extend(minimums.iter().map(|least| scorecard::check(*least, score)));
}
