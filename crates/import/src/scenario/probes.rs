//! Writes the probes of containers, and the health endpoint that the main container's probes call.

use super::quantities::given;
use super::span;
use crate::ron_output::{Entry, Ron, cite, element, entry, field, fields, left_out, list, plain, text};
use crate::system::{Member, Probe, ProbeDetails, Role, System, Workload};
use crate::value_origin::Origins;

const HEALTH: &str = "health";
const KINDS: [&str; 3] = ["startup", "liveness", "readiness"];

impl System {
    /// Whether a workload needs a health endpoint, because its probes send requests that compete with other traffic for
    /// its workers.
    pub(super) fn has_health_endpoint(&self, workload: &Workload) -> bool {
        let mut probes = workload.main_member().into_iter().flat_map(|main| main.probes.values());
        probes.any(|probe| probe.is_request.value)
            && matches!(workload.role(), Role::Server | Role::Proxy)
            && !self.is_proxy(&workload.name)
    }

    /// Builds the endpoint that a workload's probes call. It has an explicit `Answer(Ok)` step, so that the probes
    /// still pass while ordinary requests fail.
    pub(super) fn health_endpoint(&self, workload: &Workload) -> Option<Entry> {
        self.has_health_endpoint(workload).then(|| {
            let answer = element(fields("Answer", vec![element(plain("Ok"))]));
            entry(HEALTH, list(vec![answer.guessed("the health check needs a worker, but calls no dependency")]))
        })
    }
}

/// The `probes` field of a service.
pub(super) fn for_service(workload: &Workload, has_endpoint: bool) -> Option<Entry> {
    match workload.main_member() {
        Some(main) => Some(for_member(main, has_endpoint)),
        None => Some(probes(workload.main()?.probes.iter(), |_, probe| timing(probe, "", &Origins::default()))),
    }
}

/// The `exec_probes` field of a service.
pub(super) fn exec_probes(workload: &Workload) -> Option<Entry> {
    let commands = workload.main()?.probes.iter().filter(|(kind, probe)| KINDS.contains(kind) && probe.how == "exec");
    let kinds = Vec::from_iter(commands.map(|(kind, _)| element(text(kind))));
    (!kinds.is_empty() && workload.cron_job.is_none()).then(|| field("exec_probes", list(kinds)))
}

/// The `probes` field of one container. With `has_endpoint`, request probes call the service's health endpoint.
pub(super) fn for_member(member: &Member, has_endpoint: bool) -> Entry {
    probes(member.container.probes.iter(), |kind, probe| {
        let details = member.probes.get(kind);
        let mut all = Vec::from_iter(details.map(|details| handler(details, has_endpoint)));
        all.extend(timing(probe, kind, &member.origins));
        all.extend(details.and_then(|details| given("grace_period", &details.grace_seconds, 0.0, span)));
        all
    })
}

fn probes<'a>(
    all: impl Iterator<Item = (&'a &'static str, &'a Probe)> + Clone,
    settings: impl Fn(&str, &Probe) -> Vec<Entry>,
) -> Entry {
    let probe = |kind: &str| {
        let (_, probe) = all.clone().find(|(own, _)| **own == kind)?;
        Some(field(kind, fields("", settings(kind, probe))))
    };
    field("probes", fields("", KINDS.into_iter().filter_map(probe).collect())).optional()
}

fn handler(ProbeDetails { is_request, .. }: &ProbeDetails, has_endpoint: bool) -> Entry {
    match (is_request.value, has_endpoint) {
        (true, true) => field("endpoint", text(HEALTH)).origin(&is_request.origin),
        (true, false) => left_out(&is_request.origin, "the probe only checks that the container listens"),
        (false, _) => cite(&is_request.origin),
    }
}

/// The timing of a probe. The defaults of a scenario are those of Kubernetes.
fn timing(probe: &Probe, kind: &str, origins: &Origins) -> Vec<Entry> {
    let cited = |name: &str, value: Ron, is_default: bool| {
        field(name, value).origins(origins.of(&format!("{kind}.{name}"))).implied(is_default)
    };
    let time = |name, seconds: f64, default: f64| cited(name, span(seconds), seconds == default);
    let count = |name, count: u32, default: u32| cited(name, plain(count), count == default);
    vec![
        time("initial_delay", probe.initial_delay_seconds, 0.0),
        time("period", probe.period_seconds, 10.0),
        time("timeout", probe.timeout_seconds, 1.0),
        count("success_threshold", probe.success_threshold, 1),
        count("failure_threshold", probe.failure_threshold, 3),
    ]
}
