//! The format-independent representation of a parsed access log line.

use super::backend_names::Candidate;

/// The proxy or server that wrote a log line. Variants are ordered by their usual distance from the client, nearest
/// first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Format {
    Alb,
    Elb,
    HaProxy,
    Traefik,
    Caddy,
    IngressNginx,
    Envoy,
    /// The Istio sidecar of the calling service.
    IstioOutbound,
    /// The Istio sidecar of the called service.
    IstioInbound,
    /// nginx or Apache, whose default formats are the same.
    #[default]
    Combined,
    Json,
}

impl Format {
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Alb => "AWS ALB log",
            Self::Elb => "AWS ELB log",
            Self::HaProxy => "HAProxy log",
            Self::Traefik => "Traefik log",
            Self::Caddy => "Caddy log",
            Self::IngressNginx => "ingress-nginx log",
            Self::Envoy | Self::IstioOutbound | Self::IstioInbound => "Envoy log",
            Self::Combined => "nginx or Apache log",
            Self::Json => "JSON log",
        }
    }

    /// Tells Istio's inbound and outbound sidecars from a plain Envoy by the name of the upstream cluster.
    pub(super) fn from_cluster(cluster: &str) -> Self {
        match cluster.split('|').next() {
            Some("outbound") => Self::IstioOutbound,
            Some("inbound" | "inbound-vip") => Self::IstioInbound,
            _ => Self::Envoy,
        }
    }
}

/// The field that a duration comes from.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Origin {
    pub(super) field: &'static str,
    /// The unit of the duration, in seconds. `None` if neither the log format nor the value states it.
    pub(super) unit: Option<f64>,
}

/// A duration as it was logged.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) struct Duration {
    pub(super) value: f64,
    pub(super) origin: Origin,
}

impl Duration {
    /// Creates a duration. Returns `None` for a negative value, which proxies log for a phase that the request never
    /// reached.
    pub(super) fn new(value: f64, field: &'static str, unit: Option<f64>) -> Option<Self> {
        (value >= 0.0 && value.is_finite()).then_some(Self { value, origin: Origin { field, unit } })
    }
}

/// The value of an unnamed log field after the HTTP status, which may be the request's duration.
#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub(super) enum Column {
    #[default]
    Other,
    Integer(f32),
    /// A number with at least three decimal places, as nginx writes its durations.
    Precise(f32),
    /// A number with one or two decimal places.
    Rough(f32),
}

/// The number of fields after the status that are searched for a duration.
pub(super) const COLUMNS: usize = 16;

/// The timing information that a log line gives for its request.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Timing {
    pub(super) total: Option<Duration>,
    pub(super) upstream: Option<Duration>,
    /// The unnamed fields after the status. The first is the size of the response.
    pub(super) columns: [Column; COLUMNS],
    /// Whether the line's time is that of the request's start, not of its end.
    pub(super) is_start: bool,
}

/// A request as parsed from one access log line.
#[derive(Clone, Debug, Default)]
pub(super) struct Record<'a> {
    pub(super) format: Format,
    /// The line's timestamp, in seconds since 1970.
    pub(super) time: f64,
    pub(super) method: &'a str,
    pub(super) address: &'a str,
    /// The HTTP status, or 0 if there was no response.
    pub(super) status: u16,
    pub(super) agent: &'a str,
    pub(super) id: &'a str,
    /// The possible names of the backend, in order of preference. Unused slots are empty.
    pub(super) backends: [(Candidate, &'a str); 4],
    pub(super) timing: Timing,
    /// Whether a server handled the request, as in an HAProxy `listen` section. Set only for HAProxy lines whose
    /// frontend and backend have the same name.
    pub(super) frontend_has_server: Option<bool>,
}

/// A line of an access log.
#[derive(Debug)]
#[expect(clippy::large_enum_variant, reason = "nearly all lines are requests, and none is stored")]
pub(super) enum Parsed<'a> {
    Request(Record<'a>),
    /// A TCP connection.
    Connection(Format),
    /// A request that the proxy answered by itself.
    Own(Format),
}

pub(super) fn is_failure(status: u16) -> bool {
    matches!(status, 0 | 429 | 499 | 500..)
}

/// Splits `GET /cart HTTP/1.1` into its method and address.
pub(super) fn request_line(text: &str) -> Option<(&str, &str)> {
    let (method, rest) = text.split_at(text.bytes().take_while(u8::is_ascii_uppercase).count());
    let address = rest.strip_prefix(' ')?.split(' ').next()?;
    (!method.is_empty() && !address.is_empty()).then_some((method, address))
}

/// Parses an HTTP status. HAProxy logs -1 if there was no response.
pub(super) fn status(text: &str) -> Option<u16> {
    if text == "-1" { Some(0) } else { text.parse().ok().filter(|status| *status == 0 || (100..1000).contains(status)) }
}

/// Sums a logged list of upstream attempt durations, such as `0.1, 0.2 : 0.3`. A `-` is an attempt without a duration.
pub(super) fn sum_of_tries(text: &str) -> Option<f64> {
    let mut sum = None;
    for part in text.split(' ').map(|part| part.trim_end_matches(',')).filter(|part| !matches!(*part, "" | "-" | ":")) {
        if !part.as_bytes()[0].is_ascii_digit() {
            return None;
        }
        *sum.get_or_insert(0.0) += part.parse::<f64>().ok()?;
    }
    sum
}

/// Parses a duration with a unit, such as `12ms` or Go's `1m2.5s`, to a value and its unit in seconds.
pub(super) fn with_unit(text: &str) -> Option<(f64, f64)> {
    const UNITS: [(&str, f64); 6] = [("ms", 1e-3), ("us", 1e-6), ("µs", 1e-6), ("μs", 1e-6), ("ns", 1e-9), ("s", 1.0)];
    if !text.ends_with('s') || !text.as_bytes()[0].is_ascii_digit() {
        return None;
    }
    let (number, unit) = UNITS.iter().find_map(|(name, unit)| Some((text.strip_suffix(name)?.trim_end(), *unit)))?;
    let (minutes, number) = number.split_once('m').unwrap_or(("0", number));
    Some((minutes.parse::<f64>().ok()? * 60.0 / unit + number.parse::<f64>().ok()?, unit))
}
