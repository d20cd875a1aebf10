//! `gameday fmt`: formats scenario, study and assumptions files.

use std::io;
use std::path::{Path, PathBuf};

use anyhow::Context;
use gameday_loader::text::{Diagnostics, Source};
use gameday_syntax::composition::is_scenario;
use gameday_syntax::scan::root_name;
use gameday_syntax::tree::Item;

use crate::args::FmtArgs;
use crate::console::Console;
use crate::exit::Exit;
use gameday_store::scenario_files;
use gameday_store::whole_file::replace;

const STANDARD_INPUT: &str = "-";

pub(crate) fn fmt(args: &FmtArgs, console: &Console) -> anyhow::Result<Exit> {
    let mut files: Vec<PathBuf> = Vec::new();
    for path in &args.paths {
        match path.is_dir() {
            true => files.extend(scenario_files::below(path, &|file| scenario_files::is_ron(file, is_own))?),
            false => files.push(path.clone()),
        }
    }
    let mut exit = Exit::Pass;
    for file in &files {
        match read(file) {
            Err(diagnostics) => {
                console.diagnostics(&diagnostics);
                exit = Exit::Invalid;
            }
            Ok((_, formatted)) if file == STANDARD_INPUT && !args.check => console.result(&formatted)?,
            Ok((source, formatted)) if source.text() == formatted => {}
            Ok(_) if args.check => {
                console.result(&format!("{} is not formatted\n", file.display()))?;
                exit = if exit == Exit::Pass { Exit::Regression } else { exit };
            }
            Ok((_, formatted)) => {
                replace(file, &formatted).with_context(|| format!("cannot write {}", file.display()))?;
                console.note(&format!("formatted {}", file.display()));
            }
        }
    }
    if files.is_empty() {
        console.note("there is no scenario file to format");
    }
    Ok(exit)
}

fn is_own(text: &str) -> bool {
    is_scenario(text) || ["Study", "Assumptions"].contains(&root_name(text))
}

/// Reads a file, and returns it with its formatted text.
fn read(file: &Path) -> Result<(Source, String), Diagnostics> {
    let source = match &*file.to_string_lossy() {
        STANDARD_INPUT => Source::read_from(&mut io::stdin().lock(), "standard input")?,
        path => Source::read_as_written(path, &[])?,
    };
    let formatted = Item::parse(&source)?.file_like(source.text());
    Ok((source, formatted))
}
