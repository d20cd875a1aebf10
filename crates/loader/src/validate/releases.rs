//! Validates releases: their service, start time, version and rollout strategy.

use sim_core::Ratio;

use super::Check;
use crate::schema::{Release, Service, UnderLoad, Version, When};
use crate::text::{Code, key};

/// The maximum number of releases in a scenario. It is meant only to catch mistakes.
const RELEASES_MAX: usize = 200;

impl Check<'_> {
    pub(super) fn releases(&mut self) {
        let scenario = self.scenario;
        self.at_most("releases", "releases", scenario.releases.len(), RELEASES_MAX);
        for (name, service) in &scenario.services {
            if let Some(rollout) = &service.rollout {
                self.model(&format!("services.{name}.rollout"), rollout.validate());
            }
        }
        for (index, release) in scenario.releases.iter().enumerate() {
            let path = format!("releases[{index}]");
            self.release(&path, index, release);
            let name = self.layout.releases[index].clone();
            let is_for_gitops = |service: &Service| service.gitops.is_some() && service.is_at(release);
            if !scenario.services.get(&release.service).is_some_and(is_for_gitops) {
                self.release_start(&path, &name, release);
            }
        }
        self.gitops();
    }

    fn release(&mut self, path: &str, index: usize, release: &Release) {
        let scenario = self.scenario;
        self.named_service(&format!("{path}.service"), &release.service);
        let duration = scenario.duration;
        if let Some(When::At(at)) = release.when
            && at >= duration
        {
            self.invalid(
                &format!("{path}.when"),
                format!("the release must start before the run ends ({duration}), found {at}"),
            );
        }
        if let Some(service) = scenario.services.get(&release.service) {
            if service.groups.len() > 1 {
                let message = format!("{:?} has several groups, but a release can replace only one", release.service);
                let help = "make each group a separate service, or use `replicas` and `regions` instead";
                self.advise(Code::InvalidValue, format!("{path}.service"), message, help);
            }
            self.stateful_rollout(&format!("{path}.rollout"), service, release.rollout.as_ref());
            let rollout = release.rollout.as_ref().or(service.rollout.as_ref());
            if scenario.keeps_data(service) && rollout.is_some_and(|rollout| rollout.routes()) {
                let message = "a service that hosts a database cannot use a rollout that routes traffic by version";
                let help = "use `Rolling` or `Recreate`";
                self.advise(Code::InvalidValue, format!("{path}.service"), message, help);
            }
            self.repeated_version(&format!("{path}.version"), &scenario.releases[..index], service, release);
        }
        self.version(&format!("{path}.version"), release);
        if let Some(rollout) = &release.rollout {
            self.model(&format!("{path}.rollout"), rollout.validate());
        }
    }

    /// Checks that a release which reuses a version name does not redefine that version.
    fn repeated_version(&mut self, path: &str, before: &[Release], service: &Service, release: &Release) {
        let Release { service: name, version, .. } = release;
        let mut others = before.iter().filter(|other| other.service == *name);
        let path = format!("{path}.name");
        if service.is_at(release) && others.clone().next().is_none() {
            let message = format!("{name:?} already runs version {:?}", version.name);
            let help = "give the new version another name; a later release can roll back to this one";
            return self.advise(Code::InvalidValue, path, message, help);
        }
        // A repeated `pod` or `probes` gets its own error.
        let first = others.find(|other| other.is_of(release)).map(|other| other.version.as_demand());
        let version = version.as_demand();
        if (first.is_some() || service.is_at(release)) && !version.is_bare() && first.as_ref() != Some(&version) {
            let message = format!("{name:?} already has a version {:?} with different settings", version.name);
            let help = "set only `name` to return to that version, or use another name";
            self.advise(Code::InvalidValue, path, message, help);
        }
    }

    fn version(&mut self, path: &str, release: &Release) {
        let Version { latency, error_rate, leak, crash_after, startup, under_load, bad_keys, endpoints, .. } =
            &release.version;
        self.latency_factor(&format!("{path}.latency"), *latency);
        self.share(&format!("{path}.error_rate"), *error_rate);
        self.share(&format!("{path}.bad_keys"), *bad_keys);
        if let Some(UnderLoad { error_rate, latency, .. }) = under_load {
            self.share(&format!("{path}.under_load.error_rate"), *error_rate);
            self.latency_factor(&format!("{path}.under_load.latency"), *latency);
            if *error_rate == Ratio::ZERO && *latency == 1.0 {
                let help = "set `error_rate`, `latency` or both, for example `error_rate: \"10%\"` or `latency: 3.0`";
                let message = "`under_load` has no effect";
                self.advise(Code::InvalidValue, format!("{path}.under_load"), message, help);
            }
        }
        for (name, distribution) in [("crash_after", crash_after), ("startup", startup)] {
            if let Some(distribution) = distribution {
                self.distribution(&format!("{path}.{name}"), distribution);
            }
        }
        let service = self.scenario.services.get(&release.service);
        for (original, replacement) in endpoints {
            let path = format!("{path}.endpoints.{}", key(original));
            let Some(service) = service else { break };
            self.endpoint(&path, &format!("{}/{original}", release.service));
            self.named(&path, &format!("{:?} endpoint", release.service), replacement, &service.endpoints);
        }
        if let Some(migration) = &release.version.migration {
            self.migrated(&format!("{path}.migration.of"), &migration.of);
        }
        if leak.is_some() && service.is_some_and(|service| service.memory.is_none()) {
            let message = "`leak` requires the service's `memory` settings";
            let help = "set the service's `memory: (base: …, per_request: …, limit: …)`";
            self.advise(Code::InvalidValue, format!("{path}.leak"), message, help);
        }
    }

    fn latency_factor(&mut self, path: &str, times: f64) {
        if !(times.is_finite() && times > 0.0) {
            self.invalid(path, format!("the latency factor must be finite and greater than 0, found {times}"));
        }
    }
}
