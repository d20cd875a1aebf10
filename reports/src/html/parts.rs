//! The pieces that several pages use: charts, lists, labelled facts and the text of files.

use maud::{Markup, PreEscaped, html};
use serde_json::Value;

use crate::plot::PagePlot;

/// The text of a file is truncated to this many characters. The results folder has all of it.
const FILE_MAX: usize = 60_000;

/// A chart as an SVG for wide screens, an SVG for phones, and data for the script.
pub(super) fn chart(PagePlot { wide, phone, data }: &PagePlot) -> Markup {
    html! {
        figure id={ "chart-" (wide.name) } {
            @for (plot, class) in [(wide, "wide"), (phone, "phone")] {
                // Screen readers read the alternative text instead of the text inside the SVG.
                @let opened = format!("<svg class=\"{class}\" role=\"img\" aria-label=\"{}\" ", html! { (plot.alt) }.0);
                (PreEscaped(plot.svg.replacen("<svg ", &opened, 1)))
            }
            @if let Some(data) = data { script type="application/json" { (json(data)) } }
        }
    }
}

/// JSON for a script element, escaped so that no name can close the element or start a comment.
pub(super) fn json(data: &Value) -> Markup {
    PreEscaped(data.to_string().replace('<', "\\u003c").replace('>', "\\u003e").replace('&', "\\u0026"))
}

pub(super) fn list(sentences: &[String]) -> Markup {
    html! { @if !sentences.is_empty() { ul.details { @for sentence in sentences { li { (code_in(sentence, str::to_owned)) } } } } }
}

/// A paragraph of secondary text, if there is any.
pub(super) fn note(text: &str) -> Markup {
    html! { @if !text.is_empty() { p.about { (text) } } }
}

pub(super) fn facts(facts: &[(&str, String)]) -> Markup {
    html! { @if !facts.is_empty() { dl.facts { @for (name, value) in facts { div { dt { (name) } dd { (unbroken(value)) } } } } } }
}

/// A shell command, if there is one.
pub(super) fn command(command: &str) -> Markup {
    html! { @if !command.is_empty() { pre.command { code { (command) } } } }
}

/// Text whose lines must stay as they are, in a region that the keyboard can scroll.
pub(super) fn preformatted(text: &str) -> Markup {
    html! { @if !text.is_empty() { pre.long tabindex="0" { code { (text) } } } }
}

/// The collapsed text of a file, if it has any.
pub(super) fn file(id: &str, title: &str, text: &str) -> Markup {
    let mut kept: String = text.chars().take(FILE_MAX).collect();
    if kept.len() < text.len() {
        kept += "\n… truncated";
    }
    html! { @if !text.is_empty() { details id=(id) { summary { (title) } (preformatted(&kept)) } } }
}

/// A sentence for a narrow column, in which `backticks` mark code.
pub(super) fn prose(text: &str) -> Markup {
    code_in(text, unbroken)
}

/// `text` with the parts between backticks as code. `plain` converts the other parts.
fn code_in(text: &str, plain: fn(&str) -> String) -> Markup {
    let is_paired = text.matches('`').count().is_multiple_of(2);
    let parts = text.split(|letter| is_paired && letter == '`').enumerate();
    html! { @for (at, part) in parts { @if at % 2 == 1 { code { (part) } } @else { (plain(part)) } } }
}

/// Inserts non-breaking spaces, so that numbers stay on the same line as their units.
fn unbroken(text: &str) -> String {
    let mut text = text.replace(" ± ", "\u{a0}±\u{a0}");
    for unit in ["req/s", "ns", "µs", "ms", "s", "min", "h"] {
        for end in [" ", ",", ":", "."] {
            text = text.replace(&format!(" {unit}{end}"), &format!("\u{a0}{unit}{end}"));
        }
    }
    text
}
