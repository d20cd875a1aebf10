//! The combined result of auditing several targets.

use gameday_review::audit::Audit;
use serde::Serialize;
use sim_core::results::Verdict;

/// The audits of all targets.
#[derive(Default, Serialize)]
pub struct Outcome {
    #[serde(flatten)]
    pub audit: Audit,
    pub targets: Vec<TargetOutcome>,
}

#[derive(Serialize)]
pub struct TargetOutcome {
    pub name: String,
    pub description: String,
    /// The services into which faults were injected.
    pub services: Vec<String>,
    /// Why the target could not be audited.
    pub error: Option<String>,
}

impl Outcome {
    pub fn verdict(&self) -> Verdict {
        match self.audit.findings.iter().any(|own| own.accepted.is_none()) {
            true => Verdict::Fail,
            false if self.audit.doubts.is_empty() => Verdict::Pass,
            false => Verdict::Inconclusive,
        }
    }

    pub fn add(&mut self, (name, description): (&str, &str), own: Result<Audit, String>, is_one_of_many: bool) {
        let error = own.as_ref().err().cloned();
        let failed = |reason| Audit { doubts: vec![format!("It was not audited: {reason}")], ..Audit::default() };
        let Audit { findings, doubts, notes, services, candidates, guesses, runs, stopped_early } =
            own.unwrap_or_else(failed);
        let named = |text: String| if is_one_of_many { format!("{name}: {text}") } else { text };
        self.audit.findings.extend(findings);
        self.audit.doubts.extend(doubts.into_iter().map(named));
        self.audit.notes.extend(notes.into_iter().map(named));
        if stopped_early {
            self.audit.candidates.extend(candidates.into_iter().map(named));
        }
        self.audit.guesses += guesses;
        self.audit.runs += runs;
        self.audit.stopped_early |= stopped_early;
        self.targets.push(TargetOutcome {
            name: name.to_owned(),
            description: description.to_owned(),
            services,
            error,
        });
    }
}
