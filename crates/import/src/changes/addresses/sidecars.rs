//! Lists the addresses by which an application reaches its dependencies through another container of its pod.

use super::settings::{Address, file, number_after, variable};
use crate::calls::called_local_port;
use crate::system::{Program, Workload};

/// The addresses of `caller`, each after the name of its variable if it has one.
pub(super) fn addresses(caller: &Workload) -> Vec<(&str, Address<'_>)> {
    let programs = &caller.process.containers;
    let mut found = Vec::new();
    for program in programs.iter().filter(|_| programs.len() > 1) {
        if caller.members.iter().any(|member| member.container.name == program.name && member.is_egress_proxy()) {
            found.extend(proxied_instances(program).into_iter().map(|address| ("", address)));
        }
        for name in program.all_variables().map(|variable| variable.name.as_str()) {
            let Some(port) = variable(program, name).and_then(|value| called_local_port(name, value)) else { continue };
            let lacks_listener = !programs.iter().any(|other| other.name != program.name && mentions(other, port));
            found.push((name, Address { host: "localhost", lacks_listener, ..Address::default() }));
        }
    }
    found
}

/// The instances in a command such as `cloud-sql-proxy --port=5432 acme:eu:shop`, which get consecutive local ports.
fn proxied_instances(proxy: &Program) -> Vec<Address<'_>> {
    let words = Vec::from_iter(proxy.arguments().flat_map(|argument| argument.value.split_whitespace()));
    let first = ["--port", "-p"].iter().find_map(|flag| number_after(flag, &words.join(" ")));
    let instances = words.into_iter().filter(|word| word.matches(':').count() >= 2 || word.contains("/instances/"));
    // Without a flag, the first port depends on the database engine, and 0 stands for it.
    let ports = first.unwrap_or(0)..=u16::MAX;
    instances.zip(ports).map(|(host, port)| Address { host, port: Some(port), ..Address::default() }).collect()
}

/// Whether the number `port` is in the arguments, variables or files of `program`.
fn mentions(program: &Program, port: u16) -> bool {
    let arguments = program.arguments().map(|argument| argument.value.as_str());
    let variables = program.all_variables().map(|variable| variable.value.value.as_str());
    let files = program.files.iter().filter_map(|mounted| file(program, &mounted.path));
    let texts = arguments.chain(variables).chain(files);
    texts.flat_map(|text| text.split(|letter: char| !letter.is_ascii_digit())).any(|number| number.parse() == Ok(port))
}
