//! `gameday new`: a commented scenario that runs, to start from; or a workflow that checks scenarios.

use std::fs::File;
use std::io::{ErrorKind, Write};
use std::path::Path;

use anyhow::{Context, bail};
use scenarios::built_in;
use scenarios::text::did_you_mean;

use crate::args::NewArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::stored::data;

/// Every template: its name, what it shows, its text.
const TEMPLATES: &[(&str, &str, &str)] = &[
    ("hello", "one service and its customers", include_str!("../templates/hello.ron")),
    ("cluster", "pods on nodes, an autoscaler, a lost zone", include_str!("../templates/cluster.ron")),
    ("release", "a bad version, found out by a canary", include_str!("../templates/release.ron")),
    ("chaos", "a zone goes dark, a dependency gets slow", include_str!("../templates/chaos.ron")),
    ("retries", "two services, a slow dependency, timeouts and retries", include_str!("../templates/retries.ron")),
    ("model", "a language model on GPUs: how many, and what they cost", include_str!("../templates/model.ron")),
];

/// A workflow for GitHub Actions.
const WORKFLOW: &str = include_str!("../templates/ci.yml");

pub(crate) fn new(args: &NewArgs, console: &Console) -> anyhow::Result<Exit> {
    if args.list {
        let lines = TEMPLATES.iter().map(|(name, about, _)| format!("{name:10}{about}\n"));
        console.result(&lines.collect::<String>())?;
        console.note("`gameday new NAME` also copies any built-in scenario of `gameday list`");
        return Ok(Exit::Pass);
    }
    if args.ci {
        return write(WORKFLOW, args.out.as_deref(), "commit it as .github/workflows/gameday.yml", console);
    }
    let template = TEMPLATES.iter().find(|(name, ..)| *name == args.template).map(|(.., text)| *text);
    // `hello` is a template, so `hello.ron` names the scenario of the library.
    let Some(text) = template.or_else(|| built_in::text(args.template.trim_end_matches(".ron"))) else {
        let known = TEMPLATES.iter().map(|(name, ..)| *name).chain(built_in::all().into_iter().map(|(name, _)| name));
        bail!("there is no template `{}`: {}", args.template, did_you_mean(&args.template, known));
    };
    let data = data::built_in_files(text);
    match &args.out {
        // An existing file is reported by `write`, and no data is written for it.
        Some(path) if path.exists() => {}
        Some(path) => {
            for file in data::extract(&data, path)? {
                console.note(&format!("wrote {}", file.display()));
            }
        }
        None if data.is_empty() => {}
        None => console.warning("this scenario uses files in data/. Pass --out FILE to copy them too"),
    }
    let next = args.out.as_ref().map_or(String::new(), |path| format!("try: gameday run {}", path.display()));
    write(text, args.out.as_deref(), &next, console)
}

/// Writes a scenario to a new file, or to standard output; what comes `next` is said only in the first case.
pub(super) fn write(text: &str, out: Option<&Path>, next: &str, console: &Console) -> anyhow::Result<Exit> {
    match out {
        None => console.result(text)?,
        Some(path) => {
            let file = File::create_new(path).and_then(|mut file| file.write_all(text.as_bytes()));
            if file.as_ref().is_err_and(|error| error.kind() == ErrorKind::AlreadyExists) {
                bail!("{} exists and is left as it is; choose another name", path.display());
            }
            file.with_context(|| format!("cannot write {}", path.display()))?;
            console.note(&format!("wrote {}; {next}", path.display()));
        }
    }
    Ok(Exit::Pass)
}
