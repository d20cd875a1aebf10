//! `gameday list`: the scenarios at hand, and all that a file can choose; of one choice its settings.

use std::path::Path;

use anyhow::anyhow;
use scenarios::catalog::{self, Choice, Setting};
use scenarios::text::closest;
use serde_json::json;

use crate::args::{Format, ListArgs};
use crate::console::Console;
use crate::exit::Exit;

/// Where scenarios are looked for.
const FOLDER: &str = "scenarios";
/// Where studies are looked for.
const STUDIES: &str = "scenarios/studies";
/// A longer default has a line of its own.
const WIDE: usize = 40;

pub(crate) fn list(args: &ListArgs, console: &Console) -> anyhow::Result<Exit> {
    let text = match &args.name {
        Some(name) => {
            let found = catalog::find(name).map_err(|known| {
                let near = closest(name, known.iter().map(String::as_str));
                let near = near.map_or_else(
                    || "gameday list shows what there is".to_owned(),
                    |near| format!("did you mean `{near}`?"),
                );
                anyhow!("there is no `{name}` in scenario files: {near}")
            })?;
            match args.format {
                Format::Json => format!("{:#}\n", json!(found)),
                Format::Human => console
                    .fit(|width, _| found.iter().map(|choice| described(choice, width)).collect::<Vec<_>>().join("\n")),
            }
        }
        None => {
            let scenarios = scenarios::library(Path::new(FOLDER));
            let library = scenarios::built_in_library();
            let outages = scenarios::famous_outages();
            let studies = scenarios::studies(Path::new(STUDIES));
            match args.format {
                Format::Json => {
                    let file = |(file, about): &(String, String)| json!({ "file": file, "about": about });
                    let files = |all: &[(String, String)]| all.iter().map(file).collect::<Vec<_>>();
                    let (strategies, schema) = (catalog::choices(), catalog::file());
                    let (scenarios, studies) = (files(&scenarios), files(&studies));
                    let all = json!({
                        "scenarios": scenarios, "outages": files(&outages), "studies": studies,
                        "library": files(&library), "strategies": strategies, "schema": schema,
                    });
                    format!("{all:#}\n")
                }
                Format::Human => table(&[
                    ("scenarios", &scenarios),
                    ("built-in scenarios (gameday run NAME, or copy one with gameday new NAME --out FILE)", &library),
                    ("outages", &outages),
                    ("studies", &studies),
                ]),
            }
        }
    };
    console.result(&text)?;
    Ok(Exit::Pass)
}

/// A choice with its settings: what each is if the file does not say, and what it means.
fn described(choice: &Choice, width: usize) -> String {
    let cell = |Setting { name, default, .. }: &Setting| match (name.as_str(), default.as_deref()) {
        ("", _) => "(…)".to_owned(),
        // A part with fields of its own.
        (name, Some(default)) if default.len() > WIDE && default.starts_with('(') => format!("{name}: (…)"),
        (name, default) => format!("{name}: {}", default.unwrap_or("…")),
    };
    let cells: Vec<String> = choice.settings.iter().map(cell).collect();
    let widths = cells.iter().map(|cell| cell.chars().count());
    let first = widths.filter(|width| *width <= WIDE).max().unwrap_or(0);
    let mut text = wrapped(&format!("{}: {}", choice.name, choice.about), width, 0);
    text.push_str(if cells.is_empty() { "" } else { "\n" });
    for (cell, setting) in cells.iter().zip(&choice.settings) {
        // A long default has lines of its own.
        let (before, cell) =
            if cell.chars().count() > first { (wrapped(cell, width, 2), "") } else { (String::new(), cell.as_str()) };
        let about = wrapped(&setting.about, width, first + 4);
        text.push_str(&format!("{before}  {cell:first$}  {}", about.trim_start()));
    }
    if !choice.example.is_empty() {
        text.push_str(&format!("\n{}", wrapped(&choice.example, width, 2)));
    }
    text
}

/// Lines of at most `width` columns, all of them indented.
fn wrapped(text: &str, width: usize, indent: usize) -> String {
    let (mut lines, mut column) = (String::new(), 0);
    for word in text.split(' ') {
        let length = word.chars().count() + 1;
        if column == 0 || column + length > width {
            lines.push_str(&format!("{}{:indent$}{word}", if column == 0 { "" } else { "\n" }, ""));
            column = indent + length;
        } else {
            lines.push_str(&format!(" {word}"));
            column += length;
        }
    }
    lines + "\n"
}

fn table(sections: &[(&str, &[(String, String)])]) -> String {
    let mut text = String::new();
    let mut section = |heading: &str, rows: Vec<(&str, &str)>| {
        let width = rows.iter().map(|(name, _)| name.chars().count()).max().unwrap_or(0);
        text.push_str(&format!("{heading}\n"));
        for (name, about) in rows {
            text.push_str(&format!("  {name:width$}  {about}\n"));
        }
        text.push('\n');
    };
    for (heading, files) in sections {
        if !files.is_empty() {
            section(heading, files.iter().map(|(file, about)| (file.as_str(), about.as_str())).collect());
        }
    }
    for family in catalog::choices().chunk_by(|one, next| one.family == next.family) {
        section(&family[0].family, family.iter().map(|one| (one.name.as_str(), one.about.as_str())).collect());
    }
    text.push_str("gameday list NAME shows the settings of one of these, or of a part of the file: Service, Workload, Fault, ...\n");
    text
}
