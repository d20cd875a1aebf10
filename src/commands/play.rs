//! `gameday play`: runs a scenario interactively in the browser. See docs/guides/play.md.
//!
//! The page drives the clock: several times per second it requests the next slice of simulation and draws the response.
//! A paused or closed page therefore uses no CPU. The session stays on the main thread, and the HTTP server passes it
//! one request at a time.

mod server;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use gameday_experiments::play::Session;
use gameday_experiments::task::{Attempt, SEEDS};
use gameday_spec::Loaded;
use gameday_spec::text::{Diagnostics, Source};
use scripting::Failure;
use serde_json::{Value, json};

use crate::args::PlayArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::stored_results::data_files;
use crate::{browser, extension_file, replication};

/// The wall-clock time for which the server simulates before it responds to a request from the page.
const SLICE: Duration = Duration::from_millis(100);

pub(crate) fn play(args: &PlayArgs, console: &Console) -> anyhow::Result<Exit> {
    let opened = overrides(args).and_then(|overrides| Ok((Session::open(&args.file, &overrides)?, overrides)));
    let (mut session, overrides) = match opened {
        Ok((session, overrides)) => (session.with_shortcuts(!args.no_shortcuts), overrides),
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            return Ok(Exit::Invalid);
        }
    };
    let (address, requests) = server::start(args.port.unwrap_or(0))?;
    console.result(&format!("{address}\n"))?;
    console.note("listening on this machine only; save your session before you stop it with Ctrl-C");
    if !args.no_open
        && let Err(error) = browser::open(Path::new(&address))
    {
        console.note(&format!("{error}; open the URL manually"));
    }
    for (request, reply) in requests {
        let answer =
            Failure::catch(|| answer(&mut session, &request, (&args.file, &overrides))).unwrap_or_else(|failure| {
                session.restart();
                Err(failure.into())
            });
        // Sending fails if the page has been closed, which is harmless.
        let _ = reply.send(answer.unwrap_or_else(|error| json!({ "error": format!("{error:#}") })));
    }
    anyhow::bail!("the HTTP server stopped unexpectedly")
}

/// The values of `--set` that all options amount to.
fn overrides(args: &PlayArgs) -> Result<Vec<String>, Diagnostics> {
    let mut overrides = args.overrides.all();
    overrides.extend(args.seed.map(|seed| format!("seed={seed}")));

    if let Some(number) = args.replication {
        let seed = gameday_analysis::load(&args.file, &overrides)?.scenario.seed;
        overrides.extend(replication::overrides(seed, number));
    }
    Ok(overrides)
}

#[expect(clippy::disallowed_types, reason = "the wall clock only decides when to respond")]
fn answer(session: &mut Session, request: &[u8], origin: (&str, &[String])) -> anyhow::Result<Value> {
    let file = Path::new(origin.0);
    let request: Value = serde_json::from_slice(request)?;
    let error_response = |found: Diagnostics| json!({ "error": found.render(false), "diagnostics": found });
    let command = &request["command"];
    if let Some(text) = command["check"].as_str() {
        return Ok(session
            .check(text)
            .map_or_else(error_response, |warnings| json!({ "warnings": warnings.render(false) })));
    }
    Ok(match command.as_str() {
        Some("save") => json!({ "saved": save(&session.text(), file)?.display().to_string() }),
        Some("save_changes") => {
            let path = unused_path(file);
            let comment = "The changes of a `gameday play` session.";
            extension_file::save(&path, origin, &session.text(), comment)?;
            json!({ "saved": path.display().to_string() })
        }
        Some("choices") => {
            json!({ "choices": gameday_spec::catalog::choices(), "has_task": load(session, file).is_ok_and(|loaded| loaded.scenario.task.is_some()) })
        }
        Some("incidents") => json!({ "incidents": session.incidents() }),
        Some("judge") => judge(session, file).map_or_else(error_response, |verdict| json!({ "verdict": verdict })),
        _ => {
            let begun = std::time::Instant::now();
            let done = session.apply(serde_json::from_value(command.clone())?, &|| begun.elapsed() >= SLICE);
            done.map_or_else(error_response, |()| session.view(&request["seen"]))
        }
    })
}

fn load(session: &Session, file: &Path) -> Result<Loaded, Diagnostics> {
    gameday_analysis::parse(
        &Source::new(file.to_string_lossy(), session.text()),
        file.parent().unwrap_or(Path::new("")),
    )
}

/// Checks whether the session's current scenario fixes its outage, as `gameday run --task` does.
fn judge(session: &Session, file: &Path) -> Result<String, Diagnostics> {
    let attempt = Attempt::new(load(session, file)?, &file.to_string_lossy())?;
    let mut is_fixed = true;
    let mut good = 1.0_f64;
    let mut servers = 0.0_f64;
    for Loaded { scenario, inputs, .. } in SEEDS.map(|seed| attempt.on(seed)) {
        let run = gameday_analysis::run::run(&scenario, &inputs, &(), &Default::default());
        if let Some(overload) = run.overload {
            return Ok(format!("The task was not evaluated: {overload}."));
        }
        let score = attempt.score(&run.results);
        is_fixed &= score.is_fixed();
        (good, servers) = (good.min(score.good_share), servers.max(score.servers));
    }
    let verdict = if is_fixed { "Fixed" } else { "Not fixed" };
    let task = &attempt.task;
    Ok(format!(
        "{verdict}: worst case {:.2}% good requests (target {}) and {servers:.1} replicas (limit {}).",
        100.0 * good,
        task.good,
        task.servers
    ))
}

/// Saves a scenario under an unused name beside the `original`, so that its relative paths still work.
fn save(text: &str, original: &Path) -> anyhow::Result<PathBuf> {
    if gameday_analysis::built_in::provides(&original.to_string_lossy()) {
        // Extract only the built-in data files that have no local copy. If a local copy exists, the session used it, so
        // it must be kept.
        let mut missing = data_files::built_in_files(text);
        missing.retain(|(name, _)| !original.with_file_name(name).exists());
        data_files::extract(&missing, original)?;
    }
    let path = unused_path(original);
    let written = crate::whole_file::create(&path, text);
    written.with_context(|| format!("cannot write {} (copy the text from the Scenario tab)", path.display()))?;
    Ok(path)
}

fn unused_path(original: &Path) -> PathBuf {
    let stem = original.file_stem().unwrap_or_default().to_string_lossy();
    let mut paths = (1..).map(|number| original.with_file_name(format!("{stem}-played-{number}.ron")));
    paths.find(|path| path.symlink_metadata().is_err()).expect("a folder has finitely many files")
}
