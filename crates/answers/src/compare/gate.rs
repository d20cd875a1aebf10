//! The CI gate of `gameday compare`: reports changes in check results and in harm (such as lost writes) as text, as
//! JSON and as an exit code. See docs/reference/ci.md.

use gameday_loader::schema::Scenario;
use gameday_studies::study::Configurations;
use gameday_studies::study::gate::{self, Change, CheckChange, HarmChange, Observed};
use reports::terminal::paragraph;
use serde_json::{Value, json};
use sim_core::harm::Harm;
use sim_core::metric::INCIDENTS;
use sim_core::results::{Check, Verdict};

use crate::incident_facts::incident_facts;

/// The changes in check results and harm between the baseline and each variant, with related warnings.
#[derive(Default)]
pub struct Gate {
    checks: Vec<Finding>,
    /// The conditions and unchanged checks that keep a variant from passing.
    conditions: Vec<Finding>,
    harm: Vec<Finding>,
    /// Whether harm, such as lost writes, could be compared for at least one pair of variants.
    has_harm: bool,
    /// Warnings that the comparison may be misleading, for example because a fault had no effect.
    warnings: Vec<String>,
    missed: Vec<Value>,
    /// Whether a fault, an action or a release took effect in any variant. `None` if the scenarios are not known.
    disrupted: Option<bool>,
    /// Whether a variant fails a check or a condition that the baseline fails too.
    pub(super) fails_already: bool,
    /// The fewest replications that any variant was compared on.
    replications: Option<u32>,
    /// Labelled facts about the incident of the first variant that has one.
    pub incident: Vec<(&'static str, String)>,
}

/// How one check or one kind of harm changed between the baseline and a variant.
struct Finding {
    change: Change,
    text: String,
    json: Value,
}

/// A variant's label and results.
pub type Side<'a> = (&'a str, &'a Observed);

impl Gate {
    /// Records how a variant's check results and harm (such as lost writes) differ from the baseline's. Relative
    /// changes in harm of up to `margin` are ignored.
    pub fn compare(&mut self, (base, baseline): Side<'_>, (label, other): Side<'_>, margin: f64) {
        let finding = |change, what: String, [before, after]: [String; 2], mut json: Value| {
            json["variant"] = json!(label);
            Finding { change, text: format!("{what}: {before} in {base}, {after} in {label}"), json }
        };
        for compared in gate::checks(baseline, other) {
            let CheckChange { baseline, other, change, .. } = &compared;
            let Some(check) = baseline.as_ref().or(other.as_ref()) else { continue };
            let results = [baseline, other].map(|side| result(check, side.as_ref()));
            let is_doubt = matches!(change, Change::Unchanged | Change::Improved);
            if let Some(own) = other.as_ref().filter(|own| is_doubt && own.verdict != Verdict::Pass) {
                self.fails_already |= own.verdict == Verdict::Fail;
                let reason = reports::verdict::reasons(std::slice::from_ref(own), &[]).concat();
                let json = json!({ "check": own, "change": Change::Inconclusive, "variant": label });
                self.conditions.push(Finding {
                    change: Change::Inconclusive,
                    text: format!("in {label}, {reason}"),
                    json,
                });
            }
            self.checks.push(finding(*change, name(check), results, json!(compared)));
        }
        if let Some(assessment) = other.assessment.as_ref().filter(|_| self.incident.is_empty()) {
            self.incident = incident_facts(assessment);
            self.incident.iter_mut().take(1).for_each(|(_, harm)| harm.insert_str(0, &format!("with {label}, ")));
        }
        for (condition, change) in gate::conditions(baseline, other) {
            let is_shared = change == Change::Inconclusive && baseline.conditions.is_some();
            self.fails_already |= is_shared && condition.verdict == Verdict::Fail;
            let json = json!({ "condition": condition, "change": change, "variant": label });
            self.conditions.push(Finding { change, text: format!("in {label}, {}", condition.describe()), json });
        }
        if other.is_overloaded() && !baseline.is_overloaded() {
            let results = ["kept", "exceeded"].map(str::to_owned);
            let json = json!({ "metric": "size_limit", "change": Change::Regression });
            self.harm.push(finding(Change::Regression, "simulation size limit".to_owned(), results, json));
        }
        for compared in gate::harm(baseline, other, margin) {
            let HarmChange { metric, baseline, other, change, .. } = compared;
            let kind = Harm::ALL.iter().find(|harm| harm.metric() == metric);
            let what = kind.map_or_else(|| "unrecovered incidents".to_owned(), |harm| harm.label());
            let what = compared.subject.as_ref().map_or(what.clone(), |subject| format!("{what} of {subject}"));
            let size = |size: f64| if size == 0.0 { "none".to_owned() } else { reports::terminal::quantity(size, "") };
            self.harm.push(finding(change, format!("{what} per run"), [baseline, other].map(size), json!(compared)));
        }
        if other.has_incidents() && !baseline.has_harm() && !baseline.is_overloaded() {
            let results = ["not recorded", "some"].map(str::to_owned);
            let json = json!({ "metric": INCIDENTS, "change": Change::Inconclusive });
            self.harm.push(finding(Change::Inconclusive, "incidents".to_owned(), results, json));
        }
        let replications = other.cells.len() as u32;
        self.replications = Some(self.replications.map_or(replications, |fewest| fewest.min(replications)));
        self.has_harm |= baseline.has_harm() && other.has_harm();
        for (label, side) in [(base, baseline), (label, other)] {
            if !side.has_harm() && !side.is_overloaded() {
                self.warn(format!("the results of {label} have no harm metrics, so harm is not compared"));
            }
        }
    }

