//! Reads a Knative Service as a workload with its autoscaler and its Service.
//!
//! Source: Knative Serving 1.23, with the defaults of `config-autoscaler` unless the files contain that ConfigMap. The
//! activator and the queue proxy become one proxy in front of the pods. The queue proxy's CPU time is not modelled.

mod scaling;
mod traffic;

pub(super) use self::scaling::{Defaults, defaults};
use self::scaling::{Settings, autoscaler};
use super::Object;
use super::field_values::{OrDefault, count, from, only, seconds};
use super::hpa::add;
use super::workload::{REPLICAS_MAX, with_pods};
use crate::Reading;
use crate::system::{Autoscaler, ContainerRole, Knative, Probe, Workload};
use crate::yaml::{Node, ParseError};

/// The workload kind given to an imported Knative Service.
pub(super) const KNATIVE_SERVICE: &str = "KnativeService";
const KNATIVE: &str = "Knative";

pub(super) fn service(object: &Object<'_>, reading: &mut Reading<'_>) -> Result<(), ParseError> {
    let template = object.node.at("spec.template");
    let spec = template.key("spec");
    let mut workload = with_pods(object, KNATIVE_SERVICE, template, reading)?;
    workload.labels.insert("serving.knative.dev/service".to_owned(), workload.own_name.clone());
    let timeout = seconds(spec.key("timeoutSeconds"), from(0.0))?.or_default_of(KNATIVE, 300.0);
    let timeout = timeout.map(|seconds| if seconds > 0.0 { seconds } else { 300.0 });
    let concurrency = spec.key("containerConcurrency").count_setting()?.or_default_of(KNATIVE, 0);
    // Use the request timeout as the grace period, so that a terminating pod can finish its requests.
    workload.termination_grace_period_seconds =
        workload.origins.keep("termination_grace_period_seconds", timeout.clone());
    only(spec.key("idleTimeoutSeconds"), "0", "responses are not streamed");
    if spec
        .key("responseStartTimeoutSeconds")
        .read("a number", crate::units::seconds)?
        .is_some_and(|start| 0.0 < start && start < timeout.value)
    {
        spec.key("responseStartTimeoutSeconds").omit("only timeoutSeconds limits a request");
    }
    probe_eagerly(spec, &mut workload);
    let settings = Settings { annotations: template.at("metadata.annotations"), defaults: &reading.kubernetes.knative };
    let initial = count(settings.get("initial-scale", "initial-scale"), 0.0..=REPLICAS_MAX)?.or_default_of(KNATIVE, 1);
    workload.replicas = workload.origins.keep("replicas", initial);
    let (autoscaler, details) = autoscaler(&settings, &concurrency, &workload.name)?;
    workload.knative = Some(Knative { timeout, concurrency });
    let revisions = traffic::revisions(object, &workload.name, reading)?;
    let name = workload.name.clone();
    let earlier: Vec<String> =
        revisions.iter().map(|(revision, _)| revision.clone()).filter(|revision| *revision != name).collect();
    // Earlier revisions are assumed to have the same template as the latest one.
    for revision in std::iter::once(name.clone()).chain(earlier) {
        reading.system.add_workload(Workload { name: revision.clone(), ..workload.clone() });
        let own = Autoscaler { name: revision.clone(), target: revision, ..autoscaler.clone() };
        add(own, details.clone(), template, &mut reading.system);
    }
    traffic::route(object, name, revisions, reading);
    Ok(())
}

/// Gives the main container a readiness probe like that of Knative's queue proxy, which retries at once unless
/// `periodSeconds` is set.
fn probe_eagerly(spec: &Node, workload: &mut Workload) {
    let Some(main) = workload.members.iter_mut().find(|member| member.role == ContainerRole::Main) else { return };
    let mut periods = spec
        .key("containers")
        .items()
        .unwrap_or_default()
        .iter()
        .map(|container| container.at("readinessProbe.periodSeconds"));
    if periods.any(|period| period.peek().is_some_and(|text| text != "0")) {
        return;
    }
    let usual =
        Probe { how: "tcp", timeout_seconds: 1.0, success_threshold: 1, failure_threshold: 3, ..Probe::default() };
    main.container.probes.entry("readiness").or_insert(usual).period_seconds = 1.0;
}
