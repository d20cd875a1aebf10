//! Writes the imported scenario and its report.

use std::fs;
use std::io;
use std::path::Path;

use anyhow::{Context, bail};
use gameday_loader::text::Source;

use crate::args::ImportArgs;
use crate::console::Console;
use crate::shell_command;

/// Fails if there is anything at `path`, even a dangling link.
pub(super) fn ensure_new(path: &Path) -> anyhow::Result<()> {
    if path.symlink_metadata().is_ok() {
        bail!("{} already exists; choose another name", path.display());
    }
    Ok(())
}

/// Writes the scenario to `--out` and reports how many lines are marked `// guess`. Without `--out`, prints it to
/// standard output.
pub(super) fn scenario(text: &str, args: &ImportArgs, console: &Console) -> anyhow::Result<()> {
    let Some(path) = &args.out else { return console.result(text) };
    if let Err(error) = create(path, text) {
        ensure_new(path)?;
        return Err(error).with_context(|| format!("cannot write {}", path.display()));
    }
    console.note(&format!("wrote {}", path.display()));
    match Source::new("", text).guesses().len() {
        0 => {}
        1 => console.note("1 line has a placeholder, marked `// guess`; replace it with a measured value"),
        count => console
            .note(&format!("{count} lines have placeholders, marked `// guess`; replace them with measured values")),
    }
    Ok(())
}

/// Saves the scenario if `--out` is set, then prints `json` with the scenario's text and path added.
pub(super) fn json(
    mut json: serde_json::Value,
    text: Option<&str>,
    args: &ImportArgs,
    console: &Console,
) -> anyhow::Result<()> {
    if let Some(text) = text.filter(|_| args.out.is_some()) {
        scenario(text, args, console)?;
    }
    json["out"] = args.out.as_ref().filter(|_| text.is_some()).map(|path| path.to_string_lossy()).into();
    json["scenario"] = text.into();
    console.result(&(serde_json::to_string_pretty(&json)? + "\n"))
}

/// Atomically creates the file at `path` with the contents `text`.
fn create(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    gameday_store::whole_file::create(path, text)
}

/// Prints the report `text` to standard output. Without `--out`, the scenario uses standard output, so the report goes
/// to standard error.
pub(super) fn report(text: &str, args: &ImportArgs, console: &Console) -> anyhow::Result<()> {
    match args.out {
        Some(_) => console.result(text)?,
        None => console.note(text),
    }
    Ok(())
}

pub(super) fn suggest_run(args: &ImportArgs, console: &Console) {
    if let Some(path) = &args.out {
        console.next(&shell_command::suggested("run", path, &[]));
    }
}
