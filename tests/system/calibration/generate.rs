//! Seeded builders of traces, access logs and Prometheus replies. Times are in milliseconds.

use std::f64::consts::TAU;
use std::fmt::Write;

use serde_json::{Value, json};
use sim_core::order::Order;
use sim_core::rng::mix;

/// The start of every recording in seconds: 5 January 2026, 10:00 UTC.
pub(super) const EPOCH: u64 = 1_767_607_200;
/// The ID of the span that [`Traces::root`] adds, and the default parent.
pub(super) const ROOT: u64 = 1;
pub(super) const SERVER: u8 = 2;
pub(super) const CLIENT: u8 = 3;
pub(super) const PRODUCER: u8 = 4;
pub(super) const CONSUMER: u8 = 5;

#[derive(Clone, Default)]
pub(super) struct Span {
    service: String,
    name: String,
    kind: u8,
    period: (f64, f64),
    parent: u64,
    tags: Vec<String>,
    is_error: bool,
}

pub(super) fn span(service: &str, name: &str, kind: u8, start: f64, end: f64) -> Span {
    Span { service: service.into(), name: name.into(), kind, period: (start, end), parent: ROOT, ..Span::default() }
}

impl Span {
    pub(super) fn under(self, parent: u64) -> Span {
        Span { parent, ..self }
    }

