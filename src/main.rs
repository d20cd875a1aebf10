//! The `gameday` command line. It parses arguments, calls the libraries and prints their results.
//!
//! Each subcommand is a module of `verbs`. Results go to standard output, and progress and messages to standard error.
//! The exit codes are in `exit`. docs/reference/cli.md lists every option.

mod args;
mod command;
mod console;
mod exit;
mod export;
mod folder;
mod importable;
mod interrupt;
mod opener;
mod progress;
mod reference;
mod stored;
mod study;
mod summary;
mod verbs;

use std::process::ExitCode;

use clap::Parser;

use crate::args::{Cli, Verb};
use crate::console::Console;
use crate::exit::Exit;

fn main() -> ExitCode {
    interrupt::start_clock();
    let cli = Cli::parse();
    let console = Console::new(&cli.global);
    let result = match &cli.verb {
        Verb::Run(args) => verbs::run::run(args, &console),
        Verb::Play(args) => verbs::play::play(args, &console),
        Verb::Sweep(args) => verbs::sweep::sweep(args, &console),
        Verb::Merge(args) => verbs::merge::merge(args, &console),
        Verb::Compare(args) => verbs::compare::compare(args, &console),
        Verb::Advise(args) => verbs::advise::advise(args, &console),
        Verb::Capacity(args) => verbs::capacity::capacity(args, &console),
        Verb::Review(args) => verbs::review::review(args, &console),
        Verb::Search(args) => verbs::search::search(args, &console),
        Verb::Tune(args) => verbs::tune::tune(args, &console),
        Verb::Check(args) => interrupt::exit_at_once().and_then(|()| verbs::check::check(args, &console)),
        Verb::Explain(args) => verbs::explain::explain(args, &console),
        Verb::List(args) => verbs::list::list(args, &console),
        Verb::Snapshot(args) => verbs::snapshot::snapshot(args, &console),
        Verb::Durability(args) => verbs::durability::durability(args, &console),
        Verb::New(args) => verbs::new::new(args, &console),
        Verb::Import(args) => interrupt::exit_at_once().and_then(|()| verbs::import::import(args, &console)),
        #[cfg(feature = "mcp")]
        Verb::Mcp(args) => verbs::mcp::mcp(args, &console),
        Verb::Completions(args) => verbs::completions::completions(args, &console),
        Verb::Man(args) => verbs::man::man(args, &console),
        Verb::Reference(args) => verbs::reference::reference(args, &console),
    };
    let exit = result.unwrap_or_else(|error| {
        console.error(&error);
        Exit::Failure
    });
    exit.into()
}
