//! Reads HAProxy configuration into the description of a [`Proxy`]: one endpoint for each backend of each frontend.
//!
//! Source: HAProxy 3.5, `doc/configuration.txt`.
//!
//! Not modelled: ACLs and other rules, stick tables and cookies, because requests have no properties.

mod backend;
mod syntax;

use std::collections::{BTreeMap, BTreeSet};

use self::syntax::is_in;
use crate::proxy::container_lookup::{self, Environment};
use crate::proxy::directive::{COUNT, Directive, Format, Recorder, Usage, printable};
use crate::proxy::upstream_resolution::{self, Resolver};
use crate::referenced_files::join;
use crate::system::{Allowance, Product, Proxy, ProxyEndpoint, ProxyLimit, System, name_and_tag};
use crate::value_origin::{Location, Sourced};
use crate::{File, Reading};

/// The supported directives and parameters. They are never reported as unsupported, because the importer skips one only
/// if it is overridden or has no effect.
const INHERITED: &str = "balance retries retry-on maxconn default_backend default-server timeout.connect \
    timeout.server timeout.queue option.redispatch option.allbackups weight inter fall rise check no-check backup \
    no-backup disabled enabled";

const TIME: Format<f64> = Format(time, "expected a duration, such as 5s");

/// A duration, which is in milliseconds unless it has a unit.
fn time(text: &str) -> Option<f64> {
    let seconds =
        text.parse::<u32>().map(|millis| f64::from(millis) / 1e3).ok().or_else(|| crate::units::seconds(text));
    // HAProxy rejects timeouts above 2^31 ms.
    seconds.filter(|seconds| !text.is_empty() && *seconds < f64::from(i32::MAX) / 1e3 + 1.0)
}

fn default<T>(value: T) -> Sourced<T> {
    Sourced::default_of(Product::HaProxy.name(), value)
}

/// The maximum length of a chain of `defaults` sections that inherit from each other.
const DEFAULTS_MAX: usize = 64;

/// The number of positional arguments that a server directive takes before its parameters. For example, `server` takes
/// a name and an address.
fn positional_arguments(name: &str) -> Option<usize> {
    [("default-server", 0), ("server", 2), ("server-template", 3)]
        .into_iter()
        .find(|(known, _)| *known == name)
        .map(|(_, count)| count)
}

/// Whether `text` looks like HAProxy configuration: it has a `frontend`, `backend` or `listen` section and a `bind` or
/// `server` line.
pub(crate) fn is_configuration(text: &str) -> bool {
    // Skip lines with a semicolon or an opening brace, so that nginx's `listen` and `server` do not match.
    let lines = || text.lines().filter(|line| !line.contains(';') && !line.trim_end().ends_with('{'));
    let has = |names: &str| {
        lines().map(str::split_whitespace).any(|mut words| {
            words.next().is_some_and(|first| is_in(names, first)) && words.next().is_some_and(|second| second != "=")
        })
    };
    has("frontend backend listen") && has("bind server server-template")
}

/// Whether an input is the configuration of HAProxy, and not a manifest that contains one.
pub(crate) fn is_input(file: &File) -> bool {
    let is_yaml = [".yaml", ".yml", ".json"].iter().any(|extension| file.name.ends_with(extension));
    let is_manifest =
        || file.text.contains("apiVersion") || file.text.lines().any(|line| line.starts_with("services:"));
    !is_yaml && is_configuration(&file.text) && !is_manifest()
}

/// A proxy section with the `defaults` sections that apply to it, nearest first.
struct Section<'a> {
    block: &'a Directive,
    defaults: Vec<&'a Directive>,
}

impl<'a> Section<'a> {
    /// Finds the effective directive called `name`: its last occurrence in this section, or else in the nearest
    /// `defaults` section that has it.
    fn find(&self, name: &str) -> Option<&'a Directive> {
        std::iter::once(&self.block).chain(&self.defaults).find_map(|section| section.all(name).last())
    }

    fn has_option(&self, name: &str) -> bool {
        self.find(&format!("option.{name}")).is_some_and(|option| option.first() != "no")
    }
}

/// The workload that runs an HAProxy configuration.
enum Runner<'a> {
    Workload(String),
    /// No imported workload runs the configuration. Holds the file name.
    Unknown(&'a str),
}

