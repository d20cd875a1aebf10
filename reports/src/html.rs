//! Renders results as one self-contained HTML page, whose first screen has the [answer](crate::answer).
//!
//! A page loads no external resources, and its content security policy allows only its own scripts, by hash. It can
//! therefore be shared as a single file and opened anywhere. Charts are inline SVG, so that the page can recolour them
//! in dark mode and show smaller versions on phones. The templates escape all text.
//!
//! A page is complete without JavaScript. The scripts replace the time series charts and the call graph with
//! interactive ones: `chart.js` and the folder `map` draw them, and `explore.js` gives them a shared cursor.
//!
//! A page has its own chart script. A library would have to be vendored, or would add npm to the build. Zooming the SVG
//! is no alternative, because its data is thinned to its pixels.

mod alerts;
mod availability;
mod capacity;
mod causes;
mod checks;
mod cluster;
mod event_logs;
mod health;
mod journeys;
mod metrics;
mod page;
mod parts;
mod review;
mod run;
mod scorecard;
mod search;
mod study;
mod suite;
mod system_map;
mod table;
#[cfg(test)]
mod tests;
mod verification;

pub use self::availability::availability;
pub use self::capacity::{capacity, capacity_with};
pub use self::page::{fonts, hash, hashes};
pub(crate) use self::review::review;
pub use self::run::{report, report_with, run};
pub use self::search::{SearchPage, search};
pub use self::study::{study, study_with_answer, study_with_findings};
pub use self::suite::suite;
pub use self::verification::verification;

/// The script and style sheet that draw interactive time series charts, for use in other pages.
pub const CHARTS: (&str, &str) = (include_str!("html/chart.js"), include_str!("html/explore.css"));
/// The regular and semi-bold TrueType fonts of all pages.
pub const FONTS: [&[u8]; 2] = [crate::plot::style::REGULAR, crate::plot::style::SEMI_BOLD];

/// The files of the system map, which `gameday play` shows too.
pub const MAP: MapFiles = MapFiles {
    script: include_str!("html/map/map.js"),
    style: include_str!("html/map/map.css"),
    layout: include_str!("html/map/layout.js"),
    viewport: include_str!("html/map/viewport.js"),
};

pub struct MapFiles {
    pub script: &'static str,
    pub style: &'static str,
    pub layout: &'static str,
    pub viewport: &'static str,
}
