//! The MCP tools: one per subcommand, with a schema derived from its arguments, and `write`, which saves a scenario.

use std::ffi::OsString;
use std::path::{Component, Path, PathBuf};

use anyhow::{Context, bail, ensure};
use clap::{Arg, ArgAction, Command, CommandFactory};
use gameday_files::paths::canonical;
use gameday_syntax::source::has_ron_extension;
use rmcp::model::{JsonObject, Tool};
use serde_json::{Value, json};

use crate::args::Cli;

/// Subcommands that are not offered as tools.
const NO_TOOLS: [&str; 8] = ["fmt", "lsp", "mcp", "completions", "man", "reference", "play", "page"];
/// Arguments that the MCP tools omit, because they are useful only in an interactive terminal.
const NO_ARGUMENTS: [&str; 5] = ["open", "watch", "progress", "help", "version"];
/// The options under these headings are omitted too, so that a tool call can neither reach a URL nor run a program.
const NO_HEADINGS: [Option<&str>; 2] = [Some(crate::args::LIVE), Some(crate::args::TRUSTED)];
/// The clap value names that mark an argument as a file or folder path.
const PATHS: [&str; 2] = ["FILE", "DIR"];
const WRITE: &str = "write";

/// A parsed tool call.
pub(super) enum Call {
    /// Run gameday with these arguments.
    Subcommand(Vec<OsString>),
    /// Save a scenario and validate it.
    Write { file: PathBuf, text: String },
}

fn subcommands(cli: &Command) -> impl Iterator<Item = &Command> {
    cli.get_subcommands().filter(|subcommand| !subcommand.is_hide_set() && !NO_TOOLS.contains(&subcommand.get_name()))
}

fn arguments(subcommand: &Command) -> impl Iterator<Item = &Arg> {
    let is_offered =
        |arg: &&Arg| !NO_ARGUMENTS.contains(&arg.get_id().as_str()) && !NO_HEADINGS.contains(&arg.get_help_heading());
    subcommand.get_arguments().filter(|arg| !arg.is_global_set()).filter(is_offered)
}

fn is_path(arg: &Arg) -> bool {
    arg.get_value_names().unwrap_or_default().iter().any(|name| PATHS.contains(&name.as_str()))
}

fn takes_many(arg: &Arg) -> bool {
    matches!(arg.get_action(), ArgAction::Append)
}

/// Builds the MCP tool definitions: one per exposed subcommand, plus `write`.
pub(super) fn all() -> Vec<Tool> {
    let cli = Cli::command();
    let write = json!({
        "type": "object",
        "properties": {
            "file": { "type": "string", "description": "Path to write, such as shop.ron; replaces an existing file" },
            "text": { "type": "string", "description": "The complete scenario, in RON" },
        },
        "required": ["file", "text"],
    });
    let write = Tool::new(WRITE, "Write a scenario to a file and validate it", object(write));
    let tool = |subcommand: &Command| {
        let about = subcommand.get_about().map(ToString::to_string).unwrap_or_default();
        Tool::new(subcommand.get_name().to_owned(), about, object(schema(subcommand)))
    };
    subcommands(&cli).map(tool).chain([write]).collect()
}

fn object(value: Value) -> JsonObject {
    value.as_object().cloned().unwrap_or_default()
}

