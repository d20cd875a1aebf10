//! `gameday list`: lists the available scenarios and the options that a scenario file can use, such as balancers and
//! steps. It can also describe one type, field or metric.

pub(super) mod overview;

use std::path::Path;

use anyhow::anyhow;
use gameday_loader::catalog::examples;
use gameday_loader::catalog::search::{Group, search};
use gameday_loader::catalog::{self, Choice, Setting};
use gameday_loader::text::closest;
use serde_json::json;

use crate::args::{Format, ListArgs};
use crate::console::Console;
use crate::exit::Exit;
use crate::reference::metrics::{self, Metric, Section};

/// The folder that is searched for scenarios.
const FOLDER: &str = "scenarios";
/// The folder that is searched for studies.
const STUDIES: &str = "scenarios/studies";
/// The widest first column, in characters. A wider cell gets a line of its own.
const WIDE: usize = 40;
/// The maximum number of suggestions shown for an unknown name.
const SUGGESTIONS_MAX: usize = 6;
/// The argument that makes `gameday list` show all metrics.
const METRICS: &str = "metrics";
/// Words that are explained under another name.
const ALIASES: &[(&str, &str)] = &[("http_req_failed", "error_rate"), ("Param", "params"), ("Remove", "extends")];

pub(crate) fn list(args: &ListArgs, console: &Console) -> anyhow::Result<Exit> {
    let text = match &args.name {
        Some(name) => look_up(name, args.format, console)?,
        None => {
            let scenarios = scenarios::library(Path::new(FOLDER));
            let library = scenarios::built_in_library();
            let outages = scenarios::public_outages();
            let studies = scenarios::studies(Path::new(STUDIES));
            match args.format {
                Format::Json => {
                    let file = |(file, about): &(String, String)| json!({ "file": file, "about": about });
                    let files = |all: &[(String, String)]| all.iter().map(file).collect::<Vec<_>>();
                    let strategies = catalog::choices();
                    let schema = catalog::file();
                    let scenarios = files(&scenarios);
                    let studies = files(&studies);
                    let all = json!({
                        "scenarios": scenarios, "outages": files(&outages), "studies": studies,
                        "built_in_studies": files(&scenarios::built_in_studies()),
                        "library": files(&library), "strategies": strategies, "schema": schema,
                    });
                    format!("{all:#}\n")
                }
                Format::Human => console.fit(|width, _| {
                    overview::overview(
                        [&[scenarios, studies].concat(), &library, &outages],
                        console.is_verbose(),
                        width,
                    )
                }),
            }
        }
    };
    console.result(&text)?;
    Ok(Exit::Pass)
}

/// Describes every metric, type, variant and field that `name` matches.
fn look_up(name: &str, format: Format, console: &Console) -> anyhow::Result<String> {
    let alias = ALIASES.iter().find(|(alias, _)| alias.eq_ignore_ascii_case(name));
    let name = alias.map_or(name, |(_, metric)| *metric);
    let found = search(name);
    // If the name matches a type, match metrics case-sensitively, so that `Lock` shows the component but not the metric
    // `lock.mean`.
    let metrics = metrics_named(&if found.is_ok() { name.to_owned() } else { name.to_lowercase() });
    let groups = match found {
        Err(known) if metrics.is_empty() => return Err(unknown(name, &known)),
        found => found.unwrap_or_default(),
    };
    // A whole family would be too long with a scenario for each entry.
    let scenario =
        |choice: &Choice| choice.name.eq_ignore_ascii_case(name).then(|| examples::scenario(choice)).flatten();
    Ok(match format {
        Format::Json => {
            let entry = |choice: Choice| {
                let mut entry = json!(choice);
                scenario(&choice).into_iter().for_each(|text| entry["scenario"] = text.into());
                entry
            };
            let choices = groups.into_iter().flat_map(|group| group.choices);
            format!("{:#}\n", json!(choices.chain(metrics.iter().map(as_choice)).map(entry).collect::<Vec<_>>()))
        }
        Format::Human => console.fit(|width, _| {
            let mut parts: Vec<String> = metrics.iter().map(|section| described_metrics(section, width)).collect();
            for group in &groups {
                parts.extend(heading(group, groups.len() + metrics.len() > 1, width));
                parts.extend(group.choices.iter().map(|choice| described(choice, scenario(choice), width)));
            }
            parts.join("\n")
        }),
    })
}

/// Returns the sections of the metric reference that define `name`, each filtered down to that metric.
fn metrics_named(name: &str) -> Vec<Section> {
    let mut sections = metrics::sections();
    if !name.eq_ignore_ascii_case(METRICS) {
        sections.iter_mut().for_each(|section| section.metrics.retain(|metric| metric.is_named(name)));
        sections.retain(|section| !section.metrics.is_empty());
    }
    sections
}

