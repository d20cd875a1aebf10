//! `gameday explain`: prints a scenario with its defaults and overrides resolved.

use crate::args::ExplainArgs;
use crate::console::Console;
use crate::exit::Exit;

pub(crate) fn explain(args: &ExplainArgs, console: &Console) -> anyhow::Result<Exit> {
    match gameday_analysis::explain(&args.file, &args.overrides.all()) {
        Ok(text) => {
            console.result(&text)?;
            Ok(Exit::Pass)
        }
        Err(diagnostics) => {
            console.diagnostics(&diagnostics);
            Ok(Exit::Invalid)
        }
    }
}
