//! Compares a single service with queueing formulas: M/M/1, M/M/c, M/M/c/K, the Erlang loss system and M/G/1.

use crate::csv_table::Row;
use crate::experiment_plan::{Part, limit};
use crate::metric_comparison::{Check, Expected, Width};
use crate::steady_state_experiment::{Experiment, Metric, Twin};

/// Above this utilisation, servers count as always busy. The tests then treat an idle server as a rare event.
const ALWAYS_BUSY: f64 = 0.999;

/// The relaxation time of a queue in seconds: how long a deviation from the steady state takes to decay to 1/e of its
/// size. The queue has utilisation `rho`, `servers` servers and a mean service time of `work`.
pub(crate) fn relaxation(rho: f64, servers: f64, work: f64) -> f64 {
    let root = 1.0 - rho.sqrt();
    work / (servers * root * root)
}

/// Describes the load on a stable queueing system. It determines how long an experiment must run.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    /// The arrival rate, in requests per second.
    pub(crate) rate: f64,
    /// The utilisation.
    pub(crate) rho: f64,
    /// The relaxation time in seconds: how long a deviation from the steady state takes to decay to 1/e of its size.
    pub(crate) relaxation_time: f64,
    /// Mean number of busy servers.
    pub(crate) working: f64,
}

impl Load {
    /// Builds an experiment on `services` that is long enough to measure at least 5,000 requests and `relaxations`
    /// times the relaxation time.
    pub(crate) fn on(self, services: String, relaxations: f64) -> Experiment {
        let Load { rate, rho, relaxation_time, working } = self;
        let heavy = rho >= 0.8;
        Experiment {
            services,
            to: "server/ask".to_owned(),
            policies: String::new(),
            rate,
            fan_out: 1,
            fill: heavy.then_some((rate / rho, relaxation_time / 4.0)),
            settle: relaxation_time * if heavy { 0.75 } else { 4.0 } + 5.0 * working / rate,
            length: (relaxation_time * relaxations).max(5_000.0 / rate),
            replications: 32,
            controls: vec![(Metric::Working, working)],
            twin: None,
        }
    }

    /// Builds an experiment on `services`. Under heavy load, it adds a control variate: an M/M/1 queue with the same
    /// total capacity and identical traffic. That queue is congested at the same times and its mean is known, so its
    /// sampling error can be subtracted from the results.
    pub(crate) fn beside_mm1(self, services: String) -> Experiment {
        if self.rho < 0.9 {
            return self.on(services, 12.0);
        }
        let capacity = self.rate / self.rho;
        let twin = Twin {
            services: server("workers: 1", &exponential(1.0 / capacity)),
            response: 1.0 / (capacity - self.rate),
        };
        let mut experiment = self.on(services, 4.0);
        experiment.controls.push((Metric::Twin, twin.response));
        Experiment { twin: Some(twin), replications: 8, ..experiment }
    }
}

/// Returns the RON for a service named "server", with the given `settings` and the service time distribution `work`.
pub(crate) fn server(settings: &str, work: &str) -> String {
    format!("\"server\": ({settings}, queue: 4000000000, endpoints: {{ \"ask\": [Work({work})] }})")
}

/// An exponential service time with a mean of `mean` seconds.
pub(crate) fn exponential(mean: f64) -> String {
    format!("Exponential(mean: \"{mean}s\")")
}

/// Builds an experiment on an M/M/c queue with `servers` servers, utilisation `rho` and service rate `mu`.
pub(crate) fn mmc_experiment(servers: u32, rho: f64, mu: f64) -> Experiment {
    let c = f64::from(servers);
    let relaxation_time = relaxation(rho, c, 1.0 / mu) + 3.0 / mu;
    let load = Load { rate: rho * c * mu, rho, relaxation_time, working: rho * c };
    let system = server(&format!("workers: {servers}"), &exponential(1.0 / mu));
    if servers > 1 { load.beside_mm1(system) } else { load.on(system, 12.0) }
}

/// Plans the checks of an M/M/1 queue against the theoretical values in `row`.
pub(crate) fn mm1(row: &Row) -> Result<Vec<Part>, String> {
    row.skip(&["lambda"]);
    let rho = row.number("rho")?;
    let mu = row.number("mu")?;
    let limit = limit(rho);
    let number = |column| row.number(column);
    let mut checks = Vec::new();
    for (column, metric) in
        [("W", Metric::Response), ("Wq", Metric::Wait), ("L", Metric::Present), ("Lq", Metric::Waiting)]
    {
        checks.push(Check::new(column, metric, number(column)?, limit * number(column)?));
    }
    let experiment = mmc_experiment(1, rho, mu);
    checks.push(Check::new("rho", Metric::Working, rho, limit * rho));
    checks.extend(quantiles(row, "T_p", Metric::ResponseAbove, &experiment, rho)?);
    Ok(vec![(experiment, checks)])
}

