//! Saves the result of a command as a small scenario that extends the original.

use std::path::Path;

use anyhow::{Context, ensure};
use gameday_analysis::built_in;
use gameday_files::paths::{identity, in_real_folder, parent, relative};
use gameday_loader::text::{Diagnostics, Source};
use gameday_syntax::outline::is_number;
use gameday_syntax::tree::Item;

/// Fails if the file at `path` could not be saved, before the work that it would hold.
pub(crate) fn check(path: Option<&Path>) -> anyhow::Result<()> {
    let Some(path) = path else { return Ok(()) };
    ensure!(path.symlink_metadata().is_err(), "{} already exists; choose another name", path.display());
    ensure!(parent(path).is_dir(), "cannot write {}: its folder does not exist", path.display());
    Ok(())
}

/// Writes a new file that extends `original`, and gives the scenario text `changed`. Of the `overrides` that the command
/// had, the file keeps the selection by name.
pub(crate) fn save(path: &Path, original: (&str, &[String]), changed: &str, comment: &str) -> anyhow::Result<()> {
    let written = gameday_store::whole_file::create(path, &text(path, original, changed, comment)?);
    written.with_context(|| format!("cannot write {}", path.display()))
}

/// The text that [`save`] writes.
pub(crate) fn text(
    path: &Path,
    (original, overrides): (&str, &[String]),
    changed: &str,
    comment: &str,
) -> anyhow::Result<String> {
    let source = built_in::read(original).map_err(Diagnostics::from)?;
    let selection = source.clone().set_all(overrides).map_err(Diagnostics::from)?.selection();
    let base = source.set_all(&selection.overrides()).map_err(Diagnostics::from)?;
    let name = match built_in::provides(original) {
        true => original.to_owned(),
        false => relative(&identity(parent(path)), &in_real_folder(Path::new(base.name()))),
    };
    let mut text = base.extension(&name, changed, comment)?;
    while let Err(errors) = gameday_analysis::parse(&Source::new(path.to_string_lossy(), &text), parent(path)) {
        text = with_quotes(&text, &errors).with_context(|| format!("cannot save {}:\n{errors}", path.display()))?;
    }
    Ok(text)
}

/// Quotes the word that the first error points to. `--set` accepts `cpu=1`, where a file needs `"1"`.
fn with_quotes(text: &str, errors: &Diagnostics) -> Option<String> {
    let error = errors.0.first()?;
    let word = error.underlined().filter(|word| is_number(word) || word.starts_with(char::is_lowercase))?;
    let line: usize = text.split_inclusive('\n').take(error.line? as usize - 1).map(str::len).sum();
    let (column, _) = text[line..].char_indices().nth(error.column? as usize - 1)?;
    let (before, after) = text.split_at(line + column);
    let after = after.strip_prefix(word).filter(|after| !after.starts_with(':') && !before.ends_with('"'))?;
    Some(format!("{before}{}{after}", Item::string(word).head()))
}
