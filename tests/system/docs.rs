//! The manual is correct: its commands print what it shows, its scenarios are valid and its links resolve.
//!
//! A page is run in a scratch folder, from top to bottom:
//!
//! - A fenced block after a line such as `<!-- file: shop.ron -->` is written to that file.
//! - In a `console` block, each line that starts with `$ ` is run by `sh`. A final backslash continues the command.
//! - The lines below a command must be its output, apart from whitespace and progress. A line `...` stands for any
//!   number of lines, but not for a warning or a failed check.
//! - The exit code must be 0, unless `$ echo $?` follows with another one.
//!
//! Commands that cannot run here belong in `sh` blocks. `scripts/update_examples.py` rewrites outdated output.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use gameday_loader::Loaded;
use gameday_test_support::WrittenTables;
use sim_core::metric;
use sim_core::results::Verdict;

use crate::support;
use crate::support::scratch::Scratch;

const ROOT: &str = env!("CARGO_MANIFEST_DIR");

/// The text of the file at `path`, relative to the repository.
fn read(path: &str) -> String {
    fs::read_to_string(Path::new(ROOT).join(path)).unwrap_or_else(|error| panic!("{path}: {error}"))
}

/// The paths of all files below `folder`, relative to the repository, without hidden files and build output.
fn files(folder: &str) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(Path::new(ROOT).join(folder)).unwrap() {
        let entry = entry.unwrap();
        let name = entry.file_name().into_string().unwrap();
        if name.starts_with('.') || ["target", "results", "node_modules"].contains(&name.as_str()) {
            continue;
        }
        let path = if folder.is_empty() { name } else { format!("{folder}/{name}") };
        if entry.file_type().unwrap().is_dir() {
            found.extend(files(&path));
        } else {
            found.push(path);
        }
    }
    found
}

/// A Markdown file, split into fenced blocks and the text around them.
struct Page {
    /// The path relative to the repository.
    path: String,
    prose: String,
    blocks: Vec<Block>,
}

/// A fenced code block.
#[derive(Debug, PartialEq)]
struct Block {
    language: String,
    /// The file name in the `<!-- file: NAME -->` comment above the block.
    file: Option<String>,
    text: String,
}

impl Page {
    fn open(path: &str) -> Page {
        let mut page = Page { path: path.to_owned(), prose: String::new(), blocks: Vec::new() };
        let text = read(path);
        let mut lines = text.lines();
        let mut file = None;
        while let Some(line) = lines.next() {
            if let Some(name) = line.strip_prefix("<!-- file: ") {
                file = Some(name.trim_end_matches(" -->").to_owned());
            } else if let Some(language) = line.strip_prefix("```") {
                let mut text = String::new();
                while let Some(line) = lines.next().filter(|line| *line != "```") {
                    text.extend([line, "\n"]);
                }
                page.blocks.push(Block { language: language.to_owned(), file: file.take(), text });
            } else {
                page.prose.extend([line, "\n"]);
            }
        }
        page
    }

    /// Every Markdown file of the repository.
    fn all() -> Vec<Page> {
        files("").iter().filter(|path| path.ends_with(".md")).map(|path| Page::open(path)).collect()
    }

    /// The text of the first block that contains `needle`.
    fn block(&self, needle: &str) -> &str {
        let block = self.blocks.iter().find(|block| block.text.contains(needle));
        &block.unwrap_or_else(|| panic!("{} has no block with {needle}", self.path)).text
    }

    /// Loads the first scenario that contains `needle`, with overrides.
    fn scenario(&self, needle: &str, overrides: &[&str]) -> Loaded {
        let mut source = gameday_loader::text::Source::new(self.path.as_str(), self.block(needle));
        for text in overrides {
            source = source.set(text).unwrap_or_else(|error| panic!("{error:?}"));
        }
        gameday_analysis::parse(&source, Path::new("")).unwrap_or_else(|error| panic!("{}", error.render(false)))
    }

    /// A scratch folder with the page's files. `test` makes its name unique.
    fn scratch(&self, test: &str) -> Scratch {
        let scratch = Scratch::new(&format!("{test}-{}", self.path.replace('/', "-")), "empty", "");
        for block in &self.blocks {
            if let Some(file) = &block.file {
                scratch.write(file, &block.text);
            }
        }
        scratch
    }

    /// The targets of the page's links and images.
    fn links(&self) -> Vec<String> {
        let without_code: String = self.prose.split('`').step_by(2).collect();
        without_code.split("](").skip(1).filter_map(|rest| rest.split(')').next()).map(str::to_owned).collect()
    }

