//! Tests the HTML reports in Debian's headless Chromium.
//!
//! Each page is opened at phone and desktop sizes, in both colour schemes, with and without its script. It must log
//! nothing to the console (which catches content security policy violations), fetch nothing and not scroll
//! horizontally. Text must have enough contrast, images must have names, and controls must be reachable by keyboard.
//! The charts are then operated by mouse, keyboard and touch, and their values are compared with the CSV files.
//!
//! If chromedriver is not installed, the tests are reported as skipped.

mod page;
mod pages;
mod play;

use std::fs;

use serde_json::Value;

use crate::support::browser::Pointer::{Finger, Mouse};
use crate::support::browser::{Browser, DESKTOP, PHONE, Spot, key};
use crate::support::scratch::Scratch;

/// The minimum contrast ratio of text (WCAG 2.2, AA).
const CONTRAST: f64 = 4.5;
/// The full time range of the test run's charts, in seconds.
const WHOLE: (f64, f64) = (5.0, 40.0);
const RUN: [&str; 5] = ["run", "shop.ron", "--cap", "5", "--allow-inconclusive"];

/// A scenario with two services and a fault, chosen to produce as many report sections and chart types as a short run
/// can.
const SCENARIO: &str = r#"Scenario(
    name: "A shop & its <stock>", description: "Five short mornings, at their worst at 0:00:24. The doors close at 18:00:00.", duration: "40s", warm_up: "5s", replications: 5,
    services: {
        "shop": (replicas: 3, workers: 8, endpoints: { "buy": [Work(Exponential(mean: "10ms")), Call(to: "stock/reserve")] }),
        "stock": (replicas: 2, workers: 2, endpoints: { "reserve": [Work(Exponential(mean: "8ms"))] }),
    },
    workloads: { "crowd": (to: "shop/buy", rate: "300/s"), "robots": (to: "shop/buy", rate: "20/s") },
    faults: [(name: "slow stock", what: BrownOut(slow: 3.0), target: (service: "stock"), when: At("15s"), lasts: "10s")],
    expect: [(metric: "crowd.latency.p99", below: "5s"), (metric: "error_rate", below: "20%")],
)"#;

/// Runs gameday with `arguments`, and opens its report in a browser.
fn opened(test: &str, arguments: &[&str]) -> Option<(Browser, Scratch)> {
    let browser = Browser::start()?;
    let scratch = Scratch::new(&format!("browser-{test}"), "shop.ron", SCENARIO);
    let (code, output) = scratch.code_and_output(&[arguments, &["--out", "out", "--threads", "1"]].concat());
    assert_eq!(code, 0, "{output}");
    browser.open(&url(&scratch));
    Some((browser, scratch))
}

fn url(scratch: &Scratch) -> String {
    format!("file://{}/out/report.html", scratch.0.display())
}

fn probed(browser: &Browser) -> Value {
    browser.eval(&format!("({})({CONTRAST})", include_str!("../support/probe.js")))
}

fn list(found: &Value, name: &str) -> Vec<Value> {
    found[name].as_array().unwrap_or_else(|| panic!("{name} in {found}")).clone()
}

