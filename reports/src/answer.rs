//! What the first screen of every report says: the verdict, the reasons and numbers behind it, and the next step.

mod run;

pub(crate) use run::of_run;
use sim_core::results::Verdict;

pub use crate::summary::incident::{PRECEDED_BY, REPLICATIONS};
pub use crate::worst_incident_summary::worst_incident_facts;

/// The answer of a command.
#[derive(Clone, Debug)]
pub struct Answer {
    /// The verdict that sets the colour.
    pub(crate) verdict: Verdict,
    /// The verdict in a few words, such as "Failed" or "No regression".
    pub(crate) label: String,
    /// One or two sentences that state the result.
    pub(crate) headline: String,
    /// Labelled facts, such as the root cause.
    pub(crate) reasons: Vec<(String, String)>,
    pub(crate) numbers: Vec<Number>,
    /// What to do next, as a sentence, and the command or options for it. The command may be empty.
    pub(crate) next: Option<(String, String)>,
}

#[derive(Clone, Debug)]
pub(crate) struct Number {
    pub(crate) label: String,
    pub(crate) value: String,
    /// What the value is compared with. It may be empty.
    pub(crate) note: String,
}

impl Answer {
    /// Creates an answer. `label` is the verdict in a few words, and `headline` states the result.
    pub fn new(verdict: Verdict, label: &str, headline: &str) -> Answer {
        let [label, headline] = [label, headline].map(str::to_owned);
        Answer { verdict, label, headline, reasons: Vec::new(), numbers: Vec::new(), next: None }
    }

    /// Creates an answer whose label is "Passed", "Failed" or "Inconclusive".
    pub fn of(verdict: Verdict, headline: &str) -> Answer {
        let label = match verdict {
            Verdict::Pass => "Passed",
            Verdict::Fail => "Failed",
            Verdict::Inconclusive => "Inconclusive",
        };
        Answer::new(verdict, label, headline)
    }

    /// Marks a pass during which users were harmed, so that it does not look like a clean one.
    pub fn note_incident(&mut self) {
        if self.verdict == Verdict::Pass {
            self.verdict = Verdict::Inconclusive;
            self.label.push_str(", with an incident");
        }
    }

    /// Adds a labelled fact, such as the root cause.
    pub fn reason(&mut self, label: &str, text: &str) {
        self.reasons.push((label.to_owned(), text.trim_end_matches('.').to_owned()));
    }

    /// Adds a number. `note` says what it is compared with, and may be empty.
    pub fn number(&mut self, label: &str, value: &str, note: &str) {
        self.numbers.push(Number { label: label.to_owned(), value: value.to_owned(), note: note.to_owned() });
    }

    /// Sets the next step: a sentence, and a command that may be empty.
    pub fn next(&mut self, text: &str, command: &str) {
        self.next = Some((text.to_owned(), command.to_owned()));
    }
}
