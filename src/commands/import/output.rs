//! Writes the scenario, and the text that accompanies it.

use std::fs;
use std::io::{self, ErrorKind, Write};
use std::path::Path;

use anyhow::{Context, bail};
use language::text::Source;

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

/// Writes the scenario to `--out` and reports its number of placeholders, or else writes it to standard output.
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

/// Prints `json` with the scenario, which is saved first.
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

/// Creates the file at `path` with all of `text`, or not at all.
fn create(path: &Path, text: &str) -> io::Result<()> {
    path.parent().map_or(Ok(()), fs::create_dir_all)?;
    let mut builder = tempfile::Builder::new();
    // As for any new file, the umask decides who can read it.
    #[cfg(unix)]
    builder.permissions(std::os::unix::fs::PermissionsExt::from_mode(0o666));
    let mut file = builder.prefix(".gameday-import-").suffix(".partial").tempfile_in(path.with_file_name(""))?;
    file.write_all(text.as_bytes())?;
    file.as_file().sync_all()?;
    let persisted = match file.persist_noclobber(path) {
        // Some file systems have neither an exclusive rename nor links.
        Err(failed) if failed.error.kind() != ErrorKind::AlreadyExists && !path.exists() => failed.file.persist(path),
        persisted => persisted,
    };
    persisted.map(drop).map_err(|failed| failed.error)
}

/// Prints `text` to standard output, or to standard error if the scenario goes there.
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