impl Runner<'_> {
    fn name(&self) -> Option<&str> {
        if let Runner::Workload(name) = self { Some(name) } else { None }
    }
}

/// Imports the HAProxy configurations that workloads mount and those given directly in `inputs`. Call this after all
/// workloads and services have been read.
pub(crate) fn read(inputs: &[&File], reading: &mut Reading<'_>) {
    let mut configurations = Vec::new();
    let mut used = Vec::new();
    let mut seen = BTreeSet::new();
    let runs_haproxy = |image: &str| name_and_tag(image).0.starts_with("haproxy");
    let mut free = Vec::new();
    for workload in &reading.system.workloads {
        let environment = Environment::new(workload.process.main());
        let files =
            environment.program.filter(|_| !environment.is_store()).into_iter().flat_map(|program| &program.files);
        let is_own =
            |path: &str| path.contains(".cfg") && (path.contains("haproxy") || runs_haproxy(environment.image()));
        let mut sections = Vec::new();
        for file in files.filter(|file| is_own(&file.path) && reading.system.proxies.get(&workload.name).is_none()) {
            let Some(start) = container_lookup::start(file) else { continue };
            seen.insert(join("", start.file()));
            used.push(file.origin.clone());
            sections.extend(syntax::parse(&file.text, &start, &environment, &mut used));
        }
        if !sections.is_empty() {
            configurations.push((Runner::Workload(workload.name.clone()), sections));
        } else if (runs_haproxy(environment.image()) || workload.name == "haproxy")
            && reading.system.proxies.get(&workload.name).is_none()
        {
            free.push(workload);
        }
    }
    let inputs: Vec<&&File> = inputs.iter().filter(|file| seen.insert(join("", &file.name))).collect();
    for file in &inputs {
        let host = free.first().filter(|_| free.len() == 1 && inputs.len() == 1);
        let start = Location::new(&file.name, 1, 0);
        let sections = syntax::parse(
            &file.text,
            &start,
            &Environment::new(host.and_then(|workload| workload.process.main())),
            &mut used,
        );
        configurations.push((
            host.map_or(Runner::Unknown(&file.name), |workload| Runner::Workload(workload.name.clone())),
            sections,
        ));
    }
    if configurations.is_empty() {
        return;
    }
    used.iter().for_each(|origin| reading.system.ledger.accept(origin));
    let proxies: Vec<Proxy> = configurations.iter().map(|(_, sections)| describe(sections)).collect();
    let mut resolver = Resolver::new(reading, configurations.iter().map(|(host, _)| host.name()).zip(&proxies));
    for ((host, sections), proxy) in configurations.into_iter().zip(proxies) {
        add(host, &sections, proxy, &mut resolver, &mut reading.system);
    }
}

fn add(host: Runner<'_>, sections: &[Directive], mut proxy: Proxy, resolver: &mut Resolver, system: &mut System) {
    let binds = sections.iter().flat_map(|section| section.all("bind"));
    let ports = binds.filter_map(|bind| bind.first().rsplit(':').next()?.parse().ok()).collect();
    let has_neighbours =
        |name: &String| system.workload(name).is_some_and(|workload| workload.process.containers.len() > 1);
    let is_local =
        proxy.forwards().any(|forward| upstream_resolution::is_in_same_pod(&proxy.pools[forward.pool], &ports));
    let rejection = match &host {
        Runner::Workload(name) => (is_local && has_neighbours(name)).then_some(upstream_resolution::SAME_POD),
        Runner::Unknown(_) => proxy.endpoints.is_empty().then_some("no frontend leads to a backend"),
    };
    let name = match host {
        Runner::Workload(name) => name,
        Runner::Unknown(_) if rejection.is_some() => String::new(),
        Runner::Unknown(file) => crate::proxy::add_workload(file, &proxy, system),
    };
    if rejection.is_none() {
        resolver.resolve(&name, &mut proxy, &ports, system);
        system.proxies.insert(&name, proxy);
    }
    audit(sections, &mut Recorder { system, kind: "haproxy", name: &name, rejection });
}

