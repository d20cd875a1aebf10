//! Builds the scenario overrides that scale the load of workloads.

use gameday_loader::schema::{Scenario, Workload};
use gameday_loader::text::{self, did_you_mean, key};
use gameday_studies::trials::results::Trial;
use gameday_studies::trials::rounded;
use gameday_studies::trials::runner::Error;
use models::traffic::{Arrivals, Profile};
use sim_core::{Rate, Ratio, SimDuration, Time};

/// The workloads that a capacity analysis scales.
pub(crate) struct Load<'a> {
    scenario: &'a Scenario,
    workloads: Vec<(&'a String, &'a Workload)>,
}

impl<'a> Load<'a> {
    /// Selects the workload with this `name`, or all workloads if it is `None`.
    pub(crate) fn new(scenario: &'a Scenario, name: Option<&str>) -> Result<Load<'a>, Error> {
        let workloads: Vec<_> =
            scenario.workloads.iter().filter(|(own, _)| name.is_none_or(|name| name == *own)).collect();
        match name {
            _ if !workloads.is_empty() => Ok(Load { scenario, workloads }),
            None => Err(Error::Unsuitable("the scenario has no workloads, so it has no load to scale".to_owned())),
            Some(name) => {
                let help = did_you_mean(name, scenario.workloads.keys().map(String::as_str));
                Err(Error::Unsuitable(format!("unknown workload {name:?}: {help}")))
            }
        }
    }

    /// The (kind, name) under which to look up metrics for these workloads: the workload if there is only one, or else
    /// the whole run.
    pub(crate) fn subject(&self) -> (&'static str, &str) {
        if let [(name, _)] = self.workloads[..] { ("workload", name) } else { ("run", "") }
    }

    /// The overrides that multiply the load by `factor`.
    pub(crate) fn scaled(&self, factor: f64) -> Vec<String> {
        let count = |count: u32| (f64::from(count) * factor).round().max(1.0).to_string();
        let ratio = |ratio: Ratio| format!("\"{}\"", Ratio::new(rounded(ratio.fraction() * factor)));
        let scale = |(name, workload): &(&String, &Workload)| {
            let (field, value) = match (&workload.rate, &workload.users, &workload.clients, &workload.arrivals) {
                (Some(profile), ..) => ("rate", written(&scaled(profile, factor))),
                (_, Some(users), ..) => ("users.count", count(users.count)),
                (_, _, Some(clients), _) => ("clients.count", count(clients.count)),
                (.., Arrivals::Counts(counts)) => ("arrivals.scale", ratio(counts.scale)),
                (.., Arrivals::Times(times)) => ("arrivals.speed", ratio(times.speed)),
                (.., Arrivals::Herd(herd)) => ("arrivals.count", count(herd.count)),
                _ => return None,
            };
            Some(format!("workloads.{}.{field}={value}", key(name)))
        };
        self.workloads.iter().filter_map(scale).collect()
    }

    /// Returns overrides that give each workload a constant rate of `factor` times its peak. `overload` adds a spike,
    /// given as (multiple of the peak, start, duration). `None` unless every workload has a `rate`.
    pub(crate) fn held(&self, factor: f64, overload: Option<(f64, SimDuration, SimDuration)>) -> Option<Vec<String>> {
        let hold = |(name, workload): (&String, &Workload)| {
            let peak = self.peak(workload.rate.as_ref()?);
            let rate = |factor: f64| Rate::per_second(rounded(peak * factor));
            let rise = SimDuration::ZERO;
            let fall = SimDuration::ZERO;
            let profile = match overload {
                _ if !self.workloads.iter().any(|(own, _)| *own == name) => Profile::Constant(rate(1.0)),
                Some((high, at, hold)) => Profile::Spike { base: rate(factor), peak: rate(high), at, rise, hold, fall },
                None => Profile::Constant(rate(factor)),
            };
            Some(format!("workloads.{}.rate={}", key(name), written(&profile)))
        };
        self.scenario.workloads.iter().map(hold).collect()
    }

    /// Returns the peak request rate when the load is multiplied by `factor`. A workload without a configured rate
    /// contributes the mean rate measured in `trial`.
    pub(crate) fn rate(&self, factor: f64, trial: &Trial) -> f64 {
        let rate = |(name, workload): &(&String, &Workload)| match &workload.rate {
            Some(profile) => {
                factor * self.peak(profile) * workload.visit.as_ref().map_or(1.0, |visit| visit.mean_requests())
            }
            None => trial.metric("workload", name, "rate").unwrap_or(0.0),
        };
        self.workloads.iter().map(rate).sum()
    }

    /// The names of the workloads that have no rate.
    pub(crate) fn without_rate(&self) -> Vec<&str> {
        self.workloads.iter().filter(|(_, workload)| workload.rate.is_none()).map(|(name, _)| name.as_str()).collect()
    }

    /// The rate of the busiest sampling interval.
    fn peak(&self, profile: &Profile) -> f64 {
        let step = self.scenario.step();
        let steps = 0..self.scenario.duration.as_nanos().div_ceil(step.as_nanos());
        let mean = |at: u64| profile.rate_mean(Time::ZERO + step * at, Time::ZERO + step * (at + 1));
        if let Profile::Constant(rate) = profile { rate.as_per_second() } else { steps.map(mean).fold(0.0, f64::max) }
    }
}

fn scaled(profile: &Profile, factor: f64) -> Profile {
    let mut profile = profile.clone();
    let rates: Vec<&mut Rate> = match &mut profile {
        Profile::Constant(rate) | Profile::Wave { mean: rate, .. } | Profile::Shaped { rate, .. } => vec![rate],
        Profile::Steps(points) | Profile::Ramp(points) => points.iter_mut().map(|(_, rate)| rate).collect(),
        Profile::Spike { base, peak, .. } => vec![base, peak],
        Profile::Sum(parts) => return Profile::Sum(parts.iter().map(|part| scaled(part, factor)).collect()),
    };
    rates.into_iter().for_each(|rate| *rate = Rate::per_second(rounded(rate.as_per_second() * factor)));
    profile
}

/// Formats a load profile on one line, for use as the value of an override.
fn written(profile: &Profile) -> String {
    match profile {
        Profile::Constant(rate) => rate.to_string(),
        _ => text::write("", profile).split_whitespace().collect::<Vec<_>>().join(" "),
    }
}
