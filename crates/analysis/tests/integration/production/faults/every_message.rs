//! Crosses every kind of fault with every kind of target and message, and generates the table in the reference.
//!
//! A cell must show an effect, unless `no_effect` says why the real fault has none, or the run is inconclusive.

use std::fmt::Write;
use std::path::{Path, PathBuf};

use gameday_test_support::{WrittenTables, repository};
use models::chaos::Disruption;
use sim_core::results::Results;

use super::every_target::UNTARGETED;
use super::value;
use crate::support::incident_scenarios::path;
use crate::support::simulate;

/// What a real fault acts on.
#[derive(Clone, Copy, PartialEq)]
enum Layer {
    Packets,
    Calls,
    Handlers,
    Process,
    Machine,
}

/// Every fault that takes a target, at a strength that nothing on its path can miss. `DnsFailure` is weak, because
/// some kinds of message are observed through the calls that it fails.
const FAULTS: [(&str, Layer); 27] = [
    (r#"Latency(delay: "30s")"#, Layer::Packets),
    (r#"Loss(share: "99%")"#, Layer::Packets),
    (r#"Reordering(share: "100%", gap: "30s")"#, Layer::Packets),
    ("Partition", Layer::Packets),
    (r#"Bandwidth(per_second: "300B")"#, Layer::Packets),
    (r#"Duplication("100%")"#, Layer::Calls),
    (r#"DnsFailure(share: "4%")"#, Layer::Calls),
    ("ExpiredCertificate", Layer::Calls),
    ("Disconnect", Layer::Calls),
    (r#"ClockSkew(offset: "1h", drift: "2000%")"#, Layer::Calls),
    ("Slow(20000.0)", Layer::Handlers),
    (r#"CpuStress("100%")"#, Layer::Handlers),
    ("DiskStress(20000.0)", Layer::Handlers),
    (r#"BrownOut(slow: 20000.0, errors: "90%")"#, Layer::Handlers),
    (r#"Errors("100%")"#, Layer::Handlers),
    ("Script(answers: [Fail], repeat: true)", Layer::Handlers),
    ("Pause", Layer::Process),
    ("Crash", Layer::Process),
    ("DeletePods", Layer::Process),
    (r#"MemoryStress("1GiB")"#, Layer::Process),
    ("Drain", Layer::Process),
    (r#"Reclaim("1s")"#, Layer::Process),
    ("LoseMembers", Layer::Process),
    ("LoseNodes", Layer::Machine),
    ("LoseZone", Layer::Machine),
    ("LoseRegion", Layer::Machine),
    ("CapacityLoss", Layer::Machine),
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Target {
    Pods,
    Link,
    Zone,
    Members,
    Component,
}

const TARGETS: [(Target, &str); 5] = [
    (Target::Pods, "Pods"),
    (Target::Link, "One service's calls to another"),
    (Target::Zone, "A zone"),
    (Target::Members, "Raft members"),
    (Target::Component, "A broker, shared cache or lock"),
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Message {
    Request,
    Raft,
    Replication,
    StoreLease,
    HealthCheck,
    Probe,
    NodeLease,
    Scrape,
    Heartbeat,
}

/// Each kind of message, with its title and the files of `models` that send it through the network's rules.
const MESSAGES: [(Message, &str, &[&str]); 9] = [
    (
        Message::Request,
        "Requests",
        &[
            "connections/runtime.rs",
            "pool/runtime.rs",
            "remote_network.rs",
            "raft_key_value_store/clients.rs",
            "metric_sources.rs",
            "startup_dependencies.rs",
            "transactions.rs",
            "component/lock.rs",
            "cache/mod.rs",
            "queue/publisher.rs",
        ],
    ),
    (Message::Raft, "Raft", &["consensus.rs"]),
    (
        Message::Replication,
        "Database replication",
        &[
            "replication/single_leader.rs",
            "single_leader/replica_states.rs",
            "single_leader/watching.rs",
            "data_hosts.rs",
            "hosting/fetching.rs",
            "replication/quorum.rs",
        ],
    ),
    (Message::StoreLease, "Leases in a store", &["raft_key_value_store/lock.rs"]),
    (Message::HealthCheck, "Proxy health checks", &["health_checks.rs"]),
    (Message::Probe, "Probes", &["probing.rs"]),
    (Message::NodeLease, "Node leases", &["node_leases.rs"]),
    (Message::Scrape, "Scrapes", &["scrape_targets.rs"]),
    (Message::Heartbeat, "Consumer heartbeats", &["queue/runtime.rs", "stream/consumers.rs"]),
];

impl Message {
    /// The overrides that make the scenario depend on this kind of message.
    fn setup(self) -> &'static [&'static str] {
        const WRITE: &str =
            r#"services.server.endpoints.get=[Work("20ms"), Sleep("20ms"), Use(of: "rows", to: "write")]"#;
        match self {
            Message::Request => &["workloads.users.to=web/all"],
            Message::Raft | Message::NodeLease => &[],
            Message::Replication => &[
                r#"components.rows=Database(replication: Leader(synchronous: Any(1), commit: Applied, apply: "5ms"))"#,
                WRITE,
            ],
            Message::StoreLease => &[r#"components.rows=Database(replication: Leader(failover: Lease("kv")))"#, WRITE],
            Message::HealthCheck => {
                &["services.server.proxy=(check: ())", "services.server.replicas=1", "workloads.users.to=server/get"]
            }
            Message::Probe => &[r#"services.server.probes.readiness=(endpoint: "get", period: "2s")"#],
            Message::Heartbeat => &[
                r#"components.jobs=Queue(to: "server/job", prefetch: 1000)"#,
                r#"services.server.endpoints.job=[Sleep("10min")]"#,
                r#"services.web.endpoints.call=[Use(of: "jobs"), Call(to: "server/get", policies: [Deadline("2s")])]"#,
            ],
            Message::Scrape => &[
                r#"monitoring=(rules: ["groups:\n- name: g\n  rules:\n  - alert: Down\n    expr: sum(up{job='server'}) < 2\n"])"#,
            ],
        }
    }

    /// Whether a fault has disturbed this kind of message.
    fn is_disturbed(self, healthy: &Results, faulty: &Results) -> bool {
        let ratio = |kind, subject, name| value(faulty, kind, subject, name) / value(healthy, kind, subject, name);
        let entries =
            |what: &str| faulty.entries("journal", ["what"]).concat().iter().filter(|text| **text == what).count();

        match self {
            Message::Request => super::every_target::differs(healthy, faulty),
            Message::Raft => {
                healthy.entries("members", ["role", "term"]) != faulty.entries("members", ["role", "term"])
                    || value(faulty, "component", "kv", "leaderless") > 0.0
            }
            Message::Replication => {
                ratio("workload", "users", "ok") < 0.9 || ratio("workload", "users", "latency.p99") > 2.0
            }
            Message::StoreLease => entries("elected") > 1 || entries("stepped down") > 0,
            Message::HealthCheck => {
                faulty.metric("workload", "users", "failed.no_backend").is_some_and(|result| result.value > 40.0)
            }
            Message::Probe => ratio("service", "server", "probes.readiness.ok") < 0.95,
            Message::NodeLease => value(faulty, "cluster", "", "nodes.ready") < value(faulty, "cluster", "", "nodes"),
            Message::Scrape => value(faulty, "alert", "Down", "rang") > 0.0,
            Message::Heartbeat => value(faulty, "component", "jobs", "redelivered") > 0.0,
        }
    }
}

/// Why the real fault has no effect on a kind of message, if it has none.
fn no_effect((name, layer): (&str, Layer), target: Target, message: Message) -> Option<&'static str> {
    use Message::{HealthCheck, NodeLease, Probe, Raft, Replication, Request, StoreLease};

    let is_on_path = match (target, message) {
        (_, Request) | (Target::Members, Raft | StoreLease) | (Target::Component, Message::Heartbeat) => true,
        (Target::Link | Target::Members | Target::Component, _) => false,
        (Target::Zone, Raft) if name == "DiskStress" => true,
        (Target::Zone, Raft | NodeLease) => matches!(layer, Layer::Packets | Layer::Machine),
        (Target::Pods, Raft) => false,
        (Target::Pods, NodeLease) => layer == Layer::Machine,
        _ => true,
    };
    if !is_on_path {
        return Some(OFF_PATH);
    }

    match (name, layer, message) {
        ("Disconnect", _, Request) => Some("Only requests on persistent connections are affected."),
        (_, _, Request) => None,
        ("CpuStress" | "DiskStress", _, Raft | StoreLease) if target == Target::Members || message == Raft => {
            Some("Heartbeats and renewals need no disk and little CPU. Writes do.")
        }
        _ if target == Target::Members => None,
        ("ExpiredCertificate", ..) if target == Target::Component => None,
        ("Errors", _, Replication) | ("Script", _, Replication | Probe) => Some(ONLY_CALLS),
        (_, Layer::Packets, Probe) if target == Target::Zone => Some("A probe does not leave its node."),
        ("Pause", _, HealthCheck) | (_, Layer::Handlers, HealthCheck) => {
            Some("The kernel completes the TCP handshake.")
        }
        (_, Layer::Calls, _) => Some(ONLY_CALLS),
        (_, Layer::Handlers, Probe | Replication) => None,
        (_, Layer::Handlers, Message::Scrape) => Some("A scrape fails only if it queues behind requests for 10 s."),
        (_, Layer::Handlers, _) => Some("The message does not pass through the handlers of requests."),
        _ => None,
    }
}

const ONLY_CALLS: &str = "The fault acts on the application's calls.";
const OFF_PATH: &str = "The message does not pass the fault.";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Cell {
    Affected,
    Spared(&'static str),
    Inconclusive,
}

fn name_of(fault: &str) -> &str {
    fault.split('(').next().unwrap()
}

fn load(message: Message, faults: &str) -> Option<gameday_loader::Loaded> {
    let mut overrides = Vec::from_iter(message.setup().iter().map(|text| (*text).to_owned()));
    overrides.push(format!("faults=[{faults}]"));

    let loaded = gameday_analysis::load(&path("message-matrix.ron"), &overrides).map_err(|errors| errors.render(false));
    loaded.inspect_err(|text| assert!(text.contains("E007") && !faults.is_empty(), "{text}")).ok()
}

/// Runs one cell. Returns `None` if validation rejects the fault for this target.
fn cell(
    (what, layer): (&str, Layer),
    target: Target,
    message: Message,
    healthy: &Results,
) -> Option<Result<Cell, String>> {
    // Pod 0 holds the lease, or is the only backend. Otherwise the fault spares it, so that requests still get there.
    let victim = u8::from(!matches!(message, Message::StoreLease | Message::HealthCheck));
    let pod = if name_of(what) == "DnsFailure" { String::new() } else { format!("pod: {victim}") };
    let selector = match target {
        Target::Pods => format!(r#"target: (service: "server", {pod})"#),
        Target::Link => format!(r#"from: (service: "web"), target: (service: "server", {pod})"#),
        Target::Zone => format!("target: (zone: {victim})"),
        Target::Members => r#"target: (component: "kv", count: 3)"#.to_owned(),
        Target::Component if message == Message::Heartbeat => r#"target: (component: "jobs")"#.to_owned(),
        Target::Component => r#"target: (component: "cache")"#.to_owned(),
    };
    let fault = format!(r#"what: {what}, {selector}, when: At("5s")"#);
    let loaded =
        load(message, &format!(r#"({fault}, lasts: "80s")"#)).or_else(|| load(message, &format!("({fault})")))?;

    let reason = no_effect((name_of(what), layer), target, message);
    let has_gap = !gameday_loader::validate::ineffective_faults(&loaded.scenario).is_empty();
    Some(match (message.is_disturbed(healthy, &simulate(&loaded)), reason) {
        (true, None) => Ok(Cell::Affected),
        (false, Some(reason)) => Ok(Cell::Spared(reason)),
        (false, None) if has_gap => Ok(Cell::Inconclusive),
        (false, None) => Err(format!("{what} on {target:?} silently spares {message:?}")),
        (true, Some(reason)) => Err(format!("{what} on {target:?} disturbs {message:?}, but: {reason}")),
    })
}

/// The faults that have the same cells for one target.
struct Row {
    target: &'static str,
    faults: Vec<&'static str>,
    cells: Vec<Cell>,
}

fn markdown(rows: &[Row]) -> String {
    let titles = MESSAGES.map(|(_, title, _)| title).join(" | ");
    let mut text = format!("| Target | Faults | {titles} |\n|---|---|{}\n", "---|".repeat(MESSAGES.len()));
    let mut reasons = Vec::new();

    for row in rows {
        write!(text, "| {} | `{}` |", row.target, row.faults.join("`, `")).unwrap();
        for cell in &row.cells {
            match *cell {
                Cell::Affected => text += " yes |",
                Cell::Inconclusive => text += " ? |",
                Cell::Spared(OFF_PATH) => text += " – |",
                Cell::Spared(reason) => {
                    if !reasons.contains(&reason) {
                        reasons.push(reason);
                    }
                    write!(text, " no ({}) |", 1 + reasons.iter().position(|text| *text == reason).unwrap()).unwrap();
                }
            }
        }
        text += "\n";
    }

    text += "\n";
    for (number, reason) in (1..).zip(reasons) {
        writeln!(text, "{number}. {reason}").unwrap();
    }
    text
}

#[test]
fn every_fault_reaches_the_messages_that_the_reference_lists() {
    let healthy = MESSAGES.map(|(message, ..)| (message, simulate(&load(message, "").unwrap())));
    let mut rows: Vec<Row> = Vec::new();
    let mut wrong = Vec::new();

    for (target, title) in TARGETS {
        for fault in FAULTS {
            let results = healthy.iter().map_while(|(message, results)| cell(fault, target, *message, results));
            let cells = Vec::from_iter(results.filter_map(|result| result.map_err(|text| wrong.push(text)).ok()));
            match rows.iter_mut().find(|row| row.target == title && row.cells == cells) {
                Some(row) => row.faults.push(name_of(fault.0)),
                None if cells.is_empty() => {}
                None => rows.push(Row { target: title, faults: vec![name_of(fault.0)], cells }),
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    assert!(rows.iter().all(|row| row.cells.len() == MESSAGES.len()));

    let covered = Vec::from_iter(rows.iter().flat_map(|row| row.faults.clone()).chain(UNTARGETED));
    for listing in Disruption::LIST {
        assert!(covered.contains(&listing.name), "{} is missing from the matrix", listing.name);
    }

    let file = repository().join("docs/reference/fault-reach.md");
    let page = std::fs::read_to_string(&file).unwrap();
    let updated = format!("{}-->\n\n{}", page.split_once("-->").unwrap().0, markdown(&rows));
    if std::env::var("INSTA_UPDATE").is_ok_and(|text| text == "always") {
        std::fs::write(file, updated).unwrap();
    } else {
        assert_eq!(page, updated, "run this test with INSTA_UPDATE=always");
    }
}

fn files_in(folder: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { files_in(&path) } else { vec![path] }).collect()
}

#[test]
fn everything_that_sends_messages_has_a_column() {
    let models = repository().join("models/src");
    for file in files_in(&models) {
        let source = std::fs::read_to_string(&file).unwrap();
        let is_network = file.starts_with(models.join("chaos")) || file.ends_with("simulation_interface.rs");
        let sends = [".message_delays(", ".fate(", ".are_cut(", ".impairment(", ".usually_respond(", ".is_reachable("]
            .iter()
            .any(|text| source.contains(text));

        let has_column = MESSAGES.iter().flat_map(|(.., files)| *files).any(|name| file.ends_with(name));
        assert_eq!(sends && !is_network, has_column, "{}", file.display());
    }
}
