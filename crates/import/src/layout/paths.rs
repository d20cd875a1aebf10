//! Quotes paths, and infers environments such as production from the names of files and folders.

use std::path::{Component, Path};

pub(super) use crate::format::file_name;
pub(super) use gameday_files::paths::{identity, is_within, join, parent, real, repository_of, shown};

/// Quotes a path for use as an argument in a POSIX shell command.
pub(super) fn quoted(path: &Path) -> String {
    let text = shown(path);
    let text = if text.starts_with('-') { format!("./{text}") } else { text };
    let is_plain = text.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_./:=,%+".contains(letter));
    if is_plain { text } else { format!("'{}'", text.replace('\'', "'\\''")) }
}

/// How close an environment is to production, closest first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Stage {
    Production,
    /// A variant of production, with a name such as `prod-eu`.
    ProductionVariant,
    /// The project has no environment.
    Default,
    Staging,
    Other,
    Development,
}

/// Maps an environment word, such as `prd`, to its canonical name, such as `production`.
pub(super) fn environment_word(word: &str) -> Option<&'static str> {
    const NAMES: [&[&str]; 9] = [
        &["production", "prod", "prd"],
        &["staging", "stage", "stg"],
        &["preprod", "nonprod"],
        &["uat"],
        &["qa"],
        &["development", "dev", "develop"],
        &["test", "testing", "tests"],
        &["local"],
        &["ci"],
    ];
    NAMES.iter().find(|names| names.iter().any(|name| name.eq_ignore_ascii_case(word))).map(|names| names[0])
}

fn words(name: &str) -> impl DoubleEndedIterator<Item = &str> {
    name.split(['-', '_', '.']).filter(|word| !word.is_empty())
}

pub(super) fn stage(environment: Option<&str>) -> Stage {
    let Some(environment) = environment else { return Stage::Default };
    if environment == "deploy" {
        return Stage::ProductionVariant;
    }
    let is_negated = words(environment).any(|word| ["pre", "non"].contains(&word));
    match words(environment).filter_map(environment_word).next_back() {
        Some("production") if is_negated => Stage::Staging,
        Some("production") if words(environment).count() == 1 => Stage::Production,
        Some("production") => Stage::ProductionVariant,
        Some("staging" | "preprod" | "uat" | "qa") => Stage::Staging,
        Some(_) => Stage::Development,
        None => Stage::Other,
    }
}

/// Normalises an environment name, so that `prod` and `production` are equal. Other names are unchanged.
pub(super) fn environment_name(name: &str) -> String {
    environment_word(name).unwrap_or(name).to_owned()
}

/// The environment in a file's name, and the rest of the name: `api-prod.yaml` gives `production` and `api`.
pub(super) fn environment_of_file(path: &Path) -> (Option<&'static str>, String) {
    let stem = path.file_stem().and_then(|stem| stem.to_str()).unwrap_or_default();
    let rest: Vec<&str> = words(stem).filter(|word| environment_word(word).is_none()).collect();
    (words(stem).find_map(environment_word), rest.join("-"))
}

/// Whether a folder called `name`, such as `overlays`, has one subfolder per environment.
pub(super) fn holds_environments(name: &str) -> bool {
    ["overlays", "overlay", "environments", "envs", "env", "stages", "clusters"].contains(&name)
}

/// The properties of a file that are inferred from the folders between it and the repository root.
#[derive(Clone, Debug, Default)]
pub(super) struct Position {
    pub(super) environment: Option<String>,
    /// Whether the file is an example, a test or an optional extra, rather than part of the deployment.
    pub(super) is_example: bool,
    /// Whether the folders leave no doubt about that, as `examples` and `e2e` do. A file in `tools` may still be deployed.
    pub(super) is_never_deployed: bool,
}

/// Whether the folder `name` holds examples, tests, tools or optional extras.
pub(super) fn holds_examples(name: &str) -> bool {
    const NAMES: &str = "extras contrib hack training scenarios optional deprecated legacy old archive benchmark \
        benchmarks tools experimental playground mocks";
    let name = name.to_lowercase();
    NAMES.split(' ').any(|known| known == name)
        || ["sample-", "example-", "optional-"].iter().any(|start| name.starts_with(start))
        || is_for_tests(&name)
        || is_never_deployed(&name)
}

/// Whether the folder `name` holds nothing but documents, examples or the data of tests.
fn is_never_deployed(name: &str) -> bool {
    const NAMES: &str = "example examples sample samples doc docs tutorial tutorials test tests e2e fixtures testdata \
        cypress playwright .devcontainer";
    NAMES.split(' ').any(|known| known.eq_ignore_ascii_case(name))
}

/// Whether a folder or a Compose file with this name is for tests, CI or a development container.
pub(super) fn is_for_tests(name: &str) -> bool {
    const WORDS: [&str; 9] =
        ["e2e", "ci", "cicd", "fixtures", "testdata", "cypress", "playwright", "devcontainer", "devenv"];
    let is_test = |word: &str| {
        let before = word.strip_suffix("test").or(word.strip_suffix("tests"));
        before.is_some_and(|kind| ["", "unit", "integration", "e2e", "load", "smoke", "perf"].contains(&kind))
    };
    name == "testing" || words(name).any(|word| WORDS.contains(&word) || is_test(word))
}

/// Whether `folder` is called `test`, and lies beside one for production.
pub(super) fn is_test_environment(folder: &Path) -> bool {
    file_name(folder) == "test" && ["prod", "production"].iter().any(|name| folder.with_file_name(name).is_dir())
}

impl Position {
    /// Infers from the path below `root` which environment `folder` belongs to, and whether it holds examples.
    pub(super) fn for_folder(folder: &Path, root: &Path) -> Position {
        let mut position = Position::default();
        let whole_root = real(root);
        let mut outer = file_name(&whole_root);
        let mut path = root.to_owned();
        for part in folder.strip_prefix(root).unwrap_or(folder).components() {
            path.push(part);
            let Component::Normal(name) = part else { continue };
            let name = name.to_str().unwrap_or_default();
            // Treat a folder as an environment if its name ends in a word such as `dev`, or starts with a word for
            // production or staging. So `prod-eu` and `eu-dev` are environments, but `dev-portal` is a service.
            let is_named = words(name).next_back().and_then(environment_word).is_some()
                || matches!(words(name).next().and_then(environment_word), Some("production" | "staging"));
            let is_shared = ["base", "bases", "common", "shared"].contains(&name);
            if is_named || holds_environments(outer) && !is_shared && position.environment.is_none() {
                position.environment = Some(environment_name(name));
            }
            if !(holds_environments(outer) && is_for_tests(name) || is_test_environment(&path)) {
                position.is_example |= holds_examples(name);
                position.is_never_deployed |= is_never_deployed(name);
            }
            outer = name;
        }
        position
    }
}
