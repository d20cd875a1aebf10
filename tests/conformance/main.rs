//! Runs every conformance case through the models. See tests/cases/README.md for sources and tolerances.
//!
//! Reads the folder named by `GAMEDAY_CASES` (default tests/cases). A file's family is its name without the prefix
//! `open-`, `held-` or `own-`. Prints a line per failed case, a line per family and the total. Exits with 1 on any
//! failure, including an unreadable file or an unknown family.
//!
//! A family with data files is a folder. Its cases are in the JSON file named after the family, or in results.json.
//!
//! Statistical families run a seeded sample, unless `GAMEDAY_CASES` or `GAMEDAY_FULL` is set.
//!
//! With the argument `reality-table`, it prints the results table of tests/reality/README.md instead.

mod ab_testing;
mod alertmanager;
mod anomaly;
mod breakers_and_rate_limits;
mod burn_rate;
mod caches;
mod case_files;
mod case_result;
mod case_settings_parser;
mod control_variates;
mod csv_table;
mod database_replication;
mod durability;
mod elections;
mod envoy;
mod experiment_plan;
mod fork_join;
mod hashing;
mod hpa;
mod http_cache;
mod imports;
mod json_cases;
mod llm_serving;
mod load_balancing_theory;
mod message_queues_and_streams;
mod metastable_failure;
mod metric_comparison;
mod nginx_and_haproxy_balancing;
mod node_scaling;
mod optimistic_concurrency;
mod pipelines;
mod pods;
mod pools;
mod probes;
mod prom_rules;
mod prometheus_text_format;
mod queueing_formulas;
mod real_proxies;
mod redis_cluster_failover;
mod retries;
mod rollouts;
mod scheduling;
mod sharding;
mod slo_burn;
mod steady_state_experiment;
mod strict_json;
mod trace_context;
mod upstream_defaults;
mod write_conflicts;

use std::collections::BTreeMap;
use std::io::Write;
use std::path::{Path, PathBuf};
use std::process::ExitCode;

use case_result::Case;
use experiment_plan::Plan;
use gameday_test_support::skip;

/// How a family of conformance cases (all the cases on one topic) is run.
#[derive(Clone, Copy)]
enum Family {
    /// Each case runs independently.
    Cases(fn(&str) -> Vec<Case>),
    /// Each case runs independently, and may read data files from the same folder.
    Folder(fn(&str, &Path) -> Vec<Case>),
    /// The cases are planned first, so that families can share simulation runs.
    Plans(fn(&str) -> Vec<Plan>),
}

