//! What README.md and the pages in docs/ say is true: their scenarios run, and every figure they state comes out.

use std::collections::BTreeSet;
use std::path::Path;

use scenarios::text::Source;
use sim_core::results::Verdict;

const README: &str = include_str!("../../README.md");
const ARABIC: &str = include_str!("../../README.ar.md");
const GUIDE: &str = include_str!("../../docs/guide.md");
const RESULTS: &str = include_str!("../../docs/results.md");
const MODELS: &str = include_str!("../../docs/models.md");

/// The first scenario of the README.
fn scenario() -> &'static str {
    let block = README.split("```ron\n").nth(1).expect("the README shows a scenario");
    block.split("```").next().expect("split yields something")
}

/// The share of requests that fail with these overrides, as a summary shows it.
fn failed(overrides: &[&str]) -> String {
    let source = Source::new("README.md", scenario());
    let source =
        overrides.iter().fold(source, |source, text| source.set(text).unwrap_or_else(|wrong| panic!("{wrong:?}")));
    let loaded = scenarios::parse(&source, Path::new("")).unwrap_or_else(|wrong| panic!("{}", wrong.render(false)));
    let results = scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    let summary = reports::terminal::summary(&results, 100, false);
    let whole = summary.lines().find(|line| line.contains(" requests in ")).expect("a line on the whole run");
    whole.split_once(" of ").expect("some requests fail").0.to_owned()
}

/// The rows of the table of changes: the override, if there is one, and the share that it states.
fn rows() -> Vec<(Option<&'static str>, &'static str)> {
    let rows = README.lines().filter(|line| line.starts_with("| `--set ") || line.starts_with("| nothing changed"));
    let row = |line: &'static str| {
        let mut cells = line.trim_matches('|').split(" | ").map(str::trim);
        let change = cells.next().expect("a first cell").trim_matches('`');
        (change.strip_prefix("--set ").map(|text| text.trim_matches('\'')), cells.next().expect("a second cell"))
    };
    rows.map(row).collect()
}

#[test]
fn every_figure_of_the_table_comes_out() {
    let rows = rows();
    assert_eq!(rows.len(), 5, "the table of changes");
    for (change, stated) in rows {
        assert_eq!(failed(change.as_slice()), stated, "{change:?}");
    }
}

#[test]
fn why_is_told_as_it_is_shown() {
    let loaded = scenarios::parse(&Source::new("README.md", scenario()), Path::new("")).expect("it is valid");
    let results = scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    let words = |text: &str| text.split_whitespace().collect::<Vec<_>>().join(" ");
    let shown: Vec<&str> = README.lines().skip_while(|line| !line.starts_with("    Why: ")).take(2).collect();
    let told = words(&reports::terminal::summary(&results, 100, false));
    assert!(shown.len() == 2 && told.contains(&words(&shown.join(" "))), "{told}");
}

/// What the guide shows on chaos, done to the first scenario.
#[test]
fn chaos_can_be_added_to_the_scenario() {
    let mut blocks = GUIDE.split("```ron\n").skip(1).filter_map(|rest| rest.split("```").next());
    let chaos = blocks.find(|block| block.contains("steady_state")).expect("an example of chaos");
    let text = format!("{}{chaos})", scenario().trim_end().strip_suffix(')').expect("a scenario ends"));
    let source = Source::new("guide.md", text);
    let loaded = scenarios::parse(&source, Path::new("")).unwrap_or_else(|wrong| panic!("{}", wrong.render(false)));
    let results = scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    let strikes = |fault: &str| results.figure("fault", fault, "strikes").map_or(0.0, |figure| figure.value);
    assert!(strikes("slow stock") >= 1.0, "{:?}", results.tables);
    assert!(results.tables.iter().any(|table| table.name == "journal" && !table.rows.is_empty()));
}