/// The frontends and backends, each with its defaults.
fn proxy_sections(sections: &[Directive]) -> Vec<Section<'_>> {
    let mut named = BTreeMap::<&str, Vec<&Directive>>::new();
    let mut latest = Vec::new();
    let mut all = Vec::new();
    for block in sections {
        let parent = block.words().skip_while(|word| *word != "from").nth(1).and_then(|name| named.get(name)).cloned();
        match block.name() {
            "defaults" if parent.as_ref().is_some_and(|chain| chain.len() >= DEFAULTS_MAX) => {
                block.omit("defaults inherit from each other more than 64 levels deep");
                latest = vec![block];
                named.insert(block.first(), latest.clone());
            }
            "defaults" => {
                latest = std::iter::once(block).chain(parent.into_iter().flatten()).collect();
                named.insert(block.first(), latest.clone());
            }
            "frontend" | "backend" | "listen" => {
                all.push(Section { block, defaults: parent.unwrap_or_else(|| latest.clone()) })
            }
            _ => {}
        }
    }
    all
}

fn describe(sections: &[Directive]) -> Proxy {
    let limit =
        sections.iter().filter(|section| section.name() == "global").flat_map(|section| section.all("maxconn")).last();
    let connections = limit.and_then(|limit| limit.value(&COUNT)).unwrap_or(default(0));
    let mut proxy = Proxy { product: Product::HaProxy, processes: default(1), connections, ..Proxy::default() };
    let all = proxy_sections(sections);
    let backends: BTreeMap<&str, &Section<'_>> = all
        .iter()
        .filter(|section| section.block.name() != "frontend")
        .map(|section| (section.block.first(), section))
        .collect();
    let mut forwards = BTreeMap::new();
    for frontend in all.iter().filter(|section| section.block.name() != "backend") {
        let own = (frontend.block.name() == "listen").then_some(frontend.block);
        let usual = frontend.find("default_backend").or(own);
        for rule in usual.into_iter().chain(frontend.block.all("use_backend")) {
            let Some(backend) = backends.get(rule.first()) else {
                rule.omit("its backend is not in the files, or is chosen at run time");
                continue;
            };
            rule.accept();
            if !backend.block.inner().iter().any(|line| matches!(line.name(), "server" | "server-template")) {
                continue;
            }
            let forward = forwards.entry(rule.first()).or_insert_with(|| {
                proxy.pools.push(backend.pool());
                backend.forward(proxy.pools.len() - 1)
            });
            let name = rule.first().replace(|c: char| !c.is_ascii_alphanumeric() && c != '_', "-");
            proxy.endpoints.push(ProxyEndpoint {
                name: if rule.name() == "use_backend" { name } else { "request".to_owned() },
                limits: Vec::from_iter(frontend_limit(frontend)),
                forwards: vec![forward.clone()],
                origins: vec![rule.setting()],
                ..ProxyEndpoint::default()
            });
        }
    }
    proxy
}

/// The `maxconn` of a frontend. Further clients wait in its listen queue.
fn frontend_limit(frontend: &Section<'_>) -> Option<ProxyLimit> {
    let limit = frontend.find("maxconn")?.value(&COUNT).filter(|limit| limit.value > 0)?;
    Some(ProxyLimit {
        zone: (limit.origin.clone(), Some(frontend.block.head.location.clone())),
        per_key: false,
        key_origins: Vec::new(),
        allowance: Allowance::Backlog(limit.value),
        origin: limit.origin,
    })
}

/// Records in the import ledger whether each directive and parameter was used.
fn audit(sections: &[Directive], recorder: &mut Recorder<'_>) {
    for section in sections {
        let is_read = is_in("global defaults frontend backend listen", section.name());
        if !is_read || section.head.usage() > Usage::Accepted {
            recorder.record(&section.head, section.name(), "");
        }
        for line in section.inner().iter().filter(|_| is_read) {
            let name = printable(line.name());
            let is_unread = line.head.usage() == Usage::Unread;
            if !is_unread || !is_in(INHERITED, name) {
                recorder.record(&line.head, name, if line.arguments.len() == 1 { line.first() } else { "" });
            }
            let skipped = positional_arguments(name).filter(|count| *count == 0 || !is_unread);
            for word in line.arguments.iter().skip(skipped.unwrap_or(usize::MAX)) {
                let (parameter, value) = word.text.split_once('=').unwrap_or((&word.text, ""));
                if word.usage() != Usage::Unread || !is_in(INHERITED, parameter) {
                    recorder.record(word, &format!("server.{}", printable(parameter)), value);
                }
            }
        }
    }
}