    /// Compares two configurations of sweep folders, which have no checks if an earlier release wrote them.
    pub fn compare_stored(&mut self, (base, baseline): Side<'_>, (label, other): Side<'_>, margin: f64) {
        if baseline.conditions.is_some() && other.conditions.is_some() {
            return self.compare((base, baseline), (label, other), margin);
        }
        self.warn("a sweep folder does not record checks, so they were not compared".to_owned());
        // With the variant's checks on both sides, none has changed, and those that do not pass are inconclusive.
        let mut baseline = baseline.clone();
        baseline.checks.clone_from(&other.checks);
        self.compare((base, &baseline), (label, other), margin);
        if other.conditions.is_none() {
            let text = format!("{label} does not record whether it passes; run the sweep again");
            let json = json!({ "change": Change::Inconclusive, "variant": label });
            self.conditions.push(Finding { change: Change::Inconclusive, text, json });
        }
    }

    /// Warns about faults that had no effect, and about variants in which nothing was disrupted. The first of
    /// `variants` is the baseline.
    pub fn check_disruption(&mut self, variants: &[Side<'_>], configurations: &Configurations) {
        let mut undisrupted = Vec::new();
        for ((label, observed), loaded) in variants.iter().zip(configurations.iter()) {
            let missed = observed.missed();
            for miss in &missed {
                self.warn(format!("in {label}, {}", miss.describe()));
                let reason = miss.reason.id();
                self.missed.push(json!({ "variant": label, "kind": miss.kind, "name": miss.name, "reason": reason }));
            }
            let Scenario { faults, actions, releases, pipelines, .. } = &loaded.scenario;
            if faults.len() + actions.len() == missed.len() && releases.is_empty() && pipelines.is_empty() {
                undisrupted.push(*label);
            }
        }
        self.disrupted = Some(undisrupted.len() < variants.len());
        // If a resilience scorecard runs, skip the warning that nothing was disrupted. The scorecard injects its own
        // faults.
        let is_scored = configurations.iter().any(|loaded| loaded.scenario.min_resilience_score.is_some());
        if undisrupted.len() == variants.len() && !is_scored {
            self.warn("nothing was disrupted (no fault, release or drain), so resilience was not compared".to_owned());
        } else if variants.first().is_some_and(|(base, _)| !undisrupted.contains(base)) && !undisrupted.is_empty() {
            self.warn(format!("the baseline was disrupted, but nothing was in {}", undisrupted.join(", ")));
        }
    }

    pub(super) fn warn(&mut self, text: String) {
        if !self.warnings.contains(&text) {
            self.warnings.push(text);
        }
    }

    fn findings(&self) -> impl Iterator<Item = &Finding> {
        self.checks.iter().chain(&self.harm).chain(&self.conditions)
    }

    /// The verdict on the checks, conditions and harm of all variants.
    pub fn verdict(&self) -> Verdict {
        let verdicts = self.findings().map(|finding| match finding.change {
            Change::Regression => Verdict::Fail,
            Change::Inconclusive => Verdict::Inconclusive,
            _ => Verdict::Pass,
        });
        verdicts.fold(Verdict::Pass, Verdict::worse)
    }

    /// How rare a harm the replications could have missed, if they show no regression.
    pub fn claim(&self) -> Option<String> {
        let replications = self.replications.filter(|count| *count > 0 && self.verdict() == Verdict::Pass);
        replications.map(sim_core::sample::claim)
    }

    /// Returns the descriptions of the checks and kinds of harm whose outcome is `change`, such as a regression.
    pub fn with(&self, change: Change) -> Vec<&str> {
        let all = self.findings();
        all.filter(|finding| finding.change == change).map(|finding| finding.text.as_str()).collect()
    }

    /// Returns a headline that names the first regression, or else the first inconclusive result. `None` if there is
    /// neither.
    fn headline(&self) -> Option<String> {
        [Change::Regression, Change::Inconclusive].into_iter().find_map(|change| {
            let found = self.with(change);
            let more = if found.len() > 1 { format!(" (and {} more)", found.len() - 1) } else { String::new() };
            found.first().map(|first| format!("{}: {first}{more}.", label(change)))
        })
    }

    /// The first warning, without its label.
    pub fn warning(&self) -> Option<&str> {
        self.warnings.first().map(String::as_str)
    }

    fn warning_sentences(&self) -> impl Iterator<Item = String> {
        self.warnings.iter().map(|text| format!("Warning: {text}."))
    }

    /// The warnings, followed by every finding as a sentence.
    pub fn sentences(&self) -> Vec<String> {
        let findings = self.findings().map(|finding| format!("{}: {}.", label(finding.change), finding.text));
        self.warning_sentences().chain(findings).collect()
    }

    /// Formats the terminal output: the headline and warnings, then the metric summary `study`, then the changes in
    /// checks and harm.
    pub fn terminal(&self, study: &str, is_choice: bool, width: usize) -> String {
        let opening = self.headline().into_iter().filter(|_| !is_choice).chain(self.warning_sentences());
        let opening: String = opening.map(|text| paragraph("", &text, width)).collect();
        let section = |heading: &str, findings: &[Finding]| {
            let indent = findings.iter().map(|finding| label(finding.change).len()).max().unwrap_or(0);
            let line =
                |finding: &Finding| paragraph(&format!("  {:indent$}  ", label(finding.change)), &finding.text, width);
            if findings.is_empty() {
                String::new()
            } else {
                format!("{heading}\n") + &String::from_iter(findings.iter().map(line))
            }
        };
        let no_harm = self.has_harm && self.harm.is_empty();
        let harm = if no_harm { "Harm: no incidents.\n".to_owned() } else { section("Harm", &self.harm) };
        let checks = section("Checks", &self.checks);
        // A choice among several variants has already given each its verdict and its reason.
        let is_in_headline =
            matches!(&self.conditions[..], [only] if self.headline().is_some_and(|text| text.contains(&only.text)));
        let conditions =
            if is_choice || is_in_headline { String::new() } else { section("Conditions", &self.conditions) };
        let claim = self.claim().map(|claim| paragraph("", &format!("{claim}."), width)).unwrap_or_default();
        let parts = [opening, study.to_owned(), checks, harm + &claim, conditions];
        Vec::from_iter(parts.into_iter().filter(|part| !part.is_empty())).join("\n")
    }

    pub fn json(&self) -> Value {
        let list = |findings: &[Finding]| Value::from_iter(findings.iter().map(|finding| finding.json.clone()));
        json!({
            "checks": list(&self.checks),
            "harm": (self.has_harm || !self.harm.is_empty()).then(|| list(&self.harm)),
            "conditions": list(&self.conditions),
            "missed": self.missed,
            "disrupted": self.disrupted,
            "claim": self.claim(),
        })
    }
}

fn label(change: Change) -> &'static str {
    match change {
        Change::Regression => "REGRESSION",
        Change::Inconclusive => "INCONCLUSIVE",
        Change::Improved => "improved",
        _ => "unchanged",
    }
}

/// Formats a check's display name, such as "users SLO (at least 99% within 250ms)" or "latency.p99 (below 1s, during
/// faults)".
fn name(check: &Check) -> String {
    let whole = gameday_loader::schema::During::Whole.to_string();
    let during = if check.during == whole { String::new() } else { format!(", {}", check.during) };
    match (check.slo(), check.guarantees_of()) {
        (Some((workload, within)), _) => format!("{workload} SLO ({}{within}{during})", check.demand),
        (None, Some(store)) => format!("consistency guarantees of {store}"),
        (None, None) => format!("{} ({}{during})", check.figure, check.demand),
    }
}

/// Formats the result of `check` in the baseline or a variant, such as "pass (99.9%)".
fn result(check: &Check, side: Option<&Check>) -> String {
    match side {
        None if check.guarantees_of().is_some() => "pass".to_owned(),
        None => "not evaluated".to_owned(),
        Some(side) if side.value.is_none() => side.verdict.label().to_owned(),
        Some(side) => format!("{} ({})", side.verdict.label(), reports::terminal::observed(side)),
    }
}
