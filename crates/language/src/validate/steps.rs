//! Validates endpoint steps, the calls that they make, and call policies and bundles.

use models::outcome::Outcome;
use models::policy::{Bundle, CallPolicy};

use super::Check;
use crate::bundles;
use crate::schema::{Call, Key, Short, Step, Way, walk};
use crate::text::{Code, key};

/// Policies around one call.
const POLICIES_MAX: usize = 32;
/// As many as can be counted.
const VOTERS_MAX: u32 = i16::MAX as u32;

impl Check<'_> {
    pub(super) fn step(&mut self, path: &str, step: &Step) {
        for (index, call) in step.calls().iter().enumerate() {
            self.call(&step.path_of_call(path, index), call);
        }
        match step {
            Step::Work(distribution) | Step::Sleep(distribution) => self.distribution(path, distribution),
            Step::RecordedWork | Step::Call(_) => {}
            Step::All(calls) | Step::Any(calls) => _ = self.made(path, calls),
            Step::Quorum { need, of } => {
                let made = self.made(&format!("{path}.of"), of);
                if !(1..=made).contains(&u32::from(*need)) {
                    let message = format!("{need} of {made} calls cannot be needed; 1 to {made} can");
                    self.invalid(&format!("{path}.need"), message);
                }
            }
            Step::Fallback { of, .. } => _ = self.made(&format!("{path}.of"), of),
            Step::Answer(outcome) => {
                if !matches!(outcome, Outcome::Ok | Outcome::Degraded | Outcome::Invalid | Outcome::Error) {
                    let message = format!("no program answers {outcome:?}; Ok, Degraded, Invalid or Error");
                    self.invalid(path, message);
                }
            }
            Step::Vote { of, enough, weights, .. } => self.vote(path, of, *enough, weights),
            Step::Cascade { of, caught, false_alarms } => {
                self.made(&format!("{path}.of"), of);
                self.answers(path, of);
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

    fn ways(&mut self, path: &str, ways: &[Way]) {
        for (number, way) in ways.iter().enumerate() {
            self.weight(&format!("{path}[{number}].weight"), way.weight);
        }
        self.weights(path, ways.iter().map(|way| way.weight), "no way would ever be taken");
    }

    /// The first way that is open to a prompt is taken, so each has to be open to longer ones than those before.
    fn lengths(&mut self, path: &str, ways: &[Short]) {
        if ways.is_empty() {
            self.invalid(path, "there is no way to go");
        }
        let mut last = Some(0);
        for (number, way) in ways.iter().enumerate() {
            let is_longer = last.is_some_and(|last| way.under.is_none_or(|under| under > last));
            if !is_longer {
                let message = "no prompt would ever go here: shorter ones go before; write the shortest first";
                self.invalid(&format!("{path}[{number}]"), message);
            }
            last = way.under;
        }
    }

    /// Who is asked a question answers it, rightly or wrongly; or asks others, who do.
    fn answers(&mut self, path: &str, of: &[Call]) {
        for (index, call) in of.iter().enumerate() {
            let Some((service, endpoint)) = self.scenario.resolve(&call.to) else { continue };
            let mut answers = false;
            walk("", &self.scenario.services[service].endpoints[endpoint], &mut |_, step| {
                answers |= matches!(step, Step::Predict { .. }) || !step.calls().is_empty();
            });
            if !answers {
                let message = format!("{} answers no question, and so is never wrong", call.to);
                let help = "give it a step `Predict(accuracy: \"80%\")`";
                self.advise(Code::InvalidValue, format!("{path}.of[{index}]"), message, help);
            }
        }
    }

    fn vote(&mut self, path: &str, of: &[Call], enough: Option<u16>, weights: &[f64]) {
        self.answers(path, of);
        let made = self.made(&format!("{path}.of"), of);
        if made > VOTERS_MAX {
            self.invalid(&format!("{path}.of"), format!("{made} votes are more than {VOTERS_MAX}"));
        }
        if let Some(enough) = enough.filter(|enough| !(1..=made).contains(&u32::from(*enough))) {
            let message = format!("{enough} of {made} answers cannot be enough; 1 to {made} can");
            self.invalid(&format!("{path}.enough"), message);
        }
        let path = format!("{path}.weights");
        if !weights.is_empty() && weights.len() != of.len() {
            self.invalid(&path, format!("{} weights for {} calls: each has one", weights.len(), of.len()));
        }
        weights.iter().for_each(|weight| self.weight(&path, *weight));
        if !weights.is_empty() {
            self.weights(&path, weights.iter().copied(), "nobody's vote would count");
        }
    }

    /// How many calls are made at once.
    fn made(&mut self, path: &str, calls: &[Call]) -> u32 {
        let made: u32 = calls.iter().map(|call| self.scenario.times(call)).sum();
        if made == 0 {
            self.invalid(path, "there is nothing to call here");
        } else if made > u32::from(u16::MAX) {
            self.invalid(path, format!("{made} calls at once are more than {}", u16::MAX));
        }
        made
    }

    fn call(&mut self, path: &str, call: &Call) {
        self.endpoint(&format!("{path}.to"), &call.to);
        if call.times == 0 {
            self.invalid(&format!("{path}.times"), "zero calls are no call");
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
                let help = "give a workload some: `keys: Zipf(keys: 10000, exponent: 1.1)`";
                let message = "each request has a key of its own, and so would each have a limit of its own";
                self.advise(Code::InvalidValue, path, message, help);
            }
        }
        let count = self.scenario.opened(policies).len();
        if count > POLICIES_MAX {
            let message = format!("{count} policies around one call are more than {POLICIES_MAX}");
            self.invalid(path, message);
        }
    }

    pub(super) fn bundle(&mut self, name: &str, policies: &[CallPolicy]) {
        let path = format!("bundles.{}", key(name));
        self.policies(&path, policies);
        if let Some(at) = policies.iter().position(|policy| matches!(policy, CallPolicy::Bundle(_))) {
            self.invalid(&format!("{path}[{at}]"), "a bundle holds policies, not other bundles");
        }
    }
}
