//! Validates workloads: their origin, target endpoints, arrival process, keys and token counts.

use indexmap::IndexMap;
use models::policy::CallPolicy;
use models::traffic::{Arrivals, Phase, Profile, Visit};

use super::Check;
use crate::schema::Workload;
use crate::text::{Code, key};

/// The maximum rate in req/s: one request per nanosecond, which is the resolution of the clock.
const RATE_MAX: f64 = 1e9;
/// The maximum number of cycles or burst phases that a workload's request rate may go through in one run.
const SWINGS_MAX: u64 = 400_000;

impl Check<'_> {
    pub(super) fn workload(&mut self, path: &str, workload: &Workload) {
        if let Some(region) = &workload.from {
            self.region(&format!("{path}.from"), region);
        }
        self.either(path, ("from", workload.from.is_some(), false), ("origins", &workload.origins));
        self.either(path, ("to", workload.to.is_some(), workload.journey().is_none()), ("mix", &workload.mix));
        for region in workload.origins.keys() {
            self.region(&format!("{path}.origins.{}", key(region)), region);
        }
        if let Some(to) = &workload.to {
            self.endpoint(&format!("{path}.to"), to);
        }
        for to in workload.mix.keys() {
            self.endpoint(&format!("{path}.mix.{}", key(to)), to);
        }
        self.arrivals(path, workload);
        if let Some(visit) = &workload.visit {
            self.visit(&format!("{path}.visit"), workload, visit);
        }
        if let Some(keys) = &workload.keys {
            self.model(&format!("{path}.keys"), keys.validate());
        }
        for (field, tokens) in [("prompt", workload.prompt), ("output", workload.output)] {
            let path = format!("{path}.{field}");
            match tokens {
                Some(_) if workload.arrivals.bring_tokens() => {
                    self.invalid(&path, format!("`{field}` cannot be set when `arrivals` has recorded `tokens`"));
                }
                Some(tokens) => self.model(&path, tokens.validate()),
                None => {}
            }
        }
        self.policies(&format!("{path}.policies"), &workload.policies);
    }

    fn visit(&mut self, path: &str, workload: &Workload, visit: &Visit) {
        let result = visit.validate();
        if result.is_ok() {
            if !visit.steps.is_empty() && workload.users.is_none() && !visit.has_end() {
                let message = "a journey can go on for ever, or none can complete";
                let help = r#"give "done" a chance in a `next`, or use a fixed number of `users`"#;
                self.advise(Code::InvalidValue, format!("{path}.steps"), message, help);
            }
            for (field, distribution) in visit.distributions() {
                self.distribution(&format!("{path}.{field}"), distribution);
            }
        }
        self.model(path, result);
        for (name, step) in &visit.steps {
            self.endpoint(&format!("{path}.steps.{}.to", key(name)), &step.to);
        }

        if workload.users.is_some() && visit.steps.is_empty() {
            self.invalid(path, "`visit` and `users` cannot both be set, because closed-loop users never leave");
        } else if workload.arrivals.bring_work() || workload.arrivals.bring_tokens() {
            self.invalid(path, "`visit` cannot be combined with recorded `work` or `tokens`");
        } else if !visit.steps.is_empty() && (workload.to.is_some() || !workload.mix.is_empty()) {
            self.invalid(path, "a journey calls the endpoints of its `steps`, so its workload takes no `to` or `mix`");
        }
    }

    fn either(&mut self, path: &str, single: (&str, bool, bool), many: (&str, &IndexMap<String, f64>)) {
        let (field, given, needed) = single;
        let (name, weights) = many;
        if given && !weights.is_empty() {
            self.invalid(&format!("{path}.{field}"), format!("`{field}` and `{name}` cannot both be set"));
        }
        if needed && !given && weights.is_empty() {
            self.push(Code::MissingField, path, format!("a workload requires `{field}`, or `{name}` with weights"));
        }
        for (of, weight) in weights {
            self.weight(&format!("{path}.{name}.{}", key(of)), *weight);
        }
        if !weights.is_empty() {
            self.weights(&format!("{path}.{name}"), weights.values().copied(), "no entry is ever selected");
        }
    }

    fn arrivals(&mut self, path: &str, workload: &Workload) {
        match &workload.users {
            _ if workload.clients.is_some() => self.clients(path, workload),
            Some(users) => {
                if workload.rate.is_some() {
                    self.invalid(
                        &format!("{path}.rate"),
                        "`rate` and `users` cannot both be set, because closed-loop users determine the rate",
                    );
                }
                self.model(&format!("{path}.users"), users.validate());
                self.recorded(&format!("{path}.users.think"), &users.think);
            }
            None => self.open_arrivals(path, workload),
        }
    }

    /// Validates persistent clients, which each hold one connection and send a request only to open it.
    fn clients(&mut self, path: &str, workload: &Workload) {
        let Some(clients) = &workload.clients else { return };
        let own = format!("{path}.clients");
        self.model(&own, clients.validate());
        self.recorded(&format!("{own}.wait"), &clients.wait);
        let conflicts = [
            ("rate", workload.rate.is_some()),
            ("users", workload.users.is_some()),
            ("visit", workload.visit.is_some()),
            ("keys", workload.keys.is_some()),
            ("arrivals", workload.arrivals != Arrivals::default()),
        ];
        for (field, _) in conflicts.into_iter().filter(|(_, given)| *given) {
            let message =
                format!("`{field}` cannot be combined with `clients`, which only connect, each with its own key");
            self.invalid(&format!("{path}.{field}"), message);
        }
        if !workload.origins.is_empty() {
            let message = "`origins` cannot be combined with `clients`; use one workload per region, with `from`";
            self.invalid(&format!("{path}.origins"), message);
        }
        if !workload.mix.is_empty() {
            self.invalid(
                &format!("{path}.mix"),
                "`mix` cannot be combined with `clients`, which hold one connection each; use `to`",
            );
        }
        if self.scenario.expand_bundles(&workload.policies).iter().any(|policy| matches!(policy, CallPolicy::Hedge(_)))
        {
            self.invalid(
                &format!("{path}.policies"),
                "`Hedge` cannot be combined with `clients`, which hold one connection each",
            );
        }
    }

    fn open_arrivals(&mut self, path: &str, workload: &Workload) {
        if let Err((setting, error)) = self.inputs.traffic(&workload.arrivals) {
            return self.push(Code::TraceFile, &format!("{path}.arrivals.{setting}"), error);
        }
        let result = workload.arrivals.validate(&self.inputs.traffic_context(workload, self.scenario.duration));
        let about_rate = result.as_ref().is_err_and(|error| error.path().split('.').next() == Some("rate"));
        if about_rate && workload.rate.is_none() {
            self.push(Code::MissingField, path, "a workload requires a `rate`, `users`, or recorded `arrivals`");
        } else if about_rate {
            self.model(path, result);
        } else if result.is_err() {
            self.model(&format!("{path}.arrivals"), result);
        } else if let Some(rate) = &workload.rate {
            self.rate(path, rate, &workload.arrivals);
        }
    }

    /// Checks that the rate is low enough, and changes seldom enough, to simulate in reasonable time.
    fn rate(&mut self, path: &str, rate: &Profile, arrivals: &Arrivals) {
        let mut rate_max = rate.rate_max();
        let mut swings = vec![(format!("{path}.rate"), rate.period_min())];
        if let Arrivals::Bursty(bursty) = arrivals {
            rate_max *= bursty.factor_max();
            let phase =
                |(index, phase): (usize, &Phase)| (format!("{path}.arrivals.phases[{index}].mean"), Some(phase.mean));
            swings.extend(bursty.phases.iter().enumerate().map(phase));
        }
        if rate_max.is_nan() || rate_max > RATE_MAX {
            self.invalid(
                &format!("{path}.rate"),
                format!("the peak rate must be at most one request per nanosecond, found {rate_max:.0} req/s"),
            );
        }
        for (path, length) in swings {
            let Some(length) = length else { continue };
            let count = self.scenario.duration.as_nanos() / length.as_nanos();
            if count > SWINGS_MAX {
                self.invalid(
                    &path,
                    format!("a period of {length} repeats {count} times in this run; the limit is {SWINGS_MAX}"),
                );
            }
        }
    }
}
