//! Turns the errors and warnings of `gameday check` into those of the protocol, with their quick fixes.

use std::ops::Range;
use std::path::Path;

use gameday_analysis::built_in;
use gameday_files::paths::real;
use gameday_loader::text::{Code, Diagnostic, Diagnostics, Source};
use gameday_syntax::composition::{Library, is_scenario};
use gameday_syntax::tree::Item;
use serde_json::{Value, json};

use crate::documents::{Document, Documents};

/// The diagnostics of the document at `uri`. There are none once it is closed.
pub(crate) fn of(documents: &Documents, uri: &str) -> Vec<Value> {
    let Some(document) = documents.get(uri) else { return Vec::new() };
    let own = real(&document.path);
    let is_own = |diagnostic: &Diagnostic| real(Path::new(&*diagnostic.file)) == own;
    let mut found = match is_scenario(&document.text) {
        true => check(documents, document),
        false => Item::parse(&Source::new(document.path.to_string_lossy(), &document.text))
            .err()
            .map_or(Vec::new(), |all| all.0),
    };
    // A part of a scenario is incomplete on its own, so it is checked as a part of a file that extends it.
    if found.iter().any(|error| matches!(error.code, Code::MissingField | Code::UnknownReference)) {
        let others = documents.all().map(|other| other.path.clone()).chain(document.siblings());
        let extends_it = |other: &Document| {
            let bases = other.text.contains("extends").then(|| compose(documents, other).ok()).flatten();
            bases.is_some_and(|source| source.extended_files().iter().any(|base| real(base) == own))
        };
        if let Some(whole) = others.filter_map(|path| documents.read(&path)).find(extends_it) {
            found = check(documents, &whole).into_iter().filter(is_own).collect();
        }
    }
    found.retain(|diagnostic| is_own(diagnostic) || !diagnostic.code.is_warning());
    found.iter().map(|diagnostic| message(document, diagnostic, is_own(diagnostic))).collect()
}

fn compose(documents: &Documents, document: &Document) -> Result<Source, Diagnostic> {
    let unsaved = Vec::from_iter(documents.all().map(|open| (real(&open.path), open.text.clone())));
    let library = Library { built_in: &built_in::all(), unsaved: &unsaved };
    Source::new(document.path.to_string_lossy(), &document.text).composed_in(document.folder(), &library)
}

fn check(documents: &Documents, document: &Document) -> Vec<Diagnostic> {
    let source = compose(documents, document).map_err(Diagnostics::from);
    let (Ok(found) | Err(found)) = source.and_then(|own| gameday_analysis::check_combinations(&own, document.folder()));
    found.0
}

/// A diagnostic of the protocol. One that is in another file is shown at `extends`.
fn message(document: &Document, diagnostic: &Diagnostic, is_own: bool) -> Value {
    let Diagnostic { code, message, file, line, help, .. } = diagnostic;
    let mut text = if is_own { message.clone() } else { format!("{file}:{}: {message}", line.unwrap_or(1)) };
    text.extend(help.iter().map(|help| format!("\nhelp: {help}")));
    let extends = || document.text.find("extends:").map_or(0..0, |at| at..at + "extends".len());
    let span = span(document, diagnostic).filter(|_| is_own).unwrap_or_else(extends);
    json!({
        "range": document.range(span),
        "severity": if code.is_warning() { 2 } else { 1 },
        "code": code.to_string(),
        "source": "gameday",
        "message": text,
        "data": { "replacement": diagnostic.replacement().filter(|_| is_own) },
    })
}

fn span(document: &Document, diagnostic: &Diagnostic) -> Option<Range<usize>> {
    let (start, line) = document.line(diagnostic.line? as usize - 1);
    let column = line.char_indices().nth(diagnostic.column? as usize - 1).map_or(line.len(), |(at, _)| at);
    Some(start + column..start + column + diagnostic.underlined()?.len())
}

/// The quick fixes for `diagnostics`, which the editor has sent back.
pub(crate) fn fixes(document: &Document, diagnostics: &Value) -> Value {
    let fix = |diagnostic: &Value| {
        let text = diagnostic["data"]["replacement"].as_str()?;
        Some(json!({
            "title": format!("Write {text}"),
            "kind": "quickfix",
            "diagnostics": [diagnostic],
            "isPreferred": true,
            "edit": { "changes": { &document.uri: [{ "range": diagnostic["range"], "newText": text }] } },
        }))
    };
    diagnostics.as_array().into_iter().flatten().filter_map(fix).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    const SHOP: &str = r#"Scenario(name: "Shop", duration: "1min", params: { "load": "5/s" },
        services: { "web": (replicas: 2, balancer: Random, endpoints: { "get": [Work("1ms")] }) },
        workloads: { "users": (to: "web/get", rate: Param("load")) },
        expect: [(metric: "web.latency.p99", below: "1s")])"#;

    #[test]
    fn a_misspelt_name_and_a_missing_comma_have_a_replacement() {
        for (right, wrong, replacement) in [
            ("replicas", "replcas", Some("replicas")),
            ("Random", "Rendom", Some("Random")),
            ("web/get", "wep/get", Some(r#""web/get""#)),
            ("web/get", "web/gte", Some(r#""web/get""#)),
            ("web.latency.p99", "wep.latency.p99", Some(r#""web.latency.p99""#)),
            ("web.latency.p99", "web.latncy.p99", Some(r#""web.latency.p99""#)),
            (r#""Shop","#, r#""Shop""#, Some(",")),
            ("replicas", "unrelated", None),
        ] {
            let source = Source::new("shop.ron", SHOP.replace(right, wrong));
            let library = Library { built_in: &[], unsaved: &[] };
            let source = source.composed_in(Path::new(""), &library).map_err(Diagnostics::from);
            let errors = source.and_then(|source| gameday_analysis::check_combinations(&source, Path::new("")));
            assert_eq!(errors.unwrap_err().0[0].replacement(), replacement, "{wrong}");
        }
    }
}
