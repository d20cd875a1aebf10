//! Recognises the JSON values in a telemetry file. A record is one item, such as a log entry, and a document is an
//! object that contains records.
//!
//! A small object can be either, depending on its keys. Documents, arrays and large objects are streamed, and their
//! keys may be in any order.

use serde_json::{Map, Value, json};

use super::record_dispatch::Records;
use super::{Fault, Node, Problem, Stream};
use crate::traces::{Tally, chrome, jaeger, otlp, zipkin};

const OTLP_KEYS: [&str; 3] = ["resourceSpans", "resource_spans", "batches"];

/// Whether the text starts with a JSON object whose first key marks it as an OTLP trace export.
pub(super) fn has_trace_key(start: &[u8]) -> bool {
    let rest = start.strip_prefix(b"{").unwrap_or_default().trim_ascii_start();
    rest.starts_with(b"\"resourceSpans\"") || rest.starts_with(b"\"resource_spans\"")
}

/// Whether an object is a document that contains records, rather than a single record. Values are checked as well as
/// keys, because log entries can also have keys such as `data` and `spans`.
fn is_document(object: Node<'_>) -> bool {
    object.entries().any(|(key, value)| match key.scalar() {
        b"resourceSpans" | b"resource_spans" | b"batches" | b"traceEvents" => value.is_array(),
        b"resourceMetrics" | b"resource_metrics" | b"resourceLogs" | b"resource_logs" => true,
        b"spans" => value.first().get("spanID").exists() || object.get("processes").is_object(),
        b"data" if value.is_object() => value.get("result").is_array(),
        b"data" => value.elements().any(is_document) || (object.get("total").exists() && object.get("limit").exists()),
        b"result" | b"trace" => is_document(value),
        b"timestamps" => object.get("metric").is_object(),
        b"traces" => value.first().get("rootServiceName").exists(),
        b"errorType" => object.get("status").scalar() == b"error" && object.get("error").exists(),
        _ => false,
    })
}

/// Converts a series from VictoriaMetrics' `/api/v1/export` to the format of a Prometheus query response.
fn exported_series(keys: &Map<String, Value>) -> Option<Value> {
    let pairs = keys.get("timestamps")?.as_array()?.iter().zip(keys.get("values")?.as_array()?);
    let values: Value =
        pairs.map(|(millis, value)| json!([millis.as_f64().map(|millis| millis / 1e3), value])).collect();
    Some(json!({ "metric": keys.get("metric")?, "values": values }))
}

/// The state collected so far while streaming a JSON document.
#[derive(Default)]
struct Document {
    is_known: bool,
    /// The fields of a Prometheus API reply, other than its series.
    envelope: Map<String, Value>,
    has_result: bool,
    /// The fields of a series in VictoriaMetrics' export format.
    exported: Map<String, Value>,
    trace: Option<jaeger::Trace>,
}

