//! Terminal output: results go to standard output, and everything else to standard error.
//!
//! A closed pipe (`gameday list | head -1`) is not an error. The remaining output is dropped.

use std::borrow::Borrow;
use std::collections::BTreeSet;
use std::env;
use std::io::{self, ErrorKind, IsTerminal, Write};
use std::path::Path;

use ::console::Term;
use anyhow::Context;
use gameday_loader::Loaded;
use gameday_loader::text::Diagnostics;
use gameday_loader::validate::{calibration_caveats, caveats, load_factor};

use crate::args::{Global, When};
use crate::import_hints;

/// The output streams of a subcommand.
#[derive(Debug)]
pub(crate) struct Console {
    quiet: bool,
    verbose: bool,
    /// Whether to use colour. `None` uses it only on a terminal.
    color: Option<bool>,
}

/// The width in columns if COLUMNS is unset and there is no terminal.
const WIDTH_DEFAULT: usize = 100;

impl Console {
    /// Creates a console from the global options and the environment.
    pub(crate) fn new(global: &Global) -> Console {
        let unset = |name: &str| env::var_os(name).is_none_or(|value| value.is_empty());
        let dumb = env::var_os("TERM").is_some_and(|term| term == "dumb");
        let color = match global.color {
            When::Always => Some(true),
            When::Never => Some(false),
            When::Auto => (!unset("NO_COLOR") || dumb).then_some(false),
        };
        Console { quiet: global.quiet, verbose: global.verbose, color }
    }

    /// Whether `--quiet` was given.
    pub(crate) fn is_quiet(&self) -> bool {
        self.quiet
    }

    /// Whether `--verbose` was given.
    pub(crate) fn is_verbose(&self) -> bool {
        self.verbose
    }

    /// Formats output for standard output, by calling `text` with the available width and whether to use colour. The
    /// `COLUMNS` environment variable overrides the terminal's width.
    pub(crate) fn fit(&self, text: impl FnOnce(usize, bool) -> String) -> String {
        let configured =
            env::var("COLUMNS").ok().and_then(|columns| columns.parse().ok()).filter(|columns| *columns > 0);
        let terminal = || Term::stdout().size_checked().map(|(_, columns)| usize::from(columns));
        let width = configured.or_else(terminal).unwrap_or(WIDTH_DEFAULT);
        text(width, self.color.unwrap_or_else(|| io::stdout().is_terminal()))
    }

    /// Writes a result to standard output.
    pub(crate) fn result(&self, text: &str) -> anyhow::Result<()> {
        let mut out = io::stdout().lock();
        match out.write_all(text.as_bytes()).and_then(|()| out.flush()) {
            Err(error) if error.kind() == ErrorKind::BrokenPipe => Ok(()),
            written => written.context("cannot write to standard output"),
        }
    }

    /// Prints the path of an HTML report, aligned with the last line of the run summary, unless quiet.
    pub(crate) fn report(&self, page: &Path) {
        self.note(&format!("Report  {}", page.display()));
    }

    /// Prints a suggested next command, aligned with [`Console::report`], unless quiet.
    pub(crate) fn next(&self, command: &str) {
        self.note(&format!("Next    {command}"));
    }

    /// Prints a note to standard error, unless quiet.
    pub(crate) fn note(&self, text: &str) {
        if !self.quiet {
            print_stderr(text);
        }
    }

    /// Prints a warning to standard error, even with `--quiet`. Use it for anything that affects how the result should
    /// be interpreted.
    pub(crate) fn warning(&self, text: &str) {
        print_stderr(&format!("warning: {text}"));
    }

    /// Prints a detail to standard error, if verbose.
    pub(crate) fn detail(&self, text: &str) {
        if self.verbose {
            print_stderr(text);
        }
    }

    fn colors_errors(&self) -> bool {
        self.color.unwrap_or_else(|| io::stderr().is_terminal())
    }

    /// Warns where the simulation of these scenarios may be more optimistic than the real system, once per setting.
    pub(crate) fn caveats(&self, scenarios: impl IntoIterator<Item = impl Borrow<Loaded>>) {
        let mut busiest = (f64::MIN, Vec::new());
        let mut found = Vec::new();
        let mut seen = BTreeSet::new();
        for loaded in scenarios {
            let Loaded { scenario, inputs, .. } = loaded.borrow();
            let factor = load_factor(scenario).unwrap_or(0.0);
            if factor >= busiest.0 {
                busiest = (factor, calibration_caveats(scenario));
            }
            found.extend(caveats(scenario, inputs).into_iter().filter(|caveat| seen.insert(caveat.path.clone())));
        }
        // Only the first warning for each setting is kept. Put the scenario with the highest load first, so that the
        // user sees the warning about the largest extrapolation beyond the calibrated load.
        let mut paths = BTreeSet::new();
        let found: Vec<_> =
            busiest.1.into_iter().chain(found).filter(|caveat| paths.insert(caveat.path.clone())).collect();
        for caveat in found {
            match caveat.path.as_str() {
                "calibration" if paths.contains("calibration.rates") => {}
                "calibration" => self.note(&format!("{}. Higher loads and faults are not validated", caveat.message)),
                path => self.warning(&format!("{} (at {path})", caveat.message)),
            }
        }
    }

    /// Prints the errors and warnings of a scenario.
    pub(crate) fn diagnostics(&self, diagnostics: &Diagnostics) {
        print_stderr(&import_hints::with_hints(diagnostics.clone()).render(self.colors_errors()));
    }

    /// Prints an error with its causes.
    pub(crate) fn error(&self, error: &anyhow::Error) {
        let (red, plain) = if self.colors_errors() { ("\u{1b}[1;91m", "\u{1b}[0m") } else { ("", "") };
        print_stderr(&format!("{red}error{plain}: {error:#}"));
    }
}

/// Writes a line to standard error. A failure is ignored, because it could not be reported.
fn print_stderr(text: &str) {
    let _ = writeln!(io::stderr().lock(), "{text}");
}
