//! Validates the entries of `expect` (their fields and time ranges) and the scenario's `task`.
//!
//! Metric names are checked later, by the crate that produces the metrics.

use sim_core::Ratio;

use super::Check;
use crate::outages;
use crate::schema::{During, Expect};
use crate::text::{Code, did_you_mean};

/// The maximum number of `expect` entries. It is generous, and meant only to catch mistakes.
const EXPECTATIONS_MAX: usize = 20_000;
/// The maximum number of distinct `during` time windows. Each needs memory for its own histograms.
const WINDOWS_MAX: usize = 2_000;

impl Check<'_> {
    pub(super) fn expectations(&mut self) {
        let scenario = self.scenario;
        self.at_most("expect", "expectations", scenario.expect.len(), EXPECTATIONS_MAX);
        if let Some(least) = scenario.min_resilience_score {
            self.share("min_resilience_score", least);
        }
        let windows: std::collections::BTreeSet<String> =
            scenario.expect.iter().map(|check| check.during.to_string()).collect();
        self.at_most("expect", "different values of `during`", windows.len(), WINDOWS_MAX);
        for (index, expect) in scenario.expect.iter().enumerate() {
            let path = format!("expect[{index}]");
            self.during(&path, expect.during);
            match (&expect.metric, &expect.slo) {
                (Some(_), None) => self.bounds(&path, expect),
                (None, Some(workload)) => self.objective(&path, expect, workload),
                (Some(_), Some(_)) => self.invalid(&format!("{path}.slo"), "`metric` and `slo` cannot both be set"),
                (None, None) => self.push(
                    Code::MissingField,
                    &path,
                    "an expectation requires a `metric`, or an `slo` that names a workload",
                ),
            }
        }
    }

    pub(super) fn task(&mut self) {
        let Some(task) = &self.scenario.task else { return };
        self.share("task.good", task.good);
        if outages::text(&task.of).is_none() {
            let near = did_you_mean(&task.of, outages::names());
            self.invalid("task.of", format!("unknown outage `{}`: {near}", task.of));
        }
    }

    fn during(&mut self, path: &str, during: During) {
        let scenario = self.scenario;
        let path = format!("{path}.during");
        match during {
            // Without faults, the time before them is the whole run.
            During::BeforeFaults => {}
            // A window relative to faults requires faults, unless the scenario has a `search`, which generates its own.
            _ if during.follows_faults() && scenario.faults.is_empty() && scenario.search.is_none() => {
                self.invalid(&path, "`during` refers to faults, but the scenario has none");
            }
            During::Between(from, until) if from >= until => {
                self.invalid(&path, format!("the range must end after it starts, found {from} to {until}"));
            }
            // Check only `until`. A `from` after the end of the run is allowed, because the run may have been
            // shortened, and merely makes the check inconclusive.
            During::Between(_, until) if until <= scenario.warm_up => {
                let warm_up = scenario.warm_up;
                self.invalid(&path, format!("the range must end after the warm-up ({warm_up}), which is not measured"));
            }
            _ => {}
        }
    }

    fn objective(&mut self, path: &str, expect: &Expect, workload: &str) {
        self.named_workload(&format!("{path}.slo"), workload);
        match expect.good {
            None => self.push(Code::MissingField, path, "an SLO requires `good`, a percentage such as \"99.9%\""),
            Some(Ratio::ZERO) => self.invalid(&format!("{path}.good"), "`good` must be greater than 0%"),
            Some(good) => self.share(&format!("{path}.good"), good),
        }
        for (name, limit) in [("below", &expect.below), ("above", &expect.above)] {
            if limit.is_some() {
                let message = format!("`{name}` applies only to `metric`; an `slo` takes `good` and `within`");
                self.invalid(&format!("{path}.{name}"), message);
            }
        }
    }

    fn bounds(&mut self, path: &str, expect: &Expect) {
        for (name, given) in [("good", expect.good.is_some()), ("within", expect.within.is_some())] {
            if given {
                self.invalid(
                    &format!("{path}.{name}"),
                    format!("`{name}` applies only to `slo`; a `metric` takes `below` and `above`"),
                );
            }
        }
        if expect.below.is_none() && expect.above.is_none() {
            self.push(Code::MissingField, path, "an expectation requires `below`, `above` or both");
        }
    }
}
