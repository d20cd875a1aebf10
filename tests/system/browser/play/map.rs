//! Tests the map of `gameday play` on large systems: it fits, zooms and pans, and leads to the root cause.

use serde_json::json;

use super::{PlayServer, click, settle};
use crate::support::browser::Pointer::{Finger, Mouse};
use crate::support::browser::{Browser, DESKTOP, PHONE, key};
use crate::support::large_systems::Shape;
use crate::support::scratch::Scratch;

const FORTY: &str = include_str!("../../../incidents/forty.ron");

/// Opens `scenario` and advances to `seconds`. Keep the returned server alive while the page is in use.
fn open(browser: &Browser, name: &str, scenario: &str, seconds: u32) -> (PlayServer, Scratch) {
    let scratch = Scratch::new(&format!("map-{name}"), "shop.ron", scenario);
    let server = PlayServer::start(&scratch);
    browser.open(&server.address);
    settle(browser);
    browser.eval(&format!("room.goTo({seconds})"));
    settle(browser);
    browser.spot("#canvas", 0.5);
    (server, scratch)
}

/// The number of elements that `selector` finds and that are not entirely within the map's frame.
fn outside(browser: &Browser, selector: &str) -> u64 {
    let count = "(all) => { const frame = $('canvas').getBoundingClientRect();
        return all.length ? [...all].map((one) => one.getBoundingClientRect()).filter((box) => box.left < frame.left
            || box.right > frame.right || box.top < frame.top || box.bottom > frame.bottom).length : null; }";
    browser.eval(&format!("({count})(document.querySelectorAll({}))", json!(selector))).as_u64().expect(selector)
}

/// The left edge and the width of a service's card on the screen.
fn card(browser: &Browser, service: &str) -> (f64, f64) {
    let card = format!("document.querySelector(`[data-path='services.{service}'] > .card`).getBoundingClientRect()");
    serde_json::from_value(browser.eval(&format!("[{card}.left, {card}.width]"))).unwrap()
}

fn assert_jumped_to(browser: &Browser, service: &str) {
    assert_eq!(outside(browser, &format!("[data-path='services.{service}'] > .card")), 0);
    assert!(card(browser, service).1 >= 183.0, "a compact card has its full size");
    assert_eq!(browser.texts("#map [aria-current='true'] .name"), [service]);
}

#[test]
#[ignore = "needs chromedriver"]
fn the_map_fits_zooms_and_pans() {
    let Some(browser) = Browser::start() else { return };
    let _server = open(&browser, "forty", FORTY, 150);
    let width = || card(&browser, "payments").1;
    let left = || card(&browser, "payments").0;
    let fitted = width();
    assert_eq!(outside(&browser, "#map .card, #pins button"), 0);
    assert_eq!(crate::browser::pages::links_behind_cards(&browser), json!([]));
    assert_eq!(browser.texts("#pins .root"), ["payments-db: root cause"]);

    click(&browser, "#zoom-in");
    assert!(width() > 1.3 * fitted);
    (0..2).for_each(|_| click(&browser, "#zoom-out"));
    assert!((width() - fitted).abs() < 0.1, "it does not shrink below its fitted size");

    let (x, y) = browser.spot("[data-path='services.payments'] > .card", 0.5);
    (0..2).for_each(|_| browser.wheel((x, y), -200));
    assert!(width() > 3.0 * fitted);
    assert!((left() + width() / 2.0 - x as f64).abs() < 5.0, "what is under the pointer stays there");
    let before = left();
    let selected = browser.texts("#deeds h2");
    browser.drag(Mouse, &[(x, y), (x + 30, y), (x + 60, y)]);
    assert!((left() - before - 60.0).abs() < 1.0);
    assert_eq!(browser.texts("#deeds h2"), selected, "a drag selects nothing");

    browser.eval("$('canvas').focus()");
    browser.press(&[key::RIGHT]);
    assert!((left() - before + 20.0).abs() < 1.0);
    browser.press(&['0']);
    assert_eq!(outside(&browser, "#map .card"), 0);
    browser.press(&['+']);
    assert!(width() > 1.3 * fitted);

    for link in ["#cause-0", "#setback-0", "#pins .root"] {
        click(&browser, "#zoom-fit");
        click(&browser, "[data-path='services.auth'] > .card");
        click(&browser, link);
        assert_jumped_to(&browser, "payments-db");
    }
    assert!(browser.texts("#pins button").contains(&"← users".to_owned()), "failing parts out of view keep a label");

    click(&browser, "#zoom-fit");
    browser.screen(PHONE);
    assert_eq!(outside(&browser, "#map .card, #pins button"), 0);
    let fitted = width();
    let (x, y) = browser.spot("#canvas", 0.5);
    browser.pinch((x, y + 100), &[30, 50, 70, 90]);
    assert!((width() / fitted - 3.0).abs() < 0.3, "{} from {fitted}", width());
    let before = left();
    browser.drag(Finger, &[(x, y + 100), (x - 30, y + 100), (x - 60, y + 100)]);
    assert!((before - left() - 60.0).abs() < 1.0);
    assert_eq!(browser.console(), [""; 0]);
}

