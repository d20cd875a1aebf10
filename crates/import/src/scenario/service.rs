//! Writes a workload as a service.

use super::quantities::bytes;
use super::{Plan, concurrency_settings, live_state, probes, release, span, stateful_set};
use crate::ron_output::{Entry, entry, field, fields, plain, setting, text};
use crate::system::{Controller, CronJob, Knative, Strategy, System, Workload};

impl System {
    pub(super) fn service_entry(
        &self,
        workload: &Workload,
        is_zonal: bool,
        plan: &Plan<'_>,
        mut comments: Vec<String>,
    ) -> Entry {
        let name = &workload.name;
        let own_replicas = workload.cron_job.as_ref().map(CronJob::service).or_else(|| self.proxy_replicas(name));
        let mut all = own_replicas.unwrap_or_else(|| vec![self.replicas_entry(workload, &mut comments)]);
        let unlimited = plan.is_platform(workload).then(|| vec![field("workers", plain("None"))]);
        all.extend(
            unlimited.or_else(|| self.proxy_capacity(name)).unwrap_or_else(|| concurrency_settings::capacity(workload)),
        );
        all.extend(self.idle_timeout(workload));
        all.extend(self.sidecar_capacity(name));
        all.extend(memory(workload));
        all.push(self.pod(&live_state::first_version(workload), plan, &mut comments));
        match workload.cron_job {
            Some(_) => all.extend(CronJob::probes()),
            None => all.extend(probes::for_service(workload, self.has_health_endpoint(workload))),
        }
        all.extend(probes::exec_probes(workload));
        all.extend(stateful_set::stateful(workload));
        all.extend(self.scaling(workload, &plan.stores));
        all.extend(self.budget(workload));
        all.extend(self.balancing(workload, is_zonal, &mut comments));
        all.extend(workload.knative.as_ref().map(activator).or_else(|| self.proxy_front(name)));
        all.push(release::rollout(workload));
        all.extend(self.reapplied_replicas(workload));
        all.extend(self.endpoints(workload, plan, &mut comments));
        all.extend(live_state::entries(workload));
        entry(name, fields("", all)).origins(workload.origins.of("")).comments(comments)
    }

    /// The `gitops` field, if each release resets the replica count that an autoscaler has chosen. In a dump, `replicas`
    /// is the autoscaler's own choice.
    fn reapplied_replicas(&self, workload: &Workload) -> Option<Entry> {
        let (scaler, _) = self.first_autoscaler(&workload.name)?;
        let is_applied = !workload.live.is_dumped
            && workload.live.pods.is_empty()
            && workload.knative.is_none()
            && !matches!(workload.strategy, Some(Strategy::Progressive { .. }))
            && workload.origins.of("replicas").any(|origin| origin.location().is_some());
        let settings =
            vec![field("replicas", plain(true)), field("self_heal", plain("Never")), field("poll", text("0s"))];
        let comments = [
            "The manifest sets `replicas`, so each release resets the count that the autoscaler has chosen.",
            "Delete this line if your deployer ignores that field, as Argo CD can.",
        ];
        (is_applied && scaler.min_replicas < scaler.max_replicas).then(|| {
            let entry = field("gitops", fields("", settings)).origins(workload.origins.of("replicas"));
            entry.comments(comments.map(str::to_owned).to_vec())
        })
    }

    fn replicas_entry(&self, workload: &Workload, comments: &mut Vec<String>) -> Entry {
        let given = workload.replicas;
        let replicas = if workload.live.is_stopped { 0 } else { self.replicas(workload) };
        let mut entry = field("replicas", plain(replicas)).origins(workload.origins.of("replicas"));
        if given != replicas {
            let details = self.first_autoscaler(&workload.name).and_then(|(_, details)| details);
            let bound = if given < replicas { "min_replicas" } else { "max_replicas" };
            entry = entry.origins(details.into_iter().flat_map(|details| details.origins.of(bound)));
            if given == 0 && workload.kind == "DaemonSet" {
                comments.push("No node can run its pods.".to_owned());
            } else if given == 0 && details.is_none() {
                comments.push("The files specify 0 replicas; imported with 1.".to_owned());
            } else if given == 0 && details.is_some_and(|details| matches!(details.controller, Controller::Hpa)) {
                comments.push(format!("The files specify 0 replicas; imported with {replicas}."));
            } else if workload.origins.of("replicas").any(|origin| origin.location().is_some()) {
                comments.push(format!("The files specify {given} replicas; its autoscaler starts it with {replicas}."));
            }
        }
        entry.implied(replicas == 1)
    }
}

/// The `memory` field, if there is a limit.
fn memory(workload: &Workload) -> Option<Entry> {
    let limit = workload.main()?.effective_limits().memory_bytes?;
    let unknown = |name| field(name, text("0B")).guessed("the memory usage is not in the files, so it never runs out");
    let limit = field("limit", bytes(limit)).origins(workload.main_origins().of("limits.memory"));
    Some(field("memory", fields("", vec![unknown("base"), unknown("per_request"), limit])))
}

/// Builds the `proxy` field that models Knative's activator and queue proxy.
fn activator(Knative { timeout, concurrency }: &Knative) -> Entry {
    let limit = setting("maxconn", concurrency, |limit| if limit == 0 { plain("None") } else { plain(limit) });
    let settings = vec![
        limit.implied(concurrency.value == 0),
        setting("queue_timeout", timeout, span),
        field("hold", plain(true)),
    ];
    field("proxy", fields("", settings))
}
