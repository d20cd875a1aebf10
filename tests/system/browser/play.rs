//! Tests `gameday play`: its page in a browser, its access control, and that an action never changes earlier results.

mod faults;
mod map;

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;
use std::process::{Child, Stdio};

use gameday_play::Session;
use serde_json::{Value, json};

use super::CONTRAST;
use crate::support::browser::Pointer::Mouse;
use crate::support::browser::{Browser, DESKTOP, PHONE, key};
use crate::support::scratch::Scratch;

/// A scenario with the features that a `gameday play` session could handle incorrectly: a warm-up, replications, a load
/// ramp, a chaos monkey and an operator action triggered by an alert.
const SHOP: &str = r#"// A comment that stays.
Scenario(
    name: "A <shop>", duration: "6min", warm_up: "10s", replications: 2,
    regions: { "europe": (city: "frankfurt", zones: 3) },
    services: {
        "shop": (replicas: 6, workers: 4, balancer: Random, endpoints: { "buy": [Work(Exponential(mean: "40ms")), Call(to: "stock/look")] }),
        "stock": (replicas: 3, endpoints: { "look": [Work(Exponential(mean: "5ms"))] }),
    },
    workloads: { "crowd": (to: "shop/buy", rate: Ramp([("0s", "80/s"), ("6min", "120/s")]), policies: [Timeout("1s")]) },
    faults: [(name: "monkey", what: Crash, target: (service: "shop", count: 1), when: At("20s"))],
    actions: [(do: Scale(service: "shop", to: 7), when: On(fact: Alert("Restart")))],
    monitoring: (rules: ["rules.yaml"]) // no comma
)"#;
const RULES: &str =
    "groups: [{ name: all, rules: [{ alert: Restart, expr: 'sum(kube_pod_container_status_restarts_total) > 0' }] }]";

fn shop(test: &str) -> Scratch {
    let scratch = Scratch::new(&format!("play-{test}"), "shop.ron", SHOP);
    scratch.write("rules.yaml", RULES);
    scratch
}

/// A `gameday play` process, which is killed when this is dropped.
struct PlayServer {
    process: Child,
    address: String,
}

impl PlayServer {
    fn start(scratch: &Scratch) -> PlayServer {
        PlayServer::for_scenario(scratch, "shop.ron")
    }

    fn for_scenario(scratch: &Scratch, scenario: &str) -> PlayServer {
        let mut command = scratch.command(&["play", scenario, "--no-open", "--quiet"]);
        let mut server =
            PlayServer { process: command.stdout(Stdio::piped()).spawn().unwrap(), address: String::new() };
        server.address = BufReader::new(server.process.stdout.as_mut().unwrap()).lines().next().unwrap().unwrap();
        server
    }

    fn enter(&self) -> Option<Browser> {
        let browser = Browser::start()?;
        browser.open(&self.address);
        settle(&browser);
        Some(browser)
    }
}