fn schema(subcommand: &Command) -> Value {
    let property = |arg: &Arg| {
        let is_flag = matches!(arg.get_action(), ArgAction::SetTrue);
        let choices: Vec<String> =
            arg.get_possible_values().iter().map(|choice| choice.get_name().to_owned()).collect();
        let (value, form) = match arg.get_value_names() {
            _ if is_flag => (json!({ "type": "boolean" }), String::new()),
            _ if !choices.is_empty() => (json!({ "type": "string", "enum": choices }), String::new()),
            names => (json!({ "type": "string" }), names.unwrap_or_default().join(" ") + ": "),
        };
        let default =
            arg.get_default_values().iter().map(|value| value.to_string_lossy()).collect::<Vec<_>>().join(",");
        let default = if is_flag || default.is_empty() { String::new() } else { format!(" [default: {default}]") };
        let about = arg.get_help().map(ToString::to_string).unwrap_or_default();
        let mut entry = if takes_many(arg) { json!({ "type": "array", "items": value }) } else { value };
        entry["description"] = json!(format!("{form}{about}{default}"));
        (arg.get_id().to_string(), entry)
    };
    // Without the live options, `import` needs its files.
    let is_required = |arg: &&Arg| arg.is_required_set() || (arg.is_positional() && subcommand.get_name() == "import");
    let required: Vec<&str> = arguments(subcommand).filter(is_required).map(|arg| arg.get_id().as_str()).collect();
    let properties: serde_json::Map<String, Value> = arguments(subcommand).map(property).collect();
    json!({ "type": "object", "properties": properties, "required": required })
}

impl Call {
    /// Parses a call of the tool `name` with the arguments `given`. All paths must be inside `folder`.
    pub(super) fn new(name: &str, given: &JsonObject, folder: &Path) -> anyhow::Result<Call> {
        if name == WRITE {
            let text =
                |key: &str| given.get(key).and_then(Value::as_str).with_context(|| format!("{key}: must be a string"));
            let file = PathBuf::from(text("file")?);
            within(&file, folder)?;
            ensure!(has_ron_extension(&file), "file: must end in .ron");
            return Ok(Call::Write { file, text: text("text")?.to_owned() });
        }
        let cli = Cli::command();
        let subcommand = subcommands(&cli)
            .find(|subcommand| subcommand.get_name() == name)
            .with_context(|| format!("unknown tool `{name}`"))?;
        let mut options = vec![OsString::from(name)];
        let mut operands = Vec::new();
        if let Some(unknown) = given.keys().find(|key| !arguments(subcommand).any(|arg| arg.get_id() == key.as_str())) {
            let known = arguments(subcommand).map(|arg| arg.get_id().as_str()).collect::<Vec<_>>().join(", ");
            bail!("unknown argument `{unknown}` for {name}; expected one of: {known}");
        }
        for arg in arguments(subcommand) {
            let id = arg.get_id().as_str();
            for value in values(given.get(id).unwrap_or(&Value::Null)).with_context(|| id.to_owned())? {
                if is_path(arg) {
                    within(Path::new(&value), folder).with_context(|| id.to_owned())?;
                }
                match (arg.get_long(), arg.get_action()) {
                    (Some(long), ArgAction::SetTrue) if value == "true" => options.push(format!("--{long}").into()),
                    (Some(_), ArgAction::SetTrue) => {}
                    (Some(long), _) => options.push(format!("--{long}={value}").into()),
                    (None, _) => operands.push(value.into()),
                }
            }
        }
        // Add `--`, so that a positional argument that starts with a dash is not parsed as an option.
        options.push("--".into());
        Ok(Call::Subcommand(options.into_iter().chain(operands).collect()))
    }
}

/// Converts a JSON argument to command-line values.
fn values(given: &Value) -> anyhow::Result<Vec<String>> {
    Ok(match given {
        Value::Null => Vec::new(),
        Value::String(text) => vec![text.clone()],
        Value::Array(all) => all.iter().map(values).collect::<anyhow::Result<Vec<_>>>()?.concat(),
        Value::Object(_) => bail!("must be a string or an array of strings"),
        plain => vec![plain.to_string()],
    })
}

/// Fails if `path` leads outside `folder`, directly or through symbolic links.
fn within(path: &Path, folder: &Path) -> anyhow::Result<()> {
    let whole = folder.join(path);
    // A path that does not exist yet is judged by its nearest existing ancestor.
    let there = whole.ancestors().find_map(|part| canonical(part).ok());
    let climbs = !whole.exists() && whole.components().any(|part| part == Component::ParentDir);
    let stays = !climbs && there.is_some_and(|there| there.starts_with(folder));
    ensure!(stays, "{} is outside the working folder {}", path.display(), folder.display());
    Ok(())
}
