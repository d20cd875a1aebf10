//! Finds the pods of a service in a real cluster.
//!
//! Source: Chaos Mesh 2.8, `pkg/selector`. It selects by labels and fields alone, and does not look at a pod's owner.

use gameday_loader::schema::{PodSelector, Scenario, Service};
use models::schedule::{Labels, Operator, Requirement};
use serde_json::{Value, json};

/// Why no experiment can hit only those pods of a service that a fault hit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Unaimed {
    NoSelector,
    /// The selector also matches the pods of this service.
    Shared(String),
    NoPodNames,
    OneVersion,
}

impl std::fmt::Display for Unaimed {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Unaimed::NoSelector => out.write_str(
                "`metadata.selector` does not say which pods to hit; `gameday import` writes it for a Kubernetes \
                 workload whose labels tell its pods from all others",
            ),
            Unaimed::Shared(other) => write!(out, "`metadata.selector` also matches the pods of {other}"),
            Unaimed::NoPodNames => out.write_str(
                "the fault hit particular pods, and without `metadata.selector.stateful_set` their names are not known",
            ),
            Unaimed::OneVersion => out.write_str("the fault hit one version, and its labels are not known"),
        }
    }
}

/// The selector of the service `name`, if that is known to match no pod of another.
pub(crate) fn exclusive_selector<'a>(scenario: &'a Scenario, name: &str) -> Result<&'a PodSelector, Unaimed> {
    let selector = stated(&scenario.services[name]).ok_or(Unaimed::NoSelector)?;
    if selector.labels.is_empty() && selector.pod.is_none() && !selector.expressions.iter().any(needs_label) {
        return Err(Unaimed::NoSelector);
    }

    for (other, service) in &scenario.services {
        if other != name && matches(selector, service) && namespace_of(scenario, other) == namespace_of(scenario, name)
        {
            return Err(Unaimed::Shared(other.clone()));
        }
    }
    Ok(selector)
}

fn stated(service: &Service) -> Option<&PodSelector> {
    service.metadata.as_ref()?.selector.as_ref()
}

fn needs_label(requirement: &Requirement) -> bool {
    !requirement.matches(&Labels::new())
}

/// Whether the scenario shows that `selector` matches the pods of `service`. They can have further labels.
fn matches(selector: &PodSelector, service: &Service) -> bool {
    let Some(metadata) = &service.metadata else { return false };
    let theirs = metadata.selector.as_ref();
    let label = |key: &String| theirs.and_then(|theirs| theirs.labels.get(key)).or(metadata.labels.get(key));
    let holds = |requirement: &Requirement| match label(&requirement.key) {
        Some(value) => requirement.matches(&Labels::from([(requirement.key.clone(), value.clone())])),
        None => theirs.is_some_and(|theirs| theirs.expressions.contains(requirement)),
    };

    selector.labels.iter().all(|(key, value)| label(key) == Some(value))
        && selector.expressions.iter().all(holds)
        && (selector.pod.is_none() || theirs.is_some_and(|theirs| theirs.pod == selector.pod))
}

/// The fields of a Chaos Mesh selector. With `names`, it selects only those pods of a StatefulSet.
pub(crate) fn fields(selector: &PodSelector, names: Option<&[String]>) -> Value {
    let by_name = names.map(|names| Requirement {
        key: "statefulset.kubernetes.io/pod-name".to_owned(),
        operator: Operator::In,
        values: names.to_vec(),
    });
    let mut expressions = Vec::new();
    for Requirement { key, operator, values } in selector.expressions.iter().chain(&by_name) {
        let mut expression = json!({ "key": key, "operator": operator });
        if !values.is_empty() {
            expression["values"] = json!(values);
        }
        expressions.push(expression);
    }

    let mut fields = json!({});
    if !selector.labels.is_empty() {
        fields["labelSelectors"] = json!(selector.labels);
    }
    if !expressions.is_empty() {
        fields["expressionSelectors"] = json!(expressions);
    }
    if let Some(name) = &selector.pod {
        fields["fieldSelectors"] = json!({ "metadata.name": name });
    }
    fields
}

/// The namespace of a service. It is `None` only if no service has one, so that the user chooses it.
pub(crate) fn namespace_of<'a>(scenario: &'a Scenario, service: &str) -> Option<&'a str> {
    let stated = |service: &'a Service| service.metadata.as_ref()?.namespace.as_deref();
    stated(&scenario.services[service]).or_else(|| scenario.services.values().find_map(stated).map(|_| "default"))
}

/// The name of the Kubernetes Service in front of a service.
pub(crate) fn service_name<'a>(scenario: &'a Scenario, service: &'a str) -> &'a str {
    let metadata = scenario.services[service].metadata.as_ref();
    metadata.and_then(|metadata| metadata.service.as_deref().or(metadata.name.as_deref())).unwrap_or(service)
}
