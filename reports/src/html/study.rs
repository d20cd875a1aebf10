//! Renders the report of a sweep or comparison: the best configurations, charts, differences, the metrics of every
//! configuration and the study file.

use std::collections::BTreeMap;

use maud::{Markup, html};
use sim_core::digest::Digest;
use sim_core::results::{Series, Verdict};
use sim_core::study::{Comparison, StudyResults};

use super::page::Page;
use super::parts;
use super::table::{Column, fit, table};
use crate::answer::Answer;
use crate::format;
use crate::plot::{PagePlot, opening_for_page, study_plots_for_page};
use crate::ranking::Ranking;
use crate::study_text::{difference, footer, p_value, point_label, relative_text, runs, value};

/// The maximum number of rows in a table. The CSV files have all of them.
const ROWS_MAX: usize = 300;
/// The most rows and metrics of the ranked table on the first screen.
const RANKED_ROWS_MAX: usize = 12;
const RANKED_METRICS_MAX: usize = 5;

/// Renders the report of a study as an HTML document of less than 2 MB.
///
/// `variants` holds the time series of the study's configurations, `file` is the text of the study file (empty if there
/// is none), and `command` is the shell command that reproduces the study. All text is escaped.
pub fn study(results: &StudyResults, variants: Option<&Series>, file: &str, command: &str) -> String {
    study_with_findings(results, variants, (file, command), None, &[])
}

/// Renders a study's report like [`study`], with extra `findings`. If `verdict` is given, it becomes the headline, and
/// the usual headline is the first finding.
pub fn study_with_findings(
    results: &StudyResults,
    variants: Option<&Series>,
    (file, command): (&str, &str),
    verdict: Option<(&str, Verdict)>,
    findings: &[String],
) -> String {
    let ranking = Ranking::new(results);
    let answer = match verdict {
        Some((text, verdict)) => Answer::of(verdict, text),
        None => Answer::new(Verdict::Inconclusive, "Ranked, without a verdict", &ranking.headline()),
    };
    study_with_answer((results, &ranking), variants, (file, command), ("sweep", &answer), findings)
}

/// Renders the report of the study that `subcommand` ran.
pub fn study_with_answer(
    (results, ranking): (&StudyResults, &Ranking),
    variants: Option<&Series>,
    (file, command): (&str, &str),
    (subcommand, answer): (&str, &Answer),
    findings: &[String],
) -> String {
    let mut page = Page::new(subcommand, &results.study, answer);
    let mut plots = study_plots_for_page(results, variants);
    page.lead = opening_for_page(ranking);
    // The ranked table has the verdicts too, so their grid opens only a sweep that has no other chart.
    if (page.lead.len() > 1 || subcommand == "compare")
        && let Some(grid) = page.lead.pop_if(|plot| plot.wide.name == "verdicts")
    {
        plots.push(grid);
    }
    if page.lead.is_empty() && !plots.is_empty() {
        // The time series of a comparison show when and how a variant went wrong.
        let is_lead = |plot: &PagePlot| subcommand != "sweep" && plot.wide.name == "variants";
        page.lead.push(plots.remove(plots.iter().position(is_lead).unwrap_or(0)));
    }
    page.table = shown(ranked(ranking).filter(|_| subcommand != "advise"));

    let sentences = [ranking.headline()].into_iter().chain(findings.to_vec());
    let sentences = Vec::from_iter(sentences.chain([format!("{}.", footer(results))]));
    let objections = shown(objections(ranking));
    page.section(
        "more",
        "Findings",
        html! { (objections) (parts::list(&sentences)) (parts::note(&results.description)) },
    );
    let constants = parts::note(&ranking.constants().unwrap_or_default());
    page.section("figures", "All configurations", html! { (shown(points(ranking))) (constants) });
    page.charts(plots, 0);
    page.folded("differences", "Differences", shown(differences(&ranking.results)));
    page.folded("frontier", "Pareto frontier", shown(frontier(ranking)));
    let source =
        html! { (parts::command(command)) (parts::facts(&facts(results))) (parts::file("file", "Study file", file)) };
    page.section("again", "Reproduce", source);
    page.render()
}

/// A table's caption and columns, or `None` if there is nothing to show.
type OptionalTable = Option<(String, Vec<Column>)>;

fn shown(own: OptionalTable) -> Markup {
    own.map(|(caption, columns)| table(&caption, &columns)).unwrap_or_default()
}

/// Builds the table of the best configurations, with the metrics that tell them apart.
fn ranked(ranking: &Ranking) -> OptionalTable {
    let results = &ranking.results;
    let (points, verdicts): (Vec<usize>, Vec<&str>) = ranking.rows().into_iter().take(RANKED_ROWS_MAX).unzip();
    points.get(1)?;

    let mut columns = vec![
        Column::names("configuration", points.iter().map(|point| point_label(results, *point)).collect()),
        Column::verdicts("result", verdicts.into_iter().map(str::to_owned).collect()),
    ];
    for metric in ranking.columns().into_iter().take(RANKED_METRICS_MAX) {
        let cells = points.iter().map(|point| ranking.cell(*point, metric));
        columns.push(Column::numbers(&format::prose_name(&results.metrics[metric].label()), cells.collect()));
    }
    columns.retain(Column::has_content);
    fit(&mut columns);

    let all = results.points.len();
    let part = if all > points.len() { format!("The first {} of {all}. ", points.len()) } else { String::new() };
    Some(((part + &ranking.period().unwrap_or_default()).trim_end().to_owned(), columns))
}

