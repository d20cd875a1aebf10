//! Tests the charts of a study. They must name parameters, show ties and respect constraints. They must never plot the
//! placeholder latency of one hour that is assigned to failed requests.

use sim_core::metric;

use super::*;
use crate::plot::chart::{Cell, HeatChart};
use crate::plot::style::{Font, INK};
use crate::study_fixtures::{balancers, grown};

const HOUR_MS: f64 = 3_600_000.0;

/// Builds the heat map of the first metric. For [`balancers`], its rows are Random and LeastConnections, and its
/// columns are 100/s and 180/s.
fn heat(results: &StudyResults) -> HeatChart {
    match (Chooser { results }).heat(0) {
        Some(Chart::Heat(chart)) => chart,
        other => panic!("no heat map: {other:?}"),
    }
}

/// Renames the first metric to `latency_all.p99`, and sets its first replication in each of `points` to the one-hour
/// placeholder latency of failed requests.
fn failing(mut results: StudyResults, points: &[usize]) -> StudyResults {
    results.metrics[0].name = metric::LATENCY_ALL_P99.to_owned();
    for &point in points {
        let estimate = &mut results.points[point].estimates[0];
        estimate.samples[0] = HOUR_MS;
        estimate.mean = estimate.samples.iter().sum::<f64>() / estimate.samples.len() as f64;
        estimate.half_width = Some(HOUR_MS);
    }
    for comparison in
        results.comparisons.iter_mut().filter(|comparison| comparison.metric == 0 && points.contains(&comparison.other))
    {
        (comparison.difference, comparison.interval, comparison.relative) =
            (HOUR_MS, Some((0.0, 2.0 * HOUR_MS)), Some((2e4, 0.0, 4e4)));
    }
    results
}

#[test]
fn pareto_chart_axes_include_both_ends_of_the_error_bars() {
    let mut results = grown(5, 9);
    // Values this close together get an axis that does not start at zero.
    for estimate in results.points.iter_mut().flat_map(|point| &mut point.estimates) {
        (estimate.mean, estimate.half_width) = (90.0, Some(5.0));
    }
    let charts = (Chooser { results: &results }).frontiers();
    let [Chart::Scatter(chart)] = &charts[..] else { panic!("no frontier: {charts:?}") };
    for axis in [&chart.x.axis, &chart.y.axis] {
        assert!(axis.from <= 85.0 && axis.to >= 95.0, "{axis:?}");
    }
}

#[test]
fn a_heat_map_names_its_rows_and_outlines_every_tied_cell() {
    let chart = heat(&balancers());
    assert_eq!(chart.rows, ["balancer=Random", "balancer=LeastConnections"]);
    assert_eq!(chart.framed, [(0, 0), (1, 0), (1, 1)]);
}

#[test]
fn heat_map_of_a_secondary_metric_outlines_equal_best_values() {
    let mut results = balancers();
    results.metrics.push(results.metrics[0].clone());
    results.points.iter_mut().for_each(|point| point.estimates.push(point.estimates[0].clone()));
    results.winners.iter_mut().for_each(|winner| winner.metric = 1);
    results.points[0].estimates[0].mean = results.points[1].estimates[0].mean;
    assert_eq!(heat(&results).framed, [(0, 0), (1, 0), (1, 1)]);
}

#[test]
fn a_heat_map_never_outlines_a_cell_that_misses_a_constraint() {
    let marked = |results: &StudyResults| -> [Vec<Cell>; 2] {
        let chart = heat(results);
        [chart.framed, chart.infeasible]
    };
    // Make the configuration with the lowest value at 180/s infeasible.
    let mut results = balancers();
    let winner = &mut results.winners[1];
    (winner.best, winner.excluded, winner.comparisons) = (2, vec![3], vec![]);
    assert_eq!(marked(&results), [vec![(0, 0), (0, 1), (1, 0)], vec![(1, 1)]]);
    // Every point at 180/s is infeasible, so that group has no winner.
    results.winners.pop();
    assert_eq!(marked(&results), [vec![(0, 0), (1, 0)], vec![(0, 1), (1, 1)]]);
    // If no group has a winner, cells are marked infeasible only if `unmet` lists a constraint. A study without a goal
    // leaves `unmet` empty.
    results.winners.clear();
    assert_eq!(marked(&results), [vec![], vec![]]);
    results.unmet = vec!["cost < 1".to_owned()];
    assert_eq!(marked(&results), [vec![], vec![(0, 0), (0, 1), (1, 0), (1, 1)]]);
}

#[test]
fn placeholder_latency_of_failed_requests_is_not_plotted_and_does_not_stretch_an_axis() {
    let mut scattered = grown(12, 12);
    scattered.points.retain(|point| point.levels[0] == (point.levels[1] * 5) % 12);
    (scattered.comparisons, scattered.winners, scattered.frontier) = (vec![], vec![], vec![0, 4, 7]);
    for (results, points) in [(balancers(), &[3][..]), (balancers(), &[1, 3]), (grown(4, 3), &[11]), (scattered, &[4])]
    {
        let before = charts(&failing(results.clone(), &[]), None);
        let after = charts(&failing(results, points), None);
        let names = |charts: &[Chart]| charts.iter().map(|chart| chart.caption().name.clone()).collect::<Vec<_>>();
        assert_eq!(names(&after), names(&before), "the same files are written");
        for chart in after.iter().filter(|chart| chart.caption().name.contains("latency-all")) {
            let top = match chart {
                Chart::Lines(chart) => chart.panels[0].axis.to,
                Chart::Dots(chart) => chart.axis.to,
                Chart::Heat(chart) => crate::plot::heat_map::scale(chart).to,
                Chart::Scatter(chart) => chart.y.axis.to,
                other => panic!("unexpected in a study: {other:?}"),
            };
            let alt = chart.alt();
            assert!(top <= 1_000.0, "the axis ends at {top}: {alt}");
            assert!(alt.contains("n/a (over 1% failed)") && !alt.contains(" min"), "{alt}");
        }
        for plot in crate::plot::for_page(&after, crate::plot::drawn(&after, &crate::plot::WIDE)) {
            [plot.wide, plot.phone].iter().for_each(crate::plot::tests::assert_legible);
        }
    }
}

#[test]
fn shortened_label_drops_parameter_names_before_values() {
    let face = Font { size: 12.0, bold: false, color: INK };
    let label = "web.replicas=4 orders.replicas=7";
    for expected in [label, "web…=4 ord…=7", "4 7"] {
        assert_eq!(face.fitted_label(label, face.width(expected)), expected);
    }
}
