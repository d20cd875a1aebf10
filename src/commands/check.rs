//! `gameday check`: validates scenario and study files without running them.

use std::sync::atomic::AtomicBool;

use gameday_loader::text::Diagnostics;
use gameday_studies::study::{Request, WarmUp};
use serde_json::{Value, json};

use crate::args::{CheckArgs, Format};
use crate::console::Console;
use crate::exit::Exit;
use crate::import_hints;

pub(crate) fn check(args: &CheckArgs, console: &Console) -> anyhow::Result<Exit> {
    let mut exit = Exit::Pass;
    let mut lines = String::new();
    let mut objects = Vec::new();
    for file in &args.files {
        let checked = checked(file, &args.overrides.all());
        let ok = checked.is_ok();
        let (Ok(found) | Err(found)) = checked;
        if !ok {
            exit = Exit::Invalid;
        }
        if args.format == Format::Json {
            objects.push(json!({ "file": file, "ok": ok, "diagnostics": import_hints::with_hints(found) }));
            continue;
        }
        let count = |what: &str| format!("{} {what}{}", found.0.len(), if found.0.len() == 1 { "" } else { "s" });
        let verdict = match (ok, found.0.is_empty()) {
            (true, true) => "ok".to_owned(),
            (true, false) => format!("ok, {}", count("warning")),
            (false, _) => count("error"),
        };
        lines.push_str(&format!("{file}: {verdict}\n"));
        if !found.0.is_empty() {
            console.diagnostics(&found);
        }
    }
    match args.format {
        Format::Json => console.result(&format!("{:#}\n", Value::from(objects)))?,
        Format::Human => console.result(&lines)?,
    }
    Ok(exit)
}

/// Validates a scenario, or a study and each configuration that it generates. Returns the warnings, or else the errors.
fn checked(file: &str, overrides: &[String]) -> Result<Diagnostics, Diagnostics> {
    let mut request = Request::read(file)?;
    if !request.is_study() {
        return gameday_analysis::warnings(file, overrides);
    }
    // Apply the command-line overrides after the study file's own, as `gameday sweep` does.
    request.set.extend_from_slice(overrides);
    // Skip automatic warm-up detection, because it would run simulations.
    request.warm_up = request.warm_up.filter(|warm_up| *warm_up != WarmUp::Auto);
    request.study(&AtomicBool::new(false)).map(|_| Diagnostics(Vec::new()))
}
