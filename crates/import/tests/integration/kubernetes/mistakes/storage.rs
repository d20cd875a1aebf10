//! Tests that import reports volume settings that lose data or block a rollout.

use super::*;

#[test]
fn database_without_a_persistent_volume_is_reported() {
    let claim = "  volumeClaimTemplates: [{ metadata: { name: data } }]";
    let local = |source: &str| shop(&[(claim, &format!("      volumes: [{{ name: data, {source} }}]"))], &[]);
    assert_mistake(&local("emptyDir: {}"), "emptyDir", "the data is lost");
    assert_mistake(&local("hostPath: { path: /mnt/db }"), "hostPath", "stays on its node");
    let elsewhere = local("emptyDir: {}").replace("/var/lib/postgresql/data", "/var/run/postgresql");
    assert_mistake(&elsewhere, "image: postgres", "no volume for its data");
    assert!(!format!("{:?}", mistakes(&local("nfs: { server: files, path: /db }"))).contains("is lost"));
    let mount = ", volumeMounts: [{ name: data, mountPath: /var/lib/postgresql/data }]";
    assert_mistake(&shop(&[(mount, ""), (claim, "")], &[]), "image: postgres", "no volume for its data");
}

#[test]
fn redis_without_a_volume_is_reported_only_if_it_is_used_as_a_queue() {
    let with = |variable: &str, pod: &str, container: &str| {
        let api = deployment("api", "", "", &format!("env: [{{ name: {variable}, value: 'redis://redis:6379' }}]"));
        let redis = deployment("redis", "", pod, container).replace("example/redis:1", "redis:7");
        let service = object("v1", "Service", "redis", "spec: { selector: { app: redis }, ports: [{ port: 6379 }] }");
        [api, load_balancer(), redis, service].join("\n---\n")
    };
    let volume = "volumes: [{ name: d, emptyDir: {} }]";
    let mount = "volumeMounts: [{ name: d, mountPath: /data }]";
    assert_mistake(&with("QUEUE_URL", volume, mount), "emptyDir", "keeps the queued messages");
    assert_mistake(&with("QUEUE_URL", "", ""), "redis:7", "no volume for its data");
    assert_correct(&with("CACHE_URL", volume, mount));
    assert_correct(&with("CACHE_URL", "", ""));
}

#[test]
fn missing_volume_claim_is_reported_only_if_the_files_define_other_claims() {
    let api = deployment("api", "", "volumes: [{ name: d, persistentVolumeClaim: { claimName: data } }]", "");
    let with = |name: &str| [api.clone(), object("v1", "PersistentVolumeClaim", name, "spec: {}")].join("\n---\n");
    assert_mistake(&with("files"), "claimName", "other claims, but not data");
    for text in [with("data"), api.clone()] {
        assert!(!format!("{:?}", mistakes(&text)).contains("other claims"));
    }
}

#[test]
fn rolling_update_hangs_on_a_read_write_once_volume() {
    let promoted = |mode: &str, strategy: &str| {
        let claim = object("v1", "PersistentVolumeClaim", "d", &format!("spec: {{ accessModes: [{mode}] }}"));
        let pod = "volumes: [{ name: d, persistentVolumeClaim: { claimName: d } }]";
        let api = deployment("api", &format!("strategy: {{ {strategy} }}"), pod, "");
        let release = r#"releases=[(service: "api", when: At("1s"), version: (name: "v2"))]"#;
        let results = manifests(&[&api, &claim, &load_balancer()]).run(&[release, "duration=2min"]);
        metric(&results, "release", "api v2", "promoted")
    };
    assert_eq!(promoted("ReadWriteOnce", ""), 0.0);
    assert_eq!(promoted("ReadWriteOnce", "type: Recreate"), 1.0);
    assert_eq!(promoted("ReadWriteOnce", "rollingUpdate: { maxUnavailable: 1 }"), 1.0);
    assert_eq!(promoted("ReadWriteMany", ""), 1.0);
}
