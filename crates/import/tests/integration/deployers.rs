//! Tests that the targets of Argo CD, Flux and Helmfile are what those tools deploy, and that no edit of them is lost.
//!
//! The cases are in `files/deployers/`. Each also has the chart `chart`, whose Deployment has 2 replicas by default.
//!
//! ```text
//! === The title
//! deploys web=5
//! edit FILE: OLD => NEW ==> web=1; unread: WHAT
//! >>> FILE
//! The text of the file
//! ```
//!
//! `web=5` is a declared target with its replicas, and `web=blocked` one that cannot be rendered. `unread` lists what a
//! review reports as not shown by the rendering. Each edit starts from the original files.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

use import::layout::targets::{LoadError, Target, discover};
use import::layout::{Request, Snapshot};
use regex_lite::Regex;
use tempfile::TempDir;

/// A Deployment whose replica count is `REPLICAS`. In a case, `DEPLOYMENT 3` stands for it.
const DEPLOYMENT: &str = "apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
spec:
  replicas: REPLICAS
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec: {containers: [{name: web, image: example/web, ports: [{containerPort: 8080}]}]}
";
const CHART: &str = "
>>> chart/Chart.yaml
apiVersion: v2
name: web
version: 1.0.0
>>> chart/values.yaml
replicas: 2
>>> chart/templates/web.yaml
DEPLOYMENT {{ .Values.replicas | default 1 }}";

type Files = BTreeMap<String, String>;

/// The chart and the files in `text`.
fn files(text: &str) -> Files {
    let deployment = Regex::new("DEPLOYMENT (.*)").unwrap();
    let mut files = Files::new();
    for file in [CHART, text].iter().flat_map(|text| text.split("\n>>> ").skip(1)) {
        let (name, content) = file.split_once('\n').unwrap();
        files.insert(
            name.to_owned(),
            deployment.replace_all(content, DEPLOYMENT.replace("REPLICAS", "$1")).into_owned() + "\n",
        );
    }
    files
}

/// One version of a repository.
struct Version {
    folder: TempDir,
    targets: Vec<(Target, Result<Snapshot, LoadError>)>,
}

impl Version {
    fn new(files: &Files) -> Version {
        let folder = TempDir::with_prefix("deployers").unwrap();
        for (name, text) in files {
            let path = folder.path().join(name);
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }

        let mut targets = Vec::new();
        for target in discover(folder.path(), &Request::default()).unwrap().into_iter().filter(Target::is_declared) {
            let snapshot = target.load();
            targets.push((target, snapshot));
        }
        Version { folder, targets }
    }

    fn deployed(&self) -> String {
        let describe = |(target, snapshot): &(Target, Result<Snapshot, LoadError>)| match snapshot {
            Ok(snapshot) => Some(format!("{}={}", target.name, snapshot.imported.system.workloads[0].replicas)),
            Err(LoadError::Empty) => None,
            Err(_) => Some(format!("{}=blocked", target.name)),
        };
        Vec::from_iter(self.targets.iter().filter_map(describe)).join(" ")
    }

    fn errors(&self) -> String {
        self.targets.iter().filter_map(|(_, snapshot)| Some(format!("{}\n", snapshot.as_ref().err()?))).collect()
    }

    /// What this version deploys after an edit of `file`, and what a review cannot read of that edit.
    fn compared_with(&self, old: &Version, file: &str) -> String {
        let path = self.folder.path().join(file).canonicalize().unwrap();
        let mut is_noticed = self.targets.len() != old.targets.len();
        let mut unread = BTreeSet::new();
        for (target, snapshot) in &self.targets {
            let before = old.targets.iter().find(|(other, _)| other.name == target.name);
            let is_touched = before.is_none_or(|(before, _)| before.fingerprint() != target.fingerprint())
                || target.watched().iter().any(|watched| path.starts_with(watched));
            is_noticed |= is_touched;
            match (before.filter(|_| is_touched).map(|(_, snapshot)| snapshot), snapshot) {
                (Some(Ok(before)), Ok(after)) => unread.extend(before.unfollowed_changes(after)),
                (Some(Err(_)), Err(LoadError::Unavailable(_))) => _ = unread.insert(target.name.as_str()),
                _ => {}
            }
        }

        assert!(is_noticed || self.deployed() == old.deployed(), "a review would skip the edit of {file}");
        let unread = Vec::from_iter(unread.into_iter().map(|what| what.split('`').nth(1).unwrap_or(what)));
        if unread.is_empty() { self.deployed() } else { format!("{}; unread: {}", self.deployed(), unread.join(", ")) }
    }
}

