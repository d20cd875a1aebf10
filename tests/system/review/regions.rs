//! Tests reviews of changes to the regions in which pods run.

use super::{classes, review, scratch};
use crate::support::scratch::Scratch;

/// A front end and the API that it calls, each in the given region.
fn system([web, api]: [&str; 2], api_replicas: u32) -> String {
    let service = |name: &str, region: &str, replicas: u32, kind: &str, env: &str| {
        format!(
            "---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: {name}}}
spec:
  replicas: {replicas}
  selector: {{matchLabels: {{app: {name}}}}}
  template:
    metadata: {{labels: {{app: {name}}}}}
    spec:
      nodeSelector: {{topology.kubernetes.io/region: {region}}}
      containers:
        - name: app
          image: example/{name}
          ports: [{{containerPort: 80}}]
          readinessProbe: {{tcpSocket: {{port: 80}}}}
          lifecycle: {{preStop: {{sleep: {{seconds: 10}}}}}}
          env: [{env}]
---
{{apiVersion: v1, kind: Service, metadata: {{name: {name}}}, spec: {{type: {kind}, selector: {{app: {name}}}, ports: [{{port: 80}}]}}}}
"
        )
    };
    service("web", web, 3, "LoadBalancer", "{name: API_URL, value: 'http://api'}")
        + &service("api", api, api_replicas, "ClusterIP", "")
}

const US: &str = "us-east-1";
const EUROPE: &str = "eu-central-1";

#[test]
fn a_change_of_the_regions_is_inconclusive() {
    for (old, new) in [([US, US], [EUROPE, EUROPE]), ([US, EUROPE], [US, US]), ([US, US], [US, EUROPE])] {
        let (code, found) = review(&scratch(), &system(old, 3), &system(new, 3), "--cap 10");
        let is_explained = found["doubts"].to_string().contains("where the clients are");
        assert!(code == 0 && found["verdict"] == "inconclusive" && is_explained, "{old:?} {new:?}\n{found:#}");
    }
}

#[test]
fn a_move_to_another_region_does_not_hide_a_regression() {
    let (code, found) = review(&scratch(), &system([US, US], 3), &system([EUROPE, EUROPE], 1), "--cap 10");
    assert!(code == 4 && classes(&found).contains(&"worse"), "{found:#}");
}

#[test]
fn a_new_region_s_file_does_not_hide_a_regression_in_another_file() {
    let files = [EUROPE, US].map(|region| (format!("{region}.yaml"), system([region; 2], 3)));
    let scratch = Scratch::repository(&files.each_ref().map(|(name, text)| (name.as_str(), text.as_str())));
    scratch.write("af-south-1.yaml", &system(["af-south-1"; 2], 1));
    scratch.write("flags.yaml", "{apiVersion: v1, kind: ConfigMap, metadata: {name: flags}}");
    scratch.expect(0, "review --base main . --cap 10");

    scratch.write(&files[1].0, &system([US; 2], 1));
    let output = scratch.expect(4, "review --base main . --cap 10");
    assert!(output.contains("us-east-1.yaml"), "{output}");
}

/// One Service in front of a Deployment in each of `regions`. The last Deployment has the `container` settings.
fn behind_one_service(regions: &[&str], replicas: u32, container: &str) -> String {
    let mut text = "{apiVersion: v1, kind: Service, metadata: {name: web}, \
                    spec: {type: LoadBalancer, selector: {app: web}, ports: [{port: 80}]}}\n"
        .to_owned();
    for (index, region) in regions.iter().enumerate() {
        let container = if index + 1 == regions.len() { container } else { SOUND };
        text += &format!(
            "---
apiVersion: apps/v1
kind: Deployment
metadata: {{name: web-{index}}}
spec:
  replicas: {replicas}
  selector: {{matchLabels: {{app: web, part: p{index}}}}}
  template:
    metadata: {{labels: {{app: web, part: p{index}}}}}
    spec:
      nodeSelector: {{topology.kubernetes.io/region: {region}}}
      containers: [{{name: app, image: example/web, ports: [{{containerPort: 80}}], {container}}}]
"
        );
    }
    text
}

const SOUND: &str = "readinessProbe: {tcpSocket: {port: 80}}, lifecycle: {preStop: {sleep: {seconds: 10}}}";

#[test]
#[ignore = "long suite: reviews"]
fn a_system_with_a_deployment_per_region_is_reviewed_like_any_other() {
    let old = behind_one_service(&[US, EUROPE], 3, SOUND);
    let (_, found) = review(&scratch(), &old, &behind_one_service(&[US, EUROPE], 4, SOUND), "");
    assert_eq!(found["verdict"], "no_regression", "{found:#}");

    let (_, found) = review(
        &scratch(),
        &behind_one_service(&[US], 3, SOUND),
        &behind_one_service(&[US, EUROPE, EUROPE], 3, SOUND),
        "",
    );
    assert_eq!(classes(&found), ["less_margin"; 2], "{found:#}");

    // The region with the most workloads comes first, so one of these changes their order.
    for region in [US, EUROPE] {
        let (_, found) = review(&scratch(), &old, &behind_one_service(&[US, EUROPE, region], 3, ""), "--cap 10");
        assert_ne!(found["verdict"], "no_regression", "{region}: {found:#}");
    }
}

#[test]
#[ignore = "long suite: reviews"]
fn a_further_deployment_behind_a_service_is_compared_with_the_first() {
    let old = behind_one_service(&[US], 3, SOUND);
    for (container, passes) in [(SOUND, true), ("readinessProbe: {tcpSocket: {port: 80}}", false)] {
        let (_, found) = review(&scratch(), &old, &behind_one_service(&[US, US], 3, container), "--cap 10");
        assert_eq!(found["verdict"] == "no_regression", passes, "{container}: {found:#}");
    }
}

#[test]
fn a_new_application_does_not_take_the_place_of_one_with_a_similar_name() {
    let application = |name: &str, cluster: &str, replicas: u32| {
        format!(
            "{{apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {{name: {name}}}, spec: {{
              destination: {{server: 'https://{cluster}.example', namespace: web}},
              source: {{repoURL: 'https://example.com/r.git', path: replicas-{replicas}}}}}}}"
        )
    };
    let [one, three] = [1, 3].map(|replicas| behind_one_service(&[US], replicas, SOUND));
    let old = application("web", "b", 3);
    let scratch =
        Scratch::repository(&[("replicas-1/web.yaml", &one), ("replicas-3/web.yaml", &three), ("argo/b.yaml", &old)]);

    scratch.write("argo/b.yaml", &application("web", "b", 1));
    scratch.write("argo/a.yaml", &application("web-2", "a", 3));
    scratch.expect(4, "review --base main . --cap 10");
}

#[test]
fn a_selector_for_a_region_without_nodes_is_invalid() {
    let node = format!(
        "---\napiVersion: v1\nkind: Node\nmetadata: {{name: a, labels: {{topology.kubernetes.io/region: {US}}}}}\n\
         status: {{allocatable: {{cpu: '8', memory: 32Gi, pods: '110'}}}}\n"
    );
    let [old, new] = [US, EUROPE].map(|region| behind_one_service(&[region], 3, SOUND) + &node);
    let (code, found) = review(&scratch(), &old, &new, "--cap 10");
    assert!(code == 4 && classes(&found) == ["invalid"], "{found:#}");
}
