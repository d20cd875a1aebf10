//! Collects the start-up settings of a Compose service's container: variables, command, ports and host names.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::host_name_redaction::PrivateHosts;
use super::ports::{Mapping, range};
use super::project::{EnvFile, Project, env_file};
use super::{KIND, mounts, one_or_more, variables};
use crate::Reading;
use crate::applications::role_of_image;
use crate::field_accounting::Omission;
use crate::referenced_files::folder;
use crate::system::{ListeningPort, Process, Program, PublishedPort, Role, System, Variable};
use crate::value_origin::{Location, Sourced};
use crate::yaml::{Node, ParseError};

/// The variables of an `env_file`, and whether they were read from an example file such as `.env.example`.
type Listed = (Arc<[Variable]>, bool);

/// State that is reused while reading all the services of a project.
pub(super) struct Shared<'a> {
    /// Each `env_file` that was read, by its path.
    pub(super) lists: BTreeMap<String, Option<Listed>>,
    pub(super) private: PrivateHosts<'a>,
}

pub(super) fn read(
    name: &str,
    node: &Node,
    project: &Project,
    shared: &mut Shared<'_>,
    reading: &mut Reading<'_>,
) -> Result<Process, ParseError> {
    let mut notes = Vec::new();
    let dockerfile = mounts::dockerfile(node.key("build"), folder(node.location.file()), reading.files, &mut notes);
    let mut program = Program {
        name: name.to_owned(),
        image: node.key("image").text_or(""),
        variables: environment(node, project, &mut shared.private)?,
        command: arguments(node.key("entrypoint"), &mut shared.private)?,
        args: arguments(node.key("command"), &mut shared.private)?,
        files: mounts::files(node, project.root.key("configs"), dockerfile.as_ref(), reading.files, &mut notes),
        dockerfile,
        ..Program::default()
    };
    notes.into_iter().for_each(|text| reading.system.note(name, text));
    for (index, file) in node.key("env_file").items()?.iter().enumerate() {
        let path = file.key("path").text_or("");
        let list = shared.lists.entry(path.clone());
        let list = list.or_insert_with(|| variables_of(&path, project, &mut shared.private, reading));
        program.lists.extend(list.iter().map(|(list, _)| Arc::clone(list)));
        let problem = match list {
            _ if file.key("required").is_false() => None,
            Some((_, is_sample)) => is_sample.then_some("the file does not exist, so its sample was read instead"),
            None => Some("the file cannot be read, so calls and settings in its variables are missing"),
        };
        if let Some(problem) = problem {
            let omission = Omission::new(file.location.clone(), KIND, name, &format!("env_file[{index}]"));
            reading.system.ledger.report_as_is(omission.reason(problem));
        }
        file.accept();
    }
    let mut published = Vec::new();
    for port in node.key("ports").items()? {
        port.accept();
        let mapping = Mapping::parse(port);
        let is_loopback = mapping.is_loopback();
        program.ports.extend(mapping.inner.map(|ports| ListeningPort { number: *ports.start() }));
        published.push(PublishedPort {
            port: mapping.outer.map(|ports| *ports.start()),
            is_loopback,
            origin: port.place(),
        });
    }
    let exposed = one_or_more(node.key("expose"))?.iter().filter_map(|port| range(port.text()?));
    program.ports.extend(exposed.map(|ports| ListeningPort { number: *ports.start() }));
    let links = one_or_more(node.key("links"))?.iter();
    let link = |link: &Node| Some(Sourced::new(link.text()?.split(':').next()?.to_owned(), link.place()));
    let labels = node.key("labels").entries()?.iter().chain(node.at("deploy.labels").entries()?);
    Ok(Process {
        listens: None,
        containers: vec![program],
        aliases: aliases(node)?,
        links: links.filter_map(link).collect(),
        published,
        labels: labels.map(|(name, value)| (name.clone(), value.peek().unwrap_or_default().to_owned())).collect(),
    })
}

/// The service's variables, sorted by name. A variable without a value takes the project's value, if there is one.
fn environment(service: &Node, project: &Project, private: &mut PrivateHosts<'_>) -> Result<Vec<Variable>, ParseError> {
    let is_proxy = service.key("image").peek().and_then(role_of_image) == Some(Role::Proxy);
    let mut conceal = |name: &str, text: &str| match is_proxy {
        true => private.conceal_for_proxy(name, text),
        false => private.conceal(name, text),
    };
    let variable = |(name, value): &(String, Node)| {
        let value = match value.peek() {
            Some(text) if value.is_interpolated => value.sourced(conceal(name, text)),
            Some(text) => value.sourced(text.to_owned()),
            None => Sourced::new(conceal(name, project.variables.get(name)?), value.place()),
        };
        Some(Variable::new(name, value))
    };
    let mut all: Vec<Variable> = service.key("environment").entries()?.iter().filter_map(variable).collect();
    all.sort_by(|left, right| left.name.cmp(&right.name));
    Ok(all)
}

/// Reads the variables of an `env_file`. If a name is repeated, its last value wins.
fn variables_of(
    path: &str,
    project: &Project,
    private: &mut PrivateHosts<'_>,
    reading: &mut Reading<'_>,
) -> Option<(Arc<[Variable]>, bool)> {
    let EnvFile { path, text, is_sample } = env_file(path, reading)?;
    let defined = variables::parse(&path, &text, &project.variables, &mut reading.system.ledger).into_iter();
    let by_name: BTreeMap<String, (u32, String)> = defined.map(|(line, name, value)| (name, (line, value))).collect();
    let start = Location::new(&path, 0, 0);
    let variable = |(name, (line, value)): (String, (u32, String))| {
        let setting = Omission::new(start.at(line, 1), KIND, "", &format!("env_file.{name}")).value(&value);
        let value = private.conceal(&name, &value);
        Variable::new(name, Sourced::new(value, reading.system.ledger.open(setting)))
    };
    Some((by_name.into_iter().map(variable).collect(), is_sample))
}

/// Reads the arguments of a command, replacing private host names. A command written as one string is not split.
fn arguments(node: &Node, private: &mut PrivateHosts<'_>) -> Result<Vec<Sourced<String>>, ParseError> {
    let mut words = Vec::new();
    let mut option = "";
    for word in one_or_more(node)? {
        let Some(text) = word.peek() else { continue };
        words.push(word.sourced(if word.is_interpolated { private.conceal(option, text) } else { text.to_owned() }));
        option = if text.starts_with('-') && !text.contains(['=', ' ']) && !word.is_interpolated { text } else { "" };
    }
    Ok(words)
}

/// Collects a Compose service's additional host names: its `container_name`, `hostname` and network aliases.
pub(super) fn aliases(node: &Node) -> Result<Vec<String>, ParseError> {
    let mut names = vec![node.key("container_name"), node.key("hostname")];
    for (_, network) in node.key("networks").entries()? {
        names.extend(network.key("aliases").items()?);
    }
    Ok(names.into_iter().filter_map(Node::text).map(str::to_owned).collect())
}

/// Adds the names that `links` such as `db:database` give to other services.
pub(super) fn link_aliases(services: &[(String, Node)], system: &mut System) {
    let links = services.iter().flat_map(|(_, node)| one_or_more(node.key("links")).unwrap_or_default());
    for (service, alias) in links.filter_map(|link| link.peek()?.split_once(':')) {
        if let Some(at) = system.workload_position(service) {
            system.workloads[at].process.aliases.push(alias.to_owned());
        }
    }
}