#[test]
#[ignore = "needs chromedriver"]
fn fifteen_services_keep_their_details_on_a_laptop() {
    let Some(browser) = Browser::start() else { return };
    browser.screen((1_440, 860));
    let _server = open(&browser, "fifteen", include_str!("../../../incidents/fifteen.ron"), 45);

    assert_eq!(outside(&browser, "#map .card"), 0);
    assert_eq!(browser.texts("#map .service .bay").len(), 15 * 3);
    assert!(browser.texts("#map .service text").iter().filter(|text| text.ends_with("/s")).count() >= 15);
    assert_eq!(browser.texts("#map .member[data-role='leader']").len(), 2);
    assert_eq!(browser.texts(".zone[data-health='bad']"), ["zone 1cut off"]);
}

#[test]
#[ignore = "long suite: tools"]
fn the_root_cause_is_found_among_two_hundred_services() {
    let Some(browser) = Browser::start() else { return };
    for (shape, screen) in [(Shape::Deep, DESKTOP), (Shape::Wide, PHONE), (Shape::Queues, DESKTOP)] {
        browser.screen(screen);
        let _server =
            open(&browser, &format!("{shape:?}"), &shape.scenario(), if shape == Shape::Queues { 140 } else { 50 });
        assert_eq!(outside(&browser, "#map .card, #pins button"), 0, "{shape:?}");
        assert!(card(&browser, "culprit").1 > 20.0, "{shape:?}");
        assert!(browser.texts("#pins .root")[0].starts_with("culprit: "), "{shape:?}");
        let harm = if shape == Shape::Queues { "jobs: backlog" } else { " failed or slow requests" };
        assert!(browser.texts("#incidents li")[0].contains(harm), "{:?}", browser.texts("#incidents li"));
        click(&browser, "#cause-0");
        assert_jumped_to(&browser, "culprit");
        assert_eq!(browser.console(), [""; 0]);
    }
}

#[test]
#[ignore = "needs chromedriver"]
fn hanging_requests_are_not_shown_as_healthy() {
    let Some(browser) = Browser::start() else { return };
    let _server = open(&browser, "zone", include_str!("../../../incidents/zone.ron"), 150);
    let served: f64 = browser.texts("#served")[0].trim_end_matches('%').parse().unwrap();
    // A request succeeds only if both of its calls avoid the lost zone, which happens for 4 of 9 requests.
    assert!((30.0..60.0).contains(&served), "{served}");
    assert_eq!(browser.texts(".link[data-health='bad']").len(), 2);
    assert_eq!(browser.texts(":is(.link, .service, .workload)[data-health='good']"), [""; 0]);
    assert!(browser.texts("#incidents li")[0].starts_with("Since 0:02:0"));
}
