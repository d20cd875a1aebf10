//! Parses access logs with one request per line, as text or JSON.
//!
//! Text logs use the default formats of nginx, Apache, Traefik and Envoy: a timestamp in brackets, the quoted request,
//! then the status. The duration is recognised by its form: a named field (`rt=0.123`), a unit (`12ms`), two decimals
//! (nginx `$request_time` and `$upstream_response_time`) or a trailing integer (Apache `%D`). JSON logs use the field
//! names of Caddy, Traefik and Envoy (Istio), or the names of nginx variables.
//!
//! Upstream response time is preferred to total time, because it excludes slow client connections.

use serde_json::Value;

use crate::moment::moment;
use crate::seen::is_failure;

/// A request that a server or a proxy has logged.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Request {
    /// When it came, in seconds since 1970.
    pub(crate) arrived: f64,
    /// Who answered it, as far as the line says so.
    pub(crate) service: String,
    /// What was asked for.
    pub(crate) path: String,
    pub(crate) failed: bool,
    /// How long it took, in seconds.
    pub(crate) took: Option<f64>,
}

/// A piece of a line.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Field<'a> {
    Plain(&'a str),
    Quoted(&'a str),
    Bracketed(&'a str),
}

impl<'a> Field<'a> {
    fn text(self) -> &'a str {
        let (Field::Plain(text) | Field::Quoted(text) | Field::Bracketed(text)) = self;
        text
    }

    /// Whole numbers, without signs or words.
    fn whole(self) -> Option<u64> {
        self.text().parse().ok()
    }
}

fn fields(line: &str) -> Vec<Field<'_>> {
    let mut fields = Vec::new();
    let mut rest = line.trim();
    while let Some(first) = rest.chars().next() {
        let close = match first {
            '"' => '"',
            '[' => ']',
            _ => ' ',
        };
        let begin = usize::from(close != ' ');
        let (mut escaped, mut quoted) = (false, false);
        let end = rest[begin..].find(|c| {
            let ends = c == close && !escaped && !quoted;
            escaped = c == '\\' && !escaped;
            // `urt="0.1, 0.2"` is one field.
            quoted ^= close == ' ' && c == '"';
            ends
        });
        let end = end.map_or(rest.len(), |end| begin + end);
        let text = &rest[begin..end];
        fields.push(match close {
            '"' => Field::Quoted(text),
            ']' => Field::Bracketed(text),
            _ => Field::Plain(text),
        });
        rest = rest.get(end + begin..).unwrap_or_default().trim_start();
    }
    fields
}

/// What times of several tries, `0.1, 0.2 : 0.3`, come to; none if there is none.
fn seconds(text: &str) -> Option<f64> {
    let tries = text.split([',', ':', ' ']).filter_map(|time| time.parse::<f64>().ok());
    tries.filter(|time| *time >= 0.0 && time.is_finite()).reduce(|sum, time| sum + time)
}

/// Reads a line of text; `None` if it is no request.
pub(crate) fn line(text: &str) -> Option<Request> {
    let fields = fields(text);
    let at = fields.iter().position(|field| matches!(field, Field::Bracketed(text) if moment(text).is_some()))?;
    let logged = moment(fields[at].text())?;
    let asked = at + fields[at..].iter().position(|field| matches!(field, Field::Quoted(_)))?;
    let path = asked_for(fields[asked].text())?;
    let status = fields.get(asked + 1).filter(|status| status.whole().is_some())?.text();
    let rest = &fields[asked + 2..];
    if at == 0 {
        // Envoy: received, sent, duration, one after the other; the moment is the request's beginning.
        let numbers = rest.windows(3).find(|three| three.iter().all(|field| field.whole().is_some()));
        let quoted = rest.iter().filter(|field| matches!(field, Field::Quoted(_)));
        let cluster = rest.iter().find(|field| field.text().contains("bound|"));
        let service = cluster.or(quoted.clone().nth_back(1).filter(|_| quoted.count() > 3));
        return Some(Request {
            arrived: logged,
            service: service.map_or("", |field| field.text()).to_owned(),
            path,
            failed: is_failure(status),
            took: numbers.and_then(|three| three[2].whole()).map(|millis| millis as f64 / 1e3),
        });
    }
    let (took, total) = times(rest);
    let service = rest.iter().find(|field| match field {
        Field::Bracketed(name) => name.contains(char::is_alphabetic),
        // A router of Traefik.
        Field::Quoted(name) => name.contains('@') && !name.contains([' ', '/']),
        Field::Plain(_) => false,
    });
    Some(Request {
        // Written when it was over.
        arrived: logged - total.or(took).unwrap_or(0.0),
        service: service.map_or("", |field| field.text()).to_owned(),
        path,
        failed: is_failure(status),
        took: took.or(total),
    })
}