/// Builds the table that says why each configuration that does not pass has its verdict.
fn objections(ranking: &Ranking) -> OptionalTable {
    let (points, reasons): (Vec<usize>, Vec<String>) = ranking.objections().into_iter().take(ROWS_MAX).unzip();
    let names = points.iter().map(|point| ranking.label(*point)).collect();
    let columns = vec![Column::names("configuration", names), Column::long_text("why it does not pass", reasons)];
    (!points.is_empty()).then(|| (String::new(), columns))
}

/// Builds the table of differences, with one row per comparison between two configurations.
fn differences(results: &StudyResults) -> OptionalTable {
    let of_winners = || results.winners.iter().flat_map(|winner| &winner.comparisons).collect::<Vec<_>>();
    let all: Vec<&Comparison> = results.comparisons.iter().collect();
    let all = if all.is_empty() { of_winners() } else { all };
    let shown = &all[..all.len().min(ROWS_MAX)];
    if shown.is_empty() {
        return None;
    }
    let column = |cell_text: &dyn Fn(&Comparison) -> String| {
        shown.iter().map(|comparison| cell_text(comparison)).collect::<Vec<_>>()
    };
    let missing = || format::MISSING.to_owned();
    let share = |index: usize| {
        column(&|comparison| relative_text(results, comparison).map_or_else(missing, |texts| texts[index].clone()))
    };
    let columns = vec![
        Column::names("configuration", column(&|comparison| point_label(results, comparison.other))),
        Column::text("baseline", column(&|comparison| point_label(results, comparison.baseline))),
        Column::text("metric", column(&|comparison| results.metrics[comparison.metric].label())),
        Column::numbers("difference", column(&|comparison| difference(results, comparison))),
        Column::numbers("change", share(0)),
        Column::numbers("lower bound", share(1)),
        Column::numbers("upper bound", share(2)),
        Column::numbers("p-value (Holm)", column(&|comparison| comparison.p.map_or_else(missing, p_value))),
        Column::text("result", column(&|comparison| comparison.verdict.as_str().to_owned())),
    ];
    let caption = match all.iter().any(|comparison| comparison.pairs == 0) {
        true => "Runs that stored only means are compared unpaired (Welch's t-test), with 95% confidence intervals",
        false => "Paired runs on identical traffic, with 95% confidence intervals",
    };
    Some((cut(caption, all.len(), "differences.csv"), columns))
}

/// Builds the table of the configurations on the Pareto frontier.
fn frontier(ranking: &Ranking) -> OptionalTable {
    let results = &ranking.results;
    if results.frontier.is_empty() || results.points.len() < 3 {
        return None;
    }
    let shown = &results.frontier[..results.frontier.len().min(ROWS_MAX)];
    let names: Vec<String> = results.frontier_metrics.iter().map(|at| results.metrics[*at].label()).collect();
    let caption = format!(
        "Pareto-optimal configurations: no other improves one of {} without worsening another",
        format::list(&names, names.len())
    );
    Some((caption, metric_columns(ranking, shown, &results.frontier_metrics)))
}

/// Builds the table of all configurations, with all metrics that differ.
fn points(ranking: &Ranking) -> OptionalTable {
    let results = &ranking.results;
    let shown = Vec::from_iter(ranking.rows().into_iter().map(|(point, _)| point).take(ROWS_MAX));
    let metrics = ranking.columns();
    let mut columns = metric_columns(ranking, &shown, &metrics);
    let runs = shown.iter().map(|at| format::count(f64::from(results.points[*at].replications)));
    columns.push(Column::numbers("replications", runs.collect()));
    Some((
        cut(
            "Means across replications; ± is the half-width of the 95% confidence interval",
            results.points.len(),
            "sweep.csv",
        ),
        columns,
    ))
}

fn metric_columns(ranking: &Ranking, points: &[usize], metrics: &[usize]) -> Vec<Column> {
    let results = &ranking.results;
    let cells = |cell_text: &dyn Fn(usize) -> String| points.iter().map(|at| cell_text(*at)).collect::<Vec<_>>();
    let mut columns = vec![Column::names("configuration", cells(&|at| point_label(results, at)))];
    let verdicts: BTreeMap<usize, &str> = ranking.rows().into_iter().collect();
    let result = |at: usize| verdicts.get(&at).copied().unwrap_or(format::MISSING).to_owned();
    columns.extend(Some(Column::verdicts("result", cells(&result))).filter(Column::has_content));
    columns.extend(
        metrics
            .iter()
            .map(|&metric| Column::numbers(&results.metrics[metric].label(), cells(&|at| value(results, at, metric)))),
    );
    columns
}

