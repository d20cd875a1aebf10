//! Converts the addresses found in each workload's files into calls, or into remarks that explain why no call is
//! imported.

use std::collections::BTreeSet;
use std::rc::Rc;

use super::Survey;
use super::address_setting_names::Name;
use super::dependency_evidence::{Clue, Mention, Strength, Target};
use crate::field_accounting::Reason;
use crate::system::{Role, Workload};
use crate::value_origin::Origin;

/// The destination of a call.
#[derive(Clone, Debug)]
pub(super) enum Callee {
    /// A host name and the workloads behind it, each with the fraction of the calls that it receives.
    Workloads(String, Vec<(f64, usize)>),
    Store(usize),
    /// A host outside the imported files. The call's `Mention` has its address.
    Outside,
}

/// An inferred call from a workload.
#[derive(Clone, Debug)]
pub(super) struct Link {
    pub(super) callee: Callee,
    pub(super) strength: Strength,
    pub(super) mention: Rc<Mention>,
}

/// A workload in the inferred call graph.
#[derive(Clone, Debug, Default)]
pub(super) struct Node {
    pub(super) links: Vec<Link>,
    /// Whether the workload forwards each request to one of its callees, instead of calling them all.
    pub(super) is_router: bool,
    /// Whether this workload receives another workload's telemetry.
    pub(super) is_sink: bool,
    pub(super) remarks: Vec<String>,
    /// The calls that the scenario cannot represent, each with the reason.
    pub(super) omitted: Vec<(Rc<Mention>, String)>,
    /// The addresses that look misconfigured, so that calls to them may fail in the real system, each with the reason.
    pub(super) mistakes: Vec<(Rc<Mention>, Reason)>,
}

impl Link {
    /// Creates a call that is guessed from names alone. `reason` explains the guess.
    pub(super) fn guessed(callee: Callee, reason: String) -> Link {
        let mention = Mention::new(Target::Service(String::new()), "", &Origin::guess(reason));
        Link { callee, strength: Strength::Named, mention: Rc::new(mention) }
    }

    /// The workloads that the call reaches, except stores.
    pub(super) fn workloads(&self) -> impl Iterator<Item = usize> {
        let destinations = if let Callee::Workloads(_, destinations) = &self.callee { &destinations[..] } else { &[] };
        destinations.iter().map(|(_, index)| *index)
    }

    /// Returns a caveat for the user that explains why this inferred call may not exist, or `None` if there is no
    /// caveat to add.
    pub(super) fn doubt(&self) -> Option<String> {
        let Mention { by, doubt, target, .. } = &*self.mention;
        Some(match self.strength {
            _ if *target == Target::SecretStore => format!("{by} is in a Secret that is not in the files"),
            Strength::Routed | Strength::Named => return None,
            Strength::Own => return doubt.map(str::to_owned),
            Strength::Listed => format!("{by} is in a list of variables, of which the workload may use only some"),
            Strength::Mounted => format!("the address is in {by}, but requests may not use it"),
            Strength::Startup => format!("the workload starts after it ({by}), but requests may not use it"),
            Strength::Shared => format!("several workloads share the address in {by}, and any of them may call it"),
        })
    }
}

/// Builds the call graph from the addresses found in each workload that serves requests.
pub(super) fn nodes(survey: &Survey<'_>, clues: &[Vec<Clue>]) -> Vec<Node> {
    let mut nodes = vec![Node::default(); clues.len()];
    for index in survey.serving() {
        let workload = survey.workload(index);
        let mut sinks = Vec::new();
        let mut own: Vec<Clue> = clues[index].iter().cloned().chain(clues_from_jobs(survey, clues, index)).collect();
        own.sort_by_key(|clue| clue.strength);
        let mut builder = Builder { survey, index, node: Node::default(), seen: BTreeSet::new(), sinks: &mut sinks };
        own.iter().for_each(|clue| builder.add(clue));
        let mut node =
            Node { is_sink: nodes[index].is_sink, is_router: workload.role() == Role::Proxy, ..builder.node };
        if survey.system.is_proxy(&workload.name) {
            (node.links, node.remarks, node.mistakes) = (routed(survey, index), Vec::new(), Vec::new());
        }
        nodes[index] = node;
        sinks.into_iter().for_each(|sink| nodes[sink].is_sink = true);
    }
    nodes
}