fn has_tools() -> bool {
    let folders = std::env::var_os("PATH").unwrap_or_default();
    let is_present = |tool: &str| std::env::split_paths(&folders).any(|folder| folder.join(tool).is_file());
    let has_both = is_present("helm") && is_present("kustomize");
    if !has_both {
        gameday_test_support::skip("helm or kustomize is not installed");
    }
    has_both
}

fn check_cases(name: &str) {
    if !has_tools() {
        return;
    }

    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/integration/files/deployers").join(name);
    let text = fs::read_to_string(path).unwrap();
    let edit = Regex::new("^edit ([^:]+): (.*) =>(?: (.*))? ==> (.*)$").unwrap();
    let mut failures = Vec::new();
    for case in gameday_test_support::sampled("reviews", text.split("\n=== ").skip(1)) {
        let original = files(case);
        let old = Version::new(&original);
        let mut lines = case.split("\n>>> ").next().unwrap().lines();
        let title = lines.next().unwrap();
        if lines.next() != Some(format!("deploys {}", old.deployed()).as_str()) {
            failures.push(format!("{title}: deploys {}\n{}", old.deployed(), old.errors()));
        }

        for line in lines {
            let parts = edit.captures(line).unwrap();
            let mut edited = original.clone();
            let content = edited.get_mut(&parts[1]).unwrap();
            assert!(content.contains(&parts[2]), "{title}: {line}");
            *content = content.replacen(&parts[2], parts.get(3).map_or("", |new| new.as_str()), 1);
            let new = Version::new(&edited);
            let outcome = new.compared_with(&old, &parts[1]);
            if outcome != parts[4] {
                failures.push(format!("{title}: {line}\n  gives {outcome}\n{}", new.errors()));
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}

#[test]
fn applications_deploy_what_argo_cd_does() {
    check_cases("applications.txt");
}

#[test]
fn application_sets_deploy_what_argo_cd_does() {
    check_cases("application_sets.txt");
}

#[test]
fn releases_and_kustomizations_deploy_what_flux_does() {
    check_cases("flux.txt");
}

#[test]
fn helmfiles_deploy_what_helmfile_does() {
    check_cases("helmfile.txt");
}

/// A deployer of each kind, with a `?` in each map whose keys are its own.
const WITH_EVERY_MAP: [&str; 4] = [
    "{?apiVersion: argoproj.io/v1alpha1, kind: Application, metadata: {?name: web}, spec: {?destination: {?name: a},
  syncPolicy: {?automated: {}}, sources: [{?path: chart, helm: {?parameters: [{?name: a, value: b}]}}]}}",
    "{?apiVersion: argoproj.io/v1alpha1, kind: ApplicationSet, metadata: {?name: all}, spec: {?generators: [{?matrix:
  {?generators: [{?git: {?directories: [{?path: chart}]}}, {list: {?elements: [{a: b}]}, selector: {?matchExpressions:
  [{?key: a, operator: Exists}]}}]}}], template: {?metadata: {name: web}, spec: {?source: {?path: '{{path}}'}}}}}",
    "{?apiVersion: helm.toolkit.fluxcd.io/v2, kind: HelmRelease, metadata: {?name: web}, spec: {
  ?upgrade: {?remediation: {}}, chart: {?spec: {?chart: chart, sourceRef: {?kind: GitRepository, name: all}}}}}",
    "environments: {default: {?values: [{a: b}]}}
helmDefaults: {?wait: true}
templates: {app: {?chart: ./chart, set: [{?name: a, value: b}]}}
releases: [{?name: web, inherit: [{?template: app}]}]",
];

