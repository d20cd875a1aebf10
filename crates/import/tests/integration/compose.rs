//! Tests the import of Docker Compose projects. Files are expected to merge as they do in `docker compose config`.

use import::{Options, System};
use sim_core::results::Verdict;

use super::support::{files, import, import_with};

fn read(inputs: &[(&str, &str)], others: &[(&str, &str)], options: &Options) -> System {
    let all = files(&[inputs, others].concat());
    import::read_with(&files(inputs), &all.as_slice(), options).unwrap()
}

fn replicas(system: &System) -> Vec<(&str, u32)> {
    let mut all: Vec<_> = system.workloads.iter().map(|workload| (workload.name.as_str(), workload.replicas)).collect();
    all.sort_unstable();
    all
}

fn calls(system: &System) -> Vec<(&str, &str)> {
    system.calls.iter().map(|call| (call.from.as_str(), call.to.as_str())).collect()
}

#[test]
fn later_compose_file_can_override_reset_and_append_settings() {
    let base = "services:
  app:
    image: app
    deploy: { replicas: 2, resources: { limits: { cpus: '0.5', memory: 100M } } }
    ports: ['80:80']
    environment: [STOCK_URL=http://stock, CACHE_URL=http://cache, PAY_URL=http://old]
  stock: { image: stock, ports: ['81:80'] }
  cache: { image: cache, ports: ['82:80'] }
  old: { image: old }";
    let production = "services:
  app:
    deploy: { replicas: 6, resources: { limits: !override { cpus: '2' } } }
    ports: ['443:443']
    environment: { CACHE_URL: !reset null, PAY_URL: 'http://pay' }
  stock: { ports: !reset [] }
  cache: { ports: !override ['83:80'] }
  old: !reset null
  pay: { image: pay }";
    let system = read(&[("compose.yaml", base), ("compose.prod.yaml", production)], &[], &Options::default());
    assert_eq!(replicas(&system), [("app", 6), ("cache", 1), ("pay", 1), ("stock", 1)]);
    assert_eq!(calls(&system), [("app", "pay"), ("app", "stock")]);
    let exposed: Vec<String> = system.workloads.iter().map(|workload| workload.exposed.join(", ")).collect();
    assert_eq!(exposed, ["port 80, port 443", "", "port 83", ""]);
    let limits = system.workloads[0].containers[0].limits;
    assert_eq!((limits.cpu_millis, limits.memory_bytes), (Some(2_000.0), None));
    let origin = system.workloads[0].origins.of("replicas").next().unwrap();
    assert_eq!(origin.to_string(), "compose.prod.yaml:3");
}

#[test]
fn include_extends_and_env_file_follow_relative_paths() {
    let root = [("deploy/compose.yaml", "include: [../app/compose.yaml]")];
    let others = [
        ("deploy/.env", "WEB=4"),
        ("app/.env", "WEB=9\nSTOCK=3"),
        (
            "app/compose.yaml",
            "services:
  web: { extends: { file: base/common.yaml, service: server }, scale: '${WEB}' }
  admin: { extends: web, environment: { STOCK_URL: '' } }
  stock: { image: stock, deploy: { replicas: '${STOCK}' } }",
        ),
        ("app/base/common.yaml", "services: { server: { image: web, cpus: 0.25, env_file: server.env } }"),
        ("app/base/server.env", "STOCK_URL=http://stock:80"),
    ];
    let system = read(&root, &others, &Options::default());
    assert_eq!(replicas(&system), [("admin", 4), ("stock", 3), ("web", 4)]);
    assert!(calls(&system).contains(&("web", "stock")));
    assert_eq!(system.workloads[1].containers[0].limits.cpu_millis, Some(250.0));
}

#[test]
fn unresolvable_references_are_reported_and_the_rest_is_imported() {
    let text = "include: [missing.yaml, compose.yaml, 'https://example.com/compose.yaml']
services:
  a: { image: a, extends: b, env_file: [gone.env, { path: optional.env, required: false }] }
  b: { image: b, extends: a, cpu_shares: 512, deploy: { replicas: '${COUNT}' } }
  c: { image: c, environment: { TOKEN: '${TOKEN:?set it}' } }";
    let imported = import(&[("compose.yaml", text)]);
    let all: Vec<String> = imported.draft.omissions().iter().map(ToString::to_string).collect();
    for expected in [
        "cannot read missing.yaml",
        "remote file",
        "leads back",
        "compose.yaml:3: compose a: env_file[0]",
        "cpu_shares = 512",
        "variable is not set",
    ] {
        assert!(all.iter().any(|omission| omission.contains(expected)), "{expected}: {all:#?}");
    }
    assert!(!all.iter().any(|omission| omission.contains("env_file[1]")));
    assert!(imported.text.contains("TOKEN is not set"), "{}", imported.text);
    assert_eq!(imported.load(&[]).scenario.services.len(), 3);
}

#[test]
fn profiles_come_from_the_options_or_the_env_file() {
    let text = "services: { web: { image: web }, jobs: { image: a, profiles: [jobs] }, debug: { image: b, profiles: [debug] } }";
    let mut options = Options::default();
    let off = |options: &Options, env| read(&[("compose.yaml", text)], &[(".env", env)], options).not_started;
    assert_eq!(off(&options, ""), ["jobs", "debug"]);
    assert_eq!(off(&options, "COMPOSE_PROFILES=jobs"), ["debug"]);
    options.profiles = vec!["debug".to_owned()];
    assert_eq!(off(&options, "COMPOSE_PROFILES=jobs"), ["jobs"]);
}

#[test]
fn yaml_anchor_expansion_is_limited_in_size() {
    let services: String = (0..300).map(|number| format!("  s{number}: {{ <<: *base }}\n")).collect();
    let text = format!("x-base: &base {{ image: app, scale: 2 }}\nservices:\n{services}");
    let system = read(&[("compose.yaml", &text)], &[], &Options::default());
    assert!(system.workloads.len() == 300 && system.workloads.iter().all(|workload| workload.replicas == 2));

    let levels: String =
        (1..12).map(|level| format!("x-{level}: &a{level} [{}]\n", format!("*a{}, ", level - 1).repeat(9))).collect();
    let bomb = format!("x-0: &a0 {}\n{levels}services: {{ a: {{ image: a }} }}", "a".repeat(10_000));
    let error = import::read(&files(&[("compose.yaml", &bomb)])).unwrap_err();
    assert!(error.message.contains("aliases expand to more than 100 MiB"), "{error}");
}

#[test]
fn a_container_without_a_restart_policy_stays_down() {
    let crash = r#"faults=[(what: Crash, target: (service: "web"), when: At("5s"))]"#;
    let verdict = |restart: &str| {
        let text = format!("services: {{ web: {{ image: web, ports: ['80:80'], {restart} }} }}");
        let overrides = [crash, "services.web.pod.startup=1s", "expect[0].good=80%"];
        import_with(&[("compose.yaml", &text)], &[]).run(&overrides).checks[0].verdict
    };
    assert_eq!(verdict(""), Verdict::Fail);
    assert_eq!(verdict("restart: 'no'"), Verdict::Fail);
    assert_eq!(verdict("restart: unless-stopped"), Verdict::Pass);
}
