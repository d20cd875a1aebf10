//! Checks trace context against the W3C test suite: which values a service propagates from the headers that it
//! receives.

use monitoring::trace_context::TraceContext;
use serde_json::{Value, json};

use crate::case_result::Case;
use crate::json_cases::{Plain, expect, parameters};
use crate::nginx_and_haproxy_balancing::each;

/// The span ID of the service under test.
const OWN: u64 = 7;

pub(crate) fn traces(file: &str) -> Vec<Case> {
    let name = |Plain { id, .. }: &Plain| id.clone();
    each(file, name, |Plain { kind, input, expected, .. }| match kind.as_str() {
        "trace.receive" => receive(input, expected),
        _ => Err(format!("nothing of a trace: {kind:?}")),
    })
}

fn receive(input: &Value, expected: &Value) -> Result<(), String> {
    let headers: Vec<(String, String)> = parameters(&input["headers"])?;
    let headers: Vec<(&str, &str)> = headers.iter().map(|(name, value)| (name.as_str(), value.as_str())).collect();
    let context = TraceContext::receive(&headers);
    expect(expected, "continues", context.is_some())?;
    let Some(context) = context else { return Ok(()) };
    expect(expected, "traceId", format!("{:032x}", context.trace_id))?;
    expect(expected, "parentId", format!("{:016x}", context.parent_id))?;
    expect(expected, "sampled", context.sampled)?;
    expect(expected, "random", context.random)?;
    expect(expected, "tracestate", json!(context.state))?;
    // The downstream service receives the same context, with this service's span as the parent.
    let sent = context.send(OWN);
    let sent: Vec<(&str, &str)> = sent.iter().map(|(name, value)| (*name, value.as_str())).collect();
    let passed_on = TraceContext { parent_id: OWN, ..context };
    if TraceContext::receive(&sent).as_ref() == Some(&passed_on) { Ok(()) } else { Err(format!("passes on {sent:?}")) }
}
