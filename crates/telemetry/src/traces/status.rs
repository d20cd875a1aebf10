//! Decides how a span ended.
//!
//! A response code has precedence over the span's status, because client spans mark every 4xx response as an error.

use super::Status;
use super::attributes::Attributes;
use super::convert::RawSpan;
use crate::input::Node;

pub(super) const GRPC_KEYS: [&str; 4] = ["rpc.grpc.status_code", "grpc.status_code", "grpc.code", "grpc.status"];

/// The gRPC codes in the order of their numbers, with the HTTP status of each from `google/rpc/code.proto`.
const GRPC_CODES: [(&str, u64); 17] = [
    ("ok", 200),
    ("cancelled", 499),
    ("unknown", 500),
    ("invalidargument", 400),
    ("deadlineexceeded", 504),
    ("notfound", 404),
    ("alreadyexists", 409),
    ("permissiondenied", 403),
    ("resourceexhausted", 429),
    ("failedprecondition", 400),
    ("aborted", 409),
    ("outofrange", 400),
    ("unimplemented", 501),
    ("internal", 500),
    ("unavailable", 503),
    ("dataloss", 500),
    ("unauthenticated", 401),
];

/// The attributes of a span or event that describe an error.
const ERROR_KEYS: [&str; 11] = [
    "error.type",
    "error",
    "error.kind",
    "error.message",
    "error.msg",
    "error.object",
    "exception.type",
    "exception.message",
    "otel.status_description",
    "message",
    "event",
];

pub(super) fn from_span(raw: &RawSpan<'_>) -> Status {
    let attributes = &raw.attributes;
    // These Envoy response flags all mean a timeout: of the upstream, of an idle stream, or of a stream's maximum
    // duration.
    if attributes.text(&["response_flags"]).split(',').any(|flag| matches!(flag, "UT" | "SI" | "UMSDR" | "DT")) {
        return Status::Timeout;
    }
    let named =
        attributes.get(&["rpc.status_code", "rpc.response.status_code", "rpc.connect_rpc.error_code", "response_code"]);
    let grpc = grpc_status(attributes.get(&GRPC_KEYS)).or_else(|| grpc_status(named));
    let http = attributes.get(&["http.response.status_code", "http.status_code"]).integer();
    let in_error_type = || attributes.get(&["error.type"]).integer().filter(|code| (400..600).contains(code));
    let is_error = raw.is_error
        || attributes.find("error").is_some_and(|value| !value.scalar().eq_ignore_ascii_case(b"false"))
        || attributes.has(&["error.type"])
        || attributes.get(&["otel.status_code"]).scalar() == b"ERROR";
    match grpc.filter(|code| *code != 200).or(http).or_else(in_error_type) {
        Some(504) if grpc == Some(504) => Status::Timeout,
        Some(code @ (429 | 499..600)) => Status::Response(code as u16),
        Some(400..499) => Status::Ok,
        // Do not count status 0 as a success unless it is gRPC's: Envoy writes 0 if there was no response.
        code if !is_error && (code != Some(0) || grpc.is_some()) => Status::Ok,
        _ if mentions_timeout(raw) => Status::Timeout,
        _ => Status::Error,
    }
}

/// The HTTP status for the number or name of a gRPC code.
fn grpc_status(code: Node<'_>) -> Option<u64> {
    if !code.exists() {
        return None;
    }
    if let Some(number) = code.integer() {
        return GRPC_CODES.get(usize::try_from(number).ok()?).map(|(_, status)| *status);
    }
    let name = letters(code).replace("canceled", "cancelled");
    GRPC_CODES.iter().find(|(known, _)| *known == name).map(|(_, status)| *status)
}

/// The letters of a value in lower case.
fn letters(value: Node<'_>) -> String {
    let letters = value.scalar().iter().take(1_000).filter(|byte| byte.is_ascii_alphabetic());
    letters.map(|byte| char::from(byte.to_ascii_lowercase())).collect()
}

fn mentions_timeout(raw: &RawSpan<'_>) -> bool {
    let is_timeout = |value: Node<'_>| {
        let text = letters(value);
        ["timeout", "timedout", "deadlineexceeded"].iter().any(|word| text.contains(word))
    };
    let is_in = |attributes: &Attributes<'_>| ERROR_KEYS.iter().filter_map(|key| attributes.find(key)).any(is_timeout);
    is_timeout(raw.status_message)
        || is_in(&raw.attributes)
        || raw.events.elements().any(|event| is_in(&Attributes::new(event.any(&["attributes", "fields"]))))
}
