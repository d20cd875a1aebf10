//! Tests that the importer reports Compose projects that `docker compose up` rejects, but not similar projects that it
//! accepts.

use super::support::import_with;

/// Imports a Compose file with the service `a` on line 2, `b` on line 3 and then `rest`. Returns the reported omissions
/// and mistakes that affect traffic.
fn reported(a: &str, b: &str, rest: &str) -> Vec<String> {
    let text = format!("services:\n  a: {{ image: a, {a} }}\n  b: {{ image: b, {b} }}\n{rest}");
    let imported = import_with(&[("compose.yaml", &text)], &[("b/Dockerfile", "FROM b\nHEALTHCHECK CMD true\n")]);
    imported.draft.omissions().iter().filter(|omission| omission.affects_traffic).map(ToString::to_string).collect()
}

const HEALTHY: &str = "depends_on: { b: { condition: service_healthy } }";
const CALLS: &str = "environment: [B_URL=http://b]";

#[test]
fn each_mistake_is_reported_with_its_line() {
    for (a, b, rest, line, expected) in [
        ("depends_on: [c]", "", "", 2, "the service c is not defined"),
        ("depends_on: { c: { required: false } }", "", "", 2, "the service c is not defined"),
        ("depends_on: ['${C:-c}']", "", "", 2, "the service that its variable names is not defined"),
        ("links: ['c:d']", "", "", 2, "the service c is not defined"),
        ("depends_on: [b]", "profiles: [x]", "", 2, "b is disabled by its profiles"),
        ("depends_on: [b]", "depends_on: [a]", "", 3, "the dependency on a forms a cycle"),
        (HEALTHY, "", "", 2, "b has no health check"),
        (HEALTHY, "healthcheck: { disable: true }", "", 2, "b has no health check"),
        (HEALTHY, "build: b, healthcheck: { disable: true }", "", 2, "b has no health check"),
        ("healthcheck: { test: [curl, a] }", "", "", 2, "must start with CMD"),
        ("ports: ['80:80']", "ports: ['127.0.0.1:80:81']", "", 3, "a already publishes the host port 80"),
        ("ports: ['80-82:80-82']", "ports: [{ published: 81, target: 1 }]", "", 3, "publishes the host port 81"),
        ("ports: ['80:80'], scale: 2", "", "", 2, "2 replicas cannot share the host port 80"),
        ("ports: ['80-81:80'], scale: 3", "", "", 2, "3 replicas cannot share"),
        ("container_name: x, deploy: { replicas: 2 }", "", "", 2, "2 replicas cannot have one container name"),
        ("container_name: x", "container_name: x", "", 3, "a has the same container name"),
        ("networks: [back]", "", "", 2, "`networks` does not define back"),
        ("volumes: ['data:/data']", "", "", 2, "`volumes` does not define data"),
        ("secrets: [login]", "", "", 2, "`secrets` does not define login"),
        ("", "", "  c: { restart: always }", 4, "neither an image nor a build"),
        ("user: '${ID:?}'", "", "", 2, "the required variable ID is not set"),
        (CALLS, "networks: [back]", "networks: { back: }", 2, "it shares no network with b"),
    ] {
        let all = reported(a, b, rest);
        let is_it =
            |omission: &String| omission.starts_with(&format!("compose.yaml:{line}: ")) && omission.contains(expected);
        assert!(all.len() == 1 && is_it(&all[0]), "{a} | {b}: {all:#?}");
    }
}

#[test]
fn valid_projects_are_not_reported() {
    for (a, b, rest) in [
        ("depends_on: { b: { required: false } }", "profiles: [x]", ""),
        ("depends_on: [c], profiles: [x]", "", ""),
        (HEALTHY, "healthcheck: { test: 'true' }", ""),
        (HEALTHY, "build: b", ""),
        ("ports: ['80:80']", "ports: ['80:80/udp']", ""),
        ("ports: ['127.0.0.1:80:80']", "ports: ['127.0.0.2:80:80']", ""),
        ("ports: ['0.0.0.0:80:80', '[::]:80:80']", "ports: ['80:80'], scale: 0", ""),
        ("ports: ['80', '0:81', '8000-8002:82'], scale: 3", "", ""),
        ("ports: ['80:80'], scale: 3", "", "networks: { default: { driver: overlay } }"),
        ("volumes: ['/data', '~/a:/a', './b:/b', 'data:/c']", "", "volumes: { data: }"),
        (CALLS, "networks: [back, default]", "networks: { back: }"),
        (CALLS, "networks: [back]", "networks: { back: { name: x }, default: { name: x } }"),
        ("", "networks: [back]", "networks: { back: }"),
        ("ports: ['80:80'], depends_on: [b]", "networks: [back]", "networks: { back: }"),
    ] {
        assert_eq!(reported(a, b, rest), [""; 0], "{a} | {b}");
    }
}

