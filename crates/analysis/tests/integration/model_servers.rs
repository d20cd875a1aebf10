//! Tests batching and caching in servers of machine learning models.

use sim_core::results::Results;

use crate::helpers::{near, value};

/// Runs one workload against four servers of a model.
fn run(model: &str, balancer: &str, crowd: &str, more: &str) -> Results {
    let text = format!(
        r#"Scenario(
            name: "models", duration: "10min", warm_up: "1min",
            components: {{ "it": {model} }},
            services: {{
                "chat": (replicas: 4, workers: None, balancer: {balancer}, endpoints: {{ "ask": [Use(of: "it")] }}),
            }},
            workloads: {{ "crowd": (to: "chat/ask", {crowd}, keys: Uniform(keys: 400)) }},
            {more}
        )"#
    );
    crate::helpers::run(text)
}

#[test]
fn cache_aware_balancing_raises_prefix_cache_hits() {
    // The workload uses 400 documents of 6,000 tokens, and one server's prefix cache holds about 90 of them.
    let model = r#"Llm(gpu: A100, prefix: 6000)"#;
    let of = |balancer| {
        let results = run(model, balancer, r#"rate: "6/s", prompt: (mean: 6100), output: (mean: 50)"#, "");
        let it = |name| value(&results, "component", "it", name);
        (it("cached_tokens") / it("prompt_tokens"), it("time_to_first_token.mean"))
    };
    let anywhere = of("LeastConnections()");
    let known = of("CacheAware()");
    assert!(anywhere.0 < 0.35, "each server reads all documents: {anywhere:?}");
    assert!(known.0 > 2.0 * anywhere.0, "each reads a quarter: {known:?} after {anywhere:?}");
    assert!(known.1 < 0.7 * anywhere.1, "a cached prompt gives a faster response: {known:?} after {anywhere:?}");
}

#[test]
fn running_requests_fail_when_a_model_server_crashes() {
    let faults = r#"faults: [(what: Crash, target: (service: "chat", count: 1), when: At("5min"))]"#;
    let model = r#"Llm(step_time: Linear(fixed: "10ms", per_prompt_token: "0ms", per_decoding_request: "0ms"))"#;
    let results = run(model, "RoundRobin()", r#"rate: "40/s", prompt: (mean: 100), output: (mean: 100)"#, faults);
    // Each request takes 100 generation steps of 10 ms, and waits half a step to start. Each of the four servers gets
    // 10 req/s, so 40 requests are running on average.
    near(value(&results, "workload", "crowd", "latency.mean"), 1_005.0, 0.01);
    near(value(&results, "component", "it", "time_per_output_token.mean"), 10.0, 0.001);
    near(value(&results, "component", "it", "running"), 40.0, 0.05);
    let failed = value(&results, "workload", "crowd", "failed");
    assert!((5.0..=20.0).contains(&failed), "{failed} were on that server");
}

#[test]
fn a_batch_costs_less_than_its_requests_one_by_one() {
    let latency =
        |model: &str| value(&run(model, "RoundRobin()", r#"rate: "1200/s""#, ""), "workload", "crowd", "latency.mean");
    // Each server gets 300 req/s, and a batch of one takes 4 ms.
    let one_by_one = latency(r#"Batcher(time: [(1, "4ms"), (16, "10ms")], max_batch_size: 1)"#);
    let together = latency(r#"Batcher(time: [(1, "4ms"), (16, "10ms")])"#);
    assert!(one_by_one > 1_000.0 && together < 20.0, "{one_by_one} and {together}");
}

/// Runs `models` on the shared GPUs of a service, with a request rate for each model.
fn run_shared(models: &str, servers: u32, rates: &[(&str, &str)], more: &str) -> Results {
    run_shared_for("2h", models, servers, rates, more)
}

fn run_shared_for(duration: &str, models: &str, servers: u32, rates: &[(&str, &str)], more: &str) -> Results {
    let endpoints: String = rates.iter().map(|(name, _)| format!("\"{name}\": [Use(of: \"{name}\")], ")).collect();
    let workloads: String = rates
        .iter()
        .map(|(name, rate)| format!("\"{name}-users\": (to: \"chat/{name}\", rate: \"{rate}\", output: (mean: 100)), "))
        .collect();
    crate::helpers::run(format!(
        r#"Scenario(
            name: "shared", duration: "{duration}", warm_up: "5min",
            components: {{ {models} }},
            services: {{ "chat": (replicas: {servers}, workers: None, endpoints: {{ {endpoints} }}) }},
            workloads: {{ {workloads} }},
            {more}
        )"#
    ))
}

#[test]
fn models_on_the_same_gpu_share_its_time() {
    let time = r#"step_time: Linear(fixed: "10ms", per_prompt_token: "0ms", per_decoding_request: "0ms")"#;
    let both = |on: &str, gpus: &str| {
        let model = format!(r#"Llm({on} gpu_memory_utilization: "45%", {time})"#);
        let results = run_shared_for(
            "15min",
            &format!(r#""a": {model}, "b": {model}, {gpus}"#),
            1,
            &[("a", "5/s"), ("b", "5/s")],
            "",
        );
        value(&results, "workload", "a-users", "latency.mean")
    };
    // Expect 1,005 ms without GPU sharing: each request takes 100 generation steps of 10 ms, and waits half a step to
    // start.
    near(both("", ""), 1_005.0, 0.01);
    near(both(r#"on: "gpus","#, r#""gpus": Gpus()"#), 2_010.0, 0.01);
}

#[test]
fn models_stay_loaded_while_they_fit_in_gpu_memory() {
    // Three models with 5, 16 and 40 GB of weights share an 80 GB GPU. The large model is requested every five minutes,
    // and one of the two servers crashes halfway through the run.
    let loads = |large: &str| {
        let models = format!(
            r#""small": Llm(on: "gpus", gpu: A100, model: "microsoft/phi-2", gpu_memory_utilization: "10%"),
            "middle": Llm(on: "gpus", gpu: A100, gpu_memory_utilization: "30%"),
            "large": Llm(on: "gpus", gpu: A100, model: "internlm/internlm-20b", gpu_memory_utilization: "{large}"),
            "gpus": Gpus(keep_alive: "2h")"#
        );
        let crash = r#"faults: [(what: Crash, target: (service: "chat", count: 1), when: At("1h"))]"#;
        let results = run_shared(&models, 2, &[("small", "20/min"), ("middle", "5/min"), ("large", "12/h")], crash);
        assert!(value(&results, "component", "gpus", "waiting") < 2.0);
        ["small", "middle", "large"].map(|model| value(&results, "component", model, "loads"))
    };
    let [small, middle, large] = loads("60%");
    assert_eq!((small, middle), (1.0, 1.0), "they are lost with their server, and come back once");
    assert!(large <= 3.0, "{large} loads");
    let [small, middle, large] = loads("65%");
    assert!(large > 10.0 && small + middle > large, "each time another has to go: {small}, {middle}, {large}");
}

/// Returns the latency in milliseconds of a single request under `faults`. The request has `steps` generation steps,
/// which normally take one second in total.
fn single_request_latency(steps: u32, faults: &str) -> f64 {
    let step = 1_000 / steps;
    let results = crate::helpers::run(format!(
        r#"Scenario(
            name: "one", duration: "1min",
            components: {{ "it": Llm(step_time: Linear(fixed: "{step}ms", per_prompt_token: "0ms", per_decoding_request: "0ms")) }},
            services: {{ "chat": (replicas: 1, workers: None, endpoints: {{ "ask": [Use(of: "it")] }}) }},
            workloads: {{ "one": (
                to: "chat/ask", rate: Steps([("0s", "0/s"), ("1s", "1/s"), ("2500ms", "0/s")]), arrivals: Deterministic,
                prompt: (mean: 10), output: (mean: {steps}),
            ) }},
            faults: [{faults}],
        )"#
    ));
    value(&results, "workload", "one", "latency.mean")
}

#[test]
fn a_pause_or_slowdown_delays_a_running_request_by_the_time_lost() {
    for steps in [100, 2] {
        let usual = single_request_latency(steps, "");
        near(usual, 1_000.0, 0.01);
        let during = |what: &str, from: &str, lasts: &str| {
            let fault = format!(r#"(what: {what}, target: (service: "chat"), when: At("{from}"), lasts: "{lasts}")"#);
            single_request_latency(steps, &fault) - usual
        };
        // The request arrives at 2 s and takes one second.
        for from in ["2.2s", "2.4s"] {
            near(during("Pause()", from, "5s"), 5_000.0, 0.01);
            near(during("Slow(3)", from, "90ms"), 60.0, 0.05);
        }
        assert!(during("Slow(1000)", "2.2s", "20ms") < 21.0, "what began slowly goes on as fast as ever");
    }
}

#[test]
fn cpu_stress_slows_inference_only_when_the_cpu_is_the_bottleneck() {
    let usual = single_request_latency(100, "");
    let stressed = |share: &str| {
        let fault = format!(r#"(what: CpuStress("{share}"), target: (service: "chat"), when: At("1s"))"#);
        single_request_latency(100, &fault)
    };
    // Each of the 100 tokens takes 10 ms of GPU time and 176 us of CPU time.
    assert_eq!(stressed("95%"), usual);
    near(stressed("99%"), 1_760.0, 0.01);
}

#[test]
fn generation_stops_when_the_client_times_out() {
    let model = r#"Llm(step_time: Linear(fixed: "100ms", per_prompt_token: "0ms", per_decoding_request: "0ms"))"#;
    let crowd = r#"rate: "4/s", output: (mean: 1000), policies: [Timeout("2s")]"#;
    let results = run(model, "RoundRobin()", crowd, "");
    let running = value(&results, "component", "it", "running");
    assert!(running < 4.0 * 3.5, "{running} requests run at once");
}

#[test]
fn a_release_can_change_the_model_and_its_gpus() {
    let results = crate::helpers::run(
        r#"Scenario(
            name: "swap", duration: "10min",
            nodes: { "gpus": (count: 3, cpu: "8", memory: "32GiB", gpus: 1) },
            components: {
                "old": Llm(step_time: Linear(fixed: "10ms", per_prompt_token: "0ms", per_decoding_request: "0ms")),
                "new": Llm(step_time: Linear(fixed: "5ms", per_prompt_token: "0ms", per_decoding_request: "0ms")),
            },
            services: { "chat": (
                replicas: 2, workers: None, rollout: Rolling(max_surge: 1, max_unavailable: 0),
                endpoints: { "ask": [Use(of: "old")], "ask-v2": [Use(of: "new")] },
            ) },
            workloads: { "people": (to: "chat/ask", rate: "10/s", output: (mean: 100)) },
            releases: [(service: "chat", when: At("5min"), version: (name: "v2", endpoints: { "ask": "ask-v2" }))],
        )"#
        .to_owned(),
    );
    let [old, new] = ["old", "new"].map(|model| value(&results, "component", model, "output_tokens"));
    assert_eq!(value(&results, "release", "chat v2", "promoted"), 1.0, "there is room for one server more");
    near(old / new, 1.0, 0.1);
    near(value(&results, "component", "new", "time_per_output_token.mean"), 5.0, 0.001);
}
