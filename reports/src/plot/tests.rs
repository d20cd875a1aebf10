//! Tests that charts are deterministic and well-formed, and that no text is clipped or overlaps.

use plotters::style::RGBColor;
use resvg::tiny_skia::{Pixmap, Transform};
use resvg::usvg::{Group, Node, Options, Tree};
use sim_core::logs::{Health, HealthPeriod, MemberRole, MemberStatus, NodeState, PodCounts, PodHolder, PodSample};
use sim_core::results::{self, Column, Results, Series, Verdict};
use sim_core::study::StudyResults;

use super::*;
use crate::{run_fixtures, study_fixtures};

/// Parses an SVG with resvg, laying out its text in the embedded font.
fn tree(svg: &str) -> Tree {
    let mut options = Options::default();
    options.fontdb_mut().load_font_data(style::REGULAR.to_vec());
    options.fontdb_mut().load_font_data(style::SEMI_BOLD.to_vec());
    Tree::from_str(svg, &options).unwrap()
}

fn rendered(svg: &str) -> Pixmap {
    let tree = tree(svg);
    let [width, height] = [tree.size().width(), tree.size().height()].map(|side| (side * png::ZOOM).round() as u32);
    let mut pixmap = Pixmap::new(width, height).unwrap();
    resvg::render(&tree, Transform::from_scale(png::ZOOM, png::ZOOM), &mut pixmap.as_mut());
    pixmap
}

/// Collects each text with its bounding box in display pixels, as rendered in the embedded font.
fn texts(group: &Group, found: &mut Vec<(String, resvg::tiny_skia::Rect)>) {
    for node in group.children() {
        match node {
            Node::Group(group) => texts(group, found),
            Node::Text(text) => {
                let written = text.chunks().iter().map(|chunk| chunk.text()).collect::<String>();
                let glyphs = text.flattened().bounding_box().transform(text.abs_transform());
                found.push((written, glyphs.expect("a text has an area")));
            }
            _ => {}
        }
    }
}

/// Adds faults to `results` that overlap, are instantaneous, or last beyond the end of the run.
fn faulty(mut results: Results) -> Results {
    results.logs.faults = run_fixtures::faults(&[
        ("stock: a third of the workers die", "600", "900"),
        ("Crash 1 of stock", "700", "700"),
        ("Crash 1 of stock", "720", "720"),
        ("network partition between Europe and everybody else", "1700", ""),
        ("long past the end", "5000", ""),
    ]);
    for (kind, subject, state, from_s, to_s, evidence) in [
        ("run", "", Health::Up, 0.0, 600.0, ""),
        ("run", "", Health::Down, 600.0, 900.0, "100 % of requests went badly"),
        ("run", "", Health::Degraded, 900.0, 1800.0, "slow"),
        ("service", "a-service-with-quite-a-long-name", Health::Up, 0.0, 1800.0, ""),
        ("pool", "nodes", Health::Down, 700.0, 701.0, "0 of 3 nodes ready"),
    ] {
        let (subject, evidence) = (subject.to_owned(), evidence.to_owned());
        results.logs.health.push(HealthPeriod { kind, subject, state, from_s, to_s, evidence });
    }
    for (t_s, member, role, term) in [
        (0.0, 0, MemberRole::Leader, 1),
        (0.0, 1, MemberRole::Follower, 1),
        (600.0, 0, MemberRole::Down, 1),
        (601.0, 1, MemberRole::Leader, 2),
    ] {
        results.logs.members.push(MemberStatus { t_s, member: format!("etcd member {member}"), role, term, commit: 0 });
    }
    for (t_s, state, ready, down) in [(0.0, NodeState::Up, 500, 0), (700.0, NodeState::Down, 0, 500)] {
        results.logs.pod_states.push(PodSample {
            t_s,
            holder: PodHolder::Node,
            name: "a-node-with-quite-a-long-name".to_owned(),
            zone: "europe".to_owned(),
            node_state: Some(state),
            pods: PodCounts { ready, down, ..PodCounts::default() },
        });
    }
    results
}

