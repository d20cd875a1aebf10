//! Writes and checks the markers of the format of stored data. See docs/compatibility.md.

use std::fs;
use std::io::{BufRead, BufReader};
use std::path::Path;

use anyhow::Context;
use serde_json::{Value, json};
use sim_core::format;

/// Adds the current format version to a JSON `object`.
pub fn marked(mut object: Value) -> Value {
    object["format"] = json!(format::CURRENT);
    object
}

/// Adds the keys of the JSON object `more` to `object`.
pub fn merged(mut object: Value, more: Value) -> Value {
    if let (Value::Object(object), Value::Object(more)) = (&mut object, more) {
        object.extend(more);
    }
    object
}

/// Adds the current format version to the scenario `text`, which must be laid out as `Scenario::written` prints it.
pub fn marked_scenario(text: &str) -> String {
    text.replacen("Scenario(\n", &format!("Scenario(\n    format: {},\n", format::CURRENT), 1)
}

/// Fails if `object`, read from `path`, has a format that this release cannot read.
pub(crate) fn check_marker(object: &Value, path: &Path) -> anyhow::Result<()> {
    if let Some(marker) = object.get("format") {
        format::parse(&marker.to_string()).with_context(|| path.display().to_string())?;
    }
    Ok(())
}

/// Fails if the stored replication (`.cell` file) at `path` has a format that this release cannot read. Reads only its
/// first line.
pub(crate) fn check_cell_marker(path: &Path) -> anyhow::Result<()> {
    // Ignore a file that cannot be opened, because another process may be replacing the folder.
    let Ok(file) = fs::File::open(path) else { return Ok(()) };
    let Some(Ok(line)) = BufReader::new(file).lines().next() else { return Ok(()) };
    match line.strip_prefix("format\t").and_then(|marker| marker.parse::<u32>().ok()) {
        Some(marker) => format::parse(&marker.to_string()).map(drop).with_context(|| path.display().to_string()),
        None => Ok(()),
    }
}

/// Reads a JSON object that gameday wrote, and checks that its format version is supported.
pub(crate) fn read_json(path: &Path) -> anyhow::Result<Value> {
    let text = gameday_files::text::read(path).with_context(|| format!("cannot read {}", path.display()))?;
    let object = parse_json(&text).with_context(|| format!("{} is damaged", path.display()))?;
    check_marker(&object, path)?;
    Ok(object)
}

/// Parses a JSON object.
pub(crate) fn parse_json(text: &str) -> serde_json::Result<Value> {
    serde_json::from_str(text).map(Value::Object)
}
