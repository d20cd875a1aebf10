//! Tests that a review gives each change one class, by its field and never by the words in a name.

use serde_json::Value;

use super::{classes, edited, review, scratch};
use crate::support::repository::{BUDGET, HOOK, PROBE, web};
use crate::support::scratch::Scratch;

const REVIEW: &str = "review --base main . --fail-on-inconclusive";

fn with_variable(name: &str, value: &str) -> String {
    web(3) + &format!("          env: [{{name: {name}, value: '{value}'}}]\n")
}

#[test]
fn the_name_of_a_variable_changes_no_verdict() {
    for (old, new) in [("20", "1"), ("kg", "lb"), ("http://a.example.com", "https://b.example.com:8443/v2")] {
        for name in ["DB_MAX_OPEN", "WEIGHT_UNIT", "UPSTREAM_TIMEOUT", "PAY_URL", "DB_NAME", "HTTP_PROXY", "BANNER"] {
            let (_, found) = review(&scratch(), &with_variable(name, old), &with_variable(name, new), "");
            assert_eq!(found["verdict"], "no_regression", "{name}: {found:#}");
            assert_eq!(classes(&found), ["not_assessed"], "{name}: {found:#}");
        }
    }
}

#[test]
fn an_unchanged_variable_does_not_put_a_fix_in_doubt() {
    let new = with_variable("STATEMENT_TIMEOUT", "60000");
    let (_, found) = review(&scratch(), &edited(&new, HOOK, ""), &new, "");
    assert_eq!((&found["verdict"], classes(&found)), (&"no_regression".into(), vec!["no_worse"]), "{found:#}");
}

#[test]
fn the_headline_counts_the_classes_and_each_change_is_listed_once() {
    let scratch = Scratch::repository(&[("web.yaml", &(web(3) + "      terminationGracePeriodSeconds: 90\n"))]);
    scratch.replace("web.yaml", "example/web:1", "example/web:2");
    let output = scratch.expect(0, REVIEW);
    assert!(output.starts_with("NOT ASSESSED: 1 change (1 not assessed). Nothing was simulated."), "{output}");
    let words = Vec::from_iter(output.split_whitespace()).join(" ");
    assert!(words.contains("changed from example/web:1 to example/web:2"), "{output}");

    scratch.replace("web.yaml", "Seconds: 90", "Seconds: 40");
    let output = scratch.expect(4, REVIEW);
    assert!(output.starts_with("INCONCLUSIVE: 2 changes (1 less margin, 1 not assessed)."), "{output}");
    assert_eq!(["terminationGracePeriodSeconds", "40s"].map(|part| output.matches(part).count()), [1, 1], "{output}");
}

