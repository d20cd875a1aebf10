//! Tests of the warnings about saturated services.

use std::path::Path;

use crate::text::Source;

/// A scenario in which the load on the mailer is about five times its capacity.
const MAIL: &str = r#"Scenario(name: "mail", duration: "10min",
    services: {
        "web": (replicas: 10, endpoints: { "order": [Work("5ms"), Call(to: "mailer")] }),
        "mailer": (replicas: 2, workers: 4, endpoints: { "send": [Sleep("150ms"), Work(Exponential(mean: "50ms"))] }),
    },
    components: { "mails": Queue(to: "mailer"), "sent": Cache(entries: 100) },
    workloads: { "crowd": (to: "web/order", rate: "190/s", keys: Uniform(keys: 10)) },
)"#;

/// Returns the overload warnings for the `MAIL` scenario after applying these (from, to) text replacements.
fn warnings(changes: &[(&str, &str)]) -> Vec<String> {
    let change = |text: String, (from, to): &(&str, &str)| {
        assert_eq!(text.matches(from).count(), 1, "{from} must be unique");
        text.replace(from, to)
    };
    let text = changes.iter().fold(MAIL.to_owned(), change);
    let loaded = crate::parse(&Source::new("mail.ron", text), Path::new(""))
        .unwrap_or_else(|errors| panic!("{}", errors.render(false)));
    let found = crate::validate::overloads(&loaded.scenario, &loaded.inputs);
    found.into_iter().map(|problem| format!("{}; {}", problem.message, problem.help.unwrap_or_default())).collect()
}

#[test]
fn saturated_service_gets_a_warning() {
    let expected =
        "mailer is saturated: load 190 req/s, capacity 40 req/s; for 20% headroom, use 12 replicas instead of 2";
    assert_eq!(warnings(&[]), [expected]);
    // Replacing the call with a queue gives the same warning, because the mailer still receives the same load.
    assert_eq!(warnings(&[("Call(to: \"mailer\")", "Use(of: \"mails\")")]), [expected]);
    assert_eq!(warnings(&[("workers: 4", "workers: None, discipline: Sharing(cores: 1)")]), [expected]);
    // A CPU limit of one core gives the same warning, because it caps the capacity whatever the number of workers.
    assert_eq!(warnings(&[("workers: 4", "workers: 4, pod: (cpu_limit: \"1\")")]), [expected]);
}

#[test]
fn overload_warning_gives_the_time_of_peak_load() {
    let steps = "Steps([(\"0s\", \"30/s\"), (\"5min\", \"80/s\"), (\"6min\", \"20/s\")])";
    let expected =
        "mailer is saturated at 5min: load 80 req/s, capacity 40 req/s; for 20% headroom, use 5 replicas instead of 2";
    assert_eq!(warnings(&[("\"190/s\"", steps)]), [expected]);
}

#[test]
fn saturated_caller_limits_downstream_load() {
    // One web replica handles 4 workers / 5 ms = 800 req/s, so it passes on no more than that.
    let changes =
        [("replicas: 10", "replicas: 1"), ("Call(to: \"mailer\")", "Use(of: \"mails\")"), ("190/s", "1600/s")];
    let found = warnings(&changes);
    assert_eq!(
        found[0],
        "web is saturated: load 1600 req/s, capacity 800 req/s; for 20% headroom, use 3 replicas instead of 1"
    );
    assert_eq!(
        found[1],
        "mailer is saturated: load 800 req/s, capacity 40 req/s; for 20% headroom, use 50 replicas instead of 2"
    );
}

#[test]
fn no_warning_unless_saturation_is_certain() {
    for (from, to) in [
        ("190/s", "38/s"),
        ("workers: 4", "workers: None"),
        ("workers: 4", "autoscaler: Hpa(min: 2, max: 20, cpu: \"70%\")"),
        ("Call(to: \"mailer\")", "Use(of: \"sent\", steps: [Call(to: \"mailer\")])"),
        ("Call(to: \"mailer\")", "Branch([(weight: 9), (weight: 1, steps: [Call(to: \"mailer\")])])"),
        ("rate: \"190/s\"", "users: (count: 1000, think: \"1s\")"),
    ] {
        assert_eq!(warnings(&[(from, to)]), [""; 0], "{to}");
    }
}

#[test]
fn inference_loads_of_two_models_add_up_only_if_they_share_gpus() {
    let warnings_with = |gpus: &str, on: &str| {
        let batcher = format!("Batcher(time: [(1, \"10ms\")]{on})");
        warnings(&[
            ("\"mails\": Queue(to: \"mailer\")", &format!("{gpus}\"a\": {batcher}, \"b\": {batcher}")),
            ("Call(to: \"mailer\")", "Use(of: \"a\"), Use(of: \"b\")"),
            ("replicas: 10", "replicas: 1, workers: None"),
            ("190/s", "80/s"),
        ])
    };
    assert_eq!(warnings_with("", ""), [""; 0]);
    let shared = warnings_with("\"gpus\": Gpus(), ", ", on: \"gpus\", memory: \"10%\", load_time: \"1s\"");
    assert_eq!(
        shared,
        ["web is saturated: load 80 req/s, capacity 50 req/s; for 20% headroom, use 2 replicas instead of 1"]
    );
}
