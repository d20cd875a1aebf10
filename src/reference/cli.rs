//! The tables of exit codes, subcommands and options.

use clap::{Arg, Command, CommandFactory};
use gameday_loader::catalog::codes;

use super::markdown::{anchor, code, escape, paragraph, table};
use crate::args::Cli;

/// Subcommands without a generated section. `mcp` depends on a cargo feature, so the introduction describes it.
const OMITTED: [&str; 2] = ["help", "mcp"];

/// The exit code that clap uses for invalid command-line arguments.
const USAGE_ERROR: u8 = 2;

pub(super) fn page() -> String {
    let mut cli = Cli::command();
    cli.build();
    let is_shown = |command: &&Command| !command.is_hide_set() && !OMITTED.contains(&command.get_name());
    let mut overview = Vec::new();
    let mut sections = String::new();
    for command in cli.get_subcommands().filter(is_shown) {
        let heading = format!("gameday {}", command.get_name());
        let about = command.get_about().map(ToString::to_string).unwrap_or_default();
        overview.push(vec![format!("[{}](#{})", code(command.get_name()), anchor(&heading)), escape(&about)]);
        let about = command.get_long_about().map_or(about, ToString::to_string);
        sections.push_str(&format!("### {heading}\n\n{}", paragraph(&about)));
        sections.push_str(&block(&command.clone().render_usage().to_string()));
        sections.push_str(&options(command, &|arg| !arg.is_global_set() && arg.get_id() != "help"));
        if let Some(examples) = command.get_after_long_help().or(command.get_after_help()) {
            sections.push_str(&block(&examples.to_string()));
        }
    }
    format!(
        "## Exit codes\n\n{}## Global options\n\n{}## Subcommands\n\n{}{sections}",
        exit_codes(),
        options(&cli, &|_| true),
        table(&["Subcommand", "Description"], &overview),
    )
}

fn block(text: &str) -> String {
    format!("```text\n{}\n```\n\n", text.trim_end())
}

fn exit_codes() -> String {
    let mut all = codes::documented(include_str!("../exit.rs"));
    let at = all.partition_point(|(number, _)| *number < USAGE_ERROR);
    all.insert(at, (USAGE_ERROR, "The command line is invalid.".to_owned()));
    let rows: Vec<Vec<String>> = all.iter().map(|(number, about)| vec![number.to_string(), escape(about)]).collect();
    table(&["Code", "Meaning"], &rows)
}

fn options(command: &Command, is_shown: &dyn Fn(&Arg) -> bool) -> String {
    let shown = command.get_arguments().filter(|arg| !arg.is_hide_set() && is_shown(arg));
    let rows: Vec<Vec<String>> = shown.map(option).collect();
    if rows.is_empty() { String::new() } else { table(&["Option", "Default", "Values", "Description"], &rows) }
}

fn option(arg: &Arg) -> Vec<String> {
    let mut names = Vec::new();
    names.extend(arg.get_short().map(|short| format!("-{short}")));
    let long = arg.get_long().into_iter().chain(arg.get_visible_aliases().unwrap_or_default());
    names.extend(long.map(|long| format!("--{long}")));
    let mut name = names.join(", ");
    let mut defaults = Vec::new();
    let mut values = Vec::new();
    if arg.get_action().takes_values() {
        for value in arg.get_value_names().unwrap_or_default() {
            name.push_str(&format!(" <{value}>"));
        }
        defaults.extend(arg.get_default_values().iter().map(|value| code(&value.to_string_lossy())));
        for value in arg.get_possible_values().iter().filter(|value| !value.is_hide_set()) {
            let about = value.get_help().map(|help| format!(": {}", escape(&help.to_string())));
            values.push(code(value.get_name()) + &about.unwrap_or_default());
        }
    }
    let default = if arg.is_required_set() { "required".to_owned() } else { defaults.join(", ") };
    let about = arg.get_long_help().or(arg.get_help()).map(ToString::to_string).unwrap_or_default();
    vec![code(name.trim_start()), default, values.join("<br>"), escape(&about)]
}