/// Builds a check for each quantile column whose name begins with `prefix`, such as `T_p99`.
fn quantiles(
    row: &Row,
    prefix: &str,
    above: fn(f64) -> Metric,
    experiment: &Experiment,
    rho: f64,
) -> Result<Vec<Check>, String> {
    let columns = row.numbers_after(prefix).map(|column| {
        let (level, quantile) = column?;
        // Base the tolerance on the response time at this percentile, even when checking a waiting time.
        let whole = row.number(&format!("T_p{level}")).unwrap_or(quantile);
        let check = (format!("{prefix}{level}"), above, quantile, limit(rho) * whole);
        Ok(quantile_check(check, percentile(level)?, experiment, rho))
    });
    columns.collect()
}

/// Builds a check of the `level` quantile of a waiting or response time. The tuple holds the check's name, the metric's
/// constructor, the expected quantile and its target half-width.
pub(crate) fn quantile_check(
    (name, above, quantile, half): (String, fn(f64) -> Metric, f64, f64),
    level: f64,
    experiment: &Experiment,
    rho: f64,
) -> Check {
    let share = 1.0 - level;
    let check = Check::quantile(&name, above, share, quantile, half);
    match &experiment.twin {
        Some(twin) => check.paired(twin.above(share)),
        None if quantile > 0.0 && share < 0.011 => {
            Check { expected: Expected::Rare(share, tail_dispersion(rho)), ..check }
        }
        None => check,
    }
}

/// Returns the index of dispersion (variance over mean) of the number of requests above a high latency percentile, at
/// utilisation `rho`. Such requests come in bursts. The formula models a burst as the time that a random walk with
/// negative drift stays above a threshold.
fn tail_dispersion(rho: f64) -> f64 {
    4.0 * rho / ((1.0 - rho) * (1.0 - rho))
}

/// Parses percentile digits: "999" becomes 0.999.
pub(crate) fn percentile(digits: &str) -> Result<f64, String> {
    format!("0.{digits}").parse().map_err(|_| format!("{digits:?} is no percentile"))
}

/// Plans the checks of an M/M/c queue against the theoretical values in `row`.
pub(crate) fn mmc(row: &Row) -> Result<Vec<Part>, String> {
    row.skip(&["erlang_B"]);
    let servers = row.count("c")?;
    let rho = row.number("rho")?;
    let limit = limit(rho);
    let number = |column| row.number(column);
    let waited = number("erlang_C_P_wait")?;
    // Require less precision when few requests wait.
    let half = |value: f64| match waited {
        few if few < 0.01 => Width::Any,
        few if few < 0.2 => Width::HalfOfFew(limit * value),
        _ => Width::Half(limit * value),
    };
    let check = |name, metric, expected| Check { width: half(expected), ..Check::new(name, metric, expected, 0.0) };
    let offered = number("offered_erlangs")?;
    let mut checks = vec![
        Check::new("W", Metric::Response, number("W")?, limit * number("W")?),
        check("Wq", Metric::Wait, number("Wq")?),
        check("Lq", Metric::Waiting, number("Lq")?),
        check("erlang_C_P_wait", Metric::Waited, waited),
        Check::new("offered_erlangs", Metric::Working, offered, limit * offered),
    ];
    let experiment = mmc_experiment(servers, rho, 1.0);
    checks.extend(quantiles(row, "T_p", Metric::ResponseAbove, &experiment, rho)?);
    checks.extend(quantiles(row, "Wq_p", Metric::WaitAbove, &experiment, rho)?);
    Ok(vec![(experiment, checks)])
}

/// Plans the checks of an M/M/c/K queue, where K counts both servers and queue slots.
pub(crate) fn mmck(row: &Row) -> Result<Vec<Part>, String> {
    row.skip(&["rho_offered"]);
    let servers = row.count("c")?;
    let room = row.count("K_total")?;
    let rate = row.number("lambda(mu=1)")?;
    let blocked = row.number("P_block")?;
    let places = room.checked_sub(servers).ok_or("less room than servers")?;
    let utilisation = row.number("utilisation")?;
    let experiment = lossy(servers, places, rate, utilisation);
    let mut checks = vec![rare_check("P_block", blocked, &experiment)];
    for (column, metric, scale) in
        [("throughput", Metric::Throughput, 1.0), ("L", Metric::Present, 1.0), ("W", Metric::Response, 1.0)]
    {
        let expected = row.number(column)? * scale;
        checks.push(Check::new(column, metric, expected, 0.02 * expected));
    }
    let working = f64::from(servers) * utilisation;
    let idle = f64::from(servers) * (1.0 - utilisation);
    let check = Check::new("utilisation", Metric::Working, working, 0.02 * working);
    checks.push(if utilisation < ALWAYS_BUSY {
        check
    } else {
        // Near full utilisation, check the number of idle servers instead, and treat idleness as a rare event. A server
        // is then idle only until the next request arrives.
        Check { metric: Metric::Idle(servers), expected: Expected::Rare(idle, 2.0), ..check }
    });
    // Expect exactly zero wait if there is no queue. The case file has 1e-31 there, from a rounding error in the
    // formula.
    let wait = row.number("Wq").map(|wait| if places == 0 { 0.0 } else { wait })?;
    checks.push(Check::new("Wq", Metric::Wait, wait, 0.02 * row.number("W")?));
    Ok(vec![(experiment, checks)])
}