impl Drop for PlayServer {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Waits for the page's pending requests, and asserts that none was rejected.
pub(super) fn settle(browser: &Browser) {
    browser.eval("room.queue.then(() => room.queue)");
    assert_eq!(browser.texts("#reason"), [""; 0]);
}

pub(super) fn click(browser: &Browser, selector: &str) {
    browser.click(Mouse, selector);
    settle(browser);
}

fn type_in(browser: &Browser, selector: &str, keys: &str) {
    browser.eval(&format!("document.querySelector({selector:?}).focus()"));
    browser.press(&keys.chars().collect::<Vec<_>>());
    settle(browser);
}

fn drag(browser: &Browser, from: (&str, f64), to: (&str, f64)) {
    browser.drag(Mouse, &[from, to].map(|(selector, share)| browser.spot(selector, share)));
    settle(browser);
}

#[test]
#[ignore = "long suite: tools"]
fn a_session_is_saved_as_a_scenario_with_the_same_digest() {
    let scratch = shop("digest");
    scratch.write("shop-played-1.ron", "mine");
    let server = PlayServer::start(&scratch);
    let Some(browser) = server.enter() else { return };
    type_in(&browser, "#speed", "60");
    click(&browser, "#step");
    drag(&browser, ("#load-0", 0.38), ("#load-0", 0.79));
    (0..2).for_each(|_| click(&browser, "#step"));
    type_in(&browser, "[data-path='places.europe zone 1']", &key::ENTER.to_string());
    browser.press(&[key::TAB, key::ENTER]);
    settle(&browser);
    click(&browser, "#step");
    assert_eq!(browser.texts(".zone[data-health='bad']"), ["zone 1failed"]);
    click(&browser, "#back-far");
    assert_eq!(browser.texts("#now, .zone[data-health='bad']"), ["0:02:00"]);
    click(&browser, "[data-path='services.shop']");
    type_in(&browser, "#balancer", &format!("LeastC{}{}", key::TAB, key::ENTER));
    assert_eq!(browser.texts("#compared"), ["vs. B: Load crowd to 300%"]);
    type_in(&browser, "#speed", "Max");
    click(&browser, "#play");
    browser.eval("(async () => { while (room.isTicking) await new Promise(requestAnimationFrame); })()");
    assert_eq!(browser.texts(".chart:first-child .curve").len(), 2);
    click(&browser, "#save");

    let read = |file: &str| fs::read_to_string(scratch.0.join(file)).unwrap();
    assert_eq!([read("shop.ron"), read("shop-played-1.ron")], [SHOP, "mine"]);
    let saved = read("shop-played-2.ron");
    for part in ["// A comment", r#""300%"), when: At("1min")"#, r#"zone: 1), when: At("3min")"#, "=LeastConnections"] {
        assert!(saved.contains(part), "{part}: {saved}");
    }
    let run = scratch.run(&["run", "shop-played-2.ron", "--format", "json", "--out", "out", "--threads", "1"]);
    let run: Value = serde_json::from_slice(&run.stdout).unwrap();
    assert_eq!(browser.texts("#hint"), [format!("Run complete. Digest {}", run["digest"].as_str().unwrap())]);
    click(&browser, "#save-changes");
    assert!(read("shop-played-3.ron").contains(r#"extends: "shop.ron""#));
    let small = scratch.run(&["run", "shop-played-3.ron", "--format", "json", "--out", "out", "--no-report"]);
    assert_eq!(serde_json::from_slice::<Value>(&small.stdout).unwrap()["digest"], run["digest"]);
    assert!(browser.texts("#journal")[0].contains("Scale shop to 7"), "the alert has reached the world");

    for (screen, scheme) in [(DESKTOP, "dark"), ((PHONE.1, PHONE.0), "light")] {
        browser.screen(screen);
        browser.media("screen", scheme);
        let found = browser.eval(&format!("({})({CONTRAST})", include_str!("../../support/probe.js")));
        assert_eq!([&found["pale"], &found["unreachable"]], [&json!([]); 2], "{scheme}");
        assert!(found["needed"].as_u64() <= found["width"].as_u64(), "{found}");
    }
    assert_eq!(browser.console(), [""; 0]);
}

#[test]
#[ignore = "needs chromedriver"]
fn the_editor_adds_connects_and_removes_services_and_validates_the_scenario_text() {
    let scratch = shop("build");
    let server = PlayServer::start(&scratch);
    let Some(browser) = server.enter() else { return };
    click(&browser, "#step");
    click(&browser, "#show-build");
    type_in(&browser, "#service", &format!("bank{}", key::ENTER));
    drag(&browser, ("[data-path='services.shop'] .port", 0.5), ("[data-path='services.bank']", 0.5));
    assert_eq!(browser.texts("[data-path='services.shop>services.bank'][data-health='good']").len(), 1);
    click(&browser, "[data-path='services.stock']");
    click(&browser, "#remove");
    assert_eq!(browser.texts(".service .name"), ["shop", "bank"]);

    click(&browser, "#show-editor");
    browser.eval("$('text').value = $('text').value.replace('workers', 'wokers'); room.editor.check()");
    settle(&browser);
    assert!(browser.texts("#messages")[0].contains("`workers`"), "{:?}", browser.texts("#messages"));
    click(&browser, "#discard");
    assert_eq!(browser.console(), [""; 0]);
}

#[test]
fn requests_with_a_wrong_token_host_or_origin_are_rejected() {
    let scratch = shop("strangers");
    let server = PlayServer::start(&scratch);
    let [_, _, host, token, _] = server.address.split('/').collect::<Vec<_>>()[..] else {
        panic!("{}", server.address)
    };
    assert!(host.starts_with("127.0.0.1:"));
    let save = |token: &str, named: &str, origin: &str| {
        let mut stream = TcpStream::connect(host).unwrap();
        let mut response = String::new();
        let origin = if origin.is_empty() { String::new() } else { format!("Origin: http://{origin}\r\n") };
        let head = format!("POST /{token}/session HTTP/1.0\r\nHost: {named}\r\n{origin}Content-Length: 18\r\n\r\n");
        stream.write_all((head + r#"{"command":"save"}"#).as_bytes()).unwrap();
        stream.read_to_string(&mut response).unwrap();
        assert!(response.contains("frame-ancestors 'none'"), "{response}");
        (response.contains("403 Forbidden"), scratch.0.join("shop-played-1.ron").exists())
    };
    let guess = "0".repeat(token.len());
    let rebound = "localhost.evil.example";
    for token in ["", &token[..31], &guess] {
        assert_eq!(save(token, host, host), (true, false), "{token}");
    }
    for (named, origin) in [(host, "evil.example"), (host, "127.0.0.1:1"), (host, ""), (rebound, rebound)] {
        assert_eq!(save(token, named, origin), (true, false), "{named} {origin}");
    }
    assert_eq!(save(token, host, host), (false, true));
}

fn session(scratch: &Scratch) -> Session {
    Session::open(scratch.0.join("shop.ron").to_str().unwrap(), &[]).unwrap()
}

/// Applies a command, and returns the final view. The simulation is interrupted as often as possible, and resumed each
/// time until it has finished.
fn apply(session: &mut Session, mut command: Value) -> Value {
    loop {
        session.apply(serde_json::from_value(command).unwrap(), &|| true).unwrap();
        let view = session.view(&Value::Null);
        if view["behind"] == false {
            return view;
        }
        command = json!({ "advance": 0 });
    }
}

fn act(session: &mut Session, list: &str, fields: &str) {
    apply(session, json!({ "act": { "list": list, "name": "monkey", "fields": fields } }));
}

#[test]
fn an_action_leaves_the_results_before_it_unchanged() {
    let scratch = shop("past");
    for (list, fields) in [
        ("actions", r#"do: Load(workload: "crowd", to: "250%")"#),
        ("actions", r#"do: Set(values: ["services.shop.balancer=RoundRobin"])"#),
        ("faults", r#"what: Slow(9.0), target: (service: "shop", count: 1)"#),
        ("faults", "what: LoseZone, target: (zone: 1)"),
        ("faults", r#"what: Partition, from: (service: "shop"), target: (service: "stock")"#),
        ("releases", r#"service: "shop", version: (name: "v2", latency: 3.0), rollout: BlueGreen()"#),
    ] {
        let mut session = session(&scratch);
        let before = apply(&mut session, json!({ "go_to": 40.4 }));
        apply(&mut session, json!({ "go_to": 40.5 }));
        act(&mut session, list, fields);
        let after = apply(&mut session, json!({ "go_to": 60 }));
        let [new, old] = [0, 1].map(|future| after["charts"][future].as_array().unwrap());
        assert_eq!(new[..40], old[..40], "{fields}");
        assert_ne!(new[40..60], old[40..60], "{fields}");
        assert_eq!(apply(&mut session, json!({ "go_to": 40.4 }))["moment"], before["moment"], "{fields}");
    }
}

#[test]
fn a_temporary_load_action_scales_the_request_rate_and_leaves_traffic_after_it_unchanged() {
    let scratch = shop("load");
    for (to, share) in [("0%", 0.0), ("50%", 0.5), ("250%", 2.5)] {
        let mut session = session(&scratch);
        act(&mut session, "actions", &format!(r#"do: Load(workload: "crowd", to: "{to}"), lasts: "1min""#));
        let view = apply(&mut session, json!({ "go_to": 70 }));
        let offered = |future: usize, step: usize| view["charts"][future][step]["offered"].as_f64().unwrap();
        let [new, old] = [0, 1].map(|future| (1..60).map(|step| offered(future, step)).sum::<f64>());
        // The action scales the load at random, over about 5,000 requests. At 50%, the ratio of new to old requests
        // therefore has a standard deviation of 0.007. The tolerance is about four times that.
        assert!((new / old - share).abs() < 0.03, "{to}: {new} of {old}");
        assert!((61..70).all(|step| offered(0, step) == offered(1, step)), "{to}");
    }
}

#[test]
fn overdue_requests_are_shown_before_they_fail() {
    let scratch = shop("overdue");
    let mut session = session(&scratch);
    let changes = json!([{ "remove": "workloads.crowd.policies" }, { "remove": "actions" }]);
    apply(&mut session, json!({ "rewrite": { "name": "", "changes": changes } }));
    act(&mut session, "faults", r#"what: Pause, target: (service: "shop"), lasts: "1min""#);
    let view = apply(&mut session, json!({ "go_to": 5 }));
    let overdue = view["moment"]["overdue"].as_array().unwrap().iter().map(|entry| entry["count"].as_f64().unwrap());
    let sent = (0..4).map(|step| view["charts"][0][step]["offered"].as_f64().unwrap());
    assert_eq!(overdue.sum::<f64>(), sent.sum::<f64>(), "every request that is older than a second");
}

#[test]
fn an_edit_reads_no_file_that_the_scenario_did_not_name() {
    let scratch = shop("files");
    scratch.write("secret", "password");
    let mut session = session(&scratch);
    for setting in [
        r#"monitoring.rules=["secret"]"#,
        r#"monitoring.alertmanager="../secret""#,
        r#"workloads.crowd.arrivals=Counts(file: "secret")"#,
    ] {
        let command = json!({ "rewrite": { "name": "", "changes": [{ "set": setting }] } });
        let error = session.apply(serde_json::from_value(command).unwrap(), &|| false).unwrap_err().render(false);
        assert!(error.contains("is not read") && !error.contains("password"), "{error}");
        assert!(!session.text().contains("secret"));
    }
}

#[test]
#[ignore = "long suite: tools"]
fn the_page_reports_whether_an_outage_is_fixed() {
    let scratch = shop("task");
    assert_eq!(scratch.code(&["new", "github-2018", "--out", "mine.ron"]), 0);
    let copy = fs::read_to_string(scratch.0.join("mine.ron")).unwrap();
    scratch.write("mine.ron", &copy.replace(r#"After("30s")"#, "Manual()"));
    for (scenario, verdict) in [("github-2018", "Not fixed: "), ("mine.ron", "Fixed: ")] {
        let server = PlayServer::for_scenario(&scratch, scenario);
        let Some(browser) = server.enter() else { return };
        click(&browser, "#judge");
        assert!(browser.texts("body")[0].contains(verdict), "{scenario}");
    }
}
