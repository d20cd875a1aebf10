//! Chooses the size of the traffic surge with which a review tests a service's capacity.
//!
//! If the load and service time are measured, the surge doubles the load. Guessed values leave a system almost idle, so
//! doubling would not reveal lost capacity. In that case the surge is sized to bring the old version to 70%
//! utilisation.

use gameday_loader::Loaded;
use gameday_loader::schema::{Step, walk};
use gameday_loader::text::key;
use gameday_studies::trials::guessed_values::{changed, has_guessed_rate};
use gameday_studies::trials::results::Trial;
use gameday_studies::trials::runner::{Halt, TrialRunner};
use gameday_studies::trials::{guessed_values, rounded};
use gameday_syntax::tree::Item;

use super::drill::{baseline_overrides, mean_rates};
use super::shared_conditions::Candidate;

/// The utilisation that a surge aims for in the old version of a service, at its maximum replica count.
const PEAK: f64 = 0.7;
/// The load multiplier of a surge when the load is measured.
const FACTOR: f64 = 2.0;
const FACTOR_MAX: f64 = 100.0;
/// A guessed service time is lengthened until a replica's capacity falls to this many requests per second, so that a
/// surge needs fewer requests.
const REPLICA_RATE: f64 = 20.0;
/// The maximum factor by which a guessed service time is lengthened.
const STRETCH_MAX: f64 = 100.0;
/// The maximum number of trial runs for tuning the surge to the peak utilisation.
const PROBES: usize = 3;
/// A surge is sized for at most this multiple of the current replicas.
const SCALE_OUT_MAX: f64 = 10.0;
/// When applying [`SCALE_OUT_MAX`], the current replica count is taken as at least this value.
const SCALE_OUT_BASE_MIN: f64 = 3.0;
/// A surge is large enough once the utilisation is within this fraction of [`PEAK`].
const PEAK_TOLERANCE: f64 = 0.1;
/// Above this utilisation a service counts as saturated, so its utilisation understates the offered load.
const SATURATED: f64 = 0.95;
/// When a service is saturated, its offered load is estimated as this multiple of its utilisation.
const SATURATED_LOAD_FACTOR: f64 = 2.0;
/// When a traffic surge is sized, a guessed service time is never scaled below this fraction of its original value.
const STRETCH_MIN: f64 = 0.01;

#[derive(Clone, Debug, PartialEq)]
pub(super) struct Surge {
    pub(super) service: String,
    /// The surge's peak rate, as a multiple of the normal load.
    factor: f64,
    /// The factor by which the surge multiplies this service's guessed CPU time. The guessed CPU times of other
    /// services are reduced as the load grows.
    stretch: f64,
    pub(super) is_scaled: bool,
    /// Whether the surge is sized to a target utilisation, because the load or service time is guessed.
    pub(super) is_guessed: bool,
}

impl Surge {
    /// Sizes the traffic surge for the service `name` of the old version, `base`. `idle` is a run of `base` without a
    /// fault.
    pub(super) fn size(
        runner: &TrialRunner<'_>,
        base: &Candidate,
        idle: &Trial,
        name: &str,
        is_scaled: bool,
    ) -> Result<Option<Surge>, Halt> {
        let Ok(loaded @ Loaded { scenario, .. }) = &base.loaded else { return Ok(None) };
        let Some(service) = scenario.services.get(name).filter(|_| mean_rates(scenario).next().is_some()) else {
            return Ok(None);
        };
        let mut surge = Surge { service: name.to_owned(), factor: FACTOR, stretch: 1.0, is_scaled, is_guessed: false };
        let is_rate_guessed = has_guessed_rate(loaded);
        let is_work_guessed = guessed_work(loaded).iter().any(|(own, ..)| own == name);
        let busy = |trial: &Trial| trial.utilisation(name).map(|percent| percent / 100.0).filter(|share| *share > 0.0);
        let (Some(mut utilisation), true) = (busy(idle), is_rate_guessed || is_work_guessed) else {
            return Ok(Some(surge));
        };
        let replicas = idle.metric("service", name, "replicas.mean").unwrap_or(service.replica_count().into());
        let most = service.autoscaler.limits().map_or(replicas, |limits| {
            f64::from(limits.max).clamp(1.0, SCALE_OUT_MAX * replicas.max(SCALE_OUT_BASE_MIN))
        });
        let per_replica = idle.metric("service", name, "rate").unwrap_or(0.0) / replicas / utilisation;
        utilisation *= FACTOR * replicas / most;
        surge.is_guessed = true;
        for _ in 0..PROBES {
            surge.grow(PEAK / utilisation, [is_rate_guessed, is_work_guessed], per_replica / REPLICA_RATE);
            let path = format!("services.{}", key(name));
            let fixed = [format!("{path}.autoscaler=None"), format!("{path}.replicas={}", most.round())];
            let rates =
                mean_rates(scenario).map(|(path, rate)| format!("{path}.rate={}/s", rounded(rate * surge.factor)));
            let run = ["duration=30s", "warm_up=5s"].map(String::from).into_iter().chain(rates).chain(fixed);
            let overrides =
                baseline_overrides(loaded, false).into_iter().chain(surge.work(loaded)).chain(run).collect();
            match busy(&runner.run(&base.template, &[overrides], 1)?[0]) {
                Some(found) if (found / PEAK - 1.0).abs() > PEAK_TOLERANCE => {
                    utilisation = if found > SATURATED { SATURATED_LOAD_FACTOR * found } else { found }
                }
                _ => break,
            }
        }
        Ok(Some(surge))
    }

