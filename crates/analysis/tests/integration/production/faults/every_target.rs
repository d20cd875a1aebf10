//! Tests every fault against every kind of target. Each combination must change the results, unless `gameday check`
//! reports that it cannot.

use gameday_loader::Loaded;
use models::chaos::Disruption;
use sim_core::results::Results;

use crate::support::incident_scenarios::path;
use crate::support::simulate;

/// Every fault that takes a target, and whether it has a duration.
const FAULTS: [(&str, bool); 27] = [
    ("Crash", false),
    ("DeletePods", false),
    ("Disconnect", false),
    ("Pause", true),
    ("Slow(20.0)", true),
    (r#"Errors("100%")"#, true),
    ("Script(answers: [Fail], repeat: true)", true),
    (r#"CpuStress("90%")"#, true),
    (r#"MemoryStress("1GiB")"#, true),
    ("DiskStress(20.0)", true),
    (r#"ClockSkew(offset: "1h", drift: "2000%")"#, true),
    (r#"BrownOut(errors: "90%")"#, true),
    ("LoseNodes", true),
    ("LoseZone", true),
    ("LoseRegion", true),
    ("LoseMembers", true),
    ("CapacityLoss", true),
    ("Drain", true),
    (r#"Reclaim("1s")"#, false),
    (r#"Latency(delay: "300ms")"#, true),
    (r#"Loss(share: "80%")"#, true),
    (r#"Duplication("100%")"#, true),
    (r#"Reordering(share: "100%", gap: "300ms")"#, true),
    ("Partition", true),
    (r#"Bandwidth(per_second: "50kB")"#, true),
    ("DnsFailure", true),
    ("ExpiredCertificate", true),
];

/// The faults without a `target`. They name their object in their own settings, or need none.
pub(super) const UNTARGETED: [&str; 3] = ["GreedyAgents", "Deploy", "Flush"];

const COMPONENTS: [&str; 11] =
    ["local", "cache", "mutex", "lock", "queue", "stream", "store", "ledger", "pool", "rows", "mesh"];

const SELECTORS: [&str; 12] = [
    "",
    r#"service: "web""#,
    r#"service: "worker""#,
    r#"service: "reader""#,
    r#"service: "db""#,
    r#"service: "external""#,
    r#"labels: {"app": "web"}, count: 1"#,
    r#"workload: "users""#,
    r#"region: "eu""#,
    "zone: 0",
    r#"pool: "main""#,
    "node: 0",
];

#[derive(Clone, Copy, Debug, PartialEq)]
enum Cell {
    Rejected,
    Warned,
    Affected,
}

/// Whether any workload, service or component metric of the healthy run differs in the faulty run.
pub(super) fn differs(healthy: &Results, faulty: &Results) -> bool {
    let metrics = ["workload", "service", "component"].into_iter().flat_map(|kind| healthy.of_kind(kind));
    metrics.into_iter().any(|before| {
        let after = faulty.metric(&before.metric.kind, &before.metric.subject, &before.metric.name);
        after.is_none_or(|after| after.value.to_bits() != before.value.to_bits())
    })
}

/// Classifies a fault as rejected, warned about or effective. Returns an error if validation disagrees with the fault's
/// real effect.
fn cell(healthy: &Results, fault: &str) -> Result<Cell, String> {
    let file = path("fault-matrix.ron");
    let overrides = [format!("faults=[({fault}, when: At(\"1s\"))]")];
    let loaded: Loaded = match gameday_analysis::load(&file, &overrides) {
        Ok(loaded) => loaded,
        Err(errors) if errors.render(false).contains("E007") => return Ok(Cell::Rejected),
        Err(errors) => return Err(format!("{fault} is malformed: {}", errors.render(false))),
    };
    let warnings = gameday_loader::validate::ineffective_faults(&loaded.scenario);
    let is_warned = warnings.iter().any(|warning| warning.message.contains("has no effect"));
    let is_bypassed = warnings.iter().any(|warning| warning.message.contains("does not affect calls"));
    match (is_warned, differs(healthy, &simulate(&loaded))) {
        (false, false) if is_bypassed => Ok(Cell::Warned),
        (true, false) => Ok(Cell::Warned),
        (false, true) => Ok(Cell::Affected),
        (true, true) => Err(format!("{fault} has an effect, but `check` says that it has none")),
        (false, false) => Err(format!("{fault} is silently ignored")),
    }
}

/// Checks all faults against these selectors, and returns how many combinations had an effect.
fn check_all(selectors: &[String]) -> usize {
    let healthy = crate::support::incident_scenarios::run("fault-matrix", &[]);
    let mut affected = 0;
    let mut wrong = Vec::new();
    for (what, lasts) in FAULTS {
        let lasts = if lasts { r#", lasts: "3s""# } else { "" };
        let mut is_accepted = false;
        for selector in selectors {
            match cell(&healthy, &format!("what: {what}, target: ({selector}){lasts}")) {
                Ok(Cell::Rejected) => continue,
                Ok(cell) => affected += usize::from(cell == Cell::Affected),
                Err(error) => wrong.push(error),
            }
            is_accepted = true;
        }
        // Report a fault that is rejected for every target, because its entry in `FAULTS` is then probably invalid.
        if !is_accepted && selectors.contains(&String::new()) && what != "LoseMembers" {
            wrong.push(format!("{what} is rejected for every target"));
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
    affected
}

#[test]
fn no_fault_on_pods_nodes_zones_or_regions_is_silently_ignored() {
    let affected = check_all(&SELECTORS.map(str::to_owned));
    assert!(affected >= 200, "{affected}");
}

#[test]
fn no_fault_on_a_component_is_silently_ignored() {
    let affected = check_all(&COMPONENTS.map(|name| format!("component: {name:?}")));
    // Twelve faults affect each of the four remote components, and twelve affect the store. Nineteen affect the pods
    // of the database.
    assert_eq!(affected, 4 * 12 + 12 + 19);
}

#[test]
fn the_fault_list_of_these_tests_includes_every_declared_fault_kind() {
    let name = |text: &'static str| text.split('(').next().unwrap();
    let mut declared: Vec<&str> = Disruption::LIST.iter().map(|listing| listing.name).collect();
    let mut covered: Vec<&str> = FAULTS.iter().map(|(what, _)| name(what)).chain(UNTARGETED).collect();
    declared.sort_unstable();
    covered.sort_unstable();
    assert_eq!(covered, declared);
}
