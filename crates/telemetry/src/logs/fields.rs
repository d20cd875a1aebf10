//! Reads named fields: the keys of a JSON line, `name=value` in a text line, and the variables of a log format.

use gameday_files::dates;
use serde_json::Value;

use super::backend_names::Candidate;
use super::record::{self, Duration, Format, Parsed, Record};

/// The meaning of a field.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Role {
    Start,
    End,
    Status,
    GrpcStatus,
    Request,
    Method,
    Address,
    Agent,
    Id,
    Backend,
    Service,
    Host,
    UpstreamHost,
    Total,
    Upstream,
}

const ROLES: usize = Role::Upstream as usize + 1;

/// The known log field names for each meaning (`Role`), in order of preference, with the unit in seconds if the name
/// implies one. Matching ignores case and `_-.@`.
const NAMES: [(Role, Option<f64>, &str); 23] = [
    (Role::Start, None, "StartUTC start_time StartLocal request_creation_time %t"),
    (Role::End, None, "msec time_iso8601 time_local ts @timestamp timestamp time datetime date"),
    (
        Role::Status,
        None,
        "status response_code DownstreamStatus OriginStatus status_code http.status_code http.status \
         http.response.status_code response_status elb_status_code",
    ),
    (Role::GrpcStatus, None, "grpc_status grpc_status_number"),
    (Role::Request, None, "request request_line"),
    (Role::Method, None, "method request_method http.method http.request.method verb"),
    (
        Role::Address,
        None,
        "request_uri uri RequestPath path x-envoy-origin-path url url.path url.original request_url http.path \
         http.url http.target route",
    ),
    (Role::Agent, None, "http_user_agent user_agent request_User-Agent user_agent.original agent ua"),
    (Role::Id, None, "http_x_request_id x-request-id request_X-Request-Id request_id req_id http_x_amzn_trace_id"),
    (Role::Backend, None, "upstream_cluster proxy_upstream_name ServiceName backend_name backend proxy_host"),
    (Role::Service, None, "service upstream_name"),
    (Role::Host, None, ":authority authority RequestHost host http_host vhost server_name"),
    (Role::UpstreamHost, None, "upstream_addr upstream_host upstream"),
    (Role::Total, Some(1.0), "request_time rt req_time duration_s duration_seconds latency_seconds"),
    (
        Role::Total,
        Some(1e-3),
        "%{ms}T duration_ms latency_ms response_time_ms request_time_ms elapsed_ms took_ms time_ms duration_millis",
    ),
    (Role::Total, Some(1e-6), "%D duration_us latency_us response_time_us request_time_us duration_micros"),
    (Role::Total, Some(1e-9), "duration_ns latency_ns event.duration"),
    (Role::Total, None, "duration latency response_time request_duration elapsed elapsed_time time_taken took"),
    (Role::Total, Some(1.0), "%T"),
    (Role::Upstream, Some(1e-9), "OriginDuration"),
    (Role::Upstream, Some(1.0), "upstream_response_time urt upstream_time target_processing_time"),
    (Role::Upstream, Some(1e-3), "upstream_response_time_ms upstream_latency_ms upstream_duration_ms"),
    (Role::Upstream, None, "upstream_latency upstream_duration"),
];

/// A known field name.
#[derive(Clone, Copy, Debug)]
pub(super) struct Name {
    key: u64,
    /// The preference among field names with the same meaning. The lowest rank wins.
    rank: usize,
    text: &'static str,
    pub(super) role: Role,
    unit: Option<f64>,
}

/// Mixes a field name into the running hash `key`, ignoring separators. Case is ignored too, except in `%` directives.
fn key_of(key: u64, name: &str) -> u64 {
    let is_directive = name.starts_with('%');
    name.bytes().filter(|byte| !matches!(byte, b'_' | b'-' | b'.' | b'@')).fold(key, |key, byte| {
        let byte = if is_directive { byte } else { byte.to_ascii_lowercase() };
        (key ^ u64::from(byte)).wrapping_mul(0x100_0000_01b3).rotate_left(23)
    })
}

impl Name {
    pub(super) fn find(name: &str) -> Option<Self> {
        Self::by_key(key_of(0, name))
    }