/// Checks the requirements that apply to every page.
fn check_page(browser: &Browser, scratch: &Scratch) {
    for (screen, scripts) in [(PHONE, false), (DESKTOP, false), (PHONE, true), (DESKTOP, true)] {
        browser.screen(screen);
        browser.allow_scripts(scripts);
        browser.open(&url(scratch));
        for scheme in ["dark", "light"] {
            browser.media("", scheme);
            let found = probed(browser);
            let place = format!("{screen:?}, {scheme}, scripts {scripts}");
            assert_eq!(found["width"], screen.0, "{place}");
            assert!(
                found["needed"].as_u64() <= found["width"].as_u64(),
                "{place} scrolls sideways: {}",
                found["needed"]
            );
            assert_eq!(found["dark"], scheme == "dark", "{place}");
            assert_eq!(
                found["paper"].as_f64().unwrap() < 0.1,
                scheme == "dark",
                "{place}: the paper follows the scheme"
            );
            assert_eq!(list(&found, "fetched"), [Value::Null; 0], "{place}");
            assert_eq!(list(&found, "pale"), [Value::Null; 0], "{place}");
            assert_eq!(list(&found, "unreachable"), [Value::Null; 0], "{place}");
            assert_eq!(found["unnamed"], 0, "{place}: pictures without words");
            assert_eq!((&found["language"], &found["landmarks"]), (&"en".into(), &3.into()), "{place}");
            // Require plenty of text and images, so that a blank page cannot pass the checks.
            assert!(found["texts"].as_u64() > Some(100) && found["pictures"].as_u64() > Some(2), "{place}: {found}");
            assert!(found["interactive"].as_u64() > Some(2), "{place}");
            let levels: Vec<u64> = list(&found, "headings").iter().filter_map(Value::as_u64).collect();
            assert!(levels[0] == 1 && levels[1..].iter().all(|level| *level > 1), "{place}: {levels:?}");
            assert!(levels.windows(2).all(|pair| pair[1] <= pair[0] + 1), "{place} skips a level: {levels:?}");
        }
        if !scripts {
            assert_static_charts(browser);
        }
        browser.allow_scripts(true);
    }
    let printed = browser.print();
    assert!(printed.starts_with("JVBERi") && printed.len() > 30_000, "no PDF: {} bytes", printed.len());
    browser.media("print", "light");
    assert_static_charts(browser);
    browser.media("", "light");
    assert_eq!(browser.console(), [""; 0]);
}

/// Asserts that every chart is a static image, and that no interactive controls are shown.
fn assert_static_charts(browser: &Browser) {
    assert_eq!(browser.texts("figure > svg").len(), browser.texts("figure").len());
    assert_eq!(browser.texts("button, .chart"), [""; 0]);
}

/// Reads the property `what` from every chart's time axis, asserts that all agree, and returns the value.
fn shared(browser: &Browser, what: &str) -> f64 {
    let all = browser.eval(&format!("[...document.querySelectorAll('.axis')].map((axis) => Number(axis.{what}))"));
    let all: Vec<f64> = serde_json::from_value(all).unwrap();
    assert!(all.iter().all(|value| *value == all[0]), "{what}: {all:?}");
    all[0]
}

fn range(browser: &Browser) -> (f64, f64) {
    (shared(browser, "ariaValueMin"), shared(browser, "ariaValueMax"))
}

fn cursor(browser: &Browser) -> f64 {
    assert_eq!(browser.texts(".cursor").len(), browser.texts(".plot").len(), "it goes through all panels");
    shared(browser, "ariaValueNow")
}

/// Returns the screen position of the simulated time `second` in the first plot.
fn at(browser: &Browser, second: f64) -> Spot {
    let (from, to) = range(browser);
    browser.spot(".plot", (second - from) / (to - from))
}

/// Reads the rate of each service or workload at time `second` from a CSV column, formatted as on the report page.
fn recorded(scratch: &Scratch, file: &str, column: &str, second: f64) -> Vec<String> {
    let mut table = csv::Reader::from_path(scratch.0.join(file)).unwrap();
    let column = table.headers().unwrap().iter().position(|name| name == column).unwrap();
    let rows = table.records().map(Result::unwrap).filter(|row| row[0].parse() == Ok(second));
    rows.map(|row| format!("{}/s", &row[column])).collect()
}

/// Returns the texts of the values that are displayed beside the first panel of `chart`.
fn values(browser: &Browser, chart: &str) -> Vec<String> {
    browser.texts(&format!("#chart-{chart} .panel:first-of-type .value"))
}

#[test]
#[ignore = "needs chromedriver"]
fn a_run_report_is_accessible() {
    let Some((browser, scratch)) = opened("run", &RUN) else { return };
    check_page(&browser, &scratch);
}

#[test]
#[ignore = "long suite: tools"]
fn a_study_report_is_accessible() {
    let factors = [
        "--param",
        "services.stock.balancer=Random,RoundRobin,LeastConnections",
        "--param",
        "workloads.crowd.rate=100/s..300/s:3",
    ];
    let rest = ["--goal", "min latency.p99", "--reps", "3", "--set", "duration=30s", "--no-fail"];
    let arguments = [&["sweep", "shop.ron"][..], &factors, &rest].concat();
    let Some((browser, scratch)) = opened("study", &arguments) else { return };
    check_page(&browser, &scratch);
}

