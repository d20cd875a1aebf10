//! End-to-end tests of studies: parsing, planning, running and analysis.

use std::collections::BTreeMap;
use std::io;
use std::path::PathBuf;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use gameday_studies::driver::Driver;
use gameday_studies::driver::{Claim, Record, Store};
use gameday_studies::study::*;
use sim_core::study::StudyResults;

/// Writes a file to the test's own temporary folder.
fn write(test: &str, name: &str, text: &str) -> PathBuf {
    let folder = std::env::temp_dir().join(format!("gameday-study-{}-{test}", std::process::id()));
    std::fs::create_dir_all(&folder).unwrap();
    let path = folder.join(name);
    std::fs::write(&path, text).unwrap();
    path
}

const SCENARIO: &str = r#"Scenario(
    name: "queue", duration: "20s", warm_up: "2s",
    services: { "web": (replicas: 2, workers: 1, queue: 1000, balancer: Random(), endpoints: { "page": [Work(Exponential(mean: "10ms"))] }) },
    workloads: { "crowd": (to: "web/page", rate: "100/s") },
)"#;

/// A study of `SCENARIO`. `more` holds all its fields except the name and the scenario.
fn request(test: &str, more: &str) -> Result<Request, gameday_loader::text::Diagnostics> {
    write(test, "queue.ron", SCENARIO);
    let text = format!("Study(\n    name: \"s\",\n    scenario: \"queue.ron\",\n    {more}\n)");
    Request::read(write(test, "study.ron", &text).to_str().unwrap())
}

fn prepared(test: &str, more: &str) -> Study {
    request(test, more)
        .and_then(|request| request.whole_study(&AtomicBool::new(false)))
        .unwrap_or_else(|e| panic!("{e}"))
}

/// A store that keeps replication results in memory and counts how many were saved.
#[derive(Default)]
struct Memory {
    cells: Mutex<BTreeMap<CellName, String>>,
    saved: AtomicUsize,
    stop_after: Option<(usize, &'static AtomicBool)>,
}

impl Store for Memory {
    fn load(&self, name: CellName) -> Option<String> {
        self.cells.lock().unwrap().get(&name).cloned()
    }

    fn claim(&self, _name: CellName) -> io::Result<Option<Claim>> {
        Ok(Some(Box::new(())))
    }

    fn save(&self, name: CellName, cell: &dyn Record) -> io::Result<()> {
        self.cells.lock().unwrap().insert(name, cell.text());
        let saved = 1 + self.saved.fetch_add(1, Ordering::Relaxed);
        if let Some((after, stop)) = self.stop_after
            && saved >= after
        {
            stop.store(true, Ordering::Relaxed);
        }
        Ok(())
    }
}

fn work<'a>(prepared: &'a Study, store: &'a Memory, stop: &'a AtomicBool, share: Share) -> Work<'a> {
    Work { plan: &prepared.plan, driver: Driver::new(store, &(), stop), share }
}

fn run_on(prepared: &Study, store: &Memory, threads: usize) -> StudyResults {
    let stop = AtomicBool::new(false);
    let pool = rayon::ThreadPoolBuilder::new().num_threads(threads).build().unwrap();
    match pool.install(|| work(prepared, store, &stop, Share::ALL).run_on(&prepared.configurations)).unwrap() {
        Finished::Whole(samples) => analyse(&prepared.plan, &samples),
        other => panic!("{other:?}"),
    }
}

const SMALL: &str = r#"set: ["duration=4s", "warm_up=1s"], replications: 4, goal: "min p99", metrics: ["p99", "ok_share"],
    factors: { "workloads.crowd.rate": "60/s..180/s:3", "services.web.balancer": [Random, LeastConnections] },"#;