/// The error for an unknown name. It suggests the nearest name, or else names that contain it.
fn unknown(name: &str, known: &[String]) -> anyhow::Error {
    let sections = metrics::sections();
    let mut known: Vec<&str> = known.iter().map(String::as_str).collect();
    for metric in sections.iter().flat_map(|section| &section.metrics) {
        known.extend(metric.names.split(", "));
    }
    if let Some(near) = closest(name, known.iter().copied()) {
        return anyhow!("unknown name `{name}`: did you mean `{near}`?");
    }
    let mut similar = Vec::new();
    for candidate in known.into_iter().filter(|candidate| candidate.to_lowercase().contains(&name.to_lowercase())) {
        if similar.len() < SUGGESTIONS_MAX && !similar.contains(&candidate) {
            similar.push(candidate);
        }
    }
    match similar.is_empty() {
        true => anyhow!("unknown name `{name}`: run `gameday list` or `gameday list metrics` to see the names"),
        false => anyhow!("unknown name `{name}`: similar names are {}", similar.join(", ")),
    }
}

/// Formats the heading of a group of search results. A group with a description, such as an enum, always has a heading.
/// Other groups have one only if several are shown.
fn heading(Group { title, about, .. }: &Group, has_others: bool, width: usize) -> Option<String> {
    let about = if about.is_empty() { String::new() } else { wrapped(about, width, 0) };
    (has_others || !about.is_empty()).then(|| format!("== {title} ==\n{about}"))
}

fn described_metrics(Section { title, kinds, about, metrics }: &Section, width: usize) -> String {
    let row = |metric: &Metric| (format!("{} [{}]", metric.names, metric.unit), metric.definition);
    let rows: Vec<(String, &str)> = metrics.iter().map(row).collect();
    let about = wrapped(&format!("Kind: {kinds}. {about}"), width, 0);
    format!("== Metrics: {title} ==\n{about}\n{}", columns(&rows, width))
}

/// Converts a section of the metric reference to a `Choice`, so that its JSON has the same shape as the other entries.
fn as_choice(Section { title, kinds, about, metrics }: &Section) -> Choice {
    let mut settings = Vec::new();
    for Metric { names, unit, definition } in metrics {
        let about = format!("{definition} Unit: {unit}.");
        settings.extend(names.split(", ").map(|name| Setting {
            name: name.to_owned(),
            default: None,
            about: about.clone(),
        }));
    }
    let about = format!("Kind: {kinds}. {about}");
    Choice { family: METRICS.to_owned(), name: (*title).to_owned(), about, settings, example: String::new() }
}

/// Formats the help for a variant or struct: its description, its fields with their defaults, and an example.
fn described(choice: &Choice, scenario: Option<String>, width: usize) -> String {
    let cell = |Setting { name, default, .. }: &Setting| match (name.as_str(), default.as_deref()) {
        ("", _) => "(…)".to_owned(),
        // Abbreviate the long default of a nested struct, which has its own entry in `gameday list`.
        (name, Some(default)) if default.len() > WIDE && default.starts_with('(') => format!("{name}: (…)"),
        (name, default) => format!("{name}: {}", default.unwrap_or("…")),
    };
    let rows: Vec<(String, &str)> =
        choice.settings.iter().map(|setting| (cell(setting), setting.about.as_str())).collect();
    let mut text = wrapped(&format!("{}: {}", choice.name, choice.about), width, 0);
    if !rows.is_empty() {
        text.push_str(&format!("\n{}", columns(&rows, width)));
    }
    if let Some(scenario) = scenario {
        text.push_str("\n  Example:\n\n");
        text.extend(scenario.lines().map(|line| format!("  {line}\n")));
    } else if !choice.example.is_empty() {
        text.push_str(&format!("\n{}", wrapped(&choice.example, width, 2)));
    }
    text
}

/// Formats `rows` as two indented columns, wrapping the second to fit `width`.
fn columns(rows: &[(String, &str)], width: usize) -> String {
    let widths = rows.iter().map(|(cell, _)| cell.chars().count());
    let first = widths.filter(|width| *width <= WIDE).max().unwrap_or(0);
    let mut text = String::new();
    for (cell, about) in rows {
        let (before, cell) =
            if cell.chars().count() > first { (wrapped(cell, width, 2), "") } else { (String::new(), cell.as_str()) };
        text.push_str(&format!(
            "{before}  {cell:first$}  {}",
            wrapped(about, width, first + 4).trim_start_matches(' ')
        ));
    }
    text
}

/// Wraps `text` to fewer than `width` columns and indents every line.
fn wrapped(text: &str, width: usize, indent: usize) -> String {
    let indent = " ".repeat(indent);
    reports::terminal::filled(text, width.saturating_sub(1), [&indent, &indent]) + "\n"
}