/// Builds results whose line labels compete for space: twelve services with long names, whose lines end at the same
/// value.
fn crowded() -> Results {
    let mut results = run_fixtures::outage();
    for series in results.series.iter_mut().filter(|series| series.kind == "service") {
        let group = series.groups[0].clone();
        let subject = |at: usize| format!("a-service-with-quite-a-long-name-{at}");
        series.groups = (0..12).map(|at| results::Group { subject: subject(at), ..group.clone() }).collect();
    }
    results
}

#[test]
fn svg_and_png_output_is_deterministic() {
    let results = faulty(run_fixtures::outage());
    let first = plots(&results);
    let second = plots(&results);
    assert_eq!(first, second);
    for plot in first.iter().take(2) {
        assert_eq!(png(plot), png(plot));
        assert!(png(plot).starts_with(b"\x89PNG"));
    }
}

/// The fraction of the pixels of a chart that clearly differ from those that resvg renders.
fn difference_from_resvg(plot: &Plot) -> f64 {
    let own = Pixmap::decode_png(&png(plot)).unwrap();
    let reference = rendered(&plot.svg);
    assert_eq!((own.width(), own.height()), (reference.width(), reference.height()));
    let pixels = own.data().chunks(4).zip(reference.data().chunks(4));
    let different = pixels.filter(|(a, b)| a != b && a.iter().zip(*b).any(|(a, b)| a.abs_diff(*b) > 96));
    different.count() as f64 / own.pixels().len() as f64
}

#[test]
fn every_chart_is_painted_and_looks_as_resvg_renders_it() {
    let charts = plots(&faulty(crowded()));
    assert!(charts.iter().all(|plot| png(plot).starts_with(b"\x89PNG")));
    let with = |element: &str| charts.iter().filter(|plot| plot.svg.contains(element)).take(1).collect::<Vec<_>>();
    for plot in [with("<polygon"), with("<circle"), with("opacity=")].concat() {
        let different = difference_from_resvg(plot);
        assert!(different < 3e-4, "{different} of {}", plot.name);
    }
}

#[test]
fn charts_of_similarly_named_workloads_get_distinct_file_names() {
    let named = |names: [&str; 2]| {
        let mut results = run_fixtures::outage();
        for series in results.series.iter_mut().filter(|series| series.kind == "workload") {
            series.groups.iter_mut().zip(names).for_each(|(group, name)| group.subject = name.to_owned());
        }
        let mut files: Vec<String> = plots(&results).into_iter().map(|plot| plot.name).collect();
        files.sort();
        files
    };
    let files = named(["shop 1", "shop-1"]);
    assert!(files.windows(2).all(|pair| pair[0] != pair[1]), "{files:?}");
    assert_eq!(files, named(["shop-1", "shop 1"]), "the names do not depend on which workload is busier");
    let suffixed: Vec<&String> = files.iter().filter(|file| file.starts_with("latency-shop-1")).collect();
    assert_eq!(
        suffixed,
        ["latency-shop-1-31931b83", "latency-shop-1-57a18b11"],
        "file names must not change when titles do"
    );
}

