//! Writes the rate and the mix of each workload, and a latency threshold that the recording meets.

use super::Writer;
use super::patch::{Mentions, Patch};
use super::ron::{Item, group, quoted};
use crate::base_scenario::workload_path;
use crate::duration_statistics::quantile;
use crate::formatting::{duration, significant};
use crate::inferred_model::Workload;
use crate::load_profile::rate_text;
use crate::structure::guessed_keys;

/// The smallest weight of an endpoint in a mix, in percent.
const WEIGHT_MIN: f64 = 1e-4;
/// The round values, in seconds, from which a workload's SLO latency threshold is chosen.
const ROUND_THRESHOLDS_S: [f64; 8] = [1.0, 2.0, 3.0, 5.0, 10.0, 20.0, 30.0, 60.0];
/// A latency threshold is at least this multiple of the measured p99.
const P99_HEADROOM: f64 = 2.0;

impl Writer<'_, '_> {
    /// Writes the measured workloads to `patch`. Returns the `expect` entries to add for new workloads.
    pub(super) fn workloads(&self, patch: &mut Patch<'_, '_>) -> Vec<Item> {
        let keys = (!self.model.caches.is_empty())
            .then(|| Item::new(format!("Uniform(keys: {})", guessed_keys(self.base))).guessed());
        let mentions = if self.model.obsolete_workloads.is_empty() { Mentions::default() } else { patch.mentions() };
        for (name, own) in &self.base.scenario.workloads {
            let path = workload_path(name);
            let checks = self.guessed_checks(name);
            let skipped: Vec<&str> = checks.iter().chain([&path]).map(String::as_str).collect();
            if self.model.obsolete_workloads.contains(name) && !patch.has_mention(&mentions, name, &skipped) {
                skipped.iter().for_each(|path| patch.remove(path));
                continue;
            }
            let measured = self.model.workloads.iter().find(|workload| workload.name == *name);
            self.update(&path, own, measured, patch);
            if let Some(keys) = keys.clone().filter(|_| self.base.is_unknown(&format!("{path}.keys"))) {
                patch.set(&path, "keys", keys);
            }
            for check in checks.iter().map(|check| format!("{check}.within")) {
                let current = self
                    .base
                    .text(&check)
                    .and_then(|text| text.trim_matches('"').parse::<sim_core::SimDuration>().ok());
                if let Some(within) =
                    measured.map(threshold).filter(|within| current.is_some_and(|own| own.as_secs_f64() < *within))
                {
                    patch.replace(&check, &Item::new(quoted(&duration(within))).guessed());
                }
            }
        }
        self.extend_duration(patch);
        let is_new = |workload: &&Workload| {
            !self.base.scenario.workloads.contains_key(&workload.name) && !workload.mix.is_empty()
        };
        let entry = |workload: &Workload| {
            let guessed = || Item::new(quoted(&rate_text(self.model.guessed_rate(workload)))).guessed();
            let rate = rate(workload).unwrap_or_else(guessed).named("rate");
            let fields = [self.targets(workload), rate].into_iter().chain(keys.clone().map(|keys| keys.named("keys")));
            group("(", fields.collect()).named(&quoted(&workload.name))
        };
        patch.extend("workloads", "{", self.model.workloads.iter().filter(is_new).map(entry).collect());
        let check = |workload: &Workload| {
            let text = format!(
                "(slo: {}, good: \"99%\", within: \"{}\")",
                quoted(&workload.name),
                duration(threshold(workload))
            );
            Item::new(text).guessed()
        };
        self.model.workloads.iter().filter(is_new).map(check).collect()
    }

    fn update(
        &self,
        path: &str,
        own: &gameday_loader::schema::Workload,
        measured: Option<&Workload>,
        patch: &mut Patch<'_, '_>,
    ) {
        let rate_path = format!("{path}.rate");
        if let Some(rate) = measured.and_then(rate).filter(|_| self.base.is_open(&rate_path)) {
            patch.replace(&rate_path, &rate);
        }
        let weight = |to: &String| format!("{path}.mix.{}", gameday_loader::text::key(to));
        let is_open = own.mix.len() <= 1
            || self.base.is_open(&format!("{path}.mix"))
            || own.mix.keys().all(|to| self.base.is_open(&weight(to)));
        let targets: Vec<usize> = own
            .targets()
            .iter()
            .filter_map(|(_, to)| self.base.scenario.resolve(to))
            .map(|(service, index)| self.of_base(service, index))
            .collect();
        let is_same =
            |measured: &Workload| matches!((&measured.mix[..], &targets[..]), ([(new, _)], [old]) if new == old);
        match measured.filter(|measured| is_open && !measured.mix.is_empty() && !is_same(measured)) {
            Some(measured) => patch.replace_field(
                &format!("{path}.{}", if own.to.is_some() { "to" } else { "mix" }),
                &self.targets(measured),
            ),
            None => targets.into_iter().for_each(|target| _ = self.refer(target)),
        }
    }

    /// Extends the scenario's `duration` to the length of the recording if the load profile would otherwise be cut off,
    /// so that a run reaches the recorded peak.
    fn extend_duration(&self, patch: &mut Patch<'_, '_>) {
        let is_written = |workload: &&Workload| {
            let path = format!("{}.rate", workload_path(&workload.name));
            self.base.span(&path).is_none() || self.base.is_open(&path)
        };
        let profiles = self.model.workloads.iter().filter(is_written).filter_map(|workload| workload.profile.as_ref());
        let is_cut = |profile: &&crate::load_profile::LoadProfile| {
            profile.steps.last().is_some_and(|(start, _)| *start >= self.base.scenario.duration.as_secs_f64())
        };
        if let Some(seconds) = profiles.filter(is_cut).map(|profile| profile.seconds.ceil() as u64).max() {
            let duration = quoted(&sim_core::SimDuration::from_secs(seconds).to_string());
            patch.replace("duration", &Item::new(duration).measured("the length of the recording, whose rate changes"));
        }
    }

    /// Writes a workload's `to` field if it calls one endpoint, or else its weighted `mix`.
    fn targets(&self, workload: &Workload) -> Item {
        if let [(only, _)] = workload.mix[..] {
            return Item::new(self.refer(only)).named("to");
        }
        let mut mix = workload.mix.clone();
        mix.sort_by(|a, b| b.1.total_cmp(&a.1));
        let entry = |(endpoint, share): &(usize, f64)| {
            Item::new(significant(100.0 * share, 3).max(WEIGHT_MIN).to_string()).named(&self.refer(*endpoint))
        };
        group("{", mix.iter().map(entry).collect()).named("mix").measured(&workload.source)
    }
}

fn rate(workload: &Workload) -> Option<Item> {
    workload.profile.as_ref().map(|profile| Item::new(profile.text()).measured(&workload.source))
}

/// A round latency threshold in seconds, of at least twice the measured p99.
fn threshold(workload: &Workload) -> f64 {
    let p99 = workload.observed.latency.as_ref().map_or(0.0, |latency| quantile(&latency.samples, 0.99));
    let round = ROUND_THRESHOLDS_S.into_iter().find(|seconds| *seconds >= P99_HEADROOM * p99);
    round.unwrap_or((P99_HEADROOM * p99).ceil())
}
