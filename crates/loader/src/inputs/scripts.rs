//! Finds, reads and compiles the scripts of a scenario.

use models::chaos::Schedule;
use models::policy::CallPolicy;
use models::rollout::analysis::Check;
use models::scale::Autoscaler;
use models::script::Script;
use models::service::Discipline;
use scripting::Text;

use super::{FileUse, Inputs};
use crate::csv_recordings;
use crate::data_files::DataFiles;
use crate::schema::{Scenario, Step, walk};

impl Inputs {
    /// Compiles each script in `scenario`, and attaches the result. Validation reports any error.
    pub(super) fn read_scripts(&mut self, scenario: &Scenario, folder: DataFiles<'_>) {
        for script in scripts(scenario) {
            let text = match (script.code, script.file) {
                (Some(code), None) if !self.is_listing => Ok(Text::inline(code, script.role)),
                (None, Some(file)) if !self.lists(file, FileUse::Script) => csv_recordings::read_text(folder, file)
                    .map(|(code, may_quote)| {
                        self.scripts.insert(file.to_owned(), code.clone());
                        Text::of_file(code, file, may_quote)
                    }),
                _ => continue,
            };
            script.attach(|| scripting::compile(&script, text.map_err(String::from)?));
        }
    }
}

fn scripts(scenario: &Scenario) -> Vec<Script<'_>> {
    let mut found = Vec::new();
    let mut policies: Vec<&CallPolicy> = scenario.bundles.values().flatten().collect();
    policies.extend(scenario.workloads.values().flat_map(|workload| &workload.policies));
    for service in scenario.services.values() {
        found.extend(service.balancer.scripts());
        if let Discipline::Script(settings) = &service.discipline {
            found.push(settings.script());
        }
        for steps in service.endpoints.values() {
            walk("", steps, &mut |_, step| {
                policies.extend(step.calls().iter().flat_map(|call| &call.policies));
                if let Step::Balance(calls) = step {
                    found.extend(calls.balancer.scripts());
                }
            });
        }
    }
    found.extend(policies.into_iter().filter_map(|policy| match policy {
        CallPolicy::RetryScript(settings) => Some(settings.script()),
        _ => None,
    }));
    found.extend(scenario.autoscalers().filter_map(|autoscaler| match autoscaler {
        Autoscaler::Script(settings) => Some(settings.script()),
        _ => None,
    }));
    found.extend(scenario.injections().filter_map(|spec| match spec.when {
        Schedule::Script(schedule) => Some(schedule.0.script()),
        _ => None,
    }));
    let of_services = scenario.services.values().flat_map(|service| &service.rollout);
    let rollouts = of_services.chain(scenario.releases.iter().flat_map(|release| &release.rollout));
    found.extend(rollouts.flat_map(|rollout| rollout.checks()).filter_map(|check| match check {
        Check::Script(settings) => Some(settings.script()),
        _ => None,
    }));
    found
}
