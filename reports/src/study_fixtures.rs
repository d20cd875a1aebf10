//! Study results for tests: two balancers at two loads, a tie, a regression, and studies of any size.

use sim_core::metric_value::MetricValue;
use sim_core::study::{Comparison, Estimate, Factor, Level, Point, StudyResults, Verdict, Winner};

/// Two balancers at two request rates.
pub(crate) fn balancers() -> StudyResults {
    let level = |label: &str, magnitude| Level { label: label.to_owned(), magnitude };
    let factor = |name: &str, levels| Factor { name: name.to_owned(), path: format!("services.web.{name}"), levels };
    let point = |load: usize, balancer: usize, mean: f64| Point {
        label: format!("{}, {}", ["100/s", "180/s"][load], ["Random", "LeastConnections"][balancer]),
        levels: vec![load, balancer],
        replications: 2,
        digest: 7,
        estimates: vec![Estimate {
            mean,
            half_width: Some(mean / 50.0),
            median: None,
            samples: vec![mean - 1.0, mean + 1.0],
        }],
    };
    let compare = |baseline, other, difference: f64, verdict| Comparison {
        metric: 0,
        baseline,
        other,
        pairs: 2,
        difference,
        interval: Some((difference - 1.0, difference + 1.0)),
        relative: Some((difference / 100.0, difference / 100.0 - 0.01, difference / 100.0 + 0.01)),
        p: Some(if verdict == Verdict::Inconclusive { 0.4 } else { 0.001 }),
        gain: Some(12.0),
        verdict,
    };
    let winner = |load, best, rivals: &[usize], comparison| Winner {
        metric: 0,
        shared: vec![Some(load), None],
        best,
        rivals: rivals.to_vec(),
        excluded: Vec::new(),
        comparisons: vec![comparison],
    };
    StudyResults {
        study: "Two balancers".to_owned(),
        description: "Does it matter?".to_owned(),
        scenario: "queue".to_owned(),
        seed: 1,
        warm_up_seconds: 10.0,
        warm_up_found: true,
        factors: vec![
            factor("rate", vec![level("100/s", Some(100.0)), level("180/s", Some(180.0))]),
            factor("balancer", vec![level("Random", None), level("LeastConnections", None)]),
        ],
        metrics: vec![MetricValue::new("run", "", "latency.p99", "ms", 0.0).lower().metric],
        points: vec![point(0, 0, 51.0), point(0, 1, 50.0), point(1, 0, 150.0), point(1, 1, 90.0)],
        comparisons: vec![compare(0, 1, -1.0, Verdict::Inconclusive), compare(2, 3, -60.0, Verdict::Better)],
        winners: vec![
            winner(0, 1, &[0], compare(1, 0, 1.0, Verdict::Inconclusive)),
            winner(1, 3, &[], compare(3, 2, 60.0, Verdict::Worse)),
        ],
        unmet: Vec::new(),
        frontier: Vec::new(),
        frontier_metrics: Vec::new(),
    }
}

/// A study with the given numbers of loads and strategies, three metrics and a Pareto frontier.
pub(crate) fn grown(loads: usize, strategies: usize) -> StudyResults {
    let mut results = balancers();
    let load = |at: usize| Level { label: format!("{}/s", 100 * (at + 1)), magnitude: Some(100.0 * (at + 1) as f64) };
    let name = |at: usize| Level { label: format!("Strategy with a long name {at}"), magnitude: None };
    results.factors[0].levels = (0..loads).map(load).collect();
    results.factors[1].levels = (0..strategies).map(name).collect();
    results.metrics.push(MetricValue::new("run", "", "ok_share", "%", 0.0).higher().metric);
    results.metrics.push(MetricValue::new("cluster", "", "cost", "$", 0.0).lower().metric);
    let estimate = |mean: f64, spread: f64| Estimate {
        mean,
        half_width: Some(spread),
        median: None,
        samples: (0..5).map(|at| mean + spread * (f64::from(at) - 2.0)).collect(),
    };
    let mut points = Vec::new();
    for at in 0..loads * strategies {
        let load = at / strategies;
        let strategy = at % strategies;
        // Some strategies degrade under load more than others.
        let strain = (load + 1) as f64 / loads as f64;
        let latency = 20.0 + 30.0 * strain / (1.3 - strain * (1.0 - 0.1 * (strategy % 4) as f64));
        let latency = latency + (at * 7919 % 13) as f64;
        let cost = 3.0 + (at * 104_729 % 17) as f64;
        let estimates = vec![estimate(latency, 2.0), estimate(100.0 - latency / 40.0, 0.01), estimate(cost, 0.2)];
        let label = format!("{}, {}", results.factors[0].levels[load].label, results.factors[1].levels[strategy].label);
        points.push(Point { label, levels: vec![load, strategy], replications: 5, digest: 7, estimates });
    }
    results.points = points;
    let verdicts = [Verdict::Better, Verdict::Worse, Verdict::NoDifference, Verdict::Inconclusive];
    let compare = |metric: usize, baseline: usize, other: usize| {
        let mean = |point: usize| results.points[point].estimates[metric].mean;
        let difference = mean(other) - mean(baseline);
        let share = mean(other) / mean(baseline) - 1.0;
        Comparison {
            metric,
            baseline,
            other,
            pairs: 5,
            difference,
            interval: Some((difference - 3.0, difference + 3.0)),
            relative: Some((share, share - 0.06, share + 0.06)),
            p: Some(0.01),
            gain: Some(12.0),
            verdict: verdicts[other % 4],
        }
    };
    let others = (0..loads).flat_map(|load| (1..strategies).map(move |at| (load * strategies, load * strategies + at)));
    let pairs: Vec<(usize, usize)> = others.collect();
    let comparisons = (0..3).flat_map(|metric| pairs.iter().map(move |(base, other)| (metric, *base, *other)));
    results.comparisons = comparisons.map(|(metric, base, other)| compare(metric, base, other)).collect();
    let winner = |load: usize| Winner {
        metric: 0,
        shared: vec![Some(load), None],
        best: load * strategies,
        rivals: if load.is_multiple_of(2) { vec![load * strategies + 1] } else { Vec::new() },
        excluded: Vec::new(),
        comparisons: (1..strategies).map(|at| compare(0, load * strategies, load * strategies + at)).collect(),
    };
    results.winners = (0..loads).map(winner).collect();
    results.frontier_metrics = vec![2, 0];
    let beats = |a: &Point, b: &Point| {
        let means = |point: &Point| (point.estimates[2].mean, point.estimates[0].mean);
        let a = means(a);
        let b = means(b);
        a.0 <= b.0 && a.1 <= b.1 && a != b
    };
    let on = |at: &usize| !results.points.iter().any(|other| beats(other, &results.points[*at]));
    results.frontier = (0..results.points.len()).filter(on).collect();
    results
}

