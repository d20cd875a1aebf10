//! Benchmarks LLM serving in two ways. The first replays one hour of a real conversation trace (19,366 requests, 22.4
//! million input and 4.1 million output tokens) on eight replicas. The second times single scheduler steps with a batch
//! of 128 requests.
//!
//! Reports single-thread CPU time: `cargo bench -p scenarios --bench language_model`.

#![expect(clippy::print_stdout, reason = "a benchmark shows its result")]

use std::path::Path;

use gameday_loader::text::Source;
use models::component::model_server::{Limits, Policy, Request, Scheduler};

const HOUR: &str = r#"Scenario(
    name: "hour", duration: "1h",
    components: { "llama": Llm(gpu: A100) },
    services: { "chat": (replicas: 8, workers: None, balancer: LeastConnections(), endpoints: { "ask": [Use(of: "llama")] }) },
    workloads: { "people": (to: "chat/ask", arrivals: Times(
        file: "azure-llm-conversation.csv", column: "t_ms", tokens: ("context_tokens", "generated_tokens"))) },
)"#;

/// The CPU time of this thread in seconds, as reported by the kernel.
fn cpu() -> f64 {
    let counted = std::fs::read_to_string("/proc/thread-self/schedstat").expect("the kernel counts CPU time");
    counted.split(' ').next().and_then(|ns| ns.parse::<f64>().ok()).expect("nanoseconds come first") / 1e9
}

fn main() {
    let folder = Path::new(env!("CARGO_MANIFEST_DIR")).join("data");
    let loaded = gameday_analysis::parse(&Source::new("hour", HOUR.to_owned()), &folder);
    let loaded = loaded.unwrap_or_else(|error| panic!("{}", error.render(false)));
    let began = cpu();
    let run = gameday_analysis::run::run(&loaded.scenario, &loaded.inputs, &(), &Default::default());
    let seconds = cpu() - began;
    println!("the hour: {seconds:.2} s, {} events", run.results.events);
    for name in ["prompt_tokens", "output_tokens", "time_to_first_token.p99", "time_per_output_token.mean"] {
        let value = run.results.figure("component", "llama", name).map_or(f64::NAN, |found| found.value);
        println!("    {name} {value:.1}");
    }

    let limits = Limits {
        blocks: 100_000,
        block_size: 16,
        max_num_seqs: 128,
        max_num_batched_tokens: 8_192,
        long_prefill_token_threshold: 0,
        enable_prefix_caching: true,
        enable_chunked_prefill: true,
        reserve_full_prompt: true,
        policy: Policy::Fcfs,
    };
    for (how, at_once) in [("one by one", 1), ("a hundred at a time", 100)] {
        let mut scheduler = Scheduler::new(limits);
        for id in 0..128 {
            scheduler.add(Request { id, text: 0, shared: 0, prompt: 1_000, output: 1_000_000, rank: 0 });
        }
        (0..100).for_each(|_| {
            scheduler.schedule();
            scheduler.finish(1, |_| ());
        });
        let began = cpu();
        for _ in 0..5_000 / at_once {
            scheduler.schedule();
            scheduler.finish(at_once, |_| ());
        }
        println!("a step with 128 requests, {how}: {:.2} us", (cpu() - began) * 1e6 / 5_000.0);
    }
}
