//! Whether each expectation is about something, and about a part of the run that there is.
//!
//! Whether its figure exists is known to who measures.

use sim_core::Ratio;

use super::Check;
use crate::outages;
use crate::schema::{During, Expect};
use crate::text::{Code, did_you_mean};

/// A backstop against typing errors.
const EXPECTATIONS_MAX: usize = 1_000;

impl Check<'_> {
    pub(super) fn expectations(&mut self) {
        let scenario = self.scenario;
        self.at_most("expect", "expectations", scenario.expect.len(), EXPECTATIONS_MAX);
        for (index, expect) in scenario.expect.iter().enumerate() {
            let path = format!("expect[{index}]");
            self.during(&path, expect.during);
            match (&expect.metric, &expect.slo) {
                (Some(_), None) => self.bounds(&path, expect),
                (None, Some(workload)) => self.objective(&path, expect, workload),
                (Some(_), Some(_)) => {
                    self.invalid(&format!("{path}.slo"), "metric says what is expected already; remove one of the two")
                }
                (None, None) => self.push(
                    Code::MissingField,
                    &path,
                    "an expectation needs a `metric`, or an `slo` with the name of a workload",
                ),
            }
        }
    }

    pub(super) fn task(&mut self) {
        let Some(task) = &self.scenario.task else { return };
        self.share("task.good", task.good);
        if outages::text(&task.of).is_none() {
            let near = did_you_mean(&task.of, outages::names());
            self.invalid("task.of", format!("there is no outage `{}`: {near}", task.of));
        }
    }

    fn during(&mut self, path: &str, during: During) {
        let (scenario, path) = (self.scenario, format!("{path}.during"));
        match during {
            // A search brings its own.
            _ if during.follows_faults() && scenario.faults.is_empty() && scenario.search.is_none() => {
                self.invalid(&path, "there are no faults in this scenario; leave this out");
            }
            During::Between(from, until) if from >= until => {
                self.invalid(&path, format!("there is no time between {from} and {until}"));
            }
            // A `from` beyond the end is no mistake: the run may be a shortened one. It is inconclusive.
            During::Between(_, until) if until <= scenario.warm_up => {
                let warm_up = scenario.warm_up;
                self.invalid(&path, format!("all of this is within the warm-up of {warm_up}, which is not measured"));
            }
            _ => {}
        }
    }

    fn objective(&mut self, path: &str, expect: &Expect, workload: &str) {
        self.named_workload(&format!("{path}.slo"), workload);
        match expect.good {
            None => self.push(Code::MissingField, path, "an objective needs `good`, a share such as \"99.9%\""),
            Some(Ratio::ZERO) => self.invalid(&format!("{path}.good"), "an objective of nothing always holds"),
            Some(good) => self.share(&format!("{path}.good"), good),
        }
        for (name, limit) in [("below", &expect.below), ("above", &expect.above)] {
            if limit.is_some() {
                let message = "this goes with `metric`; an objective has `good` and `within`";
                self.invalid(&format!("{path}.{name}"), message);
            }
        }
    }

    fn bounds(&mut self, path: &str, expect: &Expect) {
        for (name, given) in [("good", expect.good.is_some()), ("within", expect.within.is_some())] {
            if given {
                self.invalid(&format!("{path}.{name}"), "this goes with `slo`; a metric has `below` and `above`");
            }
        }
        if expect.below.is_none() && expect.above.is_none() {
            self.push(Code::MissingField, path, "an expectation needs `below`, `above` or both");
        }
    }
}