/// Returns the runner for the family of cases called `name`, or `None` if it is unknown.
fn family(name: &str) -> Option<Family> {
    use Family::{Cases, Folder, Plans};
    Some(match name {
        "nginx-swrr" => Cases(nginx_and_haproxy_balancing::nginx_swrr),
        "nginx-swrr-failures" => Cases(nginx_and_haproxy_balancing::nginx_swrr_failures),
        "leastconn" => Cases(nginx_and_haproxy_balancing::leastconn),
        "consistent-hash" => Cases(hashing::consistent_hash),
        "ring-balance-ensemble" => Cases(hashing::ring_balance_ensemble),
        "queue-mm1" => Plans(|file| experiment_plan::rows(file, &["lambda", "mu"], queueing_formulas::mm1)),
        "queue-mmc" => Plans(|file| experiment_plan::rows(file, &["c", "rho"], queueing_formulas::mmc)),
        "queue-mmck" => {
            Plans(|file| experiment_plan::rows(file, &["c", "K_total", "rho_offered"], queueing_formulas::mmck))
        }
        "erlang-b" => Plans(|file| experiment_plan::rows(file, &["c", "offered_erlangs"], queueing_formulas::erlang_b)),
        "queue-mg1" => Plans(|file| experiment_plan::rows(file, &["service", "rho"], queueing_formulas::mg1)),
        "routing-exact" => Plans(|file| experiment_plan::rows(file, &["servers", "rho"], load_balancing_theory::exact)),
        "jsq-p2c-exact-small" => {
            Plans(|file| experiment_plan::rows(file, &["servers", "rho", "policy"], load_balancing_theory::small))
        }
        "lb-policies" => {
            Plans(|file| experiment_plan::rows(file, &["servers", "rho", "policy"], load_balancing_theory::policies))
        }
        "scatter-gather" => Plans(|file| experiment_plan::rows(file, &["n"], fork_join::scatter)),
        "fork-join-queues" => Plans(|file| experiment_plan::rows(file, &["n", "rho"], fork_join::join)),
        "retry-amplification" => {
            Plans(|file| experiment_plan::rows(file, &["p_fail_per_attempt", "max_attempts"], retries::amplification))
        }
        "retry-layers" => Plans(retries::layers),
        "circuit-breaker-timelines" => Cases(breakers_and_rate_limits::breakers),
        "rate-limiter-cycles" => Cases(breakers_and_rate_limits::cycles),
        "adaptive-limits" => Cases(breakers_and_rate_limits::concurrency),
        "envoy-circuit-breakers" => Cases(envoy::limits),
        "envoy-outlier" => Cases(envoy::outliers),
        "envoy-priority-panic" => Cases(envoy::priorities),
        "leaky-bucket-nginx" => Cases(breakers_and_rate_limits::leaky),
        "token-bucket-poisson" => Plans(|file| {
            experiment_plan::rows(
                file,
                &["bucket_size_tokens", "arrivals_per_token (lambda/r)"],
                breakers_and_rate_limits::token_bucket,
            )
        }),
        "window-limiters-poisson" => Plans(|file| {
            experiment_plan::rows(file, &["limiter", "limit", "offered/limit"], breakers_and_rate_limits::window)
        }),
        "retry-strategies-brooker" => Cases(retries::strategies),
        "backoff-occ-aws" => Cases(optimistic_concurrency::backoff),
        "collapse-brooker" => Cases(metastable_failure::collapse),
        "hpa-replica-calc" => Cases(hpa::replica_calc),
        "hpa-controller" => Cases(hpa::controller),
        "hpa-behavior" => Cases(hpa::behavior),
        "hpa-stabilization" => Cases(hpa::stabilization),
        "constants" => Cases(upstream_defaults::constants),
        "probes" => Cases(probes::probes),
        "backoff" => Cases(pods::backoff),
        "endpoints" => Cases(pods::endpoints),
        "pdb" => Cases(pods::pdb),
        "pod-delete-rank" => Cases(pods::pod_delete_rank),
        "cluster-autoscaler" => Cases(node_scaling::cluster_autoscaler),
        "prom-exposition" => Cases(prometheus_text_format::prom_exposition),
        "prom-rules" => Cases(prom_rules::prom_rules),
        "burn-rate" => Cases(burn_rate::burn_rate),
        "slo-burn" => Cases(slo_burn::slo_burn),
        "scheduler" => Cases(scheduling::scheduler),
        "rolling-update" => Cases(rollouts::rolling_update),
        "argo-canary" => Cases(rollouts::argo_canary),
        "argo-analysis" => Cases(rollouts::argo_analysis),
        "flagger" => Cases(rollouts::flagger),
        "raft-elections" => Cases(elections::raft_elections),
        "pipelines" => Cases(pipelines::pipelines),
        "pools" => Cases(pools::pools),
        "cache-miss-ratios" => Folder(caches::miss_ratios),
        "cache-ttl" => Folder(caches::ttl),
        "cache-bytes" => Folder(caches::bytes),
        "che-irm" => Cases(caches::che_irm),
        "lru-fifo-exact-small" => Cases(caches::exact_small),
        "ttl-formula" => Cases(caches::ttl_formula),
        "cold-cache-brooker" => Cases(caches::cold_cache),
        "http-cache" => Cases(http_cache::http_cache),
        "imports" => Folder(imports::imports),
        "queues" => Cases(message_queues_and_streams::queues),
        "llm-serving" => Cases(llm_serving::llm_serving),
        "redis-keyslots" => Cases(sharding::redis_keyslots),
        "sharding" => Cases(sharding::sharding),
        "durability" => Cases(durability::durability),
        "experiments" => Cases(ab_testing::experiments),
        "replication" => Cases(write_conflicts::replication),
        "redis-failover" => Cases(redis_cluster_failover::redis_failover),
        "alertmanager" => Cases(alertmanager::alertmanager),
        "anomaly" => Folder(anomaly::anomaly),
        "traces" => Cases(trace_context::traces),
        "reality" => Folder(real_proxies::cases),
        _ => return None,
    })
}

/// The prefixes that precede the family in a file or folder name.
const FAMILY_PREFIXES: [&str; 3] = ["open-", "held-", "own-"];

