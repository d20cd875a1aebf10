//! Parses the default text formats of nginx, Apache, ingress-nginx, Traefik, Envoy, Istio, HAProxy and AWS's load
//! balancers.

use gameday_files::dates;

use super::backend_names::Candidate;
use super::fields::Fields;
use super::record::{self, Column, Duration, Format, Parsed, Record};
use super::tokeniser::{self, Enclosure, Token};

pub(super) fn parse(line: &str) -> Option<Parsed<'_>> {
    let mut tokens = [Token::default(); 48];
    let count = tokeniser::split(line, &mut tokens);
    let tokens = &tokens[..count];
    let mut bracketed = tokens.iter().enumerate().filter(|(_, token)| token.enclosure == Enclosure::Brackets);
    let Some((at, time)) = bracketed.find_map(|(at, token)| Some((at, bracketed_time(token.text)?))) else {
        // Without a log format, HAProxy logs only that a client connected. Count such a line as a TCP connection.
        let is_connect = line.contains(": Connect from ") && line.contains("haproxy");
        return if is_connect { Some(Parsed::Connection(Format::HaProxy)) } else { load_balancer(tokens) };
    };
    let before = &tokens[..at];
    let after = &tokens[at + 1..];
    if let Some(parsed) = haproxy(time, after) {
        return Some(parsed);
    }
    let [request, status, rest @ ..] = &after[after.iter().position(|token| is_request(token))?..] else { return None };
    if request.text == "- - -" {
        return Some(Parsed::Connection(Format::Envoy));
    }
    let (method, address) = record::request_line(request.text)?;
    let mut record = Record { time, method, address, status: record::status(status.text)?, ..Record::default() };
    let is_iso = tokens[at].text.as_bytes().get(4) == Some(&b'-');
    if !is_iso || envoy(rest, &mut record).is_none() {
        combined(before, rest, &mut record);
    }
    Some(Parsed::Request(record))
}

fn bracketed_time(text: &str) -> Option<f64> {
    dates::parse_date(text).or_else(|| dates::parse(text).filter(|time| *time > 1e8))
}

fn is_request(token: &Token<'_>) -> bool {
    token.is_quoted() && (token.text == "- - -" || record::request_line(token.text).is_some())
}

/// Reads the fields after the status in an Envoy log line: flags, Istio's details, bytes received and sent, the
/// duration, the upstream service time, five quoted fields and Istio's cluster. The upstream service time is not used,
/// because it ends when the response headers arrive.
fn envoy<'a>(rest: &[Token<'a>], record: &mut Record<'a>) -> Option<()> {
    rest.first().filter(|flags| !flags.is_integer())?;
    let at = rest.windows(3).position(|three| three.iter().all(Token::is_integer))?;
    record.timing.total = Duration::new(rest[at + 2].text.parse().ok()?, "%DURATION%", Some(1e-3));
    record.timing.is_start = true;
    let mut quoted = rest[at..].iter().filter(|token| token.is_quoted()).map(|token| token.text).skip(1);
    let [agent, id, authority] = [(); 3].map(|()| quoted.next().unwrap_or_default());
    let cluster = rest[at..].iter().map(|token| token.text).find(|text| Format::from_cluster(text) != Format::Envoy);
    let cluster = cluster.unwrap_or_default();
    (record.format, record.agent, record.id) = (Format::from_cluster(cluster), agent, id);
    record.backends[0] = (Candidate::Name, cluster);
    record.backends[1] = (Candidate::Host, authority);
    Some(())
}

