//! Checks delivery pipelines against GitHub's documentation: which jobs run, and which runs a concurrency group keeps.

use std::collections::BTreeMap;

use models::pipeline::{Conclusion, Concurrency, Graph, Group, Job};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use crate::case_result::Case;
use crate::json_cases::{Plain, expect, parameters};

#[derive(Deserialize)]
struct File {
    cases: Vec<Plain>,
}

pub(crate) fn pipelines(file: &str) -> Vec<Case> {
    let file: File = match crate::json_cases::parse(file) {
        Ok(file) => file,
        Err(error) => return Case::unreadable(error),
    };
    let run = |Plain { id, kind, input, expected }: Plain| {
        Case::new(id, || match kind.as_str() {
            "ci.gates" => gates(&input, &expected),
            "ci.concurrency" => concurrency(&input, &expected),
            other => Err(format!("unknown kind {other}")),
        })
    };
    file.cases.into_iter().map(run).collect()
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields, default)]
struct Gated {
    needs: Vec<String>,
    r#if: Option<Value>,
    continue_on_error: bool,
    outcome: String,
}

impl Default for Gated {
    fn default() -> Gated {
        Gated { needs: Vec::new(), r#if: None, continue_on_error: false, outcome: "success".to_owned() }
    }
}

fn gates(input: &Value, expected: &Value) -> Result<(), String> {
    let jobs: BTreeMap<String, Gated> = parameters(&input["jobs"])?;
    let outcome = |job: &Gated| {
        let known = Conclusion::ALL.into_iter().find(|conclusion| conclusion.label() == job.outcome);
        known.ok_or_else(|| format!("no outcome: {}", job.outcome))
    };
    let outcomes = jobs.values().map(outcome).collect::<Result<Vec<Conclusion>, String>>()?;
    let settings = |(name, job): (&String, &Gated)| {
        let condition = job.r#if.as_ref().map(|text| text.as_str().map_or_else(|| text.to_string(), str::to_owned));
        let needs = job.needs.clone();
        let continue_on_error = job.continue_on_error;
        (name.clone(), Job { needs, r#if: condition, continue_on_error, ..Job::default() })
    };
    let settings: BTreeMap<String, Job> = jobs.iter().map(settings).collect();
    let graph = Graph::new(&settings)?;
    let mut run = graph.begin();
    loop {
        let next = run.next(&graph);
        if next.is_empty() {
            break;
        }
        next.into_iter().for_each(|job| run.end(&graph, job, outcomes[job]));
    }
    let results = settings.keys().enumerate().map(|(job, name)| {
        let result = run.result(job).ok_or_else(|| format!("{name} never ended"))?;
        Ok((name.clone(), Value::from(result.label())))
    });
    expect(expected, "results", results.collect::<Result<Map<String, Value>, String>>()?)?;
    expect(expected, "runFails", run.conclusion() == Some(Conclusion::Failure))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Runs {
    arrivals: Vec<f64>,
    durations: Vec<f64>,
    #[serde(default)]
    cancel_in_progress: bool,
}

/// A pipeline run's start time, and its end time with its final status.
type Timed = (Option<f64>, Option<(f64, &'static str)>);

fn concurrency(input: &Value, expected: &Value) -> Result<(), String> {
    let Runs { arrivals, durations, cancel_in_progress } = parameters(input)?;
    let how = Concurrency { group: "production".to_owned(), cancel_in_progress, queue: Default::default() };
    let mut group = Group::default();
    let mut runs: Vec<Timed> = vec![(None, None); arrivals.len()];
    let mut busy: Option<usize> = None;
    let end = |runs: &mut Vec<Timed>, group: &mut Group<usize>, run: usize, at: f64, how: &'static str| {
        runs[run].1 = Some((at, how));
        group.leave(run).inspect(|next| runs[*next].0 = Some(at))
    };
    let over = |runs: &[Timed], busy: Option<usize>| Some((busy?, runs[busy?].0? + durations[busy?]));
    for (run, at) in arrivals.iter().copied().enumerate() {
        // If a run ends at the same instant as another arrives, process the end first.
        while let Some((before, over)) = over(&runs, busy).filter(|(_, over)| *over <= at) {
            busy = end(&mut runs, &mut group, before, over, "completed");
        }
        let cancelled = group.enter(run, &how);
        if group.is_in_progress(run) {
            (busy, runs[run].0) = (Some(run), Some(at));
        }
        for other in cancelled {
            busy = end(&mut runs, &mut group, other, at, "cancelled").or(busy);
        }
    }
    while let Some((before, over)) = over(&runs, busy) {
        busy = end(&mut runs, &mut group, before, over, "completed");
    }
    let actual = runs.iter().map(|(start, end)| match end {
        Some((end, result)) => json!({ "start": start, "end": end, "result": result }),
        None => json!({ "start": start }),
    });
    let actual: Vec<Value> = actual.collect();
    let wanted = expected["runs"].as_array().ok_or("no runs are expected")?;
    if wanted.len() != actual.len() {
        return Err(format!("{} runs instead of {}", actual.len(), wanted.len()));
    }
    for (number, (wanted, actual)) in wanted.iter().zip(&actual).enumerate() {
        for key in ["start", "end", "result"] {
            expect(wanted, key, actual[key].clone()).map_err(|error| format!("run {number}: {error}"))?;
        }
    }
    Ok(())
}