/// Finds the databases used by the jobs that a workload waits for. The jobs are assumed to be migrations, so the
/// workload is assumed to use the same databases.
fn clues_from_jobs(survey: &Survey<'_>, clues: &[Vec<Clue>], index: usize) -> Vec<Clue> {
    let awaited = survey.workload(index).depends_on.iter().flat_map(|dependency| survey.backends(&dependency.service));
    let job_clues = awaited.filter(|job| survey.role(*job) == Role::Job).flat_map(|job| &clues[job]);
    let is_store = |name| survey.backends(name).any(|store| survey.role(store) == Role::Database);
    let stores = job_clues.filter(|clue| clue.mention.service().is_some_and(is_store));
    stores.map(|clue| Clue { strength: Strength::Startup, ..clue.clone() }).collect()
}

/// Lists a proxy workload's calls from the routes in its imported configuration.
fn routed(survey: &Survey<'_>, index: usize) -> Vec<Link> {
    let callees = survey.system.proxy_callees(&survey.workload(index).name);
    let link = |(_, name): (f64, String)| {
        let destinations = vec![(1.0, survey.system.workload_position(&name)?)];
        let callee = Callee::Workloads(name, destinations);
        Some(Link { strength: Strength::Routed, ..Link::guessed(callee, String::new()) })
    };
    callees.into_iter().flatten().filter_map(link).collect()
}

struct Builder<'a> {
    survey: &'a Survey<'a>,
    index: usize,
    node: Node,
    /// The callees added so far. `Ok` holds the indices of a callee's workloads. `Err` holds the address of a callee
    /// that has no imported workload.
    seen: BTreeSet<Result<Vec<usize>, Target>>,
    sinks: &'a mut Vec<usize>,
}

