//! Generates systems of 200 services. The last service in the scenario file, `culprit`, fails from 0:00:30 to the end
//! of the run.
//!
//! Except in [`Shape::Shared`], the culprit is also among the least busy services. A report that shows only the first
//! or the busiest services would therefore omit it.

/// The number of services.
pub const SERVICES: usize = 200;

/// How the services call each other.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shape {
    /// One chain of calls.
    Deep,
    /// One gateway in front of all others.
    Wide,
    /// A call tree in which every leaf calls the failing service, `culprit`, so that all services fail.
    Shared,
    /// A call tree with caches. The failing service, `culprit`, consumes a queue, so no client request fails.
    Queues,
}

impl Shape {
    pub const ALL: [Shape; 4] = [Shape::Deep, Shape::Wide, Shape::Shared, Shape::Queues];

    /// The text of the scenario.
    pub fn scenario(self) -> String {
        let last = SERVICES - 1;
        let call = |to: usize| format!("Call(to: \"{}\")", name(to));
        let branch = |steps: Vec<(usize, String)>| {
            let arms: Vec<String> =
                steps.iter().map(|(weight, step)| format!("(weight: {weight}, steps: [{step}])")).collect();
            format!("Branch([{}])", arms.join(", "))
        };
        let children = |at: usize| (6 * at + 1..(6 * at + 7).min(last)).map(|to| (1, call(to))).collect::<Vec<_>>();
        let in_turn = |at: usize| children(at).into_iter().map(|(_, call)| call).collect::<Vec<_>>().join(", ");
        let steps = |at: usize| match self {
            _ if at == last => String::new(),
            Shape::Deep => call(at + 1),
            Shape::Wide if at == 0 => {
                let fan_out = (1..last).step_by(22).map(|first| (first..first + 22).map(call).collect::<Vec<_>>());
                branch(fan_out.map(|calls| (2, calls.join(", "))).chain([(1, call(last))]).collect())
            }
            Shape::Wide => String::new(),
            Shape::Queues if at == 6 => {
                format!("{}, {}", branch(vec![(1, "Use(of: \"jobs\")".to_owned()), (1, String::new())]), in_turn(at))
            }
            Shape::Queues if !children(at).is_empty() => in_turn(at),
            _ if children(at).len() > 1 => branch(children(at)),
            Shape::Shared => call(last),
            Shape::Queues => format!("Use(of: \"cache-{}\", steps: [Work(\"1ms\")])", at % 30),
        };
        let service = |at: usize| {
            let (workers, work) = if self == Shape::Queues && at == last { (1, "100ms") } else { (64, "200us") };
            let steps = format!("Work(Exponential(mean: \"{work}\")), {}", steps(at));
            format!("\"{}\": (replicas: 2, workers: {workers}, endpoints: {{ \"get\": [{steps}] }}),", name(at))
        };
        let services: Vec<String> = (0..SERVICES).map(service).collect();
        let (components, fault) = match self {
            Shape::Queues => {
                let caches: Vec<String> = (0..30).map(|at| format!("\"cache-{at}\": Cache(entries: 10),")).collect();
                (caches.concat() + "\"jobs\": Queue(to: \"culprit/get\")", "Slow(100.0)")
            }
            _ => (String::new(), "Errors(\"80%\")"),
        };
        let (rate, seconds) = match self {
            Shape::Deep => (10, 60),
            Shape::Queues => (5, 150),
            Shape::Wide | Shape::Shared => (60, 60),
        };
        format!(
            "Scenario(name: \"{self:?}\", duration: \"{seconds}s\", components: {{ {components} }}, services: {{\n{}\n}},
            workloads: {{ \"users\": (to: \"gateway\", rate: \"{rate}/s\", keys: Zipf(keys: 100, exponent: 0.6)) }},
            faults: [(what: {fault}, target: (service: \"culprit\"), when: At(\"30s\"))])",
            services.join("\n")
        )
    }
}

fn name(at: usize) -> String {
    match at {
        0 => "gateway".to_owned(),
        _ if at == SERVICES - 1 => "culprit".to_owned(),
        _ => format!("service-{at}"),
    }
}
