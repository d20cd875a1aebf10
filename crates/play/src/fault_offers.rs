//! The faults that the page offers for what is selected on its map.
//!
//! Each kind of fault in the catalogue is tried on each way to target the selection, and is offered if validation
//! accepts it. A new kind of fault therefore needs no code here.

use std::sync::LazyLock;

use gameday_loader::layout::Layout;
use gameday_loader::schema::{Fault, Scenario, split_reference};
use gameday_loader::text::Source;
use gameday_loader::{Loaded, catalog, validate};
use models::chaos::{Hits, Named};
use serde::{Deserialize, Serialize};

/// What can be selected on the map.
#[derive(Deserialize)]
#[serde(tag = "kind", rename_all = "snake_case")]
pub(super) enum Subject {
    Service { name: String },
    Component { name: String },
    Workload { name: String },
    Link { from: Box<Subject>, to: Box<Subject> },
    Region { region: String },
    Zone { region: String, zone: u16 },
    Cluster,
}

/// One way to target a [`Subject`], and the faults that it can have.
#[derive(Serialize)]
pub(super) struct TargetOffer {
    /// The victims in words, such as "the leader of carts".
    label: String,
    faults: Vec<FaultOffer>,
}

#[derive(Serialize)]
struct FaultOffer {
    name: &'static str,
    about: &'static str,
    /// The value of `what` in RON, with sample settings.
    what: String,
    /// The `target` and the `from` of the fault in RON, each after a comma.
    selectors: String,
    /// What `gameday check` would say about it, such as that it has no effect.
    warning: Option<String>,
}

/// A way to target a subject, before validation.
struct Target {
    label: String,
    selectors: String,
    /// What a fault must hit to be about the subject, and not about its surroundings.
    hits: &'static [Hits],
}

/// A kind of fault in the catalogue.
struct Kind {
    name: String,
    about: String,
    what: String,
    hits: Hits,
    /// The sample name in `what`, if the fault names its victim there.
    sample_name: Option<String>,
}

const PODS: &[Hits] = &[Hits::Pods, Hits::Nodes, Hits::Messages, Hits::Calls];
const MEMBERS: &[Hits] = &[Hits::Pods, Hits::Messages, Hits::Members, Hits::Seats];
const NETWORK: &[Hits] = &[Hits::Messages, Hits::Calls];

static KINDS: LazyLock<Vec<Kind>> = LazyLock::new(|| {
    let faults = catalog::choices().into_iter().filter(|choice| choice.family == "faults");
    faults.filter_map(kind).collect()
});

fn kind(choice: catalog::Choice) -> Option<Kind> {
    let sample = choice.example.split_once("what: ")?.1.rsplit_once(", when: ")?.0;
    // The catalogue's samples include a factor of one and a time of zero, with which a fault does nothing.
    let what = sample.replace("(1.0)", "(3.0)").replace("\"0s\"", "\"5s\"");

    let fault = parse(&what, "")?;
    let sample_name = match fault.what.names() {
        Named::Release(name) | Named::Emptied(name) => Some(format!("{name:?}")),
        _ => None,
    };
    Some(Kind { name: choice.name, about: choice.about, hits: fault.what.hits(), what, sample_name })
}

fn parse(what: &str, selectors: &str) -> Option<Fault> {
    let fault = format!("(what: {what}{selectors}, when: At(\"0s\"))");
    let text = format!("Scenario(name: \"\", duration: \"1s\", services: {{}}, workloads: {{}}, faults: [{fault}])");
    Scenario::from_source(&Source::new("", text)).ok()?.faults.pop()
}

/// The ways to target `subject` that have a valid fault.
pub(super) fn offers(loaded: &Loaded, subject: &Subject) -> Vec<TargetOffer> {
    let names = names(&loaded.scenario, subject);

    let mut offers = Vec::new();
    for Target { label, selectors, hits } in targets(&loaded.scenario, subject) {
        let mut candidates = Vec::new();
        for kind in KINDS.iter() {
            if let Some(sample) = &kind.sample_name {
                let named = names.iter().map(|name| kind.what.replace(sample, &format!("{name:?}")));
                candidates.extend(named.map(|what| (kind, what, "")));
            } else if hits.contains(&kind.hits) {
                candidates.push((kind, kind.what.clone(), selectors.as_str()));
            }
        }

        let faults = valid(loaded, candidates);
        if faults.iter().any(|fault| fault.selectors == selectors) {
            offers.push(TargetOffer { label, faults });
        }
    }
    offers
}

