//! The command line. It parses arguments, calls the libraries and prints their results.
//!
//! Results go to standard output, and progress and messages to standard error. docs/reference/cli.md lists every option
//! and exit code.

use std::process::ExitCode;

use clap::FromArgMatches;
use scripting::Failure;

use crate::args::{Cli, CliCommand};
use crate::console::Console;
use crate::exit::Exit;
use crate::{Registry, args, commands, interrupt, logging, threads};

/// Runs `gameday` with the arguments of this process, and with the strategies of `registry` beside the built-in ones.
///
/// ```no_run
/// fn main() -> std::process::ExitCode {
///     gameday::cli::main(gameday::Registry::new(env!("CARGO_PKG_NAME"), env!("CARGO_PKG_VERSION")))
/// }
/// ```
pub fn main(registry: Registry) -> ExitCode {
    interrupt::start_clock();
    let cli = Cli::from_arg_matches(&args::command().get_matches()).unwrap_or_else(|error| error.exit());
    let console = Console::new(&cli.global);
    if let Err(error) = logging::start() {
        console.warning(&format!("{error:#}"));
    }
    let work = || {
        interrupt::survive_size_limit()?;
        registry
            .install()
            .map_err(anyhow::Error::from)
            .and_then(|()| threads::with_large_stack(|| dispatch(&cli.subcommand, &console)))
    };
    let (error, exit) = match Failure::catch(work) {
        Ok(Ok(exit)) => return exit.into(),
        Ok(Err(error)) => (error, Exit::Failure),
        Err(failure) => (failure.into(), Exit::Invalid),
    };
    console.error(&error);
    exit.into()
}

fn dispatch(subcommand: &CliCommand, console: &Console) -> anyhow::Result<Exit> {
    match subcommand {
        CliCommand::Run(args) => commands::run::run(args, console),
        CliCommand::Test(args) => commands::test::test(args, console),
        CliCommand::Fmt(args) => commands::fmt::fmt(args, console),
        CliCommand::Lsp(_) => gameday_lsp::serve().map(|()| Exit::Pass).map_err(anyhow::Error::from),
        CliCommand::Play(args) => commands::play::play(args, console),
        CliCommand::Sweep(args) => commands::sweep::sweep(args, console),
        CliCommand::Merge(args) => commands::merge::merge(args, console),
        CliCommand::Compare(args) => commands::compare::compare(args, console),
        CliCommand::Advise(args) => commands::advise::advise(args, console),
        CliCommand::Availability(args) => commands::availability::availability(args, console),
        CliCommand::Capacity(args) => commands::capacity::capacity(args, console),
        CliCommand::Verify(args) => interrupt::exit_at_once().and_then(|()| commands::verify::verify(args, console)),
        CliCommand::Audit(args) => commands::audit::audit(args, console),
        CliCommand::Review(args) => commands::review::review(args, console),
        CliCommand::Search(args) => commands::search::search(args, console),
        CliCommand::Check(args) => interrupt::exit_at_once().and_then(|()| commands::check::check(args, console)),
        CliCommand::Explain(args) => commands::explain::explain(args, console),
        CliCommand::List(args) => commands::list::list(args, console),
        CliCommand::Snapshot(args) => commands::snapshot::snapshot(args, console),
        CliCommand::Durability(args) => commands::durability::durability(args, console),
        CliCommand::New(args) => commands::new::new(args, console),
        CliCommand::Import(args) => interrupt::exit_at_once().and_then(|()| commands::import::import(args, console)),
        #[cfg(feature = "mcp")]
        CliCommand::Mcp(args) => commands::mcp::mcp(args, console),
        CliCommand::Completions(args) => commands::completions::completions(args, console),
        CliCommand::Man(args) => commands::man::man(args, console),
        CliCommand::Page(args) => commands::page::page(args, console),
        CliCommand::Reference(args) => commands::reference::reference(args, console),
    }
}
