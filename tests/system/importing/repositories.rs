//! Tests how `gameday import` reads repositories, Helm charts and Kustomize overlays, and what it prints.

mod discovery;
mod output_and_exit_codes;
mod project_selection;
mod rendering;
mod secrets;
mod strict_mode;

use serde_json::Value;

use crate::support::scratch::Scratch;

/// A Deployment with a CPU limit of 500m and a readiness probe. `replicas` is on line 6, and `cpu` on line 19.
fn deployment(name: &str, replicas: impl std::fmt::Display) -> String {
    format!(
        "apiVersion: apps/v1
kind: Deployment
metadata:
  name: {name}
spec:
  replicas: {replicas}
  selector:
    matchLabels:
      app: {name}
  template:
    metadata:
      labels:
        app: {name}
    spec:
      containers:
        - name: app
          resources:
            limits:
              cpu: 500m
          image: example/{name}
          readinessProbe:
            tcpSocket:
              port: 8080
"
    )
}

fn compose(name: &str, replicas: u32) -> String {
    format!("services:\n  {name}:\n    image: example/{name}\n    deploy:\n      replicas: {replicas}\n")
}

fn repository(test: &str, files: &[(&str, &str)]) -> Scratch {
    let scratch = Scratch::new(&format!("layout-{test}"), "README.md", "A repository.\n");
    files.iter().for_each(|(file, text)| scratch.write(file, text));
    scratch
}

/// The JSON summary of an import that must succeed. `arguments` may start with `gameday import`.
#[track_caller]
fn summary(scratch: &Scratch, arguments: &str) -> Value {
    let words = arguments.trim().trim_start_matches("gameday import ").split(' ');
    let output = scratch.run(&["import", "--format", "json"].into_iter().chain(words).collect::<Vec<_>>());
    assert!(output.status.success(), "{arguments}: {}", String::from_utf8_lossy(&output.stderr));
    serde_json::from_slice(&output.stdout).unwrap()
}

fn list<'a>(summary: &'a Value, key: &str) -> &'a [Value] {
    summary[key].as_array().unwrap()
}

/// The services as `name=replicas`, sorted by name.
fn services(summary: &Value) -> String {
    let service = |entry: &Value| format!("{}={}", entry["name"].as_str().unwrap(), entry["replicas"]);
    let mut services: Vec<String> = list(summary, "services").iter().map(service).collect();
    services.sort();
    services.join(" ")
}

/// Runs each alternative import command that the import summary `chosen` suggests, and returns the services that each
/// command imports.
fn alternatives(scratch: &Scratch, chosen: &Value) -> Vec<String> {
    list(chosen, "alternatives")
        .iter()
        .map(|entry| services(&summary(scratch, entry["command"].as_str().unwrap())))
        .collect()
}

/// The lines of a message that are `gameday import` commands.
fn commands(message: &str) -> Vec<&str> {
    message.lines().map(str::trim).filter(|line| line.starts_with("gameday import ")).collect()
}

#[track_caller]
fn skipped<'a>(summary: &'a Value, file: &str) -> &'a Value {
    let found = list(summary, "skipped").iter().find(|entry| entry["file"] == file);
    found.unwrap_or_else(|| panic!("{file} is not in {:#}", summary["skipped"]))
}
