//! Simulates and analyses scenarios that have the released types.

pub mod assemble {
    use language::inputs::Inputs;
    use language::internal_parts;
    use language::schema::Scenario;
    use models::world::World;
    use sim_core::Seed;

    pub fn assemble(scenario: &Scenario, inputs: &Inputs, seed: Seed) -> World {
        let (scenario, inputs) = internal_parts(scenario, inputs);
        gameday_engine::assemble::assemble(&scenario, &inputs, seed)
    }
}

pub mod run {
    use std::sync::atomic::AtomicBool;

    use gameday_analysis::run as internal;
    pub use gameday_analysis::run::{Assessment, Progress, Run};
    use language::inputs::Inputs;
    use language::internal_parts;
    use language::schema::Scenario;
    use models::world::World;
    use sim_core::results::Check;
    use sim_core::sim::Observer;

    pub fn run(scenario: &Scenario, inputs: &Inputs, progress: &dyn Progress, stop: &AtomicBool) -> Run {
        run_with(scenario, inputs, &|_| {}, progress, stop)
    }

    pub fn run_with(
        scenario: &Scenario,
        inputs: &Inputs,
        prepare: &(dyn Fn(&mut World) + Sync),
        progress: &dyn Progress,
        stop: &AtomicBool,
    ) -> Run {
        let (scenario, inputs) = internal_parts(scenario, inputs);
        internal::run_with(&scenario, &inputs, prepare, progress, stop)
    }

    pub fn assess(
        (scenario, inputs): (&Scenario, &Inputs),
        index: u32,
        prepare: &dyn Fn(&mut World),
        observer: &mut dyn Observer<World>,
        stop: &AtomicBool,
    ) -> Option<Assessment> {
        let (scenario, inputs) = internal_parts(scenario, inputs);
        internal::assess((&scenario, &inputs), index, prepare, observer, stop)
    }

    pub fn checked(
        (scenario, inputs): (&Scenario, &Inputs),
        index: u32,
        prepare: &dyn Fn(&mut World),
        observer: &mut dyn Observer<World>,
        stop: &AtomicBool,
    ) -> Option<(Vec<Check>, u64)> {
        let (scenario, inputs) = internal_parts(scenario, inputs);
        internal::checked((&scenario, &inputs), index, prepare, observer, stop)
    }

    pub fn observe<O: Observer<World>>(
        scenario: &Scenario,
        inputs: &Inputs,
        observer: O,
        stop: &AtomicBool,
    ) -> Option<O> {
        let (scenario, inputs) = internal_parts(scenario, inputs);
        internal::observe(&scenario, &inputs, observer, stop)
    }
}

pub mod monitor {
    use std::sync::atomic::AtomicBool;

    pub use gameday_engine::monitor::ScrapedSeries;
    use language::inputs::Inputs;
    use language::internal_parts;
    use language::schema::Scenario;

    pub fn scraped_series(scenario: &Scenario, inputs: &Inputs, stop: &AtomicBool) -> Option<Vec<ScrapedSeries>> {
        let (scenario, inputs) = internal_parts(scenario, inputs);
        gameday_analysis::scraped_series(&scenario, &inputs, stop)
    }
}

pub mod derived {
    use std::collections::BTreeMap;

    use gameday_algorithms::released::Released;
    use gameday_analysis::derived_metrics as internal;
    pub use gameday_analysis::derived_metrics::{AVAILABILITY, ERROR_RATE, REPLICAS, THROUGHPUT, is_derived};
    use language::Loaded;
    use language::schema::Scenario;
    use sim_core::metric_value::{Metric, MetricValue};
    use sim_core::results::Results;

    pub fn estimate(
        metric: &Metric,
        scenario: &Scenario,
        recorded: &BTreeMap<[String; 3], (f64, Option<f64>)>,
    ) -> Option<(f64, Option<f64>)> {
        internal::estimate(metric, &scenario.to_internal(), recorded)
    }

    pub fn named(loaded: &Loaded, results: &Results, name: &str) -> Result<MetricValue, String> {
        internal::named(&loaded.to_internal(), results, name)
    }
}

pub mod confirm {
    use std::sync::atomic::AtomicBool;

    use gameday_algorithms::released::to_released;
    use gameday_analysis::Progress;
    use gameday_experiments::confirm as internal;
    pub use gameday_experiments::confirm::RUNS_MAX;
    use language::inputs::Inputs;
    use language::internal_parts;
    use language::schema::Scenario;
    use sim_core::results::Results;
    use sim_core::trigger::Event;

    pub fn confirm(
        scenario: &Scenario,
        inputs: &Inputs,
        results: &mut Results,
        progress: &dyn Progress,
        stop: &AtomicBool,
    ) -> bool {
        let (scenario, inputs) = internal_parts(scenario, inputs);
        internal::confirm(&scenario, &inputs, results, progress, stop)
    }

    pub fn without(scenario: &Scenario, inputs: &Inputs, replication: u32, event: &Event) -> Option<Scenario> {
        let (scenario, inputs) = internal_parts(scenario, inputs);
        to_released(&internal::without(&scenario, &inputs, replication, event))
    }
}

pub mod scorecard {
    use std::sync::atomic::AtomicBool;

    use gameday_algorithms::released::Released;
    use gameday_analysis::Progress;
    use gameday_experiments::scorecard as internal;
    pub use gameday_experiments::scorecard::check;
    use language::Loaded;
    use sim_core::results::{Results, Score};

    pub fn score(loaded: &Loaded, run: &Results, progress: &dyn Progress, stop: &AtomicBool) -> Option<Vec<Score>> {
        internal::score(&loaded.to_internal(), run, progress, stop)
    }

    pub fn attach(loaded: &Loaded, results: &mut Results, scores: Vec<Score>) {
        internal::attach(&loaded.to_internal(), results, scores);
    }
}