/// What the guide shows of caches, queues, locks and shards.
#[test]
fn components_do_as_is_told() {
    let block =
        GUIDE.split("```ron\n").find(|block| block.contains("components: {")).expect("an example of components");
    let source = Source::new("guide.md", block.split("```").next().expect("split yields something"));
    let loaded = scenarios::parse(&source, Path::new("")).unwrap_or_else(|wrong| panic!("{}", wrong.render(false)));
    let results = scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    assert_eq!(results.checks.len(), 2);
    assert!(results.checks.iter().all(|check| check.verdict == Verdict::Pass), "{:?}", results.checks);
}

#[test]
fn the_scenario_has_as_many_lines_as_are_explained() {
    let explained =
        README.lines().filter_map(|line| line.strip_prefix("- ")?.split_once(": `")?.0.parse::<usize>().ok());
    assert_eq!(explained.max(), Some(scenario().lines().count() - 1), "the closing parenthesis needs no words");
}

/// So all that is tested of the one holds of the other, and neither changes alone.
#[test]
fn the_arabic_readme_has_the_same_commands_figures_and_links() {
    let parts = |text: &'static str| {
        let (code, prose): (Vec<_>, Vec<_>) = text.lines().partition(|line| line.starts_with("    "));
        let code: Vec<_> = code.iter().filter_map(|line| line.split(" # ").next()).map(str::trim).collect();
        let prose: Vec<_> =
            prose.into_iter().filter(|line| !line.starts_with("```") && !line.starts_with('<')).collect();
        let all =
            |of: fn(&'static str) -> Vec<&'static str>| prose.iter().flat_map(|line| of(line)).collect::<BTreeSet<_>>();
        let quoted = all(|line| line.split('`').skip(1).step_by(2).collect());
        let links = all(|line| {
            line.split("](")
                .skip(1)
                .filter_map(|rest| rest.split(')').next())
                .filter(|link| !link.starts_with("README"))
                .collect()
        });
        let figures = all(|line| {
            line.split(|c: char| !c.is_ascii_digit() && c != '.').map(|word| word.trim_matches('.')).collect()
        });
        (code, [quoted, links, figures], prose.iter().filter(|line| line.starts_with('#')).count())
    };
    assert_eq!(parts(ARABIC), parts(README));
    assert!(ARABIC.starts_with(r#"<div dir="rtl" lang="ar">"#));
}

#[test]
fn links_lead_somewhere() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let docs = root.join("docs");
    for (text, folder) in [(README, root), (ARABIC, root), (GUIDE, docs.as_path()), (RESULTS, docs.as_path())] {
        let links = text.split("](").skip(1).filter_map(|rest| rest.split([')', '#']).next());
        for link in links.filter(|link| !link.starts_with("http")) {
            assert!(folder.join(link).exists(), "{link}");
        }
    }
}

#[test]
fn the_release_ends_as_is_told() {
    let block = GUIDE.split("```ron\n").find(|block| block.contains("releases: [")).expect("an example of a release");
    let source = Source::new("guide.md", block.split("```").next().expect("split yields something"));
    let loaded = scenarios::parse(&source, Path::new("")).unwrap_or_else(|wrong| panic!("{}", wrong.render(false)));
    let results = scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
    let summary = reports::terminal::summary(&results, 100, false);
    let told = summary.lines().find(|line| line.starts_with("shop v2: ")).expect("a sentence on the release");
    assert!(GUIDE.contains(told), "{told}");
}

/// The page for people who run models says that three GPUs are enough, and two are not.
#[test]
fn the_chat_needs_three_gpus() {
    let block = MODELS.split("```ron\n").nth(1).expect("the page shows a scenario");
    let source = Source::new("models.md", block.split("```").next().expect("split yields something"));
    let first_token = |gpus: u32| {
        let source = source.set(&format!("nodes.gpus.count={gpus}")).unwrap_or_else(|wrong| panic!("{wrong:?}"));
        let source = source.set("duration=10min").unwrap_or_else(|wrong| panic!("{wrong:?}"));
        let loaded = scenarios::parse(&source, Path::new("")).unwrap_or_else(|wrong| panic!("{}", wrong.render(false)));
        let results = scenarios::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default()).results;
        results.figure("component", "model", "time_to_first_token.p99").expect("a figure of the model").value
    };
    assert!(first_token(2) > 1_000.0 && first_token(3) < 1_000.0);
}