    /// The anchors that GitHub gives the page's headings.
    fn anchors(&self) -> Vec<String> {
        let is_dropped = |c: char| !c.is_alphanumeric() && !" -_".contains(c);
        let headings = self.prose.lines().filter(|line| line.starts_with('#'));
        let anchor = |line: &str| line.trim_start_matches(['#', ' ']).to_lowercase().replace(is_dropped, "");
        headings.map(|line| anchor(line).replace(' ', "-")).collect()
    }

    /// The commands of the page's `console` blocks.
    fn examples(&self) -> Vec<Example> {
        let mut examples: Vec<Example> = Vec::new();
        for block in self.blocks.iter().filter(|block| block.language == "console") {
            let text = block.text.replace("\\\n", "");
            let mut lines = text.lines();
            while let Some(line) = lines.next() {
                if line == "$ echo $?" {
                    examples.last_mut().unwrap().exit_code = lines.next().unwrap().parse().unwrap();
                } else if let Some(command) = line.strip_prefix("$ ") {
                    examples.push(Example { command: command.to_owned(), output: Vec::new(), exit_code: 0 });
                } else if !line.trim().is_empty() {
                    examples.last_mut().unwrap().output.push(collapse(line));
                }
            }
        }
        examples
    }
}

/// A shell command and its documented result.
struct Example {
    command: String,
    /// The lines of output that the page shows, with whitespace collapsed.
    output: Vec<String>,
    exit_code: i32,
}

fn collapse(text: &str) -> String {
    text.split_whitespace().collect::<Vec<_>>().join(" ")
}

/// Whether a line is progress or a run's speed, which depend on the machine.
fn is_progress(line: &str) -> bool {
    line.ends_with(" events/s")
        || line
            .split_once("% ")
            .is_some_and(|(percent, rest)| percent.parse::<u8>().is_ok() && rest.contains(" events"))
}

/// Whether the `shown` lines are the `printed` ones, with `...` in place of some that a reader need not see.
fn shows(shown: &[String], printed: &[String]) -> bool {
    let may_hide =
        |line: &String| !["FAIL ", "INCONCLUSIVE ", "Warning: ", "warning"].iter().any(|start| line.starts_with(start));
    match shown.split_first() {
        None => printed.is_empty(),
        Some((first, rest)) if first == "..." => {
            let most = printed.iter().take_while(|line| may_hide(line)).count();
            (0..=most).any(|hidden| shows(rest, &printed[hidden..]))
        }
        Some((first, rest)) => printed.first() == Some(first) && shows(rest, &printed[1..]),
    }
}

#[test]
fn an_example_omits_lines_only_with_dots_and_never_a_warning_or_a_failed_check() {
    let matches = |shown: &str, printed: &str| {
        let [shown, printed] = [shown, printed].map(|text| Vec::from_iter(text.split('|').map(str::to_owned)));
        shows(&shown, &printed)
    };

    assert!(matches("a|...|d", "a|b|c|d") && matches("...|FAIL b|...", "a|FAIL b|c"));
    assert!(!matches("a|d", "a|b|d") && !matches("a", "a|b") && !matches("b", "a|b"));
    assert!(!matches("a|...", "a|FAIL b") && !matches("...|c", "Warning: b|c"));
}

/// Runs the commands of the page at `path`, and checks their exit codes and output.
fn run_page(path: &str) {
    let page = Page::open(path);
    let scratch = page.scratch("docs");
    for sample in [files("scenarios/imports"), files("tests/reality/systems/shop")].concat() {
        let copy = scratch.0.join(&sample);
        fs::create_dir_all(copy.parent().unwrap()).unwrap();
        fs::copy(Path::new(ROOT).join(&sample), copy).unwrap();
    }
    let binaries = Path::new(env!("CARGO_BIN_EXE_gameday")).parent().unwrap();
    // `.ci/install` puts pandas in this virtual environment.
    let search_path =
        format!("{}:{ROOT}/target/tools/python/bin:{}", binaries.display(), std::env::var("PATH").unwrap());
    let mut examples = page.examples();
    assert!(!examples.is_empty(), "{path} has no console block");
    let has_pandas = || {
        let output = Command::new("python3").args(["-c", "import pandas"]).env("PATH", &search_path).output();
        output.is_ok_and(|output| output.status.success())
    };
    let is_python = |example: &Example| example.command.starts_with("python3 ");
    if examples.iter().any(is_python) && !has_pandas() {
        support::skip("pandas is not installed");
        examples.retain(|example| !is_python(example));
    }

    let mut mismatches = Vec::new();
    for Example { command, output, exit_code } in examples {
        let mut shell = Command::new("sh");
        shell.arg("-c").arg(format!("exec 2>&1; {command}")).current_dir(&scratch.0).stdin(Stdio::null());
        let result = shell.env("PATH", &search_path).env("COLUMNS", "100").env("NO_COLOR", "1").output().unwrap();
        let actual = String::from_utf8(result.stdout).unwrap();

        let printed =
            Vec::from_iter(actual.lines().map(collapse).filter(|line| !line.is_empty() && !is_progress(line)));
        if result.status.code() != Some(exit_code) {
            mismatches.push(format!("{path}: {command}\nends with {}, not {exit_code}\n{actual}", result.status));
        } else if !shows(&output, &printed) {
            mismatches.push(format!("{path}: {command}\nshows\n{}\nbut prints\n{actual}", output.join("\n")));
        }
    }
    assert!(mismatches.is_empty(), "{}", mismatches.join("\n"));
}