/// How long the server behind took, and the request as a whole.
fn times(fields: &[Field<'_>]) -> (Option<f64>, Option<f64>) {
    let named = |names: &[&str]| {
        fields.iter().find_map(|field| {
            let (name, value) = field.text().split_once('=')?;
            names.contains(&name).then(|| seconds(value.trim_matches('"'))).flatten()
        })
    };
    let total = named(&["rt", "request_time", "req_time"]);
    let behind = named(&["urt", "upstream_response_time"]);
    if total.is_some() || behind.is_some() {
        return (behind, total);
    }
    if let Some(millis) = fields.last().and_then(|field| field.text().strip_suffix("ms")?.parse::<f64>().ok()) {
        return (None, Some(millis / 1e3));
    }
    let is_time = |text: &str| {
        text.contains('.') && text.split([',', ':', ' ']).all(|part| part.parse::<f64>().is_ok() || part.is_empty())
    };
    let mut decimals = fields.iter().filter(|field| is_time(field.text())).map(|field| seconds(field.text()));
    match (decimals.next().flatten(), decimals.next().flatten()) {
        (None, _) => {
            // The first is the number of bytes.
            let last = fields.iter().skip(1).next_back().filter(|field| matches!(field, Field::Plain(_)));
            (None, last.and_then(|field| field.whole()).map(|micros| micros as f64 / 1e6))
        }
        (total, behind) => (behind, total),
    }
}

/// The path of `GET /cart?item=7 HTTP/1.1`.
fn asked_for(request: &str) -> Option<String> {
    let mut words = request.split(' ');
    let method = words.next().filter(|word| !word.is_empty() && word.chars().all(|c| c.is_ascii_uppercase()));
    method.and(words.next()).map(path_of)
}

/// The path of an address, with a star for each part that is somebody's number or name: they are all one page.
fn path_of(address: &str) -> String {
    let address = address.split(['?', '#']).next().unwrap_or_default();
    let path = address.split_once("://").map_or(address, |(_, rest)| rest.find('/').map_or("/", |at| &rest[at..]));
    let is_number = |part: &str| {
        let is_version = part.strip_prefix('v').is_some_and(|number| number.parse::<u8>().is_ok());
        let digits = part.chars().filter(char::is_ascii_digit).count();
        !is_version && (digits * 2 >= part.len().max(1) || (digits > 0 && part.len() >= 16))
    };
    let parts: Vec<&str> =
        path.split('/').map(|part| if !part.is_empty() && is_number(part) { "*" } else { part }).collect();
    parts.join("/")
}

/// Reads a line that is a JSON object; `None` if it is no request.
pub(crate) fn object(value: &Value) -> Option<Request> {
    // Caddy has what was asked in an object of its own.
    let asked = value.get("request").filter(|asked| asked.is_object()).unwrap_or(value);
    let text = |names: &[&str]| {
        names.iter().find_map(|name| match value.get(name).or(asked.get(name))? {
            Value::String(text) if !text.is_empty() && text != "-" => Some(text.clone()),
            Value::Number(number) => Some(number.to_string()),
            _ => None,
        })
    };
    let status = text(&["status", "response_code", "DownstreamStatus", "OriginStatus", "status_code"])
        .filter(|status| status.parse::<u16>().is_ok())?;
    let begun = text(&["StartUTC", "start_time", "StartLocal"]).and_then(|text| moment(&text));
    let logged = || text(&["msec", "time_iso8601", "time_local", "ts", "@timestamp", "timestamp", "time"]);
    let time = |name, unit: f64| text(&[name]).and_then(|text| seconds(&text)).map(|time| time * unit);
    let millis_if_begun = if begun.is_some() { 1e-3 } else { 1.0 };
    let total =
        time("Duration", 1e-9).or_else(|| time("request_time", 1.0)).or_else(|| time("duration", millis_if_begun));
    let behind = time("OriginDuration", 1e-9).or_else(|| time("upstream_response_time", 1.0));
    let path = text(&["uri", "request_uri", "RequestPath", "path", "url"]).map(|address| path_of(&address));
    let services = [
        "ServiceName",
        "upstream_cluster",
        "proxy_upstream_name",
        "service",
        "authority",
        "RequestHost",
        "host",
        "server_name",
    ];
    Some(Request {
        arrived: match begun {
            Some(begun) => begun,
            None => moment(&logged()?)? - total.or(behind).unwrap_or(0.0),
        },
        service: text(&services).unwrap_or_default(),
        path: path.or_else(|| asked_for(&text(&["request"])?))?,
        failed: is_failure(&status),
        took: behind.filter(|time| *time > 0.0).or(total),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_as_programs_write_them() {
        let combined = "10.0.0.7 - - [10/Oct/2000:13:55:36 -0700] \"GET /cart/17?x=[1] HTTP/1.1\" 200 2326 \"-\" \"Moz \\\"5.0\\\" (X11)\"";
        let took = |behind: &str| line(&format!("{combined}{behind}")).map(|request| (request.took, request.service));
        let of = |seconds: f64, service: &str| Some((Some(seconds), service.to_owned()));
        assert_eq!(took(""), Some((None, String::new())));
        assert_eq!(took(" 0.250 0.240"), of(0.24, ""), "nginx");
        assert_eq!(took(" 0.250 -"), of(0.25, ""), "nginx, from its cache");
        assert_eq!(took(" \"0.250\" \"0.100, 0.120\""), of(0.22, ""), "two tries");
        assert_eq!(took(" rt=0.250 uct=\"0.001\" uht=\"0.1\" urt=\"0.240\""), of(0.24, ""), "named");
        assert_eq!(
            took(" 512 0.250 [default-shop-80] [] 10.1.2.3:80 77 0.240 200 4f2a"),
            of(0.24, "default-shop-80"),
            "ingress"
        );
        assert_eq!(took(" 42 \"shop@docker\" \"http://10.1.2.3:80\" 250ms"), of(0.25, "shop@docker"), "Traefik");
        assert_eq!(took(" 250000"), of(0.25, ""), "Apache");
        let request = line(&format!("{combined} 0.500")).expect("a request");
        assert_eq!((request.arrived, &*request.path, request.failed), (971_211_335.5, "/cart/*", false));
        let common = line("::1 - frank [10/Oct/2000:13:55:36 -0700] \"GET http://a/b HTTP/1.0\" 503 12").expect("one");
        assert_eq!((common.took, &*common.path, common.failed), (None, "/b", true));
        for broken in
            ["", "x", "10.0.0.7 - - [10/Oct/2000:13:55:36 -0700] \"\\x16\\x03\" 400 0", "[x] \"GET / HTTP/1.0\" 200"]
        {
            assert_eq!(line(broken), None, "{broken}");
        }
    }

    #[test]
    fn envoy_says_when_requests_began() {
        let plain = "[2000-10-10T20:55:36.310Z] \"POST /api/v1/locations HTTP/2\" 204 - 154 0 226 100 \"10.0.35.28\" \
            \"nsq2http\" \"cc21d9b0-cf5c\" \"locations\" \"tcp://10.0.2.1:80\"";
        let istio = "[2000-10-10T20:55:36.310Z] \"GET /api/v1/locations HTTP/1.1\" 503 UF via_upstream - \"-\" 0 0 226 - \"-\" \
            \"curl\" \"cc21\" \"locations:80\" \"10.0.2.1:80\" outbound|80||locations.default.svc.cluster.local - 10.1.1.1:80";
        for (text, service, failed) in
            [(plain, "locations", false), (istio, "outbound|80||locations.default.svc.cluster.local", true)]
        {
            let request = line(text).expect("a request");
            assert_eq!((request.arrived, request.took, request.failed), (971_211_336.31, Some(0.226), failed));
            assert_eq!((&*request.service, &*request.path), (service, "/api/v1/locations"));
        }
    }

    #[test]
    fn objects_as_programs_write_them() {
        let caddy = r#"{"level":"info","ts":971211336.5,"logger":"http.log.access","msg":"handled request",
            "request":{"proto":"HTTP/2.0","method":"GET","host":"shop","uri":"/cart?x"},"duration":0.25,"size":1,"status":200}"#;
        let traefik = r#"{"DownstreamStatus":200,"Duration":260000000,"OriginDuration":250000000,"RequestPath":"/cart",
            "ServiceName":"shop","StartUTC":"2000-10-10T20:55:36.25Z","time":"2000-10-10T20:55:36Z"}"#;
        let envoy = r#"{"start_time":"2000-10-10T20:55:36.250Z","path":"/cart","response_code":200,"duration":250,
            "upstream_service_time":"7","authority":"shop","upstream_cluster":null}"#;
        let nginx = r#"{"time_iso8601":"2000-10-10T20:55:36+00:00","msec":"971211336.500","request":"GET /cart HTTP/1.1","status":"200",
            "request_time":"0.250","upstream_response_time":"0.250","host":"shop"}"#;
        for text in [caddy, traefik, envoy, nginx] {
            let request = object(&serde_json::from_str(text).expect("JSON")).expect(text);
            let expected = Request {
                arrived: 971_211_336.25,
                service: "shop".to_owned(),
                path: "/cart".to_owned(),
                failed: false,
                took: Some(0.25),
            };
            assert_eq!(request, expected, "{text}");
        }
        assert_eq!(object(&serde_json::json!({ "level": "error", "msg": "no" })), None);
    }
}
