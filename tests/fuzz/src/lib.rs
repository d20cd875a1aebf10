//! The bodies of the fuzz targets. Each passes arbitrary bytes to a parser, and then uses the result as a gameday
//! command would.
//!
//! `tests/system/fuzzing.rs` includes this file, so every test run compiles the targets and runs them briefly.

use gameday_loader::schema::Scenario;
use gameday_loader::text::{Outline, Source};
use gameday_syntax::tree::Item;
use import::File;
use monitoring::promql::{Query, Settings};
use monitoring::rules::Rules;
use monitoring::series::Store;
use sim_core::Time;
use telemetry::{ReadOptions, Telemetry};

/// The scenario that overrides are applied to.
const SCENARIO: &str = r#"Scenario(
    name: "Shop", // guess
    duration: "1min",
    services: {
        "shop": (balancer: PowerOfChoices(choices: 2), endpoints: { "buy": [Work("5ms"), Call(to: "a.b/get")] }),
        "a.b": (replicas: 2, endpoints: { "get": [] },),
    },
    workloads: { "users": (to: "shop/buy", rate: "100/s", policies: [Timeout("1s")]) },
)"#;
/// Separates the `.env` file from the Compose file in the input of [`compose`].
const ENV_END: &str = "#compose\n";

fn text(data: &[u8]) -> String {
    String::from_utf8_lossy(data).into_owned()
}

/// Fuzzes the scenario parser. The scenario is not validated, because that would open the data files that it names.
pub fn ron(data: &[u8]) {
    let text = text(data);
    if let Ok(outline) = Outline::parse(&text) {
        let _ = (outline.name(), outline.parts(), outline.span("services.shop.endpoints.buy[0]"));
    }
    parse(&Source::new("fuzz.ron", text));
}

fn parse(source: &Source) {
    let _ = source.guesses();
    if let Err(diagnostic) = Scenario::from_source(source) {
        assert!(diagnostic.render(false).contains(&*diagnostic.file), "an error must name its file");
    }
}

/// Fuzzes the formatter, composition, and the scanner with which an editor reads half-typed files.
pub fn composition(data: &[u8]) {
    let text = text(data);
    gameday_lsp::inspect(&text, text.floor_char_boundary(text.len() / 2));
    let source = Source::new("fuzz.ron", &text);
    let Ok(tree) = Item::parse(&source) else { return };
    let formatted = tree.file();
    let again = Item::parse(&Source::new("", &formatted)).expect("a formatted file is valid");
    assert_eq!((again.compact(), again.file()), (tree.compact(), formatted));
    // Only the built-in base can be extended, so that no file is opened.
    let mut bases = Vec::new();
    tree.get("extends").into_iter().for_each(|field| field.walk(&mut |item| bases.extend(item.as_string())));
    if bases.iter().any(|base| base != "base") {
        return;
    }
    let composed = source.composed(std::path::Path::new(""), &[("base", SCENARIO)]);
    let selected = composed.and_then(|own| own.clone().set_all(&own.combinations()[0].overrides()));
    match selected {
        Ok(source) => parse(&source),
        Err(diagnostic) => assert!(diagnostic.render(false).contains(&*diagnostic.file)),
    }
}

/// Fuzzes `--set` overrides, treating each line of `data` as one argument.
pub fn overrides(data: &[u8]) {
    match text(data).lines().try_fold(Source::new("fuzz.ron", SCENARIO), |source, argument| source.set(argument)) {
        Ok(source) => parse(&source),
        Err(diagnostic) => assert!(diagnostic.line.is_some(), "{}", diagnostic.render(false)),
    }
}

/// Imports files, and checks that the scenario is well-formed.
fn configuration(files: &[(&str, &str)]) {
    let file = |(name, text): &(&str, &str)| File { name: (*name).to_owned(), text: (*text).to_owned() };
    let files: Vec<File> = files.iter().map(file).collect();
    let Ok(system) = import::read_with(&files, &files.as_slice(), &import::Options::default()) else { return };
    if let Err(diagnostic) = Scenario::from_source(&Source::new("imported.ron", system.scenario("fuzz", &["fuzz"]))) {
        panic!("the import wrote a malformed scenario:\n{}", diagnostic.render(false));
    }
}

