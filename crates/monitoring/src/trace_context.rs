//! Parses and propagates the W3C Trace Context headers.
//!
//! `traceparent` identifies the trace and the calling span, and `tracestate` carries vendor data. A service continues
//! the trace and passes its own span ID downstream. An invalid `traceparent` starts a new trace and discards
//! `tracestate`. An invalid `tracestate` is discarded on its own.
//!
//! Source: W3C, "Trace Context", level 2, with the keys of its current draft. Not supported: adding entries to
//! `tracestate`.

/// The maximum number of list members in `tracestate`.
const MEMBERS_MAX: usize = 32;
/// The maximum length of a key or value, in characters.
const LENGTH_MAX: usize = 256;

/// The trace context that a request carries in its headers.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TraceContext {
    /// The trace ID. Never 0.
    pub trace_id: u128,
    /// The ID of the caller's span, or of the service's own span at the root of a trace. Never 0.
    pub parent_id: u64,
    /// The `sampled` flag: whether the caller may have recorded the trace.
    pub sampled: bool,
    /// The `random` flag: whether the trace ID is random, so that sampling can be based on it.
    pub random: bool,
    /// The vendor entries of `tracestate` as keys and values, most recent first.
    pub state: Vec<(String, String)>,
}

impl TraceContext {
    /// Parses the headers of a request, in order of arrival. `None` means that a new trace must be started.
    pub fn receive(headers: &[(&str, &str)]) -> Option<TraceContext> {
        let of = |name: &'static str| {
            let named = headers.iter().filter(move |(own, _)| own.eq_ignore_ascii_case(name));
            named.map(|(_, value)| value.trim_matches(BLANK))
        };
        let mut parents = of("traceparent");
        let (Some(parent), None) = (parents.next(), parents.next()) else { return None };
        let state = state(of("tracestate")).unwrap_or_default();
        Some(TraceContext { state, ..traceparent(parent)? })
    }

    /// The headers of a call that the span `parent_id` makes.
    pub fn send(&self, parent_id: u64) -> Vec<(&'static str, String)> {
        let flags = u8::from(self.sampled) | u8::from(self.random) << 1;
        let mut headers = vec![("traceparent", format!("00-{:032x}-{parent_id:016x}-{flags:02x}", self.trace_id))];
        if !self.state.is_empty() {
            let members: Vec<String> = self.state.iter().map(|(key, value)| format!("{key}={value}")).collect();
            headers.push(("tracestate", members.join(",")));
        }
        headers
    }
}

/// The optional white space around header values and list members.
const BLANK: [char; 2] = [' ', '\t'];

fn traceparent(text: &str) -> Option<TraceContext> {
    let mut fields = text.splitn(5, '-');
    let mut hex = |length: usize| {
        let field = fields.next()?;
        let is_hex = field.len() == length && field.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'a'..=b'f'));
        if is_hex { u128::from_str_radix(field, 16).ok() } else { None }
    };
    let version = hex(2)?;
    let trace_id = hex(32)?;
    let parent_id = hex(16)? as u64;
    let flags = hex(2)?;
    // Accept extra fields only for versions after 00, which may append them. Version ff is invalid.
    let is_known = version == 0 && fields.next().is_none() || (1..0xff).contains(&version);
    let sampled = flags & 1 != 0;
    let random = flags & 2 != 0;
    (is_known && trace_id != 0 && parent_id != 0).then(|| TraceContext {
        trace_id,
        parent_id,
        sampled,
        random,
        state: Vec::new(),
    })
}

/// Parses all `tracestate` headers. The first of any duplicate keys wins. `None` if a member is invalid or there are
/// too many.
fn state<'a>(headers: impl Iterator<Item = &'a str>) -> Option<Vec<(String, String)>> {
    let members = headers.flat_map(|header| header.split(',')).map(|member| member.trim_matches(BLANK));
    let mut state: Vec<(String, String)> = Vec::new();
    for (index, member) in members.filter(|member| !member.is_empty()).enumerate() {
        let (key, value) = member.split_once('=')?;
        if index == MEMBERS_MAX || !is_key(key) || !is_value(value) {
            return None;
        }
        if state.iter().all(|(other, _)| other != key) {
            state.push((key.to_owned(), value.to_owned()));
        }
    }
    Some(state)
}

fn is_key(text: &str) -> bool {
    let begins = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit();
    let is_fine = |byte| begins(byte) || b"_-*/@".contains(&byte);
    text.len() <= LENGTH_MAX && text.bytes().next().is_some_and(begins) && text.bytes().all(is_fine)
}

fn is_value(text: &str) -> bool {
    (1..=LENGTH_MAX).contains(&text.len()) && text.bytes().all(|byte| matches!(byte, b' '..=b'~') && byte != b'=')
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARENT: (&str, &str) = ("traceparent", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-ff");

    #[test]
    fn outgoing_headers_carry_the_new_span_id() {
        let context =
            TraceContext::receive(&[PARENT, ("tracestate", "rojo=00f067aa, congo=t61"), ("TraceState", "rojo=1")]);
        let sent = context.unwrap().send(0x1f);
        // Unknown flags are not propagated.
        let parent = "00-0af7651916cd43dd8448eb211c80319c-000000000000001f-03".to_owned();
        assert_eq!(sent, [("traceparent", parent), ("tracestate", "rojo=00f067aa,congo=t61".to_owned())]);
    }

    #[test]
    fn invalid_tracestate_is_dropped_but_traceparent_is_kept() {
        let state = |state: &str| TraceContext::receive(&[PARENT, ("tracestate", state)]).unwrap().state.len();
        let members = |count: usize| (0..count).map(|key| format!("{key}=x")).collect::<Vec<_>>().join(",");
        assert_eq!((state(&members(32)), state(&members(33))), (32, 0));
        assert_eq!((state("a=1,b="), state("a=1,b"), state("a=1,b=\u{e4}"), state("a=1,, ")), (0, 0, 0, 1));
    }
}
