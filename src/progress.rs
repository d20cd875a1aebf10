//! Progress on standard error: a bar on a terminal, occasional lines elsewhere, and JSON lines for `gameday mcp`.
#![allow(clippy::disallowed_types, reason = "progress uses wall-clock time; no metric depends on it")]

use std::io::{self, IsTerminal, Write};
use std::sync::Mutex;
use std::time::{Duration, Instant};

use gameday_analysis::Progress;
use indicatif::{ProgressBar, ProgressStyle as BarStyle};

use crate::args::ProgressStyle;

/// Shows the progress of a run.
pub(crate) struct Reporter {
    state: Mutex<State>,
}

struct State {
    planned: usize,
    /// The number of completed replications, with the fractions of those that are running.
    done: f64,
    events: u64,
    begun: Instant,
    display: Display,
}

enum Display {
    Bar(ProgressBar),
    Plain(Pace),
    Nothing,
}

impl Reporter {
    /// A reporter for a run of `replications`.
    pub(crate) fn new(style: ProgressStyle, quiet: bool, replications: u32) -> Reporter {
        let display = match style {
            ProgressStyle::None => Display::Nothing,
            _ if quiet => Display::Nothing,
            ProgressStyle::Auto if io::stderr().is_terminal() => Display::Bar(bar()),
            ProgressStyle::Auto | ProgressStyle::Plain => Display::Plain(Pace::default()),
        };
        let planned = replications as usize;
        Reporter { state: Mutex::new(State { planned, done: 0.0, events: 0, begun: Instant::now(), display }) }
    }

    /// Clears the progress bar.
    pub(crate) fn finish(&self) {
        // Ignore a poisoned lock: it means that another thread panicked, which fails the whole run anyway.
        if let Ok(state) = self.state.lock()
            && let Display::Bar(bar) = &state.display
        {
            bar.finish_and_clear();
        }
    }
}

impl Progress for Reporter {
    fn replanned(&self, replications: usize) {
        let Ok(mut state) = self.state.lock() else { return };
        state.planned = replications;
        if let Display::Plain(pace) = &mut state.display {
            pace.tenths = 0;
        }
    }

    fn advanced(&self, share: f64, events: u64) {
        let Ok(mut state) = self.state.lock() else { return };
        state.done += share;
        state.events += events;

        let planned = state.planned;
        let share = state.done / planned as f64;
        let mut message = format!("{} events", millions(state.events));
        if planned > 1 {
            message = format!("{} of {planned} replications  {message}", (state.done + 1e-6).floor());
        }

        let elapsed = state.begun.elapsed();
        match &mut state.display {
            Display::Bar(bar) => {
                bar.set_position((share * BAR_STEPS as f64) as u64);
                bar.set_message(message);
            }
            Display::Plain(pace) => {
                if pace.is_due(elapsed, share) {
                    print_line(share, &message);
                }
            }
            Display::Nothing => {}
        }
    }
}

/// The environment variable with which `gameday mcp` makes its child processes report progress as JSON.
pub(crate) const JSON_VARIABLE: &str = "GAMEDAY_MCP_PROGRESS";

/// Prints one line of progress. `share` is the completed fraction, from 0 to 1.
fn print_line(share: f64, message: &str) {
    let percent = (share * 100.0).round();
    let line = match std::env::var_os(JSON_VARIABLE) {
        Some(_) => json_line(percent, message),
        None => format!("{percent:3}%  {message}"),
    };
    // Ignore write errors, so that a closed standard error does not stop the simulation.
    let _ = writeln!(io::stderr().lock(), "{line}");
}

fn json_line(percent: f64, message: &str) -> String {
    serde_json::json!({ "percent": percent, "message": message }).to_string()
}

/// The completed percentage and the message of a JSON progress line. `None` for any other line.
#[cfg(any(test, feature = "mcp"))]
pub(crate) fn parse_json_line(line: &str) -> Option<(f64, String)> {
    let object: serde_json::Value = serde_json::from_str(line).ok()?;
    Some((object["percent"].as_f64()?, object["message"].as_str()?.to_owned()))
}

