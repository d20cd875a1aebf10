//! Hashes the sources and the dependencies that affect simulation results.
//!
//! The hash identifies the gameday version that produced a stored run, so that the runs of different versions are not
//! mixed. It is the same on every machine.

use std::fs;
use std::path::{Path, PathBuf};

/// The root of the workspace, to which all other paths here are relative.
const ROOT: &str = "../..";

/// The sources of the simulator.
const SOURCES: [&str; 11] = [
    "sim-core/src",
    "models/src",
    "crates/algorithms/src",
    "crates/analysis/src",
    "crates/availability/src",
    "crates/engine/src",
    "crates/studies/src",
    "crates/monitoring/src",
    "crates/schema/src",
    "crates/scripting/src",
    "crates/loader/src",
];

/// The parts of [`SOURCES`] that cannot change a stored run.
const EXCLUDED: [&str; 10] = [
    "crates/analysis/src/built_in.rs",
    "crates/engine/src/access_log.rs",
    "crates/engine/src/counters.rs",
    "crates/engine/src/live_metrics.rs",
    "crates/engine/src/spans.rs",
    "crates/studies/src/study",
    "crates/schema/src/text",
    "crates/loader/src/catalog",
    "crates/loader/src/catalog.rs",
    "crates/loader/src/validate",
];

const DEPENDENCIES: [&str; 7] =
    ["indexmap", "libm", "ppv-lite86", "priority-queue", "rand_chacha", "rand_core", "rhai"];

fn main() {
    std::env::set_current_dir(ROOT).expect("the crate is in its workspace");
    for path in EXCLUDED {
        assert!(Path::new(path).exists(), "{path} no longer exists: remove it from build.rs");
    }

    let mut texts = Vec::new();
    for folder in SOURCES {
        println!("cargo::rerun-if-changed={ROOT}/{folder}");
        texts.extend(files(Path::new(folder)).iter().map(|path| read(path)));
    }

    println!("cargo::rerun-if-changed={ROOT}/Cargo.lock");
    let lock = read(Path::new("Cargo.lock"));
    for name in DEPENDENCIES {
        let entry = format!("name = \"{name}\"");
        let versions = Vec::from_iter(lock.split("[[package]]").filter(|package| package.contains(&entry)));
        assert!(!versions.is_empty(), "{name} is no longer a dependency: remove it from build.rs");
        let checksums = versions.into_iter().flat_map(str::lines).filter(|line| line.starts_with("checksum"));
        texts.extend(checksums.map(str::to_owned));
    }

    println!("cargo::rustc-env=SIMULATOR_HASH={:016x}", hash(&texts));
}

/// FNV-1a of the texts, each followed by a zero byte.
fn hash(texts: &[String]) -> u64 {
    let bytes = texts.iter().flat_map(|text| text.bytes().chain([0]));
    bytes.fold(0xcbf2_9ce4_8422_2325, |hash, byte| (hash ^ u64::from(byte)).wrapping_mul(0x0100_0000_01b3))
}

/// The files below `folder`, sorted, without hidden or excluded ones.
fn files(folder: &Path) -> Vec<PathBuf> {
    let is_included = |entry: &walkdir::DirEntry| {
        !entry.file_name().to_string_lossy().starts_with('.')
            && EXCLUDED.iter().all(|excluded| entry.path() != Path::new(excluded))
    };
    let entries = walkdir::WalkDir::new(folder).sort_by_file_name().into_iter().filter_entry(is_included);
    entries.map(|entry| entry.expect("the sources are readable").into_path()).filter(|path| path.is_file()).collect()
}

/// The text of a file, with Unix line endings.
fn read(path: &Path) -> String {
    let text = fs::read_to_string(path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
    text.replace("\r\n", "\n")
}
