//! Responds to the requests of the page, whether they arrive over HTTP or as messages to a worker.

use std::collections::BTreeMap;
use std::path::Path;

use gameday_loader::DataFiles;
use gameday_loader::text::Diagnostics;
use serde_json::{Value, json};

use super::{Files, Session, fault_offers, judge};

impl Session {
    /// Responds to a `request` of the page, which has a `command` and the stamps that the page has `seen`. The response
    /// to a command that fails has an `error`.
    pub fn respond(&mut self, request: &Value, should_yield: &dyn Fn() -> bool) -> Value {
        self.try_respond(request, should_yield).unwrap_or_else(|error| json!({ "error": error.to_string() }))
    }

    /// The response that reports `diagnostics`.
    pub fn refusal(diagnostics: Diagnostics) -> Value {
        json!({ "error": diagnostics.render(false), "diagnostics": diagnostics })
    }

    /// The opened files that the displayed branch uses, with only what it reads from them. They go into a link or a
    /// saved page.
    fn copies(&self) -> Result<BTreeMap<String, String>, String> {
        let mut copies = BTreeMap::new();
        let Files::InBrowser(opened) = &self.files else { return Ok(copies) };
        let branch = self.branch();
        let folder = DataFiles::in_folder(gameday_analysis::folder_of(branch.source.name())).among(opened);

        let uses = branch.loaded.inputs.uses.by_path(|file| folder.opened_path(file));
        for path in uses.files().filter(|path| opened.contains_key(*path)) {
            let copy = uses.copy(DataFiles::in_folder(Path::new("")).among(opened), path)?;
            copies.insert(path.clone(), copy);
        }
        Ok(copies)
    }

    fn try_respond(&mut self, request: &Value, should_yield: &dyn Fn() -> bool) -> serde_json::Result<Value> {
        let command = &request["command"];
        let branch = self.branch();

        let response = if let Some(text) = command["check"].as_str() {
            self.check(text).map(|warnings| json!({ "warnings": warnings.render(false) }))
        } else if let Some(subject) = command.get("faults") {
            Ok(json!({ "targets": fault_offers::offers(&branch.loaded, &serde_json::from_value(subject.clone())?) }))
        } else if command == "choices" {
            let has_task = branch.loaded.scenario.task.is_some();
            Ok(json!({ "choices": gameday_loader::catalog::choices(), "has_task": has_task }))
        } else if command == "incidents" {
            Ok(json!({ "incidents": self.incidents() }))
        } else if command == "text" {
            Ok(json!({ "text": self.text(), "files": branch.loaded.inputs.files }))
        } else if command == "copies" {
            Ok(self.copies().map_or_else(|error| json!({ "error": error }), |files| json!({ "files": files })))
        } else if command == "judge" {
            judge(branch.loaded.clone(), branch.source.name(), &()).map(|verdict| json!({ "verdict": verdict }))
        } else {
            self.apply(serde_json::from_value(command.clone())?, should_yield).map(|()| self.view(&request["seen"]))
        };
        Ok(response.unwrap_or_else(Session::refusal))
    }
}