/// Reads the fields around the request and status of the Common Log Format.
fn combined<'a>(before: &[Token<'a>], rest: &[Token<'a>], record: &mut Record<'a>) {
    // Apache's `vhost_combined` format starts with the virtual host. Use it as a possible backend name.
    if let [host, client, _, _] = before
        && client.text != "-"
        && host.text.contains(char::is_alphabetic)
    {
        record.backends[2] = (Candidate::Host, host.text);
    }
    let has_agent = rest.len() > 2 && rest[1].is_quoted() && rest[2].is_quoted();
    let mut named = Fields::default();
    for (at, token) in rest.iter().enumerate() {
        let text = token.text;
        let column = column(text);
        if let Some(slot) = record.timing.columns.get_mut(at) {
            *slot = column;
        }
        if has_agent && at == 2 {
            record.agent = text;
        }
        if (has_agent && (1..=2).contains(&at)) || text.len() < 2 {
            continue;
        }
        if column != Column::Other {
            if rest.get(at + 1).is_some_and(|unit| unit.text == "ms") {
                record.timing.total = text.parse().ok().and_then(|ms| Duration::new(ms, "the duration", Some(1e-3)));
            }
        } else if is_request_id(text) {
            record.id = text;
        } else if let Some((name, value)) = text.split_once('=').filter(|_| !token.is_quoted()) {
            named.set_text(name, value.trim_end_matches(',').trim_matches('"'));
        } else {
            addition(token, record);
        }
    }
    // Recognise Traefik by its last four fields: a counter, the router, the server's URL and the duration.
    if let [_, _, _, counter, router, server, duration] = rest
        && counter.is_integer()
        && router.is_quoted()
        && server.is_quoted()
        && duration.text.ends_with("ms")
    {
        (record.format, record.timing.is_start) = (Format::Traefik, true);
        record.backends[0] = (Candidate::Compound, router.text);
    }
    named.add_to(record);
}

/// Reads an extra unnamed field whose shape identifies it, such as `[upstream-name]`, `12ms` or a host name.
fn addition<'a>(token: &Token<'a>, record: &mut Record<'a>) {
    let text = token.text;
    if token.enclosure == Enclosure::Brackets {
        if record.format != Format::IngressNginx && text.contains('-') && text.contains(char::is_alphabetic) {
            record.format = Format::IngressNginx;
        }
        // Let a second bracketed name overwrite the first: it is the canary upstream, which served the request.
        record.backends[0] = (Candidate::Ingress, text);
    } else if let Some((value, unit)) = record::with_unit(text) {
        record.timing.total = Duration::new(value, "the duration", Some(unit));
    } else if let Some(micros) = seconds_and_micros(text) {
        record.timing.total = Duration::new(micros, "%D", Some(1e-6));
        record.timing.is_start = true;
    } else if token.is_quoted() && text.contains('@') && !text.contains([' ', '/']) {
        (record.format, record.timing.is_start) = (Format::Traefik, true);
        record.backends[0] = (Candidate::Compound, text);
    } else if is_host(text) && record.backends[3].1.is_empty() {
        record.backends[3] = (Candidate::Hint, text);
    }
}

/// Parses a duration in Apache's `%T/%D` format (seconds/microseconds), and returns the microseconds.
fn seconds_and_micros(text: &str) -> Option<f64> {
    let (seconds, micros) = text.trim_matches('*').split_once('/')?;
    let micros: u64 = micros.parse().ok()?;
    (seconds.parse() == Ok(micros / 1_000_000)).then_some(micros as f64)
}

fn is_host(text: &str) -> bool {
    text.starts_with(|c: char| c.is_ascii_lowercase())
        && text.contains(['.', ':'])
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric() || b".-:".contains(&byte))
}

/// Whether a field is nginx's `$request_id`, a UUID or an `X-Amzn-Trace-Id`.
fn is_request_id(text: &str) -> bool {
    (matches!(text.len(), 32 | 36) && text.bytes().all(|byte| byte.is_ascii_hexdigit() || byte == b'-'))
        || text.starts_with("Root=1-")
        || text.starts_with("Self=1-")
}

fn column(text: &str) -> Column {
    if text.len() > 200 || !text.bytes().all(|byte| matches!(byte, b'0'..=b'9' | b'.' | b',' | b' ' | b':' | b'-')) {
        return Column::Other;
    }
    let Some(value) = record::sum_of_tries(text).filter(|value| *value < 1e12) else { return Column::Other };
    match text.bytes().rposition(|byte| byte == b'.') {
        None => Column::Integer(value as f32),
        // A decimal this large is a timestamp such as `$msec`, not a duration.
        Some(_) if value > 1e8 => Column::Other,
        Some(point) if text.len() - point > 3 => Column::Precise(value as f32),
        Some(_) => Column::Rough(value as f32),
    }
}

