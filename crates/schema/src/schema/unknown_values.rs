//! Describes an [unknown](super::Unknown), and lists the values that it can take.

use sim_core::SimDuration;

use super::UnknownRange;

/// The number of steps into which a range is divided.
const STEPS: u32 = 32;
/// The number of services that a message names.
const NAMED_MAX: usize = 3;

impl UnknownRange {
    /// What varies, as a noun phrase.
    pub fn subject(&self) -> String {
        match self {
            UnknownRange::Setting { path, .. } => format!("`{path}`"),
            UnknownRange::HostCores { .. } => "the number of cores of the host".to_owned(),
            UnknownRange::ServiceTime { .. } => "the factor on all service times".to_owned(),
            UnknownRange::CpuTime { of, .. } => format!("the factor on the CPU time of {of}"),
            UnknownRange::Calls { to, .. } => format!("the number of calls to {to} in a row"),
            UnknownRange::RoundTrips { from, to, .. } => {
                format!("the number of extra round trips to {to} in a request of {from}")
            }
            UnknownRange::CpuShare { of, .. } => format!("the fraction of the time in {} that is CPU time", names(of)),
            UnknownRange::TimeIn { of, from, .. } => {
                format!("the fraction of the time of {from} that is spent in {}", names(of))
            }
            UnknownRange::LockShare { of, .. } => format!("the fraction of the time in {of} that holds a lock"),
            UnknownRange::WaitTime { of, .. } => format!("the time that a request waits in {}", names(of)),
            UnknownRange::Copies { of, .. } => format!("the number of copies of each record in {of}"),
            UnknownRange::StartupTime { of, .. } => format!("the start-up time of {}", names(of)),
            UnknownRange::MemoryUse { of, .. } => format!("the fraction of the memory limit in use by {}", names(of)),
        }
    }

    /// Values from the most favourable end of the range to the other. There is at least one.
    pub fn values(&self) -> Vec<String> {
        let counts = |best: u32, worst: u32| between(best.into(), worst.into(), &|value| format!("{value:.0}"));
        match self {
            UnknownRange::Setting { best, worst, .. } => settings_between(best, worst),
            UnknownRange::HostCores { low, high } | UnknownRange::Copies { low, high, .. } => counts(*high, *low),
            UnknownRange::Calls { low, high, .. } | UnknownRange::RoundTrips { low, high, .. } => counts(*low, *high),
            UnknownRange::ServiceTime { low, high }
            | UnknownRange::CpuTime { low, high, .. }
            | UnknownRange::TimeIn { low, high, .. }
            | UnknownRange::LockShare { low, high, .. }
            | UnknownRange::CpuShare { low, high, .. }
            | UnknownRange::MemoryUse { low, high, .. } => between(*low, *high, &rounded),
            UnknownRange::StartupTime { low, high, .. } | UnknownRange::WaitTime { low, high, .. } => {
                between(low.as_secs_f64(), high.as_secs_f64(), &|seconds| format!("{}s", rounded(seconds)))
            }
        }
    }

    /// Whether the larger values are the favourable ones. A `Setting` counts as one for which they are not.
    pub fn is_more_better(&self) -> bool {
        matches!(self, UnknownRange::HostCores { .. } | UnknownRange::Copies { .. })
    }

    /// The words that put a limit on the value from the unfavourable side.
    pub fn limit_words(&self) -> &'static str {
        match self {
            _ if self.is_more_better() => "at least",
            UnknownRange::Setting { .. } => "no worse than",
            _ => "at most",
        }
    }
}

fn names(services: &[String]) -> String {
    match services.split_last() {
        Some((last, [])) => last.clone(),
        Some((last, others)) if others.len() < NAMED_MAX => format!("{} and {last}", others.join(", ")),
        Some((_, others)) => format!("{} and {} other services", others[0], others.len()),
        None => "no service".to_owned(),
    }
}

/// The distinct texts of values from `best` to `worst`. They differ by equal factors, unless an end is zero.
fn between(best: f64, worst: f64, text: &dyn Fn(f64) -> String) -> Vec<String> {
    let value = |step: u32| {
        let share = f64::from(step) / f64::from(STEPS);
        if best * worst > 0.0 { best * libm::pow(worst / best, share) } else { best + share * (worst - best) }
    };
    let mut values: Vec<String> = (0..=STEPS).map(|step| text(value(step))).collect();
    values.dedup();
    values
}

/// `value` with three significant digits.
fn rounded(value: f64) -> String {
    format!("{value:.2e}").parse::<f64>().unwrap_or(value).to_string()
}

/// The values of a setting. There are some between the ends if both are durations, or numbers with the same unit.
fn settings_between(best: &str, worst: &str) -> Vec<String> {
    fn split(text: &str) -> Option<(f64, &str)> {
        let (number, unit) =
            text.split_at(text.find(|own: char| !own.is_ascii_digit() && own != '.').unwrap_or(text.len()));
        Some((number.parse().ok()?, unit))
    }
    let seconds = |text: &str| text.parse::<SimDuration>().ok().map(SimDuration::as_secs_f64);
    let is_whole = |text: &str| text.parse::<u64>().is_ok();
    let values = match (split(best).zip(split(worst)), seconds(best).zip(seconds(worst))) {
        (Some(((from, _), (to, _))), _) if is_whole(best) && is_whole(worst) => {
            between(from, to, &|value| format!("{value:.0}"))
        }
        (Some(((from, unit), (to, other))), _) if unit == other => {
            between(from, to, &|value| format!("{}{unit}", rounded(value)))
        }
        (_, Some((from, to))) => between(from, to, &|value| format!("{}s", rounded(value))),
        _ => Vec::new(),
    };
    let inner = values.get(1..values.len().saturating_sub(1)).unwrap_or_default();
    [&[best.to_owned()], inner, &[worst.to_owned()]].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_setting_has_values_between_its_ends_if_they_are_quantities() {
        assert_eq!(settings_between("4", "1"), ["4", "3", "2", "1"]);
        assert_eq!(settings_between("RoundRobin", "Random"), ["RoundRobin", "Random"]);
        for (best, worst, middle) in [("10/s", "1000/s", "100/s"), ("15s", "1min", "30s"), ("0%", "10%", "5%")] {
            let values = settings_between(best, worst);
            assert_eq!([&values[0], &values[16], &values[32]], [best, middle, worst]);
        }
    }
}