/// All input methods share one browser, because starting it takes most of the time.
#[test]
#[ignore = "long suite: tools"]
fn charts_respond_to_mouse_keyboard_and_touch() {
    let Some((browser, scratch)) = opened("explored", &RUN) else { return };
    for way in [by_mouse, by_switches, by_keys, by_time_link, by_finger] {
        browser.open(&url(&scratch));
        browser.eval("document.querySelectorAll('details').forEach((one) => { one.open = true; })");
        assert_eq!(range(&browser), WHOLE);
        way(&browser, &scratch);
        assert_eq!(browser.console(), [""; 0]);
    }
    // Changing one character of the script must violate the content security policy.
    let page = fs::read_to_string(scratch.0.join("out/report.html")).unwrap();
    scratch.write("out/report.html", &page.replace("\"module\">", "\"module\">;"));
    browser.open(&url(&scratch));
    assert!(browser.console().concat().contains("Content Security Policy"));
    assert_static_charts(&browser);
}

fn by_mouse(browser: &Browser, scratch: &Scratch) {
    browser.hover(at(browser, 20.0));
    assert_eq!(cursor(browser), 20.0);
    assert_eq!(browser.texts(".status > *"), ["0:00:20", "slow stock"]);

    // The page shows the replication that it describes, whose files another run writes.
    let summary: Value = serde_json::from_str(&scratch.read("out/summary.json")).unwrap();
    let described = summary["sample"]["described"].as_u64().unwrap() as usize;
    scratch.expect(0, &format!("run shop.ron --replication {described} --no-report --no-fail --out one"));
    let traffic = ["failed", "ok", "offered"].map(|column| recorded(scratch, "one/series/traffic.csv", column, 20.0));
    assert_eq!(values(browser, "overview"), traffic.concat());
    assert_eq!(values(browser, "replications"), recorded(scratch, "out/series/replications.csv", "ok", 20.0));
    assert_eq!(values(browser, "replications")[described - 1], traffic[1][0]);

    let levels = || browser.texts("#chart-latency .plot text");
    let with_the_fault = levels();
    browser.drag(Mouse, &[at(browser, 14.0), at(browser, 8.0)]);
    assert_eq!(range(browser), (8.0, 14.0));
    assert_ne!(levels(), with_the_fault, "axes fit what is in view");
    browser.click(Mouse, "[title='Pan right']");
    assert_eq!(range(browser), (11.0, 17.0));
    browser.drag(Mouse, &[at(browser, 12.0)]);
    browser.hover((0, 0));
    assert_eq!(cursor(browser), 12.0, "a click pins it");
    browser.click(Mouse, ".reset");
    assert_eq!((range(browser), browser.texts(".cursor").len()), (WHOLE, 0));
}

fn by_switches(browser: &Browser, _: &Scratch) {
    let curves = |chart: &str| browser.texts(&format!("#chart-{chart} .panel:first-of-type .curve")).len();
    let named = |name: &str| browser.texts(".legend .name").iter().filter(|label| *label == name).count();
    for left in [2, 3] {
        browser.click(Mouse, "#chart-overview .legend button");
        assert_eq!(curves("overview"), left);
    }
    let shop = named("shop");
    let stock = named("* stock");
    assert!(stock > 2);
    browser.click(Mouse, ".opener");
    browser.click(Mouse, "[aria-label=services] [value=stock]");
    assert_eq!((named("shop"), named("* stock"), curves("calls-by-service")), (shop, 0, 1));
    browser.click(Mouse, "[aria-label=replications] .all");
    browser.click(Mouse, "[aria-label=replications] [value='3']");
    assert_eq!(curves("replications"), 1);
    assert_eq!(browser.texts(".opener"), ["Series: 5 hidden"]);
    assert_eq!(list(&probed(browser), "pale"), [Value::Null; 0]);
    browser.hover((0, 0));
}

fn by_keys(browser: &Browser, _: &Scratch) {
    let reached = (0..30).any(|_| {
        browser.press(&[key::TAB]);
        browser.eval("document.activeElement.role") == "slider"
    });
    assert!(reached);
    browser.press(&[key::RIGHT, key::RIGHT, key::RIGHT, key::LEFT, '+']);
    assert_eq!((cursor(browser), range(browser)), (6.0, (5.0, 22.5)));
    browser.press(&[key::END]);
    assert_eq!((cursor(browser), range(browser)), (40.0, (22.5, 40.0)));
    browser.press(&['+'; 6]);
    assert_eq!(range(browser), (38.0, 40.0), "no closer than a few intervals");
    browser.press(&[key::ESCAPE]);
    browser.eval("document.querySelector('.reasons .moment').focus()");
    browser.press(&[key::ENTER]);
    assert!(browser.eval("location.hash").as_str().unwrap().starts_with("#t="), "a time in the text");
    assert_eq!(range(browser), WHOLE);
}