/// Extends the caption of a truncated table with the name of the file that has all rows.
fn cut(caption: &str, rows: usize, file: &str) -> String {
    match rows > ROWS_MAX {
        true => {
            format!(
                "{caption}. Showing the first {ROWS_MAX} of {} rows; see {file} for all",
                format::count(rows as f64)
            )
        }
        false => caption.to_owned(),
    }
}

fn facts(results: &StudyResults) -> Vec<(&'static str, String)> {
    let digest = Digest::combine(results.points.iter().map(|point| point.digest));
    let found = if results.warm_up_found { " (detected)" } else { "" };
    let warm_up = format!("{}{found}", format::duration(results.warm_up_seconds));
    let mut facts = vec![
        ("scenario", results.scenario.clone()),
        ("seed", results.seed.to_string()),
        ("configurations", format::count(results.points.len() as f64)),
        ("total replications", format::count(runs(results) as f64)),
        ("digest", format!("{digest:016x}")),
        ("warm-up", if results.warm_up_seconds > 0.0 { warm_up } else { "none".to_owned() }),
    ];
    facts.extend(results.factors.iter().map(|factor| ("parameter", factor.path.clone())));
    facts
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::study_fixtures::{balancers, grown};

    #[test]
    fn headline_comes_first_and_sections_are_in_order() {
        let results = balancers();
        let page = study(&results, None, "Study(name: \"a < b\")", "gameday sweep x.ron");
        let order = [
            "class=\"headline",
            "Choose LeastConnections",
            "class=\"ranked\"",
            "id=\"figures\"",
            "id=\"charts\"",
            "gameday sweep x.ron",
            "a &lt; b",
        ];
        let places: Vec<usize> = order.iter().map(|part| page.find(part).unwrap_or_else(|| panic!("{part}"))).collect();
        assert!(places.is_sorted(), "{places:?}");
        super::super::tests::well_formed(&page);
    }

    /// A table as text: the headings, then one line per row.
    fn rows(shown: OptionalTable) -> Vec<String> {
        let (caption, columns) = shown.expect("a table");
        let html = table(&caption, &columns).0;
        let tree = roxmltree::Document::parse(&html).expect("well-formed");
        let rows = tree.descendants().filter(|node| node.has_tag_name("tr"));
        rows.map(|row| row.children().filter_map(|cell| cell.text()).collect::<Vec<_>>().join(" | ")).collect()
    }

    #[test]
    fn each_group_is_ranked_best_first() {
        let rows = rows(ranked(&Ranking::new(&balancers())));
        assert_eq!(rows[1], "rate=100/s LeastConnections | 50.0 ± 1.0 ms");
        assert_eq!(rows[3..], ["rate=180/s LeastConnections | 90.0 ± 1.8 ms", "rate=180/s Random | 150.0 ± 3.0 ms"]);
    }

    #[test]
    fn configurations_have_parameter_names_and_show_whether_they_meet_the_constraints() {
        let mut results = balancers();
        (results.winners[1].excluded, results.winners[1].comparisons) = (vec![2], vec![]);
        let rows = rows(points(&Ranking::new(&results)));
        assert!(rows[4].starts_with("rate=180/s Random | excluded | "), "{rows:?}");
        assert!(rows[3].starts_with("rate=180/s LeastConnections | – | "), "{rows:?}");
    }

    #[test]
    fn study_tables_show_p99_as_not_available_if_over_one_percent_of_requests_failed() {
        let mut results = balancers();
        results.metrics[0].name = sim_core::metric::LATENCY_ALL_P99.to_owned();
        let failing = &mut results.points[2].estimates[0];
        (failing.mean, failing.samples) = (3_600_000.0, vec![3_600_000.0; 2]);
        let not_available = "| n/a (over 1% failed) |";
        assert!(rows(ranked(&Ranking::new(&results)))[4].ends_with("| n/a (over 1% failed)"));
        assert!(rows(points(&Ranking::new(&results)))[4].contains(not_available));
        assert!(rows(differences(&results))[2].contains(&format!("{not_available} – | – | – |")));
    }

    #[test]
    fn study_text_is_escaped() {
        let evil = "</code></pre><script>alert('x')</script>\"'&";
        let mut results = balancers();
        (results.study, results.description) = (evil.to_owned(), evil.to_owned());
        for level in results.factors.iter_mut().flat_map(|factor| &mut factor.levels) {
            level.label.push_str(evil);
        }
        results.points.iter_mut().for_each(|point| point.label.push_str(evil));
        results.metrics[0].name.push_str(&format!("marker{evil}"));
        let page = study(&results, None, evil, evil);
        assert!(page.contains("marker&lt;/code"), "the page shows the name of the metric");
        super::super::tests::well_formed(&page);
    }

    #[test]
    fn page_of_a_large_study_stays_below_two_megabytes() {
        let page = study(&grown(40, 50), None, &"x".repeat(1_000_000), "gameday");
        assert!(page.len() < 2_000_000, "{}", page.len());
    }
}
