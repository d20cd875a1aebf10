//! Checks load amplification by retries, in one layer and in several.

use std::path::Path;

use gameday_engine::assemble::assemble;
use gameday_loader::text::Source;
use models::world::{Fact, World};
use rayon::iter::{IntoParallelRefIterator, ParallelIterator};
use serde::Deserialize;
use sim_core::{Observer, Seed, Sim, Time};

use crate::case_result::Case;
use crate::csv_table::Row;
use crate::experiment_plan::{Part, Plan};
use crate::metric_comparison::{Check, Expected};
use crate::steady_state_experiment::{Experiment, Metric};

fn failing(services: String, attempts: u32) -> Experiment {
    Experiment {
        services,
        to: "layer0/ask".to_owned(),
        policies: retry(attempts),
        rate: 1_000.0,
        fan_out: 1,
        fill: None,
        settle: 0.0,
        length: 20.0,
        replications: 24,
        controls: Vec::new(),
        twin: None,
    }
}

fn retry(attempts: u32) -> String {
    format!("Retry(attempts: {attempts}, first: \"0s\")")
}

/// Plans a check of the mean number of attempts and the success rate when retrying one service that fails at random.
pub(crate) fn amplification(row: &Row) -> Result<Vec<Part>, String> {
    let failure = row.number("p_fail_per_attempt")?;
    let attempts = row.count("max_attempts")?;
    let services =
        format!("\"layer0\": (workers: None, error_rate: \"{}%\", endpoints: {{ \"ask\": [] }})", failure * 100.0);
    let success = row.number("P_success")?;
    let checks = vec![
        Check::new("mean_attempts", Metric::Attempts, row.number("mean_attempts")?, 0.02),
        Check { expected: Expected::Rare(1.0 - success, 1.0), ..Check::new("P_success", Metric::Failed, 0.0, 0.02) },
    ];
    Ok(vec![(failing(services, attempts), checks)])
}

#[derive(Deserialize)]
struct Layers {
    layers: Vec<Layer>,
}

#[derive(Deserialize)]
struct Layer {
    attempts_per_layer: u32,
    layers: u32,
    worst_case_calls_to_bottom: f64,
}

/// Plans checks of retry amplification in a chain of services, where each retries the next and the last always fails.
pub(crate) fn layers(file: &str) -> Vec<Plan> {
    let layers: Layers = match crate::json_cases::parse(file) {
        Ok(layers) => layers,
        Err(error) => return vec![Plan::failed(error)],
    };
    layers.layers.iter().map(layer).collect()
}

fn layer(case: &Layer) -> Plan {
    let name = format!("{} attempts in {} layers", case.attempts_per_layer, case.layers);
    let Some(bottom) = case.layers.checked_sub(1) else { return Plan::failed("no layer at all") };
    let mut services = String::new();
    for layer in 0..bottom {
        let next = layer + 1;
        let policies = retry(case.attempts_per_layer);
        services += &format!(
            "\"layer{layer}\": (workers: None, endpoints: {{ \"ask\": [Call(to: \"layer{next}/ask\", policies: [{policies}])] }}), "
        );
    }
    services += &format!("\"layer{bottom}\": (workers: None, error_rate: \"100%\", endpoints: {{ \"ask\": [] }})");
    let mut experiment = failing(services, case.attempts_per_layer);
    // A few short runs are enough, because only the arrival times are random.
    (experiment.rate, experiment.length, experiment.replications) = (10.0, 2.0, 4);
    // If each layer makes n attempts and there are k layers, every request causes exactly n^k calls to the last
    // service.
    let expected = case.worst_case_calls_to_bottom;
    let check = Check::new("calls to the bottom", Metric::BottomAttempts, expected, 1e-9);
    Plan::new(name, vec![(experiment, vec![check])])
}

/// The number of seeded runs of Brooker's simulation that each row aggregates. Every run has its own clients.
const RUNS: u32 = 5;
/// Clients per run, unless the strategy's name ends in `_Nclients`.
const CLIENTS: u32 = 100;

/// Counts client requests, successful requests and attempts.
#[derive(Default)]
struct RequestCounts {
    requests: f64,
    succeeded: f64,
    attempts: f64,
}

impl Observer<World> for RequestCounts {
    fn fact(&mut self, _: Time, fact: &Fact) {
        match fact {
            Fact::Sent { .. } => self.attempts += 1.0,
            Fact::Returned { customer: Some(_), outcome, .. } => {
                self.requests += 1.0;
                self.succeeded += f64::from(outcome.is_ok());
            }
            _ => {}
        }
    }
}

/// Compares the success rate and calls per request of Brooker's retry strategies. Each client has its own budget.
pub(crate) fn strategies(file: &str) -> Vec<Case> {
    let rows = match Row::all(file) {
        Ok(rows) => rows,
        Err(error) => return Case::unreadable(error),
    };
    let name = |row: &Row| format!("{} at {}", row.label("strategy"), row.label("failure_rate"));
    rows.par_iter().map(|row| Case::sampled(name(row), || row.run(strategy))).collect()
}

fn strategy(row: &Row) -> Result<(), String> {
    let retry = |more: &str| format!("Retry(attempts: 4, first: \"0s\", memory: PerClient{more})");
    row.skip(&["sim"]);
    let name = row.text("strategy")?;
    let (name, clients) = match name.strip_suffix("clients").and_then(|name| name.rsplit_once('_')) {
        Some((name, count)) => (name, count.parse().map_err(|_| format!("invalid number of clients {count:?}"))?),
        None => (name, CLIENTS),
    };
    // Match the published number of requests per client, which affects the result because retry budgets start full.
    // Each client sends one request per second.
    let clients = RUNS * clients;
    let seconds = (row.number("requests")? / f64::from(clients)).round() as u64;
    let policies = match name {
        "no_retries" => String::new(),
        "three_retries" => retry(""),
        "adaptive_10pct" => retry(", budget: Tokens(per_call: \"10%\", size: 5)"),
        "breaker_10pct" => retry(", budget: Failures(\"10%\")"),
        other => return Err(format!("unknown strategy {other:?}")),
    };
    let failures = 100.0 * row.number("failure_rate")?;
    let text = format!(
        "Scenario(name: \"strategies\", duration: \"{seconds}s\", \
         services: {{ \"server\": (workers: None, error_rate: \"{failures}%\", endpoints: {{ \"ask\": [] }}) }}, \
         workloads: {{ \"clients\": (to: \"server/ask\", users: (count: {clients}, think: Exponential(mean: \"1s\")), \
         policies: [{policies}]) }})"
    );
    let loaded = gameday_analysis::parse(&Source::new("strategies", text), Path::new("."))
        .map_err(|error| error.render(false))?;
    let mut sim = Sim::new(assemble(&loaded.scenario, &loaded.inputs, Seed::new(1)), RequestCounts::default());
    sim.prime(World::start);
    sim.run_until(Time::from_nanos(seconds * 1_000_000_000));
    let RequestCounts { requests, succeeded, attempts } = *sim.observer();
    for (column, got) in [("success_fraction", succeeded / requests), ("calls_per_request", attempts / requests)] {
        let expected = row.number(column)?;
        if (got - expected).abs() > 0.05 * expected {
            return Err(format!("{column}: expected {expected}, got {got:.5}"));
        }
    }
    Ok(())
}
