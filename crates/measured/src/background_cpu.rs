//! Models CPU time that requests cause but do not wait for, such as for exporting spans or collecting garbage.
//!
//! Inside the requests, it would make them slower than they were measured to be. On a host that is the only limit on
//! CPU time, it can run elsewhere: each request hands it to a service of its own, which shares the host's cores.

use gameday_syntax::tree::Item;
use language::text::Source;
use language::unknown_values::HOST;

use crate::base_scenario::Base;
use crate::formatting::duration;
use crate::inferred_model::Model;

const SERVICE: &str = "background-cpu";
/// Less CPU time than this per request, in seconds, is left out.
const NEGLIGIBLE_S: f64 = 1e-5;

/// Whether one replica of `service` could use all cores of the host, so that it has no lower limit of its own.
pub(crate) fn applies(base: &Base<'_>, service: usize) -> bool {
    let Some(host) = base.scenario.nodes.get(HOST).filter(|_| base.scenario.nodes.len() == 1) else { return false };
    let cores = host.cpu.as_milli();
    base.service(service).is_none_or(|own| {
        let counts = own.cores.into_iter().chain(own.workers).map(|count| 1_000 * u64::from(count));
        counts.chain(own.pod.cpu_limit.map(|limit| limit.as_milli())).all(|limit| limit >= cores)
    })
}

/// Adds the service, and a call to it in each endpoint that clients call.
pub(crate) fn add(scenario: &mut Item, model: &Model) {
    let rate: f64 = model.workloads.iter().filter_map(|own| own.observed.rate).sum();
    let seconds = model.services.iter().map(|own| own.background_cores).sum::<f64>() / rate;
    if !(NEGLIGIBLE_S..f64::MAX).contains(&seconds) {
        return;
    }
    let entries = model.workloads.iter().flat_map(|own| &own.mix).map(|(index, _)| &model.endpoints[*index]);
    for endpoint in entries {
        let path = ["services", &model.services[endpoint.service].name, "endpoints", &endpoint.name];
        if let Some(steps) = scenario.at_mut(&path).filter(|steps| !steps.members().iter().any(is_call)) {
            steps.members_mut().insert(0, Item::new(call()));
        }
    }
    let work = Item::new(format!("Work(\"{}\")", duration(seconds)));
    let steps = vec![
        Item::new(r#"Sleep(Uniform(low: "0s", high: "1s"))"#),
        work.measured("the CPU usage beyond the time that requests spend in their services"),
    ];
    let endpoints = Item::group("", '{', vec![Item::group("", '[', steps).named("\"work\"")]).named("endpoints");
    let mut service = Item::group("", '(', vec![Item::new("None").named("workers"), endpoints]);
    service.comments_mut().push("// Work that requests cause but do not wait for, such as exporting spans.".to_owned());
    scenario.entry("services", "{}").push(service.named(&format!("{SERVICE:?}")));
}

fn call() -> String {
    format!("Mirror(to: {SERVICE:?})")
}

fn is_call(step: &Item) -> bool {
    step.head() == "Mirror" && step.compact() == call()
}

/// The scenario without what an earlier calibration added. `None` if it has nothing of that.
pub(crate) fn removed(source: &Source) -> Option<Source> {
    let mut tree = Item::parse(source).ok()?;
    tree.at_mut(&["services"])?.take(SERVICE)?;
    tree.edit_all(&mut |item| {
        if item.members().iter().any(is_call) {
            item.members_mut().retain(|own| !is_call(own));
        }
    });
    Some(Source::new(source.name(), tree.file_like(source.text())))
}
