//! Tests the import of StatefulSets.

use std::path::Path;

use gameday_loader::Loaded;
use gameday_loader::text::Source;
use models::stateful::{PodManagement, StatefulUpdate, VolumeScope};

use crate::support::incident_scenarios::causes;
use crate::support::incident_scenarios::path;
use crate::support::simulate;

fn manifest() -> String {
    std::fs::read_to_string(path("statefulset.yaml")).expect("the manifest exists")
}

/// Imports `manifest`. Returns the scenario's text, and the scenario loaded with `overrides`.
fn import(manifest: &str, overrides: &[&str]) -> (String, Loaded) {
    let file = import::File { name: "store.yaml".to_owned(), text: manifest.to_owned() };
    let text = import::read(&[file]).unwrap_or_else(|error| panic!("{error}")).scenario("store", &["store.yaml"]);
    let set = |source: Source, change: &&str| source.set(change).unwrap_or_else(|error| panic!("{}", error.message));
    let source = overrides.iter().fold(Source::new("store.ron", text.clone()), set);
    (text, gameday_analysis::parse(&source, Path::new(".")).unwrap_or_else(|error| panic!("{error}")))
}

#[test]
fn an_imported_stateful_set_has_one_outage_that_lasts_while_its_node_is_lost() {
    let lost = [
        "duration=30min",
        "workloads.customers.rate=2/s",
        r#"nodes={"n": (count: 6, cpu: "4", memory: "16GiB")}"#,
        r#"faults=[(what: LoseNodes, target: (service: "store"), when: At("2min"))]"#,
        "cluster.node_lifecycle.out_of_service_after=1min",
    ];
    let results = simulate(&import(&manifest(), &lost[..4]).1);
    let [outage] = &results.troubles[..] else { panic!("{:?}", results.troubles) };
    assert_eq!((outage.from_s, outage.to_s), (Some(120.0), None));
    assert!(causes(&results).contains("pod store-0 is not replaced while its node is unreachable"));

    // Requests that were sent to the lost node time out 15 minutes later. Those timeouts must not be reported as a
    // second outage.
    let results = simulate(&import(&manifest(), &lost).1);
    let [outage] = &results.troubles[..] else { panic!("{:?}", results.troubles) };
    assert!(outage.to_s.is_some_and(|end| (250.0..=270.0).contains(&end)), "{outage:?}");
}

#[test]
fn pod_management_policy_and_update_strategy_are_imported() {
    let with = |lines: &str| import(&manifest().replace("  serviceName: store\n", lines), &[]).1.scenario;
    let parallel = with("  podManagementPolicy: Parallel\n  updateStrategy: { rollingUpdate: { partition: 2 } }\n");
    let stateful = parallel.services["store"].stateful.expect("it is a StatefulSet");
    assert_eq!((stateful.pod_management, stateful.partition), (PodManagement::Parallel, 2));
    let manual = with("  updateStrategy: { type: OnDelete }\n").services["store"].stateful.expect("as above");
    assert_eq!((manual.pod_management, manual.update), (PodManagement::OrderedReady, StatefulUpdate::OnDelete));
}

#[test]
fn volume_scope_is_marked_as_a_guess_unless_the_storage_class_determines_it() {
    let class = |rest: &str| {
        format!(
            "{}\n---\n{{ apiVersion: storage.k8s.io/v1, kind: StorageClass, metadata: {{ name: gp3 }}, {rest} }}",
            manifest()
        )
    };
    let zone = Some(VolumeScope::Zone);
    let region = Some(VolumeScope::Region);
    let cases = [
        (manifest(), zone, "scope: Zone, // guess"),
        (class("provisioner: ebs.csi.aws.com"), zone, "scope: Zone,\n"),
        (class("provisioner: example.com/san"), zone, "scope: Zone, // guess"),
        (
            class("provisioner: pd.csi.storage.gke.io, parameters: { replication-type: regional-pd }"),
            region,
            "Region,\n",
        ),
        (class("provisioner: disk.csi.azure.com, parameters: { skuName: Premium_ZRS }"), region, "Region,\n"),
        (class("provisioner: efs.csi.aws.com"), None, "file storage"),
        (class("provisioner: rancher.io/local-path"), Some(VolumeScope::Node), "provides local disks"),
        (manifest().replace("ReadWriteOnce", "ReadWriteMany"), None, "file storage"),
    ];
    for (manifest, scope, expected) in cases {
        let (text, loaded) = import(&manifest, &[]);
        let stateful = loaded.scenario.services["store"].stateful.expect("it is a StatefulSet");
        assert_eq!(stateful.volume.map(|volume| volume.scope), scope, "{text}");
        assert!(text.contains(expected) && !text.contains("StorageClass"), "{text}");
    }
}
