//! `gameday new`: copies a template, a built-in scenario, a study or a CI workflow, or writes a project file.

use std::io::ErrorKind;
use std::path::Path;

use anyhow::{Context, bail, ensure};
use gameday_analysis::built_in;
use gameday_loader::text::did_you_mean;
use import::layout::Request;
use import::layout::targets::discover;

use crate::args::NewArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::shell_command;
use gameday_repository::project::{self, Project};
use gameday_store::data_files;

/// The name, description and text of each template.
const TEMPLATES: &[(&str, &str, &str)] = &[
    ("hello", "one service and one workload", include_str!("../templates/hello.ron")),
    (
        "service",
        "a cache, a database and a queue, with environments and experiments",
        include_str!("../templates/service.ron"),
    ),
    ("cluster", "a Kubernetes cluster with an autoscaler and a zone failure", include_str!("../templates/cluster.ron")),
    ("release", "a canary release that detects a bad version", include_str!("../templates/release.ron")),
    ("chaos", "fault injection: a zone outage and a slow dependency", include_str!("../templates/chaos.ron")),
    ("rates", "typical failure rates, for a year's availability", include_str!("../templates/rates.ron")),
    ("retries", "two services, a slow dependency, timeouts and retries", include_str!("../templates/retries.ron")),
    ("model", "LLM serving on GPUs: capacity and cost", include_str!("../templates/model.ron")),
];

/// How the workflows name the Action. gameday has no public address, so the default is a copy in the user's repository.
const LOCAL_ACTION: &str = "uses: ./.gameday";
/// The inputs with which a job checks out submodules only to get that folder. A review needs the user's own too.
const SOURCE_CHECKOUT: &str = "          submodules: true
          # A private submodule needs this secret: a token that can read both it and this repository.
          token: ${{ secrets.CHECKOUT_TOKEN || github.token }}
";

pub(crate) fn new(args: &NewArgs, console: &Console) -> anyhow::Result<Exit> {
    if args.list {
        let lines = TEMPLATES.iter().map(|(name, about, _)| format!("{name:10}{about}\n"));
        console.result(&lines.collect::<String>())?;
        console.note("`gameday new NAME` also copies any built-in scenario or study (see `gameday list`)");
        console.note("`gameday new project` writes a gameday.ron with the deployments of this repository");
        return Ok(Exit::Pass);
    }
    if args.ci {
        return ci(args, console);
    }
    if args.template == "project" {
        return project(args.out.as_deref().unwrap_or(Path::new(project::FILE)), console);
    }
    let template = TEMPLATES.iter().find(|(name, ..)| *name == args.template).map(|(.., text)| *text);
    let study = built_in::studies().into_iter().find(|(name, _)| *name == args.template).map(|(_, text)| text);
    // Accept a `.ron` suffix on built-in names: `hello` selects the template, and `hello.ron` the library scenario.
    let Some(text) = template.or(study).or_else(|| built_in::text(args.template.trim_end_matches(".ron"))) else {
        let known = TEMPLATES
            .iter()
            .map(|(name, ..)| *name)
            .chain(built_in::all().into_iter().chain(built_in::studies()).map(|(name, _)| name));
        bail!("unknown template `{}`: {}", args.template, did_you_mean(&args.template, known));
    };
    let data = if study.is_some() { Vec::new() } else { data_files::built_in_files(text) };
    match &args.out {
        // If the output file already exists, do not extract the data files, because `write` will fail below and report
        // the error.
        Some(path) if path.exists() => {}
        Some(path) => {
            for file in data_files::extract(&data, path)? {
                console.note(&format!("wrote {}", file.display()));
            }
        }
        None if data.is_empty() => {}
        None => console.warning("this scenario uses files in data/; pass --out FILE to copy them too"),
    }
    write(text, args.out.as_deref(), console)?;
    if let Some(path) = &args.out {
        let subcommand = match study {
            Some(_) => "sweep",
            None if text.contains("experiments:") => "test",
            None => "run",
        };
        console.next(&shell_command::suggested(subcommand, path, &[]));
    }
    Ok(Exit::Pass)
}

/// Writes a workflow for GitHub Actions or a job for GitLab.
fn ci(args: &NewArgs, console: &Console) -> anyhow::Result<Exit> {
    let (template, place) = match (args.gitlab, args.review) {
        (false, false) => (include_str!("../templates/ci.yml"), "commit it as .github/workflows/gameday.yml"),
        (false, true) => (include_str!("../templates/review.yml"), "commit it as .github/workflows/review.yml"),
        (true, false) => (include_str!("../templates/gitlab-ci.yml"), "add the job to .gitlab-ci.yml"),
        (true, true) => (include_str!("../templates/gitlab-review.yml"), "add the job to .gitlab-ci.yml"),
    };
    let text = match &args.action {
        Some(action) => template.replace(LOCAL_ACTION, &format!("uses: {action}")).replace(SOURCE_CHECKOUT, ""),
        None => template.to_owned(),
    };
    write(&text, args.out.as_deref(), console)?;
    if args.out.as_ref().is_some_and(|out| !out.starts_with(".github/workflows")) {
        console.note(place);
    }
    if args.action.is_some() {
        console.note("if the Action's repository is private, share it under Settings, Actions, General, Access");
    } else {
        console.note("the job builds gameday from .gameday/: add gameday's repository there, as a submodule or a copy");
    }
    if args.gitlab {
        console.note("the project of a private submodule must allow this one's job token");
    } else if text.contains("CHECKOUT_TOKEN") {
        console.note("a private submodule needs the secret CHECKOUT_TOKEN, a token that can read both repositories");
    }
    if args.action.is_none() && !args.gitlab {
        console.note("if gameday's repository is on GitHub, pass --action OWNER/REPO@REF instead");
    }
    Ok(Exit::Pass)
}

/// Writes a project file with the targets of its folder.
fn project(out: &Path, console: &Console) -> anyhow::Result<Exit> {
    let folder = project::joined(out.parent().unwrap_or(Path::new("")), "");
    let mut request = Request::default();
    request.disk = gameday_repository::boundary::disk();
    let found = discover(&folder, &request)?;
    ensure!(!found.is_empty(), "{} has no deployment; `gameday import` says what it lacks", folder.display());
    write(&Project::text(&found), Some(out), console)?;
    console.next(&shell_command::suggested("audit", &folder, &[]));
    Ok(Exit::Pass)
}

/// Writes `text` to the new file `out`, or to standard output.
pub(super) fn write(text: &str, out: Option<&Path>, console: &Console) -> anyhow::Result<()> {
    match out {
        None => console.result(text)?,
        Some(path) => {
            let folder = path.parent().map_or(Ok(()), std::fs::create_dir_all);
            folder.with_context(|| format!("cannot write {}", path.display()))?;
            let file = gameday_store::whole_file::create(path, text);
            if file.as_ref().is_err_and(|error| error.kind() == ErrorKind::AlreadyExists) {
                bail!("{} already exists; choose another name", path.display());
            }
            file.with_context(|| format!("cannot write {}", path.display()))?;
            console.note(&format!("wrote {}", path.display()));
        }
    }
    Ok(())
}
