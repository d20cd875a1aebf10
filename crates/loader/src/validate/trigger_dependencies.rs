//! Validates trigger dependencies: faults and actions must not wait for each other in a cycle, and each release must be
//! started exactly once, unless a pipeline deploys it.

use models::chaos::{Schedule, Trigger};

use super::Check;
use crate::schema::Release;
use crate::text::Code;

impl Check<'_> {
    /// Reports faults and actions whose triggers form a cycle, because none of them would ever fire.
    pub(super) fn trigger_cycles(&mut self) {
        let scenario = self.scenario;
        let awaited: Vec<Option<usize>> =
            scenario.injections().map(|injection| self.awaited_by(injection.when)).collect();
        for first in 0..awaited.len() {
            let next = |index: &usize| awaited[*index].filter(|next| *next != first);
            // Follow the chain of triggers from `first`. Cap its length, because it may enter a cycle that does not
            // include `first`.
            let trail: Vec<usize> = std::iter::successors(Some(first), next).take(awaited.len()).collect();
            let last = trail.last().copied().unwrap_or(first);
            // Report each cycle once, at its first member.
            if awaited[last] != Some(first) || trail.iter().any(|index| *index < first) {
                continue;
            }
            let first_path = scenario.injections().nth(first).map(|injection| injection.path).unwrap_or_default();
            let path = format!("{first_path}.when.fact");
            if trail.len() == 1 {
                self.invalid(&path, "this trigger waits for itself, so it never fires");
                continue;
            }
            let cycle: Vec<&str> =
                trail.iter().chain([&first]).map(|index| self.layout.faults[*index].as_str()).collect();
            let message = format!("triggers form a cycle, so none of them fires: {}", cycle.join(" -> "));
            let help = "give one of them a time-based schedule, such as `At(\"5min\")`";
            self.advise(Code::Cycle, path, message, help);
        }
    }

    /// The index of the fault or action that must happen before the trigger of `when` can fire.
    fn awaited_by(&self, when: &Schedule) -> Option<usize> {
        match when.trigger()? {
            Trigger::Begins(name) | Trigger::Ends(name) => self.layout.faults.iter().position(|title| title == name),
            Trigger::Phase(name, _) | Trigger::Share(name, _) => {
                let alone = self.layout.release(name).is_some_and(|release| release.when.is_some());
                self.scenario.deployers(name).next().filter(|_| !alone && !self.scenario.is_pushed(name))
            }
            _ => None,
        }
    }

    /// Checks that a release outside a pipeline starts once, unless it is a new version on a recurring schedule.
    pub(super) fn deploy(&mut self, what: &str, path: &str, when: &Schedule, name: &str) {
        self.named_release(what, name);
        if self.layout.release(name).is_some_and(|release| release.when.is_some()) {
            let help = "remove the release's `when`, or this `Deploy`";
            let message = format!("release {name:?} has its own `when`, so it would be deployed twice");
            return self.advise(Code::InvalidValue, what, message, help);
        }
        let is_new =
            self.scenario.new_versions().any(|release| name == format!("{} {}", release.service, release.version.name));
        if self.scenario.is_pushed(name) || is_new && self.scenario.is_repeated(name) {
            return;
        }
        let first = self.scenario.deployers(name).next().and_then(|first| self.scenario.injections().nth(first));
        if let Some(first) = first.filter(|first| first.path != path) {
            let help = "add the same version to `releases` again and deploy that one; its name ends in \" (2)\"";
            let message = format!("{} already deploys {name:?}, and a release can be deployed only once", first.path);
            return self.advise(Code::InvalidValue, what, message, help);
        }
        let help = "use `At(…)` or `On(…)`; a new version can also recur with `Every(…)` or `Random(…)`";
        match when {
            Schedule::At(_) => {}
            Schedule::Times(times) if times.0.len() <= 1 => {}
            Schedule::On(on) if on.times <= 1 => {}
            Schedule::On(on) => {
                let message = format!("a release can be deployed only once, not {} times; omit `times`", on.times);
                let help = format!(
                    r#"to deploy it again and again, give it a rate too: `(what: Deploy({name:?}), when: Random(mean: "1w"))`"#
                );
                self.advise(Code::InvalidValue, format!("{path}.when.times"), message, help);
            }
            again => {
                let message = format!("a release can be deployed only once, but {} can repeat", again.name());
                self.advise(Code::InvalidValue, format!("{path}.when"), message, help);
            }
        }
    }

    /// Checks that a release without a `when` is deployed by a fault, action or pipeline.
    pub(super) fn release_start(&mut self, path: &str, name: &str, release: &Release) {
        let is_begun = self.scenario.deployers(name).next().is_some() || self.scenario.is_pushed(name);
        if release.when.is_none() && !is_begun {
            let help =
                format!("add `when: At(\"1min\")`, or deploy it from a fault: `(what: Deploy({name:?}), when: …)`");
            let message = "this release is never deployed";
            self.advise(Code::MissingField, path, message, help);
        }
    }
}
