//! What surrounds every page: the head with its policy and style, the last line, the script, and how text becomes HTML.

use std::fmt::Write as _;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use sim_core::results::Verdict;

use super::escape;
use crate::plot::PagePlot;
use crate::plot::style::{DARK, REGULAR, SEMI_BOLD, hex};
use crate::words;

/// The one script and the one style that a page allows itself.
pub(super) const SCRIPT: &str = concat!(include_str!("chart.js"), include_str!("explore.js"));
const STYLE: &str = concat!(include_str!("report.css"), include_str!("explore.css"));
/// Bytes up to which a page takes charts: with its contents it stays below 2 MB, and can be mailed around.
const PAGE_MAX: usize = 1_995_000;
/// Charts that are shown without being asked for, besides that on the first screen.
const CHARTS_SHOWN: usize = 7;

/// Up to the beginning of the body.
pub(super) fn begin(page: &mut String, title: &str) {
    let style = [&fonts(), STYLE, &dark_charts()].concat();
    let policy = format!(
        "default-src 'none'; script-src {}; style-src {}; font-src data:; base-uri 'none'; form-action 'none'",
        hash(SCRIPT),
        hash(&style)
    );
    // Writing to a String cannot fail.
    let _ = write!(
        page,
        "<!DOCTYPE html>\n<html lang=\"en\">\n<head>\n<meta charset=\"utf-8\">\n\
         <meta http-equiv=\"Content-Security-Policy\" content=\"{policy}\">\n\
         <meta name=\"viewport\" content=\"width=device-width, initial-scale=1\">\n\
         <meta name=\"color-scheme\" content=\"light dark\">\n\
         <title>{} · gameday</title>\n<style>{style}</style>\n</head>\n<body>\n",
        escape(title),
    );
}

/// What a content security policy knows `text` by. Browsers read every end of a line as a line feed.
fn hash(text: &str) -> String {
    format!("'sha256-{}'", BASE64_STANDARD.encode(hmac_sha256::Hash::hash(text.replace("\r\n", "\n").as_bytes())))
}

/// From the end of the main part.
pub(super) fn end(page: &mut String) {
    page.push_str("</main>\n<footer><p>Made by gameday: the same file and seed give the same bytes.</p></footer>\n");
    let _ = writeln!(page, "<script type=\"module\">{SCRIPT}</script>\n</body>\n</html>");
}

/// The name, what it is about, the sentence that matters with how it sounds, the sentences that follow.
pub(super) fn opening(page: &mut String, name: &str, about: &str, headline: (&str, Verdict), details: &[String]) {
    let _ = writeln!(page, "<header>\n<h1>{}</h1>", escape(name));
    if !about.is_empty() {
        let _ = writeln!(page, "<p class=\"about\">{}</p>", escape(about));
    }
    let (headline, verdict) = headline;
    let _ = writeln!(page, "<p class=\"headline {}\">{}</p>", verdict.label(), escape(&super::unbroken(headline)));
    list(page, details);
    page.push_str("</header>\n");
}

/// What else there is to say, and what the run is about.
pub(super) fn sentences(page: &mut String, about: &str, sentences: &[String]) {
    page.push_str("<section aria-labelledby=\"more\">\n<h2 id=\"more\">What happened</h2>\n");
    list(page, sentences);
    if !about.is_empty() {
        let _ = writeln!(page, "<p class=\"about\">{}</p>", escape(about));
    }
    page.push_str("</section>\n");
}

/// Puts links to the sections that `page` has from `at` on there.
pub(super) fn contents(page: &mut String, at: usize) {
    let titles = page[at..].split("<h2 id=\"").skip(1).filter_map(|rest| {
        let (id, rest) = rest.split_once("\">")?;
        Some(format!("<a href=\"#{id}\">{}</a>", rest.split_once('<')?.0))
    });
    let links = titles.collect::<Vec<_>>().join("\n");
    page.insert_str(at, &format!("<nav aria-label=\"contents\">\n{links}\n</nav>\n"));
}

fn list(page: &mut String, sentences: &[String]) {
    if !sentences.is_empty() {
        page.push_str("<ul class=\"details\">\n");
        for sentence in sentences {
            let _ = writeln!(page, "<li>{}</li>", escape(sentence));
        }
        page.push_str("</ul>\n");
    }
}

