//! Recognises the inputs of `gameday import` when they are passed to a subcommand that expects a scenario.
//!
//! A file is examined only after it has failed to load, so a valid scenario can have any name.

use std::fs::File;
use std::io::Read;
use std::path::Path;

use gameday_calibration::Recordings;
use gameday_loader::text::{Code, Diagnostic, Diagnostics};
use gameday_syntax::source::has_ron_extension;

use crate::shell_command::quoted_path;
use gameday_repository::versions::SNIFFED_BYTES;

/// Rewrites the errors about importable files so that they suggest `gameday import`. Codes and locations are kept.
pub(crate) fn with_hints(mut diagnostics: Diagnostics) -> Diagnostics {
    // Skip all warnings. Also skip errors about a scenario's data files, which are not meant to be scenarios, so the
    // hint would mislead.
    for diagnostic in diagnostics.0.iter_mut().filter(|entry| entry.code != Code::TraceFile && !entry.code.is_warning())
    {
        if let Some(hint) = hint(&diagnostic.file) {
            (diagnostic.message, diagnostic.help) = (hint.message, hint.help);
        }
    }
    diagnostics
}

/// Returns an error that suggests `gameday import`, if `file` looks like an input of that command.
pub(crate) fn hint(file: &str) -> Option<Diagnostic> {
    let path = Path::new(file);
    let kind = if path.is_dir() { folder_kind(path) } else { file_kind(path) }?;
    let mut out = path.file_stem().unwrap_or("imported".as_ref()).to_owned();
    out.push(".ron");
    let import = format!("gameday import {} --out {}", quoted_path(path), quoted_path(Path::new(&out)));
    let error = Diagnostic::new(Code::Io, file, format!("{file} looks like {kind}, not a scenario"));
    Some(error.help(format!("convert it to a scenario first: {import}")))
}

fn folder_kind(path: &Path) -> Option<&'static str> {
    let has_scenario = |entry: std::fs::DirEntry| has_ron_extension(&entry.path());
    if path.read_dir().ok()?.flatten().any(has_scenario) {
        return None;
    }
    import::layout::has_project(path).then_some("a folder of configuration files")
}

fn file_kind(path: &Path) -> Option<&'static str> {
    // Inspect only regular files, because opening a pipe a second time could block.
    if !path.is_file() || has_ron_extension(path) {
        return None;
    }
    let mut start = Vec::new();
    File::open(path).ok()?.take(SNIFFED_BYTES).read_to_end(&mut start).ok()?;
    let text = String::from_utf8_lossy(&start);
    let has_line = |starts: &[&str]| text.lines().any(|line| starts.iter().any(|start| line.starts_with(start)));
    let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
    if has_line(&["Scenario(", "Study(", "("]) {
        None
    } else if has_line(&["apiVersion:"]) || text.contains("\"apiVersion\"") {
        Some("a Kubernetes manifest")
    } else if has_line(&["services:"]) {
        Some("a Compose file")
    } else if extension == "yaml" || extension == "yml" {
        Some("a YAML file")
    } else if extension == "conf" || has_line(&["http {", "server {", "upstream "]) {
        Some("an nginx configuration")
    } else {
        Recordings::is_telemetry(&path.to_string_lossy(), &start).then_some("an access log, trace or metrics file")
    }
}