#[test]
fn shared_address_is_reported_only_if_none_of_its_users_is_on_the_targets_network() {
    let reported = |networks: &str| {
        let text = format!(
            "services:\n  a: {{ image: a, env_file: a.env }}\n  b: {{ image: b, env_file: a.env, networks: [{networks}] }}\n  \
             db: {{ image: postgres, networks: [back] }}\nnetworks: {{ back: }}"
        );
        let imported = import_with(&[("compose.yaml", &text)], &[("a.env", "DB_HOST=db\n")]);
        imported.draft.omissions().iter().filter(|omission| omission.affects_traffic).count()
    };
    assert_eq!((reported("back"), reported("default")), (0, 2));
}

#[test]
fn compose_mistakes_are_reported_even_if_the_project_has_swarm_settings() {
    const CONDITION: &str = "only with `docker compose up`";
    for setting in ["update_config: { delay: 1s }", "placement: { max_replicas_per_node: 1 }", "endpoint_mode: vip"] {
        for (a, is_conditional) in [
            ("depends_on: [c]", true),
            ("depends_on: [a]", true),
            ("container_name: x, scale: 2", true),
            ("ports: ['81:80'], scale: 2", true),
            ("ports: ['80:80']", false),
            ("volumes_from: [c]", false),
            (HEALTHY, false),
        ] {
            let mut all = reported(a, &format!("ports: ['80:80'], deploy: {{ {setting} }}"), "");
            all.retain(|omission| omission.contains("Compose fails"));
            assert!(all.len() == 1 && all[0].contains(CONDITION) == is_conditional, "{a}: {all:#?}");
        }
    }
}

#[test]
fn missing_health_check_is_reported_as_minor_if_an_unknown_image_might_define_one() {
    for (b, is_certain) in [
        ("image: 'postgres:16'", true),
        ("image: docker.io/library/redis", true),
        ("image: acme/b, build: b", true),
        ("image: acme/b, healthcheck: { disable: true }", true),
        ("image: acme/b", false),
        ("image: b, build: missing", false),
    ] {
        let text = format!("services:\n  a: {{ image: a, {HEALTHY} }}\n  b: {{ {b} }}");
        let imported = import_with(&[("compose.yaml", &text)], &[("b/Dockerfile", "FROM debian\n")]);
        let mut all = imported.draft.omissions().iter();
        let report = all.find(|omission| omission.to_string().contains("no health check")).expect(b);
        assert_eq!(report.affects_traffic, is_certain, "{b}");
    }
}

#[test]
fn report_does_not_reveal_a_host_port_set_by_a_variable() {
    let text = "services:\n  a: { image: a, ports: ['${P}:80'], scale: 2 }\n  \
                b: { image: b, ports: [{ published: '${P}', target: 80 }] }";
    let imported = import_with(&[("compose.yaml", text)], &[(".env", "P=47113\n")]);
    let all: Vec<String> = imported.draft.omissions().iter().map(ToString::to_string).collect();
    assert_eq!(all.iter().filter(|omission| omission.contains("this host port")).count(), 2, "{all:#?}");
    assert!(!all.concat().contains("47113"), "{all:#?}");
}

#[test]
fn address_with_a_port_that_the_store_does_not_listen_on_is_reported() {
    let refusals = |store: &str| {
        let all = reported("environment: [REDIS_URL=redis://c:6380]", "", &format!("  c: {{ image: redis, {store} }}"));
        all.into_iter().filter(|omission| omission.contains("listens")).collect::<Vec<_>>().join("\n")
    };
    assert!(refusals("ports: ['6380:6379']").contains("c listens on port 6379, not 6380"));
    assert!(refusals("command: redis-server --port 6381").contains("c listens on port 6381, not 6380"));
    assert!(refusals("command: redis-server --port 6380 --bind 127.0.0.1 -::1").contains("only on the loopback"));
    for store in ["command: redis-server --port 6380", "command: redis-server /a.conf", "environment: [PORT=6380]"] {
        assert_eq!(refusals(store), "", "{store}");
    }
}
