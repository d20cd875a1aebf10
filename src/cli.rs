//! The command line. It parses arguments, calls the libraries and prints their results.
//!
//! Results go to standard output, and progress and messages to standard error. docs/reference/cli.md lists every option
//! and exit code.

use std::process::ExitCode;

use clap::Parser;
use scripting::Failure;

use crate::args::{Cli, Verb};
use crate::console::Console;
use crate::exit::Exit;
use crate::{Registry, commands, interrupt, logging};

/// Runs `gameday` with the arguments of this process, and with the strategies of `registry` beside the built-in ones.
///
/// ```no_run
/// fn main() -> std::process::ExitCode {
///     gameday::cli::main(gameday::Registry::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")))
/// }
/// ```
pub fn main(registry: Registry) -> ExitCode {
    interrupt::start_clock();
    let cli = Cli::parse();
    let console = Console::new(&cli.global);
    if let Err(error) = logging::start() {
        console.warning(&format!("{error:#}"));
    }
    let work = || registry.install().map_err(anyhow::Error::from).and_then(|()| dispatch(&cli.verb, &console));
    let (error, exit) = match Failure::catch(work) {
        Ok(Ok(exit)) => return exit.into(),
        Ok(Err(error)) => (error, Exit::Failure),
        Err(failure) => (failure.into(), Exit::Invalid),
    };
    console.error(&error);
    exit.into()
}

fn dispatch(subcommand: &Verb, console: &Console) -> anyhow::Result<Exit> {
    match subcommand {
        Verb::Run(args) => commands::run::run(args, console),
        Verb::Play(args) => commands::play::play(args, console),
        Verb::Sweep(args) => commands::sweep::sweep(args, console),
        Verb::Merge(args) => commands::merge::merge(args, console),
        Verb::Compare(args) => commands::compare::compare(args, console),
        Verb::Advise(args) => commands::advise::advise(args, console),
        Verb::Capacity(args) => commands::capacity::capacity(args, console),
        Verb::Review(args) => commands::review::review(args, console),
        Verb::Search(args) => commands::search::search(args, console),
        Verb::Tune(args) => commands::tune::tune(args, console),
        Verb::Check(args) => interrupt::exit_at_once().and_then(|()| commands::check::check(args, console)),
        Verb::Explain(args) => commands::explain::explain(args, console),
        Verb::List(args) => commands::list::list(args, console),
        Verb::Snapshot(args) => commands::snapshot::snapshot(args, console),
        Verb::Durability(args) => commands::durability::durability(args, console),
        Verb::New(args) => commands::new::new(args, console),
        Verb::Import(args) => interrupt::exit_at_once().and_then(|()| commands::import::import(args, console)),
        #[cfg(feature = "mcp")]
        Verb::Mcp(args) => commands::mcp::mcp(args, console),
        Verb::Completions(args) => commands::completions::completions(args, console),
        Verb::Man(args) => commands::man::man(args, console),
        Verb::Reference(args) => commands::reference::reference(args, console),
    }
}