/// Builds the results of one configuration with two replications. `values` holds each metric's mean and confidence
/// half-width.
fn point(label: &str, levels: &[usize], values: [(f64, f64); 2]) -> Point {
    let estimate = |(mean, half)| Estimate { mean, half_width: Some(half), median: None, samples: vec![mean; 2] };
    Point {
        label: label.to_owned(),
        levels: levels.to_vec(),
        replications: 2,
        digest: 7,
        estimates: values.map(estimate).to_vec(),
    }
}

/// Builds a comparison of two configurations with no sampling error. Any non-zero difference gets the verdict `Worse`.
fn compared(points: &[Point], metric: usize, baseline: usize, other: usize) -> Comparison {
    let [from, to] = [baseline, other].map(|point| points[point].estimates[metric].mean);
    let difference = to - from;
    let share = to / from - 1.0;
    let (p, verdict) = if difference == 0.0 { (1.0, Verdict::NoDifference) } else { (0.001, Verdict::Worse) };
    let interval = Some((difference, difference));
    let relative = Some((share, share, share));
    Comparison { metric, baseline, other, pairs: 2, difference, interval, relative, p: Some(p), gain: None, verdict }
}

/// Builds a comparison of two scenario files. In the second, 1.7% of requests fail. Its `latency_all.p99` is therefore
/// one hour, because that metric counts a failed request as taking one hour.
pub(crate) fn failing() -> StudyResults {
    let points =
        vec![point("base", &[], [(5.22, 0.14), (100.0, 0.0)]), point("pr", &[], [(3_600_000.0, 0.0), (98.3, 0.1)])];
    let comparisons = vec![compared(&points, 0, 0, 1), compared(&points, 1, 0, 1)];
    let winner = Winner {
        metric: 0,
        shared: Vec::new(),
        best: 0,
        rivals: Vec::new(),
        excluded: Vec::new(),
        comparisons: comparisons[..1].to_vec(),
    };
    let metrics = vec![
        MetricValue::new("run", "", "latency_all.p99", "ms", 0.0).lower().metric,
        MetricValue::new("run", "", "ok_share", "%", 0.0).higher().metric,
    ];
    StudyResults { factors: Vec::new(), metrics, points, comparisons, winners: vec![winner], ..balancers() }
}

/// Builds a sweep that minimises node-hours subject to `good_share > 99%`. Two configurations tie, and one is
/// infeasible.
pub(crate) fn tied() -> StudyResults {
    let factor = |name: &str, labels: [&str; 2]| Factor {
        name: name.to_owned(),
        path: format!("services.{name}.replicas"),
        levels: labels.map(|label| Level { label: label.to_owned(), magnitude: label.parse().ok() }).to_vec(),
    };
    let points = vec![
        point("3, 7", &[0, 0], [(0.333, 0.0), (98.1, 0.5)]),
        point("3, 8", &[0, 1], [(0.367, 0.0), (99.35, 0.38)]),
        point("4, 7", &[1, 0], [(0.367, 0.0), (99.49, 0.06)]),
        point("4, 8", &[1, 1], [(0.4, 0.0), (99.8, 0.05)]),
    ];
    let winner = Winner {
        metric: 0,
        shared: vec![None, None],
        best: 1,
        rivals: vec![2],
        excluded: vec![0],
        comparisons: vec![compared(&points, 0, 1, 2), compared(&points, 0, 1, 3)],
    };
    StudyResults {
        factors: vec![factor("web", ["3", "4"]), factor("orders", ["7", "8"])],
        metrics: vec![
            MetricValue::new("cluster", "", "node_hours", "h", 0.0).lower().metric,
            MetricValue::new("run", "", "good_share", "%", 0.0).higher().metric,
        ],
        points,
        comparisons: Vec::new(),
        winners: vec![winner],
        ..balancers()
    }
}