#[test]
fn a_study_finds_the_same_winners_with_any_thread_count() {
    let prepared = prepared("winners", SMALL);
    let labels: Vec<&str> = prepared.plan.points.iter().map(|point| point.label.as_str()).collect();
    assert_eq!(labels[..3], ["60/s, Random", "60/s, LeastConnections", "120/s, Random"]);
    let results = run_on(&prepared, &Memory::default(), 1);
    assert_eq!(results, run_on(&prepared, &Memory::default(), 3));
    assert_eq!(results.factors[0].levels[2].magnitude, Some(180.0));
    assert_eq!(results.winners.len(), 3, "one a load");
    // At 90% utilisation, joining the shorter queue is far better than a random choice.
    let last = &results.winners[2];
    assert_eq!(results.points[last.best].label, "180/s, LeastConnections");
    assert_eq!(results.comparisons.len(), 6, "three loads, two metrics");
    let compared =
        results.comparisons.iter().find(|comparison| comparison.baseline == 4 && comparison.metric == 0).unwrap();
    assert!(compared.difference < 0.0 && compared.gain.is_some(), "{compared:?}");
}

#[test]
fn a_resumed_study_reuses_finished_replications() {
    static STOP: AtomicBool = AtomicBool::new(false);
    let prepared = prepared("resume", SMALL);
    let whole = run_on(&prepared, &Memory::default(), 2);
    let store = Memory { stop_after: Some((10, &STOP)), ..Memory::default() };
    let stopped = work(&prepared, &store, &STOP, Share::ALL).run_on(&prepared.configurations).unwrap();
    assert_eq!(stopped, Finished::Stopped);
    let kept = store.cells.lock().unwrap().len();
    assert!((10..24).contains(&kept), "{kept}");
    // Truncate one stored replication, as an interrupted write would.
    store.cells.lock().unwrap().first_entry().unwrap().get_mut().truncate(40);
    let store = Memory { cells: Mutex::new(store.cells.into_inner().unwrap()), ..Memory::default() };
    assert_eq!(run_on(&prepared, &store, 2), whole);
    assert_eq!(store.saved.into_inner(), 24 - kept + 1);
}

#[test]
fn merged_shards_equal_an_unsharded_study() {
    let prepared = prepared("shards", SMALL);
    let whole = run_on(&prepared, &Memory::default(), 2);
    let store = Memory::default();
    let stop = AtomicBool::new(false);
    for index in [1, 0] {
        let share = Share { index, count: 2 };
        let finished = work(&prepared, &store, &stop, share).run_on(&prepared.configurations).unwrap();
        assert_eq!(matches!(finished, Finished::Missing(12)), index == 1, "{finished:?}");
        assert_eq!(store.saved.load(Ordering::Relaxed), if index == 1 { 12 } else { 24 });
    }
    // Pass no scenarios, as `gameday merge` does, so that all results must come from the store.
    let merging = Work { ..work(&prepared, &store, &stop, Share::ALL) };
    let Finished::Whole(samples) = merging.run_on(&Vec::new().into()).unwrap() else { panic!("all is there") };
    assert_eq!(analyse(&prepared.plan, &samples), whole);
}

