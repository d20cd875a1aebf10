//! Tests how `gameday advise` handles a candidate change that cannot be evaluated, or that alters the load, faults or
//! checks. It must report the candidate and continue.

use std::io;
use std::sync::atomic::{AtomicBool, Ordering};

use gameday_analysis::Progress;
use gameday_studies::driver::{Claim, Driver, Record, Store};
use gameday_studies::study::{CellName, Fingerprint, Reason, Request, Share, Work};

use super::{SPIKE, Subject, is_recommended, reasons};

#[test]
fn advise_rejects_candidates_that_change_the_load_faults_or_checks() {
    let fault = r#"faults=[(what: Slow(3.0), target: (service: "web"), when: At("30s"), lasts: "10s")]"#;
    let changes = ["workloads.users.rate=10/s", "faults[0].lasts=1s", "duration=45s", "expect[0].good=1%"];
    let arguments: Vec<&str> = changes.iter().flat_map(|change| ["--vary", change]).chain(["--set", fault]).collect();
    let advice = Subject::new("evasion", SPIKE).json(30, &arguments);
    for change in changes {
        let path = change.split('=').next().unwrap();
        assert_eq!(reasons(&advice, path), ["changes_test"]);
        assert!(!is_recommended(&advice, path));
    }
}

#[test]
fn a_candidate_may_change_the_surge_of_an_upgrade_and_the_pods_of_a_release() {
    let text = r#"Scenario(
        name: "upgrade", duration: "1min",
        nodes: { "workers": (count: 3, cpu: "8", memory: "32GiB") },
        services: { "web": (replicas: 2, pod: (cpu: "1"), endpoints: { "get": [Work("5ms")] }) },
        workloads: { "users": (to: "web/get", rate: "10/s") },
        faults: [(what: Drain(replace: (surge: 1)), when: At("10s"))],
        releases: [(service: "web", when: At("5s"), version: (name: "v2", error_rate: "50%"))],
    )"#;
    let changes = [
        "faults[0].what.replace.surge=2",
        r#"releases[0].version.pod=(cpu: "2")"#,
        r#"releases[0].version.probes=(readiness: (period: "2s"))"#,
        "releases[0].version.error_rate=1%",
    ];
    let arguments = Vec::from_iter(changes.iter().flat_map(|change| ["--vary", change]));

    let advice = Subject::new("choices", text).json(30, &arguments);

    assert_eq!(reasons(&advice, "version.error_rate"), ["changes_test"]);
    let rejected = advice["rejected"].to_string();
    for choice in ["replace.surge", "version.pod", "version.probes"] {
        assert!(!rejected.contains(choice), "{advice:#}");
    }
}

#[test]
fn invalid_and_oversized_candidates_are_reported() {
    let text = r#"Scenario(
        name: "failing", duration: "10s",
        services: { "web": (endpoints: { "get": [Answer(Error)] }) },
        workloads: { "users": (to: "web/get", rate: "10/s") },
    )"#;
    let retries = [r#"Retry(attempts: 200, first: "0s", max: "0s")"#; 3].join(", ");
    let endless = format!("workloads.users.policies=[{retries}]");
    let advice = Subject::new("oversized", text).json(20, &["--vary", &endless, "--vary", "services.web.workers=0,8"]);
    assert_eq!(reasons(&advice, "attempts: 200"), ["too_large"]);
    assert_eq!(reasons(&advice, "workers=0"), ["invalid"]);
}

/// A test hook that panics while one chosen candidate change is simulated. It works only if the study runs on a single
/// thread.
struct PanicInjector {
    target: Fingerprint,
    is_armed: AtomicBool,
}

impl Store for PanicInjector {
    fn load(&self, _: CellName) -> Option<String> {
        None
    }

    fn claim(&self, name: CellName) -> io::Result<Option<Claim>> {
        self.is_armed.store(name.point == self.target, Ordering::Relaxed);
        Ok(Some(Box::new(())))
    }

    fn save(&self, _: CellName, _: &dyn Record) -> io::Result<()> {
        Ok(())
    }
}

impl Progress for PanicInjector {
    fn advanced(&self, _: f64, _: u64) {
        assert!(!self.is_armed.load(Ordering::Relaxed), "this candidate is meant to panic");
    }
}

#[test]
fn a_candidate_that_panics_is_reported() {
    let mut request = Request::of_scenario(&super::super::path("pool-deadlock.ron"));
    let stop = AtomicBool::new(false);
    let candidates = request.candidates(&[], &stop).unwrap();
    let plan = candidates.plan().clone();
    let best = ["components.pool.max=51"];
    let target = plan.points[1..].iter().find(|point| point.levels[0].settings == best).unwrap().fingerprint;
    let injector = PanicInjector { target, is_armed: AtomicBool::new(false) };
    let work = Work { plan: &plan, driver: Driver::new(&injector, &injector, &stop), share: Share::ALL };
    let thread = rayon::ThreadPoolBuilder::new().num_threads(1).build().unwrap();
    let found = thread.install(|| request.recommend(candidates, &work, &|_, _| 30)).unwrap().unwrap();
    let rejection = found.rejected.iter().find(|rejection| rejection.set == best).unwrap();
    assert_eq!(rejection.reasons, [Reason::Panicked]);
    assert!(!found.advice.cures.is_empty());
}
