//! `gameday page`: assembles `gameday.html`, which is the page of `play` with the simulator inside it.
//!
//! The start screen comes first in the file and the module last, so that a browser shows the start screen while it is
//! still receiving the rest. The content security policy allows no network request, and only the scripts of this page
//! and of the reports that it shows.

use std::fmt::Write as _;
use std::fs;
use std::io::Write as _;

use anyhow::Context;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use flate2::Compression;
use flate2::write::GzEncoder;
use reports::html::{fonts, hash, hashes};

use super::list::overview::TOPICS;
use super::play::assets::{HTML, MODULES, SCRIPTS, STYLES};
use crate::args::PageArgs;
use crate::console::Console;
use crate::exit::Exit;
use gameday_store::Simulator;

/// The modules that only this page has, each after those that it imports.
const OWN_MODULES: [&str; 7] = [
    include_str!("page/elements.js"),
    include_str!("page/sharing.js"),
    include_str!("page/simulator.js"),
    include_str!("page/jobs.js"),
    include_str!("page/opened_files.js"),
    include_str!("page/session.js"),
    include_str!("page/start.js"),
];

pub(crate) fn page(PageArgs { module, out }: &PageArgs, console: &Console) -> anyhow::Result<Exit> {
    let read = |name: &str| {
        let path = module.join(name);
        fs::read(&path).with_context(|| format!("cannot read {}; scripts/page.sh builds it", path.display()))
    };
    let notices = String::from_utf8(read("NOTICES.txt")?)?;
    let data = packed("bindings", &read("gameday_page.js")?)? + &packed("module", &read("gameday_page_bg.wasm")?)?;

    let html = assemble(&notices, &data);
    fs::write(out, &html).with_context(|| format!("cannot write {}", out.display()))?;
    console.note(&format!("wrote {} ({:.1} MB)", out.display(), html.len() as f64 / 1e6));
    Ok(Exit::Pass)
}

/// An element that holds `content` as gzip in Base64, and that the browser does not run.
fn packed(id: &str, content: &[u8]) -> std::io::Result<String> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
    encoder.write_all(content)?;
    Ok(format!("<script id=\"{id}\" type=\"text/plain\">{}</script>\n", BASE64_STANDARD.encode(encoder.finish()?)))
}

fn assemble(notices: &str, data: &str) -> String {
    // The fonts and the modules are inside this file, so the lines that would fetch them are left out.
    let [chart, map, room] = STYLES.map(|(_, text)| without_lines(text, "@font-face "));
    let styles = [fonts() + &chart, map, room + include_str!("page/start.css")];
    let classic = SCRIPTS.map(|(_, text)| text).concat();
    let modules = without_lines(&(MODULES.map(|(_, text)| text).concat() + &OWN_MODULES.concat()), "import ");

    let [report_scripts, report_style] = hashes();
    let policy = format!(
        "default-src 'none'; script-src {} {} {report_scripts} 'wasm-unsafe-eval'; style-src {} {report_style}; \
         font-src data:; img-src data:; worker-src blob:; frame-src blob:; base-uri 'none'; form-action 'none'",
        hash(&classic),
        hash(&modules),
        styles.each_ref().map(|style| hash(style)).join(" ")
    );

    let [first_style, map_style, last_style] = &styles;
    let (_, room) = HTML.split_once("<body>").expect("the page has a body");
    let (room, _) = room.split_once("</body>").expect("the page has a body");
    let values = [
        ("{policy}", policy),
        ("{release}", env!("CARGO_PKG_VERSION").to_owned()),
        ("{simulator}", Simulator::current().id().to_owned()),
        (
            "{styles}",
            format!(
                "<style>{first_style}</style><style id=\"map-style\">{map_style}</style><style>{last_style}</style>"
            ),
        ),
        ("{studies}", links("study", &scenarios::built_in_studies())),
        ("{scenarios}", library()),
        ("{room}", room.to_owned()),
        ("{notices}", escaped(notices)),
        ("{scripts}", format!("<script>{classic}</script>\n<script type=\"module\">{modules}</script>\n{data}")),
    ];

    let mut html = include_str!("page/start.html").to_owned();
    for (placeholder, value) in values {
        html = html.replace(placeholder, &value);
    }
    html
}

fn without_lines(text: &str, prefix: &str) -> String {
    text.split_inclusive('\n').filter(|line| !line.starts_with(prefix)).collect()
}

/// The built-in scenarios by topic, and the public outages.
fn library() -> String {
    let library = scenarios::built_in_library();

    let mut html = String::new();
    for (topic, names) in TOPICS {
        let of_topic = names.split(' ').filter_map(|name| library.iter().find(|(own, _)| own == name).cloned());
        let _ = write!(html, "<h3>{}</h3>{}", escaped(topic), links("scenario", &of_topic.collect::<Vec<_>>()));
    }
    html + "<h3>Public outages to fix</h3>" + &links("scenario", &scenarios::public_outages())
}

/// A list of links that open these scenarios or studies, each with its description.
fn links(kind: &str, described: &[(String, String)]) -> String {
    let mut html = String::from("<ul>\n");
    for (name, about) in described {
        let _ = writeln!(html, "<li><a href=\"#{kind}={name}\">{name}</a> {}</li>", escaped(about));
    }
    html + "</ul>\n"
}

fn escaped(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
