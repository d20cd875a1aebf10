//! Tests that a review reads nothing outside the repository through a symbolic link.

use std::fs;
use std::os::unix::fs::symlink;

use super::SHOP;
use crate::support::scratch::Scratch;

const OUTSIDE: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: classified}
spec: {template: {spec: {containers: [{name: main, image: main}]}}}
";
const SCENARIO: &str = r#"Scenario(
    name: "Scripted", duration: "10s",
    services: { "web": (replicas: 2, balancer: Script(file: "pick.rhai"), endpoints: { "get": [Work("1ms")] }) },
    workloads: { "users": (to: "web", rate: "10/s") },
)"#;

/// A repository with the shop in `deploy/`, and a folder outside it. Both are removed on drop.
struct Repository {
    scratch: Scratch,
    outside: Scratch,
}

impl Repository {
    fn new(test: &str) -> Repository {
        let outside = Scratch::new(&format!("links-{test}-outside"), "other.yaml", OUTSIDE);
        let repository =
            Repository { scratch: Scratch::new(&format!("links-{test}"), "deploy/shop.yaml", SHOP), outside };
        repository.scratch.git("init -q -b main");
        repository.scratch.commit();
        repository
    }

    fn link_out(&self, link: &str, target: &str) {
        symlink(self.outside.0.join(target), self.scratch.0.join(link)).unwrap();
    }

    /// Reviews `path`, and asserts that the review fails, gives the reason and shows nothing from outside.
    #[track_caller]
    fn assert_refused(&self, path: &str) {
        let (code, output) =
            self.scratch.code_and_output(&["review", "--base", "main", path, "--fail-on-inconclusive"]);
        assert!(code != 0 && !output.contains("classified"), "{code} {output}");
        assert!(output.contains("symbolic link") || output.contains("cannot be read"), "{output}");
    }
}

#[test]
fn a_link_to_a_manifest_outside_the_repository_is_refused_in_both_versions() {
    let repository = Repository::new("manifest");
    repository.link_out("deploy/other.yaml", "other.yaml");
    repository.assert_refused("deploy");
    repository.assert_refused("deploy/other.yaml");
    fs::rename(repository.scratch.0.join("deploy/other.yaml"), repository.scratch.0.join("deploy/other.json")).unwrap();
    repository.assert_refused("deploy");
    fs::rename(repository.scratch.0.join("deploy/other.json"), repository.scratch.0.join("deploy/other.yaml")).unwrap();
    repository.scratch.commit();
    repository.assert_refused("deploy");
    fs::remove_file(repository.scratch.0.join("deploy/other.yaml")).unwrap();
    assert!(!repository.scratch.code_and_output(&["review", "--base", "main", "deploy"]).1.contains("classified"));
}

#[test]
fn a_link_to_a_folder_outside_the_repository_is_refused_unless_git_ignores_it() {
    let repository = Repository::new("folder");
    repository.link_out("linked", "");
    ["linked", "linked/", "linked/other.yaml"].iter().for_each(|path| repository.assert_refused(path));
    repository.link_out("deploy/bazel-out", "");
    repository.assert_refused("deploy");
    repository.scratch.write(".gitignore", "bazel-*\n");
    assert!(!repository.scratch.expect(0, "review --base main deploy --fail-on-inconclusive").contains("classified"));
}

#[test]
fn a_link_from_a_data_file_of_a_scenario_is_refused() {
    let repository = Repository::new("data");
    repository.scratch.write("web.ron", SCENARIO);
    repository.outside.write("pick.rhai", "classified");
    repository.link_out("pick.rhai", "pick.rhai");
    repository.scratch.commit();
    repository.assert_refused("web.ron");
}

#[test]
#[ignore = "long suite: reviews"]
fn a_link_within_the_repository_is_followed() {
    for (test, target) in [("relative", "../deploy"), ("returning", "../../links-returning/deploy"), ("absolute", "")] {
        let repository = Repository::new(test);
        let root = repository.scratch.0.canonicalize().unwrap();
        let target = if target.is_empty() { root.join("deploy") } else { target.into() };
        fs::create_dir(root.join("production")).unwrap();
        symlink(target.join("shop.yaml"), root.join("production/shop.yaml")).unwrap();
        repository.scratch.commit();
        repository.scratch.replace("deploy/shop.yaml", "    timeout: 2s\n", "");
        let output = repository.scratch.expect(4, "review --base main production");
        assert!(output.contains("timeout"), "{output}");
    }
}