/// Shows the progress of a study and its estimated remaining time.
pub(crate) struct StudyReporter {
    state: Mutex<StudyState>,
}

struct StudyState {
    planned: usize,
    /// The number of runs that were loaded from the store.
    reused: f64,
    ran: f64,
    events: u64,
    begun: Instant,
    /// The wall-clock time limit in seconds. It applies regardless of the number of planned runs.
    budget: Option<f64>,
    display: Display,
}

impl StudyReporter {
    /// A reporter for a study.
    pub(crate) fn new(style: ProgressStyle, quiet: bool) -> StudyReporter {
        let display = match style {
            ProgressStyle::None => Display::Nothing,
            _ if quiet => Display::Nothing,
            ProgressStyle::Auto if io::stderr().is_terminal() => Display::Bar(study_bar()),
            ProgressStyle::Auto | ProgressStyle::Plain => Display::Plain(Pace::default()),
        };
        let begun = Instant::now();
        StudyReporter {
            state: Mutex::new(StudyState {
                planned: 0,
                reused: 0.0,
                ran: 0.0,
                events: 0,
                begun,
                budget: None,
                display,
            }),
        }
    }

    /// Sets a time budget, so that progress can be shown as elapsed time even if the number of runs is not known in
    /// advance.
    pub(crate) fn within(mut self, budget: Option<sim_core::SimDuration>) -> StudyReporter {
        if let Ok(state) = self.state.get_mut() {
            state.budget = budget.map(sim_core::SimDuration::as_secs_f64);
        }
        self
    }

    /// Prints a message without disturbing the progress bar.
    pub(crate) fn note(&self, text: &str) {
        match self.state.lock().as_ref().map(|state| &state.display) {
            Ok(Display::Bar(bar)) => bar.println(text),
            Ok(Display::Plain(_)) => _ = writeln!(io::stderr().lock(), "{text}"),
            _ => {}
        }
    }

    /// Clears the progress bar.
    pub(crate) fn finish(&self) {
        if let Ok(state) = self.state.lock()
            && let Display::Bar(bar) = &state.display
        {
            bar.finish_and_clear();
        }
    }
}

impl Progress for StudyReporter {
    fn planned(&self, cells: usize) {
        if let Ok(mut state) = self.state.lock() {
            state.planned += cells;
        }
    }

    fn found(&self, change: &str, set: &[String]) {
        self.note(&format!("Best so far, not yet confirmed: {change}\n   {}", crate::shell_command::options(set)));
    }

    fn advanced(&self, share: f64, events: u64) {
        let Ok(mut state) = self.state.lock() else { return };
        if events == 0 && share == 1.0 {
            state.reused += share
        } else {
            state.ran += share
        }
        state.events += events;
        let done = state.ran + state.reused;
        let elapsed = state.begun.elapsed();
        let planned = state.planned as f64;
        // Reused runs took no time, so they are excluded from the estimate.
        let left = elapsed.as_secs_f64() * (planned - done).max(0.0) / state.ran.max(1e-9);
        let share = done / planned.max(1.0);
        let seconds = elapsed.as_secs_f64();
        let (share, left, of) = match state.budget {
            Some(budget) if state.planned == 0 || seconds / budget > share => {
                ((seconds / budget).min(1.0), budget - seconds, String::new())
            }
            _ => (share, left, format!(" of {planned}")),
        };
        let left = if state.ran > 0.0 { format!("ETA {}", clock(left)) } else { String::new() };
        let message = format!("{done:.0}{of} runs  {} events  {left}", millions(state.events));
        match &mut state.display {
            Display::Bar(bar) => {
                bar.set_position((share * BAR_STEPS as f64) as u64);
                bar.set_message(message);
            }
            Display::Plain(pace) => {
                if pace.is_due(elapsed, share) {
                    print_line(share, &message);
                }
            }
            Display::Nothing => {}
        }
    }
}

