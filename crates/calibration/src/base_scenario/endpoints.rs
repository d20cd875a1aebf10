//! Classifies the endpoints of the scenario that calibration starts from, and lists their calls.

use gameday_loader::schema::{Call, ServiceRole, Step, walk};
use gameday_loader::text::key;

use super::{Base, service_path};

pub(crate) struct BaseEndpoint<'a> {
    pub(crate) name: &'a str,
    pub(crate) path: String,
    pub(crate) steps: &'a [Step],
    pub(crate) role: Role,
    pub(crate) sites: Vec<Site<'a>>,
}

/// What calibration may do with an endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// The endpoint's service time is a guess, and its calls are replaced by those in the traces.
    Placeholder,
    /// The service time is a guess, but the steps have a hand-written structure, which is kept.
    Structured,
    /// The endpoint only forwards requests, as in a proxy. Calibration makes a copy of it for each route.
    Forwarder,
    /// The endpoint has no guessed values, so it is only compared with the telemetry.
    Fixed,
}

/// A call in an endpoint.
pub(crate) struct Site<'a> {
    pub(crate) path: String,
    pub(crate) call: &'a Call,
    pub(crate) service: usize,
    pub(crate) endpoint: usize,
    /// The index of the top-level step that contains the call.
    pub(crate) step: usize,
    /// The innermost pool or lock that is held during the call.
    pub(crate) pool: Option<&'a str>,
}

impl BaseEndpoint<'_> {
    pub(crate) fn step_path(&self, index: usize) -> String {
        format!("{}[{index}]", self.path)
    }

    /// Whether the endpoint has one of the generic names that the importer gives when it knows no route, such as
    /// `request`.
    pub(crate) fn is_generic(&self) -> bool {
        ["request", "other", "read", "write", "get", "publish", "fetch"].contains(&self.name)
    }

    /// Whether this is the `fetch` endpoint, which the importer adds to make a consumer depend on its broker.
    pub(crate) fn is_poll(&self) -> bool {
        self.name == "fetch"
    }

    /// Whether this is the `consume` endpoint that the importer adds to a broker when it finds no consumer for that
    /// broker.
    pub(crate) fn is_stand_in(&self) -> bool {
        self.name == "consume" && self.role == Role::Placeholder && self.sites.is_empty()
    }

    /// The calls in the top-level step with this index.
    pub(crate) fn sites_of(&self, step: usize) -> &[Site<'_>] {
        let [start, end] = [step, step + 1].map(|step| self.sites.partition_point(|site| site.step < step));
        &self.sites[start..end]
    }

    /// The calls in the step, or part of a step, at `path`.
    pub(crate) fn sites_in(&self, path: &str) -> Vec<&Site<'_>> {
        let index = path.get(self.path.len() + 1..).and_then(|rest| rest.split(']').next()?.parse().ok());
        index.into_iter().flat_map(|index| self.sites_of(index)).filter(|site| site.path.starts_with(path)).collect()
    }

    pub(crate) fn has_open_time(&self) -> bool {
        matches!(self.role, Role::Placeholder | Role::Structured)
    }
}

pub(super) fn describe<'a>(base: &Base<'a>) -> Vec<Vec<BaseEndpoint<'a>>> {
    let of_service = |(service, settings): (&'a String, &'a gameday_loader::schema::Service)| {
        let is_proxy = base.stated_role(service) == Some(ServiceRole::Proxy);
        let endpoint = |(name, steps): (&'a String, &'a Vec<Step>)| {
            let path = format!("{}.endpoints.{}", service_path(service), key(name));
            let mut sites = Vec::new();
            for (index, step) in steps.iter().enumerate() {
                collect(base, step, &format!("{path}[{index}]"), (index, None), &mut sites);
            }
            let role = match role(base, &path, steps, !sites.is_empty()) {
                Role::Placeholder if is_proxy && !sites.is_empty() => Role::Forwarder,
                role => role,
            };
            BaseEndpoint { name, role, path, steps, sites }
        };
        settings.endpoints.iter().map(endpoint).collect()
    };
    base.scenario.services.iter().map(of_service).collect()
}

fn collect<'a>(
    base: &Base<'a>,
    step: &'a Step,
    path: &str,
    (index, pool): (usize, Option<&'a str>),
    sites: &mut Vec<Site<'a>>,
) {
    for (number, call) in step.calls().iter().enumerate() {
        if let Some((service, endpoint)) = base.scenario.resolve(&call.to) {
            sites.push(Site { path: step.path_of_call(path, number), call, service, endpoint, step: index, pool });
        }
    }
    let pool = match step {
        Step::Use(usage) if is_pool(base, &usage.of) => Some(usage.of.as_str()),
        _ => pool,
    };
    for (path, steps) in step.inside(path) {
        for (number, inner) in steps.iter().enumerate() {
            collect(base, inner, &format!("{path}[{number}]"), (index, pool), sites);
        }
    }
}

fn is_pool(base: &Base<'_>, name: &str) -> bool {
    base.scenario.components.get(name).is_some_and(|component| component.properties().application_limit().is_some())
}

fn role(base: &Base<'_>, path: &str, steps: &[Step], has_calls: bool) -> Role {
    let mut has_time = false;
    let mut has_open_time = false;
    let mut has_structure = false;
    for (index, step) in steps.iter().enumerate() {
        let path = format!("{path}[{index}]");
        let is_open = base.is_open(&path);
        match step {
            _ if base.is_proxy_time(&path) => {}
            Step::Work(_) | Step::Sleep(_) | Step::RecordedWork => {
                has_time |= is_open || !matches!(step, Step::Sleep(_));
                has_open_time |= is_open;
            }
            // Also look in nested steps for a replaceable service time: an earlier calibration may have put it inside a
            // lock or a branch.
            _ if is_open && !has_calls => {
                walk("", std::slice::from_ref(step), &mut |_, inner| {
                    has_open_time |= matches!(inner, Step::Work(_) | Step::Sleep(_));
                });
            }
            _ => has_structure |= !is_open && is_structure(base, step),
        }
    }
    match () {
        () if has_open_time && has_structure => Role::Structured,
        () if has_open_time => Role::Placeholder,
        () if has_calls && !has_time && steps.iter().all(forwards) => Role::Forwarder,
        () => Role::Fixed,
    }
}

/// Whether a step chooses its calls by logic that traces cannot reveal, such as a cache or a quorum, so that
/// calibration must keep it.
fn is_structure(base: &Base<'_>, step: &Step) -> bool {
    let mut has_calls = false;
    let mut is_special = false;
    walk("", std::slice::from_ref(step), &mut |_, inner| {
        has_calls |= !inner.calls().is_empty();
        is_special |= match inner {
            Step::Use(usage) => !is_pool(base, &usage.of),
            Step::Call(call) => call.key != gameday_loader::schema::Key::Own,
            Step::All(_) | Step::Branch(_) | Step::Balance(_) | Step::Mirror(_) | Step::Sleep(_) => false,
            Step::Fallback { .. } | Step::FallbackOn { .. } | Step::Fail(_) | Step::Answer(_) => false,
            _ => true,
        };
    });
    has_calls && is_special
}

fn forwards(step: &Step) -> bool {
    !matches!(step, Step::All(_) | Step::Any(_) | Step::Quorum { .. } | Step::Vote { .. } | Step::Cascade { .. })
}