#[test]
fn the_readme_commands_print_the_documented_output() {
    run_page("README.md");
}

#[test]
fn the_getting_started_commands_print_the_documented_output() {
    run_page("docs/getting-started.md");
}

/// Defines one test per page with commands, and the list `TESTED` of their paths.
macro_rules! pages {
    ($($test:ident: $name:literal,)*) => {
        const TESTED: &[&str] = &["README.md", "docs/getting-started.md", $(concat!("docs/", $name, ".md")),*];
        $(
            #[test]
            #[ignore = "long suite: commands"]
            fn $test() {
                run_page(concat!("docs/", $name, ".md"));
            }
        )*
    };
}

pages! {
    alert_testing: "guides/alert-testing",
    audit: "guides/audit",
    availability: "guides/availability",
    black_friday: "guides/black-friday",
    calibration: "guides/calibration",
    capacity_planning: "guides/capacity-planning",
    chaos_monkey: "guides/chaos-monkey",
    ci: "guides/ci",
    composition: "guides/composition",
    custom_strategies: "guides/custom-strategies",
    data_stores: "guides/data-stores",
    distributed_runs: "guides/distributed-runs",
    editors: "guides/editors",
    fault_search: "guides/fault-search",
    import: "guides/import",
    live_cluster: "guides/live-cluster",
    llm_serving: "guides/llm-serving",
    load_tests: "guides/load-tests",
    node_pools: "guides/node-pools",
    outages: "guides/outages",
    play: "guides/play",
    raft_partition: "guides/raft-partition",
    review: "guides/review",
    scripts: "guides/scripts",
    scripted_faults: "guides/scripted-faults",
    journeys: "guides/journeys",
    staging: "guides/staging",
    sweeps: "guides/sweeps",
    targets: "guides/targets",
    unknowns: "guides/unknowns",
    zone_failure: "guides/zone-failure",
    reference_calibration: "reference/calibration",
    reference_connections: "reference/connections",
    reference_containers: "reference/containers",
    reference_scorecard: "reference/scorecard",
    reference_shortcuts: "reference/shortcuts",
    reference_stale_state: "reference/stale-state",
    reference_stateful_sets: "reference/stateful-sets",
    root_cause_analysis: "root-cause-analysis",
    verdicts: "verdicts",
}

#[test]
fn every_guide_and_every_other_page_with_commands_is_tested() {
    // Another test checks that the translation has the same commands.
    for page in Page::all().iter().filter(|page| page.path != "README.ar.md") {
        let needs_test = page.path.starts_with("docs/guides/") || !page.examples().is_empty();
        assert_eq!(TESTED.contains(&page.path.as_str()), needs_test, "add {} to `pages!`", page.path);
    }
}

#[test]
fn every_page_is_in_the_table_of_contents_and_every_guide_in_the_readme() {
    let contents = Page::open("docs/SUMMARY.md").links();
    for page in files("docs").iter().filter(|path| path.ends_with(".md") && *path != "docs/SUMMARY.md") {
        assert!(contents.iter().any(|link| format!("docs/{link}") == *page), "add {page} to docs/SUMMARY.md");
    }
    let links = Page::open("README.md").links();
    for guide in files("docs/guides") {
        assert!(links.contains(&guide), "add {guide} to README.md");
    }
}

#[test]
fn every_link_and_anchor_resolves() {
    let pages = Page::all();
    assert!(pages.len() > 40, "only {} pages", pages.len());
    let location = |page: &Page| Path::new(ROOT).join(&page.path);
    let headings: Vec<_> = pages.iter().map(|page| (location(page).canonicalize().unwrap(), page.anchors())).collect();
    let mut broken = String::new();
    for page in &pages {
        for link in page.links().iter().filter(|link| !link.contains("://")) {
            let (file, anchor) = link.split_once('#').unwrap_or((link, ""));
            let target = if file.is_empty() { location(page) } else { location(page).parent().unwrap().join(file) };
            let resolves = target.canonicalize().is_ok_and(|target| {
                let anchors = headings.iter().find(|(path, _)| *path == target).map(|(_, anchors)| anchors);
                anchor.is_empty() || anchors.is_some_and(|anchors| anchors.iter().any(|heading| heading == anchor))
            });
            if !resolves {
                broken.push_str(&format!("{}: {link}\n", page.path));
            }
        }
    }
    assert!(broken.is_empty(), "broken links:\n{broken}");
}