fn by_time_link(browser: &Browser, scratch: &Scratch) {
    assert_eq!(browser.texts(".about a"), ["0:00:24"], "six in the evening is not in the run");
    // Click the time link twice, to check that it also works when the URL already points to that time.
    for _ in 0..2 {
        browser.click(Mouse, ".reset");
        browser.drag(Mouse, &[at(browser, 6.0), at(browser, 10.0)]);
        browser.click(Mouse, ".about a");
        assert_eq!((cursor(browser), range(browser)), (24.0, (22.0, 26.0)));
        let seen = "(({ top, bottom }) => top > 0 && bottom < innerHeight)(document.querySelector('.chart').getBoundingClientRect())";
        assert_eq!(browser.eval(seen), true);
    }
    browser.open(&format!("{}#t=0:00:17.5", url(scratch)));
    assert_eq!(cursor(browser), 17.5);
}

fn by_finger(browser: &Browser, _: &Scratch) {
    browser.screen(PHONE);
    browser.drag(Finger, &[at(browser, 20.0)]);
    assert_eq!(cursor(browser), 20.0);
    browser.click(Finger, ".legend button");
    assert_eq!(browser.texts("[aria-pressed=false]"), ["failed"]);
    browser.drag(Finger, &[15.0, 22.0, 30.0].map(|second| at(browser, second)));
    assert_eq!(range(browser), (15.0, 30.0));
    let (x, y) = at(browser, 25.0);
    let before = browser.eval("scrollY").as_f64();
    browser.drag(Finger, &[(x, y), (x + 5, y - 80), (x + 20, y - 160)]);
    assert!(browser.eval("scrollY").as_f64() > before, "upwards it scrolls");
    assert_eq!((cursor(browser), range(browser)), (20.0, (15.0, 30.0)));
}

#[test]
#[ignore = "needs chromedriver"]
fn comparison_charts_show_the_same_values_for_a_variant_as_a_separate_run_of_it() {
    let more = "services.stock.replicas=6";
    let Some((browser, scratch)) = opened("variants", &["compare", "shop.ron", "--set", more, "--reps", "2"]) else {
        return;
    };
    assert_eq!(scratch.code(&["run", "shop.ron", "--set", more, "--reps", "1", "--out", "alone"]), 0);
    browser.hover(at(&browser, 20.0));
    let both = values(&browser, "variants");
    assert_eq!(both[1..], recorded(&scratch, "alone/series/traffic.csv", "ok", 20.0));
    assert_ne!(both[0], both[1]);
    browser.click(Mouse, ".legend button");
    assert_eq!(browser.texts(".curve").len(), browser.texts(".plot").len(), "one is left in every panel");
    assert_eq!(browser.console(), [""; 0]);
}

#[test]
#[ignore = "needs chromedriver"]
fn the_page_checks_detect_a_broken_page() {
    let Some(browser) = Browser::start() else { return };
    let broken_page = r#"<!DOCTYPE html><html><head><meta http-equiv="Content-Security-Policy" content="default-src 'none'; style-src 'unsafe-inline'; img-src *"></head>
<body><h1 style="color:#999;background:#fff">too pale</h1><img src="http://127.0.0.1:9/missing.png"><div style="width:2000px">wide</div>
<div style="overflow:auto;width:50px"><p style="width:90px">rolls</p></div><script>;</script></body></html>"#;
    let scratch = Scratch::new("browser-wrong", "out/report.html", broken_page);
    browser.open(&url(&scratch));
    assert!(browser.console().concat().contains("Content Security Policy"));
    let found = &probed(&browser);
    assert!(found["needed"].as_u64() >= Some(2000), "{found}");
    assert_eq!(
        (list(found, "fetched").len(), list(found, "pale").len(), &found["unnamed"]),
        (1, 1, &1.into()),
        "{found}"
    );
}
