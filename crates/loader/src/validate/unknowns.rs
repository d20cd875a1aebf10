//! Validates `unknowns`. The scenario must be valid at both ends of each range.

use sim_core::SimDuration;

use super::Check;
use crate::schema::UnknownRange;
use crate::text::key;
use crate::unknown_values::assume;

/// The highest factor or count in a range.
const HIGH_MAX: f64 = 1_000.0;
const UNKNOWNS_MAX: usize = 100;

impl Check<'_> {
    pub(super) fn unknowns(&mut self) {
        let (scenario, inputs) = (self.scenario, self.inputs);
        let unknowns = inputs.open_unknowns(scenario);
        self.at_most("unknowns", "unknowns", unknowns.len(), UNKNOWNS_MAX);
        for (name, unknown) in unknowns {
            let path = format!("unknowns.{}.range", key(name));
            let services = match &unknown.range {
                UnknownRange::CpuTime { of: one, .. }
                | UnknownRange::LockShare { of: one, .. }
                | UnknownRange::Calls { to: one, .. } => vec![one],
                UnknownRange::RoundTrips { from, to, .. } => vec![from, to],
                UnknownRange::CpuShare { of, .. }
                | UnknownRange::WaitTime { of, .. }
                | UnknownRange::StartupTime { of, .. }
                | UnknownRange::MemoryUse { of, .. } => of.iter().collect(),
                UnknownRange::TimeIn { of, from, .. } => of.iter().chain([from]).collect(),
                _ => Vec::new(),
            };
            for service in services {
                self.named(&path, "service", service, &scenario.services);
            }
            let ends = match unknown.range {
                UnknownRange::HostCores { low, high }
                | UnknownRange::Copies { low, high, .. }
                | UnknownRange::Calls { low, high, .. } => Some((f64::from(low), f64::from(high))),
                UnknownRange::ServiceTime { low, high }
                | UnknownRange::CpuTime { low, high, .. }
                | UnknownRange::CpuShare { low, high, .. }
                | UnknownRange::MemoryUse { low, high, .. } => Some((low, high)),
                UnknownRange::StartupTime { low, high, .. } => Some((low.as_secs_f64(), high.as_secs_f64())),
                UnknownRange::RoundTrips { low, high, .. } => Some((f64::from(low.max(1)), f64::from(high))),
                UnknownRange::TimeIn { low, high, .. } | UnknownRange::LockShare { low, high, .. } => {
                    Some((if low == 0.0 { high } else { low }, high))
                }
                UnknownRange::WaitTime { low, high, .. } => {
                    Some((if low == SimDuration::ZERO { high } else { low }.as_secs_f64(), high.as_secs_f64()))
                }
                UnknownRange::Setting { .. } => None,
            };
            if ends.is_some_and(|(low, high)| !(low > 0.0 && low <= high && high <= HIGH_MAX)) {
                self.invalid(&path, format!("`low` must be above 0, and `high` must be from `low` to {HIGH_MAX}"));
            }
            if matches!(unknown.range, UnknownRange::CpuShare { high, .. } | UnknownRange::TimeIn { high, .. } | UnknownRange::LockShare { high, .. } if high > 1.0)
            {
                self.invalid(&path, "`high` must be at most 1".to_owned());
            }
            if matches!(unknown.range, UnknownRange::TimeIn { cpu_share, .. } if !(0.0..=1.0).contains(&cpu_share)) {
                self.invalid(&path, "`cpu_share` must be from 0 to 1".to_owned());
            }
            let values = if self.problems.is_empty() { unknown.range.values() } else { Vec::new() };
            let mut ends = values.first().into_iter().chain(values.last());
            let error =
                |value: &String| Some((value.clone(), assume(scenario, inputs, &[(&unknown.range, value)]).err()?));
            if let Some((value, error)) = ends.find_map(error) {
                self.invalid(&path, format!("the scenario is invalid with the value {value}: {error}"));
            }
        }
    }
}