#[test]
#[ignore = "needs helm and kustomize"]
fn a_change_of_an_unknown_key_is_reported_at_every_depth() {
    if !has_tools() {
        return;
    }

    let places = WITH_EVERY_MAP.iter().flat_map(|text| text.match_indices('?').map(move |(at, _)| (text, at)));
    for (text, at) in gameday_test_support::sampled("reviews", places) {
        let with_key =
            |value: u32| format!("{}novel: {{inner: {value}}}, {}", &text[..at], &text[at..]).replace('?', "");
        let [old, new] = [1, 2].map(|value| Version::new(&files(&format!("\n>>> helmfile.yaml\n{}", with_key(value)))));
        let outcome = new.compared_with(&old, "helmfile.yaml");
        assert!(outcome.contains("unread"), "{}\ngives {outcome}", with_key(2));
    }
}

#[test]
#[ignore = "needs helm and kustomize"]
fn an_error_in_a_template_names_the_function_and_hides_the_values() {
    if !has_tools() {
        return;
    }

    let helmfile =
        "\n>>> helmfile.yaml.gotmpl\nreleases:\n- name: web\n  chart: {{ setValueAtPath \"a\" \"hunter2\" .Values }}";
    let errors = Version::new(&files(helmfile)).errors();
    assert!(errors.contains("setValueAtPath") && !errors.contains("hunter2"), "{errors}");
}

#[test]
#[ignore = "needs helm and kustomize"]
fn an_image_of_an_application_replaces_that_of_its_kustomization() {
    if !has_tools() {
        return;
    }

    let version = Version::new(&files(
        "
>>> overlay/web.yaml
DEPLOYMENT 3
>>> overlay/kustomization.yaml
resources: [web.yaml]
images: [{name: example/web, newName: example/old}]
>>> app.yaml
apiVersion: argoproj.io/v1alpha1
kind: Application
metadata: {name: web}
spec: {source: {path: overlay, kustomize: {images: ['example/web=example/new:2']}}}",
    ));
    let snapshot = version.targets.iter().find_map(|(_, snapshot)| snapshot.as_ref().ok()).unwrap();
    assert_eq!(snapshot.program("web").map(|image| image.ends_with("new")), Some(true));
}

#[test]
#[ignore = "needs helm and kustomize"]
fn an_image_of_a_flux_kustomization_keeps_the_fields_that_it_does_not_set() {
    if !has_tools() {
        return;
    }

    let version = Version::new(&files(
        "
>>> overlay/web.yaml
DEPLOYMENT 3
>>> overlay/kustomization.yaml
resources: [web.yaml]
images: [{name: example/web, newName: example/kept}]
>>> flux.yaml
apiVersion: kustomize.toolkit.fluxcd.io/v1
kind: Kustomization
metadata: {name: web}
spec: {path: overlay, images: [{name: example/web, newTag: v2}]}",
    ));
    let snapshot = version.targets.iter().find_map(|(_, snapshot)| snapshot.as_ref().ok()).unwrap();
    assert_eq!(snapshot.program("web").map(|image| image.ends_with("kept")), Some(true));
}

#[test]
fn jobs_with_the_same_name_are_part_of_one_target() {
    let folder = TempDir::with_prefix("deployers").unwrap();
    let job = "apiVersion: batch/v1\nkind: Job\nmetadata: {name: manual}\n\
               spec: {template: {spec: {restartPolicy: Never, containers: [{name: run, image: example/web}]}}}\n";
    let root = folder.path().join("k8s");
    fs::create_dir(&root).unwrap();
    for (name, text) in [("web.yaml", &*DEPLOYMENT.replace("REPLICAS", "3")), ("migrate.yaml", job), ("seed.yaml", job)]
    {
        fs::write(root.join(name), text).unwrap();
    }

    let targets = discover(folder.path(), &Request::default()).unwrap();
    assert_eq!(Vec::from_iter(targets.iter().map(|target| target.watched().len())), [3]);
}
