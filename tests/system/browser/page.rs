//! Tests `gameday.html`, whose path is in `GAMEDAY_PAGE`. `scripts/page.sh` builds it from the same sources.

use std::fs;
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpListener;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use super::CONTRAST;
use super::play::{click, settle};
use crate::support::browser::Pointer::Mouse;
use crate::support::browser::{Browser, PHONE};
use crate::support::scratch::Scratch;

const STORE: &str = "[data-path='components.config']";
/// What a user sees of a session.
const STATE: &str = "#name, #now, #offered, #served, #p99, #journal li, #map .member text";

const SCRIPTED: &str = r#"Scenario(
    name: "Scripted", duration: "2min",
    services: { "api": (autoscaler: Script(file: "scripts/scale.rhai", max: 4), endpoints: { "get": [Work("1ms")] }) },
    workloads: { "users": (to: "api/get", rate: "10/s") },
)"#;

fn page() -> PathBuf {
    PathBuf::from(std::env::var("GAMEDAY_PAGE").expect("GAMEDAY_PAGE is the absolute path of gameday.html"))
}

fn url(file: &Path) -> String {
    format!("file://{}", file.display())
}

/// Serves the page as a static host does, and returns its address.
fn serve() -> String {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = format!("http://{}/gameday.html", listener.local_addr().unwrap());
    let html = fs::read_to_string(page()).unwrap();

    std::thread::spawn(move || {
        for mut stream in listener.incoming().flatten() {
            let request = BufReader::new(&stream).lines().map_while(Result::ok);
            if request.take_while(|line| !line.is_empty()).count() > 0 {
                let head = format!("HTTP/1.0 200 OK\r\nContent-Type: text/html\r\nContent-Length: {}", html.len());
                let _ = write!(stream, "{head}\r\n\r\n{html}");
            }
        }
    });
    address
}

/// Waits until the page has opened what it was asked to, or has said why it cannot.
fn finish(browser: &Browser) {
    browser.eval("gameday.page.task.then(() => room.queue).then(() => room.queue)");
}

fn open(browser: &Browser, address: &str) {
    browser.open(address);
    finish(browser);
}

/// Waits until a JavaScript `condition` holds.
fn until(browser: &Browser, condition: &str) {
    browser.eval(&format!("(async () => {{ while (!({condition})) await new Promise(requestAnimationFrame); }})()"));
}

fn go_to(browser: &Browser, seconds: u32) {
    browser.eval(&format!("room.goTo({seconds})"));
    settle(browser);
}

/// The fragment of a link with this content.
fn fragment(content: &str) -> String {
    use base64::prelude::{BASE64_URL_SAFE_NO_PAD, Engine as _};

    let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::best());
    encoder.write_all(content.as_bytes()).unwrap();
    format!("#link=1.{}", BASE64_URL_SAFE_NO_PAD.encode(encoder.finish().unwrap()))
}

fn link(text: &str, moment: f64) -> String {
    let shared =
        json!({ "name": "a.ron", "text": text, "files": {}, "moment": moment, "release": "", "simulator": "" });
    url(&page()) + &fragment(&shared.to_string())
}