#[test]
fn run_charts_are_selected_by_the_data_available() {
    let names = |results: &Results| {
        let chart_selection::Chosen { charts, shown, .. } = chart_selection::charts(results);
        charts[..shown].iter().map(|chart| chart.caption().name.clone()).collect::<Vec<_>>().join("\n")
    };
    insta::assert_snapshot!(names(&run_fixtures::outage()), @"
    overview
    replicas-shop
    latency
    latency-tail-by-workload
    traffic-offered-by-workload
    traffic-failed-by-workload
    calls-by-service
    calls-failed-by-service
    service-latency-p99-by-service
    utilisation-busy-by-service
    utilisation-cpu-by-service
    queue-waiting-by-service
    percentiles-by-workload
    percentiles-by-service
    latency-p99-bars-by-workload
    latency-p99-bars-by-service
    cpu-bars-by-service
    utilisation-bars-by-service
    ");
    let first =
        |results: &Results| plots(results).into_iter().take(3).map(|plot| plot.title).collect::<Vec<_>>().join("\n");
    insta::assert_snapshot!(first(&run_fixtures::cluster()), @"
    Run overview
    Autoscaling of shop: demand against capacity
    Faults: victims, detection, recovery and harm
    ");
    insta::assert_snapshot!(names(&run_fixtures::quiet()), @"
    overview
    latency
    latency-tail-by-workload
    percentiles-by-workload
    ");
    let nothing = Results { series: vec![], figures: vec![], distributions: vec![], ..run_fixtures::quiet() };
    assert_eq!(names(&nothing), "");
}

#[test]
fn text_is_never_clipped_or_overlapping() {
    for results in
        [run_fixtures::outage(), run_fixtures::quiet(), run_fixtures::cluster(), run_fixtures::meshed(), crowded()]
    {
        let PageCharts { lead, events, map, others, .. } = RunCharts::of(&faulty(results)).for_page();
        for PagePlot { wide, phone, .. } in lead.into_iter().chain(events).chain(map).chain(others) {
            [wide, phone].iter().for_each(assert_legible);
        }
    }
    for results in studies() {
        let verdict = |at: usize| Some([Verdict::Pass, Verdict::Fail, Verdict::Inconclusive][at % 3]);
        let mut ranking = Ranking::new(&results);
        ranking.verdicts = (0..results.points.len()).map(verdict).collect();
        let opening = opening_for_page(&ranking);
        assert_eq!(opening.last().unwrap().wide.name, "verdicts");
        for PagePlot { wide, phone, .. } in opening.into_iter().chain(study_plots_for_page(&results, None)) {
            [wide, phone].iter().for_each(assert_legible);
        }
    }
}

/// Builds studies of every design: a small grid, a large grid, one numeric parameter, one categorical parameter,
/// scattered configurations, and one parameter varied at a time.
fn studies() -> [StudyResults; 6] {
    let scattered = {
        let mut results = study_fixtures::grown(12, 12);
        results.points.retain(|point| point.levels[0] == (point.levels[1] * 5) % 12);
        (results.comparisons, results.winners, results.frontier) = (vec![], vec![], vec![0, 4, 7]);
        results
    };
    let mut apart = study_fixtures::grown(6, 5);
    apart.points.retain(|point| point.levels[0] == 0 || point.levels[1] == 0);
    (apart.comparisons, apart.winners, apart.frontier) = (vec![], vec![], vec![]);
    let alone = |factor: usize, mut results: StudyResults| {
        results.points.retain(|point| point.levels[1 - factor] == 0);
        results.points.iter_mut().for_each(|point| point.levels = vec![point.levels[factor]]);
        results.factors.remove(1 - factor);
        (results.comparisons, results.winners, results.frontier) = (vec![], vec![], vec![]);
        results
    };
    let quantity = alone(0, study_fixtures::grown(7, 2));
    let names = alone(1, study_fixtures::grown(2, 7));
    [study_fixtures::balancers(), study_fixtures::grown(5, 9), quantity, names, scattered, apart]
}

#[test]
fn replication_variation_call_graph_and_tail_latency_charts_have_the_expected_alt_text() {
    let all: Vec<Plot> = [run_fixtures::meshed(), crowded()].iter().flat_map(plots).collect();
    let described = |name: &str| all.iter().find(|plot| plot.name == name).map_or("missing", |plot| plot.alt.as_str());
    insta::assert_snapshot!(described("spread"), @"Variation across replications: median, 50% and 95% ranges. p99 latency (ms): median: peak 2.00 s at 0:15:00. failed requests per second: median: peak 300/s at 0:15:00. n = 10,267,055 requests in 5 replications · seed 42 · 10 s intervals.");
    insta::assert_snapshot!(described("call-graph"), @"Call graph with call rates and error rates. crowd: p99 217 ms. shop: p99 207 ms · CPU 30.6%. partners & friends: p99 117 ms. stock: p99 27.0 ms · CPU 39.5%. payments: p99 63.6 ms · CPU 11.0%. crowd calls shop: 927/s, 2.97% errors. partners & friends calls shop: 100/s, 0.230% errors. shop calls stock. shop calls payments: 205/s. shop calls recommendations-and-more: 1,027/s. shop calls search: 800/s. payments calls ledger: 205/s. payments calls fraud: 205/s, 12.5% errors. search calls stock. recommendations-and-more calls profiles: 1,027/s. fraud calls profiles. n = 10,267,055 requests in 5 replications · seed 42 · edges show replication 1.");
    insta::assert_snapshot!(described("latency-tail-by-workload"), @"Latency distribution of successful requests. requests at or below this latency (%): crowd: 0.500% at 12.2, 100% at 4,882. requests at or below this latency (%): partners & friends: 0.500% at 6.11, 100% at 2,441. requests above this latency (%, log scale): crowd: 93.33% at 14.8, 0.000100% at 4,882. requests above this latency (%, log scale): partners & friends: 93.33% at 7.39, 0.000100% at 2,441. n = 10,267,055 requests in 5 replications · seed 42.");
    assert!(described("service-cpu-over-time").contains("CPU utilisation by service over time. Minimum: "));
}

#[test]
fn study_charts_depend_on_the_sweep_design() {
    let names =
        |results: &StudyResults| study_plots(results, None).into_iter().map(|plot| plot.name).collect::<Vec<_>>();
    let listed = studies().map(|results| names(&results).join(" "));
    insta::assert_snapshot!(listed.join("\n\n"), @r"
    latency-p99-by-rate-and-balancer latency-p99-heat differences-latency-p99 effects-latency-p99

    latency-p99-by-rate-and-balancer latency-p99-heat differences-latency-p99 frontier-cost-latency-p99 effects-latency-p99 ok-share-by-rate-and-balancer differences-ok-share effects-ok-share cost-by-rate-and-balancer differences-cost effects-cost

    latency-p99-by-rate ok-share-by-rate cost-by-rate

    effects-latency-p99 effects-ok-share effects-cost

    frontier-cost-latency-p99 latency-p99-scatter-rate

    effects-latency-p99 effects-ok-share effects-cost
    ");
    let [small, ..] = studies();
    let described = study_plots(&small, None).into_iter().map(|plot| plot.alt).collect::<Vec<_>>().join("\n");
    insta::assert_snapshot!(described, @"
    p99 latency by rate for each value of balancer. balancer=Random: 51.0 ms at 100/s, 150 ms at 180/s. balancer=LeastConnections: 50.0 ms at 100/s, 90.0 ms at 180/s. n = 8 replications of 4 configurations · seed 1 · bands: 95% confidence interval.
    p99 latency by balancer and rate. Minimum: balancer=LeastConnections at rate=100/s: 50.0 ms. Maximum: balancer=Random at rate=180/s: 150 ms. n = 8 replications of 4 configurations · seed 1 · outlined: best or tied for best in its group.
    Differences in p99 latency. rate=100/s, compared with balancer=Random, balancer=LeastConnections: −1.0% · inconclusive. rate=180/s, compared with balancer=Random, balancer=LeastConnections: −60.0% · better. n = 8 replications of 4 configurations · seed 1 · paired runs, 95% confidence intervals, Holm-corrected significance.
    Effect of each parameter on p99 latency, largest first. rate, rate=100/s: 50 ± 13 ms. rate, rate=180/s: 120 ± 13 ms. balancer, balancer=Random: 100 ± 13 ms. balancer, balancer=LeastConnections: 70 ± 13 ms. n = 8 replications of 4 configurations · seed 1 · averaged over the other parameters · error bars: 95% confidence interval · vertical line: overall mean.
    ");
}

/// Asserts that all text is inside the chart and that no two texts overlap.
pub(super) fn assert_legible(plot: &Plot) {
    roxmltree::Document::parse(&plot.svg).expect("well-formed");
    let tree = tree(&plot.svg);
    let mut found = Vec::new();
    texts(tree.root(), &mut found);
    assert!(found.len() > 3, "{}", plot.name);
    for (at, (text, area)) in found.iter().enumerate() {
        let inside = area.left() >= 0.0
            && area.top() >= 0.0
            && area.right() <= tree.size().width()
            && area.bottom() <= tree.size().height();
        assert!(inside, "{} of width {}: {text} at {area:?}", plot.name, tree.size().width());
        for (other, other_area) in &found[at + 1..] {
            let width = tree.size().width();
            assert!(area.intersect(other_area).is_none(), "{} of width {width}: {text} over {other}", plot.name);
        }
    }
}

/// The x coordinate, top and bottom of each line that marks a fault's start or end.
fn fault_edges(svg: &str) -> Vec<(f64, f64, f64)> {
    let tree = roxmltree::Document::parse(svg).expect("well-formed");
    let edge = format!("#{:02X}{:02X}{:02X}", style::FAULT_EDGE.0, style::FAULT_EDGE.1, style::FAULT_EDGE.2);
    let strokes = tree.descendants().filter(|node| node.attribute("stroke") == Some(&edge));
    let points = strokes.filter_map(|node| node.attribute("points")).map(|points| {
        let numbers = points.split([',', ' ']).filter(|part| !part.is_empty());
        let numbers: Vec<f64> = numbers.map(|part| part.parse::<f64>().expect("a number") / style::SCALE).collect();
        (numbers[0], numbers[1].min(numbers[3]), numbers[1].max(numbers[3]))
    });
    points.collect()
}

#[test]
fn fault_marker_lines_do_not_cross_panel_titles() {
    let mut results = run_fixtures::cluster();
    // Inject faults early in the run, so that their marker lines fall on the left, where the panel titles are.
    results.logs.faults = run_fixtures::faults(&[("Crash 1 of shop", "20", "20"), ("Drain", "70", "70")]);
    let plots = plots(&results);
    let plot = plots.iter().find(|plot| plot.name == "cluster").expect("a chart of panels");
    let mut found = Vec::new();
    texts(tree(&plot.svg).root(), &mut found);
    let edges = fault_edges(&plot.svg);
    assert!(edges.len() >= 6, "an edge a panel: {edges:?}");
    for (text, area) in found.iter().filter(|(text, _)| text.contains('(') || text == "pods") {
        let top = f64::from(area.top());
        let bottom = f64::from(area.bottom());
        assert!(!edges.iter().any(|edge| edge.1 < bottom && edge.2 > top), "{text} at {area:?} in {edges:?}");
    }
}

#[test]
fn line_that_ends_early_is_not_extended_to_its_label() {
    let mut results = run_fixtures::quiet();
    for group in results.series.iter_mut().flat_map(|series| &mut series.groups) {
        let half = group.t_s.len() / 2;
        // Only one line ends early, so the time axis keeps its length.
        group.values[0][half..].fill(f64::NAN);
    }
    let plots = plots(&results);
    let plot = plots.iter().find(|plot| plot.name == "latency").expect("latencies");
    let tree = roxmltree::Document::parse(&plot.svg).expect("well-formed");
    let sky = format!("#{:02X}{:02X}{:02X}", style::SKY.0, style::SKY.1, style::SKY.2);
    let lines = tree.descendants().filter(|node| node.attribute("stroke") == Some(&sky));
    let flat = lines.filter_map(|node| node.attribute("points")).filter_map(|points| {
        let numbers = points.split([',', ' ']).filter(|part| !part.is_empty());
        let numbers: Vec<f64> = numbers.map(|part| part.parse::<f64>().expect("a number") / style::SCALE).collect();
        let [x0, y0, x1, y1, ..] = numbers[..] else { return None };
        (y0 == y1).then_some((x1 - x0).abs())
    });
    let widest = flat.fold(0.0, f64::max);
    assert!(widest <= 12.0, "a swatch is the widest level line, not {widest}");
}

#[test]
fn every_chart_colour_has_a_dark_mode_equivalent() {
    let written = |color: RGBColor| format!("#{:02X}{:02X}{:02X}", color.0, color.1, color.2);
    let mut dark: Vec<String> = style::DARK.map(|(color, _)| written(color)).to_vec();
    // These colours are the same in light and dark mode.
    let same = [style::ON_PALE, style::ON_DARK, style::FRAME, style::FAULT_BAR, style::FAILED];
    dark.extend(style::HEAT.into_iter().chain(same).map(written));
    let of_runs = [crowded(), run_fixtures::cluster(), run_fixtures::meshed()]
        .into_iter()
        .flat_map(|results| plots(&faulty(results)));
    for plot in of_runs.chain(studies().iter().flat_map(|study| study_plots(study, None))) {
        let tree = roxmltree::Document::parse(&plot.svg).expect("well-formed");
        for color in tree.descendants().flat_map(|node| [node.attribute("fill"), node.attribute("stroke")]).flatten() {
            assert!(color == "none" || dark.iter().any(|known| known == color), "{}: {color}", plot.name);
        }
    }
}

#[test]
fn workload_names_are_escaped_in_svg_and_plain_in_alt_text() {
    let results = run_fixtures::outage();
    let plots = plots(&results);
    let latency = plots.iter().find(|plot| plot.name == "latency").expect("a latency");
    assert!(latency.svg.contains("partners &amp; friends"));
    insta::assert_snapshot!(latency.alt, @"Latency: p50, p95 and p99. crowd: ms (log scale): p99: peak 8.45 s at 0:14:50. crowd: ms (log scale): p95: peak 4.82 s at 0:11:10. crowd: ms (log scale): p50: peak 1.60 s at 0:13:20. partners & friends: ms (log scale): p99: peak 3.62 s at 0:14:00. partners & friends: ms (log scale): p95: peak 2.00 s at 0:11:50. partners & friends: ms (log scale): p50: peak 794 ms at 0:13:10. n = 10,267,055 requests in 5 replications · seed 42 · replication 1 · 10 s intervals.");
}

#[test]
fn charts_render_with_gaps_extreme_values_and_isolated_points() {
    let mut results = run_fixtures::quiet();
    for series in &mut results.series {
        for column in series.groups.iter_mut().flat_map(|group| &mut group.values) {
            column.iter_mut().enumerate().for_each(|(at, value)| match at % 4 {
                0 => *value = f64::NAN,
                1 => *value = 1e12,
                2 => *value = 1e-12,
                _ => {}
            });
        }
    }
    let mut lone = run_fixtures::quiet();
    for group in lone.series.iter_mut().flat_map(|series| &mut series.groups) {
        group.t_s.truncate(1);
        group.values.iter_mut().for_each(|column| column.truncate(1));
    }
    for results in [results, lone] {
        let plots = plots(&results);
        assert!(plots.iter().any(|plot| plot.name == "latency"));
        plots.iter().for_each(|plot| drop(tree(&plot.svg)));
    }
}

/// A run with `versions` releases, each of which takes over all traffic of its service.
fn releasing(versions: usize) -> Results {
    let column = |name: &str, unit: &str| Column { name: name.to_owned(), unit: unit.to_owned() };
    let group = |at: usize| {
        let t_s: Vec<f64> = (1..=1_800).map(f64::from).collect();
        let share = |second: &f64| if *second > 30.0 * at as f64 { 100.0 } else { 0.0 };
        let values = vec![t_s.iter().map(share).collect(), vec![1.0; t_s.len()], vec![10.0; t_s.len()]];
        results::Group { subject: format!("service-{at} v2"), t_s, values }
    };
    let columns = vec![column("share", "%"), column("error_rate", "%"), column("ready", "replicas")];
    let groups = (0..versions).map(group).collect();
    let mut results = run_fixtures::quiet();
    results.series.push(Series { name: "versions".to_owned(), kind: "version".to_owned(), columns, groups });
    results
}

#[test]
fn versions_are_split_across_charts_so_each_gets_a_line() {
    for (versions, charts) in [(1, 1), (8, 1), (9, 2), (24, 3)] {
        let plots = plots(&releasing(versions));
        let shown: Vec<&Plot> = plots.iter().filter(|plot| plot.name.starts_with("versions")).collect();
        assert_eq!(shown.len(), charts, "{versions} versions");
        let named = |at: usize| shown.iter().any(|plot| plot.svg.contains(&format!("service-{at} v2")));
        assert!((0..versions).all(named), "{versions} versions");
        shown.iter().for_each(|plot| assert_legible(plot));
    }
    let plots = plots(&releasing(50));
    let last = plots.iter().rfind(|plot| plot.name.starts_with("versions")).expect("versions");
    assert!(last.alt.contains("41 to 48 of 50 versions, 2 not shown"), "{}", last.alt);
}

#[test]
fn traffic_switch_is_drawn_as_a_vertical_step() {
    let plots = plots(&releasing(8));
    let plot = plots.iter().find(|plot| plot.name == "versions").expect("versions");
    let tree = roxmltree::Document::parse(&plot.svg).expect("well-formed");
    let green = format!("#{:02X}{:02X}{:02X}", style::GREEN.0, style::GREEN.1, style::GREEN.2);
    let lines = tree.descendants().filter(|node| node.attribute("stroke") == Some(&green));
    let slopes = lines.filter_map(|node| node.attribute("points")).flat_map(|points| {
        let numbers = points.split([',', ' ']).filter(|part| !part.is_empty());
        let numbers: Vec<f64> = numbers.map(|part| part.parse::<f64>().expect("a number") / style::SCALE).collect();
        let spots: Vec<(f64, f64)> = numbers.chunks(2).map(|pair| (pair[0], pair[1])).collect();
        // Ignore the sloped connector between the line and its label.
        let in_plot = |pair: &[(f64, f64)]| pair[1].0 < 800.0 && (pair[1].1 - pair[0].1).abs() > 20.0;
        spots.windows(2).filter(|pair| in_plot(pair)).map(|pair| pair[1].0 - pair[0].0).collect::<Vec<_>>()
    });
    let slopes: Vec<f64> = slopes.collect();
    assert_eq!(slopes, [0.0], "one jump, straight up");
}

#[test]
fn hundreds_of_injections_are_drawn_as_ticks_in_a_small_svg() {
    let mut results = run_fixtures::outage();
    let at: Vec<String> =
        (0..600).map(|injection| (60 + 2 * injection).to_string()).chain(["1790".to_owned()]).collect();
    let entries: Vec<(&str, &str, &str)> = at.iter().map(|at| ("monkey", at.as_str(), at.as_str())).collect();
    results.logs.faults = run_fixtures::faults(&entries);
    let plots = plots(&results);
    let plot = plots.iter().find(|plot| plot.name == "overview").expect("an overview");
    assert!(plot.alt.contains("ticks: monkey × 601"), "{}", plot.alt);
    assert!(plot.alt.contains("591 more faults"), "{}", plot.alt);
    let tree = roxmltree::Document::parse(&plot.svg).expect("well-formed");
    let edge = format!("#{:02X}{:02X}{:02X}", style::FAULT_EDGE.0, style::FAULT_EDGE.1, style::FAULT_EDGE.2);
    let ticks = tree.descendants().filter(|node| node.attribute("fill") == Some(&edge));
    let lefts = ticks.filter_map(|tick| tick.attribute("x")?.parse::<f64>().ok());
    let rightmost = lefts.fold(0.0, f64::max) / style::SCALE;
    assert!(rightmost > 800.0, "the last strike, at {rightmost}");
    assert!(plot.svg.len() < 100_000, "{}", plot.svg.len());
    assert_legible(plot);
}
