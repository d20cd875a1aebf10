//! `gameday play`: runs a scenario interactively in the browser. See docs/guides/play.md.
//!
//! The page drives the clock: several times per second it requests the next slice of simulation and draws the response.
//! A paused or closed page therefore uses no CPU. The session stays on the main thread, and the HTTP server passes it
//! one request at a time.

pub(super) mod assets;
mod server;

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use gameday_loader::text::Diagnostics;
use gameday_play::Session;
use scripting::Failure;
use serde_json::{Value, json};

use crate::args::PlayArgs;
use crate::console::Console;
use crate::exit::Exit;
use crate::{browser, extension_file, replication};
use gameday_store::data_files;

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
    overrides.extend(args.seed.setting());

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

    Ok(match request["command"].as_str() {
        Some("save") => json!({ "saved": save(&session.text(), file)?.display().to_string() }),
        Some("save_changes") => {
            let path = unused_path(file);
            let comment = "The changes of a `gameday play` session.";
            extension_file::save(&path, origin, &session.text(), comment)?;
            json!({ "saved": path.display().to_string() })
        }
        _ => {
            let begun = std::time::Instant::now();
            session.respond(&request, &|| begun.elapsed() >= SLICE)
        }
    })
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
    let written = gameday_store::whole_file::create(&path, text);
    written.with_context(|| format!("cannot write {} (copy the text from the Scenario tab)", path.display()))?;
    Ok(path)
}

fn unused_path(original: &Path) -> PathBuf {
    let stem = original.file_stem().unwrap_or_default().to_string_lossy();
    let mut paths = (1..).map(|number| original.with_file_name(format!("{stem}-played-{number}.ron")));
    paths.find(|path| path.symlink_metadata().is_err()).expect("a folder has finitely many files")
}