    fn by_key(key: u64) -> Option<Self> {
        static INDEX: std::sync::LazyLock<std::collections::BTreeMap<u64, Name>> = std::sync::LazyLock::new(|| {
            let mut index = std::collections::BTreeMap::new();
            for (role, unit, names) in NAMES {
                for text in names.split_ascii_whitespace() {
                    let name = Name { key: key_of(0, text), rank: index.len(), text, role, unit };
                    index.entry(name.key).or_insert(name);
                }
            }
            index
        });
        INDEX.get(&key).copied()
    }
}

#[derive(Clone, Copy, Debug)]
enum Scalar<'a> {
    Text(&'a str),
    Number(f64),
}

/// The fields of one log line. For each meaning (`Role`), only the field with the most preferred name is kept.
#[derive(Debug, Default)]
pub(super) struct Fields<'a>([Option<(Name, Scalar<'a>)>; ROLES]);

impl<'a> Fields<'a> {
    pub(super) fn set_text(&mut self, name: &str, value: &'a str) {
        if let Some(name) = Name::find(name) {
            self.set(name, value);
        }
    }

    pub(super) fn set(&mut self, name: Name, value: &'a str) {
        // Skip empty values, and a `status` that is not an HTTP code: applications log levels such as `"status":
        // "info"`.
        if !matches!(value, "" | "-") && (name.role != Role::Status || record::status(value).is_some()) {
            self.offer(name, Scalar::Text(value));
        }
    }

    fn offer(&mut self, name: Name, value: Scalar<'a>) {
        let slot = &mut self.0[name.role as usize];
        if slot.is_none_or(|(best, _)| name.rank < best.rank) {
            *slot = Some((name, value));
        }
    }

    /// Adds the members of a JSON object as fields. `path` is the hash of the keys that lead to the object. A member is
    /// recognised by its full path or, if `is_open` is true, by its own key alone.
    fn add_object(&mut self, object: &'a Value, path: u64, is_open: bool, depth: usize) {
        const OPEN: [&str; 9] =
            ["request", "req", "response", "res", "http", "httpRequest", "headers", "fields", "jsonPayload"];
        for (key, value) in object.as_object().into_iter().flatten() {
            if value.is_object() {
                if depth < 3 {
                    self.add_object(value, key_of(path, key), is_open && OPEN.contains(&key.as_str()), depth + 1);
                }
                continue;
            }
            let name = Name::by_key(key_of(path, key));
            let Some(name) = name.or_else(|| Name::find(key).filter(|_| is_open && depth > 0)) else { continue };
            // Take the first element of a list, because Caddy logs each header as a list.
            match value.get(0).unwrap_or(value) {
                Value::String(text) => self.set(name, text),
                Value::Number(number) => self.offer(name, Scalar::Number(number.as_f64().unwrap_or(f64::NAN))),
                _ => {}
            }
        }
    }

