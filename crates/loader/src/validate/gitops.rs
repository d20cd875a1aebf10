//! Validates GitOps controllers, and the operator actions that change their services.

use models::chaos::Named;
use models::gitops::ChangeRoute;
use sim_core::Time;

use super::Check;
use crate::schema::{Action, Release, Scenario, When};
use crate::text::{Code, Problem, key};

/// Returns a warning for each scheduled release that its GitOps controller has no time to apply.
pub fn unapplied_releases(scenario: &Scenario) -> Vec<Problem> {
    let warning = |(index, release): (usize, &Release)| {
        let gitops = scenario.services.get(&release.service)?.gitops?;
        let When::At(at) = release.when?;
        let name = format!("{} {}", release.service, release.version.name);
        let message = format!("{name} is never deployed, because the run ends before the next GitOps poll");
        let is_late = gitops.next_poll(Time::ZERO + at) >= Time::ZERO + scenario.duration;
        is_late
            .then(|| Problem::new(Code::Unmeasured, format!("releases[{index}]"), message).help("make the run longer"))
    };
    scenario.releases.iter().enumerate().filter_map(warning).collect()
}

impl Check<'_> {
    pub(super) fn gitops(&mut self) {
        let scenario = self.scenario;
        for (name, service) in &scenario.services {
            if let Some(gitops) = &service.gitops {
                self.model(&format!("services.{}.gitops", key(name)), gitops.validate());
            }
        }
        for (index, action) in scenario.actions.iter().enumerate() {
            let path = format!("actions[{index}]");
            match scenario.gitops_service_of(action) {
                Some(service) => self.managed_action(&path, action, &service),
                None if action.via.is_some() => {
                    let message = "`via` applies only to a `Scale`, `Set` or `Release` of a service that has `gitops`";
                    self.invalid(&format!("{path}.via"), message);
                }
                None => {}
            }
        }
    }

    fn managed_action(&mut self, path: &str, action: &Action, name: &str) {
        let scenario = self.scenario;
        let at = format!("{path}.do");
        match action.deed.names() {
            Named::Values(set) => {
                let prefix = format!("services.{}.", key(name));
                if !set.values.iter().all(|value| value.trim_start().starts_with(&prefix)) {
                    let message = format!("{name:?} has `gitops`, so this action cannot also change anything else");
                    self.advise(Code::InvalidValue, at, message, "use a separate action for the other values");
                }
            }
            Named::Release(_) if action.via.unwrap_or_default() == ChangeRoute::Direct => {
                let of_service = || scenario.releases.iter().filter(|release| release.service == name);
                let service = &scenario.services[name];
                let returns = |release: &Release| service.is_at(release);
                if !of_service().any(returns) {
                    let first = service.first_version();
                    let message =
                        format!("the GitOps controller of {name:?} needs a release that returns to {first:?}");
                    let help = format!("append `(service: {name:?}, version: (name: {first:?}))` to `releases`");
                    self.advise(Code::InvalidValue, at, message, help);
                }
            }
            _ => {}
        }
    }
}
