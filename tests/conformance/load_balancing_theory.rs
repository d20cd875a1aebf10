//! Compares load-balancing policies with exact results, asymptotic limits and a long independent simulation.

use crate::csv_table::Row;
use crate::experiment_plan::{Part, limit};
use crate::metric_comparison::{Check, Expected};
use crate::queueing_formulas::{Load, exponential, mmc_experiment, quantile_check, relaxation};
use crate::steady_state_experiment::{Experiment, Metric};

/// The number of servers that stands in for an infinite fleet. At a utilisation of 0.99, this biases the result by
/// 0.5%, which is a tenth of the confidence interval's allowed half-width. At a utilisation of 0.9, the bias is more
/// than ten times smaller.
const MANY: u32 = 2_000;

/// Builds an experiment on `servers` servers behind `balancer`, each with a service rate of 1 request per second.
fn fleet(servers: u32, rho: f64, balancer: &str) -> Experiment {
    let n = f64::from(servers);
    // Estimate the time to reach a steady state. If the balancer ignores load, each server settles independently. That
    // is faster with round robin, whose arrivals are more regular. If the balancer considers load, the fleet settles as
    // a whole.
    let blind = match balancer {
        "Random()" => Some(1.0),
        "RoundRobin()" => Some((1.0 + 1.0 / n) / 2.0),
        _ => None,
    };
    let relaxation_time = match blind {
        Some(variability) => relaxation(rho, 1.0, 1.0) * variability + 3.0,
        // For load-aware balancing, add 4 / (1 - rho), where rho is the utilisation. That is about three times the
        // relaxation time of Mitzenmacher's mean-field equations for such a fleet, which is below 1.3 / (1 - rho).
        None => relaxation(rho, n, 1.0) + 4.0 / (1.0 - rho),
    };
    let load = Load { rate: rho * n, rho, relaxation_time, working: rho * n };
    let services = format!(
        "\"server\": (replicas: {servers}, workers: 1, queue: 4000000000, balancer: {balancer}, \
         endpoints: {{ \"ask\": [Work({})] }})",
        exponential(1.0)
    );
    // Use fewer and shorter runs for a large fleet, because it yields many samples quickly.
    let (relaxations, replications) = match relaxation_time * n {
        requests if requests < 1e5 => (8.0, 32),
        requests if requests < 1e6 => (4.0, 16),
        _ => (1.0, 10),
    };
    match blind {
        Some(_) => Experiment { replications, ..load.on(services, relaxations) },
        None => load.beside_mm1(services),
    }
}

/// Plans checks against the exact response times of random routing, round robin, one shared queue, and power of d
/// choices in an infinite fleet.
pub(crate) fn exact(row: &Row) -> Result<Vec<Part>, String> {
    let servers = row.count("servers")?;
    let rho = row.number("rho")?;
    let check = |column: &str| {
        let expected = row.number(column)?;
        Ok::<_, String>(Check::new(column, Metric::Response, expected, limit(rho) * expected))
    };
    let quantile = |column: &str, experiment: &Experiment| {
        let expected = row.number(column)?;
        let kind = (column.to_owned(), Metric::ResponseAbove as fn(f64) -> Metric, expected, 0.1 * expected);
        Ok::<_, String>(quantile_check(kind, 0.99, experiment, rho))
    };
    let mut parts = Vec::new();
    for (balancer, mean, p99) in
        [("Random()", "W_random", "T_p99_random"), ("RoundRobin()", "W_round_robin", "T_p99_round_robin")]
    {
        let experiment = fleet(servers, rho, balancer);
        let checks = vec![check(mean)?, quantile(p99, &experiment)?];
        parts.push((experiment, checks));
    }
    parts.push((mmc_experiment(servers, rho, 1.0), vec![check("W_one_shared_queue_MMc")?]));
    for (choices, column) in [(2, "W_power_of_2_n_to_infinity"), (3, "W_power_of_3_n_to_infinity")] {
        let balancer = format!("PowerOfChoices(choices: {choices})");
        let mut many = fleet(MANY, rho, &balancer);
        many.twin = None;
        many.controls.truncate(1);
        // After this warm-up, a fleet that starts empty is within 0.1% of its steady state, according to Mitzenmacher's
        // mean-field equations.
        many.settle = 8.0 / (1.0 - rho);
        many.fill = None;
        many.length = 1.0 / (1.0 - rho);
        many.replications = 6;
        parts.push((many, vec![check(column)?]));
    }
    Ok(parts)
}

/// Splits a text such as "2, distinct" into its leading number and the rest.
fn parse_choices(text: &str) -> Option<(u32, &str)> {
    let (digits, rest) = text.split_at(text.find(|c: char| !c.is_ascii_digit())?);
    Some((digits.parse().ok()?, rest))
}

/// Translates a policy name from the case file into a balancer in RON.
fn balancer(policy: &str) -> Result<String, String> {
    if let Some((choices, sampling)) = policy.strip_prefix("power of ").and_then(parse_choices) {
        return match sampling.trim_start_matches(',').trim() {
            "distinct" | "without replacement" => Ok(format!("PowerOfChoices(choices: {choices}, sampling: Distinct)")),
            "with repetition" | "with replacement" => {
                Ok(format!("PowerOfChoices(choices: {choices}, sampling: Repetition)"))
            }
            other => Err(format!("unknown sampling {other:?}")),
        };
    }
    match policy {
        "JSQ" | "join shortest queue" => Ok("LeastConnections(ties: Random)".to_owned()),
        "join idle queue, else random" => Ok("JoinIdleQueue()".to_owned()),
        "round robin" => Ok("RoundRobin()".to_owned()),
        "random" => Ok("Random()".to_owned()),
        _ => Err(format!("unknown policy {policy:?}")),
    }
}

/// Compares small fleets with the exact solution of their Markov chain.
pub(crate) fn small(row: &Row) -> Result<Vec<Part>, String> {
    row.skip(&["truncation_mass"]);
    let servers = row.count("servers")?;
    let rho = row.number("rho")?;
    let expected = row.number("W(mu=1)")?;
    let experiment = fleet(servers, rho, &balancer(row.text("policy")?)?);
    Ok(vec![(experiment, vec![Check::new("W", Metric::Response, expected, limit(rho) * expected)])])
}

/// Compares fleets of 10 and 100 servers with an independent simulation of 3e8 steps, which has its own confidence
/// interval.
pub(crate) fn policies(row: &Row) -> Result<Vec<Part>, String> {
    let servers = row.count("servers")?;
    let rho = row.number("rho")?;
    let expected = row.number("W(mu=1)")?;
    let theirs = row.number("ci95_half_width")? / 1.96;
    let experiment = fleet(servers, rho, &balancer(row.text("policy")?)?);
    let check = Check::new("W", Metric::Response, expected, limit(rho) * expected);
    Ok(vec![(experiment, vec![Check { expected: Expected::Measured(expected, theirs), ..check }])])
}
