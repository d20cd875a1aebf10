//! Adds releases to a world: the pod template, defects and rollout strategy of each new version.

use std::borrow::Cow;

use gameday_loader::schema::{Release, Version, When};
use models::cluster::{self, Defects, ReplicaSetId, Template};
use models::world::World;
use sim_core::Time;

use super::Assembly;
use super::cluster::ProbeSites;
use super::pod_rules::PodSet;

impl Assembly<'_> {
    /// Adds the releases to `world`. Their services must have been added already. `probes` holds the call sites of each
    /// service's health probes.
    pub(super) fn add_releases(&self, world: &mut World, probes: &[ProbeSites]) {
        let mut known: usize = self.scenario.services.values().map(|service| service.groups.len().max(1)).sum();
        for (release, title) in self.scenario.releases.iter().zip(&self.layout.releases) {
            let (index, name, _) = self.scenario.services.get_full(&release.service).expect("validated services exist");
            let service = &self.scenario.service_at(name, &release.version.name);
            let groups = service.all_groups();
            let group = groups.first().expect("a service has a group");
            let head = self.layout.pods_of(self.layout.service(name)).next().expect("a service has pods");
            let pods = self.layout.pods_after(release);
            let is_new = usize::from(pods.0) >= known;
            let again = self.scenario.is_repeated(title);
            let sets = if again { 2 } else { 1 };
            let version = if is_new {
                known += sets;
                let mut template = self.template(service, group, &probes[index]);
                self.apply_version(world, release, &mut template);
                cluster::Version::New(Box::new(template))
            } else {
                cluster::Version::Earlier(pods)
            };
            let at = release.when.map(|When::At(at)| Time::ZERO + at);
            let rollout = release.rollout.clone().unwrap_or_else(|| service.filled_rollout());
            let migration = self.scenario.migration(release).map(|how| (self.layout.component(&how.of), how.change()));
            let added = cluster::Release { at, version, rollout, slow: release.slow, migration, again };
            let (_, added) = world.add_release(head, added);
            assert_eq!(added, pods, "replica set IDs match the layout");
            for number in (usize::from(pods.0)..usize::from(pods.0) + sets).filter(|_| is_new) {
                let id = ReplicaSetId(number as u16);
                let version = Some(&release.version);
                self.add_pod_rules(world, id, &PodSet { name, service, number, group, version });
                if matches!(service, Cow::Owned(_)) {
                    let pod = service.filled_pod();
                    let others = pod.containers.iter().map(|container| self.container(container, &pod)).collect();
                    let main = (service.main_container(name), pod.cpu, pod.memory);
                    world.set_version_containers(id, main, pod.cpu_limit, others);
                }
            }
        }
    }

    /// Limits how long migrations wait for their locks. The components must have been added already.
    pub(super) fn add_lock_timeouts(&self, world: &mut World) {
        for release in &self.scenario.releases {
            if let Some(migration) = &release.version.migration
                && let Some(timeout) = migration.lock_timeout
            {
                world.set_lock_timeout(self.layout.component(&migration.of), self.layout.pods_after(release), timeout);
            }
        }
    }

    /// Adds the GitOps controllers. The releases must have been added already.
    pub(super) fn add_gitops(&self, world: &mut World) {
        for (name, service) in &self.scenario.services {
            if let Some(mut gitops) = service.gitops {
                gitops.replicas = gitops.replicas.or(Some(!self.scenario.is_scaled(service)));
                world.set_gitops(self.layout.service(name), gitops);
            }
        }
    }

    /// Applies a release's version to the pod template of its service.
    fn apply_version(&self, world: &mut World, release: &Release, template: &mut Template) {
        let version = &release.version;
        template.speed /= version.latency;
        if let Some(startup) = &version.startup {
            template.startup = Some(startup.sampler(&self.inputs.recordings));
        }
        template.defects = self.defects(release).map(|defects| world.add_defects(defects));
    }

    /// The defects of a release's version, if it has any.
    fn defects(&self, Release { service, version, .. }: &Release) -> Option<Defects> {
        let endpoint = |name: &String| self.endpoint(&format!("{service}/{name}"));
        let harmless =
            Version { latency: 1.0, startup: None, migration: None, pod: None, probes: None, ..version.clone() };
        (!harmless.is_bare()).then(|| Defects {
            error_rate: version.error_rate.fraction(),
            leak: version.leak,
            crash_after: version.crash_after.as_ref().map(|after| after.sampler(&self.inputs.recordings)),
            under_load: version.under_load,
            bad_keys: version.bad_keys.fraction(),
            endpoints: version
                .endpoints
                .iter()
                .map(|(requested, other)| (endpoint(requested), endpoint(other)))
                .collect(),
        })
    }
}