impl Builder<'_> {
    fn add(&mut self, clue: &Clue) {
        let mention = &clue.mention;
        let callee = match &mention.target {
            Target::Service(host) => self.service(host, clue),
            _ if mention.is_telemetry => self.reject(clue, "telemetry"),
            _ if is_mail_server(mention) => {
                let by = &mention.by;
                self.remark(format!(
                    "Has the address of a mail server ({by}), but requests are assumed not to need it."
                ));
                self.reject(clue, "mail server")
            }
            Target::SecretHost | Target::SecretStore => Some(Callee::Outside),
            Target::Outside { host, is_internal, .. } => self.outside(host, *is_internal, clue),
        };
        self.node.links.extend(callee.map(|callee| Link {
            callee,
            strength: clue.strength,
            mention: Rc::clone(mention),
        }));
    }

    fn outside(&mut self, host: &str, is_internal: bool, clue: &Clue) -> Option<Callee> {
        let by = &clue.mention.by;
        let own = &self.survey.names[self.index];
        let is_own_domain = !is_internal && host.split('.').next() == Some(&self.survey.workload(self.index).name);
        let is_own_address = (Name::new(by).is_about(own) || is_own_domain) && Name::new(by).engines().is_empty();
        if is_own_address {
            return self.reject(clue, "own address");
        }
        if clue.strength == Strength::Startup {
            return self.reject(clue, "needed only at startup");
        }
        if !self.seen.insert(Err(clue.mention.target.clone())) {
            return self.reject(clue, "duplicate");
        }
        // Report an unknown internal host as a mistake only for Compose. A Kubernetes cluster may have Services that
        // are not in the imported files.
        if is_internal && self.survey.workload(self.index).kind == "Container" {
            self.remark(format!("Has the address of {host} ({by}), which is not started, so no call is imported."));
            let reason = || "no service that is started has the name in this address, so calls fail".into();
            self.node.mistakes.extend((clue.strength == Strength::Own).then(|| (Rc::clone(&clue.mention), reason())));
            return self.reject(clue, "the Compose service is not started");
        }
        Some(Callee::Outside)
    }

    fn service(&mut self, host: &str, clue: &Clue) -> Option<Callee> {
        let survey = self.survey;
        let by = &clue.mention.by;
        let system = survey.system;
        let caller = survey.workload(self.index);
        let backends: Vec<usize> = survey.backends(host).collect();
        let key = if backends.is_empty() { Err(clue.mention.target.clone()) } else { Ok(backends.clone()) };
        // Infer no call when a worker waits for a server with the same image: it waits only because the server runs the
        // migrations.
        let is_sibling = |other: &usize| has_same_image(caller, survey.workload(*other));
        let is_order =
            clue.strength == Strength::Startup && caller.role() == Role::Worker && backends.iter().any(is_sibling);
        let store = backends.iter().copied().find(|index| survey.role(*index).is_store());
        // Ignore weak evidence of calls to or from configuration servers and registries. They are needed only at
        // startup, and their files list other services' addresses.
        let is_bootstrap = matches!(clue.strength, Strength::Mounted | Strength::Startup)
            && [&Name::new(host), &survey.names[self.index]].iter().any(|name| name.is_bootstrap());
        // Infer no call from an HTTP proxy to a data store whose address it merely inherits from the application's
        // variables.
        let is_inherited = store.is_some() && clue.strength >= Strength::Listed && is_http_proxy(caller);
        if is_bootstrap && Name::new(host).is_bootstrap() && self.seen.insert(key.clone()) {
            self.remark(format!("Is assumed to need {host} only when it starts."));
        }
        if backends.contains(&self.index) {
            return self.reject(clue, "own address");
        }
        if is_order || is_bootstrap {
            return self.reject(clue, "needed only at startup");
        }
        if is_inherited {
            return self.reject(clue, "store address inherited by an HTTP proxy");
        }
        let is_sink = backends.iter().any(|index| survey.role(*index) == Role::Telemetry && !survey.serves[*index]);
        if clue.mention.is_telemetry || is_sink {
            if store.is_none() && self.seen.insert(key) {
                self.sinks.extend(backends);
                self.remark(format!("Sends telemetry to {host}; requests do not wait for it, so no call is imported."));
            }
            return self.reject(clue, "telemetry");
        }
        if !self.seen.insert(key) {
            return self.reject(clue, "duplicate");
        }
        if let Some(store) = store {
            return Some(Callee::Store(store));
        }
        if !backends.is_empty() && !backends.iter().any(|index| survey.serves[*index]) {
            if clue.strength < Strength::Startup {
                self.remark(format!("Has the address of {host} ({by}), but requests are assumed not to need it."));
            }
            return self.reject(clue, "the callee serves no requests");
        }
        if system.is_routed(caller, host) {
            return Some(callee(survey, self.index, host));
        }
        match system.service(host) {
            Some(service) if service.kind == "ExternalName" => return Some(Callee::Outside),
            Some(_) => self
                .remark(format!("Has the address of {host} ({by}), but no workload backs it, so no call is imported.")),
            None => {}
        }
        self.reject(clue, "no workload or route behind the address")
    }

    /// Logs that `rule` rejected `clue` as evidence of a call, and returns `None`.
    fn reject(&self, clue: &Clue, rule: &'static str) -> Option<Callee> {
        clue.mention.log_rejection(&self.survey.workload(self.index).name, rule);
        None
    }

    fn remark(&mut self, text: String) {
        self.node.remarks.push(text);
    }
}

fn has_same_image(first: &Workload, second: &Workload) -> bool {
    let dockerfile = |workload: &Workload| Some(workload.process.main()?.dockerfile.as_ref()?.origin.clone());
    (!first.image.is_empty() && first.image == second.image)
        || dockerfile(first).is_some_and(|own| Some(own) == dockerfile(second))
}

fn is_http_proxy(workload: &Workload) -> bool {
    workload.role() == Role::Proxy && Name::new(&workload.name).has("NGINX CADDY TRAEFIK")
}

/// Whether an external address (one that no imported file defines) belongs to an SMTP server.
fn is_mail_server(mention: &Mention) -> bool {
    let is_smtp = |text: &str| text.starts_with("smtp");
    matches!(&mention.target, Target::Outside { host, scheme, .. } if is_smtp(host) || is_smtp(scheme))
        || Name::new(&mention.by).has("SMTP MAIL_HOST EMAIL_HOST MAIL_SERVER MAILER_DSN")
}

/// The workloads that the calls of `caller` to `host` reach.
pub(super) fn callee(survey: &Survey<'_>, caller: usize, host: &str) -> Callee {
    let system = survey.system;
    let destinations = system.callees(survey.workload(caller), host).into_iter();
    let destinations =
        destinations.filter_map(|(percent, name)| Some((percent / 100.0, system.workload_position(&name)?)));
    Callee::Workloads(host.to_owned(), destinations.collect())
}
