//! Tests that a review lists the right changes, in the right files, with sentences that agree with each other.

use super::{classes, edited, review, scratch};
use crate::support::repository::{has_tools, web};
use crate::support::scratch::Scratch;

#[test]
fn what_the_simulation_assumes_is_not_stated_as_a_fact() {
    let (_, found) = review(&scratch(), &web(3), &edited(&web(3), "  selector:", "  paused: true\n  selector:"), "");
    assert_eq!(found["changes"][0]["reason"], "The simulation departs from the files here: a release is not paused.");
}

#[test]
fn the_change_that_has_a_schema_error_is_invalid() {
    let system = |source: &str| format!("{}          env: [{{name: MODE, valueFrom: {{{source}}}}}]\n", web(3));
    let old = system("secretKeyRef: {name: keys, key: mode}");
    let (_, found) = review(&scratch(), &old, &system("fieldRef: {fieldPath: status.nodeName}"), "");
    assert_eq!(classes(&found)[0], "invalid", "{found:#}");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn a_value_that_helm_generates_is_a_change_only_if_the_text_around_it_is() {
    if !has_tools() {
        return;
    }
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: keys}\n\
                  stringData: {key: 'k{{ randAlphaNum 16 }}', login: 'me:{{ randAlphaNum 16 }}'}\n";
    let scratch = Scratch::repository(&[("web/templates/keys.yaml", secret)]);
    scratch.add_chart("web", "1.0.0", 3);
    scratch.commit();

    scratch.replace("web/templates/keys.yaml", "'me:", "'you:");
    let found = scratch.json(0, "review --base main .");
    let [change] = &found["changes"].as_array().unwrap()[..] else { panic!("{found:#}") };
    assert_eq!(change["field"], "stringData.login");

    let encoded = r#"data: {url: '{{ printf "me:%s@db" (randAlphaNum 16) | b64enc }}'}"#;
    scratch.replace("web/templates/keys.yaml", "stringData:", &format!("{encoded}\nstringData:"));
    scratch.commit();
    for (old, new, field) in
        [("@db", "@dc", "data.url"), ("k{{ randAlphaNum 16", "k{{ randAlphaNum 4", "stringData.key")]
    {
        scratch.replace("web/templates/keys.yaml", old, new);
        let found = scratch.json(0, "review --base main .");
        let [change] = &found["changes"].as_array().unwrap()[..] else { panic!("{found:#}") };
        assert_eq!(change["field"], field);
        scratch.commit();
    }
}

#[test]
#[ignore = "needs helm and kustomize"]
fn a_patch_is_not_mistaken_for_a_similar_edit_of_another_resource() {
    if !has_tools() {
        return;
    }
    let settings = "---\napiVersion: v1\nkind: ConfigMap\nmetadata: {name: settings}\ndata: {MODE: fast}\n";
    let patch = "resources: [web.yaml, keys.yaml]\npatches:\n- target: {kind: ConfigMap}\n  patch: |\n    \
                 - {op: add, path: /data/A, value: a}\n";
    let secret = "apiVersion: v1\nkind: Secret\nmetadata: {name: keys}\nstringData:\n  A: a\n";
    let scratch = Scratch::repository(&[
        ("web.yaml", &(web(3) + settings)),
        ("keys.yaml", secret),
        ("kustomization.yaml", patch),
    ]);
    scratch.write("keys.yaml", &format!("{secret}  REDIS_PASSWORD: b\n"));
    scratch.write("kustomization.yaml", &format!("{patch}    - {{op: add, path: /data/REDIS_PORT, value: b}}\n"));

    let found = scratch.json(0, "review --base main .");
    assert_eq!(found["changes"][0]["set_by"]["file"], "kustomization.yaml", "{found:#}");
}
