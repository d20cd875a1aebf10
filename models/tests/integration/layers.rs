//! Tests that ids and algorithms do not import the runtime, so that they stay out of its import cycle.

use std::fs;
use std::path::{Path, PathBuf};

const RUNTIME: &str =
    "chaos check component consensus cpu/mod cpu/prefetch delivery/pipeline kubernetes/cluster requests service world";

#[test]
fn only_the_runtime_imports_the_runtime() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("src");
    let (mut pending, mut checked): (Vec<PathBuf>, _) = (vec![root.clone()], 0);
    while let Some(path) = pending.pop() {
        if RUNTIME.split(' ').any(|module| path.with_extension("") == root.join(module)) {
            continue;
        } else if path.is_dir() {
            pending.extend(fs::read_dir(&path).unwrap().map(|entry| entry.unwrap().path()));
            continue;
        }
        checked += 1;
        for line in fs::read_to_string(&path).unwrap().lines().filter(|line| !line.trim().starts_with("//")) {
            // The crate root re-exports grouped modules under their short names.
            let line = line.replace("kubernetes::", "").replace("delivery::", "");
            for module in RUNTIME.split(' ').filter_map(|module| module.rsplit('/').next()) {
                assert!(!line.contains(&format!("crate::{module}::")), "{}: {line}", path.display());
            }
        }
    }
    assert!(checked > 100, "only {checked} files were found");
}
