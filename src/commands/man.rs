//! `gameday man`: man pages generated from the command-line definition.

use anyhow::Context;
use clap::CommandFactory;

use crate::args::{Cli, ManArgs};
use crate::console::Console;
use crate::exit::Exit;

pub(crate) fn man(ManArgs { folder }: &ManArgs, console: &Console) -> anyhow::Result<Exit> {
    let written = std::fs::create_dir_all(folder).and_then(|()| clap_mangen::generate_to(Cli::command(), folder));
    written.with_context(|| format!("cannot write to {}", folder.display()))?;
    console.note(&format!("wrote the man pages to {}", folder.display()));
    Ok(Exit::Pass)
}