impl Records<'_> {
    /// Reads the next value if it is a single record, and returns whether it was recognised. Otherwise nothing is
    /// consumed.
    pub(super) fn small_record(&mut self, stream: &mut Stream<'_>) -> Result<Option<bool>, Fault> {
        if stream.peek() == Some(b'[') || has_trace_key(stream.ahead(64)) {
            return Ok(None);
        }
        let node = match stream.peek_value() {
            Ok(node) if !is_document(node) => node,
            Ok(_) | Err(Fault { problem: Problem::TooLarge, .. }) => return Ok(None),
            Err(fault) => return Err(fault),
        };
        let is_known = if node.get("binaryAnnotations").is_array() {
            self.unsupported = Some("Zipkin v1 is not supported: export the traces from /api/v2/traces".to_owned());
            false
        } else if zipkin::is_span(node) {
            zipkin::read_span(node, &mut self.telemetry.traces);
            self.spans(1, "Zipkin JSON");
            true
        } else {
            node.is_object() && self.log_object(&node.to_value())
        };
        let length = node.raw().len();
        stream.advance(length);
        Ok(Some(is_known))
    }

    /// Reads an array or a document, and returns whether it was recognised.
    pub(super) fn streamed(&mut self, stream: &mut Stream<'_>) -> Result<bool, Fault> {
        if stream.peek() != Some(b'[') {
            return self.document(stream);
        }
        let mut is_any_known = false;
        let mut is_empty = true;
        stream.array(&mut |stream| {
            stream.peek();
            let line = stream.position().0;
            self.line = line;
            let is_known = match self.small_record(stream)? {
                Some(is_known) => is_known,
                None => self.streamed(stream)?,
            };
            if !is_known {
                self.broken(line);
            }
            (is_any_known, is_empty) = (is_any_known || is_known, false);
            Ok(())
        })?;
        Ok(is_any_known || is_empty)
    }

    fn document(&mut self, stream: &mut Stream<'_>) -> Result<bool, Fault> {
        let mut document = Document::default();
        let result = stream.object(&mut |stream, key| self.key(stream, key, &mut document));
        if let Some(trace) = document.trace {
            let tally = trace.finish(&mut self.telemetry.traces, stream.position().0);
            document.is_known |= tally.spans > 0;
            self.tally(&tally, "Jaeger JSON");
        }
        if let Some(series) = exported_series(&document.exported) {
            document.is_known |= self.series(&series);
        }
        let is_reply = document.has_result || document.envelope.contains_key("errorType");
        if is_reply && (result.is_ok() || self.report.count > 0) {
            self.reply(&Value::Object(document.envelope));
        }
        result.map(|()| document.is_known || is_reply)
    }

    /// Reads the value of one key of a document.
    fn key(&mut self, stream: &mut Stream<'_>, key: &str, document: &mut Document) -> Result<(), Fault> {
        let traces = &mut self.telemetry.traces;
        let mut tally = Tally::default();
        let (result, format) = match (key, stream.peek()) {
            (_, Some(b'[')) if OTLP_KEYS.contains(&key) => (otlp::read(stream, traces, &mut tally), "OTLP JSON"),
            ("traceEvents", Some(b'[')) => (chrome::read(stream, traces, &mut tally), "gameday trace"),
            ("spans", Some(b'[')) => return document.trace.get_or_insert_default().read_spans(stream, traces),
            ("processes", Some(b'{')) => return document.trace.get_or_insert_default().read_processes(stream, traces),
            ("data", Some(b'{')) => return self.prometheus_data(stream, document),
            ("data", Some(b'[')) => {
                return stream.array(&mut |stream| self.document(stream).map(|is_known| document.is_known |= is_known));
            }
            ("result" | "trace", Some(b'{')) => {
                return self.document(stream).map(|is_known| document.is_known |= is_known);
            }
            ("metric" | "values" | "timestamps", _) => {
                document.exported.insert(key.to_owned(), stream.value()?.to_value());
                return Ok(());
            }
            ("traces", Some(b'[')) => {
                let advice = "export each trace from /api/traces/ID";
                self.unsupported = Some(format!("a search reply of Tempo has no complete traces: {advice}"));
                return stream.skip();
            }
            ("status" | "error" | "errorType" | "warnings" | "infos" | "isPartial", _) => {
                document.envelope.insert(key.to_owned(), stream.value()?.to_value());
                return Ok(());
            }
            _ => return self.unused_key(stream, key, document),
        };
        document.is_known = true;
        self.tally(&tally, format);
        result
    }

    fn unused_key(&mut self, stream: &mut Stream<'_>, key: &str, document: &mut Document) -> Result<(), Fault> {
        let (signal, advice) = match key {
            "resourceMetrics" | "resource_metrics" => ("metrics", "export the metrics from Prometheus"),
            "resourceLogs" | "resource_logs" => ("logs", "import the access log itself"),
            "errors" => {
                let message = stream.value()?.first().get("msg").text();
                if !message.is_empty() {
                    self.unsupported = Some(format!("Jaeger replied with an error: {}", message.escape_debug()));
                }
                return Ok(());
            }
            "total" => {
                self.spans(0, "Jaeger JSON");
                return stream.skip();
            }
            _ => return stream.skip(),
        };
        self.unsupported = Some(format!("OTLP {signal} are not supported: {advice}"));
        self.telemetry.traces.count_other_signal();
        document.is_known = true;
        stream.skip()
    }

    fn prometheus_data(&mut self, stream: &mut Stream<'_>, document: &mut Document) -> Result<(), Fault> {
        stream.object(&mut |stream, key| match key {
            "resultType" => {
                let data = Map::from_iter([(key.to_owned(), stream.value()?.to_value())]);
                document.envelope.insert("data".to_owned(), Value::Object(data));
                Ok(())
            }
            "result" => {
                document.has_result = true;
                stream.array(&mut |stream| {
                    stream.peek();
                    let line = stream.position().0;
                    if !self.series(&stream.value()?.to_value()) {
                        self.broken(line);
                    }
                    Ok(())
                })
            }
            _ => stream.skip(),
        })
    }

    fn tally(&mut self, tally: &Tally, format: &'static str) {
        self.spans(tally.spans, format);
        if tally.broken > 0 {
            self.broken(tally.first_broken);
            self.report.broken += tally.broken - 1;
        }
    }
}