    fn name(&self, role: Role) -> &'static str {
        self.0[role as usize].map_or("", |(name, _)| name.text)
    }

    fn text(&self, role: Role) -> &'a str {
        if let Some((_, Scalar::Text(text))) = self.0[role as usize] { text } else { "" }
    }

    fn time(&self, role: Role) -> Option<f64> {
        match self.0[role as usize]?.1 {
            Scalar::Text(text) => dates::parse(text),
            Scalar::Number(number) => dates::from_epoch(number),
        }
    }

    fn number(&self, role: Role) -> Option<f64> {
        match self.0[role as usize]?.1 {
            Scalar::Text(text) => record::sum_of_tries(text),
            Scalar::Number(number) => Some(number),
        }
    }

    fn duration(&self, role: Role) -> Option<Duration> {
        let (name, _) = self.0[role as usize]?;
        match record::with_unit(self.text(role)) {
            Some((value, unit)) => Duration::new(value, name.text, Some(unit)),
            None => Duration::new(self.number(role)?, name.text, name.unit),
        }
    }

    /// The HTTP status, or its equivalent if a gRPC call failed.
    fn status(&self) -> Option<u16> {
        let status = if self.text(Role::Status) == "-1" { 0.0 } else { self.number(Role::Status)? };
        let grpc = self.text(Role::GrpcStatus).replace('_', "").to_ascii_lowercase();
        let grpc = match (self.number(Role::GrpcStatus).map(|code| code as u8), grpc.as_str()) {
            (Some(2 | 13 | 15), _) | (_, "unknown" | "internal" | "dataloss") => Some(500),
            (Some(4), _) | (_, "deadlineexceeded") => Some(504),
            (Some(8), _) | (_, "resourceexhausted") => Some(429),
            (Some(12), _) | (_, "unimplemented") => Some(501),
            (Some(14), _) | (_, "unavailable") => Some(503),
            _ => None,
        };
        (status == 0.0 || (100.0..1000.0).contains(&status))
            .then(|| grpc.filter(|_| status == 200.0).unwrap_or(status as u16))
    }

    /// Adds the durations, user agent, request ID and backends to a record.
    pub(super) fn add_to(&self, record: &mut Record<'a>) {
        record.timing.total = self.duration(Role::Total).or(record.timing.total);
        record.timing.upstream = self.duration(Role::Upstream);
        for (role, field) in [(Role::Agent, &mut record.agent), (Role::Id, &mut record.id)] {
            if !self.text(role).is_empty() {
                *field = self.text(role);
            }
        }
        let backend = match self.name(Role::Backend) {
            "proxy_upstream_name" => Candidate::Ingress,
            "ServiceName" => Candidate::Compound,
            "proxy_host" => Candidate::Host,
            _ => Candidate::Name,
        };
        let kinds = [backend, Candidate::Name, Candidate::Host, Candidate::Hint];
        let roles = [Role::Backend, Role::Service, Role::Host, Role::UpstreamHost];
        for (at, slot) in record.backends.iter_mut().enumerate() {
            if !self.text(roles[at]).is_empty() {
                *slot = (kinds[at], self.text(roles[at]));
            }
        }
    }

    /// Builds a request record from the fields. `None` if the time, URL or status is missing.
    pub(super) fn record(&self) -> Option<Record<'a>> {
        let start = self.time(Role::Start);
        let line = record::request_line(self.text(Role::Request));
        let address = Some(self.text(Role::Address)).filter(|address| !address.is_empty());
        let mut record = Record {
            time: start.or_else(|| self.time(Role::End))?,
            method: line.map_or(self.text(Role::Method), |(method, _)| method),
            address: (line.map(|(_, address)| address).or(address))
                .or(Some(self.text(Role::Request)).filter(|request| request.starts_with('/')))?,
            status: self.status()?,
            ..Record::default()
        };
        record.timing.is_start = start.is_some();
        self.add_to(&mut record);
        if self.name(Role::Backend) == "proxy_upstream_name" {
            record.format = Format::IngressNginx;
        }
        Some(record)
    }
}

/// Parses a JSON line.
pub(super) fn parse(value: &Value) -> Option<Parsed<'_>> {
    let mut fields = Fields::default();
    fields.add_object(value, 0, true, 0);
    let is_envoy = fields.name(Role::Status) == "response_code" && fields.name(Role::Start) == "start_time";
    let Some(mut record) = fields.record() else {
        return (is_envoy && fields.status() == Some(0)).then_some(Parsed::Connection(Format::Envoy));
    };
    let is_nginx = fields.name(Role::Total) == "request_time" || fields.name(Role::End).starts_with("time_");
    let (format, unit) = if is_envoy {
        (Format::from_cluster(fields.text(Role::Backend)), Some(1e-3))
    } else if matches!(fields.name(Role::Status), "DownstreamStatus" | "OriginStatus") {
        // Drop an upstream time of 0, which Traefik logs when it responds without calling a backend.
        record.timing.upstream = record.timing.upstream.filter(|time| time.value > 0.0);
        (Format::Traefik, Some(1e-9))
    } else if fields.name(Role::End) == "ts" && value["request"]["uri"].is_string() {
        (Format::Caddy, Some(1.0))
    } else {
        (if is_nginx || record.format == Format::IngressNginx { record.format } else { Format::Json }, None)
    };
    record.format = format;
    if let Some(total) = &mut record.timing.total {
        total.origin.unit = total.origin.unit.or(unit);
    }
    Some(Parsed::Request(record))
}