/// Reads `frontend backend/server TR/Tw/Tc/Tr/Ta status ... "request"`. A TCP log has three timers.
fn haproxy<'a>(time: f64, after: &[Token<'a>]) -> Option<Parsed<'a>> {
    let [frontend, backend, timers, status, rest @ ..] = after else { return None };
    if frontend.is_quoted() {
        return None;
    }
    let (backend, server) = backend.text.split_once('/')?;
    let mut values = [0.0; 5];
    let mut count = 0;
    for timer in timers.text.split('/') {
        *values.get_mut(count)? = timer.parse::<i64>().ok()? as f64;
        count += 1;
    }
    if count != 5 {
        return (count == 3).then_some(Parsed::Connection(Format::HaProxy));
    }
    let status = record::status(status.text)?;
    // `<NOSRV>` or `<STATS>` means that no server was used. Treat that as HAProxy's own response, unless the request
    // failed.
    let is_own = server.starts_with('<') && !record::is_failure(status);
    if is_own || rest.last().is_some_and(|request| request.text == "<BADREQ>") {
        return Some(Parsed::Own(Format::HaProxy));
    }
    let (method, address) = record::request_line(rest.iter().find(|token| is_request(token))?.text)?;
    let mut record = Record { format: Format::HaProxy, time, method, address, status, ..Record::default() };
    if values[1..4].iter().all(|value| *value >= 0.0) {
        record.timing.upstream = Duration::new(values[1..4].iter().sum(), "Tw + Tc + Tr", Some(1e-3));
    }
    record.timing.total = Duration::new(values[4], "Ta", Some(1e-3));
    record.timing.is_start = true;
    record.id = rest.iter().map(|token| token.text).find(|text| is_request_id(text)).unwrap_or_default();
    record.backends[0] = (Candidate::Name, backend);
    record.backends[1] = (Candidate::Container, server);
    // Strip the `~` that marks a TLS listener before comparing the frontend's name with the backend's.
    record.frontend_has_server = (frontend.text.trim_end_matches('~') == backend).then(|| !server.starts_with('<'));
    Some(Parsed::Request(record))
}

/// Reads a line of an Application Load Balancer, which starts with its type, or of a Classic Load Balancer.
fn load_balancer<'a>(tokens: &[Token<'a>]) -> Option<Parsed<'a>> {
    let is_alb = matches!(tokens.first()?.text, "http" | "https" | "h2" | "grpcs" | "ws" | "wss");
    let [time, name, _, _, receive, target, respond, status, _, _, _, request, rest @ ..] =
        &tokens[usize::from(is_alb)..]
    else {
        return None;
    };
    let time = dates::parse_date(time.text)?;
    let [Ok(receive), Ok(target), Ok(respond)] = [receive, target, respond].map(|time| time.text.parse::<f64>()) else {
        return None;
    };
    let format = if is_alb { Format::Alb } else { Format::Elb };
    if request.text.starts_with("- - -") {
        return Some(Parsed::Connection(format));
    }
    let (method, address) = record::request_line(request.text)?;
    let status = match status.text {
        "-" => 0,
        // Map AWS's 460 (the client closed the connection) to nginx's equivalent, 499.
        "460" => 499,
        text => record::status(text)?,
    };
    // No target and no failure means that the load balancer responded itself: a redirect, a fixed response or a
    // refusal.
    if target < 0.0 && !record::is_failure(status) {
        return Some(Parsed::Own(format));
    }
    let field = |at: usize| rest.get(at).map_or("", |token| token.text);
    let mut record =
        Record { format, time, method, address, status, agent: field(0), id: field(4), ..Record::default() };
    let name_of_time = if is_alb { "target_processing_time" } else { "backend_processing_time" };
    record.timing.upstream = Duration::new(target, name_of_time, Some(1.0));
    record.timing.total = Duration::new(receive + target + respond, "the processing times", Some(1.0));
    // If the target did not respond, the processing times are -1, so use the time since the request was created.
    let since_creation = || Duration::new(time - dates::parse_date(field(8))?, "request_creation_time", Some(1.0));
    record.timing.total = record.timing.total.filter(|_| target >= 0.0).or_else(since_creation);
    record.timing.is_start = !is_alb;
    record.backends[0] = (Candidate::Compound, field(3).split('/').nth(1).unwrap_or_default());
    record.backends[1] = (Candidate::Host, address.split('/').nth(2).unwrap_or_default());
    record.backends[2] = (Candidate::Hint, name.text.split('/').nth(1).unwrap_or(name.text));
    Some(Parsed::Request(record))
}
