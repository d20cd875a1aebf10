//! Validates endpoint steps, the calls that they make, and call policies and bundles.

use models::balance::{Balancer, ServerGroup};
use models::outcome::{ErrorClass, Outcome};
use models::policy::{Bundle, CallPolicy};

use super::Check;
use crate::bundles;
use crate::schema::{BalancedCalls, Call, Key, Short, Step, Way, walk};
use crate::text::{Code, key};

/// The maximum number of policies on one call.
const POLICIES_MAX: usize = 32;
/// The maximum weight of a server in a `Balance` step, which bounds the size of a hash ring.
const SERVER_WEIGHT_MAX: u32 = 1_000;
/// The maximum number of calls in a `Vote`, limited by the size of the vote counter.
const VOTERS_MAX: u32 = i16::MAX as u32;

impl Check<'_> {
    pub(super) fn step(&mut self, path: &str, step: &Step) {
        for (index, call) in step.calls().iter().enumerate() {
            self.call(&step.path_of_call(path, index), call);
        }
        match step {
            Step::Work(distribution) | Step::Sleep(distribution) => self.distribution(path, distribution),
            Step::RecordedWork | Step::Call(_) | Step::Mirror(_) => {}
            Step::All(calls) | Step::Any(calls) => _ = self.call_count(path, calls),
            Step::Quorum { need, of } => {
                let made = self.call_count(&format!("{path}.of"), of);
                if !(1..=made).contains(&u32::from(*need)) {
                    let message = format!("`need` must be between 1 and the number of calls ({made}), found {need}");
                    self.invalid(&format!("{path}.need"), message);
                }
            }
            Step::Fallback { of, .. } => _ = self.call_count(&format!("{path}.of"), of),
            Step::FallbackOn { of, on, .. } => {
                self.call_count(&format!("{path}.of"), of);
                if on.is_empty() {
                    self.invalid(&format!("{path}.on"), "`on` must list a class of errors; `Fallback` applies to all");
                }
                self.error_classes(&format!("{path}.on"), on);
            }
            Step::Balance(balanced) => self.balanced_calls(path, balanced),
            Step::Answer(outcome) => {
                if !matches!(outcome, Outcome::Ok | Outcome::Degraded | Outcome::Invalid | Outcome::Error) {
                    let message = format!("the outcome must be Ok, Degraded, Invalid or Error, found {outcome:?}");
                    self.invalid(path, message);
                }
            }
            Step::Fail(status) => self.model(path, models::outcome::validate_status(*status)),
            Step::Vote { of, enough, weights, .. } => self.vote(path, of, *enough, weights),
            Step::Cascade { of, caught, false_alarms } => {
                self.call_count(&format!("{path}.of"), of);
                self.predictions(path, of);
                self.share(&format!("{path}.caught"), *caught);
                self.share(&format!("{path}.false_alarms"), *false_alarms);
            }
            Step::Predict { accuracy, correlation } => {
                self.share(&format!("{path}.accuracy"), *accuracy);
                self.share(&format!("{path}.correlation"), *correlation);
            }
            Step::Branch(ways) => self.ways(path, ways),
            Step::ByDifficulty { ways, mistakes } => {
                self.ways(&format!("{path}.ways"), ways);
                self.share(&format!("{path}.mistakes"), *mistakes);
            }
            Step::ByLength(ways) => self.lengths(path, ways),
            Step::Use(usage) => self.usage(path, usage),
        }
    }

    fn error_classes(&mut self, path: &str, classes: &[ErrorClass]) {
        classes.iter().for_each(|class| self.model(path, class.validate()));
    }

    fn balanced_calls(&mut self, path: &str, balanced: &BalancedCalls) {
        let BalancedCalls { of, weights, backups, max_conns, balancer, health, attempts, .. } = balanced;
        let at = |field: &str| format!("{path}.{field}");
        self.call_count(&at("of"), of);
        if let Some(index) = of.iter().position(|call| call.times > 1 || call.key == Key::EachShard) {
            self.invalid(&format!("{path}.of[{index}]"), "a server gets one call, so remove `times` and `EachShard`");
        }
        for (field, values) in [("weights", weights), ("max_conns", max_conns)] {
            if !values.is_empty() && values.len() != of.len() {
                let message = format!("`{field}` must have one entry per call ({}), found {}", of.len(), values.len());
                self.invalid(&at(field), message);
            }
        }
        if weights.iter().any(|weight| !(1..=SERVER_WEIGHT_MAX).contains(weight)) {
            self.invalid(&at("weights"), format!("each weight must be between 1 and {SERVER_WEIGHT_MAX}"));
        }
        if *backups as usize >= of.len().max(1) {
            let message = format!("`backups` must be less than the number of calls ({}), found {backups}", of.len());
            self.invalid(&at("backups"), message);
        }
        if *attempts == Some(0) {
            self.invalid(&at("attempts"), "`attempts` must be at least 1, because it includes the first attempt");
        }
        self.model(&at("balancer"), balancer.validate());
        if matches!(balancer, Balancer::BestModel(_)) && !weights.is_empty() {
            self.invalid(&at("weights"), "`BestModel` learns the share of each call, so remove `weights`");
        }
        if !ServerGroup::supports(balancer) {
            let message = "expected a round-robin, random, least-connections, power-of-two-choices or consistent-hash \
                           balancer, or `BestModel`";
            self.invalid(&at("balancer"), message);
        }
        if let Some(health) = health {
            self.model(&at("health"), health.validate());
        }
        self.error_classes(&at("retry_on"), &balanced.retry_on);
        self.error_classes(&at("default_on"), &balanced.default_on);
    }

    fn ways(&mut self, path: &str, ways: &[Way]) {
        for (number, way) in ways.iter().enumerate() {
            self.weight(&format!("{path}[{number}].weight"), way.weight);
        }
        self.weights(path, ways.iter().map(|way| way.weight), "no branch is ever taken");
    }

    /// Checks that token limits increase, because a prompt takes the first branch that it fits.
    fn lengths(&mut self, path: &str, ways: &[Short]) {
        if ways.is_empty() {
            self.invalid(path, "`ByLength` must have at least one branch");
        }
        let mut last = Some(0);
        for (number, way) in ways.iter().enumerate() {
            let is_longer = last.is_some_and(|last| way.under.is_none_or(|under| under > last));
            if !is_longer {
                let message = "unreachable branch: `under` must be greater than 0 and increase from branch to branch";
                self.invalid(&format!("{path}[{number}]"), message);
            }
            last = way.under;
        }
    }

    /// Checks that each called endpoint makes a prediction, or calls another endpoint that may.
    fn predictions(&mut self, path: &str, of: &[Call]) {
        for (index, call) in of.iter().enumerate() {
            let Some((service, endpoint)) = self.scenario.resolve(&call.to) else { continue };
            let mut predicts = false;
            walk("", &self.scenario.services[service].endpoints[endpoint], &mut |_, step| {
                predicts |= matches!(step, Step::Predict { .. }) || !step.calls().is_empty();
            });
            if !predicts {
                let message = format!("{} makes no prediction, so its response is never wrong", call.to);
                let help = "add a step such as `Predict(accuracy: \"80%\")` to that endpoint";
                self.advise(Code::InvalidValue, format!("{path}.of[{index}]"), message, help);
            }
        }
    }

    fn vote(&mut self, path: &str, of: &[Call], enough: Option<u16>, weights: &[f64]) {
        self.predictions(path, of);
        let made = self.call_count(&format!("{path}.of"), of);
        if made > VOTERS_MAX {
            self.invalid(&format!("{path}.of"), format!("too many votes: the limit is {VOTERS_MAX}, found {made}"));
        }
        if let Some(enough) = enough.filter(|enough| !(1..=made).contains(&u32::from(*enough))) {
            let message = format!("`enough` must be between 1 and the number of calls ({made}), found {enough}");
            self.invalid(&format!("{path}.enough"), message);
        }
        let path = format!("{path}.weights");
        if !weights.is_empty() && weights.len() != of.len() {
            self.invalid(
                &path,
                format!("`weights` must have one entry per call ({}), found {}", of.len(), weights.len()),
            );
        }
        weights.iter().for_each(|weight| self.weight(&path, *weight));
        if !weights.is_empty() {
            self.weights(&path, weights.iter().copied(), "no vote counts");
        }
    }

    /// Checks and returns the number of calls, including fan-out.
    fn call_count(&mut self, path: &str, calls: &[Call]) -> u32 {
        let made: u32 = calls.iter().map(|call| self.scenario.times(call)).sum();
        if made == 0 {
            self.invalid(path, "this step must make at least one call");
        } else if made > u32::from(u16::MAX) {
            self.invalid(path, format!("too many parallel calls: the limit is {}, found {made}", u16::MAX));
        }
        made
    }

    fn call(&mut self, path: &str, call: &Call) {
        self.endpoint(&format!("{path}.to"), &call.to);
        if call.times == 0 {
            self.invalid(&format!("{path}.times"), "`times` must be at least 1");
        }
        if let Key::Another(keys) = call.key {
            self.model(&format!("{path}.key"), keys.validate());
        }
        self.policies(&format!("{path}.policies"), &call.policies);
    }

    pub(super) fn policies(&mut self, path: &str, policies: &[CallPolicy]) {
        for (index, policy) in policies.iter().enumerate() {
            let path = format!("{path}[{index}]");
            self.model(&path, policy.validate());
            if let CallPolicy::Bundle(Bundle(name)) = policy
                && self.scenario.bundle(name).is_none()
            {
                let known = bundles::KNOWN.iter().map(|known| known.name);
                let known = self.scenario.bundles.keys().map(String::as_str).chain(known);
                self.unknown(&path, "bundle", name, known);
            }
            if policy.needs_keys() && self.scenario.workloads.values().all(|workload| !workload.has_keys()) {
                let help = "add keys to a workload, for example `keys: Zipf(keys: 10000, exponent: 1.1)`";
                let message =
                    "a per-key limit requires a workload with `keys`; otherwise every request has a unique key";
                self.advise(Code::InvalidValue, path, message, help);
            }
        }
        let count = self.scenario.expand_bundles(policies).len();
        if count > POLICIES_MAX {
            let message = format!("too many policies: the limit per call is {POLICIES_MAX}, found {count}");
            self.invalid(path, message);
        }
    }

    pub(super) fn bundle(&mut self, name: &str, policies: &[CallPolicy]) {
        let path = format!("bundles.{}", key(name));
        self.policies(&path, policies);
        if let Some(at) = policies.iter().position(|policy| matches!(policy, CallPolicy::Bundle(_))) {
            self.invalid(&format!("{path}[{at}]"), "a bundle cannot contain another bundle");
        }
    }
}