#[test]
fn every_complete_scenario_is_valid() {
    let is_scenario = |block: &&Block| block.language == "ron" && block.text.starts_with("Scenario(");
    for page in Page::all() {
        for block in page.blocks.iter().filter(is_scenario) {
            // Write the page's data files first, because the scenario may refer to them.
            let scratch = page.scratch("docs-valid");
            let source = gameday_loader::text::Source::new(page.path.as_str(), block.text.as_str());
            if let Err(error) = gameday_analysis::parse(&source, &scratch.0) {
                panic!("{}", error.render(false));
            }
        }
    }
}

/// Checks that the Arabic translation has the same commands, numbers and links as README.md, so that the tests of
/// README.md cover both.
#[test]
fn the_arabic_readme_has_the_same_commands_numbers_and_links() {
    let parts = |page: &Page| {
        let lines: Vec<&str> = page.prose.lines().filter(|line| !line.starts_with('<')).collect();
        let prose = lines.join("\n");
        let code: BTreeSet<String> = prose.split('`').skip(1).step_by(2).map(str::to_owned).collect();
        let links: BTreeSet<String> = page.links().into_iter().filter(|link| !link.starts_with("README")).collect();
        let numbers = prose.split(|c: char| !c.is_ascii_digit() && c != '.');
        let numbers: BTreeSet<String> = numbers.map(|number| number.trim_matches('.').to_owned()).collect();
        ([code, links, numbers], page.anchors().len())
    };
    let arabic = Page::open("README.ar.md");
    let english = Page::open("README.md");
    assert_eq!(arabic.blocks, english.blocks);
    assert_eq!(parts(&arabic), parts(&english));
    assert!(arabic.prose.starts_with(r#"<div dir="rtl" lang="ar">"#));
}

#[test]
fn getting_started_explains_every_field_of_its_scenario() {
    let page = Page::open("docs/getting-started.md");
    let fields = page.block("Scenario(").split([' ', '(']).filter_map(|word| word.strip_suffix(':'));
    let code: Vec<&str> = page.prose.split('`').skip(1).step_by(2).flat_map(|code| code.split([':', '('])).collect();
    for field in fields.filter(|field| !field.starts_with('"')) {
        assert!(code.contains(&field), "`{field}` is not explained");
    }
}

#[test]
fn the_chaos_example_injects_its_faults() {
    let results = support::simulate(&Page::open("docs/reference/faults.md").scenario("steady_state", &[]));
    let injections = results.figure("fault", "slow stock", metric::STRIKES).map_or(0.0, |metric| metric.value);
    assert!(injections >= 1.0, "{:?}", results.tables());
    assert!(results.tables().iter().any(|table| table.name == "journal" && !table.rows.is_empty()));
}

#[test]
fn the_components_example_passes_its_checks() {
    let results = support::simulate(&Page::open("docs/reference/services.md").scenario("components: {", &[]));
    assert_eq!(results.checks.len(), 2);
    assert!(results.checks.iter().all(|check| check.verdict == Verdict::Pass), "{:?}", results.checks);
}

#[test]
fn the_release_example_is_rolled_back_as_described() {
    let page = Page::open("docs/reference/rollouts.md");
    let results = support::simulate(&page.scenario("releases: [", &[]));
    let value = |name: &str| results.figure("release", "shop v2", name).expect("a metric of the release").value;
    assert!(value("rolled_back") > 0.0);
    let seconds = value("detect");
    let harmed = value("harmed");
    let claim = format!("after {seconds:.1} s and rolls back, and {harmed:.0} requests are harmed");
    assert!(collapse(&page.prose).contains(&claim), "{claim}");
}

#[test]
fn the_chat_example_needs_three_gpus() {
    let page = Page::open("docs/guides/llm-serving.md");
    let first_token_ms = |gpus: &str| {
        let results = support::simulate(&page.scenario("Scenario(", &[gpus]));
        results.figure("component", "model", "time_to_first_token.p99").expect("a metric of the model").value
    };
    assert!(first_token_ms("nodes.gpus.count=2") > 1_000.0 && first_token_ms("nodes.gpus.count=3") < 1_000.0);
}

#[test]
fn the_rust_code_of_the_strategies_guide_is_compiled() {
    let sources = ["src/autoscaler.rs", "src/lib.rs", "src/main.rs", "tests/strategies.rs"];
    let sources = collapse(&sources.map(|file| read(&format!("tests/plugin/{file}"))).concat());
    for block in Page::open("docs/guides/custom-strategies.md").blocks.iter().filter(|block| block.language == "rust") {
        for part in block.text.split("\n\n") {
            assert!(sources.contains(&collapse(part)), "not in tests/plugin:\n{part}");
        }
    }
}
