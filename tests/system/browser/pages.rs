//! Tests the page of every command, for systems of 3, 12 and 200 services, on a phone and on a wide screen.
//!
//! Every run covers the system of 3 services. The larger ones are in the sample of the suite `swarm`.

use serde_json::{Value, json};

use crate::support::browser::{Browser, PHONE, key};
use crate::support::scratch::Scratch;
use crate::support::{self, slow_case_sampling};

const WIDE: (u32, u32) = (1400, 900);
/// A name that would add an element and run a script, if a page did not escape it.
const MARKUP: &str = "<img src=x onerror=alert(1)>";
const AXE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/.ci/node_modules/axe-core/axe.min.js");
const LOAD_TEST: &str = r#"{ "metrics": { "http_reqs": { "count": 100, "rate": 5 },
    "http_req_failed": { "passes": 0, "fails": 100 }, "http_req_duration": { "med": 310, "p(95)": 900 } } }"#;
/// The arguments of each kind of page. Budgets only limit the time that the largest system takes.
const COMMANDS: [&str; 10] = [
    "run shop.ron",
    "test shop.ron",
    "sweep shop.ron --param services.s2.replicas=1,2 --param services.s0.balancer=Random,RoundRobin --reps 2",
    "compare shop.ron --set services.s2.replicas=3 --reps 2",
    "advise shop.ron --runs 12",
    "search calm.ron --runs 12",
    "capacity calm.ron",
    "verify calm.ron summary.json",
    "audit calm.ron --budget 10s",
    "review calm.ron single.ron --budget 10s",
];

/// A tree of `count` services, with a cache and a queue that leads back to the root. The service `s2` has `replicas`.
fn system(count: usize, replicas: u32, faults: &str) -> String {
    let name = |at: usize| if at == 1 { MARKUP.to_owned() } else { format!("s{at}") };
    let service = |at: usize| {
        let calls = (3 * at + 1..count.min(3 * at + 4)).map(|to| format!("Call(to: {:?}), ", name(to)));
        let uses = if at == 2 { r#"Use(of: "cache", steps: [Work("1ms")]), Use(of: "jobs")"# } else { "" };
        let work = if at == 0 { "150ms" } else { "100us" };
        let job = if at == 0 { r#""job": [Work("1ms")],"# } else { "" };
        format!(
            r#"{:?}: (replicas: {}, workers: 4, probes: (readiness: ()), endpoints: {{ {job} "get": [Work("{work}"), {}{uses}] }}),"#,
            name(at),
            if at == 2 { replicas } else { 2 },
            String::from_iter(calls)
        )
    };
    format!(
        r#"Scenario(name: {MARKUP:?}, duration: "40s", sample_every: "1s", services: {{ {} }},
            components: {{ "cache": Cache(shared: true, entries: 100), "jobs": Queue(to: "s0/job") }},
            workloads: {{ "users": (to: "s0/get", rate: "5/s", arrivals: Deterministic, keys: Uniform(keys: 200)) }}, faults: [{faults}],
            expect: [(slo: "users", good: "99%", within: "1s")])"#,
        Vec::from_iter((0..count).map(service)).join("\n")
    )
}

/// Runs `command` on a system of `count` services, and returns the address of its page.
fn page(command: &str, count: usize) -> (Scratch, String) {
    let kind = command.split(' ').next().unwrap();
    let fault = r#"(what: Pause, target: (service: "s2", count: 1), when: At("10s"), lasts: "15s")"#;
    let scratch = Scratch::new(&format!("pages-{kind}-{count}"), "shop.ron", &system(count, 2, fault));
    scratch.write("calm.ron", &system(count, 2, ""));
    scratch.write("single.ron", &system(count, 1, ""));
    scratch.write("summary.json", LOAD_TEST);
    let (_, output) = scratch.code_and_output(&Vec::from_iter(command.split(' ').chain(["--out", "out"])));
    let file = scratch.0.join("out").join(if kind == "test" { "index.html" } else { "report.html" });
    assert!(file.exists(), "{command}: {output}");
    let address = format!("file://{}", file.display());
    (scratch, address)
}

/// The links of the map that run behind a card.
pub(super) fn links_behind_cards(browser: &Browser) -> Value {
    browser.eval(
        "(() => {
            const cards = [...document.querySelectorAll('.map :is(.service, .component, .workload)')].map((one) => {
                const { e, f } = one.transform.baseVal[0].matrix, { width, height } = one.querySelector('.card').getBBox();
                return [e + 1, f + 1, e + width - 1, f + height - 1];
            });
            const isBehind = (pipe) => Array.from({ length: pipe.getTotalLength() / 24 }, (_, at) => pipe.getPointAtLength(24 * at))
                .some(({ x, y }) => cards.some(([left, top, right, bottom]) => left < x && x < right && top < y && y < bottom));
            return [...document.querySelectorAll('.map .pipe')].filter(isBehind).map((pipe) => pipe.parentNode.dataset.path);
        })()",
    )
}

