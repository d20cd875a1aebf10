//! Tests the LLM serving scenarios: time to first token, and interference between requests.

use super::result_helpers::{assert_between, value};
use crate::support;

#[test]
#[ignore = "long suite: scenarios"]
fn an_llm_needs_two_gpus_to_keep_p99_time_to_first_token_below_1s_over_a_day() {
    let first_token = |gpus: u32| {
        let replicas = format!("services.chat.replicas={gpus}");
        let nodes = format!("nodes.gpus.count={gpus}");
        value(&support::run("llm-day", &[&replicas, &nodes]), "model", "time_to_first_token.p99")
    };
    assert!(first_token(1) > 1_000.0 && first_token(2) < 1_000.0);
}

#[test]
fn long_prompts_delay_the_first_token_of_other_requests() {
    let first_token = |more: &[&str]| value(&support::run("prefill-storm", more), "llama", "time_to_first_token.p99");
    let storm = first_token(&[]);
    assert_between(storm, 2_500.0, 3_500.0);
    assert!(first_token(&["workloads.lawyers.rate=0/s"]) < 0.1 * storm);
    assert!(first_token(&["components.llama.enable_chunked_prefill=false"]) > 0.8 * storm, "chunks alone do not help");
    assert!(first_token(&["components.llama.long_prefill_token_threshold=512"]) < 0.2 * storm);
}

#[test]
fn a_popular_prompt_overloads_the_server_that_caches_it() {
    let run = |balancer: &str| {
        let results = support::run("cache-aware-hotspot", &[&format!("services.chat.balancer={balancer}")]);
        (value(&results, "fans", "latency.p50"), value(&results, "llama", "cached_tokens"))
    };
    let usual = run("CacheAware()");
    let anywhere = run("LeastConnections");
    let sooner = run("CacheAware(balance_abs_threshold: 8)");
    assert!(usual.0 > 1.5 * anywhere.0, "{usual:?} and {anywhere:?}");
    assert!(sooner.0 < anywhere.0 && sooner.1 > 1.2 * anywhere.1, "{sooner:?} and {anywhere:?}");
}

#[test]
fn a_model_is_swapped_without_failed_requests() {
    let failed = |more: &[&str]| value(&support::run("hot-swap", more), "people", "failed");
    assert_eq!(failed(&[]), 0.0);
    assert!(failed(&["services.chat.probes.readiness=None"]) > 300.0);
    assert!(failed(&["services.chat.rollout=Recreate"]) > 300.0);
}

#[test]
fn a_rarely_used_model_evicts_the_popular_one() {
    let good = |more: &[&str]| value(&support::run("cold-model", more), "people", "good_share");
    let usual = good(&[]);
    assert_between(usual, 75.0, 90.0);
    assert_eq!(good(&["components.gpus.keep_alive=24h"]), usual, "it is room that is missing");
    assert!(good(&["services.models.replicas=2"]) > 95.0);
    let smaller = ["components.reviewer.model=Qwen/Qwen3-14B", "components.reviewer.gpu_memory_utilization=55%"];
    assert!(good(&smaller) > 97.0);
}