/// Plans a check of the blocking probability of an Erlang loss system, which has no queue.
pub(crate) fn erlang_b(row: &Row) -> Result<Vec<Part>, String> {
    let servers = row.count("c")?;
    let offered = row.number("offered_erlangs")?;
    let blocked = row.number("P_block")?;
    let experiment = lossy(servers, 0, offered, offered * (1.0 - blocked) / f64::from(servers));
    let check = rare_check("P_block", blocked, &experiment);
    Ok(vec![(experiment, vec![check])])
}

/// Builds an experiment on servers with only `places` queue slots. The relaxation time is a few service times plus the
/// time to fill the queue.
fn lossy(servers: u32, places: u32, rate: f64, utilisation: f64) -> Experiment {
    let relaxation_time = 5.0 + f64::from(places) * f64::from(places) / f64::from(servers);
    Experiment {
        services: format!(
            "\"server\": (workers: {servers}, queue: {places}, endpoints: {{ \"ask\": [Work({})] }})",
            exponential(1.0)
        ),
        to: "server/ask".to_owned(),
        policies: String::new(),
        rate,
        fan_out: 1,
        fill: None,
        settle: 4.0 * relaxation_time,
        length: (4.0 * relaxation_time).max(20_000.0 / rate),
        replications: 32,
        // Use the number of busy servers as a control variate only if it varies, that is, if the servers are not always
        // busy.
        controls: (utilisation < ALWAYS_BUSY)
            .then_some((Metric::Working, f64::from(servers) * utilisation))
            .into_iter()
            .collect(),
        twin: None,
    }
}

/// Checks a blocking probability that may be too small to judge from the variance between runs.
fn rare_check(name: &str, expected: f64, experiment: &Experiment) -> Check {
    let half = if expected > 0.001 { Width::Half(0.02 * expected) } else { Width::Any };
    // Allow extra variance if rejections are rare, because they come in bursts. A burst has about as many requests as
    // the system can hold.
    let check = Check { width: half, ..Check::new(name, Metric::Blocked, expected, 0.0) };
    if expected > 0.001 { check } else { Check { expected: Expected::Rare(expected, 4.0 + experiment.rate), ..check } }
}

/// Plans the checks of an M/G/1 queue, under both first come, first served and processor sharing.
pub(crate) fn mg1(row: &Row) -> Result<Vec<Part>, String> {
    let rho = row.number("rho")?;
    let rate = row.number("lambda")?;
    let mean = row.number("E[S]")?;
    let square = row.number("E[S^2]")?;
    let service = row.text("service")?;
    let limit = if service.contains("pareto") { 0.05 } else { limit(rho) };
    let wait = row.number("Wq_FCFS")?;
    let response = row.number("W_FCFS")?;
    let spread = row.number("sd_Wq_FCFS")?;
    // Derive the third moment of the service time from the variance of the waiting time, by Takács's formula.
    let cube = 3.0 * (1.0 - rho) / rate * (spread * spread - wait * wait);
    let work = service_law(service, row.text("parameters")?, [mean, square, cube])?;
    // Scale up the relaxation time for highly variable service times, because very long jobs cause longer congestion.
    let heaviness = (square / (2.0 * mean * mean)).max(1.0);
    let relaxation_time = relaxation(rho, 1.0, mean) * heaviness + 20.0 * mean;
    let load = Load { rate, rho, relaxation_time, working: rho };
    let mut fcfs = load.on(server("workers: 1", &work), 12.0);
    // Use the known second moment of the service time as a control variate, except for Pareto, whose tail is too heavy
    // to estimate it.
    if service != "pareto" {
        fcfs.controls.push((Metric::WorkSquare, square));
    }
    let mut checks = vec![
        Check::new("W_FCFS", Metric::Response, response, limit * response),
        Check::new("Wq_FCFS", Metric::Wait, wait, limit * response),
        Check::new("Lq", Metric::Waiting, row.number("Lq")?, limit * rate * response),
    ];
    if spread.is_finite() {
        // Check the waiting time's variance, measured around its known true mean. The sample standard deviation would
        // be biased.
        let width = Width::Any;
        let variance = Check::new("sd_Wq_FCFS", Metric::WaitSpread(wait), spread * spread, 0.0);
        checks.push(Check { width, ..variance });
    }
    let shared = load.on(server("workers: None, discipline: Sharing(cores: 1)", &work), 12.0);
    let sharing = row.number("W_PS")?;
    let share_checks = vec![Check::new("W_PS", Metric::Response, sharing, limit * sharing)];
    Ok(vec![(fcfs, checks), (shared, share_checks)])
}

