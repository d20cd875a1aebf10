//! Reads the settings of Redis Sentinel.
//!
//! Sentinel rewrites its configuration file, so an init container or a shell command usually copies or writes it. Its
//! directives are therefore read from the files and arguments of all containers in the pod.

use super::command::Word;
use super::config_values::{self, Input, Kind};
use super::product_detection::{Launch, Match};
use super::product_table::products;
use super::settings::Settings;
use crate::system::{Program, Sentinel, Workload};
use crate::value_origin::Origin;

/// Reads the settings of the Sentinel that `program`, a container of `workload`, runs.
pub(super) fn read(workload: &Workload, program: &Program) -> Sentinel {
    let product = products().iter().find(|product| product.has("monitors")).expect("the table has Redis Sentinel");
    let found = Match { product, command: None, origin: Origin::Default(product.name) };
    let mut settings = Settings::new(&Launch::new(program), Some(&found));
    let directives = directives(&workload.process.containers);
    settings.has_own_file |= !directives.is_empty();
    settings.inputs.extend(directives);

    let monitors = settings.word("monitors");
    if monitors.is_none() {
        settings.doubt = Some("part of its configuration is not in the files".to_owned());
    }
    Sentinel {
        monitors,
        quorum: settings.count("quorum"),
        down_after_seconds: settings.amount("down_after_ms", 1e3),
        failover_timeout_seconds: settings.amount("failover_timeout_ms", 1e3),
        is_separate: false,
    }
}

/// Lists each `sentinel DIRECTIVE MASTER VALUE` about the first monitored master as the property `sentinel.DIRECTIVE`.
/// The directive `monitor` gives `sentinel.host` and `sentinel.quorum`.
fn directives(containers: &[Program]) -> Vec<Input> {
    let keys = containers.iter().flat_map(|program| &program.files).flat_map(config_values::keys);
    let lines = keys.filter_map(|input| {
        Some((format!("sentinel {}", input.value.filter(|_| input.name == "sentinel")?), input.origin))
    });
    let arguments =
        containers.iter().flat_map(Program::arguments).map(|text| (text.value.clone(), text.origin.clone()));
    let mut words = Vec::new();
    for (text, origin) in lines.chain(arguments) {
        let parts = text.split([' ', '\t', '\n', '"', '\'', ';']).filter(|part| !part.is_empty());
        words.extend(parts.map(|part| Word::new(part, &origin)));
    }

    let all = || words.split(|word| word.text.trim_start_matches('-') == "sentinel").skip(1);
    let master = all().find(|words| words.len() > 4 && words[0].text == "monitor").map(|words| &words[1].text);
    let property =
        |name: &str, word: &Word| Input::new(Kind::Property, &format!("sentinel.{name}"), &word.text, &word.origin);
    let properties = |words: &[Word]| match words {
        [_, name, ..] if master.is_some_and(|master| *master != name.text) => Vec::new(),
        [name, _, host, _, quorum, ..] if name.text == "monitor" => {
            vec![property("host", host), property("quorum", quorum)]
        }
        [name, _, value, ..] => vec![property(&name.text, value)],
        _ => Vec::new(),
    };
    all().flat_map(properties).collect()
}