    pub(super) fn tag(mut self, key: &str, value: &str) -> Span {
        let kind = if value.parse::<u32>().is_ok() { "intValue" } else { "stringValue" };
        self.tags.push(format!(r#"{{"key":"{key}","value":{{"{kind}":"{value}"}}}}"#));
        self
    }

    pub(super) fn failed(self, is_error: bool) -> Span {
        Span { is_error, ..self }
    }

    pub(super) fn status(self, status: u16) -> Span {
        let is_error = status >= if self.kind == CLIENT { 400 } else { 500 };
        self.tag("http.response.status_code", &status.to_string()).failed(is_error)
    }
}

/// Writes OTLP JSON, one span per line.
#[derive(Default)]
pub(super) struct Traces {
    pub(super) text: String,
    /// The two halves of the current trace's ID.
    pub(super) id: (u64, u64),
    rng_counter: u64,
}

/// The traces of Poisson arrivals. `request` adds the spans of one, given its start.
pub(super) fn traces(rate: u32, seconds: u32, mut request: impl FnMut(&mut Traces, f64)) -> String {
    let mut traces = Traces::default();
    let mut starts: Vec<f64> =
        (0..rate * seconds).map(|_| 10.0 + traces.uniform() * 1e3 * f64::from(seconds)).collect();
    starts.order_by(f64::total_cmp);
    for start in starts {
        traces.id = (traces.draw(), traces.draw());
        request(&mut traces, start);
    }
    traces.text
}

impl Traces {
    fn draw(&mut self) -> u64 {
        self.rng_counter += 1;
        mix(mix(self.rng_counter))
    }

    pub(super) fn uniform(&mut self) -> f64 {
        ((self.draw() >> 11) as f64 + 0.5) / (1_u64 << 53) as f64
    }

    pub(super) fn log_normal(&mut self, mean: f64, cv: f64) -> f64 {
        let variance = libm::log(1.0 + cv * cv);
        let normal = (-2.0 * libm::log(self.uniform())).sqrt() * libm::cos(TAU * self.uniform());
        mean * libm::exp(variance.sqrt() * normal - variance / 2.0)
    }

    /// A duration that varies by 20%.
    pub(super) fn about(&mut self, mean: f64) -> f64 {
        self.log_normal(mean, 0.2)
    }

    /// Returns the span's ID.
    pub(super) fn add(&mut self, span: Span) -> u64 {
        let Span { service, name, kind, period, parent, tags, is_error } = span;
        let (id, parent) = if parent == 0 { (ROOT, String::new()) } else { (self.draw(), format!("{parent:016x}")) };
        let [start, end] = [period.0, period.1].map(|time| EPOCH * 1_000_000_000 + (time * 1e6) as u64);
        let (high, low) = self.id;
        let tags = tags.join(",");
        let code = 2 * u8::from(is_error);
        writeln!(
            self.text,
            "{{\"resourceSpans\":[{{\"resource\":{{\"attributes\":[{{\"key\":\"service.name\",\"value\":\
             {{\"stringValue\":\"{service}\"}}}}]}},\"scopeSpans\":[{{\"spans\":[{{\
             \"traceId\":\"{high:016x}{low:016x}\",\
             \"spanId\":\"{id:016x}\",\"parentSpanId\":\"{parent}\",\"name\":\"{name}\",\"kind\":{kind},\
             \"startTimeUnixNano\":\"{start}\",\"endTimeUnixNano\":\"{end}\",\"attributes\":[{tags}],\
             \"status\":{{\"code\":{code}}}}}]}}]}}]}}"
        )
        .unwrap();
        id
    }

    /// A request to `front`, with 1 ms of its own before `start` and after `end`.
    pub(super) fn route(&mut self, route: &str, start: f64, end: f64, status: u16) {
        self.add(span("front", route, SERVER, start - 1.0, end + 1.0).under(0).status(status));
    }

    pub(super) fn root(&mut self, start: f64, end: f64) {
        self.route("GET /page", start, end, 200);
    }

    /// A call from `front` whose server span starts after `gap`. Returns its end.
    pub(super) fn delayed_call(&mut self, to: &str, start: f64, gap: f64, length: f64) -> f64 {
        let end = start + gap + length;
        let client = self.add(span("front", "GET", CLIENT, start, end).tag("server.address", to).status(200));
        self.add(span(to, "GET /item", SERVER, start + gap, end).under(client).status(200));
        end
    }

    /// A call from `front` that takes about `mean`. Returns its end.
    pub(super) fn call(&mut self, to: &str, start: f64, mean: f64) -> f64 {
        let length = self.about(mean);
        self.delayed_call(to, start, 0.0, length)
    }

    /// A query from `front` that takes about `mean`. Returns its end.
    pub(super) fn query(&mut self, host: &str, start: f64, mean: f64) -> f64 {
        let end = start + self.about(mean);
        self.add(database("SELECT", host, start, end));
        end
    }
}

pub(super) fn database(name: &str, host: &str, start: f64, end: f64) -> Span {
    span("front", name, CLIENT, start, end).tag("db.system", "postgresql").tag("server.address", host)
}

/// Servers that take requests in order of arrival. Each value is the time from which one is free.
pub(super) struct Servers(pub(super) Vec<f64>);

impl Servers {
    /// The start and end of the service of a request that arrives at `arrival`.
    pub(super) fn serve(&mut self, arrival: f64, length: f64) -> (f64, f64) {
        let free = self.0.iter_mut().min_by(|a, b| a.total_cmp(b)).unwrap();
        let start = free.max(arrival);
        *free = start + length;
        (start, *free)
    }
}

/// A log of evenly spaced requests. `line` gets the number of each, and its time as "10:00:00.000".
pub(super) fn log(rate: u32, seconds: u32, line: impl Fn(u32, &str) -> String) -> String {
    let time = |ms: u32| format!("10:{:02}:{:02}.{:03}", ms / 60_000, ms / 1_000 % 60, ms % 1_000);
    (0..rate * seconds).map(|number| line(number, &time(number * 1_000 / rate)) + "\n").collect()
}

/// A line in the combined format, followed by `rest`.
pub(super) fn combined(time: &str, request: &str, status: u16, rest: &str) -> String {
    format!(r#"192.0.2.1 - - [05/Jan/2026:{} +0000] "{request} HTTP/1.1" {status} 900 "-" "curl" {rest}"#, &time[..8])
}

/// Two minutes of a series. Labels are written as "job=shop code=200".
pub(super) fn series(name: &str, labels: &str, value: impl Fn(f64) -> f64) -> Vec<Value> {
    let mut metric = json!({ "__name__": name });
    labels.split(' ').filter_map(|label| label.split_once('=')).for_each(|(key, value)| metric[key] = value.into());
    let values: Value = (0..=120).step_by(15).map(|at| json!([EPOCH + at, value(at as f64).to_string()])).collect();
    vec![json!({ "metric": metric, "values": values })]
}

pub(super) fn counter(name: &str, labels: &str, rate: f64) -> Vec<Value> {
    series(name, labels, |seconds| rate * (600.0 + seconds))
}

/// A histogram of exponentially distributed values.
pub(super) fn histogram(name: &str, labels: &str, rate: f64, mean: f64) -> Vec<Value> {
    let bucket = |bound: &str, rate| counter(&format!("{name}_bucket"), &format!("{labels} le={bound}"), rate);
    let finite = |factor: f64| bucket(&(mean * factor).to_string(), rate * (1.0 - libm::exp(-factor)));
    let totals = [("sum", rate * mean), ("count", rate)];
    let totals = totals.map(|(suffix, rate)| counter(&format!("{name}_{suffix}"), labels, rate));
    [[0.25, 0.5, 1.0, 2.5, 5.0, 12.5].map(finite).concat(), bucket("+Inf", rate), totals.concat()].concat()
}

/// Prometheus' reply to a range query.
pub(super) fn reply(series: &[Vec<Value>]) -> String {
    json!({ "status": "success", "data": { "resultType": "matrix", "result": series.concat() } }).to_string()
}

/// A Compose file in which `front` has the address of each callee. All run Node.js.
pub(super) fn compose(callees: &[&str]) -> String {
    let url = |name: &&str| format!("{}_URL: \"http://{name}:8000\"", name.to_uppercase());
    let service = |name: &&str| format!("  {name}: {{image: \"node:22\", command: node {name}.js}}\n");
    format!(
        "services:\n  front: {{image: \"node:22\", command: node front.js, ports: [\"80:8000\"], \
         environment: {{{}}}}}\n{}",
        callees.iter().map(url).collect::<Vec<_>>().join(", "),
        callees.iter().map(service).collect::<String>()
    )
}
