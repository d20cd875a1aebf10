//! Built-in policy bundles: the default resilience policies of .NET, Resilience4j and Envoy.

use models::policy::{Bundle, CallPolicy};

use crate::schema::Scenario;
use crate::text::{Source, deserialize};

/// A built-in policy bundle, which is available in every scenario.
pub struct Known {
    /// The bundle's name.
    pub name: &'static str,
    /// A description of the bundle and the source of its settings.
    pub about: &'static str,
    /// The policies, as a RON list.
    pub policies: &'static str,
}

/// All built-in bundles.
pub const KNOWN: &[Known] = &[
    Known {
        name: "dotnet",
        about: "The standard resilience handler of .NET HTTP clients (AddStandardResilienceHandler):",
        policies: r#"[
            Bulkhead(at_once: 1000), Timeout("30s"), Retry(attempts: 4, first: "2s", max: "30s", jitter: PlusMinus("50%")),
            CircuitBreaker(window: Seconds(30), failures: "10%", wait: "5s", trials: 1), Timeout("10s"),
        ]"#,
    },
    Known {
        name: "resilience4j",
        about: "The Resilience4j defaults, in the order in which its annotations apply:",
        policies: r#"[
            Retry(
                attempts: 3, first: "500ms", factor: 1.0, jitter: None, retry_after: false,
                on: [Error, QueueFull, Shed, DeadlineExceeded, Timeout, Refused, Reset, Lost, NoBackend, Dependency, Throttled, CircuitOpen],
            ),
            CircuitBreaker(), Timeout("1s"), Bulkhead(),
        ]"#,
    },
    Known {
        name: "envoy",
        about: "An Envoy route with retries: one retry per call, and at most three concurrent retries per service:",
        policies: r#"[
            Timeout("15s"), Retry(attempts: 2, first: "25ms", max: "250ms", retry_after: false, budget: AtOnce(share: "0%", min: 3)),
        ]"#,
    },
];

impl Scenario {
    /// Returns `policies` with each bundle replaced by the policies in it.
    pub fn expand_bundles(&self, policies: &[CallPolicy]) -> Vec<CallPolicy> {
        let open = |policy: &CallPolicy| match policy {
            CallPolicy::Bundle(Bundle(name)) => self.bundle(name).unwrap_or_default(),
            policy => vec![policy.clone()],
        };
        policies.iter().flat_map(open).collect()
    }

    /// The policies of the bundle `name`. The scenario's own bundles take precedence over the built-in ones.
    pub fn bundle(&self, name: &str) -> Option<Vec<CallPolicy>> {
        let known = || {
            let known = KNOWN.iter().find(|known| known.name == name)?;
            Some(deserialize(&Source::new(name, known.policies)).expect("they are written as in a file"))
        };
        self.bundles.get(name).cloned().or_else(known)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_built_in_bundles_are_valid() {
        let text = "Scenario(name: \"n\", duration: \"1s\", services: {}, workloads: {})";
        let scenario: Scenario = deserialize(&Source::new("empty", text)).expect("a scenario");
        for Known { name, .. } in KNOWN {
            for policy in scenario.bundle(name).expect(name) {
                assert_eq!(policy.validate(), Ok(()), "{name}");
                policy.for_all_callers();
            }
        }
    }
}