/// Those of the `candidates`, each with its `what` and its selectors, that could be added to the scenario.
fn valid(loaded: &Loaded, candidates: Vec<(&'static Kind, String, &str)>) -> Vec<FaultOffer> {
    let mut scenario = loaded.scenario.clone();
    let first = scenario.faults.len();

    let mut offers = Vec::new();
    for (kind, what, selectors) in candidates {
        let Some(fault) = parse(&what, selectors) else { continue };
        let selectors = selectors.to_owned();
        offers.push(FaultOffer { name: &kind.name, about: &kind.about, what, selectors, warning: None });
        scenario.faults.push(fault);
    }

    let is_valid = validate::valid_faults(&scenario, &loaded.inputs);
    let candidates = offers.into_iter().zip(scenario.faults.split_off(first)).zip(&is_valid[first..]);
    let (mut offers, faults): (Vec<_>, Vec<_>) =
        candidates.filter_map(|(pair, is_valid)| is_valid.then_some(pair)).unzip();

    scenario.faults.extend(faults);
    for (index, problem) in validate::fault_gaps(&scenario, &loaded.inputs) {
        if let Some(offer) = index.checked_sub(first) {
            offers[offer].warning = Some(problem.message);
        }
    }
    offers
}

/// What a fault can name in its settings to hit `subject`: a component, or the releases of a service.
fn names(scenario: &Scenario, subject: &Subject) -> Vec<String> {
    match subject {
        Subject::Component { name } => vec![name.clone()],
        Subject::Service { name } => {
            let releases = scenario.releases.iter().zip(Layout::of(scenario).releases);
            releases.filter(|(release, _)| release.service == *name).map(|(_, name)| name).collect()
        }
        _ => Vec::new(),
    }
}

/// The service on whose pods the component `name` keeps its data.
pub(super) fn host<'a>(scenario: &'a Scenario, name: &str) -> Option<&'a str> {
    let (index, _, component) = scenario.components.get_full(name)?;
    if let Some(endpoint) = component.host_endpoint() {
        return Some(split_reference(endpoint).0);
    }

    component.properties().data?;
    let host = scenario.services.iter().find(|(_, service)| scenario.kept_by(service).contains(&index));
    host.map(|(name, _)| name.as_str())
}

fn target(label: String, selector: &str, hits: &'static [Hits]) -> Target {
    Target { label, selectors: format!(", target: ({selector})"), hits }
}

fn targets(scenario: &Scenario, subject: &Subject) -> Vec<Target> {
    let all = selector(scenario, subject);
    match subject {
        Subject::Service { name } => pod_targets(name),
        Subject::Component { name } => match host(scenario, name) {
            Some(host) => pod_targets(host),
            None if scenario.components.get(name).is_some_and(|component| component.group().is_some()) => vec![
                target(format!("the leader of {name}"), &format!("{all}, member: Leader"), MEMBERS),
                target(format!("a follower of {name}"), &format!("{all}, member: Follower"), MEMBERS),
                target(format!("two members of {name}"), &format!("{all}, count: 2"), MEMBERS),
                target(format!("all members of {name}"), &all, MEMBERS),
            ],
            None => vec![
                target(name.clone(), &all, MEMBERS),
                Target { label: format!("the contents of {name}"), selectors: String::new(), hits: &[] },
            ],
        },
        Subject::Workload { name } => {
            vec![Target {
                label: format!("the clients of {name}"),
                selectors: format!(", from: ({all})"),
                hits: NETWORK,
            }]
        }
        Subject::Link { from, to } => {
            let selectors = format!(", from: ({}), target: ({all})", selector(scenario, from));
            vec![Target { label: format!("{} to {}", label(from), label(to)), selectors, hits: NETWORK }]
        }
        Subject::Region { .. } => {
            vec![target(label(subject), &all, &[Hits::Regions, Hits::Nodes, Hits::Pods, Hits::Messages])]
        }
        Subject::Zone { .. } => {
            vec![target(label(subject), &all, &[Hits::Zones, Hits::Nodes, Hits::Pods, Hits::Messages])]
        }
        Subject::Cluster => vec![
            target("one node".to_owned(), "count: 1", &[Hits::Nodes]),
            target("a third of the nodes".to_owned(), "percent: \"33%\"", &[Hits::Nodes]),
            target("the leader of the control plane".to_owned(), "member: Leader", MEMBERS),
            target("the control plane".to_owned(), "", &[Hits::Members, Hits::Seats, Hits::Named]),
        ],
    }
}

fn pod_targets(service: &str) -> Vec<Target> {
    let of = |victims: &str, selector: &str| {
        target(format!("{victims} of {service}"), &format!("service: {service:?}{selector}"), PODS)
    };
    vec![
        of("the primary", ", member: Leader"),
        of("a follower", ", member: Follower"),
        of("a pod", ", count: 1"),
        of("half of the pods", ", percent: \"50%\""),
        of("all pods", ""),
    ]
}

/// The fields of a target that selects all of `subject`. For a link, that is its callee.
fn selector(scenario: &Scenario, subject: &Subject) -> String {
    match subject {
        Subject::Service { name } => format!("service: {name:?}"),
        Subject::Component { name } => match host(scenario, name) {
            Some(host) => format!("service: {host:?}"),
            None => format!("component: {name:?}"),
        },
        Subject::Workload { name } => format!("workload: {name:?}"),
        Subject::Link { to, .. } => selector(scenario, to),
        Subject::Region { region } => format!("region: {region:?}"),
        Subject::Zone { region, zone } => format!("region: {region:?}, zone: {zone}"),
        Subject::Cluster => String::new(),
    }
}

fn label(subject: &Subject) -> String {
    match subject {
        Subject::Service { name } | Subject::Component { name } | Subject::Workload { name } => name.clone(),
        Subject::Region { region } => region.clone(),
        Subject::Zone { region, zone } => format!("{region} zone {zone}"),
        Subject::Link { .. } | Subject::Cluster => String::new(),
    }
}
