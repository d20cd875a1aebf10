//! Judges the variants of a comparison by `min_resilience_score`.

use std::sync::atomic::AtomicBool;

use scenarios::study::gate::Observed;
use scenarios::study::{Configurations, Progress};
use scenarios::{Loaded, run, scorecard};
use sim_core::Ratio;
use sim_core::metric::RESILIENCE_SCORE;
use sim_core::results::Score;

/// The minimum scores of all variants, without duplicates. As with other checks, each variant must meet them all.
pub(super) fn minimums(configurations: &Configurations) -> Vec<Ratio> {
    let mut all = Vec::new();
    for least in configurations.iter().filter_map(|loaded| loaded.scenario.min_resilience_score) {
        if !all.contains(&least) {
            all.push(least);
        }
    }
    all
}

/// Gives `observed` a check for each of `minimums`. The score is the recorded one, or else that of `loaded`, which is
/// `None` if the scenario cannot be simulated.
pub(super) fn judge(
    observed: &mut Observed,
    minimums: &[Ratio],
    loaded: Option<&Loaded>,
    progress: &dyn Progress,
    stop: &AtomicBool,
) {
    if minimums.is_empty() {
        return;
    }
    let recorded = observed.checks.extract_if(.., |check| check.figure == RESILIENCE_SCORE).last();
    let simulate = || {
        let loaded = loaded?;
        let run = run::run(&loaded.scenario, &loaded.inputs, &(), stop);
        Score::overall(&scorecard::score(loaded, &run.results, progress, stop)?)
    };
    let score = recorded.and_then(|check| check.value).or_else(simulate);
    observed.checks.extend(minimums.iter().map(|least| scorecard::check(*least, score)));
}