/// A file of cases.
struct File {
    family: String,
    text: Result<String, String>,
    /// The folder that contains the cases' data files.
    folder: PathBuf,
}

/// The case files of a folder, sorted by name. Ignores Markdown, hidden files and folders without a family prefix.
fn files(folder: &Path) -> Result<Vec<File>, String> {
    let unreadable = |error: std::io::Error| format!("{}: {error}", folder.display());
    let mut paths = Vec::new();
    for entry in std::fs::read_dir(folder).map_err(unreadable)? {
        let path = entry.map_err(unreadable)?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        if path.is_dir() {
            if let Some(family) = FAMILY_PREFIXES.iter().find_map(|prefix| name.strip_prefix(prefix)) {
                let own = path.join(format!("{family}.json"));
                paths.push((name, if own.is_file() { own } else { path.join("results.json") }));
            }
        } else if !name.starts_with('.') && !name.ends_with(".md") {
            paths.push((name, path));
        }
    }
    if paths.is_empty() {
        return Err(format!("{} has no case files", folder.display()));
    }
    paths.sort();
    let read = |(name, path): (String, PathBuf)| {
        let stem = name.rsplit_once('.').map_or(name.as_str(), |(stem, _)| stem);
        let family = FAMILY_PREFIXES.iter().find_map(|prefix| stem.strip_prefix(prefix)).unwrap_or(stem);
        let text = std::fs::read_to_string(&path).map_err(|error| error.to_string());
        File { family: family.to_owned(), text, folder: path.parent().unwrap_or(folder).to_owned() }
    };
    Ok(paths.into_iter().map(read).collect())
}

fn main() -> ExitCode {
    // Change to the repository root, because case paths are relative to it and not to this package.
    std::env::set_current_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../..")).expect("the checkout exists");
    let folder = PathBuf::from(std::env::var_os("GAMEDAY_CASES").unwrap_or("tests/cases".into()));
    let mut out = std::io::stdout().lock();
    let mut print = |line: String| writeln!(out, "{line}").expect("standard output takes lines");
    let files = files(&folder)
        .unwrap_or_else(|error| vec![File { family: "folder".to_owned(), text: Err(error), folder: folder.clone() }]);
    if std::env::args().nth(1).as_deref() == Some("reality-table") {
        for File { text, folder, .. } in files.iter().filter(|file| file.family == "reality") {
            print(text.clone().and_then(|text| real_proxies::table(&text, folder)).unwrap_or_else(|error| error));
        }
        return ExitCode::SUCCESS;
    }
    let mut cases: BTreeMap<&str, Vec<Case>> = BTreeMap::new();
    let mut plans = Vec::new();
    let mut planned_by = Vec::new();
    for File { family: name, text, folder } in &files {
        let cases = cases.entry(name).or_default();
        let before = cases.len() + plans.len();
        match (text, family(name)) {
            (Err(error), _) => cases.extend(Case::unreadable(error)),
            (Ok(_), None) => cases.extend(Case::unreadable("unknown family")),
            (Ok(text), Some(Family::Cases(run))) => cases.extend(run(text)),
            (Ok(text), Some(Family::Folder(run))) => cases.extend(run(text, folder)),
            (Ok(text), Some(Family::Plans(plan))) => {
                plans.extend(plan(text));
                planned_by.resize(plans.len(), name.as_str());
            }
        }
        if cases.len() + plans.len() == before {
            cases.extend(Case::unreadable("it has no cases"));
        }
    }
    for (name, case) in planned_by.into_iter().zip(experiment_plan::execute(&plans)) {
        cases.entry(name).or_default().push(case);
    }
    let mut passed = 0;
    let mut failed = 0;
    let mut skipped = 0;
    for (family, cases) in cases {
        let mut ok = 0;
        let mut not = 0;
        for Case { name, verdict, left_out } in cases {
            let verdict = left_out.as_ref().map_or(verdict, |why| skip::report(&format!("{family}, {name}"), why));
            match verdict {
                Ok(()) if left_out.is_some() => skipped += 1,
                Ok(()) => ok += 1,
                Err(error) => {
                    not += 1;
                    print(format!("  {family}, {name}: {error}"));
                }
            }
        }
        print(format!("{family}: {ok} passed, {not} failed"));
        passed += ok;
        failed += not;
    }
    print(format!("{passed} passed, {failed} failed, {skipped} skipped"));
    if failed == 0 && passed > 0 { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