/// Fuzzes the import of Kubernetes manifests.
pub fn kubernetes(data: &[u8]) {
    configuration(&[("all.yaml", &text(data))]);
}

/// Fuzzes the import of a Compose file. Any text before a `#compose` line is used as its `.env` file.
pub fn compose(data: &[u8]) {
    let text = text(data);
    let (variables, services) = text.split_once(ENV_END).unwrap_or(("", &text));
    configuration(&[(".env", variables), ("compose.yaml", services)]);
}

/// Fuzzes the import of an nginx configuration.
pub fn nginx(data: &[u8]) {
    configuration(&[("nginx.conf", &text(data))]);
}

/// Fuzzes the import of an HAProxy configuration.
pub fn haproxy(data: &[u8]) {
    configuration(&[("haproxy.cfg", &text(data))]);
}

/// Builds a store with four minutes of samples of a gauge, a counter and a histogram. Also returns the time of the last
/// sample.
fn series() -> (Store, Time) {
    let at = |step: u32| Time::from_nanos(u64::from(step) * 30_000_000_000);
    let mut store = Store::default();
    let mut all = Vec::new();
    for job in ["shop", "stock"] {
        all.push(store.series("up", &[("job", job)]));
        all.push(store.series("requests_total", &[("job", job), ("code", "500")]));
        all.extend(["0.1", "1", "+Inf"].map(|bound| store.series("latency_bucket", &[("job", job), ("le", bound)])));
    }
    for step in 0..=8 {
        (1..).zip(&all).for_each(|(rate, series)| store.append(*series, at(step), f64::from(step * rate)));
    }
    (store, at(8))
}

/// Fuzzes the parsing and evaluation of a PromQL expression.
pub fn promql(data: &[u8]) {
    if let Ok(query) = Query::parse(&text(data)) {
        let (mut store, now) = series();
        let _ = (query.metrics(), query.functions(), query.evaluate(&mut store, &Settings::default(), now));
    }
}

/// Fuzzes Go template expansion, by using `data` as a label of a firing alert.
pub fn template(data: &[u8]) {
    let rule = serde_json::json!({ "alert": "A", "expr": "up", "labels": { "summary": text(data) } });
    let file = serde_json::json!({ "groups": [{ "name": "fuzz", "rules": [rule] }] });
    if let Ok(mut rules) = Rules::parse(&file.to_string(), Settings::default()) {
        let (mut store, now) = series();
        let _ = rules.tick(now, &mut store);
    }
}

/// Reads a telemetry file, whose content decides its format, and summarises it.
fn recording(name: &str, mut data: &[u8]) {
    let mut all = Telemetry::default();
    let _ = Telemetry::is_telemetry(name, data);
    if let Err(error) = all.read(name, &mut data, &ReadOptions::default()) {
        return assert!(error.contains(name), "an error must name its file: {error}");
    }
    let resolve = |name: &str| Some(name.to_owned());
    if let Some(period) = all.logs.period() {
        let _ = (all.logs.requests(&period, &resolve), all.logs.notes(&resolve));
    }
    let _ = (all.metrics.requests(None, &resolve), all.metrics.cpu(None, &resolve), all.metrics.notes(&resolve));
    let _ = (all.metrics.period(), all.traces.sampling(), all.traces.notes());
    for span in all.traces.spans() {
        assert!((span.process as usize) < all.traces.processes().len() && span.start <= span.end);
        assert!((span.operation as usize) < all.traces.operations().len());
    }
}

/// Fuzzes the access log reader.
pub fn logs(data: &[u8]) {
    recording("access.log", data);
}

/// Fuzzes the readers of OTLP, Jaeger and Zipkin traces.
pub fn traces(data: &[u8]) {
    recording("traces.json", data);
}

/// Fuzzes the readers of Prometheus API responses and text-format scrapes.
pub fn prometheus(data: &[u8]) {
    recording("metrics.json", data);
}