#[test]
fn ids_from_earlier_releases_still_accept_their_changes() {
    let scratch = Scratch::repository(&[("web.yaml", &web(3))]);
    scratch.replace("web.yaml", "example/web:1", "example/web:2");
    scratch
        .write("gameday.ron", r#"(accepted: {"change-e416d816": "It is tested.", "gap-0badf00d": "It has no jobs."})"#);
    assert_eq!(scratch.json(0, REVIEW)["changes"][0]["accepted"], "It is tested.");
}

#[test]
fn settings_that_are_not_simulated_are_not_assessed() {
    let widget = |version: &str, spec: &str| {
        format!("---\n{{apiVersion: example.com/{version}, kind: Widget, metadata: {{name: a}}, spec: {spec}}}\n")
    };
    let heap = |size: &str| format!("          env: [{{name: JAVA_OPTS, value: -Xmx{size}}}]\n");
    for (old, new) in [
        (String::new(), "          env: [{name: PAY_URL, value: 'https://example.com'}]\n".to_owned()),
        (String::new(), "          env: [{name: PAY_URL, value: 'http://elsewhere:8080'}]\n".to_owned()),
        (String::new(), "          imagePullPolicy: \"Always\"# Without a space.\n".to_owned()),
        (String::new(), "          args: [--max-conns, '2']\n".to_owned()),
        (String::new(), "          envFrom: [{configMapRef: {name: elsewhere}}]\n".to_owned()),
        (String::new(), "          securityContext: {readOnlyRootFilesystem: true}\n".to_owned()),
        (heap("1g"), heap("64m")),
        (widget("v1", "{replicas: 3}"), widget("v1", "{replicas: 1}")),
        (widget("v1beta1", "{}"), widget("v1", "{}")),
        (format!("---\n{}", web(3).replace("web", "docs")), String::new()),
    ] {
        let (_, found) = review(&scratch(), &(web(3) + &old), &(web(3) + &new), "");
        assert_eq!((&found["verdict"], &found["runs"]), (&"no_regression".into(), &0.into()), "{new}: {found:#}");
        assert_eq!(classes(&found), ["not_assessed"], "{new}: {found:#}");
    }
}

#[test]
fn a_watched_setting_is_inconclusive_however_it_is_written() {
    let compose = "services:\n  web:\n    image: shop/web\n    ports: ['80:8080']\n    env_file: web.env\n    \
                   volumes: ['./app.yaml:/etc/app.yaml']\n    environment: [DB_IDLE=11, UNIT=kg]\n    \
                   command: [serve, --db-open, '12', --colour, red]\n    entrypoint: run --db-wait=13 --log=info\n";
    let scratch = Scratch::repository(&[
        ("compose.yaml", compose),
        ("web.env", "DB_USER=hidden1\nTITLE=Shop\n"),
        ("app.yaml", "cache:\n  size: 14\npage:\n  size: 15\n"),
        ("gameday.ron", r#"(watch: ["DB_*", "db-*", "cache"])"#),
    ]);
    for (file, old, new, code) in [
        ("compose.yaml", "=11", "=1", 4),
        ("compose.yaml", "DB_IDLE=11, ", "", 4),
        ("compose.yaml", "'12'", "'1'", 4),
        ("compose.yaml", "=13", "=1", 4),
        ("web.env", "hidden1", "hidden2", 4),
        ("app.yaml", "14", "1", 4),
        ("compose.yaml", "=kg", "=lb", 0),
        ("compose.yaml", ", UNIT=kg", "", 0),
        ("compose.yaml", "red", "blue", 0),
        ("compose.yaml", "=info", "=debug", 0),
        ("web.env", "Shop", "Store", 0),
        ("app.yaml", "15", "1", 0),
    ] {
        scratch.replace(file, old, new);
        let found = scratch.json(code, REVIEW);
        assert_eq!(found["verdict"], if code == 4 { "inconclusive" } else { "no_regression" }, "{old}: {found:#}");
        assert!(!found.to_string().contains("hidden"), "{found:#}");
        scratch.git("checkout -q .");
    }
}

#[test]
fn a_change_cannot_remove_its_own_pattern_and_is_accepted_only_once() {
    let scratch = Scratch::repository(&[("web.yaml", &web(3)), ("gameday.ron", r#"(watch: ["db_*"])"#)]);
    scratch.write("web.yaml", &with_variable("DB_NAME", "shop"));
    scratch.write("gameday.ron", "()");
    let id = scratch.json(4, REVIEW)["changes"][0]["id"].clone();

    scratch.write("gameday.ron", &format!(r#"(accepted: {{{id}: "The database exists."}})"#));
    scratch.json(0, REVIEW);
    scratch.replace("gameday.ron", "(accepted", r#"(watch: ["db_*"], accepted"#);
    scratch.commit();
    scratch.replace("web.yaml", "'shop'", "'shop2'");
    assert!(scratch.expect(4, REVIEW).contains("WATCHED"));

    scratch.write("gameday.ron", r#"(watch: [""])"#);
    assert!(scratch.expect(1, REVIEW).contains("is empty"));
    scratch.write("gameday.ron", "\n");
    assert!(scratch.expect(1, REVIEW).contains("gameday.ron is empty"));
}

#[test]
fn a_modelled_change_that_cannot_be_simulated_is_no_pass() {
    let scratch = Scratch::repository(&[
        ("prod/web.yaml", &web(3)),
        ("staging/web.yaml", &web(3)),
        ("a.ron", r#"Assumptions(workloads: {"customers": (rate: "fast")})"#),
        ("gameday.ron", r#"(assume: "a.ron")"#),
    ]);
    scratch.replace("prod/web.yaml", "example/web:1", "example/web:2");
    assert!(scratch.json(0, REVIEW)["notes"].to_string().contains("could not be simulated"));
    scratch.replace("prod/web.yaml", "replicas: 3", "replicas: 1");
    assert!(scratch.json(4, REVIEW)["doubts"].to_string().contains("could not be simulated"));
}

#[test]
#[ignore = "long suite: reviews"]
fn a_trade_off_has_less_margin_and_gives_the_numbers() {
    let (_, found) = review(&scratch(), &web(3).replace(PROBE, ""), &web(3).replace(HOOK, ""), "");
    let is_traded = |change: &Value| {
        change["class"] == "less_margin" && change["doubts"].to_string().contains("per run instead of")
    };
    assert!(
        found["verdict"] == "inconclusive" && found["changes"].as_array().unwrap().iter().any(is_traded),
        "{found:#}"
    );
}

#[test]
fn a_second_more_until_a_pod_starts_does_not_flip_the_crash_drill() {
    let old = edited(&web(3), "periodSeconds: 2", "initialDelaySeconds: 5, periodSeconds: 5") + BUDGET;
    let new =
        edited(&old, "      containers:", "      initContainers: [{name: fetch, image: fetch}]\n      containers:");
    for (old, new) in [(&old, &new), (&new, &old)] {
        let (_, found) = review(&scratch(), old, new, "");
        assert!(!found["findings"].to_string().contains("crashes") && found["verdict"] == "no_regression", "{found:#}");
    }
}

#[test]
#[ignore = "long suite: reviews"]
fn the_extra_pods_of_a_rollout_count_against_the_connection_limit() {
    // PostgreSQL accepts 97 connections. Three pods open 90, and a fourth during a rollout opens 30 more.
    let database = "---\n{apiVersion: apps/v1, kind: StatefulSet, metadata: {name: db}, spec: {\n  \
        selector: {matchLabels: {app: db}}, template: {metadata: {labels: {app: db}},\n  \
        spec: {containers: [{name: db, image: 'postgres:16', ports: [{containerPort: 5432}]}]}}}}\n\
        ---\n{apiVersion: v1, kind: Service, metadata: {name: db}, spec: {selector: {app: db}, ports: [{port: 5432}]}}\n";
    let system = |strategy: &str, size: u32| {
        let variables =
            format!("{{name: DATABASE_URL, value: 'postgres://db/shop'}}, {{name: DB_POOL_SIZE, value: '{size}'}}");
        edited(&web(3), "  selector:\n", &format!("  strategy: {strategy}\n  selector:\n"))
            + &format!("          env: [{variables}]\n{database}")
    };
    for (strategy, exceeds) in [("{}", true), ("{rollingUpdate: {maxSurge: 0, maxUnavailable: 1}}", false)] {
        let (_, found) = review(&scratch(), &system(strategy, 20), &system(strategy, 30), "--cap 10");
        assert_eq!(
            found["doubts"].to_string().contains("120 connections to db, which accepts 97"),
            exceeds,
            "{found:#}"
        );
        assert_eq!(classes(&found), [if exceeds { "less_margin" } else { "no_worse" }], "{found:#}");
    }
}