/// Puts a section of charts at `at` into a page that has all else: as many as it has room for, all but the first few
/// folded away.
pub(super) fn charts(page: &mut String, at: usize, plots: &[PagePlot]) {
    if plots.is_empty() {
        return;
    }
    let mut room = Some(PAGE_MAX.saturating_sub(page.len()));
    let fits = |chart: &String| {
        room = room.and_then(|room| room.checked_sub(chart.len()));
        room.is_some()
    };
    let charts: Vec<String> = plots.iter().map(chart).take_while(fits).collect();
    let (shown, folded) = charts.split_at(charts.len().min(CHARTS_SHOWN));
    let more = |count: usize| words::plural(count as f64, "more chart");
    let mut section =
        format!("<section aria-labelledby=\"charts\">\n<h2 id=\"charts\">Charts</h2>\n{}", shown.concat());
    if !folded.is_empty() {
        let _ =
            writeln!(section, "<details>\n<summary>{}</summary>\n{}</details>", more(folded.len()), folded.concat());
    }
    if charts.len() < plots.len() {
        let _ = writeln!(section, "<p>The folder plots has {}.</p>", more(plots.len() - charts.len()));
    }
    section.push_str("</section>\n");
    page.insert_str(at, &section);
}

/// A chart: for wide screens, for phones, and for the script.
pub(super) fn chart(PagePlot { wide, phone, data }: &PagePlot) -> String {
    let mut figure = format!("<figure id=\"chart-{}\">\n", escape(&wide.name));
    for (plot, class) in [(wide, "wide"), (phone, "phone")] {
        // The alternative text names the picture; its own texts are not read out again.
        let opened = format!("<svg class=\"{class}\" role=\"img\" aria-label=\"{}\" ", escape(&plot.alt));
        figure.push_str(&plot.svg.replacen("<svg ", &opened, 1));
    }
    if let Some(data) = data {
        // No name in it may end the element, or begin a comment.
        let data = data.to_string().replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026");
        let _ = writeln!(figure, "<script type=\"application/json\">{data}</script>");
    }
    figure + "</figure>\n"
}

/// The command that gives the same again, with what that rests on.
pub(super) fn again(page: &mut String, command: &str, facts: &[(&str, String)]) {
    page.push_str("<section aria-labelledby=\"again\">\n<h2 id=\"again\">The same again</h2>\n");
    if !command.is_empty() {
        let _ = writeln!(page, "<pre tabindex=\"0\" aria-label=\"command\"><code>{}</code></pre>", escape(command));
    }
    page.push_str("<dl>\n");
    for (name, value) in facts {
        let _ = writeln!(page, "<div><dt>{name}</dt><dd>{}</dd></div>", escape(value));
    }
    page.push_str("</dl>\n</section>\n");
}

/// A file in full, up to `most` characters; `rest` says where all of it is.
pub(super) fn file(page: &mut String, title: &str, text: &str, most: usize, rest: &str) {
    if text.is_empty() {
        return;
    }
    let _ = writeln!(page, "<section aria-labelledby=\"file\">\n<h2 id=\"file\">{title}</h2>");
    self::text(page, title, text, most, rest);
    page.push_str("</section>\n");
}

/// A text as it is, up to `most` characters; `rest` says where all of it is.
pub(super) fn text(page: &mut String, label: &str, text: &str, most: usize, rest: &str) {
    let kept: String = text.chars().take(most).collect();
    let rest = if kept.len() < text.len() { rest } else { "" };
    let _ = writeln!(
        page,
        "<pre class=\"long\" tabindex=\"0\" aria-label=\"{label}\"><code>{}{rest}</code></pre>",
        escape(&kept)
    );
}

/// The typeface that the charts were measured in: with another, titles would be cut.
fn fonts() -> String {
    let face = |(weight, bytes): (u32, &[u8])| {
        let data = BASE64_STANDARD.encode(bytes);
        format!("@font-face {{ font-family: Inter; font-weight: {weight}; src: url(data:font/ttf;base64,{data}) }}\n")
    };
    [(400, REGULAR), (600, SEMI_BOLD)].map(face).concat()
}

/// Style rules that give each colour of the charts its counterpart on a dark page.
fn dark_charts() -> String {
    let mut rules = String::from("@media screen and (prefers-color-scheme: dark) {\n");
    for (color, dark) in DARK {
        let light = hex(color);
        let _ =
            writeln!(rules, "svg [fill=\"{light}\"] {{ fill: {dark} }} svg [stroke=\"{light}\"] {{ stroke: {dark} }}");
    }
    rules.push_str("}\n");
    rules
}
