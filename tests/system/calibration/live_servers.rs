//! Tests `gameday import` against real Prometheus and Jaeger servers, which the test starts on loopback.

use std::fmt::Write as _;
use std::io::{Read, Write};
use std::net::{TcpListener, TcpStream};
use std::process::{Child, Command, Stdio};
use std::time::Duration;

use serde_json::Value;

use crate::support::scratch::Scratch;

const ORDERS: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/reality/systems/orders");
/// The period of the recording, with a margin.
const PERIOD: &str = "--since 1798291700 --until 1798291900";

struct Running(Child);

impl Drop for Running {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

fn free_address() -> String {
    TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap().to_string()
}

fn start(command: &mut Command) -> Running {
    Running(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
}

fn wait_until(what: &str, is_done: impl Fn() -> bool) {
    let done = (0..600).any(|_| is_done() || (std::thread::sleep(Duration::from_millis(200)), false).1);
    assert!(done, "{what}");
}

fn http(address: &str, request: &str, body: &str) -> String {
    let send = || {
        let (mut stream, mut reply) = (TcpStream::connect(address)?, String::new());
        write!(stream, "{request} HTTP/1.0\r\nContent-Type: application/json\r\n")?;
        write!(stream, "Content-Length: {}\r\n\r\n{body}", body.len())?;
        stream.read_to_string(&mut reply).map(|_| reply)
    };
    send().unwrap_or_default()
}

fn recording(name: &str) -> Value {
    let file = std::fs::File::open(format!("{ORDERS}/calm/{name}.json.gz")).unwrap();
    serde_json::from_reader(std::io::BufReader::new(flate2::read::GzDecoder::new(file))).unwrap()
}

fn tool(scratch: &Scratch, command: &str) {
    let (program, arguments) = command.split_once(' ').unwrap();
    let output = Command::new(program).args(arguments.split(' ')).current_dir(&scratch.0).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
}

/// Starts Prometheus with the recorded metrics, behind TLS. A query may load only a few samples.
fn prometheus(scratch: &Scratch, address: &str) -> Running {
    let mut text = String::new();
    for series in recording("prometheus")["data"]["result"].as_array().unwrap() {
        let mut labels = series["metric"].as_object().unwrap().clone();
        let name = labels.remove("__name__").unwrap();
        let labels = Vec::from_iter(labels.iter().map(|(name, value)| format!("{name}={value}"))).join(",");
        for sample in series["values"].as_array().unwrap() {
            let [name, value] = [&name, &sample[1]].map(|text| text.as_str().unwrap());
            writeln!(text, "{name}{{{labels}}} {value} {}", sample[0]).unwrap();
        }
    }
    scratch.write("metrics.txt", &(text + "# EOF\n"));
    scratch.write("prometheus.yml", "");
    scratch.write("web.yml", "tls_server_config: {cert_file: cert.pem, key_file: key.pem}");
    tool(scratch, "promtool tsdb create-blocks-from openmetrics metrics.txt data");
    tool(
        scratch,
        "openssl req -x509 -newkey rsa:2048 -nodes -keyout key.pem -out cert.pem -subj /CN=test \
         -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=critical,CA:FALSE",
    );
    let options = ["--web.config.file=web.yml", "--query.max-samples=60", &format!("--web.listen-address={address}")];
    start(Command::new("prometheus").args(options).current_dir(&scratch.0))
}

/// Starts Jaeger with the recorded traces.
fn jaeger(address: &str) -> Running {
    let mut command = Command::new("jaeger-all-in-one");
    let zipkin = free_address();
    command
        .args([format!("--query.http-server.host-port={address}"), format!("--collector.zipkin.host-port={zipkin}")]);
    let servers = "admin.http. collector.grpc-server. collector.http-server. query.grpc-server. http-server. \
        processor.jaeger-binary.server- processor.jaeger-compact.server- processor.zipkin-compact.server-";
    let collector = free_address();
    for server in servers.split(' ') {
        let address = if server == "collector.grpc-server." { collector.clone() } else { free_address() };
        command.arg(format!("--{server}host-port={address}"));
    }
    command.args([format!("--reporter.grpc.host-port={collector}"), "--collector.queue-size=100000".to_owned()]);
    let running = start(command.env("JAEGER_DISABLED", "true"));
    let traces = recording("zipkin");
    let spans = Vec::from_iter(traces.as_array().unwrap().iter().flat_map(|trace| trace.as_array().unwrap()));
    wait_until("Jaeger starts", || http(&zipkin, "POST /api/v2/spans", "[]").contains(" 202 "));
    assert!(http(&zipkin, "POST /api/v2/spans", &serde_json::to_string(&spans).unwrap()).contains(" 202 "));
    let last = format!("GET /api/traces/{}", spans[spans.len() - 1]["traceId"].as_str().unwrap());
    wait_until("Jaeger stores the spans", || http(address, &last, "").contains(" 200 "));
    running
}

#[test]
#[ignore = "long suite: tools"]
fn an_import_from_servers_equals_that_of_the_files_and_can_be_repeated_offline() {
    for program in ["prometheus", "promtool", "jaeger-all-in-one", "openssl"] {
        if Command::new(program).arg("--help").output().is_err() {
            return crate::support::skip(&format!("{program} is not installed"));
        }
    }
    let scratch = Scratch::new("calibration-live", "empty.pem", "");
    let (metrics, traces) = (free_address(), free_address());
    let servers = (prometheus(&scratch, &metrics), jaeger(&traces));
    wait_until("Prometheus starts", || TcpStream::connect(&metrics).is_ok());
    let import = |arguments: &str| {
        let files = ["compose.yaml", "nginx.conf", "calm/access.log.gz"].map(|file| format!("{ORDERS}/{file}"));
        let mut command = scratch.command(&["import", "--format=json"]);
        let output = command.args(files).args(arguments.split(' ')).env("SSL_CERT_FILE", "cert.pem").output().unwrap();
        let json = serde_json::from_slice::<Value>(&output.stdout);
        json.map_err(|_| String::from_utf8_lossy(&output.stderr).into_owned())
    };
    let prometheus = format!("--prometheus https://{metrics} {PERIOD}");
    let live = import(&format!("{prometheus} --jaeger http://{traces} --save saved")).unwrap();

    assert!(import(&format!("{prometheus} --labels job=\"x\"")).unwrap_err().contains("has no request or CPU metrics"));
    assert!(import(&format!("{prometheus} --labels job\"x\"")).unwrap_err().contains("HTTP 400"));
    assert!(import(&format!("--jaeger http://{traces} --since 1h")).unwrap_err().contains("has no traces from"));
    assert!(import(&format!("--jaeger http://{traces} --traces-of x")).unwrap_err().contains("\"worker\""));
    assert!(scratch.expect(1, &format!("import {prometheus}")).contains("certificate"));
    drop(servers);

    assert_eq!(import("saved").unwrap()["scenario"], live["scenario"]);
    scratch.write("zipkin.json", &recording("zipkin").to_string());
    scratch.write("prometheus.json", &recording("prometheus").to_string());
    let files = import("zipkin.json prometheus.json").unwrap();
    let recorded = |import: &Value| {
        let totals = import["calibration"]["totals"].as_array().unwrap();
        Vec::from_iter(totals.iter().map(|total| total["recorded"].as_f64().unwrap()))
    };
    assert_eq!((recorded(&live), &live["calibration"]["verdict"]), (recorded(&files), &"matches".into()));
    assert!(recorded(&live).len() > 3);
}