    /// Resizes the surge so that the service's utilisation is multiplied by `ratio`. It does so by scaling the request
    /// rate or the service time, whichever is guessed.
    fn grow(&mut self, ratio: f64, [is_rate_guessed, is_work_guessed]: [bool; 2], stretch_wanted: f64) {
        let total = self.factor * self.stretch * ratio;
        let most = if is_rate_guessed { stretch_wanted.clamp(1.0, STRETCH_MAX) } else { STRETCH_MAX };
        self.stretch = if is_work_guessed { rounded((total / FACTOR).min(most).max(STRETCH_MIN)) } else { 1.0 };
        self.factor = if is_rate_guessed { rounded((total / self.stretch).clamp(1.0, FACTOR_MAX)) } else { FACTOR };
    }

    pub(super) fn describe(&self) -> String {
        match self.is_guessed {
            true => format!("traffic rises until the old {} would be 70% busy at its largest size", self.service),
            false => "traffic doubles".to_owned(),
        }
    }

    /// Returns the overrides that ramp the load up to the surge's peak. With an autoscaler, the ramp starts later and
    /// is slower, so that the autoscaler can settle and then keep up.
    pub(super) fn overrides(&self, loaded: &Loaded) -> Vec<String> {
        let [start, top, end] = if self.is_scaled { [360, 600, 720] } else { [10, 40, 100] };
        let ramp = |(path, rate): (String, f64)| {
            let [usual, peak] = [rate, rate * self.factor].map(rounded);
            format!(
                "{path}.rate=Ramp([(\"0s\", \"{usual}/s\"), (\"{start}s\", \"{usual}/s\"), (\"{top}s\", \"{peak}/s\")])"
            )
        };
        let times = [format!("warm_up={start}s"), format!("duration={end}s")];
        mean_rates(&loaded.scenario).map(ramp).chain(times).chain(self.work(loaded)).collect()
    }

    /// Returns the overrides for a constant load at which the old version of the service has 50% utilisation.
    pub(super) fn half_busy(&self, loaded: &Loaded) -> Vec<String> {
        let constant =
            |(path, rate): (String, f64)| format!("{path}.rate={}/s", rounded(rate * self.factor * 0.5 / PEAK));
        mean_rates(&loaded.scenario).map(constant).chain(self.work(loaded)).collect()
    }

    /// Returns the overrides that rescale the guessed `Work` steps for this surge.
    fn work(&self, loaded: &Loaded) -> Vec<String> {
        let change = |(service, path, step): (String, String, Item)| {
            let factor = if service == self.service { self.stretch } else { 1.0 / self.factor.max(1.0) };
            format!("{path}={}", changed(&step, &|value| value.scaled(factor)).compact())
        };
        if self.is_guessed { guessed_work(loaded).into_iter().map(change).collect() } else { Vec::new() }
    }
}

/// The service, the path and the value of each `Work` step that has a guess.
fn guessed_work(loaded: &Loaded) -> Vec<(String, String, Item)> {
    let scenario = guessed_values::tree(loaded);
    let mut found = Vec::new();
    for (name, service) in &loaded.scenario.services {
        for (endpoint, steps) in &service.endpoints {
            walk(&format!("services.{}.endpoints.{}", key(name), key(endpoint)), steps, &mut |path, step| {
                let written = scenario.find(path).filter(|own| matches!(step, Step::Work(_)) && own.has_guess());
                found.extend(written.map(|step| (name.clone(), path.to_owned(), step.clone())));
            });
        }
    }
    found
}