fn leader(browser: &Browser) -> Vec<usize> {
    let roles = browser.texts(&format!("{STORE} .member text"));
    (0..roles.len()).filter(|index| roles[*index] == "L").collect()
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn an_election_is_played_checked_and_passed_on() {
    for (host, address) in [("file", url(&page())), ("server", serve())] {
        let scratch = Scratch::new(&format!("page-{host}"), "notes.txt", "");
        let Some(browser) = Browser::start() else { return };
        browser.download_to(&scratch.0);
        open(&browser, &address);
        browser.click(Mouse, "#featured a[href$=split-brain]");
        until(&browser, "$('play').checkVisibility()");
        finish(&browser);

        go_to(&browser, 30);
        let before = leader(&browser);
        click(&browser, &format!("{STORE} .name"));
        assert_eq!(browser.eval("$('fault-target').value"), "the leader of config");
        click(&browser, "#inject-Partition");
        go_to(&browser, 38);
        assert!(leader(&browser).len() == 1 && leader(&browser) != before, "{:?}", leader(&browser));
        click(&browser, "#back");
        assert_eq!(leader(&browser), before);
        go_to(&browser, 45);
        let state = browser.texts(STATE);

        click(&browser, "#run-checks");
        finish(&browser);
        browser.click(Mouse, "#job-save");
        let report = downloaded(&scratch, "checks-of-split-brain.html");
        let verdict = browser.texts("#job-status").concat().to_lowercase();
        browser.click(Mouse, "#job-close");
        click(&browser, "#save");
        downloaded(&scratch, "split-brain-played.ron");
        let native: Value =
            serde_json::from_slice(&scratch.run(&["run", "split-brain-played.ron", "--format", "json"]).stdout)
                .unwrap();
        assert!(verdict.starts_with(native["verdict"].as_str().unwrap()), "{verdict}");
        assert!(report.contains(native["digest"].as_str().unwrap()) && report.contains("<svg"));
        assert!(report.contains("gameday run split-brain-played.ron"));

        click(&browser, "#copy-link");
        let copied = browser.eval("location.href");
        click(&browser, "#save-page");
        downloaded(&scratch, "split-brain.html");
        assert_eq!(
            browser.eval("performance.getEntriesByType('resource').filter((one) => /^http/.test(one.name))"),
            json!([])
        );
        assert_eq!(browser.console(), [""; 0]);

        let Some(colleague) = Browser::start() else { return };
        for shared in [copied.as_str().unwrap(), &url(&scratch.0.join("split-brain.html"))] {
            open(&colleague, shared);
            assert_eq!(colleague.texts(STATE), state, "{host}");
            assert!(!colleague.texts("#status")[0].contains("may differ"));
        }
        assert_eq!(colleague.console(), [""; 0]);
    }
}

/// Waits for a download, which the browser gives its name only when it is complete.
fn downloaded(scratch: &Scratch, name: &str) -> String {
    for _ in 0..1_200 {
        if let Ok(text) = fs::read_to_string(scratch.0.join(name)) {
            return text;
        }
        std::thread::sleep(std::time::Duration::from_millis(50));
    }
    panic!("{name} was not downloaded");
}

/// Asserts that the scenario `name` ends with the same digest in the page as in the binary. `text` is JavaScript.
fn assert_same_digest(browser: &Browser, scratch: &Scratch, name: &str, text: &str) {
    let mut native = scratch.command(&["run", name, "--reps", "1", "--no-report", "--format", "json"]);
    let native = std::thread::spawn(move || native.output().unwrap().stdout);

    let digest = browser.eval(&format!(
        "(async () => {{
            const simulator = new gameday.Simulator();
            const ask = (command, seen) => simulator.require({{ session: {{ command, seen }} }});
            await simulator.require({{ open: {{ name: {name:?}, files: {{}}, text: {text} }} }});
            let view = await ask({{ go_to: 1e9 }});
            while (!view.moment?.digest && !view.moment?.halted) view = await ask({{ advance: 0 }}, view.stamps);
            simulator.end();
            return view.moment.digest;
        }})()"
    ));
    assert_eq!(digest, serde_json::from_slice::<Value>(&native.join().unwrap()).unwrap()["digest"], "{name}");
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn values_beyond_32_bits_give_the_digest_of_the_binary() {
    let text = r#"Scenario(name: "Wide", duration: "100d",
        regions: { "europe": (city: "frankfurt"), "america": (city: "new-york") },
        components: { "pages": Cache(entries: 100) },
        services: { "api": (replicas: 4, endpoints: { "get": [Use(of: "pages", steps: [Work("5ms")])] }) },
        workloads: {
            "all": (to: "api/get", rate: "5/h", keys: Uniform(keys: 4294967300)),
            "hot": (to: "api/get", rate: "5/h", keys: Hot(keys: 8589934600, hot: "50%", share: "90%")),
        })"#;
    let slow_election = scenarios::built_in::text("split-brain")
        .unwrap()
        .replace(r#"members: 5, regions"#, r#"members: 5, raft: (election_timeout: ("5s", "10s")), regions"#);
    let scratch = Scratch::new("page-wide", "notes.txt", "");
    let Some(browser) = Browser::start() else { return };
    open(&browser, &url(&page()));

    let generated = (0..20).map(|seed| crate::support::generated::Case::generate(seed).harmed);
    for (index, text) in [text.to_owned(), slow_election].into_iter().chain(generated).enumerate() {
        scratch.write(&format!("{index}.ron"), &text);
        assert_same_digest(&browser, &scratch, &format!("{index}.ron"), &json!(text).to_string());
    }
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn every_built_in_scenario_has_the_digest_of_the_binary() {
    let scratch = Scratch::new("page-digests", "notes.txt", "");
    let Some(browser) = Browser::start() else { return };
    open(&browser, &url(&page()));

    let links = browser.eval(
        "[...new Set([...document.querySelectorAll('a[href^=\"#scenario=\"]')].map((a) => a.hash.slice(10)))].sort()",
    );
    let mut names: Vec<String> = [scenarios::built_in_library(), scenarios::public_outages()]
        .concat()
        .into_iter()
        .map(|(name, _)| name)
        .collect();
    names.sort();
    assert_eq!(links, json!(names));

    for name in crate::support::sampled("scenarios", names) {
        let text = format!("(await simulator.require({{ built_in: {name:?} }})).text");
        assert_same_digest(&browser, &scratch, &name, &text);
    }
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn the_text_of_a_link_stays_text() {
    let markup = "<img src=x onerror=alert(1)></script>";
    let text = format!(
        r#"Scenario(name: "{markup}", description: "{markup}", duration: "20s",
            services: {{ "<b>api": (endpoints: {{ "<i>get": [Work("1ms")] }}) }},
            workloads: {{ "<u>users": (to: "<b>api/<i>get", rate: "50/s") }},
            faults: [(name: "{markup}", what: Errors("100%"), when: At("5s"))],
            expect: [(metric: "error_rate", below: "1%")])"#
    );
    let Some(browser) = Browser::start() else { return };
    open(&browser, &link(&text, 10.0));
    assert_eq!(browser.texts("#name, #now"), [markup, "0:00:10"]);

    click(&browser, "#run-checks");
    finish(&browser);
    assert_eq!(browser.texts("#job-title, #job-status"), [format!("Checks of {markup}"), "Failed".to_owned()]);
    assert_eq!(browser.eval("document.querySelectorAll('img, u, #map b').length"), 0);
    assert_eq!(browser.console(), [""; 0]);
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn a_bad_link_gets_a_message() {
    let whole = link(SCRIPTED, 0.0);
    let services: String = (0..400).map(|index| format!(r#""s{index}": (endpoints: {{ "get": [] }}),"#)).collect();
    let huge = SCRIPTED.replace("services: {", &format!("services: {{ {services}"));
    let with = |fragment: &str| url(&page()) + fragment;
    let Some(browser) = Browser::start() else { return };

    for (address, message) in [
        (whole[..whole.len() - 20].to_owned(), "damaged"),
        (with(&fragment(r#"{"text": 1}"#)), "damaged"),
        (with(&format!("#link=1.{}", "A".repeat(300_000))), "the limit is 200 kB"),
        (with(&fragment(&" ".repeat(100_000_000))), "more than 2 MB"),
        (with("#link=2.AAAA"), "later release"),
        (link(&huge, 0.0), "has 402 parts"),
        (with("#scenario=../secret"), "no built-in scenario"),
        (link("Scenario(\n  nme: 1)", 0.0), "a.ron:2:3"),
        (whole, "scripts/scale.rhai"),
    ] {
        open(&browser, &address);
        assert!(browser.texts("#problem").concat().contains(message), "{message}: {:?}", browser.texts("#problem"));
    }
    assert_eq!(browser.eval("$('draft-text').value"), SCRIPTED);

    browser.eval("$('draft-text').value = $('draft-text').value.replace(/autoscaler: .*?\\),/, '')");
    browser.click(Mouse, "#open-draft");
    finish(&browser);
    assert_eq!(browser.texts("#problem, #name"), ["Scripted"]);
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn a_crash_lasts_as_long_as_the_user_asks() {
    let Some(browser) = Browser::start() else { return };
    open(&browser, &format!("{}#scenario=hello", url(&page())));
    browser.eval("$('fault-lasts').value = '17s'");
    click(&browser, "#inject-Crash");
    finish(&browser);

    let text = browser.eval("room.plan.text");
    assert!(text.as_str().unwrap().contains(r#"lasts: "17s""#), "{text}");
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn a_session_with_work_is_replaced_only_with_consent() {
    let Some(browser) = Browser::start() else { return };
    open(&browser, &format!("{}#scenario=hello", url(&page())));
    click(&browser, "#inject-Pause");

    for (consents, name) in [(false, "Hello, queue"), (true, "Split brain")] {
        browser.eval(&format!("globalThis.confirm = () => {consents}; location.hash = 'scenario=split-brain'"));
        browser.eval("new Promise(requestAnimationFrame)");
        finish(&browser);
        assert_eq!(browser.texts("#name"), [name]);
    }
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn a_text_that_was_repaired_on_the_start_screen_is_replaced_only_with_consent() {
    let text = r#"Scenario(name: "Mine", duraton: "1min", services: { "web": (endpoints: { "get": [] }) },
        workloads: { "users": (to: "web", rate: "1/s") })"#;
    let scratch = Scratch::new("page-draft", "mine.ron", text);
    let Some(browser) = Browser::start() else { return };
    let decline_another = || {
        browser.eval("globalThis.confirm = () => false; location.hash = 'scenario=hello'");
        browser.eval("new Promise(requestAnimationFrame)");
        finish(&browser);
    };

    open(&browser, &url(&page()));
    browser.choose_files("#files", &[scratch.0.join("mine.ron")]);
    until(&browser, "$('problem').checkVisibility()");
    browser.eval(
        "((box) => { box.value = box.value.replace('duraton', 'duration'); box.dispatchEvent(new Event('input')) })\
         (document.getElementById('draft-text'))",
    );

    decline_another();
    browser.eval("document.getElementById('open-draft').click()");
    finish(&browser);
    assert_eq!(browser.texts("#name"), ["Mine"]);
    decline_another();
    assert_eq!(browser.texts("#name"), ["Mine"]);
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn one_file_does_not_stand_for_two_of_the_same_name() {
    let second =
        r#"services: { "db": (autoscaler: Script(file: "other/scale.rhai", max: 4), endpoints: { "get": [] }),"#;
    let scratch = Scratch::new("page-names", "mine.ron", &SCRIPTED.replace("services: {", second));
    scratch.write("scale.rhai", "2");
    let Some(browser) = Browser::start() else { return };
    open(&browser, &url(&page()));

    browser.choose_files("#files", &[scratch.0.join("mine.ron"), scratch.0.join("scale.rhai")]);
    until(&browser, "$('play').checkVisibility() || $('problem').checkVisibility()");
    assert!(browser.texts("#problem").concat().contains("Use Open a folder"));
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn a_link_does_not_simulate_without_end() {
    let text = r#"Scenario(name: "Year", duration: "1y", services: { "api": (workers: None, endpoints: { "get": [] }) },
        workloads: { "users": (to: "api/get", rate: "1000/s") })"#;
    let Some(browser) = Browser::start() else { return };
    open(&browser, &link(text, 3e7));
    assert!(browser.texts("#problem").concat().contains("was stopped"), "{:?}", browser.texts("#problem"));
    assert_eq!(browser.eval("gameday.page.session.isOpen"), false);

    open(&browser, &link(text, 0.0));
    click(&browser, "#run-checks");
    until(&browser, "$('job-status').textContent.startsWith('Simulating')");
    browser.click(Mouse, "#job-close");
    finish(&browser);
    go_to(&browser, 1);
    assert_eq!(browser.texts("#job, #now"), ["0:00:01"]);
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn a_link_of_another_release_opens_with_a_warning() {
    let Some(browser) = Browser::start() else { return };
    open(&browser, &(url(&page()) + include_str!("../../fixtures/link-1.txt").trim()));
    assert_eq!(browser.texts("#name, #now"), ["Linked", "0:00:12"]);
    assert!(browser.texts("#status")[0].contains("the results may differ"));
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn a_failing_script_is_located_and_the_text_is_kept() {
    let scratch = Scratch::new("page-script", "mine.ron", SCRIPTED);
    scratch.write("scale.rhai", "if now > 40.0 {\n    throw \"too late\";\n}\n2");
    let Some(browser) = Browser::start() else { return };
    open(&browser, &url(&page()));
    browser.choose_files("#files", &[scratch.0.join("mine.ron"), scratch.0.join("scale.rhai")]);
    until(&browser, "$('play').checkVisibility() || $('problem').checkVisibility()");
    finish(&browser);
    assert_eq!(browser.texts("#problem, #name"), ["Scripted"]);

    browser.eval("$('text').value += '// not applied'; room.goTo(90)");
    finish(&browser);
    let reason = browser.texts("#reason").concat();
    assert!(reason.contains("scale.rhai, line 2: too late"), "{reason}");
    assert!(browser.eval("$('text').value").as_str().unwrap().ends_with("// not applied"));
    browser.click(Mouse, "#close");
    go_to(&browser, 20);
    assert_eq!(browser.texts("#now"), ["0:00:20"]);
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn a_built_in_study_gives_its_comparison() {
    let scratch = Scratch::new("page-study", "notes.txt", "");
    let Some(browser) = Browser::start() else { return };
    browser.download_to(&scratch.0);
    open(&browser, &format!("{}#study=failovers", url(&page())));
    browser.click(Mouse, "#job-save");

    scratch.run(&["sweep", "failovers", "--out", "out"]);
    let headline = |report: String| report.split_once("<main").unwrap().1.split("<svg").next().unwrap().to_owned();
    assert_eq!(headline(downloaded(&scratch, "failovers.html")), headline(scratch.read("out/report.html")));
    assert_eq!(browser.console(), [""; 0]);
}

#[test]
#[ignore = "needs the path of gameday.html in GAMEDAY_PAGE"]
fn the_first_screen_needs_no_module_and_fits_a_phone() {
    let html = fs::read_to_string(page()).unwrap();
    assert!(html.len() <= 12_000_000, "{} bytes", html.len());
    let scratch = Scratch::new("page-start", "begun.html", html.split_once(r#"<script id="module""#).unwrap().0);
    let Some(browser) = Browser::start() else { return };
    browser.open(&url(&scratch.0.join("begun.html")));
    assert_eq!(browser.texts("#featured b"), ["Black Friday", "Chaos Monkey", "A Raft split", "A failover"]);

    for (screen, scheme, fragment) in
        [((1_440, 860), "light", ""), (PHONE, "dark", ""), (PHONE, "light", "#scenario=hello")]
    {
        browser.screen(screen);
        browser.media("screen", scheme);
        open(&browser, &(url(&page()) + fragment));
        let found = browser.eval(&format!("({})({CONTRAST})", include_str!("../../support/probe.js")));
        assert_eq!([&found["pale"], &found["unreachable"]], [&json!([]); 2], "{scheme}");
        assert!(found["needed"].as_u64() <= found["width"].as_u64(), "{found}");
    }
}