/// Shows the progress of a step that runs on one thread, such as reading a file. It clears its bar when dropped.
pub(crate) struct StepReporter {
    begun: Instant,
    display: std::cell::RefCell<Display>,
}

impl StepReporter {
    pub(crate) fn new(quiet: bool) -> StepReporter {
        let display = match (quiet, io::stderr().is_terminal()) {
            (true, _) => Display::Nothing,
            (false, true) => Display::Bar(bar()),
            (false, false) => Display::Plain(Pace::default()),
        };
        StepReporter { begun: Instant::now(), display: display.into() }
    }

    /// Updates the progress display. `share` is the completed fraction, from 0 to 1.
    pub(crate) fn advanced(&self, share: f64, message: &str) {
        match &mut *self.display.borrow_mut() {
            Display::Bar(bar) => {
                bar.set_message(message.to_owned());
                bar.set_position((share * BAR_STEPS as f64) as u64);
            }
            Display::Plain(pace) => {
                if pace.is_due(self.begun.elapsed(), share) {
                    print_line(share, message);
                }
            }
            Display::Nothing => {}
        }
    }
}

impl Drop for StepReporter {
    fn drop(&mut self) {
        if let Display::Bar(bar) = self.display.get_mut() {
            bar.finish_and_clear();
        }
    }
}

fn study_bar() -> ProgressBar {
    let style = BarStyle::with_template("{bar:40} {percent:>3}%  {msg}");
    ProgressBar::new(BAR_STEPS).with_style(style.unwrap_or_else(|_| BarStyle::default_bar()))
}

fn clock(seconds: f64) -> String {
    let seconds = seconds.round() as u64;
    format!("{}:{:02}", seconds / 60, seconds % 60)
}

const BAR_STEPS: u64 = 1_000;

fn bar() -> ProgressBar {
    let style = BarStyle::with_template("{bar:40} {percent:>3}%  {msg}  {elapsed} elapsed, ETA {eta}");
    ProgressBar::new(BAR_STEPS).with_style(style.unwrap_or_else(|_| BarStyle::default_bar()))
}

fn millions(events: u64) -> String {
    if events < 1_000_000 { events.to_string() } else { format!("{:.1} million", events as f64 / 1e6) }
}

/// Rate-limits plain-text progress lines. A line is printed after each 10% of progress, or when 30 seconds have passed
/// since the last line. Lines are always at least two seconds apart.
#[derive(Debug, Default)]
struct Pace {
    last: Duration,
    tenths: u64,
}

impl Pace {
    fn is_due(&mut self, elapsed: Duration, share: f64) -> bool {
        let tenths = (share * 10.0 + 1e-9) as u64;
        let since = elapsed.saturating_sub(self.last);
        let due = since >= Duration::from_secs(2) && (tenths > self.tenths || since >= Duration::from_secs(30));
        if due {
            (self.last, self.tenths) = (elapsed, tenths);
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_progress_is_distinguished_from_messages() {
        assert_eq!(parse_json_line(&json_line(40.0, "2 of 5 runs")), Some((40.0, "2 of 5 runs".to_owned())));
        for line in [" 40%  2 of 5 runs", "40", "warning: 40 %  of it", ""] {
            assert_eq!(parse_json_line(line), None);
        }
    }

    #[test]
    fn plain_progress_lines_are_rate_limited_but_regular() {
        let lines = |seconds: u64| {
            let mut pace = Pace::default();
            let at = |step: u64| (Duration::from_millis(seconds * step), step as f64 / 1e3);
            (1..=1_000).filter(|step| pace.is_due(at(*step).0, at(*step).1)).count()
        };
        assert_eq!(lines(1), 0);
        assert_eq!(lines(20), 10);
        assert_eq!(lines(8), 4);
        assert_eq!(lines(600), 20);
    }
}
