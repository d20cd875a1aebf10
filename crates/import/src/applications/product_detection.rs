//! Finds the products that a container runs, from the strongest evidence to the weakest: its command, its image, its
//! variables, its first port and its name.

use super::command::{self, Command, base_name};
use super::dockerfile::{self, Stage};
use super::product_table::{Product, candidates, glob, products};
use crate::system::{Program, Role, Workload};
use crate::value_origin::Origin;

/// Name suffixes that do not identify a product, as in `redis-master`.
const QUALIFIERS: [&str; 10] =
    ["master", "primary", "replica", "replicas", "slave", "server", "node", "cluster", "service", "local"];
/// Generic name suffixes for data stores. A product name before such a suffix takes precedence, as in `mysql-db`.
const GENERIC: [&str; 6] = ["db", "database", "cache", "store", "queue", "broker"];

/// Words that mark an image as a client or tool of a store rather than the store itself, as in `rabbitmq-client`.
const COMPANIONS: [&str; 14] = [
    "client", "cli", "consumer", "producer", "worker", "backup", "ui", "admin", "tools", "proxy", "keeper", "init",
    "api", "app",
];

/// How a container starts: its declared settings, combined with the defaults from its Dockerfile.
pub(super) struct Launch<'a> {
    pub(super) program: &'a Program,
    pub(super) stage: Stage,
    pub(super) commands: Vec<Command>,
}

/// A product that a container seems to run.
#[derive(Clone)]
pub(super) struct Match {
    pub(super) product: &'static Product,
    /// The index of the container's command that runs the product.
    pub(super) command: Option<usize>,
    /// The evidence for the match. It is marked as a guess unless the command or the image identifies the product.
    pub(super) origin: Origin,
}

impl<'a> Launch<'a> {
    pub(super) fn new(program: &'a Program) -> Launch<'a> {
        let stage = program.dockerfile.as_ref().map(|file| dockerfile::read(&file.text, &file.origin));
        let stage = stage.unwrap_or_default();
        // Use the image's entry point only if the container sets none. A container's entry point overrides both the
        // image's entry point and its command, whereas its arguments override only the command.
        let mut arguments = if program.command.is_empty() { stage.entrypoint.clone() } else { Vec::new() };
        let entrypoint = arguments.len();
        command::append(&mut arguments, &program.command);
        command::append(&mut arguments, &program.args);
        if arguments.len() == entrypoint {
            arguments.extend(stage.command.iter().cloned());
        }
        // An entry point script usually ends by running its arguments, so drop the script and keep the arguments.
        if arguments[..entrypoint].last().is_some_and(|word| word.text.ends_with(".sh")) && arguments.len() > entrypoint
        {
            arguments.drain(..entrypoint);
        }
        Launch { program, stage, commands: command::commands(arguments, &program.files) }
    }

    /// The base image of the container's Dockerfile, or else the container's image.
    pub(super) fn image(&self) -> &str {
        if self.stage.base.is_empty() { &self.program.image } else { &self.stage.base }
    }

    /// Identifies products from the container's long-running command. That is the last command that starts a known
    /// server, or else the last command.
    fn by_command(&self) -> Vec<Match> {
        let matches = |(at, command): (usize, &Command)| -> Vec<Match> {
            let programs = command::programs(command);
            let names: Vec<&str> = programs.iter().map(|at| base_name(&command[*at].text)).collect();
            let running =
                candidates("commands", &names).into_iter().filter(|product| command::runs(command, &programs, product));
            running.map(|product| Match { product, command: Some(at), origin: command[0].origin.clone() }).collect()
        };
        let mut all: Vec<Vec<Match>> = self.commands.iter().enumerate().map(matches).collect();
        let is_long_running = |found: &Vec<Match>| {
            found
                .first()
                .is_some_and(|first| !first.product.has("is_language") && first.product.role() != Some(Role::Job))
        };
        match all.iter().rposition(is_long_running) {
            Some(at) => all.swap_remove(at),
            None => all.pop().unwrap_or_default(),
        }
    }

    fn by_image(&self) -> Vec<Match> {
        let builders = self.stage.builders.iter().filter_map(|image| product_for_image(image));
        let own = [self.program.image.as_str(), &self.stage.base].into_iter().filter_map(product_for_image);
        let found = own.chain(builders.filter(|product| product.has("is_language")));
        found.map(|product| Match { product, command: None, origin: Origin::Default(product.name) }).collect()
    }

    fn by_variables(&self) -> Vec<Match> {
        let own = || self.program.variables.iter().map(|variable| &variable.name).chain(self.stage.variables.keys());
        let shared = || self.program.lists.iter().flat_map(|list| list.iter()).map(|variable| &variable.name);
        let matching = |product: &'static Product| {
            let is_identifying = |name: &&String| product.matches("variables", name);
            // Accept a variable from `envFrom` or `env_file` as evidence only for a runtime or an application server.
            // Such variables may be shared between workloads. A database's variables, for example, are often given to
            // its clients too, which would then be mistaken for databases.
            let is_runtime = product.role().is_none_or(|role| role == Role::Server);
            let name = own().find(is_identifying).or_else(|| shared().filter(|_| is_runtime).find(is_identifying))?;
            Some(weak(product, &format!("its variable {name}")))
        };
        let names: Vec<&str> = own().chain(shared()).map(String::as_str).collect();
        candidates("variables", &names).into_iter().filter_map(matching).collect()
    }