#[test]
fn derived_metrics_work_with_replications_that_another_study_stored() {
    let common =
        r#"replications: 3, factors: { "services.web.replicas": [3, 2] }, set: ["services.web.error_rate=20%"],"#;
    let store = Memory::default();
    let stop = AtomicBool::new(false);
    let counts = run_on(&prepared("stored", &format!(r#"{common} metrics: ["ok", "failed"]"#)), &store, 1);
    assert!(store.cells.lock().unwrap().values().all(|cell| !cell.contains("\treplica")));
    let names = r#"metrics: ["error_rate", "crowd.throughput", "replicas", "web.replicas", "availability", "web.cost"],
        goal: "min cost", subject_to: ["error_rate < 25%"]"#;
    let prepared = prepared("derived", &format!("{common} {names}"));
    let results = run_on(&prepared, &store, 1);
    let labels: Vec<String> = results.metrics.iter().map(|metric| metric.label()).collect();
    assert_eq!(labels[4..], ["ok_share", "web.replica_hours", "replica_hours"]);
    assert_eq!(results.points[results.winners[0].best].label, "2");
    for ((point, counts), replicas) in results.points.iter().zip(&counts.points).zip([3.0, 2.0]) {
        for replication in 0..3 {
            let [ok, failed] = [0, 1].map(|metric| counts.estimates[metric].samples[replication]);
            // The measured period is 18 s: a duration of 20 s minus 2 s of warm-up.
            let hours = replicas * 18.0 / 3_600.0;
            let expected = [100.0 * failed / (ok + failed), ok / 18.0, replicas, replicas, hours, hours];
            for (metric, expected) in [0, 1, 2, 3, 5, 6].into_iter().zip(expected) {
                let found = point.estimates[metric].samples[replication];
                assert!((found - expected).abs() < 1e-9, "{}: {found} is not {expected}", labels[metric]);
            }
        }
    }
    let merging = Work { ..work(&prepared, &store, &stop, Share::ALL) };
    let Finished::Whole(samples) = merging.run_on(&Vec::new().into()).unwrap() else { panic!("all cells are stored") };
    assert_eq!(analyse(&prepared.plan, &samples).points, results.points);
}

#[test]
fn replications_are_added_until_confidence_intervals_reach_the_target_width() {
    let more = r#"set: ["duration=10s"], metrics: ["latency.mean"], warm_up: "1s",
    replications: Auto(ci_width: "10%", cap: 40), factors: { "workloads.crowd.rate": ["50/s", "190/s"] },"#;
    let prepared = prepared("auto", more);
    let results = run_on(&prepared, &Memory::default(), 2);
    assert_eq!(results, run_on(&prepared, &Memory::default(), 1));
    let [light, busy] = &results.points[..] else { panic!() };
    assert!(light.replications < busy.replications, "{} {}", light.replications, busy.replications);
    for point in [light, busy] {
        let estimate = &point.estimates[0];
        let narrow = estimate.half_width.unwrap() <= 0.1 * estimate.mean;
        assert!(narrow || point.replications == 40, "{}", point.replications);
    }
}

#[test]
fn warm_up_is_detected_only_if_the_run_reaches_steady_state() {
    let more = r#"set: ["duration=60s", "workloads.crowd.rate=150/s"], warm_up: Auto, replications: 2,
    factors: { "services.web.replicas": [2, 3] },"#;
    let plan = prepared("warm-up", more).plan;
    assert!(plan.warm_up_found && plan.warm_up < sim_core::SimDuration::from_secs(30), "{}", plan.warm_up);
    // An overloaded system never reaches a steady state.
    let more = more.replace("150/s", "400/s\", \"services.web.queue=1000000").replace("[2, 3]", "[1]");
    assert_eq!(prepared("unsettled", &more).plan.unsettled, [0]);
}

#[test]
fn errors_point_to_their_line_in_the_study_file() {
    let message = |test: &str, more: &str| {
        let found = request(test, more).and_then(|request| request.whole_study(&AtomicBool::new(false)));
        found.err().map_or("nothing was found".to_owned(), |found| found.to_string())
    };
    let rate = r#"factors: { "workloads.crowd.rate": "60/s..180/s:3" }"#;
    for (more, expected) in [
        (r#"factors: { "services.wbe.replicas": [1, 2] }"#, &["study.ron:4", "no `wbe`", "did you mean `web`"][..]),
        (r#"factors: { "services.web.balancer": [Random, Rundum] }"#, &["study.ron:4", "Rundum", "Random"]),
        (r#"factors: { "services.web.replicas": "1..9" }"#, &["study.ron:4", "STEPS"]),
        (r#"factors: { "services.web.replicas": 3 }"#, &["study.ron:4", "a list, a range"]),
        (&format!("{rate}, metrics: [\"p98\"]"), &["study.ron:4", "did you mean `p9"]),
        (&format!("{rate}, goal: \"p99\""), &["study.ron:4", "invalid goal"]),
        (&format!("{rate}, constraints: [\"rat < 5/s\"]"), &["study.ron:4", "did you mean `rate`"]),
        (&format!("{rate}, constraints: [\"rate < 5/s\"]"), &["no configuration satisfies"]),
        (&format!("{rate}, compare: \"balancer\""), &["unknown factor `balancer`"]),
        (&format!("{rate}, replications: 0"), &["1 to"]),
        (&format!("{rate}, warm_up: \"1h\""), &["shorter than the duration (20s)"]),
        (&format!("{rate}, reps: 3"), &["unexpected field `reps`", "replications"]),
        (&format!("{rate}, set: [\"durtion=1s\"]"), &["study.ron:4", "did you mean"]),
    ] {
        let text = message("mistakes", more);
        assert!(expected.iter().all(|part| text.contains(part)), "{more}\n{text}");
    }
}
