//! The simulator inside `gameday.html`. `scripts/page.sh` builds it.
//!
//! Each worker of the page has its own instance. It receives one request at a time, and responds with JSON. Before the
//! response, it can post `progress`. If it posts a `trap` instead, the instance cannot be used again.
#![cfg(feature = "module")]

mod jobs;
mod progress;

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::sync::Arc;

use gameday_analysis::{Template, built_in, folder_of};
use gameday_loader::inputs::Inputs;
use gameday_loader::schema::Scenario;
use gameday_loader::text::{Diagnostics, Source};
use gameday_loader::{DataFiles, OpenedFiles};
use gameday_play::Session;
use scripting::Failure;
use serde::Deserialize;
use serde_json::{Value, json};
use wasm_bindgen::prelude::wasm_bindgen;

/// The milliseconds for which a session simulates before it responds.
const SLICE_MS: f64 = 100.0;

#[wasm_bindgen]
extern "C" {
    #[wasm_bindgen(js_namespace = performance)]
    fn now() -> f64;

    #[wasm_bindgen(js_name = postMessage)]
    fn post_message(json: &str);
}

thread_local! {
    static SESSION: RefCell<Option<Session>> = const { RefCell::new(None) };
}

#[derive(Deserialize)]
#[serde(rename_all = "snake_case")]
enum Request {
    /// The text of a built-in scenario.
    BuiltIn(String),
    /// Merges a scenario with the files that it extends, and lists its data files and what the merged text leaves out.
    Compose(Bundle),
    /// Starts the session.
    Open(Bundle),
    /// A request of the `play` page for the session.
    Session(Value),
    /// Does what `gameday run` does. The report's commands name the `file`.
    Checks { scenario: Bundle, file: String },
    /// Judges the fix of an outage exercise.
    Judge(Bundle),
    /// Runs a built-in study.
    Study(String),
}

/// A scenario with the files that it needs.
#[derive(Deserialize)]
struct Bundle {
    /// The path of the scenario among the `files`.
    name: String,
    text: String,
    files: BTreeMap<String, String>,
}

impl Bundle {
    fn split(self) -> Result<(Source, OpenedFiles), Diagnostics> {
        Ok((Source::read_from(&mut self.text.as_bytes(), &self.name)?, Arc::new(self.files)))
    }

    fn template(self) -> Result<Template, Diagnostics> {
        let (source, files) = self.split()?;
        Template::among(source, &files)
    }
}

/// Makes every panic post its reason. A script's error is a panic too, because WebAssembly cannot unwind.
#[wasm_bindgen(start)]
pub fn start() {
    std::panic::set_hook(Box::new(|panic| {
        let reason = match panic.payload().downcast_ref::<Failure>() {
            Some(failure) => failure.to_string(),
            None => format!("gameday has a bug, which is worth reporting with your scenario: {panic}"),
        };
        post_message(&json!({ "trap": reason }).to_string());
    }));
}

/// Responds to a request in JSON. The response to a request that fails has an `error`.
#[wasm_bindgen]
pub fn respond(request: &str) -> String {
    let response = match serde_json::from_str(request) {
        Ok(request) => handle(request).unwrap_or_else(Session::refusal),
        Err(error) => json!({ "error": format!("the page sent an invalid request: {error}") }),
    };
    response.to_string()
}

fn handle(request: Request) -> Result<Value, Diagnostics> {
    match request {
        Request::BuiltIn(name) => Ok(match built_in::text(&name) {
            Some(text) => json!({ "text": text }),
            None => json!({ "error": format!("This release has no built-in scenario named {name:?}.") }),
        }),
        Request::Compose(bundle) => {
            let template = bundle.template()?;
            let folder = DataFiles::in_folder(folder_of(template.source().name()));
            let paths: Vec<_> =
                Inputs::files(template.scenario()).iter().map(|file| folder.opened_path(file)).collect();
            let Scenario { services, workloads, components, .. } = template.scenario();
            let parts = services.len() + workloads.len() + components.len();
            let notes = left_out(template.source());
            Ok(json!({ "text": template.source().text(), "paths": paths, "parts": parts, "notes": notes }))
        }
        Request::Open(bundle) => {
            let (source, files) = bundle.split()?;
            SESSION.set(Some(Session::open_among(source, files)?));
            Ok(json!({}))
        }
        Request::Session(request) => Ok(SESSION.with_borrow_mut(|session| {
            let end = now() + SLICE_MS;
            match session {
                Some(session) => session.respond(&request, &|| now() >= end),
                None => json!({ "error": "No scenario is open." }),
            }
        })),
        Request::Checks { scenario, file } => jobs::checks(&scenario.template()?, &file),
        Request::Judge(bundle) => jobs::judge(&bundle.template()?),
        Request::Study(name) => jobs::study(&name),
    }
}

/// A sentence for the environments and one for the experiments of `source`, if it has some and selects none.
fn left_out(source: &Source) -> Vec<String> {
    let first = source.combinations().remove(0);
    let selected = source.selection();

    let mut notes = Vec::new();
    for (kind, name, is_selected) in [
        ("environment", first.environment, selected.environment.is_some()),
        ("experiment", first.experiment, selected.experiment.is_some()),
    ] {
        if let Some(name) = name.filter(|_| !is_selected) {
            notes.push(format!(
                "This session has none of the scenario's {kind}s, such as {name}. To run one, use `gameday run \
                 --{kind}`."
            ));
        }
    }
    notes
}