    fn first_port(&self) -> Option<u16> {
        self.program.ports.first().map(|port| port.number).or(self.stage.ports.first().copied())
    }
}

fn weak(product: &'static Product, evidence: &str) -> Match {
    Match { product, command: None, origin: Origin::guess(format!("{evidence} suggests {}", product.name)) }
}

/// The repository and the tag of an image, without its digest.
fn split_image(image: &str) -> (&str, &str) {
    let image = image.split('@').next().unwrap_or(image);
    image.rsplit_once(':').filter(|(_, tag)| !tag.contains('/')).unwrap_or((image, ""))
}

/// Whether `pattern` matches the end of the image's repository, and its tag if the pattern has one.
pub(super) fn is_image(pattern: &str, image: &str) -> bool {
    is_repository(pattern, split_image(image))
}

fn is_repository(pattern: &str, (repository, tag): (&str, &str)) -> bool {
    let is_literal = || pattern.bytes().all(|byte| !matches!(byte, b'*' | b'?' | b':'));
    if !repository.ends_with(pattern) && is_literal() {
        return false;
    }
    let (pattern, wanted_tag) = pattern.split_once(':').unwrap_or((pattern, "*"));
    let start = repository.rmatch_indices('/').nth(pattern.matches('/').count()).map_or(0, |(at, _)| at + 1);
    glob(pattern, &repository[start..]) && glob(wanted_tag, tag)
}

pub(super) fn product_for_image(image: &str) -> Option<&'static Product> {
    let image = split_image(image);
    let is_companion = base_name(image.0).split(['-', '_']).any(|word| COMPANIONS.contains(&word));
    let named = candidates("images", &[base_name(image.0)]).into_iter();
    named
        .filter(|product| !(is_companion && product.has("engine")))
        .find(|product| product.list("images").iter().any(|pattern| is_repository(pattern, image)))
}

