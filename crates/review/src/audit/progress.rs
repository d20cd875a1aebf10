//! Tells the user what an audit suspects before it simulates anything, and what becomes of each suspicion.

use gameday_loader::schema::{Scenario, Service};
use import::layout::targets::Remedy;

use super::Auditor;
use super::results::WeakPoint;
use super::weaknesses;

/// The maximum number of services that one line names.
const NAMES_MAX: usize = 10;

impl Auditor<'_> {
    /// Prints the number of mistakes, and the weaknesses that the settings of the services `names` suggest.
    pub(super) fn announce_candidates(&mut self, scenario: &Scenario, names: &[String]) {
        let mut lines = Vec::new();
        for weakness in &weaknesses::ALL {
            let suspects =
                names.iter().filter(|name| self.candidates(&scenario.services[*name]).contains(&weakness.name));
            let suspects = Vec::from_iter(suspects.map(|name| name.as_str()));
            if !suspects.is_empty() {
                lines.push(format!("{}: {}", weakness.name, listed(&suspects)));
            }
        }

        let target = &self.settings.target;
        let mistakes = Vec::from_iter(self.audit.findings.iter().map(|point| point.subject.as_str()));
        if !mistakes.is_empty() {
            (self.progress)(&format!("Mistakes in {target}: {}", listed(&mistakes)));
        }
        if !lines.is_empty() {
            (self.progress)(&format!("Candidates in {target}, to be tested by drills:\n  {}", lines.join("\n  ")));
        }
        self.audit.candidates = lines;
    }

    /// Prints which candidates of the service `name` its drills have confirmed, and which they have dismissed.
    pub(super) fn announce_result(&self, name: &str, service: &Service, findings: &[WeakPoint]) {
        let confirmed = Vec::from_iter(findings.iter().map(|point| point.kind));
        let mut dismissed = self.candidates(service);
        dismissed.retain(|kind| !confirmed.contains(kind));

        let mut parts = Vec::new();
        for (label, kinds) in [("confirmed", confirmed), ("dismissed", dismissed)] {
            if !kinds.is_empty() {
                parts.push(format!("{label} {}", kinds.join(", ")));
            }
        }
        if !parts.is_empty() {
            (self.progress)(&format!("{name}: {}", parts.join("; ")));
        }
    }

    /// The kinds of weak point that the settings of `service` suggest.
    fn candidates(&self, service: &Service) -> Vec<&'static str> {
        // Without a cluster, a missing restart is the only weakness that has a remedy.
        let has_cluster = self.subject.side.has_cluster();
        let all = weaknesses::ALL.iter().filter(|weakness| has_cluster || matches!(weakness.remedy, Remedy::Restart));
        let likely = all.filter(|weakness| (weakness.is_possible)(service) && (weakness.is_likely)(service));
        likely.map(|weakness| weakness.name).collect()
    }
}

/// The first of `names`, and the number of the others.
pub fn listed(names: &[&str]) -> String {
    match names.split_at_checked(NAMES_MAX) {
        Some((first, others)) if !others.is_empty() => format!("{} and {} more", first.join(", "), others.len()),
        _ => names.join(", "),
    }
}