/// Returns the RON for the service time distribution called `service`. It is fitted to the first three `moments`, or
/// taken from `parameters` if the third is infinite.
fn service_law(service: &str, parameters: &str, moments: [f64; 3]) -> Result<String, String> {
    let [mean, square, cube] = moments;
    let parameter = |name: &str| -> Result<f64, String> {
        let at = parameters.find(&format!("{name}=")).ok_or_else(|| format!("no {name} in {parameters:?}"))?;
        let text: String =
            parameters[at + name.len() + 1..].chars().take_while(|c| c.is_ascii_digit() || *c == '.').collect();
        text.parse().map_err(|_| format!("{name} in {parameters:?} is not a number"))
    };
    let variance = (square - mean * mean).max(0.0);
    let cv = variance.sqrt() / mean;
    let name = service.to_lowercase();
    let is = |words: &[&str]| words.iter().any(|word| name.contains(word));
    Ok(match () {
        () if is(&["determ", "constant"]) => format!("\"{mean}s\""),
        () if is(&["hyper", "h2"]) => {
            // Fit a mixture of two exponentials, by solving for the two means and their probabilities from the three
            // moments.
            let [(first, low), (second, high)] = two_points([mean, square / 2.0, cube / 6.0])?;
            format!("Mixture([({first}, {}), ({second}, {})])", exponential(low), exponential(high))
        }
        () if is(&["exponential"]) => exponential(mean),
        () if is(&["erlang", "gamma"]) => format!("Gamma(mean: \"{mean}s\", cv: {cv})"),
        () if is(&["lognormal", "log-normal"]) => format!("LogNormal(mean: \"{mean}s\", cv: {cv})"),
        () if is(&["uniform"]) => {
            let half = (3.0 * variance).sqrt();
            format!("Uniform(low: \"{}s\", high: \"{}s\")", (mean - half).max(0.0), mean + half)
        }
        () if is(&["weibull"]) => format!("Weibull(mean: \"{mean}s\", shape: {})", weibull_shape(cv)),
        () if is(&["two-point", "two point", "bimodal"]) => {
            let [(first, low), (second, high)] = two_points(moments)?;
            format!("Mixture([({first}, Constant(\"{low}s\")), ({second}, Constant(\"{high}s\"))])")
        }
        () if is(&["bounded pareto", "truncated pareto"]) => {
            let alpha = parameter("alpha")?;
            let low = parameter("low")?;
            let high = parameter("high")?;
            format!("Pareto(low: \"{low}s\", alpha: {alpha}, high: \"{high}s\")")
        }
        () if is(&["pareto"]) => {
            let alpha = parameter("alpha")?;
            format!("Pareto(low: \"{}s\", alpha: {alpha})", mean * (alpha - 1.0) / alpha)
        }
        () => return Err(format!("unknown service law {service:?}")),
    })
}

/// The two-point distribution with these first three moments, as pairs of probability and value.
fn two_points([mean, square, cube]: [f64; 3]) -> Result<[(f64, f64); 2], String> {
    // Let `sum` and `product` be the sum and the product of the two values. Each value x then satisfies x^2 = sum * x -
    // product. Taking the mean of this equation, and of this equation times x, gives two linear equations for `sum` and
    // `product`.
    let sum = (cube - mean * square) / (square - mean * mean);
    let product = sum * mean - square;
    let root = (sum * sum / 4.0 - product).sqrt();
    let low = sum / 2.0 - root;
    let high = sum / 2.0 + root;
    let first = (high - mean) / (high - low);
    let fits = low > 0.0 && (0.0..=1.0).contains(&first);
    if fits { Ok([(first, low), (1.0 - first, high)]) } else { Err("no two values have these moments".to_owned()) }
}

/// Finds the Weibull shape with this coefficient of variation by bisection. A larger shape has less variation.
fn weibull_shape(cv: f64) -> f64 {
    let cv_for_shape = |shape: f64| {
        let moment = |order: f64| libm::tgamma(1.0 + order / shape);
        (moment(2.0) / (moment(1.0) * moment(1.0)) - 1.0).sqrt()
    };
    let halve = |(low, high): (f64, f64), _| {
        let middle = (low + high) / 2.0;
        if cv_for_shape(middle) > cv { (middle, high) } else { (low, middle) }
    };
    (0..60).fold((0.1, 50.0), halve).0
}