fn check(browser: &Browser, axe: &str, address: &str, place: &str) {
    let none = json!([]);
    let failing = |selector: &str, test: &str| {
        browser.eval(&format!(
            "[...document.querySelectorAll({})].filter((one) => {{ const box = one.getBoundingClientRect(); return {test}; }})
                .map((one) => one.textContent.slice(0, 80))",
            json!(selector)
        ))
    };
    for (screen, scheme) in [(PHONE, "dark"), (WIDE, "light")] {
        let place = format!("{place} at {screen:?}");
        browser.screen(screen);
        browser.media("", scheme);
        browser.open(address);
        let first = match screen {
            // A sweep has its numbers in its headline and its ranked table.
            WIDE if place.starts_with("sweep") => ".badge, .headline, .next, nav",
            WIDE => ".badge, .headline, .next, nav, .numbers",
            _ => ".badge, .headline, nav",
        };
        assert_eq!(browser.texts(first).len(), first.split(',').count(), "{place}");
        assert_eq!(failing(first, "box.bottom > innerHeight"), none, "{place}: below the first screen");
        assert!(!browser.texts(".lead figure").is_empty(), "{place}: no chart");
        assert_eq!(links_behind_cards(browser), none, "{place}");
        browser.eval("document.querySelectorAll('details').forEach((one) => { one.open = true; })");
        assert_eq!(failing("html, td, th", "one.scrollWidth > one.clientWidth + 1"), none, "{place}: clipped");
        assert_eq!(failing("table", "box.right > innerWidth"), none, "{place}: clipped");
        assert_eq!(browser.eval("document.images.length"), 0, "{place}: a name became an element");
        browser.eval(&format!("{axe}; 0"));
        // The charts have hundreds of labels, whose contrast the tests in browser.rs check.
        let violations = browser.eval(
            "axe.run({ exclude: ['svg > *'] }, { resultTypes: ['violations'] }).then(({ violations }) => violations
                .filter(({ impact }) => ['serious', 'critical'].includes(impact)).map(({ id, nodes }) => [id, nodes[0].html]))",
        );
        assert_eq!(violations, none, "{place}");
        assert_eq!(browser.console(), [""; 0], "{place}");
    }
}

fn check_all(count: usize) {
    let is_wanted = |command: &&str| slow_case_sampling::includes("swarm", &format!("{command} {count}"));
    let commands = match count {
        3 => support::sampled("tools", COMMANDS),
        _ => Vec::from_iter(COMMANDS.into_iter().filter(is_wanted)),
    };
    if commands.is_empty() {
        return support::skip(slow_case_sampling::REASON);
    }
    let Ok(axe) = std::fs::read_to_string(AXE) else {
        return support::skip("axe-core is not installed (npm ci --prefix .ci)");
    };
    let Some(browser) = Browser::start() else { return };
    for command in commands {
        let (_scratch, address) = page(command, count);
        check(&browser, &axe, &address, &format!("{command} of {count} services"));
        if !["test", "audit", "review"].iter().any(|kind| command.starts_with(kind)) {
            assert!(browser.texts("body").concat().contains(MARKUP), "{command}");
        }
    }
}

#[test]
#[ignore = "needs chromedriver"]
fn every_page_of_3_services_fits_and_is_accessible() {
    check_all(3);
}

#[test]
#[ignore = "needs chromedriver"]
fn every_page_of_12_services_fits_and_is_accessible() {
    check_all(12);
}

#[test]
#[ignore = "needs chromedriver"]
fn every_page_of_200_services_fits_and_is_accessible() {
    check_all(200);
}

#[test]
#[ignore = "needs chromedriver"]
fn the_tables_of_a_study_keep_their_columns_on_a_laptop() {
    let Some(browser) = Browser::start() else { return };
    let (_scratch, address) = page(COMMANDS[2], 3);
    browser.screen((1280, 800));
    browser.open(&address);
    browser.eval("document.querySelectorAll('details').forEach((one) => { one.open = true; })");

    let displays = "[...new Set([...document.querySelectorAll('td')].map((cell) => getComputedStyle(cell).display))]";
    assert_eq!(browser.eval(displays), json!(["table-cell"]));
    assert_eq!(browser.eval("document.documentElement.scrollWidth <= innerWidth"), true);
}

#[test]
#[ignore = "needs chromedriver"]
fn the_map_of_a_report_follows_the_timeline_and_shows_a_dead_pod() {
    let Some(browser) = Browser::start() else { return };
    let (_scratch, address) = page("run shop.ron", 13);
    let state = || browser.eval("document.querySelector(`[data-path='services.s2']`).dataset.health");
    browser.open(&format!("{address}#t=0:00:05"));
    assert_eq!(browser.texts(".map .component .name"), ["jobs", "cache"]);
    assert_eq!((state(), browser.texts(".unhealthy button").len()), (json!("good"), 0));
    // The probe has taken the paused pod out of service by now, so only that pod sets the service apart.
    browser.open(&format!("{address}#t=0:00:24"));
    assert_ne!(state(), "good");
    assert_eq!(browser.texts("[data-path='services.s2'] > text.end")[0], "1 / 2");
    browser.eval("document.querySelector('.system-map input').focus()");
    browser.press(&[key::END]);
    assert_eq!(browser.texts(".status b, .system-map .controls b"), ["0:00:40"; 2], "the charts follow the map");
    assert_eq!(browser.texts("[data-path='services.s2'] > text.end")[0], "2 / 2");
    browser.open(&format!("{address}#cluster"));
    assert!(!browser.texts("[aria-labelledby=cluster] table").is_empty(), "a link opens its section");
    assert_eq!(browser.console(), [""; 0]);
}
