//! The candidate that retries every call whose connection fails.
//!
//! Chaos Monkey kills another pod in each replication. A retry on one call then hides a tenth of the harm, which is too
//! little to measure, and no combination of three such retries is enough.

use models::policy::CallPolicy;
use sim_core::strategy::CandidateChange;

use crate::schema::{Scenario, walk};
use crate::text::{self, key};

const RETRY: &str = "Retry(attempts: 3, elsewhere: true, on: [Refused, Reset])";

impl Scenario {
    /// The changes that together add the retry to each call and workload without one. Calls that share a bundle get it
    /// there. Empty if fewer than two lack a retry.
    pub fn retries_everywhere(&self) -> Vec<CandidateChange> {
        let mut calls: Vec<(String, Vec<CallPolicy>)> = Vec::new();
        for (name, workload) in &self.workloads {
            calls.push((format!("workloads.{}.policies", key(name)), workload.policies.clone()));
        }
        for (name, service) in &self.services {
            for (endpoint, steps) in &service.endpoints {
                walk(&format!("services.{}.endpoints.{}", key(name), key(endpoint)), steps, &mut |path, step| {
                    for (index, call) in step.calls().iter().enumerate() {
                        calls.push((format!("{}.policies", step.path_of_call(path, index)), call.policies.clone()));
                    }
                });
            }
        }

        let repeats = |policy: &CallPolicy| {
            matches!(policy, CallPolicy::Retry(_) | CallPolicy::RetryScript(_) | CallPolicy::Hedge(_))
        };
        calls.retain(|(_, policies)| !self.expand_bundles(policies).iter().any(repeats));
        if calls.len() < 2 {
            return Vec::new();
        }

        let mut changes: Vec<CandidateChange> = Vec::new();
        for (mut path, mut policies) in calls {
            if let [CallPolicy::Bundle(bundle)] = &policies[..]
                && let Some(shared) = self.bundles.get(&bundle.0)
            {
                (path, policies) = (format!("bundles.{}", key(&bundle.0)), shared.clone());
            }
            if changes.iter().all(|change| change.path != path) {
                let inner: String = policies.iter().map(|policy| format!(", {}", text::inline(policy))).collect();
                let about = "retry every call on another replica if its connection is refused or reset";
                changes.push(CandidateChange::new(&path, format!("[{RETRY}{inner}]"), about));
            }
        }
        changes
    }
}