/// Guesses the product from the last words of a name such as `orders-postgres`, `redis-cache` or `mail-worker`.
pub(super) fn product_for_name(name: &str) -> Option<&'static Product> {
    let name = name.to_ascii_lowercase();
    let words = name.split(['-', '_', '.']).map(|word| word.trim_end_matches(|c: char| c.is_ascii_digit()));
    let named = |word: &str| candidates("names", &[word]).first().copied();
    let mut words = words.rev().filter(|word| !word.is_empty()).skip_while(|word| QUALIFIERS.contains(word));
    let last = words.next()?;
    let before = words.next();
    let specific =
        before.filter(|_| GENERIC.contains(&last)).and_then(named).filter(|product| product.engine().is_some());
    // Look for a word such as `worker` anywhere in the name, because `worker-mail` is as common as `mail-worker`.
    let worker =
        || before.into_iter().chain(words).filter_map(named).find(|product| product.role() == Some(Role::Worker));
    specific.or_else(|| named(&format!("{}-{last}", before?))).or_else(|| named(last)).or_else(worker)
}

/// Returns two product matches: the one that decides the workload's role, and the one that decides its runtime.
pub(super) fn identify(workload: &Workload, launch: &Launch<'_>) -> (Option<Match>, Option<Match>) {
    let commands = launch.by_command();
    let images = launch.by_image();
    let variables = launch.by_variables();
    let is_application = commands.iter().chain(&images).any(|found| found.product.has("threads"));
    let port = launch.first_port().map(|port| port.to_string());
    let port = port.and_then(|port| products().iter().find(|product| product.matches("ports", &port)));
    let names = [(workload.name.as_str(), "its name"), (base_name(split_image(launch.image()).0), "its image's name")];
    let mut names: Vec<Match> =
        names.iter().filter_map(|(name, what)| Some(weak(product_for_name(name)?, what))).collect();
    // If the workload has a generic name such as `db`, prefer the name of its image, such as `shop-mysql`.
    if names.first().is_some_and(|found| found.product.engine() == Some(crate::system::Engine::OtherDatabase)) {
        names.reverse();
    }
    let is_plausible = |found: &Match| match found.product.role() {
        Some(Role::Job) => workload.kind == "Container" && launch.first_port().is_none(),
        Some(Role::Worker) => workload.exposed.is_empty(),
        Some(role) if role.is_store() || role == Role::Proxy => !is_application,
        _ => true,
    };
    let hints: Vec<Match> =
        port.map(|product| weak(product, "its port")).into_iter().chain(names).filter(is_plausible).collect();

    // A tool's image decides the role whatever the subcommand is: `locust worker` is still a load generator.
    let is_tool = |found: &&Match| {
        matches!(found.product.role(), Some(Role::Telemetry | Role::Admin | Role::LoadGenerator | Role::Infrastructure))
    };
    let can_be_job = workload.exposed.is_empty() && (workload.kind == "Container" || launch.first_port().is_none());
    let has_role = |found: &&Match| found.product.role().is_some_and(|role| role != Role::Job || can_be_job);
    let identifying_variables = variables.iter().filter(|found| found.product.role() != Some(Role::Server));
    let strong = || commands.iter().chain(&images);
    let role = images.iter().filter(is_tool).chain(strong()).chain(identifying_variables).chain(&hints).find(has_role);

    // Use variables to identify the application server only if no command already names the runtime.
    let refinements = variables.iter().filter(|_| commands.iter().all(|found| !found.product.has("threads")));
    let servers = strong().chain(refinements).filter(|found| !found.product.has("is_language"));
    let is_runtime = |found: &&Match| found.product.has("threads");
    let is_own = |found: &&Match| found.product.engine().is_none();
    let runtime = role.into_iter().chain(servers.chain(strong()).chain(&variables).filter(is_own)).find(is_runtime);
    for (decides, found) in [("role", role), ("runtime", runtime)] {
        let Some(found) = found else { continue };
        let rule = match &found.origin {
            _ if found.command.is_some() => "its command",
            // The reason is safe to log, because the function `weak` builds it only from names, never from values that
            // could be secret.
            Origin::Guess(reason) => reason.as_str(),
            _ => "its image",
        };
        tracing::debug!(workload = workload.name, product = found.product.name, decides, rule, "product recognised");
    }
    (role.cloned(), runtime.cloned())
}
